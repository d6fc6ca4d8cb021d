//! The overview's charts of throughput and latency.

use askama::Template;
use wmall_insight::work::{Activity, LoadReading};
use wmall_pages::{Plot, Shape};
use wmall_proto::status::ClusterStatus;

use crate::{render, word};

/// The shortest time that the charts cover, in milliseconds.
const MIN_CHART_PERIOD_MS: u64 = 300_000;
/// The time that the charts of throughput and latency cover, in milliseconds.
pub const TRAFFIC_SPAN_MS: u64 = 3_600_000;

/// The period that the charts of the load cover. Internal and unstable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant is named after its period")]
pub enum ChartRange {
    Hour,
    Day,
    Week,
    Month,
}

impl ChartRange {
    const ALL: [Self; 4] = [Self::Hour, Self::Day, Self::Week, Self::Month];

    /// Parses the query parameter `range`. Any other value gives the default.
    pub fn from_parameter(value: Option<&str>) -> Self {
        let named = Self::ALL
            .into_iter()
            .find(|one| Some(one.as_str()) == value);
        named.unwrap_or(Self::Hour)
    }

    /// Returns the length of the period in milliseconds.
    pub fn span_ms(self) -> u64 {
        let hours = match self {
            Self::Hour => 1,
            Self::Day => 24,
            Self::Week => 7 * 24,
            Self::Month => 31 * 24,
        };
        hours * TRAFFIC_SPAN_MS
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Hour => "hour",
            Self::Day => "day",
            Self::Week => "week",
            Self::Month => "month",
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::Hour => word("Last hour"),
            Self::Day => word("Last day"),
            Self::Week => word("Last week"),
            Self::Month => word("Last month"),
        }
    }
}

#[derive(Template)]
#[template(path = "ranges.html")]
struct RangePicker {
    chosen: ChartRange,
}

pub(crate) fn render_range_picker(chosen: ChartRange) -> String {
    render(&RangePicker { chosen })
}

/// A reading of the counters from which throughput and latency are computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Traffic {
    pub(crate) reading: LoadReading,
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

        let reading = LoadReading {
            at_ms: status.now_ms,
            stored_bytes: status.chunk_bytes,
            slowest_disk_ms: slowest.unwrap_or(0),
            requests,
            request_micros,
        };
        Self { reading }
    }

    /// Returns the time of the reading, in milliseconds since the Unix epoch.
    pub fn at_ms(&self) -> u64 {
        self.reading.at_ms
    }
}

/// Computes the throughput and latency between each pair of consecutive counter readings.
pub(crate) fn activity_between_readings(readings: &[Traffic]) -> Vec<Activity> {
    readings
        .windows(2)
        .map(|pair| Activity::default().with_load_between(&pair[0].reading, &pair[1].reading))
        .collect()
}

fn chart_time_range_ms(rounds: &[Activity], now_ms: u64) -> (u64, u64) {
    let first = rounds.first().map_or(now_ms, |first| first.at_ms);
    (
        first.min(now_ms.saturating_sub(MIN_CHART_PERIOD_MS)),
        now_ms,
    )
}

/// Renders the charts of new data, requests, request latency and disk latency.
pub(crate) fn throughput_and_latency_charts(rounds: &[Activity], now_ms: u64) -> [String; 4] {
    let chart = |name, unit: &str, value: fn(&Activity) -> f64| {
        let points = rounds.iter().map(|one| (one.at_ms, value(one)));
        Plot {
            key: name,
            unit: unit.into(),
            shape: Shape::Line,
            span_ms: chart_time_range_ms(rounds, now_ms),
            series: vec![(name, points.collect())],
        }
        .html()
    };

    [
        chart(
            word("new data in the cluster, net of deletions"),
            "MiB/s",
            |one| one.added as f64 / f64::from(1 << 20),
        ),
        chart(
            word("reads and writes of metadata at the leader"),
            word("per second"),
            |one| one.requests_per_second,
        ),
        chart(word("metadata requests at the leader, mean"), "ms", |one| {
            one.request_ms
        }),
        chart(word("slowest disk"), "ms", |one| one.slowest_disk_ms as f64),
    ]
}

/// Renders the charts of the whole cluster: clients' traffic, and repair and scrubbing.
pub(crate) fn activity_charts(rounds: &[Activity], now_ms: u64) -> [String; 2] {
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
            span_ms: chart_time_range_ms(rounds, now_ms),
            series,
        }
        .html()
    })
}
