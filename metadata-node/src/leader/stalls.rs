//! The data nodes' reports of transfers that do not advance.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::damage::{MAX_STALLED_CALLERS, StallReport};
use wmall_proto::{DiskId, NodeName, Topology};

/// A node repeats its report every five seconds while anything is stalled.
const REPORT_LIFETIME: Duration = Duration::from_secs(15);
/// A single fetch may take this long on a busy node, however short `down_after` is.
const MIN_BACKFILL_STALL: Duration = Duration::from_secs(60);

/// The latest report of each data node.
pub(crate) struct StallReports {
    threshold: Duration,
    reports: Mutex<BTreeMap<NodeName, (Instant, StallReport)>>,
}

impl StallReports {
    pub(crate) fn new(down_after: Duration) -> Self {
        Self {
            threshold: down_after.max(MIN_BACKFILL_STALL),
            reports: Mutex::default(),
        }
    }

    /// Records a report, without the disks of other nodes.
    pub(crate) fn record(&self, topology: &Topology, node: &NodeName, mut report: StallReport) {
        let is_own = |disk: &DiskId| {
            topology
                .disks
                .get(disk)
                .is_some_and(|disk| disk.node == *node)
        };
        report.backfills.retain(|(disk, _)| is_own(disk));
        report.tcp_callers.truncate(MAX_STALLED_CALLERS);

        let mut reports = self.reports.lock().unwrap_or_else(PoisonError::into_inner);
        reports.insert(node.clone(), (Instant::now(), report));
    }

    fn current(&self) -> Vec<(NodeName, StallReport)> {
        let mut reports = self.reports.lock().unwrap_or_else(PoisonError::into_inner);
        reports.retain(|_, (at, _)| at.elapsed() < REPORT_LIFETIME);
        reports
            .iter()
            .map(|(node, (_, report))| (node.clone(), report.clone()))
            .collect()
    }

    /// Returns the disks that have tried in vain for too long to fetch their missing pieces.
    pub(crate) fn stalled_disks(&self) -> BTreeSet<DiskId> {
        let backfills = self
            .current()
            .into_iter()
            .flat_map(|(_, report)| report.backfills);
        let stalled = backfills.filter(|(_, ms)| Duration::from_millis(*ms) >= self.threshold);
        stalled.map(|(disk, _)| disk).collect()
    }

    /// Returns each data node to which TCP connections stall, with their callers.
    pub(crate) fn stalled_tcp_paths(&self) -> Vec<(NodeName, Vec<NodeName>)> {
        let paths = self
            .current()
            .into_iter()
            .map(|(node, report)| (node, report.tcp_callers));
        paths.filter(|(_, callers)| !callers.is_empty()).collect()
    }
}
