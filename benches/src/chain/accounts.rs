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

use crate::chain::ledger::{
    chain_id_of, connect, encode_signed_transaction, highest_memory, run_workload_from_keys,
    sender_count, validator_pids_and_addresses,
};
use crate::chain::recovery::{validator_status, wait_until_archived, wipe_and_recover};
use crate::chain::transfers::{funded_accounts, transfer_body};
use crate::memory;
use crate::report::{Report, bytes_to_mib, median};
use crate::setup::Setup;
use crate::size::{env_or, runs, sized};

/// Number of transactions submitted in each step of creating the accounts. One step creates about a
/// quarter of a million accounts.
const TRANSACTIONS_PER_STEP: usize = 992;

fn account_id_for_number(number: u64) -> AccountId {
    AccountId(*blake3::hash(&number.to_le_bytes()).as_bytes())
}

/// Pays one unit to each of `outputs` accounts per transaction, and returns the transactions per second.
async fn measure_payment_rate(
    devnet: &Devnet,
    payers: usize,
    count: usize,
    outputs: usize,
    payee: impl Fn() -> u64,
) -> Result<f64> {
    let chain = chain_id_of(devnet)?;
    let keys = funded_accounts(
        devnet,
        payers,
        ((count.div_ceil(payers) + 1) * outputs) as u64,
    )
    .await?;

    let transfer = |key: &KeyFile, nonce| {
        let outputs = (0..outputs)
            .map(|_| (account_id_for_number(payee()), 1))
            .collect();
        encode_signed_transaction(&chain, key, nonce, transfer_body(outputs))
    };
    Ok(
        run_workload_from_keys(devnet, &chain, &keys, count, 256 + 40 * outputs, transfer)
            .await?
            .rate,
    )
}

/// Creates the accounts in the order of their ids, which changes far fewer pages of the state than a random order.
async fn create_accounts(devnet: &Devnet, numbers: Range<u64>) -> Result<()> {
    let mut numbers = Vec::from_iter(numbers);
    numbers.sort_by_cached_key(|number| account_id_for_number(*number));

    for step in numbers.chunks(TRANSACTIONS_PER_STEP * MAX_OUTPUTS) {
        let next = Cell::new(0);
        let payee = || step[next.replace(next.get() + 1) % step.len()];
        let transactions = sized(TRANSACTIONS_PER_STEP, 96);
        let rate = measure_payment_rate(devnet, 32, transactions, MAX_OUTPUTS, payee).await?;
        eprintln!(
            "{} accounts, {:.0}/s",
            step.len(),
            rate * MAX_OUTPUTS as f64
        );
    }
    Ok(())
}

/// Returns the rate of transfers to payees chosen at random from the first `created` accounts.
async fn measure_random_transfer_rate(devnet: &Devnet, created: u64) -> Result<f64> {
    let mut rates = Vec::new();
    for _ in 0..runs() {
        let any = || u64::from_le_bytes(wmall_runtime::random::bytes()) % created;
        rates.push(measure_payment_rate(devnet, sender_count(), 4 * sender_count(), 1, any).await?);
    }
    eprintln!("transfers per second: {rates:.0?}");

    let checkpoint = connect(validator_pids_and_addresses(devnet)[0].1)
        .await?
        .checkpoint(None)
        .await?;
    let leaves = decode::<CertifiedCheckpoint>(&checkpoint.0)?
        .checkpoint
        .leaves;
    ensure!(leaves > created, "the state has only {leaves} keys");
    Ok(median(rates))
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup.on_devnet(
        |options| {
            options.validators = 4;
            options.metadata = 1;
            options.data = 3;
            options.settings.index_blocks = 0;
        },
        async |devnet| measure(devnet, &setup.binary, report).await,
    )
}

async fn measure(devnet: &mut Devnet, binary: &Path, report: &mut Report) -> Result<()> {
    let accounts = env_or("WMALL_ACCOUNTS", sized(10_000_000, 20_000));
    create_accounts(devnet, 0..accounts / 10).await?;
    let few = measure_random_transfer_rate(devnet, accounts / 10).await?;
    create_accounts(devnet, accounts / 10..accounts).await?;
    let many = measure_random_transfer_rate(devnet, accounts).await?;

    report.add_comparison_row(
        &format!("transfers among {accounts} accounts"),
        format!("{many:.0}/s"),
        format!("a tenth of them: {few:.0}/s"),
        many / few,
        0.6,
    );
    report.add_row_without_target(
        "peak memory of a validator",
        &format!("{:.0} MiB", highest_memory(devnet)?),
        "",
    );

    let end = wait_until_archived(devnet).await?;
    // Check the invariants directly, because `chain audit` only warns if it cannot check them.
    let broken = connect(validator_pids_and_addresses(devnet)[0].1)
        .await?
        .invariants()
        .await?;
    ensure!(broken.is_none(), "an invariant is broken: {broken:?}");

    let config = devnet.layout().client().display().to_string();
    let started = Instant::now();
    let (peak, _) = memory::run_with_peak_memory(binary, &["--config", &config, "chain", "audit"])?;
    report.add_row_with_maximum(
        &format!(
            "memory of `chain audit`, which takes {:.0?}",
            started.elapsed()
        ),
        bytes_to_mib(peak),
        1024.0,
        "MiB",
    );
    report.add_row_with_maximum(
        "peak memory of a validator after the audit",
        highest_memory(devnet)?,
        1024.0,
        "MiB",
    );

    measure_validator_rejoin(devnet, end, report).await
}

/// Wipes a validator, and then stops another, so that the chain needs the wiped validator's votes.
async fn measure_validator_rejoin(
    devnet: &mut Devnet,
    end: u64,
    report: &mut Report,
) -> Result<()> {
    let seconds = wipe_and_recover(devnet, end).await?;
    let peak = bytes_to_mib(memory::peak_resident_bytes(
        validator_pids_and_addresses(devnet)[1].0,
    )?);
    report.add_row_with_maximum(
        &format!("memory of a wiped validator, which catches up in {seconds:.0} s"),
        peak,
        1024.0,
        "MiB",
    );

    let started = Instant::now();
    while validator_status(devnet, 1).await?.state != validator_status(devnet, 0).await?.state {
        ensure!(
            started.elapsed() < Duration::from_secs(120),
            "the wiped validator does not vote"
        );
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    devnet.kill("validator-4")?;
    funded_accounts(devnet, 1, 1).await?;
    report.add_row_without_target(
        "further time until a block with its vote",
        &format!("{:.0?}", started.elapsed()),
        "",
    );
    Ok(())
}
