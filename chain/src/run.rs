//! Running a validator: its parts, connected, until it is to stop.

use std::sync::{Arc, Weak};

use tokio::sync::{mpsc, oneshot};
use wmall_chain_api::{GenesisFiles, KeyFile};

use wmall_rbft::Rbft;
use wmall_runtime::control::Control;
use wmall_runtime::metrics::Metrics;
use wmall_runtime::ops::Telemetry;
use wmall_runtime::{FolderLock, Running, Shutdown, supervisor};

use crate::archive::{ArchiveSettings, Catalog, Library, Recovery, archive, archive_snapshots, outgrown};
use crate::check::archive_store;
use crate::config::{Config, FollowersConfig};
use crate::engine::{Engine, EngineParts, Events};
use crate::error::RunError;
use crate::event::{Own, queues};
use crate::execution::Executor;
use crate::history::keep_index;
use crate::metrics::EngineMetrics;
use crate::monitor::monitor;
use crate::ops::{ROLE, ValidatorOps};
use crate::peers::{Followers, Peers};
use crate::refill::refill_index;
use crate::rpc;
use crate::shared::Shared;
use crate::snapshot_command::answers;
use crate::start::{Disks, Opened, open, real_disks};

/// Runs until a stop is asked for. The error tells why it can't go on.
///
/// Its future is boxed, so that it is compiled here and not again in each program that runs one.
pub fn run(config: Config, shutdown: Shutdown) -> Running<RunError> {
    let disks = real_disks(&config.raw.data_dir);
    Box::pin(run_on(config, disks, shutdown, oneshot::channel().0))
}

/// Runs a validator whose logs are on other disks than its folder's. Tests and benchmarks get its parts
/// through `inside`.
pub(crate) async fn run_on(
    config: Config,
    disks: Disks,
    shutdown: Shutdown,
    inside: oneshot::Sender<Weak<Shared>>,
) -> Result<(), RunError> {
    let key = KeyFile::load(&config.raw.key)?;
    let genesis = GenesisFiles::new(&config.raw.genesis).load()?;
    let (rule, time) = (genesis.archive, genesis.time);
    let store = archive_store(&config, &genesis)?;
    let _lock = FolderLock::acquire(&config.raw.data_dir)?;
    let control = Control::bind(&config.raw.data_dir).map_err(RunError::Control)?;
    let (own_key, settings) = (key.clone(), config.clone());
    // A replay may take a while.
    let opened = tokio::task::spawn_blocking(move || open(&settings, &disks, &own_key, &genesis)).await;
    let Opened { shared, votes, config: parameters, is_closed } =
        opened.map_err(|_| RunError::Ended("opening the folder"))??;
    let _ = inside.send(Arc::downgrade(&shared));

    let (own, own_events) = mpsc::unbounded_channel();
    let (to_engine, heard) = queues();
    let address = config.raw.listen;
    let peers =
        Peers::bind_with(address, key.clone(), shared.clone(), to_engine, followers(&config, is_closed));
    let peers = peers.map_err(|why| RunError::Listen { address, why })?;
    let report = own.clone();
    let executor = Executor::start(shared.clone(), move |block| {
        // The engine is gone only when the process stops.
        let _ = report.send(Own::Executed(block));
    });
    let executor = executor.map_err(|_| RunError::Ended("the executor"))?;
    let durable = votes.durable().clone();
    let archived = durable.archived;
    let signer = (key.public(), Box::new(key.signer()) as Box<_>);
    let replica = Rbft::new(shared.chain, parameters, signer, durable)?;

    let metrics = Metrics::of_process(ROLE)?;
    let name = config.raw.name.clone();
    let api = rpc::Api::new(&config.raw, key.public(), shared.clone(), peers.clone());
    if let Some(rpc) = &config.raw.rpc {
        rpc::serve(rpc, api.clone(), &metrics, shutdown.clone()).await?;
    }
    let ops = ValidatorOps::new(api.clone(), &metrics, store.as_ref())?;
    let engine_metrics = EngineMetrics::new(&metrics)?;
    let telemetry = Telemetry::new(ops, metrics);
    api.show(&telemetry);
    telemetry.clone().serve(config.raw.ops.clone(), shutdown.clone()).await?;
    tracing::info!(%name, listen = %address, chain = %shared.chain.0, "validator up");
    supervisor::ready();
    let serving = tokio::spawn(peers.clone().serve());
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(control.serve(answers(executor.clone())));
    let outgrown = outgrown(store.clone(), &name);
    let (found, newer_certificates) = oneshot::channel();
    let recovery = match rule.zip(store) {
        Some((rule, store)) => {
            let catalog = Catalog::open(&shared.folder);
            let catalog =
                Arc::new(catalog.map_err(|e| RunError::Folders(format!("the segment catalog: {e}")))?);
            let peers = peers.clone();
            let settings =
                ArchiveSettings { rule, time, store, peers, archived, catalog, newer_certificates: found };
            Some(start_archive(&shared, &own, settings, &mut tasks))
        }
        None => {
            drop(found);
            None
        }
    };
    let advertise = config.raw.advertise.as_ref().map(ToString::to_string);
    let parts = EngineParts {
        shared: shared.clone(),
        key,
        votes,
        executor,
        peers: peers.clone(),
        recovery,
        own,
        advertise,
        moved: config.raw.moved.clone(),
        metrics: engine_metrics,
    };
    let events = Events { own: own_events, heard, newer_certificates };
    if let Some(index) = &shared.index {
        tasks.spawn(keep_index(index.clone(), shared.clone()));
        tasks.spawn(refill_index(index.clone(), shared.clone()));
    }
    tasks.spawn(monitor(api, shared.clone()));
    let outcome = tokio::select! {
        outcome = Engine::new(parts, replica).run(events, shutdown.clone()) => outcome,
        refused = outgrown => Err(RunError::OtherRelease(refused)),
    };
    // Answers to users and operators end with the engine.
    shutdown.request();
    serving.abort();
    tasks.abort_all();
    peers.close().await;
    flush(&shared).await;
    outcome
}

/// Returns the follower policy. `is_closed` applies if the configuration has no `[followers]` section.
fn followers(config: &Config, is_closed: bool) -> Arc<Followers> {
    let unset = FollowersConfig { allow: Vec::new(), open: !is_closed };
    let has_rpc_tokens = config.raw.rpc.as_ref().is_some_and(|rpc| rpc.access.is_some());
    Followers::live(config.raw.followers.as_ref().unwrap_or(&unset), has_rpc_tokens)
}

/// Starts the tasks that write and maintain the archive, and returns the handle for catching up from it.
fn start_archive(
    shared: &Arc<Shared>,
    own: &mpsc::UnboundedSender<Own>,
    settings: ArchiveSettings,
    tasks: &mut tokio::task::JoinSet<()>,
) -> Arc<Recovery> {
    let ArchiveSettings { rule, store, peers, catalog, .. } = &settings;
    // It is set once.
    let _ = shared.library.set(Library::new(store.clone(), shared.chain, catalog.clone()));
    let recovery =
        Recovery::new((*rule, store.clone()), peers.clone(), &shared.folder, shared.client.clone());
    tasks.spawn(archive_snapshots(shared.clone(), store.clone()));
    tasks.spawn(archive(shared.clone(), own.clone(), settings));
    Arc::new(recovery)
}

/// Writes the views out, so that the next start has less to replay.
async fn flush(shared: &Shared) {
    // A thread that reads the state is in the way of the next start.
    let snapshots = shared.snapshots.clone();
    let _ = tokio::task::spawn_blocking(move || snapshots.interrupt()).await;
    shared.state().flush();
    shared.blocks.flush();
    shared.index.iter().for_each(|index| index.flush());
}
