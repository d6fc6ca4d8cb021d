//! Enforces write-ahead ordering: an output is held back until every record before it is durable.
//!
//! The engine appends the records that [`Outbox::take`] returns, syncs them, and calls [`Outbox::synced`].
//! [`Outbox::pop`] then releases the outputs that waited for them. The validator and the simulator share this
//! type; each has its own log and performs the outputs itself.

use std::collections::VecDeque;

use crate::durable::Record;
use crate::io::Output;

/// Outputs of a replica in order, held back until the records before them are durable.
#[derive(Debug, Default)]
pub struct Outbox {
    /// Number of records returned by `take` so far.
    written: u64,
    /// Number of those records that are durable.
    durable: u64,
    /// Held outputs, each with the number of records that precede it.
    waiting: VecDeque<(u64, Output)>,
}

impl Outbox {
    /// Queues the outputs of a step. Returns the records among them, which must be appended immediately and
    /// in order.
    pub fn take(&mut self, outputs: Vec<Output>) -> Vec<Record> {
        let mut records = Vec::new();
        for output in outputs {
            match output {
                Output::Persist(record) => {
                    records.push(record);
                    self.written = self.written.saturating_add(1);
                }
                output => self.waiting.push_back((self.written, output)),
            }
        }
        records
    }

    /// Marks the next `records` records as durable, in the order in which they were returned.
    pub fn synced(&mut self, records: u64) {
        self.durable = self.durable.saturating_add(records);
    }

    /// Returns the next output if all records before it are durable.
    pub fn pop(&mut self) -> Option<Output> {
        self.waiting
            .pop_front_if(|(after, _)| *after <= self.durable)
            .map(|(_, output)| output)
    }

    /// Returns the number of queued outputs.
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether no outputs are queued.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{Digest, Sequence};

    fn drop_batch_output(n: u8) -> Output {
        Output::DropBatch(Digest([n; 32]))
    }

    #[test]
    fn output_waits_only_for_earlier_records() {
        let mut outbox = Outbox::default();
        let record = |n| Record::Archived(Sequence(n));
        let persist = |n| Output::Persist(record(n));
        let records = outbox.take(vec![
            drop_batch_output(0),
            persist(1),
            persist(2),
            drop_batch_output(1),
            persist(3),
            drop_batch_output(2),
        ]);
        assert_eq!(records, [record(1), record(2), record(3)]);
        assert_eq!(
            (outbox.pop(), outbox.pop()),
            (Some(drop_batch_output(0)), None)
        );

        outbox.synced(1);
        assert_eq!(outbox.pop(), None);

        outbox.synced(1);
        assert_eq!(
            (outbox.pop(), outbox.pop()),
            (Some(drop_batch_output(1)), None)
        );

        assert!(outbox.take(vec![drop_batch_output(3)]).is_empty());
        assert_eq!(outbox.pop(), None, "the order stays");

        outbox.synced(1);
        assert_eq!(
            (outbox.pop(), outbox.pop(), outbox.len()),
            (Some(drop_batch_output(2)), Some(drop_batch_output(3)), 0)
        );
    }
}
