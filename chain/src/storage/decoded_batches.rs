//! Caches the decoded transactions of a peer's batch from its verification until it is stored, so
//! that they are decoded and hashed only once.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_ledger::{Malformed, Transaction, split_batch};
use wmall_rbft::Digest;

use crate::signatures::TransactionWithId;

/// Limits above which the oldest entries are evicted. Eviction is needed because consensus does not
/// store every batch.
const MAX_CACHED_BATCHES: usize = 128;
const MAX_CACHED_PAYLOAD_BYTES: usize = 8 << 20;

/// Decodes the payload of a batch whose transactions were verified earlier.
pub(crate) fn decode_batch(payload: &[u8]) -> Result<Vec<TransactionWithId>, Malformed> {
    split_batch(payload)?
        .into_iter()
        .map(Transaction::read)
        .collect()
}

struct CachedBatch {
    digest: Digest,
    payload_bytes: usize,
    transactions: Vec<TransactionWithId>,
}

#[derive(Default)]
pub(crate) struct DecodedBatches(Mutex<VecDeque<CachedBatch>>);

impl DecodedBatches {
    fn lock_entries(&self) -> MutexGuard<'_, VecDeque<CachedBatch>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn insert(
        &self,
        digest: Digest,
        payload_bytes: usize,
        transactions: Vec<TransactionWithId>,
    ) {
        let mut entries = self.lock_entries();
        entries.push_back(CachedBatch {
            digest,
            payload_bytes,
            transactions,
        });

        while entries.len() > MAX_CACHED_BATCHES
            || entries
                .iter()
                .map(|entry| entry.payload_bytes)
                .sum::<usize>()
                > MAX_CACHED_PAYLOAD_BYTES
        {
            entries.pop_front();
        }
    }

    pub(super) fn remove(&self, digest: &Digest) -> Option<Vec<TransactionWithId>> {
        let mut entries = self.lock_entries();
        let at = entries.iter().position(|entry| entry.digest == *digest)?;
        entries.remove(at).map(|entry| entry.transactions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_batches_are_evicted_at_either_limit() {
        for (payload_bytes, oldest_kept) in [(1, 72), (1 << 20, 192)] {
            let decoded = DecodedBatches::default();
            (0..200).for_each(|n| decoded.insert(Digest([n; 32]), payload_bytes, Vec::new()));

            let kept = (0..200).filter(|n| decoded.remove(&Digest([*n; 32])).is_some());
            assert!(kept.eq(oldest_kept..200));
        }
    }
}
