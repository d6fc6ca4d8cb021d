//! Reports the progress of the state to consensus: executed blocks, finished catch-ups and stable
//! checkpoints. Also applies the chain parameters from the state.

use std::collections::BTreeSet;

use wmall_ledger::Reader;
use wmall_rbft::{Certificate, Digest, Input, Sequence, SetChange, Time};

use super::Engine;
use crate::error::RunError;
use crate::execution::ExecutedBlock;
use crate::sync::MinimumLagToUseArchive;

impl Engine {
    /// Passes stable checkpoints to the executor once the vote log has them durably, so that their state may
    /// overwrite the previous one. Without an archive, also reports them to consensus as archived.
    pub(super) fn apply_durable_checkpoints(&mut self) -> Result<(), RunError> {
        while let Some((_, certificate)) = self
            .unsynced_checkpoints
            .pop_front_if(|(after, _)| *after <= self.synced_records)
        {
            let sequence = certificate.vote.sequence;
            self.parts.metrics.record_finalized(sequence);
            self.parts.executor.queue_stable_checkpoint(certificate);
            self.apply_batch_limits()?;
            if self.parts.recovery.is_none() {
                self.step(Input::Archived(sequence));
            }
        }
        Ok(())
    }

    /// Applies the council's parameters if the state has entered a new epoch. They take effect with its first
    /// block.
    pub(super) fn apply_epoch_parameters(&mut self) -> Result<(), RunError> {
        let epoch = self.parts.ledger.state().head().epoch;
        if self.parameters_epoch != epoch {
            let parameters = Reader(&*self.parts.ledger.state()).parameters()?;
            self.bounds.set_max_batches(
                self.parts.ledger.state().head().sequence,
                parameters.max_batches as usize,
            );
            self.parameters_epoch = epoch;
            self.apply_batch_limits()?;
        }
        Ok(())
    }

    /// Applies the batch limits for the current stable checkpoint to the network and to consensus.
    pub(super) fn apply_batch_limits(&mut self) -> Result<(), RunError> {
        let ledger = &self.parts.ledger;
        let peers = &self.parts.peers;
        let stable = Sequence(ledger.heights().stable);
        peers.message_rules().set_batch_limits(
            self.bounds.max_accepted_batches(stable),
            self.bounds.max_accepted_batch_bytes(stable),
        );

        let archive_bound = Reader(&*ledger.state()).parameters()?.archive_bound;
        self.replica
            .set_parameters(self.bounds.max_proposed_batches(stable), archive_bound);
        Ok(())
    }

    /// Returns the state's block time and its pending validator set change. Also tells consensus when the
    /// next scheduled operation needs a block.
    pub(super) fn read_pending_change(&mut self) -> Result<(Time, Option<SetChange>), RunError> {
        let state = self.parts.ledger.state();
        let reader = Reader(&*state);
        self.replica.set_wake_at(reader.wake_at()?);

        let seats = reader.seats()?;
        let change = reader.change()?;
        // Skip the check if consensus is already in the next epoch. The state's pending change may
        // then be this validator's own completed rejoin, which would look like another process
        // using its key.
        if seats.epoch >= self.replica.epoch() {
            self.check_no_rejoin_by_other_process(change.as_ref())?;
        }
        Ok((state.head().time, change))
    }

    /// Fails if the pending validator set change has a rejoin request for this validator, although
    /// it has not lost its vote log. Another process with the same key must have sent that request.
    fn check_no_rejoin_by_other_process(&self, change: Option<&SetChange>) -> Result<(), RunError> {
        let own = self.parts.key.public();
        if change.is_some_and(|change| change.rejoins(&own))
            && self.parts.votes.logged_state().amnesia.is_none()
        {
            let why = "another process with this validator's key has lost its vote log and rejoins the chain";
            return Err(RunError::TwoVoices(why.into()));
        }
        Ok(())
    }

    pub(super) fn on_executed(&mut self, block: ExecutedBlock) -> Result<(), RunError> {
        self.apply_epoch_parameters()?;
        if block.is_fetched {
            let held = block
                .batches
                .iter()
                .filter(|batch| self.parts.batches.has_batch(batch));
            self.fetched.extend(held);
            self.release_transactions(block);
            return Ok(());
        }

        self.check_no_rejoin_by_other_process(block.change.as_ref())?;
        self.deferred_blocks.insert(block.sequence, block);
        self.report_executed_blocks();
        Ok(())
    }

    /// Reports executed blocks to consensus in order, stopping at the first gap.
    fn report_executed_blocks(&mut self) {
        while let Some(entry) = self.deferred_blocks.first_entry()
            && *entry.key() <= self.replica.executed().next()
        {
            let block = entry.remove();
            self.report_block(block);
        }
    }

    fn report_block(&mut self, block: ExecutedBlock) {
        let sequence = block.sequence;
        let state = block.state;
        let change = block.change.clone();

        self.parts.metrics.record_executed(sequence);
        self.replica.set_wake_at(block.wake_at);
        if block.has_checkpoint {
            self.replica.request_checkpoint(sequence);
        }

        let done = self.release_transactions(block);
        self.unload_done_batches(&done);
        self.step(Input::Executed {
            sequence,
            state,
            change,
            done,
        });
    }

    /// Handles the end of a catch-up. Starts the queued catch-up, if any, and on success reports
    /// the new state to consensus.
    pub(super) fn on_catch_up_finished(
        &mut self,
        certificate: Certificate,
        outcome: Result<(), String>,
    ) -> Result<(), RunError> {
        self.syncing = None;
        self.has_catch_up_failed = outcome.is_err();
        self.parts.syncer.status.record_progress(None);

        if self.parts.ledger.restored_snapshot_height() > certificate.vote.sequence {
            return self.restart_from_fetched_state();
        }

        if let Some(next) = self
            .next_sync_target
            .take()
            .filter(|next| next.vote.sequence > certificate.vote.sequence)
        {
            self.start_catch_up(next, MinimumLagToUseArchive::Far);
        }

        if let Err(why) = outcome {
            // No retry is needed here, because consensus requests the state transfer again.
            tracing::info!(
                name: "failed_to_bring_the_state_up_to_date",
                checkpoint = %certificate.vote.sequence, why,
                "failed to catch up"
            );
            return Ok(());
        }

        self.apply_epoch_parameters()?;
        let (now, change) = self.read_pending_change()?;
        if self.parts.ledger.restored_snapshot_height() > self.replica.executed() {
            self.forget_nonces();
        }

        let fetched = std::mem::take(&mut self.fetched);
        let mut open = BTreeSet::new();
        // List all batches first, so that one stored during the loop below is not mistaken for done.
        let all = self.parts.batches.all_digests();
        for digest in self.parts.batches.digests_of_open_batches() {
            self.pending.remove_batch(&digest);
            if !fetched.contains(&digest)
                && let Some(held) = self.parts.batches.get(&digest)
                && !self.track_batch(digest, &held, now)
            {
                open.insert(digest);
            }
        }

        let done: Vec<Digest> = all
            .into_iter()
            .filter(|digest| !open.contains(digest))
            .collect();
        self.unload_done_batches(&done);
        self.step(Input::StateSynced {
            certificate,
            change,
            done,
        });

        self.report_executed_blocks();
        Ok(())
    }
}
