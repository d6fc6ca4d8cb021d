//! Payments into contracts and into the modules' own accounts.

use super::contracts::{call, deploy_promotion, deploy_stamp_card, send};
use crate::contracts::{self, Act as Contracts, Funds, account_of};
use crate::tests::fixtures::upgrades::*;

#[test]
fn module_accounts_reject_unrecoverable_funds() {
    let mut chain = Chain::with_shops().upgraded();
    chain.ok(TEA, deploy_stamp_card());
    let mut chain = chain.upgraded_to(5);
    chain.ok(TEA, deploy_stamp_card());

    for (to, name) in crate::modules::accounts::all()
        .into_iter()
        .chain([(account_of(2), "a new contract")])
    {
        let expected = if ["the treasury", "the fees"].contains(&name) {
            "ok"
        } else {
            "module_account"
        };
        let at_ms = chain.time() + DAY;
        for body in [
            give(to, POINT, 1),
            Act::Schedule {
                asset: POINT,
                to,
                units: 1,
                at_ms,
            }
            .body(),
        ] {
            assert_eq!(chain.outcome(ALICE, ALICE, body), expected, "{name}");
        }
    }

    chain.fails(
        TEA,
        award(TEA, "a", Customer::Account(account_of(2)), 1),
        "module_account",
    );
    chain.fails(
        COUNCIL,
        Equity::Spend {
            asset: POINT,
            to: income_account(),
            units: 1,
        }
        .body(),
        "module_account",
    );

    // A contract deployed before the upgrade still accepts transfers, but earns no dividends.
    chain.ok(TEA, give(account_of(1), WMALL, 1_000_000 * ONE_WMALL));
    chain.buy_and_close(ALICE, &[("pot", 2)]);
    (0..3).for_each(|_| chain.pass(DAY));
    let accrued = |id| {
        Reader(&chain.state)
            .accrued(&id, Time(chain.time()))
            .unwrap()
    };
    assert!(accrued(account(TEA)) > 0 && accrued(account_of(1)) == 0);
}

#[test]
fn owner_sees_payers_and_returns_only_their_payments() {
    let mut chain = latest();
    chain.ok(TEA, deploy_promotion());
    let fund = || send(call(1, "fund", &[], 100), 80_000, "");
    [TEA, NOODLE]
        .into_iter()
        .for_each(|who| chain.ok(who, fund()));

    let buying = chain.signed_by(
        ALICE,
        send(
            call(1, "buy", &[&account(TEA).address()], 100),
            80_000,
            "sale-17",
        ),
    );
    let Outcome::Done(receipt) = chain.run(vec![buying]).outcomes.remove(0) else {
        panic!("skipped")
    };

    let seen_by = |who| {
        let part = crate::Viewer {
            accounts: vec![account(who)],
            ..Default::default()
        }
        .own_part(&receipt);
        contracts::Event::of(&part).any(|event| matches!(event, contracts::Event::Paid { payer, reference, .. } if payer == account(ALICE) && reference == "sale-17"))
    };
    assert_eq!([TEA, BOB].map(seen_by), [true, false]);

    let funds = |units| Funds {
        asset: POINT,
        units,
    };
    let give_back = |to, units| {
        Contracts::Return {
            contract: 1,
            to: account(to),
            funds: funds(units),
        }
        .body()
    };

    chain.fails(TEA, give_back(NOODLE, 100), "contract_enabled");
    chain.fails(
        NOODLE,
        Contracts::Stop { contract: 1 }.body(),
        "not_contract_owner",
    );

    chain.ok(TEA, Contracts::Stop { contract: 1 }.body());
    chain.fails(NOODLE, fund(), "contract_disabled");

    // The contract has already forwarded Alice's payment, so it cannot be returned.
    chain.fails(TEA, give_back(ALICE, 1), "above_payments");
    chain.fails(TEA, give_back(TEA, 101), "above_payments");
    chain.ok(TEA, give_back(TEA, 100));
    chain.fails(TEA, give_back(TEA, 1), "above_payments");

    let before = chain.has(NOODLE, POINT);
    let release = Contracts::Release {
        contract: 1,
        to: account(NOODLE),
        funds: funds(100),
    }
    .body();
    chain.fails(TEA, release.clone(), "not_council");
    chain.ok(COUNCIL, release);
    assert_eq!(chain.has(NOODLE, POINT), before + 100);
}

#[test]
fn payers_share_what_a_contract_has_spent() {
    let mut chain = latest();
    chain.ok(TEA, deploy_promotion());
    [TEA, NOODLE]
        .into_iter()
        .for_each(|who| chain.ok(who, send(call(1, "fund", &[], 1000), 80_000, "")));

    chain.ok(
        COUNCIL,
        Contracts::SetEnabled {
            contract: 1,
            is_enabled: false,
        }
        .body(),
    );

    let funds = |units| Funds {
        asset: POINT,
        units,
    };
    chain.ok(
        COUNCIL,
        Contracts::Release {
            contract: 1,
            to: account(BOB),
            funds: funds(1200),
        }
        .body(),
    );

    let give_back = |to, units| {
        Contracts::Return {
            contract: 1,
            to: account(to),
            funds: funds(units),
        }
        .body()
    };
    chain.fails(TEA, give_back(TEA, 401), "above_payments");
    chain.ok(TEA, give_back(TEA, 400));
    chain.fails(TEA, give_back(TEA, 1), "above_payments");
    chain.ok(TEA, give_back(NOODLE, 400));
}
