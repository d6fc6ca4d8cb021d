//! Measures how the execution of dividend claims grows with the holders, and that of an auction with its orders.

use anyhow::{Context, Result, ensure};
use wmall_chain_runtime::equity::{Act, Beneficiaries, Committee};
use wmall_chain_runtime::market::{self, MAX_SIDE, PAIRS, Side, Terms};
use wmall_chain_runtime::members::{self, Role};
use wmall_chain_runtime::point::POINT;
use wmall_chain_runtime::wmall::{ONE_WMALL, WMALL};
use wmall_chain_runtime::{assets, reserve};
use wmall_ledger::{AccountId, AssetId, Reader, pot};

use crate::execution::Ledger;
use crate::median;
use crate::report::Report;
use crate::state::key;

const DAY_MS: u64 = 86_400_000;
/// Claims per block.
const CLAIMS: u64 = 500;
const ROUNDS: u64 = 41;

/// Returns a chain on which this many accounts hold WMALL, and have POINT for an order. Dividends are accruing.
fn listed(holders: u64) -> Result<(Ledger, AssetId)> {
    let ((mut ledger, council), founder) = (Ledger::new()?, key(u64::MAX));
    let own = AccountId::of(&founder);
    let [financing, community, research, business, marketing, team] = [own; 6];
    let beneficiaries = Beneficiaries {
        financing,
        community,
        research,
        business,
        marketing,
        team,
    }
    .into();
    let committee = Committee {
        keys: vec![founder],
        threshold: 1,
    };
    let admit = members::Act::Admit {
        account: own,
        name: "bank".into(),
        roles: vec![Role::Gateway],
        deposit: 0,
    };
    let attest = |to, reference: &str| reserve::Act::Attest {
        to,
        units: 10_000_000_000,
        reference: reference.into(),
    };
    // The low ceiling keeps the buyback out of the auctions.
    let offer = market::Offer {
        subscription_limit: 0,
        redemption_limit: 0,
        floor: 100,
        ceiling: 100,
    };
    ledger.run(&[
        (
            council,
            reserve::Act::Open {
                symbol: "POINT".into(),
            }
            .body(),
        ),
        (council, admit.body()),
        (
            council,
            Act::Create {
                symbol: "WMALL".into(),
                beneficiaries,
                committee,
            }
            .body(),
        ),
        (council, market::Act::SetOffer(offer).body()),
        (council, Act::List.body()),
        (founder, attest(own, "funds").body()),
        (founder, attest(pot(13, "income"), "income").body()),
    ])?;
    let state = Reader(&ledger.state);
    let (wmall, point) = state
        .get(&WMALL, &())?
        .zip(state.get(&POINT, &())?)
        .context("an asset is missing")?;
    for first in (0..holders).step_by(250) {
        let pay = |(asset, units)| {
            let outputs = (first..first + 250)
                .map(|number| (AccountId::of(&key(number)), units))
                .collect();
            (founder, assets::Act::Transfer { asset, outputs }.body())
        };
        ledger.run(
            &[
                (wmall, 90 * ONE_WMALL),
                (point, if first < 1000 { 5_000_000 } else { 1 }),
            ]
            .map(pay),
        )?;
    }
    ledger.now += DAY_MS;
    ledger.run(&[])?;
    Ok((ledger, wmall))
}

/// Returns the microseconds per claim in one block.
fn claim(ledger: &mut Ledger, holders: u64, round: u64) -> Result<f64> {
    ledger.now += 60_000;
    let claims = (0..CLAIMS).map(|number| {
        (
            key((number * holders / CLAIMS + round) % holders),
            Act::Claim.body(),
        )
    });
    Ok(ledger.run(&Vec::from_iter(claims))?.0 * 1e3 / CLAIMS as f64)
}

/// Returns the microseconds of a block with one auction, in which all orders trade.
fn auction(ledger: &mut Ledger, asset: AssetId, orders: u64, round: u64) -> Result<f64> {
    let place = |number: u64| {
        let (side, price) = match (number + round) % 2 {
            0 => (Side::Buy, 101_000_000 + number * 7919 % 1000),
            _ => (Side::Sell, 100_000_000 - number * 7919 % 1000),
        };
        let terms = Terms {
            asset,
            side,
            units: 2 * ONE_WMALL,
            price,
            commission: None,
        };
        (
            key(number),
            market::Act::Place {
                terms,
                valid_for_ms: DAY_MS,
                reference: String::new(),
            }
            .body(),
        )
    };
    ledger.run(&Vec::from_iter((0..orders).map(place)))?;
    ledger.now += 60_000;
    let millis = ledger.run(&[])?.0;
    let pair = Reader(&ledger.state)
        .get(&PAIRS, &asset)?
        .context("there is no market")?;
    ensure!(
        (pair.bids, pair.asks) == (0, 0),
        "not all orders have traded"
    );
    Ok(millis * 1e3)
}

/// Runs both sizes of each measurement in turns, and compares their medians.
pub(crate) fn run(report: &mut Report) -> Result<()> {
    let medians =
        |all: Vec<[f64; 2]>| [0, 1].map(|size| median(all.iter().map(|both| both[size]).collect()));
    let ((mut few, wmall), (mut many, _)) = (listed(10_000)?, listed(100_000)?);
    let both = |round| {
        Ok([
            claim(&mut few, 10_000, round)?,
            claim(&mut many, 100_000, round)?,
        ])
    };
    let [small, large] = medians((0..ROUNDS).map(both).collect::<Result<_>>()?);
    report.plain(
        "a dividend claim among 100,000 holders",
        &format!("{large:.1} µs"),
        &format!("among 10,000: {small:.1} µs"),
    );
    report.at_most("same, ratio", large / small, 1.25, "");

    let sizes = [32, 2 * MAX_SIDE as u64];
    let both = |round| {
        Ok([
            auction(&mut few, wmall, sizes[0], round)?,
            auction(&mut few, wmall, sizes[1], round)?,
        ])
    };
    let [small, large] = medians((0..ROUNDS).map(both).collect::<Result<_>>()?);
    report.plain(
        "an auction of 512 orders",
        &format!("{large:.0} µs"),
        &format!("of 32: {small:.0} µs"),
    );
    let [least, most] = sizes.map(|count| (count * u64::from(count.ilog2())) as f64);
    report.at_most(
        "same, ratio, against that of n log n",
        large / small,
        most / least,
        "",
    );
    Ok(())
}
