//! Typed tables, in which modules keep their state.

use std::marker::PhantomData;

use bincode::{Decode, Encode};

use crate::codec::encode;
use crate::keys::{self, Key};

/// A module's table with keys `K` and values `V`. Any module can read it, and only its owner can write it. A table
/// whose keys are [`Position`]s can also be scanned in order.
pub struct Table<K, V> {
    pub(crate) module: u16,
    name: &'static str,
    types: PhantomData<fn(K) -> V>,
}

/// The key of a table whose entries can be scanned in order. A module packs the fields that it
/// sorts by into the 128 bits, with the primary sort field in the highest bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(pub u128);

/// A value that selects an entry of a table.
pub trait TableKey {
    /// Returns the last 16 bytes of the entry's 32-byte state key. The first 16 bytes identify the
    /// table.
    fn suffix(&self) -> [u8; 16];
}

impl<T: Encode> TableKey for T {
    fn suffix(&self) -> [u8; 16] {
        keys::hash_entry(&encode(self))
            .first_chunk()
            .copied()
            .unwrap_or_default()
    }
}

impl TableKey for Position {
    fn suffix(&self) -> [u8; 16] {
        self.0.to_be_bytes()
    }
}

impl<K: TableKey, V: Encode + Decode<()>> Table<K, V> {
    /// Declares the table `name` of a module. The module number and the name determine the state
    /// keys, so they must never change.
    pub const fn new(module: u16, name: &'static str) -> Self {
        Self {
            module,
            name,
            types: PhantomData,
        }
    }

    /// Returns the state key of an entry, with which a validator can prove it.
    pub fn key(&self, key: &K) -> Key {
        keys::table_entry_key(self.module, self.name, &key.suffix())
    }

    /// Whether a state key lies in this table.
    pub fn contains(&self, key: &Key) -> bool {
        keys::table_entry_key(self.module, self.name, &[0; 16]).first_chunk::<16>()
            == key.first_chunk()
    }
}

impl<V: Encode + Decode<()>> Table<Position, V> {
    /// Returns the position that a state key stands for, if it lies in this table.
    pub fn position_of(&self, key: &Key) -> Option<Position> {
        key.last_chunk()
            .filter(|_| self.contains(key))
            .map(|suffix| Position(u128::from_be_bytes(*suffix)))
    }
}
