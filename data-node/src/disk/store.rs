//! The piece store of one disk.
//!
//! Order of a put, none of which is ever skipped: the piece is appended to the journal; the journal's batch
//! is fdatasync'ed; the index has it; the receipt is signed (`sign.rs`). A piece that is here already is read
//! and hashed, and the promise to the new upload goes the same way. The journal's completions feed one thread
//! that keeps the index (`index_writer.rs`), so the index follows the journal in order and in batches.
//!
//! A failed write fences this disk for the life of the process: its puts fail, its reads go on. A full disk
//! takes no puts until compaction (`compaction/mod.rs`) has made room.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::Semaphore;
use wmall_journal::{Disk, Journal, Nonces, Options, Position, RealDisk};
use wmall_kv::StoreError;
use wmall_proto::DiskId;
use wmall_proto::feed::{FeedItem, PiecesKnown, PoolChunk};
use wmall_proto::ids::ClusterId;
use wmall_runtime::ballast::{self, Ballast};
use wmall_runtime::{FolderLock, TimedDisk, volume};

use super::compaction::Compactor;
use super::compaction::policy::Unprofitable;
use super::error::DiskError;
use super::index::{Counts, Index, IndexReader, PieceLocation};
use super::index_writer::{IndexOp, IndexWriter};
use super::replay::replay;
use super::sign::DiskSigner;
use super::starts;
use super::stats::DiskStats;
use super::superblock::Superblock;
use crate::capacity::OnFileSystem;
use crate::config::DiskConfig;

mod findings;
mod looks;
mod read;
mod write;

pub(crate) use looks::{Look, MAX_RELOCATION_RETRIES};

/// Bounds of a segment's size: the largest piece must fit, and few files must do.
const MIN_SEGMENT: u64 = 32 << 20;
const MAX_SEGMENT: u64 = 1 << 30;
/// Bytes of appends that may wait for the disk.
const QUEUE_BYTES: usize = 128 << 20;
/// Bytes of the file system that segments leave to the index and to what else is beside them: an index that
/// can't be written fails the disk, and a full disk should only refuse.
pub(crate) const RESERVED_FREE_BYTES: u64 = 32 << 20;

/// Usage and health of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) pieces: u64,
    pub(crate) bytes: u64,
    pub(crate) segment_bytes: u64,
    /// Bytes of dead records in full segments.
    pub(crate) dead_bytes: u64,
    /// Bytes that are kept for compaction.
    pub(crate) reserved_bytes: u64,
    /// Segment and offset of the last record that is durable.
    pub(crate) end: (u64, u64),
    /// It failed, and takes nothing more in the life of this process.
    pub(crate) failed: bool,
    /// It takes no puts until there is room.
    pub(crate) full: bool,
    /// How slow it is now, as [`Journal::delay`] says.
    pub(crate) delay: Duration,
    /// How slow it has been all the time, as [`Journal::lasting_delay`] says.
    pub(crate) lasting_delay: Duration,
}

/// A disk in use.
pub(crate) struct DiskStore {
    pub(crate) name: String,
    pub(crate) config: DiskConfig,
    pub(crate) superblock: Superblock,
    signer: Arc<DiskSigner>,
    /// How often it has been opened, this time included.
    starts: AtomicU64,
    reader: IndexReader,
    stats: Arc<DiskStats>,
    work: mpsc::Sender<IndexOp>,
    journal: Arc<Journal>,
    /// Milliseconds by which the scrub of this disk is overdue, as it says itself.
    pub(crate) scrub_late_ms: AtomicU64,
    /// Turns of those who look at a piece before they promise it again.
    turns: Arc<Semaphore>,
    /// Dropped to stop the compactor.
    compacting: Option<mpsc::Sender<()>>,
    compactor: Option<JoinHandle<()>>,
    index_writer: Option<JoinHandle<()>>,
    _lock: Option<FolderLock>,
}

/// The parts that a disk is opened with.
struct DiskParts {
    superblock: Superblock,
    cluster: ClusterId,
    disk: Arc<dyn Disk>,
    index: Index,
    /// How far the index covers the journal.
    replay_from: Option<Position>,
    segment_bytes: u64,
    /// Draws the nonce of a segment.
    nonce: Nonces,
}

/// Bytes of a segment of this disk.
fn segment_size(config: &DiskConfig) -> u64 {
    (config.max_bytes / 64).clamp(MIN_SEGMENT, MAX_SEGMENT)
}

/// Files that a disk may have open: its segments, as many as its file system can have, those that are made or
/// compacted, and its index.
pub(crate) fn open_files(config: &DiskConfig) -> u64 {
    const BESIDE_SEGMENTS: u64 = 32;
    let can_have = volume::size(&config.path).unwrap_or(u64::MAX);
    config.max_bytes.min(can_have).div_ceil(segment_size(config)) + BESIDE_SEGMENTS
}

impl DiskStore {
    /// Opens a formatted disk and replays what its index lacks.
    pub(crate) fn open(config: &DiskConfig, cluster: ClusterId) -> Result<Self, DiskError> {
        let superblock = Superblock::load(&config.path)?;
        let lock = FolderLock::acquire(&config.path)?;
        let (index, replay_from) = Index::open(&config.path.join("index"))?;
        let disk = RealDisk::open(config.path.join("segments"))?.keeping_free(RESERVED_FREE_BYTES);
        #[cfg(feature = "testing")]
        let disk = crate::injected::InjectedDisk(disk);
        let disk = Arc::new(TimedDisk::new(disk, config.name.as_str()));
        let segment_bytes = segment_size(config);
        let nonce = |_| wmall_runtime::random::bytes();
        let parts = DiskParts { superblock, cluster, disk, index, replay_from, segment_bytes, nonce };
        let mut store = Self::assemble(config, parts)?;
        store._lock = Some(lock);
        store.starts = AtomicU64::new(starts::count(&config.path)?);
        store.start_compactor(Ballast::new(config.path.clone(), segment_bytes, RESERVED_FREE_BYTES / 2))?;
        Ok(store)
    }

    fn assemble(config: &DiskConfig, parts: DiskParts) -> Result<Self, DiskError> {
        let DiskParts { superblock, cluster, disk, mut index, replay_from, segment_bytes, nonce } = parts;
        let options = Options {
            identity: superblock.incarnation.0,
            nonce,
            segment_bytes,
            max_bytes: config.max_bytes,
            reserve_bytes: segment_bytes,
            queue_bytes: QUEUE_BYTES,
            replay_from,
            name: format!("disk-{}", config.name),
        };
        let stats = Arc::new(DiskStats::default());
        let journal = Arc::new(replay(disk, options, &mut index, replay_from, &stats)?);
        let reader = index.reader();
        stats.set(&index);
        stats.set_lost(reader.lost()?);
        let (work, queue) = mpsc::channel();
        let signer = Arc::new(DiskSigner::new(cluster, &superblock));
        let index_writer =
            IndexWriter::new(index, journal.clone(), stats.clone(), signer.clone(), work.clone());
        let index_writer = std::thread::Builder::new()
            .name(format!("index-{}", config.name))
            .spawn(move || index_writer.run(&queue))?;
        Ok(Self {
            name: config.name.to_string(),
            config: config.clone(),
            superblock,
            signer,
            starts: AtomicU64::new(1),
            scrub_late_ms: AtomicU64::new(0),
            reader,
            stats,
            work,
            journal,
            turns: Arc::new(Semaphore::new(looks::TURNS)),
            compacting: None,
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
            work: self.work.clone(),
            ballast,
            name: self.name.clone(),
            room: self.config.max_bytes.saturating_sub(segment_size(&self.config)),
            unprofitable: Unprofitable::default(),
            given_up: Vec::new(),
            first: None,
        }
    }

    fn start_compactor(&mut self, ballast: Ballast) -> Result<(), DiskError> {
        let compactor = self.compactor(ballast);
        let (compacting, stop) = mpsc::channel();
        let thread = std::thread::Builder::new().name(format!("compact-{}", self.name));
        self.compactor = Some(thread.spawn(move || compactor.run(&stop))?);
        self.compacting = Some(compacting);
        Ok(())
    }

    /// Its number, if it is registered.
    pub(crate) fn id(&self) -> Option<DiskId> {
        self.signer.id()
    }

    /// How often it has been opened, or the number that the metadata nodes had it go on with.
    pub(crate) fn starts(&self) -> u64 {
        self.starts.load(Ordering::Acquire)
    }

    /// Goes on with a number of starts that no copy of the disk has had. Blocking.
    pub(crate) fn raise_starts(&self, starts: u64) -> std::io::Result<()> {
        if starts > self.starts() {
            starts::set(&self.config.path, starts)?;
            self.starts.store(starts, Ordering::Release);
        }
        Ok(())
    }

    pub(crate) fn set_id(&self, id: DiskId) {
        self.signer.set_id(id);
    }

    /// Its usage.
    pub(crate) fn usage(&self) -> Usage {
        let Counts { pieces, bytes } = self.stats.counts();
        let of = |n: &u64| self.journal.segment_bytes(*n).unwrap_or(0);
        let (segments, live) = (self.journal.segments(), self.stats.live_bytes());
        let segment_bytes = segments.iter().map(of).sum();
        // The last one is being filled; what is dead in it shows when it is full.
        let full = segments.split_last().map_or(&[][..], |(_, full)| full);
        let dead = |n: &u64| of(n).saturating_sub(live.get(n).copied().unwrap_or(0));
        let dead_bytes = full.iter().map(dead).sum();
        let reserved_bytes = segment_size(&self.config);
        let failed = self.journal.fenced().is_some() || self.stats.failed();
        Usage {
            pieces,
            bytes,
            segment_bytes,
            dead_bytes,
            reserved_bytes,
            end: self.stats.end(),
            failed,
            full: self.stats.full(),
            delay: self.journal.delay(),
            lasting_delay: self.journal.lasting_delay(),
        }
    }

    /// Asks the file system for the room of its folder. Blocking: a disk that hangs does not answer.
    pub(crate) fn on_file_system(&self) -> OnFileSystem {
        let path = &self.config.path;
        OnFileSystem { ballast_bytes: ballast::held_in(path), file_system: volume::of(path).ok() }
    }

    /// An index that can't be read is of no more use: the disk fails, and the next start builds the index
    /// anew.
    fn indexed<T>(&self, outcome: Result<T, StoreError>) -> Result<T, StoreError> {
        outcome.inspect_err(|error| {
            tracing::error!(%error, disk = %self.name, "cannot read the index; restart the node to rebuild it");
            self.reader.distrust();
            self.stats.fail();
        })
    }

    /// No upload that began before this time may bring anything.
    pub(crate) fn fenced_before_ms(&self) -> u64 {
        self.stats.fenced_before_ms()
    }

    /// Takes items of the feed, and how far it has been read. Takes effect in order, soon.
    pub(crate) fn follow(&self, mut items: Vec<FeedItem>, position: Option<(u64, u64)>) {
        // A disk without a number has no place in any row.
        let Some(own) = self.id() else { return };
        items.retain(|item| !matches!(item, FeedItem::Released { disk, .. } if *disk != own));
        let _ = self.work.send(IndexOp::Feed(own, items, position));
    }

    /// Takes the metadata nodes' answer about these pieces. Takes effect in order, soon.
    pub(crate) fn reconcile(&self, asked: Vec<PoolChunk>, known: PiecesKnown) {
        let _ = self.work.send(IndexOp::Known(asked, known));
    }

    /// How far the feed has been read, and in which life of the metadata; none if it never was.
    pub(crate) fn feed(&self) -> Result<Option<(u64, u64)>, StoreError> {
        self.indexed(self.reader.feed())
    }

    /// Whether what the metadata nodes knew at this index is known here too: the feed has been read up to it,
    /// and no walk over all pieces is under way.
    pub(crate) fn is_abreast(&self, index: u64) -> bool {
        !self.stats.walking() && matches!(self.reader.feed(), Ok(Some((position, _))) if position >= index)
    }

    /// A walk over all pieces begins, or has ended.
    pub(crate) fn set_walking(&self, walking: bool) {
        self.stats.set_walking(walking);
    }

    /// How far the feed has been read; none while that is not the whole of it.
    pub(crate) fn feed_position(&self) -> Option<u64> {
        if self.stats.walking() {
            return None;
        }
        self.feed().ok().flatten().map(|(position, _)| position)
    }

    pub(crate) fn flush(&self) {
        self.reader.flush();
    }
}

impl Drop for DiskStore {
    /// The compactor first, then the index writer that it talks to; the journal's writer goes with the
    /// journal.
    fn drop(&mut self) {
        drop(self.compacting.take());
        if let Some(thread) = self.compactor.take() {
            let _ = thread.join();
        }
        let _ = self.work.send(IndexOp::Stop);
        if let Some(thread) = self.index_writer.take() {
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests;
