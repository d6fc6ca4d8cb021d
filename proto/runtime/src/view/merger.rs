//! Merges the tables of a log-structured tree, on a thread of its own. The tree owns it.
//!
//! New tables wait until they are about as large as the first level, which is then written anew with them. So
//! the size of that level follows the size of the writes (docs/adr/0051).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::JoinHandle;

use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree, SequenceNumberCounter};

use super::trust::Trust;

/// Merges that one new table can give rise to: into the first level, and from there downwards.
const MERGES: usize = 3;
/// Bytes of a write from which on it is a bulk write.
const BULK_BYTES: u64 = 64 << 20;

/// The first level has room for as many tables as may wait for it.
struct FirstLevel {
    tables: u8,
    table_bytes: u64,
}

const USUAL: FirstLevel = FirstLevel { tables: 4, table_bytes: 16 << 20 };
const BULK: FirstLevel = FirstLevel { tables: 16, table_bytes: 64 << 20 };

struct Levels {
    tree: AnyTree,
    seqno: SequenceNumberCounter,
    /// Whether the last write was a bulk write.
    is_bulk: AtomicBool,
}

impl Levels {
    /// Merges tables. Former versions of a key are never read, so none is kept.
    fn merge(&self) -> lsm_tree::Result<()> {
        let FirstLevel { tables, table_bytes } = if self.is_bulk.load(Ordering::Relaxed) { BULK } else { USUAL };
        let strategy = Arc::new(Leveled::default().with_l0_threshold(tables).with_table_target_size(table_bytes));
        (0..MERGES).try_for_each(|_| self.tree.compact(strategy.clone(), self.seqno.get()))
    }

    /// One large batch gives rise to many merges, so the thread rests only when a pass changes nothing.
    fn run(&self, woken: &Receiver<()>, trust: &Trust) {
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

/// The thread. It ends when this is dropped.
pub(super) struct Merger {
    levels: Arc<Levels>,
    wake: Option<SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Merger {
    /// Starts with the tables that an earlier process has left.
    pub(super) fn start(tree: AnyTree, seqno: SequenceNumberCounter, trust: Trust) -> std::io::Result<Self> {
        let levels = Arc::new(Levels { tree, seqno, is_bulk: AtomicBool::new(false) });
        let ((wake, woken), own) = (sync_channel(1), levels.clone());
        let thread = std::thread::Builder::new().name("view-merge".into()).spawn(move || own.run(&woken, &trust))?;
        Ok(Self { levels, wake: Some(wake), thread: Some(thread) })
    }

    /// Takes a write of so many bytes as the measure of those to come.
    pub(super) fn expect(&self, bytes: u64) {
        self.levels.is_bulk.store(bytes >= BULK_BYTES, Ordering::Relaxed);
    }

    /// Tells the thread of a new table.
    pub(super) fn wake(&self) {
        // A full channel has woken it already.
        if let Some(wake) = &self.wake {
            let _ = wake.try_send(());
        }
    }

    /// Merges on the caller's thread: for a writer that outruns the merger.
    pub(super) fn help(&self) -> lsm_tree::Result<()> {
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
