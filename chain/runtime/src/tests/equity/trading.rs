//! Tests of orders, auctions, swaps, the buyback and the treasury's offer.

use crate::market::clearing::{AuctionOrder, clear_auction};
use crate::tests::fixtures::association::*;

const TRADERS: [u8; 4] = [TEA_SHOP, NOODLE_SHOP, ALICE, BOB];

impl Chain {
    /// Trades one WMALL at this price.
    fn trade_one_wmall_at_price(&mut self, ticks: u64) {
        self.send_ok(
            ALICE,
            place_limit_order(wmall_order_terms(Side::Sell, 1, ticks)),
        );
        self.send_ok(
            BOB,
            place_limit_order(wmall_order_terms(Side::Buy, 1, ticks)),
        );
        self.advance_time(MINUTE);
    }
}

proptest! {
    #[test]
    fn auction_maximises_volume_within_limits(
        all in proptest::collection::vec((any::<bool>(), 1u64..8, 1u64..40), 0..30),
    ) {
        let quote = |(lot, (is_bid, price, units))| AuctionOrder { is_bid, price, units, tiebreaker: (lot, [0; 32]) };
        let quotes = Vec::from_iter((0..).zip(all).map(quote));
        let accepts = |quote: &AuctionOrder, price| if quote.is_bid { quote.price >= price } else { quote.price <= price };
        let offered = |is_bid, price| {
            quotes.iter().filter(|one| one.is_bid == is_bid && accepts(one, price)).map(|one| one.units).sum::<u64>()
        };
        let most = (1..8).map(|price| offered(true, price).min(offered(false, price))).max().unwrap();

        let (price, fills) = clear_auction(&quotes, 3).unwrap_or_default();
        for is_bid in [true, false] {
            let side = quotes.iter().zip(&fills).filter(|(quote, _)| quote.is_bid == is_bid);
            prop_assert_eq!(side.clone().map(|(_, fill)| fill).sum::<u64>(), most);
            prop_assert!(side.into_iter().all(|(one, fill)| *fill == 0 || *fill <= one.units && accepts(one, price)));
        }
    }
}

#[test]
fn auction_ignores_order_within_block() {
    let mut base = Chain::with_listed_wmall(&TRADERS);
    base.trade_one_wmall_at_price(10_000);

    for seed in 0..20u8 {
        let random = |number: u8| *blake3::hash(&[seed, number]).as_bytes();
        let order = |lane: u8| {
            let [side, units, price, ..] = random(lane);
            let who = TRADERS[usize::from(lane % 4)];
            let terms = wmall_order_terms(
                if side % 2 == 0 { Side::Buy } else { Side::Sell },
                2,
                10_000 + u64::from(price % 3),
            );
            let body = place_limit_order(Terms {
                units: terms.units + u64::from(units),
                ..terms
            });
            sign_transaction(
                Unsigned {
                    lane,
                    valid_until_ms: base.last_block_time_ms() + 9,
                    ..base.unsigned_transaction(who, 0, body)
                },
                &[who],
            )
        };

        let results = [0, 1, 2].map(|shuffle| {
            let mut chain = base.copy();
            let mut block = Vec::from_iter((1..16).map(order));
            block.sort_by_key(|transaction| transaction.unsigned.id().0[shuffle]);
            chain.execute_block(block);
            chain.advance_time(MINUTE);
            (
                chain.order_book(WMALL),
                TRADERS.map(|who| [POINT, WMALL].map(|asset| chain.balance_of(who, asset))),
            )
        });

        assert_eq!(results[0].0.auctions.len(), 2);
        assert!(
            results.iter().all(|result| *result == results[0]),
            "seed {seed}: {results:?}"
        );
    }
}

#[test]
fn points_order_pays_commission_and_rest_expires() {
    let mut chain = Chain::with_listed_wmall(&TRADERS);
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 1000));
    let order = |side, units, ticks, (broker, bps)| {
        let commission = Some(Commission {
            broker: account(broker),
            bps,
        });
        place_limit_order(Terms {
            asset: points_asset_of(TEA_SHOP),
            units,
            commission,
            ..wmall_order_terms(side, 0, ticks)
        })
    };

    let out_of_bounds = Code::OutOfBounds as u16;
    for (body, code) in [
        (order(Side::Sell, 1000, 100, (BROKER, 51)), out_of_bounds),
        (order(Side::Sell, 99, 100, (BROKER, 50)), out_of_bounds),
        (
            order(Side::Sell, 1001, 100, (BROKER, 50)),
            Code::TooLittle as u16,
        ),
        (
            place_limit_order(Terms {
                asset: POINT,
                ..wmall_order_terms(Side::Sell, 1, 10_000)
            }),
            1500,
        ),
    ] {
        assert_eq!(chain.send_for_result_code(ALICE, body), code);
    }
    assert_ne!(
        chain.send_for_result_code(ALICE, order(Side::Sell, 1000, 100, (MARKET_MAKER, 1))),
        0
    );

    chain.send_ok(ALICE, order(Side::Sell, 1000, 90, (BROKER, 50)));
    chain.send_ok(BOB, order(Side::Buy, 400, 110, (BROKER, 10)));
    chain.advance_time(MINUTE);
    assert_eq!(
        [ALICE, BOB, BROKER].map(|who| chain.balance_of(who, POINT)),
        [STARTING_FUNDS + 39_800, STARTING_FUNDS - 40_040, 240]
    );

    let [rest] = chain.open_market_orders(ALICE)[..] else {
        panic!()
    };
    assert_eq!(
        (
            rest.terms.units,
            chain.send_for_result_code(BOB, Market::Cancel { order: rest.id }.body())
        ),
        (600, 1503)
    );

    chain.advance_time(HOUR);
    assert_eq!(
        (
            [ALICE, BOB].map(|who| chain.balance_of(who, points_asset_of(TEA_SHOP))),
            chain.open_market_orders(ALICE)
        ),
        ([600, 400], vec![])
    );
}

#[test]
fn full_book_keeps_best_orders_and_still_clears() {
    let crowd = Vec::from_iter(31..64);
    let mut chain = Chain::with_listed_wmall(&crowd);
    crowd.iter().for_each(|who| {
        chain.send_ok(
            GATEWAY,
            attest_gateway_deposit(*who, STARTING_FUNDS, &who.to_string()),
        )
    });
    chain.advance_time(MINUTE - chain.last_block_time_ms() % MINUTE);

    let commission = Some(Commission {
        broker: account(BROKER),
        bps: 50,
    });
    let order = |side, ticks| {
        place_limit_order(Terms {
            commission,
            ..wmall_order_terms(side, 2, ticks)
        })
    };

    for (number, who) in (0..).zip(&crowd[..32]) {
        let (side, ticks) = if number < 16 {
            (Side::Buy, 11_000 + number)
        } else {
            (Side::Sell, 9000 + number)
        };
        (0..16).for_each(|_| chain.send_ok(*who, order(side, ticks)));
        assert_eq!(chain.send_for_result_code(*who, order(side, ticks)), 1501);
    }

    let better = wmall_order_terms(Side::Buy, 2, 12_000);
    let short_lived = Market::Place {
        terms: better,
        valid_for_ms: 1,
        reference: String::new(),
    }
    .body();
    assert_eq!(
        [
            short_lived,
            place_limit_order(Terms {
                units: ONE_WMALL,
                ..better
            })
        ]
        .map(|body| chain.send_for_result_code(crowd[32], body)),
        [1502; 2]
    );
    assert_eq!(
        [11_000, 11_001]
            .map(|ticks| chain.send_for_result_code(crowd[32], order(Side::Buy, ticks))),
        [1502, 0]
    );

    assert_eq!(
        chain.send_for_result_code(
            crowd[32],
            Market::Cancel {
                order: chain.open_market_orders(crowd[32])[0].id
            }
            .body()
        ),
        1507
    );
    assert_eq!(chain.open_market_orders(crowd[0]).len(), 15);

    let mut upgraded = chain.copy().upgraded();
    upgraded.advance_time(MINUTE);
    assert_eq!(
        upgraded.order_book(WMALL).auctions[0].units,
        512 * ONE_WMALL
    );

    chain.advance_time(MINUTE);
    let book = chain.order_book(WMALL);
    assert_eq!(
        (book.auctions[0].units, book.bids, book.asks),
        (512 * ONE_WMALL, vec![], vec![])
    );
    assert_eq!(chain.account_balance(&wmall_ledger::held(), POINT), 0);
}

#[test]
fn swap_needs_both_signatures_and_is_atomic() {
    let mut chain = Chain::with_listed_wmall(&[ALICE]);
    let swap = |units| {
        let give = Quantity {
            asset: WMALL,
            units: 9,
        };
        let take = Quantity {
            asset: POINT,
            units,
        };
        Market::Swap {
            with: account(BOB),
            give,
            take,
            reference: "block sale".into(),
        }
        .body()
    };

    assert_eq!(chain.send_for_result_code(ALICE, swap(5)), 1506);
    let sponsored = Unsigned {
        fee_payer: Some(account(BOB)),
        ..chain.signed_by(ALICE, swap(5)).unsigned
    };
    assert_eq!(
        chain.run_single_transaction(sign_transaction(sponsored, &[ALICE, BOB])),
        Ok((1506, 0))
    );

    assert_eq!(
        [STARTING_FUNDS + 1, 5, 5].map(|units| chain.run_with_signers(&[ALICE, BOB], swap(units))),
        [Code::TooLittle as u16, 0, 0]
    );
    assert_eq!(
        [WMALL, POINT].map(|asset| chain.balance_of(BOB, asset)),
        [9, STARTING_FUNDS - 5]
    );
}

#[test]
fn buyback_and_treasury_stay_near_recent_prices() {
    let mut chain = Chain::with_listed_wmall(&TRADERS);
    let trade = |side, whole: u64, limit| {
        Market::TradeWithTreasury {
            side,
            units: whole * ONE_WMALL,
            limit,
            reference: String::new(),
        }
        .body()
    };

    let [subscription_limit, redemption_limit] = [2 * ONE_WMALL, 3 * ONE_WMALL];
    chain.send_ok(
        COUNCIL,
        Market::SetOffer(Offer {
            subscription_limit,
            redemption_limit,
            floor: 100,
            ceiling: 50_000 * PRICE_TICK,
        })
        .body(),
    );
    chain.send_ok(
        FINANCE_STAFF,
        transfer_asset_action(income_account(), POINT, 510_000),
    );

    assert_eq!(
        chain.send_for_result_code(ALICE, trade(Side::Sell, 1, 0)),
        1504
    );
    [10_000, 40_000]
        .into_iter()
        .for_each(|ticks| chain.trade_one_wmall_at_price(ticks));

    // The buyback gets 102,000 units, and bids 2% above the lower price.
    chain.advance_time_to(chain.equity_overview().listed_ms.unwrap() + DAY - MINUTE);
    [10_200, 10_201].into_iter().for_each(|ticks| {
        chain.send_ok(
            TEA_SHOP,
            place_limit_order(wmall_order_terms(Side::Sell, 6, ticks)),
        )
    });
    (0..2).for_each(|_| chain.advance_time(MINUTE));
    assert_eq!(
        (
            chain.check_supply_and_count_burnt_wmall(),
            chain.equity_overview().buyback_funds
        ),
        (6 * ONE_WMALL, 40_800)
    );

    assert_ne!(
        chain.send_for_result_code(ALICE, trade(Side::Sell, 3, 29_401)),
        0
    );
    assert_eq!(
        [3, 1]
            .map(|whole| chain.send_for_result_code(ALICE, trade(Side::Sell, whole, 9800 * whole))),
        [0, 1505]
    );
    assert_eq!(
        [3, 2]
            .map(|whole| chain.send_for_result_code(BOB, trade(Side::Buy, whole, 40_800 * whole))),
        [1505, 0]
    );

    let equity = chain.equity_overview();
    assert_eq!(
        (equity.treasury_point, equity.treasury_wmall),
        (153_000 - 29_400 + 81_600, ONE_WMALL)
    );

    chain.advance_time(DAY + HOUR);
    assert_eq!(
        chain.send_for_result_code(ALICE, trade(Side::Sell, 1, 0)),
        1504
    );
}

#[test]
fn only_owner_cancels_order_and_is_refunded() {
    let mut chain = Chain::with_listed_wmall(&TRADERS);
    chain.send_ok(
        ALICE,
        place_limit_order(wmall_order_terms(Side::Buy, 1, 10_000)),
    );
    let cancel = Market::Cancel {
        order: chain.open_market_orders(ALICE)[0].id,
    };

    assert_ne!(chain.send_for_result_code(BOB, cancel.body()), 0);
    assert!(chain.balance_of(ALICE, POINT) < STARTING_FUNDS);

    chain.send_ok(ALICE, cancel.body());
    assert_eq!(
        (
            chain.open_market_orders(ALICE).len(),
            chain.balance_of(ALICE, POINT)
        ),
        (0, STARTING_FUNDS)
    );
}
