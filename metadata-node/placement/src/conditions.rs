//! The planner's input beyond the snapshot. Internal and unstable.

use std::collections::{BTreeMap, BTreeSet};

use wmall_proto::DiskId;
use wmall_proto::pg::PgKey;

/// What the leader knows in addition to a [`Snapshot`](crate::Snapshot).
#[derive(Debug, Clone, Default)]
pub struct Conditions {
    /// The usable capacity of each disk.
    pub usable: BTreeMap<DiskId, u64>,
    /// The placement groups that have no write quorum without the disks that are down.
    pub unwritable: BTreeSet<PgKey>,
    /// An operator has given up the disks that went down before this time, so they halt no repair.
    pub given_up_before_ms: u64,
    /// The disks whose backfill makes no progress, each with the placement groups in which it lacks pieces.
    pub stalled: BTreeMap<DiskId, BTreeSet<PgKey>>,
}
