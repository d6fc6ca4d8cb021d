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
    of: BTreeMap<Seat, ViewChange>,
    /// The view that this replica is changing to.
    view: View,
    /// Digests of the batches that the `ViewChange` messages for `view` list as prepared. May include some
    /// from messages that were since replaced.
    brings: BTreeSet<Digest>,
}

impl ViewChanges {
    /// Creates an empty collection for `view`.
    pub(crate) fn new(view: View) -> Self {
        Self {
            of: BTreeMap::new(),
            view,
            brings: BTreeSet::new(),
        }
    }

    pub(crate) fn get(&self, seat: Seat) -> Option<&ViewChange> {
        self.of.get(&seat)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &ViewChange> {
        self.of.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.of.len()
    }

    /// Adds a `ViewChange`, replacing the previous one from the same validator.
    pub(crate) fn insert(&mut self, change: ViewChange) {
        if change.view == self.view {
            self.brings.extend(batches(&change));
        }
        self.of.insert(change.seat, change);
    }

    /// Sets the pending view, and rebuilds the batch index for it.
    pub(crate) fn turn_to(&mut self, view: View) {
        self.view = view;
        self.brings = self
            .of
            .values()
            .filter(|change| change.view == view)
            .flat_map(batches)
            .collect();
    }

    /// Discards the messages for `view` and earlier views, once it has started.
    pub(crate) fn begun(&mut self, view: View) {
        self.of.retain(|_, change| change.view > view);
        self.brings.clear();
    }

    /// Whether the pending view may propose the batch again.
    pub(crate) fn lists_batch(&self, batch: &Digest) -> bool {
        self.brings.contains(batch)
    }
}

fn batches(change: &ViewChange) -> impl Iterator<Item = Digest> {
    change
        .prepared
        .iter()
        .flat_map(|prepared| &prepared.proposal.batches)
        .copied()
}
