//! Tests of the classes of members.

use super::association::election_ballot_action;
use crate::gov::{ClassTerms, MemberClass};
use crate::tests::fixtures::upgrades::*;

/// The enterprises, from the most votes to the fewest. Member `n` runs the node `40 + n`.
const ENTERPRISES: [u8; 4] = [TEA_SHOP, NOODLE_SHOP, GATEWAY, BROKER];
const REGULATOR: u8 = ARBITER;

fn set_terms(class: MemberClass, reserved_seats: u8, stake: Option<u64>) -> Body {
    Gov::SetClassTerms(ClassTerms {
        class,
        reserved_seats,
        stake,
    })
    .body()
}

/// Returns a chain of four seats, whose election ranks the enterprises and then the regulator.
fn chain_after_election(terms: Body) -> Chain {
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
    let candidates = [&ENTERPRISES[..], &[REGULATOR]].concat();
    for who in &candidates {
        chain.send_ok(
            *who,
            Gov::Stand(chain.signed_candidate_node(*who, 40 + who)).body(),
        );
    }
    for (index, voter) in ENTERPRISES.into_iter().enumerate() {
        chain.send_ok(voter, election_ballot_action(&candidates[..index + 2]));
    }

    chain.advance_time(7 * DAY);
    chain
}

#[test]
fn reserved_seat_goes_to_its_class_or_else_to_the_ranking() {
    let all = [20, 21, 22, 23, 41, 42, 43, 44, 49];
    let seats = |terms, running: &[u8]| {
        chain_after_election(terms).rotate_validators_by_roll_calls(running)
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
