//! Permanently kills a data node that holds 2 GiB, and measures the backfill rate and its effect on readers.
//! A second cluster measures the rate beside a few small puts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use wmall_client_store::{Client, PutOptions, Source};
use wmall_devnet::Devnet;
use wmall_proto::FileId;
use wmall_proto::rpc::Ack;
use wmall_proto::status::ClusterStatus;

use super::disk;
use crate::generated::GeneratedReader;
use crate::report::{CallStats, Report, bytes_to_mib};
use crate::setup::Setup;
use crate::size::sized;

/// With three replicas, the files give the cluster 10 GiB, or 2 GiB on each of its five data nodes.
const LARGE_FILE_BYTES: [u64; 4] = [1 << 30, 1 << 30, 1 << 30, (1 << 30) / 3];
/// Duration of each measurement of gets.
const MEASURE_TIME: Duration = Duration::from_secs(15);
/// Number of concurrent readers.
const READERS: usize = 4;
/// Minimum number of gets for a meaningful p99.
const MIN_GETS: usize = 500;
const SMALL_FILE_BYTES: usize = 64 << 10;
const SMALL_PUT_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for any one step.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);

/// Grace period before a dead node's data is rebuilt elsewhere.
const DOWN_GRACE: Duration = Duration::from_secs(5);

fn slots_of_node(status: &ClusterStatus, node: &str) -> u64 {
    let disks = status
        .nodes
        .iter()
        .filter(|n| n.name.as_str() == node)
        .flat_map(|n| &n.disks);
    disks.map(|d| d.slots).sum()
}

/// Returns whether every chunk is fully redundant and no move is in progress or queued.
fn is_fully_redundant(status: &ClusterStatus) -> bool {
    let c = &status.chunks;
    c.warning + c.danger + c.unavailable + c.lost == 0
        && status.repair.moving == 0
        && status.repair.waiting == 0
}

/// Polls the cluster status until `done` returns true.
async fn wait_for_status(
    store: &Client,
    what: &str,
    done: impl Fn(&ClusterStatus) -> bool,
) -> Result<ClusterStatus> {
    let begun = Instant::now();
    loop {
        let status = store.status().await?;
        if done(&status) {
            return Ok(status);
        }
        anyhow::ensure!(
            begun.elapsed() < STEP_TIMEOUT,
            "timed out waiting for {what}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Puts 400 files of 64 KiB.
async fn put_small(store: &Client) -> Result<Vec<FileId>> {
    let options = PutOptions {
        ack: Ack::All,
        ..PutOptions::default()
    };
    let mut files = Vec::new();
    for n in 0..400u64 {
        let mut content = vec![0u8; SMALL_FILE_BYTES];
        content[..8].copy_from_slice(&n.to_le_bytes());
        files.push(store.put(&mut content.as_slice(), &options).await?.id);
    }
    Ok(files)
}

/// Connects one client per reader, as separate users would.
async fn connect_readers(devnet: &Devnet) -> Result<Vec<Client>> {
    let mut readers = Vec::new();
    for _ in 0..READERS {
        readers.push(devnet.connect().await?);
    }
    Ok(readers)
}

/// Has each reader get small files in a loop, until `max_duration` elapses or `stop` is set.
async fn measure_gets(
    readers: Vec<Client>,
    files: &[FileId],
    max_duration: Duration,
    stop: &Arc<AtomicBool>,
) -> Result<CallStats> {
    let begun = Instant::now();
    let until = Instant::now() + max_duration;
    let mut running = tokio::task::JoinSet::new();
    for (reader, store) in readers.into_iter().enumerate() {
        let files = files.to_vec();
        let stop = stop.clone();
        running.spawn(async move {
            let mut times = Vec::new();
            for n in (reader..).step_by(READERS) {
                let at = Instant::now();
                if at >= until || stop.load(Ordering::Relaxed) {
                    break;
                }
                let mut download = store
                    .get(&Source::File(files[n % files.len()]), None)
                    .await?;
                while download.next().await?.is_some() {}
                times.push(at.elapsed());
            }
            store.close().await;
            anyhow::Ok(times)
        });
    }

    let mut times = Vec::new();
    while let Some(done) = running.join_next().await {
        times.extend(done??);
    }

    times.sort_unstable();
    let at = |percent: usize| times[(times.len() - 1) * percent / 100];
    anyhow::ensure!(
        times.len() >= sized(MIN_GETS, 1),
        "{} gets are too few for a p99",
        times.len()
    );

    let per_second = times.len() as f64 / begun.elapsed().as_secs_f64();
    Ok(CallStats {
        per_second,
        p50: at(50),
        p99: at(99),
    })
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    let raw_rate = disk::write_rate(&setup.directory)?;
    let mut idle_rate = 0.0;
    setup.on_devnet(
        |options| options.settings.down_grace = DOWN_GRACE,
        async |devnet| {
            idle_rate = measure(devnet, raw_rate, report).await?;
            Ok(())
        },
    )?;

    setup.on_devnet(
        |options| options.settings.down_grace = DOWN_GRACE,
        async |devnet| measure_beside_puts(devnet, idle_rate, report).await,
    )
}

/// Stores the large files and the small ones. Returns the ids of the small ones.
async fn fill(store: &Client) -> Result<Vec<FileId>> {
    let options = PutOptions {
        ack: Ack::All,
        ..PutOptions::default()
    };
    for (seed, bytes) in (500..).zip(LARGE_FILE_BYTES) {
        let mut content = GeneratedReader::new(seed, sized(bytes, bytes / 32));
        store.put(&mut content, &options).await?;
    }
    put_small(store).await
}

/// Kills the first data node. Returns its bytes, and the rate at which they are rebuilt.
async fn rebuild_first_node(devnet: &mut Devnet, store: &Client) -> Result<(u64, f64)> {
    let status = wait_for_status(store, "full redundancy", is_fully_redundant).await?;
    let node = status
        .nodes
        .iter()
        .find(|n| n.name.as_str() == "data-1")
        .context("node data-1 is missing")?;
    let bytes = node.disks.iter().map(|d| d.used_bytes).sum();

    devnet.kill("data-1")?;
    wait_for_status(store, "the backfill to start", |s| s.repair.moving > 0).await?;
    let begun = Instant::now();
    wait_for_status(store, "the backfill to finish", |s| {
        slots_of_node(s, "data-1") == 0 && is_fully_redundant(s)
    })
    .await?;
    Ok((bytes, bytes as f64 / begun.elapsed().as_secs_f64()))
}

/// Starts a put of 1 KiB at each interval, until one fails.
async fn keep_putting(store: &Client) -> Result<()> {
    let mut ticks = tokio::time::interval(SMALL_PUT_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    for seed in 1000.. {
        ticks.tick().await;
        let mut content = GeneratedReader::new(seed, 1 << 10);
        store.put(&mut content, &PutOptions::default()).await?;
    }
    Ok(())
}

async fn measure_beside_puts(
    devnet: &mut Devnet,
    idle_rate: f64,
    report: &mut Report,
) -> Result<()> {
    let store = devnet.connect().await?;
    fill(&store).await?;

    let (_, rate) = tokio::select! {
        rebuilt = rebuild_first_node(devnet, &store) => rebuilt?,
        stopped = keep_putting(&store) => anyhow::bail!("the puts stopped: {stopped:?}"),
    };
    store.close().await;

    let what = "backfill beside ten puts of 1 KiB per second";
    report.add_throughput_row(what, rate, "idle cluster", idle_rate, 0.8);
    Ok(())
}

/// Returns the rate of backfill in an idle cluster. `raw_rate` is the disk's own write rate, in bytes per second.
async fn measure(devnet: &mut Devnet, raw_rate: f64, report: &mut Report) -> Result<f64> {
    let store = devnet.connect().await?;
    let files = fill(&store).await?;
    let (bytes, rate) = rebuild_first_node(devnet, &store).await?;

    // Measure read latency before a second node is killed, and during its backfill.
    let stop = Arc::new(AtomicBool::new(false));
    let before = measure_gets(connect_readers(devnet).await?, &files, MEASURE_TIME, &stop).await?;

    let new_readers = connect_readers(devnet).await?;
    devnet.kill("data-2")?;
    wait_for_status(&store, "the second backfill to start", |s| {
        s.repair.moving > 0
    })
    .await?;

    let ending = async {
        let end = wait_for_status(&store, "the second backfill to finish", |s| {
            slots_of_node(s, "data-2") == 0 && is_fully_redundant(s)
        })
        .await;
        stop.store(true, Ordering::Relaxed);
        end
    };
    let (during, ended) = tokio::join!(
        measure_gets(new_readers, &files, MEASURE_TIME, &stop),
        ending
    );
    let during = during?;
    ended?;

    store.close().await;

    let what = format!("backfill of {:.1} MiB, idle cluster", bytes_to_mib(bytes));
    report.add_throughput_row(&what, rate, "raw disk", raw_rate, 0.5);
    report.add_rate_row("gets of 64 KiB before backfill, 4 readers", &before);
    report.add_rate_row("gets of 64 KiB during backfill", &during);
    let slowdown = during.p99.as_secs_f64() / before.p99.as_secs_f64();
    report.add_row_with_maximum(
        "p99 of these gets, ratio of during to before",
        slowdown,
        2.0,
        "",
    );
    Ok(rate)
}
