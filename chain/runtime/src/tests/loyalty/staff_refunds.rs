//! Refunds that staff pay from the merchant's account, their limits, and notes of cash.

use crate::bills::{Act as Bills, Bill, CashNote, Refund};
use crate::members::LimitsLeft;
use crate::tests::fixtures::upgrades::*;

const MANAGER: u8 = CAROL;
const NEW_TILL: u8 = DAVE;

fn bill() -> Bill {
    Bill {
        merchant: account(TEA_SHOP),
        reference: "sale".into(),
        units: 3000,
        in_points: false,
    }
}

fn refund(units: impl Into<Option<u64>>, reference: &str) -> Body {
    let refund = Refund {
        units: units.into(),
        reference: reference.into(),
        ..Refund::default()
    };
    Mall::RefundBill {
        bill: bill(),
        refund,
    }
    .body()
}

fn approve_till(daily_refunds: u64) -> Body {
    Membership::ApproveTill {
        merchant: account(TEA_SHOP),
        account: account(NEW_TILL),
        daily_points: 800,
        daily_refunds,
    }
    .body()
}

impl Chain {
    /// Returns a chain on which `ALICE` has paid the bill. The manager may refund 2,000 units a day,
    /// and its till 1,500.
    fn with_paid_bill() -> Self {
        let mut chain = Self::with_shops().upgraded_to(6);
        let appointment = Membership::AppointManager {
            account: account(MANAGER),
            daily_amount: 2000,
            daily_points: 1000,
        };
        chain.send_ok(TEA_SHOP, appointment.body());
        chain.send_ok(MANAGER, approve_till(1500));

        let payment = Bills::Pay {
            bill: bill(),
            convert: Vec::new(),
            until_ms: u64::MAX,
        };
        chain.send_ok(ALICE, payment.body());
        chain
    }

    fn limits_left(&self, who: u8) -> Option<(u64, u64, u64)> {
        let at_ms = self.last_block_time_ms();
        let query =
            json!({ "merchant": account(TEA_SHOP), "account": account(who), "at_ms": at_ms });
        let left: Option<LimitsLeft> =
            self.query_module("members", json!({ "limits_left": query }));
        left.map(|left| (left.points, left.spare_points, left.amount))
    }

    fn refunded(&self) -> String {
        let query = json!({ "refunded": { "bill": bill(), "party": account(TEA_SHOP) } });
        self.query_module("bills", query)
    }
}

#[test]
fn staff_refund_in_parts_from_the_merchants_account_within_their_limits() {
    let mut chain = Chain::with_paid_bill();
    let before = [TEA_SHOP, ALICE].map(|who| chain.balance_of(who, POINT));
    chain.fails(BOB, refund(1, "a"), "no_right");
    chain.fails(TILL, refund(1, "a"), "daily_limit");
    chain.fails(NEW_TILL, refund(1501, "a"), "daily_limit");

    for _ in 0..2 {
        chain.send_ok(NEW_TILL, refund(1200, "a"));
    }
    // The owner cannot tell whether the till's refund has arrived, and repeats it.
    chain.send_ok(TEA_SHOP, refund(1200, "a"));
    chain.fails(MANAGER, refund(1, "a"), "reference_used");
    assert_eq!(chain.balance_of(ALICE, POINT), before[1] + 1200);
    assert_eq!(chain.limits_left(NEW_TILL), Some((800, 800, 300)));
    assert_eq!(chain.limits_left(MANAGER), Some((1000, 500, 800)));
    assert_eq!(chain.limits_left(TEA_SHOP), None);

    // A higher limit of the till does not raise the manager's.
    chain.send_ok(MANAGER, approve_till(9000));
    chain.fails(NEW_TILL, refund(801, "b"), "daily_limit");
    chain.send_ok(MANAGER, refund(800, "b"));

    chain.advance_time(DAY);
    chain.fails(NEW_TILL, refund(1001, "c"), "above_payment");
    chain.send_ok(NEW_TILL, refund(None, "c"));
    let after = [TEA_SHOP, ALICE].map(|who| chain.balance_of(who, POINT));
    assert_eq!(after, [before[0] - 3000, before[1] + 3000]);
}

#[test]
fn refund_limit_ends_with_its_manager_and_with_the_till() {
    let manager = account(MANAGER);
    let till = account(NEW_TILL);
    let set_till = |daily_limit| Membership::SetTill {
        merchant: account(TEA_SHOP),
        account: till,
        daily_limit,
    };

    for changes in [
        vec![set_till(Some(9)).body()],
        vec![grant_staff_right(NEW_TILL, Right::Till, 9)],
        vec![set_till(None).body(), set_till(Some(9)).body()],
        vec![
            Membership::Dismiss { account: manager }.body(),
            set_till(Some(9)).body(),
        ],
    ] {
        let mut chain = Chain::with_paid_bill();
        for change in changes {
            chain.send_ok(TEA_SHOP, change);
        }
        chain.fails(NEW_TILL, refund(1, "a"), "daily_limit");
    }
}

#[test]
fn refund_needs_the_funds_of_a_merchant_that_is_not_frozen() {
    let mut chain = Chain::with_paid_bill();
    let mut frozen = chain.copy();
    frozen.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    frozen.fails(NEW_TILL, refund(1, "a"), "member_not_active");

    let all = chain.balance_of(TEA_SHOP, POINT);
    chain.send_ok(
        TEA_SHOP,
        transfer_asset_action(account(MANAGER), POINT, all),
    );
    chain.fails(NEW_TILL, refund(1, "a"), "shop_lacks_funds");

    // Finance staff can still pay from their own account, as they did under protocol 5.
    chain.send_ok(MANAGER, refund(None, "a"));
    assert_eq!(chain.balance_of(MANAGER, POINT), all - 3000);
}

#[test]
fn refund_in_points_by_an_older_till_counts_with_its_value() {
    let mut chain = Chain::with_paid_bill();
    let payment = Reader(&chain.state).get(&crate::bills::PAYMENTS, &bill());
    let reference = format!("credit:{}", payment.unwrap().unwrap().transaction);
    let credit = award(TEA_SHOP, &reference, wallet_customer(ALICE), 10);

    let mut refunded_first = chain.copy();
    refunded_first.send_ok(NEW_TILL, refund(1, "a"));
    refunded_first.fails(TILL, credit.clone(), "entry_conflict");

    chain.send_ok(TILL, credit);
    assert_eq!(chain.refunded(), "1000");
    chain.fails(TEA_SHOP, refund(2001, "a"), "above_payment");
    chain.send_ok(TEA_SHOP, refund(500, "a"));
    chain.send_ok(NEW_TILL, refund(None, "b"));
    assert_eq!(chain.refunded(), "3000");
}

#[test]
fn cash_note_needs_a_till_and_counts_once() {
    let mut chain = Chain::with_paid_bill();
    let note = |units| {
        Mall::NoteCash(CashNote::new(
            account(TEA_SHOP),
            "sale".into(),
            units,
            "cash".into(),
        ))
        .body()
    };

    chain.fails(ALICE, note(500), "no_right");
    chain.fails(NEW_TILL, note(0), "out_of_bounds");
    chain.send_ok(NEW_TILL, note(500));
    chain.send_ok(NEW_TILL, note(500));
    chain.fails(NEW_TILL, note(600), "reference_used");
}

#[test]
fn names_count_characters_from_protocol_6() {
    let product = |letters: usize| {
        let mut listing = single_variant_listing("tea", 100, 1);
        listing.details.category = "茶".repeat(letters);
        listing.variants[0].name = "ช".repeat(letters);
        list_products_action(TEA_SHOP, vec![listing])
    };
    let mut chain = protocol_5_chain_with_shops();
    if chain.protocol_version() == 5 {
        assert!(
            chain
                .failure_reason(TEA_SHOP, product(11))
                .contains("each byte counts")
        );
    }

    let mut chain = chain.upgraded_to(6);
    chain.send_ok(TEA_SHOP, product(32));
    chain.fails(TEA_SHOP, product(33), "out_of_bounds");

    let admission = Membership::Admit {
        account: account(DAVE),
        name: "店".repeat(64),
        roles: vec![Role::Merchant],
        deposit: 0,
    };
    let points = Points::Create {
        symbol: "LONG".into(),
        name: "分".repeat(32),
        decimals: 0,
        fingerprint: [0; 32],
    };
    chain.send_ok(COUNCIL, admission.body());
    chain.send_ok(DAVE, points.body());
}
