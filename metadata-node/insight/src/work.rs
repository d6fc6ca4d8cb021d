//! The work in progress, as the leader observes it: traffic, repair, jobs, and the data that is in danger.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_archive::{ArchiveName, Kind, is_long_bucket};
use wmall_proto::grade::Grade;
use wmall_proto::job::JobView;
use wmall_proto::{BucketName, ObjectName};

use crate::backup_checks::BackupFacts;
use crate::space_checks::SpaceFacts;
use crate::stall_checks::StallFacts;
use crate::trust_checks::TrustFacts;

const MAX_ENDANGERED_BUCKETS: usize = 100;
const MAX_HEIGHT_RANGES: usize = 20;

/// The load during one interval. Rates of data are in bytes per second, for all data nodes together.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Activity {
    /// The end of the measured interval, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Bytes per second that clients read.
    pub read: u64,
    /// Bytes per second that clients sent, without the copies that data nodes relay.
    pub written: u64,
    /// Bytes per second that repairs, drains and rebalancing stored.
    pub repaired: u64,
    /// Bytes per second that scrubs verified.
    pub scrubbed: u64,
    /// Bytes per second by which the total size of the distinct chunks grew, after subtracting
    /// deletions.
    pub added: u64,
    /// Number of metadata reads and writes per second that the leader handled for clients.
    pub requests_per_second: f64,
    /// The mean duration of a client's metadata request, in milliseconds.
    pub request_ms: f64,
    /// The write latency of the slowest disk.
    pub slowest_disk_ms: u64,
}

/// The metadata node's counters at the end of an interval.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LoadReading {
    pub at_ms: u64,
    /// Total size of the distinct chunks.
    pub stored_bytes: u64,
    pub slowest_disk_ms: u64,
    /// The number of client requests so far.
    pub requests: u64,
    /// The total duration of those requests.
    pub request_micros: u64,
}

impl Activity {
    /// Combines consecutive intervals of equal length into one.
    pub fn mean(all: &[Self]) -> Self {
        let count = all.len().max(1) as f64;
        let mean = |value: fn(&Self) -> f64| all.iter().map(value).sum::<f64>() / count;
        let requests_per_second = mean(|one| one.requests_per_second);
        let busy_ms = mean(|one| one.requests_per_second * one.request_ms);

        Self {
            at_ms: all.last().map_or(0, |last| last.at_ms),
            read: mean(|one| one.read as f64) as u64,
            written: mean(|one| one.written as f64) as u64,
            repaired: mean(|one| one.repaired as f64) as u64,
            scrubbed: mean(|one| one.scrubbed as f64) as u64,
            added: mean(|one| one.added as f64) as u64,
            requests_per_second,
            request_ms: busy_ms / requests_per_second.max(f64::MIN_POSITIVE),
            slowest_disk_ms: all.iter().map(|one| one.slowest_disk_ms).max().unwrap_or(0),
        }
    }

    /// Fills in the time, data growth, request rate and latencies, from the metadata node's
    /// counters at the start (`old`) and the end (`new`) of the interval.
    pub fn with_load_between(self, old: &LoadReading, new: &LoadReading) -> Self {
        let seconds = new.at_ms.saturating_sub(old.at_ms).max(1) as f64 / 1e3;
        let requests = new.requests.saturating_sub(old.requests);
        let micros = new.request_micros.saturating_sub(old.request_micros);

        Self {
            at_ms: new.at_ms,
            added: (new.stored_bytes.saturating_sub(old.stored_bytes) as f64 / seconds) as u64,
            requests_per_second: requests as f64 / seconds,
            request_ms: micros as f64 / 1e3 / requests.max(1) as f64,
            slowest_disk_ms: new.slowest_disk_ms,
            ..self
        }
    }
}

/// A summary of one bucket's endangered objects. An object is endangered if one of its chunks has
/// the redundancy grade `danger` or a worse grade.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Endangered {
    /// The bucket's name. Null in the entry that summarises the files without a name.
    pub bucket: Option<BucketName>,
    /// The worst redundancy grade among the endangered objects.
    pub grade: Grade,
    /// Number of objects and versions.
    pub objects: u64,
    /// Total size of the endangered objects in bytes.
    pub bytes: u64,
    /// The ranges of archived chain blocks that the endangered objects contain, each as its first
    /// and last height. There are at most 20 ranges; any further ranges are merged into the last.
    pub heights: Vec<(u64, u64)>,
}

/// Adds up endangered objects by bucket.
#[derive(Default)]
pub struct EndangeredTally(BTreeMap<Option<BucketName>, Endangered>);

/// Returns the first and last block height in an object, if it is a segment or tail of a chain's
/// archive.
pub fn archived_height_range((bucket, name): &(BucketName, ObjectName)) -> Option<(u64, u64)> {
    let long = bucket.as_str().trim_end_matches("-short").parse().ok()?;
    let name: ArchiveName = name.as_str().parse().ok()?;
    (is_long_bucket(&long) && matches!(name.kind, Kind::Segment | Kind::Tail))
        .then_some((name.first.0, name.last.0))
}

/// Inserts a range and merges overlapping or adjacent ranges. Ranges beyond `MAX_HEIGHT_RANGES` are merged
/// into the last range.
fn add_range(ranges: &mut Vec<(u64, u64)>, new: (u64, u64)) {
    ranges.push(new);
    ranges.sort_unstable();

    for (first, last) in std::mem::take(ranges) {
        let is_full = ranges.len() == MAX_HEIGHT_RANGES;
        match ranges.last_mut() {
            Some((_, end)) if is_full || first <= end.saturating_add(1) => *end = last.max(*end),
            _ => ranges.push((first, last)),
        }
    }
}

impl EndangeredTally {
    pub fn add(&mut self, object: Option<(BucketName, ObjectName)>, bytes: u64, grade: Grade) {
        let heights = object.as_ref().and_then(archived_height_range);
        let bucket = object.map(|(bucket, _)| bucket);
        let entry = self.0.entry(bucket.clone()).or_insert(Endangered {
            bucket,
            grade,
            objects: 0,
            bytes: 0,
            heights: Vec::new(),
        });

        entry.grade = entry.grade.max(grade);
        entry.objects += 1;
        entry.bytes += bytes;
        if let Some(heights) = heights {
            add_range(&mut entry.heights, heights);
        }
    }

    /// Returns up to `MAX_ENDANGERED_BUCKETS` buckets, those with the worst redundancy grade first. Within a
    /// grade, buckets with archived blocks come first, and then those with more endangered bytes.
    pub fn finish(self) -> Vec<Endangered> {
        let mut all = Vec::from_iter(self.0.into_values());
        all.sort_by_key(|one| std::cmp::Reverse((one.grade, !one.heights.is_empty(), one.bytes)));
        all.truncate(MAX_ENDANGERED_BUCKETS);
        all
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Work {
    /// The load during the last hour, oldest first.
    pub activity: Vec<Activity>,
    /// The estimated total size of the missing pieces of chunks that are still readable.
    pub missing_bytes: u64,
    pub empty_pools: Vec<wmall_proto::PoolId>,
    /// The disks that this or an earlier leader has recorded as down.
    pub down_disks: Vec<wmall_proto::DiskId>,
    /// How long a node is unresponsive before its data is rebuilt.
    pub repair_delay_ms: Option<u64>,
    /// The unfinished jobs. Empty if the caller is an ordinary user.
    pub jobs: Vec<JobView>,
    /// The buckets that have endangered objects. Empty unless the caller is an operator.
    pub endangered: Vec<Endangered>,
    #[serde(default)]
    pub space: SpaceFacts,
    #[serde(default)]
    pub stalls: StallFacts,
    #[serde(default)]
    pub trust: TrustFacts,
    #[serde(default)]
    pub backup: BackupFacts,
}
