//! Counters of the node's background work.

use prometheus::{IntCounter, IntGaugeVec};
use wmall_runtime::metrics::{Metrics, MetricsError, set};

/// Scrub metrics.
#[derive(Clone)]
pub(crate) struct ScrubMetrics {
    pub(crate) pieces: IntCounter,
    pub(crate) bad: IntCounter,
    pub(crate) passes: IntCounter,
    begun: IntGaugeVec,
}

impl ScrubMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Result<Self, MetricsError> {
        Ok(Self {
            pieces: metrics
                .counter("wmall_scrubbed_pieces_total", "Pieces that scrub has read and found intact.")?,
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
    pub(crate) fn pass(&self, disk: &str, begun_ms: u64, now_ms: u64) {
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
        })
    }

    /// Counts a backfilled piece of `bytes` that has become durable.
    pub(crate) fn record(&self, bytes: u64) {
        self.pieces.inc();
        self.bytes.inc_by(bytes);
    }
}
