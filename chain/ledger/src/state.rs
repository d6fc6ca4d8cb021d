//! The key-value state, and the overlay that buffers a block's changes before they are written.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use bincode::{Decode, Encode};
use wmall_rbft::Digest;

use crate::account::Holding;
use crate::codec::{Malformed, decode, encode};
use crate::history::Frontier;
use crate::ids::AccountId;
use crate::keys::{self, Key};
use crate::table::{Position, Table, TableKey};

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

    /// Returns the first `max` entries in a range of keys. Only chains of protocol 2 and later need this.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the storage is unreadable or corrupt, or cannot list keys.
    fn entries(
        &self,
        _keys: RangeInclusive<Key>,
        _max: usize,
    ) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
        Err(StateError("this state cannot list keys".into()))
    }
}

impl State for BTreeMap<Key, Vec<u8>> {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        Ok(Self::get(self, key).cloned())
    }

    fn entries(
        &self,
        keys: RangeInclusive<Key>,
        max: usize,
    ) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
        Ok(entries_in_range(self, &keys)
            .take(max)
            .map(|(key, value)| (*key, value.clone()))
            .collect())
    }
}

/// Like `BTreeMap::range`, but yields nothing instead of panicking if the range ends before it
/// starts.
fn entries_in_range<'a, V>(
    map: &'a BTreeMap<Key, V>,
    keys: &RangeInclusive<Key>,
) -> impl Iterator<Item = (&'a Key, &'a V)> + use<'a, V> {
    let last = *keys.end();
    map.range(*keys.start()..)
        .take_while(move |(key, _)| **key <= last)
}

/// Changed keys with their new values. `None` deletes a key.
pub type Writes = BTreeMap<Key, Option<Vec<u8>>>;

/// A state with writes applied on top of it.
pub struct WithWrites<'a>(pub &'a dyn State, pub &'a Writes);

impl State for WithWrites<'_> {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        self.1
            .get(key)
            .map_or_else(|| self.0.get(key), |value| Ok(value.clone()))
    }

    fn entries(
        &self,
        keys: RangeInclusive<Key>,
        max: usize,
    ) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
        let mut found = Vec::new();
        let mut next = Some(*keys.start());
        // Buffered deletions may remove every entry of a page read from the underlying state.
        // Double the page size in each round, so that the cost depends only on how many deletions
        // precede the last entry returned.
        let mut size = max;
        while let Some(first) = next.filter(|first| first <= keys.end() && found.len() < max) {
            let page = self.0.entries(first..=*keys.end(), size)?;
            let last = page
                .last()
                .filter(|_| page.len() == size)
                .map_or(*keys.end(), |(key, _)| *key);

            let wanted = max.saturating_sub(found.len());
            let written = entries_in_range(self.1, &(first..=last))
                .filter_map(|(key, value)| Some((*key, value.clone()?)));
            let kept = page
                .into_iter()
                .filter(|(key, _)| !self.1.contains_key(key));
            found.extend(
                BTreeMap::from_iter(kept.take(wanted).chain(written.take(wanted)))
                    .into_iter()
                    .take(wanted),
            );

            next = keys::next_higher_key(last);
            size = size.saturating_mul(2);
        }
        Ok(found)
    }
}

/// Returns the hash of a block's writes.
pub(crate) fn hash_writes(writes: &Writes) -> Digest {
    Digest(blake3::derive_key("wmall 2026 writes v1", &encode(writes)))
}

/// Returns the writes hash of a block whose only change was to set the block history to `history`.
pub fn hash_idle_writes(history: &Frontier) -> Digest {
    hash_writes(&Writes::from([(
        keys::block_history_key(),
        Some(encode(history)),
    )]))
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
    read_cache: RefCell<HashMap<Key, Option<Vec<u8>>>>,
    first_error: OnceCell<StateError>,
}

impl<'a> Overlay<'a> {
    /// Creates an overlay with no changes.
    pub fn new(below: &'a dyn State) -> Self {
        let block = Writes::new();
        let transaction = Writes::new();
        Self {
            below,
            block,
            transaction,
            read_cache: RefCell::default(),
            first_error: OnceCell::new(),
        }
    }

    /// Reads and decodes the value at `key`, including buffered changes. Returns `None` if the key is absent,
    /// or if the read fails, which invalidates the overlay.
    pub fn read<T: Decode<()>>(&self, key: &Key) -> Option<T> {
        let bytes = match self.transaction.get(key).or_else(|| self.block.get(key)) {
            Some(changed) => changed.clone(),
            None => self.read_underlying_state(key),
        };
        let unreadable = |error: Malformed| self.record_error(StateError(error.to_string()));
        bytes.and_then(|bytes| decode(&bytes).map_err(unreadable).ok())
    }

    /// Reads an entry of a table.
    pub(crate) fn get<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
    ) -> Option<V> {
        self.read(&table.key(key))
    }

    /// Writes an entry of a table.
    pub(crate) fn put<K: TableKey, V: Encode + Decode<()>>(
        &mut self,
        table: &Table<K, V>,
        key: &K,
        value: &V,
    ) {
        self.write(table.key(key), value);
    }

    /// Returns the first `max` entries of an ordered table within `range`, including buffered changes.
    pub(crate) fn scan<V: Encode + Decode<()>>(
        &self,
        table: &Table<Position, V>,
        range: RangeInclusive<u128>,
        max: usize,
    ) -> Vec<(Position, V)> {
        let block = WithWrites(self.below, &self.block);
        let state = WithWrites(&block, &self.transaction);
        let last = table.key(&Position(*range.end()));

        let mut found = Vec::new();
        let mut next = Some(*range.start());
        while let Some(first) = next.take().filter(|_| found.len() < max) {
            let wanted = max.saturating_sub(found.len());
            let page = state.entries(table.key(&Position(first))..=last, wanted);
            let page = page
                .map_err(|error| self.record_error(error))
                .unwrap_or_default();

            for (key, value) in &page {
                let position = key.last_chunk().copied().map_or(0, u128::from_be_bytes);
                next = position.checked_add(1).filter(|_| page.len() == wanted);
                // Skip account balances. Protocol 1 allowed transfers to any id, including ids
                // whose keys lie in the range that this table uses.
                if Holding::from_state_entry(key, value).is_none() {
                    let value = decode(value)
                        .map_err(|error| self.record_error(StateError(error.to_string())));
                    found.extend(value.map(|value| (Position(position), value)));
                }
            }
        }
        found
    }

    /// Reads a value from the underlying state, ignoring buffered changes.
    fn read_underlying_state(&self, key: &Key) -> Option<Vec<u8>> {
        if let Some(value) = self.read_cache.borrow().get(key) {
            return value.clone();
        }

        match self.below.get(key) {
            Ok(value) => {
                self.read_cache.borrow_mut().insert(*key, value.clone());
                value
            }
            Err(error) => {
                self.record_error(error);
                None
            }
        }
    }

    fn record_error(&self, error: StateError) {
        // Only the first error is kept.
        let _ = self.first_error.set(error);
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
    pub(crate) fn new_key_count(&self) -> u64 {
        self.new_keys().count() as u64
    }

    /// Whether `key` existed before the current transaction.
    fn key_existed_before_transaction(&self, key: &Key) -> bool {
        self.block.get(key).map_or_else(
            || self.read_underlying_state(key).is_some(),
            Option::is_some,
        )
    }

    fn new_keys(&self) -> impl Iterator<Item = &Key> {
        self.transaction
            .iter()
            .filter(|(key, value)| value.is_some() && !self.key_existed_before_transaction(key))
            .map(|(key, _)| key)
    }

    /// Whether an account had nonces or a holding before the current transaction.
    pub(crate) fn account_existed_before_transaction(&self, id: &AccountId) -> bool {
        let (first, last) = keys::account_key_range(id);
        let any = || {
            WithWrites(self.below, &self.block)
                .entries(first..=last, 1)
                .map_err(|error| self.record_error(error))
        };
        self.key_existed_before_transaction(&keys::account(id))
            || any().is_ok_and(|found| !found.is_empty())
    }

    /// Returns the accounts to which the current transaction adds a key. Only the 16-byte prefix of
    /// each id is meaningful, because a state key does not contain the rest.
    pub(crate) fn new_accounts(&self) -> Vec<AccountId> {
        self.new_keys()
            .map(|key| AccountId(*key))
            .filter(|id| !keys::is_reserved(id))
            .collect()
    }

    /// Returns the lowest position of a table that the current transaction has written.
    pub(crate) fn lowest_written_position<V: Encode + Decode<()>>(
        &self,
        table: &Table<Position, V>,
    ) -> Option<Position> {
        table.position_of(self.transaction.range(table.key(&Position(0))..).next()?.0)
    }

    /// Merges the current transaction's changes into the block's.
    pub(crate) fn commit(&mut self) {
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
        block.retain(|key, value| self.read_underlying_state(key) != *value);
        self.first_error.into_inner().map_or(Ok(block), Err)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_map;
    use proptest::prelude::*;

    use super::*;
    use crate::ids::{AccountId, AssetId};

    const TEST_TABLE: Table<Position, u8> = Table::new(9, "numbers");

    proptest! {
        #[test]
        fn scan_sees_all_layers_in_order(
            stored in btree_map(0u128..40, any::<u8>(), 0..30),
            layers in [btree_map(0u128..40, any::<Option<u8>>(), 0..30), btree_map(0u128..40, any::<Option<u8>>(), 0..30)],
            (first, last, max) in (0u128..40, 0u128..40, 0usize..12),
        ) {
            let mut below: BTreeMap<_, _> = stored.iter().map(|(at, value)| (TEST_TABLE.key(&Position(*at)), vec![*value])).collect();
            let intruder = keys::holding(&AccountId(TEST_TABLE.key(&Position(0))), AssetId(0));
            below.insert(intruder, encode(&Holding::new(AssetId(0))));

            let mut state = Overlay::new(&below);
            let mut model = stored;
            for layer in layers {
                state.commit();
                for (at, value) in layer {
                    match value {
                        Some(value) => state.put(&TEST_TABLE, &Position(at), &value),
                        None => state.remove(TEST_TABLE.key(&Position(at))),
                    }
                    model.remove(&at);
                    model.extend(value.map(|value| (at, value)));
                }
            }

            for range in [first..=last, first..=u128::MAX] {
                let wanted = model.iter().filter(|(at, _)| range.contains(at)).take(max);
                let wanted: Vec<_> = wanted.map(|(at, value)| (Position(*at), *value)).collect();
                prop_assert_eq!(state.scan(&TEST_TABLE, range, max), wanted);
            }
            prop_assert!(state.finish().is_ok());
        }
    }
}
