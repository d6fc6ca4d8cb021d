//! Tests of cover: the funds that back points and POINT.

use crate::payments::Act as Payment;
use crate::settlement::LIABILITIES;
use crate::tests::fixtures::upgrades::*;

#[test]
fn bought_points_stay_covered_in_claim_period() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(ALICE, buy(TEA, 9000));
    chain.ok(TEA, award(TEA, "gift", wallet(CAROL), 5000));
    chain.fails(CAROL, sell(TEA, 5000), "empty_deposit");

    chain.ok(TEA, Membership::Leave.body());
    (0..5).for_each(|_| chain.pass(30 * DAY));
    chain.fails(TEA, take_excess(TEA, 1), "below_required_deposit");
    chain.copy().ok(ALICE, sell(TEA, 9000));

    (0..2).for_each(|_| chain.pass(30 * DAY));
    chain.ok(TEA, take_excess(TEA, chain.deposit(TEA).open.closing));
}

#[test]
fn liabilities_and_required_deposit_track_points() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(TEA, award(TEA, "first", wallet(ALICE), 1000));
    chain.pass(30 * DAY);

    chain.ok(TEA, award(TEA, "sale", wallet(ALICE), 90_000));
    chain.ok(
        TEA,
        record(
            TEA,
            "refund",
            Change::Reverse {
                sale: "sale".into(),
                units: Some(7),
            },
        ),
    );
    for body in [
        buy(TEA, 50),
        redeem(30, "lunch"),
        sell(TEA, 20),
        Act::Burn {
            asset: asset(TEA),
            units: 3,
        }
        .body(),
    ] {
        chain.ok(ALICE, body);
    }

    chain.pass(30 * DAY);
    let owed = Reader(&chain.state)
        .get(&LIABILITIES, &statement_position(TEA.into(), 2))
        .unwrap()
        .unwrap();
    assert_eq!(
        [
            owed.opening,
            owed.awarded,
            owed.bought,
            owed.redeemed,
            owed.sold,
            owed.reversed,
            owed.burnt
        ],
        [1000, 90_000, 50, 30, 20, 7, 3]
    );
    assert_eq!(
        [owed.closing, owed.value, chain.deposit(TEA).required],
        [90_990, 9_099_000, 912_630]
    );
}

#[test]
fn defaulted_listing_is_liquidated_and_written_off() {
    let mut chain = Chain::consortium().upgraded();
    let listing =
        |chain: &Chain| crate::reserve::basket(Reader(&chain.state), chain.time()).unwrap()[0];
    let liquidate = Reserve::Liquidate {
        merchant: account(TEA),
    }
    .body();

    chain.ok(TEA, award(TEA, "gift", wallet(CAROL), 750));
    [mint(TEA, 250), sell(TEA, 500)]
        .into_iter()
        .for_each(|body| chain.ok(CAROL, body));
    chain.fails(BOB, liquidate.clone(), "not_in_default");

    chain.ok(COUNCIL, set_status(TEA, Status::Revoked));
    assert_eq!(
        [listing(&chain).value, listing(&chain).listing.minted],
        [9850, 20_000]
    );

    chain.ok(BOB, liquidate);
    assert_eq!(listing(&chain).listing.minted, 10_200);

    chain.ok(
        BOB,
        Reserve::WriteOff {
            merchant: account(TEA),
            units: FUNDS,
            reference: String::new(),
        }
        .body(),
    );
    assert_eq!(chain.has(BOB, POINT), FUNDS - 10_200);
    assert_eq!(listing(&chain).listing.merchant, account(NOODLE));
}

#[test]
fn pending_award_cannot_be_sold_before_refund() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(TEA, Points::SetPending { seconds: 3600 }.body());
    for (sale, units) in [("whole", None), ("part", Some(40))] {
        chain.ok(TILL, award(TEA, sale, wallet(CAROL), 50));
        chain.fails(CAROL, sell(TEA, 1), "insufficient_balance");
        chain.ok(
            TILL,
            record(
                TEA,
                &format!("refund {sale}"),
                Change::Reverse {
                    sale: sale.into(),
                    units,
                },
            ),
        );
    }

    chain.pass(HOUR);
    assert_eq!(
        [
            chain.has(CAROL, asset(TEA)),
            chain.card(TEA, wallet(CAROL)).debt
        ],
        [10, 0]
    );
}

#[test]
fn upgrade_reconciles_and_forbids_point_burns() {
    let mut chain = Chain::unlisted();
    let burn = Act::Burn {
        asset: POINT,
        units: 5,
    }
    .body();

    let both = vec![
        chain.signed_by(ALICE, burn.clone()),
        chain.signed_by(COUNCIL, chain.upgrade(4, &SEATS).body()),
    ];
    chain.run_unchecked(&Modules, both);
    assert!(crate::check_invariants(&chain.state).is_err());

    chain.pass(1);
    chain.fails(ALICE, burn, "backed_asset");
}

#[test]
fn bridged_wmall_earns_no_dividends() {
    use crate::channels::{
        Act::{Connect, Send},
        Side::Lock,
    };

    let mut chain = Chain::listed(&[TEA]);
    let earning = chain.equity().earning;
    let send = Send {
        peer: [1; 32],
        to: account(TEA),
        units: 500,
        timeout_ms: DAY,
        reference: String::new(),
    }
    .body();
    chain.ok(
        COUNCIL,
        Connect {
            peer: [1; 32],
            epoch: 0,
            validators: SEATS.map(public).into(),
            side: Lock { asset: WMALL },
        }
        .body(),
    );

    chain.ok(TEA, send.clone());
    let mut chain = chain.upgraded();
    chain.ok(TEA, send);
    assert_eq!(chain.equity().earning, earning - 1000);
}

#[test]
fn neither_a_new_rate_nor_a_gift_uncovers_bought_points() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(TEA, award(TEA, "other", wallet(DAVE), 5000));
    [buy(TEA, 1000), give(account(CAROL), asset(TEA), 1000)]
        .into_iter()
        .for_each(|body| chain.ok(ALICE, body));
    chain.ok(BOB, buy(TEA, 6000));
    chain.copy().ok(CAROL, sell(TEA, 1000));

    chain.ok(TEA, set_rate(TEA, PRICES[0] * 6 / 5, DAY));
    chain.pass(HOUR);
    let strict = crate::exchange::Act::Sell {
        merchant: account(TEA),
        units: 6000,
        limit: u64::MAX,
        reference: String::new(),
    };
    assert!(
        chain
            .failure_reason(BOB, strict.body())
            .contains("purchase price")
    );
    assert_eq!(chain.failure_reason(BOB, sell(TEA, 6000)), "");

    chain.ok(BOB, sell(TEA, 6000));
    assert_eq!(
        chain.has(BOB, POINT),
        FUNDS,
        "the deposit returns the purchase price if it cannot pay the rise"
    );

    chain.ok(CAROL, sell(TEA, 1000));
    assert_eq!(chain.has(CAROL, POINT), 120_000);
}

#[test]
fn points_bought_before_the_upgrade_are_covered() {
    let mut chain = Chain::consortium();
    chain.ok(ALICE, buy(TEA, 9000));
    let mut chain = chain.upgraded();
    [30, 3].into_iter().for_each(|days| chain.pass(days * DAY));
    chain.ok(ALICE, sell(TEA, 8900));
}

#[test]
fn repeated_liquidation_preserves_holders_share() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(TEA, award(TEA, "gift", wallet(CAROL), 2500));
    chain.ok(CAROL, mint(TEA, 250));
    chain.ok(COUNCIL, set_status(TEA, Status::Revoked));

    (0..5).for_each(|_| {
        _ = chain.code(
            BOB,
            Reserve::Liquidate {
                merchant: account(TEA),
            }
            .body(),
        )
    });
    assert!((54_000..54_200).contains(&chain.deposit(TEA).open.closing));
}

#[test]
fn cover_follows_scheduled_transfers_and_captured_holds() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(ALICE, buy(TEA, 9000));

    let asset = asset(TEA);
    chain.ok(
        ALICE,
        Act::Schedule {
            asset,
            to: account(CAROL),
            units: 4000,
            at_ms: chain.time() + 5,
        }
        .body(),
    );
    chain.ok(
        ALICE,
        Payment::Hold {
            asset,
            to: account(DAVE),
            units: 4000,
            duration_ms: DAY,
            note: Default::default(),
        }
        .body(),
    );

    chain.pass(10);
    chain.ok(
        DAVE,
        Payment::Capture {
            hold: 1,
            units: 4000,
        }
        .body(),
    );

    chain.ok(CAROL, sell(TEA, 4000));
    chain.ok(DAVE, sell(TEA, 4000));
}

#[test]
fn fees_on_other_trades_do_not_uncover_bought_points() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(ALICE, buy(TEA, 3000));
    for _ in 0..20 {
        if chain.code(BOB, buy(TEA, 9000)) == 0 {
            chain.ok(BOB, sell(TEA, 9000));
        }
    }

    chain.fails(BOB, buy(TEA, 9000), "empty_deposit");
    chain.ok(ALICE, sell(TEA, 3000));
}

#[test]
fn cover_follows_swap_until_card_redeems_points() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(TEA, award(TEA, "other", wallet(DAVE), 9000));
    chain.ok(ALICE, buy(TEA, 5000));

    let give = market::Quantity {
        asset: asset(TEA),
        units: 5000,
    };
    let take = market::Quantity {
        asset: POINT,
        units: 1,
    };
    assert_eq!(
        chain.run_with_signers(
            &[ALICE, BOB],
            Market::Swap {
                with: account(BOB),
                give,
                take,
                reference: String::new()
            }
            .body()
        ),
        0
    );
    chain.copy().ok(BOB, sell(TEA, 5000));

    chain.ok(TEA, offer_link(TEA, 1, BOB));
    chain.ok(BOB, accept_link(TEA));
    chain.ok(
        BOB,
        Points::Return {
            merchant: account(TEA),
            units: 5000,
            reference: String::new(),
        }
        .body(),
    );
    chain.fails(DAVE, sell(TEA, 2000), "empty_deposit");

    chain.ok(
        TEA,
        record(
            TEA,
            "lunch",
            Change::Redeem {
                member: MemberId([1; 16]),
                units: 2000,
            },
        ),
    );
    chain.ok(DAVE, sell(TEA, 2000));

    chain.ok(TEA, offer_link(TEA, 1, CAROL));
    [accept_link(TEA), sell(TEA, 3000)]
        .into_iter()
        .for_each(|body| chain.ok(CAROL, body));
}

#[test]
fn points_bought_from_the_basket_take_over_its_cover() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(TEA, award(TEA, "gift", wallet(CAROL), 750));
    chain.ok(CAROL, mint(TEA, 250));

    chain.ok(
        BOB,
        Reserve::Redeem {
            merchant: account(TEA),
            units: 200,
            limit: FUNDS,
            reference: String::new(),
        }
        .body(),
    );
    chain.fails(CAROL, sell(TEA, 500), "empty_deposit");
    chain.ok(BOB, sell(TEA, 200));
}

#[test]
fn only_basket_keeps_cover_after_claim_period() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(TEA, award(TEA, "gift", wallet(CAROL), 250));
    chain.ok(CAROL, mint(TEA, 250));
    chain.ok(ALICE, buy(TEA, 300));

    chain.ok(TEA, Membership::Leave.body());
    (0..7).for_each(|_| chain.pass(30 * DAY));
    if let excess @ 1.. = chain.deposit(TEA).open.closing - 20_000 {
        chain.ok(TEA, take_excess(TEA, excess));
    }
    chain.fails(ALICE, sell(TEA, 100), "empty_deposit");

    chain.ok(
        BOB,
        Reserve::Liquidate {
            merchant: account(TEA),
        }
        .body(),
    );
    assert!(chain.deposit(TEA).open.closing < 200);
}

#[test]
fn reversal_keeps_cover_of_points_outside_wallet() {
    let mut chain = Chain::consortium().upgraded();
    chain.ok(TEA, award(TEA, "other", wallet(DAVE), 9000));
    chain.ok(TEA, offer_link(TEA, 1, ALICE));
    [accept_link(TEA), buy(TEA, 5000)]
        .into_iter()
        .for_each(|body| chain.ok(ALICE, body));

    let asset = asset(TEA);
    let hold = Payment::Hold {
        asset,
        to: account(BOB),
        units: 5000,
        duration_ms: HOUR,
        note: Default::default(),
    }
    .body();
    let refund = record(
        TEA,
        "refund",
        Change::Reverse {
            sale: "sale".into(),
            units: None,
        },
    );

    for outside in [
        Points::Return {
            merchant: account(TEA),
            units: 5000,
            reference: String::new(),
        }
        .body(),
        Act::Schedule {
            asset,
            to: account(BOB),
            units: 5000,
            at_ms: chain.time() + HOUR,
        }
        .body(),
        hold.clone(),
    ] {
        let mut chain = chain.copy();
        chain.ok(ALICE, outside);
        chain.ok(TEA, award(TEA, "sale", wallet(ALICE), 2000));
        chain.ok(TEA, refund.clone());
        chain.fails(DAVE, sell(TEA, 2000), "empty_deposit");
    }

    chain.ok(ALICE, hold);
    chain.ok(TEA, award(TEA, "one", wallet(ALICE), 1));
    chain.ok(
        ALICE,
        Act::Schedule {
            asset,
            to: account(BOB),
            units: 1,
            at_ms: chain.time() + 9 * DAY,
        }
        .body(),
    );

    for is_voided in [true, false] {
        let mut chain = chain.copy();
        if is_voided {
            chain.ok(BOB, Payment::Void { hold: 1 }.body())
        } else {
            chain.pass(2 * HOUR)
        }

        chain.ok(
            ALICE,
            Points::Return {
                merchant: account(TEA),
                units: 2000,
                reference: String::new(),
            }
            .body(),
        );
        chain.ok(
            TEA,
            record(
                TEA,
                "lunch",
                Change::Redeem {
                    member: MemberId([1; 16]),
                    units: 2000,
                },
            ),
        );
        chain.ok(DAVE, sell(TEA, 2000));
    }
}
