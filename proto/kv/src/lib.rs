//! An ordered map of bytes, as the state of nodes is kept in: the door, and a map in memory.
//!
//! The engines behind it write files and are in `proto/runtime/src/view`.

mod memory;

pub use memory::MemoryStore;

use std::ops::Bound;

/// The view can't be used. The process stops; the next start rebuilds it.
#[derive(Debug, Clone, thiserror::Error)]
#[error("cannot read or write the local database: {0}")]
pub struct StoreError(pub String);

/// Changes that take effect together; none removes a key.
pub type Changes = std::collections::BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// A key and its value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// Bytes of a pair's key and value.
pub fn length((key, value): &Pair) -> usize {
    key.len() + value.len()
}

/// Keys that start with `prefix`, or come after it, and are greater than `after`.
pub fn range_of(prefix: &[u8], after: Option<&[u8]>) -> (Bound<Vec<u8>>, Bound<Vec<u8>>) {
    let start = match after {
        Some(after) if after >= prefix => Bound::Excluded(after.to_vec()),
        // The view's own keys come first.
        _ if prefix.is_empty() => Bound::Included(vec![1]),
        _ => Bound::Included(prefix.to_vec()),
    };
    (start, Bound::Unbounded)
}

/// Gathers an engine's pairs as [`Store::scan_within`] returns them: those with the prefix, up to the one
/// with which so many bytes are reached.
pub fn page<K: AsRef<[u8]>, V: AsRef<[u8]>, E>(
    pairs: impl Iterator<Item = Result<(K, V), E>>,
    prefix: &[u8],
    bytes: usize,
) -> Result<Vec<Pair>, E> {
    let (mut out, mut taken) = (Vec::new(), 0);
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

/// Pairs of a map, in the order of their keys.
pub type Pairs = Box<dyn Iterator<Item = Result<Pair, StoreError>> + Send>;

/// A map that can be read as it was, while it changes.
pub trait Freeze: Store {
    /// All pairs whose keys start with `prefix`, as they are now: later changes do not show.
    fn freeze(&self, prefix: &[u8]) -> Result<Pairs, StoreError>;
}

/// An ordered map of bytes. Keys that start with a zero byte are the view's own.
pub trait Store: Send + Sync + 'static {
    /// The value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;
    /// Keys that start with `prefix` and are greater than `after`, in order, at most `limit`.
    fn scan(&self, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        self.scan_within(prefix, after, (limit, usize::MAX))
    }
    /// Keys as by [`Store::scan`], bounded by bytes too: ends behind the pair with which so many bytes of
    /// keys and values are reached. So a page can be short and not the last one; only an empty one says that
    /// nothing follows.
    fn scan_within(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        bounds: (usize, usize),
    ) -> Result<Vec<Pair>, StoreError>;
    /// Applies all changes or none.
    fn apply(&self, changes: &Changes) -> Result<(), StoreError>;
    /// Applies changes that the caller needs no longer, so that they need not be copied.
    fn apply_owned(&self, changes: Changes) -> Result<(), StoreError> {
        self.apply(&changes)
    }
    /// Removes everything.
    fn clear(&self) -> Result<(), StoreError>;
    /// An empty map beside this one, to be filled and swapped in. There is one at most, and this one goes on
    /// meanwhile.
    fn beside(&self) -> Result<Box<dyn Store>, StoreError>;
    /// Puts what [`Self::beside`] was filled with in the place of everything, in one short step. The owner
    /// keeps readers and writers away meanwhile.
    fn swap_in(&self) -> Result<(), StoreError>;
    /// Removes what a swap has left, which may take a while.
    fn tidy(&self) {}
    /// Writes out what is in memory, so that the next start has less to replay. No durability hangs on it.
    fn flush(&self) {}
    /// Notes, beside the view, that it must be built anew by the next start: it has failed, or it is being
    /// built and is not whole.
    fn distrust(&self) {}
    /// Takes that back: it is whole.
    fn trust(&self) {}
    /// Its first error or panic, if there was one: it is of no more use to this process.
    fn failed(&self) -> Option<StoreError> {
        None
    }
}
