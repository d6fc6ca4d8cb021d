//! The council's handover, after which each of its decisions needs a proposal.

use super::actions::{PlannedAction, action_that_may_fail};
use super::*;

impl World {
    pub(super) fn is_handed_over(&self) -> bool {
        self.state()
            .get(&crate::wmall::HANDED_OVER, &())
            .unwrap()
            .is_some()
    }

    /// Proposes a council decision, and has the validators vote for it. Returns "ok" if it was
    /// executed.
    pub(super) fn decide_by_validator_vote(&mut self, decision: Body) -> String {
        let result = self.send(
            GENESIS_VALIDATORS[0],
            propose(Electorate::Seats, vec![decision]),
        );
        if result != "ok" {
            return result;
        }

        let id = self.chain.association().proposals;
        for seat in &GENESIS_VALIDATORS[..3] {
            self.send_ok(*seat, vote(id, true));
        }
        let due_ms = self.chain.proposal(id).due_ms;
        self.advance_time(due_ms.saturating_sub(self.chain.last_block_time_ms()) + 1);

        match self.chain.proposal(id).stage {
            Stage::Executed => "ok".into(),
            stage => format!("{stage:?}"),
        }
    }

    /// Builds a proposal without measures. Nobody votes on it, so its deposit is at stake.
    pub(super) fn propose_text(&mut self, who: u8) -> Option<PlannedAction> {
        (self.is_handed_over() && MEMBERS.contains(&who)).then_some(())?;
        action_that_may_fail(who, propose(Electorate::Weight, Vec::new()))
    }

    pub(super) fn stand_for_election(&mut self, who: u8) -> Option<PlannedAction> {
        (self.is_handed_over() && MEMBERS.contains(&who)).then_some(())?;

        // A member that is a candidate must retire before it can stand again.
        self.send(who, Gov::Retire.body());
        action_that_may_fail(
            who,
            Gov::Stand(self.chain.signed_candidate_node(who, 200 + who)).body(),
        )
    }
}
