//! Free space on the volumes of metadata nodes. Each node reports its own, and the leader evaluates all
//! reports.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Free space on a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct VolumeRoom {
    /// Free space in bytes.
    pub free_bytes: u64,
    /// Minimum free space in bytes. Below this, the volume counts as low.
    pub bound_bytes: u64,
}

impl VolumeRoom {
    /// Returns true if the free space is below the minimum.
    pub fn is_low(&self) -> bool {
        self.free_bytes < self.bound_bytes
    }
}

/// Free space on a metadata node's volumes. A field is `None` if the directory does not exist or could not be
/// measured.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct MemberVolumes {
    /// Volume of the data directory.
    pub data: Option<VolumeRoom>,
    /// Volume of the backup directory.
    pub backup: Option<VolumeRoom>,
}

/// What a metadata node stores on a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum VolumeUse {
    /// The Raft log, the state database and snapshots.
    Metadata,
    /// Scheduled backups.
    Backup,
}

/// A metadata node's volume, as last reported to the leader.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct VolumeStatus {
    /// Name of the metadata node.
    pub member: String,
    /// What the volume stores.
    pub holds: VolumeUse,
    /// Free space on the volume.
    pub room: VolumeRoom,
}

/// Formats a byte count in MiB, or in GiB from 10 GiB on, rounded down.
pub fn mebibytes(bytes: u64) -> String {
    match bytes >> 20 {
        mib @ 0..10_240 => format!("{mib} MiB"),
        mib => format!("{} GiB", mib >> 10),
    }
}
