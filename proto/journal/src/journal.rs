//! The journal's public handle. One thread writes; any thread may read.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::delays::LatencyTracker;
use crate::disk::Disk;
use crate::error::{AppendError, OpenError};
use crate::format::{
    KIND_SYNC_MARKER, MAX_META, MAX_PAYLOAD, SEGMENT_FOOTER_BYTES, SEGMENT_HEADER_BYTES,
    SEGMENT_OVERHEAD, record_size,
};
use crate::options::{Completion, Options, Record};
use crate::position::Position;
use crate::recover::{Damage, RecoveryVisitor, read_header, recover, skip_damage};
use crate::scan::{Found, ScanStep, Scanner};
use crate::segment::{Segment, Segments};
use crate::writer::{AppendQueue, JournalSizeLimits, QueuedAppend, Writer};

/// An open journal. Dropping it writes the queued appends and then stops the writer thread.
pub struct Journal {
    segments: Arc<Segments>,
    queue: Arc<AppendQueue>,
    write_latency: Arc<LatencyTracker>,
    read_latency: LatencyTracker,
    max_record_bytes: u64,
    thread: Option<JoinHandle<()>>,
}

impl Journal {
    /// Opens the journal, replays its records in order and starts the writer thread.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: Options,
        mut replay: impl FnMut(Found<'_>) -> Result<(), String>,
    ) -> Result<Self, OpenError> {
        Self::open_with(
            disk,
            options,
            RecoveryVisitor {
                replay: &mut replay,
                damaged: None,
            },
        )
    }

    /// Opens the journal for an owner that can tolerate losing individual records. Damaged records are
    /// reported to `damaged` and skipped. A missing segment, or a segment of another journal, is still an
    /// error. The segments before `replay_from` are not read, so only a scan notices that one is of another journal. If
    /// they are many, each is opened on first use.
    pub fn open_damaged(
        disk: Arc<dyn Disk>,
        options: Options,
        mut replay: impl FnMut(Found<'_>) -> Result<(), String>,
        mut damaged: impl FnMut(Damage<'_>),
    ) -> Result<Self, OpenError> {
        Self::open_with(
            disk,
            options,
            RecoveryVisitor {
                replay: &mut replay,
                damaged: Some(&mut damaged),
            },
        )
    }

    fn open_with(
        disk: Arc<dyn Disk>,
        options: Options,
        mut visitor: RecoveryVisitor<'_>,
    ) -> Result<Self, OpenError> {
        let segments = Arc::new(Segments::new(disk, options.identity, options.nonce));
        let tail = recover(&segments, &options, &mut visitor)?;

        let queue = Arc::new(AppendQueue::new(options.queue_bytes));
        let max_record_bytes = options.segment_bytes - SEGMENT_OVERHEAD;
        let limits = JournalSizeLimits {
            segment_bytes: options.segment_bytes,
            max_bytes: options.max_bytes,
            reserve_bytes: options.reserve_bytes,
        };
        let writes = Arc::new(LatencyTracker::new(Instant::now()));
        let reads = LatencyTracker::new(Instant::now());

        let writer = Writer::new(
            segments.clone(),
            queue.clone(),
            writes.clone(),
            limits,
            tail,
        );
        let thread = std::thread::Builder::new()
            .name(options.name)
            .spawn(move || writer.run())?;

        Ok(Self {
            segments,
            queue,
            write_latency: writes,
            read_latency: reads,
            max_record_bytes,
            thread: Some(thread),
        })
    }

    /// Queues records to be written in the given order. Calls `done` from the writer thread once they are
    /// durable or have failed. `done` must not block.
    pub fn append(
        &self,
        records: Vec<Record>,
        done: impl FnOnce(Result<Vec<Position>, AppendError>) + Send + 'static,
    ) {
        self.enqueue(records, Box::new(done), false);
    }

    /// Appends records whose purpose is to free space, such as those of a compaction. Unlike
    /// ordinary appends, they may use the space that the journal reserves for maintenance.
    pub fn append_maintenance(
        &self,
        records: Vec<Record>,
        done: impl FnOnce(Result<Vec<Position>, AppendError>) + Send + 'static,
    ) {
        self.enqueue(records, Box::new(done), true);
    }

    fn enqueue(&self, records: Vec<Record>, done: Completion, maintenance: bool) {
        let too_large = |r: &&Record| {
            r.meta.len() > MAX_META
                || r.payload_length() > MAX_PAYLOAD
                || r.kind >= KIND_SYNC_MARKER
                || r.size() > self.max_record_bytes
        };
        if let Some(record) = records.iter().find(too_large) {
            return done(Err(AppendError::TooLarge(record.size())));
        }

        if let Err((append, error)) = self.queue.push(QueuedAppend {
            records,
            done,
            maintenance,
        }) {
            (append.done)(Err(error));
        }
    }

    /// Appends records and blocks until the result is known. Meant for tests and start-up, when nothing else
    /// is running.
    pub fn append_and_wait(&self, records: Vec<Record>) -> Result<Vec<Position>, AppendError> {
        let (sender, receiver) = std::sync::mpsc::channel();
        self.append(records, move |outcome| {
            // The send fails only if the caller is no longer waiting.
            let _ = sender.send(outcome);
        });
        receiver.recv().unwrap_or(Err(AppendError::Closed))
    }

    /// Reads raw bytes from a segment, such as a payload whose position came from a replay or an append. The
    /// caller must verify the bytes.
    pub fn read(&self, segment: u64, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read_latency
            .time_read(|| self.open_segment(segment)?.file.read_at(buffer, offset))
    }

    /// Reads `length` raw bytes from a segment into a new vector.
    pub fn read_vec(&self, segment: u64, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        self.read_latency
            .time_read(|| self.open_segment(segment)?.file.read_vec(offset, length))
    }

    fn open_segment(&self, number: u64) -> io::Result<Segment> {
        let missing = || {
            io::Error::new(
                io::ErrorKind::NotFound,
                format!("segment {number} not found"),
            )
        };
        self.segments.segment(number)?.ok_or_else(missing)
    }

    /// Fills the buffer if the range is in the page cache, and returns whether it did. See
    /// [`crate::DiskFile::read_cached`].
    pub fn read_cached(&self, segment: u64, offset: u64, buffer: &mut [u8]) -> bool {
        self.segments
            .file_if_open(segment)
            .is_some_and(|file| file.read_cached(buffer, offset))
    }

    /// Evicts a range from the page cache, so that the next read goes to the disk.
    pub fn forget_cached(&self, segment: u64, offset: u64, length: usize) {
        if let Ok(opened) = self.open_segment(segment) {
            opened.file.forget_cached(offset, length as u64);
        }
    }

    /// Returns the segment offset of a record's payload, given the record's position and `meta` length.
    pub fn payload_offset(position: Position, meta_length: usize) -> u64 {
        position.offset + (crate::format::RECORD_FIXED_HEADER_BYTES + meta_length + 4) as u64
    }

    /// Returns the number of bytes that a record occupies in its segment.
    pub fn record_bytes(meta_length: usize, payload_length: usize) -> u64 {
        record_size(meta_length, payload_length)
    }

    /// Passes every record of a sealed segment to `visit`, in order. Payloads are not verified. Damaged
    /// regions are reported to `damaged` and skipped.
    pub fn scan(
        &self,
        segment: u64,
        mut visit: impl FnMut(Found<'_>) -> Result<(), String>,
        damaged: impl FnMut(Damage<'_>),
    ) -> Result<(), OpenError> {
        let visit_all = |found: Found<'_>| visit(found).map(ControlFlow::Continue);
        self.scan_from(Position { segment, offset: 0 }, visit_all, damaged)
    }

    /// Like [`Self::scan`], from the record at `from` until `visit` breaks. In the newest segment, `visit` must break at
    /// a durable record. Internal and unstable.
    #[doc(hidden)]
    pub fn scan_from(
        &self,
        from: Position,
        mut visit: impl FnMut(Found<'_>) -> Result<ControlFlow<()>, String>,
        mut damaged: impl FnMut(Damage<'_>),
    ) -> Result<(), OpenError> {
        let segment = from.segment;
        let opened = self.open_segment(segment)?;
        let salt = match opened.salt {
            None => read_header(&opened.file, self.segments.identity(), segment)?.0,
            known => known,
        };

        // Both header copies are lost, so no record of this segment can be verified.
        let Some(salt) = salt else {
            let to = opened.file.size()?.saturating_sub(SEGMENT_FOOTER_BYTES);
            damaged(Damage::Gap {
                segment,
                from: SEGMENT_HEADER_BYTES,
                to,
            });
            return Ok(());
        };

        let start = from.offset.max(SEGMENT_HEADER_BYTES);
        let mut scanner = Scanner::new(&opened, salt, segment, start, false)?;
        loop {
            let position = Position {
                segment,
                offset: scanner.offset,
            };
            match scanner.peek()? {
                ScanStep::Record(header) => {
                    if header.kind != KIND_SYNC_MARKER {
                        let next = visit(scanner.describe_record(position, &header))
                            .map_err(|why| OpenError::Rejected { position, why })?;
                        if next.is_break() {
                            return Ok(());
                        }
                    }
                    scanner.offset += header.size();
                }
                ScanStep::Seal => return Ok(()),
                ScanStep::Nothing => skip_damage(&mut scanner, segment, &mut damaged)?,
            }
            if scanner.offset >= scanner.record_area_end() {
                return Ok(());
            }
        }
    }

    /// Durably deletes one segment, unless it is the newest. The caller must already have appended its live
    /// records again.
    pub fn retire(&self, segment: u64) -> io::Result<()> {
        match self.segments.segment_numbers().last() {
            Some(&newest) if segment < newest => self.segments.delete_segments(&[segment]),
            _ => Ok(()),
        }
    }

    /// Returns the size of a segment in bytes, or 0 if it does not exist.
    pub fn segment_bytes(&self, segment: u64) -> io::Result<u64> {
        Ok(self
            .segments
            .segment(segment)?
            .map_or(0, |found| found.size))
    }

    /// Returns the total size of the segments in bytes, which is an estimate while some are unopened. Internal and
    /// unstable.
    #[doc(hidden)]
    pub fn total_bytes(&self) -> u64 {
        self.segments.total_bytes()
    }

    /// Returns the number and the size of the newest segment. Internal and unstable.
    #[doc(hidden)]
    pub fn newest_segment(&self) -> Option<(u64, u64)> {
        self.segments.newest()
    }

    /// Opens a segment that has not been used since the start. Returns false once all are open. Internal and unstable.
    #[doc(hidden)]
    pub fn open_next_segment(&self) -> io::Result<bool> {
        self.segments.open_next()
    }

    /// Durably deletes all segments numbered below `segment`. Never deletes the newest segment.
    pub fn retire_below(&self, segment: u64) -> io::Result<()> {
        let newest = self.segments.segment_numbers().last().copied().unwrap_or(0);
        self.segments.retire_below(segment.min(newest))
    }

    /// Writes the files that another program has deleted or moved back into the directory, and returns the
    /// numbers of the restored segments. Internal and unstable.
    #[doc(hidden)]
    pub fn restore_deleted_files(&self) -> io::Result<Vec<u64>> {
        self.segments.restore_deleted_files()
    }

    /// Returns the numbers of the existing segments, in ascending order.
    pub fn segments(&self) -> Vec<u64> {
        self.segments.segment_numbers()
    }

    /// Returns the current disk latency: the second-highest latency of reads or of synced writes in the last
    /// minute, or the age of the write in progress if that is higher.
    pub fn delay(&self) -> Duration {
        let now = Instant::now();
        self.write_latency
            .recent_latency(now)
            .max(self.read_latency.recent_latency(now))
    }

    /// Returns the sustained disk latency: the minimum, over the last ten full minutes, of each minute's
    /// second-highest latency.
    pub fn lasting_delay(&self) -> Duration {
        let now = Instant::now();
        self.write_latency
            .sustained_latency(now)
            .max(self.read_latency.sustained_latency(now))
    }

    /// Returns how long the write in progress has been running, or zero if there is none.
    pub fn write_under_way(&self) -> Duration {
        self.write_latency.write_in_progress_for(Instant::now())
    }

    /// Returns the write or sync error that has fenced the journal, if any. A fenced journal
    /// accepts no more appends.
    pub fn fenced(&self) -> Option<String> {
        self.queue.fence_reason()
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
