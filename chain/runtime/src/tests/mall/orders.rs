//! Tests the order's state machine, its money and its limits.

use OrderState::*;

use crate::settlement::Line;
use crate::tests::fixtures::shops::*;
use crate::{Sight, Viewer};

const ORDER_TOTAL: u64 = 2 * 10_000 + 25_050;

/// Returns one chain per order state, with order 1 in that state. `Disputed` appears twice: first
/// raised by the buyer, then by the merchant.
fn chains_in_every_state() -> Vec<(OrderState, Chain)> {
    let mut placed = Chain::with_shops();
    placed.send_ok(
        ALICE,
        order(Purchase {
            referrer: Some(account(REFERRER)),
            ..purchase(&[("mug", 1), ("pot", 1), ("mug", 1)])
        }),
    );

    let after = |chain: &Chain, steps: &[(u8, Step)]| {
        let mut chain = chain.copy();
        steps
            .iter()
            .for_each(|(who, next)| chain.send_ok(*who, order_step_action(1, next.clone())));
        chain
    };

    let accepted = after(&placed, &[(TEA_SHOP, Step::Accept)]);
    let shipped = after(&accepted, &[(TEA_SHOP, ship())]);
    let received = after(&shipped, &[(ALICE, Step::Receive)]);
    let returning = after(&received, &[(ALICE, return_goods_step(&[("mug", 1)]))]);
    let mut expired = placed.copy();
    expired.advance_time(3 * DAY);

    vec![
        (Disputed, after(&shipped, &[(ALICE, raise_dispute())])),
        (Disputed, after(&returning, &[(TEA_SHOP, raise_dispute())])),
        (Closed, after(&received, &[(ALICE, Step::Close)])),
        (
            Returned,
            after(
                &received,
                &[
                    (ALICE, return_goods_step(&[])),
                    (TEA_SHOP, Step::Refund { restock: true }),
                ],
            ),
        ),
        (
            Rejected,
            after(
                &placed,
                &[(
                    TEA_SHOP,
                    Step::Reject {
                        reason: String::new(),
                    },
                )],
            ),
        ),
        (Cancelled, after(&placed, &[(ALICE, Step::Cancel)])),
        (Expired, expired),
        (Placed, placed),
        (Accepted, accepted),
        (Shipped, shipped),
        (Received, received),
        (Returning, returning),
    ]
}

#[test]
fn every_step_is_tried_in_every_state_by_every_role() {
    let buyer = &[ALICE][..];
    let shop = &[TEA_SHOP, TILL][..];
    let arbiter = &[ARBITER][..];
    let cashier = &[TEA_SHOP, FINANCE_STAFF][..];
    let allowed = [
        (Step::Accept, vec![(Placed, shop, Accepted)]),
        (
            Step::Reject {
                reason: "no".into(),
            },
            vec![(Placed, shop, Rejected), (Accepted, shop, Rejected)],
        ),
        (Step::Cancel, vec![(Placed, buyer, Cancelled)]),
        (ship(), vec![(Accepted, shop, Shipped)]),
        (Step::Receive, vec![(Shipped, buyer, Received)]),
        (
            return_goods_step(&[("pot", 1)]),
            vec![(Received, buyer, Returning)],
        ),
        (
            Step::Refund { restock: true },
            vec![(Returning, cashier, Received)],
        ),
        (
            raise_dispute(),
            vec![
                (Shipped, buyer, Disputed),
                (Received, buyer, Disputed),
                (Returning, cashier, Disputed),
            ],
        ),
        (arbiter_ruling_step(5, 5), vec![(Disputed, arbiter, Closed)]),
        (
            Step::Close,
            [Shipped, Received, Returning, Disputed]
                .map(|from| (from, buyer, Closed))
                .into(),
        ),
        (rate_product_step("mug", 4), vec![(Closed, buyer, Closed)]),
    ];

    for (state, base) in chains_in_every_state() {
        assert_eq!(base.order(1).order.state, state);
        for (next, rules) in &allowed {
            for who in [
                ALICE,
                BOB,
                REFERRER,
                TEA_SHOP,
                TILL,
                FINANCE_STAFF,
                NOODLE_SHOP,
                ARBITER,
                GATEWAY,
                COUNCIL,
            ] {
                let is_party = [ALICE, TEA_SHOP, TILL, FINANCE_STAFF].contains(&who)
                    || (who, state) == (ARBITER, Disputed);
                let expected = match rules.iter().find(|rule| rule.0 == state) {
                    Some((_, may, to)) if may.contains(&who) => (0, *to),
                    None if is_party => (1708, state),
                    _ => (1707, state),
                };

                let mut chain = base.copy();
                let code = chain.send_for_result_code(who, order_step_action(1, next.clone()));
                assert_eq!(
                    (code, chain.order(1).order.state),
                    expected,
                    "{next:?} by {who} in {state:?}"
                );
            }
        }
    }
}

#[test]
fn every_open_state_has_its_deadline_and_default_outcome() {
    let mut disputes = [(14, Closed, 0), (14, Received, 10_000)].into_iter();
    for (state, mut chain) in chains_in_every_state() {
        let (days, next, refunded) = match state {
            Placed => (3, Expired, ORDER_TOTAL),
            Accepted => (7, Expired, ORDER_TOTAL),
            Shipped => (14, Received, 0),
            Received => (7, Closed, 0),
            Returning => (14, Received, 10_000),
            Disputed => disputes.next().unwrap(),
            _ => {
                assert_eq!(
                    (
                        chain.order(1).order.deadline_ms,
                        chain.mall_escrow_balance()
                    ),
                    (None, 0)
                );
                continue;
            }
        };

        // Nothing that the council or the merchant does can keep the money in escrow.
        let deadline = chain.last_block_time_ms() + days * DAY;
        chain.send_ok(
            TEA_SHOP,
            Mall::Delist {
                merchant: account(TEA_SHOP),
                skus: vec!["mug".into()],
            }
            .body(),
        );
        assert_eq!(
            chain.send_for_result_code(TEA_SHOP, Mall::Unstake.body()),
            1711
        );
        chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Revoked));

        chain.advance_time_to(deadline - 1);
        assert_eq!(
            (chain.order(1).order.state, chain.mall_escrow_balance()),
            (state, ORDER_TOTAL)
        );
        chain.advance_time(1);
        assert_eq!(
            (chain.order(1).order.state, chain.balance_of(ALICE, POINT)),
            (next, STARTING_FUNDS - ORDER_TOTAL + refunded)
        );

        chain.advance_time(7 * DAY);
        assert_eq!(
            (
                chain.mall_escrow_balance(),
                chain.balance_of(ALICE, points_asset_of(TEA_SHOP))
            ),
            (0, 0)
        );
        chain.send_ok(TEA_SHOP, Mall::Unstake.body());
    }
}

#[test]
fn closing_divides_the_payment_and_adds_to_the_statement() {
    let (_, mut chain) = chains_in_every_state().pop().unwrap();
    let before = chain.balance_of(TEA_SHOP, POINT);
    let income = chain.account_balance(&income_account(), POINT);

    chain.send_ok(
        FINANCE_STAFF,
        order_step_action(1, Step::Refund { restock: false }),
    );
    let closing = chain.signed_by(ALICE, order_step_action(1, Step::Close));
    let Outcome::Done(receipt) = chain
        .execute_block(vec![closing.clone()])
        .outcomes
        .remove(0)
    else {
        panic!()
    };

    // The platform's fee is 2% of 3.505 POINT, and the referrer's commission is 5%. Both are
    // rounded down.
    assert_eq!(
        chain.account_balance(&income_account(), POINT) - income,
        701
    );
    assert_eq!(
        (
            chain.balance_of(REFERRER, POINT),
            chain.balance_of(TEA_SHOP, POINT) - before
        ),
        (1752, 35_050 - 701 - 1752)
    );
    assert_eq!(
        (
            chain.balance_of(ALICE, points_asset_of(TEA_SHOP)),
            chain.stock("mug").sold
        ),
        (105, 2)
    );

    let viewer = |who| Viewer {
        accounts: vec![account(who)],
        ..Viewer::default()
    };
    assert_eq!(
        viewer(REFERRER).sight(Some(&closing.unsigned), Some(&receipt)),
        Sight::OwnPart
    );

    for (who, may) in [
        (ALICE, true),
        (TEA_SHOP, true),
        (REFERRER, false),
        (NOODLE_SHOP, false),
    ] {
        assert_eq!(
            viewer(who).may_prove(&mall::LINES.key(&Position(1)), Reader(&chain.state)),
            Ok(may)
        );
        assert_eq!(
            chain
                .query_mall::<Option<WholeOrder>>(Query::Order {
                    id: 1,
                    party: Some(account(who))
                })
                .is_some(),
            may
        );
    }

    assert_eq!(
        chain.deposit(TEA_SHOP).open.total(LineKind::Sales),
        0,
        "the open statement is public"
    );

    let pending: Vec<Line> =
        chain.query_module("settlement", json!({ "sales": account(TEA_SHOP) }));
    chain.advance_time(30 * DAY);
    let period = chain.closed_statement(TEA_SHOP, 1).unwrap().period;
    assert_eq!(
        Vec::from_iter(pending.iter().map(Line::signed)),
        [45_050, -10_000, -701, -1752, -32_597]
    );
    assert_eq!((&period.lines[1..], period.net()), (&pending[..], 0));

    chain.advance_time(30 * DAY);
    assert_eq!(
        chain.closed_statement(TEA_SHOP, 2).unwrap().period.lines,
        []
    );
}

#[test]
fn one_of_a_hundred_buyers_gets_the_last_item() {
    let mut chain = Chain::with_shops();
    chain.send_ok(
        TEA_SHOP,
        list_products_action(TEA_SHOP, vec![single_variant_listing("last", 1, 1)]),
    );

    let all = chain
        .new_buyers(100)
        .map(|who| chain.signed_by(who, order(purchase(&[("last", 1)]))))
        .collect();
    let code = |outcome| {
        if let Outcome::Done(receipt) = outcome {
            receipt.code
        } else {
            panic!()
        }
    };
    let codes = Vec::from_iter(chain.execute_block(all).outcomes.into_iter().map(code));
    assert_eq!(codes, [&[0][..], &[1703; 99]].concat());
    assert_eq!(
        (chain.stock("last"), chain.mall_escrow_balance()),
        (
            Stock {
                received: 1,
                available: 0,
                reserved: 1,
                sold: 0
            },
            1
        )
    );
}

#[test]
fn order_converts_points_within_buyer_limits() {
    let mut chain = Chain::with_shops();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "a", wallet_customer(REFERRER), 150),
    );
    let sale = |units, limit| {
        vec![mall::Conversion {
            merchant: account(TEA_SHOP),
            units,
            limit,
        }]
    };
    let valid = Purchase {
        convert: sale(120, 12_000),
        reference: "r".into(),
        ..purchase(&[("mug", 1)])
    };

    for (flawed, code) in [
        (
            Purchase {
                max_total: 9999,
                ..valid.clone()
            },
            1705,
        ),
        (
            Purchase {
                min_return_days: 8,
                ..valid.clone()
            },
            1705,
        ),
        (
            Purchase {
                convert: sale(120, 12_001),
                ..valid.clone()
            },
            1104,
        ),
        (
            Purchase {
                convert: sale(99, 0),
                ..valid.clone()
            },
            Code::TooLittle as u16,
        ),
        (
            Purchase {
                referrer: Some(account(REFERRER)),
                ..valid.clone()
            },
            Code::OutOfBounds as u16,
        ),
        (
            Purchase {
                lines: sku_quantities(&[("mug", 0)]),
                ..valid.clone()
            },
            Code::OutOfBounds as u16,
        ),
        (
            Purchase {
                lines: sku_quantities(&[("mug", u32::MAX), ("mug", 2)]),
                ..valid.clone()
            },
            Code::Overflow as u16,
        ),
        (
            Purchase {
                lines: sku_quantities(&[("cup", 1)]),
                ..valid.clone()
            },
            1702,
        ),
        (
            Purchase {
                merchant: account(GATEWAY),
                ..valid.clone()
            },
            1700,
        ),
    ] {
        assert_eq!(
            chain.send_for_result_code(REFERRER, order(flawed.clone())),
            code,
            "{flawed:?}"
        );
    }

    chain.send_ok(
        REFERRER,
        order(Purchase {
            max_total: 10_000,
            min_return_days: 7,
            ..valid.clone()
        }),
    );
    chain.send_ok(
        REFERRER,
        order(Purchase {
            address: Some(mall::FileHash([1; 32])),
            ..valid.clone()
        }),
    );

    assert_eq!(
        chain.send_for_result_code(
            REFERRER,
            order(Purchase {
                lines: sku_quantities(&[("pot", 1)]),
                ..valid
            })
        ),
        700
    );
    assert_eq!(
        [
            chain.balance_of(REFERRER, POINT),
            chain.balance_of(REFERRER, points_asset_of(TEA_SHOP)),
            chain.mall_escrow_balance()
        ],
        [2000, 30, 10_000]
    );
}

#[test]
fn conflict_of_interest_blocks_order_steps() {
    let mut chain = Chain::with_shops();
    [ARBITER, TILL].into_iter().for_each(|who| {
        chain.send_ok(
            GATEWAY,
            attest_gateway_deposit(who, STARTING_FUNDS, &who.to_string()),
        )
    });

    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, order(purchase(&[("mug", 1)]))),
        Code::OutOfBounds as u16
    );

    for (id, buyer, referrer) in [(1, ARBITER, None), (2, TILL, Some(account(ARBITER)))] {
        chain.send_ok(
            buyer,
            order(Purchase {
                referrer,
                ..purchase(&[("mug", 1)])
            }),
        );
        assert_eq!(
            chain.send_for_result_code(buyer, order_step_action(id, Step::Accept)),
            1707
        );

        chain.accept_and_ship_order(id);
        chain.send_ok(buyer, order_step_action(id, raise_dispute()));
        assert_eq!(
            chain.send_for_result_code(ARBITER, order_step_action(id, arbiter_ruling_step(1, 0))),
            1707
        );
    }
}

#[test]
fn hiring_an_arbiter_does_not_disqualify_it() {
    let (_, mut chain) = chains_in_every_state().remove(0);
    chain.send_ok(TEA_SHOP, grant_staff_right(ARBITER, Right::Till, 0));
    chain.send_ok(
        ARBITER,
        order_step_action(1, arbiter_ruling_step(ORDER_TOTAL, 1)),
    );
}

#[test]
fn refund_counts_against_staff_daily_limit() {
    let (_, mut chain) = chains_in_every_state().pop().unwrap();
    for (daily_limit, code) in [(9999, 804), (10_000, 0)] {
        chain.send_ok(
            TEA_SHOP,
            grant_staff_right(FINANCE_STAFF, Right::Finance, daily_limit),
        );
        assert_eq!(
            chain.send_for_result_code(
                FINANCE_STAFF,
                order_step_action(1, Step::Refund { restock: true })
            ),
            code
        );
    }
}

#[test]
fn only_placing_an_order_needs_a_permit() {
    let (_, mut chain) = chains_in_every_state().remove(9);
    chain.send_ok(COUNCIL, set_parameter_action("ledger.restricted", 1));
    chain.send_ok(
        COUNCIL,
        Decision::Permit {
            account: account(ALICE),
            permitted: false,
        }
        .body(),
    );
    chain.epoch = Epoch(chain.epoch.0 + 1);

    assert_eq!(
        chain.send_for_result_code(ALICE, order(purchase(&[("mug", 1)]))),
        7
    );
    [
        Step::Receive,
        raise_dispute(),
        Step::Close,
        rate_product_step("mug", 1),
    ]
    .into_iter()
    .for_each(|next| chain.send_ok(ALICE, order_step_action(1, next)));
}

#[test]
fn late_step_is_rejected_before_the_expiry_runs() {
    let mut chain = Chain::with_shops();
    chain.send_ok(
        TEA_SHOP,
        list_products_action(TEA_SHOP, vec![single_variant_listing("pin", 1, 300)]),
    );
    let buyers = chain.new_buyers(100);
    for _ in 0..3 {
        let all = buyers
            .clone()
            .map(|who| chain.signed_by(who, order(purchase(&[("pin", 1)]))))
            .collect();
        chain.execute_block(all);
    }

    chain.now += 3 * DAY;
    assert_eq!(
        (
            chain.send_for_result_code(TEA_SHOP, order_step_action(300, Step::Accept)),
            chain.order(300).order.state
        ),
        (1708, Placed)
    );

    chain.advance_time(1);
    assert_eq!(
        (chain.mall_escrow_balance(), chain.stock("pin").available),
        (0, 300)
    );
}

/// Every line has the longest texts, a limit and its own category, which makes each step as costly as it can be.
#[test]
fn longest_order_fits_and_reaches_default_outcomes() {
    run_order_with_max_lines(Chain::with_shops(), |_, _| {});
}

/// Takes an order with the maximum number of lines through its steps and deadlines. Calls `prepare`
/// with each batch of SKUs before the order is placed.
pub(crate) fn run_order_with_max_lines(mut chain: Chain, prepare: fn(&mut Chain, &[String])) {
    let skus = Vec::from_iter((0..mall::MAX_LINES).map(|number| format!("{number:032}")));
    let costly = |sku: &String| {
        let mut listing = single_variant_listing(sku, 1, 9);
        listing.details.category = sku.clone();
        listing.variants[0].name = sku.clone();
        listing.variants[0].limit = Some(9);
        listing
    };
    let listings = Vec::from_iter(
        skus.chunks(mall::MAX_LISTINGS)
            .map(|some| list_products_action(TEA_SHOP, some.iter().map(costly).collect())),
    );
    listings
        .into_iter()
        .for_each(|body| chain.send_ok(TEA_SHOP, body));
    skus.chunks(mall::MAX_BATCH)
        .for_each(|some| prepare(&mut chain, some));

    let lines = |quantity| Vec::from_iter(skus.iter().map(|sku| (sku.as_str(), quantity)));
    let longest = order(Purchase {
        reference: "r".repeat(128),
        referrer: Some(account(BOB)),
        ..purchase(&lines(3))
    });
    assert!(
        encode(&chain.signed_by(ALICE, longest.clone())).len()
            < wmall_ledger::MAX_TRANSACTION - 1024
    );
    chain.send_ok(ALICE, longest);

    let mut expired = chain.copy();
    expired.advance_time(3 * DAY);
    assert_eq!(expired.order(1).order.state, Expired);

    chain.accept_and_ship_order(1);
    for (who, next) in [
        (ALICE, Step::Receive),
        (ALICE, return_goods_step(&lines(1))),
        (TEA_SHOP, Step::Refund { restock: true }),
    ] {
        chain.send_ok(who, order_step_action(1, next));
    }

    chain.send_ok(ALICE, order_step_action(1, return_goods_step(&lines(1))));
    chain.send_ok(TEA_SHOP, order_step_action(1, raise_dispute()));
    [14, 7]
        .into_iter()
        .for_each(|days| chain.advance_time(days * DAY));
    assert_eq!(
        (chain.order(1).order.state, chain.order(1).order.refunded),
        (Closed, 2800)
    );

    assert_eq!(
        chain.send_for_result_code(ALICE, order(purchase(&[("mug", 1); 1401]))),
        Code::OutOfBounds as u16
    );
}

#[test]
fn overflowing_award_does_not_block_closing() {
    let mut chain = Chain::with_shops();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "all", wallet_customer(BOB), u64::MAX - 1),
    );
    let id = chain.buy_and_close(ALICE, &[("mug", 1)]);
    assert_eq!(
        (
            chain.order(id).order.payout.unwrap().points,
            chain.mall_escrow_balance()
        ),
        (0, 0)
    );
}
