//! Assembles a metadata node and runs it until shutdown.
//!
//! Besides openraft's own tasks, it runs the proposer, read-index rounds, garbage collection, backups, the
//! leadership watcher, the watchdog feeder, the RPC server and the operations endpoint. All of them stop on
//! shutdown or when the process exits.

use std::sync::Arc;
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::storage::RaftLogStorage;
use tokio::task::JoinHandle;
use wmall_proto::MetadataAddress;
use wmall_proto::ids::ClusterId;
use wmall_proto::trust::TrustStage;
use wmall_runtime::machine::Budget;
use wmall_runtime::metrics::Metrics;
use wmall_runtime::{FolderLock, Running, Shutdown, supervisor};
use wmall_state::State;
use wmall_transport::{
    Authority, Endpoint, Identity, Issuer, JoinServer, RenewBy, Renewal, Target,
};

use crate::check::{check_identity, load_member_identity};
use crate::config::{Config, ConfigFile};
use crate::init::other_metadata_nodes;
use crate::join::CertificateLifetimes;
use crate::leader::challenge_outcomes;
use crate::ops::NODE_ROLE_NAME;
use crate::parts::{NodeComponents, RaftStorageHandles};
use crate::raft::position::log_id_to_openraft;
use crate::raft::{LogStore, NotAMember, SnapshotFolder};
use crate::run_error::RunError;
use crate::superseded::wait_until_superseded;
use crate::types::{Member, Raft};
use crate::view::{self, ViewError};
use crate::{bootstrap, catch_up, free_space};

/// Runs a metadata node until shutdown is requested or an essential component fails.
///
/// The future is boxed so that it is compiled once in this crate, not again in every program that runs a
/// node.
pub fn run(config: Config, shutdown: Shutdown) -> Running<RunError> {
    Box::pin(run_node(config, false, Budget::default(), shutdown))
}

/// Like [`run`], but also takes the settings that only `ConfigFile` has. Internal and unstable.
pub fn run_file((file, config): (ConfigFile, Config), shutdown: Shutdown) -> Running<RunError> {
    Box::pin(run_node(config, file.encrypt_backups, file.cache, shutdown))
}

async fn run_node(
    config: Config,
    encrypts_backups: bool,
    cache: Budget,
    shutdown: Shutdown,
) -> Result<(), RunError> {
    let open_files = wmall_runtime::files::raise_limit();
    let data_dir = config.raw.data_dir.clone();
    view::set_limits(&data_dir, cache, open_files);

    let not_initialised = || RunError::NotInitialised(data_dir.display().to_string());
    let born = load_member_identity(&config)?.ok_or_else(not_initialised)?;
    let _lock = FolderLock::acquire(&data_dir)?;

    // The ballast file reserves disk space for emergencies. Handle it first, because on a full
    // volume nothing else can be opened until its space is released.
    let ballast = free_space::set_up_ballast_file(&data_dir, &config.raw.volume);

    let lifetimes = CertificateLifetimes {
        node: Duration::from_millis(config.raw.node_certificate_ms),
        user: Duration::from_millis(config.raw.user_certificate_ms),
    };
    let stage = Authority::load(&config.raw.identity_dir)?.stage();
    let issuer = Arc::new(Issuer::load(&config.raw.identity_dir)?);
    let renewal = Renewal {
        folder: config.raw.identity_dir.clone(),
        by: RenewBy::Issuer(issuer, lifetimes.node),
    };
    let identity = load_identity(&config, &renewal, stage).await?;
    let cluster = identity.cluster();

    let endpoint = Endpoint::server(config.raw.listen, &identity)?;
    // Also try the configured addresses: if all members have moved, those in the Raft log are stale.
    let configured: Vec<Target> = other_metadata_nodes(&config)
        .into_iter()
        .map(|(_, target)| target)
        .collect();
    endpoint.also_at(&configured);

    let join_port = config
        .raw
        .join_listen
        .map(|address| JoinServer::bind(address, &identity))
        .transpose()?;
    let join_port = join_port.map(Arc::new);

    let Some(storage) = open_storage(&config, &endpoint, cluster, &shutdown).await? else {
        return Ok(());
    };
    let RaftStorageHandles { log, state, .. } = storage.clone();
    check_feature_level(&config, &state)?;

    let pristine = log.has_no_vote_or_entries();
    let own = (cluster, endpoint.clone());
    let parts = NodeComponents::start(&config, born, own, storage, lifetimes).await?;

    let metrics = Metrics::of_process(NODE_ROLE_NAME)?;
    let mut tasks = parts.spawn_tasks(ballast, encrypts_backups, challenge_outcomes(&metrics)?);
    tasks.extend(start_tasks(&parts, &endpoint, renewal, join_port));
    let admission = crate::admission::add_self(
        config.clone(),
        pristine,
        endpoint.clone(),
        parts.raft.clone(),
    );
    tasks.push(wmall_tasks::spawn(admission));
    wmall_runtime::files::show_limit(&metrics, open_files)?;

    let service = Arc::new(parts.build_rpc_service(&endpoint, metrics)?);
    service
        .telemetry
        .clone()
        .serve(config.raw.ops.clone(), shutdown.clone())
        .await?;
    if let Some(dashboard) = &parts.dashboard {
        dashboard
            .serve(shutdown.clone())
            .await
            .map_err(RunError::Dashboard)?;
    }

    tracing::info!(
        name: "metadata_node_up",
        name = %config.raw.name, listen = %config.raw.listen, open_files,
        "metadata node started"
    );

    // Report readiness to the supervisor once a leader is known, or the wait times out.
    let raft = parts.raft.clone();
    wmall_tasks::spawn(async move {
        let has_leader = |metrics: &RaftMetrics<u64, Member>| metrics.current_leader.is_some();
        let _ = raft
            .wait(Some(supervisor::STARTS_WITHIN))
            .metrics(has_leader, "a leader")
            .await;
        supervisor::ready();
    });

    let bootstrap_and_watch = async {
        if pristine && !config.raw.join {
            bootstrap::ensure_cluster(&config, born, &endpoint, &log, &parts.raft).await?;
        }
        Err(parts.peers.wait_for_invalid_membership().await)
    };
    let outcome = tokio::select! {
        () = endpoint.serve(service) => Ok(()),
        stopped = bootstrap_and_watch => stopped.map_err(RunError::NotAMember),
        by = wait_until_superseded(&parts.raft, &state, &parts.liveness, &parts.confirmation, &endpoint) => {
            Err(NotAMember::Stranger { id: config.id, by }.into())
        }
        unsupported_level = poll_until_some(|| check_feature_level(&config, &state).err()) => Err(unsupported_level),
        () = shutdown.requested() => Ok(()),
        failed = wait_for_storage_failure(&state, &parts.raft) => Err(failed),
    };

    tasks.iter().for_each(JoinHandle::abort);
    endpoint.close().await;
    let _ = tokio::time::timeout(wmall_runtime::shutdown::GRACE, parts.raft.shutdown()).await;
    state.flush();
    outcome
}

/// Starts the watchdog feeder, certificate renewal and, if configured, the join server.
fn start_tasks(
    parts: &NodeComponents,
    endpoint: &Endpoint,
    renewal: Renewal,
    join_port: Option<Arc<JoinServer>>,
) -> Vec<JoinHandle<()>> {
    let port_to_renew = join_port.clone();
    let mut tasks = vec![wmall_tasks::spawn(feed_watchdog(parts.raft.clone()))];
    tasks.push(wmall_tasks::spawn(renewal.run(
        endpoint.clone(),
        move |identity| {
            if let Some(Err(error)) = port_to_renew.as_ref().map(|port| port.renew(identity)) {
                tracing::error!(
                    name: "the_join_port_can_t_show_the_new_certificate",
                    %error,
                    "cannot install the renewed certificate on the join port"
                );
            }
        },
    )));

    if let Some(port) = join_port {
        let enrollment = parts.enrollment.clone();
        tasks.push(wmall_tasks::spawn(
            async move { port.serve(enrollment).await },
        ));
    }
    tasks
}

/// Opens the Raft log, the snapshots and the state database.
///
/// If neither the state database nor a snapshot reaches the start of the log, first fetches a snapshot from
/// the other members. Returns `None` if shutdown is requested meanwhile.
async fn open_storage(
    config: &Config,
    endpoint: &Endpoint,
    cluster: ClusterId,
    shutdown: &Shutdown,
) -> Result<Option<RaftStorageHandles>, RunError> {
    let data_dir = &config.raw.data_dir;
    let log = LogStore::open(
        &data_dir.join("raft"),
        cluster.0,
        config.id,
        config.raw.name.as_str(),
    )?;
    let snapshots = Arc::new(SnapshotFolder::open(
        &data_dir.join("snapshots"),
        cluster.0,
    )?);
    let mut log = log.require_snapshot_before_purge(snapshots.watch_published_index());

    let state = match view::open(data_dir, &log, &snapshots) {
        // With no other members configured there is nowhere to fetch from, and the node must be added again.
        Err(ViewError::Gap { purged }) if !other_metadata_nodes(config).is_empty() => {
            let address = |(name, target): (_, Target)| MetadataAddress {
                name,
                address: target.address,
            };
            let others: Vec<_> = other_metadata_nodes(config)
                .into_iter()
                .map(address)
                .collect();
            let fetching = catch_up::fetch_snapshot(endpoint, &others, purged, &snapshots);
            if shutdown.or(fetching).await.is_none() {
                return Ok(None);
            }

            let state = view::open(data_dir, &log, &snapshots)?;
            // If the snapshot is ahead of the log, make the log continue after it.
            if let Some(applied) = state
                .applied()
                .log_id
                .filter(|applied| applied.index > log.last_index())
            {
                log.purge(log_id_to_openraft(&applied))
                    .await
                    .map_err(|e| RunError::Raft(e.to_string()))?;
            }
            state
        }
        opened => opened?,
    };

    // The log ends before the last applied entry, so the log alone was lost or restored from an older copy.
    if let Some(applied) = state
        .applied()
        .log_id
        .filter(|applied| applied.index > log.last_index())
    {
        let last = log.last_index();
        let acknowledged = applied.index;
        let by = "its own state database".into();
        return Err(NotAMember::RolledBack {
            last,
            acknowledged,
            by,
        }
        .into());
    }

    Ok(Some(RaftStorageHandles {
        log,
        snapshots,
        state: Arc::new(state),
    }))
}

/// Loads the node's identity and renews the certificate first if it is due, or older than the issuers' `stage`.
///
/// The certificate may have expired during a long downtime, or may not be valid yet after a clock error. A
/// metadata node holds the issuer, so it can renew its own certificate.
async fn load_identity(
    config: &Config,
    renewal: &Renewal,
    stage: TrustStage,
) -> Result<Identity, RunError> {
    let mut identity = Identity::load(&config.raw.identity_dir)?;
    if identity.peer().is_due(wmall_runtime::clock::now_ms()) || identity.trust_stage() < stage {
        identity = renewal.renew().await.map_err(RunError::Renewal)?;
    }

    check_identity(config, &identity)?;
    Ok(identity)
}

/// Feeds the watchdog for as long as the Raft core responds.
async fn feed_watchdog(raft: Raft) {
    const WATCHDOG_FEED_INTERVAL: Duration = Duration::from_secs(5);
    while raft.with_raft_state(|_| ()).await.is_ok() {
        supervisor::alive();
        tokio::time::sleep(WATCHDOG_FEED_INTERVAL).await;
    }
}

/// Fails if this release does not support the cluster's feature level, as happens when a node is downgraded
/// after the level was raised. Such a node cannot read everything that the others write.
fn check_feature_level(config: &Config, state: &State) -> Result<(), RunError> {
    state
        .check_release(&config.raw.name)
        .map_err(RunError::OtherRelease)
}

/// Waits until the state database fails or Raft stops unexpectedly, and returns the cause.
async fn wait_for_storage_failure(state: &State, raft: &Raft) -> RunError {
    tokio::select! {
        // A failed state database cannot be trusted, and only a restart rebuilds it.
        why = poll_until_some(|| state.failed()) => RunError::ViewFailed(why),
        why = wait_for_raft_failure(raft) => match state.failed() {
            // A state database failure also stops Raft, so report it as the root cause.
            Some(error) => RunError::ViewFailed(error),
            None => RunError::Raft(why),
        },
    }
}

/// Calls `check` every 500 ms until it returns a value.
async fn poll_until_some<T>(check: impl Fn() -> Option<T>) -> T {
    const POLL_INTERVAL: Duration = Duration::from_millis(500);
    loop {
        if let Some(seen) = check() {
            return seen;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until Raft stops unexpectedly and returns the reason.
async fn wait_for_raft_failure(raft: &Raft) -> String {
    // The full metrics change with every heartbeat and commit. Both channels close when Raft stops.
    let mut server_metrics = raft.server_metrics();
    while server_metrics.changed().await.is_ok() {}

    match &raft.metrics().borrow().running_state {
        Err(fatal) => fatal.to_string(),
        Ok(()) => "the Raft task exited".into(),
    }
}
