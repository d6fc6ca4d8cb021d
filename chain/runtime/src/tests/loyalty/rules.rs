//! Checks the rules of the points protocol against worked examples.

use crate::points::MAX_ENTRIES;
use crate::tests::fixtures::consortium::*;

#[test]
fn reversal_with_too_few_points_leaves_debt() {
    let mut chain = Chain::consortium();
    let reverse = |reference, units| {
        record(
            TEA,
            reference,
            Change::Reverse {
                sale: "sale".into(),
                units,
            },
        )
    };

    assert_eq!(chain.code(TEA, reverse("r1", None)), 903);
    chain.ok(TEA, award(TEA, "sale", wallet(ALICE), 100));
    assert_eq!(chain.code(TEA, award(TEA, "sale", wallet(ALICE), 101)), 902);
    chain.ok(
        ALICE,
        Act::Transfer {
            asset: asset(TEA),
            outputs: vec![(account(BOB), 70)],
        }
        .body(),
    );

    chain.ok(TEA, reverse("r1", Some(20)));
    assert_eq!(chain.code(TEA, reverse("r2", Some(81))), 904);
    for _ in 0..2 {
        chain.ok(TEA, reverse("r2", None));
    }
    assert_eq!(chain.code(TEA, reverse("r3", None)), 904);
    let state = |chain: &Chain| {
        (
            chain.has(ALICE, asset(TEA)),
            chain.card(TEA, wallet(ALICE)).debt,
        )
    };
    assert_eq!((state(&chain), chain.has(BOB, asset(TEA))), ((0, 70), 70));

    chain.ok(TEA, award(TEA, "later", wallet(ALICE), 75));
    assert_eq!(state(&chain), (5, 0));
}

#[test]
fn link_needs_both_parties_and_limits_reversals() {
    let mut chain = Chain::consortium();
    chain.ok(TEA, award(TEA, "a", member_number(1), 40));
    chain.ok(ALICE, buy(TEA, 100));

    assert_eq!(chain.code(ALICE, accept_link(TEA)), 906);
    chain.ok(TEA, offer_link(TEA, 1, BOB));
    chain.ok(TEA, offer_link(TEA, 1, ALICE));
    assert_eq!(chain.code(BOB, accept_link(TEA)), 906);
    chain.ok(ALICE, accept_link(TEA));
    assert_eq!(chain.code(TILL, offer_link(TEA, 1, BOB)), 803);

    chain.ok(TEA, award(TEA, "b", member_number(1), 10));
    chain.ok(ALICE, return_points(TEA, 15));
    assert_eq!(
        (
            chain.has(ALICE, asset(TEA)),
            chain.card(TEA, member_number(1)).balance
        ),
        (135, 15)
    );

    chain.ok(
        TEA,
        record(
            TEA,
            "c",
            Change::Deduct {
                member: MemberId([1; 16]),
                units: 1000,
            },
        ),
    );
    assert_eq!(
        (
            chain.has(ALICE, asset(TEA)),
            chain.card(TEA, member_number(1)).debt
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
            customer: wallet(n as u8 % 200),
            units: 1,
        },
    };
    let batch = |entries: Vec<Entry>| {
        Points::Record {
            merchant: account(TEA),
            entries,
        }
        .body()
    };

    let largest = batch((0..MAX_ENTRIES).map(entry).collect());
    assert!(encode(&chain.signed_by(TEA, largest.clone())).len() <= wmall_ledger::MAX_TRANSACTION);
    chain.ok(TEA, largest);

    assert_eq!(
        chain.code(TEA, batch((0..=MAX_ENTRIES).map(entry).collect())),
        Code::OutOfBounds as u16
    );
    assert_eq!(
        chain.code(
            TEA,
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
    assert_eq!(chain.has(0, asset(TEA)), 2);
}

#[test]
fn withdrawal_is_paid_declined_or_returned() {
    let mut chain = Chain::consortium();
    chain.ok(GATEWAY, attest(ALICE, FUNDS, &format!("funds {ALICE}")));
    for reference in ["1", "2", "3", "3"] {
        chain.ok(ALICE, withdraw(10_001, reference));
    }
    assert_eq!(chain.has(ALICE, POINT), FUNDS - 3 * 10_012);

    chain.ok(GATEWAY, Reserve::Pay { withdrawal: 1 }.body());
    chain.ok(GATEWAY, Reserve::Decline { withdrawal: 2 }.body());
    chain.wait(3 * DAY);
    for withdrawal in 1..=3 {
        assert_eq!(
            chain.code(GATEWAY, Reserve::Pay { withdrawal }.body()),
            1004
        );
    }
    assert_eq!(
        (chain.has(ALICE, POINT), chain.held(&fee_pot(), POINT)),
        (FUNDS - 10_012, 11)
    );

    chain.ok(COUNCIL, admit(BROKER, Role::Gateway));
    let elsewhere = Reserve::Withdraw {
        gateway: account(BROKER),
        units: 1,
        reference: "4".into(),
    };
    assert_eq!(chain.code(ALICE, elsewhere.body()), 1003);
}

#[test]
fn minting_stops_at_ceiling_or_if_basket_devalues() {
    let mut chain = Chain::consortium();
    chain.ok(TEA, award(TEA, "a", wallet(ALICE), 1000));
    assert_eq!(chain.code(ALICE, mint(TEA, 251)), 1006);
    chain.ok(ALICE, mint(TEA, 200));
    assert_eq!(chain.has(ALICE, POINT), FUNDS + 16_000);

    for (price, code) in [(800_000, 0), (790_000, 1007)] {
        chain.ok(TEA, set_rate(TEA, price, 9 * DAY));
        chain.wait(DAY + HOUR);
        assert_eq!(chain.copy().code(ALICE, mint(TEA, 1)), code);
    }

    assert_eq!(chain.code(ALICE, unmint(TEA, 201)), 1008);
    // The points in the basket are worth 15,800 units of POINT, less than the 16,000 that were
    // minted against them.
    chain.ok(ALICE, unmint(TEA, 200));
    let backing = crate::query(
        "reserve",
        json!({ "backing": { "at_ms": chain.time() } }),
        &chain.state,
    )
    .unwrap();
    assert_eq!(
        (&backing["minted"], chain.has(ALICE, POINT)),
        (&json!("0"), FUNDS)
    );
}

#[test]
fn rate_changes_are_delayed_and_limited_and_rates_expire() {
    let mut chain = Chain::consortium();
    // Returns what a point costs, and what it sells for.
    let prices = |chain: &Chain| {
        let mut chain = chain.copy();
        chain.ok(BOB, buy(TEA, 1));
        let left = chain.has(BOB, POINT);
        chain.ok(BOB, sell(TEA, 1));
        (FUNDS - left, chain.has(BOB, POINT) - left)
    };

    for price in [1_200_001, 799_999] {
        assert_eq!(chain.code(TEA, set_rate(TEA, price, DAY)), 1102);
    }

    chain.ok(TEA, set_rate(TEA, 1_200_000, 2 * DAY));
    chain.wait(HOUR - 3);
    assert_eq!(prices(&chain), (120, 100));
    chain.wait(1);
    assert_eq!(prices(&chain), (120, 120));

    chain.wait(1);
    // The limit applies to the combined change within a day.
    assert_eq!(chain.code(TEA, set_rate(TEA, 1_300_000, DAY)), 1102);
    chain.wait(DAY - HOUR);
    chain.ok(TEA, set_rate(TEA, 1_300_000, DAY));

    chain.wait(DAY + HOUR);
    chain.ok(TEA, award(TEA, "a", wallet(ALICE), 1000));
    assert_eq!(
        [sell(TEA, 1), buy(TEA, 1), convert(TEA, 1), mint(TEA, 1)]
            .map(|body| chain.code(ALICE, body)),
        [1101; 4]
    );

    // A suspended merchant still has to buy its points back, as far as its deposit goes.
    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    assert_eq!(
        [sell(TEA, 1), buy(TEA, 1), sell(TEA, 999)].map(|body| chain.code(ALICE, body)),
        [0, 802, 1201]
    );
}

#[test]
fn conversion_is_atomic_limited_and_idempotent() {
    let mut chain = Chain::consortium();
    chain.ok(TEA, award(TEA, "a", wallet(ALICE), 10));
    chain.ok(NOODLE, set_mode(NOODLE, FeeMode::Spread));

    let from = account(TEA);
    let to = account(NOODLE);
    let quote = json!({ "quote": { "from": from, "to": to, "units": "5", "at_ms": chain.time() } });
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
        [135, 134, 200].map(|limit| chain.code(ALICE, convert(limit))),
        [1104, 0, 0]
    );
    assert_eq!(
        [asset(TEA), asset(NOODLE), POINT].map(|asset| chain.has(ALICE, asset)),
        [5, 134, FUNDS + 1]
    );
    assert_eq!(
        (
            chain.deposit(NOODLE).open.closing,
            chain.held(&fee_pot(), POINT)
        ),
        (REQUIRED_DEPOSIT + 496, 3)
    );
}

#[test]
fn overdue_shortfall_stops_awards_but_not_sales() {
    let mut chain = Chain::consortium();
    chain.ok(TEA, award(TEA, "a", wallet(ALICE), 1000));
    chain.ok(ALICE, sell(TEA, 300));
    chain.wait(30 * DAY);
    // The required deposit is the mean volume of the last three periods: 60,000, 60,000 and 30,000.
    // The balance has fallen by the price of the sold points and the fee on them.
    assert_eq!(
        (chain.deposit(TEA).required, chain.deposit(TEA).open.closing),
        (50_000, 29_910)
    );

    chain.wait(7 * DAY - 2);
    chain.ok(TEA, award(TEA, "b", wallet(ALICE), 1));
    assert_eq!(chain.code(TEA, award(TEA, "c", wallet(ALICE), 1)), 1202);
    assert_eq!(
        crate::settlement::overdue(Reader(&chain.state), chain.time()),
        Ok(vec!["member 1".into()])
    );
    assert_eq!(
        [buy(TEA, 1), convert(TEA, 1)].map(|body| chain.code(ALICE, body)),
        [1202, 0]
    );

    chain.ok(TEA, deposit(TEA, 50_000 - 29_810 - 1));
    assert_eq!(chain.code(TEA, award(TEA, "c", wallet(ALICE), 1)), 1202);
    chain.ok(TEA, deposit(TEA, 1));
    chain.ok(TEA, award(TEA, "c", wallet(ALICE), 1));
}

#[test]
fn round_trips_can_only_double_the_requirement() {
    let mut chain = Chain::consortium();
    chain.ok(ALICE, buy(TEA, 9000));
    chain.ok(ALICE, sell(TEA, 9000));
    chain.wait(30 * DAY);
    assert_eq!(chain.deposit(TEA).required, 2 * REQUIRED_DEPOSIT);
}

#[test]
fn statement_is_paid_net_after_window_or_ruling() {
    let mut chain = Chain::consortium();
    chain.ok(ALICE, buy(TEA, 500));
    chain.ok(ALICE, sell(TEA, 100));
    assert_eq!(chain.code(TEA, dispute(TEA, 1)), 1204);

    chain.wait(30 * DAY);
    let statement = chain.closed_statement(TEA, 1).unwrap();
    assert_eq!(
        (statement.period.net(), statement.hash),
        (40_000 - 180, chain.deposit(TEA).open.previous)
    );
    // The required deposit is now 43,334. The merchant may withdraw what exceeds that, except for
    // the statement's net earnings, which are not paid out yet.
    assert_eq!(chain.deposit(TEA).excess(), REQUIRED_DEPOSIT - 43_334);

    let paid = |chain: &Chain| {
        (
            chain.has(TEA, POINT) - (FUNDS - REQUIRED_DEPOSIT),
            chain.held(&fee_pot(), POINT),
        )
    };

    let mut undisputed = chain.copy();
    undisputed.wait(3 * DAY);
    assert_eq!(
        (paid(&undisputed), undisputed.code(TEA, dispute(TEA, 1))),
        ((39_820, 180), 1204)
    );

    assert_eq!(chain.code(ARBITER, rule(TEA, 1, 0)), 1205);
    chain.ok(TEA, dispute(TEA, 1));
    chain.wait(13 * DAY);
    assert_eq!(paid(&chain), (0, 0));

    let mut undecided = chain.copy();
    undecided.wait(DAY);
    assert_eq!(paid(&undecided), (39_820, 180));

    assert_eq!(
        [181, 80, 80].map(|refund| chain.code(ARBITER, rule(TEA, 1, refund))),
        [Code::OutOfBounds as u16, 0, 1205]
    );
    chain.wait(DAY);
    assert_eq!(
        (paid(&chain), chain.deposit(TEA).open.closing),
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
        trades in proptest::collection::vec((0..5usize, TEA..=NOODLE, prop_oneof![Just(1), 1..40u64]), 60),
    ) {
        let mut chain = Chain::consortium_with(json!({ "exchange": { "spread_bps": spread_bps } }));
        for (merchant, (price, is_spread)) in (TEA..).zip(prices.into_iter().zip(spreads)) {
            chain.ok(merchant, award(merchant, "a", wallet(ALICE), 500));
            chain.ok(merchant, set_rate(merchant, price, DAY));
            chain.ok(merchant, set_mode(merchant, if is_spread { FeeMode::Spread } else { FeeMode::Settled }));
            chain.ok(COUNCIL, Reserve::List { merchant: account(merchant), ceiling: CEILING, haircut_bps }.body());
        }
        chain.wait(HOUR);

        let wealth = |chain: &Chain| {
            let points = chain.has(ALICE, asset(TEA)) * prices[0] * 100 + chain.has(ALICE, asset(NOODLE)) * prices[1];
            chain.has(ALICE, POINT) * 1_000_000 + points
        };

        let mut executed = 0;
        for (kind, merchant, units) in trades {
            let before = wealth(&chain);
            executed += usize::from(chain.code(ALICE, [sell, buy, convert, mint, unmint][kind](merchant, units)) == 0);
            prop_assert!(wealth(&chain) <= before, "trade {kind} of {units} units");
        }
        prop_assert!(executed > 20);
    }
}
