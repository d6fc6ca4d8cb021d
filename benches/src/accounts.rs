//! `BENCH=accounts` grows a chain of four validators to `WMALL_ACCOUNTS` accounts, ten million by default. It compares
//! transfers at a tenth of that size and at the end, audits the chain, and wipes a validator.

use std::cell::Cell;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use wmall_chain_api::{ChainApiClient, KeyFile};
use wmall_chain_runtime::assets::{Act, MAX_OUTPUTS};
use wmall_devnet::Devnet;
use wmall_ledger::AccountId;

use crate::ledger::{ACCOUNTS, chain_of, connect, highest_memory, load_from, signed, validators};
use crate::recovery::{wait_until_archived, wipe_and_recover};
use crate::report::Report;
use crate::transfers::{ASSET, funded};
use crate::{RUNS, env_or, median, memory, mib};

/// Transactions in one step of the growth, which creates about a quarter of a million accounts.
const STEP: usize = 992;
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
    let keys = funded(
        devnet,
        payers,
        ((count.div_ceil(payers) + 1) * outputs) as u64,
    )
    .await?;

    let transfer = |key: &KeyFile, nonce| {
        let outputs = (0..outputs).map(|_| (account(payee()), 1)).collect();
        signed(
            &chain,
            key,
            nonce,
            Act::Transfer {
                asset: ASSET,
                outputs,
            }
            .body(),
        )
    };
    Ok(
        load_from(devnet, &chain, (&keys, count, 256 + 40 * outputs), transfer)
            .await?
            .rate,
    )
}

/// Creates accounts until there are `wanted`, and returns the rate of transfers to random ones.
async fn rate_at(devnet: &Devnet, created: &Cell<u64>, wanted: u64) -> Result<f64> {
    while created.get() < wanted {
        let rate = pay(devnet, 32, STEP, MAX_OUTPUTS, || {
            created.replace(created.get() + 1)
        })
        .await?;
        eprintln!(
            "{} accounts, {:.0}/s",
            created.get(),
            rate * MAX_OUTPUTS as f64
        );
    }

    let mut rates = Vec::new();
    for _ in 0..RUNS {
        let any = || u64::from_le_bytes(wmall_runtime::random::bytes()) % created.get();
        rates.push(pay(devnet, ACCOUNTS, TRANSFERS, 1, any).await?);
    }
    eprintln!("transfers per second: {rates:.0?}");

    let last = connect(validators(devnet)[0].1)
        .await?
        .account(account(created.get() - 1).into(), None)
        .await?;
    ensure!(!last.holdings.is_empty(), "the accounts were not funded");
    Ok(median(rates))
}

pub(crate) async fn run(devnet: &mut Devnet, binary: &Path, report: &mut Report) -> Result<()> {
    let accounts = env_or("WMALL_ACCOUNTS", 10_000_000);
    let created = Cell::new(0);
    let few = rate_at(devnet, &created, accounts / 10).await?;
    let many = rate_at(devnet, &created, accounts).await?;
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
    let config = devnet.layout().client().display().to_string();
    let started = Instant::now();
    let (peak, _) = memory::watched(binary, &["--config", &config, "chain", "audit"])?;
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

    let seconds = wipe_and_recover(devnet, end).await?;
    report.plain(
        "recovery time of a wiped validator",
        &format!("{seconds:.0} s"),
        "",
    );
    Ok(())
}
