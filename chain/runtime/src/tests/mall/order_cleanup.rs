//! Refunds, stock and pruning of orders, from protocol 4 on.

use crate::mall::{Act as Mall, ORDERS, OrderState, Step, StockChange};
use crate::tests::fixtures::upgrades::*;

#[test]
fn shop_can_refund_in_every_open_state() {
    let mut chain = Chain::with_shops().upgraded();
    let steps = [
        (TEA, Step::Accept),
        (TEA, ship()),
        (ALICE, Step::Receive),
        (ALICE, send_back(&[("mug", 1)])),
        (ALICE, Step::WithdrawReturn),
        (ALICE, raise_dispute()),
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
fn rejected_order_returns_only_counted_stock() {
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
fn finished_orders_are_pruned_after_retention() {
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
