//! Compacts an LSM tree on a background thread, which the tree owns.
//!
//! New tables accumulate until they are about as large as the first level, which is then rewritten together
//! with them. The size of that level therefore adapts to the size of the writes and of the tree (docs/design/chain.md).

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::JoinHandle;

use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree, SequenceNumberCounter};

use super::lookup::PointLookup;
use super::trust::DatabaseFailureTracker;
use crate::volume::free_bytes;

/// Number of compactions attempted in one pass. One new table can require several: one into the
/// first level, and more from there to deeper levels.
const COMPACTIONS_PER_PASS: usize = 3;
/// Minimum size in bytes of a write that switches the tree to the large first level, `BULK_FIRST_LEVEL_SIZE`.
const MIN_BULK_WRITE_BYTES: u64 = 64 << 20;
/// Size in bytes from which a tree uses `BULK_FIRST_LEVEL_SIZE` regardless of the size of its writes, if there
/// is enough free space. With a larger first level, each key is compacted through fewer levels.
pub(super) const LARGE_TREE_BYTES: u64 = 512 << 20;
/// Number of consecutive writes below `MIN_BULK_WRITE_BYTES` after which the tree returns from `BULK_FIRST_LEVEL_SIZE`
/// to the default first level. Returning is expensive, because it compacts the whole level.
const SMALL_WRITES_TO_LEAVE_BULK_MODE: u8 = 16;
/// Minimum free disk space in bytes for using `BULK_FIRST_LEVEL_SIZE`. A compaction of that level writes up to
/// half this many bytes before it deletes any old table.
const MIN_FREE_BYTES_FOR_BULK_LEVEL: u64 = 4 << 30;

/// Free bytes that a compaction with the default first level may need.
const MIN_FREE_BYTES_FOR_COMPACTION: u64 = 256 << 20;
/// Number of level-0 runs at which compaction is no longer postponed for lack of space.
const MAX_POSTPONED_RUNS: usize = 200;

/// Size of the first level. `tables` is also the number of level-0 tables that triggers a compaction.
#[derive(Debug, PartialEq, Eq)]
struct FirstLevelSize {
    tables: u8,
    table_bytes: u64,
}

const DEFAULT_FIRST_LEVEL_SIZE: FirstLevelSize = FirstLevelSize {
    tables: 4,
    table_bytes: 16 << 20,
};
const BULK_FIRST_LEVEL_SIZE: FirstLevelSize = FirstLevelSize {
    tables: 16,
    table_bytes: 64 << 20,
};

impl FirstLevelSize {
    fn for_workload(
        bulk_writes_left: u8,
        tree_bytes: u64,
        free_bytes: impl FnOnce() -> u64,
    ) -> Self {
        if (bulk_writes_left > 0 || tree_bytes >= LARGE_TREE_BYTES)
            && free_bytes() >= MIN_FREE_BYTES_FOR_BULK_LEVEL
        {
            BULK_FIRST_LEVEL_SIZE
        } else {
            DEFAULT_FIRST_LEVEL_SIZE
        }
    }
}

/// Returns the new value of `bulk_writes_left` after a write of `bytes` bytes. A write of at least
/// `MIN_BULK_WRITE_BYTES` restarts the countdown, and a smaller write decrements it.
fn bulk_writes_left_after(bulk_writes_left: u8, bytes: u64) -> u8 {
    if bytes >= MIN_BULK_WRITE_BYTES {
        SMALL_WRITES_TO_LEAVE_BULK_MODE
    } else {
        bulk_writes_left.saturating_sub(1)
    }
}

struct CompactionState {
    tree: AnyTree,
    lookup: Arc<PointLookup>,
    seqno: SequenceNumberCounter,
    /// Countdown that a bulk write restarts and each smaller write decrements. Until it reaches
    /// zero, the tree expects more bulk writes and prefers the large first level.
    bulk_writes_left: AtomicU8,
}

impl CompactionState {
    /// Runs one compaction pass. Old versions of a key are never read, so none are kept.
    fn run_compaction_pass(&self) -> lsm_tree::Result<()> {
        let free = || free_bytes(&self.tree.tree_config().path).unwrap_or(0);
        // Postpone compaction if disk space is low. Running out of space would force a rebuild of
        // the database, whereas leaving level 0 uncompacted only slows reads down.
        if self.tree.l0_run_count() < MAX_POSTPONED_RUNS
            && free() < self.tree.disk_space().min(MIN_FREE_BYTES_FOR_COMPACTION)
        {
            return Ok(());
        }

        let FirstLevelSize {
            tables,
            table_bytes,
        } = FirstLevelSize::for_workload(
            self.bulk_writes_left.load(Ordering::Relaxed),
            self.tree.disk_space(),
            free,
        );
        let strategy = Arc::new(
            Leveled::default()
                .with_l0_threshold(tables)
                .with_table_target_size(table_bytes),
        );

        (0..COMPACTIONS_PER_PASS).try_for_each(|_| {
            self.tree.compact(strategy.clone(), self.seqno.get())?;
            self.lookup.after_compaction();
            Ok(())
        })
    }

    /// Runs the compaction thread. One large batch can trigger many compactions, so the thread sleeps only
    /// after a pass that changes nothing.
    fn run(&self, woken: &Receiver<()>, trust: &DatabaseFailureTracker) {
        let mut has_merged = true;
        let is_open = || woken.try_recv() != Err(TryRecvError::Disconnected);
        while (has_merged && is_open()) || woken.recv().is_ok() {
            let before = self.tree.current_version().id();
            if trust
                .run_or_mark_suspect("merging", || self.run_compaction_pass())
                .is_err()
            {
                return;
            }
            has_merged = self.tree.current_version().id() != before;
        }
    }
}

/// Handle to the compaction thread. Dropping it stops and joins the thread.
pub(super) struct CompactionThread {
    levels: Arc<CompactionState>,
    wake: Option<SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl CompactionThread {
    /// Spawns the thread, which first compacts any tables left by an earlier process.
    pub(super) fn start(
        tree: AnyTree,
        lookup: Arc<PointLookup>,
        seqno: SequenceNumberCounter,
        trust: DatabaseFailureTracker,
    ) -> std::io::Result<Self> {
        let levels = Arc::new(CompactionState {
            tree,
            lookup,
            seqno,
            bulk_writes_left: AtomicU8::new(0),
        });

        let (wake, woken) = sync_channel(1);
        let own = levels.clone();
        let thread = std::thread::Builder::new()
            .name("view-merge".into())
            .spawn(move || own.run(&woken, &trust))?;

        Ok(Self {
            levels,
            wake: Some(wake),
            thread: Some(thread),
        })
    }

    /// Records a write of `bytes` bytes, which predicts the size of the next writes.
    pub(super) fn record_write(&self, bytes: u64) {
        // Load and store do not race: the tree has one writer at a time.
        let bulk_writes_left = &self.levels.bulk_writes_left;
        bulk_writes_left.store(
            bulk_writes_left_after(bulk_writes_left.load(Ordering::Relaxed), bytes),
            Ordering::Relaxed,
        );
    }

    /// Notifies the thread of a new table.
    pub(super) fn wake(&self) {
        // A full channel means that a wakeup is already pending.
        if let Some(wake) = &self.wake {
            let _ = wake.try_send(());
        }
    }

    /// Compacts on the caller's thread. Used by a writer that outpaces the background thread.
    pub(super) fn compact_now(&self) -> lsm_tree::Result<()> {
        self.levels.run_compaction_pass()
    }
}

impl Drop for CompactionThread {
    fn drop(&mut self) {
        self.wake = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bulk_write_enlarges_first_level_temporarily() {
        let after = |small_writes| {
            (0..small_writes).fold(
                bulk_writes_left_after(0, MIN_BULK_WRITE_BYTES),
                |left, _| bulk_writes_left_after(left, 9),
            )
        };
        let level = |bulk_for, free| FirstLevelSize::for_workload(bulk_for, 0, || free);

        assert_eq!(
            [
                0,
                SMALL_WRITES_TO_LEAVE_BULK_MODE - 1,
                SMALL_WRITES_TO_LEAVE_BULK_MODE
            ]
            .map(|n| level(after(n), MIN_FREE_BYTES_FOR_BULK_LEVEL)),
            [
                BULK_FIRST_LEVEL_SIZE,
                BULK_FIRST_LEVEL_SIZE,
                DEFAULT_FIRST_LEVEL_SIZE
            ]
        );
        assert_eq!(
            level(after(0), MIN_FREE_BYTES_FOR_BULK_LEVEL - 1),
            DEFAULT_FIRST_LEVEL_SIZE
        );
        assert_eq!(
            level(
                bulk_writes_left_after(0, MIN_BULK_WRITE_BYTES - 1),
                MIN_FREE_BYTES_FOR_BULK_LEVEL
            ),
            DEFAULT_FIRST_LEVEL_SIZE
        );
    }

    #[test]
    fn large_tree_gets_bulk_level_if_space_allows() {
        assert_eq!(
            FirstLevelSize::for_workload(0, LARGE_TREE_BYTES, || MIN_FREE_BYTES_FOR_BULK_LEVEL),
            BULK_FIRST_LEVEL_SIZE
        );
        assert_eq!(
            FirstLevelSize::for_workload(0, LARGE_TREE_BYTES, || MIN_FREE_BYTES_FOR_BULK_LEVEL - 1),
            DEFAULT_FIRST_LEVEL_SIZE
        );
    }
}
