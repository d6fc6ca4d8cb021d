//! Sets each parameter of the loyalty modules to both ends of its range, and checks its effect.

use wmall_ledger::Runtime;

use crate::tests::fixtures::consortium::*;

/// Sets one parameter on a running consortium, and checks its effect.
fn check_parameter(name: &str, value: u64) {
    let mut chain = Chain::consortium();
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 100));

    chain.send_ok(
        COUNCIL,
        crate::council::Act::ModuleParameters(vec![(name.into(), value)]).body(),
    );
    chain.send_ok(
        COUNCIL,
        crate::council::Act::Membership {
            keys: (20..24).map(test_public_key).collect(),
            joining: vec![],
        }
        .body(),
    );
    chain.epoch = Epoch(1);
    chain.run_empty_block_after(DAY);

    let ms = value.saturating_mul(1000);
    let share = |units: u64| units * value / 10_000;
    let is_paid = |chain: &Chain| chain.closed_statement(TEA_SHOP, 1).unwrap().paid.is_some();
    let flips_after = |chain: &mut Chain, holds: &dyn Fn(&Chain) -> bool| {
        chain.run_empty_block_after(ms - 1);
        assert!(!holds(chain));
        chain.run_empty_block_after(1);
        assert!(holds(chain));
    };

    match name {
        "reserve.max_deposit" => {
            let largest = value.min(100_000_000_000);
            assert_eq!(
                chain.send_for_result_code(GATEWAY, attest_gateway_deposit(BOB, value + 1, "a")),
                1002
            );
            chain.send_ok(GATEWAY, attest_gateway_deposit(BOB, largest, "a"));
        }
        "reserve.daily_limit" => {
            let codes = (0..11).map(|n| {
                chain.send_for_result_code(
                    GATEWAY,
                    attest_gateway_deposit(BOB, 10_000_000_000, &n.to_string()),
                )
            });
            assert_eq!(
                codes.filter(|code| *code == 0).count(),
                if value == 0 { 0 } else { 11 }
            );
        }
        "reserve.withdrawal_fee_bps" => {
            chain.send_ok(BOB, withdraw(10_000, "a"));
            chain.send_ok(GATEWAY, Reserve::Pay { withdrawal: 1 }.body());
            assert_eq!(chain.account_balance(&fee_pot(), POINT), share(10_000));
        }
        "reserve.withdrawal_deadline_s" => {
            chain.send_ok(BOB, withdraw(10_000, "a"));
            flips_after(&mut chain, &|chain| {
                chain.balance_of(BOB, POINT) == STARTING_FUNDS
            });
        }
        "exchange.rate_delay_s" => {
            chain.send_ok(TEA_SHOP, set_rate(TEA_SHOP, 1_100_000, DAY));
            let rate = Reader(&chain.state)
                .get(&crate::exchange::RATES, &account(TEA_SHOP))
                .unwrap()
                .unwrap();
            assert_eq!(
                [
                    ms + chain.last_block_time_ms() - 1,
                    ms + chain.last_block_time_ms()
                ]
                .map(|at| rate.at(at).price),
                [MERCHANT_RATES[0], 1_100_000]
            );
        }
        "exchange.max_change_bps" => {
            assert_eq!(
                [1, 0].map(|above| chain.send_for_result_code(
                    TEA_SHOP,
                    set_rate(
                        TEA_SHOP,
                        MERCHANT_RATES[0] + share(MERCHANT_RATES[0]) + above,
                        DAY
                    )
                )),
                [1102, 0]
            );
        }
        "exchange.max_validity_s" => {
            assert_eq!(
                [ms + 1, ms].map(|valid| chain
                    .send_for_result_code(TEA_SHOP, set_rate(TEA_SHOP, MERCHANT_RATES[0], valid))),
                [Code::OutOfBounds as u16, 0]
            );
        }
        "exchange.fee_bps" => {
            chain.send_ok(ALICE, sell(TEA_SHOP, 100));
            assert_eq!(
                chain.deposit(TEA_SHOP).open.total(LineKind::Fee),
                share(10_000)
            );
        }
        "exchange.spread_bps" => {
            chain.send_ok(TEA_SHOP, set_mode(TEA_SHOP, FeeMode::Spread));
            chain.send_ok(ALICE, sell(TEA_SHOP, 100));
            chain.send_ok(ALICE, buy(TEA_SHOP, 100));
            assert_eq!(
                chain.balance_of(ALICE, POINT),
                STARTING_FUNDS - 2 * share(10_000)
            );
        }
        "settlement.period_s" => {
            chain.run_empty_block_after(30 * DAY);
            flips_after(&mut chain, &|chain| {
                chain.closed_statement(TEA_SHOP, 2).is_some()
            });
        }
        "settlement.dispute_s" => {
            chain.run_empty_block_after(30 * DAY);
            flips_after(&mut chain, &is_paid);
        }
        "settlement.arbitration_s" => {
            chain.run_empty_block_after(30 * DAY);
            chain.send_ok(TEA_SHOP, dispute_statement(TEA_SHOP, 1));
            flips_after(&mut chain, &is_paid);
        }
        "settlement.grace_s" => {
            chain.send_ok(ALICE, buy(TEA_SHOP, 300));
            chain.send_ok(TEA_SHOP, award(TEA_SHOP, "b", wallet_customer(ALICE), 400));
            chain.send_ok(ALICE, sell(TEA_SHOP, 800));
            chain.run_empty_block_after(30 * DAY);
            assert_eq!(
                chain.deposit(TEA_SHOP).cover_by_ms,
                Some(chain.last_block_time_ms() + ms)
            );
        }
        "settlement.min_deposit" => {
            chain.run_empty_block_after(30 * DAY);
            assert_eq!(chain.deposit(TEA_SHOP).required, value.max(40_000));
        }
        _ => panic!("{name} has no test"),
    }

    // Periods still close, and consumers can still sell.
    let periods = chain.deposit(TEA_SHOP).open.number;
    chain.run_empty_block_after(400 * DAY);
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    assert!(chain.deposit(TEA_SHOP).open.number > periods);
    assert!(
        chain.balance_of(ALICE, points_asset_of(TEA_SHOP)) == 0
            || chain.send_for_result_code(ALICE, sell(TEA_SHOP, 1)) == 0
    );
}

#[test]
fn parameters_work_at_bounds_and_fail_beyond() {
    let is_business = |name: &str| {
        ["reserve.", "exchange.", "settlement."]
            .iter()
            .any(|module| name.starts_with(module))
    };

    for parameter in Modules
        .parameters()
        .iter()
        .filter(|parameter| is_business(parameter.name) && parameter.since == 2)
    {
        let name = parameter.name;
        let (min, max) = parameter.range;
        println!("{name}");
        [min, max]
            .into_iter()
            .for_each(|value| check_parameter(name, value));

        for beyond in min.checked_sub(1).into_iter().chain([max + 1]) {
            let set = crate::council::Act::ModuleParameters(vec![(name.into(), beyond)]);
            assert_eq!(
                Chain::without_members(json!({})).send_for_result_code(COUNCIL, set.body()),
                Code::OutOfBounds as u16
            );
        }
    }
}
