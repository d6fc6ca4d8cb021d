//! The writer thread and its queue.
//!
//! Group commit needs no timer: the next batch accumulates while the current one is being synced. A single
//! append is therefore never delayed, and concurrent appends share one sync.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::delays::LatencyTracker;
use crate::disk::DiskFile;
use crate::error::AppendError;
use crate::format::{
    KIND_SEAL, KIND_SYNC_MARKER, RecordHeader, SEAL_SIZE, SEGMENT_FOOTER_BYTES,
    SEGMENT_HEADER_BYTES, SEGMENT_OVERHEAD, Salt,
};
use crate::io_fault::IoFault;
use crate::options::{Completion, MAX_BATCH_BYTES, Record};
use crate::position::Position;
use crate::segment::{AppendCursor, Segment, Segments};

/// Maximum number of appends in a batch.
const MAX_APPENDS_PER_BATCH: usize = 128;
/// Only a batch smaller than this many bytes also zero-fills the space after itself, which makes
/// later syncs cheaper. Larger batches gain too little from that.
const ZERO_FILL_MAX_BATCH_BYTES: u64 = 256 << 10;
/// The space after the last record is zero-filled in advance only while the mean batch is smaller
/// than this many bytes. Otherwise the space of every large batch would be written twice: first
/// with zeros, then with data.
const ZERO_FILL_MAX_MEAN_BATCH_BYTES: u64 = 128 << 10;
/// Controls how slowly the moving average of the batch size changes. With a factor of N, the latest
/// batch contributes 1/N of the new average.
const MEAN_BATCH_SMOOTHING_FACTOR: u64 = 8;
/// Minimum size in bytes at which a record with `Record::cold` set is written with direct I/O,
/// bypassing the page cache.
const DIRECT_IO_MIN_BYTES: u64 = 192 << 10;
/// Bytes of zeros to write ahead of the tail.
const ZERO_FILL_AHEAD_BYTES: u64 = 2 << 20;
/// Idle time after which a sync marker is written after the last batch.
const SYNC_MARKER_DELAY: Duration = Duration::from_millis(50);
/// Minimum interval between warnings about resource exhaustion.
const RESOURCE_WARNING_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of queued appends, regardless of their size.
const MAX_QUEUED_APPENDS: usize = 8192;

/// A queued group of records, which are written to one segment and acknowledged together.
pub(crate) struct QueuedAppend {
    pub(crate) records: Vec<Record>,
    pub(crate) done: Completion,
    /// Whether the append may use the space that is reserved for maintenance such as compaction
    /// (`JournalSizeLimits::reserve_bytes`).
    pub(crate) maintenance: bool,
}

impl QueuedAppend {
    fn bytes(&self) -> u64 {
        self.records.iter().map(Record::size).sum()
    }
}

#[derive(Default)]
struct QueueState {
    appends: VecDeque<QueuedAppend>,
    bytes: u64,
    closed: bool,
    fenced: Option<String>,
}

/// The writer's queue, limited in both appends and bytes. A full queue returns `Busy` immediately.
pub(crate) struct AppendQueue {
    limit: u64,
    state: Mutex<QueueState>,
    changed: Condvar,
}

impl AppendQueue {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit: limit as u64,
            state: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    // The append is returned with the error, so that its completion callback runs outside the lock.
    #[allow(clippy::result_large_err)]
    pub(crate) fn push(&self, append: QueuedAppend) -> Result<(), (QueuedAppend, AppendError)> {
        let bytes = append.bytes();
        let mut state = self.lock();
        if let Some(why) = &state.fenced {
            let error = AppendError::Fenced(why.clone());
            return Err((append, error));
        }
        if state.closed {
            return Err((append, AppendError::Closed));
        }

        // An empty queue accepts an append of any size, so the limit never rejects one permanently.
        let full = !state.appends.is_empty() && state.bytes + bytes > self.limit;
        if full || state.appends.len() >= MAX_QUEUED_APPENDS {
            return Err((append, AppendError::Busy));
        }

        state.bytes += bytes;
        state.appends.push_back(append);
        self.changed.notify_one();
        Ok(())
    }

    /// Waits for appends and takes one batch. If `wake` is set, returns an empty batch after `SYNC_MARKER_DELAY` without
    /// appends. Returns `None` once the queue is closed and empty.
    fn take_batch(&self, wake: bool) -> Option<Vec<QueuedAppend>> {
        let mut state = self.lock();
        while state.appends.is_empty() {
            if state.closed {
                return None;
            }
            if !wake {
                state = self
                    .changed
                    .wait(state)
                    .unwrap_or_else(PoisonError::into_inner);
                continue;
            }

            let waited = self
                .changed
                .wait_timeout(state, SYNC_MARKER_DELAY)
                .unwrap_or_else(PoisonError::into_inner);
            state = waited.0;
            if waited.1.timed_out() && state.appends.is_empty() && !state.closed {
                return Some(Vec::new());
            }
        }

        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(next) = state.appends.front() {
            let size = next.bytes();
            if !batch.is_empty()
                && (bytes + size > MAX_BATCH_BYTES || batch.len() >= MAX_APPENDS_PER_BATCH)
            {
                break;
            }
            bytes += size;
            batch.extend(state.appends.pop_front());
        }

        state.bytes -= bytes;
        Some(batch)
    }

    /// Rejects all future appends, and returns the queued appends for the caller to fail.
    fn stop_accepting_and_drain(&self, why: &str) -> Vec<QueuedAppend> {
        let mut state = self.lock();
        state.fenced = Some(why.to_string());
        state.bytes = 0;
        state.appends.drain(..).collect()
    }

    pub(crate) fn fence_reason(&self) -> Option<String> {
        self.lock().fenced.clone()
    }

    pub(crate) fn close(&self) {
        self.lock().closed = true;
        self.changed.notify_all();
    }
}

/// The state of the writer thread.
pub(crate) struct Writer {
    segments: Arc<Segments>,
    queue: Arc<AppendQueue>,
    write_latency: Arc<LatencyTracker>,
    limits: JournalSizeLimits,
    tail: Option<AppendCursor>,
    /// Offset up to which the current segment is known to be durable. Excludes a trailing sync marker.
    synced: u64,
    /// Whether the last batch still needs a sync marker.
    needs_sync_marker: bool,
    /// Offset up to which the current segment's blocks have been written at least once, with data or zeros.
    zeroed: u64,
    /// Moving average of the batch size in bytes.
    mean_batch: u64,
    /// Time of the last warning about resource exhaustion.
    last_warning_at: Option<Instant>,
}

/// The size limits of a journal.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JournalSizeLimits {
    pub(crate) segment_bytes: u64,
    pub(crate) max_bytes: u64,
    pub(crate) reserve_bytes: u64,
}

/// The reason a batch could not be written.
enum BatchError {
    /// There is no space for a new segment. The journal is unchanged.
    Full,
    /// The process lacks the file descriptors or memory for a new segment. The journal is unchanged.
    Busy(io::Error),
    /// A write or sync failed, so the contents of the tail are unknown.
    Fence(io::Error),
}

impl Writer {
    pub(crate) fn new(
        segments: Arc<Segments>,
        queue: Arc<AppendQueue>,
        write_latency: Arc<LatencyTracker>,
        limits: JournalSizeLimits,
        tail: Option<AppendCursor>,
    ) -> Self {
        // Recovery has already synced everything up to the tail.
        let synced = tail.as_ref().map_or(0, |t| t.offset);
        Self {
            segments,
            queue,
            write_latency,
            limits,
            tail,
            synced,
            needs_sync_marker: false,
            zeroed: 0,
            mean_batch: 0,
            last_warning_at: None,
        }
    }

    pub(crate) fn run(mut self) {
        let segments = self.segments.clone();
        while let Some(batch) = self.queue.take_batch(self.needs_sync_marker) {
            let _tail = segments.lock_tail();
            self.follow_restored_tail();

            if batch.is_empty() {
                self.write_sync_marker();
                continue;
            }

            // The appends that fit in the current segment share one sync. The rest continue in a new segment.
            let mut rest = VecDeque::from(batch);
            while !rest.is_empty() {
                match self.write_appends_that_fit(&mut rest) {
                    Ok(()) => {}
                    // Fail only the first append. The next may be smaller, or allowed to use the reserve.
                    Err(BatchError::Full) => {
                        if let Some(append) = rest.pop_front() {
                            (append.done)(Err(AppendError::Full));
                        }
                    }
                    Err(BatchError::Busy(error)) => {
                        self.warn_of_resource_exhaustion(&error);
                        if let Some(append) = rest.pop_front() {
                            (append.done)(Err(AppendError::Busy));
                        }
                    }
                    Err(BatchError::Fence(error)) => {
                        self.fence_and_fail_appends(rest, &error);
                        self.needs_sync_marker = false;
                        break;
                    }
                }
            }
        }

        if self.needs_sync_marker {
            self.follow_restored_tail();
            self.write_sync_marker();
        }
    }

    /// Switches to the newest segment's new file, if the old one was deleted and has been restored.
    fn follow_restored_tail(&mut self) {
        if let Some(tail) = &mut self.tail
            && let Some(file) = self.segments.file_if_open(tail.segment)
        {
            tail.file = file;
        }
    }

    /// Writes and syncs as many appends as fit in the segment, and acknowledges them.
    fn write_appends_that_fit(
        &mut self,
        appends: &mut VecDeque<QueuedAppend>,
    ) -> Result<(), BatchError> {
        let Some(first) = appends.front() else {
            return Ok(());
        };
        self.ensure_segment_has_room(first.bytes(), first.maintenance)?;
        let in_reserve = self.is_using_reserved_space();
        let Some(tail) = &mut self.tail else {
            return Ok(());
        };

        let start = tail.offset;
        let mut runs = WriteRuns::starting_at(start);
        let mut offset = start;
        let mut taken = Vec::new();
        while let Some(next) = appends.front() {
            let is_allowed = next.maintenance || !in_reserve;
            if !is_allowed || offset + next.bytes() + SEAL_SIZE > tail.size {
                break;
            }
            let Some(append) = appends.pop_front() else {
                break;
            };

            let mut positions = Vec::with_capacity(append.records.len());
            for record in &append.records {
                let position = Position {
                    segment: tail.segment,
                    offset,
                };
                encode_record(
                    record,
                    position,
                    self.synced,
                    tail.salt,
                    runs.parts_for(record, offset),
                );
                offset += record.size();
                positions.push(position);
            }
            taken.push((append.done, positions));
        }

        // The first write to a preallocated block makes the next sync commit the file system's own
        // journal, which is slow. A small batch therefore also fills the next `ZERO_FILL_AHEAD_BYTES` bytes
        // with zeros. The following few hundred batches overwrite those zeros and avoid the cost.
        let mut zeros = offset..offset;
        self.mean_batch = (self.mean_batch * (MEAN_BATCH_SMOOTHING_FACTOR - 1) + offset - start)
            / MEAN_BATCH_SMOOTHING_FACTOR;
        if offset > self.zeroed
            && offset - start < ZERO_FILL_MAX_BATCH_BYTES
            && self.mean_batch < ZERO_FILL_MAX_MEAN_BATCH_BYTES
        {
            zeros.end += ZERO_FILL_AHEAD_BYTES.min(tail.size - offset);
        }
        let zeroed = self.zeroed.max(zeros.end);

        let written = self.write_latency.time_write(|| {
            runs.write(&*tail.file)?;
            if !zeros.is_empty() {
                tail.file.write_zeros(zeros)?;
            }
            tail.file.sync_data()
        });
        match written {
            Ok(()) => {
                tail.offset = offset;
                self.synced = offset;
                self.needs_sync_marker = true;
                self.zeroed = zeroed;
                for (done, positions) in taken {
                    done(Ok(positions));
                }
                Ok(())
            }
            Err(error) => {
                let why = error.to_string();
                for (done, _) in taken {
                    done(Err(AppendError::Fenced(why.clone())));
                }
                Err(BatchError::Fence(error))
            }
        }
    }

    /// Writes a sync marker after the last batch, if it fits. The marker is not synced, because losing it is
    /// harmless. Errors are ignored; the next batch will hit them again.
    fn write_sync_marker(&mut self) {
        self.needs_sync_marker = false;
        let Some(tail) = &mut self.tail else { return };
        let record = Record {
            kind: KIND_SYNC_MARKER,
            ..Record::default()
        };
        if tail.offset + record.size() + SEAL_SIZE > tail.size {
            return;
        }

        let mut parts = Vec::new();
        let position = Position {
            segment: tail.segment,
            offset: tail.offset,
        };
        encode_record(&record, position, self.synced, tail.salt, &mut parts);
        if tail.file.write_at(&parts, tail.offset).is_ok() {
            tail.offset += record.size();
        }
    }

    /// Returns whether the journal has grown into the reserve. If so, only maintenance appends are accepted,
    /// because others would use up the space that compaction needs.
    fn is_using_reserved_space(&self) -> bool {
        self.segments.total_bytes()
            > self
                .limits
                .max_bytes
                .saturating_sub(self.limits.reserve_bytes)
    }

    /// Seals the current segment and starts a new one if `bytes` more would not fit.
    fn ensure_segment_has_room(&mut self, bytes: u64, maintenance: bool) -> Result<(), BatchError> {
        if !maintenance && self.is_using_reserved_space() {
            return Err(BatchError::Full);
        }
        if let Some(tail) = &self.tail
            && tail.offset + bytes + SEAL_SIZE <= tail.size
        {
            return Ok(());
        }

        let number = self.tail.as_ref().map_or(0, |t| t.segment + 1);
        // An append of several records may exceed the usual segment size. It then gets a larger segment.
        let JournalSizeLimits {
            segment_bytes,
            max_bytes,
            reserve_bytes,
        } = self.limits;
        let size = segment_bytes.max(SEGMENT_OVERHEAD + bytes);
        let room = if maintenance {
            max_bytes
        } else {
            max_bytes.saturating_sub(reserve_bytes)
        };
        if self.segments.total_bytes() + size > room {
            return Err(BatchError::Full);
        }

        // Create the new segment before sealing the old one, so that the old one stays open if the disk is
        // full.
        let file =
            self.segments
                .create(number, size)
                .map_err(|error| match IoFault::of(&error) {
                    IoFault::Full => BatchError::Full,
                    // Nothing has been written yet, so the journal is intact and can keep accepting
                    // appends.
                    IoFault::Process => BatchError::Busy(error),
                    IoFault::Medium | IoFault::Disk => BatchError::Fence(error),
                })?;
        let salt = self
            .segments
            .write_headers(number, size, &file)
            .map_err(|error| match IoFault::of(&error) {
                IoFault::Full => BatchError::Full,
                _ => BatchError::Fence(error),
            })?;

        if let Some(old) = &self.tail {
            seal_segment(old, self.synced).map_err(BatchError::Fence)?;
        }

        let segment = Segment {
            file: file.clone(),
            salt: Some(salt),
            size,
        };
        self.segments
            .publish_segment(number, segment)
            .map_err(BatchError::Fence)?;

        let size = size - SEGMENT_FOOTER_BYTES;
        self.tail = Some(AppendCursor {
            segment: number,
            file,
            salt,
            offset: SEGMENT_HEADER_BYTES,
            size,
        });
        self.synced = SEGMENT_HEADER_BYTES;
        self.zeroed = 0;
        Ok(())
    }

    /// Logs a warning about resource exhaustion, at most once per second.
    fn warn_of_resource_exhaustion(&mut self, error: &io::Error) {
        if self
            .last_warning_at
            .is_none_or(|at| at.elapsed() >= RESOURCE_WARNING_INTERVAL)
        {
            self.last_warning_at = Some(Instant::now());
            tracing::warn!(
                name: "no_new_segment_can_be_made_for_now_raise_the_limit_of_open_files_or_add_memory",
                %error,
                "cannot create a journal segment at the moment; raise the open file limit or add memory"
            );
        }
    }

    fn fence_and_fail_appends(&self, rest: VecDeque<QueuedAppend>, error: &io::Error) {
        let why = error.to_string();
        tracing::error!(
            name: "a_write_failed_the_journal_takes_nothing_more",
            %why,
            "a journal write failed; the journal is fenced and accepts no more writes"
        );

        let queued = self.queue.stop_accepting_and_drain(&why);
        for append in rest.into_iter().chain(queued) {
            (append.done)(Err(AppendError::Fenced(why.clone())));
        }
    }
}

/// Writes and syncs the seal, the record that closes a segment. Does nothing if `tail` has no space
/// left, which is how recovery represents a segment that is already sealed.
fn seal_segment(tail: &AppendCursor, synced: u64) -> io::Result<()> {
    if tail.offset == tail.size {
        return Ok(());
    }

    let mut parts = Vec::new();
    let position = Position {
        segment: tail.segment,
        offset: tail.offset,
    };
    let record = Record {
        kind: KIND_SEAL,
        ..Record::default()
    };
    encode_record(&record, position, synced, tail.salt, &mut parts);

    tail.file.write_at(&parts, tail.offset)?;
    tail.file.sync_data()
}

/// The writes of a batch, split into contiguous runs: large cold records use direct I/O, and all others are
/// buffered.
struct WriteRuns(Vec<WriteRun>);

struct WriteRun {
    cold: bool,
    offset: u64,
    parts: Vec<Bytes>,
}

impl WriteRuns {
    fn starting_at(offset: u64) -> Self {
        Self(vec![WriteRun {
            cold: false,
            offset,
            parts: Vec::new(),
        }])
    }

    /// Returns the list to which the buffers of `record` must be added. Starts a new `WriteRun` at
    /// `offset` if the record needs a different kind of I/O (direct or buffered) than the previous
    /// record.
    fn parts_for(&mut self, record: &Record, offset: u64) -> &mut Vec<Bytes> {
        self.continue_or_start_run(record.cold && record.size() >= DIRECT_IO_MIN_BYTES, offset)
    }

    fn continue_or_start_run(&mut self, cold: bool, offset: u64) -> &mut Vec<Bytes> {
        if self.0.last().is_none_or(|run| run.cold != cold) {
            self.0.push(WriteRun {
                cold,
                offset,
                parts: Vec::new(),
            });
        }
        let last = self.0.len() - 1;
        &mut self.0[last].parts
    }

    fn write(&self, file: &dyn DiskFile) -> io::Result<()> {
        self.0
            .iter()
            .filter(|run| !run.parts.is_empty())
            .try_for_each(|run| match run.cold {
                true => file.write_past_cache(&run.parts, run.offset),
                false => file.write_at(&run.parts, run.offset),
            })
    }
}

/// Appends the buffers of a record to `parts`: header, payload, payload checksum and padding.
fn encode_record(
    record: &Record,
    position: Position,
    durable_before: u64,
    salt: Salt,
    parts: &mut Vec<Bytes>,
) {
    let payload_length = record.payload_length();
    let header = RecordHeader {
        kind: record.kind,
        meta_length: record.meta.len(),
        payload_length,
        position,
        durable_before,
    };
    parts.push(header.encode(&record.meta, salt).into());
    parts.extend(record.payload.iter().cloned());

    let crc = record.payload_crc.unwrap_or_else(|| {
        record
            .payload
            .iter()
            .fold(0, |crc, part| crc32c::crc32c_append(crc, part))
    });
    let unpadded = header.payload_start() + payload_length as u64 + 4;
    let mut end = crc.to_le_bytes().to_vec();
    end.resize(4 + (header.size() - unpadded) as usize, 0);
    parts.push(end.into());
}
