//! Allowances, and fees for work.

use wmall_ledger::MAX_EXEMPTIONS;

use crate::tests::fixtures::upgrades::*;

fn restricted_chain() -> Chain {
    Chain::consortium()
        .upgraded()
        .with_module_parameter("ledger.restricted", 1)
}

#[test]
fn award_is_spent_and_passed_on_without_permit() {
    let mut chain = Chain::consortium().with_module_parameter("ledger.restricted", 1);
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "sale", wallet_customer(CAROL), 500),
    );
    let mut chain = chain.upgraded();

    chain.fails(DAVE, sell(TEA_SHOP, 1), "NotPermitted");
    for body in [
        redeem_tea_points(10, "lunch"),
        convert(TEA_SHOP, 100),
        transfer_asset_action(account(DAVE), points_asset_of(TEA_SHOP), 100),
    ] {
        chain.send_ok(CAROL, body);
    }
    chain.send_ok(DAVE, convert(TEA_SHOP, 50));
    assert!(chain.allowance(CAROL) + chain.allowance(DAVE) < 256);

    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "second", wallet_customer(CAROL), 1),
    );
    assert_eq!(chain.allowance(CAROL), 256);

    chain.send_ok(TEA_SHOP, offer_link(TEA_SHOP, 1, 43));
    chain.send_ok(43, accept_link(TEA_SHOP));

    chain.fails(
        CAROL,
        Act::Create {
            name: "own".into(),
            decimals: 0,
        }
        .body(),
        "NotPermitted",
    );
}

#[test]
fn new_accounts_add_no_allowance() {
    for is_scheduled in [false, true] {
        let mut chain = restricted_chain();
        chain.send_ok(TEA_SHOP, award(TEA_SHOP, "sale", wallet_customer(CAROL), 1));

        let hops = (CAROL..200).take_while(|who| {
            let to = account(who + 1);
            let later = Act::Schedule {
                asset: points_asset_of(TEA_SHOP),
                to,
                units: 1,
                at_ms: chain.last_block_time_ms() + 5,
            }
            .body();
            let outcome = chain.send_for_result_name(
                *who,
                *who,
                if is_scheduled {
                    later
                } else {
                    transfer_asset_action(to, points_asset_of(TEA_SHOP), 1)
                },
            );
            chain.advance_time(10);
            outcome == "ok"
        });
        assert!((3..8).contains(&hops.count()));
    }
}

#[test]
fn cashing_out_needs_no_allowance_and_sponsors_have_a_quota() {
    let mut chain = restricted_chain()
        .with_module_parameter("ledger.allowance", 0)
        .with_module_parameter("members.sponsor_quota", 30);
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "sale", wallet_customer(CAROL), 500),
    );

    chain.send_ok(CAROL, sell(TEA_SHOP, 100));
    chain.send_ok(CAROL, withdraw(1000, "out"));
    chain.fails(
        CAROL,
        transfer_asset_action(account(DAVE), points_asset_of(TEA_SHOP), 1),
        "no_allowance",
    );

    (2..MAX_EXEMPTIONS)
        .for_each(|number| chain.send_ok(CAROL, redeem_tea_points(1, &number.to_string())));
    chain.fails(CAROL, redeem_tea_points(1, "more"), "no_allowance");

    let sponsor = |who| {
        Membership::Sponsor {
            account: account(who),
            units: 20,
        }
        .body()
    };
    chain.fails(CAROL, sponsor(DAVE), "not_permitted");
    (0..2).for_each(|_| chain.send_ok(TEA_SHOP, sponsor(CAROL)));
    chain.fails(TEA_SHOP, sponsor(DAVE), "sponsor_quota");
    chain.send_ok(CAROL, redeem_tea_points(1, "more"));
    assert_eq!(chain.allowance(CAROL), 19);
}

#[test]
fn failed_transaction_still_pays_for_work() {
    let many = |asset, last| {
        Act::Transfer {
            asset,
            outputs: [vec![(account(BOB), 1); 200], vec![(account(BOB), last)]].concat(),
        }
        .body()
    };

    let mut chain = restricted_chain().with_module_parameter("ledger.allowance", 8);
    chain.send_ok(
        COUNCIL,
        Decision::Permit {
            account: account(ALICE),
            permitted: false,
        }
        .body(),
    );

    chain.fails(ALICE, many(POINT, u64::MAX), "insufficient_balance");
    chain.send_ok(ALICE, many(POINT, 1));
    chain.fails(ALICE, many(POINT, 1), "no_allowance");

    let mut chain = Chain::consortium()
        .upgraded()
        .with_module_parameter("fees.base", 2);
    for (last, max_fee, expected) in [(1, 9, (0, 8)), (u64::MAX, 9, (20, 8)), (1, 5, (1, 4))] {
        let unsigned = Unsigned {
            max_fee,
            ..chain.signed_by(ALICE, many(POINT, last)).unsigned
        };
        assert_eq!(
            chain.run_single_transaction(sign_transaction(unsigned, &[ALICE])),
            Ok(expected)
        );
    }
}

#[test]
fn bridge_exempts_only_sends_to_own_address() {
    use crate::channels::{Act as Bridge, Side::Lock};

    let mut chain = restricted_chain().with_module_parameter("ledger.allowance", 0);
    let peer = [1; 32];
    chain.send_ok(
        COUNCIL,
        Bridge::Connect {
            peer,
            epoch: 0,
            validators: GENESIS_VALIDATORS.map(test_public_key).into(),
            side: Lock { asset: POINT },
        }
        .body(),
    );
    chain.send_ok(GATEWAY, attest_gateway_deposit(CAROL, 9000, "in"));

    let send = |to| {
        Bridge::Send {
            peer,
            to: account(to),
            units: 1,
            timeout_ms: DAY,
            reference: String::new(),
        }
        .body()
    };
    chain.fails(CAROL, send(DAVE), "no_allowance");
    chain.send_ok(CAROL, send(CAROL));
}
