//! The model's incidents in which a right ends: a merchant's, a committee's, or that of a stolen key.

use super::association::COMMITTEE_KEYS;
use super::*;
use crate::payments::{Act as Payments, Note};
use crate::tests::equity::committee::committee;
use crate::tests::equity::consumers::{VOTER_ISSUER, certify_persons, register_issuer_key};

/// More cards than a full allowance and the daily exemptions can link.
const CARDS_OF_A_LEAVER: u8 = 40;

fn link_offer(merchant: u8, card: u8, wallet: AccountId) -> Body {
    Points::OfferLink {
        merchant: account(merchant),
        member: MemberId([100 + card; 16]),
        account: wallet,
    }
    .body()
}

impl World {
    /// Has a merchant that has left link its cards to new wallets, whose holders can then sell their points.
    pub(super) fn serve_cards_after_leaving(&mut self, merchant: u8) {
        // The genesis gave the model's merchants a lasting permit. One that joined later loses its permit.
        let set_permit = |permitted| {
            let account = account(merchant);
            Decision::Permit { account, permitted }.body()
        };
        self.send(COUNCIL, set_permit(false));

        for number in 0..CARDS_OF_A_LEAVER {
            let wallet = blake3::hash(self.next_reference().as_bytes());
            let offer = link_offer(merchant, number, AccountId::of(wallet.as_bytes()));

            let result = self.send(merchant, offer);
            if result != "ok" {
                self.record_violation(Violation::CardsNotServed, result);
                break;
            }
        }

        self.send(COUNCIL, set_permit(true));
    }

    pub(super) fn send_as_committee(&mut self, body: Body) -> String {
        let sent = self.chain.signed_by_foundation(COMMITTEE_KEYS, body);
        self.send_signed(sent.unsigned, &Vec::from_iter(COMMITTEE_KEYS))
    }

    /// Opens a weighted vote, and returns its id.
    fn open_weighted_vote(&mut self, proposer: u8, measures: Vec<Body>) -> Option<u64> {
        (self.send(proposer, propose(Electorate::Weight, measures)) == "ok").then_some(())?;
        Some(self.chain.association().proposals)
    }

    /// Has a committee arrange payments to a friend, and then lets two rivals stand against it.
    pub(super) fn replace_committee(&mut self, proposer: u8) -> Option<()> {
        (self.is_handed_over() && self.is_free(proposer) && self.is_free(GATEWAY)).then_some(())?;
        self.send(proposer, lock_wmall_action(1000));
        let funds = Reserve::Attest {
            to: foundation(),
            units: 5000,
            reference: self.next_reference(),
        };
        self.send_ok(GATEWAY, funds.body());

        let friend = account(MARKET_MAKER);
        let at_ms = self.chain.last_block_time_ms() + HOUR;
        let transfer = Act::Schedule {
            asset: POINT,
            to: friend,
            units: 700,
            at_ms,
        };
        let hold = Payments::Hold {
            asset: POINT,
            to: friend,
            units: 700,
            duration_ms: HOUR,
            note: Note::default(),
        };
        (self.send_as_committee(transfer.body()) == "ok").then_some(())?;
        (self.send_as_committee(hold.body()) == "ok").then_some(())?;
        let hold = self
            .last_receipt()
            .ledger_events()
            .find_map(|event| match event {
                wmall_ledger::LedgerEvent::Hold { hold, .. } => Some(hold),
                _ => None,
            })?;

        let elected = self.hold_rival_elections(proposer);
        let start = self.history.len();
        self.send(MARKET_MAKER, Payments::Capture { hold, units: 700 }.body());
        self.advance_time(2 * HOUR);

        (elected > 0).then_some(())?;
        if elected > 1 {
            self.record_violation(Violation::RivalsBothElected, proposer);
        }
        if self.received_since(start, friend) > 0 {
            self.record_violation(Violation::CommitteeOutlastedTerm, hold);
        }
        self.appoint_chair();
        Some(())
    }

    /// Has the members approve two committees at once, and returns how many have taken office.
    fn hold_rival_elections(&mut self, proposer: u8) -> usize {
        let mut ids = Vec::new();
        for threshold in [2, 3] {
            let election = Equity::ElectCommittee(committee(COMMITTEE_KEYS, threshold));
            ids.extend(self.open_weighted_vote(proposer, vec![election.body()]));
        }
        for id in &ids {
            for voter in MEMBERS {
                self.send(voter, vote(*id, true));
            }
        }

        self.advance_time(MINUTE);
        ids.retain(|id| self.chain.proposal(*id).stage == Stage::Executed);
        ids.len()
    }

    /// Has a thief certify a false person, who votes. The issuer replaces its key, and certifies its real voter again.
    pub(super) fn steal_certifier_key(&mut self, proposer: u8) -> Option<()> {
        (self.is_handed_over() && self.is_free(proposer)).then_some(())?;
        let certify = |world: &mut Self, who: u8, person: &str| {
            let now_ms = world.chain.last_block_time_ms();
            world.send_ok(VOTER_ISSUER, certify_persons(now_ms, &[(who, person)]));
        };

        certify(self, ALICE, "one");
        certify(self, THIEF_ACCOUNT, "nobody");
        self.send(
            proposer,
            transfer_asset_action(account(THIEF_ACCOUNT), WMALL, 100 * ONE_WMALL),
        );
        for voter in [ALICE, THIEF_ACCOUNT] {
            self.send(voter, lock_wmall_action(100));
        }

        let id = self.open_weighted_vote(proposer, Vec::new())?;
        (self.send(ALICE, vote(id, true)) == "ok").then_some(())?;
        (self.send(THIEF_ACCOUNT, vote(id, false)) == "ok").then_some(())?;
        let honest_weight = self.chain.proposal(id).yes;

        let key = self.new_key();
        self.send_ok(VOTER_ISSUER, register_issuer_key(key));
        certify(self, ALICE, "one");
        if self.chain.protocol_version() > 5 {
            self.send_ok(COUNCIL, Gov::Recount.body());
        }

        // A recount checks one page of ballots per block.
        for _ in 0..10 {
            self.advance_time(10);
        }
        let proposal = self.chain.proposal(id);
        if proposal.no > 0 {
            self.record_violation(Violation::FalsePersonKeptBallot, id);
        }
        if proposal.yes != honest_weight {
            self.record_violation(Violation::HonestPersonLostBallot, id);
        }
        Some(())
    }
}
