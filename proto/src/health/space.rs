//! Health checks on free space, and on weight and zone changes that await an operator's approval.

use crate::capacity::{CapacityLevel, CapacityReport, Loss};
use crate::status::ClusterStatus;
use crate::volume::{VolumeUse, mebibytes};

/// Reports if losing the largest node would stop writes. Having too few nodes left for a scheme is not a
/// capacity problem and is ignored.
pub(super) fn capacity_after_loss(status: &ClusterStatus) -> Option<String> {
    const FULL: std::ops::Range<u64> = CapacityLevel::WRITES_STOP_PPM..CapacityReport::NO_ROOM_PPM;
    let loss = status
        .capacity
        .without_largest_node
        .as_ref()
        .filter(|loss| FULL.contains(&loss.ratio_ppm));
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
    Some(format!(
        "{why}; writes that grow the metadata are rejected until space is freed"
    ))
}

pub(super) fn metadata_low(status: &ClusterStatus) -> Option<String> {
    low(status, VolumeUse::Metadata)
}

pub(super) fn backup_low(status: &ClusterStatus) -> Option<String> {
    low(status, VolumeUse::Backup)
}

/// Lists the volumes with less free space than their minimum, or returns `None` if there are none.
fn low(status: &ClusterStatus, holds: VolumeUse) -> Option<String> {
    let low = status
        .volumes
        .iter()
        .filter(|v| v.holds == holds && v.room.is_low());
    let each = low.map(|v| {
        let (free, bound) = (mebibytes(v.room.free_bytes), mebibytes(v.room.bound_bytes));
        format!("{} has {free} free (minimum {bound})", v.member)
    });
    let each: Vec<String> = each.collect();
    (!each.is_empty()).then(|| format!("low disk space: {}", each.join(", ")))
}

/// Lists the configured weights and zones that await an operator's approval, or returns `None` if there are
/// none.
pub(super) fn layout_waiting(status: &ClusterStatus) -> Option<String> {
    let mut waiting = Vec::new();
    for node in &status.nodes {
        waiting.extend(
            node.waiting_zone
                .iter()
                .map(|zone| format!("{} requests zone {zone}", node.name)),
        );
        let disks = node.disks.iter().filter_map(|disk| {
            let weight = disk.waiting_weight?;
            Some(format!(
                "{}/{} has weight {} and requests {weight}",
                node.name, disk.name, disk.weight
            ))
        });
        waiting.extend(disks);
    }
    (!waiting.is_empty()).then(|| format!("layout changes await approval: {}", waiting.join("; ")))
}
