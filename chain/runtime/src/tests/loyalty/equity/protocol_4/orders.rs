//! The market, the mall and the scheduler.

use super::*;
use crate::mall::{Act as Mall, ORDERS, OrderState, Step, StockChange};

fn auction(chain: &mut Chain, ask: Terms, bid: Terms) -> u64 {
    chain.ok(TEA, place(ask));
    chain.ok(ALICE, place(bid));
    chain.pass(MINUTE);
    chain.book(WMALL).auctions.last().unwrap().price / TICK
}

#[test]
fn the_clearing_price_follows_the_surplus() {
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
fn the_buyback_needs_a_ceiling_and_a_price_with_volume() {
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
fn a_full_book_evicts_by_price_and_finished_orders_leave_no_timers() {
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

#[test]
fn a_shop_refunds_in_every_open_state_and_a_buyer_withdraws_a_return() {
    let mut chain = Chain::with_shops().upgraded();
    let steps = [
        (TEA, Step::Accept),
        (TEA, ship()),
        (ALICE, Step::Receive),
        (ALICE, send_back(&[("mug", 1)])),
        (ALICE, Step::WithdrawReturn),
        (ALICE, object()),
    ];
    for (who, body) in [(ALICE, order(purchase(&[("mug", 3)])))]
        .into_iter()
        .chain(steps.map(|(who, next)| (who, step(1, next))))
    {
        chain.ok(who, body);
        let mut refunded = chain.copy();
        refunded.fails(
            TILL,
            step(1, Step::RefundAll { restock: true }),
            "not_party",
        );
        refunded.ok(FINANCE, step(1, Step::RefundAll { restock: true }));
        assert_eq!(
            [refunded.has(ALICE, POINT), refunded.stock("mug").available],
            [FUNDS, 10]
        );
    }
    assert_eq!(
        [0, 8 * DAY].map(|ms| crate::late_disputes(&chain.state, chain.time() + ms).unwrap()),
        [0, 1]
    );
    chain.ok(TEA, step(1, Step::Refund { restock: false }));
    assert_eq!(chain.order(1).order.state, OrderState::Returned);
}

#[test]
fn a_rejected_order_returns_only_counted_stock() {
    let mut chain = Chain::with_shops().upgraded();
    chain.ok(ALICE, order(purchase(&[("mug", 5)])));
    for change in [StockChange::Set(1), StockChange::Add(2)] {
        chain.ok(
            TEA,
            Mall::Stock {
                merchant: account(TEA),
                sku: "mug".into(),
                change,
                reference: String::new(),
            }
            .body(),
        );
    }
    assert_eq!(chain.stock("mug").available, 0);
    chain.ok(
        TEA,
        step(
            1,
            Step::Reject {
                reason: String::new(),
            },
        ),
    );
    assert_eq!(chain.stock("mug").available, 3);
}

#[test]
fn finished_orders_leave_the_state_after_the_retention() {
    let mut chain = Chain::with_shops();
    chain.buy_and_close(ALICE, &[("mug", 1)]);
    let mut chain = chain.upgraded().with("mall.retention_s", 10);
    let keys = chain.state.len();
    chain.buy_and_close(ALICE, &[("mug", 1)]);
    chain.pass(10_000);
    assert!(
        chain.state.len() <= keys + 1,
        "only the merchant's totals are new"
    );
    let first = |chain: &Chain| Reader(&chain.state).get(&ORDERS, &Position(1)).unwrap();
    assert!(first(&chain).is_some());
    chain.pass(400 * DAY);
    assert_eq!(first(&chain), None);
}

#[test]
fn only_its_sender_cancels_a_scheduled_transfer() {
    let mut chain = Chain::consortium().upgraded();
    let at_ms = chain.time() + HOUR;
    let sent = chain.by(
        ALICE,
        Act::Schedule {
            asset: POINT,
            to: account(CAROL),
            units: 9,
            at_ms,
        }
        .body(),
    );
    let cancel = Act::Cancel {
        transaction: sent.unsigned.id(),
        at_ms,
    }
    .body();
    chain.run(vec![sent]);
    assert_eq!(
        [BOB, ALICE, ALICE].map(|who| chain.code(who, cancel.clone())),
        [100, 0, 100]
    );
    chain.pass(HOUR);
    assert_eq!([ALICE, CAROL].map(|who| chain.has(who, POINT)), [FUNDS, 0]);
}

#[test]
fn a_backlog_delays_neither_auctions_nor_transactions() {
    let mut chain = Chain::listed(&[TEA]).upgraded();
    let unsigned = chain
        .by(
            BOB,
            Act::Schedule {
                asset: POINT,
                to: account(CAROL),
                units: 1,
                at_ms: chain.time() + 9,
            }
            .body(),
        )
        .unsigned;
    chain.run(
        (0..600)
            .map(|nonce| {
                signed(
                    Unsigned {
                        nonce,
                        ..unsigned.clone()
                    },
                    &[BOB],
                )
            })
            .collect(),
    );
    chain.ok(TEA, place(terms(Side::Sell, 100, 100)));
    chain.ok(ALICE, place(terms(Side::Buy, 100, 100)));
    chain.now += MINUTE;
    chain.ok(ALICE, give(account(BOB), WMALL, 1));
    assert!((1..64).contains(&chain.has(CAROL, POINT)));
    chain.pass(1);
    assert_eq!(chain.has(CAROL, POINT), 600);
}
