//! How full each pool, zone, disk and bucket is, and when each reaches the alarm.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_placement::headroom::Headroom;
use wmall_placement::{to_ppm, usable_bytes};
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::lifecycle::{Action, LifecycleRule, RuleVersions};
use wmall_proto::pool::{Bucket, BucketRules, Pool};
use wmall_proto::{BucketName, NodeName, PoolName, Scheme, ZoneName};

use crate::accounts::ByteAccount;
use crate::inventory::{Inventory, PoolFacts, stored_bytes_per_content_byte};
use crate::purchase::NodesToAdd;

const ALARM_FILL_RATIO: f64 = CapacityLevel::WARNING_PPM as f64 / 1e6;

/// How full a pool, zone or disk is. For a pool, the sizes are bytes of content. For a zone or a
/// disk, they are bytes of disk space.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Fill {
    /// Bytes in use.
    pub used_bytes: u64,
    /// Bytes that can still be written. Pools share the same disks, so the values of several pools
    /// must not be added together.
    pub writable_bytes: u64,
    /// The fill level in millionths. For a pool, this is the fill level of its fullest disk, or
    /// the disk space that all pools take divided by the space that this pool can use, if that is higher.
    pub ratio_ppm: u64,
    /// Median growth in bytes per day. Null until there are enough samples.
    pub growth_per_day: Option<i64>,
    /// The time at which the fill level is expected to reach the alarm threshold of 0.70, in
    /// milliseconds since the Unix epoch. This is the current time if the threshold is already
    /// reached, and null if no date can be forecast.
    pub alarm_ms: Option<u64>,
}

/// The usage of a pool.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PoolUsage {
    /// Name of the pool.
    pub name: PoolName,
    /// The pool's redundancy scheme.
    pub scheme: Scheme,
    #[serde(flatten)]
    pub fill: Fill,
}

/// The usage of a zone's disks that are in service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ZoneUsage {
    /// Name of the zone.
    pub name: ZoneName,
    #[serde(flatten)]
    pub fill: Fill,
}

/// The usage of a disk.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DiskUsage {
    /// The zone of the disk's node.
    pub zone: ZoneName,
    /// The data node that has the disk.
    pub node: NodeName,
    /// The disk's name on its node.
    pub name: String,
    /// Whether the disk counts towards capacity: it has slots, and is neither down, draining nor
    /// quarantined.
    pub in_service: bool,
    #[serde(flatten)]
    pub fill: Fill,
}

/// What a lifecycle rule does.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RuleEffect {
    /// Moves objects to this pool.
    Move(PoolName),
    /// Expires current objects.
    Expire,
    /// Expires noncurrent versions.
    ExpireVersions,
    /// Removes delete markers or unfinished uploads.
    Prune,
}

/// A summary of a lifecycle rule.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RuleSummary {
    /// The first 64 characters of the object name prefix that the rule matches.
    pub prefix: String,
    /// What the rule does to matching objects.
    pub effect: RuleEffect,
    /// The age at which the rule acts on an object, in milliseconds.
    pub after_ms: u64,
}

impl From<&LifecycleRule> for RuleSummary {
    fn from(rule: &LifecycleRule) -> Self {
        let effect = match (&rule.action, rule.filter.versions) {
            (Action::Move(to), _) => RuleEffect::Move(to.pool.clone()),
            (Action::Expire, RuleVersions::Noncurrent { .. }) => RuleEffect::ExpireVersions,
            (Action::Expire, _) => RuleEffect::Expire,
            (Action::PruneMarkers | Action::AbortUploads, _) => RuleEffect::Prune,
        };

        Self {
            prefix: rule.objects.prefix.chars().take(64).collect(),
            effect,
            after_ms: rule.objects.older_than_ms,
        }
    }
}

/// The usage and the rules of a bucket.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BucketUsage {
    /// Name of the bucket.
    pub name: BucketName,
    /// The pool in which the bucket's new objects are stored.
    pub pool: String,
    /// Number of current objects.
    pub objects: u64,
    /// Bytes that count towards the bucket's quota.
    pub used_bytes: u64,
    /// The bucket's quotas, retention and undelete period.
    pub rules: BucketRules,
    /// Whether the bucket keeps old versions of objects.
    pub is_versioned: bool,
    /// The bucket's enabled lifecycle rules. `wmall bucket lifecycle ls` shows their filters.
    pub lifecycle: Vec<RuleSummary>,
    /// Median growth in bytes per day. Null until there are enough samples.
    pub growth_per_day: Option<i64>,
    /// The lag of the bucket's slowest mirror in milliseconds. Null if no mirror reports on this
    /// bucket.
    pub mirror_lag_ms: Option<u64>,
}

impl BucketUsage {
    /// Describes a bucket without its lifecycle rules, growth and mirrors.
    pub fn of(bucket: &Bucket, pool: Option<&Pool>) -> Self {
        Self {
            name: bucket.name.clone(),
            pool: pool.map(|pool| pool.name.to_string()).unwrap_or_default(),
            objects: bucket.objects,
            used_bytes: bucket.all_bytes(),
            rules: bucket.rules,
            is_versioned: false,
            lifecycle: Vec::new(),
            growth_per_day: None,
            mirror_lag_ms: None,
        }
    }
}

/// How full each pool, zone and disk of a cluster is, with advice on adding nodes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Parts {
    /// The usage of each pool.
    pub pools: Vec<PoolUsage>,
    /// The usage of each zone.
    pub zones: Vec<ZoneUsage>,
    /// The usage of each disk.
    pub disks: Vec<DiskUsage>,
    /// The data nodes to add so that the cluster stays below the capacity alarm.
    pub to_add: Option<NodesToAdd>,
}

/// Where a cluster's space goes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Usage {
    #[serde(flatten)]
    pub parts: Parts,
    /// The used space of the responding disks, broken down by kind of data. Empty until the leader
    /// has finished counting.
    pub accounts: Vec<ByteAccount>,
    /// The 256 largest buckets. Empty unless the caller is an operator.
    pub buckets: Vec<BucketUsage>,
}

/// The used and usable space of a disk, zone or pool, and its share of the cluster's growth.
#[derive(Clone, Copy, Default)]
struct SpaceAndGrowth {
    used: u64,
    room: u64,
    share: f64,
}

impl SpaceAndGrowth {
    fn to_space_usage(self, inventory: &Inventory) -> Fill {
        let trend = inventory.trend.as_ref();
        let left = self.room as f64 * ALARM_FILL_RATIO - self.used as f64;
        let alarm_in_ms = match self.room {
            0 => None,
            _ if left <= 0.0 => Some(0),
            _ => trend.and_then(|trend| trend.time_to_grow(left / self.share)),
        };

        Fill {
            used_bytes: self.used,
            writable_bytes: self.room.saturating_sub(self.used),
            ratio_ppm: to_ppm(self.used, self.room),
            growth_per_day: trend.map(|trend| (trend.net_per_day() * self.share) as i64),
            alarm_ms: alarm_in_ms.map(|ms| inventory.now_ms + ms),
        }
    }
}

fn pool_usage(inventory: &Inventory, headroom: &Headroom<'_>, facts: &PoolFacts) -> PoolUsage {
    let scheme = facts.pool.scheme;
    let together = SpaceAndGrowth {
        used: (headroom.used_bytes() as u64).max(1),
        room: usable_bytes(&inventory.disk_spaces(), scheme),
        share: 1.0,
    };
    let mut fill = together.to_space_usage(inventory);

    // The pool is as full as its fullest disk, and reaches the alarm with the first of its disks.
    let holders = inventory.disks.iter();
    let holders = holders.filter(|(id, disk)| disk.counts && facts.slots.contains_key(id));
    let each = holders.map(|(_, disk)| to_ppm(disk.used_bytes, disk.usable_bytes()).min(1_000_000));
    fill.ratio_ppm = each.fold(fill.ratio_ppm, u64::max);

    let first = headroom.until(CapacityLevel::WARNING_PPM);
    let first_ms = match fill.ratio_ppm >= CapacityLevel::WARNING_PPM {
        true => Some(0),
        false => inventory
            .trend
            .as_ref()
            .and_then(|trend| trend.time_to_grow(first)),
    };
    let first_ms = first_ms.filter(|_| together.room > 0);
    let dates = fill
        .alarm_ms
        .into_iter()
        .chain(first_ms.map(|ms| inventory.now_ms + ms));

    let writable = headroom.writable(Some(facts.placed())) / stored_bytes_per_content_byte(scheme);
    PoolUsage {
        name: facts.pool.name.clone(),
        scheme,
        fill: Fill {
            used_bytes: facts.bytes,
            writable_bytes: writable as u64,
            ratio_ppm: fill.ratio_ppm,
            growth_per_day: facts.growth_per_day,
            alarm_ms: dates.min(),
        },
    }
}

impl Parts {
    /// Computes the usage of each pool, zone and disk. `until_ms` and `node_bytes` are the date and
    /// the node size for the advice on nodes to add.
    pub fn of(inventory: &Inventory, until_ms: Option<u64>, node_bytes: Option<u64>) -> Self {
        let (pools, to_add) = inventory.with_headroom(|headroom| {
            let usage = |facts| pool_usage(inventory, headroom, facts);
            let pools = inventory.pools.iter().map(usage).collect();
            (
                pools,
                NodesToAdd::of(inventory, headroom, until_ms, node_bytes),
            )
        });
        let shares = inventory.growth_shares();

        let mut zones = BTreeMap::<&ZoneName, SpaceAndGrowth>::new();
        let mut disks = Vec::new();
        for (id, disk) in &inventory.disks {
            let share = inventory
                .pools
                .iter()
                .zip(&shares)
                .map(|(facts, share)| share * facts.fraction_on_disk(*id))
                .sum();
            let volume = SpaceAndGrowth {
                used: disk.used_bytes.min(disk.usable_bytes()),
                room: disk.usable_bytes(),
                share,
            };
            let mut fill = volume.to_space_usage(inventory);

            let zone = zones.entry(&disk.zone).or_default();
            if disk.counts {
                zone.used = zone.used.saturating_add(volume.used);
                zone.room = zone.room.saturating_add(volume.room);
                zone.share += volume.share;
            } else {
                fill = Fill {
                    writable_bytes: 0,
                    growth_per_day: None,
                    alarm_ms: None,
                    ..fill
                };
            }

            disks.push(DiskUsage {
                zone: disk.zone.clone(),
                node: disk.node.clone(),
                name: disk.disk.clone(),
                in_service: disk.counts,
                fill,
            });
        }
        disks.sort_by_key(|disk| std::cmp::Reverse((disk.in_service, disk.fill.ratio_ppm)));

        Self {
            pools,
            zones: zones
                .into_iter()
                .map(|(name, volume)| ZoneUsage {
                    name: name.clone(),
                    fill: volume.to_space_usage(inventory),
                })
                .collect(),
            disks,
            to_add,
        }
    }
}
