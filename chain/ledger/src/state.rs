//! The key-value state, and the overlay that buffers a block's changes before they are written.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, HashMap};

use bincode::{Decode, Encode};
use wmall_rbft::Digest;

use crate::codec::{Malformed, decode, encode};
use crate::history::Frontier;
use crate::keys::{self, Key};

/// The state cannot be read, or holds a value that this crate did not write. A validator that continued
/// executing would diverge from the chain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read the ledger state: {0}")]
pub struct StateError(pub String);

/// Read access to the state as of one block.
pub trait State {
    /// Returns the value at `key`, or `None` if the key is absent.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the storage is unreadable or corrupt.
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError>;
}

impl State for BTreeMap<Key, Vec<u8>> {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        Ok(Self::get(self, key).cloned())
    }
}

/// Changed keys with their new values. `None` deletes a key.
pub type Writes = BTreeMap<Key, Option<Vec<u8>>>;

/// Returns the hash of a block's writes.
pub(crate) fn hash_writes(writes: &Writes) -> Digest {
    Digest(blake3::derive_key("wmall 2026 writes v1", &encode(writes)))
}

/// Returns the writes hash of a block whose only change was to set the block history to `history`.
pub fn hash_idle_writes(history: &Frontier) -> Digest {
    hash_writes(&Writes::from([(keys::history(), Some(encode(history)))]))
}

/// Two layers of buffered changes over a state: those of the block, and those of the current transaction. A
/// transaction's changes are kept or discarded as a whole.
///
/// A read error invalidates everything computed through the overlay. It is recorded, and returned by
/// `Overlay::finish`.
pub struct Overlay<'a> {
    below: &'a dyn State,
    block: Writes,
    transaction: Writes,
    /// Cache of reads from the underlying state, since a transaction reads the same few keys repeatedly.
    seen: RefCell<HashMap<Key, Option<Vec<u8>>>>,
    failed: OnceCell<StateError>,
}

impl<'a> Overlay<'a> {
    /// Creates an overlay with no changes.
    pub fn new(below: &'a dyn State) -> Self {
        let (block, transaction) = (Writes::new(), Writes::new());
        Self { below, block, transaction, seen: RefCell::default(), failed: OnceCell::new() }
    }

    /// Reads and decodes the value at `key`, including buffered changes. Returns `None` if the key is absent,
    /// or if the read fails, which invalidates the overlay.
    pub fn read<T: Decode<()>>(&self, key: &Key) -> Option<T> {
        let bytes = match self.transaction.get(key).or_else(|| self.block.get(key)) {
            Some(changed) => changed.clone(),
            None => self.read_below(key),
        };
        let unreadable = |error: Malformed| self.fail(StateError(error.to_string()));
        bytes.and_then(|bytes| decode(&bytes).map_err(unreadable).ok())
    }

    /// Reads a value from the underlying state, ignoring buffered changes.
    fn read_below(&self, key: &Key) -> Option<Vec<u8>> {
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
        // Only the first error is kept.
        let _ = self.failed.set(error);
    }

    /// Sets the value at `key` in the current transaction.
    pub fn write<T: Encode>(&mut self, key: Key, value: &T) {
        self.transaction.insert(key, Some(encode(value)));
    }

    /// Deletes `key` in the current transaction.
    pub fn remove(&mut self, key: Key) {
        self.transaction.insert(key, None);
    }

    /// Returns the number of keys that the current transaction adds to the state.
    pub(crate) fn new_leaves(&self) -> u64 {
        let is_there = |key: &Key| match self.block.get(key) {
            Some(changed) => changed.is_some(),
            None => self.read_below(key).is_some(),
        };
        let new = self.transaction.iter().filter(|(key, value)| value.is_some() && !is_there(key));
        new.count() as u64
    }

    /// Merges the current transaction's changes into the block's.
    pub(crate) fn keep(&mut self) {
        // Insert one by one: `BTreeMap::append` takes time proportional to the size of both maps.
        self.block.extend(std::mem::take(&mut self.transaction));
    }

    /// Discards the current transaction's changes.
    pub(crate) fn discard(&mut self) {
        self.transaction.clear();
    }

    /// Returns the block's changes, omitting writes that leave a value as it was. Fails if any read failed.
    pub(crate) fn finish(mut self) -> Result<Writes, StateError> {
        let mut block = std::mem::take(&mut self.block);
        block.retain(|key, value| self.read_below(key) != *value);
        self.failed.into_inner().map_or(Ok(block), Err)
    }
}
