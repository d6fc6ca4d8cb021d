//! Interface of the ordered key-value store that holds a node's state, and an in-memory implementation.
//!
//! The on-disk engines are in `proto/runtime/src/view`.

mod memory;

pub use memory::MemoryStore;

use std::ops::Bound;

/// The store is unusable. The process stops, and the next start rebuilds the store.
#[derive(Debug, Clone, thiserror::Error)]
#[error("cannot read or write the local database: {0}")]
pub struct StoreError(pub String);

/// A batch of changes that is applied atomically. A value of `None` removes the key.
pub type Changes = std::collections::BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// Returns the combined length in bytes of a pair's key and value.
pub fn length((key, value): &Pair) -> usize {
    key.len() + value.len()
}

/// Returns the range of keys to scan: from `prefix` on, and greater than `after`. The range has no upper
/// bound.
pub fn range_of(prefix: &[u8], after: Option<&[u8]>) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
    let start = match after {
        Some(after) if after >= prefix => Bound::Excluded(after.to_vec()),
        // Skip the store's internal keys, which start with a zero byte.
        _ if prefix.is_empty() => Bound::Included(vec![1]),
        _ => Bound::Included(prefix.to_vec()),
    };
    (start, Bound::Unbounded)
}

/// Collects an engine's pairs into a page for [`Store::scan_within`]. Stops at the first key without
/// `prefix`, or after the pair that brings the total to `bytes`.
///
/// # Errors
///
/// Returns the first error that `pairs` yields.
pub fn page<K: AsRef<[u8]>, V: AsRef<[u8]>, E>(
    pairs: impl Iterator<Item = Result<(K, V), E>>,
    prefix: &[u8],
    bytes: usize,
) -> Result<Vec<Pair>, E> {
    let mut out = Vec::new();
    let mut taken = 0;
    for pair in pairs {
        let (key, value) = pair?;
        if !key.as_ref().starts_with(prefix) {
            break;
        }

        let pair = (key.as_ref().to_vec(), value.as_ref().to_vec());
        taken += length(&pair);
        out.push(pair);
        if taken >= bytes {
            break;
        }
    }
    Ok(out)
}

/// Size in bytes of keys and values from which a batch of changes counts as a bulk write. A
/// database engine may write such a batch directly to disk as a sorted table file.
pub const BULK_BYTES: usize = 8 << 20;

/// Iterator over the pairs of a store, in key order.
pub type Pairs = Box<dyn Iterator<Item = Result<Pair, StoreError>> + Send>;

/// A store that supports point-in-time reads while it is being written.
pub trait Freeze: Store {
    /// Returns a point-in-time iterator over the pairs whose keys start with `prefix`. Later changes are not
    /// visible.
    fn freeze(&self, prefix: &[u8]) -> Result<Pairs, StoreError>;
}

/// An ordered key-value store. Keys that start with a zero byte are local to a node: a scan
/// without a prefix skips them.
///
/// Methods return a [`StoreError`] if the storage engine fails.
pub trait Store: Send + Sync + 'static {
    /// Returns the value of a key, if it exists.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;
    /// Returns up to `limit` pairs, in key order, whose keys start with `prefix` and are greater than
    /// `after`.
    fn scan(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Pair>, StoreError> {
        self.scan_within(prefix, after, (limit, usize::MAX))
    }
    /// Like [`Store::scan`], but `bounds` limits both the number of pairs and the total bytes of
    /// their keys and values. The pair that reaches the byte limit is the last one returned. A
    /// short page therefore need not be the last; only an empty page marks the end.
    fn scan_within(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        bounds: (usize, usize),
    ) -> Result<Vec<Pair>, StoreError>;
    /// Returns a point-in-time iterator over all pairs. The caller must exclude writers during this
    /// call, but need not while iterating. The default implementation copies the pairs into memory.
    fn freeze_all(&self) -> Result<Pairs, StoreError> {
        Ok(Box::new(
            self.scan(b"", None, usize::MAX)?.into_iter().map(Ok),
        ))
    }

    /// Applies all changes atomically.
    fn apply(&self, changes: &Changes) -> Result<(), StoreError>;
    /// Like [`Store::apply`], but takes ownership of the changes to avoid copying them.
    fn apply_owned(&self, changes: Changes) -> Result<(), StoreError> {
        self.apply(&changes)
    }
    /// Removes all keys.
    fn clear(&self) -> Result<(), StoreError>;
    /// Creates an empty staging store, to be filled and then swapped in. At most one exists at a time, and
    /// this store stays usable meanwhile.
    fn beside(&self) -> Result<Box<dyn Store>, StoreError>;
    /// Replaces the whole contents with the staging store from [`Self::beside`], in one short step. The
    /// caller must exclude readers and writers meanwhile.
    fn swap_in(&self) -> Result<(), StoreError>;
    /// Deletes the previous contents that `swap_in` replaced. This may be slow.
    fn tidy(&self) {}
    /// Writes buffered changes to disk, so that the next start has less to replay. Durability does not depend
    /// on this.
    fn flush(&self) {}
    /// Records on disk that the next start must rebuild the store, because it has failed or is only partly
    /// built.
    fn distrust(&self) {}
    /// Clears the marker set by [`Self::distrust`], once the store is complete.
    fn trust(&self) {}
    /// Returns the store's first error or panic, if any. After a failure, this process cannot use
    /// the store.
    fn failed(&self) -> Option<StoreError> {
        None
    }
}
