//! Timers, bridges and claim periods during a freeze.

use wmall_ledger::DUE_AT_ONCE;

use crate::evm::{Attestation, OpenTransfer};
use crate::mall::Step;
use crate::tests::fixtures::shops::{
    order, order_step_action, purchase, raise_dispute, return_goods_step,
};
use crate::tests::fixtures::upgrades::*;

const MERCHANTS: [u8; 2] = [TEA_SHOP, NOODLE_SHOP];

impl Chain {
    fn recover_account_key(&mut self, who: u8) {
        self.send_ok(
            COUNCIL,
            crate::recovery::Act::Recover {
                account: account(who),
                key: test_public_key(NEW_KEY),
            }
            .body(),
        );
        self.advance_time(4 * DAY);
    }

    fn reactivate_member(&mut self, who: u8) {
        self.send_ok(COUNCIL, set_status(who, Status::Active));
        (0..3).for_each(|_| self.advance_time(2));
    }
}

#[test]
fn timers_wait_for_the_end_of_their_own_freeze() {
    let mut chain = protocol_5_chain_with_shops();
    let at_ms = chain.last_block_time_ms() + DAY;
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
        sign_transaction(
            Unsigned {
                valid_until_ms: at_ms,
                ..chain
                    .sign_with_next_nonce(account(TEA_SHOP), ahead, &[TEA_SHOP], schedule(ALICE))
                    .unsigned
            },
            &[TEA_SHOP],
        )
    });
    chain.execute_block(all.collect());
    chain.send_ok(NOODLE_SHOP, schedule(BOB));

    MERCHANTS
        .into_iter()
        .for_each(|who| chain.send_ok(COUNCIL, set_status(who, Status::Suspended)));
    chain.advance_time(2 * DAY);
    let received =
        |chain: &Chain| [ALICE, BOB].map(|who| chain.balance_of(who, POINT) - STARTING_FUNDS);
    assert_eq!(received(&chain), [0, 0]);

    chain.reactivate_member(TEA_SHOP);
    assert_eq!(received(&chain), [count, 0]);
    chain.reactivate_member(NOODLE_SHOP);
    assert_eq!(received(&chain), [count, 1]);
}

#[test]
fn new_key_disputes_shipped_order_after_deadline() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(NOODLE_SHOP, order(purchase(&[("mug", 1)])));
    chain.accept_and_ship_order(1);
    chain.send_ok(COUNCIL, set_status(NOODLE_SHOP, Status::Suspended));
    chain.advance_time(60 * DAY);
    assert_eq!(chain.order(1).order.state, OrderState::Shipped);

    chain.recover_account_key(NOODLE_SHOP);
    assert_eq!(
        chain.send_for_result_name(
            NOODLE_SHOP,
            NEW_KEY,
            transfer_asset_action(account(BOB), POINT, 1)
        ),
        "suspended"
    );
    assert_eq!(
        chain.send_for_result_name(NOODLE_SHOP, NEW_KEY, order_step_action(1, raise_dispute())),
        "ok"
    );
}

#[test]
fn upgrade_keeps_a_new_key_and_freezes_the_points() {
    let mut chain = Chain::with_shops().upgraded();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "theft", wallet_customer(ALICE), 100),
    );
    MERCHANTS
        .into_iter()
        .for_each(|who| chain.send_ok(COUNCIL, set_status(who, Status::Suspended)));
    chain.recover_account_key(TEA_SHOP);

    let mut chain = chain.upgraded_to(5);
    chain.fails(
        ALICE,
        transfer_asset_action(account(BOB), points_asset_of(TEA_SHOP), 100),
        "suspended",
    );
    chain.fails(
        NOODLE_SHOP,
        transfer_asset_action(account(BOB), POINT, 1),
        "Suspended",
    );

    let reversal = record_till_entry(
        TEA_SHOP,
        "undo",
        Change::Reverse {
            sale: "theft".into(),
            units: None,
        },
    );
    assert_eq!(
        chain.send_for_result_name(TEA_SHOP, NEW_KEY, reversal),
        "ok"
    );
    assert_eq!(chain.balance_of(ALICE, points_asset_of(TEA_SHOP)), 0);
}

#[test]
fn freeze_survives_admission_and_extends_claims() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    chain.send_ok(COUNCIL, admit_member(TEA_SHOP, Role::Merchant));
    chain.fails(
        TEA_SHOP,
        transfer_asset_action(account(BOB), POINT, 1),
        "Suspended",
    );
    chain.reactivate_member(TEA_SHOP);

    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(ALICE), 100));
    chain.send_ok(TEA_SHOP, Membership::Leave.body());
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    (0..7).for_each(|_| chain.advance_time(31 * DAY));
    chain.reactivate_member(TEA_SHOP);

    chain.fails(
        TEA_SHOP,
        withdraw_excess_deposit(TEA_SHOP, REQUIRED_DEPOSIT),
        "below_required_deposit",
    );
    chain.send_ok(ALICE, sell(TEA_SHOP, 100));
}

#[test]
fn bridge_ignores_approvals_for_frozen_sender() {
    let mut chain = Chain::with_evm_bridge().upgraded_to(5);
    let transfer = chain.send_to_evm(90).unwrap().id;
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    chain.attest(
        &[50, 51, 52],
        &[Attestation::Approve {
            transfer,
            signature: vec![0; 65],
        }],
    );

    let open = chain
        .query_module::<Vec<OpenTransfer>>("evm", json!({ "open": { "from": 0 } }))
        .remove(0);
    assert!(open.is_frozen && open.votes.is_empty());
}

#[test]
fn new_key_cancels_a_withdrawal_and_takes_back_a_budget() {
    use crate::credentials::{Act as Credentials, Allowance, Issuer, PurposeTerms};
    use crate::reserve::Act as Reserve;

    let mut chain = protocol_5_chain_with_shops()
        .with_module_parameter("reserve.withdrawal_deadline_s", 30 * DAY / 1000);
    let key = wmall_proofs::credential::IssuerKey::of_seed(&[9; 32])
        .unwrap()
        .public();
    chain.send_ok(
        ARBITER,
        Credentials::Found(Issuer {
            key,
            attributes: vec!["level".into()],
        })
        .body(),
    );
    let before = chain.balance_of(TEA_SHOP, POINT);

    let gateway = account(GATEWAY);
    let terms = PurposeTerms {
        issuer: account(ARBITER),
        requires: vec![None],
        until_ms: chain.last_block_time_ms() + 20 * DAY,
        options: Vec::new(),
        allowance: Some(Allowance {
            asset: POINT,
            units: 10,
            budget: 1000,
        }),
    };
    chain.send_ok(
        TEA_SHOP,
        Reserve::Withdraw {
            gateway,
            units: 50_000,
            reference: "theft".into(),
        }
        .body(),
    );
    chain.send_ok(
        TEA_SHOP,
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
    assert_ne!(
        chain.send_for_result_name(TEA_SHOP, TEA_SHOP, cancel.clone()),
        "ok"
    );

    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    chain.recover_account_key(TEA_SHOP);

    assert_eq!(chain.send_for_result_name(TEA_SHOP, NEW_KEY, cancel), "ok");
    assert_eq!(
        chain.send_for_result_name(
            TEA_SHOP,
            NEW_KEY,
            Credentials::ReturnBudget {
                name: "theft".into()
            }
            .body()
        ),
        "ok"
    );
    assert_eq!(chain.balance_of(TEA_SHOP, POINT), before);
}

#[test]
fn new_key_cancels_a_transfer_of_its_frozen_points() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(
        TEA_SHOP,
        award(TEA_SHOP, "own", wallet_customer(TEA_SHOP), 100),
    );
    let at_ms = chain.last_block_time_ms() + DAY;
    let later = crate::assets::Act::Schedule {
        asset: points_asset_of(TEA_SHOP),
        to: account(BOB),
        units: 100,
        at_ms,
    };
    let later = chain.signed_by(TEA_SHOP, later.body());
    let transaction = later.unsigned.id();
    chain.execute_block(vec![later]);

    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    chain.recover_account_key(TEA_SHOP);

    assert_eq!(
        chain.send_for_result_name(
            TEA_SHOP,
            NEW_KEY,
            crate::assets::Act::Cancel { transaction, at_ms }.body()
        ),
        "ok"
    );

    chain.reactivate_member(TEA_SHOP);
    assert_eq!(
        [TEA_SHOP, BOB].map(|who| chain.balance_of(who, points_asset_of(TEA_SHOP))),
        [100, 0]
    );
}

fn chain_with_shipped_order() -> Chain {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(NOODLE_SHOP, order(purchase(&[("mug", 1)])));
    chain.accept_and_ship_order(1);
    chain
}

fn chain_with_received_order() -> Chain {
    let mut chain = chain_with_shipped_order();
    chain.send_ok(NOODLE_SHOP, order_step_action(1, Step::Receive));
    chain
}

/// Freezes `who` for `frozen_ms`. Asserts that order 1 then keeps its state for 14 days, and ends as `outcome`.
fn assert_period_restarts_after_freeze(
    mut chain: Chain,
    who: u8,
    frozen_ms: u64,
    outcome: OrderState,
) {
    let state = chain.order(1).order.state;
    chain.send_ok(COUNCIL, set_status(who, Status::Suspended));
    chain.advance_time(frozen_ms);
    chain.reactivate_member(who);

    chain.advance_time(14 * DAY - HOUR);
    assert_eq!(chain.order(1).order.state, state, "{who}, {frozen_ms}");

    chain.advance_time(2 * HOUR);
    assert_eq!(chain.order(1).order.state, outcome, "{who}, {frozen_ms}");
}

#[test]
fn dispute_keeps_time_for_a_ruling_after_a_freeze() {
    let mut chain = chain_with_shipped_order();
    chain.send_ok(NOODLE_SHOP, order_step_action(1, raise_dispute()));
    assert_eq!(chain.order(1).order.state, OrderState::Disputed);

    for who in [NOODLE_SHOP, TEA_SHOP] {
        for frozen_ms in [14 * DAY - HOUR, 20 * DAY] {
            assert_period_restarts_after_freeze(chain.copy(), who, frozen_ms, OrderState::Closed);
        }
    }
}

#[test]
fn shop_keeps_time_to_dispute_a_return_after_a_freeze() {
    let mut chain = chain_with_received_order();
    chain.send_ok(NOODLE_SHOP, order_step_action(1, return_goods_step(&[])));

    assert_period_restarts_after_freeze(chain, TEA_SHOP, 14 * DAY - HOUR, OrderState::Returned);
}

#[test]
fn freeze_allows_a_late_dispute_but_no_late_return() {
    let mut chain = chain_with_received_order();
    chain.send_ok(COUNCIL, set_status(TEA_SHOP, Status::Suspended));
    chain.advance_time(20 * DAY);

    let late_return = order_step_action(1, return_goods_step(&[]));
    chain.fails(NOODLE_SHOP, late_return, "not_returnable");
    chain.send_ok(NOODLE_SHOP, order_step_action(1, raise_dispute()));
}
