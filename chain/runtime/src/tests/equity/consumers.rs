//! Tests of the consumers' vote.

use super::association::election_ballot_action;
use crate::credentials::{Act as Credentials, Issuer, WeeklyCertificate, week_of};
use crate::tests::fixtures::upgrades::*;

pub(crate) const VOTER_ISSUER: u8 = BROKER;

pub(crate) fn found_voter_issuer() -> Body {
    register_issuer_key(1)
}

pub(crate) fn register_issuer_key(seed: u8) -> Body {
    let key = wmall_proofs::credential::IssuerKey::of_seed(&[seed; 32]).unwrap();
    Credentials::Found(Issuer {
        key: key.public(),
        attributes: vec![gov::PERSON_ATTRIBUTE.into()],
    })
    .body()
}

pub(crate) fn set_voter_issuer(issuer: Option<u8>) -> Body {
    Gov::SetVoterIssuer {
        issuer: issuer.map(account),
    }
    .body()
}

/// Certifies that each of these accounts belongs to a person.
pub(crate) fn certify_persons(now_ms: u64, persons: &[(u8, &str)]) -> Body {
    let certificates = persons.iter().map(|(who, person)| WeeklyCertificate {
        holder: account(*who),
        week: week_of(now_ms),
        values: vec![person.to_string()],
        signature: Vec::new(),
    });
    Credentials::Certify {
        certificates: certificates.collect(),
    }
    .body()
}

impl Chain {
    /// Returns a chain before the handover, on which `TEA_SHOP` has a weight of 50. `ALICE` and `CAROL`
    /// are one person, `BOB` is another, and each account has 10,000 WMALL.
    pub(crate) fn with_certified_consumers() -> Self {
        let mut chain = protocol_5_chain_with_shops();
        for who in [ALICE, BOB, CAROL, DAVE] {
            let gift = transfer_asset_action(account(who), WMALL, 10_000 * ONE_WMALL);
            chain.send_ok(TEA_SHOP, gift);
        }
        chain.send_ok(TEA_SHOP, lock_wmall_action(2500));

        chain.send_ok(VOTER_ISSUER, found_voter_issuer());
        chain.certify(&[(ALICE, "a"), (CAROL, "a"), (BOB, "b")]);
        chain.fails(ALICE, lock_wmall_action(1), "not_member");
        chain.send_ok(COUNCIL, set_voter_issuer(Some(VOTER_ISSUER)));
        chain
    }

    pub(crate) fn certify(&mut self, persons: &[(u8, &str)]) {
        self.send_ok(
            VOTER_ISSUER,
            certify_persons(self.last_block_time_ms(), persons),
        );
    }

    fn open_weighted_vote(&mut self) {
        self.send_ok(COUNCIL, Gov::HandOver.body());
        self.send_ok(TEA_SHOP, propose(Electorate::Weight, Vec::new()));
    }
}

#[test]
fn accounts_of_one_person_have_one_damped_vote() {
    let mut chain = Chain::with_certified_consumers();
    chain.fails(COUNCIL, set_voter_issuer(Some(ALICE)), "out_of_bounds");
    chain.open_weighted_vote();
    chain.fails(DAVE, lock_wmall_action(1), "no_certificate");
    chain.fails(ALICE, vote(1, true), "no_weight");

    for (who, whole) in [(ALICE, 900), (CAROL, 1600), (BOB, 100)] {
        chain.send_ok(who, lock_wmall_action(whole));
        chain.send_ok(who, vote(1, true));
    }
    chain.send_ok(TEA_SHOP, vote(1, false));
    let proposal = chain.proposal(1);
    assert_eq!((proposal.yes, proposal.no, proposal.needed), (60, 50, 10));

    chain.send_ok(
        TEA_SHOP,
        Gov::Stand(chain.signed_candidate_node(TEA_SHOP, 50)).body(),
    );
    for who in [ALICE, CAROL] {
        chain.send_ok(who, election_ballot_action(&[TEA_SHOP]));
    }
    assert_eq!(
        chain.association().election.unwrap().votes,
        [(account(TEA_SHOP), 50)]
    );
    chain.fails(ALICE, propose(Electorate::Weight, Vec::new()), "not_member");

    // An expired certificate ends the vote, but traps no WMALL.
    chain.advance_time(10 * DAY);
    assert_eq!(chain.proposal(1).stage, Stage::Executed);
    chain.fails(ALICE, lock_wmall_action(901), "no_certificate");
    chain.send_ok(ALICE, lock_wmall_action(0));
    chain.advance_time(28 * DAY);
    assert_eq!(chain.balance_of(ALICE, WMALL), 10_000 * ONE_WMALL);
}

#[test]
fn locked_wmall_votes_once_through_a_change_of_identity() {
    let mut chain = Chain::with_certified_consumers();
    chain.open_weighted_vote();
    chain.send_ok(ALICE, lock_wmall_action(900));
    chain.send_ok(ALICE, vote(1, true));

    let mut renamed = chain.copy();
    renamed.certify(&[(ALICE, "other")]);
    renamed.fails(ALICE, vote(1, true), "no_weight");

    let mut admitted = chain.copy();
    let admission = admit_member(ALICE, Role::Holder);
    admitted.send_ok(
        GENESIS_VALIDATORS[0],
        propose(Electorate::Seats, vec![admission]),
    );
    for seat in GENESIS_VALIDATORS {
        admitted.send_ok(seat, vote(2, true));
    }
    admitted.advance_time(9 * DAY + 1);
    admitted.send_ok(TEA_SHOP, propose(Electorate::Weight, Vec::new()));
    admitted.fails(ALICE, vote(3, true), "no_weight");
    admitted.send_ok(ALICE, lock_wmall_action(900));
    assert_eq!(admitted.association().total_weight, 80);

    // Ending the consumers' vote is protective, so it applies within the open vote.
    chain.send_ok(
        GENESIS_VALIDATORS[0],
        propose(Electorate::Seats, vec![set_voter_issuer(None)]),
    );
    for seat in &GENESIS_VALIDATORS[..3] {
        chain.send_ok(*seat, vote(2, true));
    }
    chain.advance_time(1);
    chain.fails(ALICE, vote(1, false), "not_member");
}

#[test]
fn council_cannot_take_a_consumers_key_by_admitting_it() {
    let mut chain = Chain::with_certified_consumers();
    chain.send_ok(ALICE, lock_wmall_action(900));
    chain.send_ok(COUNCIL, admit_member(ALICE, Role::Holder));

    let grouping = Gov::SetGroup {
        member: account(ALICE),
        group: String::new(),
    };
    let recovery = Recovery::Recover {
        account: account(ALICE),
        key: test_public_key(NEW_KEY),
    };
    chain.fails(COUNCIL, grouping.body(), "out_of_bounds");
    chain.fails(COUNCIL, recovery.body(), "out_of_bounds");

    chain.send_ok(ALICE, lock_wmall_action(901));
    chain.fails(COUNCIL, recovery.body(), "out_of_bounds");
}

#[test]
fn new_issuer_voids_election_ballots_and_keeps_later_votes() {
    let mut chain = Chain::with_certified_consumers();
    chain.send_ok(ALICE, lock_wmall_action(900));
    chain.send_ok(ARBITER, found_voter_issuer());

    let mut frozen = chain.copy();
    frozen.send_ok(COUNCIL, set_status(VOTER_ISSUER, Status::Suspended));
    frozen.fails(BOB, lock_wmall_action(1), "no_certificate");

    chain = chain
        .with_module_parameter("gov.voting_s", 3600)
        .with_module_parameter("gov.delay_s", 60);
    chain.send_ok(COUNCIL, Gov::HandOver.body());
    chain.send_ok(
        TEA_SHOP,
        Gov::Stand(chain.signed_candidate_node(TEA_SHOP, 50)).body(),
    );
    for who in [ALICE, TEA_SHOP, ALICE] {
        chain.send_ok(who, election_ballot_action(&[TEA_SHOP]));
    }
    let votes = |chain: &Chain| chain.association().election.unwrap().votes[0].1;
    let with_consumers = votes(&chain);

    let change = set_voter_issuer(Some(ARBITER));
    chain.send_ok(
        GENESIS_VALIDATORS[0],
        propose(Electorate::Seats, vec![change]),
    );
    for seat in GENESIS_VALIDATORS {
        chain.send_ok(seat, vote(1, true));
    }
    chain.advance_time(2 * HOUR);
    assert_eq!(votes(&chain), with_consumers - 30);

    chain.send_ok(
        ARBITER,
        certify_persons(chain.last_block_time_ms(), &[(ALICE, "a")]),
    );
    chain.fails(ALICE, election_ballot_action(&[TEA_SHOP]), "no_weight");
    chain.send_ok(TEA_SHOP, propose(Electorate::Weight, Vec::new()));
    chain.send_ok(ALICE, vote(2, true));
    assert_eq!(chain.proposal(2).yes, 30);
}

#[test]
fn recount_needs_the_council_and_an_issuer() {
    let mut chain = Chain::with_certified_consumers().upgraded_to(6);
    chain.fails(ALICE, Gov::Recount.body(), "not_council");
    chain.send_ok(COUNCIL, Gov::Recount.body());

    chain.send_ok(COUNCIL, set_voter_issuer(None));
    chain.fails(COUNCIL, Gov::Recount.body(), "issuer_not_restored");
}

#[test]
fn recount_removes_only_the_ballots_of_false_persons() {
    let mut chain = Chain::with_certified_consumers().upgraded_to(6);
    chain.open_weighted_vote();
    let candidacy = Gov::Stand(chain.signed_candidate_node(TEA_SHOP, 50));
    chain.send_ok(TEA_SHOP, candidacy.body());

    // The thief signs the certificate of `DAVE`, so it is stored with an application.
    let application = Credentials::Apply {
        issuer: account(VOTER_ISSUER),
        request: vec![0; wmall_proofs::credential::REQUEST_BYTES],
        backup: Vec::new(),
    };
    let signed = Credentials::Certify {
        certificates: vec![WeeklyCertificate {
            holder: account(DAVE),
            week: week_of(chain.last_block_time_ms()),
            values: vec!["d".into()],
            signature: vec![0; wmall_proofs::credential::SIGNATURE_BYTES],
        }],
    };
    chain.send_ok(DAVE, application.body());
    chain.send_ok(VOTER_ISSUER, signed.body());
    for (who, whole) in [(ALICE, 900), (BOB, 100), (DAVE, 400)] {
        chain.send_ok(who, lock_wmall_action(whole));
        chain.send_ok(who, vote(1, true));
        chain.send_ok(who, election_ballot_action(&[TEA_SHOP]));
    }

    let recount = |chain: &mut Chain| {
        let motion = propose(Electorate::Seats, vec![Gov::Recount.body()]);
        chain.send_ok(GENESIS_VALIDATORS[0], motion);
        let id = chain.association().proposals;
        for seat in &GENESIS_VALIDATORS[..3] {
            chain.send_ok(*seat, vote(id, true));
        }
        for _ in 0..5 {
            chain.advance_time(10);
        }
        (
            chain.proposal(1).yes,
            chain.association().election.unwrap().votes[0].1,
        )
    };
    assert_eq!(recount(&mut chain), (60, 60));

    chain.send_ok(VOTER_ISSUER, register_issuer_key(2));
    chain.certify(&[(ALICE, "a")]);
    chain.fails(DAVE, vote(1, false), "no_certificate");
    assert_eq!(recount(&mut chain), (30, 30));

    // A real person who is certified late votes again, and counts once.
    chain.send_ok(VOTER_ISSUER, signed.body());
    chain.send_ok(DAVE, vote(1, true));
    chain.send_ok(DAVE, election_ballot_action(&[TEA_SHOP]));
    assert_eq!(recount(&mut chain), (50, 50));
}

/// Returns how many actions a block runs and how many entries it writes, when it closes a proposal and
/// an election in which `count` consumers have voted.
fn cost_of_closing_votes(count: u32) -> (usize, usize) {
    let mut chain = Chain::with_certified_consumers();
    chain.open_weighted_vote();
    chain.send_ok(
        TEA_SHOP,
        Gov::Stand(chain.signed_candidate_node(TEA_SHOP, 50)).body(),
    );

    // Execution does not verify signatures, so the consumers need no real keys.
    let keys =
        Vec::from_iter((0..count).map(|number| *blake3::hash(&number.to_le_bytes()).as_bytes()));
    for batch in keys.chunks(64) {
        let now_ms = chain.last_block_time_ms();
        let certificates = batch.iter().map(|key| WeeklyCertificate {
            holder: AccountId::of(key),
            week: week_of(now_ms),
            values: vec![blake3::Hash::from_bytes(*key).to_string()],
            signature: Vec::new(),
        });
        let certification = Credentials::Certify {
            certificates: certificates.collect(),
        };
        let gifts = Act::Transfer {
            asset: WMALL,
            outputs: batch
                .iter()
                .map(|key| (AccountId::of(key), 4 * ONE_WMALL))
                .collect(),
        };

        let mut block = vec![
            chain.signed_by(VOTER_ISSUER, certification.body()),
            chain.signed_by(TEA_SHOP, gifts.body()),
        ];
        let steps = [
            lock_wmall_action(4),
            vote(1, true),
            election_ballot_action(&[TEA_SHOP]),
        ];
        for key in batch {
            block.extend((0..).zip(&steps).map(|(nonce, body)| Transaction {
                unsigned: Unsigned::new(
                    &chain.id,
                    AccountId::of(key),
                    nonce,
                    now_ms + 1000,
                    body.clone(),
                ),
                signatures: vec![Signed {
                    key: *key,
                    signature: [0; 64],
                }],
            }));
        }
        chain.execute_block_unchecked(&Modules, block);
    }
    assert_eq!(chain.proposal(1).yes, 2 * u64::from(count));

    chain.advance_time_to(chain.association().election.unwrap().until_ms - 1);
    chain.now += MINUTE;
    let closing = chain.execute_block_unchecked(&Modules, Vec::new());
    assert_eq!(chain.proposal(1).stage, Stage::Passed);
    assert_eq!(chain.association().contenders[4].rank, Some(1));

    let receipts = closing.outcomes.len();
    (receipts, closing.writes.len())
}

#[test]
fn closing_a_vote_does_not_grow_with_its_voters() {
    assert_eq!(cost_of_closing_votes(64), cost_of_closing_votes(640));
}

#[test]
#[ignore = "soak: 300,000 transactions"]
fn soak_vote_of_100_000_holders_closes_in_one_block() {
    assert_eq!(cost_of_closing_votes(64), cost_of_closing_votes(100_000));
}
