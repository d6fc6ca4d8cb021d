//! Tests of the releases, the dividends and the rewards.

use crate::rewards::{Attestors, Budget, NodeFigures, NodeReward, Registration};
use crate::tests::fixtures::association::*;

fn noon_utc_ms(year: i32, month: u8, day: u8) -> u64 {
    let date = time::Date::from_calendar_date(year, month.try_into().unwrap(), day).unwrap();
    date.with_hms(12, 0, 0)
        .unwrap()
        .assume_utc()
        .unix_timestamp() as u64
        * 1000
}

impl Chain {
    fn accrued_dividends(&self, who: u8) -> u64 {
        Reader(&self.state)
            .accrued(&account(who), Time(self.last_block_time_ms()))
            .unwrap()
    }

    fn claimable_rewards(&self, who: u8) -> u64 {
        self.query_module::<rewards::Earnings>("rewards", json!({ "earnings": account(who) }))
            .claimable
    }
}

#[test]
fn allocations_release_monthly_across_leap_year() {
    let mut chain = Chain::with_unlisted_wmall();
    chain.advance_time_to(noon_utc_ms(2027, 8, 31) - 1);
    assert_eq!(
        (
            chain.equity_overview().earning,
            chain.send_for_result_code(FOUNDER, Equity::List.body())
        ),
        (0, Code::NotCouncil as u16)
    );

    chain.now -= 1;
    chain.send_ok(COUNCIL, Equity::List.body());
    assert_eq!(
        [Equity::List.body(), create_wmall()]
            .map(|again| chain.send_for_result_code(COUNCIL, again)),
        [1303, 1301]
    );

    let accounts = [11, 12, 13, 14, 15, 16]
        .map(account)
        .into_iter()
        .chain([foundation()]);
    let balances = |chain: &Chain| {
        Vec::from_iter(accounts.clone().map(|id| chain.account_balance(&id, WMALL)))
    };
    let table = |month: u64| {
        let [large, small] =
            [150, 100].map(|millions| millions * 1_000_000 * ONE_WMALL * (month / 3).min(12) / 12);
        vec![
            if month < 6 { 10 } else { 100 } * 1_000_000 * ONE_WMALL,
            large,
            large,
            large,
            small,
            small,
            large,
        ]
    };

    for month in 1..=37 {
        // WMALL was listed on the 31st of a month, so each monthly release falls on the last day of
        // a month.
        let year = 2027 + (month as i32 + 7) / 12;
        let number = (month as u8 + 7) % 12 + 1;
        let february = if year == 2028 { 29 } else { 28 };
        let day = [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][usize::from(number) - 1];

        chain.advance_time_to(noon_utc_ms(year, number, day) - 9);
        chain.now = noon_utc_ms(year, number, day) - 2 - chain.sequence;
        chain.run_empty_block_after(1);
        assert_eq!(
            balances(&chain),
            table(month - 1),
            "just before month {month}"
        );

        chain.advance_time(1);
        assert_eq!(balances(&chain), table(month), "month {month}");
        assert_eq!(
            (
                chain.equity_overview().earning,
                chain.check_supply_and_count_burnt_wmall()
            ),
            (table(month).iter().sum(), 0)
        );
    }

    let issue = Act::Issue {
        asset: WMALL,
        to: account(FOUNDER),
        units: 1,
    }
    .body();
    assert_eq!(
        chain.send_for_result_code(COUNCIL, issue),
        Code::NotIssuer as u16
    );

    chain.send_ok(
        FOUNDER,
        Act::Burn {
            asset: WMALL,
            units: 7,
        }
        .body(),
    );
    assert_eq!(chain.check_supply_and_count_burnt_wmall(), 7);
}

#[test]
fn validator_rewards_follow_attendance_for_ten_years() {
    let mut chain = Chain::with_listed_wmall(&[ALICE]);
    let listed_ms = chain.equity_overview().listed_ms.unwrap();
    let total = 100_000_000 * ONE_WMALL;
    for running in [
        &GENESIS_VALIDATORS[..],
        &GENESIS_VALIDATORS[..3],
        &GENESIS_VALIDATORS[..1],
    ] {
        chain.answer_roll_call(running);
        chain.advance_time(HOUR);
    }

    chain.advance_time(DAY);
    let paid = GENESIS_VALIDATORS.map(|who| chain.balance_of(who, WMALL));
    let day = total / 3652;
    assert_eq!(paid.iter().sum::<u64>(), day);
    assert!(
        paid.iter()
            .zip([2, 2, 2, 1])
            .all(|(units, calls)| units.abs_diff(day * calls / 7) <= 2),
        "{paid:?}"
    );

    chain.advance_time_to(months_after(listed_ms, 120) - 2 * HOUR);
    chain.answer_roll_call(&GENESIS_VALIDATORS);
    (0..2).for_each(|_| chain.advance_time(HOUR));
    assert_eq!(
        GENESIS_VALIDATORS
            .map(|who| chain.balance_of(who, WMALL))
            .iter()
            .sum::<u64>(),
        total
    );
}

#[test]
fn dividends_are_time_weighted_and_within_income() {
    let mut chain = Chain::with_listed_wmall(&[ALICE, TEA_SHOP]);
    chain.send_ok(TEA_SHOP, lock_wmall_action(4_000_000));
    chain.send_ok(BOB, withdraw(900_000, "a"));
    chain.send_ok(GATEWAY, Reserve::Pay { withdrawal: 1 }.body());
    chain.send_ok(
        FINANCE_STAFF,
        transfer_asset_action(income_account(), POINT, 959_100),
    );
    assert_eq!(
        (
            chain.equity_overview().unsplit,
            chain.account_balance(&fee_pot(), POINT)
        ),
        (960_000, 0)
    );

    // Dividends depend on how long WMALL is held. Bob holds half of all WMALL twice: first for only
    // the second in which the income is split, and then for an hour.
    let all = 5_000_000 * ONE_WMALL;
    chain.advance_time_to(chain.equity_overview().listed_ms.unwrap() + DAY - 500);
    for (held_ms, earned) in [(1000, 2), (HOUR, 10_002)] {
        chain.send_ok(ALICE, transfer_asset_action(account(BOB), WMALL, all));
        (0..2).for_each(|_| chain.advance_time(held_ms / 2));
        chain.send_ok(BOB, transfer_asset_action(account(ALICE), WMALL, all));
        assert!(
            (earned - 2..=earned).contains(&chain.accrued_dividends(BOB)),
            "{}",
            chain.accrued_dividends(BOB)
        );
    }

    chain.advance_time(DAY);
    let expected = [(ALICE, 229_998), (TEA_SHOP, 240_000), (BOB, 10_001)];
    for (who, units) in expected {
        let before = chain.balance_of(who, POINT);
        assert_eq!(
            [0; 2].map(|_| chain.send_for_result_code(who, Equity::Claim.body())),
            [0, 1304]
        );
        assert!(
            (chain.balance_of(who, POINT) - before).abs_diff(units) <= 2,
            "{who}"
        );
    }

    let equity::Overview {
        income,
        treasury_point,
        buyback_funds,
        ..
    } = chain.equity_overview();
    assert_eq!(
        (income.dividends, buyback_funds, treasury_point),
        (480_000, 192_000, 288_000)
    );
    assert!((479_997..=480_000).contains(&income.claimed));
}

/// One party is the merchant, its community, the consumer and the only holder.
#[test]
fn wash_trading_is_never_profitable() {
    for (dividend, buyback, community) in [
        (5000, 2000, 2000),
        (0, 0, 10_000),
        (10_000, 0, 0),
        (3333, 3333, 5000),
    ] {
        let mut chain = Chain::with_listed_wmall(&[TEA_SHOP]);
        let changes = [
            ("equity.dividend_bps", dividend),
            ("equity.buyback_bps", buyback),
            ("rewards.community_bps", community),
            ("rewards.max_rebate_bps", 9000),
        ];
        changes
            .into_iter()
            .for_each(|(name, value)| chain.send_ok(COUNCIL, set_parameter_action(name, value)));
        chain.send_ok(
            COUNCIL,
            Decision::Membership {
                keys: GENESIS_VALIDATORS.map(test_public_key).into(),
                joining: vec![],
            }
            .body(),
        );
        chain.send_ok(COUNCIL, admit_member(18, Role::Community));
        chain.send_ok(
            COUNCIL,
            Rewards::SetBudget(Budget {
                trade: STARTING_FUNDS,
                storage: 0,
            })
            .body(),
        );
        chain.send_ok(
            BOB,
            transfer_asset_action(treasury(), POINT, STARTING_FUNDS),
        );
        chain.advance_time(1);
        chain.send_ok(
            TEA_SHOP,
            Rewards::Join {
                community: Some(account(18)),
            }
            .body(),
        );

        chain.send_ok(TEA_SHOP, set_mode(TEA_SHOP, FeeMode::Spread));
        for body in [
            buy(TEA_SHOP, 5000),
            sell(TEA_SHOP, 5000),
            buy(TEA_SHOP, 3),
            sell(TEA_SHOP, 3),
        ] {
            chain.send_ok(ALICE, body);
        }
        let paid = STARTING_FUNDS - chain.balance_of(ALICE, POINT);

        (0..3).for_each(|_| chain.advance_time(30 * DAY));
        let rewards = chain.claimable_rewards(TEA_SHOP) + chain.claimable_rewards(18);
        let income = chain.equity_overview().income;
        assert_eq!(
            (rewards > 0, chain.claimable_rewards(18) > 0),
            (dividend < 10_000, community > 0)
        );
        assert!(
            rewards * 10 <= (paid - income.dividends - income.buyback) * 9,
            "{rewards} of {paid}, {income:?}"
        );
    }
}

#[test]
fn trade_budget_is_shared_in_proportion_to_fees() {
    let mut chain = Chain::with_listed_wmall(&[BOB]);
    chain.send_ok(
        COUNCIL,
        Rewards::SetBudget(Budget {
            trade: 200,
            storage: 0,
        })
        .body(),
    );

    // These purchases pay fees of 3,000 and 999 units. Four fifths of each fee count towards the
    // rewards.
    for (merchant, units) in [(TEA_SHOP, 6000), (NOODLE_SHOP, 54_000)] {
        chain.send_ok(merchant, set_mode(merchant, FeeMode::Spread));
        chain.send_ok(ALICE, buy(merchant, units));
    }

    chain.advance_time(DAY);
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, Rewards::Claim.body()),
        1400
    );
    chain.advance_time(30 * DAY);
    assert_eq!(
        [TEA_SHOP, NOODLE_SHOP].map(|who| chain.claimable_rewards(who)),
        [150, 50]
    );

    let before = chain.balance_of(TEA_SHOP, POINT);
    assert_eq!(
        [0; 2].map(|_| chain.send_for_result_code(TEA_SHOP, Rewards::Claim.body())),
        [0, 1400]
    );
    assert_eq!(chain.balance_of(TEA_SHOP, POINT), before + 150);
}

#[test]
fn storage_rewards_need_attestors_and_verified_bytes() {
    let mut chain = Chain::with_listed_wmall(&[ALICE]);
    chain.send_ok(
        BOB,
        transfer_asset_action(treasury(), POINT, STARTING_FUNDS),
    );
    chain.send_ok(
        COUNCIL,
        Rewards::SetBudget(Budget {
            trade: 0,
            storage: 9000,
        })
        .body(),
    );
    chain.send_ok(
        COUNCIL,
        Rewards::SetAttestors(Attestors {
            accounts: [1, 2, 3].map(account).into(),
            threshold: 2,
        })
        .body(),
    );

    let id = chain.id;
    let register = |disk: u8, signer: u8, signed_ms| {
        let signature =
            Ed25519Signer(key(signer)).sign(&Registration::message(&id, &account(disk), signed_ms));
        Rewards::Register(vec![Registration {
            disk: test_public_key(disk),
            account: account(disk),
            signed_ms,
            signature,
        }])
        .body()
    };
    (50..55).for_each(|disk| chain.send_ok(BOB, register(disk, disk, 5)));
    for bad in [
        register(50, 50, 5),
        register(50, 51, 6),
        register(50, 50, START_TIME_MS + DAY),
    ] {
        assert_eq!(chain.send_for_result_code(BOB, bad), 1403);
    }

    let node = |disk: u8,
                [unprotected_bytes, double_bytes]: [u64; 2],
                (passed, failed),
                availability_bps| {
        NodeFigures {
            node: format!("data-{disk}"),
            disk: test_public_key(disk),
            unprotected_bytes,
            single_bytes: 0,
            double_bytes,
            passed,
            failed,
            availability_bps,
        }
    };
    let honest = vec![
        node(50, [0, 4000], (9, 0), 10_000),
        node(51, [4000, 0], (9, 0), 10_000),
        node(52, [0, 16_000], (5, 5), 5000),
        node(53, [0, 4000], (0, 0), 10_000),
        node(55, [0, 4000], (9, 0), 10_000),
    ];
    let mut inflated = honest.clone();
    inflated[1].double_bytes = u64::MAX;
    inflated.insert(4, node(54, [0, 4000], (9, 0), 10_000));
    let report = |period, nodes: &Vec<_>| {
        Rewards::Report {
            period,
            nodes: nodes.clone(),
        }
        .body()
    };

    assert_eq!(chain.send_for_result_code(1, report(1, &honest)), 1402);
    chain.advance_time(30 * DAY);
    assert_eq!(chain.send_for_result_code(4, report(1, &honest)), 1401);

    [(1, &honest), (2, &inflated), (2, &inflated)]
        .into_iter()
        .for_each(|(who, nodes)| chain.send_ok(who, report(1, nodes)));
    chain.advance_time(30 * DAY);
    assert_eq!(
        Vec::from_iter((50..56).map(|disk| chain.claimable_rewards(disk))),
        [4000, 1000, 4000, 0, 0, 0]
    );
    assert_eq!(
        chain
            .query_module::<Vec<NodeReward>>("rewards", json!({ "nodes": { "period": 1 } }))
            .len(),
        5
    );

    chain.send_ok(2, report(2, &inflated));
    assert_eq!(rewards::is_unattested(Reader(&chain.state)), Ok(false));
    chain.advance_time(30 * DAY);
    assert_eq!(
        (
            chain.claimable_rewards(51),
            rewards::is_unattested(Reader(&chain.state))
        ),
        (1000, Ok(true))
    );
}

#[test]
fn largest_reports_are_paid_within_work_limit() {
    let mut chain = Chain::with_listed_wmall(&[ALICE]);
    chain.send_ok(
        BOB,
        transfer_asset_action(treasury(), POINT, STARTING_FUNDS),
    );
    chain.send_ok(
        COUNCIL,
        Rewards::SetBudget(Budget {
            trade: 0,
            storage: 400,
        })
        .body(),
    );
    chain.send_ok(
        COUNCIL,
        Rewards::SetAttestors(Attestors {
            accounts: (0..7).map(account).collect(),
            threshold: 4,
        })
        .body(),
    );

    let mut nodes = Vec::new();
    for number in 0..rewards::MAX_NODES {
        let signer = SigningKey::from(*blake3::hash(&number.to_le_bytes()).as_bytes());
        let disk = signer.verification_key().into();
        let account = AccountId::of(&disk);
        let signed_ms = 1;
        let signature = signer
            .sign(&Registration::message(&chain.id, &account, signed_ms))
            .to_bytes();
        chain.send_ok(
            BOB,
            Rewards::Register(vec![Registration {
                disk,
                account,
                signed_ms,
                signature,
            }])
            .body(),
        );

        let [unprotected_bytes, single_bytes, double_bytes] = [u64::MAX; 3];
        let node = format!("{number:064}");
        nodes.push(NodeFigures {
            node,
            disk,
            unprotected_bytes,
            single_bytes,
            double_bytes,
            passed: 1,
            failed: 0,
            availability_bps: 10_000,
        });
    }

    chain.advance_time(30 * DAY);
    for who in 0..7 {
        let transaction = chain.signed_by(
            who,
            Rewards::Report {
                period: 1,
                nodes: nodes.clone(),
            }
            .body(),
        );
        assert!(Transaction::check(&encode(&transaction), &chain.id, &Zip215).is_ok());
        assert_eq!(chain.run_single_transaction(transaction), Ok((0, 0)));
    }

    chain.advance_time(30 * DAY);
    let paid: Vec<NodeReward> = chain.query_module("rewards", json!({ "nodes": { "period": 1 } }));
    assert_eq!(
        Vec::from_iter(paid.iter().map(|node| node.reward)),
        [1; 400]
    );
}
