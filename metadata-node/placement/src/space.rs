//! The input of a forecast.

use std::collections::BTreeMap;

use wmall_proto::NodeName;
use wmall_proto::capacity::CapacityReport;

use crate::capacity::{DiskSpace, PoolNeed};

/// The cluster's current capacity and usage, as input to a forecast.
#[derive(Debug, Clone, Copy)]
pub struct Space<'a> {
    /// Capacity and usage of every disk.
    pub disks: &'a [DiskSpace],
    /// Data stored in every pool.
    pub pools: &'a [PoolNeed],
    /// The current capacity report, computed from `disks` and `pools`.
    pub report: &'a CapacityReport,
}

/// Returns the median capacity of the nodes in service.
pub(crate) fn median_node_bytes(disks: &[DiskSpace]) -> Option<u64> {
    let mut nodes: BTreeMap<&NodeName, u64> = BTreeMap::new();
    for disk in disks.iter().filter(|d| d.counts) {
        let bytes = nodes.entry(&disk.node).or_default();
        *bytes = bytes.saturating_add(disk.max_bytes);
    }

    let mut sizes: Vec<u64> = nodes.into_values().collect();
    sizes.sort_unstable();
    sizes.get(sizes.len() / 2).copied()
}
