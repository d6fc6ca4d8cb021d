//! Reasons to produce blocks even without batches: the end of an epoch, and blocks scheduled for a given
//! time.

use crate::ids::{Sequence, Time};
use crate::io::SetChange;
use crate::state::member::ReplicaContext;

/// Tracks when a block is needed although there are no batches: to finish an epoch, to reach a
/// checkpoint, or to run a scheduled action.
#[derive(Debug, Default)]
pub(crate) struct EmptyBlockSchedule {
    /// The last sequence of this epoch, and the validator set change that ends it.
    ending: Option<(Sequence, SetChange)>,
    /// Time at which a block is needed even without batches.
    wake_at: Option<Time>,
    /// The last executed block that has a checkpoint.
    checkpoint: Sequence,
}

impl EmptyBlockSchedule {
    /// Records that an executed block has a checkpoint.
    pub(crate) fn record_checkpoint(&mut self, sequence: Sequence) {
        self.checkpoint = sequence;
    }

    /// Returns the time at which a block is needed even without batches.
    pub(crate) fn scheduled_block_time(&self) -> Option<Time> {
        self.wake_at
    }

    /// Sets the time at which a block is needed, as of the last executed block.
    pub(crate) fn set_scheduled_block_time(&mut self, at: Option<Time>) {
        self.wake_at = at;
    }

    /// Returns the last sequence of this epoch, if a validator set change is pending.
    pub(crate) fn epoch_end(&self) -> Option<Sequence> {
        self.ending.as_ref().map(|(end, _)| *end)
    }

    /// Schedules the epoch to end at `end` with `change`. Only the first call in an epoch has an effect.
    pub(crate) fn schedule_epoch_end(&mut self, end: Sequence, change: SetChange) {
        self.ending.get_or_insert((end, change));
    }

    /// Removes and returns the pending change when the epoch ends.
    pub(crate) fn take_pending_epoch_change(&mut self) -> Option<(Sequence, SetChange)> {
        self.ending.take()
    }

    /// Whether more blocks are needed to reach the end of the epoch, or to reach a checkpoint so that
    /// executed blocks can be archived.
    pub(crate) fn needs_blocks_for_checkpoint_or_epoch_end(
        &self,
        member: &ReplicaContext,
        executed: Sequence,
        archived: Sequence,
    ) -> bool {
        match self.epoch_end() {
            Some(end) => executed < end,
            None => self.checkpoint.max(member.stable_sequence()).max(archived) < executed,
        }
    }

    /// Whether an idle chain must produce a block: to reach a checkpoint or the end of the epoch, or because
    /// a scheduled time has come. Backups allow `drift_ms` extra, since the primary's clock may be behind.
    pub(crate) fn needs_block(
        &self,
        member: &ReplicaContext,
        executed: Sequence,
        archived: Sequence,
    ) -> bool {
        let drift = if member.is_primary() {
            0
        } else {
            member.config().drift_ms
        };
        self.needs_blocks_for_checkpoint_or_epoch_end(member, executed, archived)
            || self
                .wake_at
                .is_some_and(|at| at.plus(drift) <= member.now())
    }
}
