//! Supplies the data node's readiness and disk metrics to the operations HTTP endpoint.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use prometheus::{Gauge, IntGauge};
use wmall_runtime::metrics::{Metrics, MetricsError, ServerMetrics, set};
use wmall_runtime::{Ops, Readiness, clock};
use wmall_transport::Endpoint;

use crate::disk::DiskUsage;
use crate::disks::Disks;

/// Role name shown by `/version` and in the metrics.
pub(crate) const NODE_ROLE_NAME: &str = "data-node";

/// The data node's source of readiness and metrics for the operations endpoint.
pub(crate) struct DataNodeStatusSource {
    disks: Arc<Disks>,
    endpoint: Endpoint,
    ready: Arc<AtomicBool>,
    pieces: IntGauge,
    bytes: IntGauge,
    segments: IntGauge,
    disks_by_state: prometheus::IntGaugeVec,
    /// Deprecated metric, kept for compatibility with the first release.
    writable: IntGauge,
    delay: Gauge,
    transferred: prometheus::IntCounterVec,
    server: ServerMetrics,
}

impl DataNodeStatusSource {
    pub(crate) fn new(
        disks: Arc<Disks>,
        endpoint: Endpoint,
        ready: Arc<AtomicBool>,
        metrics: &Metrics,
    ) -> Result<Self, MetricsError> {
        let states = ["writable", "full", "failed"];
        Ok(Self {
            disks,
            endpoint,
            ready,
            pieces: metrics.gauge("wmall_pieces", "Pieces on this node's disks.")?,
            bytes: metrics
                .gauge("wmall_piece_bytes", "Total size of the pieces on this node's disks, in bytes.")?,
            segments: metrics.gauge(
                "wmall_segment_bytes",
                "Total size of this node's segment files in bytes, including dead records.",
            )?,
            disks_by_state: metrics.gauges(
                "wmall_disks",
                "Number of disks on this node, by state.",
                "state",
                &states,
            )?,
            writable: metrics
                .gauge("wmall_writable_disks", "Deprecated: use wmall_disks with state writable.")?,
            delay: metrics.ratio(
                "wmall_disk_delay_seconds",
                "I/O latency of the slowest disk: its second longest read or synced write in the last \
                 minute, or the write in progress if longer.",
            )?,
            transferred: metrics.counters(
                "wmall_transport_bytes_total",
                "Bytes of calls that this node has sent and received, by transport.",
                "transport",
                &wmall_transport::transferred_bytes().map(|(transport, _)| transport),
            )?,
            server: ServerMetrics::new(metrics)?,
        })
    }

    fn disk_usages(&self) -> Vec<DiskUsage> {
        self.disks.now().iter().map(|disk| disk.usage()).collect()
    }
}

impl Ops for DataNodeStatusSource {
    fn role(&self) -> &'static str {
        NODE_ROLE_NAME
    }

    fn readiness(&self) -> Readiness {
        if !self.ready.load(Ordering::Acquire) {
            return Readiness::NotReady(
                "no metadata node is accepting this node's heartbeats".into(),
            );
        }

        let usages = self.disk_usages();
        let count = |is: fn(&DiskUsage) -> bool| usages.iter().filter(|usage| is(usage)).count();
        match (count(|u| u.failed), count(|u| u.full)) {
            (0, 0) => Readiness::Ready,
            (failed, full) => Readiness::Degraded(format!(
                "of {} disks, {failed} failed and {full} are full",
                usages.len()
            )),
        }
    }

    fn refresh(&self) -> Option<&Metrics> {
        let usages = self.disk_usages();
        set(&self.pieces, usages.iter().map(|u| u.pieces).sum());
        set(&self.bytes, usages.iter().map(|u| u.bytes).sum());
        set(&self.segments, usages.iter().map(|u| u.segment_bytes).sum());

        let count =
            |is: fn(&DiskUsage) -> bool| usages.iter().filter(|usage| is(usage)).count() as u64;
        let failed = count(|u| u.failed);
        let full = count(|u| u.full && !u.failed);
        let writable = usages.len() as u64 - failed - full;
        set(&self.writable, writable);
        for (state, disks) in [("writable", writable), ("full", full), ("failed", failed)] {
            set(&self.disks_by_state.with_label_values(&[state]), disks);
        }

        self.delay.set(
            usages
                .iter()
                .map(|u| u.delay)
                .max()
                .unwrap_or_default()
                .as_secs_f64(),
        );

        for (transport, bytes) in wmall_transport::transferred_bytes() {
            let counter = self.transferred.with_label_values(&[transport]);
            counter.inc_by(bytes.saturating_sub(counter.get()));
        }

        let certificate = self.endpoint.peer().remaining(clock::now_ms());
        let (connections, limit) = self.endpoint.tcp_connections();
        self.server.show(
            Some(certificate),
            self.endpoint.buffer_bytes(),
            self.endpoint
                .queues()
                .into_iter()
                .chain([("tcp_connections", connections, limit)]),
        );
        None
    }
}
