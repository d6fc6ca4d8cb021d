//! Drives view changes, and applies the checkpoints and recovery responses that peers send.

use super::Rbft;
use crate::certificate::Certificate;
use crate::handle::recovery::CheckpointQueryOutcome;
use crate::handle::view_change::ViewChangeTally;
use crate::ids::{Nonce, Sequence, View};
use crate::io::{To, ViewCause};
use crate::message::{Committed, Message, NewView, PqcEntry, ViewChange};
use crate::signature::PublicKey;
use crate::state::member::injected;
use crate::vote::{SignedVote, VoteKind};

impl Rbft {
    /// Starts a view change to `view`.
    pub(crate) fn change_view(&mut self, view: View, cause: ViewCause) {
        if self.view_handler().advance_view(view) {
            self.last_view_change = Some((
                self.last_view_change.map_or(1, |(turns, _)| turns + 1),
                cause,
            ));
            self.batch_handler().truncate_log(Sequence(u64::MAX));
            self.request_view_change();
        }
    }

    /// Broadcasts a `ViewChange` for the current view, then checks for a quorum.
    pub(super) fn request_view_change(&mut self) {
        if self.view_handler().broadcast_view_change() {
            self.tally_view_changes();
        }
    }

    /// Tallies the `ViewChange` messages. The new primary then starts its view, or fetches the
    /// batches that it lacks.
    pub(super) fn tally_view_changes(&mut self) {
        match self.view_handler().tally_view_changes() {
            ViewChangeTally::Waits => {}
            ViewChangeTally::Lacks => self.batch_handler().fetch_missing_batches(),
            ViewChangeTally::Begins(new_view) => {
                self.enter_view(new_view.clone());
                self.member.send(To::All, Message::NewView(new_view));
            }
        }
    }

    pub(crate) fn on_view_change(&mut self, from: &PublicKey, change: ViewChange) {
        if change.epoch > self.epoch() {
            return self.recovery_handler().record_later_epoch(change.seat);
        }
        if !self.view_handler().on_view_change(from, change) {
            return;
        }

        if let Some(view) = self.view_handler().view_to_join() {
            self.change_view(view, ViewCause::Others);
        } else if !self.is_waiting_for_the_archive()
            && self.view_handler().decide_to_join_minority_view_change()
        {
            self.change_view(self.view().next(), ViewCause::Others);
        }
        self.tally_view_changes();
    }

    pub(crate) fn on_new_view(&mut self, new_view: NewView) {
        if self.view_handler().may_enter_view(&new_view) {
            self.enter_view(new_view);
        }
    }

    pub(crate) fn on_checkpoint(
        &mut self,
        from: &PublicKey,
        vote: SignedVote,
        persisted: Sequence,
    ) {
        if vote.vote.epoch > self.epoch() {
            return self.recovery_handler().record_later_epoch(vote.seat);
        }
        if let Some(certificate) = self
            .checkpoint_handler()
            .on_checkpoint(from, vote, persisted)
        {
            self.on_checkpoint_certified(certificate);
        }
    }

    /// Handles a `Recovery` response. Once a quorum has responded, catches up to their highest checkpoint.
    pub(crate) fn on_recovery_response(
        &mut self,
        from: PublicKey,
        nonce: Nonce,
        stable: Option<Certificate>,
    ) {
        match self
            .recovery_handler()
            .on_recovery_response(from, nonce, stable)
        {
            CheckpointQueryOutcome::Asks => return,
            CheckpointQueryOutcome::UpToDate => {}
            CheckpointQueryOutcome::Behind(certificate) => {
                self.on_checkpoint_certified(certificate);
                self.recovery_handler().start_state_transfer();
            }
        }

        self.recovery_handler().fetch_proposals_and_votes();
        // Resume a view change that a restart interrupted.
        if !self.present.is_active() {
            self.request_view_change();
        }
    }

    /// Applies one entry of a peer's `Pqc` response.
    pub(super) fn apply_fetched_proposal_and_votes(&mut self, entry: PqcEntry) {
        let PqcEntry {
            proposal,
            committed,
            proposed,
            votes,
        } = entry;
        if let Some(certificate) = committed {
            if certificate.vote.epoch == self.epoch() {
                self.vote_handler().commit_block(Committed {
                    proposal,
                    certificate,
                });
            }
            return;
        }

        if injected!(self.member, UnauthenticatedPqc) {
            // Injected bug: treats a single commit vote as a certificate.
            if let Some(vote) = votes
                .iter()
                .find(|v| v.vote.kind == VoteKind::Commit)
                .copied()
            {
                let certificate = Certificate {
                    vote: vote.vote,
                    signers: Vec::new(),
                    signatures: Vec::new(),
                };
                self.vote_handler().commit_block(Committed {
                    proposal,
                    certificate,
                });
            }
            return;
        }

        if let Some(vote) = proposed {
            self.propose_handler().on_pre_prepare(proposal, vote);
        }
        votes
            .into_iter()
            .for_each(|vote| self.vote_handler().on_vote(vote));
    }
}
