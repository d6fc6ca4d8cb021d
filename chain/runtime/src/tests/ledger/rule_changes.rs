//! Actions and elections before and after a rule change.

use crate::contracts::Act as Contracts;
use crate::gov::{Node, RANKING};
use crate::tests::fixtures::upgrades::*;

#[test]
fn election_keeps_the_rules_of_its_start() {
    let mut chain = protocol_5_chain_with_shops();
    chain.send_ok(TEA_SHOP, lock_wmall_action(1_000_000));
    chain.send_ok(NOODLE_SHOP, lock_wmall_action(4_000_000));
    chain.send_ok(COUNCIL, Gov::HandOver.body());

    let signer = Ed25519Signer(key(24));
    let node = Node::sign(
        &chain.id,
        &account(TEA_SHOP),
        "tea:7500".into(),
        (test_public_key(24), &signer),
    );
    chain.send_ok(TEA_SHOP, Gov::Stand(node).body());

    chain.send_ok(
        20,
        propose(
            Electorate::Seats,
            vec![
                set_parameter_action("gov.voting_s", 10),
                set_parameter_action("gov.delay_s", 0),
            ],
        ),
    );
    (20..23).for_each(|seat| chain.send_ok(seat, vote(1, true)));
    chain.advance_time(10 * DAY);
    chain.advance_time(1);
    chain.advance_time_to(chain.association().election.unwrap().next_ms);

    let stricter = vec![
        set_parameter_action("gov.turnout_bps", 6000),
        set_parameter_action("gov.max_weight", 1),
    ];
    assert_eq!(
        chain.run_validator_proposal(stricter, &GENESIS_VALIDATORS),
        Stage::Executed
    );
    chain.send_ok(
        TEA_SHOP,
        Gov::Elect {
            candidates: vec![account(TEA_SHOP)],
        }
        .body(),
    );
    assert_eq!(
        chain.association().election.unwrap().votes,
        [(account(TEA_SHOP), 1000)]
    );

    chain.advance_time(8 * DAY);
    assert_eq!(
        Reader(&chain.state).get(&RANKING, &()).unwrap(),
        Some(vec![account(TEA_SHOP)])
    );
}

/// An action that a later protocol introduces must count as unknown under an earlier protocol. The
/// previous release cannot decode it, so the ledger must not give it any special treatment.
#[test]
fn later_action_is_unknown_under_an_earlier_protocol() {
    use wmall_ledger::Runtime;

    let stop = Contracts::Stop { contract: 1 }.body();
    assert_eq!(
        [4, 5].map(|protocol| crate::Modules.knows(&stop, protocol)),
        [false, true]
    );
}
