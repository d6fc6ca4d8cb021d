//! Builds the components of a metadata node in dependency order and starts their background tasks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use openraft::SnapshotPolicy;
use prometheus::IntCounterVec;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use wmall_placement::{Budget, Policy};
use wmall_proto::ids::ClusterId;
use wmall_proto::join::JoinAddress;
use wmall_proto::rpc::CallKind;
use wmall_proto::{NodeName, Release};
use wmall_runtime::ballast::Ballast;
use wmall_runtime::live;
use wmall_runtime::metrics::{Metrics, MetricsError};
use wmall_runtime::ops::Telemetry;
use wmall_state::State;
use wmall_transport::{Endpoint, Target};

use crate::backup::{self, BackupStatusTracker, Backups};
use crate::born::MemberIdentity;
use crate::config::{Config, RepairConfig};
use crate::dashboard::Dashboard;
use crate::init::other_metadata_nodes;
use crate::insight::{InsightCaches, InsightSource};
use crate::join::{CertificateLifetimes, Enrollment};
use crate::leader::mover::{Mover, MoverReports};
use crate::leader::reencode::Reencoder;
use crate::leader::{
    ActivityLog, Challenger, ClusterClock, GarbageCollector, GatewayReports, GracePeriods,
    LinkMonitor, Liveness, NodeProber, ProbeFailures, Proposer, ReadIndex, RepairRules, Repairer,
    VolumeSpaceTracker,
};
use crate::members::MembershipManager;
use crate::ops::MetadataOps;
use crate::raft::{
    LogStore, Peers, RaftClientFactory, SnapshotFolder, StateMachineAdapter, is_leader,
};
use crate::rpc::{Service, SignatureCache};
use crate::run_error::RunError;
use crate::status::StatusSource;
use crate::superseded::Confirmation;
use crate::types::{Raft, rpc_target};
use crate::{free_space, own_address};

/// Raft heartbeat interval and election timeouts, in milliseconds. They are generous because ten processes
/// may share two cores and an fsync can be slow.
const RAFT_HEARTBEAT_INTERVAL_MS: u64 = 300;
const MIN_ELECTION_TIMEOUT_MS: u64 = 1_200;
const MAX_ELECTION_TIMEOUT_MS: u64 = 2_400;
/// Maximum number of snapshot bytes per message.
const SNAPSHOT_PART_BYTES: u64 = 2 << 20;
/// Disk failures count as simultaneous if they fall within one time window. The window is the
/// `down_after` setting divided by this number, but at least `MIN_SIMULTANEOUS_FAILURE_WINDOW_MS`.
///
/// The minimum is needed because heartbeats and planning rounds are each a second apart, so disks
/// that fail together may be noticed at different times.
const SIMULTANEOUS_FAILURE_WINDOW_DIVISOR: u64 = 10;
const MIN_SIMULTANEOUS_FAILURE_WINDOW_MS: u64 = 2_500;

/// A member's Raft log, snapshots and state machine.
#[derive(Clone)]
pub(crate) struct RaftStorageHandles {
    pub(crate) log: LogStore,
    pub(crate) snapshots: Arc<SnapshotFolder>,
    pub(crate) state: Arc<State>,
}

/// The components of a running metadata node.
pub(crate) struct NodeComponents {
    config: Config,
    cluster: ClusterId,
    endpoint: Endpoint,
    storage: RaftStorageHandles,
    pub(crate) peers: Arc<Peers>,
    pub(crate) raft: Raft,
    /// Notified of each new version of the cluster map.
    map_versions: watch::Receiver<u64>,
    clock: Arc<ClusterClock>,
    volumes: Arc<VolumeSpaceTracker>,
    backups: Arc<BackupStatusTracker>,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) confirmation: Arc<Confirmation>,
    proposer: Proposer,
    reads: ReadIndex,
    repairer: Repairer,
    failures: Arc<ProbeFailures>,
    activity: Arc<ActivityLog>,
    caches: Arc<InsightCaches>,
    gateways: Arc<GatewayReports>,
    shipped: Arc<backup::ShippedBackups>,
    links: Arc<LinkMonitor>,
    mover: Arc<MoverReports>,
    pub(crate) enrollment: Arc<Enrollment>,
    pub(crate) dashboard: Option<Arc<Dashboard>>,
}

impl NodeComponents {
    /// Starts Raft and builds the other components. Fails if another member reports that this data directory
    /// was recreated or rolled back.
    pub(crate) async fn start(
        config: &Config,
        born: MemberIdentity,
        (cluster, endpoint): (ClusterId, Endpoint),
        storage: RaftStorageHandles,
        lifetimes: CertificateLifetimes,
    ) -> Result<Self, RunError> {
        let RaftStorageHandles {
            log,
            snapshots,
            state,
        } = storage.clone();
        let clock = ClusterClock::new(config.raw.name.clone(), state.clone());
        let volumes = VolumeSpaceTracker::new(config.raw.name.clone());
        let backups = Arc::new(BackupStatusTracker::default());
        let known = (clock.clone(), volumes.clone(), backups.clone());
        let peers = Peers::new(
            born,
            endpoint.clone(),
            log.clone(),
            known.0,
            known.1,
            known.2,
        );

        if !log.has_no_vote_or_entries() {
            peers
                .check_own_state_with_peers(&other_members(config, &state))
                .await?;
        }

        let machine = StateMachineAdapter::new(state.clone(), snapshots.clone());
        let map_versions = machine.subscribe_to_map_versions();
        let raft = start_raft(config, &peers, log, machine, snapshots).await?;
        peers.attach_raft(raft.clone());
        clock.attach_raft(raft.clone());
        volumes.attach_raft(raft.clone());

        let liveness = Arc::new(Liveness::new(
            Duration::from_millis(config.raw.suspect_after_ms),
            Duration::from_millis(config.raw.down_after_ms),
        ));
        let name = config.raw.name.clone();
        let proposer = Proposer::start(
            raft.clone(),
            clock.clone(),
            name,
            volumes.clone(),
            state.clone(),
            peers.replication.clone(),
        );
        let repairer = build_repairer(config, &raft, &state, &liveness, &clock);
        let reads = ReadIndex::start(raft.clone(), peers.clone());
        let links = Arc::new(LinkMonitor::new(
            raft.clone(),
            state.clone(),
            liveness.clone(),
            endpoint.clone(),
        ));

        let enrollment = Arc::new(Enrollment {
            identity_dir: config.raw.identity_dir.clone(),
            lifetimes,
            state,
            proposer: proposer.clone(),
            reads: reads.clone(),
            clock: clock.clone(),
            raft: raft.clone(),
            peers: peers.clone(),
            endpoint: endpoint.clone(),
        });

        let mut parts = Self {
            config: config.clone(),
            cluster,
            endpoint,
            storage,
            peers,
            raft,
            map_versions,
            clock,
            volumes,
            backups,
            liveness,
            proposer,
            reads,
            repairer,
            confirmation: Arc::default(),
            failures: Arc::default(),
            activity: Arc::default(),
            caches: Arc::default(),
            gateways: Arc::default(),
            shipped: Arc::default(),
            mover: Arc::default(),
            links,
            enrollment,
            dashboard: None,
        };

        let mut settings = config
            .raw
            .dashboard
            .clone()
            .map(|own| own.with_default_url(&config.address));
        if let Some(tls) = settings.as_mut().and_then(|settings| settings.tls.as_mut()) {
            tls.callers = Some(config.raw.identity_dir.join("ca.pem"));
        }

        let dashboard = settings.map(|own| {
            Dashboard::new(
                own,
                parts.insight_source(),
                parts.endpoint.clone(),
                config.raw.identity_dir.clone(),
            )
        });
        parts.dashboard = dashboard
            .transpose()
            .map_err(|e| RunError::Dashboard(std::io::Error::other(e)))?;
        Ok(parts)
    }

    /// Returns the handles needed to compute the cluster status.
    pub(crate) fn status_source(&self) -> StatusSource {
        StatusSource {
            cluster: self.cluster,
            endpoint: self.endpoint.clone(),
            raft: self.raft.clone(),
            state: self.storage.state.clone(),
            liveness: self.liveness.clone(),
            repairer: self.repairer.clone(),
            clock: self.clock.clone(),
            volumes: self.volumes.clone(),
            name: self.config.raw.name.clone(),
            peers: self.peers.clone(),
            failures: self.failures.clone(),
            gateways: self.gateways.clone(),
            shipped: self.shipped.clone(),
            mover: self.mover.clone(),
            links: self.links.clone(),
        }
    }

    pub(crate) fn insight_source(&self) -> InsightSource {
        InsightSource {
            status: self.status_source(),
            activity: self.activity.clone(),
            caches: self.caches.clone(),
            graces: self.build_garbage_collector().graces,
            repair_delay_ms: self
                .config
                .raw
                .down_after_ms
                .saturating_add(simultaneous_failure_window_ms(&self.config)),
        }
    }

    /// Spawns the background tasks, which run until aborted.
    pub(crate) fn spawn_tasks(
        &self,
        ballast: Ballast,
        encrypts_backups: bool,
        challenges: IntCounterVec,
    ) -> Vec<JoinHandle<()>> {
        let RaftStorageHandles {
            log,
            snapshots,
            state,
        } = self.storage.clone();
        let raft = &self.raft;
        let raw = &self.config.raw;
        let shipper = backup::BackupShipper {
            raft: raft.clone(),
            state: state.clone(),
            log: log.clone(),
            snapshots: snapshots.clone(),
            liveness: self.liveness.clone(),
            endpoint: self.endpoint.clone(),
            identity_dir: raw.identity_dir.clone(),
            shipped: self.shipped.clone(),
        };
        let mut tasks = vec![
            wmall_tasks::spawn(shipper.run()),
            wmall_tasks::spawn(watch_leadership(raft.clone(), self.liveness.clone())),
            wmall_tasks::spawn(crate::raft::trigger_snapshots(
                raft.clone(),
                log,
                snapshots.clone(),
                raw.snapshot_entries,
            )),
            wmall_tasks::spawn(avoid_leading_while_unfit(
                raft.clone(),
                self.clock.clone(),
                self.peers.clone(),
                snapshots.clone(),
            )),
            wmall_tasks::spawn(self.build_garbage_collector().run()),
            wmall_tasks::spawn(self.build_object_mover().run()),
            wmall_tasks::spawn(self.repairer.clone().run(self.proposer.clone())),
            wmall_tasks::spawn(self.build_disk_challenger(challenges).run()),
            wmall_tasks::spawn(self.node_prober().run()),
            wmall_tasks::spawn(self.links.clone().run(Duration::from_millis(raw.reach_ms))),
            wmall_tasks::spawn(self.links.clone().keep_members_connected()),
            wmall_tasks::spawn(propagate_revocations(
                state.clone(),
                self.map_versions.clone(),
                self.endpoint.clone(),
            )),
        ];

        let data_dir = raw.data_dir.clone();
        let volumes = self.volumes.clone();
        tasks.push(wmall_tasks::spawn(free_space::monitor_data_volume(
            data_dir,
            raw.volume,
            ballast,
            volumes.clone(),
        )));

        if let Some(backups) = raw.backup.clone() {
            let name = raw.name.to_string();
            let written = (state, snapshots);
            let clock = self.clock.clone();
            let watch = self.backups.clone();
            tasks.push(wmall_tasks::spawn(backup::run_backup_schedule(
                backups.clone(),
                encrypts_backups.then(|| raw.identity_dir.clone()),
                name,
                written,
                clock,
                watch,
            )));
            tasks.push(wmall_tasks::spawn(free_space::monitor_backup_volume(
                backups, volumes,
            )));
        }

        let announcing = own_address::announce_configured_address(
            self.config.clone(),
            self.build_membership_manager(),
            self.endpoint.clone(),
        );
        tasks.push(wmall_tasks::spawn(announcing));
        tasks
    }

    fn build_object_mover(&self) -> Mover {
        let state = self.storage.state.clone();
        Mover {
            raft: self.raft.clone(),
            proposer: self.proposer.clone(),
            clock: self.clock.clone(),
            reports: self.mover.clone(),
            reencoder: Reencoder::new(
                state.clone(),
                self.liveness.clone(),
                self.config.raw.identity_dir.clone(),
                self.config.raw.upload_grace_ms,
            )
            .into(),
            state,
        }
    }

    fn build_garbage_collector(&self) -> GarbageCollector {
        let raw = &self.config.raw;
        GarbageCollector {
            raft: self.raft.clone(),
            state: self.storage.state.clone(),
            proposer: self.proposer.clone(),
            clock: self.clock.clone(),
            liveness: self.liveness.clone(),
            graces: GracePeriods {
                condemned_ms: raw.condemned_grace_ms,
                upload_ms: raw.upload_grace_ms,
            },
            first_level: raw
                .first_feature_level
                .unwrap_or(Release::own().newest_level),
        }
    }

    fn build_disk_challenger(&self, outcomes: IntCounterVec) -> Challenger {
        Challenger {
            outcomes,
            links: self.links.clone(),
            cluster: self.cluster,
            raft: self.raft.clone(),
            state: self.storage.state.clone(),
            liveness: self.liveness.clone(),
            proposer: self.proposer.clone(),
            endpoint: self.endpoint.clone(),
            every: Duration::from_millis(self.config.raw.challenge_ms),
        }
    }

    fn node_prober(&self) -> NodeProber {
        NodeProber {
            raft: self.raft.clone(),
            state: self.storage.state.clone(),
            liveness: self.liveness.clone(),
            endpoint: self.endpoint.clone(),
            failures: self.failures.clone(),
            activity: self.activity.clone(),
            clock: self.clock.clone(),
            proposer: self.proposer.clone(),
            every: Duration::from_millis(self.config.raw.reach_ms),
        }
    }

    fn build_membership_manager(&self) -> MembershipManager {
        let state = self.storage.state.clone();
        MembershipManager {
            raft: self.raft.clone(),
            peers: self.peers.clone(),
            state,
        }
    }

    /// Builds the RPC service.
    pub(crate) fn build_rpc_service(
        &self,
        endpoint: &Endpoint,
        metrics: Metrics,
    ) -> Result<Service, MetricsError> {
        let calls = metrics.calls(&Vec::from_iter(
            CallKind::EVERY.iter().map(|kind| kind.as_str()),
        ))?;

        let proposer = self.proposer.clone();
        let backups = self.backups.clone();
        let ops = MetadataOps::new(
            self.insight_source(),
            endpoint.clone(),
            proposer,
            backups,
            self.dashboard.clone(),
            &metrics,
        )?;

        let config = &self.config;
        let join_address = config.join_address.clone().map(|join| JoinAddress {
            name: config.raw.name.clone(),
            address: config.address.clone(),
            join,
        });

        Ok(Service {
            cluster: self.cluster,
            raft: self.raft.clone(),
            state: self.storage.state.clone(),
            proposer: self.proposer.clone(),
            reads: self.reads.clone(),
            enrollment: self.enrollment.clone(),
            join_address,
            confirmation: self.confirmation.clone(),
            liveness: self.liveness.clone(),
            repairer: self.repairer.clone(),
            examiner: crate::leader::Examiner::new(
                self.storage.state.clone(),
                self.liveness.clone(),
                self.reads.clone(),
                self.proposer.clone(),
                self.endpoint.clone(),
            ),
            status: self.status_source(),
            insight: self.insight_source(),
            calls,
            telemetry: Telemetry::new(ops, metrics),
            signatures: SignatureCache::default(),
            page_roots: Default::default(),
            peers: self.peers.clone(),
            clock: self.clock.clone(),
            upload_grace_ms: config.raw.upload_grace_ms,
            members: self.build_membership_manager(),
            backups: Backups {
                member: config.raw.name.to_string(),
                snapshots: self.storage.snapshots.clone(),
                config: config.raw.backup.clone(),
            },
            dashboard: self.dashboard.clone(),
            refusals: Default::default(),
            forwarded: wmall_transport::Room::new(crate::rpc::FORWARDING_LIMITS),
            endpoint: self.endpoint.clone(),
        })
    }
}

/// Builds the repairer, whose `repair` settings can be changed while the node runs.
fn build_repairer(
    config: &Config,
    raft: &Raft,
    state: &Arc<State>,
    liveness: &Arc<Liveness>,
    clock: &Arc<ClusterClock>,
) -> Repairer {
    let together_ms = simultaneous_failure_window_ms(config);
    let rules_of = move |repair: &RepairConfig| RepairRules {
        policy: Policy {
            together_ms,
            override_halt: repair.override_halt,
        },
        budget: Budget {
            to_disk: repair.slots_to_disk,
            from_disk: repair.slots_from_disk,
            disk_bytes: repair.disk_bytes,
            link_bytes: repair.link_bytes,
        },
    };

    let rules = Arc::new(Mutex::new(rules_of(&config.raw.repair)));
    let live_rules = rules.clone();
    live::offer(
        "repair",
        &RepairConfig::KEYS,
        &config.raw.repair,
        move |repair| {
            *live_rules.lock().unwrap_or_else(PoisonError::into_inner) = rules_of(repair);
            Ok(())
        },
    );

    Repairer::new(
        raft.clone(),
        state.clone(),
        liveness.clone(),
        rules,
        config.raw.usage_sample_ms,
        clock.clone(),
    )
}

/// Returns the other members, from the last applied membership and from the configuration.
fn other_members(config: &Config, state: &State) -> Vec<(NodeName, Target)> {
    let applied = state.applied();
    let known = applied
        .membership
        .membership
        .nodes
        .iter()
        .filter(|(id, _)| **id != config.id);
    let known = known
        .filter_map(|(_, member)| rpc_target(member))
        .map(|target| (target.node.clone(), target));

    let all: BTreeMap<NodeName, Target> = other_metadata_nodes(config)
        .into_iter()
        .chain(known)
        .collect();
    all.into_iter().collect()
}

async fn start_raft(
    config: &Config,
    peers: &Arc<Peers>,
    log: LogStore,
    machine: StateMachineAdapter,
    snapshots: Arc<SnapshotFolder>,
) -> Result<Raft, RunError> {
    let settings = openraft::Config {
        cluster_name: config.raw.name.to_string(),
        heartbeat_interval: RAFT_HEARTBEAT_INTERVAL_MS,
        election_timeout_min: MIN_ELECTION_TIMEOUT_MS,
        election_timeout_max: MAX_ELECTION_TIMEOUT_MS,
        // `trigger_snapshots` decides on snapshots and purges.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        snapshot_max_chunk_size: SNAPSHOT_PART_BYTES,
        // Effectively no timeout: the transport already cancels a snapshot part that makes no
        // progress.
        install_snapshot_timeout: 86_400_000,
        max_payload_entries: 64,
        ..openraft::Config::default()
    };
    let settings = Arc::new(
        settings
            .validate()
            .map_err(|e| RunError::Raft(e.to_string()))?,
    );

    let network = RaftClientFactory::new(peers.clone(), snapshots);
    let raft = Raft::new(config.id, settings, network, log, machine).await;
    raft.map_err(|e| RunError::Raft(e.to_string()))
}

/// Passes the revocation list to the endpoint whenever the cluster map changes.
async fn propagate_revocations(
    state: Arc<State>,
    mut versions: watch::Receiver<u64>,
    endpoint: Endpoint,
) {
    while versions.changed().await.is_ok() {
        endpoint.set_revoked(&state.topology().revoked);
    }
}

/// Keeps this member from leading while its clock is badly skewed. It does not stand for election, and if it
/// is the leader it stops sending appends, so that the others elect a new one. A member that is installing a
/// snapshot does not stand for election either.
async fn avoid_leading_while_unfit(
    raft: Raft,
    clock: Arc<ClusterClock>,
    peers: Arc<Peers>,
    snapshots: Arc<SnapshotFolder>,
) {
    const POLL_INTERVAL: Duration = Duration::from_millis(500);

    let mut aside = false;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let is_skewed = clock.is_too_skewed_to_lead();
        if is_skewed != aside {
            tracing::warn!(
                name: "whether_this_member_s_clock_is_too_far_off_to_lead_has_changed",
                aside = is_skewed,
                "leader eligibility changed; this member does not lead while its clock is badly skewed \
                 (aside=true)"
            );
            aside = is_skewed;
            peers.suppress_appends(aside);
        }

        raft.runtime_config()
            .elect(!aside && !snapshots.transfers.is_receiving());
    }
}

/// Notifies the heartbeat table when this member gains or loses leadership.
async fn watch_leadership(raft: Raft, liveness: Arc<Liveness>) {
    let mut metrics = raft.metrics();
    loop {
        metrics.mark_unchanged();
        let leads = is_leader(&raft);
        liveness.set_leading(leads, Instant::now());
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// Returns the window within which disk failures count as simultaneous.
fn simultaneous_failure_window_ms(config: &Config) -> u64 {
    (config.raw.down_after_ms / SIMULTANEOUS_FAILURE_WINDOW_DIVISOR)
        .max(MIN_SIMULTANEOUS_FAILURE_WINDOW_MS)
}
