//! Health checks on free space, and on weight and zone changes that await an operator's approval.

use super::{Promise, Severity};
use crate::capacity::{CapacityLevel, CapacityReport, Loss};
use crate::status::{ClusterStatus, DiskStatus, NodeState, NodeStatus};
use crate::volume::{VolumeUse, mebibytes};

/// The codes of the warnings about space that need more than the cluster status. Internal and unstable.
pub const SPACE_CODES: [&str; 3] = ["WEIGHTS_UNEVEN", "TOO_FEW_GROUPS", "QUOTA_NEAR"];

/// The health check that every pool has enough nodes. Adding it to `TABLE` would change the length,
/// and therefore the type, of the public array [`super::CODES`]. Internal and unstable.
pub const TOO_FEW_NODES_CHECK: Promise = Promise {
    code: "TOO_FEW_NODES",
    severity: Severity::Error,
    promise: "Every pool that has data has enough nodes for its scheme",
    known_by: "the disks that are neither down nor draining cannot hold a replica set under the zone rule",
    advice: "start or undrain a data node, or add one",
    broken: describe_node_shortage,
};

fn describe_node_shortage(status: &ClusterStatus) -> Option<String> {
    if !status.capacity.lacks_nodes() {
        return None;
    }

    let is_usable = |disk: &DiskStatus| !(disk.draining || disk.failed || disk.quarantined);
    let is_in_service =
        |node: &&NodeStatus| node.state == NodeState::Up && node.disks.iter().any(is_usable);
    let nodes = status.nodes.iter().filter(is_in_service).count();
    let too_wide = status
        .pools
        .iter()
        .filter(|pool| pool.scheme.width() > nodes);
    let needs = Vec::from_iter(
        too_wide.map(|pool| format!("pool {} needs {}", pool.name, pool.scheme.width())),
    );

    Some(match needs.is_empty() {
        true => {
            format!("the {nodes} data nodes in service cannot hold every pool under the zone rule")
        }
        false => format!(
            "{nodes} data nodes are in service, but {}",
            needs.join(", ")
        ),
    })
}

/// Returns a warning if the cluster accepts writes now, but would be too full to accept them after
/// losing its largest node. If the loss would leave too few nodes for a pool's redundancy scheme,
/// that is not a lack of space, and nothing is reported.
pub(super) fn describe_fullness_after_node_loss(status: &ClusterStatus) -> Option<String> {
    const WRITES_STOPPED_PPM_RANGE: std::ops::Range<u64> =
        CapacityLevel::WRITES_STOP_PPM..CapacityReport::NO_ROOM_PPM;
    let loss = status
        .capacity
        .without_largest_node
        .as_ref()
        .filter(|loss| WRITES_STOPPED_PPM_RANGE.contains(&loss.ratio_ppm));
    let is_full = status.capacity.combined_ppm() >= WRITES_STOPPED_PPM_RANGE.start;

    let describe = |loss: &Loss| {
        format!(
            "losing {} would stop writes: cluster fullness (completeness ratio) would be {:.2}",
            loss.name,
            loss.ratio_ppm as f64 / 1e6
        )
    };
    loss.filter(|_| !is_full).map(describe)
}

pub(super) fn describe_full_metadata(status: &ClusterStatus) -> Option<String> {
    let why = status.metadata_full.as_ref()?;
    Some(format!(
        "{why}; writes that grow the metadata are rejected until space is freed"
    ))
}

pub(super) fn describe_low_metadata_space(status: &ClusterStatus) -> Option<String> {
    describe_low_volumes(status, VolumeUse::Metadata)
}

pub(super) fn describe_low_backup_space(status: &ClusterStatus) -> Option<String> {
    describe_low_volumes(status, VolumeUse::Backup)
}

/// Lists the volumes with less free space than their minimum, or returns `None` if there are none.
fn describe_low_volumes(status: &ClusterStatus, holds: VolumeUse) -> Option<String> {
    let low = status
        .volumes
        .iter()
        .filter(|v| v.holds == holds && v.room.is_low());
    let each = low.map(|v| {
        let free = mebibytes(v.room.free_bytes);
        let bound = mebibytes(v.room.bound_bytes);
        format!("{} has {free} free (minimum {bound})", v.member)
    });
    let each: Vec<String> = each.collect();
    (!each.is_empty()).then(|| format!("low disk space: {}", each.join(", ")))
}

/// Lists the configured weights and zones that await an operator's approval, or returns `None` if there are
/// none.
pub(super) fn describe_unapproved_layout_changes(status: &ClusterStatus) -> Option<String> {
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
