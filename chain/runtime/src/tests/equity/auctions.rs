//! Clearing prices, the buyback and full order books, from protocol 4 on.

use crate::tests::fixtures::upgrades::*;

/// Runs an auction with one ask and one bid, and returns its clearing price in ticks.
fn run_two_order_auction(chain: &mut Chain, ask: Terms, bid: Terms) -> u64 {
    chain.send_ok(TEA_SHOP, place_limit_order(ask));
    chain.send_ok(ALICE, place_limit_order(bid));
    chain.advance_time(MINUTE);
    chain.order_book(WMALL).auctions.last().unwrap().price / PRICE_TICK
}

#[test]
fn clearing_price_follows_surplus() {
    let chain = Chain::with_listed_wmall(&[TEA_SHOP]).upgraded();
    for (offered, wanted, price) in [(900, 100, 100), (100, 900, 500), (100, 100, 300)] {
        assert_eq!(
            run_two_order_auction(
                &mut chain.copy(),
                wmall_order_terms(Side::Sell, offered, 100),
                wmall_order_terms(Side::Buy, wanted, 500)
            ),
            price
        );
    }
}

#[test]
fn buyback_needs_ceiling_and_traded_volume() {
    for (volume, has_ceiling, buys) in
        [(100, true, false), (1000, false, false), (1000, true, true)]
    {
        let mut chain = Chain::with_listed_wmall(&[TEA_SHOP]).upgraded();
        let offer = market::Offer {
            subscription_limit: 0,
            redemption_limit: 0,
            floor: PRICE_TICK,
            ceiling: 900 * PRICE_TICK,
        };
        if has_ceiling {
            chain.send_ok(COUNCIL, Market::SetOffer(offer).body());
        }

        run_two_order_auction(
            &mut chain,
            wmall_order_terms(Side::Sell, volume, 100),
            wmall_order_terms(Side::Buy, volume, 100),
        );

        chain.send_ok(
            BOB,
            transfer_asset_action(pot(15, "buyback"), POINT, 50_000),
        );
        chain.send_ok(
            TEA_SHOP,
            place_limit_order(wmall_order_terms(Side::Sell, 100, 100)),
        );
        chain.advance_time(MINUTE);
        assert_eq!(chain.check_supply_and_count_burnt_wmall() > 0, buys);
    }
}

#[test]
fn full_book_evicts_by_price_without_leaking_timers() {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP]).upgraded();
    chain.send_ok(COUNCIL, admit_member(CAROL, Role::MarketMaker));
    for maker in [MARKET_MAKER, CAROL] {
        chain.send_ok(
            GATEWAY,
            attest_gateway_deposit(maker, 9 * STARTING_FUNDS, &maker.to_string()),
        );
        (0..128).for_each(|_| {
            chain.send_ok(
                maker,
                place_limit_order(wmall_order_terms(Side::Buy, 50_000, 1)),
            )
        });
    }

    chain.send_ok(ALICE, transfer(BOB, 1));
    let keys = chain.state.len();
    chain.send_ok(
        ALICE,
        place_limit_order(wmall_order_terms(Side::Buy, 100, 100)),
    );
    assert_eq!(chain.state.len(), keys);
}
