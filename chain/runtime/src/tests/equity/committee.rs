//! Tests of the foundation committee's term and its chair.

use crate::equity::ending_term;
use crate::tests::fixtures::upgrades::*;

const COMMITTEE_KEYS: std::ops::Range<u8> = 50..53;
const CHAIR: u8 = CAROL;

pub(crate) fn committee(keys: std::ops::Range<u8>, threshold: u8) -> Committee {
    Committee {
        keys: sorted_keys(keys),
        threshold,
    }
}

pub(crate) fn appoint_chair(who: u8, daily_point: u64) -> Body {
    Equity::AppointChair {
        account: account(who),
        daily_point,
        daily_wmall: 0,
    }
    .body()
}

pub(crate) fn pay_as_chair(asset: AssetId, units: u64) -> Body {
    Equity::PayAsChair {
        asset,
        to: account(BOB),
        units,
        reference: String::new(),
    }
    .body()
}

impl Chain {
    /// Signs a transaction of the foundation with the first two of these keys.
    pub(crate) fn signed_by_foundation(
        &self,
        keys: std::ops::Range<u8>,
        body: Body,
    ) -> Transaction {
        let signers = Vec::from_iter(keys.take(2));
        let unsigned = Unsigned {
            valid_until_ms: self.last_block_time_ms() + 1000,
            ..self
                .sign_with_next_nonce(foundation(), 0, &signers, body)
                .unsigned
        };
        sign_transaction(unsigned, &signers)
    }

    /// Returns the name of the result, or "skipped".
    fn send_as_committee(&mut self, body: Body) -> &'static str {
        match self.run_single_transaction(self.signed_by_foundation(COMMITTEE_KEYS, body)) {
            Ok((0, _)) => "ok",
            Ok((code, _)) => crate::result_code(code).name,
            Err(_) => "skipped",
        }
    }

    fn with_elected_committee() -> Self {
        let mut chain = protocol_5_chain_with_shops();
        chain.send_ok(ALICE, transfer_asset_action(foundation(), POINT, 10_000));
        chain.send_ok(
            COUNCIL,
            Equity::ElectCommittee(committee(COMMITTEE_KEYS, 2)).body(),
        );
        assert_eq!(chain.send_as_committee(appoint_chair(CHAIR, 100)), "ok");
        chain
    }

    fn is_term_ending(&self) -> bool {
        let warning = ending_term(Reader(&self.state), self.last_block_time_ms());
        warning.unwrap().is_some()
    }
}

#[test]
fn elected_committee_is_odd_needs_a_majority_and_keeps_its_keys() {
    let mut chain = Chain::with_elected_committee();
    for bad in [committee(50..54, 3), committee(50..55, 2)] {
        chain.fails(
            COUNCIL,
            Equity::ElectCommittee(bad.clone()).body(),
            "out_of_bounds",
        );
        chain.fails(COUNCIL, Equity::SetCommittee(bad).body(), "out_of_bounds");
    }

    let own_keys = SetKeys {
        keys: sorted_keys(50..51),
        threshold: 1,
    };
    let rotation = Recovery::Rotate {
        key: test_public_key(50),
        reader_key: [9; 32],
        address_key: [9; 32],
    };
    for change in [own_keys.body(), rotation.body()] {
        assert_eq!(chain.send_as_committee(change), "committee_is_elected");
    }

    let guardians = Recovery::SetGuardians(Guardians {
        accounts: vec![account(BOB)],
        threshold: 1,
        delay_s: 1,
    });
    let recovery = Recovery::Recover {
        account: foundation(),
        key: test_public_key(50),
    };
    chain.send_as_committee(guardians.body());
    chain.fails(BOB, recovery.body(), "committee_is_elected");
}

#[test]
fn chair_pays_within_its_daily_limit() {
    let mut chain = Chain::with_elected_committee();
    chain.fails(CHAIR, appoint_chair(CHAIR, 1000), "not_committee");
    chain.fails(BOB, pay_as_chair(POINT, 1), "not_chair");
    chain.fails(CHAIR, pay_as_chair(WMALL, 1), "above_chair_limit");

    chain.send_ok(CHAIR, pay_as_chair(POINT, 60));
    chain.fails(CHAIR, pay_as_chair(POINT, 41), "above_chair_limit");
    chain.advance_time(DAY);
    chain.send_ok(CHAIR, pay_as_chair(POINT, 100));
    assert_eq!(chain.account_balance(&foundation(), POINT), 9840);

    assert_eq!(chain.send_as_committee(appoint_chair(CHAIR, 0)), "ok");
    chain.fails(CHAIR, pay_as_chair(POINT, 1), "not_chair");
}

#[test]
fn committee_cannot_spend_after_its_grace_period_until_holders_elect_one() {
    let mut chain = Chain::with_elected_committee();
    let payment = transfer_asset_action(account(BOB), POINT, 1);
    chain.send_ok(TEA_SHOP, lock_wmall_action(100));
    chain.send_ok(COUNCIL, Gov::HandOver.body());

    chain.advance_time(639 * DAY);
    assert!(!chain.is_term_ending());
    chain.advance_time(180 * DAY);
    assert!(chain.is_term_ending());
    assert_eq!(chain.send_as_committee(payment.clone()), "ok");

    chain.advance_time(DAY);
    assert_eq!(chain.send_as_committee(payment.clone()), "skipped");
    chain.fails(CHAIR, pay_as_chair(POINT, 1), "no_term");

    let election = Equity::ElectCommittee(committee(COMMITTEE_KEYS, 2)).body();
    chain.fails(COUNCIL, election.clone(), "needs_proposal");
    chain.send_ok(TEA_SHOP, propose(Electorate::Weight, vec![election]));
    chain.send_ok(TEA_SHOP, vote(1, true));
    chain.advance_time(9 * DAY);
    assert_eq!(chain.send_as_committee(payment), "ok");
    chain.fails(CHAIR, pay_as_chair(POINT, 1), "not_chair");
}

#[test]
fn early_successor_is_not_ended_by_the_last_committees_timer() {
    let mut chain = Chain::with_elected_committee();
    chain.advance_time(100 * DAY);
    chain.send_ok(
        COUNCIL,
        Equity::SetCommittee(committee(COMMITTEE_KEYS, 2)).body(),
    );

    chain.advance_time(800 * DAY);
    assert_eq!(chain.send_as_committee(appoint_chair(CHAIR, 1)), "ok");
}

#[test]
fn holds_and_scheduled_transfers_end_with_their_committee() {
    let hold = |duration_ms| {
        let hold = crate::payments::Act::Hold {
            asset: POINT,
            to: account(BOB),
            units: 1000,
            duration_ms,
            note: Default::default(),
        };
        hold.body()
    };
    let schedule = |chain: &Chain, days: u64| {
        let transfer = Act::Schedule {
            asset: POINT,
            to: account(BOB),
            units: 1000,
            at_ms: chain.last_block_time_ms() + days * DAY,
        };
        transfer.body()
    };
    let capture = |hold| crate::payments::Act::Capture { hold, units: 1000 }.body();

    // What the committee arranged before the upgrade ends with its term too.
    let mut chain = Chain::with_elected_committee();
    assert_eq!(chain.send_as_committee(schedule(&chain, 5)), "ok");
    assert_eq!(chain.send_as_committee(hold(9 * DAY)), "ok");
    let mut chain = chain.upgraded_to(6);
    assert_eq!(
        chain.send_as_committee(schedule(&chain, 821)),
        "beyond_term"
    );
    assert_eq!(chain.send_as_committee(schedule(&chain, 1)), "ok");
    assert_eq!(chain.send_as_committee(hold(9 * DAY)), "ok");
    chain.advance_time(2 * DAY);
    chain.send_ok(BOB, capture(2));

    let successor = Equity::SetCommittee(committee(COMMITTEE_KEYS, 2));
    chain.send_ok(COUNCIL, successor.body());
    chain.fails(BOB, capture(1), "term_ended");
    let void = crate::payments::Act::Void { hold: 1 };
    assert_eq!(chain.send_as_committee(void.body()), "ok");
    chain.advance_time(9 * DAY);
    assert_eq!(chain.account_balance(&foundation(), POINT), 8000);
}

#[test]
fn second_of_two_rival_elections_fails() {
    let mut chain = Chain::with_elected_committee().upgraded_to(6);
    chain.send_ok(TEA_SHOP, lock_wmall_action(100));
    chain.send_ok(COUNCIL, Gov::HandOver.body());
    let elect = |chain: &mut Chain, id, keys| {
        let election = Equity::ElectCommittee(committee(keys, 2)).body();
        chain.send_ok(TEA_SHOP, propose(Electorate::Weight, vec![election]));
        chain.send_ok(TEA_SHOP, vote(id, true));
    };

    elect(&mut chain, 1, COMMITTEE_KEYS);
    elect(&mut chain, 2, 60..63);
    chain.advance_time(10 * DAY);
    let failure: u16 = chain.query_module("gov", json!({ "failure": 2 }));
    assert_eq!(crate::result_code(failure).name, "rival_elected");
    assert_eq!(chain.send_as_committee(appoint_chair(CHAIR, 1)), "ok");

    elect(&mut chain, 3, 60..63);
    chain.advance_time(10 * DAY);
    assert_eq!(chain.send_as_committee(appoint_chair(CHAIR, 1)), "skipped");
}
