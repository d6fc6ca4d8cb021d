//! The rules by which incoming messages are verified. The consensus driver updates them.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use wmall_ledger::MAX_BLOCK_BYTES;
use wmall_rbft::ValidatorSets;

use crate::signatures::VerifiedSignatureCache;

pub(crate) struct MessageRules {
    sets: RwLock<Arc<ValidatorSets>>,
    /// Maximum number of batches in a proposal.
    max_batches: AtomicUsize,
    max_batch_bytes: AtomicUsize,
    /// A cache of the signatures that have been verified.
    pub(super) signatures: VerifiedSignatureCache,
}

impl MessageRules {
    pub(crate) fn new(sets: ValidatorSets, max_batches: usize) -> Self {
        Self {
            sets: RwLock::new(Arc::new(sets)),
            max_batches: AtomicUsize::new(max_batches),
            max_batch_bytes: AtomicUsize::new(MAX_BLOCK_BYTES / max_batches.max(1)),
            signatures: VerifiedSignatureCache::default(),
        }
    }

    /// Returns the validator sets of the known epochs.
    pub(crate) fn validator_sets(&self) -> Arc<ValidatorSets> {
        self.sets
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    pub(crate) fn set_validator_sets(&self, sets: ValidatorSets) {
        *self.sets.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(sets);
    }

    pub(crate) fn max_batches(&self) -> usize {
        self.max_batches.load(Ordering::Relaxed)
    }

    pub(super) fn max_batch_bytes(&self) -> usize {
        self.max_batch_bytes.load(Ordering::Relaxed)
    }

    /// Sets the maximum number of batches in a proposal, and the maximum size of a batch.
    pub(crate) fn set_batch_limits(&self, count: usize, bytes: usize) {
        self.max_batches.store(count, Ordering::Relaxed);
        self.max_batch_bytes.store(bytes, Ordering::Relaxed);
    }
}
