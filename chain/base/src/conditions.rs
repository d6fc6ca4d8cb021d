//! Parts of a validator's status that describe conditions an operator may have to act on.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Free space on a validator's volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DiskView {
    /// Free space in bytes.
    pub free_bytes: u64,
    /// Whether the validator has stopped taking snapshots, and therefore pruning, for lack of space.
    pub low: bool,
    /// Whether the validator rejects transactions for lack of space.
    pub full: bool,
}

/// The rejoin progress of a validator that has lost its vote log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RejoinView {
    /// Milliseconds until the validator may ask to rejoin. One validator may rejoin every ten minutes.
    pub wait_ms: u64,
}

/// What a validator has verified about the archive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ArchiveView {
    /// Describes the archive files that are missing from the store, if any.
    pub gap: Option<String>,
    /// Explains why the archive is not durable enough for the validator to prune its blocks, if so.
    pub weakness: Option<String>,
    /// The version of the store's cluster map during the last complete scan for gaps.
    pub scanned_map_version: Option<u64>,
}

impl ArchiveView {
    /// Returns whether the validator's last scan for missing archive files still applies to a store
    /// whose cluster map has version `map_version`.
    ///
    /// Restoring the store's metadata raises the version by at least 65,536, which invalidates
    /// earlier scans.
    pub fn is_scanned_at(&self, map_version: u64) -> bool {
        self.scanned_map_version
            .is_some_and(|scanned| scanned.abs_diff(map_version) < 1 << 16)
    }
}
