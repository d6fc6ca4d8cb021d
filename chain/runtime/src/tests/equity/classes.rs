//! Tests of the classes of members.

use super::association::election_ballot_action;
use crate::gov::{ClassTerms, MemberClass};
use crate::tests::fixtures::upgrades::*;

/// The enterprises, from the most votes to the fewest. Member `n` runs the node `40 + n`.
const ENTERPRISES: [u8; 4] = [TEA_SHOP, NOODLE_SHOP, GATEWAY, BROKER];
const REGULATOR: u8 = ARBITER;
const CANDIDATES: [u8; 5] = [TEA_SHOP, NOODLE_SHOP, GATEWAY, BROKER, REGULATOR];

fn set_terms(class: MemberClass, reserved_seats: u8, stake: Option<u64>) -> Body {
    Gov::SetClassTerms(ClassTerms {
        class,
        reserved_seats,
        stake,
    })
    .body()
}

/// Returns a chain of four seats, whose first election is open.
fn chain_with_candidates(terms: Body) -> Chain {
    let mut chain = Chain::with_listed_wmall(&ENTERPRISES)
        .upgraded_to(5)
        .with_module_parameter("gov.seats", 4);
    let classification = Gov::SetClass {
        member: account(REGULATOR),
        class: MemberClass::Regulator,
    };
    chain.fails(REGULATOR, classification.body(), "not_council");
    chain.send_ok(COUNCIL, classification.body());
    chain.send_ok(COUNCIL, set_terms(MemberClass::Regulator, 0, Some(0)));
    chain.send_ok(COUNCIL, terms);
    chain.send_ok(COUNCIL, Gov::HandOver.body());

    // The regulator has no WMALL, and needs none.
    for who in CANDIDATES {
        chain.send_ok(
            who,
            Gov::Stand(chain.signed_candidate_node(who, 40 + who)).body(),
        );
    }
    chain
}

/// Closes the open election, in which the regulator gets the fewest votes.
fn hold_election(chain: &mut Chain) {
    for (index, voter) in ENTERPRISES.into_iter().enumerate() {
        chain.send_ok(voter, election_ballot_action(&CANDIDATES[..index + 2]));
    }
    chain.advance_time(7 * DAY);
}

#[test]
fn reserved_seat_goes_to_its_class_or_else_to_the_ranking() {
    let all = [20, 21, 22, 23, 41, 42, 43, 44, 49];
    let seats = |terms, running: &[u8]| {
        let mut chain = chain_with_candidates(terms);
        hold_election(&mut chain);
        chain.rotate_validators_by_roll_calls(running)
    };
    let for_regulator = set_terms(MemberClass::Regulator, 1, Some(0));

    assert_eq!(seats(for_regulator.clone(), &all), [41, 42, 43, 44]);
    assert_eq!(
        seats(set_terms(MemberClass::Academic, 1, None), &all),
        [41, 42, 43, 49]
    );

    let without_regulator = [20, 21, 22, 23, 41, 42, 43, 49];
    assert_eq!(seats(for_regulator, &without_regulator), [41, 42, 43, 49]);
}

#[test]
fn by_election_fills_a_reserved_seat_first() {
    let running = [20, 21, 22, 41, 42, 43, 44, 49];
    let seats = |reserved| {
        let terms = set_terms(MemberClass::Regulator, reserved, Some(0));
        let mut chain = chain_with_candidates(terms);

        // Nobody votes in the first election, and then validator 23 stops.
        chain.advance_time(7 * DAY);
        chain.rotate_validators_by_roll_calls(&running);
        hold_election(&mut chain);
        chain.rotate_validators_by_roll_calls(&running)
    };

    assert_eq!(seats(0), [20, 21, 22, 41]);
    assert_eq!(seats(1), [20, 21, 22, 44]);
}

#[test]
fn classes_reserve_at_most_f_seats_together() {
    let mut chain = protocol_5_chain_with_shops();
    chain.fails(
        COUNCIL,
        set_terms(MemberClass::Regulator, 2, None),
        "out_of_bounds",
    );
    chain.send_ok(COUNCIL, set_terms(MemberClass::Regulator, 1, None));
    chain.fails(
        COUNCIL,
        set_terms(MemberClass::NonProfit, 1, None),
        "out_of_bounds",
    );

    chain.send_ok(COUNCIL, set_terms(MemberClass::Regulator, 0, None));
    chain.send_ok(COUNCIL, set_terms(MemberClass::NonProfit, 1, None));
}
