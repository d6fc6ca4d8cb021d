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
    fn dividends(&self, who: u8) -> u64 {
        Reader(&self.state)
            .accrued(&account(who), Time(self.time()))
            .unwrap()
    }

    fn claimable(&self, who: u8) -> u64 {
        self.ask::<rewards::Earnings>("rewards", json!({ "earnings": account(who) }))
            .claimable
    }
}

#[test]
fn allocations_release_monthly_across_leap_year() {
    let mut chain = Chain::unlisted();
    chain.pass_until(noon_utc_ms(2027, 8, 31) - 1);
    assert_eq!(
        (
            chain.equity().earning,
            chain.code(FOUNDER, Equity::List.body())
        ),
        (0, Code::NotCouncil as u16)
    );

    chain.now -= 1;
    chain.ok(COUNCIL, Equity::List.body());
    assert_eq!(
        [Equity::List.body(), create_wmall()].map(|again| chain.code(COUNCIL, again)),
        [1303, 1301]
    );

    let accounts = [11, 12, 13, 14, 15, 16]
        .map(account)
        .into_iter()
        .chain([foundation()]);
    let balances =
        |chain: &Chain| Vec::from_iter(accounts.clone().map(|id| chain.held(&id, WMALL)));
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

        chain.pass_until(noon_utc_ms(year, number, day) - 9);
        chain.now = noon_utc_ms(year, number, day) - 2 - chain.sequence;
        chain.wait(1);
        assert_eq!(
            balances(&chain),
            table(month - 1),
            "just before month {month}"
        );

        chain.pass(1);
        assert_eq!(balances(&chain), table(month), "month {month}");
        assert_eq!(
            (chain.equity().earning, chain.burnt()),
            (table(month).iter().sum(), 0)
        );
    }

    let issue = Act::Issue {
        asset: WMALL,
        to: account(FOUNDER),
        units: 1,
    }
    .body();
    assert_eq!(chain.code(COUNCIL, issue), Code::NotIssuer as u16);

    chain.ok(
        FOUNDER,
        Act::Burn {
            asset: WMALL,
            units: 7,
        }
        .body(),
    );
    assert_eq!(chain.burnt(), 7);
}

#[test]
fn validator_rewards_follow_attendance_for_ten_years() {
    let mut chain = Chain::listed(&[ALICE]);
    let listed_ms = chain.equity().listed_ms.unwrap();
    let total = 100_000_000 * ONE_WMALL;
    for running in [&SEATS[..], &SEATS[..3], &SEATS[..1]] {
        chain.answer_roll_call(running);
        chain.pass(HOUR);
    }

    chain.pass(DAY);
    let paid = SEATS.map(|who| chain.has(who, WMALL));
    let day = total / 3652;
    assert_eq!(paid.iter().sum::<u64>(), day);
    assert!(
        paid.iter()
            .zip([2, 2, 2, 1])
            .all(|(units, calls)| units.abs_diff(day * calls / 7) <= 2),
        "{paid:?}"
    );

    chain.pass_until(months_after(listed_ms, 120) - 2 * HOUR);
    chain.answer_roll_call(&SEATS);
    (0..2).for_each(|_| chain.pass(HOUR));
    assert_eq!(
        SEATS.map(|who| chain.has(who, WMALL)).iter().sum::<u64>(),
        total
    );
}

#[test]
fn dividends_are_time_weighted_and_within_income() {
    let mut chain = Chain::listed(&[ALICE, TEA]);
    chain.ok(TEA, lock(4_000_000));
    chain.ok(BOB, withdraw(900_000, "a"));
    chain.ok(GATEWAY, Reserve::Pay { withdrawal: 1 }.body());
    chain.ok(FINANCE, give(income_account(), POINT, 959_100));
    assert_eq!(
        (chain.equity().unsplit, chain.held(&fee_pot(), POINT)),
        (960_000, 0)
    );

    // Dividends depend on how long WMALL is held. Bob holds half of all WMALL twice: first for only
    // the second in which the income is split, and then for an hour.
    let all = 5_000_000 * ONE_WMALL;
    chain.pass_until(chain.equity().listed_ms.unwrap() + DAY - 500);
    for (held_ms, earned) in [(1000, 2), (HOUR, 10_002)] {
        chain.ok(ALICE, give(account(BOB), WMALL, all));
        (0..2).for_each(|_| chain.pass(held_ms / 2));
        chain.ok(BOB, give(account(ALICE), WMALL, all));
        assert!(
            (earned - 2..=earned).contains(&chain.dividends(BOB)),
            "{}",
            chain.dividends(BOB)
        );
    }

    chain.pass(DAY);
    let expected = [(ALICE, 229_998), (TEA, 240_000), (BOB, 10_001)];
    for (who, units) in expected {
        let before = chain.has(who, POINT);
        assert_eq!(
            [0; 2].map(|_| chain.code(who, Equity::Claim.body())),
            [0, 1304]
        );
        assert!(
            (chain.has(who, POINT) - before).abs_diff(units) <= 2,
            "{who}"
        );
    }

    let equity::Overview {
        income,
        treasury_point,
        buyback_funds,
        ..
    } = chain.equity();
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
        let mut chain = Chain::listed(&[TEA]);
        let changes = [
            ("equity.dividend_bps", dividend),
            ("equity.buyback_bps", buyback),
            ("rewards.community_bps", community),
            ("rewards.max_rebate_bps", 9000),
        ];
        changes
            .into_iter()
            .for_each(|(name, value)| chain.ok(COUNCIL, set(name, value)));
        chain.ok(
            COUNCIL,
            Decision::Membership {
                keys: SEATS.map(public).into(),
                joining: vec![],
            }
            .body(),
        );
        chain.ok(COUNCIL, admit(18, Role::Community));
        chain.ok(
            COUNCIL,
            Rewards::SetBudget(Budget {
                trade: FUNDS,
                storage: 0,
            })
            .body(),
        );
        chain.ok(BOB, give(treasury(), POINT, FUNDS));
        chain.pass(1);
        chain.ok(
            TEA,
            Rewards::Join {
                community: Some(account(18)),
            }
            .body(),
        );

        chain.ok(TEA, set_mode(TEA, FeeMode::Spread));
        for body in [buy(TEA, 5000), sell(TEA, 5000), buy(TEA, 3), sell(TEA, 3)] {
            chain.ok(ALICE, body);
        }
        let paid = FUNDS - chain.has(ALICE, POINT);

        (0..3).for_each(|_| chain.pass(30 * DAY));
        let rewards = chain.claimable(TEA) + chain.claimable(18);
        let income = chain.equity().income;
        assert_eq!(
            (rewards > 0, chain.claimable(18) > 0),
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
    let mut chain = Chain::listed(&[BOB]);
    chain.ok(
        COUNCIL,
        Rewards::SetBudget(Budget {
            trade: 200,
            storage: 0,
        })
        .body(),
    );

    // These purchases pay fees of 3,000 and 999 units. Four fifths of each fee count towards the
    // rewards.
    for (merchant, units) in [(TEA, 6000), (NOODLE, 54_000)] {
        chain.ok(merchant, set_mode(merchant, FeeMode::Spread));
        chain.ok(ALICE, buy(merchant, units));
    }

    chain.pass(DAY);
    assert_eq!(chain.code(TEA, Rewards::Claim.body()), 1400);
    chain.pass(30 * DAY);
    assert_eq!([TEA, NOODLE].map(|who| chain.claimable(who)), [150, 50]);

    let before = chain.has(TEA, POINT);
    assert_eq!(
        [0; 2].map(|_| chain.code(TEA, Rewards::Claim.body())),
        [0, 1400]
    );
    assert_eq!(chain.has(TEA, POINT), before + 150);
}

#[test]
fn storage_rewards_need_attestors_and_verified_bytes() {
    let mut chain = Chain::listed(&[ALICE]);
    chain.ok(BOB, give(treasury(), POINT, FUNDS));
    chain.ok(
        COUNCIL,
        Rewards::SetBudget(Budget {
            trade: 0,
            storage: 9000,
        })
        .body(),
    );
    chain.ok(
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
            disk: public(disk),
            account: account(disk),
            signed_ms,
            signature,
        }])
        .body()
    };
    (50..55).for_each(|disk| chain.ok(BOB, register(disk, disk, 5)));
    for bad in [
        register(50, 50, 5),
        register(50, 51, 6),
        register(50, 50, NOW + DAY),
    ] {
        assert_eq!(chain.code(BOB, bad), 1403);
    }

    let node = |disk: u8,
                [unprotected_bytes, double_bytes]: [u64; 2],
                (passed, failed),
                availability_bps| {
        NodeFigures {
            node: format!("data-{disk}"),
            disk: public(disk),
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

    assert_eq!(chain.code(1, report(1, &honest)), 1402);
    chain.pass(30 * DAY);
    assert_eq!(chain.code(4, report(1, &honest)), 1401);

    [(1, &honest), (2, &inflated), (2, &inflated)]
        .into_iter()
        .for_each(|(who, nodes)| chain.ok(who, report(1, nodes)));
    chain.pass(30 * DAY);
    assert_eq!(
        Vec::from_iter((50..56).map(|disk| chain.claimable(disk))),
        [4000, 1000, 4000, 0, 0, 0]
    );
    assert_eq!(
        chain
            .ask::<Vec<NodeReward>>("rewards", json!({ "nodes": { "period": 1 } }))
            .len(),
        5
    );

    chain.ok(2, report(2, &inflated));
    assert_eq!(rewards::is_unattested(Reader(&chain.state)), Ok(false));
    chain.pass(30 * DAY);
    assert_eq!(
        (
            chain.claimable(51),
            rewards::is_unattested(Reader(&chain.state))
        ),
        (1000, Ok(true))
    );
}

#[test]
fn largest_reports_are_paid_within_work_limit() {
    let mut chain = Chain::listed(&[ALICE]);
    chain.ok(BOB, give(treasury(), POINT, FUNDS));
    chain.ok(
        COUNCIL,
        Rewards::SetBudget(Budget {
            trade: 0,
            storage: 400,
        })
        .body(),
    );
    chain.ok(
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
        chain.ok(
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

    chain.pass(30 * DAY);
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
        assert_eq!(chain.one(transaction), Ok((0, 0)));
    }

    chain.pass(30 * DAY);
    let paid: Vec<NodeReward> = chain.ask("rewards", json!({ "nodes": { "period": 1 } }));
    assert_eq!(
        Vec::from_iter(paid.iter().map(|node| node.reward)),
        [1; 400]
    );
}
