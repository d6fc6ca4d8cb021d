//! The Prometheus registry of a process, with helpers that create metrics. Names start with `wmall_` and use
//! base units. Labels with a fixed set of values are exported from startup, at zero.

use std::time::{Duration, Instant};

use prometheus::core::Collector;
use prometheus::process_collector::ProcessCollector;
use prometheus::proto::MetricFamily;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry,
};
use wmall_proto::Release;

use crate::program::Program;
use crate::timed_disk::{self, LATENCY_BUCKETS};

/// A metric could not be registered, because its name is malformed or already in use.
#[derive(Debug, thiserror::Error)]
#[error("cannot register metric {name}: {source}")]
pub struct MetricsError {
    name: String,
    source: prometheus::Error,
}

/// A Prometheus registry with helpers that create and register metrics.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    registry: Registry,
}

impl Metrics {
    /// Creates a registry with the standard process metrics: build information, feature levels, disk I/O, CPU
    /// time, memory and open files.
    pub fn of_process(role: &str) -> Result<Self, MetricsError> {
        let metrics = Self::default();
        let name = "wmall_build_info";
        let build = IntGaugeVec::new(
            Opts::new(
                name,
                "Always 1. The labels give the role, version, commit and build of the process.",
            ),
            &["role", "version", "commit", "build"],
        );
        let build = metrics.register(name, build)?;
        let program = Program::current();
        let version = env!("CARGO_PKG_VERSION");
        build
            .with_label_values(&[role, version, program.commit, program.build])
            .set(1);

        let Release {
            oldest_level,
            newest_level,
            ..
        } = Release::own();
        let help = "Oldest and newest feature level that this build supports.";
        let levels = metrics.gauges(
            "wmall_known_feature_level",
            help,
            "end",
            &["oldest", "newest"],
        )?;
        set(&levels.with_label_values(&["oldest"]), oldest_level.into());
        set(&levels.with_label_values(&["newest"]), newest_level.into());

        metrics.register(timed_disk::LATENCY_METRIC, timed_disk::latency_histograms())?;
        metrics.register(timed_disk::ERRORS_METRIC, timed_disk::error_counters())?;

        let process = ProcessCollector::for_self();
        let added = metrics.registry.register(Box::new(process));
        added.map_err(|source| MetricsError {
            name: "process_…".into(),
            source,
        })?;
        Ok(metrics)
    }

    /// Returns the current values of all registered metrics.
    pub fn gather(&self) -> Vec<MetricFamily> {
        self.registry.gather()
    }

    fn register<C: Collector + Clone + 'static>(
        &self,
        name: &str,
        made: prometheus::Result<C>,
    ) -> Result<C, MetricsError> {
        let added = made.and_then(|made| {
            self.registry
                .register(Box::new(made.clone()))
                .map(|()| made)
        });
        added.map_err(|source| MetricsError {
            name: name.into(),
            source,
        })
    }

    /// Registers a counter without labels.
    pub fn counter(&self, name: &str, help: &str) -> Result<IntCounter, MetricsError> {
        self.register(name, IntCounter::new(name, help))
    }

    /// Registers an integer gauge without labels.
    pub fn gauge(&self, name: &str, help: &str) -> Result<IntGauge, MetricsError> {
        self.register(name, IntGauge::new(name, help))
    }

    /// Registers integer gauges with one label, and initializes each of `values` to zero.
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

    /// Registers integer gauges with two labels, and initializes each pair in `values` to zero.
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

    /// Registers counters with one label, and initializes each of `values` to zero.
    pub fn counters(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &[&str],
    ) -> Result<IntCounterVec, MetricsError> {
        let counters = self.register(name, IntCounterVec::new(Opts::new(name, help), &[label]))?;
        for value in values {
            counters.with_label_values(&[value]);
        }
        Ok(counters)
    }

    /// Registers latency histograms, in seconds, with one label and one series for each of `values`.
    pub fn times(
        &self,
        name: &str,
        help: &str,
        label: &str,
        values: &[&str],
    ) -> Result<HistogramVec, MetricsError> {
        let options = HistogramOpts::new(name, help).buckets(LATENCY_BUCKETS.to_vec());
        let times = self.register(name, HistogramVec::new(options, &[label]))?;
        for value in values {
            times.with_label_values(&[value]);
        }
        Ok(times)
    }

    /// Registers integer gauges whose label values are not known in advance, because they name
    /// parts of the cluster. Reset the gauges before each update, so that a part that was removed
    /// is no longer exported.
    pub fn named(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
    ) -> Result<IntGaugeVec, MetricsError> {
        self.register(name, IntGaugeVec::new(Opts::new(name, help), labels))
    }

    /// Like [`Self::named`], for floating-point gauges such as ratios or seconds.
    pub fn named_ratios(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
    ) -> Result<GaugeVec, MetricsError> {
        self.register(name, GaugeVec::new(Opts::new(name, help), labels))
    }

    /// Registers a floating-point gauge, for a ratio or a number of seconds.
    pub fn ratio(&self, name: &str, help: &str) -> Result<Gauge, MetricsError> {
        self.register(name, Gauge::new(name, help))
    }

    /// Registers constant ratios. Each entry of `values` is a label value and a ratio in parts per million.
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

    /// Registers metrics for served calls: the count by kind and outcome, and the latency by kind.
    pub fn calls(&self, kinds: &[&str]) -> Result<CallMetrics, MetricsError> {
        let name = "wmall_calls_total";
        let total = IntCounterVec::new(
            Opts::new(name, "Number of calls served, by kind and outcome."),
            &["call", "outcome"],
        );
        let total = self.register(name, total)?;

        let seconds = self.times(
            "wmall_call_seconds",
            "Time from request to response.",
            "call",
            kinds,
        )?;

        for kind in kinds {
            total.with_label_values(&[kind, "ok"]);
            total.with_label_values(&[kind, "error"]);
        }
        Ok(CallMetrics { total, seconds })
    }
}

/// Sets a gauge to `value`, saturating at `i64::MAX`.
pub fn set(gauge: &IntGauge, value: u64) {
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
}

/// Gauges for a server's certificate expiry, socket buffers and queues.
#[derive(Debug, Clone)]
pub struct ServerMetrics {
    certificate: Gauge,
    buffers: IntGauge,
    queue_usage: IntGaugeVec,
    queue_capacity: IntGaugeVec,
}

impl ServerMetrics {
    /// Registers the gauges, all at zero.
    pub fn new(metrics: &Metrics) -> Result<Self, MetricsError> {
        let buffers = "Size in bytes of the smaller of the UDP socket's send and receive buffers, as granted by the \
             kernel.";
        Ok(Self {
            certificate: metrics.ratio(
                "wmall_certificate_seconds",
                "Seconds until the process's certificate expires.",
            )?,
            buffers: metrics.gauge("wmall_udp_buffer_bytes", buffers)?,
            queue_usage: metrics.named(
                "wmall_queue",
                "Current usage of each queue or budget that peers share.",
                &["queue"],
            )?,
            queue_capacity: metrics.named(
                "wmall_queue_bound",
                "Capacity of each queue or budget that peers share.",
                &["queue"],
            )?,
        })
    }

    /// Updates the gauges. `certificate` is the time until expiry, exported as infinity if `None`. Each queue
    /// is given as its name, usage and capacity.
    pub fn show(
        &self,
        certificate: Option<Duration>,
        buffer_bytes: u64,
        queues: impl IntoIterator<Item = (&'static str, u64, u64)>,
    ) {
        self.certificate
            .set(certificate.map_or(f64::INFINITY, |left| left.as_secs_f64()));
        set(&self.buffers, buffer_bytes);
        for (name, taken, bound) in queues {
            set(&self.queue_usage.with_label_values(&[name]), taken);
            set(&self.queue_capacity.with_label_values(&[name]), bound);
        }
    }
}

/// Counts served calls and measures their latency.
#[derive(Debug, Clone)]
pub struct CallMetrics {
    total: IntCounterVec,
    seconds: HistogramVec,
}

impl CallMetrics {
    /// Records a completed call that began at `started`.
    pub fn record(&self, kind: &str, ok: bool, started: Instant) {
        self.total
            .with_label_values(&[kind, if ok { "ok" } else { "error" }])
            .inc();
        let histogram: Histogram = self.seconds.with_label_values(&[kind]);
        histogram.observe(started.elapsed().as_secs_f64());
    }
}
