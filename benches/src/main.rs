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
const RUNS: usize = 3;

/// The benchmarks to run: the one named on the command line, or by default all the quick ones.
struct Selection(Option<String>);

impl Selection {
    /// Returns whether the benchmark `name` was named on the command line.
    fn is(&self, name: &str) -> bool {
        self.0.as_deref() == Some(name)
    }

    /// Returns whether the quick benchmark `name` should run: either it or no benchmark was named.
    fn wants(&self, name: &str) -> bool {
        self.0.is_none() || self.is(name)
    }

    /// Returns the devnet options for the selected benchmarks.
    fn cluster(&self) -> UpOptions {
        let mut options = UpOptions {
            detach: false,
            ip: machine::address(),
            ..UpOptions::default()
        };
        match self.0.as_deref() {
            Some("growth") => {
                options.metadata = env_or("WMALL_METADATA", 3) as u32;
                options.data = 3;
            }
            Some("move") => {
                options.data = 6;
                options.settings.upload_grace = pool_move::GRACE;
                options.settings.condemned_grace = pool_move::GRACE;
            }
            Some("ledger" | "opaque" | "points" | "mall") => {
                options.settings.merchants = if self.is("points") || self.is("mall") {
                    4
                } else {
                    0
                };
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
    let which = Selection(std::env::args().nth(1));
    // Exports traces if the environment specifies a collector.
    wmall_runtime::logging::init(&LogConfig {
        filter: "off".into(),
        ..LogConfig::default()
    });
    let runtime = Runtime::new()?;

    if which.is(opaque::ROLE) {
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

    if which.wants("planner") {
        measure_planner(&mut report)?;
    }
    if which.wants("consensus") {
        consensus::run(&mut report)?;
    }

    let needs_peers = ["batches", "gateway", "ranges", "wan"]
        .iter()
        .any(|name| which.is(name));
    anyhow::ensure!(
        cfg!(feature = "peers") || !needs_peers,
        "this build has no clients for other storage systems; run it with `make bench`"
    );
    #[cfg(feature = "peers")]
    if which.is("wan") {
        peers::wan::run(directory.path(), &mut report)?;
    } else if which.is("gateway") {
        runtime.block_on(peers::gateway::compare(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    } else if which.is("ranges") {
        runtime.block_on(peers::ranges::run(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }

    if which.is("older") {
        older::run(&runtime, directory.path(), Path::new(&binary), &mut report)?;
    }
    if which.is("allowances") {
        runtime.block_on(business::allowances(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }
    if which.is("contracts") {
        runtime.block_on(contracts::run(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }
    if which.is("export") {
        runtime.block_on(export::run(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }
    if which.is("due") {
        runtime.block_on(business::due(
            directory.path(),
            Path::new(&binary),
            &mut report,
        ))?;
    }

    if which.is("state") {
        state::run(directory.path(), &mut report)?;
    }
    if which.is("scale") {
        scale::run(directory.path(), &mut report)?;
    }
    if which.is("operators") {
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
    .any(|alone| which.is(alone))
    {
        let net = directory.path().join("net");
        let mut devnet =
            runtime.block_on(Devnet::up(&net, Path::new(&binary), &which.cluster()))?;
        let paths = (directory.path(), Path::new(&binary));
        let measured = measure(&which, &runtime, &mut devnet, paths, &mut report)
            .and_then(|()| measure_long(&which, &runtime, &mut devnet, paths, &mut report));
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
    report.at_most(&what, plan.as_secs_f64(), 1.0, "s");
    report.at_most(
        "computing redundancy grades after a node failure, same cluster",
        grades.as_secs_f64() * 1e3,
        50.0,
        "ms",
    );

    let (cut, code) = planner::erasure_coding_rates()?;
    report.ratio(
        "erasure-coding a chunk at 4+2, one core",
        cut,
        "Reed-Solomon library alone",
        code,
        0.9,
    );
    Ok(())
}

fn mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Runs the selected benchmarks that take a few minutes on a running cluster.
fn measure(
    which: &Selection,
    runtime: &Runtime,
    devnet: &mut Devnet,
    (directory, binary): (&Path, &Path),
    report: &mut Report,
) -> Result<()> {
    #[cfg(feature = "peers")]
    if which.is("batches") {
        runtime.block_on(batches::run(devnet, directory, report))?;
    }
    if which.is("sync") {
        sync::run(devnet, directory, binary, report)?;
    }
    if which.is("archive") {
        runtime.block_on(archive::run(devnet, directory, binary, report))?;
    }
    if which.is("recovery") {
        runtime.block_on(recovery::run(devnet, directory, report))?;
    }
    if which.is("snapshots") {
        runtime.block_on(snapshots::run(devnet, directory, report))?;
    }

    if which.wants("put") {
        let reference = disk::write_rate(directory)?;
        let put = runtime.block_on(large::put_rate(devnet))?;
        report.ratio(
            "put 1 GiB --ack all",
            put,
            "raw disk writing 3 GiB, divided by 3",
            reference / 3.0,
            0.9,
        );
    }

    if which.wants("get") {
        let reference = network::loopback_rate(directory)?;
        let get = runtime.block_on(large::get_rate(devnet))?;
        report.ratio(
            "cold get of 1 GiB, verified",
            get,
            "one QUIC connection",
            reference,
            0.7,
        );
    }

    if which.wants("small") {
        let small = runtime.block_on(small::run(devnet, "small"))?;
        report.rate("put of 16 KiB, 32 clients", &small.puts, 2000.0);
        report.rate("get of 16 KiB, 32 clients", &small.gets, 7500.0);
        let [put, get] = small.switches;
        report.plain(
            "machine-wide context switches per put; per get",
            &format!("{put:.1}; {get:.1}"),
            "",
        );
    }

    if which.wants("flood") {
        let flood::Goodput {
            before,
            during,
            datagrams,
        } = runtime.block_on(flood::run(devnet))?;
        let figure = format!("{during:.0}/s at {datagrams:.0} hostile datagrams/s");
        report.share(
            "puts and gets during a flood",
            figure,
            format!("{before:.0}/s"),
            during / before,
            0.7,
        );
    }

    if which.wants("memory") {
        let client = memory::of_client(binary, devnet, directory)?;
        let (metadata, data) = memory::of_nodes(devnet)?;
        report.at_most(
            "peak memory of a client, put and get of 1 GiB",
            mib(client),
            128.0,
            "MiB",
        );
        report.at_most(
            "peak memory of a data node, all of the above",
            mib(data),
            256.0,
            "MiB",
        );
        report.at_most(
            "peak memory of a metadata node, all of the above",
            mib(metadata),
            256.0,
            "MiB",
        );
    }

    if which.is("upgrade") {
        runtime.block_on(upgrade::run(devnet, report))?;
    }

    if which.is("backfill") {
        let reference = disk::write_rate(directory)?;
        let b = runtime.block_on(backfill::run(devnet))?;
        let what = format!("backfill of {:.1} MiB, idle cluster", mib(b.bytes));
        report.ratio(&what, b.rate, "raw disk", reference, 0.5);
        report.rate("gets of 64 KiB before backfill, 4 readers", &b.before, 0.0);
        report.rate("gets of 64 KiB during backfill", &b.during, 0.0);
        let times = b.during.p99.as_secs_f64() / b.before.p99.as_secs_f64();
        report.at_most(
            "p99 of these gets, ratio of during to before",
            times,
            2.0,
            "",
        );
    }
    Ok(())
}

/// Runs the benchmarks that take about a quarter of an hour. They run only when selected by name.
fn measure_long(
    which: &Selection,
    runtime: &Runtime,
    devnet: &mut Devnet,
    (directory, binary): (&Path, &Path),
    report: &mut Report,
) -> Result<()> {
    if which.is("ledger") {
        runtime.block_on(ledger::run(devnet, report))?;
    }
    if which.is("accounts") {
        runtime.block_on(accounts::run(devnet, binary, report))?;
    }
    if which.is("points") {
        runtime.block_on(points::run(devnet, (directory, binary), report))?;
        statements::run(report)?;
    }
    if which.is("grants") {
        runtime.block_on(grants::run(devnet, (directory, binary), report))?;
    }
    if which.is("privacy") {
        runtime.block_on(privacy::run(devnet, directory, binary, report))?;
    }
    if which.is("mall") {
        escrow::run(report)?;
        runtime.block_on(search::run(devnet, report))?;
    }
    if which.is("explorer") {
        runtime.block_on(explorer::run(devnet, report))?;
    }
    if which.is("opaque") {
        opaque::run(devnet, report)?;
    }
    if which.is("growth") {
        runtime.block_on(growth::run(devnet, report))?;
    }
    if which.is("move") {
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
