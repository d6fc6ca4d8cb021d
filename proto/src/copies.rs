//! Types that a mirror uses to copy a bucket's versions completely. Internal and unstable.
//!
//! A version's *origin* is the time of its first write in any cluster, in microseconds since the
//! Unix epoch. Copies preserve the origin, which therefore identifies and orders versions across
//! mirrors. The origin of a numbered version is its id.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use crate::ObjectName;
use crate::attributes::Attributes;
use crate::file::ObjectRecord;
use crate::versions::{Properties, VersionId};

/// Value of `max_lag_ms` for a mirror that reports its progress, but is never flagged as lagging.
pub const UNMONITORED_MAX_LAG_MS: u64 = u64::MAX;

/// A version or a delete marker, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct VersionRecord {
    pub name: ObjectName,
    pub id: VersionId,
    pub origin: u64,
    /// `None` for a delete marker.
    pub content: Option<VersionContent>,
    /// The version's properties. The lock in them is only the version's own, without the retention
    /// period that the bucket imposes.
    pub properties: Properties,
}

/// The content of a version that is not a delete marker.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct VersionContent {
    pub object: ObjectRecord,
    pub chunk_size: u32,
    pub attributes: Option<Attributes>,
}

/// Start times of a mirror's passes, in milliseconds since the Unix epoch. A pass is one round of
/// copying the bucket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct MirrorPassStartTimes {
    pub latest_ms: u64,
    /// Start of the last complete pass. The mirror has everything that was written earlier.
    pub complete_ms: u64,
}

/// The period for which a bucket's history is complete, and the progress of the bucket's mirrors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct MirrorCoverage {
    /// Time of the bucket's creation or of the last metadata restore, whichever is later. The
    /// bucket's metadata reflects every write since then.
    pub continuous_since_ms: u64,
    pub passes: BTreeMap<String, MirrorPassStartTimes>,
}

/// Returns the name under which a user's mirror is recorded. It includes the user, so that other
/// users cannot report for that mirror.
pub fn mirror_name(user: &crate::NodeName, name: &str) -> String {
    format!("of {user} {name}")
}
