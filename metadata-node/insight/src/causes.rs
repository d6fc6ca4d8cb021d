//! Causal relations between health findings, and the nodes or disks that each finding concerns.

use wmall_proto::capacity::CapacityLevel;
use wmall_proto::health::{MEMBER_SILENT_MS, UNREACHABLE_CALLS};
use wmall_proto::status::{ClusterStatus, DiskStatus, NodeState, NodeStatus};

use crate::space_checks::{TOO_FEW_GROUPS, WEIGHTS_UNEVEN};
use crate::stall_checks::BACKFILL_STALLED;

type FindingCodes = &'static [&'static str];

const HARDWARE_FINDINGS: FindingCodes = &[
    "NODES_DOWN",
    "DISKS_FAILED",
    "DISKS_QUARANTINED",
    "NODES_IN_MAINTENANCE",
];
const CHUNK_FINDINGS: FindingCodes = &["CHUNKS_UNAVAILABLE", "CHUNKS_IN_DANGER", "CHUNKS_DEGRADED"];
const CAPACITY_FINDINGS: FindingCodes = &["CAPACITY_FULL", "CAPACITY_DANGER", "CAPACITY_WARNING"];
const LAYOUT_FINDINGS: FindingCodes = &[WEIGHTS_UNEVEN, TOO_FEW_GROUPS];
const STORE_FAILURE_FINDINGS: FindingCodes = &[
    "WRITES_REFUSED",
    "WRITES_FENCED",
    "WRITES_WAIT",
    "METADATA_FULL",
    "CAPACITY_FULL",
    "CHUNKS_UNAVAILABLE",
];
const VALIDATOR_FINDINGS: FindingCodes = &[
    "CHAIN_FORKED",
    "VALIDATOR_DIVERGED",
    "VALIDATOR_OUTDATED",
    "VALIDATORS_SILENT",
    "VALIDATOR_KEY_UNAVAILABLE",
    "VALIDATOR_REJOINING",
    "VALIDATOR_LINK_BROKEN",
];

/// Pairs of consequences and their possible causes. The first cause that applies is used.
/// `CHUNKS_LOST` has no cause, so that data loss always pages the operator.
pub(crate) const POSSIBLE_CAUSES_BY_FINDING: &[(FindingCodes, FindingCodes)] = &[
    (CHUNK_FINDINGS, HARDWARE_FINDINGS),
    (CHUNK_FINDINGS, &["DELETION_HELD", "CHUNKS_LOST"]),
    (CHUNK_FINDINGS, &["DISKS_READ_ONLY", BACKFILL_STALLED]),
    (&["CHUNKS_IN_DANGER"], &["CHUNKS_UNAVAILABLE"]),
    (
        &["CHUNKS_DEGRADED"],
        &["CHUNKS_UNAVAILABLE", "CHUNKS_IN_DANGER"],
    ),
    (&["REPAIR_STUCK", "MOVE_STALLED"], &["TOO_FEW_NODES"]),
    (
        &[
            "TOO_FEW_NODES",
            "REPAIR_HALTED",
            "REPAIR_STUCK",
            "WRITES_REFUSED",
            "CAPACITY_AFTER_LOSS",
            "SITE_CRITICAL",
        ],
        HARDWARE_FINDINGS,
    ),
    (&["WRITES_REFUSED"], &["WRITES_FENCED", "DISKS_READ_ONLY"]),
    (CAPACITY_FINDINGS, HARDWARE_FINDINGS),
    (CAPACITY_FINDINGS, LAYOUT_FINDINGS),
    (
        &["DISKS_READ_ONLY", "CAPACITY_AFTER_LOSS", "REPAIR_STUCK"],
        CAPACITY_FINDINGS,
    ),
    (
        &["ACCESS_HELD", "WRITES_WAIT", "ARCHIVE_GAP", "MIRROR_BEHIND"],
        &["DELETION_HELD"],
    ),
    (&["MEMBERS_BEHIND", "SITE_CRITICAL"], &["MEMBERS_SILENT"]),
    (&[wmall_proto::backup::NO_BACKUP], HARDWARE_FINDINGS),
    (&["BACKUP_STALE"], &["BACKUP_FAILED"]),
    (&["BACKUP_FAILED"], &["BACKUP_VOLUME_LOW"]),
    (&["METADATA_VOLUME_LOW"], &["METADATA_FULL"]),
    (&["SCRUB_OVERDUE"], &["DISK_SLOW"]),
    (
        &["GATEWAY_FAILING", "ARCHIVE_FAILS", "MOVE_STALLED"],
        STORE_FAILURE_FINDINGS,
    ),
    (&["GATEWAY_FAILING"], &["ACCESS_HELD", "CHUNKS_LOST"]),
    (&["ARCHIVE_WEAK"], CHUNK_FINDINGS),
    (&["CHAIN_WAITS"], &["ARCHIVE_FAILS", "ARCHIVE_GAP"]),
    (&["CHAIN_STOPPED", "CHAIN_AT_RISK"], VALIDATOR_FINDINGS),
    (&["CHAIN_STOPPED"], &["CHAIN_WAITS"]),
    (&["SCHEDULE_LAGS"], &["CHAIN_STOPPED", "CHAIN_WAITS"]),
];

/// Returns the findings that could explain `code` in this state, the most likely first.
pub(crate) fn possible_causes(code: &str, status: &ClusterStatus) -> Vec<&'static str> {
    let rows = POSSIBLE_CAUSES_BY_FINDING
        .iter()
        .filter(|(consequences, _)| consequences.contains(&code));
    let causes = rows.flat_map(|(_, causes)| causes.iter().copied());
    causes
        .filter(|cause| can_explain(cause, code, status))
        .collect()
}

fn can_explain(cause: &str, code: &str, status: &ClusterStatus) -> bool {
    if LAYOUT_FINDINGS.contains(&cause) {
        return status.capacity.limiting_disk().is_some();
    }
    if cause == "DISKS_READ_ONLY" && CHUNK_FINDINGS.contains(&code) {
        return has_full_disk_with_missing_pieces(status);
    }
    if CAPACITY_FINDINGS.contains(&code) && capacity_level_persists_if_disks_return(status) {
        return false;
    }

    !HARDWARE_FINDINGS.contains(&cause) || hardware_failure_explains_finding(cause, code, status)
}

/// Whether a disk should fetch pieces, but has no space for them.
pub(crate) fn has_full_disk_with_missing_pieces(status: &ClusterStatus) -> bool {
    all_disks_with_nodes(status).any(|(node, disk)| {
        finding_applies_to_disk("DISKS_READ_ONLY", node, disk)
            && disk.dirty_groups + disk.tickets > 0
    })
}

/// Returns the number of slots on the disks that the hardware finding `cause` makes unavailable, or
/// `None` if there are no such disks.
fn unavailable_slots(cause: &str, status: &ClusterStatus) -> Option<u64> {
    let is_away =
        |node: &NodeStatus| cause != "NODES_IN_MAINTENANCE" || node.state != NodeState::Up;
    let away = all_disks_with_nodes(status)
        .filter(|(node, disk)| finding_applies_to_disk(cause, node, disk) && is_away(node));
    away.map(|(_, disk)| disk.slots).reduce(u64::saturating_add)
}

/// Whether the hardware finding `cause` can explain the finding `code`.
///
/// A failed disk that holds no slots still reduces capacity, so it can explain a capacity finding.
/// It explains a finding about chunks only if repair is still moving slots, and no other kind of
/// hardware failure is present.
fn hardware_failure_explains_finding(cause: &str, code: &str, status: &ClusterStatus) -> bool {
    let failures = || {
        HARDWARE_FINDINGS
            .iter()
            .filter_map(|other| unavailable_slots(other, status))
            .count()
    };
    match unavailable_slots(cause, status) {
        Some(0) if CHUNK_FINDINGS.contains(&code) => status.repair.moving > 0 && failures() == 1,
        Some(0) => code != "WRITES_REFUSED",
        slots => slots.is_some(),
    }
}

/// Whether the capacity level would be as high even with the unavailable disks back in service.
fn capacity_level_persists_if_disks_return(status: &ClusterStatus) -> bool {
    let capacity = &status.capacity;
    let is_missing = |(node, disk): &(&NodeStatus, &DiskStatus)| {
        !disk.draining && (node.state == NodeState::Down || disk.failed || disk.quarantined)
    };
    let missing: f64 = all_disks_with_nodes(status)
        .filter(is_missing)
        .map(|(_, disk)| disk.capacity_bytes as f64)
        .sum();
    let share = capacity.raw_bytes as f64 / (capacity.raw_bytes as f64 + missing).max(1.0);

    capacity.lacks_nodes()
        || CapacityLevel::of((capacity.ratio_ppm as f64 * share) as u64) >= capacity.level
}

pub(crate) fn all_disks_with_nodes(
    status: &ClusterStatus,
) -> impl Iterator<Item = (&NodeStatus, &DiskStatus)> {
    status
        .nodes
        .iter()
        .flat_map(|node| node.disks.iter().map(move |disk| (node, disk)))
}

/// Whether the finding `code` applies to this disk or its node.
fn finding_applies_to_disk(code: &str, node: &NodeStatus, disk: &DiskStatus) -> bool {
    let is_up = node.state == NodeState::Up;
    match code {
        "NODES_DOWN" => !is_up && node.maintenance_until_ms.is_none(),
        "NODES_IN_MAINTENANCE" => node.maintenance_until_ms.is_some(),
        "NODE_UNREACHABLE" => is_up && node.failed_calls >= UNREACHABLE_CALLS,
        "DISKS_FAILED" => is_up && disk.failed,
        "DISKS_QUARANTINED" => disk.quarantined,
        "DISKS_READ_ONLY" => is_up && node.silent_ms.is_some() && !disk.writable && !disk.failed,
        "LAYOUT_WAITING" => node.waiting_zone.is_some() || disk.waiting_weight.is_some(),
        _ => {
            (CHUNK_FINDINGS.contains(&code) || code == "CHUNKS_LOST")
                && disk.dirty_groups + disk.tickets > 0
        }
    }
}

/// Returns the nodes, or the disks as `NODE/DISK`, that a finding of the store concerns.
pub(crate) fn affected_nodes_and_disks(code: &str, status: &ClusterStatus) -> Vec<String> {
    let concerned = all_disks_with_nodes(status)
        .filter(|(node, disk)| finding_applies_to_disk(code, node, disk));
    let mut names: Vec<String> = match code {
        "MEMBERS_SILENT" => {
            let silent = status
                .members
                .iter()
                .filter(|member| member.silent_ms > MEMBER_SILENT_MS);
            silent.map(|member| member.name.clone()).collect()
        }
        _ if CAPACITY_FINDINGS.contains(&code) => {
            Vec::from_iter(status.capacity.limiting_disk().map(String::from))
        }
        "NODES_DOWN" | "NODES_IN_MAINTENANCE" | "NODE_UNREACHABLE" | "LAYOUT_WAITING" => {
            concerned.map(|(node, _)| node.name.to_string()).collect()
        }
        _ => concerned
            .map(|(node, disk)| format!("{}/{}", node.name, disk.name))
            .collect(),
    };

    names.dedup();
    names
}
