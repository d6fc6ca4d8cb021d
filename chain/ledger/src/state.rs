//! The state: keys and values, and what a block changes in it before anything is written.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, HashMap};

use bincode::{Decode, Encode};
use wmall_rbft::Digest;

use crate::codec::{Malformed, decode, encode};
use crate::history::Frontier;
use crate::keys::{self, Key};

/// The state can't be read, or has a value that nothing here has written. A validator that went on would
/// leave the chain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read the ledger state: {0}")]
pub struct StateError(pub String);

/// Reads the state as of one block.
pub trait State {
    /// The value at a key.
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError>;
}

impl State for BTreeMap<Key, Vec<u8>> {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        Ok(Self::get(self, key).cloned())
    }
}

/// Keys with their new values; none removes one.
pub type Writes = BTreeMap<Key, Option<Vec<u8>>>;

/// The hash of a block's writes.
pub(crate) fn hash_writes(writes: &Writes) -> Digest {
    Digest(blake3::derive_key("wmall 2026 writes v1", &encode(writes)))
}

/// The hash of the writes of a block that has changed the history alone, to this.
pub fn hash_idle_writes(history: &Frontier) -> Digest {
    hash_writes(&Writes::from([(keys::history(), Some(encode(history)))]))
}

/// A state with changes over it: of a block, and of the transaction that is being executed. Those of a
/// transaction are kept or dropped as a whole. After an error of the state nothing that was computed counts:
/// `Overlay::finish` says so.
pub struct Overlay<'a> {
    below: &'a dyn State,
    block: Writes,
    transaction: Writes,
    /// Values that the state below was asked for: a transaction looks at the same few several times.
    seen: RefCell<HashMap<Key, Option<Vec<u8>>>>,
    failed: OnceCell<StateError>,
}

impl<'a> Overlay<'a> {
    /// No changes yet.
    pub fn new(below: &'a dyn State) -> Self {
        let (block, transaction) = (Writes::new(), Writes::new());
        Self { below, block, transaction, seen: RefCell::default(), failed: OnceCell::new() }
    }

    /// The value at a key, as of now.
    pub fn read<T: Decode<()>>(&self, key: &Key) -> Option<T> {
        let bytes = match self.transaction.get(key).or_else(|| self.block.get(key)) {
            Some(changed) => changed.clone(),
            None => self.look(key),
        };
        let unreadable = |error: Malformed| self.fail(StateError(error.to_string()));
        bytes.and_then(|bytes| decode(&bytes).map_err(unreadable).ok())
    }

    /// The value below all changes.
    fn look(&self, key: &Key) -> Option<Vec<u8>> {
        if let Some(value) = self.seen.borrow().get(key) {
            return value.clone();
        }
        match self.below.get(key) {
            Ok(value) => {
                self.seen.borrow_mut().insert(*key, value.clone());
                value
            }
            Err(error) => {
                self.fail(error);
                None
            }
        }
    }

    fn fail(&self, error: StateError) {
        // The first one counts.
        let _ = self.failed.set(error);
    }

    /// Puts a value at a key.
    pub fn write<T: Encode>(&mut self, key: Key, value: &T) {
        self.transaction.insert(key, Some(encode(value)));
    }

    /// Removes a key.
    pub fn remove(&mut self, key: Key) {
        self.transaction.insert(key, None);
    }

    /// Keys of the present transaction that the state did not have before.
    pub(crate) fn new_leaves(&self) -> u64 {
        let is_there = |key: &Key| match self.block.get(key) {
            Some(changed) => changed.is_some(),
            None => self.look(key).is_some(),
        };
        let new = self.transaction.iter().filter(|(key, value)| value.is_some() && !is_there(key));
        new.count() as u64
    }

    /// Keeps the changes of the present transaction.
    pub(crate) fn keep(&mut self) {
        // One by one: joining two maps costs as much as both are long.
        self.block.extend(std::mem::take(&mut self.transaction));
    }

    /// Drops them.
    pub(crate) fn discard(&mut self) {
        self.transaction.clear();
    }

    /// All changes that were kept, but for those that change nothing.
    pub(crate) fn finish(mut self) -> Result<Writes, StateError> {
        let mut block = std::mem::take(&mut self.block);
        block.retain(|key, value| self.look(key) != *value);
        self.failed.into_inner().map_or(Ok(block), Err)
    }
}
