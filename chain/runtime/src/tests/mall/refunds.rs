//! Refunds of orders and bills, and a shop's rules. A mug costs 10,000 units, and a pot 25,050.

use crate::bills::{Act as Bills, Bill, Refund};
use crate::mall::{Act as Mall, Choices, Coupon, Discount, OrderState, Purchase, ShopRules, Step};
use crate::tests::fixtures::shops::{order, purchase, send_back, step, units};
use crate::tests::fixtures::upgrades::*;

fn of_lines(lines: &[(&str, u32)]) -> Refund {
    Refund {
        lines: units(lines),
        restock: true,
        ..Refund::default()
    }
}

fn of_amount(units: u64) -> Refund {
    Refund {
        units: Some(units),
        ..Refund::default()
    }
}

fn refund(order: u64, refund: Refund) -> Body {
    Mall::Refund { order, refund }.body()
}

fn set_rules(rules: ShopRules) -> Body {
    Mall::SetRules {
        merchant: account(TEA),
        rules,
    }
    .body()
}

impl Chain {
    fn spent(&self, who: u8) -> u64 {
        FUNDS - self.has(who, POINT)
    }

    fn return_goods(&mut self, id: u64, lines: &[(&str, u32)]) {
        self.ok(ALICE, step(id, send_back(lines)));
        self.ok(TEA, step(id, Step::Refund { restock: true }));
    }
}

#[test]
fn refunds_repeat_before_shipping_and_after_closing() {
    let mut chain = latest();
    chain.ok(ALICE, order(purchase(&[("mug", 3), ("pot", 1)])));
    chain.fails(ALICE, refund(1, of_amount(1)), "not_party");
    chain.fails(TILL, refund(1, of_amount(1)), "not_party");
    chain.fails(TEA, refund(1, of_lines(&[("mug", 4)])), "not_returnable");

    chain.ok(FINANCE, refund(1, of_lines(&[("mug", 1)])));
    chain.ok(
        TEA,
        refund(
            1,
            Refund {
                restock: false,
                ..of_lines(&[("mug", 1)])
            },
        ),
    );
    chain.fulfil(1);
    let stock = chain.stock("mug");
    assert_eq!(
        (
            stock.available,
            stock.reserved,
            stock.sold,
            chain.spent(ALICE)
        ),
        (8, 0, 1, 35_050)
    );

    chain.ok(ALICE, step(1, Step::Close));
    assert_eq!(chain.has(ALICE, asset(TEA)), 105);

    let once = Refund {
        reference: "broken".into(),
        ..of_lines(&[("mug", 1)])
    };
    (0..2).for_each(|_| chain.ok(TEA, refund(1, once.clone())));
    assert_eq!(
        (chain.spent(ALICE), chain.has(ALICE, asset(TEA))),
        (25_050, 76)
    );

    chain.fails(TEA, refund(1, of_lines(&[("mug", 1)])), "not_returnable");
    chain.fails(TEA, refund(1, of_amount(25_051)), "above_payment");
    chain.ok(TEA, refund(1, of_amount(50)));
    chain.ok(TEA, refund(1, Refund::default()));
    assert_eq!((chain.spent(ALICE), chain.has(ALICE, asset(TEA))), (0, 0));
    chain.fails(TEA, refund(1, Refund::default()), "above_payment");
}

#[test]
fn returns_share_an_earlier_refund_of_an_amount() {
    let mut chain = latest();
    chain.ok(ALICE, order(purchase(&[("mug", 2)])));
    chain.fulfil(1);
    chain.ok(TEA, refund(1, of_amount(2000)));
    chain.ok(ALICE, step(1, Step::Receive));

    chain.return_goods(1, &[("mug", 1)]);
    assert_eq!(chain.spent(ALICE), 9000);
    chain.return_goods(1, &[("mug", 1)]);
    assert_eq!(
        (chain.spent(ALICE), chain.order(1).order.state),
        (0, OrderState::Returned)
    );
}

#[test]
fn shop_chooses_whether_a_return_voids_a_coupon() {
    for (return_voids_coupon, price_of_one_mug) in [(false, 9000), (true, 10_000)] {
        let mut chain = latest();
        let coupon = Coupon {
            code: "TWO".into(),
            discount: Discount::Amount(3000),
            min_total: 20_000,
            from_ms: 0,
            until_ms: u64::MAX,
            max_uses: None,
            per_buyer: None,
        };
        chain.ok(
            TEA,
            Mall::SetCoupon {
                merchant: account(TEA),
                coupon,
            }
            .body(),
        );
        chain.ok(
            TEA,
            set_rules(ShopRules {
                return_voids_coupon,
                ..ShopRules::default()
            }),
        );

        let choices = Choices {
            coupon: "TWO".into(),
            ..Choices::default()
        };
        chain.ok(
            ALICE,
            Mall::Checkout {
                purchase: purchase(&[("mug", 3)]).into(),
                choices,
            }
            .body(),
        );
        chain.ok(
            TEA,
            set_rules(ShopRules {
                return_voids_coupon: !return_voids_coupon,
                ..ShopRules::default()
            }),
        );
        chain.fulfil(1);
        chain.ok(ALICE, step(1, Step::Receive));

        for left in [18_000, price_of_one_mug, 0] {
            chain.return_goods(1, &[("mug", 1)]);
            assert_eq!(chain.spent(ALICE), left);
        }
    }
}

#[test]
fn shop_chooses_whether_it_pays_uninvited_referrers() {
    let mut chain = latest();
    let referred = || {
        order(Purchase {
            referrer: Some(account(CAROL)),
            ..purchase(&[("mug", 1)])
        })
    };

    chain.ok(ALICE, referred());
    chain.ok(
        TEA,
        set_rules(ShopRules {
            only_invited_referrers: true,
            ..ShopRules::default()
        }),
    );
    chain.ok(ALICE, referred());

    chain.ok(
        ALICE,
        crate::growth::Act::Accept {
            referrer: account(BOB),
        }
        .body(),
    );
    chain.ok(ALICE, referred());

    assert_eq!(
        [1, 2, 3].map(|id| chain.order(id).order.referrer),
        [Some(account(CAROL)), None, Some(account(BOB))]
    );
}

#[test]
fn bill_is_refunded_in_the_asset_paid() {
    for (in_points, staff, paid_in) in [(true, TILL, asset(TEA)), (false, FINANCE, POINT)] {
        let mut chain = latest();
        chain.ok(TEA, award(TEA, "a", wallet(ALICE), 100));
        let before = chain.has(ALICE, paid_in);
        let bill = Bill {
            merchant: account(TEA),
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

        chain.fails(staff, give_back(of_amount(30)), "bill_unpaid");
        chain.ok(
            ALICE,
            Bills::Pay {
                bill: bill.clone(),
                convert: Vec::new(),
                until_ms: u64::MAX,
            }
            .body(),
        );

        chain.fails(NOODLE, give_back(of_amount(30)), "no_right");
        chain.ok(staff, give_back(of_amount(30)));
        chain.fails(staff, give_back(of_amount(71)), "above_payment");
        assert_eq!(chain.has(ALICE, paid_in), before - 70);
        chain.ok(TEA, give_back(Refund::default()));
        assert_eq!(chain.has(ALICE, paid_in), before);
    }
}

#[test]
fn refund_takes_nothing_from_the_buyer_or_the_stock() {
    let mut chain = latest();
    (0..2).for_each(|_| chain.ok(ALICE, order(purchase(&[("mug", 2)]))));
    chain.fulfil(1);

    for units in [0, 19_999] {
        let cheap = Refund {
            units: Some(units),
            ..of_lines(&[("mug", 2)])
        };
        chain.fails(TEA, refund(1, cheap), "out_of_bounds");
    }

    chain.ok(ALICE, step(2, Step::Cancel));
    chain.fails(TEA, refund(2, of_lines(&[("mug", 1)])), "wrong_state");
    assert_eq!(chain.stock("mug").sold, 2);
}

#[test]
fn bill_is_not_refunded_by_both_till_and_ledger() {
    for is_till_first in [true, false] {
        let mut chain = latest();
        let bill = Bill {
            merchant: account(TEA),
            reference: "table 4".into(),
            units: 100,
            in_points: false,
        };
        chain.ok(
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
            TEA,
            &format!("credit:{}", payment.transaction),
            wallet(ALICE),
            1,
        );
        let give_back = Mall::RefundBill {
            bill,
            refund: of_amount(30),
        }
        .body();

        if is_till_first {
            chain.ok(TILL, credit);
            chain.fails(TEA, give_back, "out_of_bounds");
        } else {
            chain.ok(TEA, give_back);
            chain.fails(TILL, credit, "entry_conflict");
        }
    }
}

#[test]
fn seller_sees_its_open_orders_and_unstakes_after_them() {
    let mut chain = latest();
    let listed = |chain: &Chain| {
        let all = chain.positions(TEA).positions;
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

    chain.ok(ALICE, order(purchase(&[("mug", 2)])));
    assert_eq!(listed(&chain), (vec![20_000], false));

    chain.ok(ALICE, step(1, Step::Cancel));
    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    assert_eq!(listed(&chain), (vec![], false));

    chain.ok(COUNCIL, set_status(TEA, Status::Active));
    assert_eq!(listed(&chain), (vec![], true));
    chain.ok(TEA, Mall::Unstake.body());
}
