//! Moves of objects to another pool, and the lifecycle rules that move or expire objects by age.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::job::{Job, JobState, JobView};
use crate::pool::BucketRules;
use crate::versions::{Expiry, Tags};
use crate::{BucketName, ErrorCode, PoolName, RpcError};

/// Maximum number of lifecycle rules per bucket.
pub const MAX_RULES: usize = 100;

/// Selects objects of a bucket by name prefix and age. The default selects all objects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Selection {
    /// Prefix that an object's name must have.
    pub prefix: String,
    /// Minimum time since an object was written, in milliseconds.
    pub older_than_ms: u64,
}

/// Where objects move, and how fast.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Destination {
    /// Name of the pool.
    pub pool: PoolName,
    /// Limit on the bytes of content per second.
    pub bytes_per_second: Option<u64>,
}

/// A request to move a bucket's objects to another pool, together with their removed versions that
/// can still be restored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MoveRequest {
    /// The objects' bucket.
    pub bucket: BucketName,
    /// Objects to move. If all objects are selected, later uploads go to the new pool too.
    pub objects: Selection,
    /// Destination pool and rate limit.
    pub to: Destination,
}

/// A preview of moving objects to another pool: how many would move, and the space involved.
/// Objects with the same content are counted separately.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct MovePlan {
    /// Number of objects and removed versions that move.
    pub objects: u64,
    /// Size of their content in bytes.
    pub bytes: u64,
    /// Disk space that they need in the new pool, in bytes.
    pub needed_bytes: u64,
    /// Disk space that they release in other pools, in bytes.
    pub released_bytes: u64,
}

impl std::ops::AddAssign for MovePlan {
    fn add_assign(&mut self, other: Self) {
        self.objects += other.objects;
        self.bytes += other.bytes;
        self.needed_bytes += other.needed_bytes;
        self.released_bytes += other.released_bytes;
    }
}

/// What a lifecycle rule would do to the existing objects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct RulePlan {
    /// Number of objects and versions that the rule would move or expire now.
    pub objects: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// Number of objects and versions that match the rule, but that it would act on only at a later
    /// time.
    pub later: u64,
}

/// A position in the scan of a bucket. It is empty at the start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Cursor(pub Vec<u8>);

/// A job that moves objects. It is stored apart from the other jobs, because clients of 0.2.0 cannot decode its kind.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MoveJob {
    /// The job's number, state and times. `slots` is the number of objects.
    pub job: Job,
    /// The objects to move, and their destination.
    pub request: MoveRequest,
    /// Number of files moved so far.
    pub moved: u64,
    /// Position at which the scan of the bucket continues.
    pub cursor: Cursor,
}

impl MoveJob {
    /// Returns the job's progress.
    pub fn view(self, now_ms: u64) -> JobView {
        let left = if self.job.state == JobState::Done {
            0
        } else {
            self.job.slots.saturating_sub(self.moved)
        };

        JobView {
            eta_ms: JobView::eta(&self.job, left, now_ms),
            job: self.job,
            slots_left: left,
            leaving: 0,
            stuck: 0,
        }
    }
}

/// What a lifecycle rule does.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Moves objects and their removed versions to a pool.
    Move(Destination),
    /// Removes objects once their retention has ended. They can be restored during the undelete period.
    Expire,
    /// Removes a delete marker that is the only version of its name.
    PruneMarkers,
    /// Aborts multipart uploads.
    AbortUploads,
}

/// The versions that a rule applies to.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RuleVersions {
    /// The default. A rule that moves objects applies to all of their versions, but a rule that
    /// expires objects applies only to current versions.
    #[default]
    All,
    /// Current versions.
    Current,
    /// Noncurrent versions. Their age is measured from the time when a newer version replaced them.
    Noncurrent {
        /// The rule leaves this many of each object's newest noncurrent versions alone.
        keep: u32,
    },
}

/// Conditions of a rule besides the prefix and the age.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct RuleFilter {
    /// Whether the rule is disabled.
    pub is_disabled: bool,
    /// The versions that the rule applies to.
    pub versions: RuleVersions,
    /// Tags that an object must have.
    pub tags: Tags,
    /// An object must have more stored bytes than this.
    pub larger_than: Option<u64>,
    /// An object must have fewer stored bytes than this.
    pub smaller_than: Option<u64>,
    /// The rule does nothing before this time, in milliseconds since the Unix epoch.
    pub from_ms: Option<u64>,
    /// Whether the S3 client sent the prefix outside a `Filter`. It expects to read the same form back.
    #[serde(skip)]
    pub has_bare_prefix: bool,
}

/// The kind of a [`Candidate`], which determines the rules that can apply to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// A current object.
    Current,
    /// A noncurrent version or delete marker.
    Noncurrent {
        /// When the version was replaced, in milliseconds since the Unix epoch.
        since_ms: u64,
        /// Number of newer noncurrent versions.
        newer: u32,
    },
    /// A removed version that can still be restored, because its undelete period has not ended.
    Removed,
    /// A delete marker that is the only version of its name.
    LoneMarker,
    /// An unfinished multipart upload.
    Upload,
}

/// An object version, delete marker or multipart upload that a rule may move or expire.
pub struct Candidate<'a> {
    /// Name of the object.
    pub name: &'a str,
    /// Size in bytes, or `None` if the candidate has no content.
    pub size: Option<u64>,
    /// When the candidate was written, in milliseconds since the Unix epoch.
    pub written_ms: u64,
    /// Tags of the object.
    pub tags: Tags,
    /// Kind of candidate, such as a current or a noncurrent version.
    pub standing: Standing,
}

/// A lifecycle rule of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct LifecycleRule {
    /// Name of the rule. An S3 rule with several actions is stored as several rules that all have
    /// its name.
    pub id: String,
    /// The objects that the rule applies to.
    #[serde(flatten)]
    pub objects: Selection,
    /// Action to take on the selected objects.
    pub action: Action,
    /// Further conditions, which S3 clients can set.
    pub filter: RuleFilter,
}

impl Selection {
    /// Checks the length and the characters of the prefix.
    ///
    /// # Errors
    ///
    /// Fails with `OutOfBounds` if no valid object name could start with the prefix.
    pub fn check(&self) -> Result<(), RpcError> {
        match crate::ObjectName::new(self.prefix.as_str()) {
            Err(why) if !self.prefix.is_empty() => Err(RpcError::new(
                ErrorCode::OutOfBounds,
                format!("invalid prefix: {why}"),
            )),
            _ => Ok(()),
        }
    }
}

impl LifecycleRule {
    /// Returns the destination of a move rule, or `None` for any other action.
    pub fn destination(&self) -> Option<&Destination> {
        if let Action::Move(to) = &self.action {
            Some(to)
        } else {
            None
        }
    }

    /// Returns the age in milliseconds that an object must reach before the rule acts on it. For a
    /// rule that expires objects, this is at least the bucket's retention period.
    pub fn age_ms(&self, bucket: &BucketRules) -> u64 {
        self.objects
            .older_than_ms
            .max(if self.action == Action::Expire {
                bucket.retention_ms
            } else {
                0
            })
    }

    /// Returns the time at which the rule becomes due for `candidate`, or `None` if the rule does
    /// not apply.
    pub fn due_ms(&self, bucket: &BucketRules, candidate: &Candidate<'_>) -> Option<u64> {
        use {RuleVersions as Versions, Standing as Is};
        let filter = &self.filter;
        let since_ms = match (&self.action, filter.versions, candidate.standing) {
            (
                Action::Move(_) | Action::Expire,
                Versions::Noncurrent { keep },
                Is::Noncurrent { since_ms, newer },
            ) if newer >= keep => since_ms,
            (Action::Move(_), Versions::All, Is::Current | Is::Noncurrent { .. } | Is::Removed)
            | (Action::Move(_), Versions::Current, Is::Current)
            | (Action::Expire, Versions::All | Versions::Current, Is::Current | Is::LoneMarker)
            | (Action::PruneMarkers, _, Is::LoneMarker)
            | (Action::AbortUploads, _, Is::Upload) => candidate.written_ms,
            _ => return None,
        };

        let applies = !filter.is_disabled
            && candidate.name.starts_with(&self.objects.prefix)
            && filter
                .tags
                .iter()
                .all(|(key, value)| candidate.tags.get(key) == Some(value))
            && filter
                .larger_than
                .is_none_or(|least| candidate.size.is_some_and(|size| size > least))
            && filter
                .smaller_than
                .is_none_or(|most| candidate.size.is_some_and(|size| size < most));

        let by_age_ms = since_ms
            .saturating_add(self.objects.older_than_ms)
            .max(candidate.written_ms.saturating_add(self.age_ms(bucket)));
        applies.then(|| by_age_ms.max(filter.from_ms.unwrap_or(0)))
    }
}

/// Returns the rule to apply to `candidate`, among those that are due at `now_ms`.
///
/// An expiry takes precedence over a move. Ties go to the rule that became due last, and then to
/// the longest prefix.
pub fn deciding_rule<'a>(
    rules: &'a [LifecycleRule],
    bucket: &BucketRules,
    candidate: &Candidate<'_>,
    now_ms: u64,
) -> Option<&'a LifecycleRule> {
    let due = rules.iter().filter_map(|rule| {
        Some((
            rule,
            rule.due_ms(bucket, candidate).filter(|at| *at <= now_ms)?,
        ))
    });
    due.max_by_key(|(rule, at_ms)| {
        (
            rule.destination().is_none(),
            *at_ms,
            rule.objects.prefix.len(),
        )
    })
    .map(|(rule, _)| rule)
}

/// Returns the earliest time at which a rule expires `candidate`, with the id of that rule.
pub fn expiry(
    rules: &[LifecycleRule],
    bucket: &BucketRules,
    candidate: &Candidate<'_>,
) -> Option<Expiry> {
    let expiring = rules.iter().filter(|rule| rule.destination().is_none());
    let (at_ms, id) = expiring
        .filter_map(|rule| Some((rule.due_ms(bucket, candidate)?, &rule.id)))
        .min()?;
    (at_ms < crate::versions::KEPT_MS).then(|| Expiry {
        at_ms,
        rule: id.clone(),
    })
}
