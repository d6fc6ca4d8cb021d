//! An in-memory [`Store`].

use std::sync::{Arc, RwLock};

use super::{Changes, Freeze, Pair, Pairs, Store, StoreError};

type KeyValueMap = std::collections::BTreeMap<Vec<u8>, Vec<u8>>;

/// An in-memory store, for testing code that is built on [`Store`].
#[derive(Default)]
pub struct MemoryStore {
    current: Arc<RwLock<KeyValueMap>>,
    /// Contents as of the last flush.
    flushed: RwLock<KeyValueMap>,
    /// Contents of the staging store that `beside` returns. `swap_in` makes them the current
    /// contents.
    staging: Arc<RwLock<KeyValueMap>>,
}

#[allow(clippy::unwrap_used)] // A poisoned lock means that the test has already failed.
impl MemoryStore {
    /// Returns a copy of the store as of its last flush. This simulates a killed process that lost
    /// every change that it had not flushed.
    pub fn as_flushed(&self) -> Self {
        let flushed = self.flushed.read().unwrap().clone();
        Self {
            current: Arc::new(flushed.clone().into()),
            flushed: flushed.into(),
            staging: Arc::default(),
        }
    }
}

impl Freeze for MemoryStore {
    fn freeze(&self, prefix: &[u8]) -> Result<Pairs, StoreError> {
        Ok(Box::new(
            self.scan(prefix, None, usize::MAX)?.into_iter().map(Ok),
        ))
    }
}

#[allow(clippy::unwrap_used)] // A poisoned lock means that the test has already failed.
impl Store for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.current.read().unwrap().get(key).cloned())
    }

    fn scan_within(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
    ) -> Result<Vec<Pair>, StoreError> {
        let map = self.current.read().unwrap();
        crate::page(
            map.range(crate::range_of(prefix, after))
                .take(limit)
                .map(Ok),
            prefix,
            bytes,
        )
    }

    fn apply(&self, changes: &Changes) -> Result<(), StoreError> {
        let mut map = self.current.write().unwrap();
        for (key, value) in changes {
            match value {
                Some(value) => map.insert(key.clone(), value.clone()),
                None => map.remove(key),
            };
        }
        Ok(())
    }

    fn flush(&self) {
        let now = self.current.read().unwrap().clone();
        *self.flushed.write().unwrap() = now;
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.current.write().unwrap().clear();
        Ok(())
    }

    fn beside(&self) -> Result<Box<dyn Store>, StoreError> {
        self.staging.write().unwrap().clear();
        Ok(Box::new(Self {
            current: self.staging.clone(),
            ..Self::default()
        }))
    }

    fn swap_in(&self) -> Result<(), StoreError> {
        *self.current.write().unwrap() = std::mem::take(&mut *self.staging.write().unwrap());
        Ok(())
    }
}
