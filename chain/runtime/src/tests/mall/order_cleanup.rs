//! Refunds, stock and pruning of orders, from protocol 4 on.

use crate::mall::{Act as Mall, ORDERS, OrderState, Step, StockChange};
use crate::tests::fixtures::upgrades::*;

#[test]
fn shop_can_refund_in_every_open_state() {
    let mut chain = Chain::with_shops().upgraded();
    let steps = [
        (TEA_SHOP, Step::Accept),
        (TEA_SHOP, ship()),
        (ALICE, Step::Receive),
        (ALICE, return_goods_step(&[("mug", 1)])),
        (ALICE, Step::WithdrawReturn),
        (ALICE, raise_dispute()),
    ];

    for (who, body) in [(ALICE, order(purchase(&[("mug", 3)])))]
        .into_iter()
        .chain(steps.map(|(who, next)| (who, order_step_action(1, next))))
    {
        chain.send_ok(who, body);
        let mut refunded = chain.copy();
        refunded.fails(
            TILL,
            order_step_action(1, Step::RefundAll { restock: true }),
            "not_party",
        );
        refunded.send_ok(
            FINANCE_STAFF,
            order_step_action(1, Step::RefundAll { restock: true }),
        );
        assert_eq!(
            [
                refunded.balance_of(ALICE, POINT),
                refunded.stock("mug").available
            ],
            [STARTING_FUNDS, 10]
        );
    }

    assert_eq!(
        [0, 8 * DAY]
            .map(|ms| crate::late_disputes(&chain.state, chain.last_block_time_ms() + ms).unwrap()),
        [0, 1]
    );

    chain.send_ok(
        TEA_SHOP,
        order_step_action(1, Step::Refund { restock: false }),
    );
    assert_eq!(chain.order(1).order.state, OrderState::Returned);
}

#[test]
fn rejected_order_returns_only_counted_stock() {
    let mut chain = Chain::with_shops().upgraded();
    chain.send_ok(ALICE, order(purchase(&[("mug", 5)])));

    for change in [StockChange::Set(1), StockChange::Add(2)] {
        chain.send_ok(
            TEA_SHOP,
            Mall::Stock {
                merchant: account(TEA_SHOP),
                sku: "mug".into(),
                change,
                reference: String::new(),
            }
            .body(),
        );
    }
    assert_eq!(chain.stock("mug").available, 0);

    chain.send_ok(
        TEA_SHOP,
        order_step_action(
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
    let mut chain = chain
        .upgraded()
        .with_module_parameter("mall.retention_s", 10);

    let keys = chain.state.len();
    chain.buy_and_close(ALICE, &[("mug", 1)]);
    chain.advance_time(10_000);
    assert!(
        chain.state.len() <= keys + 1,
        "only the merchant's totals are new"
    );

    let first = |chain: &Chain| Reader(&chain.state).get(&ORDERS, &Position(1)).unwrap();
    assert!(first(&chain).is_some());
    chain.advance_time(400 * DAY);
    assert_eq!(first(&chain), None);
}
