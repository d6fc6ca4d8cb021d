//! Tests of exchange rates, and of merchants that state their rates and prices in a foreign currency.

use crate::bills::{Act as Bills, Bill, Refund};
use crate::currencies::expiring_rates;
use crate::exchange::RATES;
use crate::mall::{Choices, Conversion, Coupon, DeliveryMethod, Discount, OfferedVariant, Policy};
use crate::tests::fixtures::currencies::*;

/// One TEA is worth CNY 0.08, which at first equals its rate in POINT.
const TEA_IN_CNY: u64 = 8_000_000;

impl Chain {
    fn with_tea_in_cny() -> Self {
        let mut chain = Self::with_currencies();
        chain.send_ok(TEA_SHOP, set_foreign_rate(TEA_SHOP, "CNY", TEA_IN_CNY));
        chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 500));
        chain
    }

    /// Returns the rate that a released client reads.
    fn rate_in_point(&self, merchant: u8) -> u64 {
        let rate = Reader(&self.state).get(&RATES, &account(merchant));
        rate.unwrap().unwrap().at(self.last_block_time_ms()).price
    }

    fn rate_warnings(&self) -> String {
        let all = expiring_rates(Reader(&self.state), self.last_block_time_ms());
        all.unwrap().join("; ")
    }
}

#[test]
fn currencies_need_protocol_5_and_decisions() {
    let [name, cny, ..] = currency_decisions();
    let mut old = Chain::with_shops().upgraded();
    if old.protocol_version() == 4 {
        old.fails(COUNCIL, name.clone(), "unknown_module");
    }

    let mut chain = old.upgraded_to(5);
    chain.fails(TEA_SHOP, name.clone(), "not_council");
    chain.fails(COUNCIL, cny.clone(), "no_point_currency");
    for (code, symbol) in [
        ("eur", "€"),
        ("EUR", "1"),
        ("EUR", "-"),
        ("EUR", "\u{202e}"),
    ] {
        let bad = Currencies::Name(currency(code, symbol));
        chain.fails(COUNCIL, bad.body(), "out_of_bounds");
    }

    chain.send_ok(COUNCIL, name);
    chain.fails(TEA_SHOP, set_shop_currency(Some("CNY")), "unknown_currency");
    chain.send_ok(COUNCIL, cny);
    chain.fails(TEA_SHOP, set_shop_currency(Some("CNY")), "stale_currency");
    assert_eq!(chain.rate_warnings(), "");

    let other = Currencies::Name(currency("USD", "$"));
    chain.fails(COUNCIL, other.body(), "out_of_bounds");
    chain.fails(COUNCIL, set_reporters(&[ALICE, BOB]), "out_of_bounds");
    chain.fails(ALICE, post_rates(0, &[("CNY", PARITY)]), "not_reporter");
}

#[test]
fn amounts_show_the_symbol_and_lose_no_digit() {
    let show = |symbol, decimals, units| {
        Currency {
            decimals,
            ..currency("XXX", symbol)
        }
        .show(units)
    };

    assert_eq!(show("S$", 2, 125_000), "S$12.50");
    assert_eq!(show("€", 2, 125_030), "€12.503");
    assert_eq!(show("¥", 0, 1_000_000), "¥100");
    assert_eq!(show("CHF", 2, 0), "CHF 0.00");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn one_liar_cannot_move_the_rate_outside_the_honest_reports(
        honest in proptest::collection::vec(CNY_RATE * 95 / 100..CNY_RATE * 105 / 100, 2..5),
        lie in prop_oneof![Just(100_000), Just(PARITY * 1_000_000), 100_000..PARITY],
        position in 0usize..3,
    ) {
        let reporters = [ARBITER, BROKER, MARKET_MAKER, ALICE, BOB];
        let mut chain = Chain::with_currencies();
        chain.advance_time(DAY);
        chain.send_ok(COUNCIL, set_reporters(&reporters[..=honest.len()]));

        let mut prices = honest.clone();
        prices.insert(position, lie);
        for (reporter, price) in reporters.into_iter().zip(prices) {
            chain.send_ok(reporter, post_rates(chain.last_block_time_ms(), &[("CNY", price)]));
        }

        let rate = chain.exchange_rate("CNY");
        prop_assert!(!rate.is_stale(chain.last_block_time_ms()));
        prop_assert!(honest.iter().any(|price| *price <= rate.price));
        prop_assert!(honest.iter().any(|price| *price >= rate.price));
    }

    #[test]
    fn no_round_trip_gains(
        units in 1u64..400,
        price in CNY_RATE * 90 / 100..CNY_RATE * 110 / 100,
        has_spread in any::<bool>(),
    ) {
        let spread = if has_spread { 50 } else { 0 };
        let mut chain = Chain::with_tea_in_cny().with_module_parameter("currencies.spread_bps", spread);
        chain.report(&[("CNY", price)]);
        let before = chain.balance_of(BOB, POINT);

        chain.send_ok(BOB, buy(TEA_SHOP, units));
        chain.send_ok(BOB, convert(TEA_SHOP, units));
        let noodle = chain.balance_of(BOB, points_asset_of(NOODLE_SHOP));
        chain.send_ok(BOB, sell(NOODLE_SHOP, noodle));

        prop_assert!(chain.balance_of(BOB, POINT) <= before);
    }
}

#[test]
fn stale_rate_stops_only_the_trades_that_need_it() {
    let mut chain = Chain::with_tea_in_cny();
    let friday_ms = chain.last_block_time_ms();

    chain.advance_time(4 * DAY);
    assert_eq!(chain.rate_warnings(), "");
    chain.advance_time(DAY);
    assert!(
        chain
            .rate_warnings()
            .starts_with("CNY has a rate that expires")
    );
    chain.send_ok(ALICE, sell(TEA_SHOP, 10));

    // Posting the same day's rates again does not renew them.
    for reporter in REPORTERS {
        chain.send_ok(reporter, post_rates(friday_ms, &[("CNY", CNY_RATE)]));
    }
    chain.advance_time(DAY);
    assert!(chain.rate_warnings().starts_with("CNY has a stale rate"));
    chain.fails(ALICE, sell(TEA_SHOP, 10), "stale_currency");
    chain.fails(ALICE, mint_against_points(TEA_SHOP, 10), "stale_currency");
    chain.send_ok(ALICE, redeem_tea_points(10, "cup"));
    chain.send_ok(ALICE, buy(NOODLE_SHOP, 100));
    chain.send_ok(ALICE, order(purchase(&[("mug", 1)])));

    for as_of_ms in [friday_ms, chain.last_block_time_ms() + HOUR] {
        let report = post_rates(as_of_ms, &[("CNY", CNY_RATE)]);
        chain.fails(ARBITER, report, "outdated_report");
    }

    // The merchant can return to POINT, although the currency may never have a rate again.
    let mut returned = chain.copy();
    returned.send_ok(TEA_SHOP, set_rate(TEA_SHOP, MERCHANT_RATES[0], 80 * DAY));
    returned.send_ok(ALICE, sell(TEA_SHOP, 10));

    // A revoked merchant's customers can leave at the last rate.
    let mut revoked = chain.copy();
    revoked.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Revoked));
    revoked.send_ok(ALICE, sell(TEA_SHOP, 10));

    chain.report(&[("CNY", CNY_RATE)]);
    chain.send_ok(ALICE, sell(TEA_SHOP, 10));

    // A removed reporter's reports stop counting.
    chain.send_ok(COUNCIL, set_reporters(&[ARBITER, BROKER, BOB]));
    chain.fails(ALICE, sell(TEA_SHOP, 10), "stale_currency");
}

#[test]
fn move_beyond_the_daily_bound_stops_trades_until_the_rate_catches_up() {
    let mut chain = Chain::with_tea_in_cny();
    let fallen = [("CNY", CNY_RATE * 3 / 4)];

    chain.report(&fallen);
    let now_ms = chain.last_block_time_ms();
    chain.send_ok(ARBITER, post_rates(now_ms, &fallen));
    chain.fails(
        ARBITER,
        post_rates(now_ms, &[("CNY", CNY_RATE)]),
        "day_reported",
    );
    assert_eq!(chain.exchange_rate("CNY").price, CNY_RATE * 85 / 100);
    assert_eq!(
        chain.rate_warnings(),
        "CNY has moved beyond its daily bound"
    );
    chain.fails(ALICE, sell(TEA_SHOP, 10), "stale_currency");

    chain.report(&fallen);
    assert_eq!(chain.exchange_rate("CNY").price, fallen[0].1);
    chain.send_ok(ALICE, sell(TEA_SHOP, 10));
}

#[test]
fn released_clients_read_converted_rates() {
    let mut chain = Chain::with_tea_in_cny();
    let noodle_in_sgd = chain.exchange_rate("SGD").amount_worth(MERCHANT_RATES[1]);
    chain.send_ok(
        NOODLE_SHOP,
        set_foreign_rate(NOODLE_SHOP, "SGD", noodle_in_sgd),
    );
    assert_eq!(
        [TEA_SHOP, NOODLE_SHOP].map(|shop| chain.rate_in_point(shop)),
        MERCHANT_RATES
    );

    chain.report(&[("CNY", CNY_RATE * 11 / 10), ("SGD", SGD_RATE * 9 / 10)]);
    assert_eq!(
        [TEA_SHOP, NOODLE_SHOP].map(|shop| chain.rate_in_point(shop)),
        [1_100_000, 3_330_000]
    );

    // A fall of the currency is no cut of the merchant's rate.
    chain.send_ok(BOB, buy(NOODLE_SHOP, 1000));
    let positions = chain.positions(NOODLE_SHOP).positions;
    assert!(!format!("{positions:?}").contains("cut of the rate"));
}

#[test]
fn changing_a_rates_currency_keeps_its_bound_and_delay() {
    let mut chain = Chain::with_currencies();
    let halved = set_foreign_rate(TEA_SHOP, "CNY", TEA_IN_CNY / 2);
    chain.fails(TEA_SHOP, halved, "steep_rate_change");

    chain.send_ok(
        TEA_SHOP,
        set_foreign_rate(TEA_SHOP, "CNY", TEA_IN_CNY * 9 / 10),
    );
    assert_eq!(chain.rate_in_point(TEA_SHOP), MERCHANT_RATES[0]);
    chain.advance_time(HOUR);
    assert_eq!(chain.rate_in_point(TEA_SHOP), 900_000);

    let back = set_rate(TEA_SHOP, 900_000, DAY);
    chain.fails(TEA_SHOP, back.clone(), "currency_change_too_soon");
    chain.send_ok(TEA_SHOP, set_mode(TEA_SHOP, FeeMode::Spread));
    chain.advance_time(DAY + 1);
    chain.send_ok(TEA_SHOP, back);

    chain.report(&[("CNY", CNY_RATE * 11 / 10)]);
    assert_eq!(chain.rate_in_point(TEA_SHOP), 900_000);
}

#[test]
fn cny_points_pay_an_sgd_bill_on_sunday_and_the_shop_withdraws_sgd() {
    let mut chain = Chain::with_tea_in_cny();
    chain.send_ok(COUNCIL, admit_member(DAVE, Role::Gateway));
    chain.send_ok(DAVE, Reserve::NameCurrency { held: sgd(0) }.body());
    chain.send_ok(DAVE, attest_sgd(BOB, 1_000_000, "float"));
    chain.advance_time(2 * DAY + 12 * HOUR);

    let bill = Bill {
        merchant: account(NOODLE_SHOP),
        reference: "noodles".into(),
        units: chain.exchange_rate("SGD").cost(45_000),
        in_points: false,
    };
    let sale = Conversion {
        merchant: account(TEA_SHOP),
        units: 319,
        limit: bill.units,
    };
    let payment = Bills::Pay {
        bill: bill.clone(),
        convert: vec![sale],
        until_ms: u64::MAX,
    };
    let before = chain.balance_of(ALICE, POINT);
    chain.send_ok(ALICE, payment.body());
    assert_eq!(
        (bill.units, chain.balance_of(ALICE, POINT) - before),
        (31_658, 82)
    );

    let withdrawal = Reserve::Withdraw {
        gateway: account(DAVE),
        units: bill.units,
        reference: "takings".into(),
    };
    chain.send_ok(NOODLE_SHOP, withdrawal.body());
    assert_eq!(chain.foreign_gateway().funds.reserved, 45_000);

    // The refund is the POINT that was paid, whatever the rate has done.
    chain.report(&[("SGD", SGD_RATE * 11 / 10)]);
    let before = chain.balance_of(ALICE, POINT);
    let refund = Refund::default();
    chain.send_ok(NOODLE_SHOP, Mall::RefundBill { bill, refund }.body());
    assert_eq!(chain.balance_of(ALICE, POINT) - before, 31_658);
}

/// Returns the changes that give `TEA_SHOP` a mug for 10, delivery for 2 that is free from 27, and a
/// coupon for 3 off 30.
fn sgd_price_changes() -> [Mall; 3] {
    let merchant = account(TEA_SHOP);
    let post = DeliveryMethod {
        name: "post".into(),
        fee: 20_000,
        free_from: Some(270_000),
        ..DeliveryMethod::default()
    };
    let policy = Policy {
        methods: vec![post],
        ..Policy::default()
    };
    let coupon = Coupon {
        code: "three".into(),
        discount: Discount::Amount(30_000),
        min_total: 300_000,
        from_ms: 0,
        until_ms: u64::MAX,
        max_uses: None,
        per_buyer: None,
    };
    let products = vec![single_variant_listing("mug", 100_000, 10)];

    [
        Mall::List { merchant, products },
        Mall::SetPolicy { merchant, policy },
        Mall::SetCoupon { merchant, coupon },
    ]
}

#[test]
fn shop_prices_in_sgd_are_converted_and_refunded_as_paid() {
    let mut chain = Chain::with_currencies();
    let merchant = account(TEA_SHOP);
    chain.send_ok(TEA_SHOP, set_shop_currency(Some("SGD")));
    chain.fails(ALICE, order(purchase(&[("mug", 1)])), "shop_closed");

    for change in sgd_price_changes() {
        chain.fails(TEA_SHOP, change.body(), "wrong_shop_currency");
        let in_cny = change.clone().in_currency("CNY".into());
        chain.fails(TEA_SHOP, in_cny.body(), "wrong_shop_currency");

        let in_sgd = change.in_currency("SGD".into()).body();
        assert!(!crate::describe(&in_sgd).contains("POINT"));
        chain.fails(ALICE, in_sgd.clone(), "no_right");
        chain.send_ok(TEA_SHOP, in_sgd);
    }
    chain.send_ok(TEA_SHOP, open_shop());

    // An uneven rate makes every amount round.
    chain.report(&[("SGD", SGD_RATE + 123_456_789)]);
    let variants = Query::Variants {
        merchant,
        skus: vec!["mug".into()],
    };
    let price = |query| chain.query_mall::<Vec<OfferedVariant>>(query)[0].price;
    assert_eq!(price(variants.clone()), 70_363);
    assert_eq!(price(Query::InShopCurrency(variants.into())), 100_000);
    assert_eq!(
        chain.query_mall::<Policy>(Query::Policy(merchant)).methods[0].fee,
        14_073
    );

    let found: crate::mall::Results =
        chain.query_mall(Query::Search(crate::mall::Search::default()));
    let product = found.offers.first().map_or(1, |offer| offer.product.id);
    let offer: crate::mall::Offer = chain.query_mall(Query::Product {
        id: product,
        at_ms: 0,
    });
    assert_eq!(offer.variants[0].price, 70_363);

    // Three mugs reach the coupon's minimum exactly, and then the threshold of free delivery.
    let checkout = Mall::Checkout {
        purchase: purchase(&[("mug", 3)]).into(),
        choices: Choices {
            coupon: "three".into(),
            ..Choices::default()
        },
    };
    let before = chain.balance_of(ALICE, POINT);
    chain.send_ok(ALICE, checkout.body());
    assert_eq!(chain.order(1).order.total, 3 * 70_363 - 21_109);

    chain.report(&[("SGD", SGD_RATE * 9 / 10)]);
    chain.send_ok(
        TEA_SHOP,
        order_step_action(1, Step::RefundAll { restock: true }),
    );
    assert_eq!(chain.balance_of(ALICE, POINT), before);

    chain.advance_time(6 * DAY);
    chain.fails(ALICE, order(purchase(&[("mug", 1)])), "stale_currency");

    let mut chain = chain.upgraded_to(6);
    let currency = "SGD".into();
    chain.send_ok(COUNCIL, Currencies::Retire { currency }.body());
    chain.fails(ALICE, order(purchase(&[("mug", 1)])), "retired_currency");

    chain.send_ok(TEA_SHOP, set_shop_currency(None));
    chain.send_ok(TEA_SHOP, open_shop());
    chain.send_ok(ALICE, order(purchase(&[("mug", 1)])));
    assert_eq!(chain.order(2).order.total, 120_000);
}

#[test]
fn basket_can_require_a_credit_rating() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 100));
    chain.send_ok(ALICE, mint_against_points(TEA_SHOP, 10));

    chain = chain.with_module_parameter("reserve.min_credit_rating", 51);
    chain.fails(ALICE, mint_against_points(TEA_SHOP, 10), "rating_too_low");
    chain.send_ok(ALICE, redeem_from_basket(TEA_SHOP, 5));

    chain.buy_and_close(BOB, &[("mug", 1)]);
    chain.send_ok(ALICE, mint_against_points(TEA_SHOP, 10));
}

impl Chain {
    /// Returns a chain under protocol 6, on a day without reports.
    fn before_todays_reports() -> Self {
        let mut chain = Self::with_tea_in_cny().upgraded_to(6);
        chain.advance_time(DAY);
        chain
    }

    fn post_cny(&mut self, reporter: u8, price: u64) {
        self.send_ok(
            reporter,
            post_rates(self.last_block_time_ms(), &[("CNY", price)]),
        );
    }
}

#[test]
fn first_report_of_a_move_sets_the_worse_price() {
    for bps in [10_240, 9760] {
        let mut chain = Chain::before_todays_reports();
        let moved = CNY_RATE * bps / 10_000;
        chain.post_cny(REPORTERS[0], moved);

        let rate = chain.exchange_rate("CNY");
        assert_eq!(rate.price, CNY_RATE);
        assert!(rate.bid < moved.min(CNY_RATE) && rate.ask > moved.max(CNY_RATE));
        chain.send_ok(BOB, buy(TEA_SHOP, 100));

        chain.post_cny(REPORTERS[1], moved);
        chain.post_cny(REPORTERS[2], moved);
        let rate = chain.exchange_rate("CNY");
        assert_eq!(rate.ask - rate.bid, moved / 100);
    }
}

#[test]
fn distant_report_stops_trades_until_the_others_have_posted() {
    let mut chain = Chain::before_todays_reports();
    chain.post_cny(REPORTERS[0], CNY_RATE * 10);
    chain.fails(BOB, buy(TEA_SHOP, 100), "stale_currency");
    assert!(
        chain
            .rate_warnings()
            .contains(&account(REPORTERS[0]).address())
    );

    chain.post_cny(REPORTERS[1], CNY_RATE);
    chain.post_cny(REPORTERS[2], CNY_RATE);
    chain.send_ok(BOB, buy(TEA_SHOP, 100));
    assert_eq!(chain.exchange_rate("CNY").ask, CNY_RATE + CNY_RATE / 200);
}

#[test]
fn deposit_bounds_a_days_purchases_at_a_foreign_rate() {
    let mut chain = Chain::before_todays_reports();
    let third = chain.deposit(TEA_SHOP).open.closing / 3 / 100;
    chain.send_ok(BOB, buy(TEA_SHOP, third));
    chain.send_ok(BOB, sell(TEA_SHOP, third));
    chain.fails(ALICE, buy(TEA_SHOP, third), "daily_purchases");

    chain.advance_time(DAY);
    chain.send_ok(ALICE, buy(TEA_SHOP, third));
}

#[test]
fn retired_currency_leaves_rates_in_point() {
    let mut chain = Chain::before_todays_reports();
    chain.report(&[("CNY", CNY_RATE / 2), ("SGD", SGD_RATE)]);
    let retirement = Currencies::Retire {
        currency: "CNY".into(),
    }
    .body();
    chain.fails(TEA_SHOP, retirement.clone(), "not_council");
    chain.send_ok(COUNCIL, retirement);
    chain.advance_time(1);

    // The reporters' files may still have the currency.
    chain.report(&[("CNY", CNY_RATE), ("SGD", SGD_RATE)]);
    assert_eq!(chain.rate_in_point(TEA_SHOP), MERCHANT_RATES[0] / 2);
    assert_eq!(chain.rate_warnings(), "");
    chain.send_ok(ALICE, sell(TEA_SHOP, 100));
    chain.fails(TEA_SHOP, set_shop_currency(Some("CNY")), "retired_currency");

    chain.send_ok(COUNCIL, Currencies::List(currency("CNY", "¥")).body());
    chain.report(&[("CNY", CNY_RATE / 2)]);
    chain.send_ok(TEA_SHOP, set_shop_currency(Some("CNY")));
}

#[test]
fn points_of_a_merchant_that_has_left_keep_their_price() {
    let mut chain = Chain::before_todays_reports();
    chain.send_ok(TEA_SHOP, Membership::Leave.body());
    chain.report(&[("CNY", CNY_RATE * 114 / 100)]);

    let before = chain.balance_of(ALICE, POINT);
    chain.send_ok(ALICE, sell(TEA_SHOP, 500));
    assert_eq!(chain.balance_of(ALICE, POINT) - before, 50_000);
}
