//! Closes 100,000 orders of the mall that fall due at the same time, in blocks that also carry transfers. Only
//! execution is measured: the state is in memory, and nothing is signed.

use anyhow::{Result, ensure};
use wmall_chain_runtime::mall::{Act, Purchase, Step, Units};
use wmall_chain_runtime::members::Role;
use wmall_chain_runtime::{assets, members, reserve, settlement};
use wmall_ledger::{AccountId, AssetId, Body};
use wmall_rbft::PublicKey;

use crate::execution::InMemoryLedger;
use crate::median;
use crate::report::Report;
use crate::search::{generate_product_listing, sample_shop_terms};
use crate::state::uniform_state_key;

const ORDER_COUNT: u64 = 100_000;
/// Number of buyers, each of which sends one transfer per block.
const BUYER_COUNT: u64 = 1000;
/// Number of line items in each order. This is the median for orders in the retail data set.
const LINES_PER_ORDER: u64 = 15;
/// Transactions per block while the orders are prepared.
const TRANSACTIONS_PER_BLOCK: usize = 200;
const FUNDS: u64 = 200_000;
const STAKE: u64 = 10_000_000;
const RETURN_PERIOD_MS: u64 = 7 * 86_400_000;

/// Returns a ledger whose orders were all received at the same time.
fn ledger_with_received_orders() -> Result<InMemoryLedger> {
    let (mut ledger, council) = InMemoryLedger::new()?;
    let gateway = uniform_state_key(BUYER_COUNT);
    let shop = uniform_state_key(BUYER_COUNT + 1);
    let merchant = AccountId::of(&shop);

    let admit = |key: &PublicKey, role| {
        let account = AccountId::of(key);
        members::Act::Admit {
            account,
            name: "shop".into(),
            roles: vec![role],
            deposit: 0,
        }
        .body()
    };
    let fund = |number: u64, units| {
        let to = AccountId::of(&uniform_state_key(number));
        (
            gateway,
            reserve::Act::Attest {
                to,
                units,
                reference: number.to_string(),
            }
            .body(),
        )
    };

    let mut actions: Vec<(PublicKey, Body)> = vec![
        (
            council,
            reserve::Act::Open {
                symbol: "POINT".into(),
            }
            .body(),
        ),
        (council, admit(&gateway, Role::Gateway)),
        (council, admit(&shop, Role::Merchant)),
    ];
    actions.extend(
        (0..BUYER_COUNT)
            .map(|number| fund(number, FUNDS))
            .chain([fund(BUYER_COUNT + 1, 2 * STAKE)]),
    );
    actions.push((
        shop,
        settlement::Act::Deposit {
            merchant,
            units: STAKE,
            reference: String::new(),
        }
        .body(),
    ));
    actions.push((shop, Act::Open(sample_shop_terms()).body()));
    actions.push((
        shop,
        Act::List {
            merchant,
            products: (0..LINES_PER_ORDER).map(generate_product_listing).collect(),
        }
        .body(),
    ));

    let purchase = Purchase {
        merchant,
        lines: (0..LINES_PER_ORDER)
            .map(|number| Units {
                sku: format!("p{number}"),
                quantity: 1,
            })
            .collect(),
        max_total: FUNDS,
        min_return_days: 0,
        convert: Vec::new(),
        address: None,
        referrer: Some(AccountId::of(&gateway)),
        reference: String::new(),
    };
    let place = Act::Place(purchase.into()).body();
    for order in 1..=ORDER_COUNT {
        let buyer = uniform_state_key(order % BUYER_COUNT);
        let take = |step| Act::Update { order, step }.body();
        actions.extend([
            (buyer, place.clone()),
            (shop, take(Step::Accept)),
            (
                shop,
                take(Step::Ship {
                    tracking: String::new(),
                }),
            ),
            (buyer, take(Step::Receive)),
        ]);
    }

    actions
        .chunks(TRANSACTIONS_PER_BLOCK)
        .try_for_each(|actions| ledger.run(actions).map(drop))?;
    Ok(ledger)
}

/// Runs the part of the `mall` benchmark that needs no cluster.
pub(crate) fn run(report: &mut Report) -> Result<()> {
    let mut ledger = ledger_with_received_orders()?;
    let transfer = |number: u64| assets::Act::Transfer {
        asset: AssetId(0),
        outputs: vec![(
            AccountId::of(&uniform_state_key((number + 1) % BUYER_COUNT)),
            1,
        )],
    };
    let transfers = Vec::from_iter(
        (0..BUYER_COUNT).map(|number| (uniform_state_key(number), transfer(number).body())),
    );

    let quiet = median(
        (0..9)
            .map(|_| Ok(ledger.run(&transfers)?.0))
            .collect::<Result<_>>()?,
    );

    ledger.now += RETURN_PERIOD_MS;
    let mut closed = 0;
    let mut times = Vec::new();
    while closed < ORDER_COUNT as usize {
        // `run` fails if closing the orders postpones a transfer.
        let (millis, count) = ledger.run(&transfers)?;
        ensure!(count > 0, "only {closed} orders were closed");
        closed += count;
        times.push(millis);
    }

    let blocks = format!("{} blocks", times.len());
    report.add_row_without_target(
        "closing 100,000 orders of 15 lines",
        &blocks,
        "each also ran 1,000 transfers",
    );
    let slowest = times.iter().copied().fold(0.0, f64::max);
    let busy = median(times);
    let baseline = format!("slowest {slowest:.1} ms; without closings {quiet:.1} ms");
    report.add_row_without_target(
        "same, execution time per block (p50)",
        &format!("{busy:.1} ms"),
        &baseline,
    );
    Ok(())
}
