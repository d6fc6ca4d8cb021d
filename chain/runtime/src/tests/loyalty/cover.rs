//! Tests of cover: the funds that back points and POINT.

use crate::payments::Act as Payment;
use crate::settlement::LIABILITIES;
use crate::tests::fixtures::upgrades::*;

#[test]
fn bought_points_stay_covered_in_claim_period() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(ALICE, buy(TEA_SHOP, 9000));
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "gift", wallet_customer(CAROL), 5000),
    );
    chain.fails(CAROL, sell(TEA_SHOP, 5000), "empty_deposit");

    chain.send_ok(TEA_SHOP, Membership::Leave.body());
    (0..5).for_each(|_| chain.advance_time(30 * DAY));
    chain.fails(
        TEA_SHOP,
        withdraw_excess_deposit(TEA_SHOP, 1),
        "below_required_deposit",
    );
    chain.copy().send_ok(ALICE, sell(TEA_SHOP, 9000));

    (0..2).for_each(|_| chain.advance_time(30 * DAY));
    chain.send_ok(
        TEA_SHOP,
        withdraw_excess_deposit(TEA_SHOP, chain.deposit(TEA_SHOP).open.closing),
    );
}

#[test]
fn merchant_that_leaves_covers_an_announced_rise_from_protocol_6_on() {
    for (protocol, result) in [(5, "ok"), (6, "open_debt")] {
        let mut chain = Chain::consortium().upgraded_to(protocol);
        // A point is worth 100 units, so these points need 95% of the deposit.
        let points = chain.deposit(TEA_SHOP).open.closing * 95 / 100 / 100;
        let gift = award(TEA_SHOP, "gift", wallet_customer(CAROL), points);
        chain.send_ok(TEA_SHOP, gift);
        chain.copy().send_ok(TEA_SHOP, Membership::Leave.body());

        let rise = set_rate(TEA_SHOP, MERCHANT_RATES[0] * 110 / 100, 30 * DAY);
        chain.send_ok(TEA_SHOP, rise);
        let found = chain.send_for_result_name(TEA_SHOP, TEA_SHOP, Membership::Leave.body());
        assert_eq!(found, result, "{protocol}");
    }
}

#[test]
fn liabilities_and_required_deposit_track_points() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "first", wallet_customer(ALICE), 1000),
    );
    chain.advance_time(30 * DAY);

    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "sale", wallet_customer(ALICE), 90_000),
    );
    chain.send_ok(
        TEA_SHOP,
        record_till_entry(
            TEA_SHOP,
            "refund",
            Change::Reverse {
                sale: "sale".into(),
                units: Some(7),
            },
        ),
    );
    for body in [
        buy(TEA_SHOP, 50),
        redeem_tea_points(30, "lunch"),
        sell(TEA_SHOP, 20),
        Act::Burn {
            asset: points_asset_of(TEA_SHOP),
            units: 3,
        }
        .body(),
    ] {
        chain.send_ok(ALICE, body);
    }

    chain.advance_time(30 * DAY);
    let owed = Reader(&chain.state)
        .get(&LIABILITIES, &statement_position(TEA_SHOP.into(), 2))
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
        [owed.closing, owed.value, chain.deposit(TEA_SHOP).required],
        [90_990, 9_099_000, 912_630]
    );
}

#[test]
fn defaulted_listing_is_liquidated_and_written_off() {
    let mut chain = Chain::consortium().upgraded();
    let listing = |chain: &Chain| {
        crate::reserve::basket(Reader(&chain.state), chain.last_block_time_ms()).unwrap()[0]
    };
    let liquidate = Reserve::Liquidate {
        merchant: account(TEA_SHOP),
    }
    .body();

    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "gift", wallet_customer(CAROL), 750),
    );
    [mint_against_points(TEA_SHOP, 250), sell(TEA_SHOP, 500)]
        .into_iter()
        .for_each(|body| chain.send_ok(CAROL, body));
    chain.fails(BOB, liquidate.clone(), "not_in_default");

    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Revoked));
    assert_eq!(
        [listing(&chain).value, listing(&chain).listing.minted],
        [9850, 20_000]
    );

    chain.send_ok(BOB, liquidate);
    assert_eq!(listing(&chain).listing.minted, 10_200);

    chain.send_ok(
        BOB,
        Reserve::WriteOff {
            merchant: account(TEA_SHOP),
            units: STARTING_FUNDS,
            reference: String::new(),
        }
        .body(),
    );
    assert_eq!(chain.balance_of(BOB, POINT), STARTING_FUNDS - 10_200);
    assert_eq!(listing(&chain).listing.merchant, account(NOODLE_SHOP));
}

#[test]
fn pending_award_cannot_be_sold_before_refund() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(TEA_SHOP, Points::SetPending { seconds: 3600 }.body());
    for (sale, units) in [("whole", None), ("part", Some(40))] {
        chain.send_ok(TILL, award(TEA_SHOP, sale, wallet_customer(CAROL), 50));
        chain.fails(CAROL, sell(TEA_SHOP, 1), "insufficient_balance");
        chain.send_ok(
            TILL,
            record_till_entry(
                TEA_SHOP,
                &format!("refund {sale}"),
                Change::Reverse {
                    sale: sale.into(),
                    units,
                },
            ),
        );
    }

    chain.advance_time(HOUR);
    assert_eq!(
        [
            chain.balance_of(CAROL, points_asset_of(TEA_SHOP)),
            chain.card(TEA_SHOP, wallet_customer(CAROL)).debt
        ],
        [10, 0]
    );
}

#[test]
fn upgrade_reconciles_and_forbids_point_burns() {
    let mut chain = Chain::with_unlisted_wmall();
    let burn = Act::Burn {
        asset: POINT,
        units: 5,
    }
    .body();

    let both = vec![
        chain.signed_by(ALICE, burn.clone()),
        chain.signed_by(
            COUNCIL,
            chain.upgrade_decision(4, &GENESIS_VALIDATORS).body(),
        ),
    ];
    chain.execute_block_unchecked(&Modules, both);
    assert_eq!(crate::check_invariants(&chain.state), Ok(()));

    chain.advance_time(1);
    chain.fails(ALICE, burn, "backed_asset");
}

#[test]
fn bridged_wmall_earns_no_dividends() {
    use crate::channels::{
        Act::{Connect, Send},
        Side::Lock,
    };

    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP]);
    let earning = chain.equity_overview().earning;
    let send = Send {
        peer: [1; 32],
        to: account(TEA_SHOP),
        units: 500,
        timeout_ms: DAY,
        reference: String::new(),
    }
    .body();
    chain.send_ok(
        COUNCIL,
        Connect {
            peer: [1; 32],
            epoch: 0,
            validators: GENESIS_VALIDATORS.map(test_public_key).into(),
            side: Lock { asset: WMALL },
        }
        .body(),
    );

    chain.send_ok(TEA_SHOP, send.clone());
    let mut chain = chain.upgraded();
    chain.send_ok(TEA_SHOP, send);
    assert_eq!(chain.equity_overview().earning, earning - 1000);
}

#[test]
fn neither_a_new_rate_nor_a_gift_uncovers_bought_points() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "other", wallet_customer(DAVE), 5000),
    );
    [
        buy(TEA_SHOP, 1000),
        transfer_asset_action(account(CAROL), points_asset_of(TEA_SHOP), 1000),
    ]
    .into_iter()
    .for_each(|body| chain.send_ok(ALICE, body));
    chain.send_ok(BOB, buy(TEA_SHOP, 6000));
    chain.copy().send_ok(CAROL, sell(TEA_SHOP, 1000));

    chain.send_ok(TEA_SHOP, set_rate(TEA_SHOP, MERCHANT_RATES[0] * 6 / 5, DAY));
    chain.advance_time(HOUR);
    let strict = crate::exchange::Act::Sell {
        merchant: account(TEA_SHOP),
        units: 6000,
        limit: u64::MAX,
        reference: String::new(),
    };
    assert!(
        chain
            .failure_reason(BOB, strict.body())
            .contains("purchase price")
    );
    assert_eq!(chain.failure_reason(BOB, sell(TEA_SHOP, 6000)), "");

    chain.send_ok(BOB, sell(TEA_SHOP, 6000));
    assert_eq!(
        chain.balance_of(BOB, POINT),
        STARTING_FUNDS,
        "the deposit returns the purchase price if it cannot pay the rise"
    );

    chain.send_ok(CAROL, sell(TEA_SHOP, 1000));
    assert_eq!(chain.balance_of(CAROL, POINT), 120_000);
}

#[test]
fn points_bought_before_the_upgrade_are_covered() {
    let mut chain = Chain::consortium();
    chain.send_ok(ALICE, buy(TEA_SHOP, 9000));
    let mut chain = chain.upgraded();
    [30, 3]
        .into_iter()
        .for_each(|days| chain.advance_time(days * DAY));
    chain.send_ok(ALICE, sell(TEA_SHOP, 8900));
}

#[test]
fn repeated_liquidation_preserves_holders_share() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "gift", wallet_customer(CAROL), 2500),
    );
    chain.send_ok(CAROL, mint_against_points(TEA_SHOP, 250));
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Revoked));

    (0..5).for_each(|_| {
        _ = chain.send_for_result_code(
            BOB,
            Reserve::Liquidate {
                merchant: account(TEA_SHOP),
            }
            .body(),
        )
    });
    assert!((54_000..54_200).contains(&chain.deposit(TEA_SHOP).open.closing));
}

#[test]
fn cover_follows_scheduled_transfers_and_captured_holds() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(ALICE, buy(TEA_SHOP, 9000));

    let asset = points_asset_of(TEA_SHOP);
    chain.send_ok(
        ALICE,
        Act::Schedule {
            asset,
            to: account(CAROL),
            units: 4000,
            at_ms: chain.last_block_time_ms() + 5,
        }
        .body(),
    );
    chain.send_ok(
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

    chain.advance_time(10);
    chain.send_ok(
        DAVE,
        Payment::Capture {
            hold: 1,
            units: 4000,
        }
        .body(),
    );

    chain.send_ok(CAROL, sell(TEA_SHOP, 4000));
    chain.send_ok(DAVE, sell(TEA_SHOP, 4000));
}

#[test]
fn fees_on_other_trades_do_not_uncover_bought_points() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(ALICE, buy(TEA_SHOP, 3000));
    for _ in 0..20 {
        if chain.send_for_result_code(BOB, buy(TEA_SHOP, 9000)) == 0 {
            chain.send_ok(BOB, sell(TEA_SHOP, 9000));
        }
    }

    chain.fails(BOB, buy(TEA_SHOP, 9000), "empty_deposit");
    chain.send_ok(ALICE, sell(TEA_SHOP, 3000));
}

#[test]
fn cover_follows_swap_until_card_redeems_points() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "other", wallet_customer(DAVE), 9000),
    );
    chain.send_ok(ALICE, buy(TEA_SHOP, 5000));

    let give = market::Quantity {
        asset: points_asset_of(TEA_SHOP),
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
    chain.copy().send_ok(BOB, sell(TEA_SHOP, 5000));

    chain.send_ok(TEA_SHOP, offer_link(TEA_SHOP, 1, BOB));
    chain.send_ok(BOB, accept_link(TEA_SHOP));
    chain.send_ok(
        BOB,
        Points::Return {
            merchant: account(TEA_SHOP),
            units: 5000,
            reference: String::new(),
        }
        .body(),
    );
    chain.fails(DAVE, sell(TEA_SHOP, 2000), "empty_deposit");

    chain.send_ok(
        TEA_SHOP,
        record_till_entry(
            TEA_SHOP,
            "lunch",
            Change::Redeem {
                member: MemberId([1; 16]),
                units: 2000,
            },
        ),
    );
    chain.send_ok(DAVE, sell(TEA_SHOP, 2000));

    chain.send_ok(TEA_SHOP, offer_link(TEA_SHOP, 1, CAROL));
    [accept_link(TEA_SHOP), sell(TEA_SHOP, 3000)]
        .into_iter()
        .for_each(|body| chain.send_ok(CAROL, body));
}

#[test]
fn points_bought_from_the_basket_take_over_its_cover() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "gift", wallet_customer(CAROL), 750),
    );
    chain.send_ok(CAROL, mint_against_points(TEA_SHOP, 250));

    chain.send_ok(
        BOB,
        Reserve::Redeem {
            merchant: account(TEA_SHOP),
            units: 200,
            limit: STARTING_FUNDS,
            reference: String::new(),
        }
        .body(),
    );
    chain.fails(CAROL, sell(TEA_SHOP, 500), "empty_deposit");
    chain.send_ok(BOB, sell(TEA_SHOP, 200));
}

#[test]
fn only_basket_keeps_cover_after_claim_period() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "gift", wallet_customer(CAROL), 250),
    );
    chain.send_ok(CAROL, mint_against_points(TEA_SHOP, 250));
    chain.send_ok(ALICE, buy(TEA_SHOP, 300));

    chain.send_ok(TEA_SHOP, Membership::Leave.body());
    (0..7).for_each(|_| chain.advance_time(30 * DAY));
    if let excess @ 1.. = chain.deposit(TEA_SHOP).open.closing - 20_000 {
        chain.send_ok(TEA_SHOP, withdraw_excess_deposit(TEA_SHOP, excess));
    }
    chain.fails(ALICE, sell(TEA_SHOP, 100), "empty_deposit");

    chain.send_ok(
        BOB,
        Reserve::Liquidate {
            merchant: account(TEA_SHOP),
        }
        .body(),
    );
    assert!(chain.deposit(TEA_SHOP).open.closing < 200);
}

#[test]
fn reversal_keeps_cover_of_points_outside_wallet() {
    let mut chain = Chain::consortium().upgraded();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "other", wallet_customer(DAVE), 9000),
    );
    chain.send_ok(TEA_SHOP, offer_link(TEA_SHOP, 1, ALICE));
    [accept_link(TEA_SHOP), buy(TEA_SHOP, 5000)]
        .into_iter()
        .for_each(|body| chain.send_ok(ALICE, body));

    let asset = points_asset_of(TEA_SHOP);
    let hold = Payment::Hold {
        asset,
        to: account(BOB),
        units: 5000,
        duration_ms: HOUR,
        note: Default::default(),
    }
    .body();
    let refund = record_till_entry(
        TEA_SHOP,
        "refund",
        Change::Reverse {
            sale: "sale".into(),
            units: None,
        },
    );

    for outside in [
        Points::Return {
            merchant: account(TEA_SHOP),
            units: 5000,
            reference: String::new(),
        }
        .body(),
        Act::Schedule {
            asset,
            to: account(BOB),
            units: 5000,
            at_ms: chain.last_block_time_ms() + HOUR,
        }
        .body(),
        hold.clone(),
    ] {
        let mut chain = chain.copy();
        chain.send_ok(ALICE, outside);
        chain.send_ok(
            TEA_SHOP,
            award(TEA_SHOP, "sale", wallet_customer(ALICE), 2000),
        );
        chain.send_ok(TEA_SHOP, refund.clone());
        chain.fails(DAVE, sell(TEA_SHOP, 2000), "empty_deposit");
    }

    chain.send_ok(ALICE, hold);
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "one", wallet_customer(ALICE), 1));
    chain.send_ok(
        ALICE,
        Act::Schedule {
            asset,
            to: account(BOB),
            units: 1,
            at_ms: chain.last_block_time_ms() + 9 * DAY,
        }
        .body(),
    );

    for is_voided in [true, false] {
        let mut chain = chain.copy();
        if is_voided {
            chain.send_ok(BOB, Payment::Void { hold: 1 }.body())
        } else {
            chain.advance_time(2 * HOUR)
        }

        chain.send_ok(
            ALICE,
            Points::Return {
                merchant: account(TEA_SHOP),
                units: 2000,
                reference: String::new(),
            }
            .body(),
        );
        chain.send_ok(
            TEA_SHOP,
            record_till_entry(
                TEA_SHOP,
                "lunch",
                Change::Redeem {
                    member: MemberId([1; 16]),
                    units: 2000,
                },
            ),
        );
        chain.send_ok(DAVE, sell(TEA_SHOP, 2000));
    }
}
