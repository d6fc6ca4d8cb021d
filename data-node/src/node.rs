//! Assembles a data node and runs it until shutdown is requested.
//!
//! Tasks: the heartbeat loop, the reporters of bad pieces and stalls, certificate renewal, the key for read grants, the RPC server with its
//! connections, the operations endpoint, and for each disk backfill, scrub and range comparison. Threads, for
//! each disk: the journal writer, the index writer and the compactor.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use wmall_proto::rpc::CallKind;
use wmall_proto::{Role, Topology};
use wmall_runtime::files::check_limit;
use wmall_runtime::metrics::Metrics;
use wmall_runtime::ops::Telemetry;
use wmall_runtime::view::LsmStore;
use wmall_runtime::{Running, Shutdown};
use wmall_transport::{Endpoint, Identity, Members, RenewBy, Renewal};

use crate::backfill::Backfiller;
use crate::backfill::limiter::FetchLimiter;
use crate::config::{Budgets, Config, ConfigFile};
use crate::corrupt::report_bad_pieces;
use crate::disk::max_open_files;
use crate::disks::Disks;
use crate::foreground::Pacer;
use crate::grant_keys::GrantKeys;
use crate::heartbeat::{HeartbeatLoop, SharedState};
use crate::integrity::ranges::RangeComparer;
use crate::integrity::scrub::Scrubber;
use crate::metrics::{ActivityMetrics, BackfillMetrics, ScrubMetrics};
use crate::opening::OpeningDisks;
use crate::ops::{DataNodeStatusSource, NODE_ROLE_NAME};
use crate::peers::PeerReader;
use crate::put::PutHandler;
use crate::run_error::RunError;
use crate::service::{ReadLimits, Service};
use crate::stalls::{Stalls, report_stalls};
use crate::topology_cache::TopologyCache;
use crate::topology_file;
use crate::uncommitted::UncommittedChunks;

/// Capacity of the queue of bad pieces that are waiting to be reported.
const BAD_PIECE_QUEUE_CAPACITY: usize = 1024;

/// Runs a data node until the shutdown is requested.
///
/// The future is boxed, so that it is compiled in this crate and not again in each program that
/// runs a data node.
pub fn run(config: Config, shutdown: Shutdown) -> Running<RunError> {
    run_file(config.raw.into(), shutdown)
}

/// Like [`run`], with the settings that only the file has. Internal and unstable.
pub fn run_file(file: ConfigFile, shutdown: Shutdown) -> Running<RunError> {
    Box::pin(run_node(file, shutdown))
}

async fn run_node(file: ConfigFile, shutdown: Shutdown) -> Result<(), RunError> {
    let uses_tcp = file.tcp;
    let min_repair_rate = file.min_repair_rate;
    let budgets = Budgets::new(file.receive_buffer, file.index_cache, file.disks.len());
    let config = Config { raw: file.into() };
    for disk in &config.raw.disks {
        LsmStore::set_limits_under(&disk.path, budgets.index);
    }

    let file_limit = wmall_runtime::files::raise_limit();
    check_limit(file_limit, needed_open_files(&config).await)?;
    let identity = load_identity(&config)?;
    let cluster = identity.cluster();
    let mut opening = OpeningDisks::start(&config, cluster);
    let (open, late) = opening.wait_for_most().await?;
    let disks = Arc::new(Disks::new(cluster, open, late.clone(), budgets.index));

    let endpoint = Endpoint::server(config.raw.listen, &identity)?;
    if !uses_tcp {
        endpoint.disable_tcp();
    }
    let responsive = config.raw.disks.iter().filter(|d| !late.contains(&d.name));
    let directories = responsive.map(|d| d.path.as_path());
    let saved_map =
        topology_file::load_newest(directories, cluster).unwrap_or_else(Topology::empty);
    endpoint.set_revoked(&saved_map.revoked);
    let metadata = Arc::new(Members::new(endpoint.clone(), &config.raw.metadata));
    // The saved addresses may all be stale. The configured metadata nodes are then the fallback.
    metadata.learn(&saved_map.members);
    let map = Arc::new(TopologyCache::new(saved_map));

    let ready = Arc::new(AtomicBool::new(false));
    let (work, work_receiver) = watch::channel(Vec::new());
    let (bad, bad_receiver) = mpsc::channel(BAD_PIECE_QUEUE_CAPACITY);
    let uncommitted = Arc::new(UncommittedChunks::default());
    let stalls = Arc::new(Stalls::default());
    let shared = SharedState {
        stalls: stalls.clone(),
        disks: disks.clone(),
        map: map.clone(),
        uncommitted: uncommitted.clone(),
        ready: ready.clone(),
    };
    let heartbeats = HeartbeatLoop::new(
        config.raw.clone(),
        endpoint.clone(),
        metadata.clone(),
        shared,
        work,
    );

    let renewal = Renewal {
        folder: config.raw.identity_dir.clone(),
        by: RenewBy::Members(metadata.clone()),
    };
    let renewal = wmall_tasks::spawn(renewal.run(endpoint.clone(), |_| {}));

    let metrics = Metrics::of_process(NODE_ROLE_NAME)?;
    let peers = PeerReader {
        endpoint: endpoint.clone(),
        map: map.clone(),
        pacer: Pacer::default(),
    };
    let backfiller = Backfiller {
        peers: peers.clone(),
        stalls: stalls.clone(),
        metadata: metadata.clone(),
        disks: disks.clone(),
        map: map.clone(),
        min_rate: min_repair_rate,
        limiter: FetchLimiter::new(budgets.concurrency_factor()),
        metrics: BackfillMetrics::new(&metrics)?,
    };
    wmall_runtime::files::show_limit(&metrics, file_limit)?;
    let scrub_metrics = ScrubMetrics::new(&metrics)?;
    let activity = ActivityMetrics::new(&metrics, &backfiller.metrics, &scrub_metrics)?;
    let calls = metrics.calls(&Vec::from_iter(
        CallKind::EVERY.iter().map(|kind| kind.as_str()),
    ))?;
    let ops = DataNodeStatusSource::new(disks.clone(), endpoint.clone(), ready.clone(), &metrics)?;
    let telemetry = Telemetry::new(ops, metrics);

    let grants = Arc::new(GrantKeys::new(
        metadata.clone(),
        config.raw.identity_dir.clone(),
    ));
    let grant_refresh = wmall_tasks::spawn(grants.clone().refresh_periodically());
    let service = Arc::new(Service {
        grants,
        disks: disks.clone(),
        puts: PutHandler::new(
            endpoint.clone(),
            metadata.clone(),
            map.clone(),
            disks.clone(),
            uncommitted,
            budgets.receive_bytes,
        ),
        limits: ReadLimits::new(budgets.concurrency_factor()),
        calls,
        activity,
        telemetry: telemetry.clone(),
        bad,
        stalls: stalls.clone(),
        backups: crate::backups::BackupStore {
            disks: disks.clone(),
            metadata: metadata.clone(),
            has_leader: ready,
            busy: Arc::default(),
        },
    });
    telemetry
        .serve(config.raw.ops.clone(), shutdown.clone())
        .await?;

    let scrubber = Scrubber {
        disks: disks.clone(),
        peers,
        metadata: metadata.clone(),
        pass_duration: Duration::from_millis(config.raw.scrub_pass_ms),
        metrics: scrub_metrics,
    };
    let scrubber = wmall_tasks::spawn(scrubber.run(shutdown.clone()));
    let ranges = RangeComparer {
        metadata: metadata.clone(),
        disks: disks.clone(),
        map,
        interval: Duration::from_millis(config.raw.compare_ms.max(1)),
    };
    let ranges = wmall_tasks::spawn(ranges.run(shutdown.clone()));

    let late_disks = wmall_tasks::spawn(opening.add_the_rest(disks.clone()));
    let stall_reporter = wmall_tasks::spawn(report_stalls(stalls, metadata.clone()));
    let reporter = wmall_tasks::spawn(report_bad_pieces(metadata, bad_receiver));
    let mut heartbeats = wmall_tasks::spawn(heartbeats.run(shutdown.clone()));
    let backfiller = wmall_tasks::spawn(backfiller.run(work_receiver, shutdown.clone()));
    tracing::info!(name = %config.raw.name, listen = %config.raw.listen, file_limit, ?budgets, "data node up");

    let mut outcome = Ok(());
    tokio::select! {
        ended = &mut heartbeats => {
            if let Ok(Some(why)) = ended {
                outcome = Err(RunError::Replaced(why));
            }
        }
        () = endpoint.serve_with_tcp(service) => {}
        () = shutdown.requested() => {}
        () = wait_until_all_disks_fail(&disks) => std::process::abort(),
    }

    late_disks.abort();
    reporter.abort();
    stall_reporter.abort();
    renewal.abort();
    grant_refresh.abort();
    endpoint.close().await;

    let ending = async {
        let heartbeats = async {
            if heartbeats.is_finished() {
                None
            } else {
                heartbeats.await.ok()
            }
        };
        let _ = tokio::join!(heartbeats, backfiller, scrubber, ranges);
    };
    // Skip the graceful shutdown if the cluster has rejected this process.
    let grace = if outcome.is_ok() {
        wmall_runtime::shutdown::GRACE
    } else {
        Duration::ZERO
    };
    let _ = tokio::time::timeout(grace, ending).await;

    disks.now().iter().for_each(|disk| disk.flush());
    outcome
}

/// Returns how many files the disks may have open, or 0 if a hung mount keeps their sizes from being measured.
async fn needed_open_files(config: &Config) -> u64 {
    const TIMEOUT: Duration = Duration::from_secs(5);

    let disks = config.raw.disks.clone();
    let measuring = wmall_tasks::blocking(move || disks.iter().map(max_open_files).sum());
    let measured = tokio::time::timeout(TIMEOUT, measuring).await;
    measured.ok().and_then(Result::ok).unwrap_or(0)
}

/// Returns once all disks have failed, which leaves the node useless.
///
/// It first waits a few heartbeats, so that the leader learns of the failure. The disks' pieces then do not
/// count until they have been rechecked after a restart.
async fn wait_until_all_disks_fail(disks: &Disks) {
    const POLL_INTERVAL: Duration = Duration::from_secs(1);
    const FAILURE_REPORT_WAIT: Duration = Duration::from_secs(4);

    let have_all_failed = || {
        let open = disks.now();
        !open.is_empty() && open.iter().all(|disk| disk.usage().failed) && !disks.is_any_opening()
    };

    let mut ticks = tokio::time::interval(POLL_INTERVAL);
    loop {
        ticks.tick().await;
        if !have_all_failed() {
            continue;
        }

        // An operator may attach a disk meanwhile.
        tokio::time::sleep(FAILURE_REPORT_WAIT).await;
        if have_all_failed() {
            tracing::error!(name: "no_disk_of_this_node_is_left_stopping", "all disks of this node have failed; aborting");
            return;
        }
    }
}

pub(crate) fn load_identity(config: &Config) -> Result<Identity, RunError> {
    let identity = Identity::load(&config.raw.identity_dir)?;
    let peer = identity.peer();
    if peer.role != Role::Data || peer.node != config.raw.name {
        let found = format!("{} {}", peer.role, peer.node);
        let expected = config.raw.name.to_string();
        return Err(RunError::WrongIdentity { found, expected });
    }

    identity.check_key()?;
    Ok(identity)
}
