//! Clearing prices, the buyback and full order books, from protocol 4 on.

use crate::tests::fixtures::upgrades::*;

/// Runs an auction with one ask and one bid, and returns its clearing price in ticks.
fn auction(chain: &mut Chain, ask: Terms, bid: Terms) -> u64 {
    chain.ok(TEA, place(ask));
    chain.ok(ALICE, place(bid));
    chain.pass(MINUTE);
    chain.book(WMALL).auctions.last().unwrap().price / TICK
}

#[test]
fn clearing_price_follows_surplus() {
    let chain = Chain::listed(&[TEA]).upgraded();
    for (offered, wanted, price) in [(900, 100, 100), (100, 900, 500), (100, 100, 300)] {
        assert_eq!(
            auction(
                &mut chain.copy(),
                terms(Side::Sell, offered, 100),
                terms(Side::Buy, wanted, 500)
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
        let mut chain = Chain::listed(&[TEA]).upgraded();
        let offer = market::Offer {
            subscription_limit: 0,
            redemption_limit: 0,
            floor: TICK,
            ceiling: 900 * TICK,
        };
        if has_ceiling {
            chain.ok(COUNCIL, Market::SetOffer(offer).body());
        }

        auction(
            &mut chain,
            terms(Side::Sell, volume, 100),
            terms(Side::Buy, volume, 100),
        );

        chain.ok(BOB, give(pot(15, "buyback"), POINT, 50_000));
        chain.ok(TEA, place(terms(Side::Sell, 100, 100)));
        chain.pass(MINUTE);
        assert_eq!(chain.burnt() > 0, buys);
    }
}

#[test]
fn full_book_evicts_by_price_without_leaking_timers() {
    let mut chain = Chain::listed(&[TEA]).upgraded();
    chain.ok(COUNCIL, admit(CAROL, Role::MarketMaker));
    for maker in [MAKER, CAROL] {
        chain.ok(GATEWAY, attest(maker, 9 * FUNDS, &maker.to_string()));
        (0..128).for_each(|_| chain.ok(maker, place(terms(Side::Buy, 50_000, 1))));
    }

    chain.ok(ALICE, transfer(BOB, 1));
    let keys = chain.state.len();
    chain.ok(ALICE, place(terms(Side::Buy, 100, 100)));
    assert_eq!(chain.state.len(), keys);
}
