//! Transitions that affect every part of a replica: startup, entering a view, and starting an epoch.

use super::Rbft;
use crate::certificate::Certificate;
use crate::durable::Record;
use crate::ids::{Epoch, Nonce, Sequence};
use crate::io::{KnownBatch, Output, SetChange};
use crate::message::NewView;
use crate::outcome::NewViewPlan;
use crate::signature::PublicKey;
use crate::state::log::ConsensusMessageLog;
use crate::state::member::injected;

impl Rbft {
    /// Resumes from the durable state and starts recovery.
    pub(super) fn start(
        &mut self,
        secret: Nonce,
        change: Option<SetChange>,
        batches: Vec<KnownBatch>,
    ) {
        self.recovery.set_nonce_seed(secret);
        self.schedule_epoch_end(change);
        // Record the archived height that this replica persisted before the restart as its current
        // report. If all validators restart while the archive is unreachable, these persisted
        // heights let the chain continue.
        self.archive_handler().record_own_height();

        let now = self.member.now();
        let deadline = now.plus(self.view_timeout_ms());
        for KnownBatch {
            digest,
            origin,
            done,
        } in batches
        {
            let own = (origin == self.member.key()).then_some(origin);
            self.batches
                .restore_stored_batch(digest, own, now, deadline);
            if done {
                self.batches
                    .mark_executed(&digest, self.execution.last_executed_sequence());
            }
            self.batches.refresh_proposable(&digest, &self.log);
        }

        // Committed blocks will be executed again, so their batches need no new proposal.
        for block in self.member.durable_state().committed.values() {
            self.batches.on_committed(&block.proposal);
        }

        self.timers
            .resend
            .set(now.plus(self.member.config().resend_ms));

        // Finish an epoch change that a crash interrupted after its last checkpoint was persisted.
        let ended = self
            .member
            .durable_state()
            .stable
            .clone()
            .filter(|c| c.vote.epoch == self.epoch());
        if let Some(ended) = ended.filter(|c| self.epoch_end() == Some(c.vote.sequence)) {
            self.begin_epoch(ended);
        }

        // Restore the pre-prepares of the current view from its `NewView`.
        if let Some(new_view) = self
            .member
            .durable_state()
            .new_view
            .as_ref()
            .filter(|_| self.present.is_active())
        {
            self.apply_new_view_plan(NewViewPlan::of(
                self.epoch(),
                self.member.durable_state().base,
                &new_view.changes,
            ));
        }

        // The engine's state is that of the stable checkpoint, so the blocks above it are executed again.
        self.recovery_handler().query_current_view();
    }

    /// Enters the view of a `NewView`. The proposals derived from its `ViewChange` messages serve as
    /// pre-prepares.
    pub(super) fn enter_view(&mut self, new_view: NewView) {
        let epoch = self.epoch();
        let base = self.member.durable_state().base;
        let mut plan = NewViewPlan::of(epoch, base, &new_view.changes);
        if injected!(self.member, NewViewFromLowerView) {
            plan = NewViewPlan::of_the_lowest(epoch, base, &new_view.changes);
        }
        if injected!(self.member, ViewInDigest) {
            plan.proposals
                .values_mut()
                .for_each(|p| p.time_ms = p.time_ms.saturating_add(new_view.view.0));
        }

        self.member.persist(Record::Entered(new_view));
        self.present.activate_view(self.view());
        self.apply_new_view_plan(plan);
        self.batch_handler().drop_unneeded_over_quota_batches();

        let deadline = self.member.now().plus(self.view_timeout_ms());
        self.batches.restart_timeouts(deadline);
        self.timers.progress.set(deadline);
        self.batch_handler().reannounce_stored_batches();
    }

    /// Replaces the log with the pre-prepares that a new view starts with, and applies the view's
    /// checkpoint.
    fn apply_new_view_plan(&mut self, plan: NewViewPlan) {
        self.batch_handler().truncate_log(Sequence(u64::MAX));
        self.present.set_start_sequence(plan.from);
        let last = plan
            .proposals
            .keys()
            .next_back()
            .copied()
            .unwrap_or(plan.from);
        self.proposer
            .set_next_sequence(last.max(self.execution.last_executed_sequence()).next());

        if let Some(stable) = plan.stable {
            self.on_checkpoint_certified(stable);
        }

        let low = self.stable();
        for (sequence, proposal) in plan.proposals {
            if sequence > low {
                let digest = proposal.digest(self.member.chain());
                self.propose_handler().add_proposal(digest, proposal);
            }
        }
    }

    /// Schedules the end of the epoch for a pending validator set change (see [`crate::Config::epoch_end`]).
    pub(super) fn schedule_epoch_end(&mut self, change: Option<SetChange>) {
        let Some(change) = change else { return };
        let end = if injected!(self.member, EarlyEpoch) {
            self.member
                .config()
                .checkpoint_boundary_at_or_after(change.asked.next())
        } else {
            self.member.config().epoch_end(change.asked)
        };
        // Ignore a change that has already taken effect. The ledger state after an epoch's last
        // block still reports the validator set change that ended that epoch.
        if end > self.member.durable_state().base {
            self.agenda.schedule_epoch_end(end, change);
        }
    }

    /// Starts the next epoch, once the last checkpoint of the current one is stable.
    pub(super) fn begin_epoch(&mut self, ended: Certificate) {
        let Some((base, change)) = self.agenda.take_pending_epoch_change() else {
            return;
        };

        let next = Epoch(self.epoch().0 + 1);
        let set = change.set.with_epoch(next);
        let own = |(key, nonce): &(PublicKey, Nonce)| {
            *key == self.member.key() && self.member.durable_state().amnesia == Some(*nonce)
        };
        let rejoins = change.rejoined.iter().any(own);
        self.member.persist(Record::Epoch {
            set: set.clone(),
            base,
            ended: Some(ended),
            rejoins,
        });

        self.member.refresh_own_validator_index();
        self.present.begin_epoch(base);
        self.log = ConsensusMessageLog::default();
        self.checkpoints.forget_votes();
        self.archive.begin_epoch(
            self.member.own_validator_index(),
            &self.member.durable_state().set,
        );
        self.proposer.set_next_sequence(base.next());
        self.batches
            .new_epoch(self.member.durable_state().set.faulty() + 1);
        self.batches.restart_timeouts(
            self.member
                .now()
                .plus(self.member.config().request_timeout_ms),
        );

        self.member.push_output(Output::Epoch(set));
        self.batch_handler().reannounce_stored_batches();
        // The new validator set needs this replica's archived height.
        self.resend_checkpoint();
    }
}
