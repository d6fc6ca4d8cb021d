//! Compacts an LSM tree on a background thread, which the tree owns.
//!
//! New tables accumulate until they are about as large as the first level, which is then rewritten together
//! with them. The size of that level therefore adapts to the size of the writes and of the tree (docs/adr/0035).

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::JoinHandle;

use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree, SequenceNumberCounter};

use super::lookup::PointLookup;
use super::trust::ViewTrust;
use crate::volume::free_bytes;

/// Compactions that one new table can trigger: into the first level, and from there downwards.
const COMPACTIONS_PER_PASS: usize = 3;
/// Minimum size in bytes of a write that switches the tree to the large first level, `BULK_LEVEL`.
const BULK_BYTES: u64 = 64 << 20;
/// Size in bytes from which a tree uses `BULK_LEVEL` regardless of the size of its writes, if there
/// is enough free space. With a larger first level, each key is compacted through fewer levels.
pub(super) const LARGE_TREE_BYTES: u64 = 512 << 20;
/// Number of consecutive writes below `BULK_BYTES` after which the tree returns from `BULK_LEVEL`
/// to the default first level. Returning is expensive, because it compacts the whole level.
const BULK_MODE_WRITES: u8 = 16;
/// Minimum free disk space in bytes for using `BULK_LEVEL`. A compaction of that level writes up to
/// half this many bytes before it deletes any old table.
const BULK_FREE_BYTES: u64 = 4 << 30;

/// Free bytes that a compaction with the default first level may need.
const DEFAULT_FREE_BYTES: u64 = 256 << 20;
/// Number of level-0 runs at which compaction is no longer postponed for lack of space.
const MAX_POSTPONED_RUNS: usize = 200;

/// Size of the first level. `tables` is also the number of level-0 tables that triggers a compaction.
#[derive(Debug, PartialEq, Eq)]
struct FirstLevel {
    tables: u8,
    table_bytes: u64,
}

const DEFAULT_LEVEL: FirstLevel = FirstLevel {
    tables: 4,
    table_bytes: 16 << 20,
};
const BULK_LEVEL: FirstLevel = FirstLevel {
    tables: 16,
    table_bytes: 64 << 20,
};

impl FirstLevel {
    fn of(bulk_writes_left: u8, tree_bytes: u64, free_bytes: impl FnOnce() -> u64) -> Self {
        if (bulk_writes_left > 0 || tree_bytes >= LARGE_TREE_BYTES)
            && free_bytes() >= BULK_FREE_BYTES
        {
            BULK_LEVEL
        } else {
            DEFAULT_LEVEL
        }
    }
}

/// Returns the new value of `bulk_writes_left` after a write of `bytes` bytes. A write of at least
/// `BULK_BYTES` restarts the countdown, and a smaller write decrements it.
fn count_write(bulk_writes_left: u8, bytes: u64) -> u8 {
    if bytes >= BULK_BYTES {
        BULK_MODE_WRITES
    } else {
        bulk_writes_left.saturating_sub(1)
    }
}

struct CompactionState {
    tree: AnyTree,
    lookup: Arc<PointLookup>,
    seqno: SequenceNumberCounter,
    /// Number of small writes that remain until the last bulk write no longer selects the large
    /// first level.
    bulk_writes_left: AtomicU8,
}

impl CompactionState {
    /// Runs one compaction pass. Old versions of a key are never read, so none are kept.
    fn merge(&self) -> lsm_tree::Result<()> {
        let free = || free_bytes(&self.tree.tree_config().path).unwrap_or(0);
        // Postpone compaction if space is low. Running out of space would force a rebuild, whereas
        // more runs only slow reads down.
        if self.tree.l0_run_count() < MAX_POSTPONED_RUNS
            && free() < self.tree.disk_space().min(DEFAULT_FREE_BYTES)
        {
            return Ok(());
        }

        let FirstLevel {
            tables,
            table_bytes,
        } = FirstLevel::of(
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
    fn run(&self, woken: &Receiver<()>, trust: &ViewTrust) {
        let mut has_merged = true;
        let is_open = || woken.try_recv() != Err(TryRecvError::Disconnected);
        while (has_merged && is_open()) || woken.recv().is_ok() {
            let before = self.tree.current_version().id();
            if trust.guard("merging", || self.merge()).is_err() {
                return;
            }
            has_merged = self.tree.current_version().id() != before;
        }
    }
}

/// Handle to the compaction thread. Dropping it stops and joins the thread.
pub(super) struct Merger {
    levels: Arc<CompactionState>,
    wake: Option<SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Merger {
    /// Spawns the thread, which first compacts any tables left by an earlier process.
    pub(super) fn start(
        tree: AnyTree,
        lookup: Arc<PointLookup>,
        seqno: SequenceNumberCounter,
        trust: ViewTrust,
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
            count_write(bulk_writes_left.load(Ordering::Relaxed), bytes),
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
        self.levels.merge()
    }
}

impl Drop for Merger {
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
            (0..small_writes).fold(count_write(0, BULK_BYTES), |left, _| count_write(left, 9))
        };
        let level = |bulk_for, free| FirstLevel::of(bulk_for, 0, || free);

        assert_eq!(
            [0, BULK_MODE_WRITES - 1, BULK_MODE_WRITES].map(|n| level(after(n), BULK_FREE_BYTES)),
            [BULK_LEVEL, BULK_LEVEL, DEFAULT_LEVEL]
        );
        assert_eq!(level(after(0), BULK_FREE_BYTES - 1), DEFAULT_LEVEL);
        assert_eq!(
            level(count_write(0, BULK_BYTES - 1), BULK_FREE_BYTES),
            DEFAULT_LEVEL
        );
    }

    #[test]
    fn large_tree_gets_bulk_level_if_space_allows() {
        assert_eq!(
            FirstLevel::of(0, LARGE_TREE_BYTES, || BULK_FREE_BYTES),
            BULK_LEVEL
        );
        assert_eq!(
            FirstLevel::of(0, LARGE_TREE_BYTES, || BULK_FREE_BYTES - 1),
            DEFAULT_LEVEL
        );
    }
}
