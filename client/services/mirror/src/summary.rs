//! What a pass of a mirror has done, and what it could not do.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_client_store::ClientError;
use wmall_proto::ErrorCode;

const MAX_LISTED_OBJECTS: usize = 1000;

/// The result of one pass of a mirror.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct MirrorSummary {
    /// Number of objects and versions that were copied.
    pub copied: u64,
    /// Stored size of the copied objects and versions, in bytes.
    pub bytes: u64,
    /// Number of objects that the destination already had.
    pub unchanged: u64,
    /// Number of objects that were removed from the destination.
    pub removed: u64,
    /// Number of source entries that were skipped: directory markers, objects that were removed
    /// during the pass, and files that are excluded when a chain's archive is restored.
    pub skipped: u64,
    /// Number of copies whose tags, lock or delete markers changed.
    pub updated: u64,
    /// Number of objects that were left alone, because the destination has newer data.
    pub newer: u64,
    /// Number of the `newer` objects that the source may have lost in a metadata restore.
    pub forgotten: u64,
    /// Number of the `newer` objects that the source may have lost in a metadata restore, and whose names it has used
    /// again since.
    pub reused: u64,
    /// Number of objects that only the destination has, and that the source may have lost in a metadata restore.
    pub unreconciled: u64,
    /// The first 1,000 objects that are newer in the destination, unless they count as failed.
    pub kept: Vec<String>,
    /// Counts of the versions, locks, tags and removals that could not be mirrored to the
    /// destination.
    pub omitted: Omissions,
    /// Whether the source locks its new objects, and the destination does not.
    pub is_unprotected: bool,
    /// Whether an S3 service has refused to show the source's versions, versioning or Object Lock.
    pub has_unknown_history: bool,
    /// Number of objects that failed.
    pub failed: u64,
    /// The first 1,000 objects that failed.
    pub failures: Vec<FailedObject>,
}

/// An object that a mirror could not copy or remove.
#[derive(Debug, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct FailedObject {
    /// The object's name, without the mirror's prefix.
    pub name: String,
    /// The error's code.
    pub code: ErrorCode,
    /// The cause.
    pub reason: String,
}

impl std::ops::AddAssign for MirrorSummary {
    fn add_assign(&mut self, other: Self) {
        self.copied += other.copied;
        self.bytes += other.bytes;
        self.unchanged += other.unchanged;
        self.removed += other.removed;
        self.skipped += other.skipped;
        self.updated += other.updated;
        self.newer += other.newer;
        self.forgotten += other.forgotten;
        self.reused += other.reused;
        self.unreconciled += other.unreconciled;
        self.kept.extend(other.kept);
        self.kept.truncate(MAX_LISTED_OBJECTS);
        self.omitted += other.omitted;
        self.is_unprotected |= other.is_unprotected;
        self.has_unknown_history |= other.has_unknown_history;
        self.failed += other.failed;
        self.failures.extend(other.failures);
        self.failures.truncate(MAX_LISTED_OBJECTS);
    }
}

impl MirrorSummary {
    pub(crate) fn record_failure(&mut self, name: String, why: &ClientError) {
        self.failed += 1;
        self.failures.push(FailedObject {
            name,
            code: why.code(),
            reason: why.to_string(),
        });
        self.failures.truncate(MAX_LISTED_OBJECTS);
    }
}

/// The parts of a source that a mirror could not copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Omissions {
    /// Number of noncurrent versions.
    pub versions: u64,
    /// Number of versions whose lock is missing or weaker.
    pub locks: u64,
    /// Number of objects whose tags an S3 service did not show.
    pub tags: u64,
    /// Number of versions that the source lacks, but that are locked or current in the destination.
    pub removals: u64,
}

impl std::ops::AddAssign for Omissions {
    fn add_assign(&mut self, other: Self) {
        self.versions += other.versions;
        self.locks += other.locks;
        self.tags += other.tags;
        self.removals += other.removals;
    }
}
