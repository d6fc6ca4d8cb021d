//! Benchmarks consensus and its logs alone. Validator processes order opaque transactions without executing
//! them.

use std::path::Path;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::runtime::Runtime;
use wmall_chain::{Config, OPAQUE_TRANSACTIONS_PER_ENVELOPE, run_with_opaque_load};
use wmall_devnet::{Devnet, NodeKind};

use crate::child::{Child, serve_requests};
use crate::report::Report;
use crate::{bytes_to_mib, env_or, median, memory};

/// Argument that starts this program as a validator with an opaque load.
pub(crate) const VALIDATOR_ROLE_ARGUMENT: &str = "opaque-validator";
const WARM_UP: Duration = Duration::from_secs(5);
/// Maximum number of warm-up periods to wait for the first envelope to be ordered.
const MAX_WARM_UP_PERIODS: usize = 12;
/// Total in-flight envelope copies on this machine; every validator holds a copy of each envelope.
/// `WMALL_ENVELOPES` overrides this with a number of envelopes per validator.
const TOTAL_ENVELOPE_COPIES_IN_FLIGHT: u64 = 704;
/// Duration of the measurement in seconds, unless `WMALL_SECONDS` is set.
const MEASURE_SECONDS: u64 = 20;

/// Latency, in milliseconds, of each envelope ordered since the parent's last request.
static ORDERING_LATENCIES: Mutex<Vec<f64>> = Mutex::new(Vec::new());

/// Runs the child process: a validator with this configuration that generates its own opaque load.
pub(crate) fn run_validator(runtime: &Runtime, config: &Path) -> Result<()> {
    wmall_runtime::memory::use_small_pages();
    let config = Config::load(config)?;
    let in_flight = env_or(
        "WMALL_ENVELOPES",
        TOTAL_ENVELOPE_COPIES_IN_FLIGHT / env_or("WMALL_VALIDATORS", 4).pow(2),
    ) as usize;

    runtime.spawn(async move {
        let ended = run_with_opaque_load(config, in_flight, |took| {
            ORDERING_LATENCIES
                .lock()
                .unwrap()
                .push(took.as_secs_f64() * 1e3)
        });
        eprintln!("a validator has exited: {:?}", ended.await);
        std::process::exit(1)
    });

    serve_requests(|| Ok(std::mem::take(&mut ORDERING_LATENCIES.lock().unwrap())))?;
    std::process::exit(0)
}

/// Runs the `opaque` benchmark, replacing the devnet's validators with child processes.
pub(crate) fn run(devnet: &mut Devnet, report: &mut Report) -> Result<()> {
    devnet.stop_all();
    let mut validators = Vec::new();
    for node in devnet
        .nodes()
        .iter()
        .filter(|node| matches!(node.entry.kind, NodeKind::Validator { .. }))
    {
        let config = devnet
            .layout()
            .node(&node.entry.name)
            .join("validator.toml");
        validators.push(Child::start(
            &[VALIDATOR_ROLE_ARGUMENT, &config.display().to_string()],
            &[],
        )?);
    }

    let what = format!(
        "opaque transactions of 512 B, {OPAQUE_TRANSACTIONS_PER_ENVELOPE} per envelope, no RPC, {} validators",
        validators.len()
    );
    let mut ordered_within = |time| {
        std::thread::sleep(time);
        anyhow::Ok(
            validators
                .iter_mut()
                .map(Child::request_measurements)
                .collect::<Result<Vec<_>>>()?
                .concat(),
        )
    };

    for _ in 0..MAX_WARM_UP_PERIODS {
        if !ordered_within(WARM_UP)?.is_empty() {
            break;
        }
    }

    let started = Instant::now();
    let times = ordered_within(Duration::from_secs(env_or(
        "WMALL_SECONDS",
        MEASURE_SECONDS,
    )))?;
    ensure!(!times.is_empty(), "nothing was ordered");
    let rate =
        (times.len() * OPAQUE_TRANSACTIONS_PER_ENVELOPE) as f64 / started.elapsed().as_secs_f64();
    let p50 = median(times);

    if validators.len() == 4 {
        report.add_row_with_minimum(&what, rate, 60_000.0, "/s");
        report.add_row_with_maximum(
            "same, time until in a durable block (p50)",
            p50,
            400.0,
            "ms",
        );
    } else {
        report.add_row_without_target(&what, &format!("{rate:.0}/s"), &format!("p50 {p50:.0} ms"));
    }

    let peaks = validators
        .iter()
        .map(|validator| memory::peak_resident_bytes(validator.pid()))
        .collect::<Result<Vec<_>>>()?;
    report.add_row_with_maximum(
        "same, peak memory of a validator",
        bytes_to_mib(peaks.into_iter().max().unwrap_or(0)),
        512.0,
        "MiB",
    );
    Ok(())
}
