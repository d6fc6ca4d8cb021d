//! Pools and buckets, which an operator creates before files are uploaded.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::PoolId;
use crate::names::{BucketName, PoolName};
use crate::scheme::Scheme;

/// A pool: a set of placement groups that share a redundancy scheme and a zone rule.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Pool {
    /// Id of the pool.
    pub id: PoolId,
    /// Name of the pool.
    pub name: PoolName,
    /// Redundancy scheme of the pool's chunks.
    pub scheme: Scheme,
    /// The pool has `1 << pg_bits` placement groups.
    pub pg_bits: u8,
}

/// A flat namespace of objects.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Bucket {
    /// Name of the bucket.
    pub name: BucketName,
    /// Pool that stores the chunks of the bucket's objects.
    pub pool: PoolId,
    /// Number of current objects.
    pub objects: u64,
    /// Total size of the current objects, in bytes.
    pub bytes: u64,
    /// When the bucket was created by the leader's clock, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// Retention, undelete and quota rules.
    pub rules: BucketRules,
    /// Number of noncurrent versions that can still be restored.
    pub trash: u64,
    /// Total size of the noncurrent versions in bytes. Chunks that a version shares with the
    /// version that replaced it are not counted.
    pub trash_bytes: u64,
    /// Bytes in the committed parts of unfinished uploads.
    pub staged_bytes: u64,
    /// Position of the command that created the bucket: its entry's Raft index shifted left by 16 bits, plus
    /// its index within the entry. Distinguishes buckets of the same name without relying on a clock.
    #[serde(skip)]
    pub made_at: u64,
    /// Whether the bucket was removed and its noncurrent versions are still being purged. Such a bucket is
    /// hidden.
    #[serde(skip)]
    pub removing: bool,
}

impl Bucket {
    /// Returns the bytes that count towards the quota: objects, noncurrent versions and parts of unfinished
    /// uploads.
    pub fn all_bytes(&self) -> u64 {
        self.bytes
            .saturating_add(self.trash_bytes)
            .saturating_add(self.staged_bytes)
    }
}

/// Default time during which a removed object can be restored, in milliseconds: one day.
pub const DEFAULT_UNDELETE_MS: u64 = 86_400_000;

/// The value of [`BucketRules::retention_ms`] that never expires.
pub const RETAIN_FOREVER_MS: u64 = u64::MAX;

/// Retention, undelete and quota rules of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct BucketRules {
    /// Milliseconds after an object is written during which it cannot be removed or overwritten. Can be
    /// increased but never decreased. 0 disables retention.
    pub retention_ms: u64,
    /// Milliseconds during which a removed object can be restored.
    pub undelete_ms: u64,
    /// Maximum number of objects, including noncurrent versions. Unset for no limit.
    pub max_objects: Option<u64>,
    /// Maximum total size in bytes, including noncurrent versions and parts of unfinished uploads. Unset for
    /// no limit.
    pub max_bytes: Option<u64>,
}

impl Default for BucketRules {
    fn default() -> Self {
        Self {
            retention_ms: 0,
            undelete_ms: DEFAULT_UNDELETE_MS,
            max_objects: None,
            max_bytes: None,
        }
    }
}

/// A change to a bucket's rules. Fields that are `None` stay unchanged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct BucketChange {
    /// See [`BucketRules::retention_ms`].
    pub retention_ms: Option<u64>,
    /// See [`BucketRules::undelete_ms`].
    pub undelete_ms: Option<u64>,
    /// See [`BucketRules::max_objects`]. `Some(None)` removes the limit.
    pub max_objects: Option<Option<u64>>,
    /// See [`BucketRules::max_bytes`]. `Some(None)` removes the limit.
    pub max_bytes: Option<Option<u64>>,
}
