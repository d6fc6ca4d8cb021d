//! Provides a validator's readiness and chain metrics to the operations endpoint.

use prometheus::{Gauge, IntGauge};
use wmall_chain_api::StatusView;
use wmall_client_store::ClientConfig;
use wmall_runtime::metrics::{Metrics, MetricsError, ServerMetrics, set};
use wmall_runtime::{Ops, Readiness};

use crate::rpc::Api;

/// Role name that `/version` and the metrics report.
pub(crate) const NODE_ROLE_NAME: &str = "validator";

/// Computes a gauge's value from the validator's status.
type GaugeValueFn = fn(&StatusView) -> u64;

/// Gauges derived from the validator's status: name, help text and value.
const STATUS_GAUGES: [(&str, &str, GaugeValueFn); 23] = [
    (
        "wmall_chain_height",
        "Height of the last executed block.",
        |s| s.height,
    ),
    (
        "wmall_chain_final_height",
        "Height of the last block covered by a stable checkpoint.",
        |s| s.final_height,
    ),
    (
        "wmall_chain_persisted_height",
        "Height up to which the chain is archived.",
        |s| s.persisted_height,
    ),
    (
        "wmall_chain_first_block",
        "Height of the oldest block in the validator's block log.",
        |s| s.first_block,
    ),
    ("wmall_chain_view", "Current consensus view number.", |s| {
        s.view
    }),
    ("wmall_chain_epoch", "Current epoch number.", |s| s.epoch),
    (
        "wmall_chain_validators",
        "Number of validators in the current epoch.",
        |s| s.validators,
    ),
    (
        "wmall_chain_validators_connected",
        "Number of connected validators, including this one.",
        |s| s.connected,
    ),
    (
        "wmall_chain_quorum",
        "Number of votes needed to commit a block.",
        StatusView::quorum,
    ),
    (
        "wmall_chain_abstains",
        "1 if the validator is in the validator set but must not vote.",
        |s| u64::from(s.abstains()),
    ),
    (
        "wmall_chain_active",
        "1 if the validator takes part in consensus.",
        |s| u64::from(s.state == "active"),
    ),
    (
        "wmall_chain_waiting_for_archive",
        "1 if the chain is paused until the archive catches up.",
        |s| u64::from(s.state == "waiting"),
    ),
    (
        "wmall_chain_diverged",
        "1 if the validator's state differs from the one that a quorum certified.",
        |s| u64::from(s.state == "diverged"),
    ),
    (
        "wmall_chain_pool_transactions",
        "Number of transactions waiting in the mempool.",
        |s| s.pool,
    ),
    (
        "wmall_chain_disk_free_bytes",
        "Free bytes on the volume of the data directory.",
        |s| s.disk.map_or(0, |disk| disk.free_bytes),
    ),
    (
        "wmall_chain_time_ahead_seconds",
        "How far the last block's time is ahead of the wall clock.",
        |s| s.chain_time_ahead_ms / 1000,
    ),
    (
        "wmall_chain_rejoining",
        "1 if the validator has lost its vote log and has not rejoined yet.",
        |s| s.rejoin.is_some().into(),
    ),
    (
        "wmall_chain_rejoin_wait_seconds",
        "Time until the validator may ask to rejoin.",
        |s| s.rejoin.map_or(0, |rejoin| rejoin.wait_ms / 1000),
    ),
    (
        "wmall_chain_stalled_seconds",
        "How long transactions have waited without a new block.",
        |s| s.stalled_ms / 1000,
    ),
    (
        "wmall_chain_forked",
        "1 if a quorum has certified a conflicting history.",
        |s| s.fork.is_some().into(),
    ),
    (
        "wmall_chain_archive_gap",
        "1 if archived files are missing from the store.",
        |s| {
            s.archive
                .as_ref()
                .is_some_and(|archive| archive.gap.is_some())
                .into()
        },
    ),
    (
        "wmall_chain_archive_weak",
        "1 if the archive is not durable enough for the validator to prune blocks.",
        |s| {
            s.archive
                .as_ref()
                .is_some_and(|archive| archive.weakness.is_some())
                .into()
        },
    ),
    (
        "wmall_chain_followers_open",
        "1 if any peer that has the genesis may follow the chain.",
        |s| s.followers_open.into(),
    ),
];

/// The validator's implementation of the operations endpoint.
pub(crate) struct ValidatorOps {
    api: Api,
    gauges: Vec<(IntGauge, GaugeValueFn)>,
    clock_offset: Gauge,
    ahead_of_primary: Gauge,
    block_wanted: IntGauge,
    server: ServerMetrics,
    /// Client configuration for the archive's store, used to report when its certificate expires.
    store: Option<ClientConfig>,
}

impl ValidatorOps {
    pub(crate) fn new(
        api: Api,
        metrics: &Metrics,
        store: Option<&ClientConfig>,
    ) -> Result<Self, MetricsError> {
        let gauges = STATUS_GAUGES
            .iter()
            .map(|(name, help, value)| Ok((metrics.gauge(name, help)?, *value)));
        Ok(Self {
            api,
            gauges: gauges.collect::<Result<_, MetricsError>>()?,
            clock_offset: metrics.ratio(
                "wmall_chain_clock_off_seconds",
                "Absolute difference between the validator's internal clock and the wall clock.",
            )?,
            ahead_of_primary: metrics.ratio(
                "wmall_chain_clock_ahead_of_primary_seconds",
                "How far the validator's clock is ahead of the primary's, from recent proposals. \
                     Negative if behind.",
            )?,
            block_wanted: metrics.gauge(
                "wmall_chain_block_wanted",
                "1 if executable transactions are waiting for a block.",
            )?,
            server: ServerMetrics::new(metrics)?,
            store: store.cloned(),
        })
    }
}

impl Ops for ValidatorOps {
    fn role(&self) -> &'static str {
        NODE_ROLE_NAME
    }

    fn readiness(&self) -> Readiness {
        if let Some(problem) = self.api.key_problem() {
            return Readiness::NotReady(problem);
        }

        if let Some(staleness) = self.api.staleness() {
            return Readiness::NotReady(staleness);
        }

        let status = self.api.status_view();
        let upstreams = self.api.upstream_problems();
        let degraded = match status.state.as_str() {
            state if !matches!(state, "active" | "waiting" | "changing" | "watching") => {
                return Readiness::NotReady(format!("the validator's state is `{state}`"));
            }
            _ if status.disk.is_some_and(|disk| disk.full) => {
                return Readiness::NotReady(
                    "the disk is nearly full, so transactions are rejected".into(),
                );
            }
            _ if status.is_clock_off() => {
                format!(
                    "the clock is {} ms ahead of the primary's",
                    status.clock_ahead_ms
                )
            }
            _ if !upstreams.is_empty() => format!("upstreams fail: {}", upstreams.join("; ")),
            "active" => return Readiness::Ready,
            "waiting" => format!(
                "the chain is waiting for the archive: {}",
                status
                    .archive_error
                    .as_deref()
                    .unwrap_or("archiving is slow")
            ),
            state => format!("the validator's state is `{state}`"),
        };
        Readiness::Degraded(degraded)
    }

    fn refresh(&self) -> Option<&Metrics> {
        let status = self.api.status_view();
        for (gauge, value) in &self.gauges {
            set(gauge, value(&status));
        }

        self.block_wanted
            .set(self.api.has_transactions_awaiting_block().into());
        self.ahead_of_primary
            .set(status.clock_ahead_ms as f64 / 1e3);
        self.clock_offset
            .set(self.api.clock_off_by_ms() as f64 / 1e3);

        // The validator needs this certificate to reach the store. An unreadable one is reported as expired.
        let certificate = self
            .store
            .as_ref()
            .map(|store| store.certificate_left().unwrap_or_default());
        self.server.show(
            certificate,
            self.api.socket_buffer_bytes(),
            self.api.queue_usage(),
        );
        None
    }
}
