//! The health checks that find space which will run out early: uneven weights, pools with too few placement
//! groups, and buckets near their quotas. Each check's facts, finding and remedies are here.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_placement::headroom::packed_bytes;
use wmall_placement::{DiskSpace, usable_bytes};
use wmall_proto::health::{Finding, SPACE_CODES, Severity};
use wmall_proto::pool::Bucket;
use wmall_proto::{BucketName, PoolName, Scheme};

use crate::inventory::PoolFacts;
use crate::remedy::{MAX_SUBJECTS_PER_REMEDY, Remedy, command_remedy};
use crate::{tr, words};

pub(crate) const WEIGHTS_UNEVEN: &str = SPACE_CODES[0];
pub(crate) const TOO_FEW_GROUPS: &str = SPACE_CODES[1];
pub(crate) const QUOTA_NEAR: &str = SPACE_CODES[2];

/// A bucket is near its quota when it uses this much of it.
const NEAR_QUOTA_PERCENT: u64 = 90;
const MAX_BUCKETS_NEAR_QUOTA: usize = 100;
/// A pool has too few groups if it can fill less than this much of its disks.
const MIN_FILLED_PERCENT: u64 = 75;
/// A pool with a smaller share of the cluster's data cannot make a disk fill early.
const MIN_POOL_SHARE_PERCENT: u64 = 10;
/// The slots per disk that a new pool should have.
const ADVISED_SLOTS_PER_DISK: u64 = 50;

fn percent(part: u64, whole: u64) -> u64 {
    (u128::from(part) * 100 / u128::from(whole.max(1))).min(1 << 32) as u64
}

/// A pool whose slots are so large that they cannot be spread evenly.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CoarsePool {
    pub name: PoolName,
    pub scheme: Scheme,
    pub groups: u64,
    /// How much of its disks the pool can fill.
    pub filled_percent: u64,
    pub advised_groups: u64,
}

impl CoarsePool {
    /// Finds the pools with too few groups. `disks` are all that could hold slots, and must count.
    pub fn find(pools: &[PoolFacts], disks: &[DiskSpace]) -> Vec<Self> {
        let stored = |facts: &PoolFacts| facts.pool.scheme.stored_bytes(facts.bytes);
        let all_bytes = pools.iter().map(stored).sum();
        let large = pools
            .iter()
            .filter(|facts| percent(stored(facts), all_bytes) >= MIN_POOL_SHARE_PERCENT);

        let judge = |PoolFacts { pool, .. }: &PoolFacts| {
            let groups = 1 << pool.pg_bits;
            let room = usable_bytes(disks, pool.scheme);
            let packed = packed_bytes(&Vec::from_iter(disks), pool.scheme, groups);
            let advised = disks.len() as u64 * ADVISED_SLOTS_PER_DISK / pool.scheme.width() as u64;

            let found = Self {
                name: pool.name.clone(),
                scheme: pool.scheme,
                groups,
                filled_percent: percent(packed, room),
                advised_groups: advised.next_power_of_two().max(2 * groups),
            };
            (room > 0 && found.filled_percent < MIN_FILLED_PERCENT).then_some(found)
        };
        large.filter_map(judge).collect()
    }
}

/// What a quota limits.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum QuotaUnit {
    Bytes,
    Objects,
}

impl QuotaUnit {
    fn as_str(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Objects => "objects",
        }
    }
}

/// A bucket that has nearly used up a quota.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NearQuota {
    /// The bucket's name. Null unless the caller is an operator.
    pub bucket: Option<BucketName>,
    pub unit: QuotaUnit,
    pub used: u64,
    pub quota: u64,
}

impl NearQuota {
    /// Returns the fullest quotas. A quota of zero closes a bucket on purpose, and is ignored.
    pub fn find(buckets: &[Bucket]) -> Vec<Self> {
        let of_bucket = |bucket: &Bucket| {
            let objects = bucket.objects + bucket.trash;
            [
                (QuotaUnit::Bytes, bucket.all_bytes(), bucket.rules.max_bytes),
                (QuotaUnit::Objects, objects, bucket.rules.max_objects),
            ]
            .map(|(unit, used, quota)| {
                Some(Self {
                    bucket: Some(bucket.name.clone()),
                    unit,
                    used,
                    quota: quota.filter(|quota| *quota > 0)?,
                })
            })
        };

        let all = buckets.iter().flat_map(of_bucket).flatten();
        let mut near = Vec::from_iter(all.filter(|one| one.percent() >= NEAR_QUOTA_PERCENT));
        near.sort_by_key(|one| std::cmp::Reverse(one.percent()));
        near.truncate(MAX_BUCKETS_NEAR_QUOTA);
        near
    }

    fn percent(&self) -> u64 {
        percent(self.used, self.quota)
    }

    fn describe(&self) -> String {
        let name = self
            .bucket
            .as_ref()
            .map_or("a bucket", |name| name.as_str());
        format!("{name} ({}% of its {})", self.percent(), self.unit.as_str())
    }

    fn remedy(&self) -> Option<Remedy> {
        let bucket = self.bucket.as_ref()?;
        let raised = self.used.max(self.quota).saturating_mul(2);
        Some(command_remedy(
            tr!(
                "Purge objects or abort unfinished uploads of {}, or raise its quota",
                bucket
            ),
            format!(
                "wmall bucket set {bucket} --max-{} {raised}",
                self.unit.as_str()
            ),
        ))
    }
}

/// The leader's input to the checks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SpaceFacts {
    /// The disks, as `NODE/DISK`, whose weights are too high for their capacities although nobody set them.
    pub overweight_disks: Vec<String>,
    /// Like `overweight_disks`, with the weights that a configuration or an operator has set.
    pub all_overweight_disks: Vec<String>,
    pub coarse_pools: Vec<CoarsePool>,
    pub near_quota: Vec<NearQuota>,
}

impl SpaceFacts {
    /// Removes the names of buckets, which only operators may see.
    pub fn hide_buckets(&mut self) {
        self.near_quota.iter_mut().for_each(|one| one.bucket = None);
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        let finding = |code, what: &str, each: &[String], advice| {
            (!each.is_empty()).then(|| Finding {
                code,
                severity: Severity::Warning,
                what: format!("{what}: {}", words::format_name_list(each)),
                advice,
                muted: false,
            })
        };
        let describe_pool = |pool: &CoarsePool| {
            format!(
                "{} has {} and can fill only {}% of its disks",
                pool.name, pool.groups, pool.filled_percent
            )
        };

        let all = [
            finding(
                WEIGHTS_UNEVEN,
                "disks whose weights are too high for their capacities, less any other files on them",
                &self.overweight_disks,
                "run `wmall layout fit`, which moves data in proportion to the disks' capacities",
            ),
            finding(
                TOO_FEW_GROUPS,
                "pools with too few placement groups",
                &Vec::from_iter(self.coarse_pools.iter().map(describe_pool)),
                "create a pool with more groups, and move the buckets there with `wmall bucket move`",
            ),
            finding(
                QUOTA_NEAR,
                "buckets near their quotas",
                &Vec::from_iter(self.near_quota.iter().map(NearQuota::describe)),
                "an operator can purge objects, or raise the quota with `wmall bucket set`",
            ),
        ];
        all.into_iter().flatten().collect()
    }

    /// Returns the disks, pools or buckets that a finding of these checks concerns.
    pub(crate) fn subjects(&self, code: &str) -> Option<Vec<String>> {
        let pools = self.coarse_pools.iter().map(|pool| pool.name.to_string());
        let buckets = self.near_quota.iter().filter_map(|one| one.bucket.as_ref());
        match code {
            WEIGHTS_UNEVEN => Some(self.overweight_disks.clone()),
            TOO_FEW_GROUPS => Some(pools.collect()),
            QUOTA_NEAR => Some(buckets.map(ToString::to_string).collect()),
            _ => None,
        }
    }

    /// Returns the remedies of a finding of these checks, and none for any other finding.
    pub(crate) fn remedies(&self, code: &str) -> Vec<Remedy> {
        let regroup = |pool: &CoarsePool| {
            let CoarsePool { name, scheme, .. } = pool;
            let groups = pool.advised_groups;
            [
                command_remedy(
                    tr!("Create a pool with more groups than {}", name),
                    format!("wmall pool create {name}-{groups} --scheme {scheme} --pgs {groups}"),
                ),
                command_remedy(
                    tr!("Then move each bucket of {} there", name),
                    format!("wmall bucket move BUCKET --pool {name}-{groups}"),
                ),
            ]
        };

        match code {
            WEIGHTS_UNEVEN => vec![command_remedy(
                tr!("Spread the data in proportion to the disks' capacities"),
                "wmall layout fit",
            )],
            TOO_FEW_GROUPS => self.coarse_pools.iter().take(1).flat_map(regroup).collect(),
            QUOTA_NEAR => {
                let each = self.near_quota.iter().filter_map(NearQuota::remedy);
                each.take(MAX_SUBJECTS_PER_REMEDY).collect()
            }
            _ => Vec::new(),
        }
    }
}
