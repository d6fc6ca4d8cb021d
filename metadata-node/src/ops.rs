//! The metadata node's side of the operations endpoint: readiness, node metrics and, on the leader, cluster
//! metrics.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use prometheus::{Gauge, IntGauge};
use wmall_proto::{ErrorCode, NodeName, RpcError};
use wmall_runtime::clock;
use wmall_runtime::metrics::{Metrics, MetricsError, ServerMetrics, set};
use wmall_runtime::ops::{Ops, Readiness};
use wmall_transport::Endpoint;

use crate::backup::BackupStatusTracker;
use crate::dashboard::Dashboard;
use crate::insight::InsightSource;
use crate::leader::Proposer;
use crate::metrics::ClusterMetrics;
use crate::raft::is_leader_with_quorum;
use crate::status::StatusSource;

/// Role name reported in `/version` and in the metrics.
pub(crate) const NODE_ROLE_NAME: &str = "metadata-node";

/// Serves the operations endpoint's requests on a metadata node.
pub(crate) struct MetadataOps {
    status: StatusSource,
    insight: InsightSource,
    endpoint: Endpoint,
    leader: IntGauge,
    term: IntGauge,
    applied: IntGauge,
    lag: IntGauge,
    server: ServerMetrics,
    ca_left: prometheus::Gauge,
    proposer: Proposer,
    cluster: ClusterMetrics,
    backups: Arc<BackupStatusTracker>,
    backup_verified_age: Gauge,
    /// Source of the chain's health findings, if the dashboard is configured with a chain.
    dashboard: Option<Arc<Dashboard>>,
}

impl MetadataOps {
    pub(crate) fn new(
        insight: InsightSource,
        endpoint: Endpoint,
        proposer: Proposer,
        backups: Arc<BackupStatusTracker>,
        dashboard: Option<Arc<Dashboard>>,
        metrics: &Metrics,
    ) -> Result<Self, MetricsError> {
        Ok(Self {
            status: insight.status.clone(),
            insight,
            endpoint,
            leader: metrics.gauge(
                "wmall_raft_leader",
                "1 if this node is the Raft leader and is in contact with a majority, otherwise 0.",
            )?,
            term: metrics.gauge("wmall_raft_term", "Current Raft term; it increases with each election.")?,
            applied: metrics
                .gauge("wmall_raft_applied_index", "Index of the last applied Raft log entry.")?,
            lag: metrics.gauge("wmall_raft_apply_lag", "Raft log entries that have not been applied yet.")?,
            server: ServerMetrics::new(metrics)?,
            ca_left: metrics.ratio(
                "wmall_ca_seconds",
                "Seconds until the cluster CA or its issuer expires.",
            )?,
            proposer,
            cluster: ClusterMetrics::new()?,
            backups,
            dashboard,
            backup_verified_age: metrics.ratio(
                "wmall_backup_read_back_seconds",
                "Seconds since a backup of this member last passed verification; infinite if none has.",
            )?,
        })
    }
}

impl Ops for MetadataOps {
    fn role(&self) -> &'static str {
        NODE_ROLE_NAME
    }

    fn readiness(&self) -> Readiness {
        // Call this before borrowing the metrics below: a nested borrow can deadlock Raft.
        let leads = is_leader_with_quorum(&self.status.raft);
        let metrics = self.status.raft.metrics();
        let metrics = metrics.borrow();

        match (&metrics.running_state, metrics.current_leader) {
            (Err(fatal), _) => Readiness::NotReady(format!("Raft stopped: {fatal}")),
            (Ok(()), None) => Readiness::NotReady("no Raft leader is known".into()),
            (Ok(()), Some(leader)) if leader == metrics.id && !leads => {
                Readiness::NotReady("cannot reach a majority of the metadata nodes".into())
            }
            (Ok(()), Some(_)) => Readiness::Ready,
        }
    }

    fn may_stop(&self, nodes: &str) -> Option<Result<(), String>> {
        if !is_leader_with_quorum(&self.status.raft) {
            return None;
        }

        let malformed = |error| RpcError::new(ErrorCode::BadRequest, format!("{error}"));
        let names = nodes
            .split(',')
            .map(|node| node.parse::<NodeName>().map_err(malformed));
        let view = names.collect::<Result<BTreeSet<_>, _>>();
        let view = view.and_then(|names| {
            self.status.preview_stopping_nodes(
                names,
                &self.status.links.latest_measurement(),
                Instant::now(),
            )
        });

        Some(
            view.map_err(|error| error.reason)
                .and_then(|view| view.harm().map_or(Ok(()), Err)),
        )
    }

    fn refresh(&self) -> Option<&Metrics> {
        let leads = is_leader_with_quorum(&self.status.raft);
        self.leader.set(i64::from(leads));

        let (term, last, applied) = {
            let metrics = self.status.raft.metrics();
            let metrics = metrics.borrow();
            let applied = metrics.last_applied.map_or(0, |id| id.index);
            (
                metrics.current_term,
                metrics.last_log_index.unwrap_or(0),
                applied,
            )
        };
        set(&self.term, term);
        set(&self.applied, applied);
        set(&self.lag, last.saturating_sub(applied));

        let queues = self
            .endpoint
            .queues()
            .into_iter()
            .chain(self.proposer.queue_usage());
        let certificate = self.endpoint.peer().remaining(clock::now_ms());
        self.server
            .show(Some(certificate), self.endpoint.buffer_bytes(), queues);

        let (_, ca_ends_ms) = self.endpoint.trust_stage_and_end();
        let ca_left_ms = ca_ends_ms.saturating_sub(clock::now_ms());
        self.ca_left.set(ca_left_ms as f64 / 1000.0);

        let since = self.backups.since_last_verified();
        self.backup_verified_age
            .set(since.map_or(f64::INFINITY, |since| since.as_secs_f64()));

        // Absent series keep their alerts firing, whereas a guess would resolve them.
        if !leads || self.status.awaits_first_heartbeats() {
            return None;
        }

        // The error can be ignored here: an unreadable state database stops the process.
        let (status, margins) = self
            .status
            .status_with_redundancy_margins(Instant::now())
            .ok()?;
        self.cluster.update(&status, &margins);

        let chain_findings = self
            .dashboard
            .as_ref()
            .and_then(|dashboard| dashboard.chain_findings());
        let survey = self.insight.collect_health_reports(status, &margins).ok()?;
        self.cluster
            .update_health(&survey, chain_findings.as_deref());
        self.cluster.insight.update(
            &survey,
            &self.insight.usage(wmall_proto::Role::Metadata).ok()?,
        );
        Some(self.cluster.metrics())
    }
}
