//! Payments into contracts and into the modules' own accounts.

use super::contracts::{contract_call, contract_call_action, deploy_promotion, deploy_stamp_card};
use crate::contracts::{self, Act as Contracts, Funds, account_of};
use crate::tests::fixtures::upgrades::*;

#[test]
fn module_accounts_reject_unrecoverable_funds() {
    let mut chain = Chain::with_shops().upgraded();
    chain.send_ok(TEA_SHOP, deploy_stamp_card());
    let mut chain = chain.upgraded_to(5);
    chain.send_ok(TEA_SHOP, deploy_stamp_card());

    for (to, name) in crate::modules::accounts::module_account_ids_and_names()
        .into_iter()
        .chain([(account_of(2), "a new contract")])
    {
        let expected = if ["the treasury", "the fees"].contains(&name) {
            "ok"
        } else {
            "module_account"
        };
        let at_ms = chain.last_block_time_ms() + DAY;
        for body in [
            transfer_asset_action(to, POINT, 1),
            Act::Schedule {
                asset: POINT,
                to,
                units: 1,
                at_ms,
            }
            .body(),
        ] {
            assert_eq!(
                chain.send_for_result_name(ALICE, ALICE, body),
                expected,
                "{name}"
            );
        }
    }

    chain.fails(
        TEA_SHOP,
        award(TEA_SHOP, "a", Customer::Account(account_of(2)), 1),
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
    chain.send_ok(
        TEA_SHOP,
        transfer_asset_action(account_of(1), WMALL, 1_000_000 * ONE_WMALL),
    );
    chain.buy_and_close(ALICE, &[("pot", 2)]);
    (0..3).for_each(|_| chain.advance_time(DAY));
    let accrued = |id| {
        Reader(&chain.state)
            .accrued(&id, Time(chain.last_block_time_ms()))
            .unwrap()
    };
    assert!(accrued(account(TEA_SHOP)) > 0 && accrued(account_of(1)) == 0);
}

#[test]
fn owner_sees_payers_and_returns_only_their_payments() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(TEA_SHOP, deploy_promotion());
    let fund = || contract_call_action(contract_call(1, "fund", &[], 100), 80_000, "");
    [TEA_SHOP, NOODLE_SHOP]
        .into_iter()
        .for_each(|who| chain.send_ok(who, fund()));

    let buying = chain.signed_by(
        ALICE,
        contract_call_action(
            contract_call(1, "buy", &[&account(TEA_SHOP).address()], 100),
            80_000,
            "sale-17",
        ),
    );
    let Outcome::Done(receipt) = chain.execute_block(vec![buying]).outcomes.remove(0) else {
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
    assert_eq!([TEA_SHOP, BOB].map(seen_by), [true, false]);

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

    chain.fails(TEA_SHOP, give_back(NOODLE_SHOP, 100), "contract_enabled");
    chain.fails(
        NOODLE_SHOP,
        Contracts::Stop { contract: 1 }.body(),
        "not_contract_owner",
    );

    chain.send_ok(TEA_SHOP, Contracts::Stop { contract: 1 }.body());
    chain.fails(NOODLE_SHOP, fund(), "contract_disabled");

    // The contract has already forwarded Alice's payment, so it cannot be returned.
    chain.fails(TEA_SHOP, give_back(ALICE, 1), "above_payments");
    chain.fails(TEA_SHOP, give_back(TEA_SHOP, 101), "above_payments");
    chain.send_ok(TEA_SHOP, give_back(TEA_SHOP, 100));
    chain.fails(TEA_SHOP, give_back(TEA_SHOP, 1), "above_payments");

    let before = chain.balance_of(NOODLE_SHOP, POINT);
    let release = Contracts::Release {
        contract: 1,
        to: account(NOODLE_SHOP),
        funds: funds(100),
    }
    .body();
    chain.fails(TEA_SHOP, release.clone(), "not_council");
    chain.send_ok(COUNCIL, release);
    assert_eq!(chain.balance_of(NOODLE_SHOP, POINT), before + 100);
}

#[test]
fn payers_share_what_a_contract_has_spent() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(TEA_SHOP, deploy_promotion());
    [TEA_SHOP, NOODLE_SHOP].into_iter().for_each(|who| {
        chain.send_ok(
            who,
            contract_call_action(contract_call(1, "fund", &[], 1000), 80_000, ""),
        )
    });

    chain.send_ok(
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
    chain.send_ok(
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
    chain.fails(TEA_SHOP, give_back(TEA_SHOP, 401), "above_payments");
    chain.send_ok(TEA_SHOP, give_back(TEA_SHOP, 400));
    chain.fails(TEA_SHOP, give_back(TEA_SHOP, 1), "above_payments");
    chain.send_ok(TEA_SHOP, give_back(NOODLE_SHOP, 400));
}
