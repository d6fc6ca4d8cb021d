//! Checks the rules of the points protocol against worked examples.

use crate::points::MAX_ENTRIES;
use crate::tests::fixtures::consortium::*;

#[test]
fn reversal_with_too_few_points_leaves_debt() {
    let mut chain = Chain::consortium();
    let reverse = |reference, units| {
        record_till_entry(
            TEA_SHOP,
            reference,
            Change::Reverse {
                sale: "sale".into(),
                units,
            },
        )
    };

    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, reverse("r1", None)),
        903
    );
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "sale", wallet_customer(ALICE), 100),
    );
    assert_eq!(
        chain.send_for_result_code(
            TEA_SHOP,
            award(TEA_SHOP, "sale", wallet_customer(ALICE), 101)
        ),
        902
    );
    chain.send_ok(
        ALICE,
        Act::Transfer {
            asset: points_asset_of(TEA_SHOP),
            outputs: vec![(account(BOB), 70)],
        }
        .body(),
    );

    chain.send_ok(TEA_SHOP, reverse("r1", Some(20)));
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, reverse("r2", Some(81))),
        904
    );
    for _ in 0..2 {
        chain.send_ok(TEA_SHOP, reverse("r2", None));
    }
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, reverse("r3", None)),
        904
    );
    let state = |chain: &Chain| {
        (
            chain.balance_of(ALICE, points_asset_of(TEA_SHOP)),
            chain.card(TEA_SHOP, wallet_customer(ALICE)).debt,
        )
    };
    assert_eq!(
        (
            state(&chain),
            chain.balance_of(BOB, points_asset_of(TEA_SHOP))
        ),
        ((0, 70), 70)
    );

    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "later", wallet_customer(ALICE), 75),
    );
    assert_eq!(state(&chain), (5, 0));
}

#[test]
fn link_needs_both_parties_and_limits_reversals() {
    let mut chain = Chain::consortium();
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", member_number(1), 40));
    chain.send_ok(ALICE, buy(TEA_SHOP, 100));

    assert_eq!(
        chain.send_for_result_code(ALICE, accept_link(TEA_SHOP)),
        906
    );
    chain.send_ok(TEA_SHOP, offer_link(TEA_SHOP, 1, BOB));
    chain.send_ok(TEA_SHOP, offer_link(TEA_SHOP, 1, ALICE));
    assert_eq!(chain.send_for_result_code(BOB, accept_link(TEA_SHOP)), 906);
    chain.send_ok(ALICE, accept_link(TEA_SHOP));
    assert_eq!(
        chain.send_for_result_code(TILL, offer_link(TEA_SHOP, 1, BOB)),
        803
    );

    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "b", member_number(1), 10));
    chain.send_ok(ALICE, return_points(TEA_SHOP, 15));
    assert_eq!(
        (
            chain.balance_of(ALICE, points_asset_of(TEA_SHOP)),
            chain.card(TEA_SHOP, member_number(1)).balance
        ),
        (135, 15)
    );

    chain.send_ok(
        TEA_SHOP,
        record_till_entry(
            TEA_SHOP,
            "c",
            Change::Deduct {
                member: MemberId([1; 16]),
                units: 1000,
            },
        ),
    );
    assert_eq!(
        (
            chain.balance_of(ALICE, points_asset_of(TEA_SHOP)),
            chain.card(TEA_SHOP, member_number(1)).debt
        ),
        (100, 950)
    );
}

#[test]
fn largest_batch_fits_transaction_and_is_atomic() {
    let mut chain = Chain::consortium();
    let entry = |n: usize| Entry {
        reference: format!("{n:0>128}"),
        change: Change::Award {
            customer: wallet_customer(n as u8 % 200),
            units: 1,
        },
    };
    let batch = |entries: Vec<Entry>| {
        Points::Record {
            merchant: account(TEA_SHOP),
            entries,
        }
        .body()
    };

    let largest = batch((0..MAX_ENTRIES).map(entry).collect());
    assert!(
        encode(&chain.signed_by(TEA_SHOP, largest.clone())).len() <= wmall_ledger::MAX_TRANSACTION
    );
    chain.send_ok(TEA_SHOP, largest);

    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, batch((0..=MAX_ENTRIES).map(entry).collect())),
        Code::OutOfBounds as u16
    );
    assert_eq!(
        chain.send_for_result_code(
            TEA_SHOP,
            batch(vec![
                entry(256),
                Entry {
                    change: entry(2).change,
                    ..entry(1)
                }
            ])
        ),
        902
    );
    assert_eq!(chain.balance_of(0, points_asset_of(TEA_SHOP)), 2);
}

#[test]
fn withdrawal_is_paid_declined_or_returned() {
    let mut chain = Chain::consortium();
    chain.send_ok(
        GATEWAY,
        attest_gateway_deposit(ALICE, STARTING_FUNDS, &format!("funds {ALICE}")),
    );
    for reference in ["1", "2", "3", "3"] {
        chain.send_ok(ALICE, withdraw(10_001, reference));
    }
    assert_eq!(chain.balance_of(ALICE, POINT), STARTING_FUNDS - 3 * 10_012);

    chain.send_ok(GATEWAY, Reserve::Pay { withdrawal: 1 }.body());
    chain.send_ok(GATEWAY, Reserve::Decline { withdrawal: 2 }.body());
    chain.run_empty_block_after(3 * DAY);
    for withdrawal in 1..=3 {
        assert_eq!(
            chain.send_for_result_code(GATEWAY, Reserve::Pay { withdrawal }.body()),
            1004
        );
    }
    assert_eq!(
        (
            chain.balance_of(ALICE, POINT),
            chain.account_balance(&fee_pot(), POINT)
        ),
        (STARTING_FUNDS - 10_012, 11)
    );

    chain.send_ok(COUNCIL, admit_member(BROKER, Role::Gateway));
    let elsewhere = Reserve::Withdraw {
        gateway: account(BROKER),
        units: 1,
        reference: "4".into(),
    };
    assert_eq!(chain.send_for_result_code(ALICE, elsewhere.body()), 1003);
}

#[test]
fn minting_stops_at_ceiling_or_if_basket_devalues() {
    let mut chain = Chain::consortium();
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 1000));
    assert_eq!(
        chain.send_for_result_code(ALICE, mint_against_points(TEA_SHOP, 251)),
        1006
    );
    chain.send_ok(ALICE, mint_against_points(TEA_SHOP, 200));
    assert_eq!(chain.balance_of(ALICE, POINT), STARTING_FUNDS + 16_000);

    for (price, code) in [(800_000, 0), (790_000, 1007)] {
        chain.send_ok(TEA_SHOP, set_rate(TEA_SHOP, price, 9 * DAY));
        chain.run_empty_block_after(DAY + HOUR);
        assert_eq!(
            chain
                .copy()
                .send_for_result_code(ALICE, mint_against_points(TEA_SHOP, 1)),
            code
        );
    }

    assert_eq!(
        chain.send_for_result_code(ALICE, redeem_from_basket(TEA_SHOP, 201)),
        1008
    );
    // The points in the basket are worth 15,800 units of POINT, less than the 16,000 that were
    // minted against them.
    chain.send_ok(ALICE, redeem_from_basket(TEA_SHOP, 200));
    let backing = crate::query(
        "reserve",
        json!({ "backing": { "at_ms": chain.last_block_time_ms() } }),
        &chain.state,
    )
    .unwrap();
    assert_eq!(
        (&backing["minted"], chain.balance_of(ALICE, POINT)),
        (&json!("0"), STARTING_FUNDS)
    );
}

#[test]
fn rate_changes_are_delayed_and_limited_and_rates_expire() {
    let mut chain = Chain::consortium();
    // Returns what a point costs, and what it sells for.
    let prices = |chain: &Chain| {
        let mut chain = chain.copy();
        chain.send_ok(BOB, buy(TEA_SHOP, 1));
        let left = chain.balance_of(BOB, POINT);
        chain.send_ok(BOB, sell(TEA_SHOP, 1));
        (STARTING_FUNDS - left, chain.balance_of(BOB, POINT) - left)
    };

    for price in [1_200_001, 799_999] {
        assert_eq!(
            chain.send_for_result_code(TEA_SHOP, set_rate(TEA_SHOP, price, DAY)),
            1102
        );
    }

    chain.send_ok(TEA_SHOP, set_rate(TEA_SHOP, 1_200_000, 2 * DAY));
    chain.run_empty_block_after(HOUR - 3);
    assert_eq!(prices(&chain), (120, 100));
    chain.run_empty_block_after(1);
    assert_eq!(prices(&chain), (120, 120));

    chain.run_empty_block_after(1);
    // The limit applies to the combined change within a day.
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, set_rate(TEA_SHOP, 1_300_000, DAY)),
        1102
    );
    chain.run_empty_block_after(DAY - HOUR);
    chain.send_ok(TEA_SHOP, set_rate(TEA_SHOP, 1_300_000, DAY));

    chain.run_empty_block_after(DAY + HOUR);
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 1000));
    assert_eq!(
        [
            sell(TEA_SHOP, 1),
            buy(TEA_SHOP, 1),
            convert(TEA_SHOP, 1),
            mint_against_points(TEA_SHOP, 1)
        ]
        .map(|body| chain.send_for_result_code(ALICE, body)),
        [1101; 4]
    );

    // A suspended merchant still has to buy its points back, as far as its deposit goes.
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    assert_eq!(
        [sell(TEA_SHOP, 1), buy(TEA_SHOP, 1), sell(TEA_SHOP, 999)]
            .map(|body| chain.send_for_result_code(ALICE, body)),
        [0, 802, 1201]
    );
}

#[test]
fn conversion_is_atomic_limited_and_idempotent() {
    let mut chain = Chain::consortium();
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 10));
    chain.send_ok(NOODLE_SHOP, set_mode(NOODLE_SHOP, FeeMode::Spread));

    let from = account(TEA_SHOP);
    let to = account(NOODLE_SHOP);
    let quote = json!({ "quote": { "from": from, "to": to, "units": "5", "at_ms": chain.last_block_time_ms() } });
    // The sale yields 500 units of POINT. At a price of 3.7 plus a spread of 0.5%, that buys 134
    // units of the other merchant's points for 499.
    assert_eq!(
        crate::query("exchange", quote, &chain.state),
        Ok(json!("134"))
    );

    let convert = |limit| {
        Trade::Convert {
            from,
            to,
            units: 5,
            limit,
            reference: "swap".into(),
        }
        .body()
    };
    assert_eq!(
        [135, 134, 200].map(|limit| chain.send_for_result_code(ALICE, convert(limit))),
        [1104, 0, 0]
    );
    assert_eq!(
        [
            points_asset_of(TEA_SHOP),
            points_asset_of(NOODLE_SHOP),
            POINT
        ]
        .map(|asset| chain.balance_of(ALICE, asset)),
        [5, 134, STARTING_FUNDS + 1]
    );
    assert_eq!(
        (
            chain.deposit(NOODLE_SHOP).open.closing,
            chain.account_balance(&fee_pot(), POINT)
        ),
        (REQUIRED_DEPOSIT + 496, 3)
    );
}

#[test]
fn overdue_shortfall_stops_awards_but_not_sales() {
    let mut chain = Chain::consortium();
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 1000));
    chain.send_ok(ALICE, sell(TEA_SHOP, 300));
    chain.run_empty_block_after(30 * DAY);
    // The required deposit is the mean volume of the last three periods: 60,000, 60,000 and 30,000.
    // The balance has fallen by the price of the sold points and the fee on them.
    assert_eq!(
        (
            chain.deposit(TEA_SHOP).required,
            chain.deposit(TEA_SHOP).open.closing
        ),
        (50_000, 29_910)
    );

    chain.run_empty_block_after(7 * DAY - 2);
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "b", wallet_customer(ALICE), 1));
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, award(TEA_SHOP, "c", wallet_customer(ALICE), 1)),
        1202
    );
    assert_eq!(
        crate::settlement::overdue(Reader(&chain.state), chain.last_block_time_ms()),
        Ok(vec!["member 1".into()])
    );
    assert_eq!(
        [buy(TEA_SHOP, 1), convert(TEA_SHOP, 1)]
            .map(|body| chain.send_for_result_code(ALICE, body)),
        [1202, 0]
    );

    chain.send_ok(TEA_SHOP, deposit(TEA_SHOP, 50_000 - 29_810 - 1));
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, award(TEA_SHOP, "c", wallet_customer(ALICE), 1)),
        1202
    );
    chain.send_ok(TEA_SHOP, deposit(TEA_SHOP, 1));
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "c", wallet_customer(ALICE), 1));
}

#[test]
fn buying_and_selling_at_most_doubles_required_deposit() {
    let mut chain = Chain::consortium();
    chain.send_ok(ALICE, buy(TEA_SHOP, 9000));
    chain.send_ok(ALICE, sell(TEA_SHOP, 9000));
    chain.run_empty_block_after(30 * DAY);
    assert_eq!(chain.deposit(TEA_SHOP).required, 2 * REQUIRED_DEPOSIT);
}

#[test]
fn statement_is_paid_net_after_window_or_ruling() {
    let mut chain = Chain::consortium();
    chain.send_ok(ALICE, buy(TEA_SHOP, 500));
    chain.send_ok(ALICE, sell(TEA_SHOP, 100));
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, dispute_statement(TEA_SHOP, 1)),
        1204
    );

    chain.run_empty_block_after(30 * DAY);
    let statement = chain.closed_statement(TEA_SHOP, 1).unwrap();
    assert_eq!(
        (statement.period.net(), statement.hash),
        (40_000 - 180, chain.deposit(TEA_SHOP).open.previous)
    );
    // The required deposit is now 43,334. The merchant may withdraw what exceeds that, except for
    // the statement's net earnings, which are not paid out yet.
    assert_eq!(chain.deposit(TEA_SHOP).excess(), REQUIRED_DEPOSIT - 43_334);

    let paid = |chain: &Chain| {
        (
            chain.balance_of(TEA_SHOP, POINT) - (STARTING_FUNDS - REQUIRED_DEPOSIT),
            chain.account_balance(&fee_pot(), POINT),
        )
    };

    let mut undisputed = chain.copy();
    undisputed.run_empty_block_after(3 * DAY);
    assert_eq!(
        (
            paid(&undisputed),
            undisputed.send_for_result_code(TEA_SHOP, dispute_statement(TEA_SHOP, 1))
        ),
        ((39_820, 180), 1204)
    );

    assert_eq!(
        chain.send_for_result_code(ARBITER, rule_on_statement_dispute(TEA_SHOP, 1, 0)),
        1205
    );
    chain.send_ok(TEA_SHOP, dispute_statement(TEA_SHOP, 1));
    chain.run_empty_block_after(13 * DAY);
    assert_eq!(paid(&chain), (0, 0));

    let mut undecided = chain.copy();
    undecided.run_empty_block_after(DAY);
    assert_eq!(paid(&undecided), (39_820, 180));

    assert_eq!(
        [181, 80, 80].map(|refund| chain
            .send_for_result_code(ARBITER, rule_on_statement_dispute(TEA_SHOP, 1, refund))),
        [Code::OutOfBounds as u16, 0, 1205]
    );
    chain.run_empty_block_after(DAY);
    assert_eq!(
        (paid(&chain), chain.deposit(TEA_SHOP).open.closing),
        ((39_820, 100), REQUIRED_DEPOSIT + 80)
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Wealth is counted in millionths of a unit of POINT, so that no rounding occurs.
    #[test]
    fn no_trade_at_unchanged_rates_makes_anyone_richer(
        prices in [800_000..1_200_000u64, 3_000_000..4_400_000u64],
        (spreads, haircut_bps, spread_bps) in (any::<[bool; 2]>(), prop_oneof![Just(0u16), 0..3000u16], 0..60u64),
        trades in proptest::collection::vec((0..5usize, TEA_SHOP..=NOODLE_SHOP, prop_oneof![Just(1), 1..40u64]), 60),
    ) {
        let mut chain = Chain::consortium_with(json!({ "exchange": { "spread_bps": spread_bps } }));
        for (merchant, (price, is_spread)) in (TEA_SHOP..).zip(prices.into_iter().zip(spreads)) {
            chain.send_ok(merchant, award(merchant, "a", wallet_customer(ALICE), 500));
            chain.send_ok(merchant, set_rate(merchant, price, DAY));
            chain.send_ok(merchant, set_mode(merchant, if is_spread { FeeMode::Spread } else { FeeMode::Settled }));
            chain.send_ok(COUNCIL, Reserve::List { merchant: account(merchant), ceiling: BASKET_MINT_CEILING, haircut_bps }.body());
        }
        chain.run_empty_block_after(HOUR);

        let wealth = |chain: &Chain| {
            let points = chain.balance_of(ALICE, points_asset_of(TEA_SHOP)) * prices[0] * 100 + chain.balance_of(ALICE, points_asset_of(NOODLE_SHOP)) * prices[1];
            chain.balance_of(ALICE, POINT) * 1_000_000 + points
        };

        let mut executed = 0;
        for (kind, merchant, units) in trades {
            let before = wealth(&chain);
            executed += usize::from(chain.send_for_result_code(ALICE, [sell, buy, convert, mint_against_points, redeem_from_basket][kind](merchant, units)) == 0);
            prop_assert!(wealth(&chain) <= before, "trade {kind} of {units} units");
        }
        prop_assert!(executed > 20);
    }
}
