//! The pre-prepare phase (PBFT section 4.2): the primary sends proposals, and the backups accept them.

use super::vote::VoteContext;
use crate::config::Config;
use crate::durable::Record;
use crate::ids::{Digest, Sequence};
use crate::io::To;
use crate::message::Message;
use crate::proposal::Proposal;
use crate::state::agenda::EmptyBlockSchedule;
use crate::state::batches::BatchTracker;
use crate::state::log::ConsensusMessageLog;
use crate::state::member::ReplicaContext;
use crate::state::proposer::Proposer;
use crate::state::view::CurrentView;
use crate::vote::{SignedVote, VoteKind};

/// Sends pre-prepares on the primary, and accepts them on backups.
pub(crate) struct ProposeHandler<'a> {
    pub(crate) member: &'a mut ReplicaContext,
    pub(crate) present: &'a CurrentView,
    pub(crate) proposer: &'a mut Proposer,
    pub(crate) log: &'a mut ConsensusMessageLog,
    pub(crate) batches: &'a mut BatchTracker,
    pub(crate) agenda: &'a EmptyBlockSchedule,
    pub(crate) executed: Sequence,
    /// Last sequence that was committed and dispatched for execution. There are no gaps below it.
    pub(crate) handed_out: Sequence,
    pub(crate) archived: Sequence,
    pub(crate) context: VoteContext,
}

impl ProposeHandler<'_> {
    /// Whether this replica is the primary of an active view and may vote.
    fn may_propose(&self) -> bool {
        self.context.active && self.member.is_primary() && self.context.may_vote
    }

    /// On the primary, proposes batches that F + 1 validators have stored, up to the high water mark. A block
    /// costs N² votes whatever its size, so batches accumulate while the pipeline is full.
    pub(crate) fn propose(&mut self) {
        // Skip sequences that the other replicas finished while this one was recovering.
        self.proposer
            .skip_to(self.executed.max(self.context.floor).next());

        // Count a proposal as in flight only until it is committed, not until it is executed.
        // Otherwise a pause in execution would delay new batches, and the backups would blame the
        // primary.
        let done = self.handed_out.max(self.context.floor);
        while self.may_propose() && self.proposer.next() <= self.context.high {
            let sequence = self.proposer.next();
            // A proposal made for this sequence and view before a restart must be resent unchanged.
            if let Some((proposal, vote)) = self.member.persisted_prepare_vote(sequence).cloned() {
                self.proposer.record_resent_proposal();
                self.broadcast_pre_prepare(proposal, vote);
                continue;
            }

            let draft = self.take_valid_draft(sequence);
            let Some(proposal) = draft.or_else(|| self.new_proposal(sequence, done)) else {
                return;
            };

            let digest = proposal.digest(self.member.chain());
            let Some(vote) =
                self.member
                    .sign_vote(VoteKind::Prepare, self.context.view, sequence, digest)
            else {
                return self.proposer.keep_draft(proposal);
            };

            self.proposer.record_new_proposal(self.member.now());
            self.member.persist(Record::Accepted {
                proposal: proposal.clone(),
                vote,
            });
            self.broadcast_pre_prepare(proposal, vote);
        }
    }

    /// Returns the proposal that has waited for its signature, if it could still be made.
    fn take_valid_draft(&mut self, sequence: Sequence) -> Option<Proposal> {
        let draft = self.proposer.take_draft()?;
        let age_ms = self.member.now().0.saturating_sub(draft.time_ms);

        let is_valid = draft.epoch == self.member.epoch()
            && draft.sequence == sequence
            && age_ms <= self.present.timeout(self.member.config())
            && draft
                .batches
                .iter()
                .all(|batch| self.batches.is_proposable(batch));
        is_valid.then_some(draft)
    }

    /// Chooses the content of the block at `sequence`, if a block is due. `done` is the last committed sequence.
    fn new_proposal(&self, sequence: Sequence, done: Sequence) -> Option<Proposal> {
        let Config {
            max_batches,
            pipeline,
            ..
        } = *self.member.config();
        if sequence > done.plus(pipeline) && self.batches.proposable_batch_count() < max_batches {
            return None;
        }

        let batches = self.batches.choose_for_proposal(max_batches);
        (!batches.is_empty() || self.wants_empty_block()).then(|| Proposal {
            epoch: self.member.epoch(),
            sequence,
            time_ms: self.member.now().0,
            batches,
        })
    }

    /// Whether an empty block should be proposed now.
    fn wants_empty_block(&self) -> bool {
        self.agenda
            .needs_block(self.member, self.executed, self.archived)
            && self.proposer.are_all_proposals_executed(self.executed)
            && self.member.now()
                >= self
                    .proposer
                    .earliest_empty_block_time(self.member.config())
    }

    fn broadcast_pre_prepare(&mut self, proposal: Proposal, vote: SignedVote) {
        self.add_proposal(vote.vote.digest, proposal.clone());
        self.add_vote(vote);
        self.member
            .send(To::All, Message::PrePrepare { proposal, vote });
    }

    /// Resends the pre-prepare of the oldest uncommitted proposal. A backup that missed it then fetches the
    /// rest.
    pub(crate) fn resend_oldest_pre_prepare(&mut self) {
        if !self.may_propose() {
            return;
        }

        let uncommitted = self
            .log
            .slots()
            .find(|s| !s.committed)
            .and_then(|s| s.proposal.as_ref());
        let own = uncommitted
            .and_then(|(_, proposal)| self.member.persisted_prepare_vote(proposal.sequence))
            .cloned();
        if let Some((proposal, vote)) = own {
            self.member
                .send(To::All, Message::PrePrepare { proposal, vote });
        }
    }

    /// Adds a proposal to the log, so that its batches are not proposed again.
    pub(crate) fn add_proposal(&mut self, digest: Digest, proposal: Proposal) {
        let mut batches = proposal.batches.clone();
        let before = self.log.set_proposal(digest, proposal);
        batches.extend(before.into_iter().flat_map(|before| before.batches));
        batches
            .iter()
            .for_each(|batch| self.batches.refresh_proposable(batch, self.log));
    }

    /// Handles a pre-prepare from the primary.
    pub(crate) fn on_pre_prepare(&mut self, proposal: Proposal, vote: SignedVote) {
        if !self.present.accepts_vote(&vote, self.member) {
            return;
        }

        let fresh = !self.log.has_proposal(proposal.sequence);
        // Never replace a proposal that the log already has for this sequence, such as one set by
        // the `NewView`. If the primary sends a different proposal, only its vote is processed, as
        // a conflicting vote.
        if fresh && proposal.time_ms <= self.member.now().plus(self.member.config().drift_ms).0 {
            self.add_proposal(vote.vote.digest, proposal);
        }
        self.add_vote(vote);
    }

    fn add_vote(&mut self, vote: SignedVote) {
        let first = self.log.add_vote(vote);
        self.member.check_equivocation(first, vote);
    }
}
