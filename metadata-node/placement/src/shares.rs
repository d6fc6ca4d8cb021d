//! Decides whether moving one slot improves the balance of a pool. New pools and rebalancing use the same rule.

/// A disk may deviate from its fair share by the share divided by this (5%), or by one slot if that is more.
const TOLERANCE_DIVISOR: i128 = 20;

/// The slots of one pool on a disk or on all disks, and the weight of those disks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Load {
    pub(crate) slots: u64,
    pub(crate) weight: u64,
}

/// Computes each disk's fair share of a pool. Amounts are slots times the total weight, to avoid rounding.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FairShares(pub(crate) Load);

impl FairShares {
    pub(crate) fn one_slot(self) -> i128 {
        self.0.weight.max(1).into()
    }

    fn share(self, disk: Load) -> i128 {
        i128::from(self.0.slots) * i128::from(disk.weight)
    }

    /// Returns the disk's slots minus its fair share.
    pub(crate) fn excess(self, disk: Load) -> i128 {
        i128::from(disk.slots) * self.one_slot() - self.share(disk)
    }

    fn tolerance(self, disk: Load) -> i128 {
        (self.share(disk) / TOLERANCE_DIVISOR).max(self.one_slot())
    }

    /// Returns whether the disk is more than 5% above its share, if only by a fraction of a slot.
    fn fills_first(self, disk: Load) -> bool {
        self.excess(disk) > self.share(disk) / TOLERANCE_DIVISOR
    }

    /// Returns whether a move from or to this disk could improve the balance. `heaviest` is the
    /// highest weight of any disk.
    pub(crate) fn is_uneven(self, disk: Load, heaviest: u64) -> bool {
        self.excess(disk).abs() > self.tolerance(disk)
            || disk.weight < heaviest && self.fills_first(disk)
    }

    /// Returns whether a slot should move between two disks.
    ///
    /// The disk with the most slots for its weight fills first, so the destination must end up with fewer
    /// slots for its weight than the source has now. That also guarantees that moves end. One of the disks
    /// must be outside the tolerance, which does not allow a smaller disk a whole extra slot.
    pub(crate) fn is_improved_by_move(self, from: Load, to: Load) -> bool {
        let lowers_peak = u128::from(to.slots + 1) * u128::from(from.weight)
            < u128::from(from.slots) * u128::from(to.weight);
        let exceeds_tolerance = self.excess(from) > self.tolerance(from)
            || -self.excess(to) > self.tolerance(to)
            || from.weight < to.weight && self.fills_first(from);

        lowers_peak && exceeds_tolerance
    }
}
