//! Managers, their tills, the merchant's day, and cancelled bills.

use crate::bills::{Act as Bills, Bill};
use crate::mall::Act as Mall;
use crate::members::{Right, TillSettings};
use crate::tests::fixtures::consortium::*;

const MANAGER: u8 = BROKER;
const NEW_TILL: u8 = MARKET_MAKER;

fn result_of(chain: &mut Chain, who: u8, body: Body) -> &'static str {
    match chain.send_for_result_code(who, body) {
        0 => "ok",
        code => crate::result_code(code).name,
    }
}

fn award_as(chain: &mut Chain, who: u8, units: u64) -> &'static str {
    let body = award(
        TEA_SHOP,
        &chain.sequence.to_string(),
        member_number(1),
        units,
    );
    result_of(chain, who, body)
}

fn set_till(till: AccountId, daily_limit: Option<u64>) -> Body {
    Membership::SetTill {
        merchant: account(TEA_SHOP),
        account: till,
        daily_limit,
    }
    .body()
}

fn start_day_at_hour(hour: u16) -> Body {
    let settings = TillSettings {
        time_zone: "any".into(),
        day_start_minute: hour * 60,
        ..TillSettings::default()
    };
    Membership::SetTillSettings {
        merchant: account(TEA_SHOP),
        settings,
    }
    .body()
}

/// Returns a chain at noon UTC, whose tea shop has a manager with limits of 100 points and 7 units of POINT.
fn chain_with_manager() -> Chain {
    let mut chain = Chain::consortium().upgraded_to(5);
    chain.run_empty_block_after(DAY - chain.last_block_time_ms() % DAY + 12 * HOUR);

    let appointment = Membership::AppointManager {
        account: account(MANAGER),
        daily_amount: 7,
        daily_points: 100,
    };
    chain.send_ok(TEA_SHOP, appointment.body());
    chain.send_ok(MANAGER, set_till(account(NEW_TILL), Some(80)));
    chain
}

#[test]
fn manager_shares_its_points_limit_with_its_tills() {
    let chain = &mut chain_with_manager();
    assert_eq!(award_as(chain, NEW_TILL, 81), "daily_limit");
    assert_eq!(award_as(chain, NEW_TILL, 60), "ok");
    assert_eq!(award_as(chain, MANAGER, 40), "ok");

    chain.send_ok(MANAGER, set_till(account(NEW_TILL), None));
    chain.send_ok(MANAGER, set_till(account(NEW_TILL), Some(80)));
    assert_eq!(
        [NEW_TILL, MANAGER, TILL].map(|who| award_as(chain, who, 1)),
        ["daily_limit", "daily_limit", "ok"]
    );

    chain.send_ok(TEA_SHOP, deposit(TEA_SHOP, 100));
    let withdrawals =
        [8, 7].map(|units| result_of(chain, MANAGER, withdraw_excess_deposit(TEA_SHOP, units)));
    assert_eq!(withdrawals, ["daily_limit", "ok"]);
}

#[test]
fn manager_renews_the_rate_but_cannot_change_it() {
    let chain = &mut chain_with_manager();
    let price = MERCHANT_RATES[0];

    for (who, price, expected) in [
        (MANAGER, price, "ok"),
        (MANAGER, price + 1, "no_right"),
        (TEA_SHOP, price + 1, "ok"),
        (MANAGER, price, "no_right"),
        (MANAGER, price + 1, "no_right"),
    ] {
        assert_eq!(
            result_of(chain, who, set_rate(TEA_SHOP, price, DAY)),
            expected
        );
    }

    chain.run_empty_block_after(DAY);
    chain.send_ok(MANAGER, set_rate(TEA_SHOP, price + 1, DAY));
}

#[test]
fn offices_omit_only_the_suspended_employer() {
    let chain = &mut chain_with_manager();
    let appointment = Membership::Delegate {
        account: account(MANAGER),
        right: Right::Finance,
        daily_limit: 1,
    };
    chain.send_ok(NOODLE_SHOP, appointment.body());
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));

    let query = serde_json::json!({ "offices": account(MANAGER) });
    let offices: crate::members::Offices = chain.query_module("members", query);
    assert_eq!(offices.merchants, [account(NOODLE_SHOP)]);
}

#[test]
fn only_managers_set_tills_and_they_cannot_change_other_staff() {
    let chain = &mut chain_with_manager();
    for who in [TILL, FINANCE_STAFF, NOODLE_SHOP] {
        assert_eq!(
            result_of(chain, who, set_till(account(ALICE), Some(1))),
            "no_right"
        );
        assert_eq!(result_of(chain, who, start_day_at_hour(1)), "no_right");
    }

    let mut lookalike = account(FINANCE_STAFF);
    lookalike.0[31] ^= 1;
    for staff in [account(FINANCE_STAFF), account(MANAGER), lookalike] {
        for limit in [None, Some(1)] {
            assert_eq!(
                result_of(chain, MANAGER, set_till(staff, limit)),
                "no_right"
            );
        }
    }
}

#[test]
fn removed_or_demoted_manager_loses_its_tills() {
    let account = account(MANAGER);
    for end in [
        Membership::Dismiss { account },
        Membership::Delegate {
            account,
            right: Right::Finance,
            daily_limit: 1,
        },
    ] {
        let chain = &mut chain_with_manager();
        chain.send_ok(TEA_SHOP, end.body());

        assert_eq!(
            [NEW_TILL, MANAGER, TILL].map(|who| award_as(chain, who, 1)),
            ["no_right", "no_right", "ok"]
        );
    }

    let chain = &mut chain_with_manager();
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Revoked));
    chain.send_ok(COUNCIL, admit_member(TEA_SHOP, Role::Merchant));
    assert_eq!(award_as(chain, MANAGER, 1), "no_right");
}

#[test]
fn daily_limit_resets_once_at_the_merchants_midnight() {
    let chain = &mut chain_with_manager();
    chain.send_ok(MANAGER, start_day_at_hour(16));
    assert_eq!(award_as(chain, MANAGER, 100), "ok");

    chain.run_empty_block_after(5 * HOUR);
    assert_eq!(award_as(chain, MANAGER, 100), "ok");
    for hour in [0, 16, 20, 16] {
        chain.send_ok(MANAGER, start_day_at_hour(hour));
        assert_eq!(award_as(chain, MANAGER, 1), "daily_limit");
    }

    chain.run_empty_block_after(8 * HOUR);
    assert_eq!(award_as(chain, MANAGER, 1), "daily_limit");
}

#[test]
fn bill_is_either_paid_or_cancelled() {
    let bill = |units| Bill {
        merchant: account(TEA_SHOP),
        reference: "b".into(),
        units,
        in_points: false,
    };
    let pay = |units| {
        Bills::Pay {
            bill: bill(units),
            convert: Vec::new(),
            until_ms: u64::MAX,
        }
        .body()
    };
    let cancel = |units, as_till| {
        Mall::CancelBill {
            bill: bill(units),
            as_till,
        }
        .body()
    };
    let chain = &mut chain_with_manager();
    chain.send_ok(GATEWAY, attest_gateway_deposit(BOB, 100, "for bills"));

    for (who, body, expected) in [
        (ALICE, cancel(1, true), "no_right"),
        (ALICE, cancel(1, false), "ok"),
        (ALICE, pay(1), "bill_cancelled"),
        (BOB, pay(1), "ok"),
        (BOB, cancel(1, false), "too_late_to_cancel"),
        (TILL, cancel(1, true), "too_late_to_cancel"),
        (TILL, cancel(2, true), "ok"),
        (TILL, cancel(2, true), "ok"),
        (BOB, pay(2), "bill_cancelled"),
    ] {
        assert_eq!(result_of(chain, who, body), expected);
    }
}

#[test]
fn clients_know_the_limit_on_conversions() {
    let rules: Value =
        serde_json::from_str(include_str!("../../../../../tests/sdk/rules.json")).unwrap();
    assert_eq!(rules["max_conversions"], crate::mall::MAX_CONVERSIONS);
}
