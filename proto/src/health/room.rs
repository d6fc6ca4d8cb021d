//! Promises about room, and about what waits for an operator: volumes of metadata nodes, weights, zones.

use crate::capacity::{CapacityLevel, CapacityReport, Loss};
use crate::status::ClusterStatus;
use crate::volume::{VolumeUse, mebibytes};

/// Says that the largest node can't be lost. Too few nodes for a scheme are no matter of room.
pub(super) fn capacity_after_loss(status: &ClusterStatus) -> Option<String> {
    const FULL: std::ops::Range<u64> = CapacityLevel::WRITES_STOP_PPM..CapacityReport::NO_ROOM_PPM;
    let loss = status.capacity.without_largest_node.as_ref().filter(|loss| FULL.contains(&loss.ratio_ppm));
    let is_full = status.capacity.ratio_ppm >= FULL.start;
    let told = |loss: &Loss| {
        format!(
            "losing {} would stop writes: cluster fullness (completeness ratio) would be {:.2}",
            loss.name,
            loss.ratio_ppm as f64 / 1e6
        )
    };
    loss.filter(|_| !is_full).map(told)
}

pub(super) fn metadata_full(status: &ClusterStatus) -> Option<String> {
    let why = status.metadata_full.as_ref()?;
    Some(format!("{why}; writes that grow the metadata are rejected until space is freed"))
}

pub(super) fn metadata_low(status: &ClusterStatus) -> Option<String> {
    low(status, VolumeUse::Metadata)
}

pub(super) fn backup_low(status: &ClusterStatus) -> Option<String> {
    low(status, VolumeUse::Backup)
}

/// Names the volumes with less room than they are to keep; none if there are none.
fn low(status: &ClusterStatus, holds: VolumeUse) -> Option<String> {
    let low = status.volumes.iter().filter(|v| v.holds == holds && v.room.is_low());
    let each = low.map(|v| {
        let (free, bound) = (mebibytes(v.room.free_bytes), mebibytes(v.room.bound_bytes));
        format!("{} has {free} free (minimum {bound})", v.member)
    });
    let each: Vec<String> = each.collect();
    (!each.is_empty()).then(|| format!("low disk space: {}", each.join(", ")))
}

/// Lists what nodes ask for by their configurations and do not take by themselves; none if that is nothing.
pub(super) fn layout_waiting(status: &ClusterStatus) -> Option<String> {
    let mut waiting = Vec::new();
    for node in &status.nodes {
        waiting.extend(node.waiting_zone.iter().map(|zone| format!("{} requests zone {zone}", node.name)));
        let disks = node.disks.iter().filter_map(|disk| {
            let weight = disk.waiting_weight?;
            Some(format!("{}/{} has weight {} and requests {weight}", node.name, disk.name, disk.weight))
        });
        waiting.extend(disks);
    }
    (!waiting.is_empty()).then(|| format!("layout changes await approval: {}", waiting.join("; ")))
}
