//! Events: what the cluster did or detected by itself, as shown by `wmall events`. Operator actions are
//! recorded in the audit log (`identity.rs`) instead.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::capacity::CapacityLevel;
use crate::ids::DiskId;

/// Maximum number of events kept. The oldest are pruned first.
pub const MAX_EVENTS: u64 = 10_000;

/// An entry of the event log.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Event {
    /// Sequence number, starting at 1 and never reused.
    pub number: u64,
    /// Time of the event by the leader's clock, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// What happened.
    pub what: EventKind,
}

/// Kind and details of an event.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", tag = "kind")]
pub enum EventKind {
    /// A disk has been unresponsive for longer than the grace period.
    DiskDown {
        /// Disk that is down.
        disk: DiskId,
    },
    /// A disk that was down is responding again.
    DiskBack {
        /// Disk that is back.
        disk: DiskId,
    },
    /// A disk's contents can no longer be relied on: it was wiped, or cannot determine what it lost.
    DiskUnvouched {
        /// Affected disk.
        disk: DiskId,
        /// Number of placement groups in which the disk has a slot.
        groups: u64,
    },
    /// A disk started as an outdated copy or a duplicate of itself. Its pieces count only after they have
    /// been rechecked.
    DiskCopied {
        /// Affected disk.
        disk: DiskId,
    },
    /// Slots were reassigned to other disks. The first move is logged immediately, later ones once a minute.
    SlotsMove {
        /// The planner's reason: `lost`, `zone_rule`, `drain` or `balance`.
        reason: String,
        /// Number of slots reassigned since the previous event of this kind.
        slots: u64,
    },
    /// All moves have completed. Reports the slots that one disk has received since the last time no move was
    /// in progress.
    MovesArrived {
        /// Disk that received the slots.
        disk: DiskId,
        /// Number of slots that the disk received in full.
        slots: u64,
    },
    /// A disk found pieces missing or corrupt, and will fetch them again.
    PiecesBad {
        /// Disk that reported the pieces.
        disk: DiskId,
        /// Number of pieces in the report.
        pieces: u64,
    },
    /// The cluster's fullness crossed into another capacity level.
    Capacity {
        /// The new level.
        level: CapacityLevel,
        /// How full the cluster is (its completeness ratio), in millionths.
        ratio_ppm: u64,
    },
    /// Too many disks became unresponsive at the same time, so their slots are not reassigned.
    RepairHalted {
        /// Number of disks that became unresponsive.
        disks: u64,
        /// Number of disks in use.
        of: u64,
    },
    /// Repairs resumed after a halt.
    RepairResumed,
    /// A job completed: its disks are empty.
    JobDone {
        /// Number of the job.
        job: u64,
        /// Node or disk that was drained.
        what: String,
    },
    /// A disk failed storage challenges. Its pieces no longer count and are rebuilt on other disks.
    DiskQuarantined {
        /// Disk that was quarantined.
        disk: DiskId,
        /// Why the disk was quarantined.
        why: String,
    },
    /// A lifecycle rule removed objects, versions, delete markers or unfinished uploads.
    ObjectsExpired {
        /// Name of their bucket.
        bucket: String,
        /// Id of the rule.
        rule: String,
        /// How many the rule removed.
        objects: u64,
        /// Their size in bytes.
        bytes: u64,
    },
}

impl EventKind {
    /// Returns the kind's name, as used in metrics and filters.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::DiskDown { .. } => "disk_down",
            Self::DiskBack { .. } => "disk_back",
            Self::DiskUnvouched { .. } => "disk_unvouched",
            Self::DiskCopied { .. } => "disk_copied",
            Self::SlotsMove { .. } => "slots_move",
            Self::MovesArrived { .. } => "moves_arrived",
            Self::PiecesBad { .. } => "pieces_bad",
            Self::Capacity { .. } => "capacity",
            Self::RepairHalted { .. } => "repair_halted",
            Self::RepairResumed => "repair_resumed",
            Self::JobDone { .. } => "job_done",
            Self::DiskQuarantined { .. } => "disk_quarantined",
            Self::ObjectsExpired { .. } => "objects_expired",
        }
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DiskDown { disk } => {
                write!(
                    f,
                    "{disk} has been unresponsive for longer than the grace period; its data is being \
                     rebuilt on other disks"
                )
            }
            Self::DiskBack { disk } => write!(f, "{disk} is responding again"),
            Self::DiskUnvouched { disk, groups } => {
                write!(
                    f,
                    "{disk} may have lost data; its {groups} placement groups are being rechecked"
                )
            }
            Self::DiskCopied { disk } => {
                write!(
                    f,
                    "{disk} started as an outdated copy or a duplicate of itself; its contents are being \
                     rechecked"
                )
            }
            Self::SlotsMove { reason, slots } => {
                let why = match reason.as_str() {
                    "lost" => "their disks are not responding",
                    "zone_rule" => "their replica sets violate the zone rule",
                    "drain" => "their disks are being drained",
                    "balance" => "other disks have less than their share",
                    other => other,
                };
                write!(f, "{slots} slots are moving to other disks: {why}")
            }
            Self::MovesArrived { disk, slots } => {
                write!(f, "{disk} has received all data of its {slots} new slots")
            }
            Self::PiecesBad { disk, pieces } => {
                write!(f, "{disk} found {pieces} of its pieces missing or corrupt")
            }
            // Leaders of earlier releases may record `NO_ROOM_PPM`. It means that there is no
            // usable capacity, and is not a real measure of fullness.
            Self::Capacity {
                ratio_ppm: crate::capacity::CapacityReport::NO_ROOM_PPM..,
                ..
            } => {
                write!(
                    f,
                    "too few data nodes are in service for a pool's redundancy scheme"
                )
            }
            Self::Capacity { level, ratio_ppm } => {
                write!(
                    f,
                    "cluster fullness (completeness ratio) is {:.2}: {}",
                    *ratio_ppm as f64 / 1e6,
                    level.as_str()
                )
            }
            Self::RepairHalted { disks, of } => {
                write!(
                    f,
                    "{disks} of {of} disks in use became unresponsive at the same time; repairs are halted"
                )
            }
            Self::ObjectsExpired {
                bucket,
                rule,
                objects,
                bytes,
            } => write!(
                f,
                "rule {rule:?} of bucket {bucket} expired {objects} object(s) with {bytes} bytes"
            ),
            Self::RepairResumed => f.write_str("repairs resumed"),
            Self::JobDone { job, what } => write!(f, "job {job} is done: {what} is empty"),
            Self::DiskQuarantined { disk, why } => {
                write!(
                    f,
                    "{disk} is quarantined: {why}; its data is being rebuilt on other disks"
                )
            }
        }
    }
}
