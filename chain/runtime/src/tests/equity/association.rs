//! Tests of voting weight, elections and proposals.

use wmall_rbft::{Evidence, Seat, View, Vote, VoteKind};

use crate::gov::rotation::{Incumbent, next_seats};
use crate::tests::fixtures::association::*;

const MEMBERS: [u8; 6] = [TEA, NOODLE, GATEWAY, ARBITER, BROKER, MAKER];

impl Chain {
    pub(crate) fn handed_over() -> Self {
        let mut chain = Self::listed(&MEMBERS);
        assert_eq!(chain.code(TEA, propose(Electorate::Weight, vec![])), 1601);
        chain.ok(COUNCIL, Gov::HandOver.body());
        chain
    }

    pub(crate) fn node(&self, member: u8, node: u8) -> gov::Node {
        gov::Node::sign(
            &self.id,
            &account(member),
            format!("node-{node}:7500"),
            (public(node), &Ed25519Signer(key(node))),
        )
    }

    fn power(&self, who: u8) -> gov::VotingPower {
        self.ask("gov", json!({ "power": account(who) }))
    }

    /// Runs eight roll calls. Returns the validators after them, and asserts that each epoch changed at most F seats.
    pub(crate) fn rotate(&mut self, running: &[u8]) -> Vec<u8> {
        for _ in 0..8 {
            let before = self.seats();
            self.answer_roll_call(running);
            [HOUR, 1].into_iter().for_each(|ms| self.pass(ms));

            let after = self.seats();
            let kept = before.iter().filter(|who| after.contains(who)).count();
            assert!(
                before.len().max(after.len()) - kept <= (before.len() - 1) / 3,
                "{before:?} to {after:?}"
            );
        }
        self.seats()
    }

    /// Returns evidence that validator `who` signed two conflicting commit votes.
    fn equivocation(&self, who: u8) -> Body {
        let keys = Reader(&self.state).seats().unwrap().keys;
        let seat = Seat(keys.iter().position(|key| *key == public(who)).unwrap() as u16);
        let [first, second] = [1, 2].map(|digest| {
            let kind = VoteKind::Commit;
            let digest = Digest([digest; 32]);
            Vote {
                epoch: self.epoch,
                kind,
                view: View(1),
                sequence: Sequence(7),
                digest,
            }
            .sign(&self.id, seat, &Ed25519Signer(key(who)))
        });

        crate::duties::Act::Evidence(
            Evidence {
                seat,
                first,
                second,
            }
            .encode(),
        )
        .body()
    }
}

pub(crate) fn elect(members: &[u8]) -> Body {
    Gov::Elect {
        candidates: members.iter().map(|who| account(*who)).collect(),
    }
    .body()
}

proptest! {
    #[test]
    fn rotation_reaches_the_winners_in_safe_steps(
        seats in 4u8..=21,
        absent in 0u8..7,
        winners in proptest::sample::subsequence(Vec::from_iter(7u8..50), 0..30).prop_shuffle(),
        size in 4usize..=21,
    ) {
        let absent = absent.min((seats - 1) / 3);
        let incumbent = |key: [u8; 32]| Incumbent { key, is_present: key[0] >= absent, is_unfit: key[0] < absent };
        let mut current = Vec::from_iter((0..seats).map(|who| incumbent([who; 32])));
        let winners = Vec::from_iter(winners.into_iter().map(|who| [who; 32]));

        for step in 0.. {
            let Some(next) = next_seats(&current, &winners, size) else { break };
            let kept = Vec::from_iter(current.iter().filter(|seat| next.contains(&seat.key)));
            let voting = kept.iter().filter(|seat| seat.is_present).count();
            prop_assert!(step < 40 && (4..=21).contains(&next.len()));
            prop_assert!(current.len().max(next.len()) - kept.len() <= (current.len() - 1) / 3);
            prop_assert!(voting >= next.len() - (next.len() - 1) / 3, "a quorum must be known to run");
            current = next.into_iter().map(incumbent).collect();
        }

        prop_assert!(winners.iter().take(size).all(|key| current.iter().any(|seat| seat.key == *key)));
        prop_assert!(current.len() <= size && (current.len() == 4 || current.iter().all(|seat| !seat.is_unfit)));
    }
}

#[test]
fn splitting_a_holding_gains_no_weight() {
    let mut chain = Chain::listed(&[TEA, NOODLE, ALICE, BROKER]);
    assert_ne!(chain.code(ALICE, lock(100)), 0, "only members vote");

    [(TEA, 900), (NOODLE, 1600), (BROKER, 100)]
        .into_iter()
        .for_each(|(who, whole)| chain.ok(who, lock(whole)));
    assert_eq!(
        (chain.power(TEA).weight, chain.association().total_weight),
        (30, 80)
    );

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
    chain.ok(BROKER, propose(Electorate::Weight, vec![]));
    [TEA, NOODLE, TEA]
        .into_iter()
        .for_each(|who| chain.ok(who, vote(1, true)));
    assert_eq!(
        (chain.proposal(1).yes, chain.association().total_weight),
        (50, 60)
    );

    let before = chain.has(TEA, WMALL);
    chain.ok(TEA, lock(0));
    chain.pass(28 * DAY - 9);
    assert_eq!(
        (chain.has(TEA, WMALL), chain.power(TEA).weight),
        (before, 40)
    );

    chain.pass(9);
    assert_eq!(chain.has(TEA, WMALL), before + 900 * ONE_WMALL);

    chain.pass(200 * DAY);
    chain.ok(
        FOUNDER,
        give(account(BROKER), WMALL, 50_000_000 * ONE_WMALL),
    );
    chain.ok(BROKER, lock(50_000_000));
    assert_eq!(chain.power(BROKER).weight, 3000);
}

#[test]
fn absent_winner_is_skipped_and_offender_unseated() {
    let mut chain = Chain::handed_over();
    assert_eq!(
        chain.code(TEA, Gov::Stand(chain.node(NOODLE, 40)).body()),
        1604
    );

    (40..)
        .zip(MEMBERS)
        .for_each(|(node, who)| chain.ok(who, Gov::Stand(chain.node(who, node)).body()));
    assert_eq!(
        [Gov::Stand(chain.node(TEA, 41)).body(), lock(99_999)].map(|body| chain.code(TEA, body)),
        [1604, 1603]
    );
    assert_eq!(
        [40, 39].map(|node| gov::may_follow(Reader(&chain.state), &public(node)).unwrap()),
        [true, false]
    );

    for (who, chosen) in [
        (TEA, &MEMBERS[5..]),
        (TEA, &MEMBERS[..]),
        (NOODLE, &MEMBERS[..2]),
    ] {
        chain.ok(who, elect(chosen));
    }
    let votes = Vec::from_iter(chain.association().contenders.iter().map(|one| one.votes));
    assert_eq!(votes[4..], [632, 632, 316, 316, 316, 316]);

    let without_the_first = [20, 21, 22, 23, 41, 42, 43, 44, 45];
    assert_eq!(
        chain.rotate(&without_the_first),
        SEATS,
        "the election is still open"
    );

    chain.pass(7 * DAY);
    assert_eq!(chain.code(TEA, elect(&[TEA])), 1608);
    assert_eq!(chain.rotate(&without_the_first)[1..], [41, 42, 43, 44, 45]);
    let all = Vec::from_iter(20..46);
    assert_eq!(chain.rotate(&all), [40, 41, 42, 43, 44, 45]);

    (0..2).for_each(|_| chain.ok(40, chain.equivocation(41)));
    assert_eq!(
        (chain.burnt(), chain.power(NOODLE).lock.locked),
        (20_000 * ONE_WMALL, 80_000 * ONE_WMALL)
    );
    assert_eq!(chain.code(NOODLE, lock(0)), 1603);

    chain.ok(MAKER, Gov::Retire.body());
    assert_eq!(chain.rotate(&all), [40, 42, 43, 44]);
    assert_eq!(
        [41, 46].map(|node| chain.code(NOODLE, Gov::Stand(chain.node(NOODLE, node)).body())),
        [1604, 0]
    );
    assert_eq!(
        chain.rotate(&Vec::from_iter(20..47)),
        [40, 42, 43, 44],
        "it must be elected again"
    );
    chain.ok(MAKER, lock(0));

    // No candidate can replace the retiring validator, so the validator set is left with four.
    chain.ok(TEA, Gov::Retire.body());
    assert_eq!(chain.rotate(&all), [40, 42, 43, 44]);
    chain.pass(180 * DAY);
    assert_eq!(
        (
            chain.association().election.unwrap().number,
            chain.power(MAKER).lock.unlocking
        ),
        (2, 0)
    );
}

#[test]
fn seat_proposal_needs_two_thirds_and_is_atomic() {
    let mut chain = Chain::handed_over();
    chain.ok(BOB, give(treasury(), POINT, 1));
    let rekey = SetKeys {
        keys: vec![public(1)],
        threshold: 1,
    }
    .body();
    let spend = Equity::Spend {
        asset: POINT,
        to: account(BOB),
        units: 1,
    }
    .body();

    for body in [
        admit(18, Role::Merchant),
        set("gov.seats", 4),
        spend.clone(),
    ] {
        assert_eq!(chain.code(COUNCIL, body), 1600);
    }

    let seats = Decision::Membership {
        keys: SEATS.map(public).into(),
        joining: vec![],
    }
    .body();
    for body in [spend, rekey, seats, transfer(1, 1), Gov::HandOver.body()] {
        assert_ne!(chain.code(20, propose(Electorate::Seats, vec![body])), 0);
    }

    let is_member = |chain: &Chain| {
        Reader(&chain.state)
            .get(&crate::members::MEMBERS, &account(18))
            .unwrap()
            .is_some()
    };
    let good = vec![admit(18, Role::Merchant), set("gov.deposit", 7)];
    assert_eq!(chain.resolve(good.clone(), &SEATS[..2]), Stage::Rejected);
    assert_eq!(
        chain.resolve([good.clone(), vec![set("gov.seats", 3)]].concat(), &SEATS),
        Stage::Failed
    );
    assert!(!is_member(&chain));

    assert_eq!(
        (chain.resolve(good, &SEATS[1..]), is_member(&chain)),
        (Stage::Executed, true)
    );

    chain.ok(TEA, propose(Electorate::Seats, vec![]));
    assert_eq!(
        (chain.proposal(4).deposit, chain.code(TEA, vote(4, true))),
        (7, 1612)
    );

    assert_eq!(
        chain.code(COUNCIL, chain.upgrade(4, &SEATS[2..]).body()),
        400
    );
    chain.ok(
        20,
        propose(
            Electorate::Seats,
            vec![chain.upgrade(4, &SEATS[1..]).body()],
        ),
    );

    SEATS
        .into_iter()
        .for_each(|who| chain.ok(who, vote(5, true)));
    [7 * DAY, 2 * DAY].into_iter().for_each(|ms| chain.wait(ms));
    assert_eq!(Reader(&chain.state).protocol(), Ok((3, Some(4))));
}

#[test]
fn community_proposal_needs_quorum_and_delay() {
    let mut chain = Chain::handed_over();
    [(TEA, 100), (NOODLE, 10_000), (BROKER, 10_000)]
        .into_iter()
        .for_each(|(who, whole)| chain.ok(who, lock(whole)));
    chain.ok(BOB, give(treasury(), POINT, 50));
    let measures = vec![
        Equity::Spend {
            asset: POINT,
            to: account(18),
            units: 50,
        }
        .body(),
        Equity::SetCommittee(Committee {
            keys: vec![public(19)],
            threshold: 1,
        })
        .body(),
    ];

    let before = chain.has(MAKER, WMALL);
    let codes = [0; 5].map(|_| chain.code(MAKER, propose(Electorate::Weight, measures.clone())));
    assert_eq!(
        (codes, chain.code(MAKER, vote(1, true))),
        ([0, 0, 0, 0, 1610], 1602)
    );

    let votes = [
        (TEA, 1, true),
        (NOODLE, 2, true),
        (BROKER, 2, false),
        (NOODLE, 3, false),
        (NOODLE, 3, true),
    ];
    votes
        .into_iter()
        .for_each(|(who, id, approves)| chain.ok(who, vote(id, approves)));
    chain.pass(7 * DAY);
    assert_eq!(
        [1, 2, 3].map(|id| chain.proposal(id).stage),
        [Stage::Rejected, Stage::Rejected, Stage::Passed]
    );
    assert_eq!(
        (before - chain.has(MAKER, WMALL), chain.has(18, POINT)),
        (2000 * ONE_WMALL, 0)
    );
    assert_eq!(chain.code(TEA, vote(3, false)), 1611);

    chain.pass(2 * DAY);
    assert_eq!(
        (chain.proposal(3).stage, chain.has(18, POINT)),
        (Stage::Executed, 50)
    );

    chain.pass(100 * DAY);
    let unsigned = chain
        .sign_next(foundation(), 0, &[19], give(account(BOB), WMALL, 1))
        .unsigned;
    assert_eq!(
        [17, 19].map(|who| chain.one(signed(unsigned.clone(), &[who]))),
        [Err(Skipped::NotAllowed), Ok((0, 0))]
    );
}

#[test]
fn rejoin_does_not_keep_seat() {
    let mut chain = Chain::handed_over();
    chain.ok(TEA, Gov::Stand(chain.node(TEA, 40)).body());
    chain.ok(TEA, elect(&[TEA]));
    chain.pass(7 * DAY);
    chain.answer_roll_call(&[20, 21, 22, 23, 40]);

    chain.ok(
        23,
        crate::duties::Act::Rejoin {
            nonce: wmall_rbft::Nonce(1),
        }
        .body(),
    );
    chain.wait(MINUTE);
    [2000, 1].into_iter().for_each(|ms| chain.pass(ms));
    assert_eq!(chain.seats(), [20, 21, 22, 40]);
}

#[test]
fn quorum_excludes_suspended_from_protocol_4() {
    let needed = |upgrades: bool| {
        let mut chain = Chain::listed(&MEMBERS);
        if upgrades {
            let upgrade = chain.upgrade(4, &chain.seats());
            chain.ok(COUNCIL, upgrade.body());
            [1, 1].into_iter().for_each(|ms| chain.pass(ms));
        }

        [TEA, NOODLE]
            .into_iter()
            .for_each(|who| chain.ok(who, lock(10_000)));
        let status = crate::members::Status::Suspended;
        chain.ok(
            COUNCIL,
            crate::members::Act::SetStatus {
                account: account(NOODLE),
                status,
            }
            .body(),
        );

        chain.ok(COUNCIL, Gov::HandOver.body());
        chain.ok(TEA, propose(Electorate::Weight, vec![]));
        chain.proposal(1).needed
    };

    assert_eq!(needed(false), 2 * needed(true));
}
