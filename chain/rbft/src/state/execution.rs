//! Local execution progress.

use crate::ids::Sequence;

/// The last sequences dispatched for execution and executed. Blocks are dispatched in order and finish in
/// order.
#[derive(Debug)]
pub(crate) struct ExecutionProgress {
    executed: Sequence,
    dispatched: Sequence,
}

impl ExecutionProgress {
    /// Starts from the state after block `executed`.
    pub(crate) fn new(executed: Sequence) -> Self {
        Self {
            executed,
            dispatched: executed,
        }
    }

    /// Returns the last executed sequence.
    pub(crate) fn last_executed_sequence(&self) -> Sequence {
        self.executed
    }

    /// Returns the last sequence dispatched for execution.
    pub(crate) fn last_dispatched_sequence(&self) -> Sequence {
        self.dispatched
    }

    /// Whether a block is being executed.
    pub(crate) fn is_busy(&self) -> bool {
        self.dispatched > self.executed
    }

    /// Records that the next block was dispatched.
    pub(crate) fn dispatch_next(&mut self) {
        self.dispatched = self.dispatched.next();
    }

    /// Records that the state has reached `sequence`, by execution or by state transfer.
    pub(crate) fn mark_executed_up_to(&mut self, sequence: Sequence) {
        self.executed = sequence;
        self.dispatched = self.dispatched.max(sequence);
    }
}
