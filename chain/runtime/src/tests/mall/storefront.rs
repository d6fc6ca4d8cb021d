//! Tests the catalogue, search, advertising and market reports.

use crate::mall::{Auction, Category, Group, Report, Results, Search};
use crate::tests::fixtures::shops::*;

fn listing_with_name_and_category(code: &str, name: &str, category: &str) -> Listing {
    let mut listing = single_variant_listing(code, 100, 100);
    listing.details.name = name.into();
    listing.details.category = category.into();
    listing
}

impl Chain {
    /// Returns the product codes on all pages of a search. Advertised products are marked with an
    /// asterisk.
    fn search_product_codes(&self, mut search: Search) -> Vec<String> {
        let mut codes = Vec::new();
        loop {
            let Results { offers, next } = self.query_mall(Query::Search(Search {
                at_ms: self.last_block_time_ms(),
                ..search.clone()
            }));
            codes.extend(
                offers
                    .into_iter()
                    .map(|offer| offer.product.details.code + offer.bid.map_or("", |_| "*")),
            );

            if next.is_none() {
                return codes;
            }
            search.from = next;
        }
    }

    fn search_product_codes_by_text(&self, text: &str) -> Vec<String> {
        self.search_product_codes(Search {
            text: text.into(),
            ..Search::default()
        })
    }

    fn set_parameter(&mut self, name: &str, value: u64) {
        self.send_ok(COUNCIL, set_parameter_action(name, value));
        self.send_ok(
            COUNCIL,
            Decision::Membership {
                keys: GENESIS_VALIDATORS.map(test_public_key).into(),
                joining: vec![],
            }
            .body(),
        );
        self.advance_time(1);
    }
}

#[test]
fn only_the_right_keys_change_a_shop() {
    let base = Chain::with_shops();
    let merchant = account(TEA_SHOP);
    let restock = Mall::Stock {
        merchant,
        sku: "mug".into(),
        change: StockChange::Add(1),
        reference: "r".into(),
    };

    for (body, may) in [
        (open_shop(), &[TEA_SHOP, NOODLE_SHOP][..]),
        (Mall::Unstake.body(), &[TEA_SHOP, NOODLE_SHOP]),
        (
            list_products_action(TEA_SHOP, vec![single_variant_listing("cup", 1, 1)]),
            &[TEA_SHOP, FINANCE_STAFF],
        ),
        (
            Mall::Delist {
                merchant,
                skus: vec!["mug".into()],
            }
            .body(),
            &[TEA_SHOP, FINANCE_STAFF],
        ),
        (restock.body(), &[TEA_SHOP, FINANCE_STAFF, TILL]),
        (
            advertising_bid_action(TEA_SHOP, &Target::Banner, "mug", ONE_WMALL),
            &[TEA_SHOP],
        ),
    ] {
        for who in [
            TEA_SHOP,
            NOODLE_SHOP,
            FINANCE_STAFF,
            TILL,
            ALICE,
            ARBITER,
            COUNCIL,
        ] {
            assert_eq!(
                base.copy().send_for_result_code(who, body.clone()) == 0,
                may.contains(&who),
                "{} by {who}",
                crate::describe(&body)
            );
        }
    }
}

#[test]
fn listing_updates_product_and_keeps_variants() {
    let mut chain = Chain::with_shops();
    chain.send_ok(ALICE, order(purchase(&[("mug", 3)])));

    let mut large = listing_with_name_and_category("mug", "Mug", "Kitchen");
    large.variants[0].sku = "mug-xl".into();
    large.details.return_days = 30;
    chain.send_ok(
        TEA_SHOP,
        list_products_action(TEA_SHOP, vec![large.clone()]),
    );
    chain.send_ok(
        BOB,
        order(Purchase {
            min_return_days: 30,
            ..purchase(&[("mug", 1), ("mug-xl", 1)])
        }),
    );
    assert_eq!(chain.order(1).lines[0].return_days, 7);

    chain.send_ok(
        TEA_SHOP,
        list_products_action(TEA_SHOP, vec![single_variant_listing("mug", 5, 6)]),
    );
    assert_eq!(
        chain.stock("mug"),
        Stock {
            received: 6,
            available: 2,
            reserved: 4,
            sold: 0
        }
    );

    large.details.code = "other".into();
    assert_eq!(
        chain.send_for_result_code(
            TEA_SHOP,
            list_products_action(TEA_SHOP, vec![large.clone()])
        ),
        1714
    );
    chain.send_ok(
        TEA_SHOP,
        Mall::Delist {
            merchant: account(TEA_SHOP),
            skus: vec!["mug-xl".into()],
        }
        .body(),
    );
    chain.send_ok(TEA_SHOP, list_products_action(TEA_SHOP, vec![large]));
    assert_eq!(chain.stock("mug-xl").reserved, 1);

    for flawed in [
        single_variant_listing("", 1, 1),
        single_variant_listing("a\n", 1, 1),
        single_variant_listing("free", 0, 1),
        listing_with_name_and_category("a", "A", "--"),
    ] {
        assert_eq!(
            chain.send_for_result_code(TEA_SHOP, list_products_action(TEA_SHOP, vec![flawed])),
            Code::OutOfBounds as u16
        );
    }
}

#[test]
fn search_matches_a_plain_filter_and_follows_ratings() {
    let mut chain = Chain::with_shops();
    let name = |number: u32| {
        [(2, "Red"), (3, "big"), (5, "cups")]
            .map(|(of, word)| if number.is_multiple_of(of) { word } else { "-" })
            .join(" ")
    };
    for (merchant, numbers) in [(TEA_SHOP, 0..60), (NOODLE_SHOP, 60..120)] {
        let listing = |number| {
            listing_with_name_and_category(
                &format!("p{number}"),
                &name(number),
                ["Home & Garden", "home garden", "Toys"][number as usize % 3],
            )
        };
        chain.send_ok(
            merchant,
            list_products_action(merchant, numbers.map(listing).collect()),
        );
    }

    let codes = |holds: fn(&u32) -> bool| {
        Vec::from_iter((0..120).filter(holds).map(|number| format!("p{number}")))
    };
    assert_eq!(
        chain.search_product_codes_by_text("RED"),
        codes(|number| number % 2 == 0)
    );
    assert_eq!(
        chain.search_product_codes_by_text("cup, big red"),
        codes(|number| number % 30 == 0)
    );
    assert_eq!(
        (
            chain.search_product_codes_by_text("red teapot").len(),
            chain.search_product_codes_by_text("").len()
        ),
        (0, 122)
    );

    let filtered = Search {
        text: "red".into(),
        category: Some("toys".into()),
        merchant: Some(account(NOODLE_SHOP)),
        ..Search::default()
    };
    assert_eq!(
        chain.search_product_codes(filtered),
        codes(|number| number % 6 == 2 && *number >= 60)
    );

    let categories = [("Gifts", 2), ("Home & Garden", 80), ("Toys", 40)];
    assert_eq!(
        chain.query_mall::<Vec<Category>>(Query::Categories),
        categories.map(|(name, products)| Category {
            name: name.into(),
            products
        })
    );

    let id = chain.buy_and_close(ALICE, &[("p0", 1), ("p30", 1)]);
    for (next, code) in [
        (rate_product_step("p0", 6), 18),
        (rate_product_step("p1", 5), 18),
        (rate_product_step("p0", 1), 0),
        (rate_product_step("p0", 5), 1710),
        (rate_product_step("p30", 5), 0),
    ] {
        assert_eq!(
            chain.send_for_result_code(ALICE, order_step_action(id, next)),
            code
        );
    }
    assert_eq!(
        chain.search_product_codes_by_text("cup big red"),
        ["p30", "p60", "p90", "p0"]
    );

    chain.send_ok(NOODLE_SHOP, Mall::Close.body());
    chain.send_ok(
        TEA_SHOP,
        Mall::Delist {
            merchant: account(TEA_SHOP),
            skus: vec!["p30".into()],
        }
        .body(),
    );
    assert_eq!(chain.search_product_codes_by_text("cup big red"), ["p0"]);
}

#[test]
fn chinese_search_and_ads_need_no_state_index() {
    let mut chain = Chain::with_shops();
    let long = "明前特级正宗杭州西湖龙井浓香型高山春季手工炒制罐装送长辈礼盒绿茶";
    chain.send_ok(
        TEA_SHOP,
        list_products_action(
            TEA_SHOP,
            vec![
                listing_with_name_and_category("table", "绿色茶几", "家具"),
                listing_with_name_and_category("cable", "ＵＳＢ线 ŁÓDŹ", "家具"),
            ],
        ),
    );
    chain.send_ok(
        TEA_SHOP,
        list_products_action(
            TEA_SHOP,
            (0..64)
                .map(|number| {
                    listing_with_name_and_category(&format!("p{number}"), &long[..69], "礼品")
                })
                .collect(),
        ),
    );

    let mut chain = chain.upgraded();
    chain.send_ok(
        TEA_SHOP,
        list_products_action(
            TEA_SHOP,
            vec![listing_with_name_and_category("green", long, "饮料")],
        ),
    );
    for (text, code) in [
        ("绿茶", "green"),
        ("龙井绿茶", "green"),
        ("龙井茶", "green"),
        ("几", "table"),
        ("usb łódź", "cable"),
        ("Ｕsb线", "cable"),
    ] {
        assert_eq!(chain.search_product_codes_by_text(text), [code], "{text}");
    }

    let on = |keyword: &str| {
        advertising_bid_action(TEA_SHOP, &Target::Keyword(keyword.into()), "mug", ONE_WMALL)
    };
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, on("绿 茶")),
        Code::OutOfBounds as u16
    );
    chain.send_ok(TEA_SHOP, on("绿茶"));
    chain.advance_time(7 * DAY);
    assert_eq!(
        chain.search_product_codes_by_text("龙井绿茶"),
        ["mug*", "green"]
    );
    assert_eq!(chain.search_product_codes_by_text("茶几"), ["table"]);

    let index = wmall_ledger::Table::<Position, ()>::new(17, "index");
    assert!(!chain.state.keys().any(|key| index.contains(key)));
}

#[test]
fn winners_pay_the_next_bid_and_rank_by_bid_and_rating() {
    for is_income in [false, true] {
        let mut chain = Chain::with_shops();
        let keyword = Target::Keyword("MUGS".into());
        chain.set_parameter("mall.ad_income", is_income.into());
        chain.send_ok(
            NOODLE_SHOP,
            list_products_action(
                NOODLE_SHOP,
                vec![
                    listing_with_name_and_category("bowl", "Bowl", "Gifts"),
                    listing_with_name_and_category("plain", "Plain mug", "Gifts"),
                ],
            ),
        );
        let id = chain.buy_and_close(ALICE, &[("mug", 1)]);
        chain.send_ok(ALICE, order_step_action(id, rate_product_step("mug", 5)));

        let balances = |chain: &Chain| {
            [account(TEA_SHOP), account(NOODLE_SHOP), treasury()]
                .map(|of| chain.account_balance(&of, WMALL) as i64)
        };
        let before = balances(&chain);
        let change = |chain: &Chain| {
            Vec::from_iter(
                balances(chain)
                    .into_iter()
                    .zip(before)
                    .map(|(now, before)| (now - before) / ONE_WMALL as i64),
            )
        };

        assert_eq!(
            chain.send_for_result_code(
                TEA_SHOP,
                advertising_bid_action(
                    TEA_SHOP,
                    &Target::Keyword("big mug".into()),
                    "mug",
                    ONE_WMALL
                )
            ),
            18
        );
        assert_eq!(
            chain.send_for_result_code(
                TEA_SHOP,
                advertising_bid_action(TEA_SHOP, &keyword, "mug", ONE_WMALL - 1)
            ),
            1712
        );

        chain.send_ok(
            TEA_SHOP,
            advertising_bid_action(TEA_SHOP, &keyword, "mug", 40 * ONE_WMALL),
        );
        chain.send_ok(
            TEA_SHOP,
            advertising_bid_action(TEA_SHOP, &keyword, "mug", 95 * ONE_WMALL),
        );
        assert_eq!(
            chain.send_for_result_code(
                TEA_SHOP,
                advertising_bid_action(TEA_SHOP, &keyword, "mug", 50 * ONE_WMALL)
            ),
            1712
        );
        chain.send_ok(
            NOODLE_SHOP,
            advertising_bid_action(NOODLE_SHOP, &keyword, "bowl", 100 * ONE_WMALL),
        );
        assert_eq!(
            (change(&chain), chain.search_product_codes_by_text("mug")),
            (vec![-95, -100, 0], vec!["mug".into(), "plain".into()])
        );

        let auction = chain
            .query_mall::<Vec<Auction>>(Query::Bids(account(TEA_SHOP)))
            .remove(0);
        assert_eq!(
            (auction.from_ms, auction.until_ms),
            (4 * DAY, 11 * DAY),
            "1970-01-05 was a Monday"
        );

        chain.advance_time_to(auction.from_ms);
        let paid = vec![-1, -95, if is_income { 96 } else { 0 }];
        // Ads rank by bid times rating, and 95 × 3.33 exceeds 100 × 3.00.
        assert_eq!(
            (
                change(&chain),
                chain.search_product_codes_by_text("mug").join(" ")
            ),
            (paid.clone(), "mug* bowl* plain".into())
        );

        chain.advance_time_to(auction.until_ms);
        assert_eq!(change(&chain), if is_income { paid } else { vec![0; 3] });
        assert_eq!(
            (
                chain.search_product_codes_by_text("mug").join(" "),
                chain.query_mall::<Vec<Auction>>(Query::Bids(account(TEA_SHOP)))
            ),
            ("mug plain".into(), vec![])
        );
    }
}

#[test]
fn bid_below_price_setter_is_returned_at_once() {
    let mut chain = Chain::with_shops();
    chain.set_parameter("mall.ad_places", 1);
    chain.send_ok(COUNCIL, admit_member(BOB, Role::Merchant));
    chain.send_ok(GATEWAY, attest_gateway_deposit(BOB, SHOP_STAKE, "stake"));
    chain.send_ok(
        TEA_SHOP,
        transfer_asset_action(account(BOB), WMALL, 9 * ONE_WMALL),
    );
    [
        deposit(BOB, REQUIRED_DEPOSIT),
        create_points("BOB", 0),
        open_shop(),
    ]
    .into_iter()
    .for_each(|body| chain.send_ok(BOB, body));

    for (who, whole) in [(BOB, 2), (NOODLE_SHOP, 3), (TEA_SHOP, 3)] {
        chain.send_ok(
            who,
            list_products_action(who, vec![single_variant_listing("ad", 1, 1)]),
        );
        chain.send_ok(
            who,
            advertising_bid_action(who, &Target::Banner, "ad", whole * ONE_WMALL),
        );
    }
    assert_eq!(
        (
            chain.balance_of(BOB, WMALL),
            chain.send_for_result_code(
                BOB,
                advertising_bid_action(BOB, &Target::Banner, "ad", 3 * ONE_WMALL)
            )
        ),
        (9 * ONE_WMALL, 1712)
    );

    chain.advance_time(5 * DAY);
    let banners: Vec<mall::Offer> = chain.query_mall(Query::Banners {
        at_ms: chain.last_block_time_ms(),
    });
    assert_eq!(
        Vec::from_iter(banners.iter().map(|offer| offer.product.merchant)),
        [account(NOODLE_SHOP)]
    );
    assert_eq!(
        chain.account_balance(&pot(17, "bids"), WMALL),
        3 * ONE_WMALL
    );
}

#[test]
fn report_sells_after_period_and_hides_small_groups() {
    let mut chain = Chain::with_shops();
    chain.send_ok(
        TEA_SHOP,
        list_products_action(
            TEA_SHOP,
            vec![
                listing_with_name_and_category("kite", "Kite", "Toys"),
                listing_with_name_and_category("hat", "Hat", "Hats"),
            ],
        ),
    );

    let buyers = chain.new_buyers(20);
    for who in buyers.clone().skip(1) {
        chain.buy_and_close(who, &[("kite", 2), ("hat", 1)]);
    }
    // A market report counts the distinct buyers in each category, so a second order by the same
    // buyer does not raise the count.
    chain.buy_and_close(buyers.end - 1, &[("hat", 1)]);
    chain.buy_and_close(buyers.start, &[("kite", 1)]);

    let merchant = account(NOODLE_SHOP);
    let until_ms = 4 * DAY;
    let buy = |limit| {
        Mall::BuyReport {
            merchant,
            until_ms,
            limit,
        }
        .body()
    };
    let read = |chain: &Chain| {
        chain.query_mall::<Option<Vec<Group>>>(Query::Report { merchant, until_ms })
    };
    assert_eq!(chain.send_for_result_code(NOODLE_SHOP, buy(u64::MAX)), 1713);

    chain.advance_time_to(until_ms);
    let offered: Vec<Report> = chain.query_mall(Query::Reports {
        merchant,
        at_ms: chain.last_block_time_ms(),
    });
    assert_eq!(
        (offered.len(), offered[0].price, read(&chain)),
        (1, 500_000, None)
    );

    let before = chain.balance_of(NOODLE_SHOP, POINT);
    assert_eq!(
        [499_999, 500_000, 500_000]
            .map(|limit| chain.send_for_result_code(NOODLE_SHOP, buy(limit))),
        [1705, 0, 0]
    );
    assert_eq!(before - chain.balance_of(NOODLE_SHOP, POINT), 500_000);
    assert_eq!(
        read(&chain),
        Some(vec![Group {
            category: "Toys".into(),
            buyers: 20,
            units: 39,
            sales: 3900
        }])
    );
}
