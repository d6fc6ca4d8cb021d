//! Handles timer ticks: timeouts, and retransmission of messages that may have been lost.

use super::Rbft;
use crate::handle::batch::Overdue;
use crate::io::{Output, ViewCause};
use crate::state::member::injected;
use crate::state::view::Phase;

impl Rbft {
    pub(super) fn tick(&mut self) {
        let now = self.member.now();
        let next = now.plus(self.timeout());
        if let Phase::Changing {
            deadline: Some(deadline),
        } = self.present.phase()
            && deadline <= now
        {
            self.change_view(self.view().next(), ViewCause::Late);
        }

        if !self.is_waiting_for_the_archive() {
            match self.batch_handler().forward_overdue(next) {
                // Check whether this replica is lagging. Otherwise it would blame the primary and start a
                // view change that no other replica joins.
                Overdue::Forwarded
                    if self.present.is_active() && self.recovery.step().is_none() =>
                {
                    self.recovery_handler().locate(false);
                }
                Overdue::PassedOver if self.checkpoints.ahead().is_none() => {
                    self.suspect_primary(ViewCause::PassedOver)
                }
                _ => {}
            }
        }

        if self.timers.progress.is_due(now) {
            self.stalled();
        }

        if self.timers.resend.is_due(now) {
            self.timers
                .resend
                .set(now.plus(self.member.config().resend_ms));
            self.resend();
        }
    }

    /// Suspects the primary and starts a view change to the next view.
    fn suspect_primary(&mut self, cause: ViewCause) {
        if !injected!(self.member, NeverComplains) {
            self.change_view(self.view().next(), cause);
        }
    }

    /// Handles a progress timeout: a block was expected, but none was executed.
    fn stalled(&mut self) {
        self.timers
            .progress
            .set(self.member.now().plus(self.timeout()));

        if self.checkpoints.ahead().is_some() {
            return self.recovery_handler().update();
        }
        // Local execution is slow, which is not the primary's fault.
        if self.execution.is_busy() {
            return;
        }

        let open = self
            .log
            .slots()
            .any(|s| s.proposal.is_some() && !s.committed);
        let due = self.needs_block() || open || self.has_gap();
        if !due || self.is_waiting_for_the_archive() {
            return self.timers.progress.stop();
        }

        // The gap may exist only on this replica, so ask the peers first.
        if !open && self.has_gap() && self.recovery.look() && self.recovery.step().is_none() {
            return self.recovery_handler().locate(false);
        }

        if self.present.is_active() {
            self.suspect_primary(ViewCause::Standstill);
        }
    }

    /// Whether a committed block follows an uncommitted sequence. No request timer covers such a gap, so a
    /// primary could halt the chain by skipping a sequence. The next view fills it with a null request (PBFT
    /// section 4.4).
    fn has_gap(&self) -> bool {
        let next = self.execution.handed_out().next();
        let committed = &self.member.durable().committed;
        committed
            .range(next..)
            .next()
            .is_some_and(|(sequence, _)| *sequence != next)
    }

    fn needs_block(&self) -> bool {
        self.agenda
            .needs_block(&self.member, self.execution.executed(), self.archive.own())
    }

    /// Retransmits messages that may have been lost.
    fn resend(&mut self) {
        let now = self.member.now();
        self.recovery_handler().repeat();
        if !self.present.is_active() {
            self.request_view();
        }

        // Ask even during a state transfer: the peers may have moved to a later checkpoint and pruned the
        // requested state.
        if self.timers.look.is_due(now) && !self.recovery.is_asking() {
            self.recovery_handler().locate(false);
        }

        self.batch_handler().fetch();
        let open = self.log.slots().any(|s| !s.committed) || self.has_gap();
        if open || self.checkpoints.ahead().is_some() {
            self.recovery_handler().fetch();
        }

        let due = open || self.needs_block() || self.checkpoints.ahead().is_some();
        if due {
            self.timers.progress.start(now.plus(self.timeout()));
        }
        self.propose_handler().repeat();

        let at_its_beginning =
            self.execution.executed() == self.member.durable().base && self.epoch().0 > 0;
        let untold = !self.checkpoints.is_empty();
        if untold || self.is_waiting_for_the_archive() || at_its_beginning {
            self.repeat_checkpoint();
        }

        if let Some(nonce) = self.member.durable().amnesia
            && self.timers.rejoin.is_due(now)
        {
            self.timers
                .rejoin
                .set(now.plus(self.member.config().request_timeout_ms));
            self.member.push(Output::Rejoin(nonce));
        }
    }
}
