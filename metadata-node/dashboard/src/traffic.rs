//! The overview's charts of throughput and latency.

use wmall_insight::work::Activity;
use wmall_pages::{Plot, Shape};
use wmall_proto::status::ClusterStatus;

use crate::word;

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
            word("new data in the cluster, net of deletions"),
            "MiB/s",
            |old, new| {
                new.stored_bytes.saturating_sub(old.stored_bytes) as f64
                    / f64::from(1 << 20)
                    / seconds(old, new)
            },
        ),
        chart(
            word("reads and writes of metadata at this node"),
            word("per second"),
            |old, new| (new.requests - old.requests) as f64 / seconds(old, new),
        ),
        chart(
            word("metadata requests at this node, mean"),
            "ms",
            |old, new| {
                (new.request_micros - old.request_micros) as f64
                    / 1e3
                    / (new.requests - old.requests).max(1) as f64
            },
        ),
        chart(word("slowest disk"), "ms", |_, new| {
            new.slowest_disk_ms as f64
        }),
    ]
}

/// Renders the charts of the whole cluster: clients' traffic, and repair and scrubbing.
pub(crate) fn activity_charts(rounds: &[Activity], now_ms: u64) -> [String; 2] {
    let first = rounds
        .first()
        .map_or(now_ms, |first| first.at_ms)
        .min(now_ms.saturating_sub(MIN_SPAN_MS));
    let series = |name, rate: fn(&Activity) -> u64| {
        let points = rounds
            .iter()
            .map(|one| (one.at_ms, rate(one) as f64 / f64::from(1 << 20)));
        (name, points.collect())
    };

    let pairs = [
        vec![
            series(word("read"), |one| one.read),
            series(word("written"), |one| one.written),
        ],
        vec![
            series(word("repaired or moved"), |one| one.repaired),
            series(word("scrubbed"), |one| one.scrubbed),
        ],
    ];
    pairs.map(|series| {
        Plot {
            key: "activity",
            unit: "MiB/s".into(),
            shape: Shape::Line,
            span_ms: (first, now_ms),
            series,
        }
        .html()
    })
}
