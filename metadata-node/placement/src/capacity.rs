//! Computes the completeness ratio: the bytes needed to store everything at full redundancy, divided by the
//! capacity that is usable under the zone rule.
//!
//! The ratio is the largest of three fill levels: from the metadata's totals, from the usage that all disks
//! report, and of the fullest disk. Dead bytes count until they are compacted.
//!
//! Only the first two stop writes. In them, a node's report is capped at its share of the usable capacity, so
//! one node can raise the alarm, but cannot stop writes to the others. If a scheme needs every node, a full
//! node stops no more writes than a missing one would. A full disk rejects writes by itself.

use std::collections::{BTreeMap, BTreeSet};

use wmall_proto::capacity::{CapacityLevel, CapacityReport, Loss};
use wmall_proto::{NodeName, Scheme, ZoneName};

use crate::zone_rule::ZoneRule;

const FULL_PPM: u64 = 1_000_000;

/// The capacity and usage of one disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskSpace {
    /// Name of the disk on its node.
    pub disk: String,
    /// Node that has the disk.
    pub node: NodeName,
    /// Zone of that node.
    pub zone: ZoneName,
    /// Maximum size of the disk in bytes.
    pub max_bytes: u64,
    /// Bytes of `max_bytes` that are reserved for compaction.
    pub reserved_bytes: u64,
    /// Bytes in use, including dead records that have not been compacted yet.
    pub used_bytes: u64,
    /// Bytes of `used_bytes` that dead records occupy.
    pub dead_bytes: u64,
    /// Whether the disk counts towards capacity: it is up, healthy, not draining, and has slots.
    pub counts: bool,
}

impl DiskSpace {
    /// Returns the disk's capacity for storing pieces: its maximum size minus the space reserved
    /// for compaction. Internal and unstable.
    #[doc(hidden)]
    pub fn usable_bytes(&self) -> u64 {
        self.max_bytes.saturating_sub(self.reserved_bytes)
    }
}

/// The data stored in one pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PoolNeed {
    /// Redundancy scheme of the pool.
    pub scheme: Scheme,
    /// Total size of the pool's chunks in bytes, without redundancy.
    pub bytes: u64,
}

/// Returns the bytes of live pieces that the pools need at full redundancy. Internal and unstable.
pub fn live_bytes(pools: &[PoolNeed]) -> u64 {
    pools
        .iter()
        .map(|p| p.scheme.stored_bytes(p.bytes))
        .fold(0, u64::saturating_add)
}

/// Returns the capacity that the pools can use on these disks.
pub(crate) fn total_usable_bytes(disks: &[&DiskSpace], pools: &[PoolNeed]) -> u64 {
    UsableSpace::of(disks, pools).total_bytes
}

/// Computes the current capacity report.
pub fn capacity(disks: &[DiskSpace], pools: &[PoolNeed]) -> CapacityReport {
    let counting: Vec<&DiskSpace> = disks.iter().filter(|d| d.counts).collect();
    let room = UsableSpace::of(&counting, pools);
    let dead_bytes = room.sum_capped_per_node_and_zone(&counting, |d| d.dead_bytes);
    let needed_bytes = live_bytes(pools).saturating_add(dead_bytes);

    let fill = |d: &&DiskSpace| to_ppm(d.used_bytes, d.usable_bytes()).min(FULL_PPM);
    let fullest = counting
        .iter()
        .copied()
        .max_by_key(|d| (fill(d), &d.node, &d.disk));

    let fullest_ppm = fullest.map_or(0, |d| fill(&d));
    let fullest_level = CapacityLevel::of(fullest_ppm).min(CapacityLevel::Danger);

    let overall = to_ppm(needed_bytes, room.total_bytes);
    let held = match room.total_bytes {
        0 => reported_fill_ppm(&counting),
        total => to_ppm(
            room.sum_capped_per_node_and_zone(&counting, |d| d.used_bytes),
            total,
        ),
    };

    CapacityReport {
        ratio_ppm: overall.max(held).max(fullest_ppm),
        overall_ppm: overall,
        held_ppm: held,
        fullest_ppm,
        fullest_disk: fullest.map(|d| format!("{}/{}", d.node, d.disk)),
        level: cluster_capacity_level(&counting, pools, overall, held).max(fullest_level),
        needed_bytes,
        dead_bytes,
        total_bytes: room.total_bytes,
        raw_bytes: counting
            .iter()
            .map(|d| d.max_bytes)
            .fold(0, u64::saturating_add),
        without_largest_node: ratio_without_largest_domain(&counting, pools, needed_bytes, |d| {
            d.node.to_string()
        }),
        without_largest_zone: ratio_without_largest_domain(&counting, pools, needed_bytes, |d| {
            d.zone.to_string()
        }),
    }
}

/// Computes the capacity report. Unlike [`capacity`], it does not report the cluster as full when
/// there are too few nodes for a redundancy scheme. The ratio is then the fill level of the
/// remaining disks. Internal and unstable.
pub fn capacity_ignoring_node_shortage(disks: &[DiskSpace], pools: &[PoolNeed]) -> CapacityReport {
    let mut report = capacity(disks, pools);
    if report.total_bytes == 0 {
        let counting = Vec::from_iter(disks.iter().filter(|disk| disk.counts));
        report.total_bytes = UsableSpace::of(&counting, &[]).total_bytes;
        report.ratio_ppm = report.held_ppm.max(report.fullest_ppm);
        report.level = report.level.min(CapacityLevel::of(report.ratio_ppm));
    }
    report
}

/// Returns the disk space that a scheme can use under the zone rule. Internal and unstable.
pub fn usable_bytes(disks: &[DiskSpace], scheme: Scheme) -> u64 {
    let counting = Vec::from_iter(disks.iter().filter(|disk| disk.counts));
    UsableSpace::of(&counting, &[PoolNeed { scheme, bytes: 0 }]).total_bytes
}

/// Returns the capacity level for the higher of two fill ratios: `overall` comes from the
/// metadata's totals, and `held` from the disks' reports.
///
/// If too few nodes are up for a redundancy scheme, the level is at least `Danger`. That alone does
/// not stop writes, because they can still reach a quorum.
fn level_for_ratios(overall: u64, held: u64) -> CapacityLevel {
    if overall < CapacityReport::NO_ROOM_PPM {
        return CapacityLevel::of(overall.max(held));
    }
    CapacityLevel::of(held).max(CapacityLevel::Danger)
}

/// Returns the cluster's capacity level, without letting a single full node stop all writes.
///
/// If a scheme needs every node, one node that has or reports little free space makes the whole
/// cluster look full, although writes could go on if that node were missing. So when the level
/// would stop writes, it is recomputed without each such indispensable node in turn, and the lowest
/// result is returned.
fn cluster_capacity_level(
    disks: &[&DiskSpace],
    pools: &[PoolNeed],
    overall: u64,
    held: u64,
) -> CapacityLevel {
    let all = level_for_ratios(overall, held);
    if all < CapacityLevel::WritesStopped {
        return all;
    }

    let mut zones = space_by_zone(disks);
    let nodes: BTreeSet<(&ZoneName, &NodeName)> =
        disks.iter().map(|d| (&d.zone, &d.node)).collect();
    let mut least = all;
    for (zone, node) in nodes {
        // Remove the node temporarily. Rebuilding the map for each node would take quadratic time.
        let Some(of_zone) = zones.get_mut(zone) else {
            continue;
        };
        let Some(room) = of_zone.remove(node) else {
            continue;
        };
        if of_zone.is_empty() {
            zones.remove(zone);
        }

        let fits = pools.iter().all(|p| slots_fit(&zones, p.scheme.width(), 1));
        zones.entry(zone).or_default().insert(node, room);

        let left: Vec<&DiskSpace> = match fits {
            true => continue,
            false => disks.iter().copied().filter(|d| d.node != *node).collect(),
        };
        if !left.is_empty() {
            least = least.min(level_for_ratios(
                CapacityReport::NO_ROOM_PPM,
                reported_fill_ppm(&left),
            ));
        }
    }
    least
}

/// Returns the combined fill level that the disks report, in parts per million, ignoring the zone rule.
fn reported_fill_ppm(disks: &[&DiskSpace]) -> u64 {
    let room = disks
        .iter()
        .map(|d| d.usable_bytes())
        .fold(0, u64::saturating_add);
    let held = disks
        .iter()
        .map(|d| d.used_bytes.min(d.usable_bytes()))
        .fold(0, u64::saturating_add);
    to_ppm(held, room)
}

/// Returns `needed / total` in parts per million, capped at `NO_ROOM_PPM`. That value, which is above 100%,
/// also stands for zero capacity. Internal and unstable.
pub fn to_ppm(needed: u64, total: u64) -> u64 {
    const MILLION: u128 = 1_000_000;
    match (needed, total) {
        (0, _) => 0,
        (_, 0) => CapacityReport::NO_ROOM_PPM,
        _ => u64::try_from(u128::from(needed) * MILLION / u128::from(total))
            .unwrap_or(u64::MAX)
            .min(CapacityReport::NO_ROOM_PPM),
    }
}

/// Returns the ratio that would result from losing the largest node or zone, as selected by `domain`.
fn ratio_without_largest_domain(
    disks: &[&DiskSpace],
    pools: &[PoolNeed],
    needed: u64,
    domain: impl Fn(&DiskSpace) -> String,
) -> Option<Loss> {
    let mut rooms: BTreeMap<String, u64> = BTreeMap::new();
    for disk in disks {
        let room = rooms.entry(domain(disk)).or_default();
        *room = room.saturating_add(disk.usable_bytes());
    }
    let (name, _) = rooms
        .into_iter()
        .max_by_key(|(name, room)| (*room, std::cmp::Reverse(name.clone())))?;

    let left: Vec<&DiskSpace> = disks
        .iter()
        .copied()
        .filter(|d| domain(d) != name)
        .collect();
    let gone: Vec<&DiskSpace> = disks
        .iter()
        .copied()
        .filter(|d| domain(d) == name)
        .collect();

    let dead = UsableSpace::of(disks, pools).sum_capped_per_node_and_zone(&gone, |d| d.dead_bytes);
    let total = UsableSpace::of(&left, pools).total_bytes;
    Some(Loss {
        name,
        ratio_ppm: to_ppm(needed.saturating_sub(dead), total),
    })
}

/// Available bytes by zone and node.
type SpaceByZone<'a> = BTreeMap<&'a ZoneName, BTreeMap<&'a NodeName, u64>>;

fn space_by_zone<'a>(disks: &[&'a DiskSpace]) -> SpaceByZone<'a> {
    let mut zones = SpaceByZone::new();
    for disk in disks {
        let node = zones
            .entry(&disk.zone)
            .or_default()
            .entry(&disk.node)
            .or_default();
        *node = node.saturating_add(disk.usable_bytes());
    }
    zones
}

/// The capacity that the pools can use, given that a chunk's pieces must be on distinct nodes and obey the
/// zone rule. With several pools, this is the minimum over them, because any of them may grow.
struct UsableSpace<'a> {
    zones: SpaceByZone<'a>,
    total_bytes: u64,
    /// Maximum bytes of `total_bytes` that one node can hold.
    node_limit: u128,
    /// Maximum bytes of `total_bytes` that one zone can hold.
    zone_limit: u128,
}

impl<'a> UsableSpace<'a> {
    fn of(disks: &[&'a DiskSpace], pools: &[PoolNeed]) -> Self {
        let zones = space_by_zone(disks);
        let width = |p: &PoolNeed| {
            (
                max_bytes_per_slot(&zones, p.scheme.width()),
                p.scheme.width(),
            )
        };

        match pools
            .iter()
            .map(width)
            .min_by_key(|&(n, width)| (n * width as u128, width))
        {
            None => {
                let total_bytes = disks
                    .iter()
                    .map(|d| d.usable_bytes())
                    .fold(0, u64::saturating_add);
                Self {
                    zones,
                    total_bytes,
                    node_limit: u128::MAX,
                    zone_limit: u128::MAX,
                }
            }
            Some((n, width)) => {
                let zone_limit = ZoneRule::new(width, zones.len()).per_zone as u128 * n;
                let total_bytes = u64::try_from(n * width as u128).unwrap_or(u64::MAX);
                Self {
                    zones,
                    total_bytes,
                    node_limit: n,
                    zone_limit,
                }
            }
        }
    }

    /// Sums a value that the disks report, capping each node and each zone at its share of the usable
    /// capacity.
    fn sum_capped_per_node_and_zone(
        &self,
        disks: &[&DiskSpace],
        reported: impl Fn(&DiskSpace) -> u64,
    ) -> u64 {
        let mut sums: BTreeMap<&ZoneName, BTreeMap<&NodeName, u64>> = BTreeMap::new();
        for disk in disks {
            let sum = sums
                .entry(&disk.zone)
                .or_default()
                .entry(&disk.node)
                .or_default();
            *sum = sum.saturating_add(reported(disk).min(disk.usable_bytes()));
        }

        let of_zone = |(zone, nodes): (&&ZoneName, &BTreeMap<&NodeName, u64>)| {
            let node_room = |node: &NodeName| {
                self.zones
                    .get(*zone)
                    .and_then(|z| z.get(node))
                    .copied()
                    .unwrap_or(0)
            };
            let nodes = nodes
                .iter()
                .map(|(node, &sum)| u128::from(sum.min(node_room(node))).min(self.node_limit));
            nodes.sum::<u128>().min(self.zone_limit)
        };
        u64::try_from(sums.iter().map(of_zone).sum::<u128>()).unwrap_or(u64::MAX)
    }
}

/// Returns the largest `n` for which `width` slots of `n` bytes each fit, when a node holds at most
/// `n` bytes and a zone at most `per_zone × n`. If some `n` fits, every smaller one does too, so a
/// binary search finds it.
fn max_bytes_per_slot(zones: &SpaceByZone<'_>, width: usize) -> u128 {
    let mut low = 0u128;
    let mut high = u128::from(u64::MAX);
    while low < high {
        let middle = (low + high).div_ceil(2);
        if slots_fit(zones, width, middle) {
            low = middle
        } else {
            high = middle - 1
        }
    }
    low
}

/// Returns whether `width` slots of `n` bytes each fit under the zone rule.
fn slots_fit(zones: &SpaceByZone<'_>, width: usize, n: u128) -> bool {
    let per_zone = ZoneRule::new(width, zones.len()).per_zone as u128;
    let of_zone = |nodes: &BTreeMap<&NodeName, u64>| {
        let nodes: u128 = nodes.values().map(|&room| u128::from(room).min(n)).sum();
        nodes.min(per_zone * n)
    };
    zones.values().map(of_zone).sum::<u128>() >= width as u128 * n
}

#[cfg(test)]
mod tests;
