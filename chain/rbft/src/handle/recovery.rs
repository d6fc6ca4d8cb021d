//! Recovery, in the steps of the white paper: negotiate the view, find the highest certified checkpoint,
//! transfer its state, fetch the in-flight proposals and votes (PQC), then resume. Runs at every startup, and
//! whenever the other replicas turn out to be ahead.
//!
//! Responses echo the request's nonce, so stale ones are ignored. `answer.rs` has the responding side.

use std::collections::BTreeMap;

use crate::certificate::Certificate;
use crate::ids::{Epoch, Nonce, Seat};
use crate::io::{Output, To};
use crate::message::{Message, NewView};
use crate::signature::PublicKey;
use crate::state::checkpoints::PendingCheckpoints;
use crate::state::execution::ExecutionProgress;
use crate::state::member::{ReplicaContext, injected};
use crate::state::recovery::{RecoveryState, RecoveryStep};
use crate::state::timers::Timers;

/// Sends recovery requests and processes the responses.
pub(crate) struct RecoveryHandler<'a> {
    pub(crate) member: &'a mut ReplicaContext,
    pub(crate) recovery: &'a mut RecoveryState,
    pub(crate) timers: &'a mut Timers,
    pub(crate) checkpoints: &'a PendingCheckpoints,
    pub(crate) execution: &'a ExecutionProgress,
    /// Whether the current view is active.
    pub(crate) is_active: bool,
}

impl RecoveryHandler<'_> {
    /// Starts step 1 of recovery: asks the peers for the current view.
    pub(crate) fn query_current_view(&mut self) {
        let nonce = self.recovery.next_nonce();
        let own = BTreeMap::from([(
            self.member.key(),
            self.member.durable_state().new_view.clone(),
        )]);
        self.recovery.set_step(RecoveryStep::Negotiating {
            nonce,
            answers: own,
        });
        self.send_negotiate(nonce);
    }

    /// Broadcasts `Negotiate`, which asks for the `NewView` of any view that this replica has not entered
    /// yet.
    fn send_negotiate(&mut self, nonce: Nonce) {
        let epoch = self.member.epoch();
        let own = self.member.view();
        let view = if self.is_active { own.next() } else { own };
        self.member
            .send(To::All, Message::Negotiate { nonce, epoch, view });
    }

    /// Starts step 2 of recovery: asks the peers for their stable checkpoints. `first` is true at startup,
    /// and false when a running replica suspects that it is lagging.
    pub(crate) fn query_peer_checkpoints(&mut self, first: bool) {
        self.timers.checkpoint_query.set(
            self.member
                .now()
                .plus(2 * self.member.config().request_timeout_ms),
        );

        let nonce = self.recovery.next_nonce();
        let own = BTreeMap::from([(
            self.member.key(),
            self.member.durable_state().stable.clone(),
        )]);
        self.recovery.set_step(RecoveryStep::Locating {
            first,
            nonce,
            answers: own,
        });
        self.send_recovery_init(first, nonce);
    }

    /// Broadcasts `RecoveryInit`. Also asks for the view again, except at startup, when it was just
    /// negotiated.
    fn send_recovery_init(&mut self, first: bool, nonce: Nonce) {
        self.member.send(
            To::All,
            Message::RecoveryInit {
                nonce,
                epoch: self.member.epoch(),
            },
        );
        if !first {
            self.send_negotiate(nonce);
        }
    }

    /// Resends the current step's request, since it or its responses may have been lost.
    pub(crate) fn resend_recovery_request(&mut self) {
        match self.recovery.step() {
            Some(RecoveryStep::Negotiating { nonce, .. }) => self.send_negotiate(*nonce),
            Some(RecoveryStep::Locating { first, nonce, .. }) => {
                self.send_recovery_init(*first, *nonce)
            }
            Some(RecoveryStep::Updating { .. }) | None => {}
        }
    }

    /// Records that a validator sent a message from a later epoch. Once F + 1 have, at least one is correct,
    /// so this replica has missed an epoch change and starts recovery.
    pub(crate) fn record_later_epoch(&mut self, seat: Seat) {
        if self
            .recovery
            .record_later_epoch_and_check_lag(seat, self.member.durable_state().set.faulty())
        {
            self.query_peer_checkpoints(false);
        }
    }

    /// Handles a `Negotiated` response. Returns the `NewView` to enter, if any: at startup the latest among a
    /// quorum of responses, and later the one in this response.
    pub(crate) fn on_current_view_response(
        &mut self,
        from: PublicKey,
        nonce: Nonce,
        epoch: Epoch,
        new_view: Option<NewView>,
    ) -> Option<NewView> {
        let own_epoch = self.member.epoch();
        let quorum = self.member.quorum();
        let unchecked = injected!(self.member, NonceNotChecked);

        // A `NewView` carries its own proof, so one response is enough. A replica that missed it would still
        // follow the chain, but could not vote.
        if let (Some(RecoveryStep::Locating { nonce: asked, .. }), Some(_)) =
            (self.recovery.step(), &new_view)
            && *asked == nonce
            && epoch == own_epoch
        {
            return new_view;
        }

        let Some(RecoveryStep::Negotiating {
            nonce: asked,
            answers,
        }) = self.recovery.step_mut()
        else {
            return None;
        };
        if (*asked != nonce && !unchecked)
            || self.member.durable_state().set.seat_of(&from).is_none()
        {
            return None;
        }

        answers.insert(from, new_view.filter(|_| epoch == own_epoch));
        if answers.len() < quorum {
            return None;
        }

        let newest = answers.values().flatten().max_by_key(|n| n.view).cloned();
        self.query_peer_checkpoints(true);
        newest
    }

    /// Handles a `Recovery` response. Once a quorum has responded, returns their highest checkpoint if it is
    /// above the local stable checkpoint.
    pub(crate) fn on_recovery_response(
        &mut self,
        from: PublicKey,
        nonce: Nonce,
        stable: Option<Certificate>,
    ) -> CheckpointQueryOutcome {
        let quorum = self.member.quorum();
        let unchecked = injected!(self.member, NonceNotChecked);
        let Some(RecoveryStep::Locating {
            nonce: asked,
            answers,
            ..
        }) = self.recovery.step_mut()
        else {
            return CheckpointQueryOutcome::Asks;
        };
        if (*asked != nonce && !unchecked)
            || self.member.durable_state().set.seat_of(&from).is_none()
        {
            return CheckpointQueryOutcome::Asks;
        }

        answers.insert(from, stable);
        if answers.len() < quorum {
            return CheckpointQueryOutcome::Asks;
        }

        let epoch = self.member.epoch();
        let own = answers.values().flatten().filter(|c| c.vote.epoch == epoch);
        let highest = own.max_by_key(|c| c.vote.sequence).cloned();
        self.recovery.end();
        let ahead = highest.filter(|c| c.vote.sequence > self.member.stable_sequence());
        ahead.map_or(
            CheckpointQueryOutcome::UpToDate,
            CheckpointQueryOutcome::Behind,
        )
    }

    /// Starts step 3 of recovery: requests a state transfer to the certified checkpoint.
    pub(crate) fn start_state_transfer(&mut self) {
        // Do not transfer state to a diverged replica, which keeps its state for investigation. Nor
        // start during the startup steps of recovery: leaving them would let the replica vote
        // before a quorum has told it how far the chain is.
        let may_fetch = !self.checkpoints.has_diverged() && !self.recovery.is_starting_up();
        let Some(certificate) = self
            .checkpoints
            .certificate_ahead_of_execution()
            .filter(|_| may_fetch)
            .cloned()
        else {
            return;
        };

        let sequence = certificate.vote.sequence;
        let under_way = self.recovery.awaits_state_transfer_to(sequence);
        let is_current_epoch = certificate.vote.epoch == self.member.epoch();
        if is_current_epoch && sequence > self.execution.last_executed_sequence() && !under_way {
            self.recovery.set_step(RecoveryStep::Updating { sequence });
            self.member.push_output(Output::SyncState(certificate));
        }
    }

    /// Runs the last step of recovery: requests proposals and votes from the next block up to the high water
    /// mark.
    pub(crate) fn fetch_proposals_and_votes(&mut self) {
        let from = self.execution.last_dispatched_sequence().next();
        let to = self.member.high_water_mark();
        if from <= to {
            self.member.send(To::All, Message::FetchPqc { from, to });
        }
    }
}

/// This replica's position relative to its peers' checkpoints.
pub(crate) enum CheckpointQueryOutcome {
    /// Fewer than a quorum have responded so far.
    Asks,
    /// No peer reported a later stable checkpoint.
    UpToDate,
    /// A peer proved this checkpoint, which is above the local stable checkpoint.
    Behind(Certificate),
}
