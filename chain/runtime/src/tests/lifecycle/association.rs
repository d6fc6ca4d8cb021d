//! The model's steps for consumers that vote, and for the foundation's chair.

use super::actions::{PlannedAction, action_that_may_fail};
use super::*;
use crate::tests::equity::committee::{appoint_chair, committee, pay_as_chair};
use crate::tests::equity::consumers::{
    VOTER_ISSUER, certify_persons, found_voter_issuer, set_voter_issuer,
};

pub(super) const COMMITTEE_KEYS: std::ops::Range<u8> = 50..53;
const CHAIR: u8 = ALICE;
const CHAIRS_DAILY_POINT: u64 = 100;

impl World {
    /// Lets consumers vote, gives regulators a seat, and elects a committee that appoints a chair.
    pub(super) fn extend_association(&mut self) {
        let regulators = gov::ClassTerms {
            class: gov::MemberClass::Regulator,
            reserved_seats: 1,
            stake: Some(0),
        };
        let classification = Gov::SetClass {
            member: account(GATEWAY),
            class: regulators.class,
        };

        self.send_ok(VOTER_ISSUER, found_voter_issuer());
        for decision in [
            set_voter_issuer(Some(VOTER_ISSUER)),
            Gov::SetClassTerms(regulators).body(),
            classification.body(),
            Equity::ElectCommittee(committee(COMMITTEE_KEYS, 2)).body(),
        ] {
            self.send_ok(COUNCIL, decision);
        }

        self.send_ok(BOB, transfer_asset_action(foundation(), POINT, 100_000));
        let fees = Act::Issue {
            asset: FEE_ASSET,
            to: foundation(),
            units: 1 << 20,
        };
        self.send(0, fees.body());

        self.appoint_chair();
    }

    pub(super) fn appoint_chair(&mut self) {
        let appointment = appoint_chair(CHAIR, CHAIRS_DAILY_POINT);
        assert_eq!(self.send_as_committee(appointment), "ok");
    }

    /// Has two accounts of one person lock WMALL and vote, and checks that they count once.
    pub(super) fn vote_as_consumer(&mut self, _: u8) -> Option<PlannedAction> {
        self.is_handed_over().then_some(())?;
        let proposer = self.pick(&MEMBERS)?;
        (self.send(proposer, propose(Electorate::Weight, Vec::new())) == "ok").then_some(())?;
        let id = self.chain.association().proposals;

        let persons = [(ALICE, "one"), (BOB, "one")];
        self.send_ok(
            VOTER_ISSUER,
            certify_persons(self.chain.last_block_time_ms(), &persons),
        );
        for (who, _) in persons {
            let whole = 1 + self.random_below(1000) as u64;
            self.send(who, lock_wmall_action(whole));
            self.send(who, vote(id, true));
        }

        let locked = |who| {
            self.state()
                .get(&gov::LOCKED, &account(who))
                .unwrap()
                .unwrap_or_default()
                .locked
        };
        let weight = ((locked(ALICE) + locked(BOB)) / ONE_WMALL).isqrt();
        self.send(ALICE, vote(id, true));
        if self.chain.proposal(id).yes > weight {
            self.record_violation(Violation::PersonVotedTwice, id);
        }
        action_that_may_fail(BOB, vote(id, false))
    }

    /// Has the chair pay, after trying to exceed its limit.
    pub(super) fn pay_as_chair(&mut self, _: u8) -> Option<PlannedAction> {
        (self.chain.protocol_version() > 4).then_some(())?;
        if self.send(CHAIR, pay_as_chair(POINT, CHAIRS_DAILY_POINT + 1)) == "ok" {
            self.record_violation(Violation::ChairExceededLimit, CHAIR);
        }
        action_that_may_fail(CHAIR, pay_as_chair(POINT, 10))
    }
}
