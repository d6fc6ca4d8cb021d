//! Introspection for the simulator: a replica's status, the consistency of its indexes, and the memory that
//! it holds for each peer.

use std::collections::BTreeMap;

use crate::durable::Durable;
use crate::handle::vote::VoteRules;
use crate::ids::{Seat, Sequence};
use crate::replica::Rbft;
use crate::signature::PublicKey;
use crate::vote::SignedVote;

impl Rbft {
    /// Describes the log and the water marks, to help debug a simulation that stalled.
    pub fn describe(&self) -> String {
        let slot = |(sequence, slot): (Sequence, &crate::state::log::ProposalAndVotes)| {
            let missing = slot
                .proposal
                .as_ref()
                .map(|(_, p)| !self.batches.has_all_batches_stored(p));
            let prepares = slot.prepares.len();
            let commits = slot.commits.len();
            format!(
                "{sequence}: missing {missing:?} prepares {prepares} commits {commits} {}",
                slot.committed
            )
        };
        let slots: Vec<String> = self.log.iter().map(slot).collect();

        let waiting = self.batches.batches_awaiting_commit().count();
        let pending = self.epoch_end();
        let next = self.proposer.next();
        let high = self.highest_votable_sequence();
        let base = self.member.durable_state().base;
        format!("{slots:?} next {next} high {high} base {base} end {pending:?} waiting {waiting}")
    }

    /// Checks that the incrementally maintained indexes match a full recomputation, and that no possible vote
    /// was missed.
    pub fn check_index_consistency(&self) -> Result<(), String> {
        self.batches
            .check_indexes(|digest| self.log.proposals().any(|p| p.batches.contains(digest)))?;

        let Durable {
            accepted,
            prepared,
            committed,
            ..
        } = self.member.durable_state();
        let listed = [
            self.log.is_index_consistent(),
            accepted.is_index_consistent(),
            prepared.is_index_consistent(),
            committed.is_index_consistent(),
        ];
        if listed.contains(&false) {
            return Err(format!(
                "a batch index is inconsistent; checks of log, accepted, prepared, committed: {listed:?}"
            ));
        }

        let member = &self.member;
        let log = &self.log;
        let batches = &self.batches;
        let rules = VoteRules {
            member,
            log,
            batches,
            context: self.vote_context(),
        };
        let is_missed = |sequence: &Sequence| {
            let is_queued =
                log.is_sequence_marked_changed(*sequence) || member.is_vote_postponed(*sequence);
            !is_queued && rules.can_advance_voting_phase(*sequence)
        };
        match self
            .log
            .iter()
            .map(|(sequence, _)| sequence)
            .find(is_missed)
        {
            Some(sequence) => Err(format!(
                "sequence {sequence} could advance, but is not queued for processing"
            )),
            None => Ok(()),
        }
    }

    /// Counts the entries held because of one peer, to check the per-peer memory bound. Returns the numbers
    /// of votes (including view-change entries), batches and batch reports.
    pub fn entry_counts_for_peer(&self, key: &PublicKey) -> [usize; 3] {
        let batches = self.batches.count_charged_to_peer(key);
        let Some(seat) = self.member.durable_state().set.seat_of(key) else {
            return [0, batches, 0];
        };

        let own = |votes: &BTreeMap<Seat, SignedVote>| usize::from(votes.contains_key(&seat));
        let votes: usize = self
            .log
            .slots()
            .map(|s| own(&s.prepares) + own(&s.commits))
            .sum();
        let checkpoints: usize = self.checkpoints.votes().map(own).sum();
        let change = self
            .present
            .latest_view_changes()
            .get(seat)
            .map_or(0, |change| 1 + change.prepared.len());

        [
            votes + checkpoints + change,
            batches,
            self.batches.count_batches_reported_by(seat),
        ]
    }
}
