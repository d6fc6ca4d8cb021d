//! Local execution progress.

use crate::ids::Sequence;

/// The last sequences dispatched for execution and executed. Blocks are dispatched in order and finish in
/// order.
#[derive(Debug)]
pub(crate) struct Execution {
    executed: Sequence,
    handed_out: Sequence,
}

impl Execution {
    /// Starts from the state after block `executed`.
    pub(crate) fn new(executed: Sequence) -> Self {
        Self {
            executed,
            handed_out: executed,
        }
    }

    /// Returns the last executed sequence.
    pub(crate) fn executed(&self) -> Sequence {
        self.executed
    }

    /// Returns the last sequence dispatched for execution.
    pub(crate) fn handed_out(&self) -> Sequence {
        self.handed_out
    }

    /// Whether a block is being executed.
    pub(crate) fn is_busy(&self) -> bool {
        self.handed_out > self.executed
    }

    /// Records that the next block was dispatched.
    pub(crate) fn hand_out(&mut self) {
        self.handed_out = self.handed_out.next();
    }

    /// Records that the state has reached `sequence`, by execution or by state transfer.
    pub(crate) fn reach(&mut self, sequence: Sequence) {
        self.executed = sequence;
        self.handed_out = self.handed_out.max(sequence);
    }
}
