//! Messages and records from which operator reports are built. Internal and unstable.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Selects a report.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum InsightQuery {
    Work,
    Usage,
    History,
    /// A report on how a hypothetical scenario would affect the cluster. The scenario is given as
    /// JSON.
    Plan(String),
    /// A page of the objects whose worst chunk has this grade.
    Endangered(crate::grade::Grade, crate::lifecycle::Cursor),
}

/// The bytes that a data node has handled since it started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct ActivityCounters {
    pub read: u64,
    pub written: u64,
    pub repaired: u64,
    pub scrubbed: u64,
}

/// The resolution of a stored history of the cluster's load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum LoadSeries {
    Minutes,
    Hours,
}

/// The cluster's usage at one time.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct UsageRecord {
    /// The time, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// How full the cluster is (its completeness ratio), in millionths.
    pub ratio_ppm: u64,
    /// Bytes needed at full redundancy.
    pub needed_bytes: u64,
    /// Usable capacity in bytes.
    pub total_bytes: u64,
    /// Bytes of each pool, without redundancy.
    pub pools: BTreeMap<String, u64>,
    /// Bytes that count towards the quota, for each of the largest buckets.
    pub buckets: BTreeMap<String, u64>,
}

/// Why the cluster keeps a chunk that no current object references. If several reasons apply to one
/// chunk, it is counted only under the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChunkKeepReason {
    OldVersion,
    Upload,
    Undelete,
    Deletion,
}

/// The chunks of one pool that are kept for one reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct KeptChunkTotals {
    /// Total size of the chunks, without redundancy.
    pub bytes: u64,
    /// The time at which the last of these chunks loses its references. It may be in the past.
    pub until_ms: u64,
}

/// Totals of the chunks that no current object references, by pool and reason.
pub type KeptChunks = BTreeMap<(crate::PoolId, ChunkKeepReason), KeptChunkTotals>;
