//! Actions and elections before and after a rule change.

use crate::contracts::Act as Contracts;
use crate::gov::{Node, RANKING};
use crate::tests::fixtures::upgrades::*;

#[test]
fn election_keeps_the_rules_of_its_start() {
    let mut chain = latest();
    chain.ok(TEA, lock(1_000_000));
    chain.ok(NOODLE, lock(4_000_000));
    chain.ok(COUNCIL, Gov::HandOver.body());

    let signer = Ed25519Signer(key(24));
    let node = Node::sign(
        &chain.id,
        &account(TEA),
        "tea:7500".into(),
        (public(24), &signer),
    );
    chain.ok(TEA, Gov::Stand(node).body());

    chain.ok(
        20,
        propose(
            Electorate::Seats,
            vec![set("gov.voting_s", 10), set("gov.delay_s", 0)],
        ),
    );
    (20..23).for_each(|seat| chain.ok(seat, vote(1, true)));
    chain.pass(10 * DAY);
    chain.pass(1);
    chain.pass_until(chain.association().election.unwrap().next_ms);

    let stricter = vec![set("gov.turnout_bps", 6000), set("gov.max_weight", 1)];
    assert_eq!(chain.resolve(stricter, &SEATS), Stage::Executed);
    chain.ok(
        TEA,
        Gov::Elect {
            candidates: vec![account(TEA)],
        }
        .body(),
    );
    assert_eq!(
        chain.association().election.unwrap().votes,
        [(account(TEA), 1000)]
    );

    chain.pass(8 * DAY);
    assert_eq!(
        Reader(&chain.state).get(&RANKING, &()).unwrap(),
        Some(vec![account(TEA)])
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
