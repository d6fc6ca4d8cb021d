//! Keeps the last report of each gateway.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::NodeName;
use wmall_proto::health::{GatewayReport, GatewayStatus};

#[derive(Default)]
pub(crate) struct GatewayReports(Mutex<HashMap<NodeName, (Instant, GatewayReport)>>);

impl GatewayReports {
    /// Records a report, and prunes those of gateways that are no longer `known`.
    pub(crate) fn record(&self, name: &NodeName, report: GatewayReport, known: &[NodeName]) {
        let mut reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        reports.retain(|name, _| known.binary_search(name).is_ok());
        reports.insert(name.clone(), (Instant::now(), report));
    }

    /// Returns the status of the `known` gateways, as seen by a member that has been the leader for `led`.
    pub(crate) fn statuses(&self, known: Vec<NodeName>, led: Duration) -> Vec<GatewayStatus> {
        let reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let status = |name: NodeName| {
            let last = reports.get(&name).filter(|(at, _)| at.elapsed() <= led);
            let silent_ms = last.map_or(led, |(at, _)| at.elapsed()).as_millis() as u64;
            GatewayStatus { name, silent_ms, report: last.map(|(_, report)| report.clone()) }
        };
        known.into_iter().map(status).collect()
    }
}
