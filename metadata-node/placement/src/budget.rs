//! Limits on slot moves in flight, and the share of each limit that a move may use, depending on its urgency.

use crate::plan::Reason;

/// Limits on the slots and bytes that may be moving at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Budget {
    /// Maximum number of slots moving to one disk.
    pub to_disk: usize,
    /// Maximum number of slots moving from one responsive disk, as in drains and rebalancing. Does not limit
    /// lost slots, which are rebuilt from many disks.
    pub from_disk: usize,
    /// Maximum bytes that non-urgent moves may have in flight to one disk, and from one responsive
    /// disk. However large a slot is, it counts as at most an eighth of this limit. Rebuilds of
    /// lost slots are limited only by the number of slots, not by bytes.
    pub disk_bytes: u64,
    /// Maximum bytes moving to, or from, all disks of one responsive node, which share its network link.
    pub link_bytes: u64,
}

impl Budget {
    /// An unlimited budget, for previewing the end result of all moves.
    pub const ALL: Self = Self {
        to_disk: usize::MAX,
        from_disk: usize::MAX,
        disk_bytes: u64::MAX,
        link_bytes: u64::MAX,
    };
}

/// Returns the bytes that a slot is charged against a budget of `all` bytes. The charge is capped, so that a
/// few large slots, which may be stuck waiting for unavailable pieces, cannot use up the budget.
pub(crate) fn bytes_charged_to_budget(bytes: u64, all: u64) -> u64 {
    bytes.min((all / 8).max(1))
}

/// Returns whether a slot of size `bytes` may start moving. `all` is the whole byte budget, and
/// `part` is how much of that budget this kind of move may use. A slot always fits if nothing is in
/// flight.
pub(crate) fn fits_in_budget(in_flight: u64, bytes: u64, part: u64, all: u64) -> bool {
    in_flight == 0 || in_flight.saturating_add(bytes_charged_to_budget(bytes, all)) <= part
}

/// The share of a budget that a move may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BudgetShare {
    Half,
    MostOfIt,
    All,
}

impl BudgetShare {
    /// Returns how much of a disk's inbound budget a move may use. `margin` is the number of
    /// further pieces that the placement group can lose.
    ///
    /// - Rebuilding a lost slot at margin zero may use all of it. One more failure would lose data,
    ///   so such a move must never wait for less urgent ones.
    /// - Rebuilding any other lost slot may use three quarters.
    /// - All other moves may use half.
    pub(crate) fn of(reason: Reason, margin: usize) -> Self {
        match (reason, margin) {
            (Reason::Lost, 0) => Self::All,
            (Reason::Lost, _) => Self::MostOfIt,
            _ => Self::Half,
        }
    }

    /// Returns how much of the total budget `all` a move with this share may use.
    pub(crate) fn portion_of(self, all: u64) -> u64 {
        match self {
            Self::Half => all.div_ceil(2),
            Self::MostOfIt => all - all / 4,
            Self::All => all,
        }
    }
}
