//! The piece store of one disk.
//!
//! A put always takes these steps in order: append the piece to the journal, fdatasync the journal's batch,
//! index the piece, sign the receipt (`sign.rs`). If the piece is already stored, it is read and verified,
//! and a stamp record for the new upload takes the same steps. Journal completions go to a single index
//! writer thread (`index_writer.rs`), so the index follows the journal in order and in batches.
//!
//! After a failed write, the disk rejects puts until it is opened again, but still serves reads. A full
//! disk rejects puts until compaction (`compaction/mod.rs`) has freed space.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::Semaphore;
use wmall_journal::{Disk, Journal, Nonces, Options, Position, RealDisk};
use wmall_kv::StoreError;
use wmall_proto::DiskId;
use wmall_proto::feed::{FeedItem, PiecesKnown, PoolChunk};
use wmall_proto::ids::ClusterId;
use wmall_proto::lease::OpenLeases;
use wmall_runtime::ballast::{self, Ballast};
use wmall_runtime::{FolderLock, TimedDisk, volume};

use super::compaction::Compactor;
use super::compaction::policy::LowGarbageSegments;
use super::error::DiskError;
use super::index::{Index, IndexReader, PieceCounts, PieceLocation};
use super::index_writer::{IndexOp, IndexWriter};
use super::replay::replay;
use super::shards_in_flight::ShardsInFlight;
use super::sign::DiskSigner;
use super::starts;
use super::stats::DiskStats;
use super::superblock::Superblock;
use crate::capacity::{FileSystemSample, file_system_reserve};
use crate::config::DiskConfig;
use crate::foreground::DiskLoad;

mod deleted_files;
mod findings;
mod in_order;
mod read;
mod verify;
mod write;

pub(crate) use write::{NewPiece, StoredPiece};

pub(crate) use verify::{MAX_RELOCATION_RETRIES, VerificationResult};

/// A node that catches up with the commit feed slows down while a disk has this many pages queued.
const MAX_QUEUED_FEED_PAGES: usize = 16;
/// Minimum segment size, which must fit the largest piece. Large disks use segments of up to `MAX_SEGMENT_BYTES` to
/// limit the number of files.
const MIN_SEGMENT_BYTES: u64 = 32 << 20;
const MAX_SEGMENT_BYTES: u64 = 1 << 30;
/// Capacity of the journal's append queue, in bytes.
const APPEND_QUEUE_BYTES: usize = 128 << 20;
/// File system space that segments leave free for the index and other files. A failed index write fails the
/// disk, whereas a full disk should only reject puts.
pub(crate) const RESERVED_FREE_BYTES: u64 = 32 << 20;

/// Usage and health of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DiskUsage {
    pub(crate) pieces: u64,
    pub(crate) bytes: u64,
    pub(crate) segment_bytes: u64,
    /// Bytes of dead records in sealed segments.
    pub(crate) dead_bytes: u64,
    /// Bytes reserved for compaction.
    pub(crate) reserved_bytes: u64,
    /// Segment and offset of the last record that is durable.
    pub(crate) end: (u64, u64),
    /// True if the disk has failed and rejects writes until the process restarts.
    pub(crate) failed: bool,
    /// True if the disk rejects puts until space is freed.
    pub(crate) full: bool,
    /// Current I/O latency; see [`Journal::delay`].
    pub(crate) delay: Duration,
    /// Sustained I/O latency; see [`Journal::lasting_delay`].
    pub(crate) lasting_delay: Duration,
}

/// An open disk: its journal, index and background threads.
pub(crate) struct DiskStore {
    pub(crate) name: String,
    pub(crate) config: DiskConfig,
    pub(crate) superblock: Superblock,
    /// Device id of the disk's file system, and its size when the disk was opened.
    pub(crate) device: u64,
    pub(crate) file_system_bytes: u64,
    /// Bytes of the file system that segments leave free, apart from `RESERVED_FREE_BYTES`.
    kept_bytes: u64,
    segment_bytes: u64,
    signer: Arc<DiskSigner>,
    /// Number of times the disk has been opened, including this one.
    starts: AtomicU64,
    tracks_leases: AtomicBool,
    reader: IndexReader,
    stats: Arc<DiskStats>,
    index_ops: mpsc::Sender<IndexOp>,
    /// Counts the pages of the commit feed that wait for the index writer: each holds a clone of this `Arc`.
    queued_feed_pages: Arc<()>,
    /// Number of calls of `check_files` so far.
    file_checks: AtomicU64,
    journal: Arc<Journal>,
    /// Milliseconds by which this disk's scrub is overdue. Set by the scrubber.
    pub(crate) scrub_late_ms: AtomicU64,
    /// Limits how many puts may verify an existing piece concurrently.
    verify_permits: Arc<Semaphore>,
    pub(crate) shards_in_flight: ShardsInFlight,
    pub(crate) load: Arc<DiskLoad>,
    /// Dropped to stop the compactor.
    stop_compactor: Option<mpsc::Sender<()>>,
    compactor: Option<JoinHandle<()>>,
    index_writer: Option<JoinHandle<()>>,
    _lock: Option<FolderLock>,
}

/// The components from which a `DiskStore` is assembled. Tests supply simulated ones.
struct DiskStoreComponents {
    superblock: Superblock,
    cluster: ClusterId,
    disk: Arc<dyn Disk>,
    index: Index,
    /// Journal position up to which the index is current.
    replay_from: Option<Position>,
    segment_bytes: u64,
    /// Generates the nonce of each segment.
    nonce: Nonces,
}

/// Returns the most that the disk can hold now: its limit, or else the size of its file system.
fn size_limit(config: &DiskConfig) -> u64 {
    match config.max_bytes {
        DiskConfig::WHOLE_FILE_SYSTEM => volume::size(&config.path).unwrap_or(0),
        max_bytes => max_bytes,
    }
}

/// Returns the segment size for a disk of `size_bytes`.
fn segment_size(size_bytes: u64) -> u64 {
    (size_bytes / 64).clamp(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES)
}

/// Returns the maximum number of files that a disk may have open: as many segments as can fit, plus a margin
/// for the index and for segments being created or compacted.
pub(crate) fn max_open_files(config: &DiskConfig) -> u64 {
    const OPEN_FILES_MARGIN: u64 = 32;
    const MAX_OPEN_TABLES: u64 = 256;

    let size_bytes = size_limit(config);
    let file_system_bytes = volume::size(&config.path).unwrap_or(u64::MAX);
    let segments = size_bytes
        .min(file_system_bytes)
        .div_ceil(segment_size(size_bytes));
    segments + segments.min(MAX_OPEN_TABLES) + OPEN_FILES_MARGIN
}

impl DiskStore {
    /// Opens a formatted disk and replays the journal records that are not indexed yet.
    pub(crate) fn open(config: &DiskConfig, cluster: ClusterId) -> Result<Self, DiskError> {
        let superblock = Superblock::load(&config.path)?;
        let lock = FolderLock::acquire(&config.path)?;
        let (index, replay_from) = Index::open(&config.path.join("index"))?;

        // Keep extra space free for the index database, whose compaction writes new tables before
        // it deletes the old ones.
        let size_bytes = size_limit(config);
        let index_reserve = (size_bytes >> 10).min(256 << 20);
        let kept_bytes = match config.max_bytes {
            DiskConfig::WHOLE_FILE_SYSTEM => index_reserve.max(file_system_reserve(size_bytes)),
            _ => index_reserve,
        };
        let disk = RealDisk::open(config.path.join("segments"))?
            .keeping_free(RESERVED_FREE_BYTES + kept_bytes);
        let disk = crate::seeks::SeekingDisk::as_configured(disk);
        #[cfg(feature = "testing")]
        let disk = crate::injected::SyncDelayingDisk(disk);
        let disk = Arc::new(TimedDisk::new(disk, config.name.as_str()));

        let segment_bytes = segment_size(size_bytes);
        let nonce = |_| wmall_runtime::random::bytes();
        let parts = DiskStoreComponents {
            superblock,
            cluster,
            disk,
            index,
            replay_from,
            segment_bytes,
            nonce,
        };
        let mut store = Self::from_components(config, parts)?;
        store._lock = Some(lock);
        store.kept_bytes = kept_bytes;
        store.device = volume::of(&config.path)?.0;
        store.file_system_bytes = volume::size(&config.path)?;
        store.set_capacity(size_bytes);
        store.starts = AtomicU64::new(starts::increment_start_counter(&config.path)?);

        store.start_compactor(Ballast::new(
            config.path.clone(),
            segment_bytes,
            RESERVED_FREE_BYTES / 2,
        ))?;
        Ok(store)
    }

    /// Replays the journal and starts the index writer, but not the compactor.
    fn from_components(config: &DiskConfig, parts: DiskStoreComponents) -> Result<Self, DiskError> {
        let DiskStoreComponents {
            superblock,
            cluster,
            disk,
            mut index,
            replay_from,
            segment_bytes,
            nonce,
        } = parts;

        let options = Options {
            identity: superblock.incarnation.0,
            nonce,
            segment_bytes,
            max_bytes: config.max_bytes,
            reserve_bytes: segment_bytes,
            queue_bytes: APPEND_QUEUE_BYTES,
            replay_from,
            name: format!("disk-{}", config.name),
        };

        let stats = Arc::new(DiskStats::default());
        let journal = Arc::new(replay(disk, options, &mut index, replay_from, &stats)?);
        let reader = index.reader();
        stats.update_from(&mut index);
        stats.set_capacity_bytes(config.max_bytes);
        stats.set_unreported_loss(reader.has_unreported_loss()?);

        let (index_ops, queue) = mpsc::channel();
        let signer = Arc::new(DiskSigner::new(cluster, &superblock));
        let index_writer = IndexWriter::new(
            index,
            journal.clone(),
            stats.clone(),
            signer.clone(),
            index_ops.clone(),
        );
        let index_writer = std::thread::Builder::new()
            .name(format!("index-{}", config.name))
            .spawn(move || index_writer.run(&queue))?;

        Ok(Self {
            name: config.name.to_string(),
            config: config.clone(),
            superblock,
            device: 0,
            file_system_bytes: 0,
            kept_bytes: 0,
            segment_bytes,
            signer,
            starts: AtomicU64::new(1),
            tracks_leases: AtomicBool::new(false),
            scrub_late_ms: AtomicU64::new(0),
            reader,
            stats,
            index_ops,
            queued_feed_pages: Arc::default(),
            file_checks: AtomicU64::default(),
            journal,
            verify_permits: Arc::new(Semaphore::new(verify::MAX_CONCURRENT_VERIFICATIONS)),
            shards_in_flight: ShardsInFlight::default(),
            load: Arc::default(),
            stop_compactor: None,
            compactor: None,
            index_writer: Some(index_writer),
            _lock: None,
        })
    }

    fn compactor(&self, ballast: Ballast) -> Compactor {
        Compactor {
            journal: self.journal.clone(),
            reader: self.reader.clone(),
            stats: self.stats.clone(),
            index_ops: self.index_ops.clone(),
            ballast,
            name: self.name.clone(),
            segment_bytes: self.segment_bytes,
            unprofitable: LowGarbageSegments::default(),
            postponed: Vec::new(),
            forced_next: None,
        }
    }

    fn start_compactor(&mut self, ballast: Ballast) -> Result<(), DiskError> {
        let compactor = self.compactor(ballast);
        let (stop_compactor, stop) = mpsc::channel();
        let thread = std::thread::Builder::new().name(format!("compact-{}", self.name));
        self.compactor = Some(thread.spawn(move || compactor.run(&stop))?);
        self.stop_compactor = Some(stop_compactor);
        Ok(())
    }

    /// Returns the disk's id, or `None` until the disk is registered.
    pub(crate) fn id(&self) -> Option<DiskId> {
        self.signer.id()
    }

    /// Returns the start counter: the number of times the disk has been opened, unless the metadata nodes
    /// raised it.
    pub(crate) fn start_count(&self) -> u64 {
        self.starts.load(Ordering::Acquire)
    }

    /// Durably raises the start counter to `starts`, a value that no clone of the disk has used. Blocking.
    pub(crate) fn raise_start_count(&self, starts: u64) -> std::io::Result<()> {
        if starts > self.start_count() {
            starts::set_start_counter(&self.config.path, starts)?;
            self.starts.store(starts, Ordering::Release);
        }
        Ok(())
    }

    pub(crate) fn set_id(&self, id: DiskId) {
        self.signer.set_id(id);
    }

    /// Returns the disk's current usage and health.
    pub(crate) fn usage(&self) -> DiskUsage {
        let PieceCounts { pieces, bytes } = self.stats.counts();
        let segment_bytes = self.journal.total_bytes();

        // Skip the active segment: its dead bytes count only once it is sealed.
        let (active, active_bytes) = self.journal.newest_segment().unwrap_or_default();
        let dead_bytes = segment_bytes
            .saturating_sub(active_bytes)
            .saturating_sub(self.stats.live_bytes_before(active));

        let failed = self.journal.fenced().is_some() || self.stats.has_failed();
        DiskUsage {
            pieces,
            bytes,
            segment_bytes,
            dead_bytes,
            reserved_bytes: self.segment_bytes,
            end: self.stats.last_indexed_position(),
            failed,
            full: self.stats.is_full(),
            delay: self.journal.delay(),
            lasting_delay: self.journal.lasting_delay(),
        }
    }

    /// Measures the disk's ballast file and the free space of its file system. Blocks indefinitely if the
    /// disk hangs.
    pub(crate) fn measure_file_system(&self) -> FileSystemSample {
        let path = &self.config.path;
        // After a lazy unmount, the path leads to another file system.
        let found = volume::of(path)
            .ok()
            .filter(|(device, _)| *device == self.device);
        FileSystemSample {
            ballast_bytes: ballast::held_in(path),
            total_bytes: found.and_then(|_| volume::size(path).ok()),
            file_system: found.map(|(device, free)| (device, free.saturating_sub(self.kept_bytes))),
        }
    }

    /// Returns whether `path` leads to the file system from which the disk was opened.
    pub(crate) fn is_mounted_at(&self, path: &std::path::Path) -> bool {
        let is_same_path = std::path::absolute(&self.config.path).is_ok_and(|own| own == path);
        is_same_path && volume::of(path).is_ok_and(|(device, _)| device == self.device)
    }

    /// Records the capacity that the disk has now, which decides how eagerly it is compacted.
    pub(crate) fn set_capacity(&self, bytes: u64) {
        self.stats.set_capacity_bytes(bytes);
    }

    /// Makes the index record which pieces only leased uploads hold. Releases before feature level 9 cannot
    /// read such entries.
    pub(crate) fn track_leases(&self) {
        if !self.tracks_leases.swap(true, Ordering::Relaxed) {
            let _ = self.index_ops.send(IndexOp::TrackLeases);
        }
    }

    /// Passes an index result through. On error, marks the disk as failed and the index for rebuilding at the
    /// next start.
    fn fail_on_index_error<T>(&self, outcome: Result<T, StoreError>) -> Result<T, StoreError> {
        outcome.inspect_err(|error| {
            tracing::error!(
                name: "the_index_can_t_be_read_restart_the_node_to_have_it_built_anew",
                %error, disk = %self.name,
                "cannot read the index; restart the node to rebuild it"
            );
            self.reader.mark_for_rebuild();
            self.stats.mark_failed();
        })
    }

    /// Returns the upload fence. Puts of uploads that started before this time are rejected.
    pub(crate) fn upload_fence_ms(&self) -> u64 {
        self.stats.upload_fence_ms()
    }

    /// Queues commit feed items for the index writer, with the feed position and epoch if given. They are
    /// applied asynchronously, in order.
    pub(crate) fn apply_feed(&self, mut items: Vec<FeedItem>, position: Option<(u64, u64)>) {
        // An unregistered disk is not in any replica set.
        let Some(own) = self.id() else { return };
        items.retain(|item| !matches!(item, FeedItem::Released { disk, .. } if *disk != own));
        let queued = self.queued_feed_pages.clone();
        let _ = self
            .index_ops
            .send(IndexOp::Feed(own, items, position, queued));
    }

    /// Returns whether the index writer has several pages of the commit feed left to apply.
    pub(crate) fn has_feed_backlog(&self) -> bool {
        Arc::strong_count(&self.queued_feed_pages) > MAX_QUEUED_FEED_PAGES
    }

    /// Queues the commit status that the metadata nodes reported for the pieces in `asked`. It is applied
    /// asynchronously, in order. `leases` must have been read before the status.
    pub(crate) fn queue_commit_statuses(
        &self,
        asked: Vec<PoolChunk>,
        known: PiecesKnown,
        leases: Option<Arc<OpenLeases>>,
    ) {
        let _ = self.index_ops.send(IndexOp::Known(asked, known, leases));
    }

    /// Like `queue_commit_statuses`, for a caller that runs beside the commit feed. `position` must have been read before
    /// the status. If the feed has advanced since, the status is dropped: a placement group may have returned to this
    /// disk, and backfill may already have counted the pieces that the status calls surplus.
    pub(crate) fn queue_commit_statuses_at(
        &self,
        position: u64,
        asked: Vec<PoolChunk>,
        known: PiecesKnown,
    ) {
        let _ = self
            .index_ops
            .send(IndexOp::KnownAt(position, asked, known));
    }

    /// Returns the commit feed position and epoch, or `None` if the index has never followed the feed.
    pub(crate) fn feed_position_and_epoch(&self) -> Result<Option<(u64, u64)>, StoreError> {
        self.fail_on_index_error(self.reader.feed_position_and_epoch())
    }

    /// Returns whether the disk has applied the commit feed up to `index`, and no full reconciliation scan is
    /// in progress.
    pub(crate) fn is_caught_up_to(&self, index: u64) -> bool {
        !self.stats.is_reconciling()
            && matches!(self.reader.feed_position_and_epoch(), Ok(Some((position, _))) if position >= index)
    }

    /// Records whether a full reconciliation scan is in progress.
    pub(crate) fn set_reconciling(&self, reconciling: bool) {
        self.stats.set_reconciling(reconciling);
    }

    /// Returns the commit feed position, or `None` if it is unknown or a full reconciliation scan is in
    /// progress.
    pub(crate) fn feed_position(&self) -> Option<u64> {
        if self.stats.is_reconciling() {
            return None;
        }
        self.feed_position_and_epoch()
            .ok()
            .flatten()
            .map(|(position, _)| position)
    }

    pub(crate) fn flush(&self) {
        self.reader.flush();
    }
}

impl Drop for DiskStore {
    /// Stops the compactor first, because it depends on the index writer. The journal's writer thread stops
    /// when the journal is dropped.
    fn drop(&mut self) {
        drop(self.stop_compactor.take());
        if let Some(thread) = self.compactor.take() {
            let _ = thread.join();
        }

        let _ = self.index_ops.send(IndexOp::Stop);
        if let Some(thread) = self.index_writer.take() {
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests;
