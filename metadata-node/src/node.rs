//! Puts the parts together and runs them until a stop is asked for.
//!
//! Tasks beside openraft's own: the proposer, the read-index rounds, the collector, backups, the watch on
//! leadership, the watchdog's feeder, the server with its connections, the operations endpoint. All end with
//! the process or with the shutdown.

use std::sync::Arc;
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::storage::RaftLogStorage;
use tokio::task::JoinHandle;
use wmall_proto::MetadataAddress;
use wmall_proto::ids::ClusterId;
use wmall_runtime::metrics::Metrics;
use wmall_runtime::{FolderLock, Running, Shutdown, supervisor};
use wmall_state::State;
use wmall_transport::{Endpoint, Identity, Issuer, JoinServer, RenewBy, Renewal, Target};

use crate::check::{check_identity, load_born};
use crate::config::Config;
use crate::init::others;
use crate::join::Lifetimes;
use crate::leader::challenge_outcomes;
use crate::ops::ROLE;
use crate::parts::{Parts, Storage};
use crate::raft::position::to_raft;
use crate::raft::{LogStore, NotAMember, SnapshotFolder};
use crate::run_error::RunError;
use crate::types::{Member, Raft};
use crate::view::{self, ViewError};
use crate::{bootstrap, catch_up, gauge};

/// Runs a metadata node until the shutdown is requested or something it can't do without fails.
///
/// Its future is boxed, so that it is compiled here and not again in each program that runs one.
pub fn run(config: Config, shutdown: Shutdown) -> Running<RunError> {
    Box::pin(run_node(config, shutdown))
}

async fn run_node(config: Config, shutdown: Shutdown) -> Result<(), RunError> {
    let open_files = wmall_runtime::files::raise_limit();
    let folder = config.raw.data_dir.clone();
    let no_member = || RunError::NotInitialised(folder.display().to_string());
    let born = load_born(&config)?.ok_or_else(no_member)?;
    let _lock = FolderLock::acquire(&folder)?;
    // On a full volume nothing could be opened beside it.
    let ballast = gauge::ballast(&folder, &config.raw.volume);
    let lifetimes = Lifetimes {
        node: Duration::from_millis(config.raw.node_certificate_ms),
        user: Duration::from_millis(config.raw.user_certificate_ms),
    };
    let issuer = Arc::new(Issuer::load(&config.raw.identity_dir)?);
    let renewal = Renewal {
        folder: config.raw.identity_dir.clone(),
        by: RenewBy::Issuer(issuer.clone(), lifetimes.node),
    };
    let identity = load_identity(&config, &renewal).await?;
    let cluster = identity.cluster();
    let endpoint = Endpoint::server(config.raw.listen, &identity)?;
    // After all have moved, the addresses in the log are dead, and those of the configuration are right.
    let configured: Vec<Target> = others(&config).into_iter().map(|(_, target)| target).collect();
    endpoint.also_at(&configured);
    let join_port = config.raw.join_listen.map(|address| JoinServer::bind(address, &identity)).transpose()?;
    let join_port = join_port.map(Arc::new);
    let Some(storage) = open_storage(&config, &endpoint, cluster, &shutdown).await? else { return Ok(()) };
    let Storage { log, state, .. } = storage.clone();
    check_level(&config, &state)?;
    let pristine = log.is_pristine();
    let own = (cluster, endpoint.clone());
    let parts = Parts::start(&config, born, own, storage, (issuer, lifetimes)).await?;
    let metrics = Metrics::of_process(ROLE)?;
    let mut tasks = parts.tasks(ballast, challenge_outcomes(&metrics)?);
    tasks.extend(start_tasks(&parts, &endpoint, (renewal, join_port)));
    wmall_runtime::files::show_limit(&metrics, open_files)?;
    let service = Arc::new(parts.service(&endpoint, metrics)?);
    service.telemetry.clone().serve(config.raw.ops.clone(), shutdown.clone()).await?;
    if let Some(dashboard) = &parts.dashboard {
        dashboard.serve(shutdown.clone()).await.map_err(RunError::Dashboard)?;
    }
    tracing::info!(name = %config.raw.name, listen = %config.raw.listen, open_files, "metadata node started");
    let raft = parts.raft.clone();
    tokio::spawn(async move {
        let led = |metrics: &RaftMetrics<u64, Member>| metrics.current_leader.is_some();
        let _ = raft.wait(Some(supervisor::STARTS_WITHIN)).metrics(led, "a leader").await;
        supervisor::ready();
    });
    let beginning = async {
        if pristine && !config.raw.join {
            bootstrap::begin(&config, born, &endpoint, &log, &parts.raft).await?;
        }
        Err(parts.peers.stopped().await)
    };
    let outcome = tokio::select! {
        () = endpoint.serve(service) => Ok(()),
        stopped = beginning => stopped.map_err(RunError::NotAMember),
        outgrown = once_seen(|| check_level(&config, &state).err()) => Err(outgrown),
        () = shutdown.requested() => Ok(()),
        failed = storage_failed(&state, &parts.raft) => Err(failed),
    };
    tasks.iter().for_each(JoinHandle::abort);
    endpoint.close().await;
    let _ = tokio::time::timeout(wmall_runtime::shutdown::GRACE, parts.raft.shutdown()).await;
    state.flush();
    outcome
}

/// Starts the renewal of the certificate, and the port for nodes that join.
fn start_tasks(
    parts: &Parts,
    endpoint: &Endpoint,
    (renewal, join_port): (Renewal, Option<Arc<JoinServer>>),
) -> Vec<JoinHandle<()>> {
    let shown = join_port.clone();
    let mut tasks = vec![tokio::spawn(feed_watchdog(parts.raft.clone()))];
    tasks.push(tokio::spawn(renewal.run(endpoint.clone(), move |identity| {
        if let Some(Err(error)) = shown.as_ref().map(|port| port.renew(identity)) {
            tracing::error!(%error, "cannot install the renewed certificate on the join port");
        }
    })));
    if let Some(port) = join_port {
        let enrollment = parts.enrollment.clone();
        tasks.push(tokio::spawn(async move { port.serve(enrollment).await }));
    }
    tasks
}

/// Opens the log, the snapshots and the state. A member whose view and snapshots do not reach its log fetches
/// a snapshot of the others first. None if a stop was asked for meanwhile.
async fn open_storage(
    config: &Config,
    endpoint: &Endpoint,
    cluster: ClusterId,
    shutdown: &Shutdown,
) -> Result<Option<Storage>, RunError> {
    let folder = &config.raw.data_dir;
    let log = LogStore::open(&folder.join("raft"), cluster.0, config.id, config.raw.name.as_str())?;
    let snapshots = Arc::new(SnapshotFolder::open(&folder.join("snapshots"), cluster.0)?);
    let mut log = log.purge_behind(snapshots.published());
    let state = match view::open(folder, &log, &snapshots) {
        // One whose configuration names no others has to be taken in anew.
        Err(ViewError::Gap { purged }) if !others(config).is_empty() => {
            let address = |(name, target): (_, Target)| MetadataAddress { name, address: target.address };
            let others: Vec<_> = others(config).into_iter().map(address).collect();
            let fetching = catch_up::fetch_snapshot(endpoint, &others, purged, &snapshots);
            if shutdown.or(fetching).await.is_none() {
                return Ok(None);
            }
            let state = view::open(folder, &log, &snapshots)?;
            // The snapshot reaches further than the log, which goes on behind it.
            if let Some(applied) = state.applied().log_id.filter(|applied| applied.index > log.last()) {
                log.purge(to_raft(&applied)).await.map_err(|e| RunError::Raft(e.to_string()))?;
            }
            state
        }
        opened => opened?,
    };
    // The log alone was put back, or lost: it ends before what this member's own view has of it.
    if let Some(applied) = state.applied().log_id.filter(|applied| applied.index > log.last()) {
        let (last, acknowledged, by) = (log.last(), applied.index, "its own state database".into());
        return Err(NotAMember::RolledBack { last, acknowledged, by }.into());
    }
    Ok(Some(Storage { log, snapshots, state: Arc::new(state) }))
}

/// A member that was off for long may find its certificate ended, and one whose clock was wrong may find it
/// ahead: it has the issuer, and renews it first.
async fn load_identity(config: &Config, renewal: &Renewal) -> Result<Identity, RunError> {
    let mut identity = Identity::load(&config.raw.identity_dir)?;
    if identity.peer().is_due(wmall_runtime::clock::now_ms()) {
        identity = renewal.renew().await.map_err(RunError::Renewal)?;
    }
    check_identity(config, &identity)?;
    Ok(identity)
}

/// Feeds the watchdog for as long as the core of Raft answers.
async fn feed_watchdog(raft: Raft) {
    const PAUSE: Duration = Duration::from_secs(5);
    while raft.with_raft_state(|_| ()).await.is_ok() {
        supervisor::alive();
        tokio::time::sleep(PAUSE).await;
    }
}

/// Refuses to run where the cluster is at a feature level that this release does not know: an earlier one was
/// put back after the level had been raised. It can't read all that the others write now.
fn check_level(config: &Config, state: &State) -> Result<(), RunError> {
    state.check_release(&config.raw.name).map_err(RunError::OtherRelease)
}

/// Returns when the view has failed, or Raft has stopped by itself.
async fn storage_failed(state: &State, raft: &Raft) -> RunError {
    tokio::select! {
        // Nothing of a view that has failed is believed any more, and only a start builds it anew.
        why = once_seen(|| state.failed()) => RunError::ViewFailed(why),
        why = raft_died(raft) => match state.failed() {
            // A view that failed stops Raft too, and is the reason.
            Some(error) => RunError::ViewFailed(error),
            None => RunError::Raft(why),
        },
    }
}

/// Looks every half second, until there is something to return.
async fn once_seen<T>(look: impl Fn() -> Option<T>) -> T {
    const LOOK: Duration = Duration::from_millis(500);
    loop {
        if let Some(seen) = look() {
            return seen;
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Returns when Raft has stopped by itself.
async fn raft_died(raft: &Raft) -> String {
    let mut metrics = raft.metrics();
    loop {
        if let Err(fatal) = &metrics.borrow_and_update().running_state {
            return fatal.to_string();
        }
        if metrics.changed().await.is_err() {
            return "the Raft task exited".into();
        }
    }
}
