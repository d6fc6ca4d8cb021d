//! The validator sets that a replica can verify messages against: those of the current epoch, of recent
//! epochs, and of the next epoch once it is known.

use std::collections::BTreeMap;

use crate::ids::Epoch;
use crate::validators::ValidatorSet;

/// Maximum number of epochs kept.
const MAX_KEPT_EPOCHS: usize = 8;

/// Validator sets of the most recent epochs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ValidatorSets(BTreeMap<Epoch, ValidatorSet>);

impl ValidatorSets {
    /// Creates a collection that holds only `set`.
    pub fn of(set: ValidatorSet) -> Self {
        Self(BTreeMap::from([(set.epoch(), set)]))
    }

    /// Adds a set, and evicts the oldest if there are too many.
    pub fn insert(&mut self, set: ValidatorSet) {
        self.0.insert(set.epoch(), set);
        while self.0.len() > MAX_KEPT_EPOCHS {
            self.0.pop_first();
        }
    }

    /// Iterates over the sets, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &ValidatorSet> {
        self.0.values()
    }

    /// Returns the validator set of `epoch`, if it is known.
    pub fn get(&self, epoch: Epoch) -> Option<&ValidatorSet> {
        self.0.get(&epoch)
    }
}
