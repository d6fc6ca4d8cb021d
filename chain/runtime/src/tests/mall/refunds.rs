//! Refunds of orders and bills, and a shop's rules. A mug costs 10,000 units, and a pot 25,050.

use crate::bills::{Act as Bills, Bill, Refund};
use crate::mall::{Act as Mall, Choices, Coupon, Discount, OrderState, Purchase, ShopRules, Step};
use crate::tests::fixtures::shops::{
    order, order_step_action, purchase, return_goods_step, sku_quantities,
};
use crate::tests::fixtures::upgrades::*;

fn refund_for_goods(lines: &[(&str, u32)]) -> Refund {
    Refund {
        lines: sku_quantities(lines),
        restock: true,
        ..Refund::default()
    }
}

fn refund_for_amount(units: u64) -> Refund {
    Refund {
        units: Some(units),
        ..Refund::default()
    }
}

fn refund(order: u64, refund: Refund) -> Body {
    Mall::Refund { order, refund }.body()
}

fn set_shop_rules(rules: ShopRules) -> Body {
    Mall::SetRules {
        merchant: account(TEA_SHOP),
        rules,
    }
    .body()
}

impl Chain {
    fn point_spent_by(&self, who: u8) -> u64 {
        STARTING_FUNDS - self.balance_of(who, POINT)
    }

    fn return_goods(&mut self, id: u64, lines: &[(&str, u32)]) {
        self.send_ok(ALICE, order_step_action(id, return_goods_step(lines)));
        self.send_ok(
            TEA_SHOP,
            order_step_action(id, Step::Refund { restock: true }),
        );
    }
}

#[test]
fn order_can_be_refunded_in_several_parts() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(ALICE, order(purchase(&[("mug", 3), ("pot", 1)])));
    chain.fails(ALICE, refund(1, refund_for_amount(1)), "not_party");
    chain.fails(TILL, refund(1, refund_for_amount(1)), "not_party");
    chain.fails(
        TEA_SHOP,
        refund(1, refund_for_goods(&[("mug", 4)])),
        "not_returnable",
    );

    chain.send_ok(FINANCE_STAFF, refund(1, refund_for_goods(&[("mug", 1)])));
    chain.send_ok(
        TEA_SHOP,
        refund(
            1,
            Refund {
                restock: false,
                ..refund_for_goods(&[("mug", 1)])
            },
        ),
    );
    chain.accept_and_ship_order(1);
    let stock = chain.stock("mug");
    assert_eq!(
        (
            stock.available,
            stock.reserved,
            stock.sold,
            chain.point_spent_by(ALICE)
        ),
        (8, 0, 1, 35_050)
    );

    chain.send_ok(ALICE, order_step_action(1, Step::Close));
    assert_eq!(chain.balance_of(ALICE, points_asset_of(TEA_SHOP)), 105);

    let once = Refund {
        reference: "broken".into(),
        ..refund_for_goods(&[("mug", 1)])
    };
    (0..2).for_each(|_| chain.send_ok(TEA_SHOP, refund(1, once.clone())));
    assert_eq!(
        (
            chain.point_spent_by(ALICE),
            chain.balance_of(ALICE, points_asset_of(TEA_SHOP))
        ),
        (25_050, 76)
    );

    chain.fails(
        TEA_SHOP,
        refund(1, refund_for_goods(&[("mug", 1)])),
        "not_returnable",
    );
    chain.fails(
        TEA_SHOP,
        refund(1, refund_for_amount(25_051)),
        "above_payment",
    );
    chain.send_ok(TEA_SHOP, refund(1, refund_for_amount(50)));
    chain.send_ok(TEA_SHOP, refund(1, Refund::default()));
    assert_eq!(
        (
            chain.point_spent_by(ALICE),
            chain.balance_of(ALICE, points_asset_of(TEA_SHOP))
        ),
        (0, 0)
    );
    chain.fails(TEA_SHOP, refund(1, Refund::default()), "above_payment");
}

#[test]
fn returns_share_an_earlier_refund_of_an_amount() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(ALICE, order(purchase(&[("mug", 2)])));
    chain.accept_and_ship_order(1);
    chain.send_ok(TEA_SHOP, refund(1, refund_for_amount(2000)));
    chain.send_ok(ALICE, order_step_action(1, Step::Receive));

    chain.return_goods(1, &[("mug", 1)]);
    assert_eq!(chain.point_spent_by(ALICE), 9000);
    chain.return_goods(1, &[("mug", 1)]);
    assert_eq!(
        (chain.point_spent_by(ALICE), chain.order(1).order.state),
        (0, OrderState::Returned)
    );
}

#[test]
fn shop_chooses_whether_a_return_voids_a_coupon() {
    for (return_voids_coupon, price_of_one_mug) in [(false, 9000), (true, 10_000)] {
        let mut chain = protocol_5_chain_with_shops();
        let coupon = Coupon {
            code: "TWO".into(),
            discount: Discount::Amount(3000),
            min_total: 20_000,
            from_ms: 0,
            until_ms: u64::MAX,
            max_uses: None,
            per_buyer: None,
        };
        chain.send_ok(
            TEA_SHOP,
            Mall::SetCoupon {
                merchant: account(TEA_SHOP),
                coupon,
            }
            .body(),
        );
        chain.send_ok(
            TEA_SHOP,
            set_shop_rules(ShopRules {
                return_voids_coupon,
                ..ShopRules::default()
            }),
        );

        let choices = Choices {
            coupon: "TWO".into(),
            ..Choices::default()
        };
        chain.send_ok(
            ALICE,
            Mall::Checkout {
                purchase: purchase(&[("mug", 3)]).into(),
                choices,
            }
            .body(),
        );
        chain.send_ok(
            TEA_SHOP,
            set_shop_rules(ShopRules {
                return_voids_coupon: !return_voids_coupon,
                ..ShopRules::default()
            }),
        );
        chain.accept_and_ship_order(1);
        chain.send_ok(ALICE, order_step_action(1, Step::Receive));

        for left in [18_000, price_of_one_mug, 0] {
            chain.return_goods(1, &[("mug", 1)]);
            assert_eq!(chain.point_spent_by(ALICE), left);
        }
    }
}

#[test]
fn shop_chooses_whether_it_pays_uninvited_referrers() {
    let mut chain = protocol_5_chain_with_shops();
    let referred = || {
        order(Purchase {
            referrer: Some(account(CAROL)),
            ..purchase(&[("mug", 1)])
        })
    };

    chain.send_ok(ALICE, referred());
    chain.send_ok(
        TEA_SHOP,
        set_shop_rules(ShopRules {
            only_invited_referrers: true,
            ..ShopRules::default()
        }),
    );
    chain.send_ok(ALICE, referred());

    chain.send_ok(
        ALICE,
        crate::growth::Act::Accept {
            referrer: account(BOB),
        }
        .body(),
    );
    chain.send_ok(ALICE, referred());

    assert_eq!(
        [1, 2, 3].map(|id| chain.order(id).order.referrer),
        [Some(account(CAROL)), None, Some(account(BOB))]
    );
}

#[test]
fn bill_is_refunded_in_the_asset_paid() {
    for (in_points, staff, paid_in) in [
        (true, TILL, points_asset_of(TEA_SHOP)),
        (false, FINANCE_STAFF, POINT),
    ] {
        let mut chain = protocol_5_chain_with_shops();
        chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 100));
        let before = chain.balance_of(ALICE, paid_in);
        let bill = Bill {
            merchant: account(TEA_SHOP),
            reference: "table 4".into(),
            units: 100,
            in_points,
        };
        let give_back = |refund| {
            Mall::RefundBill {
                bill: bill.clone(),
                refund,
            }
            .body()
        };

        chain.fails(staff, give_back(refund_for_amount(30)), "bill_unpaid");
        chain.send_ok(
            ALICE,
            Bills::Pay {
                bill: bill.clone(),
                convert: Vec::new(),
                until_ms: u64::MAX,
            }
            .body(),
        );

        chain.fails(NOODLE_SHOP, give_back(refund_for_amount(30)), "no_right");
        chain.send_ok(staff, give_back(refund_for_amount(30)));
        chain.fails(staff, give_back(refund_for_amount(71)), "above_payment");
        assert_eq!(chain.balance_of(ALICE, paid_in), before - 70);
        chain.send_ok(TEA_SHOP, give_back(Refund::default()));
        assert_eq!(chain.balance_of(ALICE, paid_in), before);
    }
}

#[test]
fn refund_takes_nothing_from_the_buyer_or_the_stock() {
    let mut chain = protocol_5_chain_with_shops();
    (0..2).for_each(|_| chain.send_ok(ALICE, order(purchase(&[("mug", 2)]))));
    chain.accept_and_ship_order(1);

    for units in [0, 19_999] {
        let cheap = Refund {
            units: Some(units),
            ..refund_for_goods(&[("mug", 2)])
        };
        chain.fails(TEA_SHOP, refund(1, cheap), "out_of_bounds");
    }

    chain.send_ok(ALICE, order_step_action(2, Step::Cancel));
    chain.fails(
        TEA_SHOP,
        refund(2, refund_for_goods(&[("mug", 1)])),
        "wrong_state",
    );
    assert_eq!(chain.stock("mug").sold, 2);
}

#[test]
fn bill_is_not_refunded_by_both_till_and_ledger() {
    for is_till_first in [true, false] {
        let mut chain = protocol_5_chain_with_shops();
        let bill = Bill {
            merchant: account(TEA_SHOP),
            reference: "table 4".into(),
            units: 100,
            in_points: false,
        };
        chain.send_ok(
            ALICE,
            Bills::Pay {
                bill: bill.clone(),
                convert: Vec::new(),
                until_ms: u64::MAX,
            }
            .body(),
        );

        let payment = Reader(&chain.state)
            .get(&crate::bills::PAYMENTS, &bill)
            .unwrap()
            .unwrap();
        let credit = award(
            TEA_SHOP,
            &format!("credit:{}", payment.transaction),
            wallet_customer(ALICE),
            1,
        );
        let give_back = Mall::RefundBill {
            bill,
            refund: refund_for_amount(30),
        }
        .body();

        if is_till_first {
            chain.send_ok(TILL, credit);
            chain.fails(TEA_SHOP, give_back, "out_of_bounds");
        } else {
            chain.send_ok(TEA_SHOP, give_back);
            chain.fails(TILL, credit, "entry_conflict");
        }
    }
}

#[test]
fn seller_sees_its_open_orders_and_unstakes_after_them() {
    let mut chain = protocol_5_chain_with_shops();
    let listed = |chain: &Chain| {
        let all = chain.positions(TEA_SHOP).positions;
        let incoming = Vec::from_iter(
            all.iter()
                .filter(|one| one.is_incoming)
                .map(|one| one.units),
        );
        let mut actions = all.iter().flat_map(|one| &one.action);
        (
            incoming,
            actions.any(|action| action.body() == Mall::Unstake.body()),
        )
    };

    chain.send_ok(ALICE, order(purchase(&[("mug", 2)])));
    assert_eq!(listed(&chain), (vec![20_000], false));

    chain.send_ok(ALICE, order_step_action(1, Step::Cancel));
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    assert_eq!(listed(&chain), (vec![], false));

    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Active));
    assert_eq!(listed(&chain), (vec![], true));
    chain.send_ok(TEA_SHOP, Mall::Unstake.body());
}
