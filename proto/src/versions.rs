//! Versioning, locks and tags of objects. They require feature level [`VERSIONS`](crate::release::VERSIONS).
//!
//! A noncurrent version is stored as a removed version that never expires, under the same version
//! number. Deleting a noncurrent version starts the bucket's undelete period.

use std::collections::BTreeMap;
use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::file::ObjectRecord;
use crate::pool::BucketRules;
use crate::resolved::{Condition, ResolvedObject};
use crate::schema::text_schema;
use crate::{BucketName, ErrorCode, ObjectName, PoolName, RpcError};

/// Expiry time that stands for "never": the end of the year 9999. A noncurrent version has it as
/// its [`due_ms`](crate::file::TrashRecord::due_ms).
pub const KEPT_MS: u64 = 253_402_300_799_000;
/// Maximum number of tags of an object.
pub const MAX_TAGS: usize = 10;

/// Tags by key. They are not encrypted in a sealed bucket, because lifecycle rules select by them.
pub type Tags = BTreeMap<String, String>;

/// Checks the number of tags, and the lengths of their keys and values.
///
/// # Errors
///
/// Fails with `OutOfBounds` if a limit is exceeded, a key is empty, or a tag contains a control
/// character.
pub fn check_tags(tags: &Tags, limit: usize) -> Result<(), RpcError> {
    let fits = |text: &str, max_chars| {
        text.chars().count() <= max_chars && !text.contains(char::is_control)
    };
    if tags.len() <= limit
        && tags
            .iter()
            .all(|(key, value)| !key.is_empty() && fits(key, 128) && fits(value, 256))
    {
        return Ok(());
    }

    let reason = format!(
        "at most {limit} tags are allowed, with keys of 1 to 128 and values of up to 256 printable characters"
    );
    Err(RpcError::new(ErrorCode::OutOfBounds, reason))
}

/// Identifies a version of an object. A later version has a higher number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub enum VersionId {
    /// The version that was written while versioning was not enabled. A name has at most one.
    #[default]
    Null,
    /// Any other version.
    Number(u64),
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Number(number) => number.fmt(f),
        }
    }
}

impl std::str::FromStr for VersionId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "null" => Ok(Self::Null),
            _ => text
                .parse()
                .map(Self::Number)
                .map_err(|_| "a version id is a number, or `null`"),
        }
    }
}

impl Serialize for VersionId {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

text_schema!(VersionId, "A number, or `null` as text.");

/// Who can end a retention early.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LockMode {
    /// An administrator of the bucket.
    Governance,
    /// Nobody.
    Compliance,
}

impl LockMode {
    /// Returns the name in lower case.
    pub fn as_str(self) -> &'static str {
        if self == Self::Governance {
            "governance"
        } else {
            "compliance"
        }
    }
}

/// A time until which a version cannot be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Retention {
    /// Who can end the retention early.
    pub mode: LockMode,
    /// End of the retention, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

impl Retention {
    /// Returns true if the retention is still in force at `now_ms` and the caller cannot bypass it.
    pub fn binds(&self, now_ms: u64, bypasses_governance: bool) -> bool {
        now_ms < self.until_ms && !(bypasses_governance && self.mode == LockMode::Governance)
    }
}

/// What protects a version from deletion.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct ObjectLock {
    /// Protects the version from deletion until a fixed time.
    pub retention: Option<Retention>,
    /// Protection until an administrator of the bucket lifts it.
    pub legal_hold: bool,
}

impl ObjectLock {
    /// Returns the effective lock, whose retention is the object's or the bucket's, whichever ends
    /// later.
    pub fn with_bucket(self, rules: &BucketRules, object: &ObjectRecord) -> Self {
        let until_ms = object
            .modified_ms
            .saturating_add(rules.retention_ms)
            .min(KEPT_MS);
        let bucket_retention = (rules.retention_ms > 0).then_some(Retention {
            mode: LockMode::Compliance,
            until_ms,
        });

        Self {
            retention: self
                .retention
                .into_iter()
                .chain(bucket_retention)
                .max_by_key(|one| one.until_ms),
            ..self
        }
    }
}

/// The retention that a bucket gives to each new version that is written without a retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct DefaultRetention {
    /// Who can end the retention early.
    pub mode: LockMode,
    /// Length of the retention in milliseconds.
    pub period_ms: u64,
}

/// Whether a bucket keeps the versions of its objects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Versioning {
    /// A replaced object expires after the undelete period. A bucket cannot return to this state.
    #[default]
    Off,
    /// Every write adds a version.
    Enabled,
    /// New writes are not versioned: each replaces the version whose id is `null`. Existing
    /// numbered versions are kept.
    Suspended,
    /// Like `Enabled`, and versions can be locked. A bucket cannot leave this state.
    Locking(Option<DefaultRetention>),
}

impl Versioning {
    /// Returns whether a write gets a numbered version.
    pub fn is_enabled(self) -> bool {
        matches!(self, Self::Enabled | Self::Locking(_))
    }

    /// Returns whether a bucket protects every new object from deletion. It does if its rules set a
    /// retention period, or if it uses Object Lock with a default retention.
    pub fn locks_new_objects(self, rules: &BucketRules) -> bool {
        rules.retention_ms > 0 || matches!(self, Self::Locking(Some(_)))
    }

    /// Returns whether a bucket keeps an object that a user tries to delete, at least for a while.
    pub fn keeps_deleted_objects(self, rules: &BucketRules) -> bool {
        self.locks_new_objects(rules) || self != Self::Off || rules.undelete_ms > 0
    }
}

/// What a write stores with an object besides its attributes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Properties {
    /// The object's tags.
    pub tags: Tags,
    /// The object's lock. The bucket must be [`Versioning::Locking`].
    pub lock: ObjectLock,
    /// The encoded part layout of a multipart object. Empty for other objects. The metadata nodes
    /// do not interpret it.
    pub parts: Vec<u8>,
}

impl Properties {
    /// Checks the limits for an object of `size` bytes.
    ///
    /// # Errors
    ///
    /// Fails with `OutOfBounds` if the list of parts is too long or the tags are invalid.
    pub fn check(&self, size: u64) -> Result<(), RpcError> {
        // Limit the encoded list by the number of parts that an object of this size can have. A
        // part is at least 5 MiB long, and its entry (size and checksum) takes up to 40 bytes.
        if self.parts.len() as u64
            > 256 + 48 * (size / (5 << 20)).min(crate::attributes::MAX_PART_NUMBER.into())
        {
            return Err(RpcError::new(
                ErrorCode::OutOfBounds,
                "the list of parts is too long for the object",
            ));
        }

        check_tags(&self.tags, MAX_TAGS)
    }
}

/// A version of an object.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct VersionRef {
    /// The object's bucket.
    pub bucket: BucketName,
    /// The object's name.
    pub name: ObjectName,
    /// `None` for the latest version.
    pub version: Option<VersionId>,
}

impl VersionRef {
    /// Refers to the latest version of an object.
    pub fn latest(bucket: &BucketName, name: &ObjectName) -> Self {
        Self {
            bucket: bucket.clone(),
            name: name.clone(),
            version: None,
        }
    }
}

impl fmt::Display for VersionRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.bucket, self.name)?;
        self.version
            .map_or(Ok(()), |version| write!(f, " (version {version})"))
    }
}

/// An operation on one version of an object, such as deleting it or changing its tags or lock.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum VersionChange {
    /// Deletes the version, so that the previous one may become current. Without a version id, a bucket with versioning
    /// gets a delete marker instead.
    Delete {
        /// Precondition that the version must meet.
        condition: Condition,
        /// Whether to override a retention in governance mode.
        bypass: bool,
    },
    /// Replaces the tags.
    Tags(Tags),
    /// Sets or removes the retention.
    Retain {
        /// The new retention.
        retention: Option<Retention>,
        /// Whether to override a retention in governance mode.
        bypass: bool,
    },
    /// Sets or lifts the legal hold.
    Hold(bool),
    /// Adds a delete marker that a mirror copies from another bucket. The value is the time at
    /// which the original marker was written, in microseconds since the Unix epoch. Internal and
    /// unstable.
    #[doc(hidden)]
    CopyMarker(u64),
}

impl VersionChange {
    /// Returns whether the change weakens a lock. It then needs the scope `admin`, and is recorded in the audit log.
    pub fn overrides_lock(&self) -> bool {
        matches!(
            self,
            Self::Delete { bypass: true, .. }
                | Self::Retain { bypass: true, .. }
                | Self::Hold(false)
        )
    }
}

/// When a lifecycle rule expires an object.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Expiry {
    /// The time, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The id of the rule.
    pub rule: String,
}

/// The version that a write has added, changed or deleted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct VersionOutcome {
    /// Id of the version, or `None` in a bucket without versioning.
    pub id: Option<VersionId>,
    /// Whether the version is a delete marker.
    pub is_marker: bool,
    /// When a new object will expire.
    pub expiry: Option<Expiry>,
}

/// What the metadata nodes know about a version besides its content and attributes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct VersionInfo {
    /// Id of the version, or `None` in a bucket without versioning.
    pub id: Option<VersionId>,
    /// Tags, lock and parts. The lock includes the bucket's retention, and the parts are returned
    /// only on request.
    pub properties: Properties,
    /// When a current object will expire.
    pub expiry: Option<Expiry>,
    /// The pool to which the version has moved, if it differs from the bucket's pool.
    pub moved_to: Option<PoolName>,
}

/// The result of looking up a version.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FoundVersion {
    /// A version with content.
    Object(Box<ResolvedObject>, VersionInfo),
    /// A delete marker.
    Marker(VersionId),
}

impl FoundVersion {
    /// Returns the object, unless the version is a delete marker.
    pub fn object(&self) -> Option<&ResolvedObject> {
        if let Self::Object(object, _) = self {
            Some(object)
        } else {
            None
        }
    }
}

/// A request for a page of versions, sorted by name and then from the newest to the oldest.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct VersionListing {
    /// Bucket to list.
    pub bucket: BucketName,
    /// Only names that start with this prefix are listed.
    pub prefix: String,
    /// Separator between the levels of a name, such as `/`. If it is empty, names are not grouped
    /// by common prefix.
    pub delimiter: String,
    /// The listing continues after this name or common prefix.
    pub after: Option<ObjectName>,
    /// If set, the listing continues after this version of `after`.
    pub after_version: Option<VersionId>,
    /// Whether to list noncurrent versions and delete markers too.
    pub with_history: bool,
    /// Maximum number of entries. The server returns at most 1,000.
    pub limit: u32,
}

/// An entry of a listing of versions.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct VersionEntry {
    /// The object's name, or a common prefix.
    pub name: ObjectName,
    /// The version's id.
    pub version: VersionId,
    /// Whether the name has no later version.
    pub is_latest: bool,
    /// Whether the entry is an object, a delete marker or a common prefix.
    #[serde(flatten)]
    pub kind: VersionKind,
}

/// The content of a [`VersionEntry`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum VersionKind {
    /// A version with content.
    Object {
        /// File id, size and modification time of the version.
        #[serde(flatten)]
        record: ObjectRecord,
        /// ETag of the version, if one is stored.
        etag: Option<String>,
        /// Lock of the version, including the bucket's retention.
        lock: ObjectLock,
        /// The pool to which the version has moved, if it differs from the bucket's pool.
        moved_to: Option<PoolName>,
    },
    /// A record that the object was deleted.
    DeleteMarker {
        /// The time of the deletion, in milliseconds since the Unix epoch.
        modified_ms: u64,
    },
    /// All names with a common prefix.
    Prefix,
}
