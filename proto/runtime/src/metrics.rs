//! A registry for one process and the ways to fill it. Names are `wmall_…`, in base units; every label
//! takes values of a small fixed set and is there from the start, at zero.

use std::time::{Duration, Instant};

use prometheus::core::Collector;
use prometheus::process_collector::ProcessCollector;
use prometheus::proto::MetricFamily;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry,
};
use wmall_proto::Release;

use crate::timed_disk::{self, SECONDS};

/// A metric that can't be registered: its name is malformed, or taken.
#[derive(Debug, thiserror::Error)]
#[error("cannot register metric {name}: {source}")]
pub struct MetricsError {
    name: String,
    source: prometheus::Error,
}

/// A registry whose collectors are made by name.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    registry: Registry,
}

impl Metrics {
    /// The registry of a process, with its build, its processor time, memory and files.
    pub fn of_process(role: &str) -> Result<Self, MetricsError> {
        let metrics = Self::default();
        let name = "wmall_build_info";
        let build = IntGaugeVec::new(
            Opts::new(name, "Always 1. The labels give the role and version of the process."),
            &["role", "version"],
        );
        let build = metrics.add(name, build)?;
        build.with_label_values(&[role, env!("CARGO_PKG_VERSION")]).set(1);
        let Release { oldest_level, newest_level, .. } = Release::own();
        let help = "Oldest and newest feature level that this build supports.";
        let levels = metrics.gauges("wmall_known_feature_level", help, "end", &["oldest", "newest"])?;
        set(&levels.with_label_values(&["oldest"]), oldest_level.into());
        set(&levels.with_label_values(&["newest"]), newest_level.into());
        metrics.add(timed_disk::NAME, timed_disk::times())?;
        metrics.add(timed_disk::ERRORS, timed_disk::errors())?;
        let process = ProcessCollector::for_self();
        let added = metrics.registry.register(Box::new(process));
        added.map_err(|source| MetricsError { name: "process_…".into(), source })?;
        Ok(metrics)
    }

    /// All values, for the exposition.
    pub fn gather(&self) -> Vec<MetricFamily> {
        self.registry.gather()
    }

    fn add<C: Collector + Clone + 'static>(
        &self,
        name: &str,
        made: prometheus::Result<C>,
    ) -> Result<C, MetricsError> {
        let added = made.and_then(|made| self.registry.register(Box::new(made.clone())).map(|()| made));
        added.map_err(|source| MetricsError { name: name.into(), source })
    }

    /// A counter.
    pub fn counter(&self, name: &str, help: &str) -> Result<IntCounter, MetricsError> {
        self.add(name, IntCounter::new(name, help))
    }

    /// A gauge.
    pub fn gauge(&self, name: &str, help: &str) -> Result<IntGauge, MetricsError> {
        self.add(name, IntGauge::new(name, help))
    }

    /// Gauges with one label that takes these values.
    pub fn gauges(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &[&str],
    ) -> Result<IntGaugeVec, MetricsError> {
        let gauges = self.named(name, help, &[label])?;
        for value in values {
            gauges.with_label_values(&[value]).set(0);
        }
        Ok(gauges)
    }

    /// Gauges with two labels that take these pairs of values.
    pub fn pairs(
        &self,
        name: &str,
        help: &str,
        labels: [&str; 2],
        values: &[[&str; 2]],
    ) -> Result<IntGaugeVec, MetricsError> {
        let gauges = self.named(name, help, &labels)?;
        for pair in values {
            gauges.with_label_values(pair).set(0);
        }
        Ok(gauges)
    }

    /// Counters with one label that takes these values.
    pub fn counters(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &[&str],
    ) -> Result<IntCounterVec, MetricsError> {
        let counters = self.add(name, IntCounterVec::new(Opts::new(name, help), &[label]))?;
        for value in values {
            counters.with_label_values(&[value]);
        }
        Ok(counters)
    }

    /// Histograms of seconds with one label that takes these values.
    pub fn times(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &[&str],
    ) -> Result<HistogramVec, MetricsError> {
        let options = HistogramOpts::new(name, help).buckets(SECONDS.to_vec());
        let times = self.add(name, HistogramVec::new(options, &[label]))?;
        for value in values {
            times.with_label_values(&[value]);
        }
        Ok(times)
    }

    /// Gauges whose labels name parts of the cluster, which come and go: who sets them resets them first.
    pub fn named(&self, name: &str, help: &str, labels: &[&str]) -> Result<IntGaugeVec, MetricsError> {
        self.add(name, IntGaugeVec::new(Opts::new(name, help), labels))
    }

    /// Gauges of ratios or seconds, with labels of that kind.
    pub fn named_ratios(&self, name: &str, help: &str, labels: &[&str]) -> Result<GaugeVec, MetricsError> {
        self.add(name, GaugeVec::new(Opts::new(name, help), labels))
    }

    /// A gauge of a ratio, or of seconds.
    pub fn ratio(&self, name: &str, help: &str) -> Result<Gauge, MetricsError> {
        self.add(name, Gauge::new(name, help))
    }

    /// Ratios that stay as they are, in millionths, by label.
    pub fn ratios(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &[(&str, u64)],
    ) -> Result<(), MetricsError> {
        let gauges = self.named_ratios(name, help, &[label])?;
        for (value, ppm) in values {
            gauges.with_label_values(&[value]).set(*ppm as f64 / 1e6);
        }
        Ok(())
    }

    /// Calls served, by kind: how many, how many failed, and how long they took.
    pub fn calls(&self, kinds: &[&str]) -> Result<CallMetrics, MetricsError> {
        let name = "wmall_calls_total";
        let total = IntCounterVec::new(
            Opts::new(name, "Number of calls served, by kind and outcome."),
            &["call", "outcome"],
        );
        let total = self.add(name, total)?;
        let seconds = self.times("wmall_call_seconds", "Time from request to response.", "call", kinds)?;
        for kind in kinds {
            total.with_label_values(&[kind, "ok"]);
            total.with_label_values(&[kind, "error"]);
        }
        Ok(CallMetrics { total, seconds })
    }
}

/// Sets a gauge to a count. One beyond `i64` counts as the largest.
pub fn set(gauge: &IntGauge, value: u64) {
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
}

/// A server's certificate, socket buffers and queues.
#[derive(Debug, Clone)]
pub struct ServerMetrics {
    certificate: Gauge,
    buffers: IntGauge,
    taken: IntGaugeVec,
    bounds: IntGaugeVec,
}

impl ServerMetrics {
    /// All at zero.
    pub fn new(metrics: &Metrics) -> Result<Self, MetricsError> {
        let buffers = "Size in bytes of the smaller of the UDP socket's send and receive buffers, as granted by the \
             kernel.";
        Ok(Self {
            certificate: metrics
                .ratio("wmall_certificate_seconds", "Seconds until the process's certificate expires.")?,
            buffers: metrics.gauge("wmall_udp_buffer_bytes", buffers)?,
            taken: metrics.named(
                "wmall_queue",
                "Current usage of each queue or budget that peers share.",
                &["queue"],
            )?,
            bounds: metrics.named(
                "wmall_queue_bound",
                "Capacity of each queue or budget that peers share.",
                &["queue"],
            )?,
        })
    }

    /// Shows how long the certificate lasts, for ever where there is none; what the socket has; and each
    /// queue: its name, how much of it is taken, and how much there is.
    pub fn show(
        &self,
        certificate: Option<Duration>,
        buffer_bytes: u64,
        queues: impl IntoIterator<Item = (&'static str, u64, u64)>,
    ) {
        self.certificate.set(certificate.map_or(f64::INFINITY, |left| left.as_secs_f64()));
        set(&self.buffers, buffer_bytes);
        for (name, taken, bound) in queues {
            set(&self.taken.with_label_values(&[name]), taken);
            set(&self.bounds.with_label_values(&[name]), bound);
        }
    }
}

/// Counts and times calls.
#[derive(Debug, Clone)]
pub struct CallMetrics {
    total: IntCounterVec,
    seconds: HistogramVec,
}

impl CallMetrics {
    /// A call that started then has ended.
    pub fn record(&self, kind: &str, ok: bool, started: Instant) {
        self.total.with_label_values(&[kind, if ok { "ok" } else { "error" }]).inc();
        let histogram: Histogram = self.seconds.with_label_values(&[kind]);
        histogram.observe(started.elapsed().as_secs_f64());
    }
}
