//! Computes how much more a cluster can store until its completeness ratio reaches a threshold, and how many
//! nodes would make more room. The forecast, the writable bytes and the advice all use these figures. Internal and
//! unstable.

use std::collections::BTreeMap;

use wmall_proto::capacity::CapacityLevel;
use wmall_proto::{DiskId, NodeName, Scheme, ZoneName};

use crate::capacity::{DiskSpace, PoolNeed, live_bytes, total_usable_bytes, usable_bytes};
use crate::space::{Space, median_node_bytes};
use crate::zone_rule::ZoneRule;

/// Maximum number of additional nodes that a forecast recommends.
const MAX_NODES_TO_ADD: u32 = 1000;
/// How much fuller than the average a disk of a balanced cluster may be, apart from one slot. Its weight may be
/// 5% too high, and its slots 5% above its weight's share.
const BALANCE_TOLERANCE: f64 = 1.10;

/// A pool and the places of its slots.
#[derive(Debug, Clone, Copy)]
pub struct PlacedPool<'a> {
    /// The pool's scheme and size.
    pub need: PoolNeed,
    /// The number of the pool's slots on each disk.
    pub slots: &'a BTreeMap<DiskId, u64>,
}

impl PlacedPool<'_> {
    fn total_slots(&self) -> u64 {
        self.slots.values().sum()
    }

    fn groups(&self) -> u64 {
        self.total_slots() / self.need.scheme.width() as u64
    }

    fn stored_bytes(&self) -> u64 {
        live_bytes(&[self.need])
    }
}

/// Returns the disk space that a pool with `groups` placement groups can fill at best. Slots are equally large
/// and cannot be split, so with few groups a part of each disk stays empty.
pub fn packed_bytes(disks: &[&DiskSpace], scheme: Scheme, groups: u64) -> u64 {
    let mut zones = BTreeMap::<&ZoneName, BTreeMap<&NodeName, Vec<u64>>>::new();
    for disk in disks {
        let nodes = zones.entry(&disk.zone).or_default();
        let sizes = nodes.entry(&disk.node).or_default();
        sizes.push(disk.usable_bytes());
    }

    let slots = scheme.width() as u64 * groups;
    let per_zone = ZoneRule::new(scheme.width(), zones.len()).per_zone as u64 * groups;
    let fits = |slot_bytes: u64| {
        let on_disk = |bytes: &u64| (bytes / slot_bytes).min(groups);
        let on_node = |sizes: &Vec<u64>| sizes.iter().map(on_disk).sum::<u64>().min(groups);
        let in_zones = zones
            .values()
            .map(|nodes| nodes.values().map(on_node).sum::<u64>().min(per_zone));
        in_zones.sum::<u64>() >= slots
    };

    let mut low = 0;
    let mut high = disks.iter().map(|d| d.usable_bytes()).max().unwrap_or(0);
    while low < high {
        let middle = low + (high - low).div_ceil(2);
        if fits(middle) {
            low = middle
        } else {
            high = middle - 1
        }
    }
    low.saturating_mul(slots)
}

/// The room that a cluster has left. All amounts are bytes of disk space.
#[derive(Debug, Clone)]
pub struct Headroom<'a> {
    pub(crate) space: Space<'a>,
    /// The share of new data that each disk of `space` receives. Empty if the slots are unknown.
    shares: Vec<f64>,
    largest_pool: Option<PlacedPool<'a>>,
}

impl<'a> Headroom<'a> {
    /// `ids` has the id of each disk of `space`. Without `pools`, the data is assumed to be spread evenly.
    pub fn new(space: Space<'a>, ids: &[DiskId], pools: &[PlacedPool<'a>]) -> Self {
        // Pools are assumed to grow in proportion to their sizes.
        let weight = |pool: &PlacedPool<'_>| pool.stored_bytes().max(1) as f64;
        let all: f64 = pools.iter().map(weight).sum();
        let share = |id: &DiskId| {
            let of_pool = |pool: &PlacedPool<'_>| {
                let own = pool.slots.get(id).copied().unwrap_or(0);
                weight(pool) / all * own as f64 / pool.total_slots().max(1) as f64
            };
            pools.iter().map(of_pool).sum()
        };

        Self {
            space,
            shares: ids.iter().map(share).collect(),
            largest_pool: pools.iter().max_by_key(|pool| pool.stored_bytes()).copied(),
        }
    }

    fn disks_in_service(&self) -> Vec<&'a DiskSpace> {
        self.space.disks.iter().filter(|disk| disk.counts).collect()
    }

    /// Returns the space in use, including pieces that are not live.
    pub fn used_bytes(&self) -> f64 {
        let report = self.space.report;
        match report.lacks_nodes() || report.held_ppm > report.overall_ppm {
            true => report.total_bytes as f64 * report.held_ppm as f64 / 1e6,
            false => report.needed_bytes as f64,
        }
    }

    /// Returns the growth at which the ratio reaches `ppm`.
    pub fn until(&self, ppm: u64) -> f64 {
        if ppm == CapacityLevel::WRITES_STOP_PPM {
            return self.writable(self.largest_pool);
        }

        let ratio = ppm as f64 / 1e6;
        let together = self.space.report.total_bytes as f64 * ratio - self.used_bytes();
        // Beyond the danger level a disk hands its slots to others, and so fills no faster than they do.
        if ppm > CapacityLevel::DANGER_PPM {
            return together.max(0.0);
        }

        let disks = self.space.disks.iter().zip(&self.shares);
        let growing = disks.filter(|(disk, share)| disk.counts && **share > 0.0);
        let each = growing.map(|(disk, share)| {
            (disk.usable_bytes() as f64 * ratio - disk.used_bytes as f64) / share
        });
        each.fold(together, f64::min).max(0.0)
    }

    /// Returns the growth of a pool at which writes stop: the disks together reach 0.90, or a disk is full and
    /// no other disk has room for one of its slots.
    pub fn writable(&self, pool: Option<PlacedPool<'_>>) -> f64 {
        let stop = CapacityLevel::WRITES_STOP_PPM as f64 / 1e6;
        let total = self.space.report.total_bytes as f64;
        let used = self.used_bytes();
        let Some(pool) = pool else {
            return (total * stop - used).max(0.0);
        };

        let room = usable_bytes(self.space.disks, pool.need.scheme) as f64;
        let together = room.min(total) * stop - used;

        let own = pool.stored_bytes() as f64;
        let left_by_others = 1.0 - (used - own).max(0.0) / total.max(1.0);
        let packed = packed_bytes(&self.disks_in_service(), pool.need.scheme, pool.groups());
        together.min(packed as f64 * left_by_others - own).max(0.0)
    }

    /// Returns whether the alarm is off, and stays off with the present weights when the pools have the sizes
    /// in `grown`.
    pub fn stays_below_alarm(&self, grown: &[PoolNeed]) -> bool {
        let growth = live_bytes(grown).saturating_sub(live_bytes(self.space.pools));
        let fits = total_usable_bytes(&self.disks_in_service(), grown) > 0;

        self.space.report.level == CapacityLevel::Safe
            && (fits || grown.is_empty())
            && growth as f64 <= self.until(CapacityLevel::WARNING_PPM)
    }

    /// Returns whether `disks` hold `grown` well enough to end the alarm, if their weights follow their sizes.
    fn would_hold(&self, disks: &[&DiskSpace], grown: &[PoolNeed]) -> bool {
        let not_live = (self.used_bytes() - live_bytes(self.space.pools) as f64).max(0.0);
        let one_slot = self.largest_pool.map_or(0.0, |pool| {
            disks.len() as f64 / pool.total_slots().max(1) as f64
        });
        let fullest = (live_bytes(grown) as f64 + not_live) * (BALANCE_TOLERANCE + one_slot);

        let alarm_ends = CapacityLevel::WARNING_PPM - CapacityLevel::HYSTERESIS_PPM;
        fullest < total_usable_bytes(disks, grown) as f64 * alarm_ends as f64 / 1e6
    }

    /// Returns the zone of each node of `node_bytes` that must be added to be below the alarm when the pools
    /// have the sizes in `grown`. Returns `None` if `MAX_NODES_TO_ADD` is not enough.
    ///
    /// The result assumes that weights follow sizes. If it is empty although [`Self::stays_below_alarm`] is
    /// false, the cluster needs rebalancing instead of nodes.
    pub fn nodes_to_add(&self, grown: &[PoolNeed], node_bytes: u64) -> Option<Vec<ZoneName>> {
        let present = self.disks_in_service();
        let is_enough = |added: &[DiskSpace]| {
            let all = Vec::from_iter(present.iter().copied().chain(added));
            self.would_hold(&all, grown)
        };
        if self.stays_below_alarm(grown) || is_enough(&[]) {
            return Some(Vec::new());
        }

        // If the cluster has too few nodes for a scheme, include the disks that are out of service. A
        // zone that has lost all its nodes is then a candidate, and gets the first new node.
        let lacks_nodes = total_usable_bytes(&present, grown) == 0;
        let known = self.space.disks.iter();
        let known = Vec::from_iter(known.filter(|disk| disk.counts || lacks_nodes));
        let reserved_bytes = estimate_reserved_bytes(self.space.disks, node_bytes);
        let added = hypothetical_nodes(&known, node_bytes, reserved_bytes)?;
        if !is_enough(&added) {
            return None;
        }

        // Adding a node never raises the ratio, so a binary search finds the number.
        let counts = Vec::from_iter(0..added.len());
        let enough = counts.partition_point(|count| !is_enough(&added[..*count]));
        Some(added[..enough].iter().map(|d| d.zone.clone()).collect())
    }

    /// Returns the size of the nodes that the advice assumes by default.
    pub fn typical_node_bytes(&self) -> Option<u64> {
        median_node_bytes(self.space.disks)
    }
}

/// Estimates the space that a new disk would reserve for compaction, from the disk that is closest in size.
pub fn estimate_reserved_bytes(disks: &[DiskSpace], bytes: u64) -> u64 {
    let known = disks.iter().filter(|disk| disk.reserved_bytes > 0);
    let closest = known.min_by_key(|disk| disk.max_bytes.abs_diff(bytes));
    closest.map_or(0, |disk| disk.reserved_bytes.min(bytes / 8))
}

/// Returns `MAX_NODES_TO_ADD` hypothetical nodes. Each is added to the zone with the least capacity, as an operator
/// would do.
fn hypothetical_nodes(
    disks: &[&DiskSpace],
    max_bytes: u64,
    reserved_bytes: u64,
) -> Option<Vec<DiskSpace>> {
    let mut zones: BTreeMap<ZoneName, u64> = BTreeMap::new();
    for disk in disks {
        let bytes = zones.entry(disk.zone.clone()).or_default();
        *bytes = bytes.saturating_add(if disk.counts { disk.max_bytes } else { 0 });
    }

    let add = |count| {
        let (zone, room) = zones.iter_mut().min_by_key(|(_, room)| **room)?;
        *room = room.saturating_add(max_bytes);
        Some(DiskSpace {
            disk: "new".into(),
            node: NodeName::new(format!("new-{count}")).ok()?,
            zone: zone.clone(),
            max_bytes,
            reserved_bytes,
            used_bytes: 0,
            dead_bytes: 0,
            counts: true,
        })
    };
    (0..MAX_NODES_TO_ADD).map(add).collect()
}
