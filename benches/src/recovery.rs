//! Benchmarks an empty validator against 1 GiB of archived segments: first fetching and verifying them, then
//! a full recovery.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use wmall_archive::{ArchiveName, Kind};
use wmall_chain::EmptyValidator;
use wmall_chain_api::{ChainApiClient, StatusView};
use wmall_client::{Client, ClientConfig, Source};
use wmall_devnet::Devnet;
use wmall_rbft::ChainId;

use crate::ledger::{
    PACKED_RECORDS_PAYLOAD_BYTES, TransactionWorkload, chain_id_of, connect, genesis_directory,
    genesis_of, run_record_workload, validator_pids_and_addresses,
};
use crate::report::Report;
use crate::{RUNS_PER_MEASUREMENT, bytes_to_mib, median};

/// Time limit for the archive to catch up, and for a validator to recover.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1800);
/// Total bytes of records. 1 GiB of them ends up in sealed segments, and the rest in a tail segment.
const TOTAL_RECORD_BYTES: usize = 1100 << 20;
/// Number of sending accounts. The mempool rejects a nonce that is too far ahead of its account's
/// next nonce, so the records are spread over enough accounts to avoid that.
const ACCOUNTS: usize = 320;

pub(crate) async fn validator_status(devnet: &Devnet, validator: usize) -> Result<StatusView> {
    Ok(connect(validator_pids_and_addresses(devnet)[validator].1)
        .await?
        .status()
        .await?)
}

/// Waits until all blocks that are final now have been archived. Returns the height of the last one.
pub(crate) async fn wait_until_archived(devnet: &Devnet) -> Result<u64> {
    let end = validator_status(devnet, 0).await?.final_height;
    let started = Instant::now();
    while validator_status(devnet, 0).await?.persisted_height < end {
        ensure!(
            started.elapsed() < CATCH_UP_TIMEOUT,
            "timed out waiting for the archive to catch up"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(end)
}

pub(crate) async fn list_archived_segments(
    store: &Client,
    chain: &ChainId,
) -> Result<Vec<ArchiveName>> {
    let (all, _) = store
        .list(
            wmall_archive::long_bucket(chain)?,
            Kind::Segment.prefix().into(),
            None,
            1000,
        )
        .await?;
    all.iter()
        .map(|entry| {
            entry
                .name
                .as_str()
                .parse()
                .map_err(|_| anyhow!("{} is not a valid archive file name", entry.name))
        })
        .collect()
}

/// Measures an empty validator fetching and verifying all segments. Alternates with the baseline: plain gets
/// of the same segments into a file.
pub(crate) async fn measure_segment_verification(
    devnet: &Devnet,
    directory: &Path,
    report: &mut Report,
) -> Result<()> {
    let store = devnet.connect().await?;
    let genesis = genesis_of(devnet)?;
    let segments = list_archived_segments(&store, &genesis.id()).await?;
    let config = ClientConfig::load(&devnet.layout().client())?;
    let last = segments.last().context("nothing is archived")?.last;
    let validator = EmptyValidator::new(directory, &genesis, &genesis_directory(devnet)?)
        .map_err(|e| anyhow!(e))?;

    let mut got = Vec::new();
    let mut proven = Vec::new();
    let mut bytes = 0;
    for _ in 0..RUNS_PER_MEASUREMENT {
        let started = Instant::now();
        for name in &segments {
            let mut file = tokio::fs::File::from_std(tempfile::tempfile_in(directory)?);
            store
                .get(&Source::File(name.file), None)
                .await?
                .copy_to(&mut file, None)
                .await?;
        }
        got.push(started.elapsed().as_secs_f64());

        let started = Instant::now();
        bytes = validator
            .download_and_verify_archive(config.clone(), last)
            .await
            .map_err(|e| anyhow!(e))?;
        proven.push(started.elapsed().as_secs_f64());
    }
    store.close().await;

    let [got, proven] = [got, proven].map(|seconds| bytes as f64 / median(seconds));
    let what = format!(
        "{:.0} MiB of segments fetched and verified by an empty validator",
        bytes_to_mib(bytes)
    );
    report.add_throughput_row(&what, proven, "plain gets into a file", got, 0.5);
    Ok(())
}

/// Wipes and restarts a validator. Returns the seconds until it has executed block `end`.
pub(crate) async fn wipe_and_recover(devnet: &mut Devnet, end: u64) -> Result<f64> {
    let name = validator_status(devnet, 1).await?.name;
    devnet.kill(&name)?;

    let started = Instant::now();
    devnet.start(&name, true).await?;
    // The validator responds to status requests while it catches up.
    while validator_status(devnet, 1)
        .await
        .map_or(0, |status| status.height)
        < end
    {
        ensure!(
            started.elapsed() < CATCH_UP_TIMEOUT,
            "timed out waiting for {name} to catch up"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(started.elapsed().as_secs_f64())
}

/// Runs the `recovery` benchmark, with records as large as those of `wmall chain ingest`, and without a
/// snapshot.
pub(crate) async fn run(devnet: &mut Devnet, directory: &Path, report: &mut Report) -> Result<()> {
    run_record_workload(
        devnet,
        &chain_id_of(devnet)?,
        TransactionWorkload {
            accounts: ACCOUNTS,
            count: TOTAL_RECORD_BYTES / PACKED_RECORDS_PAYLOAD_BYTES,
            bytes: PACKED_RECORDS_PAYLOAD_BYTES,
        },
    )
    .await?;
    let end = wait_until_archived(devnet).await?;

    measure_segment_verification(devnet, directory, report).await?;
    let seconds = wipe_and_recover(devnet, end).await?;
    let beside = format!("{end} blocks executed and written to its block log");
    report.add_row_without_target(
        "recovery time of a wiped validator",
        &format!("{seconds:.1} s"),
        &beside,
    );
    Ok(())
}
