//! `make bench`: measures real nodes on this machine against baselines taken in the same run.
//!
//! Absolute figures depend on the machine, so the targets are ratios. `wmall-benches NAME` runs one benchmark, and
//! `wmall-benches --list` prints the names in this build.

// The default build finds dead code.
#![cfg_attr(not(feature = "ledger"), allow(dead_code))]

#[cfg(feature = "ledger")]
mod chain;
mod generated;
mod machine;
mod memory;
mod peers;
mod processor;
mod report;
mod setup;
mod size;
mod store;

use anyhow::{Context, Result};
use wmall_runtime::logging::LogConfig;

use crate::report::Report;
use crate::setup::Setup;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<()> {
    let benchmarks = [
        store::BENCHMARKS,
        #[cfg(feature = "ledger")]
        chain::BENCHMARKS,
    ]
    .concat();
    let names = Vec::from_iter(benchmarks.iter().map(|(name, _)| *name)).join(" ");

    let wanted = std::env::args().nth(1).unwrap_or_default();
    if wanted == "--list" {
        println!("{names}");
        return Ok(());
    }
    let (_, run) = benchmarks
        .into_iter()
        .find(|(name, _)| *name == wanted)
        .with_context(|| format!("there is no benchmark {wanted:?}; this build has: {names}"))?;

    // Exports traces if the environment specifies a collector.
    wmall_runtime::logging::init(&LogConfig {
        filter: "off".into(),
        ..LogConfig::default()
    });

    let binary = std::env::var_os("WMALL_BIN").context("WMALL_BIN is not set; run `make bench`")?;
    let directory =
        tempfile::tempdir_in(std::env::var_os("WMALL_BENCH_DIR").unwrap_or(".".into()))?;
    let setup = Setup {
        binary: binary.into(),
        directory: directory.path().into(),
        runtime: tokio::runtime::Runtime::new()?,
    };

    // A benchmark that fails late still has figures worth printing.
    let mut report = Report::new();
    let outcome = run(&setup, &mut report);
    report.print();
    wmall_traces::finish();
    outcome
}
