//! Tries every action with every kind of sender, and tests what admission and delegation grant.

use wmall_ledger::{Fault, PERMITS};

use crate::tests::fixtures::consortium::*;

#[test]
fn every_action_succeeds_for_exactly_its_roles() {
    let mut chain = Chain::consortium();
    let everyone = [
        TEA, NOODLE, GATEWAY, ARBITER, TILL, FINANCE, ALICE, BROKER, MAKER, COUNCIL,
    ];

    // Everyone gets funds, points and a link, so that only the role can make an action fail.
    for who in everyone {
        let id = if who == COUNCIL {
            council()
        } else {
            account(who)
        };
        let member = MemberId([who; 16]);
        chain.ok(
            GATEWAY,
            Reserve::Attest {
                to: id,
                units: FUNDS,
                reference: who.to_string(),
            }
            .body(),
        );
        chain.ok(
            TEA,
            award(TEA, &who.to_string(), Customer::Member(member), 100),
        );
        chain.ok(
            TEA,
            Points::OfferLink {
                merchant: account(TEA),
                member,
                account: id,
            }
            .body(),
        );
        chain.ok(who, accept_link(TEA));
    }

    chain.ok(ALICE, mint(TEA, 5));
    chain.ok(ALICE, return_points(TEA, 5));
    chain.ok(TEA, deposit(TEA, 10));
    chain.wait(30 * DAY);
    chain.ok(NOODLE, dispute(NOODLE, 1));
    chain.ok(ALICE, withdraw(10, "open"));

    let member = MemberId([ALICE; 16]);
    let tea = account(TEA);
    let council = &[COUNCIL][..];
    let till = &[TEA, TILL][..];
    let finance = &[TEA, FINANCE][..];
    let table: [(Body, &[u8]); 27] = [
        (admit(BOB, Role::Broker), council),
        (set_status(TEA, Status::Suspended), council),
        (
            Membership::Delegate {
                account: account(BOB),
                right: Right::Till,
                daily_limit: 1,
            }
            .body(),
            &[TEA, NOODLE],
        ),
        (
            Membership::Dismiss {
                account: account(TILL),
            }
            .body(),
            &[TEA],
        ),
        (award(TEA, "new", wallet(BOB), 1), till),
        (
            record(
                TEA,
                "new",
                Change::Reverse {
                    sale: ALICE.to_string(),
                    units: Some(1),
                },
            ),
            till,
        ),
        (
            record(TEA, "new", Change::Deduct { member, units: 1 }),
            till,
        ),
        (
            record(TEA, "new", Change::Redeem { member, units: 1 }),
            till,
        ),
        (offer_link(TEA, 99, BOB), till),
        (
            Points::Redeem {
                merchant: tea,
                units: 1,
                reference: "new".into(),
            }
            .body(),
            &everyone,
        ),
        (accept_link(TEA), &everyone),
        (return_points(TEA, 1), &everyone),
        (
            Reserve::List {
                merchant: tea,
                ceiling: 1,
                haircut_bps: 0,
            }
            .body(),
            council,
        ),
        (attest(BOB, 1, "new"), &[GATEWAY]),
        (withdraw(1, "new"), &everyone),
        (Reserve::Pay { withdrawal: 1 }.body(), &[GATEWAY]),
        (Reserve::Decline { withdrawal: 1 }.body(), &[GATEWAY]),
        (mint(TEA, 1), &everyone),
        (unmint(TEA, 1), &everyone),
        (set_rate(TEA, PRICES[0], DAY), finance),
        (set_mode(TEA, FeeMode::Spread), finance),
        (sell(TEA, 1), &everyone),
        (buy(TEA, 1), &everyone),
        (convert(TEA, 1), &everyone),
        (deposit(TEA, 1), finance),
        (take_excess(TEA, 1), finance),
        (dispute(TEA, 1), finance),
    ];

    let succeeding = |chain: &Chain, body: &Body| {
        Vec::from_iter(
            everyone
                .into_iter()
                .filter(|who| chain.copy().code(*who, body.clone()) == 0),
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
    assert_eq!(succeeding(&chain, &rule(NOODLE, 1, 0)), [ARBITER]);

    let roles = vec![Role::Merchant, Role::Arbiter];
    chain.ok(
        COUNCIL,
        Membership::Admit {
            account: account(NOODLE),
            name: "both".into(),
            roles,
            deposit: 0,
        }
        .body(),
    );
    assert_eq!(chain.code(NOODLE, rule(NOODLE, 1, 0)), 1206);

    let mut chain = Chain::bare(json!({}));
    assert_eq!(succeeding(&chain, &founding_transactions()[0].1), council);

    founding_transactions()
        .into_iter()
        .take(7)
        .for_each(|(who, body)| chain.ok(who, body));
    assert_eq!(succeeding(&chain, &create_points("NEW", 0)), [TEA, NOODLE]);
    assert_eq!(
        chain.code(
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
        asset: asset(TEA),
        to: account(TEA),
        units: 1,
    };
    assert_eq!(
        Chain::consortium().code(TEA, issue.body()),
        Code::NotIssuer as u16
    );
}

#[test]
fn staff_have_a_daily_limit_and_retries_do_not_count() {
    let mut chain = Chain::consortium();
    for _ in 0..2 {
        chain.ok(TILL, award(TEA, "a", member_number(1), STAFF_LIMIT));
    }
    assert_eq!(chain.code(TILL, award(TEA, "b", member_number(1), 1)), 804);
    assert_eq!(chain.code(TILL, offer_link(TEA, 1, BOB)), 804);

    chain.ok(FINANCE, deposit(TEA, 1000));
    assert_eq!(chain.code(FINANCE, take_excess(TEA, STAFF_LIMIT + 1)), 804);
    chain.ok(FINANCE, take_excess(TEA, STAFF_LIMIT));
    assert_eq!(
        chain.has(TEA, POINT),
        FUNDS - REQUIRED_DEPOSIT + STAFF_LIMIT
    );

    chain.wait(DAY);
    chain.ok(TILL, award(TEA, "b", member_number(1), 1));
}

#[test]
fn members_and_staff_have_permits_until_they_are_revoked() {
    let mut chain = Chain::bare(json!({ "ledger": { "restricted": 1 } }));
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
        .for_each(|(who, body)| chain.ok(who, body));
    chain.ok(COUNCIL, admit(shop, Role::Merchant));
    for who in [till, ALICE] {
        chain.ok(
            shop,
            Membership::Delegate {
                account: account(who),
                right: Right::Till,
                daily_limit: 1,
            }
            .body(),
        );
    }
    chain.ok(TEA, award(TEA, "a", wallet(customer), 5));

    let alone = chain.signed_by(customer, sell(TEA, 5));
    assert_eq!(chain.one(alone.clone()), Err(Skipped::NotPermitted));

    let sponsored = signed(
        Unsigned {
            fee_payer: Some(account(till)),
            ..alone.unsigned
        },
        &[customer, till],
    );
    assert_eq!(
        (chain.one(sponsored), chain.has(customer, POINT)),
        (Ok((0, 0)), 500)
    );

    chain.ok(COUNCIL, set_status(shop, Status::Revoked));
    // Alice keeps her permit, because the genesis granted it.
    assert_eq!(
        [shop, till, ALICE].map(|who| has_permit(&chain, who)),
        [false, false, true]
    );
    assert_eq!(chain.code(COUNCIL, set_status(shop, Status::Active)), 802);
    assert_eq!(chain.code(ALICE, award(shop, "b", wallet(BOB), 1)), 803);
}

/// Runs a function as the action of an unauthorised module, and forwards its calls to the real
/// modules.
struct Intruder(fn(&mut wmall_ledger::Context<'_, '_>));

impl wmall_ledger::Runtime for Intruder {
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
    chain.ok(TEA, award(TEA, "a", wallet(BOB), 5));

    let intruders = [
        Intruder(|context| _ = context.reclaim(&account(BOB), asset(TEA), 1)),
        Intruder(|context| _ = context.allow_reclaim(POINTS)),
        Intruder(|context| _ = context.set_permit(&account(BOB), true)),
        Intruder(|context| _ = crate::points::issue_bought(context, &account(TEA), 1)),
        Intruder(|context| _ = crate::members::charge_daily_limit(context, &account(TEA), 1)),
        Intruder(|context| {
            let posting = crate::settlement::DepositPosting {
                points: 0,
                merchant: account(TEA),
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
        let outcomes = chain.run_with(intruder, vec![transaction]).outcomes;
        assert!(
            matches!(&outcomes[0], Outcome::Done(done) if done.code == Fault::Forbidden as u16),
            "{number}"
        );
    }
}
