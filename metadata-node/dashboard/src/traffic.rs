//! The overview's charts of throughput and latency.

use wmall_proto::status::ClusterStatus;

use wmall_pages::{Plot, Shape};

/// The shortest time that the charts cover, in milliseconds.
const MIN_SPAN_MS: u64 = 300_000;
/// The time that the charts of throughput and latency cover, in milliseconds.
pub const TRAFFIC_SPAN_MS: u64 = 3_600_000;

/// A reading of the counters from which throughput and latency are computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Traffic {
    pub(crate) at_ms: u64,
    /// Total size of the distinct chunks.
    pub(crate) stored_bytes: u64,
    pub(crate) slowest_disk_ms: u64,
    /// The requests of clients that this metadata node has served, and the time that they took together.
    pub(crate) requests: u64,
    pub(crate) request_micros: u64,
}

impl Traffic {
    /// Takes a reading from a status and from this node's counters.
    pub fn of(status: &ClusterStatus, (requests, request_micros): (u64, u64)) -> Self {
        let slowest = status
            .nodes
            .iter()
            .flat_map(|node| &node.disks)
            .map(|disk| disk.delay_ms)
            .max();
        let (at_ms, stored_bytes) = (status.now_ms, status.chunk_bytes);
        Self {
            at_ms,
            stored_bytes,
            slowest_disk_ms: slowest.unwrap_or(0),
            requests,
            request_micros,
        }
    }

    /// Returns the time of the reading, in milliseconds since the Unix epoch.
    pub fn at_ms(&self) -> u64 {
        self.at_ms
    }
}

/// Renders the charts of new data, requests, request latency and disk latency.
pub(crate) fn charts(readings: &[Traffic], now_ms: u64) -> [String; 4] {
    let first = readings
        .get(1)
        .map_or(now_ms, |first| first.at_ms)
        .min(now_ms.saturating_sub(MIN_SPAN_MS));
    let chart = |name, unit: &str, value: fn(&Traffic, &Traffic) -> f64| {
        let points = readings
            .iter()
            .zip(readings.iter().skip(1))
            .map(|(old, new)| (new.at_ms, value(old, new)));
        let series = vec![(name, points.collect())];
        Plot {
            key: name,
            unit: unit.into(),
            shape: Shape::Line,
            span_ms: (first, now_ms),
            series,
        }
        .html()
    };
    fn seconds(old: &Traffic, new: &Traffic) -> f64 {
        new.at_ms.saturating_sub(old.at_ms).max(1) as f64 / 1e3
    }
    [
        chart(
            "new data in the cluster, net of deletions",
            "MiB/s",
            |old, new| {
                new.stored_bytes.saturating_sub(old.stored_bytes) as f64
                    / f64::from(1 << 20)
                    / seconds(old, new)
            },
        ),
        chart(
            "reads and writes of metadata at this node",
            "per second",
            |old, new| (new.requests - old.requests) as f64 / seconds(old, new),
        ),
        chart("metadata requests at this node, mean", "ms", |old, new| {
            (new.request_micros - old.request_micros) as f64
                / 1e3
                / (new.requests - old.requests).max(1) as f64
        }),
        chart("slowest disk", "ms", |_, new| new.slowest_disk_ms as f64),
    ]
}
