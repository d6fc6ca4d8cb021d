//! `make bench`: measures cluster performance against baselines taken in the same run.
//!
//! The cluster consists of real processes on this machine. The baselines are one process writing to the same
//! disk, and one QUIC connection. Absolute figures depend on the machine; the targets are the
//! ratios.

mod accounts;
mod archive;
mod backfill;
#[cfg(feature = "peers")]
mod batches;
mod business;
mod child;
mod consensus;
mod contract_floods;
mod contracts;
mod currencies;
mod disk;
mod escrow;
mod execution;
mod explorer;
mod export;
mod flood;
mod grants;
mod growth;
mod large;
mod ledger;
mod machine;
mod memory;
mod network;
mod older;
mod opaque;
mod operators;
#[cfg(feature = "peers")]
mod peers;
mod planner;
mod points;
mod pool_move;
mod privacy;
mod processor;
mod recovery;
mod report;
mod scale;
mod search;
mod simulated;
mod small;
mod snapshots;
mod state;
mod statements;
mod sync;
mod token;
mod transfers;
mod upgrade;

use std::path::Path;

use anyhow::{Context, Result};
use tokio::runtime::Runtime;
use wmall_devnet::{Devnet, UpOptions};
use wmall_runtime::logging::LogConfig;

use crate::report::Report;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Number of runs of each measurement. The median is reported.
const RUNS_PER_MEASUREMENT: usize = 3;

/// The benchmarks to run: the one named on the command line, or by default all the quick ones.
struct BenchmarkSelection(Option<String>);

impl BenchmarkSelection {
    /// Returns whether the benchmark `name` was named on the command line.
    fn is_explicitly_selected(&self, name: &str) -> bool {
        self.0.as_deref() == Some(name)
    }

    /// Returns whether the quick benchmark `name` should run: either it or no benchmark was named.
    fn should_run(&self, name: &str) -> bool {
        self.0.is_none() || self.is_explicitly_selected(name)
    }

    /// Returns the devnet options for the selected benchmarks.
    fn devnet_options(&self) -> UpOptions {
        let mut options = UpOptions {
            detach: false,
            ip: machine::benchmark_ip_address(),
            ..UpOptions::default()
        };
        match self.0.as_deref() {
            Some("growth") => {
                options.metadata = env_or("WMALL_METADATA", 3) as u32;
                options.data = 3;
            }
            Some("move") => {
                options.data = 6;
                options.settings.upload_grace = pool_move::UPLOAD_GRACE_PERIOD;
                options.settings.condemned_grace = pool_move::UPLOAD_GRACE_PERIOD;
            }
            Some("ledger" | "token" | "opaque" | "points" | "mall" | "currencies") => {
                let needs_shops =
                    ["points", "mall", "currencies"].map(|name| self.is_explicitly_selected(name));
                options.settings.merchants = if needs_shops.contains(&true) { 4 } else { 0 };
                options.validators = env_or("WMALL_VALIDATORS", 4) as u32;
                options.settings.segment_blocks = 0;
                // Match the validators that `wmall chain init` creates.
                options.settings.index_blocks = 0;
            }
            Some("explorer") => {
                options.validators = 4;
                options.explorer = true;
                options.settings.segment_blocks = 0;
            }
            Some("archive") => {
                options.validators = 4;
                options.settings.segment_blocks = 50;
                options.settings.snapshot_blocks = 50;
            }
            Some("accounts") => {
                options.validators = 4;
                options.metadata = 1;
                options.data = 3;
                options.settings.index_blocks = 0;
            }
            Some("snapshots" | "recovery") => options.validators = 4,
            Some("backfill") => options.settings.down_grace = backfill::DOWN_GRACE,
            // With three nodes, each holds a replica of every chunk.
            Some("batches") => options.data = 3,
            _ => {}
        }

        options
    }
}

fn main() -> Result<()> {
    let which = BenchmarkSelection(std::env::args().nth(1));
    // Exports traces if the environment specifies a collector.
    wmall_runtime::logging::init(&LogConfig {
        filter: "off".into(),
        ..LogConfig::default()
    });
    let runtime = Runtime::new()?;

    if which.is_explicitly_selected(opaque::VALIDATOR_ROLE_ARGUMENT) {
        return opaque::run_validator(
            &runtime,
            Path::new(
                &std::env::args()
                    .nth(2)
                    .context("missing argument: configuration file")?,
            ),
        );
    }

    let binary = std::env::var_os("WMALL_BIN").context("WMALL_BIN is not set; run `make bench`")?;
    let directory =
        tempfile::tempdir_in(std::env::var_os("WMALL_BENCH_DIR").unwrap_or(".".into()))?;
    let mut report = Report::new();

    if which.should_run("planner") {
        measure_planner(&mut report)?;
    }
    if which.should_run("consensus") {
        consensus::run(&mut report)?;
    }

    let needs_peers = ["batches", "gateway", "ranges", "wan"]
        .iter()
        .any(|name| which.is_explicitly_selected(name));
    anyhow::ensure!(
        cfg!(feature = "peers") || !needs_peers,
        "this build has no clients for other storage systems; run it with `make bench`"
    );
    #[cfg(feature = "peers")]
    if which.is_explicitly_selected("wan") {
        peers::wan::run(directory.path(), &mut report)?;
    } else if which.is_explicitly_selected("gateway") {
        runtime.block_on(peers::gateway::compare(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    } else if which.is_explicitly_selected("ranges") {
        runtime.block_on(peers::ranges::run(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }

    if which.is_explicitly_selected("older") {
        older::run(&runtime, directory.path(), Path::new(&binary), &mut report)?;
    }
    if which.is_explicitly_selected("allowances") {
        runtime.block_on(business::benchmark_allowances(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }
    if which.is_explicitly_selected("contracts") {
        runtime.block_on(contracts::run(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }
    if which.is_explicitly_selected("export") {
        runtime.block_on(export::run(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }
    if which.is_explicitly_selected("due") {
        runtime.block_on(business::benchmark_scheduled_actions(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }

    if which.is_explicitly_selected("state") {
        state::run(directory.path(), &mut report)?;
    }
    if which.is_explicitly_selected("scale") {
        scale::run(directory.path(), &mut report)?;
    }
    if which.is_explicitly_selected("operators") {
        runtime.block_on(operators::run(&mut report))?;
    }

    // The benchmarks in this list do not use the shared devnet.
    if ![
        "planner",
        "allowances",
        "due",
        "export",
        "contracts",
        "consensus",
        "state",
        "scale",
        "operators",
        "older",
        "gateway",
        "ranges",
        "wan",
    ]
    .iter()
    .any(|alone| which.is_explicitly_selected(alone))
    {
        let net = directory.path().join("net");
        let mut devnet = runtime.block_on(Devnet::up(
            &net,
            Path::new(&binary),
            &which.devnet_options(),
        ))?;
        let paths = (directory.path(), Path::new(&binary));
        let measured = run_quick_benchmarks(&which, &runtime, &mut devnet, paths, &mut report)
            .and_then(|()| run_long_benchmarks(&which, &runtime, &mut devnet, paths, &mut report));
        devnet.down()?;
        measured.inspect_err(|_| report.print())?;
    }

    report.print();
    wmall_traces::finish();
    Ok(())
}

fn measure_planner(report: &mut Report) -> Result<()> {
    let planner::PlannerResults {
        planning_time: plan,
        moves,
        grading_time: grades,
    } = planner::run()?;
    let what =
        format!("planning {moves} moves after a zone failure, 100 nodes, 65,536 placement groups");
    report.add_row_with_maximum(&what, plan.as_secs_f64(), 1.0, "s");
    report.add_row_with_maximum(
        "computing redundancy grades after a node failure, same cluster",
        grades.as_secs_f64() * 1e3,
        50.0,
        "ms",
    );

    let (cut, code) = planner::erasure_coding_rates()?;
    report.add_throughput_row(
        "erasure-coding a chunk at 4+2, one core",
        cut,
        "Reed-Solomon library alone",
        code,
        0.9,
    );
    Ok(())
}

fn bytes_to_mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Runs the selected benchmarks that take a few minutes on a running cluster.
fn run_quick_benchmarks(
    which: &BenchmarkSelection,
    runtime: &Runtime,
    devnet: &mut Devnet,
    (directory, binary): (&Path, &Path),
    report: &mut Report,
) -> Result<()> {
    #[cfg(feature = "peers")]
    if which.is_explicitly_selected("batches") {
        runtime.block_on(batches::run(devnet, directory, report))?;
    }
    if which.is_explicitly_selected("sync") {
        sync::run(devnet, directory, binary, report)?;
    }
    if which.is_explicitly_selected("archive") {
        runtime.block_on(archive::run(devnet, directory, binary, report))?;
    }
    if which.is_explicitly_selected("recovery") {
        runtime.block_on(recovery::run(devnet, directory, report))?;
    }
    if which.is_explicitly_selected("snapshots") {
        runtime.block_on(snapshots::run(devnet, directory, report))?;
    }

    if which.should_run("put") {
        let reference = disk::write_rate(directory)?;
        let put = runtime.block_on(large::put_rate(devnet))?;
        report.add_throughput_row(
            "put 1 GiB --ack all",
            put,
            "raw disk writing 3 GiB, divided by 3",
            reference / 3.0,
            0.9,
        );
    }

    if which.should_run("get") {
        let reference = network::loopback_rate(directory)?;
        let get = runtime.block_on(large::get_rate(devnet))?;
        report.add_throughput_row(
            "cold get of 1 GiB, verified",
            get,
            "one QUIC connection",
            reference,
            0.7,
        );
    }

    if which.should_run("small") {
        let small = runtime.block_on(small::run(devnet, "small"))?;
        report.add_rate_row("put of 16 KiB, 32 clients", &small.puts, 2000.0);
        report.add_rate_row("get of 16 KiB, 32 clients", &small.gets, 7500.0);
        let [put, get] = small.switches;
        report.add_row_without_target(
            "machine-wide context switches per put; per get",
            &format!("{put:.1}; {get:.1}"),
            "",
        );
    }

    if which.should_run("flood") {
        let flood::FloodResults {
            before,
            during,
            datagrams,
        } = runtime.block_on(flood::run(devnet))?;
        let figure = format!("{during:.0}/s at {datagrams:.0} hostile datagrams/s");
        report.add_comparison_row(
            "puts and gets during a flood",
            figure,
            format!("{before:.0}/s"),
            during / before,
            0.7,
        );
    }

    if which.should_run("memory") {
        let client = memory::peak_bytes_of_client(binary, devnet, directory)?;
        let (metadata, data) = memory::peak_bytes_of_nodes(devnet)?;
        report.add_row_with_maximum(
            "peak memory of a client, put and get of 1 GiB",
            bytes_to_mib(client),
            128.0,
            "MiB",
        );
        report.add_row_with_maximum(
            "peak memory of a data node, all of the above",
            bytes_to_mib(data),
            256.0,
            "MiB",
        );
        report.add_row_with_maximum(
            "peak memory of a metadata node, all of the above",
            bytes_to_mib(metadata),
            256.0,
            "MiB",
        );
    }

    if which.is_explicitly_selected("upgrade") {
        runtime.block_on(upgrade::run(devnet, report))?;
    }

    if which.is_explicitly_selected("backfill") {
        let reference = disk::write_rate(directory)?;
        let b = runtime.block_on(backfill::run(devnet))?;
        let what = format!("backfill of {:.1} MiB, idle cluster", bytes_to_mib(b.bytes));
        report.add_throughput_row(&what, b.rate, "raw disk", reference, 0.5);
        report.add_rate_row("gets of 64 KiB before backfill, 4 readers", &b.before, 0.0);
        report.add_rate_row("gets of 64 KiB during backfill", &b.during, 0.0);
        let times = b.during.p99.as_secs_f64() / b.before.p99.as_secs_f64();
        report.add_row_with_maximum(
            "p99 of these gets, ratio of during to before",
            times,
            2.0,
            "",
        );
    }
    Ok(())
}

/// Runs the benchmarks that take about a quarter of an hour. They run only when selected by name.
fn run_long_benchmarks(
    which: &BenchmarkSelection,
    runtime: &Runtime,
    devnet: &mut Devnet,
    (directory, binary): (&Path, &Path),
    report: &mut Report,
) -> Result<()> {
    if which.is_explicitly_selected("ledger") {
        runtime.block_on(ledger::run(devnet, report))?;
    }
    if which.is_explicitly_selected("token") {
        runtime.block_on(token::run(devnet, report))?;
    }
    if which.is_explicitly_selected("accounts") {
        runtime.block_on(accounts::run(devnet, binary, report))?;
    }
    if which.is_explicitly_selected("points") {
        runtime.block_on(points::run(devnet, (directory, binary), report))?;
        statements::run(report)?;
    }
    if which.is_explicitly_selected("currencies") {
        runtime.block_on(currencies::run(devnet, report))?;
    }
    if which.is_explicitly_selected("grants") {
        runtime.block_on(grants::run(devnet, (directory, binary), report))?;
    }
    if which.is_explicitly_selected("privacy") {
        runtime.block_on(privacy::run(devnet, directory, binary, report))?;
    }
    if which.is_explicitly_selected("mall") {
        escrow::run(report)?;
        runtime.block_on(search::run(devnet, report))?;
    }
    if which.is_explicitly_selected("explorer") {
        runtime.block_on(explorer::run(devnet, report))?;
    }
    if which.is_explicitly_selected("opaque") {
        opaque::run(devnet, report)?;
    }
    if which.is_explicitly_selected("growth") {
        runtime.block_on(growth::run(devnet, report))?;
    }
    if which.is_explicitly_selected("move") {
        runtime.block_on(pool_move::run(devnet, report))?;
    }
    Ok(())
}

/// Returns the number in environment variable `name`, or the given default if the variable is unset
/// or invalid.
fn env_or(name: &str, default: u64) -> u64 {
    std::env::var(name)
        .ok()
        .and_then(|n| n.parse().ok())
        .unwrap_or(default)
}

/// Returns the median (the upper one for an even count).
fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
