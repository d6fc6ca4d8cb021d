//! Limits on the number of batches in a block and on the size of a batch, across parameter changes by the
//! council.
//!
//! The product of the two limits bounds the size of a block, which must fit in the block log. A
//! primary uses the old parameters until it has executed the first block of the new epoch, and
//! batches built under those parameters are still in flight. Old and new limits therefore coexist
//! for a while, and a proposal must never combine the larger batch size with the larger batch
//! count.

use wmall_ledger::{MAX_BLOCK_BYTES, MAX_TRANSACTION};
use wmall_rbft::{Durable, Epoch, Sequence};

/// The current and recent values of `max_batches`, the limit on batches per block.
///
/// An old value expires once the stable checkpoint is far enough past the change. The checkpoint
/// can serve as the reference because no proposal is more than one consensus window ahead of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BatchBounds {
    /// Maximum number of batches per block under the current parameters.
    current: usize,
    /// Previous maximums, oldest first, each with the first block to which it no longer applied.
    previous: Vec<(Sequence, usize)>,
    /// The last block of the previous epoch, if that epoch ended before this process started. This
    /// process then does not know that epoch's limit on batches per block.
    unobserved_epoch_base: Option<Sequence>,
    /// Size of the consensus window: how many blocks a proposal may be ahead of the stable checkpoint.
    window: u64,
}

impl BatchBounds {
    /// Creates the limits for a replica that starts from the vote log state `durable`.
    pub(super) fn new(present: usize, window: u64, durable: &Durable) -> Self {
        let unseen = (durable.set.epoch() > Epoch(0)).then_some(durable.base);
        Self::with_epoch_base(present, window, unseen)
    }

    /// Creates the limits for an epoch that started after block `unseen`, or for the first epoch if it is
    /// `None`.
    fn with_epoch_base(present: usize, window: u64, unseen: Option<Sequence>) -> Self {
        Self {
            current: present,
            previous: Vec::new(),
            unobserved_epoch_base: unseen,
            window,
        }
    }

    /// Records that the maximum number of batches is `max` from block `since` on.
    pub(super) fn set_max_batches(&mut self, since: Sequence, max: usize) {
        let former = std::mem::replace(&mut self.current, max);
        if former != max {
            self.previous.push((since, former));
        }
    }

    /// Whether a limit that was replaced at block `since` still applies, given a grace period of `windows`
    /// windows.
    fn is_within_grace_period(&self, since: Sequence, windows: u64, stable: Sequence) -> bool {
        since.0 + windows * self.window > stable.0
    }

    /// Returns the limits that still apply with a grace period of `windows` windows, oldest first.
    fn active_limits(&self, windows: u64, stable: Sequence) -> impl Iterator<Item = usize> {
        let former = self
            .previous
            .iter()
            .filter(move |(since, _)| self.is_within_grace_period(*since, windows, stable));
        former.map(|(_, max)| *max).chain([self.current])
    }

    /// Returns the maximum number of batches accepted in a proposal from another validator.
    pub(super) fn max_accepted_batches(&self, stable: Sequence) -> usize {
        self.active_limits(1, stable).fold(0, usize::max)
    }

    /// Returns the maximum size in bytes accepted for a batch from another validator.
    pub(super) fn max_accepted_batch_bytes(&self, stable: Sequence) -> usize {
        MAX_BLOCK_BYTES / self.active_limits(1, stable).next().unwrap_or(1).max(1)
    }

    /// Returns the maximum number of batches in this validator's proposals.
    ///
    /// A raised limit takes effect only after two consensus windows. Batches built under the old,
    /// lower limit may be larger, and must be in blocks by then, so that no block exceeds its size
    /// limit.
    pub(super) fn max_proposed_batches(&self, stable: Sequence) -> usize {
        self.active_limits(2, stable).fold(usize::MAX, usize::min)
    }

    /// Returns the maximum size in bytes of this validator's batches, chosen so that slightly lagging
    /// validators accept them too.
    pub(super) fn max_own_batch_bytes(&self, stable: Sequence) -> usize {
        if self
            .unobserved_epoch_base
            .is_some_and(|since| self.is_within_grace_period(since, 2, stable))
        {
            return MAX_TRANSACTION;
        }
        MAX_BLOCK_BYTES / self.active_limits(2, stable).fold(1, usize::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns four limits: the batch count and batch size accepted from peers, then the count and
    /// size that this validator uses itself. Each size is expressed as the number of such batches
    /// that fit in a block.
    fn batch_limits_at_checkpoint(bounds: &BatchBounds, stable: u64) -> [usize; 4] {
        let at = Sequence(stable);
        let [accepted, made] = [
            bounds.max_accepted_batch_bytes(at),
            bounds.max_own_batch_bytes(at),
        ]
        .map(|bytes| MAX_BLOCK_BYTES / bytes);
        [
            bounds.max_accepted_batches(at),
            accepted,
            bounds.max_proposed_batches(at),
            made,
        ]
    }

    #[test]
    fn batch_size_grows_only_after_the_old_count_limit_expires() {
        let mut bounds = BatchBounds::with_epoch_base(64, 40, None);
        bounds.set_max_batches(Sequence(101), 8);
        assert_eq!(batch_limits_at_checkpoint(&bounds, 140), [64, 64, 8, 64]);
        assert_eq!(batch_limits_at_checkpoint(&bounds, 141), [8, 8, 8, 64]);
        assert_eq!(batch_limits_at_checkpoint(&bounds, 181), [8; 4]);
    }

    #[test]
    fn batch_count_grows_only_after_the_old_size_limit_expires() {
        let mut bounds = BatchBounds::with_epoch_base(8, 40, None);
        bounds.set_max_batches(Sequence(101), 64);
        assert_eq!(batch_limits_at_checkpoint(&bounds, 140), [64, 8, 8, 64]);
        assert_eq!(batch_limits_at_checkpoint(&bounds, 141), [64, 64, 8, 64]);
        assert_eq!(batch_limits_at_checkpoint(&bounds, 181), [64; 4]);
    }

    #[test]
    fn batches_stay_small_while_the_previous_limits_are_unknown() {
        let bounds = BatchBounds::with_epoch_base(8, 40, Some(Sequence(100)));
        assert_eq!(bounds.max_own_batch_bytes(Sequence(179)), MAX_TRANSACTION);
        assert_eq!(
            bounds.max_own_batch_bytes(Sequence(180)),
            MAX_BLOCK_BYTES / 8
        );
    }
}
