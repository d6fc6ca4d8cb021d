//! Proposals, seats and locks.

use super::association::election_ballot_action;
use crate::tests::fixtures::upgrades::*;

fn chain_governed_by_association() -> Chain {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP, NOODLE_SHOP]).upgraded();
    chain.send_ok(COUNCIL, Gov::HandOver.body());
    chain
}

/// Proposes measures, has three seats approve them, and returns the proposal's id.
fn propose_and_approve(chain: &mut Chain, measures: Vec<Body>) -> u64 {
    chain.send_ok(GENESIS_VALIDATORS[0], propose(Electorate::Seats, measures));
    let id = chain.association().proposals;
    GENESIS_VALIDATORS[..3]
        .iter()
        .for_each(|seat| chain.send_ok(*seat, vote(id, true)));
    chain.advance_time(1);
    id
}

#[test]
fn protections_skip_delay_and_failures_have_reasons() {
    let mut chain = chain_governed_by_association();
    let mixed = propose_and_approve(
        &mut chain,
        vec![
            set_status(GATEWAY, Status::Suspended),
            admit_member(CAROL, Role::Holder),
        ],
    );
    chain.send_ok(GATEWAY, attest_gateway_deposit(CAROL, 1, "early"));

    propose_and_approve(&mut chain, vec![set_status(GATEWAY, Status::Suspended)]);
    chain.fails(
        GATEWAY,
        attest_gateway_deposit(CAROL, 1, "late"),
        "Suspended",
    );

    let doomed = propose_and_approve(&mut chain, vec![set_status(DAVE, Status::Active)]);
    chain.advance_time(7 * DAY);
    chain.fails(
        COUNCIL,
        Gov::Cancel { proposal: mixed }.body(),
        "needs_proposal",
    );

    propose_and_approve(&mut chain, vec![Gov::Cancel { proposal: mixed }.body()]);
    chain.run_empty_block_after(2 * DAY);
    let outcome = |id| {
        (
            chain.proposal(id).stage,
            crate::result_code(chain.query_module("gov", json!({ "failure": id }))).name,
        )
    };
    assert_eq!(
        [mixed, doomed].map(outcome),
        [
            (Stage::Rejected, "proposal_cancelled"),
            (Stage::Failed, "not_member")
        ]
    );
}

#[test]
fn member_moves_seat_to_new_key() {
    let mut chain = chain_governed_by_association();
    for node in [23, 24] {
        chain.send_ok(
            TEA_SHOP,
            Gov::Stand(chain.signed_candidate_node(TEA_SHOP, node)).body(),
        );
    }

    chain.send_ok(20, propose(Electorate::Seats, Vec::new()));
    chain.fails(23, vote(1, true), "no_seat");
    chain.send_ok(TEA_SHOP, vote(1, true));

    assert_eq!(
        chain.rotate_validators_by_roll_calls(&[20, 21, 23, 24]),
        GENESIS_VALIDATORS,
        "the old key is needed for a quorum"
    );
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&[20, 21, 22, 23, 24]),
        [20, 21, 22, 24]
    );
}

#[test]
fn turnout_is_required_and_vacancy_gets_by_election() {
    let mut chain = chain_governed_by_association();
    chain.send_ok(
        TEA_SHOP,
        Gov::Stand(chain.signed_candidate_node(TEA_SHOP, 24)).body(),
    );
    [lock_wmall_action(1), election_ballot_action(&[TEA_SHOP])]
        .into_iter()
        .for_each(|body| chain.send_ok(NOODLE_SHOP, body));
    chain.advance_time(7 * DAY);
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&[20, 21, 22, 23, 24]),
        GENESIS_VALIDATORS
    );
    chain.fails(TEA_SHOP, election_ballot_action(&[TEA_SHOP]), "no_election");

    chain.rotate_validators_by_roll_calls(&[20, 21, 22, 24]);
    chain.send_ok(TEA_SHOP, election_ballot_action(&[TEA_SHOP]));
    chain.advance_time(7 * DAY);
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&[20, 21, 22, 24]),
        [20, 21, 22, 24]
    );
}

#[test]
fn incumbents_keep_unwon_seats_even_on_successor() {
    let mut chain = chain_governed_by_association();
    [
        Gov::Stand(chain.signed_candidate_node(TEA_SHOP, 20)).body(),
        election_ballot_action(&[TEA_SHOP]),
    ]
    .into_iter()
    .for_each(|body| chain.send_ok(TEA_SHOP, body));
    chain.advance_time(7 * DAY);
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&GENESIS_VALIDATORS),
        GENESIS_VALIDATORS
    );

    chain.continue_as_successor_chain(24..30);
    let seats = Vec::from_iter(24..30);
    assert_eq!(chain.rotate_validators_by_roll_calls(&seats), seats);
    assert_eq!(
        chain.run_validator_proposal(vec![admit_member(CAROL, Role::Holder)], &seats),
        Stage::Executed
    );
}

#[test]
fn each_unlock_keeps_its_date() {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP]);
    [lock_wmall_action(100), lock_wmall_action(70)]
        .into_iter()
        .for_each(|body| chain.send_ok(TEA_SHOP, body));
    let mut chain = chain.upgraded();
    let before = chain.balance_of(TEA_SHOP, WMALL);

    chain.advance_time(20 * DAY);
    chain.send_ok(TEA_SHOP, lock_wmall_action(60));
    for (days, returned) in [(8, 30), (20, 40)] {
        chain.advance_time(days * DAY);
        assert_eq!(
            chain.balance_of(TEA_SHOP, WMALL) - before,
            returned * ONE_WMALL
        );
    }
}

#[test]
fn members_replacing_keys_keep_one_seat_each() {
    let mut chain = chain_governed_by_association();
    for (who, node) in [
        (TEA_SHOP, 20),
        (NOODLE_SHOP, 21),
        (TEA_SHOP, 24),
        (NOODLE_SHOP, 25),
    ] {
        chain.send_ok(
            who,
            Gov::Stand(chain.signed_candidate_node(who, node)).body(),
        );
    }

    let mut retired = chain.copy();
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&[20, 21, 22, 23, 24, 25]),
        [22, 23, 24, 25]
    );

    retired.send_ok(NOODLE_SHOP, Gov::Retire.body());
    assert_eq!(
        retired.rotate_validators_by_roll_calls(&[20, 21, 22, 23, 24]),
        [21, 22, 23, 24]
    );
    assert_ne!(
        retired.send_for_result_name(NOODLE_SHOP, NOODLE_SHOP, lock_wmall_action(0)),
        "ok",
        "the stake stays while the old key has a seat"
    );
}

#[test]
fn incumbent_cannot_win_by_election() {
    let mut chain = chain_governed_by_association();
    for (who, node) in [(NOODLE_SHOP, 20), (TEA_SHOP, 24)] {
        chain.send_ok(
            who,
            Gov::Stand(chain.signed_candidate_node(who, node)).body(),
        );
    }

    chain.advance_time(7 * DAY);
    chain.rotate_validators_by_roll_calls(&[20, 21, 22, 24]);
    chain.send_ok(TEA_SHOP, election_ballot_action(&[NOODLE_SHOP, TEA_SHOP]));
    chain.advance_time(7 * DAY);
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&[20, 21, 22, 24]),
        [20, 21, 22, 24]
    );
}

#[test]
fn incumbent_yields_to_winner_from_same_group() {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP, NOODLE_SHOP]).upgraded();
    for who in [TEA_SHOP, NOODLE_SHOP] {
        chain.send_ok(
            COUNCIL,
            Gov::SetGroup {
                member: account(who),
                group: "food".into(),
            }
            .body(),
        );
    }
    chain.send_ok(COUNCIL, Gov::HandOver.body());

    for (who, node) in [(NOODLE_SHOP, 20), (TEA_SHOP, 24)] {
        chain.send_ok(
            who,
            Gov::Stand(chain.signed_candidate_node(who, node)).body(),
        );
    }

    chain.send_ok(TEA_SHOP, election_ballot_action(&[TEA_SHOP]));
    chain.advance_time(7 * DAY);
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&[20, 21, 22, 23, 24]),
        [21, 22, 23, 24]
    );
}
