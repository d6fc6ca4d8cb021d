//! The repair plan: which slots move where, and why.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use wmall_proto::DiskId;
use wmall_proto::pg::PgKey;

use crate::halt::Halt;

/// The reason a slot moves. If two placement groups can survive the same number of further piece
/// losses, the move whose reason is listed first here is more urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Reason {
    /// The slot's disk is unresponsive or has failed.
    Lost,
    /// The slot's zone holds more of the replica set than the zone rule allows.
    ZoneRule,
    /// The slot's disk is draining, has zero weight, or is too full to finish receiving the slot.
    Drain,
    /// The slot's disk holds more than its fair share.
    Balance,
}

impl Reason {
    /// Returns the label used in events and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::ZoneRule => "zone_rule",
            Self::Drain => "drain",
            Self::Balance => "balance",
        }
    }
}

/// The reassignment of one slot to another disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedMove {
    /// Placement group that the slot belongs to.
    pub group: PgKey,
    /// Index of the slot in the replica set.
    pub slot: u8,
    /// Disk that the slot is currently assigned to.
    pub from: DiskId,
    /// Disk that the slot moves to.
    pub to: DiskId,
    /// Version of the replica set that the move was planned against.
    pub row_version: u64,
    /// The reason for the move.
    pub reason: Reason,
}

/// The moves to start now, with counts of the slots that cannot move yet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RepairPlan {
    /// Moves to start now, most urgent first.
    pub moves: Vec<PlannedMove>,
    /// Number of slots that must wait for other moves to finish, by reason.
    pub waiting: BTreeMap<Reason, u64>,
    /// Number of slots that should move but have no eligible destination, by reason.
    pub stuck: BTreeMap<Reason, u64>,
    /// Number of slots without an eligible destination, by their current disk.
    pub stuck_on: BTreeMap<DiskId, u64>,
    /// The mass failure that halts repairs, if any.
    pub halted: Option<Halt>,
}

impl RepairPlan {
    /// Returns whether the plan has no moves and no waiting slots.
    pub fn is_at_rest(&self) -> bool {
        self.moves.is_empty() && self.waiting.is_empty()
    }
}
