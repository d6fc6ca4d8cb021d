//! The input to the repair planner: the state of the disks and placement groups at one point in time.

use std::collections::BTreeMap;

use wmall_proto::DiskId;
use wmall_proto::chunk::PieceState;
use wmall_proto::pg::PgKey;

use crate::zone_rule::Candidate;

/// How full drains and balancing may make a disk, in percent of its capacity. This is below the level at
/// which a disk rejects ordinary writes.
const MAX_FILL_PERCENT_FOR_BALANCING: u64 = 85;
/// How full repairs of lost pieces may make a disk, in percent of its capacity. Repairs continue past the
/// level at which ordinary writes are rejected.
const MAX_FILL_PERCENT_FOR_REPAIR: u64 = 97;

/// The liveness of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskState {
    /// The disk is responding.
    Up,
    /// The disk has been unresponsive for less than the grace period.
    Suspect,
    /// The disk has been unresponsive for longer than the grace period, or has failed.
    Down,
}

/// The state of one disk, as seen by the planner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskFact {
    /// The disk's id, node, zone and weight.
    pub candidate: Candidate,
    /// Liveness of the disk.
    pub state: DiskState,
    /// Whether the disk is being drained.
    pub draining: bool,
    /// Whether the drain is paused, so that no new drain moves start.
    pub drain_paused: bool,
    /// The replacement disk that should receive this disk's slots, if the operator named one.
    pub successor: Option<DiskId>,
    /// Bytes that the disk can still accept. 0 if it accepts no writes.
    pub free_bytes: u64,
    /// Bytes that the disk can accept for lost slots. At least `free_bytes`, because restoring redundancy
    /// matters more than headroom.
    pub last_bytes: u64,
    /// Time at which the disk was marked down, in milliseconds since the Unix epoch.
    pub down_since_ms: Option<u64>,
}

impl DiskFact {
    /// Returns how many more bytes a disk may receive, given its usable size `room` and its `used`
    /// bytes: first from drains and rebalancing (`free_bytes`), then from repairs (`last_bytes`).
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn headroom(room: u64, used: u64) -> [u64; 2] {
        [MAX_FILL_PERCENT_FOR_BALANCING, MAX_FILL_PERCENT_FOR_REPAIR]
            .map(|percent| (room / 100 * percent).saturating_sub(used))
    }

    /// Returns a new, healthy disk.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn empty(candidate: Candidate, room: u64) -> Self {
        let [free_bytes, last_bytes] = Self::headroom(room, 0);
        Self {
            candidate,
            state: DiskState::Up,
            draining: false,
            drain_paused: false,
            successor: None,
            free_bytes,
            last_bytes,
            down_since_ms: None,
        }
    }

    /// Returns whether the disk may receive slots.
    pub(crate) fn accepts_slots(&self) -> bool {
        self.state == DiskState::Up && !self.draining && self.candidate.weight > 0
    }

    /// Returns whether the disk's slots should be moved off it.
    pub(crate) fn should_be_emptied(&self) -> bool {
        (self.draining && !self.drain_paused) || self.candidate.weight == 0
    }
}

/// The state of one slot, as seen by the planner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlotFact {
    /// Disk that the slot is assigned to.
    pub disk: DiskId,
    /// Disks that the slot is moving from. They are kept until the new disk has all pieces.
    pub sources: Vec<DiskId>,
    /// Whether the new disk has yet to finish backfilling the placement group.
    pub arriving: bool,
    /// State of the slot's pieces, for chunks without a repair ticket.
    pub piece: PieceState,
}

/// The state of one placement group, as seen by the planner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupFact {
    /// Pool and number of the placement group.
    pub key: PgKey,
    /// Version of the replica set.
    pub row_version: u64,
    /// Number of pieces needed to read a chunk.
    pub needed: usize,
    /// Estimated size of one slot in bytes. 0 if the placement group has no chunks.
    pub slot_bytes: u64,
    /// The slots of the replica set, in order.
    pub slots: Vec<SlotFact>,
}

impl GroupFact {
    pub(crate) fn live_pieces(&self) -> usize {
        self.slots
            .iter()
            .filter(|s| s.piece == PieceState::Live)
            .count()
    }

    pub(crate) fn is_moving(&self) -> bool {
        self.slots.iter().any(|s| !s.sources.is_empty())
    }
}

/// All cluster state that the planner uses.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Snapshot {
    /// State of each disk.
    pub disks: BTreeMap<DiskId, DiskFact>,
    /// State of each placement group, sorted by key.
    pub groups: Vec<GroupFact>,
    /// Number of zones that count for the zone rule.
    pub zones: usize,
    /// Current time in milliseconds since the Unix epoch.
    pub now_ms: u64,
}

impl Snapshot {
    /// Returns whether any disk is still backfilling a slot that was moved to it.
    pub fn is_anything_arriving(&self) -> bool {
        self.groups
            .iter()
            .flat_map(|g| &g.slots)
            .any(|s| s.arriving && !s.sources.is_empty())
    }
}
