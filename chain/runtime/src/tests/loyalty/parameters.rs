//! Sets each parameter of the loyalty modules to both ends of its range, and checks its effect.

use wmall_ledger::Runtime;

use crate::tests::fixtures::consortium::*;

/// Sets one parameter on a running consortium, and checks its effect.
fn check_parameter(name: &str, value: u64) {
    let mut chain = Chain::consortium();
    chain.ok(TEA, award(TEA, "a", wallet(ALICE), 100));

    chain.ok(
        COUNCIL,
        crate::council::Act::ModuleParameters(vec![(name.into(), value)]).body(),
    );
    chain.ok(
        COUNCIL,
        crate::council::Act::Membership {
            keys: (20..24).map(public).collect(),
            joining: vec![],
        }
        .body(),
    );
    chain.epoch = Epoch(1);
    chain.wait(DAY);

    let ms = value.saturating_mul(1000);
    let share = |units: u64| units * value / 10_000;
    let is_paid = |chain: &Chain| chain.closed_statement(TEA, 1).unwrap().paid.is_some();
    let flips_after = |chain: &mut Chain, holds: &dyn Fn(&Chain) -> bool| {
        chain.wait(ms - 1);
        assert!(!holds(chain));
        chain.wait(1);
        assert!(holds(chain));
    };

    match name {
        "reserve.max_deposit" => {
            let largest = value.min(100_000_000_000);
            assert_eq!(chain.code(GATEWAY, attest(BOB, value + 1, "a")), 1002);
            chain.ok(GATEWAY, attest(BOB, largest, "a"));
        }
        "reserve.daily_limit" => {
            let codes =
                (0..11).map(|n| chain.code(GATEWAY, attest(BOB, 10_000_000_000, &n.to_string())));
            assert_eq!(
                codes.filter(|code| *code == 0).count(),
                if value == 0 { 0 } else { 11 }
            );
        }
        "reserve.withdrawal_fee_bps" => {
            chain.ok(BOB, withdraw(10_000, "a"));
            chain.ok(GATEWAY, Reserve::Pay { withdrawal: 1 }.body());
            assert_eq!(chain.held(&fee_pot(), POINT), share(10_000));
        }
        "reserve.withdrawal_deadline_s" => {
            chain.ok(BOB, withdraw(10_000, "a"));
            flips_after(&mut chain, &|chain| chain.has(BOB, POINT) == FUNDS);
        }
        "exchange.rate_delay_s" => {
            chain.ok(TEA, set_rate(TEA, 1_100_000, DAY));
            let rate = Reader(&chain.state)
                .get(&crate::exchange::RATES, &account(TEA))
                .unwrap()
                .unwrap();
            assert_eq!(
                [ms + chain.time() - 1, ms + chain.time()].map(|at| rate.at(at).price),
                [PRICES[0], 1_100_000]
            );
        }
        "exchange.max_change_bps" => {
            assert_eq!(
                [1, 0].map(|above| chain.code(
                    TEA,
                    set_rate(TEA, PRICES[0] + share(PRICES[0]) + above, DAY)
                )),
                [1102, 0]
            );
        }
        "exchange.max_validity_s" => {
            assert_eq!(
                [ms + 1, ms].map(|valid| chain.code(TEA, set_rate(TEA, PRICES[0], valid))),
                [Code::OutOfBounds as u16, 0]
            );
        }
        "exchange.fee_bps" => {
            chain.ok(ALICE, sell(TEA, 100));
            assert_eq!(chain.deposit(TEA).open.total(LineKind::Fee), share(10_000));
        }
        "exchange.spread_bps" => {
            chain.ok(TEA, set_mode(TEA, FeeMode::Spread));
            chain.ok(ALICE, sell(TEA, 100));
            chain.ok(ALICE, buy(TEA, 100));
            assert_eq!(chain.has(ALICE, POINT), FUNDS - 2 * share(10_000));
        }
        "settlement.period_s" => {
            chain.wait(30 * DAY);
            flips_after(&mut chain, &|chain| {
                chain.closed_statement(TEA, 2).is_some()
            });
        }
        "settlement.dispute_s" => {
            chain.wait(30 * DAY);
            flips_after(&mut chain, &is_paid);
        }
        "settlement.arbitration_s" => {
            chain.wait(30 * DAY);
            chain.ok(TEA, dispute(TEA, 1));
            flips_after(&mut chain, &is_paid);
        }
        "settlement.grace_s" => {
            chain.ok(ALICE, buy(TEA, 300));
            chain.ok(TEA, award(TEA, "b", wallet(ALICE), 400));
            chain.ok(ALICE, sell(TEA, 800));
            chain.wait(30 * DAY);
            assert_eq!(chain.deposit(TEA).cover_by_ms, Some(chain.time() + ms));
        }
        "settlement.min_deposit" => {
            chain.wait(30 * DAY);
            assert_eq!(chain.deposit(TEA).required, value.max(40_000));
        }
        _ => panic!("{name} has no test"),
    }

    // Periods still close, and consumers can still sell.
    let periods = chain.deposit(TEA).open.number;
    chain.wait(400 * DAY);
    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    assert!(chain.deposit(TEA).open.number > periods);
    assert!(chain.has(ALICE, asset(TEA)) == 0 || chain.code(ALICE, sell(TEA, 1)) == 0);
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
                Chain::bare(json!({})).code(COUNCIL, set.body()),
                Code::OutOfBounds as u16
            );
        }
    }
}
