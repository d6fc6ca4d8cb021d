//! Compares payments across a border with domestic ones. Each transaction sells points and pays a bill.
//! A foreign payment sells points whose rate is in SGD, and pays a bill that a till has converted from HKD.
//!
//! `WMALL_TRANSACTIONS=n` sets the number of transactions per run.

use anyhow::{Result, ensure};
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::bills::{self, Bill};
use wmall_chain_runtime::currencies::{Act, Currency, ReportedRate};
use wmall_chain_runtime::exchange;
use wmall_chain_runtime::mall::Conversion;
use wmall_devnet::Devnet;
use wmall_ledger::Body;
use wmall_runtime::clock::now_ms;

use crate::chain::shops::PointsBenchmark;
use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::runs;

/// 1 SGD is worth 5 POINT.
const SGD_RATE: u64 = 5_000_000_000_000;
/// Each payment sells two points, and pays a bill of 0.01 POINT.
const UNITS_SOLD: u64 = 2;
const BILL_UNITS: u64 = 100;
/// The indexes of the merchants whose points are sold, and of the shop that is paid.
const DOMESTIC: usize = 0;
const FOREIGN: usize = 1;
const SHOP: usize = 2;

fn currency(code: &str) -> Currency {
    Currency {
        code: code.into(),
        symbol: code.into(),
        decimals: 2,
    }
}

/// Lists SGD, has three merchants report its rate, and restates the rate of the merchant `FOREIGN`.
async fn turn_currencies_on(devnet: &Devnet, shops: &PointsBenchmark<'_>) -> Result<()> {
    let chain = &shops.client;
    let council = KeyFile::load(&devnet.layout().key("operator"))?;
    let reporters = &shops.merchants[..3];

    let accounts = reporters.iter().map(KeyFile::account).collect();
    let decisions = [
        Act::Name(currency("CNY")),
        Act::List(currency("SGD")),
        Act::SetReporters { accounts },
    ];
    for (lane, act) in (0..).zip(decisions) {
        let mut decision = chain.draft_in_lane(act.body(), lane).await?;
        council.add_to(&mut decision);
        let code = chain.send(&decision).await?.receipt.code;
        ensure!(code == 0, "a decision failed with {code}");
    }

    let report = Act::Post {
        as_of_ms: now_ms() - 60_000,
        rates: vec![ReportedRate {
            currency: "SGD".into(),
            price: SGD_RATE,
        }],
    };
    for reporter in reporters {
        chain.planner(reporter).run(report.body()).await?;
    }

    let merchant = &shops.merchants[FOREIGN];
    let rate = chain.rate(&merchant.account()).await?;
    let restated = exchange::Act::SetForeignRate {
        merchant: merchant.account(),
        currency: "SGD".into(),
        price: rate.map_or(0, |rate| rate.current.price / 5),
        valid_for_ms: 86_400_000,
    };
    chain.planner(merchant).run(restated.body()).await?;
    Ok(())
}

/// Returns the payments per second of customers who hold the points of the merchant `issuer`.
async fn measure_payments(shops: &PointsBenchmark<'_>, issuer: usize) -> Result<f64> {
    let customers = shops.create_funded_customers(issuer).await?;
    let stated = if issuer == FOREIGN { "[HKD 0.01]" } else { "" };
    let until_ms = now_ms() + 3_600_000;

    let pay = |key: &KeyFile, nonce: u64| -> Body {
        let bill = Bill {
            merchant: shops.merchants[SHOP].account(),
            reference: format!("{nonce}{stated}#{:.14}", key.account().to_string()),
            units: BILL_UNITS,
            in_points: false,
        };
        let sale = Conversion {
            merchant: shops.merchants[issuer].account(),
            units: UNITS_SOLD,
            limit: BILL_UNITS,
        };
        bills::Act::Pay {
            bill,
            convert: vec![sale],
            until_ms,
        }
        .body()
    };

    let before = shops.points_supply(issuer).await?;
    let rate = shops.measure_transaction_rate(&customers, pay).await?;
    let sold = before - shops.points_supply(issuer).await?;
    ensure!(
        sold > UNITS_SOLD * shops.count as u64 * 9 / 10,
        "the payments failed"
    );
    Ok(rate)
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup.on_devnet(
        |options| {
            super::ledger::with_validators(options);
            options.settings.merchants = 4;
        },
        async |devnet| measure(devnet, report).await,
    )
}

async fn measure(devnet: &Devnet, report: &mut Report) -> Result<()> {
    let shops = PointsBenchmark::connect(devnet)?;
    turn_currencies_on(devnet, &shops).await?;

    // The two kinds take turns, because the machine's speed drifts and the state grows.
    let mut rates = [Vec::new(), Vec::new()];
    for issuer in [DOMESTIC, FOREIGN].repeat(runs()) {
        rates[issuer].push(measure_payments(&shops, issuer).await?);
    }

    let [domestic, foreign] = rates.map(median);
    report.add_comparison_row(
        "bills paid with points in a foreign currency, 4 validators",
        format!("{foreign:.0}/s"),
        format!("domestic: {domestic:.0}/s"),
        foreign / domestic,
        0.8,
    );
    Ok(())
}
