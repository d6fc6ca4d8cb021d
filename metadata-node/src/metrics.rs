//! Exports the cluster status as metrics.
//!
//! Only the leader exports these series, because only the leader receives heartbeats from all nodes. They are
//! absent on other members, so a sum over all members counts everything once.

mod insight;

use prometheus::{Gauge, GaugeVec, IntGauge, IntGaugeVec};
use wmall_client_light::{CHAIN_CHECKS, finding_codes};
use wmall_insight::diagnosis::diagnose;
use wmall_insight::survey::LeaderHealthReports;
use wmall_insight::words::format_name_list;
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::grade::Grade;
use wmall_proto::health::{
    ACCESS_HELD, Finding, GATEWAY_CHECKS, MEMBER_SILENT_MS, SPACE_CODES, Severity, TABLE,
    TOO_FEW_NODES_CHECK, UPKEEP_CODES,
};
use wmall_proto::network::{CHAIN_NETWORK, STORE_NETWORK};
use wmall_proto::status::{ClusterStatus, NodeState};
use wmall_runtime::metrics::{Metrics, MetricsError, set};
use wmall_state::Margins;

use self::insight::InsightMetrics;

const ALL_NODE_STATES: [NodeState; 3] = [NodeState::Up, NodeState::Suspect, NodeState::Down];
/// Values of the `kind` label of `wmall_capacity_bytes`.
const CAPACITY_KIND_LABELS: [&str; 2] = ["needed", "usable"];
/// Values of the `kind` label of `wmall_disk_bytes`.
const DISK_BYTES_KIND_LABELS: [&str; 2] = ["held", "capacity"];
/// Thresholds in `wmall_forecast_seconds`: the `ratio` label and its value in parts per million.
const FORECAST_THRESHOLDS: [(&str, u64); 4] = [
    ("0.70", 700_000),
    ("0.85", 850_000),
    ("0.90", 900_000),
    ("1.00", 1_000_000),
];

/// The cluster-wide metrics that the leader exports.
pub(crate) struct ClusterMetrics {
    metrics: Metrics,
    chunks: IntGaugeVec,
    nodes: IntGaugeVec,
    tickets: IntGauge,
    slots: IntGaugeVec,
    ratio: Gauge,
    capacity: IntGaugeVec,
    files: IntGauge,
    bytes: IntGauge,
    jobs: IntGaugeVec,
    quarantined: IntGauge,
    forecast: GaugeVec,
    margins: IntGaugeVec,
    disks: IntGaugeVec,
    level: IntGauge,
    health: IntGaugeVec,
    muted: IntGaugeVec,
    causes: IntGaugeVec,
    remedies: IntGaugeVec,
    pub(crate) insight: InsightMetrics,
    members: IntGauge,
    backup: Gauge,
    backup_lag: Gauge,
    clocks: GaugeVec,
    mirrors: GaugeVec,
    /// The gauges `moving` and `alarm` are exported under deprecated metric names, for
    /// compatibility with the first release.
    moving: IntGauge,
    alarm: Gauge,
}

fn register_capacity_threshold_metrics(metrics: &Metrics) -> Result<(), MetricsError> {
    metrics.ratios(
        "wmall_completeness_threshold",
        "Completeness ratio at which each capacity level begins.",
        "level",
        &[
            ("warning", CapacityLevel::WARNING_PPM),
            ("danger", CapacityLevel::DANGER_PPM),
            ("writes_stopped", CapacityLevel::WRITES_STOP_PPM),
            ("ledger_stopped", CapacityLevel::LEDGER_STOPS_PPM),
        ],
    )
}

impl ClusterMetrics {
    /// Registers all metrics with a value of zero.
    pub(crate) fn new() -> Result<Self, MetricsError> {
        let metrics = Metrics::default();
        register_capacity_threshold_metrics(&metrics)?;
        Ok(Self {
            chunks: metrics.gauges(
                "wmall_chunks",
                "Committed chunks by redundancy grade.",
                "grade",
                &Grade::ALL.map(Grade::as_str),
            )?,
            nodes: metrics.gauges(
                "wmall_data_nodes",
                "Data nodes by state.",
                "state",
                &ALL_NODE_STATES.map(NodeState::as_str),
            )?,
            tickets: metrics.gauge("wmall_tickets", "Open repair tickets: pieces known to be missing.")?,
            slots: metrics.gauges(
                "wmall_repair_slots",
                "Placement group slots that are moving to another disk, waiting to move, or stuck without \
                 a suitable target disk.",
                "state",
                &["moving", "waiting", "stuck"],
            )?,
            ratio: metrics.ratio(
                "wmall_completeness_ratio",
                "Fill level of the fullest disk, or of all disks together if that is higher.",
            )?,
            capacity: metrics.gauges(
                "wmall_capacity_bytes",
                "Bytes that the cluster needs at full redundancy, and bytes of usable capacity.",
                "kind",
                &CAPACITY_KIND_LABELS,
            )?,
            files: metrics.gauge("wmall_files", "Committed files.")?,
            bytes: metrics.gauge(
                "wmall_chunk_bytes",
                "Total size of all committed chunks in bytes, not counting redundancy.",
            )?,
            jobs: metrics.gauges(
                "wmall_jobs",
                "Unfinished jobs by state.",
                "state",
                &["running", "paused"],
            )?,
            quarantined: metrics
                .gauge("wmall_quarantined_disks", "Disks in quarantine for failing challenges.")?,
            forecast: metrics.named_ratios(
                "wmall_forecast_seconds",
                "Forecast seconds until the completeness ratio reaches the given ratio, with 50% (median) \
                 or 10% (early) probability; infinite if it is not expected to.",
                &["ratio", "case"],
            )?,
            margins: metrics.named(
                "wmall_chunks_by_margin",
                "Committed chunks by the number of further pieces they can lose and remain readable.",
                &["pool", "scheme", "margin"],
            )?,
            disks: metrics.named(
                "wmall_disk_bytes",
                "Bytes stored on each disk, and its capacity.",
                &["zone", "node", "disk", "kind"],
            )?,
            level: metrics.gauge("wmall_feature_level", "The cluster's feature level.")?,
            health: register_health_gauges(&metrics)?,
            causes: metrics.named(
                "wmall_health_cause",
                "1 if the finding with this code is a consequence of the root cause in the label `cause`.",
                &["code", "severity", "cause"],
            )?,
            remedies: metrics.named(
                "wmall_health_remedy",
                "1 for each finding, with the nodes, disks or buckets that it concerns and its remedy.",
                &["code", "subjects", "remedy"],
            )?,
            insight: InsightMetrics::new(&metrics)?,
            muted: metrics.gauges(
                "wmall_health_muted",
                "1 if an operator has muted this health finding, otherwise 0.",
                "code",
                &finding_codes(),
            )?,
            members: metrics
                .gauge("wmall_silent_members", "Metadata nodes that are not responding to the leader.")?,
            backup: metrics.ratio(
                "wmall_backup_age_seconds",
                "Age of the newest backup of any member; infinite if no member reports backups.",
            )?,
            backup_lag: metrics.ratio(
                "wmall_backup_lag_seconds",
                "Seconds since the metadata's backup on a data node had every change; infinite if there is none.",
            )?,
            mirrors: metrics.named_ratios(
                "wmall_mirror_lag_seconds",
                "Time since the start of each mirror's last complete pass.",
                &["bucket", "mirror"],
            )?,
            clocks: metrics.named_ratios(
                "wmall_clock_off_seconds",
                "Offset of each node's clock from the median of all clocks; positive if it is ahead.",
                &["node"],
            )?,
            moving: metrics
                .gauge("wmall_moving_slots", "Deprecated: use wmall_repair_slots with state moving.")?,
            alarm: metrics.ratio(
                "wmall_alarm_seconds",
                "Deprecated: use wmall_forecast_seconds with ratio 0.70 and case early.",
            )?,
            metrics,
        })
    }

    /// Returns the registry, with the values from the last [`Self::update`].
    pub(crate) fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// Updates the metrics from the cluster status and the chunk counts by pool and margin.
    pub(crate) fn update(&self, status: &ClusterStatus, margins: &Margins) {
        self.update_dynamic_series(status, margins);
        set(&self.level, status.feature_level.into());

        for grade in Grade::ALL {
            set(
                &self.chunks.with_label_values(&[grade.as_str()]),
                status.chunks.get(grade),
            );
        }
        for state in ALL_NODE_STATES {
            let nodes = status
                .nodes
                .iter()
                .filter(|node| node.state == state)
                .count() as u64;
            set(&self.nodes.with_label_values(&[state.as_str()]), nodes);
        }

        set(&self.tickets, status.tickets);
        let repair = &status.repair;
        for (state, slots) in [
            ("moving", repair.moving),
            ("waiting", repair.waiting),
            ("stuck", repair.stuck),
        ] {
            set(&self.slots.with_label_values(&[state]), slots);
        }
        set(&self.moving, repair.moving);

        let alarm_ms = status
            .forecast
            .as_ref()
            .and_then(|forecast| forecast.alarm_in_ms(status.now_ms));
        self.alarm
            .set(alarm_ms.map_or(f64::INFINITY, |ms| ms as f64 / 1e3));

        let capacity = &status.capacity;
        self.ratio.set(capacity.ratio_ppm as f64 / 1e6);
        for (kind, bytes) in CAPACITY_KIND_LABELS
            .into_iter()
            .zip([capacity.needed_bytes, capacity.total_bytes])
        {
            set(&self.capacity.with_label_values(&[kind]), bytes);
        }

        set(&self.files, status.files);
        set(&self.bytes, status.chunk_bytes);
        for (state, jobs) in [("running", status.jobs), ("paused", status.jobs_paused)] {
            set(&self.jobs.with_label_values(&[state]), jobs);
        }

        let disks = status.nodes.iter().flat_map(|node| &node.disks);
        set(
            &self.quarantined,
            disks.filter(|disk| disk.quarantined).count() as u64,
        );

        let silent = status
            .members
            .iter()
            .filter(|member| member.silent_ms > MEMBER_SILENT_MS);
        set(&self.members, silent.count() as u64);
        let youngest = status
            .members
            .iter()
            .filter_map(|m| m.backup.as_ref().map(|b| b.age_ms))
            .min();
        self.backup
            .set(youngest.map_or(f64::INFINITY, |ms| ms as f64 / 1e3));
    }

    /// Updates the metrics for health findings and mutes. Chain findings have series only if this member
    /// polls the chain's validators.
    pub(crate) fn update_health(
        &self,
        survey: &LeaderHealthReports,
        chain_findings: Option<&[Finding]>,
    ) {
        let lag_ms = survey.work.backup.age_ms;
        self.backup_lag
            .set(lag_ms.map_or(f64::INFINITY, |ms| ms as f64 / 1e3));

        let LeaderHealthReports { status, upkeep, .. } = survey;
        self.mirrors.reset();
        for mirror in &upkeep.mirrors {
            self.mirrors
                .with_label_values(&[mirror.bucket.as_str(), &mirror.name])
                .set(upkeep.lag_ms(mirror) as f64 / 1e3);
        }

        let found = survey.findings(chain_findings.unwrap_or_default());
        self.causes.reset();
        self.remedies.reset();
        // Export placeholder series with empty labels, so that the metrics exist even when there is no
        // health finding.
        self.remedies.with_label_values(&[""; 3]).set(0);
        self.causes.with_label_values(&[""; 3]).set(0);
        for tree in diagnose(survey, &found) {
            let remedy =
                Vec::from_iter(tree.root.remedies.iter().map(ToString::to_string)).join("; ");
            for one in tree.all() {
                let subjects = format_name_list(&one.subjects);
                let labels = [one.finding.code, &subjects, &remedy];
                self.remedies.with_label_values(&labels).set(1);
            }
            for Finding { code, severity, .. } in tree.consequences.iter().map(|one| &one.finding) {
                let labels = [code, severity_name(*severity), tree.root.finding.code];
                self.causes.with_label_values(&labels).set(1);
            }
        }

        let other_store_checks = GATEWAY_CHECKS
            .iter()
            .map(|check| (check.code, Severity::Warning))
            .chain([(ACCESS_HELD, Severity::Error)])
            .chain(UPKEEP_CODES.map(|code| (code, Severity::Warning)))
            .chain(SPACE_CODES.map(|code| (code, Severity::Warning)))
            .chain(wmall_proto::damage::STALL_CODES.map(|code| (code, Severity::Warning)))
            .chain(wmall_proto::trust::TRUST_CODES.map(|code| (code, Severity::Warning)))
            .chain([(wmall_proto::backup::NO_BACKUP, Severity::Warning)])
            .chain(STORE_NETWORK.codes.map(|code| (code, Severity::Warning)));
        let chain = CHAIN_CHECKS
            .iter()
            .map(|p| (p.code, p.severity))
            .chain(CHAIN_NETWORK.codes.map(|code| (code, Severity::Warning)))
            .chain(wmall_client_light::BACKLOG_CODES.map(|code| (code, Severity::Warning)))
            .chain(wmall_client_light::EXPIRY_CODES.map(|code| (code, Severity::Warning)))
            .chain([(
                wmall_client_light::BACKING_UNREACHABLE_FINDING_CODE,
                Severity::Warning,
            )])
            .chain(
                wmall_client_light::NODE_CHECKS
                    .iter()
                    .map(|check| (check.code, check.severity)),
            )
            .filter(|_| chain_findings.is_some());

        for (code, severity) in TABLE
            .iter()
            .chain([&TOO_FEW_NODES_CHECK])
            .map(|p| (p.code, p.severity))
            .chain(other_store_checks)
            .chain(chain)
        {
            let is_broken = found.iter().any(|finding| finding.code == code);
            self.health
                .with_label_values(&[code, severity_name(severity)])
                .set(i64::from(is_broken));
        }

        for code in finding_codes() {
            let is_muted = status.mutes.iter().any(|mute| mute.code == code);
            self.muted
                .with_label_values(&[code])
                .set(i64::from(is_muted));
        }
    }

    /// Updates the per-disk, per-clock, per-pool and forecast series, whose subjects can appear and
    /// disappear.
    fn update_dynamic_series(&self, status: &ClusterStatus, margins: &Margins) {
        self.disks.reset();
        for node in &status.nodes {
            for disk in &node.disks {
                for (kind, bytes) in DISK_BYTES_KIND_LABELS
                    .into_iter()
                    .zip([disk.used_bytes, disk.capacity_bytes])
                {
                    let labels = [node.zone.as_str(), node.name.as_str(), &disk.name, kind];
                    set(&self.disks.with_label_values(&labels), bytes);
                }
            }
        }

        self.clocks.reset();
        for clock in &status.clocks {
            self.clocks
                .with_label_values(&[clock.name.as_str()])
                .set(clock.off_ms as f64 / 1e3);
        }

        self.margins.reset();
        for ((pool, margin), chunks) in margins {
            let Some(pool) = status.pools.iter().find(|known| known.id == *pool) else {
                continue;
            };
            let margin = margin.map_or_else(|| "none".into(), |margin| margin.to_string());
            let labels = [pool.name.as_str(), &pool.scheme.to_string(), &margin];
            set(&self.margins.with_label_values(&labels), *chunks);
        }

        for (name, ratio) in FORECAST_THRESHOLDS {
            let mut crossings = status
                .forecast
                .iter()
                .flat_map(|forecast| &forecast.crossings);
            let times = match crossings.find(|crossing| crossing.ratio_ppm == ratio) {
                Some(crossing) if crossing.reached => [Some(0); 2],
                Some(crossing) => [crossing.p50_ms, crossing.p90_ms],
                None => [None; 2],
            };
            for (case, at_ms) in ["median", "early"].into_iter().zip(times) {
                let left = at_ms.map(|at| at.saturating_sub(status.now_ms) as f64 / 1e3);
                self.forecast
                    .with_label_values(&[name, case])
                    .set(left.unwrap_or(f64::INFINITY));
            }
        }
    }
}

const fn severity_name(severity: Severity) -> &'static str {
    match severity {
        Severity::Warning => "warning",
        Severity::Error => "error",
    }
}

/// Registers one gauge per health check, so that every series exists from the start.
fn register_health_gauges(metrics: &Metrics) -> Result<IntGaugeVec, MetricsError> {
    let labels: Vec<_> = TABLE
        .iter()
        .map(|promise| [promise.code, severity_name(promise.severity)])
        .collect();
    let help =
        "1 if the health check with this code is failing, even if muted; see docs/health.md.";
    metrics.pairs("wmall_health", help, ["code", "severity"], &labels)
}
