//! Benchmarks the chain's archive: its cost under load, its lag, and the recovery of a validator from it.
//!
//! `WMALL_SECONDS=n` repeats the load for n seconds.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use wmall_archive::SegmentReader;
use wmall_chain_api::{ChainApiClient, StatusView};
use wmall_client::{PutOptions, Source};
use wmall_devnet::{Devnet, UpOptions};
use wmall_rbft::ChainId;

use crate::ledger::{
    ACCOUNTS, RECORD_BYTES, TransactionWorkload, chain_id_of, connect, genesis_directory,
    genesis_of, run_record_workload, validator_pids_and_addresses,
};
use crate::recovery::{
    CATCH_UP_TIMEOUT, list_archived_segments, measure_segment_verification, validator_status,
    wait_until_archived, wipe_and_recover,
};
use crate::report::{CallStats, Report};
use crate::{RUNS_PER_MEASUREMENT, env_or, median};

/// Number of reads in each latency measurement.
const READS: u64 = 200;

/// Measures reads by height of blocks that the validator has pruned, and gets of a one-chunk file for
/// comparison.
async fn measure_archived_block_reads(devnet: &Devnet, report: &mut Report) -> Result<()> {
    let started = Instant::now();
    let first = loop {
        let first = validator_status(devnet, 0).await?.first_block;
        if first > 1 {
            break first;
        }
        ensure!(
            started.elapsed() < CATCH_UP_TIMEOUT,
            "timed out waiting for the validator to prune a block"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    };

    let client = connect(validator_pids_and_addresses(devnet)[0].1).await?;
    let mut took = Vec::new();
    let begun = Instant::now();
    for n in 0..READS {
        let started = Instant::now();
        client.block(Some(1 + n * 7919 % (first - 1))).await?;
        took.push(started.elapsed());
    }
    let blocks = CallStats::from_latencies(took, begun.elapsed());

    let store = devnet.connect().await?;
    let file = store
        .put(&mut &[7u8; 64 << 10][..], &PutOptions::default())
        .await?
        .id;

    let mut took = Vec::new();
    let begun = Instant::now();
    for _ in 0..READS {
        let started = Instant::now();
        let mut download = store.get(&Source::File(file), None).await?;
        while download.next().await?.is_some() {}
        took.push(started.elapsed());
    }
    let gets = CallStats::from_latencies(took, begun.elapsed());
    store.close().await;

    report.add_rate_row(
        "sequential reads of archived blocks by height",
        &blocks,
        0.0,
    );
    report.add_rate_row("sequential gets of a 64 KiB file", &gets, 0.0);
    Ok(())
}

/// Measures execution alone, by replaying the blocks of all archived segments from memory.
async fn execute_segments(devnet: &Devnet, chain: &ChainId, report: &mut Report) -> Result<()> {
    let store = devnet.connect().await?;
    let genesis = genesis_of(devnet)?;
    let sections = wmall_chain_api::GenesisFiles::new(&genesis_directory(devnet)?).sections()?;

    let mut blocks = Vec::new();
    for name in list_archived_segments(&store, chain).await? {
        let mut bytes = Vec::new();
        store
            .get(&Source::File(name.file), None)
            .await?
            .copy_to(&mut bytes, None)
            .await?;
        let mut reader = SegmentReader::open(std::io::Cursor::new(bytes), chain)?;
        while let Some(block) = reader.next_block()? {
            blocks.push(block);
        }
    }
    store.close().await;

    let rate = |checks| {
        let (count, took) = wmall_chain::execute_blocks(&genesis, &sections, &blocks, checks)
            .map_err(|e| anyhow!(e))?;
        anyhow::Ok(count as f64 / took.as_secs_f64())
    };
    let alone = rate(false)?;
    let checked = rate(true)?;

    let beside = format!("with signature verification: {checked:.0}/s");
    report.add_row_without_target(
        "execution of archived records, one core",
        &format!("{alone:.0}/s"),
        &beside,
    );
    Ok(())
}

/// Returns the throughput of a new chain with the default segment and snapshot intervals, or with no archive.
async fn new_chain_rate(
    directory: &Path,
    binary: &Path,
    is_archived: bool,
    work: TransactionWorkload,
) -> Result<f64> {
    let mut options = UpOptions {
        ip: crate::machine::benchmark_ip_address(),
        validators: 4,
        detach: false,
        ..UpOptions::default()
    };
    // Same setting as in the `ledger` benchmark.
    options.settings.index_blocks = 0;
    if !is_archived {
        options.settings.segment_blocks = 0;
    }

    let devnet = Devnet::up(directory, binary, &options).await?;
    let outcome = run_record_workload(&devnet, &chain_id_of(&devnet)?, work).await;
    devnet.down()?;
    Ok(outcome?.rate)
}

/// Runs the `archive` benchmark. `devnet` seals a segment and takes a snapshot every 50 blocks, so
/// that the archive has files to read. These short intervals affect throughput, which is therefore
/// measured on separate chains.
pub(crate) async fn run(
    devnet: &mut Devnet,
    directory: &Path,
    binary: &Path,
    report: &mut Report,
) -> Result<()> {
    let chain = chain_id_of(devnet)?;
    let transactions = env_or("WMALL_TRANSACTIONS", 60_000) as usize;
    let work = TransactionWorkload {
        accounts: ACCOUNTS,
        count: transactions,
        bytes: RECORD_BYTES,
    };

    let stop = Arc::new(AtomicBool::new(false));
    let max_lag = Arc::new(AtomicU64::new(0));
    let watching = tokio::spawn({
        let address = validator_pids_and_addresses(devnet)[0].1;
        let stop = stop.clone();
        let behind = max_lag.clone();
        async move {
            let client = connect(address).await?;
            while !stop.load(Ordering::Relaxed) {
                let StatusView {
                    height,
                    persisted_height,
                    ..
                } = client.status().await?;
                behind.fetch_max(height.saturating_sub(persisted_height), Ordering::Relaxed);
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            anyhow::Ok(())
        }
    });

    let begun = Instant::now();
    while begun.elapsed().as_secs() < env_or("WMALL_SECONDS", 1) {
        run_record_workload(devnet, &chain, work).await?;
    }
    let what = format!(
        "maximum archive lag in blocks, over {} s",
        begun.elapsed().as_secs()
    );
    stop.store(true, Ordering::Relaxed);
    watching.await??;

    let started = Instant::now();
    let end = wait_until_archived(devnet).await?;
    let rest = format!(
        "caught up {:.1} s after the load ended",
        started.elapsed().as_secs_f64()
    );
    report.add_row_without_target(&what, &max_lag.load(Ordering::Relaxed).to_string(), &rest);

    measure_archived_block_reads(devnet, report).await?;
    measure_segment_verification(devnet, directory, report).await?;
    execute_segments(devnet, &chain, report).await?;

    let seconds = wipe_and_recover(devnet, end).await?;
    let beside = format!("archive holds {end} blocks and their latest snapshot");
    report.add_row_without_target(
        "recovery time of a wiped validator",
        &format!("{seconds:.1} s"),
        &beside,
    );

    devnet.stop_all();
    let mut archived = Vec::new();
    let mut alone = Vec::new();
    for _ in 0..RUNS_PER_MEASUREMENT {
        archived.push(new_chain_rate(&directory.join("with"), binary, true, work).await?);
        alone.push(new_chain_rate(&directory.join("without"), binary, false, work).await?);
    }

    let archived = median(archived);
    let alone = median(alone);
    let figure = format!("{archived:.0}/s");
    let reference = format!("without an archive: {alone:.0}/s");
    report.add_comparison_row(
        "signed records of 512 B, archived",
        figure,
        reference,
        archived / alone,
        0.8,
    );
    Ok(())
}
