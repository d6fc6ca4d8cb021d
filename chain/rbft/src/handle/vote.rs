//! The prepare and commit phases of normal-case operation (PBFT section 4.2), and dispatching committed
//! blocks for execution.

use std::collections::BTreeMap;

use crate::certificate::Certificate;
use crate::durable::Record;
use crate::ids::{Digest, Epoch, Seat, Sequence, View};
use crate::io::{Output, To};
use crate::message::{Committed, Message, Prepared};
use crate::proposal::Proposal;
use crate::state::batches::BatchTracker;
use crate::state::execution::ExecutionProgress;
use crate::state::log::ConsensusMessageLog;
use crate::state::member::{ReplicaContext, injected};
use crate::state::view::CurrentView;
use crate::vote::{SignedVote, VoteKind};

/// The parts of the replica's state that decide whether it may vote, and that are the same for
/// every sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VoteContext {
    pub(crate) epoch: Epoch,
    pub(crate) view: View,
    pub(crate) active: bool,
    /// Whether this replica is allowed to vote.
    pub(crate) may_vote: bool,
    /// The replica does not vote at or below this sequence.
    pub(crate) floor: Sequence,
    /// Highest sequence at which the replica may vote.
    pub(crate) high: Sequence,
}

/// Read-only predicates that decide whether a sequence can advance to its next phase.
pub(crate) struct VoteRules<'a> {
    pub(crate) member: &'a ReplicaContext,
    pub(crate) log: &'a ConsensusMessageLog,
    pub(crate) batches: &'a BatchTracker,
    pub(crate) context: VoteContext,
}

impl VoteRules<'_> {
    /// Whether the replica can send a prepare, send a commit, or commit the block at `sequence`.
    #[cfg(feature = "testing")]
    pub(crate) fn can_advance_voting_phase(&self, sequence: Sequence) -> bool {
        self.proposal_to_prepare(sequence).is_some()
            || self.prepared_awaiting_commit_vote(sequence).is_some()
            || self.newly_committed_proposal(sequence).is_some()
    }

    fn own_seat_if_voting(&self) -> Option<Seat> {
        self.member
            .own_validator_index()
            .filter(|_| self.context.may_vote && self.context.active)
    }

    /// Returns the proposal at `sequence` and its digest, if this replica can now cast a prepare
    /// vote for it.
    fn proposal_to_prepare(&self, sequence: Sequence) -> Option<(Digest, Proposal)> {
        let seat = self.own_seat_if_voting()?;
        let VoteContext { floor, high, .. } = self.context;
        let slot = self.log.get(sequence)?;
        let (digest, proposal) = slot.proposal.as_ref()?;

        let committed = &self.member.durable_state().committed;
        let conflicts_with_commit = || {
            committed
                .get(&sequence)
                .is_some_and(|c| c.certificate.vote.digest != *digest)
        };
        // A vote persisted before a restart is binding: resend that vote, or cast none.
        let conflicts_with_own_vote = || {
            self.member
                .persisted_prepare_vote(sequence)
                .is_some_and(|(_, vote)| vote.vote.digest != *digest)
        };

        let may = !slot.prepares.contains_key(&seat)
            && floor < sequence
            && sequence <= high
            && !conflicts_with_commit()
            && (self.batches.has_all_batches_stored(proposal)
                || injected!(self.member, PreparedWithoutData))
            && !conflicts_with_own_vote();
        may.then(|| (*digest, proposal.clone()))
    }

    /// Returns the proposal with its prepared certificate, if this replica can now cast a commit
    /// vote.
    fn prepared_awaiting_commit_vote(&self, sequence: Sequence) -> Option<Prepared> {
        let seat = self.own_seat_if_voting()?;
        let slot = self
            .log
            .get(sequence)
            .filter(|s| !s.prepared && sequence > self.context.floor)?;
        let (digest, proposal) = slot.proposal.as_ref()?;

        // Require this replica's own prepare vote, which implies that it has the batches.
        slot.prepares
            .get(&seat)
            .filter(|own| own.vote.digest == *digest)?;
        let certificate = self.build_certificate_if_quorum(*digest, &slot.prepares)?;
        Some(Prepared {
            proposal: proposal.clone(),
            certificate,
        })
    }

    /// Returns the proposal with its commit certificate, if it has a quorum of commit votes and is
    /// not yet marked as committed.
    fn newly_committed_proposal(&self, sequence: Sequence) -> Option<Committed> {
        let slot = self.log.get(sequence).filter(|s| !s.committed)?;
        let (digest, proposal) = slot.proposal.as_ref()?;
        let certificate = self.build_certificate_if_quorum(*digest, &slot.commits)?;
        Some(Committed {
            proposal: proposal.clone(),
            certificate,
        })
    }

    /// Builds a certificate for `digest` if a quorum has voted for it.
    fn build_certificate_if_quorum(
        &self,
        digest: Digest,
        votes: &BTreeMap<Seat, SignedVote>,
    ) -> Option<Certificate> {
        let wanted = self.member.quorum();
        let size = self.member.durable_state().set.size();
        let matching = || votes.values().filter(|v| v.vote.digest == digest);
        // Fast path: this runs for every vote, and most votes do not complete a quorum.
        if matching().count() + usize::from(injected!(self.member, DuplicateSigners)) < wanted {
            return None;
        }

        let mut votes: Vec<SignedVote> = matching().copied().collect();
        let vote = votes.first()?.vote;
        if injected!(self.member, DuplicateSigners) && votes.len() + 1 == wanted {
            let mut certificate = Certificate::gather(votes.len(), size, vote, &votes)?;
            certificate
                .signatures
                .extend(votes.pop().map(|v| v.signature));
            return Some(certificate);
        }
        Certificate::gather(wanted, size, vote, &votes)
    }
}

/// Records peers' prepare and commit votes, and casts this replica's votes when their conditions are met.
pub(crate) struct VoteHandler<'a> {
    pub(crate) member: &'a mut ReplicaContext,
    pub(crate) present: &'a CurrentView,
    pub(crate) log: &'a mut ConsensusMessageLog,
    pub(crate) batches: &'a mut BatchTracker,
    pub(crate) execution: &'a mut ExecutionProgress,
    pub(crate) context: VoteContext,
}

impl VoteHandler<'_> {
    fn rules(&self) -> VoteRules<'_> {
        VoteRules {
            member: self.member,
            log: self.log,
            batches: self.batches,
            context: self.context,
        }
    }

    /// Handles a prepare or commit vote.
    pub(crate) fn on_vote(&mut self, vote: SignedVote) {
        if self.present.accepts_vote(&vote, self.member) {
            self.add_vote(vote);
        }
    }

    /// Adds a vote to the log. A conflicting second vote from the same validator is reported as evidence and
    /// not counted.
    fn add_vote(&mut self, vote: SignedVote) {
        let first = self.log.add_vote(vote);
        self.member.check_equivocation(first, vote);
    }

    /// Advances a sequence through the prepare and commit phases as far as possible.
    pub(crate) fn advance_voting_at(&mut self, sequence: Sequence) {
        self.send_prepare_if_ready(sequence);
        self.send_commit_if_ready(sequence);
        if let Some(committed) = self.rules().newly_committed_proposal(sequence) {
            self.commit_block(committed);
        }
    }

    /// Sends a prepare vote for the current view's proposal once all its batches are on disk.
    fn send_prepare_if_ready(&mut self, sequence: Sequence) {
        let Some((digest, proposal)) = self.rules().proposal_to_prepare(sequence) else {
            return;
        };

        if let Some((_, vote)) = self.member.persisted_prepare_vote(sequence) {
            let vote = *vote;
            self.add_vote(vote);
            return self.member.send(To::All, Message::Prepare(vote));
        }

        let Some(vote) =
            self.member
                .sign_vote(VoteKind::Prepare, self.context.view, sequence, digest)
        else {
            return;
        };

        if injected!(self.member, VoteBeforePersist) {
            self.member.send(To::All, Message::Prepare(vote));
        }
        self.member.persist(Record::Accepted { proposal, vote });
        self.add_vote(vote);
        self.member.send(To::All, Message::Prepare(vote));
    }

    /// Sends a commit vote once the proposal is prepared.
    fn send_commit_if_ready(&mut self, sequence: Sequence) {
        let Some(prepared) = self.rules().prepared_awaiting_commit_vote(sequence) else {
            return;
        };

        let digest = prepared.certificate.vote.digest;
        let Some(vote) =
            self.member
                .sign_vote(VoteKind::Commit, self.context.view, sequence, digest)
        else {
            return;
        };

        self.log.mark_prepared(sequence);
        self.member.persist(Record::Prepared { prepared, vote });
        self.add_vote(vote);
        self.member.send(To::All, Message::Commit(vote));
    }

    /// Persists a block that has a commit certificate, unless it is already known or above the high water
    /// mark.
    pub(crate) fn commit_block(&mut self, committed: Committed) {
        let sequence = committed.proposal.sequence;
        let known = sequence <= self.execution.last_executed_sequence()
            || self.member.durable_state().committed.contains(&sequence);
        // `u64::MAX` has no successor, so a block there would make `dispatch_committed_blocks` loop forever.
        if !known && (sequence > self.member.high_water_mark() || sequence == Sequence(u64::MAX)) {
            return;
        }

        self.log.mark_committed(sequence);
        if known {
            return;
        }

        self.batches.on_committed(&committed.proposal);
        self.member.persist(Record::Committed(committed));
    }

    /// Dispatches committed blocks for execution in order, stopping at a gap or a missing batch.
    pub(crate) fn dispatch_committed_blocks(&mut self) {
        while let Some(next) = self
            .member
            .durable_state()
            .committed
            .get(&self.execution.last_dispatched_sequence().next())
        {
            if !self.batches.has_all_batches_stored(&next.proposal)
                && !injected!(self.member, PreparedWithoutData)
            {
                return;
            }

            let next = next.clone();
            self.execution.dispatch_next();
            self.member.push_output(Output::Execute(next));
        }
    }
}
