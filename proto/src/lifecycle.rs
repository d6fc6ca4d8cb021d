//! Moves of objects to another pool, and the lifecycle rules that move or expire objects by age.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::job::{Job, JobState, JobView};
use crate::pool::BucketRules;
use crate::{BucketName, ErrorCode, PoolName, RpcError};

/// Maximum number of lifecycle rules per bucket.
pub const MAX_RULES: usize = 100;

/// Some objects of a bucket. The default is all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Selection {
    /// The start of their names.
    pub prefix: String,
    /// The least time since they were written, in milliseconds.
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

/// A request to move objects, with their removed versions.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MoveRequest {
    /// The objects' bucket.
    pub bucket: BucketName,
    /// If this selects all objects, later uploads go to the new pool too.
    pub objects: Selection,
    /// Where they move.
    pub to: Destination,
}

/// What a move would do. Objects with the same content are counted separately.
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

/// A position in the scan of a bucket. It is empty at the start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Cursor(pub Vec<u8>);

/// A job that moves objects. It is stored apart from the other jobs, because clients of 0.2.0 cannot decode its kind.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MoveJob {
    /// Its number, state and times. `slots` is the number of objects.
    pub job: Job,
    /// What it moves.
    pub request: MoveRequest,
    /// Number of files that it has moved.
    pub moved: u64,
    /// Where its scan continues.
    pub cursor: Cursor,
}

impl MoveJob {
    /// Returns the job's progress.
    pub fn view(self, now_ms: u64) -> JobView {
        let left =
            if self.job.state == JobState::Done { 0 } else { self.job.slots.saturating_sub(self.moved) };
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
}

/// A lifecycle rule of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct LifecycleRule {
    /// Name of the rule, unique in its bucket.
    pub id: String,
    /// The objects that it applies to.
    #[serde(flatten)]
    pub objects: Selection,
    /// What it does to them.
    pub action: Action,
}

impl Selection {
    /// Checks the length and the characters of the prefix.
    ///
    /// # Errors
    ///
    /// `OutOfBounds` if no name could start with it.
    pub fn check(&self) -> Result<(), RpcError> {
        match crate::ObjectName::new(self.prefix.as_str()) {
            Err(why) if !self.prefix.is_empty() => {
                Err(RpcError::new(ErrorCode::OutOfBounds, format!("invalid prefix: {why}")))
            }
            _ => Ok(()),
        }
    }
}

impl LifecycleRule {
    /// Returns where the rule moves objects, unless it expires them.
    pub fn destination(&self) -> Option<&Destination> {
        if let Action::Move(to) = &self.action { Some(to) } else { None }
    }

    /// Returns the age at which the rule acts. Retention postpones an expiry.
    pub fn age_ms(&self, bucket: &BucketRules) -> u64 {
        self.objects.older_than_ms.max(if self.action == Action::Expire { bucket.retention_ms } else { 0 })
    }
}

/// Returns the rule that decides on an object: an expiry, or else the move with the greatest age, and then the longest
/// prefix.
pub fn deciding_rule<'a>(
    rules: &'a [LifecycleRule],
    bucket: &BucketRules,
    name: &str,
    age_ms: u64,
) -> Option<&'a LifecycleRule> {
    let due =
        rules.iter().filter(|rule| name.starts_with(&rule.objects.prefix) && rule.age_ms(bucket) <= age_ms);
    due.max_by_key(|rule| {
        (rule.action == Action::Expire, rule.objects.older_than_ms, rule.objects.prefix.len())
    })
}
