//! The latest `ViewChange` from each validator, and the batches that the pending view may propose again.
//!
//! Those batches are indexed, because each message may prove a full window of proposals and every incoming
//! batch is looked up among them.

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::{Digest, Seat, View};
use crate::message::ViewChange;

/// The latest `ViewChange` from each validator.
#[derive(Debug)]
pub(crate) struct ViewChanges {
    by_seat: BTreeMap<Seat, ViewChange>,
    /// The view that this replica is changing to.
    view: View,
    /// Digests of the batches that the `ViewChange` messages for `view` list as prepared. May include some
    /// from messages that were since replaced.
    prepared_batches: BTreeSet<Digest>,
}

impl ViewChanges {
    /// Creates an empty collection for `view`.
    pub(crate) fn new(view: View) -> Self {
        Self {
            by_seat: BTreeMap::new(),
            view,
            prepared_batches: BTreeSet::new(),
        }
    }

    pub(crate) fn get(&self, seat: Seat) -> Option<&ViewChange> {
        self.by_seat.get(&seat)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &ViewChange> {
        self.by_seat.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_seat.len()
    }

    /// Adds a `ViewChange`, replacing the previous one from the same validator.
    pub(crate) fn insert(&mut self, change: ViewChange) {
        if change.view == self.view {
            self.prepared_batches
                .extend(prepared_batch_digests(&change));
        }
        self.by_seat.insert(change.seat, change);
    }

    /// Sets the pending view, and rebuilds the batch index for it.
    pub(crate) fn set_pending_view(&mut self, view: View) {
        self.view = view;
        self.prepared_batches = self
            .by_seat
            .values()
            .filter(|change| change.view == view)
            .flat_map(prepared_batch_digests)
            .collect();
    }

    /// Discards the messages for `view` and earlier views, once it has started.
    pub(crate) fn on_view_started(&mut self, view: View) {
        self.by_seat.retain(|_, change| change.view > view);
        self.prepared_batches.clear();
    }

    /// Whether the pending view may propose the batch again.
    pub(crate) fn lists_batch(&self, batch: &Digest) -> bool {
        self.prepared_batches.contains(batch)
    }
}

fn prepared_batch_digests(change: &ViewChange) -> impl Iterator<Item = Digest> {
    change
        .prepared
        .iter()
        .flat_map(|prepared| &prepared.proposal.batches)
        .copied()
}
