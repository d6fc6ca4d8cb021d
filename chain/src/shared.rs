//! The parts of a validator that its tasks share: the state, the blocks, the pool, and who validates.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use tokio::sync::watch;
use wmall_archive::{SegmentStart, StoredBlock};
use wmall_ledger::{LightClient, MAX_BLOCK_BYTES, Reader, StateError};
use wmall_rbft::{ChainId, Committed, Config, Digest, PublicKey, Sequence, ValidatorSets};

use crate::archive::Library;
use crate::batch_log::BatchLog;
use crate::block_log::BlockLog;
use crate::clock::Clock;
use crate::conditions::Conditions;
use crate::index::Index;
use crate::ledger_state::LedgerState;
use crate::pending::Lane;
use crate::pool::Pool;
use crate::progress::{Progress, Step};
use crate::signatures::KnownSignatures;
use crate::snapshots::Snapshots;
use crate::tracker::Tracker;
use crate::workers::{WorkerPool, Workers};

/// How long a block of the archive may take.
const OLD_BLOCK: Duration = Duration::from_secs(20);

/// How far the chain is here: the last executed block, and the last one under a stable checkpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Heights {
    pub(crate) executed: u64,
    pub(crate) stable: u64,
}

/// Facts of consensus for people and metrics, as of the last step.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Consensus {
    pub(crate) view: u64,
    pub(crate) epoch: u64,
    pub(crate) seat: Option<u16>,
    pub(crate) size: usize,
    pub(crate) persisted: u64,
    pub(crate) doing: &'static str,
    pub(crate) takes_part: bool,
    /// Whether the validator has lost its votes and has not rejoined yet.
    pub(crate) has_lost_votes: bool,
    /// Batches of this validator that are in no executed block yet.
    pub(crate) open_batches: usize,
    /// Milliseconds by which this validator's clock was ahead of the primary's at the last proposals:
    /// less than 0 if it was behind.
    pub(crate) ahead_ms: i64,
}

/// The parts that come from the genesis and from the validator's folder.
pub(crate) struct Contents {
    /// Knows the validators of the genesis.
    pub(crate) client: LightClient,
    pub(crate) blocks: BlockLog,
    pub(crate) batches: BatchLog,
    /// None unless the operator wants one.
    pub(crate) index: Option<Arc<Index>>,
    /// Snapshots of the state.
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) conditions: Conditions,
}

/// The parts.
pub(crate) struct Shared {
    /// Where this validator keeps everything.
    pub(crate) folder: PathBuf,
    pub(crate) chain: ChainId,
    /// As of the start. Only values that never change are read from it.
    pub(crate) config: Config,
    /// The most batches that a proposal may have, and the most bytes of one.
    most_batches: AtomicUsize,
    most_batch_bytes: AtomicUsize,
    pub(crate) clock: Clock,
    pub(crate) conditions: Conditions,
    state: RwLock<LedgerState>,
    pub(crate) blocks: BlockLog,
    pub(crate) batches: BatchLog,
    /// Blocks that a quorum has committed and that are under no stable checkpoint yet.
    committed: Mutex<BTreeMap<u64, Committed>>,
    /// Transactions that blocks have passed over, by the validator that had them in its batches.
    skipped: Mutex<BTreeMap<PublicKey, u64>>,
    /// See [`Contents::index`].
    pub(crate) index: Option<Arc<Index>>,
    /// See [`Contents::client`].
    pub(crate) client: LightClient,
    /// See [`Contents::snapshots`].
    pub(crate) snapshots: Arc<Snapshots>,
    /// Held while a snapshot is fetched and its state taken: one source at a time.
    pub(crate) restoring: tokio::sync::Mutex<()>,
    /// Where blocks are that this validator has no more; none if they are all here.
    pub(crate) library: OnceLock<Library>,
    /// The last block of a state that was fetched since the start.
    restored: AtomicU64,
    /// Signatures of other validators that were checked.
    pub(crate) signatures: KnownSignatures,
    pub(crate) workers: Workers,
    sets: RwLock<Arc<ValidatorSets>>,
    pool: Mutex<Pool>,
    tracker: Mutex<Tracker>,
    /// Told when the pool has something for a batch.
    pub(crate) ready: tokio::sync::Notify,
    /// Told when transactions of the pool are on disk.
    pub(crate) stored: tokio::sync::Notify,
    pub(crate) heights: watch::Sender<Heights>,
    pub(crate) consensus: Mutex<Consensus>,
    /// Why the archive is behind; none if it is not, or if there is none.
    archive_error: Mutex<Option<String>>,
    /// The present step of coming back; none if this validator follows.
    progress: Mutex<Option<Step>>,
    /// Where the segment begins that this validator adds blocks to.
    segment: Mutex<Option<SegmentStart>>,
}

fn held<T>(lock: Result<T, PoisonError<T>>) -> T {
    lock.unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    pub(crate) fn new(
        folder: PathBuf,
        chain: ChainId,
        config: Config,
        state: LedgerState,
        contents: Contents,
        sets: ValidatorSets,
        pool: Pool,
    ) -> Self {
        let stable = state.stable().map_or(0, |s| s.checkpoint.sequence.0);
        let heights = Heights { executed: state.head().sequence.0, stable };
        let Contents { client, blocks, batches, index, snapshots, conditions } = contents;
        Self {
            folder,
            chain,
            config,
            most_batches: AtomicUsize::new(config.max_batches),
            most_batch_bytes: AtomicUsize::new(MAX_BLOCK_BYTES / config.max_batches.max(1)),
            clock: Clock::new(),
            conditions,
            state: RwLock::new(state),
            blocks,
            batches,
            committed: Mutex::default(),
            skipped: Mutex::default(),
            index,
            snapshots,
            client,
            signatures: KnownSignatures::default(),
            workers: Workers::default(),
            restoring: tokio::sync::Mutex::default(),
            library: OnceLock::new(),
            restored: AtomicU64::new(0),
            sets: RwLock::new(Arc::new(sets)),
            pool: Mutex::new(pool),
            tracker: Mutex::default(),
            ready: tokio::sync::Notify::new(),
            stored: tokio::sync::Notify::new(),
            heights: watch::Sender::new(heights),
            consensus: Mutex::default(),
            archive_error: Mutex::default(),
            progress: Mutex::default(),
            segment: Mutex::default(),
        }
    }

    pub(crate) fn state(&self) -> RwLockReadGuard<'_, LedgerState> {
        held(self.state.read())
    }

    pub(crate) fn change_state(&self) -> RwLockWriteGuard<'_, LedgerState> {
        held(self.state.write())
    }

    pub(crate) fn pool(&self) -> MutexGuard<'_, Pool> {
        held(self.pool.lock())
    }

    pub(crate) fn tracker(&self) -> MutexGuard<'_, Tracker> {
        held(self.tracker.lock())
    }

    pub(crate) fn most_batches(&self) -> usize {
        self.most_batches.load(Ordering::Relaxed)
    }

    pub(crate) fn most_batch_bytes(&self) -> usize {
        self.most_batch_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn allow_batches(&self, most: usize, bytes: usize) {
        self.most_batches.store(most, Ordering::Relaxed);
        self.most_batch_bytes.store(bytes, Ordering::Relaxed);
    }

    /// The validators by whose votes messages are checked.
    pub(crate) fn sets(&self) -> Arc<ValidatorSets> {
        held(self.sets.read()).clone()
    }

    pub(crate) fn set_sets(&self, sets: ValidatorSets) {
        *held(self.sets.write()) = Arc::new(sets);
    }

    /// The next nonce of a lane, by the last executed block.
    pub(crate) fn next_nonce(&self, (account, lane): &Lane) -> Result<u64, StateError> {
        let account = Reader(&*self.state()).account(account)?;
        Ok(account.and_then(|account| account.nonce(*lane)).unwrap_or(0))
    }

    /// Whether no quorum of the others has answered yet.
    pub(crate) fn is_lost(&self) -> bool {
        matches!(held(self.consensus.lock()).doing, "" | "negotiating" | "locating")
    }

    /// Whether a quorum has certified another state or history than this validator has.
    pub(crate) fn is_diverged(&self) -> bool {
        self.conditions.fork().is_some() || held(self.consensus.lock()).doing == "diverged"
    }

    /// Returns the height up to which consensus regards the chain as archived.
    pub(crate) fn persisted(&self) -> Sequence {
        Sequence(held(self.consensus.lock()).persisted)
    }

    /// Records a fork if `hash` differs from the local final block at `height`. The caller must have proven
    /// that a quorum certified `hash`. The error describes the fork.
    pub(crate) fn check_final(&self, height: Sequence, hash: &Digest) -> Result<(), String> {
        let is_final = height.0 <= self.heights.borrow().stable;
        if is_final && self.blocks.is_hash_of(height, hash).is_ok_and(|is_same| !is_same) {
            return Err(self.conditions.record_fork(height).into());
        }
        Ok(())
    }

    /// Whether this validator has a seat, and its batches are proposed.
    pub(crate) fn has_seat(&self) -> bool {
        held(self.consensus.lock()).seat.is_some()
    }

    /// The votes for a block that is under no stable checkpoint yet.
    pub(crate) fn committed(&self, height: u64) -> Option<Committed> {
        held(self.committed.lock()).get(&height).cloned()
    }

    /// Notes the votes for a block.
    pub(crate) fn record_committed(&self, block: Committed) {
        held(self.committed.lock()).insert(block.proposal.sequence.0, block);
    }

    /// Checkpoints prove all blocks up to this height.
    pub(crate) fn forget_committed(&self, stable: u64) {
        let mut committed = held(self.committed.lock());
        *committed = committed.split_off(&(stable + 1));
    }

    /// Transactions of a validator's batches that blocks have passed over since the start.
    pub(crate) fn skipped(&self, origin: &PublicKey) -> u64 {
        held(self.skipped.lock()).get(origin).copied().unwrap_or(0)
    }

    /// A block has passed over a transaction of this validator's batches.
    pub(crate) fn record_skipped(&self, origin: PublicKey) {
        *held(self.skipped.lock()).entry(origin).or_default() += 1;
    }

    /// Why the archive is behind.
    pub(crate) fn archive_error(&self) -> Option<String> {
        held(self.archive_error.lock()).clone()
    }

    /// Notes how the last step of the archive has ended.
    pub(crate) fn record_archive(&self, now: Option<String>) {
        let mut known = held(self.archive_error.lock());
        match (&*known, &now) {
            (known, Some(error)) if known.as_ref() != Some(error) => {
                tracing::warn!(error, "archiving failed; it is tried again");
            }
            (Some(_), None) => tracing::info!("archiving goes on"),
            _ => {}
        }
        *known = now;
    }

    /// A block for a user, from the archive if this validator has let go of it. None beyond the last.
    pub(crate) async fn read_block(
        self: &Arc<Self>,
        height: Sequence,
    ) -> Result<Option<StoredBlock>, StateError> {
        self.read_block_on(&self.workers.users, height).await
    }

    /// Such a block, read on these threads.
    pub(crate) async fn read_block_on(
        self: &Arc<Self>,
        pool: &WorkerPool,
        height: Sequence,
    ) -> Result<Option<StoredBlock>, StateError> {
        // The log may hold blocks above the executed height that `validator resume` has discarded.
        if height.0 == 0 || height.0 > self.heights.borrow().executed {
            return Ok(None);
        }
        let this = self.clone();
        let read = pool.run(move || this.blocks.read(height)).await;
        if let Some(found) = read.map_err(|e| StateError(e.to_string()))?? {
            return Ok(Some(found));
        }
        let missing = || StateError(format!("block {height} is not here"));
        let library = self.library.get().ok_or_else(missing)?;
        let stable = Sequence(self.heights.borrow().stable);
        let read = tokio::time::timeout(OLD_BLOCK, library.read(height, (&self.blocks, stable))).await;
        read.map_err(|_| missing())?.map(Some).map_err(|e| StateError(e.to_string()))
    }

    /// The last block of a state that was fetched since the start.
    pub(crate) fn restored(&self) -> Sequence {
        Sequence(self.restored.load(Ordering::Relaxed))
    }

    /// Notes that a state was fetched.
    pub(crate) fn record_restored(&self, height: Sequence) {
        self.restored.store(height.0, Ordering::Relaxed);
    }

    /// The present step of coming back.
    pub(crate) fn progress(&self) -> Option<Step> {
        *held(self.progress.lock())
    }

    /// Notes how far a step of coming back is; none if it is over.
    pub(crate) fn record_progress(&self, now: Option<Progress>) {
        let mut known = held(self.progress.lock());
        *known = now.map(|now| Step::after(*known, now));
    }

    /// Where the present segment of the archive begins; none if this validator does not know.
    pub(crate) fn segment(&self) -> Option<SegmentStart> {
        held(self.segment.lock()).clone()
    }

    /// Notes where the present segment begins.
    pub(crate) fn record_segment(&self, start: Option<SegmentStart>) {
        *held(self.segment.lock()) = start;
    }

    /// Tells those who wait how far the chain is.
    pub(crate) fn announce(&self, change: impl FnOnce(&mut Heights)) {
        self.heights.send_modify(change);
    }
}
