//! Permanently kills a data node that holds 2 GiB, and measures the backfill rate and its effect on readers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use wmall_client::{Client, PutOptions, Source};
use wmall_devnet::Devnet;
use wmall_proto::FileId;
use wmall_proto::rpc::Ack;
use wmall_proto::status::ClusterStatus;

use crate::large::GeneratedReader;
use crate::report::CallStats;

/// Number of 1 GiB files to store. The benchmark stores another third of a GiB, so with three
/// replicas the cluster holds 10 GiB, or 2 GiB on each of its five data nodes.
const LARGE_FILE_COUNT: u64 = 3;
const LARGE_FILE_BYTES: u64 = 1 << 30;
/// Duration of each measurement of gets.
pub(crate) const MEASURE_TIME: Duration = Duration::from_secs(15);
/// Number of concurrent readers.
const READERS: usize = 4;
/// Minimum number of gets for a meaningful p99.
const MIN_GETS: usize = 500;
const SMALL_FILE_BYTES: usize = 64 << 10;
/// Timeout for any one step.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(300);

/// Grace period before a dead node's data is rebuilt elsewhere. Passed in the devnet's options.
pub(crate) const DOWN_GRACE: Duration = Duration::from_secs(5);

/// Results of the backfill benchmark.
pub(crate) struct BackfillResults {
    /// Bytes that were rebuilt.
    pub(crate) bytes: u64,
    /// Backfill rate on an otherwise idle cluster, in bytes per second.
    pub(crate) rate: f64,
    /// Gets while no backfill is running.
    pub(crate) before: CallStats,
    /// Gets during a backfill.
    pub(crate) during: CallStats,
}

fn slots_of_node(status: &ClusterStatus, node: &str) -> u64 {
    let disks = status
        .nodes
        .iter()
        .filter(|n| n.name.as_str() == node)
        .flat_map(|n| &n.disks);
    disks.map(|d| d.slots).sum()
}

/// Returns whether every chunk is fully redundant and no move is in progress or queued.
pub(crate) fn is_fully_redundant(status: &ClusterStatus) -> bool {
    let c = &status.chunks;
    c.warning + c.danger + c.unavailable + c.lost == 0
        && status.repair.moving == 0
        && status.repair.waiting == 0
}

/// Polls the cluster status until `done` returns true.
pub(crate) async fn wait_for_status(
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
pub(crate) async fn put_small(store: &Client) -> Result<Vec<FileId>> {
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
pub(crate) async fn connect_readers(devnet: &Devnet) -> Result<Vec<Client>> {
    let mut readers = Vec::new();
    for _ in 0..READERS {
        readers.push(devnet.connect().await?);
    }
    Ok(readers)
}

/// Has each reader get small files in a loop, until `max_duration` elapses or `stop` is set.
pub(crate) async fn measure_gets(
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
        times.len() >= MIN_GETS,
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

pub(crate) async fn run(devnet: &mut Devnet) -> Result<BackfillResults> {
    let store = devnet.connect().await?;
    let options = PutOptions {
        ack: Ack::All,
        ..PutOptions::default()
    };
    for seed in 0..LARGE_FILE_COUNT {
        store
            .put(
                &mut GeneratedReader::new(seed + 500, LARGE_FILE_BYTES),
                &options,
            )
            .await?;
    }
    store
        .put(
            &mut GeneratedReader::new(600, LARGE_FILE_BYTES / 3),
            &options,
        )
        .await?;
    let files = put_small(&store).await?;

    let status = wait_for_status(&store, "full redundancy", is_fully_redundant).await?;
    let node = status
        .nodes
        .iter()
        .find(|n| n.name.as_str() == "data-1")
        .context("node data-1 is missing")?;
    let bytes = node.disks.iter().map(|d| d.used_bytes).sum();

    devnet.kill("data-1")?;
    wait_for_status(&store, "the backfill to start", |s| s.repair.moving > 0).await?;
    let begun = Instant::now();
    wait_for_status(&store, "the backfill to finish", |s| {
        slots_of_node(s, "data-1") == 0 && is_fully_redundant(s)
    })
    .await?;
    let rate = bytes as f64 / begun.elapsed().as_secs_f64();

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
    Ok(BackfillResults {
        bytes,
        rate,
        before,
        during,
    })
}
