//! Proposals, seats and locks.

use super::association::elect;
use crate::tests::fixtures::upgrades::*;

fn association() -> Chain {
    let mut chain = Chain::listed(&[TEA, NOODLE]).upgraded();
    chain.ok(COUNCIL, Gov::HandOver.body());
    chain
}

/// Proposes measures, has three seats approve them, and returns the proposal's id.
fn propose_and_approve(chain: &mut Chain, measures: Vec<Body>) -> u64 {
    chain.ok(SEATS[0], propose(Electorate::Seats, measures));
    let id = chain.association().proposals;
    SEATS[..3]
        .iter()
        .for_each(|seat| chain.ok(*seat, vote(id, true)));
    chain.pass(1);
    id
}

#[test]
fn protections_skip_delay_and_failures_have_reasons() {
    let mut chain = association();
    let mixed = propose_and_approve(
        &mut chain,
        vec![
            set_status(GATEWAY, Status::Suspended),
            admit(CAROL, Role::Holder),
        ],
    );
    chain.ok(GATEWAY, attest(CAROL, 1, "early"));

    propose_and_approve(&mut chain, vec![set_status(GATEWAY, Status::Suspended)]);
    chain.fails(GATEWAY, attest(CAROL, 1, "late"), "Suspended");

    let doomed = propose_and_approve(&mut chain, vec![set_status(DAVE, Status::Active)]);
    chain.pass(7 * DAY);
    chain.fails(
        COUNCIL,
        Gov::Cancel { proposal: mixed }.body(),
        "needs_proposal",
    );

    propose_and_approve(&mut chain, vec![Gov::Cancel { proposal: mixed }.body()]);
    chain.wait(2 * DAY);
    let outcome = |id| {
        (
            chain.proposal(id).stage,
            crate::result_code(chain.ask("gov", json!({ "failure": id }))).name,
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
    let mut chain = association();
    for node in [23, 24] {
        chain.ok(TEA, Gov::Stand(chain.node(TEA, node)).body());
    }

    chain.ok(20, propose(Electorate::Seats, Vec::new()));
    chain.fails(23, vote(1, true), "no_seat");
    chain.ok(TEA, vote(1, true));

    assert_eq!(
        chain.rotate(&[20, 21, 23, 24]),
        SEATS,
        "the old key is needed for a quorum"
    );
    assert_eq!(chain.rotate(&[20, 21, 22, 23, 24]), [20, 21, 22, 24]);
}

#[test]
fn turnout_is_required_and_vacancy_gets_by_election() {
    let mut chain = association();
    chain.ok(TEA, Gov::Stand(chain.node(TEA, 24)).body());
    [lock(1), elect(&[TEA])]
        .into_iter()
        .for_each(|body| chain.ok(NOODLE, body));
    chain.pass(7 * DAY);
    assert_eq!(chain.rotate(&[20, 21, 22, 23, 24]), SEATS);
    chain.fails(TEA, elect(&[TEA]), "no_election");

    chain.rotate(&[20, 21, 22, 24]);
    chain.ok(TEA, elect(&[TEA]));
    chain.pass(7 * DAY);
    assert_eq!(chain.rotate(&[20, 21, 22, 24]), [20, 21, 22, 24]);
}

#[test]
fn incumbents_keep_unwon_seats_even_on_successor() {
    let mut chain = association();
    [Gov::Stand(chain.node(TEA, 20)).body(), elect(&[TEA])]
        .into_iter()
        .for_each(|body| chain.ok(TEA, body));
    chain.pass(7 * DAY);
    assert_eq!(chain.rotate(&SEATS), SEATS);

    chain.succeed(24..30);
    let seats = Vec::from_iter(24..30);
    assert_eq!(chain.rotate(&seats), seats);
    assert_eq!(
        chain.resolve(vec![admit(CAROL, Role::Holder)], &seats),
        Stage::Executed
    );
}

#[test]
fn each_unlock_keeps_its_date() {
    let mut chain = Chain::listed(&[TEA]);
    [lock(100), lock(70)]
        .into_iter()
        .for_each(|body| chain.ok(TEA, body));
    let mut chain = chain.upgraded();
    let before = chain.has(TEA, WMALL);

    chain.pass(20 * DAY);
    chain.ok(TEA, lock(60));
    for (days, returned) in [(8, 30), (20, 40)] {
        chain.pass(days * DAY);
        assert_eq!(chain.has(TEA, WMALL) - before, returned * ONE_WMALL);
    }
}

#[test]
fn members_replacing_keys_keep_one_seat_each() {
    let mut chain = association();
    for (who, node) in [(TEA, 20), (NOODLE, 21), (TEA, 24), (NOODLE, 25)] {
        chain.ok(who, Gov::Stand(chain.node(who, node)).body());
    }

    let mut retired = chain.copy();
    assert_eq!(chain.rotate(&[20, 21, 22, 23, 24, 25]), [22, 23, 24, 25]);

    retired.ok(NOODLE, Gov::Retire.body());
    assert_eq!(retired.rotate(&[20, 21, 22, 23, 24]), [21, 22, 23, 24]);
    assert_ne!(
        retired.outcome(NOODLE, NOODLE, lock(0)),
        "ok",
        "the stake stays while the old key has a seat"
    );
}

#[test]
fn incumbent_cannot_win_by_election() {
    let mut chain = association();
    for (who, node) in [(NOODLE, 20), (TEA, 24)] {
        chain.ok(who, Gov::Stand(chain.node(who, node)).body());
    }

    chain.pass(7 * DAY);
    chain.rotate(&[20, 21, 22, 24]);
    chain.ok(TEA, elect(&[NOODLE, TEA]));
    chain.pass(7 * DAY);
    assert_eq!(chain.rotate(&[20, 21, 22, 24]), [20, 21, 22, 24]);
}

#[test]
fn incumbent_yields_to_winner_from_same_group() {
    let mut chain = Chain::listed(&[TEA, NOODLE]).upgraded();
    for who in [TEA, NOODLE] {
        chain.ok(
            COUNCIL,
            Gov::SetGroup {
                member: account(who),
                group: "food".into(),
            }
            .body(),
        );
    }
    chain.ok(COUNCIL, Gov::HandOver.body());

    for (who, node) in [(NOODLE, 20), (TEA, 24)] {
        chain.ok(who, Gov::Stand(chain.node(who, node)).body());
    }

    chain.ok(TEA, elect(&[TEA]));
    chain.pass(7 * DAY);
    assert_eq!(chain.rotate(&[20, 21, 22, 23, 24]), [21, 22, 23, 24]);
}
