//! Keeps the last report of each gateway.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::health::{GatewayReport, GatewayStatus, GatewayTraffic, Traffic};
use wmall_proto::{NodeName, Release};

/// A gateway that was rolled back reports no release, so its last one expires.
const RELEASE_LIFETIME: Duration = Duration::from_secs(30);

struct LastReport {
    at: Instant,
    report: GatewayReport,
    traffic: Option<Traffic>,
    release: Option<(Instant, Release)>,
}

#[derive(Default)]
pub(crate) struct GatewayReports(Mutex<HashMap<NodeName, LastReport>>);

impl GatewayReports {
    /// Records a report, and prunes the reports of gateways that are not in `known`, which must be
    /// sorted.
    pub(crate) fn record(&self, name: &NodeName, report: GatewayReport, known: &[NodeName]) {
        let mut reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        reports.retain(|name, _| known.binary_search(name).is_ok());

        let traffic = reports.get(name).and_then(|last| last.traffic);
        let release = reports.remove(name).and_then(|last| last.release);
        reports.insert(
            name.clone(),
            LastReport {
                at: Instant::now(),
                report,
                traffic,
                release,
            },
        );
    }

    pub(crate) fn record_traffic(&self, name: &NodeName, traffic: Traffic) {
        if let Some(last) = self
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get_mut(name)
        {
            last.traffic = Some(traffic);
        }
    }

    pub(crate) fn record_release(&self, name: &NodeName, release: Release) {
        let mut reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(last) = reports.get_mut(name) {
            last.release = Some((Instant::now(), release));
        }
    }

    pub(crate) fn releases(&self, known: Vec<NodeName>) -> Vec<(NodeName, Option<Release>)> {
        let reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let with_release = |name: NodeName| {
            let reported = reports.get(&name).and_then(|last| last.release.clone());
            let recent = reported.filter(|(at, _)| at.elapsed() < RELEASE_LIFETIME);
            (name, recent.map(|(_, release)| release))
        };
        known.into_iter().map(with_release).collect()
    }

    pub(crate) fn traffic(&self, gateway: GatewayStatus) -> GatewayTraffic {
        let reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_down = gateway.is_down();
        let last = reports
            .get(&gateway.name)
            .filter(|_| gateway.report.is_some() && !is_down);
        GatewayTraffic {
            last_minute: last.and_then(|last| last.traffic),
            name: gateway.name,
            is_down,
        }
    }

    /// Returns the status of each gateway in `known`. `led` is how long this node has been the
    /// leader; reports older than that are ignored.
    pub(crate) fn statuses(&self, known: Vec<NodeName>, led: Duration) -> Vec<GatewayStatus> {
        let reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let status = |name: NodeName| {
            let last = reports.get(&name).filter(|last| last.at.elapsed() <= led);
            let silent_ms = last.map_or(led, |last| last.at.elapsed()).as_millis() as u64;
            GatewayStatus {
                name,
                silent_ms,
                report: last.map(|last| last.report.clone()),
            }
        };
        known.into_iter().map(status).collect()
    }
}
