//! Timers, bridges and claim periods during a freeze.

use wmall_ledger::DUE_AT_ONCE;

use crate::evm::{Attestation, OpenTransfer};
use crate::mall::OrderState;
use crate::tests::fixtures::shops::{order, purchase, raise_dispute, step};
use crate::tests::fixtures::upgrades::*;

const MERCHANTS: [u8; 2] = [TEA, NOODLE];

impl Chain {
    fn recover(&mut self, who: u8) {
        self.ok(
            COUNCIL,
            crate::recovery::Act::Recover {
                account: account(who),
                key: public(NEW_KEY),
            }
            .body(),
        );
        self.pass(4 * DAY);
    }

    fn resume(&mut self, who: u8) {
        self.ok(COUNCIL, set_status(who, Status::Active));
        (0..3).for_each(|_| self.pass(2));
    }
}

#[test]
fn timers_wait_for_the_end_of_their_own_freeze() {
    let mut chain = latest();
    let at_ms = chain.time() + DAY;
    let schedule = |to| {
        Act::Schedule {
            asset: POINT,
            to: account(to),
            units: 1,
            at_ms,
        }
        .body()
    };

    let count = DUE_AT_ONCE as u64 + 10;
    let all = (0..count).map(|ahead| {
        signed(
            Unsigned {
                valid_until_ms: at_ms,
                ..chain
                    .sign_next(account(TEA), ahead, &[TEA], schedule(ALICE))
                    .unsigned
            },
            &[TEA],
        )
    });
    chain.run(all.collect());
    chain.ok(NOODLE, schedule(BOB));

    MERCHANTS
        .into_iter()
        .for_each(|who| chain.ok(COUNCIL, set_status(who, Status::Suspended)));
    chain.pass(2 * DAY);
    let received = |chain: &Chain| [ALICE, BOB].map(|who| chain.has(who, POINT) - FUNDS);
    assert_eq!(received(&chain), [0, 0]);

    chain.resume(TEA);
    assert_eq!(received(&chain), [count, 0]);
    chain.resume(NOODLE);
    assert_eq!(received(&chain), [count, 1]);
}

#[test]
fn new_key_disputes_shipped_order_after_deadline() {
    let mut chain = latest();
    chain.ok(NOODLE, order(purchase(&[("mug", 1)])));
    chain.fulfil(1);
    chain.ok(COUNCIL, set_status(NOODLE, Status::Suspended));
    chain.pass(60 * DAY);
    assert_eq!(chain.order(1).order.state, OrderState::Shipped);

    chain.recover(NOODLE);
    assert_eq!(
        chain.outcome(NOODLE, NEW_KEY, give(account(BOB), POINT, 1)),
        "suspended"
    );
    assert_eq!(
        chain.outcome(NOODLE, NEW_KEY, step(1, raise_dispute())),
        "ok"
    );
}

#[test]
fn upgrade_keeps_a_new_key_and_freezes_the_points() {
    let mut chain = Chain::with_shops().upgraded();
    chain.ok(TEA, award(TEA, "theft", wallet(ALICE), 100));
    MERCHANTS
        .into_iter()
        .for_each(|who| chain.ok(COUNCIL, set_status(who, Status::Suspended)));
    chain.recover(TEA);

    let mut chain = chain.upgraded_to(5);
    chain.fails(ALICE, give(account(BOB), asset(TEA), 100), "suspended");
    chain.fails(NOODLE, give(account(BOB), POINT, 1), "Suspended");

    let reversal = record(
        TEA,
        "undo",
        Change::Reverse {
            sale: "theft".into(),
            units: None,
        },
    );
    assert_eq!(chain.outcome(TEA, NEW_KEY, reversal), "ok");
    assert_eq!(chain.has(ALICE, asset(TEA)), 0);
}

#[test]
fn freeze_survives_admission_and_extends_claims() {
    let mut chain = latest();
    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    chain.ok(COUNCIL, admit(TEA, Role::Merchant));
    chain.fails(TEA, give(account(BOB), POINT, 1), "Suspended");
    chain.resume(TEA);

    chain.ok(TEA, award(TEA, "a", wallet(ALICE), 100));
    chain.ok(TEA, Membership::Leave.body());
    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    (0..7).for_each(|_| chain.pass(31 * DAY));
    chain.resume(TEA);

    chain.fails(
        TEA,
        take_excess(TEA, REQUIRED_DEPOSIT),
        "below_required_deposit",
    );
    chain.ok(ALICE, sell(TEA, 100));
}

#[test]
fn bridge_ignores_approvals_for_frozen_sender() {
    let mut chain = Chain::bridged().upgraded_to(5);
    let transfer = chain.send_to_evm(90).unwrap().id;
    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    chain.attest(
        &[50, 51, 52],
        &[Attestation::Approve {
            transfer,
            signature: vec![0; 65],
        }],
    );

    let open = chain
        .ask::<Vec<OpenTransfer>>("evm", json!({ "open": { "from": 0 } }))
        .remove(0);
    assert!(open.is_frozen && open.votes.is_empty());
}

#[test]
fn new_key_cancels_a_withdrawal_and_takes_back_a_budget() {
    use crate::credentials::{Act as Credentials, Allowance, Issuer, PurposeTerms};
    use crate::reserve::Act as Reserve;

    let mut chain = latest().with("reserve.withdrawal_deadline_s", 30 * DAY / 1000);
    let key = wmall_proofs::credential::IssuerKey::of_seed(&[9; 32])
        .unwrap()
        .public();
    chain.ok(
        ARBITER,
        Credentials::Found(Issuer {
            key,
            attributes: vec!["level".into()],
        })
        .body(),
    );
    let before = chain.has(TEA, POINT);

    let gateway = account(GATEWAY);
    let terms = PurposeTerms {
        issuer: account(ARBITER),
        requires: vec![None],
        until_ms: chain.time() + 20 * DAY,
        options: Vec::new(),
        allowance: Some(Allowance {
            asset: POINT,
            units: 10,
            budget: 1000,
        }),
    };
    chain.ok(
        TEA,
        Reserve::Withdraw {
            gateway,
            units: 50_000,
            reference: "theft".into(),
        }
        .body(),
    );
    chain.ok(
        TEA,
        Credentials::Open {
            name: "theft".into(),
            terms,
        }
        .body(),
    );

    // Only a frozen holder may cancel a withdrawal, because the gateway may already be paying it.
    let cancel = Reserve::Cancel {
        gateway,
        withdrawal: 1,
    }
    .body();
    assert_ne!(chain.outcome(TEA, TEA, cancel.clone()), "ok");

    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    chain.recover(TEA);

    assert_eq!(chain.outcome(TEA, NEW_KEY, cancel), "ok");
    assert_eq!(
        chain.outcome(
            TEA,
            NEW_KEY,
            Credentials::ReturnBudget {
                name: "theft".into()
            }
            .body()
        ),
        "ok"
    );
    assert_eq!(chain.has(TEA, POINT), before);
}

#[test]
fn new_key_cancels_a_transfer_of_its_frozen_points() {
    let mut chain = latest();
    chain.ok(TEA, award(TEA, "own", wallet(TEA), 100));
    let at_ms = chain.time() + DAY;
    let later = crate::assets::Act::Schedule {
        asset: asset(TEA),
        to: account(BOB),
        units: 100,
        at_ms,
    };
    let later = chain.signed_by(TEA, later.body());
    let transaction = later.unsigned.id();
    chain.run(vec![later]);

    chain.ok(COUNCIL, set_status(TEA, Status::Suspended));
    chain.recover(TEA);

    assert_eq!(
        chain.outcome(
            TEA,
            NEW_KEY,
            crate::assets::Act::Cancel { transaction, at_ms }.body()
        ),
        "ok"
    );

    chain.resume(TEA);
    assert_eq!([TEA, BOB].map(|who| chain.has(who, asset(TEA))), [100, 0]);
}

#[test]
fn dispute_keeps_time_for_a_ruling_after_a_freeze() {
    let mut chain = latest();
    chain.ok(NOODLE, order(purchase(&[("mug", 1)])));
    chain.fulfil(1);
    chain.ok(NOODLE, step(1, raise_dispute()));

    chain.ok(COUNCIL, set_status(NOODLE, Status::Suspended));
    chain.pass(20 * DAY);
    chain.resume(NOODLE);
    assert_eq!(chain.order(1).order.state, OrderState::Disputed);

    chain.pass(15 * DAY);
    assert_eq!(chain.order(1).order.state, OrderState::Closed);
}
