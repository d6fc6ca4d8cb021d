//! The journal: what its owner holds. One thread writes; any thread reads.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::delays::Delays;
use crate::disk::Disk;
use crate::error::{AppendError, OpenError};
use crate::format::{
    KIND_MARK, MAX_META, MAX_PAYLOAD, SEGMENT_FOOTER, SEGMENT_HEADER, SEGMENT_OVERHEAD, record_size,
};
use crate::options::{Completion, Options, Record};
use crate::position::Position;
use crate::recover::{Damage, Visitor, pass_over, recover};
use crate::scan::{Found, Scanner, Step};
use crate::segment::Segments;
use crate::writer::{Append, Limits, Queue, Writer};

/// An open journal. Dropping it stops the writer after what is queued.
pub struct Journal {
    segments: Arc<Segments>,
    queue: Arc<Queue>,
    writes: Arc<Delays>,
    reads: Delays,
    largest: u64,
    thread: Option<JoinHandle<()>>,
}

impl Journal {
    /// Opens the folder, replays its records in order and starts the writer.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: Options,
        mut replay: impl FnMut(Found<'_>) -> Result<(), String>,
    ) -> Result<Self, OpenError> {
        Self::open_with(disk, options, Visitor { replay: &mut replay, damaged: None })
    }

    /// Opens it for an owner that can do without single records: what is damaged is told of and passed over.
    /// Segments that are missing or of another journal are still refused.
    pub fn open_damaged(
        disk: Arc<dyn Disk>,
        options: Options,
        mut replay: impl FnMut(Found<'_>) -> Result<(), String>,
        mut damaged: impl FnMut(Damage<'_>),
    ) -> Result<Self, OpenError> {
        Self::open_with(disk, options, Visitor { replay: &mut replay, damaged: Some(&mut damaged) })
    }

    fn open_with(disk: Arc<dyn Disk>, options: Options, mut visitor: Visitor<'_>) -> Result<Self, OpenError> {
        let segments = Arc::new(Segments::new(disk, options.identity, options.nonce));
        let tail = recover(&segments, &options, &mut visitor)?;
        let queue = Arc::new(Queue::new(options.queue_bytes));
        let largest = options.segment_bytes - SEGMENT_OVERHEAD;
        let limits = Limits {
            segment_bytes: options.segment_bytes,
            max_bytes: options.max_bytes,
            reserve_bytes: options.reserve_bytes,
        };
        let (writes, reads) = (Arc::new(Delays::new(Instant::now())), Delays::new(Instant::now()));
        let writer = Writer::new(segments.clone(), queue.clone(), writes.clone(), limits, tail);
        let thread = std::thread::Builder::new().name(options.name).spawn(move || writer.run())?;
        Ok(Self { segments, queue, writes, reads, largest, thread: Some(thread) })
    }

    /// Queues records to become durable together or after one another, in this order, and calls `done`
    /// from the writer's thread. `done` must not block.
    pub fn append(
        &self,
        records: Vec<Record>,
        done: impl FnOnce(Result<Vec<Position>, AppendError>) + Send + 'static,
    ) {
        self.queue(records, Box::new(done), false);
    }

    /// Appends records that make room, which may use the reserve.
    pub fn append_maintenance(
        &self,
        records: Vec<Record>,
        done: impl FnOnce(Result<Vec<Position>, AppendError>) + Send + 'static,
    ) {
        self.queue(records, Box::new(done), true);
    }

    fn queue(&self, records: Vec<Record>, done: Completion, maintenance: bool) {
        let too_large = |r: &&Record| {
            r.meta.len() > MAX_META
                || r.payload_length() > MAX_PAYLOAD
                || r.kind >= KIND_MARK
                || r.size() > self.largest
        };
        if let Some(record) = records.iter().find(too_large) {
            return done(Err(AppendError::TooLarge(record.size())));
        }
        if let Err((append, error)) = self.queue.push(Append { records, done, maintenance }) {
            (append.done)(Err(error));
        }
    }

    /// Appends and waits for the outcome. For tests and for start-up, where nothing runs beside.
    pub fn append_and_wait(&self, records: Vec<Record>) -> Result<Vec<Position>, AppendError> {
        let (sender, receiver) = std::sync::mpsc::channel();
        self.append(records, move |outcome| {
            // A receiver that is gone has given up on the answer.
            let _ = sender.send(outcome);
        });
        receiver.recv().unwrap_or(Err(AppendError::Closed))
    }

    /// Reads bytes of a segment, such as the payload that a replay or an append told the place of. The
    /// caller checks what they are.
    pub fn read(&self, segment: u64, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        match self.segments.get(segment) {
            Some(file) => self.reads.read(|| file.read_at(buffer, offset)),
            None => Err(io::Error::new(io::ErrorKind::NotFound, format!("segment {segment} not found"))),
        }
    }

    /// Reads so many bytes into a new vector.
    pub fn read_vec(&self, segment: u64, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        match self.segments.get(segment) {
            Some(file) => self.reads.read(|| file.read_vec(offset, length)),
            None => Err(io::Error::new(io::ErrorKind::NotFound, format!("segment {segment} not found"))),
        }
    }

    /// Fills the buffer if that takes no wait for the disk ([`crate::DiskFile::read_cached`]).
    pub fn read_cached(&self, segment: u64, offset: u64, buffer: &mut [u8]) -> bool {
        self.segments.get(segment).is_some_and(|file| file.read_cached(buffer, offset))
    }

    /// Has the next read of a range be one of the disk, not of the page cache.
    pub fn forget_cached(&self, segment: u64, offset: u64, length: usize) {
        if let Some(file) = self.segments.get(segment) {
            file.forget_cached(offset, length as u64);
        }
    }

    /// Where the payload of a record starts, from its position and the length of its meta.
    pub fn payload_offset(position: Position, meta_length: usize) -> u64 {
        position.offset + (crate::format::RECORD_FIXED + meta_length + 4) as u64
    }

    /// Bytes that a record takes in its segment.
    pub fn record_bytes(meta_length: usize, payload_length: usize) -> u64 {
        record_size(meta_length, payload_length)
    }

    /// Hands every record of a sealed segment to `visit`, in order. Payloads are not checked; what can't be
    /// made out is told of and passed over.
    pub fn scan(
        &self,
        segment: u64,
        mut visit: impl FnMut(Found<'_>) -> Result<(), String>,
        mut damaged: impl FnMut(Damage<'_>),
    ) -> Result<(), OpenError> {
        let missing = || io::Error::new(io::ErrorKind::NotFound, format!("segment {segment} not found"));
        let opened = self.segments.segment(segment).ok_or_else(missing)?;
        let Some(salt) = opened.salt else {
            let to = opened.file.size()?.saturating_sub(SEGMENT_FOOTER);
            damaged(Damage::Gap { segment, from: SEGMENT_HEADER, to });
            return Ok(());
        };
        let mut scanner = Scanner::new(&opened, salt, segment, SEGMENT_HEADER, false)?;
        loop {
            let position = Position { segment, offset: scanner.offset };
            match scanner.look()? {
                Step::Record(header) => {
                    if header.kind != KIND_MARK {
                        visit(scanner.found(position, &header))
                            .map_err(|why| OpenError::Rejected { position, why })?;
                    }
                    scanner.offset += header.size();
                }
                Step::Seal => return Ok(()),
                Step::Nothing => pass_over(&mut scanner, segment, &mut damaged)?,
            }
            if scanner.offset >= scanner.size() {
                return Ok(());
            }
        }
    }

    /// Removes one segment, durably; not the newest. The records that are still wanted have been appended
    /// anew.
    pub fn retire(&self, segment: u64) -> io::Result<()> {
        match self.segments.numbers().last() {
            Some(&newest) if segment < newest => self.segments.retire(&[segment]),
            _ => Ok(()),
        }
    }

    /// Bytes of a segment; 0 if it is not there.
    pub fn segment_bytes(&self, segment: u64) -> io::Result<u64> {
        self.segments.get(segment).map_or(Ok(0), |file| file.size())
    }

    /// Removes all segments below this one, durably. Never the newest.
    pub fn retire_below(&self, segment: u64) -> io::Result<()> {
        let newest = self.segments.numbers().last().copied().unwrap_or(0);
        self.segments.retire_below(segment.min(newest))
    }

    /// Numbers of the segments there are.
    pub fn segments(&self) -> Vec<u64> {
        self.segments.numbers()
    }

    /// How slow its disk is now: the second longest read, or write and sync, of the last minute, or the write
    /// under way if that has lasted longer.
    pub fn delay(&self) -> Duration {
        let now = Instant::now();
        self.writes.slow(now).max(self.reads.slow(now))
    }

    /// How slow its disk has been all the time: the least of these in each of the last ten minutes.
    pub fn lasting_delay(&self) -> Duration {
        let now = Instant::now();
        self.writes.lasting(now).max(self.reads.lasting(now))
    }

    /// For how long the write has lasted that is under way; zero if there is none.
    pub fn write_under_way(&self) -> Duration {
        self.writes.under_way(Instant::now())
    }

    /// The error that fenced the journal, if one did.
    pub fn fenced(&self) -> Option<String> {
        self.queue.fenced()
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        self.queue.close();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests;
