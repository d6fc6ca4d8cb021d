//! Bounds for the batches of a block, and for the bytes of a batch, while the council changes them.
//!
//! Both together bound a block, which must stay short enough to be written down. A primary goes by the former
//! parameters until it has executed the first block of the new epoch, and batches of before are on their way.
//! So for a while there are proposals and batches by both, and long batches must not meet a proposal of many.

use wmall_ledger::{MAX_BLOCK_BYTES, MAX_TRANSACTION};
use wmall_rbft::{Durable, Epoch, Sequence};

/// The bounds. All go by the stable checkpoint: no proposal is more than a window ahead of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BatchBounds {
    /// The most batches by the parameters in force.
    present: usize,
    /// Those of before, each with the first block behind them, the oldest first.
    former: Vec<(Sequence, usize)>,
    /// Where the epoch began if this process did not see that: nobody knows what held before.
    unseen: Option<Sequence>,
    /// Sequences that proposals may be ahead of the stable checkpoint.
    window: u64,
}

impl BatchBounds {
    /// For a process that begins where its log ends.
    pub(super) fn new(present: usize, window: u64, durable: &Durable) -> Self {
        let unseen = (durable.set.epoch() > Epoch(0)).then_some(durable.base);
        Self::behind(present, window, unseen)
    }

    /// In an epoch behind this block; none for the first epoch.
    fn behind(present: usize, window: u64, unseen: Option<Sequence>) -> Self {
        Self { present, former: Vec::new(), unseen, window }
    }

    /// Other parameters are in force since this block.
    pub(super) fn change(&mut self, since: Sequence, max: usize) {
        let former = std::mem::replace(&mut self.present, max);
        if former != max {
            self.former.push((since, former));
        }
    }

    /// Whether something of before this block may still come, so many windows later.
    fn counts(&self, since: Sequence, windows: u64, stable: Sequence) -> bool {
        since.0 + windows * self.window > stable.0
    }

    /// All that may count, the oldest first.
    fn all(&self, windows: u64, stable: Sequence) -> impl Iterator<Item = usize> {
        let former = self.former.iter().filter(move |(since, _)| self.counts(*since, windows, stable));
        former.map(|(_, max)| *max).chain([self.present])
    }

    /// The most batches that a proposal of another primary may have.
    pub(super) fn accepted(&self, stable: Sequence) -> usize {
        self.all(1, stable).fold(0, usize::max)
    }

    /// The most bytes that a batch of another validator may have.
    pub(super) fn accepted_bytes(&self, stable: Sequence) -> usize {
        MAX_BLOCK_BYTES / self.all(1, stable).next().unwrap_or(1).max(1)
    }

    /// The most batches of an own proposal. Longer ones of before are in blocks by then.
    pub(super) fn proposed(&self, stable: Sequence) -> usize {
        self.all(2, stable).fold(usize::MAX, usize::min)
    }

    /// The most bytes of an own batch: validators that are a little behind take it as well.
    pub(super) fn made_bytes(&self, stable: Sequence) -> usize {
        if self.unseen.is_some_and(|since| self.counts(since, 2, stable)) {
            return MAX_TRANSACTION;
        }
        MAX_BLOCK_BYTES / self.all(2, stable).fold(1, usize::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Batches of proposals and bytes of batches, of others and of its own.
    fn at(bounds: &BatchBounds, stable: u64) -> [usize; 4] {
        let at = Sequence(stable);
        let [accepted, made] =
            [bounds.accepted_bytes(at), bounds.made_bytes(at)].map(|bytes| MAX_BLOCK_BYTES / bytes);
        [bounds.accepted(at), accepted, bounds.proposed(at), made]
    }

    #[test]
    fn long_batches_wait_until_no_proposal_of_many_is_left() {
        let mut bounds = BatchBounds::behind(64, 40, None);
        bounds.change(Sequence(101), 8);
        assert_eq!(at(&bounds, 140), [64, 64, 8, 64]);
        assert_eq!(at(&bounds, 141), [8, 8, 8, 64]);
        assert_eq!(at(&bounds, 181), [8; 4]);
    }

    #[test]
    fn proposals_of_many_wait_until_no_long_batch_is_left() {
        let mut bounds = BatchBounds::behind(8, 40, None);
        bounds.change(Sequence(101), 64);
        assert_eq!(at(&bounds, 140), [64, 8, 8, 64]);
        assert_eq!(at(&bounds, 141), [64, 64, 8, 64]);
        assert_eq!(at(&bounds, 181), [64; 4]);
    }

    #[test]
    fn a_process_that_does_not_know_the_bounds_of_before_makes_short_batches() {
        let bounds = BatchBounds::behind(8, 40, Some(Sequence(100)));
        assert_eq!(bounds.made_bytes(Sequence(179)), MAX_TRANSACTION);
        assert_eq!(bounds.made_bytes(Sequence(180)), MAX_BLOCK_BYTES / 8);
    }
}
