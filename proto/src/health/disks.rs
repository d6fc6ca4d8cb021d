//! Health checks on disks, based on the heartbeats of their nodes.

use super::{SLOW_DISK_FLOOR_MS, SLOW_DISK_MS, SLOW_DISK_TIMES};
use crate::status::{ClusterStatus, DiskStatus, NodeState, NodeStatus};

pub(super) fn is_responding(node: &NodeStatus) -> bool {
    node.state == NodeState::Up && node.silent_ms.is_some()
}

/// Builds the message `what: NODE/DISK, ...`. A disk is listed if `detail` returns `Some` for it,
/// and that text follows its name. Returns `None` if no disk is listed.
pub(super) fn describe_disks(
    status: &ClusterStatus,
    what: &str,
    detail: impl Fn(&NodeStatus, &DiskStatus) -> Option<String>,
) -> Option<String> {
    let all = status
        .nodes
        .iter()
        .flat_map(|n| n.disks.iter().map(move |d| (n, d)));
    let named: Vec<String> = all
        .filter_map(|(n, d)| Some(format!("{}/{}{}", n.name, d.name, detail(n, d)?)))
        .collect();
    (!named.is_empty()).then(|| format!("{what}: {}", named.join(", ")))
}

/// Lists the disks that are slow in absolute terms, or compared with at least two other disks. Disks that
/// have not been busy for ten minutes are left out of the comparison.
pub(super) fn describe_slow_disks(status: &ClusterStatus) -> Option<String> {
    let responding = status
        .nodes
        .iter()
        .filter(|node| is_responding(node))
        .flat_map(|node| &node.disks);
    let mut delays: Vec<u64> = responding
        .map(|disk| disk.delay_ms)
        .filter(|delay| *delay > 0)
        .collect();
    delays.sort_unstable();

    let median = delays
        .get(delays.len().saturating_sub(1) / 2)
        .copied()
        .unwrap_or_default();
    let relative_limit_ms = median
        .saturating_mul(SLOW_DISK_TIMES)
        .max(SLOW_DISK_FLOOR_MS);

    describe_disks(status, "slow disks", |node, disk| {
        let ms = disk.delay_ms;
        match ms {
            _ if !is_responding(node) => None,
            SLOW_DISK_MS.. => Some(format!(" ({ms} ms)")),
            _ if delays.len() > 2 && ms > relative_limit_ms => {
                Some(format!(" ({ms} ms, median {median} ms)"))
            }
            _ => None,
        }
    })
}
