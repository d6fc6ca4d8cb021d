//! A write overlay on the state database for one batch of commands. Each command sees the writes of earlier
//! ones, and the writes of a failed command are discarded.

use std::cell::RefCell;

use bincode::{Decode, Encode};
use wmall_kv::{Changes, Store, StoreError};
use wmall_proto::codec;

/// Number of keys read per scan.
const KEYS_PER_SCAN: usize = 256;
/// Maximum number of entries in the read cache, and maximum size in bytes of a cached value.
const READ_CACHE_ENTRIES: usize = 8192;
const MAX_CACHED_VALUE_BYTES: usize = 256;

pub(crate) struct Txn<'a> {
    store: &'a dyn Store,
    /// The writes of the batch's earlier commands that succeeded.
    kept: Changes,
    /// The writes of the current command.
    pending: Changes,
    /// Read cache. The database does not change during a batch, and a command often reads a key once to
    /// validate and again to update it.
    read_cache: RefCell<Changes>,
}

impl<'a> Txn<'a> {
    pub(crate) fn new(store: &'a dyn Store) -> Self {
        Self {
            store,
            kept: Changes::new(),
            pending: Changes::new(),
            read_cache: RefCell::default(),
        }
    }

    pub(crate) fn get<T: Decode<()>>(&self, key: &[u8]) -> Result<Option<T>, StoreError> {
        let mut read = self.read_cache.borrow_mut();
        if let Some(known) = self
            .pending
            .get(key)
            .or_else(|| self.kept.get(key))
            .or_else(|| read.get(key))
        {
            return known.as_deref().map(decode).transpose();
        }

        let stored = self.store.get(key)?;
        let value = stored.as_deref().map(decode).transpose();

        if read.len() >= READ_CACHE_ENTRIES {
            read.clear();
        }
        if stored
            .as_ref()
            .is_none_or(|bytes| bytes.len() <= MAX_CACHED_VALUE_BYTES)
        {
            read.insert(key.to_vec(), stored);
        }
        value
    }

    /// Returns the greatest key with `prefix`, taking the overlay into account.
    pub(crate) fn last_key_with_prefix(
        &self,
        prefix: &[u8],
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let mut last = None;
        let mut after = None;
        loop {
            let page = self.store.scan(prefix, after.as_deref(), KEYS_PER_SCAN)?;
            let Some((end, _)) = page.last() else { break };
            after = Some(end.clone());
            let stays = |key: &Vec<u8>| match self.pending.get(key).or_else(|| self.kept.get(key)) {
                Some(changed) => changed.is_some(),
                None => true,
            };
            last = page.into_iter().map(|(key, _)| key).rfind(stays).or(last);
        }

        for changes in [&self.kept, &self.pending] {
            let under = changes
                .range(prefix.to_vec()..)
                .take_while(|(k, _)| k.starts_with(prefix));
            for (key, value) in under {
                let removed = self.pending.get(key).is_some_and(Option::is_none);
                if value.is_some() && !removed {
                    last = last.max(Some(key.clone()));
                }
            }
        }
        Ok(last)
    }

    /// Returns the first `limit` keys with `prefix`, taking the overlay into account.
    pub(crate) fn keys_with_prefix(
        &self,
        prefix: &[u8],
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, StoreError> {
        self.keys_with_prefix_after(prefix, None, limit)
    }

    /// Like [`Self::keys_with_prefix`], for the keys that follow `start`.
    pub(crate) fn keys_with_prefix_after(
        &self,
        prefix: &[u8],
        start: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, StoreError> {
        let mut found = std::collections::BTreeSet::new();
        let mut after = start.map(<[u8]>::to_vec);
        let changed = |key: &Vec<u8>| self.pending.get(key).or_else(|| self.kept.get(key));
        while found.len() < limit {
            let page =
                self.store
                    .scan(prefix, after.as_deref(), KEYS_PER_SCAN.min(limit.max(8)))?;
            let Some((end, _)) = page.last() else { break };
            after = Some(end.clone());
            found.extend(
                page.into_iter()
                    .map(|(key, _)| key)
                    .filter(|k| changed(k).is_none_or(Option::is_some)),
            );
        }

        for changes in [&self.kept, &self.pending] {
            let under = changes
                .range(prefix.to_vec()..)
                .take_while(|(k, _)| k.starts_with(prefix));
            let follows = under.filter(|(key, _)| start.is_none_or(|start| key.as_slice() > start));
            let stays = follows.filter(|(key, _)| changed(key).is_some_and(Option::is_some));
            found.extend(stays.map(|(key, _)| key.clone()));
        }
        Ok(found.into_iter().take(limit).collect())
    }

    /// Returns the keys with `prefix` from `low` to `high` inclusive, taking the overlay into account. All
    /// keys in the range must have the same length.
    pub(crate) fn keys_between(
        &self,
        prefix: &[u8],
        low: &[u8],
        high: &[u8],
    ) -> Result<Vec<Vec<u8>>, StoreError> {
        let mut found = std::collections::BTreeSet::new();
        let mut after = crate::keys::preceding_key(low);
        'pages: loop {
            let page = self.store.scan(prefix, Some(&after), KEYS_PER_SCAN)?;
            let Some((end, _)) = page.last() else { break };
            after.clone_from(end);
            for (key, _) in page {
                if key.as_slice() > high {
                    break 'pages;
                }
                found.insert(key);
            }
        }

        for changes in [&self.kept, &self.pending] {
            for (key, value) in changes.range(low.to_vec()..=high.to_vec()) {
                if value.is_some() {
                    found.insert(key.clone())
                } else {
                    found.remove(key)
                };
            }
        }
        Ok(found.into_iter().collect())
    }

    /// Returns the values of all keys with `prefix`.
    pub(crate) fn values_with_prefix<T: Decode<()>>(
        &self,
        prefix: &[u8],
    ) -> Result<Vec<T>, StoreError> {
        self.keys_with_prefix(prefix, usize::MAX)?
            .iter()
            .filter_map(|key| self.get(key).transpose())
            .collect()
    }

    pub(crate) fn put<T: Encode>(&mut self, key: Vec<u8>, value: &T) {
        self.pending.insert(key, Some(codec::encode(value)));
    }

    /// Stores a value, or removes the key if the value is the default.
    pub(crate) fn put_or_remove_default<T: Encode + Decode<()> + Default + PartialEq>(
        &mut self,
        key: Vec<u8>,
        value: &T,
    ) -> Result<(), StoreError> {
        if *value != T::default() {
            self.put(key, value);
        } else if self.get::<T>(&key)?.is_some() {
            self.remove(key);
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, key: Vec<u8>) {
        self.pending.insert(key, None);
    }

    /// Moves the value under `from`, if any, to the key `to`. Removes the value if `to` is `None`.
    pub(crate) fn rename<T: Encode + Decode<()>>(
        &mut self,
        from: Vec<u8>,
        to: Option<Vec<u8>>,
    ) -> Result<(), StoreError> {
        if let Some(value) = self.get::<T>(&from)? {
            self.remove(from);
            to.into_iter().for_each(|to| self.put(to, &value));
        }
        Ok(())
    }

    /// Keeps the writes of the current command.
    pub(crate) fn keep_command_writes(&mut self) {
        // `append` would rebuild the whole map for every command.
        self.kept.extend(std::mem::take(&mut self.pending));
    }

    /// Discards the writes of the current command.
    pub(crate) fn discard_command_writes(&mut self) {
        self.pending.clear();
    }

    pub(crate) fn into_changes(mut self) -> Changes {
        self.keep_command_writes();
        self.kept
    }
}

/// Decodes a stored value. A failure means that the state database is corrupt.
pub(crate) fn decode<T: Decode<()>>(bytes: &[u8]) -> Result<T, StoreError> {
    codec::decode(bytes)
        .map_err(|e| StoreError(format!("a value in the state database is corrupt: {e}")))
}

/// Calls `visit` for every pair whose key has `prefix`, reading a page at a time.
pub(crate) fn for_each_pair(
    store: &dyn Store,
    prefix: &[u8],
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let mut after: Option<Vec<u8>> = None;
    loop {
        let page = store.scan(prefix, after.as_deref(), 4096)?;
        let Some((last, _)) = page.last() else {
            return Ok(());
        };
        after = Some(last.clone());
        for (key, value) in &page {
            visit(key, value)?;
        }
    }
}
