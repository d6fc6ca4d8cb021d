//! In-memory information about recent blocks, which the executor keeps for RPC clients.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_rbft::{Committed, PublicKey};

#[derive(Default)]
pub(crate) struct RecentBlocks {
    /// Commit certificates of the blocks above the stable checkpoint, by height.
    committed: Mutex<BTreeMap<u64, Committed>>,
    /// Number of transactions skipped since startup, by the validator whose batch contained them.
    skipped: Mutex<BTreeMap<PublicKey, u64>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl RecentBlocks {
    /// Returns the commit certificate of a block above the stable checkpoint.
    pub(crate) fn commit_certificate(&self, height: u64) -> Option<Committed> {
        lock(&self.committed).get(&height).cloned()
    }

    pub(super) fn record_committed(&self, block: Committed) {
        lock(&self.committed).insert(block.proposal.sequence.0, block);
    }

    /// Drops the certificates up to a stable checkpoint, which proves those blocks from now on.
    pub(super) fn forget_committed(&self, stable: u64) {
        let mut committed = lock(&self.committed);
        *committed = committed.split_off(&(stable + 1));
    }

    /// Returns how many transactions from a validator's batches were skipped since startup.
    pub(crate) fn skipped_transaction_count(&self, origin: &PublicKey) -> u64 {
        lock(&self.skipped).get(origin).copied().unwrap_or(0)
    }

    pub(super) fn record_skipped(&self, origin: PublicKey) {
        *lock(&self.skipped).entry(origin).or_default() += 1;
    }
}
