//! The rule for sealing final blocks into archive segments, and for taking state snapshots.

use bincode::{Decode, Encode};

/// When to seal an archive segment and when to take a snapshot.
///
/// A segment is sealed at the first checkpoint at which it has reached `bytes`, `blocks` or `age_ms`. All
/// validators use the same rule, so they produce identical files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ArchiveRule {
    /// Size at which a segment is sealed, in bytes.
    pub bytes: u64,
    /// Number of blocks at which a segment is sealed.
    pub blocks: u64,
    /// Age at which a segment is sealed, in milliseconds of block time.
    pub age_ms: u64,
    /// Number of blocks between state snapshots.
    pub snapshot_blocks: u64,
}

impl Default for ArchiveRule {
    fn default() -> Self {
        Self {
            bytes: 64 << 20,
            blocks: 10_000,
            age_ms: 3_600_000,
            snapshot_blocks: 50_000,
        }
    }
}
