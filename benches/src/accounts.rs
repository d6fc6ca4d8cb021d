//! `BENCH=accounts` grows a chain of four validators to `WMALL_ACCOUNTS` accounts, ten million by
//! default.
//!
//! It measures the transfer rate when a tenth of the accounts exist, and again when all do. It then
//! audits the chain, deletes one validator's data and measures that validator's recovery.

use std::cell::Cell;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use wmall_chain_api::{ChainApiClient, KeyFile};
use wmall_chain_runtime::assets::MAX_OUTPUTS;
use wmall_devnet::Devnet;
use wmall_ledger::{AccountId, CertifiedCheckpoint, decode};

use crate::ledger::{ACCOUNTS, chain_of, connect, highest_memory, load_from, signed, validators};
use crate::recovery::{status, wait_until_archived, wipe_and_recover};
use crate::report::Report;
use crate::transfers::{funded_accounts, payment};
use crate::{RUNS, env_or, median, memory, mib};

/// Number of transactions submitted in each step of creating the accounts. One step creates about a
/// quarter of a million accounts.
const TRANSACTIONS_PER_STEP: usize = 992;
const TRANSFERS: usize = 4 * ACCOUNTS;

fn account(number: u64) -> AccountId {
    AccountId(*blake3::hash(&number.to_le_bytes()).as_bytes())
}

/// Pays one unit to each of `outputs` accounts per transaction, and returns the transactions per second.
async fn pay(
    devnet: &Devnet,
    payers: usize,
    count: usize,
    outputs: usize,
    payee: impl Fn() -> u64,
) -> Result<f64> {
    let chain = chain_of(devnet)?;
    let keys = funded_accounts(
        devnet,
        payers,
        ((count.div_ceil(payers) + 1) * outputs) as u64,
    )
    .await?;

    let transfer = |key: &KeyFile, nonce| {
        let outputs = (0..outputs).map(|_| (account(payee()), 1)).collect();
        signed(&chain, key, nonce, payment(outputs))
    };
    Ok(
        load_from(devnet, &chain, &keys, count, 256 + 40 * outputs, transfer)
            .await?
            .rate,
    )
}

/// Creates the accounts in the order of their ids, which changes far fewer pages of the state than a random order.
async fn create(devnet: &Devnet, numbers: Range<u64>) -> Result<()> {
    let mut numbers = Vec::from_iter(numbers);
    numbers.sort_by_cached_key(|number| account(*number));

    for step in numbers.chunks(TRANSACTIONS_PER_STEP * MAX_OUTPUTS) {
        let next = Cell::new(0);
        let payee = || step[next.replace(next.get() + 1) % step.len()];
        let rate = pay(devnet, 32, TRANSACTIONS_PER_STEP, MAX_OUTPUTS, payee).await?;
        eprintln!(
            "{} accounts, {:.0}/s",
            step.len(),
            rate * MAX_OUTPUTS as f64
        );
    }
    Ok(())
}

/// Returns the rate of transfers to payees chosen at random from the first `created` accounts.
async fn rate_among(devnet: &Devnet, created: u64) -> Result<f64> {
    let mut rates = Vec::new();
    for _ in 0..RUNS {
        let any = || u64::from_le_bytes(wmall_runtime::random::bytes()) % created;
        rates.push(pay(devnet, ACCOUNTS, TRANSFERS, 1, any).await?);
    }
    eprintln!("transfers per second: {rates:.0?}");

    let checkpoint = connect(validators(devnet)[0].1)
        .await?
        .checkpoint(None)
        .await?;
    let leaves = decode::<CertifiedCheckpoint>(&checkpoint.0)?
        .checkpoint
        .leaves;
    ensure!(leaves > created, "the state has only {leaves} keys");
    Ok(median(rates))
}

pub(crate) async fn run(devnet: &mut Devnet, binary: &Path, report: &mut Report) -> Result<()> {
    let accounts = env_or("WMALL_ACCOUNTS", 10_000_000);
    create(devnet, 0..accounts / 10).await?;
    let few = rate_among(devnet, accounts / 10).await?;
    create(devnet, accounts / 10..accounts).await?;
    let many = rate_among(devnet, accounts).await?;

    report.share(
        &format!("transfers among {accounts} accounts"),
        format!("{many:.0}/s"),
        format!("a tenth of them: {few:.0}/s"),
        many / few,
        0.6,
    );
    report.plain(
        "peak memory of a validator",
        &format!("{:.0} MiB", highest_memory(devnet)?),
        "",
    );

    let end = wait_until_archived(devnet).await?;
    // Check the invariants directly, because `chain audit` only warns if it cannot check them.
    let broken = connect(validators(devnet)[0].1).await?.invariants().await?;
    ensure!(broken.is_none(), "an invariant is broken: {broken:?}");

    let config = devnet.layout().client().display().to_string();
    let started = Instant::now();
    let (peak, _) = memory::run_with_peak_memory(binary, &["--config", &config, "chain", "audit"])?;
    report.at_most(
        &format!(
            "memory of `chain audit`, which takes {:.0?}",
            started.elapsed()
        ),
        mib(peak),
        1024.0,
        "MiB",
    );
    report.at_most(
        "peak memory of a validator after the audit",
        highest_memory(devnet)?,
        1024.0,
        "MiB",
    );

    rejoin(devnet, end, report).await
}

/// Wipes a validator, and then stops another, so that the chain needs the wiped validator's votes.
async fn rejoin(devnet: &mut Devnet, end: u64, report: &mut Report) -> Result<()> {
    let seconds = wipe_and_recover(devnet, end).await?;
    let peak = mib(memory::peak(validators(devnet)[1].0)?);
    report.at_most(
        &format!("memory of a wiped validator, which catches up in {seconds:.0} s"),
        peak,
        1024.0,
        "MiB",
    );

    let started = Instant::now();
    while status(devnet, 1).await?.state != status(devnet, 0).await?.state {
        ensure!(
            started.elapsed() < Duration::from_secs(120),
            "the wiped validator does not vote"
        );
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    devnet.kill("validator-4")?;
    funded_accounts(devnet, 1, 1).await?;
    report.plain(
        "further time until a block with its vote",
        &format!("{:.0?}", started.elapsed()),
        "",
    );
    Ok(())
}
