//! Counters of the node's background work, and of its clients' traffic.

use prometheus::{IntCounter, IntGaugeVec};
use wmall_proto::Role;
use wmall_proto::insight::ActivityCounters;
use wmall_runtime::metrics::{Metrics, MetricsError, set};

/// Scrub metrics.
#[derive(Clone)]
pub(crate) struct ScrubMetrics {
    pub(crate) pieces: IntCounter,
    pub(crate) bytes: IntCounter,
    pub(crate) bad: IntCounter,
    pub(crate) passes: IntCounter,
    begun: IntGaugeVec,
}

impl ScrubMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Result<Self, MetricsError> {
        Ok(Self {
            pieces: metrics
                .counter("wmall_scrubbed_pieces_total", "Pieces that scrub has read and found intact.")?,
            bytes: metrics.counter("wmall_scrubbed_bytes_total", "Bytes that scrub has read and found intact.")?,
            bad: metrics.counter(
                "wmall_scrub_bad_pieces_total",
                "Pieces that scrub has found corrupt or unreadable.",
            )?,
            passes: metrics.counter("wmall_scrub_passes_total", "Completed scrub passes over a disk.")?,
            begun: metrics.named(
                "wmall_scrub_begun_timestamp_seconds",
                "Unix time at which the disk's current scrub pass started or, between passes, the last one \
                 finished.",
                &["disk"],
            )?,
        })
    }

    /// Records the start time of a disk's scrub pass. If the next pass is scheduled for the future, records
    /// the current time instead.
    pub(crate) fn record_pass_start(&self, disk: &str, begun_ms: u64, now_ms: u64) {
        set(
            &self.begun.with_label_values(&[disk]),
            begun_ms.min(now_ms) / 1000,
        );
    }
}

/// Backfill metrics: pieces that were copied to or reconstructed on this node.
#[derive(Clone)]
pub(crate) struct BackfillMetrics {
    pieces: IntCounter,
    bytes: IntCounter,
    pub(crate) replaced: IntCounter,
}

impl BackfillMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Result<Self, MetricsError> {
        Ok(Self {
            pieces: metrics.counter(
                "wmall_backfilled_pieces_total",
                "Pieces that backfill has fetched or reconstructed on this node.",
            )?,
            bytes: metrics.counter(
                "wmall_backfilled_bytes_total",
                "Bytes that backfill has fetched or reconstructed on this node.",
            )?,
            replaced: metrics.counter(
                "wmall_replaced_corrupt_pieces_total",
                "Corrupt or unreadable pieces that backfill has replaced on this node, whoever found them.",
            )?,
        })
    }

    /// Counts a backfilled piece of `bytes` that has become durable.
    pub(crate) fn record_backfilled_piece(&self, bytes: u64) {
        self.pieces.inc();
        self.bytes.inc_by(bytes);
    }
}

/// The byte counters that the leader adds up for the whole cluster.
pub(crate) struct ActivityMetrics {
    read: IntCounter,
    written: IntCounter,
    repaired: IntCounter,
    scrubbed: IntCounter,
}

fn is_client(role: Role) -> bool {
    !matches!(role, Role::Data | Role::Metadata)
}

impl ActivityMetrics {
    pub(crate) fn new(
        metrics: &Metrics,
        backfill: &BackfillMetrics,
        scrub: &ScrubMetrics,
    ) -> Result<Self, MetricsError> {
        let directions = ["read", "written"];
        let help = "Bytes of pieces that clients have read from or sent to this node.";
        let clients =
            metrics.counters("wmall_client_bytes_total", help, "direction", &directions)?;
        let [read, written] = directions.map(|direction| clients.with_label_values(&[direction]));

        Ok(Self {
            read,
            written,
            repaired: backfill.bytes.clone(),
            scrubbed: scrub.bytes.clone(),
        })
    }

    pub(crate) fn count_read(&self, by: Role, bytes: usize) {
        if is_client(by) {
            self.read.inc_by(bytes as u64);
        }
    }

    pub(crate) fn count_write(&self, by: Role, bytes: u64) {
        if is_client(by) {
            self.written.inc_by(bytes);
        }
    }

    pub(crate) fn counters(&self) -> ActivityCounters {
        ActivityCounters {
            read: self.read.get(),
            written: self.written.get(),
            repaired: self.repaired.get(),
            scrubbed: self.scrubbed.get(),
        }
    }
}
