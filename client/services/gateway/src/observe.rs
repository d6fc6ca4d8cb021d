//! Metrics and the access log.

use std::io::Write;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use prometheus::{HistogramVec, IntCounter, IntCounterVec};
use serde::Serialize;
use wmall_proto::health::Traffic;
use wmall_runtime::metrics::{Metrics, MetricsError};

/// Maximum number of log lines that wait for stdout. Further lines are dropped and counted.
const MAX_QUEUED_LOG_LINES: usize = 4096;
const METHODS: [&str; 6] = ["GET", "HEAD", "PUT", "POST", "DELETE", "other"];
const STATUS_CLASSES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];

/// One line of the access log. The query is left out, because it may hold a signature.
#[derive(Serialize)]
pub(crate) struct AccessLogEntry {
    pub(crate) at_ms: u64,
    pub(crate) id: String,
    pub(crate) from: std::net::IpAddr,
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) key: Option<wmall_proto::access_key::KeyId>,
    pub(crate) operation: Option<String>,
    pub(crate) status: u16,
    /// The S3 error code, such as `NoSuchKey`.
    pub(crate) error: Option<String>,
    pub(crate) bytes: u64,
    pub(crate) took_ms: u64,
    /// Whether an error cut the response body short.
    pub(crate) aborted: bool,
    /// Whether the client left before the end of the response.
    pub(crate) cancelled: bool,
    /// Whether the request exceeded a limit of its caller.
    pub(crate) throttled: bool,
}

pub(crate) struct MetricsAndAccessLog {
    responses: IntCounterVec,
    seconds: HistogramVec,
    pub(crate) sent: IntCounter,
    pub(crate) received: AtomicU64,
    aborted: IntCounter,
    failed: AtomicU64,
    throttled: AtomicU64,
    dropped_log_lines: IntCounter,
    log: Option<SyncSender<AccessLogEntry>>,
}

impl MetricsAndAccessLog {
    pub(crate) fn new(metrics: &Metrics, access_log: bool) -> Result<Self, MetricsError> {
        let log = access_log.then(|| {
            let (log, lines) = sync_channel::<AccessLogEntry>(MAX_QUEUED_LOG_LINES);
            std::thread::spawn(move || {
                for line in lines
                    .iter()
                    .filter_map(|line| serde_json::to_string(&line).ok())
                {
                    let _ = writeln!(std::io::stdout(), "{line}");
                }
            });
            log
        });

        Ok(Self {
            responses: metrics.counters(
                "wmall_gateway_responses_total",
                "Responses, by status class.",
                "status",
                &STATUS_CLASSES,
            )?,
            seconds: metrics.times(
                "wmall_gateway_request_seconds",
                "Time from a request to the end of its response.",
                "method",
                &METHODS,
            )?,
            sent: metrics.counter(
                "wmall_gateway_sent_bytes_total",
                "Bytes of response bodies.",
            )?,
            aborted: metrics.counter(
                "wmall_gateway_aborted_total",
                "Responses that were cut off because data could not be read.",
            )?,
            dropped_log_lines: metrics.counter(
                "wmall_gateway_dropped_log_lines_total",
                "Access log lines that stdout did not take in time.",
            )?,
            failed: AtomicU64::new(0),
            throttled: AtomicU64::new(0),
            received: AtomicU64::new(0),
            log,
        })
    }

    /// Returns the traffic since the totals in `earlier` were taken.
    pub(crate) fn traffic_since(&self, earlier: Traffic) -> Traffic {
        Traffic {
            requests: STATUS_CLASSES
                .iter()
                .map(|class| self.responses.with_label_values(&[class]).get())
                .sum::<u64>()
                - earlier.requests,
            failed: self.failed.load(Relaxed) - earlier.failed,
            throttled: self.throttled.load(Relaxed) - earlier.throttled,
            received_bytes: self.received.load(Relaxed) - earlier.received_bytes,
            sent_bytes: self.sent.get() - earlier.sent_bytes,
        }
    }

    pub(crate) fn record(&self, access: AccessLogEntry, took: Duration) {
        let method = METHODS
            .into_iter()
            .find(|method| *method == access.method)
            .unwrap_or("other");
        self.responses
            .with_label_values(&[STATUS_CLASSES[usize::from(access.status / 100).clamp(2, 5) - 2]])
            .inc();
        self.seconds
            .with_label_values(&[method])
            .observe(took.as_secs_f64());

        self.aborted.inc_by(access.aborted.into());
        self.throttled.fetch_add(access.throttled.into(), Relaxed);
        if access.aborted || matches!(access.status, 500 | 503 | 507) && !access.throttled {
            self.failed.fetch_add(1, Relaxed);
        }

        if self
            .log
            .as_ref()
            .is_some_and(|log| log.try_send(access).is_err())
        {
            self.dropped_log_lines.inc();
        }
    }
}
