//! Reasons to produce blocks even without batches: the end of an epoch, and blocks scheduled for a given
//! time.

use crate::ids::{Sequence, Time};
use crate::io::SetChange;
use crate::state::member::Member;

/// Tracks when a block is needed although there are no batches: to finish an epoch, to reach a
/// checkpoint, or to run a scheduled action.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    /// The last sequence of this epoch, and the validator set change that ends it.
    ending: Option<(Sequence, SetChange)>,
    /// Time at which a block is needed even without batches.
    wake_at: Option<Time>,
    /// The last executed block that has a checkpoint.
    checkpoint: Sequence,
}

impl Agenda {
    /// Records that an executed block has a checkpoint.
    pub(crate) fn reach_checkpoint(&mut self, sequence: Sequence) {
        self.checkpoint = sequence;
    }

    /// Returns the time at which a block is needed even without batches.
    pub(crate) fn wake_at(&self) -> Option<Time> {
        self.wake_at
    }

    /// Sets the time at which a block is needed, as of the last executed block.
    pub(crate) fn set_wake_at(&mut self, at: Option<Time>) {
        self.wake_at = at;
    }

    /// Returns the last sequence of this epoch, if a validator set change is pending.
    pub(crate) fn epoch_end(&self) -> Option<Sequence> {
        self.ending.as_ref().map(|(end, _)| *end)
    }

    /// Schedules the epoch to end at `end` with `change`. Only the first call in an epoch has an effect.
    pub(crate) fn end_epoch(&mut self, end: Sequence, change: SetChange) {
        self.ending.get_or_insert((end, change));
    }

    /// Removes and returns the pending change when the epoch ends.
    pub(crate) fn take_ending(&mut self) -> Option<(Sequence, SetChange)> {
        self.ending.take()
    }

    /// Whether more blocks are needed to reach the end of the epoch, or to reach a checkpoint so that
    /// executed blocks can be archived.
    pub(crate) fn is_short_of_a_boundary(
        &self,
        member: &Member,
        executed: Sequence,
        archived: Sequence,
    ) -> bool {
        match self.epoch_end() {
            Some(end) => executed < end,
            None => self.checkpoint.max(member.stable()).max(archived) < executed,
        }
    }

    /// Whether an idle chain must produce a block: to reach a checkpoint or the end of the epoch, or because
    /// a scheduled time has come. Backups allow `drift_ms` extra, since the primary's clock may be behind.
    pub(crate) fn needs_block(
        &self,
        member: &Member,
        executed: Sequence,
        archived: Sequence,
    ) -> bool {
        let drift = if member.is_primary() {
            0
        } else {
            member.config().drift_ms
        };
        self.is_short_of_a_boundary(member, executed, archived)
            || self
                .wake_at
                .is_some_and(|at| at.plus(drift) <= member.now())
    }
}
