//! Compares a ledger state of 100 million keys with one of 10 million keys. It measures update
//! time, memory, disk use, restart time and snapshots. Needs about 40 GiB of disk.
//!
//! `WMALL_LEAVES=n` sets the size of the larger state.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, anyhow};
use wmall_chain::SnapshotBenchmark;
use wmall_chain_api::KeyFile;
use wmall_ledger::{Council, FirstValidator, Genesis, NEWEST_PROTOCOL, Parameters};
use wmall_rbft::Time;

use crate::report::Report;
use crate::state::{UpdateCost, measure_updates, uniform_state_key};
use crate::{bytes_to_mib, env_or, memory, snapshots};

/// Returns a genesis without assets, whose council has one key.
pub(crate) fn minimal_genesis() -> Result<Genesis> {
    let validator = |n| {
        Ok(FirstValidator {
            key: KeyFile::generate()?.public(),
            address: format!("validator-{n}:7500"),
        })
    };
    Ok(Genesis {
        version: Genesis::version_for(NEWEST_PROTOCOL),
        parameters: Parameters::default(),
        time: Time(0),
        validators: (1..=4).map(validator).collect::<Result<_>>()?,
        council: Council {
            keys: vec![KeyFile::generate()?.public()],
            threshold: 1,
        },
        assets: Vec::new(),
        predecessor: None,
        archive: None,
    })
}

/// Builds a validator's state, and takes a snapshot of it.
fn measure_snapshot(
    directory: &Path,
    genesis: &Genesis,
    leaves: u64,
    report: &mut Report,
) -> Result<()> {
    let trial = SnapshotBenchmark::new(
        directory,
        genesis.clone(),
        snapshots::generate_state_leaves(leaves, false),
    );
    let trial = trial.map_err(|error| anyhow!(error))?;

    // Exclude the list of all keys, which only the benchmark needs, from the peak memory.
    memory::reset_peak()?;
    let started = Instant::now();
    let files = trial.take_snapshot().map_err(|error| anyhow!(error))?;
    let took = started.elapsed().as_secs_f64();
    let peak = memory::peak_resident_bytes(std::process::id())?;

    let beside = format!(
        "{:.0} MiB, peak memory {:.0} MiB",
        bytes_to_mib(snapshots::total_bytes(files.iter())?),
        bytes_to_mib(peak)
    );
    report.add_row_without_target(
        "same, time to take a snapshot",
        &format!("{took:.1} s"),
        &beside,
    );

    drop(trial);
    Ok(std::fs::remove_dir_all(directory)?)
}

/// Measures one size, and returns the microseconds per changed key.
fn measure_state_of_size(
    directory: &Path,
    genesis: &Genesis,
    leaves: u64,
    report: &mut Report,
) -> Result<f64> {
    let UpdateCost {
        micros,
        written,
        memory,
        disk,
        restart,
        ..
    } = measure_updates(directory, leaves, uniform_state_key)?;
    std::fs::remove_dir_all(directory)?;

    let what = format!("time per changed key, {leaves} keys");
    report.add_row_without_target(
        &what,
        &format!("{micros:.1} µs"),
        &format!("{written:.0} B written"),
    );
    report.add_row_with_maximum("same, memory", bytes_to_mib(memory), 512.0, "MiB");
    report.add_row_without_target("same, disk", &format!("{:.0} MiB", bytes_to_mib(disk)), "");
    report.add_row_without_target(
        "same, time to reopen",
        &format!("{:.0} ms", restart.as_secs_f64() * 1e3),
        "",
    );

    measure_snapshot(directory, genesis, leaves, report)?;
    Ok(micros)
}

/// Runs the `scale` benchmark.
pub(crate) fn run(directory: &Path, report: &mut Report) -> Result<()> {
    let genesis = &minimal_genesis()?;
    let leaves = env_or("WMALL_LEAVES", 100_000_000);
    let directory = directory.join("state");

    let small = measure_state_of_size(&directory, genesis, leaves / 10, report)?;
    let large = measure_state_of_size(&directory, genesis, leaves, report)?;
    report.add_row_with_maximum(
        "time per changed key, as a multiple of that in the smaller state",
        large / small,
        2.0,
        "×",
    );
    Ok(())
}
