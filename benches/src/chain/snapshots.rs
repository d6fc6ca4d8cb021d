//! Benchmarks snapshots of a large state: taking and uploading one, restoring it, and deduplication in a
//! second one after few changes.
//!
//! `WMALL_LEAVES=n` sets the size of the state.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, anyhow};
use wmall_chain::SnapshotBenchmark;
use wmall_chain_api::GenesisFiles;
use wmall_client::{ClientConfig, PutOptions};
use wmall_devnet::Devnet;
use wmall_ledger::Key;
use wmall_proto::FileId;
use wmall_proto::rpc::Ack;

use crate::report::{Report, bytes_to_mib};
use crate::setup::Setup;
use crate::size::{env_or, sized};

const VALUE_BYTES: usize = 48;
/// One in this many leaves changes between the two snapshots. All changes are in the first tenth of the keys.
const LEAVES_PER_CHANGE: usize = 100;

/// Generates the leaves of a state in key order. With `is_second`, some values differ.
pub(crate) fn generate_state_leaves(
    count: u64,
    is_second: bool,
) -> impl Iterator<Item = (Key, Vec<u8>)> {
    let mut keys: Vec<Key> = (0..count)
        .map(|n| *blake3::hash(&n.to_le_bytes()).as_bytes())
        .collect();
    keys.sort_unstable();

    let changed = keys.len() / LEAVES_PER_CHANGE;
    keys.into_iter().enumerate().map(move |(n, key)| {
        let is_changed = is_second
            && n % (LEAVES_PER_CHANGE / 10) == 0
            && n / (LEAVES_PER_CHANGE / 10) < changed;
        (
            key,
            [&key[..], &[u8::from(is_changed); VALUE_BYTES - 32]].concat(),
        )
    })
}

/// Uploads the files, and returns the seconds that the uploads took.
async fn time_uploads(devnet: &Devnet, files: &[(FileId, PathBuf)]) -> Result<f64> {
    let client = devnet.connect().await?;
    let options = PutOptions {
        ack: Ack::Quorum,
        ..PutOptions::default()
    };

    let started = Instant::now();
    for (_, path) in files {
        client
            .put(&mut tokio::fs::File::open(path).await?, &options)
            .await?;
    }
    let took = started.elapsed().as_secs_f64();

    client.close().await;
    Ok(took)
}

pub(crate) fn total_bytes<'a>(files: impl Iterator<Item = &'a (FileId, PathBuf)>) -> Result<u64> {
    files
        .map(|(_, path)| Ok(std::fs::metadata(path)?.len()))
        .sum()
}

/// Runs the `snapshots` benchmark.
pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup.on_devnet(
        |options| options.validators = 4,
        async |devnet| measure(devnet, &setup.directory, report).await,
    )
}

async fn measure(devnet: &Devnet, directory: &Path, report: &mut Report) -> Result<()> {
    let count = env_or("WMALL_LEAVES", sized(1_000_000, 50_000));
    let config = ClientConfig::load(&devnet.layout().client())?;
    let genesis = GenesisFiles::new(
        &config
            .chain
            .context("the client configuration has no chain")?
            .genesis,
    )
    .load()?;
    let failed = |error: Box<dyn std::error::Error + Send + Sync>| anyhow!(error);
    let trial = SnapshotBenchmark::new(
        &directory.join("first"),
        genesis.clone(),
        generate_state_leaves(count, false),
    );
    let trial = trial.map_err(failed)?;

    let started = Instant::now();
    let first = trial.take_snapshot().map_err(failed)?;
    let took = started.elapsed().as_secs_f64();
    let size = total_bytes(first.iter())?;
    let sent = time_uploads(devnet, &first).await?;

    let rate = |seconds: f64| bytes_to_mib(size) / seconds;
    let what = format!(
        "snapshot of {count} leaves, {:.0} MiB, taken and uploaded",
        bytes_to_mib(size)
    );
    let figure = format!("{:.0} MiB/s", rate(took + sent));
    report.add_comparison_row(
        &what,
        figure,
        format!("upload alone: {:.0} MiB/s", rate(sent)),
        sent / (took + sent),
        0.5,
    );

    let started = Instant::now();
    trial.restore(&directory.join("restored")).map_err(failed)?;
    let restored = count as f64 / started.elapsed().as_secs_f64();
    report.add_row_without_target(
        "leaves restored and verified",
        &format!("{restored:.0}/s"),
        "",
    );
    drop(trial);
    std::fs::remove_dir_all(directory.join("restored"))?;

    let second = SnapshotBenchmark::new(
        &directory.join("second"),
        genesis,
        generate_state_leaves(count, true),
    )
    .map_err(failed)?;
    let files = second.take_snapshot().map_err(failed)?;
    let known: BTreeSet<FileId> = first.iter().map(|(file, _)| *file).collect();
    let new = total_bytes(files.iter().filter(|(file, _)| !known.contains(file)))?;
    let share = 100.0 * new as f64 / size as f64;
    report.add_row_with_maximum(
        "new data in a second snapshot, after changing 1% of the leaves within a tenth of the key range",
        share,
        15.0,
        "%",
    );
    Ok(())
}
