//! Measures closing 10,000 merchants' settlement statements that are all due at the same time, in
//! blocks that also carry transfers. Only execution is measured: the state is in memory, and
//! nothing is signed.

use anyhow::{Result, ensure};
use wmall_chain_runtime::members::Role;
use wmall_chain_runtime::{assets, members, reserve, settlement};
use wmall_ledger::{AccountId, AssetId};
use wmall_rbft::PublicKey;

use crate::execution::InMemoryLedger;
use crate::median;
use crate::report::Report;
use crate::state::uniform_state_key;

const MERCHANT_COUNT: u64 = 10_000;
/// Transactions per block.
const TRANSACTIONS_PER_BLOCK: usize = 1000;
const DEPOSIT_PER_MERCHANT: u64 = 1_000_000;
const STATEMENT_PERIOD_MS: u64 = 30 * 86_400_000;

/// Runs the part of the `points` benchmark that needs no cluster.
pub(crate) fn run(report: &mut Report) -> Result<()> {
    let (mut ledger, council) = InMemoryLedger::new()?;
    let gateway = uniform_state_key(MERCHANT_COUNT);
    let admit = |key: &PublicKey, role| {
        members::Act::Admit {
            account: AccountId::of(key),
            name: "shop".into(),
            roles: vec![role],
            deposit: 0,
        }
        .body()
    };

    let mut setup = vec![
        (
            council,
            reserve::Act::Open {
                symbol: "POINT".into(),
            }
            .body(),
        ),
        (council, admit(&gateway, Role::Gateway)),
    ];
    for (number, key) in (0..MERCHANT_COUNT).map(|number| (number, uniform_state_key(number))) {
        let merchant = AccountId::of(&key);
        setup.extend([
            (council, admit(&key, Role::Merchant)),
            (
                gateway,
                reserve::Act::Attest {
                    to: merchant,
                    units: 2 * DEPOSIT_PER_MERCHANT,
                    reference: number.to_string(),
                }
                .body(),
            ),
            (
                key,
                settlement::Act::Deposit {
                    merchant,
                    units: DEPOSIT_PER_MERCHANT,
                    reference: String::new(),
                }
                .body(),
            ),
        ]);
    }
    setup
        .chunks(TRANSACTIONS_PER_BLOCK)
        .try_for_each(|actions| ledger.run(actions).map(drop))?;

    let transfer = |number| assets::Act::Transfer {
        asset: AssetId(0),
        outputs: vec![(AccountId::of(&uniform_state_key(number + 1)), 1)],
    };
    let transfers = Vec::from_iter(
        (0..TRANSACTIONS_PER_BLOCK as u64)
            .map(|number| (uniform_state_key(number), transfer(number).body())),
    );
    let quiet = median(
        (0..9)
            .map(|_| Ok(ledger.run(&transfers)?.0))
            .collect::<Result<_>>()?,
    );

    ledger.now += STATEMENT_PERIOD_MS;
    let mut closed = 0;
    let mut times = Vec::new();
    while closed < MERCHANT_COUNT as usize {
        let (millis, count) = ledger.run(&transfers)?;
        ensure!(count > 0, "only {closed} statements were closed");
        closed += count;
        times.push(millis);
    }

    report.add_row_without_target(
        "closing 10,000 statements",
        &format!("{} blocks", times.len()),
        "each also ran 1,000 transfers",
    );
    let slowest = times.iter().copied().fold(0.0, f64::max);
    let busy = median(times);
    let beside = format!("slowest {slowest:.1} ms; without closings {quiet:.1} ms");
    report.add_row_without_target(
        "same, execution time per block (p50)",
        &format!("{busy:.1} ms"),
        &beside,
    );
    Ok(())
}
