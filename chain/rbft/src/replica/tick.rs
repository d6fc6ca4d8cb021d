//! Handles timer ticks: timeouts, and retransmission of messages that may have been lost.

use super::Rbft;
use crate::handle::batch::OverdueBatchOutcome;
use crate::io::{Output, ViewCause};
use crate::state::member::injected;
use crate::state::view::ViewPhase;

impl Rbft {
    pub(super) fn tick(&mut self) {
        let now = self.member.now();
        let next = now.plus(self.view_timeout_ms());
        if let ViewPhase::Changing {
            deadline: Some(deadline),
        } = self.present.phase()
            && deadline <= now
        {
            self.change_view(self.view().next(), ViewCause::Late);
        }

        if !self.is_waiting_for_the_archive() {
            match self.batch_handler().forward_overdue_batches(next) {
                // Check whether this replica is lagging. Otherwise it would blame the primary and start a
                // view change that no other replica joins.
                OverdueBatchOutcome::Forwarded
                    if self.present.is_active() && self.recovery.step().is_none() =>
                {
                    self.recovery_handler().query_peer_checkpoints(false);
                }
                OverdueBatchOutcome::PassedOver
                    if self.checkpoints.certificate_ahead_of_execution().is_none() =>
                {
                    self.suspect_primary(ViewCause::PassedOver)
                }
                _ => {}
            }
        }

        if self.timers.progress.is_due(now) {
            self.on_progress_timeout();
        }

        if self.timers.resend.is_due(now) {
            self.timers
                .resend
                .set(now.plus(self.member.config().resend_ms));
            self.retransmit_messages();
        }
    }

    /// Suspects the primary and starts a view change to the next view.
    fn suspect_primary(&mut self, cause: ViewCause) {
        if !injected!(self.member, NeverComplains) {
            self.change_view(self.view().next(), cause);
        }
    }

    /// Handles a progress timeout: a block was expected, but none was executed.
    fn on_progress_timeout(&mut self) {
        self.timers
            .progress
            .set(self.member.now().plus(self.view_timeout_ms()));

        if self.checkpoints.certificate_ahead_of_execution().is_some() {
            return self.recovery_handler().start_state_transfer();
        }
        // Local execution is slow, which is not the primary's fault.
        if self.execution.is_busy() {
            return;
        }

        let has_uncommitted = self
            .log
            .slots()
            .any(|s| s.proposal.is_some() && !s.committed);
        let due = self.needs_block() || has_uncommitted || self.has_gap_in_committed_blocks();
        if !due || self.is_waiting_for_the_archive() {
            return self.timers.progress.stop();
        }

        // This replica may simply have missed the block before the later committed ones, so ask the
        // peers before suspecting the primary.
        if !has_uncommitted
            && self.has_gap_in_committed_blocks()
            && self.recovery.try_start_missing_block_query()
            && self.recovery.step().is_none()
        {
            return self.recovery_handler().query_peer_checkpoints(false);
        }

        if self.present.is_active() {
            self.suspect_primary(ViewCause::Standstill);
        }
    }

    /// Whether a committed block follows an uncommitted sequence. No request timer covers such a gap, so a
    /// primary could halt the chain by skipping a sequence. The next view fills it with a null request (PBFT
    /// section 4.4).
    fn has_gap_in_committed_blocks(&self) -> bool {
        let next = self.execution.last_dispatched_sequence().next();
        let committed = &self.member.durable_state().committed;
        committed
            .range(next..)
            .next()
            .is_some_and(|(sequence, _)| *sequence != next)
    }

    fn needs_block(&self) -> bool {
        self.agenda.needs_block(
            &self.member,
            self.execution.last_executed_sequence(),
            self.archive.own_height(),
        )
    }

    /// Retransmits messages that may have been lost.
    fn retransmit_messages(&mut self) {
        let now = self.member.now();
        // A failed signature is not announced, so this is where it is requested again.
        self.repeat_postponed_steps();
        self.recovery_handler().resend_recovery_request();
        if !self.present.is_active() {
            self.request_view_change();
        }

        // Ask the peers for their checkpoints even during a state transfer: they may have moved to
        // a later checkpoint and pruned the requested state.
        if self.timers.checkpoint_query.is_due(now) && !self.recovery.is_awaiting_responses() {
            self.recovery_handler().query_peer_checkpoints(false);
        }

        self.batch_handler().fetch_missing_batches();
        let has_uncommitted =
            self.log.slots().any(|s| !s.committed) || self.has_gap_in_committed_blocks();
        if has_uncommitted || self.checkpoints.certificate_ahead_of_execution().is_some() {
            self.recovery_handler().fetch_proposals_and_votes();
        }

        let due = has_uncommitted
            || self.needs_block()
            || self.checkpoints.certificate_ahead_of_execution().is_some();
        if due {
            self.timers.progress.start(now.plus(self.view_timeout_ms()));
        }
        self.propose_handler().resend_oldest_pre_prepare();

        let is_at_epoch_start = self.execution.last_executed_sequence()
            == self.member.durable_state().base
            && self.epoch().0 > 0;
        let has_pending_checkpoint = !self.checkpoints.is_empty();
        if has_pending_checkpoint || self.is_waiting_for_the_archive() || is_at_epoch_start {
            self.resend_checkpoint();
        }

        if let Some(nonce) = self.member.durable_state().amnesia
            && self.timers.rejoin.is_due(now)
        {
            self.timers
                .rejoin
                .set(now.plus(self.member.config().request_timeout_ms));
            self.member.push_output(Output::Rejoin(nonce));
        }
    }
}
