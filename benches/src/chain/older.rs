//! `BENCH=older`: compares the latencies of an idle store and an idle chain with those of an earlier release, `WMALL_OLD_BIN`.
//!
//! Each release runs its own cluster and its own CLI. The CLI's startup time hides the latency of
//! small calls, so they are also measured with the current SDK against both clusters. `WMALL_STORE=0` leaves the store out.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::runtime::Runtime;
use wmall_chain_api::GenesisFiles;
use wmall_client::{ChainClient, Client, ClientConfig};
use wmall_devnet::Devnet;

use crate::chain::ledger::{chain_id_of, single_transaction_rate, time_one_record};
use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::{env_or, runs, sized};
use crate::store::small;

/// Number of small transfers per release, by the CLI and by the SDK.
const CLI_CALLS: usize = 100;
const SDK_CALLS: usize = 2000;
const RECORD_COUNT: usize = 60;

/// A devnet of one release, stopped on drop.
struct ReleaseDevnet {
    binary: PathBuf,
    directory: PathBuf,
}

impl ReleaseDevnet {
    fn up(binary: PathBuf, directory: PathBuf, options: &[&str]) -> Result<Self> {
        let release = Self { binary, directory };
        let directory = release.directory.display().to_string();
        release.run_cli(
            &[
                &[
                    "devnet", "up", "--detach", "--scheme", "3x", "--dir", &directory,
                ],
                options,
            ]
            .concat(),
        )?;
        release.time_client_command(&["bucket", "create", "b"])?;
        Ok(release)
    }

    fn config(&self) -> PathBuf {
        self.directory.join("client.toml")
    }

    fn run_cli(&self, args: &[&str]) -> Result<()> {
        let output = Command::new(&self.binary)
            .args(args)
            .stdin(Stdio::null())
            .output()?;
        ensure!(
            output.status.success(),
            "wmall {args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(())
    }

    /// Runs a client command, and returns its duration in seconds.
    fn time_client_command(&self, args: &[&str]) -> Result<f64> {
        let begun = Instant::now();
        self.run_cli(&[&["--config", &self.config().to_string_lossy(), "-q"], args].concat())?;
        Ok(begun.elapsed().as_secs_f64())
    }
}

impl Drop for ReleaseDevnet {
    fn drop(&mut self) {
        let _ = self.run_cli(&["devnet", "down", "--dir", &self.directory.to_string_lossy()]);
    }
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    let Setup {
        binary,
        directory,
        runtime,
    } = setup;
    let old = std::env::var_os("WMALL_OLD_BIN")
        .context("WMALL_OLD_BIN is not set; run `make bench BENCH=older`")?;
    let start = |name: &str, options: &[&str]| {
        anyhow::Ok([
            ReleaseDevnet::up(
                old.clone().into(),
                directory.join(format!("old-{name}")),
                options,
            )?,
            ReleaseDevnet::up(
                binary.into(),
                directory.join(format!("new-{name}")),
                options,
            )?,
        ])
    };

    let chains = start("chain", &["--validators", "4"])?;
    compare_chains(runtime, &chains, report)?;
    runtime.block_on(compare_single_transaction_calls(&chains, report))?;
    drop(chains);
    if env_or("WMALL_STORE", 1) == 0 {
        return Ok(());
    }

    let stores = start(
        "store",
        &["--ip", &crate::machine::benchmark_ip_address().to_string()],
    )?;
    compare_stores(runtime, &stores, directory, report)
}

fn compare_chains(
    runtime: &Runtime,
    releases: &[ReleaseDevnet; 2],
    report: &mut Report,
) -> Result<()> {
    let connect = |release: &ReleaseDevnet| {
        let config = ClientConfig::load(&release.config())?
            .chain
            .context("the devnet has no chain")?;
        let chain = GenesisFiles::new(&config.genesis).load()?.id();
        let client = runtime.block_on(ChainClient::new(&config, Duration::from_secs(60))?.any())?;
        anyhow::Ok((client, chain))
    };
    let chains = [connect(&releases[0])?, connect(&releases[1])?];

    compare_release_latencies(
        report,
        ["ordering", "finality"],
        "a record",
        sized(RECORD_COUNT, 2),
        |_, release| {
            // Let the other chain finish its block first.
            std::thread::sleep(Duration::from_millis(100));
            let (client, chain) = &chains[release];
            runtime.block_on(time_one_record(client, chain))
        },
    )
}

async fn compare_single_transaction_calls(
    releases: &[ReleaseDevnet; 2],
    report: &mut Report,
) -> Result<()> {
    let count = env_or("WMALL_TRANSACTIONS", sized(30_000, 1000)) as usize;
    let mut rates = [Vec::new(), Vec::new()];
    for round in 0..runs() {
        for index in [round % 2, 1 - round % 2] {
            let devnet = Devnet::open(&releases[index].directory, &releases[index].binary)?;
            rates[index]
                .push(single_transaction_rate(&devnet, &chain_id_of(&devnet)?, count).await?);
        }
    }

    let [old, new] = rates.map(median);
    report.add_comparison_row(
        "one record per call",
        format!("{new:.0}/s"),
        format!("the earlier release: {old:.0}/s"),
        new / old,
        1.4,
    );
    Ok(())
}

fn compare_stores(
    runtime: &Runtime,
    releases: &[ReleaseDevnet; 2],
    directory: &Path,
    report: &mut Report,
) -> Result<()> {
    let input = directory.join("in").display().to_string();
    let output = directory.join("out").display().to_string();
    for (what, rounds, blocks) in [
        ("16 KiB, CLI", sized(CLI_CALLS, 2), 1),
        ("1 GiB, CLI", runs(), sized(1 << 16, 1 << 9)),
    ] {
        compare_release_latencies(report, ["put", "get"], what, rounds, |round, release| {
            let name = format!("b/{blocks}-{round}");
            let mut file = std::fs::File::create(&input)?;
            (0..blocks).try_for_each(|block| {
                file.write_all(&small::generate_file_content(&format!("{name}/{block}")))
            })?;
            file.sync_all()?;

            let times = [
                releases[release].time_client_command(&["put", &input, &name])?,
                releases[release].time_client_command(&["get", &name, "-O", &output])?,
            ];
            std::fs::remove_file(&output)?;
            Ok(times)
        })?;
    }

    let connect = |release: &ReleaseDevnet| {
        anyhow::Ok(runtime.block_on(Client::connect(&ClientConfig::load(&release.config())?))?)
    };
    let clients = [connect(&releases[0])?, connect(&releases[1])?];
    let bucket = Arc::new("b".parse()?);

    compare_release_latencies(
        report,
        ["put", "get"],
        "16 KiB, SDK",
        sized(SDK_CALLS, 10),
        |round, release| {
            let client = (clients[release].clone(), Arc::clone(&bucket));
            let begun = Instant::now();
            runtime.block_on(small::put(client.clone(), round.to_string()))?;
            let put = begun.elapsed();

            let begun = Instant::now();
            runtime.block_on(small::get(client, round.to_string()))?;
            Ok([put.as_secs_f64(), begun.elapsed().as_secs_f64()])
        },
    )
}

/// Times two operations, named in `steps`, on both releases, and reports the medians.
///
/// `measure` is called with the round number and the release (0 for the earlier, 1 for the
/// current), and returns the seconds that each operation took. The release that goes first
/// alternates between rounds.
fn compare_release_latencies(
    report: &mut Report,
    steps: [&str; 2],
    what: &str,
    rounds: usize,
    measure: impl Fn(usize, usize) -> Result<[f64; 2]>,
) -> Result<()> {
    let mut times: [Vec<[f64; 2]>; 2] = Default::default();
    for round in 0..rounds {
        for release in [round % 2, 1 - round % 2] {
            times[release].push(measure(round, release)?);
        }
    }

    for (i, verb) in steps.into_iter().enumerate() {
        let [old, new] = times
            .each_ref()
            .map(|times| 1e3 * median(times.iter().map(|time| time[i]).collect()));
        report.add_row_with_maximum(
            &format!("{verb} of {what}, p50: {new:.2} ms against {old:.2} ms"),
            100.0 * new / old,
            110.0,
            "%",
        );
    }
    Ok(())
}
