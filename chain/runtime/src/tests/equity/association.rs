//! Tests of voting weight, elections and proposals.

use wmall_rbft::{Evidence, Seat, View, Vote, VoteKind};

use crate::gov::rotation::{Incumbent, next_validator_set};
use crate::tests::fixtures::association::*;

const MEMBERS: [u8; 6] = [
    TEA_SHOP,
    NOODLE_SHOP,
    GATEWAY,
    ARBITER,
    BROKER,
    MARKET_MAKER,
];

impl Chain {
    pub(crate) fn after_council_handover() -> Self {
        let mut chain = Self::with_listed_wmall(&MEMBERS);
        assert_eq!(
            chain.send_for_result_code(TEA_SHOP, propose(Electorate::Weight, vec![])),
            1601
        );
        chain.send_ok(COUNCIL, Gov::HandOver.body());
        chain
    }

    pub(crate) fn signed_candidate_node(&self, member: u8, node: u8) -> gov::Node {
        gov::Node::sign(
            &self.id,
            &account(member),
            format!("node-{node}:7500"),
            (test_public_key(node), &Ed25519Signer(key(node))),
        )
    }

    fn voting_power(&self, who: u8) -> gov::VotingPower {
        self.query_module("gov", json!({ "power": account(who) }))
    }

    /// Runs eight roll calls. Returns the validators after them, and asserts that each epoch changed at most F seats.
    pub(crate) fn rotate_validators_by_roll_calls(&mut self, running: &[u8]) -> Vec<u8> {
        for _ in 0..8 {
            let before = self.current_validators();
            self.answer_roll_call(running);
            [HOUR, 1].into_iter().for_each(|ms| self.advance_time(ms));

            let after = self.current_validators();
            let kept = before.iter().filter(|who| after.contains(who)).count();
            assert!(
                before.len().max(after.len()) - kept <= (before.len() - 1) / 3,
                "{before:?} to {after:?}"
            );
        }
        self.current_validators()
    }

    /// Returns evidence that validator `who` signed two conflicting commit votes.
    fn equivocation(&self, who: u8) -> Body {
        let keys = Reader(&self.state).seats().unwrap().keys;
        let seat = Seat(
            keys.iter()
                .position(|key| *key == test_public_key(who))
                .unwrap() as u16,
        );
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

pub(crate) fn election_ballot_action(members: &[u8]) -> Body {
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
            let Some(next) = next_validator_set(&current, &winners, size) else { break };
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
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP, NOODLE_SHOP, ALICE, BROKER]);
    assert_ne!(
        chain.send_for_result_code(ALICE, lock_wmall_action(100)),
        0,
        "only members vote"
    );

    [(TEA_SHOP, 900), (NOODLE_SHOP, 1600), (BROKER, 100)]
        .into_iter()
        .for_each(|(who, whole)| chain.send_ok(who, lock_wmall_action(whole)));
    assert_eq!(
        (
            chain.voting_power(TEA_SHOP).weight,
            chain.association().total_weight
        ),
        (30, 80)
    );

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
    chain.send_ok(BROKER, propose(Electorate::Weight, vec![]));
    [TEA_SHOP, NOODLE_SHOP, TEA_SHOP]
        .into_iter()
        .for_each(|who| chain.send_ok(who, vote(1, true)));
    assert_eq!(
        (chain.proposal(1).yes, chain.association().total_weight),
        (50, 60)
    );

    let before = chain.balance_of(TEA_SHOP, WMALL);
    chain.send_ok(TEA_SHOP, lock_wmall_action(0));
    chain.advance_time(28 * DAY - 9);
    assert_eq!(
        (
            chain.balance_of(TEA_SHOP, WMALL),
            chain.voting_power(TEA_SHOP).weight
        ),
        (before, 40)
    );

    chain.advance_time(9);
    assert_eq!(chain.balance_of(TEA_SHOP, WMALL), before + 900 * ONE_WMALL);

    chain.advance_time(200 * DAY);
    chain.send_ok(
        FOUNDER,
        transfer_asset_action(account(BROKER), WMALL, 50_000_000 * ONE_WMALL),
    );
    chain.send_ok(BROKER, lock_wmall_action(50_000_000));
    assert_eq!(chain.voting_power(BROKER).weight, 3000);
}

#[test]
fn absent_winner_is_skipped_and_offender_unseated() {
    let mut chain = Chain::after_council_handover();
    assert_eq!(
        chain.send_for_result_code(
            TEA_SHOP,
            Gov::Stand(chain.signed_candidate_node(NOODLE_SHOP, 40)).body()
        ),
        1604
    );

    (40..).zip(MEMBERS).for_each(|(node, who)| {
        chain.send_ok(
            who,
            Gov::Stand(chain.signed_candidate_node(who, node)).body(),
        )
    });
    assert_eq!(
        [
            Gov::Stand(chain.signed_candidate_node(TEA_SHOP, 41)).body(),
            lock_wmall_action(99_999)
        ]
        .map(|body| chain.send_for_result_code(TEA_SHOP, body)),
        [1604, 1603]
    );
    assert_eq!(
        [40, 39].map(|node| gov::may_follow(Reader(&chain.state), &test_public_key(node)).unwrap()),
        [true, false]
    );

    for (who, chosen) in [
        (TEA_SHOP, &MEMBERS[5..]),
        (TEA_SHOP, &MEMBERS[..]),
        (NOODLE_SHOP, &MEMBERS[..2]),
    ] {
        chain.send_ok(who, election_ballot_action(chosen));
    }
    let votes = Vec::from_iter(chain.association().contenders.iter().map(|one| one.votes));
    assert_eq!(votes[4..], [632, 632, 316, 316, 316, 316]);

    let without_the_first = [20, 21, 22, 23, 41, 42, 43, 44, 45];
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&without_the_first),
        GENESIS_VALIDATORS,
        "the election is still open"
    );

    chain.advance_time(7 * DAY);
    assert_eq!(
        chain.send_for_result_code(TEA_SHOP, election_ballot_action(&[TEA_SHOP])),
        1608
    );
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&without_the_first)[1..],
        [41, 42, 43, 44, 45]
    );
    let all = Vec::from_iter(20..46);
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&all),
        [40, 41, 42, 43, 44, 45]
    );

    (0..2).for_each(|_| chain.send_ok(40, chain.equivocation(41)));
    assert_eq!(
        (
            chain.check_supply_and_count_burnt_wmall(),
            chain.voting_power(NOODLE_SHOP).lock.locked
        ),
        (20_000 * ONE_WMALL, 80_000 * ONE_WMALL)
    );
    assert_eq!(
        chain.send_for_result_code(NOODLE_SHOP, lock_wmall_action(0)),
        1603
    );

    chain.send_ok(MARKET_MAKER, Gov::Retire.body());
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&all),
        [40, 42, 43, 44]
    );
    assert_eq!(
        [41, 46].map(|node| chain.send_for_result_code(
            NOODLE_SHOP,
            Gov::Stand(chain.signed_candidate_node(NOODLE_SHOP, node)).body()
        )),
        [1604, 0]
    );
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&Vec::from_iter(20..47)),
        [40, 42, 43, 44],
        "it must be elected again"
    );
    chain.send_ok(MARKET_MAKER, lock_wmall_action(0));

    // No candidate can replace the retiring validator, so the validator set is left with four.
    chain.send_ok(TEA_SHOP, Gov::Retire.body());
    assert_eq!(
        chain.rotate_validators_by_roll_calls(&all),
        [40, 42, 43, 44]
    );
    chain.advance_time(180 * DAY);
    assert_eq!(
        (
            chain.association().election.unwrap().number,
            chain.voting_power(MARKET_MAKER).lock.unlocking
        ),
        (2, 0)
    );
}

#[test]
fn seat_proposal_needs_two_thirds_and_is_atomic() {
    let mut chain = Chain::after_council_handover();
    chain.send_ok(BOB, transfer_asset_action(treasury(), POINT, 1));
    let rekey = SetKeys {
        keys: vec![test_public_key(1)],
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
        admit_member(18, Role::Merchant),
        set_parameter_action("gov.seats", 4),
        spend.clone(),
    ] {
        assert_eq!(chain.send_for_result_code(COUNCIL, body), 1600);
    }

    let seats = Decision::Membership {
        keys: GENESIS_VALIDATORS.map(test_public_key).into(),
        joining: vec![],
    }
    .body();
    for body in [spend, rekey, seats, transfer(1, 1), Gov::HandOver.body()] {
        assert_ne!(
            chain.send_for_result_code(20, propose(Electorate::Seats, vec![body])),
            0
        );
    }

    let is_member = |chain: &Chain| {
        Reader(&chain.state)
            .get(&crate::members::MEMBERS, &account(18))
            .unwrap()
            .is_some()
    };
    let good = vec![
        admit_member(18, Role::Merchant),
        set_parameter_action("gov.deposit", 7),
    ];
    assert_eq!(
        chain.run_validator_proposal(good.clone(), &GENESIS_VALIDATORS[..2]),
        Stage::Rejected
    );
    assert_eq!(
        chain.run_validator_proposal(
            [good.clone(), vec![set_parameter_action("gov.seats", 3)]].concat(),
            &GENESIS_VALIDATORS
        ),
        Stage::Failed
    );
    assert!(!is_member(&chain));

    assert_eq!(
        (
            chain.run_validator_proposal(good, &GENESIS_VALIDATORS[1..]),
            is_member(&chain)
        ),
        (Stage::Executed, true)
    );

    chain.send_ok(TEA_SHOP, propose(Electorate::Seats, vec![]));
    assert_eq!(
        (
            chain.proposal(4).deposit,
            chain.send_for_result_code(TEA_SHOP, vote(4, true))
        ),
        (7, 1612)
    );

    assert_eq!(
        chain.send_for_result_code(
            COUNCIL,
            chain.upgrade_decision(4, &GENESIS_VALIDATORS[2..]).body()
        ),
        400
    );
    chain.send_ok(
        20,
        propose(
            Electorate::Seats,
            vec![chain.upgrade_decision(4, &GENESIS_VALIDATORS[1..]).body()],
        ),
    );

    GENESIS_VALIDATORS
        .into_iter()
        .for_each(|who| chain.send_ok(who, vote(5, true)));
    [7 * DAY, 2 * DAY]
        .into_iter()
        .for_each(|ms| chain.run_empty_block_after(ms));
    assert_eq!(Reader(&chain.state).protocol(), Ok((3, Some(4))));
}

#[test]
fn community_proposal_needs_quorum_and_delay() {
    let mut chain = Chain::after_council_handover();
    [(TEA_SHOP, 100), (NOODLE_SHOP, 10_000), (BROKER, 10_000)]
        .into_iter()
        .for_each(|(who, whole)| chain.send_ok(who, lock_wmall_action(whole)));
    chain.send_ok(BOB, transfer_asset_action(treasury(), POINT, 50));
    let measures = vec![
        Equity::Spend {
            asset: POINT,
            to: account(18),
            units: 50,
        }
        .body(),
        Equity::SetCommittee(Committee {
            keys: vec![test_public_key(19)],
            threshold: 1,
        })
        .body(),
    ];

    let before = chain.balance_of(MARKET_MAKER, WMALL);
    let codes = [0; 5].map(|_| {
        chain.send_for_result_code(MARKET_MAKER, propose(Electorate::Weight, measures.clone()))
    });
    assert_eq!(
        (
            codes,
            chain.send_for_result_code(MARKET_MAKER, vote(1, true))
        ),
        ([0, 0, 0, 0, 1610], 1602)
    );

    let votes = [
        (TEA_SHOP, 1, true),
        (NOODLE_SHOP, 2, true),
        (BROKER, 2, false),
        (NOODLE_SHOP, 3, false),
        (NOODLE_SHOP, 3, true),
    ];
    votes
        .into_iter()
        .for_each(|(who, id, approves)| chain.send_ok(who, vote(id, approves)));
    chain.advance_time(7 * DAY);
    assert_eq!(
        [1, 2, 3].map(|id| chain.proposal(id).stage),
        [Stage::Rejected, Stage::Rejected, Stage::Passed]
    );
    assert_eq!(
        (
            before - chain.balance_of(MARKET_MAKER, WMALL),
            chain.balance_of(18, POINT)
        ),
        (2000 * ONE_WMALL, 0)
    );
    assert_eq!(chain.send_for_result_code(TEA_SHOP, vote(3, false)), 1611);

    chain.advance_time(2 * DAY);
    assert_eq!(
        (chain.proposal(3).stage, chain.balance_of(18, POINT)),
        (Stage::Executed, 50)
    );

    chain.advance_time(100 * DAY);
    let unsigned = chain
        .sign_with_next_nonce(
            foundation(),
            0,
            &[19],
            transfer_asset_action(account(BOB), WMALL, 1),
        )
        .unsigned;
    assert_eq!(
        [17, 19]
            .map(|who| chain.run_single_transaction(sign_transaction(unsigned.clone(), &[who]))),
        [Err(Skipped::NotAllowed), Ok((0, 0))]
    );
}

#[test]
fn rejoin_does_not_keep_seat() {
    let mut chain = Chain::after_council_handover();
    chain.send_ok(
        TEA_SHOP,
        Gov::Stand(chain.signed_candidate_node(TEA_SHOP, 40)).body(),
    );
    chain.send_ok(TEA_SHOP, election_ballot_action(&[TEA_SHOP]));
    chain.advance_time(7 * DAY);
    chain.answer_roll_call(&[20, 21, 22, 23, 40]);

    chain.send_ok(
        23,
        crate::duties::Act::Rejoin {
            nonce: wmall_rbft::Nonce(1),
        }
        .body(),
    );
    chain.run_empty_block_after(MINUTE);
    [2000, 1].into_iter().for_each(|ms| chain.advance_time(ms));
    assert_eq!(chain.current_validators(), [20, 21, 22, 40]);
}

#[test]
fn quorum_excludes_suspended_from_protocol_4() {
    let needed = |upgrades: bool| {
        let mut chain = Chain::with_listed_wmall(&MEMBERS);
        if upgrades {
            let upgrade = chain.upgrade_decision(4, &chain.current_validators());
            chain.send_ok(COUNCIL, upgrade.body());
            [1, 1].into_iter().for_each(|ms| chain.advance_time(ms));
        }

        [TEA_SHOP, NOODLE_SHOP]
            .into_iter()
            .for_each(|who| chain.send_ok(who, lock_wmall_action(10_000)));
        let status = crate::members::Status::Suspended;
        chain.send_ok(
            COUNCIL,
            crate::members::Act::SetStatus {
                account: account(NOODLE_SHOP),
                status,
            }
            .body(),
        );

        chain.send_ok(COUNCIL, Gov::HandOver.body());
        chain.send_ok(TEA_SHOP, propose(Electorate::Weight, vec![]));
        chain.proposal(1).needed
    };

    assert_eq!(needed(false), 2 * needed(true));
}
