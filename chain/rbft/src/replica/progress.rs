//! Handles local progress: a block was executed, a state transfer finished, a checkpoint became stable, or
//! blocks were archived.

use super::Rbft;
use crate::certificate::Certificate;
use crate::durable::Record;
use crate::ids::{Digest, Sequence};
use crate::io::{Output, SetChange};

impl Rbft {
    /// Handles `Input::Executed`, and votes for a checkpoint if the block has one.
    pub(super) fn on_executed(
        &mut self,
        sequence: Sequence,
        state: Digest,
        change: Option<SetChange>,
    ) {
        if sequence != self.execution.last_executed_sequence().next() {
            return;
        }

        self.execution.mark_executed_up_to(sequence);
        self.timers.checkpoint_query.set(
            self.member
                .now()
                .plus(2 * self.member.config().request_timeout_ms),
        );
        self.timers.progress.stop();
        self.present.on_progress();
        self.recovery.on_progress();
        self.recovery.end_transfer_if_reached(sequence);

        self.schedule_epoch_end(change);
        if self.member.config().is_checkpoint_boundary(sequence)
            || self.checkpoints.is_requested(sequence)
        {
            self.agenda.record_checkpoint(sequence);
            if let Some(certificate) = self
                .checkpoint_handler()
                .on_checkpoint_reached(sequence, state)
            {
                self.on_checkpoint_certified(certificate);
            }
        }
        self.stabilize_reached_checkpoint();
    }

    /// Handles `Input::StateSynced`: jumps to the checkpoint without executing the blocks before it.
    pub(super) fn on_state_synced(
        &mut self,
        certificate: Certificate,
        change: Option<SetChange>,
        done: &[Digest],
    ) {
        let sequence = certificate.vote.sequence;
        let digest = certificate.vote.digest;
        if sequence <= self.execution.last_executed_sequence()
            || certificate.vote.epoch != self.epoch()
        {
            return self.recovery.end_transfer_if_reached(sequence);
        }

        self.execution.mark_executed_up_to(sequence);
        self.proposer.skip_to(sequence.next());
        self.checkpoints.record_state_digest(sequence, digest);
        done.iter()
            .for_each(|batch| self.batches.mark_executed(batch, sequence));
        self.schedule_epoch_end(change);
        self.recovery.end_transfer_if_reached(sequence);

        self.make_checkpoint_stable(certificate);
        self.stabilize_reached_checkpoint();
        self.timers.progress.stop();

        // The other replicas have advanced during the state transfer, so fetch the proposals and
        // votes that this replica missed.
        self.recovery_handler().fetch_proposals_and_votes();
        self.start_state_transfer_if_far_behind();
    }

    /// Handles `Input::Archived`, and broadcasts the new height because the chain may be waiting for it.
    pub(super) fn on_archived(&mut self, sequence: Sequence) {
        if self.archive_handler().raise_own_archived_height(sequence) {
            self.batch_handler().prune_archived_batches();
            self.resend_checkpoint();
        }
    }

    pub(super) fn resend_checkpoint(&mut self) {
        if let Some(certificate) = self.checkpoint_handler().resend_checkpoint_vote() {
            self.on_checkpoint_certified(certificate);
        }
    }

    /// Handles a checkpoint certificate. The checkpoint becomes stable as soon as the local state reaches and
    /// matches it.
    pub(crate) fn on_checkpoint_certified(&mut self, certificate: Certificate) {
        let sequence = certificate.vote.sequence;
        // Ignore past epochs: validators that have left could sign anything for them.
        if sequence <= self.stable() || certificate.vote.epoch != self.epoch() {
            return;
        }
        if sequence <= self.execution.last_executed_sequence() {
            return self.make_checkpoint_stable(certificate);
        }

        self.checkpoints.record_certificate_ahead(certificate);
        self.timers.progress.set_no_later_than(
            self.member
                .now()
                .plus(self.member.config().request_timeout_ms),
        );
        self.start_state_transfer_if_far_behind();
    }

    /// Starts a state transfer as soon as a checkpoint above the high water mark is certified. The replica
    /// discards messages outside its window, so waiting for those blocks would only let it fall further
    /// behind.
    fn start_state_transfer_if_far_behind(&mut self) {
        let end = self.member.high_water_mark();
        if self.recovery.step().is_none()
            && self
                .checkpoints
                .certificate_ahead_of_execution()
                .is_some_and(|c| c.vote.sequence > end)
        {
            self.recovery_handler().start_state_transfer();
        }
    }

    fn stabilize_reached_checkpoint(&mut self) {
        if let Some(certificate) = self
            .checkpoints
            .take_certificate_if_executed(self.execution.last_executed_sequence())
        {
            self.make_checkpoint_stable(certificate);
        }
    }

    /// Makes a certified checkpoint stable, prunes the log and batches, and starts the next epoch
    /// if this one ends here. Reports divergence instead if the local state digest differs.
    fn make_checkpoint_stable(&mut self, certificate: Certificate) {
        let sequence = certificate.vote.sequence;
        let theirs = certificate.vote.digest;
        if sequence <= self.stable() {
            return;
        }

        match self.checkpoints.state_digest_at(sequence) {
            Some(ours) if ours != theirs => {
                if self.checkpoints.mark_diverged() {
                    self.member.push_output(Output::Diverged {
                        sequence,
                        ours,
                        theirs,
                    });
                }
                return;
            }
            Some(_) => {}
            // This replica took no checkpoint at the certificate's block, so ignore the
            // certificate. All correct replicas take checkpoints at the same blocks, which means
            // that no correct replica signed it.
            None => return,
        }

        self.member.persist(Record::Stable(certificate.clone()));
        self.batches.prune_committed_before_stored(sequence);
        self.batch_handler().truncate_log(sequence);
        self.checkpoints.prune(sequence);
        self.batch_handler().prune_archived_batches();

        if self.epoch_end() == Some(sequence) {
            self.begin_epoch(certificate);
        }
    }
}
