//! Tries every action with every kind of sender, and tests what admission and delegation grant.

use wmall_ledger::{Fault, PERMITS};

use crate::tests::fixtures::consortium::*;

/// Gives everyone funds, points and a link, so that only the role can make an action fail.
fn fund_and_link(chain: &mut Chain, everyone: &[u8]) {
    for &who in everyone {
        let id = if who == COUNCIL {
            council()
        } else {
            account(who)
        };
        let member = MemberId([who; 16]);
        chain.send_ok(
            GATEWAY,
            Reserve::Attest {
                to: id,
                units: STARTING_FUNDS,
                reference: who.to_string(),
            }
            .body(),
        );
        chain.send_ok(
            TEA_SHOP,
            award(TEA_SHOP, &who.to_string(), Customer::Member(member), 100),
        );
        chain.send_ok(
            TEA_SHOP,
            Points::OfferLink {
                merchant: account(TEA_SHOP),
                member,
                account: id,
            }
            .body(),
        );
        chain.send_ok(who, accept_link(TEA_SHOP));
    }
}

#[test]
fn every_action_succeeds_for_exactly_its_roles() {
    let mut chain = Chain::consortium();
    let everyone = [
        TEA_SHOP,
        NOODLE_SHOP,
        GATEWAY,
        ARBITER,
        TILL,
        FINANCE_STAFF,
        ALICE,
        BROKER,
        MARKET_MAKER,
        COUNCIL,
    ];

    fund_and_link(&mut chain, &everyone);

    chain.send_ok(ALICE, mint_against_points(TEA_SHOP, 5));
    chain.send_ok(ALICE, return_points(TEA_SHOP, 5));
    chain.send_ok(TEA_SHOP, deposit(TEA_SHOP, 10));
    chain.run_empty_block_after(30 * DAY);
    chain.send_ok(NOODLE_SHOP, dispute_statement(NOODLE_SHOP, 1));
    chain.send_ok(ALICE, withdraw(10, "open"));

    let member = MemberId([ALICE; 16]);
    let tea = account(TEA_SHOP);
    let council = &[COUNCIL][..];
    let till = &[TEA_SHOP, TILL][..];
    let finance = &[TEA_SHOP, FINANCE_STAFF][..];
    let table: [(Body, &[u8]); 27] = [
        (admit_member(BOB, Role::Broker), council),
        (set_status(TEA_SHOP, Status::Suspended), council),
        (
            Membership::Delegate {
                account: account(BOB),
                right: Right::Till,
                daily_limit: 1,
            }
            .body(),
            &[TEA_SHOP, NOODLE_SHOP],
        ),
        (
            Membership::Dismiss {
                account: account(TILL),
            }
            .body(),
            &[TEA_SHOP],
        ),
        (award(TEA_SHOP, "new", wallet_customer(BOB), 1), till),
        (
            record_till_entry(
                TEA_SHOP,
                "new",
                Change::Reverse {
                    sale: ALICE.to_string(),
                    units: Some(1),
                },
            ),
            till,
        ),
        (
            record_till_entry(TEA_SHOP, "new", Change::Deduct { member, units: 1 }),
            till,
        ),
        (
            record_till_entry(TEA_SHOP, "new", Change::Redeem { member, units: 1 }),
            till,
        ),
        (offer_link(TEA_SHOP, 99, BOB), till),
        (
            Points::Redeem {
                merchant: tea,
                units: 1,
                reference: "new".into(),
            }
            .body(),
            &everyone,
        ),
        (accept_link(TEA_SHOP), &everyone),
        (return_points(TEA_SHOP, 1), &everyone),
        (
            Reserve::List {
                merchant: tea,
                ceiling: 1,
                haircut_bps: 0,
            }
            .body(),
            council,
        ),
        (attest_gateway_deposit(BOB, 1, "new"), &[GATEWAY]),
        (withdraw(1, "new"), &everyone),
        (Reserve::Pay { withdrawal: 1 }.body(), &[GATEWAY]),
        (Reserve::Decline { withdrawal: 1 }.body(), &[GATEWAY]),
        (mint_against_points(TEA_SHOP, 1), &everyone),
        (redeem_from_basket(TEA_SHOP, 1), &everyone),
        (set_rate(TEA_SHOP, MERCHANT_RATES[0], DAY), finance),
        (set_mode(TEA_SHOP, FeeMode::Spread), finance),
        (sell(TEA_SHOP, 1), &everyone),
        (buy(TEA_SHOP, 1), &everyone),
        (convert(TEA_SHOP, 1), &everyone),
        (deposit(TEA_SHOP, 1), finance),
        (withdraw_excess_deposit(TEA_SHOP, 1), finance),
        (dispute_statement(TEA_SHOP, 1), finance),
    ];

    let succeeding = |chain: &Chain, body: &Body| {
        Vec::from_iter(
            everyone
                .into_iter()
                .filter(|who| chain.copy().send_for_result_code(*who, body.clone()) == 0),
        )
    };
    for (body, expected) in &table {
        assert_eq!(
            succeeding(&chain, body),
            *expected,
            "{}",
            crate::describe(body)
        );
    }
    assert_eq!(
        succeeding(&chain, &rule_on_statement_dispute(NOODLE_SHOP, 1, 0)),
        [ARBITER]
    );

    let roles = vec![Role::Merchant, Role::Arbiter];
    chain.send_ok(
        COUNCIL,
        Membership::Admit {
            account: account(NOODLE_SHOP),
            name: "both".into(),
            roles,
            deposit: 0,
        }
        .body(),
    );
    assert_eq!(
        chain.send_for_result_code(NOODLE_SHOP, rule_on_statement_dispute(NOODLE_SHOP, 1, 0)),
        1206
    );

    let mut chain = Chain::without_members(json!({}));
    assert_eq!(succeeding(&chain, &founding_transactions()[0].1), council);

    founding_transactions()
        .into_iter()
        .take(7)
        .for_each(|(who, body)| chain.send_ok(who, body));
    assert_eq!(
        succeeding(&chain, &create_points("NEW", 0)),
        [TEA_SHOP, NOODLE_SHOP]
    );
    assert_eq!(
        chain.send_for_result_code(
            COUNCIL,
            Reserve::Open {
                symbol: "OTHER".into()
            }
            .body()
        ),
        1001
    );
}

#[test]
fn merchant_cannot_issue_its_points_directly() {
    let issue = Act::Issue {
        asset: points_asset_of(TEA_SHOP),
        to: account(TEA_SHOP),
        units: 1,
    };
    assert_eq!(
        Chain::consortium().send_for_result_code(TEA_SHOP, issue.body()),
        Code::NotIssuer as u16
    );
}

#[test]
fn staff_have_a_daily_limit_and_retries_do_not_count() {
    let mut chain = Chain::consortium();
    for _ in 0..2 {
        chain.send_ok(TILL, award(TEA_SHOP, "a", member_number(1), STAFF_LIMIT));
    }
    assert_eq!(
        chain.send_for_result_code(TILL, award(TEA_SHOP, "b", member_number(1), 1)),
        804
    );
    assert_eq!(
        chain.send_for_result_code(TILL, offer_link(TEA_SHOP, 1, BOB)),
        804
    );

    chain.send_ok(FINANCE_STAFF, deposit(TEA_SHOP, 1000));
    assert_eq!(
        chain.send_for_result_code(
            FINANCE_STAFF,
            withdraw_excess_deposit(TEA_SHOP, STAFF_LIMIT + 1)
        ),
        804
    );
    chain.send_ok(
        FINANCE_STAFF,
        withdraw_excess_deposit(TEA_SHOP, STAFF_LIMIT),
    );
    assert_eq!(
        chain.balance_of(TEA_SHOP, POINT),
        STARTING_FUNDS - REQUIRED_DEPOSIT + STAFF_LIMIT
    );

    chain.run_empty_block_after(DAY);
    chain.send_ok(TILL, award(TEA_SHOP, "b", member_number(1), 1));
}

#[test]
fn members_and_staff_have_permits_until_they_are_revoked() {
    let mut chain = Chain::without_members(json!({ "ledger": { "restricted": 1 } }));
    let shop = 40;
    let till = 41;
    let customer = 42;
    let has_permit = |chain: &Chain, who| {
        Reader(&chain.state)
            .get(&PERMITS, &account(who))
            .unwrap()
            .is_some()
    };

    founding_transactions()
        .into_iter()
        .for_each(|(who, body)| chain.send_ok(who, body));
    chain.send_ok(COUNCIL, admit_member(shop, Role::Merchant));
    for who in [till, ALICE] {
        chain.send_ok(
            shop,
            Membership::Delegate {
                account: account(who),
                right: Right::Till,
                daily_limit: 1,
            }
            .body(),
        );
    }
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(customer), 5));

    let alone = chain.signed_by(customer, sell(TEA_SHOP, 5));
    assert_eq!(
        chain.run_single_transaction(alone.clone()),
        Err(Skipped::NotPermitted)
    );

    let sponsored = sign_transaction(
        Unsigned {
            fee_payer: Some(account(till)),
            ..alone.unsigned
        },
        &[customer, till],
    );
    assert_eq!(
        (
            chain.run_single_transaction(sponsored),
            chain.balance_of(customer, POINT)
        ),
        (Ok((0, 0)), 500)
    );

    chain.send_ok(COUNCIL, set_status(shop, Status::Revoked));
    // Alice keeps her permit, because the genesis granted it.
    assert_eq!(
        [shop, till, ALICE].map(|who| has_permit(&chain, who)),
        [false, false, true]
    );
    assert_eq!(
        chain.send_for_result_code(COUNCIL, set_status(shop, Status::Active)),
        802
    );
    assert_eq!(
        chain.send_for_result_code(ALICE, award(shop, "b", wallet_customer(BOB), 1)),
        803
    );
}

/// Runs a function as the action of an unauthorised module, and forwards its calls to the real
/// modules.
struct UnauthorisedModuleRuntime(fn(&mut wmall_ledger::Context<'_, '_>));

impl wmall_ledger::Runtime for UnauthorisedModuleRuntime {
    fn run(&self, _: &Transaction, context: &mut wmall_ledger::Context<'_, '_>) -> Result<(), u16> {
        self.0(context);
        Ok(())
    }

    fn run_due(&self, _: &Body, _: &mut wmall_ledger::Context<'_, '_>) -> Result<(), u16> {
        unreachable!()
    }

    fn serve(
        &self,
        caller: u16,
        request: &Body,
        context: &mut wmall_ledger::Context<'_, '_>,
    ) -> Result<(), u16> {
        Modules.serve(caller, request, context)
    }

    fn is_duty(&self, _: &Unsigned) -> bool {
        false
    }
}

#[test]
fn another_module_cannot_reclaim_issue_or_post() {
    let mut chain = Chain::consortium();
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(BOB), 5));

    let intruders = [
        UnauthorisedModuleRuntime(|context| {
            _ = context.reclaim(&account(BOB), points_asset_of(TEA_SHOP), 1)
        }),
        UnauthorisedModuleRuntime(|context| _ = context.allow_reclaim(POINTS_ASSET_ID)),
        UnauthorisedModuleRuntime(|context| _ = context.set_permit(&account(BOB), true)),
        UnauthorisedModuleRuntime(|context| {
            _ = crate::points::issue_bought_points(context, &account(TEA_SHOP), 1)
        }),
        UnauthorisedModuleRuntime(|context| {
            _ = crate::members::charge_daily_limit(
                context,
                &account(TEA_SHOP),
                crate::members::Right::Till,
                1,
            )
        }),
        UnauthorisedModuleRuntime(|context| {
            let posting = crate::settlement::DepositPosting {
                points: 0,
                merchant: account(TEA_SHOP),
                kind: LineKind::PointsSold,
                units: 1,
                fee_bps: 0,
            };
            _ = crate::settlement::post_to_deposit(context, posting);
        }),
    ];

    for (number, intruder) in intruders.iter().enumerate() {
        let transaction = chain.signed_by(
            0,
            Body {
                module: 99,
                payload: Vec::new(),
            },
        );
        let outcomes = chain
            .execute_block_with_runtime(intruder, vec![transaction])
            .outcomes;
        assert!(
            matches!(&outcomes[0], Outcome::Done(done) if done.code == Fault::Forbidden as u16),
            "{number}"
        );
    }
}
