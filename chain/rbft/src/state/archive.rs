//! The archived height, as reported by each validator.

use std::collections::BTreeMap;

use crate::ids::{Epoch, Seat, Sequence};
use crate::message::Message;
use crate::validators::ValidatorSet;

/// Each validator's reported archived height, and the agreed height derived from them.
#[derive(Debug)]
pub(crate) struct ArchivedHeights {
    own: Sequence,
    reports: BTreeMap<Seat, Sequence>,
    agreed: Sequence,
}

impl ArchivedHeights {
    /// Starts with this replica's own archived height and no reports.
    pub(crate) fn new(own: Sequence) -> Self {
        Self {
            own,
            reports: BTreeMap::new(),
            agreed: Sequence(0),
        }
    }

    /// Returns the height up to which this replica has seen the chain archived.
    pub(crate) fn own_height(&self) -> Sequence {
        self.own
    }

    /// Returns the height up to which at least one correct validator has seen the chain archived.
    pub(crate) fn agreed_height(&self) -> Sequence {
        self.agreed
    }

    /// Builds the message that reports this replica's archived height.
    pub(crate) fn own_height_message(&self, epoch: Epoch) -> Message {
        Message::Archived {
            epoch,
            persisted: self.own,
        }
    }

    /// Raises this replica's archived height. Returns false if it did not increase.
    pub(crate) fn raise_own_height(&mut self, sequence: Sequence) -> bool {
        let is_raised = sequence > self.own;
        self.own = self.own.max(sequence);
        is_raised
    }

    /// Records a validator's archived height, and updates the agreed height.
    pub(crate) fn record_height(&mut self, seat: Seat, sequence: Sequence, set: &ValidatorSet) {
        let known = self.reports.entry(seat).or_default();
        if *known < sequence {
            *known = sequence;
            self.update_agreed(set);
        }
    }

    /// Discards the peers' reports, because validator indexes change with the epoch.
    pub(crate) fn begin_epoch(&mut self, own: Option<Seat>, set: &ValidatorSet) {
        self.reports = own.into_iter().map(|seat| (seat, self.own)).collect();
        self.update_agreed(set);
    }

    /// Sets the agreed height to the (F + 1)-th highest report, which at least one correct validator has
    /// reached.
    fn update_agreed(&mut self, set: &ValidatorSet) {
        let mut heights: Vec<Sequence> = set
            .seats()
            .map(|seat| self.reports.get(&seat).copied().unwrap_or_default())
            .collect();
        heights.sort_unstable_by(|a, b| b.cmp(a));
        self.agreed = heights.get(set.faulty()).copied().unwrap_or_default();
    }
}
