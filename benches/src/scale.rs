//! Compares a ledger state of 100 million keys with one of 10 million keys. It measures update
//! time, memory, disk use, restart time and snapshots. Needs about 40 GiB of disk.
//!
//! `WMALL_LEAVES=n` sets the size of the larger state.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, anyhow};
use wmall_chain::SnapshotTrial;
use wmall_chain_api::KeyFile;
use wmall_ledger::{Council, FirstValidator, Genesis, NEWEST_PROTOCOL, Parameters};
use wmall_rbft::Time;

use crate::report::Report;
use crate::state::{UpdateCost, key, measure_updates};
use crate::{env_or, memory, mib, snapshots};

/// Returns a genesis without assets, whose council has one key.
pub(crate) fn genesis() -> Result<Genesis> {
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
fn snapshot(directory: &Path, genesis: &Genesis, leaves: u64, report: &mut Report) -> Result<()> {
    let trial = SnapshotTrial::new(directory, genesis.clone(), snapshots::leaves(leaves, false));
    let trial = trial.map_err(|error| anyhow!(error))?;

    // Exclude the list of all keys, which only the benchmark needs, from the peak memory.
    memory::reset_peak()?;
    let started = Instant::now();
    let files = trial.take().map_err(|error| anyhow!(error))?;
    let took = started.elapsed().as_secs_f64();
    let peak = memory::peak(std::process::id())?;

    let beside = format!(
        "{:.0} MiB, peak memory {:.0} MiB",
        mib(snapshots::total_bytes(files.iter())?),
        mib(peak)
    );
    report.plain(
        "same, time to take a snapshot",
        &format!("{took:.1} s"),
        &beside,
    );

    drop(trial);
    Ok(std::fs::remove_dir_all(directory)?)
}

/// Measures one size, and returns the microseconds per changed key.
fn measure(directory: &Path, genesis: &Genesis, leaves: u64, report: &mut Report) -> Result<f64> {
    let UpdateCost {
        micros,
        written,
        memory,
        disk,
        restart,
        ..
    } = measure_updates(directory, leaves, key)?;
    std::fs::remove_dir_all(directory)?;

    let what = format!("time per changed key, {leaves} keys");
    report.plain(
        &what,
        &format!("{micros:.1} µs"),
        &format!("{written:.0} B written"),
    );
    report.at_most("same, memory", mib(memory), 512.0, "MiB");
    report.plain("same, disk", &format!("{:.0} MiB", mib(disk)), "");
    report.plain(
        "same, time to reopen",
        &format!("{:.0} ms", restart.as_secs_f64() * 1e3),
        "",
    );

    snapshot(directory, genesis, leaves, report)?;
    Ok(micros)
}

/// Runs the `scale` benchmark.
pub(crate) fn run(directory: &Path, report: &mut Report) -> Result<()> {
    let genesis = &genesis()?;
    let leaves = env_or("WMALL_LEAVES", 100_000_000);
    let directory = directory.join("state");

    let small = measure(&directory, genesis, leaves / 10, report)?;
    let large = measure(&directory, genesis, leaves, report)?;
    report.at_most(
        "time per changed key, as a multiple of that in the smaller state",
        large / small,
        2.0,
        "×",
    );
    Ok(())
}
