//! Allowances, and fees for work.

use wmall_ledger::MAX_EXEMPTIONS;

use crate::tests::fixtures::upgrades::*;

fn restricted() -> Chain {
    Chain::consortium().upgraded().with("ledger.restricted", 1)
}

#[test]
fn award_is_spent_and_passed_on_without_permit() {
    let mut chain = Chain::consortium().with("ledger.restricted", 1);
    chain.ok(TEA, award(TEA, "sale", wallet(CAROL), 500));
    let mut chain = chain.upgraded();

    chain.fails(DAVE, sell(TEA, 1), "NotPermitted");
    for body in [
        redeem(10, "lunch"),
        convert(TEA, 100),
        give(account(DAVE), asset(TEA), 100),
    ] {
        chain.ok(CAROL, body);
    }
    chain.ok(DAVE, convert(TEA, 50));
    assert!(chain.allowance(CAROL) + chain.allowance(DAVE) < 256);

    chain.ok(TEA, award(TEA, "second", wallet(CAROL), 1));
    assert_eq!(chain.allowance(CAROL), 256);

    chain.ok(TEA, offer_link(TEA, 1, 43));
    chain.ok(43, accept_link(TEA));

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
        let mut chain = restricted();
        chain.ok(TEA, award(TEA, "sale", wallet(CAROL), 1));

        let hops = (CAROL..200).take_while(|who| {
            let to = account(who + 1);
            let later = Act::Schedule {
                asset: asset(TEA),
                to,
                units: 1,
                at_ms: chain.time() + 5,
            }
            .body();
            let outcome = chain.outcome(
                *who,
                *who,
                if is_scheduled {
                    later
                } else {
                    give(to, asset(TEA), 1)
                },
            );
            chain.pass(10);
            outcome == "ok"
        });
        assert!((3..8).contains(&hops.count()));
    }
}

#[test]
fn cashing_out_needs_no_allowance_and_sponsors_have_a_quota() {
    let mut chain = restricted()
        .with("ledger.allowance", 0)
        .with("members.sponsor_quota", 30);
    chain.ok(TEA, award(TEA, "sale", wallet(CAROL), 500));

    chain.ok(CAROL, sell(TEA, 100));
    chain.ok(CAROL, withdraw(1000, "out"));
    chain.fails(CAROL, give(account(DAVE), asset(TEA), 1), "no_allowance");

    (2..MAX_EXEMPTIONS).for_each(|number| chain.ok(CAROL, redeem(1, &number.to_string())));
    chain.fails(CAROL, redeem(1, "more"), "no_allowance");

    let sponsor = |who| {
        Membership::Sponsor {
            account: account(who),
            units: 20,
        }
        .body()
    };
    chain.fails(CAROL, sponsor(DAVE), "not_permitted");
    (0..2).for_each(|_| chain.ok(TEA, sponsor(CAROL)));
    chain.fails(TEA, sponsor(DAVE), "sponsor_quota");
    chain.ok(CAROL, redeem(1, "more"));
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

    let mut chain = restricted().with("ledger.allowance", 8);
    chain.ok(
        COUNCIL,
        Decision::Permit {
            account: account(ALICE),
            permitted: false,
        }
        .body(),
    );

    chain.fails(ALICE, many(POINT, u64::MAX), "insufficient_balance");
    chain.ok(ALICE, many(POINT, 1));
    chain.fails(ALICE, many(POINT, 1), "no_allowance");

    let mut chain = Chain::consortium().upgraded().with("fees.base", 2);
    for (last, max_fee, expected) in [(1, 9, (0, 8)), (u64::MAX, 9, (20, 8)), (1, 5, (1, 4))] {
        let unsigned = Unsigned {
            max_fee,
            ..chain.signed_by(ALICE, many(POINT, last)).unsigned
        };
        assert_eq!(chain.one(signed(unsigned, &[ALICE])), Ok(expected));
    }
}

#[test]
fn bridge_exempts_only_sends_to_own_address() {
    use crate::channels::{Act as Bridge, Side::Lock};

    let mut chain = restricted().with("ledger.allowance", 0);
    let peer = [1; 32];
    chain.ok(
        COUNCIL,
        Bridge::Connect {
            peer,
            epoch: 0,
            validators: SEATS.map(public).into(),
            side: Lock { asset: POINT },
        }
        .body(),
    );
    chain.ok(GATEWAY, attest(CAROL, 9000, "in"));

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
    chain.ok(CAROL, send(CAROL));
}
