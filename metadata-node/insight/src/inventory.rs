//! The disks and pools of a real or a planned cluster, and how fast they grow.

use std::collections::BTreeMap;

use wmall_placement::headroom::{Headroom, PlacedPool};
use wmall_placement::{
    DiskSpace, PoolNeed, Space, Trend, capacity_ignoring_node_shortage, median_growth,
};
use wmall_proto::capacity::{CapacityLevel, UsageSample};
use wmall_proto::insight::UsageRecord;
use wmall_proto::{DiskId, Pool, Scheme};

pub(crate) const DAY_MS: u64 = 86_400_000;

/// Returns the disk space that a scheme needs for each byte of content.
pub(crate) fn stored_bytes_per_content_byte(scheme: Scheme) -> f64 {
    scheme.width() as f64 / scheme.needed() as f64
}

/// A pool with its size, growth and distribution over the disks.
#[derive(Debug, Clone)]
pub struct PoolFacts {
    pub pool: Pool,
    /// The size of the pool's chunks, without redundancy.
    pub bytes: u64,
    pub growth_per_day: Option<i64>,
    /// The number of the pool's slots on each disk.
    pub slots: BTreeMap<DiskId, u64>,
}

impl PoolFacts {
    pub fn to_pool_need(&self) -> PoolNeed {
        PoolNeed {
            scheme: self.pool.scheme,
            bytes: self.bytes,
        }
    }

    pub fn placed(&self) -> PlacedPool<'_> {
        PlacedPool {
            need: self.to_pool_need(),
            slots: &self.slots,
        }
    }

    /// Returns the share of the pool's pieces that a disk holds.
    pub(crate) fn fraction_on_disk(&self, disk: DiskId) -> f64 {
        let total_slots = self.pool.scheme.width() << self.pool.pg_bits;
        self.slots
            .get(&disk)
            .map_or(0.0, |slots| *slots as f64 / total_slots as f64)
    }
}

/// The disks and pools from which usage reports and capacity plans are computed.
#[derive(Debug, Clone)]
pub struct Inventory {
    pub now_ms: u64,
    pub disks: BTreeMap<DiskId, DiskSpace>,
    pub pools: Vec<PoolFacts>,
    /// The growth trend of the whole cluster. All forecast dates are derived from this trend.
    pub trend: Option<Trend>,
    /// The capacity level that was recorded last.
    pub level: CapacityLevel,
}

impl Inventory {
    /// Calls `use_it` with the room that the cluster has left.
    pub(crate) fn with_headroom<T>(&self, use_it: impl FnOnce(&Headroom<'_>) -> T) -> T {
        let disks = self.disk_spaces();
        let pools = self.pool_sizes_after_growth(0.0);
        // A cluster with too few nodes is not full, and has not reached every threshold.
        let report = capacity_ignoring_node_shortage(&disks, &pools).with_hysteresis(self.level);

        let space = Space {
            disks: &disks,
            pools: &pools,
            report: &report,
        };
        let ids = Vec::from_iter(self.disks.keys().copied());
        let placed = Vec::from_iter(self.pools.iter().map(PoolFacts::placed));
        use_it(&Headroom::new(space, &ids, &placed))
    }

    pub(crate) fn disk_spaces(&self) -> Vec<DiskSpace> {
        self.disks.values().cloned().collect()
    }

    /// Returns the size of each non-empty pool after the cluster's disk usage has grown by
    /// `more_bytes`.
    pub(crate) fn pool_sizes_after_growth(&self, more_bytes: f64) -> Vec<PoolNeed> {
        let grown = self
            .pools
            .iter()
            .zip(self.growth_shares())
            .map(|(facts, share)| PoolNeed {
                bytes: facts.bytes
                    + (more_bytes.min(Trend::MAX_BYTES) * share
                        / stored_bytes_per_content_byte(facts.pool.scheme))
                        as u64,
                ..facts.to_pool_need()
            });
        grown.filter(|need| need.bytes > 0).collect()
    }

    /// Returns each pool's share of the cluster's growth. If no pool is known to grow, the shares follow their sizes.
    pub(crate) fn growth_shares(&self) -> Vec<f64> {
        let is_known = self
            .pools
            .iter()
            .any(|facts| facts.growth_per_day > Some(0));
        let weight = |facts: &PoolFacts| {
            let bytes = if is_known {
                facts.growth_per_day.unwrap_or(0).max(0) as f64
            } else {
                facts.bytes as f64
            };
            bytes * stored_bytes_per_content_byte(facts.pool.scheme)
        };

        let sum: f64 = self.pools.iter().map(weight).sum();
        self.pools
            .iter()
            .map(|facts| weight(facts) / sum.max(1.0))
            .collect()
    }
}

/// The usage history, with each pool's and bucket's median daily growth over 30 days.
#[derive(Debug, Default)]
pub struct UsageHistoryWithGrowth {
    pub records: Vec<UsageRecord>,
    pub pools: BTreeMap<String, i64>,
    pub buckets: BTreeMap<String, i64>,
}

impl UsageHistoryWithGrowth {
    pub fn new(records: Vec<UsageRecord>) -> Self {
        let growth = |series: fn(&UsageRecord) -> &BTreeMap<String, u64>| {
            let names = records
                .last()
                .into_iter()
                .flat_map(|last| series(last).keys());
            BTreeMap::from_iter(names.filter_map(|name| {
                let sample = |record: &UsageRecord| {
                    Some(UsageSample {
                        at_ms: record.at_ms,
                        needed_bytes: *series(record).get(name)?,
                    })
                };
                let samples = Vec::from_iter(records.iter().filter_map(sample));
                Some((name.clone(), median_growth(&samples)?))
            }))
        };

        Self {
            pools: growth(|record| &record.pools),
            buckets: growth(|record| &record.buckets),
            records,
        }
    }
}
