//! Starts and connects a validator's components, and runs them until shutdown.

use std::sync::{Arc, Weak};

use tokio::sync::{mpsc, oneshot};
use wmall_chain_api::GenesisFiles;
use wmall_client_store::ClientConfig;
use wmall_keys::SigningKey;
use wmall_rbft::Rbft;
use wmall_runtime::control::Control;
use wmall_runtime::metrics::Metrics;
use wmall_runtime::ops::Telemetry;
use wmall_runtime::{FolderLock, Running, Shutdown, supervisor};
use wmall_tasks::SpawnBoxed;

use super::check::load_archive_store_config;
use super::monitor::monitor_validator_status;
use super::ops::{NODE_ROLE_NAME, ValidatorOps};
use super::parts::ValidatorParts;
use super::prune::prune_follower_blocks;
use super::snapshot::control_socket_handler;
use super::start::{LogDiskOpener, OpenedDataDir, open_data_dir, real_disk_opener};
use crate::archive::{
    ArchiveReader, ArchiveSettings, SegmentCatalog, archive_snapshots, run_archive_tasks,
    wait_for_unsupported_level,
};
use crate::config::{Config, FollowersConfig, NodeConfig};
use crate::consensus::{
    Engine, EngineMetrics, EngineParts, EngineSigner, EventChannels, LocalEvent,
};
use crate::error::RunError;
use crate::execution::Executor;
use crate::index::{refill_index, update_index};
use crate::network::{FollowerPolicy, Peers, Upstreams, create_inbox_queues};
use crate::rpc;
use crate::storage::reader::BlockReader;
use crate::sync::{ArchiveRecovery, HistoryFetcher, spread_revocations};

/// Runs a validator until shutdown is requested or a fatal error occurs.
///
/// The future is boxed so that it is compiled once here, instead of in every program that runs a validator.
pub fn run(config: Config, shutdown: Shutdown) -> Running<RunError> {
    run_node(config.into(), shutdown)
}

/// Like [`run`], with all settings.
pub fn run_node(node: NodeConfig, shutdown: Shutdown) -> Running<RunError> {
    let disks = real_disk_opener(&node.config.raw.data_dir);
    Box::pin(run_on_disks(node, disks, shutdown, oneshot::channel().0))
}

/// Runs a validator with its logs on the given `disks`. Tests receive its components through
/// `parts_sender`.
pub(crate) async fn run_on_disks(
    node: NodeConfig,
    disks: LogDiskOpener,
    shutdown: Shutdown,
    parts_sender: oneshot::Sender<Weak<ValidatorParts>>,
) -> Result<(), RunError> {
    let config = &node.config;
    let key = SigningKey::load(&config.raw.key)?;
    let genesis = GenesisFiles::new(&config.raw.genesis).load()?;
    let rule = genesis.archive;
    let time = genesis.time;
    let store = load_archive_store_config(&node, &genesis)?;

    let _lock = FolderLock::acquire(&config.raw.data_dir)?;
    let control = Control::bind(&config.raw.data_dir).map_err(RunError::Control)?;

    let own_key = key.clone();
    let settings = config.clone();
    // Opening may replay many blocks, so it runs on a blocking thread.
    let opened =
        wmall_tasks::blocking(move || open_data_dir(&settings, &disks, &own_key, &genesis)).await;
    let OpenedDataDir {
        parts,
        votes,
        config: parameters,
        is_copy,
        is_closed,
    } = opened.map_err(|_| RunError::Ended("the task that opens the data directory"))??;
    let _ = parts_sender.send(Arc::downgrade(&parts));

    let (own, own_events) = mpsc::unbounded_channel();
    let (to_engine, inbox) = create_inbox_queues();
    let address = config.raw.listen;
    let chain = parts.ledger.chain;
    let followers = follower_policy(config, is_closed, &parts);
    let peers = Peers::bind(
        address,
        key.clone(),
        parts.network_handles(),
        to_engine,
        followers,
        Upstreams::new(node.upstream.clone()),
    );
    let peers = peers.map_err(|why| RunError::Listen { address, why })?;

    let report = own.clone();
    // A send fails only if the engine has stopped.
    let report = move |block| drop(report.send(LocalEvent::Executed(block)));
    let executor = Executor::start(parts.chain_extender(), parts.batches.clone(), report);
    let executor = executor.map_err(|_| RunError::Ended("the executor"))?;

    let durable = votes.logged_state().clone();
    let archived = durable.archived;
    let signer = EngineSigner::new(key.clone(), own.clone());
    let replica = Rbft::with_background_signer(
        chain,
        parameters,
        key.public(),
        Box::new(signer.clone()),
        durable,
    )?;
    let (reader, catalog) = open_block_reader(&parts, rule.and(store.as_ref()))?;
    peers.reader.get_or_init(|| reader.clone());

    let metrics = Metrics::of_process(NODE_ROLE_NAME)?;
    let name = config.raw.name.clone();
    let api = rpc::Api::new(
        &config.raw,
        &key,
        parts.rpc_handles(peers.clone(), reader.clone()),
    );
    if let Some(rpc) = &config.raw.rpc {
        rpc::serve(rpc, api.clone(), &metrics, shutdown.clone()).await?;
    }

    let ops = ValidatorOps::new(api.clone(), &metrics, store.as_ref())?;
    let engine_metrics = EngineMetrics::new(&metrics)?;
    let telemetry = Telemetry::new(ops, metrics);
    api.attach_telemetry(&telemetry);
    telemetry
        .clone()
        .serve(config.raw.ops.clone(), shutdown.clone())
        .await?;

    tracing::info!(%name, listen = %address, chain = %chain.0, "validator up");
    supervisor::ready();

    let serving = wmall_tasks::spawn(peers.clone().serve());
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn_boxed(control.serve(control_socket_handler(executor.clone())));
    let outgrown = wait_for_unsupported_level(store.clone(), &name);

    if rule.is_some() && store.is_none() {
        let pruning = prune_follower_blocks(parts.ledger.clone(), parts.index.clone());
        tasks.spawn_boxed(pruning);
    }

    // Consensus waits on this channel before it starts. If the chain has no archive, the closure
    // below never runs and the sender `found` is dropped, which ends the wait.
    let (found, newer_certificates) = oneshot::channel();
    let recovery = rule
        .zip(store)
        .zip(catalog)
        .map(|((rule, store), catalog)| {
            let peers = peers.clone();
            let clock = parts.clock.clone();
            let reader = reader.clone();
            let index = parts.index.clone();
            let settings = ArchiveSettings {
                rule,
                genesis_time: time,
                store,
                peers,
                clock,
                reader,
                index,
                archived,
                catalog,
                newer_certificates: found,
            };
            start_archive(&parts, own.clone(), settings, &mut tasks)
        });

    let engine = EngineParts {
        ledger: parts.ledger.clone(),
        batches: parts.batches.clone(),
        mempool: parts.mempool.clone(),
        clock: parts.clock.clone(),
        status: parts.consensus.clone(),
        archive: parts.archive.clone(),
        syncer: Arc::new(parts.syncer(peers.clone(), executor.clone())),
        key: signer,
        votes,
        is_copy,
        executor,
        peers: peers.clone(),
        recovery,
        local_events: own,
        advertise: config.raw.advertise.as_ref().map(ToString::to_string),
        moved: config.raw.moved.clone(),
        metrics: engine_metrics,
    };
    let events = EventChannels {
        local: own_events,
        inbound: inbox,
        newer_certificates,
    };

    let access = config.raw.rpc.as_ref().and_then(|rpc| rpc.access.as_ref());
    let token_file = access.map(|access| access.tokens.clone());
    tasks.spawn_boxed(spread_revocations(
        parts.revocations.clone(),
        peers.clone(),
        key,
        token_file,
    ));
    start_indexing(&parts, &peers, reader, &mut tasks);
    tasks.spawn_boxed(monitor_validator_status(api));

    let outcome = tokio::select! {
        outcome = Engine::new(engine, replica).run(events, shutdown.clone()) => outcome,
        refused = outgrown => Err(RunError::OtherRelease(refused)),
    };

    // Stop the RPC and operations servers along with the engine.
    shutdown.request();
    serving.abort();
    tasks.abort_all();
    peers.close().await;
    parts.ledger.flush().await;
    parts.fetched.iter().for_each(|fetched| fetched.flush());
    parts.index.iter().for_each(|index| index.flush());
    outcome
}

/// Starts the tasks that keep the index complete, if the node has one.
fn start_indexing(
    parts: &ValidatorParts,
    peers: &Arc<Peers>,
    reader: BlockReader,
    tasks: &mut tokio::task::JoinSet<()>,
) {
    let Some(index) = &parts.index else { return };
    tasks.spawn_boxed(update_index(index.clone(), reader.clone()));
    tasks.spawn_boxed(refill_index(index.clone(), reader));

    if let Some(fetched) = &parts.fetched {
        let fetcher = HistoryFetcher {
            ledger: parts.ledger.clone(),
            peers: peers.clone(),
            index: index.clone(),
            fetched: fetched.clone(),
        };
        tasks.spawn_boxed(fetcher.run());
    }
}

/// Returns the policy that decides which followers may connect. If the configuration has no
/// `[followers]` section, unlisted followers are rejected if `is_closed` is set, and accepted
/// otherwise.
fn follower_policy(
    config: &Config,
    is_closed: bool,
    parts: &ValidatorParts,
) -> Arc<FollowerPolicy> {
    let unset = FollowersConfig {
        allow: Vec::new(),
        open: !is_closed,
    };
    let has_rpc_tokens = config
        .raw
        .rpc
        .as_ref()
        .is_some_and(|rpc| rpc.access.is_some());
    FollowerPolicy::with_live_updates(
        config.raw.followers.as_ref().unwrap_or(&unset),
        has_rpc_tokens,
        parts.ledger.key_records.is_some(),
    )
}

/// Returns the reader of executed blocks and, if the chain is archived in `store`, the catalog of its segments.
fn open_block_reader(
    parts: &ValidatorParts,
    store: Option<&ClientConfig>,
) -> Result<(BlockReader, Option<Arc<SegmentCatalog>>), RunError> {
    let Some(store) = store else {
        return Ok((parts.block_reader(None), None));
    };

    let catalog = SegmentCatalog::open(&parts.ledger.directory);
    let catalog = Arc::new(
        catalog.map_err(|e| RunError::Folders(format!("cannot open the segment catalog: {e}")))?,
    );
    let pruned = ArchiveReader::new(store.clone(), &parts.ledger, catalog.clone());
    Ok((parts.block_reader(Some(Arc::new(pruned))), Some(catalog)))
}

/// Starts the tasks that write and maintain the archive, and returns the handle for catching up from it.
fn start_archive(
    parts: &ValidatorParts,
    own: mpsc::UnboundedSender<LocalEvent>,
    settings: ArchiveSettings,
    tasks: &mut tokio::task::JoinSet<()>,
) -> Arc<ArchiveRecovery> {
    let recovery = ArchiveRecovery::new((settings.rule, settings.store.clone()), &parts.ledger);
    // A send fails only if the engine has stopped.
    let notify = Arc::new(move |event| drop(own.send(LocalEvent::Archive(event))));
    tasks.spawn_boxed(archive_snapshots(
        parts.archive_context(),
        settings.store.clone(),
    ));
    tasks.spawn_boxed(run_archive_tasks(parts.archive_context(), notify, settings));
    Arc::new(recovery)
}
