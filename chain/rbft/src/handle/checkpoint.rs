//! Checkpoint votes and their certificates (PBFT section 4.3).

use crate::certificate::Certificate;
use crate::ids::{Digest, Sequence, View};
use crate::io::To;
use crate::message::Message;
use crate::signature::PublicKey;
use crate::state::archive::ArchivedHeights;
use crate::state::checkpoints::PendingCheckpoints;
use crate::state::member::{ReplicaContext, injected};
use crate::vote::{SignedVote, VoteKind};

/// Casts and counts checkpoint votes.
pub(crate) struct CheckpointHandler<'a> {
    pub(crate) member: &'a mut ReplicaContext,
    pub(crate) checkpoints: &'a mut PendingCheckpoints,
    pub(crate) archive: &'a mut ArchivedHeights,
    pub(crate) may_vote: bool,
}

impl CheckpointHandler<'_> {
    /// Records the local state digest at a checkpoint boundary and votes for it. Returns the certificate if
    /// there is a quorum.
    pub(crate) fn on_checkpoint_reached(
        &mut self,
        sequence: Sequence,
        state: Digest,
    ) -> Option<Certificate> {
        self.checkpoints.record_state_digest(sequence, state);
        self.cast_checkpoint_vote(sequence, state);
        self.try_build_certificate(sequence)
    }

    fn cast_checkpoint_vote(&mut self, sequence: Sequence, state: Digest) {
        if !self.may_vote || sequence <= self.member.stable_sequence() {
            return;
        }

        if let Some(vote) = self.broadcast_vote(sequence, state) {
            self.checkpoints.add_own_vote(vote);
        }
    }

    /// Signs and broadcasts a vote, which also reports the archived height. Returns `None` if nothing was signed.
    fn broadcast_vote(&mut self, sequence: Sequence, state: Digest) -> Option<SignedVote> {
        let vote = self
            .member
            .sign_vote(VoteKind::Checkpoint, View(0), sequence, state)?;

        let persisted = self.archive.own_height();
        self.member
            .send(To::All, Message::Checkpoint { vote, persisted });
        Some(vote)
    }

    /// Casts a vote that has waited for its signature. Returns the certificate if this vote completes it.
    pub(crate) fn cast_postponed_vote(&mut self, sequence: Sequence) -> Option<Certificate> {
        // Followers and restarted peers may need the vote for the stable checkpoint too.
        if sequence == self.member.stable_sequence() {
            return self.resend_checkpoint_vote();
        }

        let state = self.checkpoints.state_digest_at(sequence)?;
        self.cast_checkpoint_vote(sequence, state);
        self.try_build_certificate(sequence)
    }

    /// Resends this replica's newest checkpoint vote, with the current archived height. Casts the
    /// vote first if the replica was not allowed to vote when it reached the checkpoint. Returns
    /// the certificate if this vote completes it.
    pub(crate) fn resend_checkpoint_vote(&mut self) -> Option<Certificate> {
        if !self.may_vote {
            return None;
        }

        let newest = self.checkpoints.newest_state_digest();
        if let Some((sequence, state)) =
            newest.filter(|(sequence, _)| *sequence > self.member.stable_sequence())
        {
            self.cast_checkpoint_vote(sequence, state);
            return self.try_build_certificate(sequence);
        }

        let epoch = self.member.epoch();
        let stable = self
            .member
            .durable_state()
            .stable
            .as_ref()
            .filter(|c| c.vote.epoch == epoch);
        let Some(stable) = stable.map(|stable| stable.vote) else {
            self.member
                .send(To::All, self.archive.own_height_message(epoch));
            return None;
        };

        self.broadcast_vote(stable.sequence, stable.digest);
        None
    }

    /// Handles a checkpoint vote, ignoring those of past epochs. Returns the certificate if there is a
    /// quorum.
    pub(crate) fn on_checkpoint(
        &mut self,
        from: &PublicKey,
        vote: SignedVote,
        persisted: Sequence,
    ) -> Option<Certificate> {
        let SignedVote {
            vote: content,
            seat,
            ..
        } = vote;
        if content.epoch < self.member.epoch() {
            return None;
        }

        // The signature does not cover `persisted`, so accept it only directly from the voter.
        if self.member.durable_state().set.key(seat) == Some(from) {
            self.archive
                .record_height(seat, persisted, &self.member.durable_state().set);
        }

        if content.sequence <= self.member.stable_sequence() {
            return None;
        }

        let high = (!injected!(self.member, UnboundedLog)).then(|| self.member.high_water_mark());
        let first = self.checkpoints.add_vote(vote, high)?;
        self.member.check_equivocation(first, vote);
        self.try_build_certificate(content.sequence)
    }

    fn try_build_certificate(&self, sequence: Sequence) -> Option<Certificate> {
        let few = injected!(self.member, CheckpointByFew);
        let set = &self.member.durable_state().set;
        let quorum = if few {
            set.faulty() + 1
        } else {
            self.member.quorum()
        };
        self.checkpoints.certificate(sequence, quorum, set.size())
    }
}
