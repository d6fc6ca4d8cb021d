//! What protocol 4 adds to the mall: delivery, promotions, locations, ratings, rewards and data providers.

mod model;

use wmall_proofs::credential::{self, Credential, IssuerKey};

use crate::credentials::{
    Act as Credentials, Enrol, Issuer, PurposeId, PurposeTerms, WeeklyCertificate, header,
    messages, week_of,
};
use crate::growth::{Act as Growth, Campaign, Contributor, Heading, Pool};
use crate::mall::{
    Choices, Coupon, CreditRating, DeliveryMethod, Detail, Discount, Markdown, Movement, Policy,
    ProviderReport, ReportPrices, ReportRow, SalePrice, ShopCustomer, StockRecord, Verification,
};
use crate::tests::fixtures::shops::*;

const DATA_PROVIDER: u8 = 19;
/// The beneficiaries of the community and marketing allocations.
const REWARD_POOL_FUNDERS: [(u8, Pool); 2] = [(12, Pool::Community), (15, Pool::Marketing)];
const REPORT_PRICES: ReportPrices = ReportPrices {
    market: 1000,
    category: 5000,
    product: 20_000,
};

fn set_policy_action(policy: Policy) -> Body {
    Mall::SetPolicy {
        merchant: account(TEA_SHOP),
        policy,
    }
    .body()
}

fn pickup_delivery_method() -> DeliveryMethod {
    DeliveryMethod {
        name: "自提".into(),
        is_pickup: true,
        location: "门店".into(),
        ..Default::default()
    }
}

fn change_stock_action(location: &str, movement: Movement, lines: &[(&str, u32)]) -> Body {
    let merchant = account(TEA_SHOP);
    Mall::Inventory {
        merchant,
        location: location.into(),
        movement,
        lines: sku_quantities(lines),
        reference: String::new(),
    }
    .body()
}

fn buy_report(until_ms: u64, detail: Detail) -> Body {
    Mall::BuyProviderReport {
        member: account(NOODLE_SHOP),
        provider: account(DATA_PROVIDER),
        until_ms,
        detail,
        limit: u64::MAX,
    }
    .body()
}

fn admit_provider(is_admitted: bool) -> Body {
    Membership::SetDataProvider {
        account: account(DATA_PROVIDER),
        is_admitted,
    }
    .body()
}

fn accept_invitation_from(referrer: u8) -> Body {
    Growth::Accept {
        referrer: account(referrer),
    }
    .body()
}

impl Chain {
    /// Returns a chain on which `TEA_SHOP` shares its sales with a data provider, and the `REWARD_POOL_FUNDERS` have
    /// WMALL.
    fn with_data_provider() -> Self {
        let mut chain = Self::with_shops().upgraded();
        chain.send_ok(COUNCIL, admit_member(DATA_PROVIDER, Role::Holder));
        chain.send_ok(COUNCIL, admit_provider(true));
        chain.send_ok(DATA_PROVIDER, Mall::OfferReports(REPORT_PRICES).body());
        chain.send_ok(
            TEA_SHOP,
            Mall::ShareSales {
                provider: Some(account(DATA_PROVIDER)),
            }
            .body(),
        );

        let outputs = REWARD_POOL_FUNDERS
            .map(|(who, _)| (account(who), 100_000 * ONE_WMALL))
            .into();
        chain.send_ok(
            NOODLE_SHOP,
            Act::Transfer {
                asset: WMALL,
                outputs,
            }
            .body(),
        );
        chain
    }

    /// Places, accepts, ships and closes an order for each buyer, with one block per step.
    fn complete_order_for_each_buyer(
        &mut self,
        all: impl Iterator<Item = (u8, Vec<(&'static str, u32)>)>,
    ) {
        let all = Vec::from_iter(all);
        let placed = all
            .iter()
            .map(|(who, lines)| self.signed_by(*who, order(purchase(lines))))
            .collect();
        self.execute_block(placed);

        let id = |who| {
            self.query_mall::<Vec<mall::Order>>(Query::Purchases {
                buyer: account(who),
                before: None,
            })[0]
                .id
        };
        let orders = Vec::from_iter(all.iter().map(|(who, _)| (*who, id(*who))));

        for next in [Step::Accept, ship()] {
            let first = self.signed_by(TEA_SHOP, open_shop()).unsigned;
            let steps = orders.iter().zip(first.nonce..).map(|((_, id), nonce)| {
                sign_transaction(
                    Unsigned {
                        nonce,
                        body: order_step_action(*id, next.clone()),
                        ..first.clone()
                    },
                    &[TEA_SHOP],
                )
            });
            self.execute_block(steps.collect());
        }

        let closed = orders
            .iter()
            .map(|(who, id)| self.signed_by(*who, order_step_action(*id, Step::Close)))
            .collect();
        self.execute_block(closed);
        self.advance_time(1);
    }

    fn provider_reports(&self) -> Vec<ProviderReport> {
        self.query_mall(Query::ProviderReports {
            provider: account(DATA_PROVIDER),
            member: account(NOODLE_SHOP),
            at_ms: u64::MAX,
        })
    }

    fn query_growth_contributor(&self, who: u8) -> Contributor {
        self.query_module("growth", json!({ "account": account(who) }))
    }

    /// Returns the sum of the lines under `heading` in all of an account's statements.
    fn statement_total(&self, who: u8, heading: Heading) -> u64 {
        let lines = self
            .query_growth_contributor(who)
            .statements
            .into_iter()
            .flat_map(|statement| statement.lines);
        lines
            .filter(|line| line.heading == heading)
            .map(|line| line.units)
            .sum()
    }
}

#[test]
fn longest_order_fits_with_protocol_4_features() {
    let mut chain = Chain::with_data_provider();
    chain.send_ok(
        TEA_SHOP,
        set_policy_action(Policy {
            methods: vec![pickup_delivery_method()],
            locations: vec!["门店".into()],
            ..Policy::default()
        }),
    );

    super::orders::run_order_with_max_lines(chain, |chain, skus| {
        chain.send_ok(
            TEA_SHOP,
            change_stock_action(
                "门店",
                Movement::Count,
                &Vec::from_iter(skus.iter().map(|sku| (sku.as_str(), 9))),
            ),
        );

        let markdowns = skus
            .iter()
            .map(|sku| Markdown {
                sku: sku.clone(),
                sale: None,
            })
            .collect();
        chain.send_ok(
            TEA_SHOP,
            Mall::SetSales {
                merchant: account(TEA_SHOP),
                markdowns,
            }
            .body(),
        );
    });
}

#[test]
fn shop_settings_need_merchant_or_finance_staff() {
    let mut chain = Chain::with_data_provider();
    let merchant = account(TEA_SHOP);
    let coupon = Coupon {
        code: "A".into(),
        discount: Discount::Share(1),
        min_total: 0,
        from_ms: 0,
        until_ms: u64::MAX,
        max_uses: None,
        per_buyer: None,
    };
    chain.send_ok(ALICE, order(purchase(&[("mug", 1)])));

    for act in [
        Mall::SetPolicy {
            merchant,
            policy: Policy::default(),
        },
        Mall::SetSales {
            merchant,
            markdowns: vec![Markdown {
                sku: "mug".into(),
                sale: None,
            }],
        },
        Mall::SetServices {
            merchant,
            skus: vec!["mug".into()],
            is_service: true,
        },
        Mall::SetCoupon { merchant, coupon },
        Mall::EndCoupon {
            merchant,
            code: "a".into(),
        },
        Mall::Block {
            merchant,
            buyer: account(ALICE),
            is_blocked: true,
        },
    ] {
        assert!(crate::check(&act.body(), 3).is_err());
        assert_eq!(
            [NOODLE_SHOP, TILL, FINANCE_STAFF]
                .map(|who| chain.send_for_result_code(who, act.body()) == 0),
            [false, false, true]
        );
    }

    chain.fails(
        TEA_SHOP,
        change_stock_action("attic", Movement::Receipt, &[("mug", 1)]),
        "unknown_location",
    );
    chain.fails(
        TEA_SHOP,
        Mall::ShareSales {
            provider: Some(account(NOODLE_SHOP)),
        }
        .body(),
        "not_data_provider",
    );
    chain.fails(DATA_PROVIDER, admit_provider(true), "not_council");
    assert_ne!(
        chain.send_for_result_code(
            ALICE,
            change_stock_action("", Movement::Receipt, &[("mug", 1)])
        ),
        0
    );

    chain.send_ok(
        TEA_SHOP,
        set_policy_action(Policy {
            locations: vec!["attic".into()],
            ..Policy::default()
        }),
    );
    chain.send_ok(
        TILL,
        change_stock_action("", Movement::MoveTo("attic".into()), &[("mug", 2)]),
    );
    chain.send_ok(TEA_SHOP, set_policy_action(Policy::default()));
    chain.send_ok(
        TILL,
        change_stock_action("attic", Movement::MoveTo(String::new()), &[("mug", 2)]),
    );
    chain.send_ok(
        TILL,
        change_stock_action("", Movement::Count, &[("mug", 7)]),
    );

    let records: Vec<StockRecord> = chain.query_mall(Query::StockRecords {
        merchant,
        before: None,
    });
    assert_eq!(
        (
            records[0].by,
            records[0].lines[0].before,
            records[0].lines[0].quantity
        ),
        (account(TILL), 10, 7)
    );
}

#[test]
fn extra_accounts_evade_no_buyer_limit_or_block() {
    let mut chain = Chain::with_data_provider();
    let key = IssuerKey::of_seed(&[3; 32]).unwrap();
    let issuer = account(GATEWAY);
    let purpose = PurposeId {
        owner: account(TEA_SHOP),
        name: "buyers".into(),
    };
    let requires = vec![Some("yes".to_string())];
    let terms = PurposeTerms {
        issuer,
        requires: requires.clone(),
        until_ms: 99 * DAY,
        options: Vec::new(),
        allowance: None,
    };
    let verify = |is_anonymous| {
        set_policy_action(Policy {
            verification: Some(Verification {
                purpose: purpose.clone(),
                is_anonymous,
            }),
            ..Policy::default()
        })
    };

    let mut limited = single_variant_listing("rare", 100, 9);
    limited.variants[0].limit = Some(1);
    chain.send_ok(TEA_SHOP, list_products_action(TEA_SHOP, vec![limited]));
    chain.send_ok(
        GATEWAY,
        Credentials::Found(Issuer {
            key: key.public(),
            attributes: vec!["adult".into()],
        })
        .body(),
    );
    chain.send_ok(
        TEA_SHOP,
        Credentials::Open {
            name: "buyers".into(),
            terms,
        }
        .body(),
    );
    let buy = |sku| order(purchase(&[(sku, 1)]));
    let week = week_of(chain.last_block_time_ms());

    chain.send_ok(TEA_SHOP, verify(false));
    let plain = |(who, value): (u8, &str)| WeeklyCertificate {
        holder: account(who),
        week,
        values: vec![value.into()],
        signature: Vec::new(),
    };
    chain.send_ok(
        GATEWAY,
        Credentials::Certify {
            certificates: [(ALICE, "yes"), (BOB, "no")].map(plain).into(),
        }
        .body(),
    );
    chain.send_ok(ALICE, buy("mug"));
    [BOB, NOODLE_SHOP]
        .into_iter()
        .for_each(|who| chain.fails(who, buy("mug"), "not_verified"));

    let mut later = chain.copy();
    later.advance_time(7 * DAY);
    later.fails(ALICE, buy("mug"), "not_verified");

    chain.send_ok(TEA_SHOP, verify(true));
    chain.fails(ALICE, buy("mug"), "not_verified");

    let (secret, request) = credential::request().unwrap();
    let header = header(&chain.id.0.0, &issuer);
    let messages = Vec::from_iter(
        messages(week, requires.iter().map(Option::as_ref))
            .into_iter()
            .flatten(),
    );
    let signature = key.sign(&request, &header, &messages).unwrap();
    let held = Credential {
        issuer_key: key.public(),
        header,
        messages,
        signature,
        secret,
    };

    let context = purpose.context(&chain.id.0.0);
    let enrol = |chain: &mut Chain, who| {
        let show = |binding: &_| held.show(binding, &context, &[0, 1]);
        let pseudonym = show(&[0; 32]).unwrap().0;
        let shown = Enrol {
            purpose: purpose.clone(),
            issuer,
            issuer_key: key.public(),
            week,
            disclosed: requires.clone(),
            pseudonym,
            proof: Vec::new(),
        };
        let mut unsigned = chain
            .signed_by(who, Credentials::Enrol(shown).body())
            .unsigned;
        crate::add_proof(&mut unsigned, |binding| Ok(show(binding)?.1)).unwrap();
        assert_eq!(
            chain
                .run_single_transaction(sign_transaction(unsigned, &[who]))
                .unwrap()
                .0,
            0
        );
    };

    enrol(&mut chain, ALICE);
    chain.send_ok(ALICE, buy("rare"));
    enrol(&mut chain, BOB);
    chain.fails(BOB, buy("rare"), "buyer_limit");
    chain.send_ok(ALICE, order_step_action(2, Step::Cancel));
    chain.send_ok(BOB, buy("rare"));

    chain.send_ok(
        TEA_SHOP,
        Mall::Block {
            merchant: account(TEA_SHOP),
            buyer: account(BOB),
            is_blocked: true,
        }
        .body(),
    );
    enrol(&mut chain, NOODLE_SHOP);
    chain.fails(NOODLE_SHOP, buy("mug"), "buyer_blocked");
}

#[test]
fn ratings_count_pre_upgrade_orders_once() {
    let mut chain = Chain::with_shops();
    chain.buy_and_close(ALICE, &[("mug", 1)]);
    chain.send_ok(ALICE, order(purchase(&[("mug", 1)])));
    chain.send_ok(TEA_SHOP, order_step_action(2, Step::Accept));

    let mut chain = chain.upgraded();
    chain.advance_time(31 * DAY);
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "large", wallet_customer(BOB), 100_000),
    );
    chain.advance_time(31 * DAY);

    let customers = |chain: &Chain| {
        chain.query_mall::<Vec<ShopCustomer>>(Query::Customers {
            merchant: account(TEA_SHOP),
            after: None,
        })
    };
    let [alice] = &customers(&chain)[..] else {
        panic!()
    };
    assert_eq!(
        (alice.orders, alice.spent, alice.score),
        (2, 10_000, 100 * 6 / 11)
    );

    let CreditRating {
        score,
        conduct,
        covered_periods,
        short_periods,
    } = chain.query_mall(Query::ShopRating(account(TEA_SHOP)));
    assert_eq!(
        [
            conduct.closed,
            conduct.unshipped,
            covered_periods,
            short_periods
        ],
        [1; 4]
    );
    assert_eq!(score, 100 * (5 + 2) / (10 + 2 + 2 + 5));

    chain.advance_time(400 * DAY);
    assert_eq!(customers(&chain), []);
}

#[test]
fn report_levels_reveal_no_group_under_20_buyers() {
    let mut chain = Chain::with_data_provider();
    let mut goods = ["mug", "pot", "cup", "oolong"].map(|sku| single_variant_listing(sku, 100, 99));
    goods[3].details.category = "Tea".into();
    chain.send_ok(TEA_SHOP, list_products_action(TEA_SHOP, goods.into()));
    let basket = |who: u8| {
        (
            who,
            vec![
                ("mug", 1),
                (["pot", "cup"][usize::from(who % 2)], 2),
                ("oolong", 1),
            ],
        )
    };

    chain.new_buyers(20);
    chain.complete_order_for_each_buyer((100..119).map(basket));
    assert_eq!(chain.provider_reports(), []);

    chain.complete_order_for_each_buyer(
        [
            (119, vec![("mug", 1), ("cup", 2)]),
            (100, vec![("oolong", 1)]),
        ]
        .into_iter(),
    );
    chain.send_ok(TEA_SHOP, Mall::ShareSales { provider: None }.body());
    chain.buy_and_close(ALICE, &[("oolong", 1), ("mug", 1)]);

    let until_ms = chain.provider_reports()[0].until_ms;
    chain.fails(
        NOODLE_SHOP,
        buy_report(until_ms, Detail::Market),
        "no_report",
    );
    chain.advance_time_to(until_ms);
    let rows = |chain: &Chain, detail| {
        let query = Query::ProviderReport {
            provider: account(DATA_PROVIDER),
            member: account(NOODLE_SHOP),
            until_ms,
            detail,
        };
        let rows = chain.query_mall::<Option<Vec<ReportRow>>>(query)?;
        Some(json!(Vec::from_iter(rows.into_iter().map(|row| (
            row.category,
            row.product,
            row.units
        )))))
    };

    chain.send_ok(NOODLE_SHOP, buy_report(until_ms, Detail::Category));
    assert_eq!(
        rows(&chain, Detail::Market),
        Some(json!([[null, null, 60]]))
    );
    assert_eq!(
        rows(&chain, Detail::Category),
        Some(json!([["Gifts", null, 60]]))
    );
    assert_eq!(rows(&chain, Detail::Product), None);

    chain.send_ok(NOODLE_SHOP, buy_report(until_ms, Detail::Product));
    assert_eq!(
        rows(&chain, Detail::Product),
        Some(json!([["Gifts", null, 40], ["Gifts", "mug", 20]]))
    );
    assert_eq!(
        [
            chain.balance_of(DATA_PROVIDER, POINT),
            chain.statement_total(DATA_PROVIDER, Heading::ReportsSold)
        ],
        [19_600; 2]
    );

    chain.advance_time(440 * DAY);
    assert_eq!(
        (chain.provider_reports(), rows(&chain, Detail::Market)),
        (vec![], None)
    );
}

#[test]
fn self_trading_loses_even_if_price_rises() {
    let mut chain = Chain::with_data_provider();
    let units = 100_000 * ONE_WMALL;
    let campaign = Campaign {
        community: units,
        marketing: units,
        rate_bps: 9000,
        half_life_ms: 999 * DAY,
        price: PRICE_TICK,
    };

    chain.fails(TEA_SHOP, Growth::Start(campaign).body(), "not_council");
    chain.send_ok(COUNCIL, Growth::Start(campaign).body());
    REWARD_POOL_FUNDERS.into_iter().for_each(|(who, pool)| {
        chain.send_ok(
            who,
            Growth::Fund {
                pool,
                units,
                reference: String::new(),
            }
            .body(),
        )
    });

    chain.send_ok(COUNCIL, admit_member(REFERRER, Role::Community));
    chain.send_ok(
        TEA_SHOP,
        Rewards::Join {
            community: Some(account(REFERRER)),
        }
        .body(),
    );
    chain.send_ok(ALICE, accept_invitation_from(BOB));

    let earned = |chain: &Chain| {
        [TEA_SHOP, ALICE, BOB, REFERRER].map(|who| chain.query_growth_contributor(who).claimable)
    };
    for ticks in [1, 50] {
        chain.send_ok(
            TEA_SHOP,
            place_limit_order(wmall_order_terms(Side::Sell, 10_000, ticks)),
        );
        let commission = Some(Commission {
            broker: account(BROKER),
            bps: 10,
        });
        chain.send_ok(
            BOB,
            place_limit_order(Terms {
                commission,
                ..wmall_order_terms(Side::Buy, 10_000, ticks)
            }),
        );
        chain.advance_time(MINUTE);

        let before: u64 = earned(&chain).iter().sum();
        let id = chain.buy_and_close(ALICE, &[("pot", 5)]);
        let fee = chain.order(id).order.payout.unwrap().fee;
        let reward = (earned(&chain).iter().sum::<u64>() - before) * ticks / ONE_WMALL;
        // A trader can get up to 85% of a fee back through dividends, the buyback and the trade
        // reward. The growth reward must stay below the other 15%, or fake trades would be
        // profitable.
        assert!(
            (fee * 13 / 100..fee * 15 / 100).contains(&reward),
            "{reward} of {fee}"
        );

        chain.advance_time(2 * DAY);
        let overview: crate::growth::GrowthOverview = chain.query_module(
            "growth",
            json!({ "overview": { "at_ms": chain.last_block_time_ms() } }),
        );
        assert_eq!(
            (overview.price, overview.community.spent),
            (ticks * PRICE_TICK, 0),
            "the price stays, and one fee is hidden"
        );
    }

    assert!(!earned(&chain).contains(&0));
    assert_eq!(
        [
            chain.statement_total(BROKER, Heading::Brokerage),
            chain.balance_of(BROKER, POINT)
        ],
        [510; 2]
    );

    chain.send_ok(NOODLE_SHOP, set_mode(NOODLE_SHOP, FeeMode::Spread));
    chain.send_ok(BOB, buy(NOODLE_SHOP, 10_000));
    assert!(
        chain.statement_total(BOB, Heading::ActivityRewards) > 0,
        "a spread is a fee"
    );
}

#[test]
fn advertiser_statements_account_for_every_bid() {
    let mut chain = Chain::with_data_provider();
    let before = chain.balance_of(TEA_SHOP, WMALL);
    for month in 1..=3 {
        chain.send_ok(
            TEA_SHOP,
            advertising_bid_action(TEA_SHOP, &Target::Banner, "mug", 5 * ONE_WMALL),
        );
        assert_eq!(
            chain.query_growth_contributor(TEA_SHOP).statements.len(),
            month
        );
        let held = chain.statement_total(TEA_SHOP, Heading::BidsPlaced)
            - chain.statement_total(TEA_SHOP, Heading::BidsReturned);
        assert_eq!(
            [held, before - chain.balance_of(TEA_SHOP, WMALL)],
            [5 * ONE_WMALL; 2]
        );
        chain.advance_time(31 * DAY);
    }
}
