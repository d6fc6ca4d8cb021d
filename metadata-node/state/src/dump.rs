//! Dumps the whole database as of one Raft index while entries continue to be applied.
//!
//! The dump scans the keys in order, a page at a time. Keys that the scan has passed can change freely.
//! Before an entry changes a key ahead of the scan, the old value is saved, to be dumped instead of the new
//! one. For a newly created key, only the key is saved, so that the scan can skip it. When the saved data
//! reaches [`SAVED_LIMITS`], applying blocks until the scan has advanced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use wmall_kv::{Changes, Pair, Store, StoreError};

/// Maximum pairs and bytes per page of the scan. Applying blocks while a page is read. The last pair may
/// exceed the byte limit.
const PAGE: usize = 1024;
const PAGE_BYTES: usize = 1 << 20;

/// Memory limits in bytes for the saved data. Old values and new keys have separate limits, so that entries
/// that only insert do not wait for a long scan.
const SAVED_LIMITS: Bounds = Bounds { former: 128 << 20, new: 256 << 20 };
/// Estimated memory overhead in bytes per saved old value and per saved new key.
const FORMER_OVERHEAD: usize = 64;
const NEW_OVERHEAD: usize = 32;

#[derive(Clone, Copy)]
struct Bounds {
    former: usize,
    new: usize,
}

/// Progress of a scan.
enum WalkPosition {
    Start,
    /// All keys up to and including this one have been read.
    After(Vec<u8>),
    End,
}

/// Data saved to undo the changes ahead of the scan.
#[derive(Default)]
struct UndoBuffer {
    /// Original values of the keys that have changed since the scan started.
    former: BTreeMap<Vec<u8>, Vec<u8>>,
    former_bytes: usize,
    /// Keys that did not exist when the scan started.
    new: BTreeSet<Vec<u8>>,
    new_bytes: usize,
}

impl UndoBuffer {
    fn knows(&self, key: &[u8]) -> bool {
        self.former.contains_key(key) || self.new.contains(key)
    }

    fn put(&mut self, key: &[u8], before: Option<Vec<u8>>) {
        match before {
            Some(value) => {
                self.former_bytes += key.len() + value.len() + FORMER_OVERHEAD;
                self.former.insert(key.to_vec(), value);
            }
            None => {
                self.new_bytes += key.len() + NEW_OVERHEAD;
                self.new.insert(key.to_vec());
            }
        }
    }

    fn is_full(&self, most: Bounds) -> bool {
        self.former_bytes >= most.former || self.new_bytes >= most.new
    }

    /// Reverts a page to its contents at the start of the scan, and frees the saved data for its range. The
    /// range ends at `last`, or at the end of the database if `last` is `None`.
    fn restore(&mut self, page: Vec<Pair>, last: Option<&[u8]>) -> Vec<Pair> {
        let is_here = |key: &[u8]| last.is_none_or(|last| key <= last);
        let mut pairs: Option<BTreeMap<Vec<u8>, Vec<u8>>> = None;
        let mut page = Some(page);
        let mut changed = || -> BTreeMap<Vec<u8>, Vec<u8>> { page.take().into_iter().flatten().collect() };
        while let Some(first) = self.former.first_entry().filter(|first| is_here(first.key())) {
            let (key, value) = first.remove_entry();
            self.former_bytes -= key.len() + value.len() + FORMER_OVERHEAD;
            pairs.get_or_insert_with(&mut changed).insert(key, value);
        }
        while self.new.first().is_some_and(|first| is_here(first)) {
            let Some(key) = self.new.pop_first() else { break };
            self.new_bytes -= key.len() + NEW_OVERHEAD;
            pairs.get_or_insert_with(&mut changed).remove(&key);
        }
        match pairs {
            Some(pairs) => pairs.into_iter().collect(),
            None => page.unwrap_or_default(),
        }
    }
}

/// A scan in progress.
struct Walk {
    place: WalkPosition,
    aside: UndoBuffer,
    most: Bounds,
}

impl Walk {
    fn is_ahead(&self, key: &[u8]) -> bool {
        match &self.place {
            WalkPosition::Start => true,
            WalkPosition::After(last) => key > last.as_slice(),
            WalkPosition::End => false,
        }
    }

    /// Saves what `changes` is about to overwrite ahead of the scan.
    fn save_originals(&mut self, store: &dyn Store, changes: &Changes) -> Result<(), StoreError> {
        for key in changes.keys() {
            if self.is_ahead(key) && !self.aside.knows(key) {
                self.aside.put(key, store.get(key)?);
            }
        }
        Ok(())
    }

    /// Returns the next page of pairs as of the start of the scan, or `None` at the end.
    fn page(&mut self, store: &dyn Store) -> Result<Option<Vec<Pair>>, StoreError> {
        let after = match &self.place {
            WalkPosition::Start => None,
            WalkPosition::After(last) => Some(last.clone()),
            WalkPosition::End => return Ok(None),
        };
        let page = store.scan_within(b"", after.as_deref(), (PAGE, PAGE_BYTES))?;
        // The byte limit can shorten any page, so only an empty page marks the end.
        let last = page.last().map(|(key, _)| key.clone());
        let pairs = self.aside.restore(page, last.as_deref());
        self.place = last.map_or(WalkPosition::End, WalkPosition::After);
        Ok(Some(pairs))
    }
}

/// Coordinates writers with the scan in progress, if there is one.
#[derive(Default)]
pub(crate) struct Walks {
    walk: Mutex<Option<Walk>>,
    room: Condvar,
    /// Held during a scan, and by operations that must not overlap with one.
    one: Mutex<()>,
}

impl Walks {
    fn lock(&self) -> MutexGuard<'_, Option<Walk>> {
        self.walk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for any scan in progress to end. No other scan can start while the guard is held.
    pub(crate) fn none(&self) -> MutexGuard<'_, ()> {
        self.one.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a scan. The database must not change during this call.
    pub(crate) fn begin<'a>(&'a self, alone: MutexGuard<'a, ()>) -> Walking<'a> {
        self.begin_within(alone, SAVED_LIMITS)
    }

    fn begin_within<'a>(&'a self, alone: MutexGuard<'a, ()>, most: Bounds) -> Walking<'a> {
        let (place, aside) = (WalkPosition::Start, UndoBuffer::default());
        *self.lock() = Some(Walk { place, aside, most });
        Walking { walks: self, _alone: alone }
    }

    /// Blocks until the saved data is below its memory limits.
    pub(crate) fn wait_for_room(&self) {
        let is_full = |walk: &mut Option<Walk>| walk.as_ref().is_some_and(|w| w.aside.is_full(w.most));
        drop(self.room.wait_while(self.lock(), is_full).unwrap_or_else(PoisonError::into_inner));
    }

    /// Writes `changes` to the database, first saving the old values that a scan in progress still needs.
    pub(crate) fn change(&self, store: &dyn Store, changes: Changes) -> Result<(), StoreError> {
        let mut walk = self.lock();
        if let Some(walk) = &mut *walk {
            walk.save_originals(store, &changes)?;
        }
        store.apply_owned(changes)
    }
}

/// Handle to a scan in progress. Dropping it ends the scan.
pub(crate) struct Walking<'a> {
    walks: &'a Walks,
    _alone: MutexGuard<'a, ()>,
}

impl Walking<'_> {
    /// Returns the next page of pairs as of the start of the scan, or `None` at the end.
    pub(crate) fn page(&self, store: &dyn Store) -> Result<Option<Vec<Pair>>, StoreError> {
        let page = self.walks.lock().as_mut().map(|walk| walk.page(store));
        self.walks.room.notify_all();
        page.transpose().map(Option::flatten)
    }
}

impl Drop for Walking<'_> {
    fn drop(&mut self) {
        *self.walks.lock() = None;
        self.walks.room.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_kv::MemoryStore;

    fn key(n: u64) -> Vec<u8> {
        format!("k{n:05}").into_bytes()
    }

    fn all(store: &MemoryStore) -> Vec<Pair> {
        store.scan(b"", None, usize::MAX).unwrap()
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig::with_cases(100))]
        /// The dump equals the database at the start of the scan, whatever is written between pages.
        #[test]
        fn dump_reflects_the_state_at_its_start(
            there in proptest::collection::btree_map(0u64..6000, 0u8..255, 0..4000),
            batches in proptest::collection::vec(
                proptest::collection::vec((0u64..6000, proptest::option::of(0u8..255)), 0..60), 0..8),
        ) {
            let (store, walks) = (MemoryStore::default(), Walks::default());
            let first = there.iter().map(|(n, v)| (key(*n), Some(vec![*v]))).collect();
            store.apply(&first).unwrap();
            let expected = all(&store);
            let walking = walks.begin(walks.none());
            let (mut dumped, mut batches) = (Vec::new(), batches.into_iter());
            loop {
                for batch in batches.by_ref().take(2) {
                    let changes = batch.into_iter().map(|(n, v)| (key(n), v.map(|v| vec![v, 1]))).collect();
                    walks.change(&store, changes).unwrap();
                }
                let Some(page) = walking.page(&store).unwrap() else { break };
                dumped.extend(page);
            }
            proptest::prop_assert_eq!(dumped, expected);
            let walk = walks.lock();
            let aside = &walk.as_ref().unwrap().aside;
            proptest::prop_assert_eq!((aside.former_bytes, aside.new_bytes), (0, 0));
        }
    }

    #[test]
    fn full_undo_buffer_blocks_writers_until_the_scan_advances() {
        let (store, walks) = (MemoryStore::default(), Walks::default());
        store.apply(&(0..3000).map(|n| (key(n), Some(vec![0; 8]))).collect()).unwrap();
        std::thread::scope(|scope| {
            let walking = walks.begin_within(walks.none(), Bounds { former: 100, new: 100 });
            walks.wait_for_room();
            walks.change(&store, Changes::from([(key(2900), None), (key(2901), None)])).unwrap();
            let waiting = scope.spawn(|| walks.wait_for_room());
            let mut dumped = 0;
            while let Some(page) = walking.page(&store).unwrap() {
                dumped += page.len();
            }
            waiting.join().unwrap();
            assert_eq!(dumped, 3000);
        });
        walks.wait_for_room();
    }

    #[test]
    fn new_keys_and_old_values_have_separate_limits() {
        let (store, walks) = (MemoryStore::default(), Walks::default());
        store.apply(&(0..10).map(|n| (key(n), Some(vec![0; 8]))).collect()).unwrap();
        let walking = walks.begin_within(walks.none(), Bounds { former: 100, new: 1000 });
        let is_full = || walks.lock().as_ref().is_some_and(|w| w.aside.is_full(w.most));
        let put = |n: u64| walks.change(&store, Changes::from([(key(n), Some(vec![1; 9000]))])).unwrap();
        // Each key takes 6 bytes plus 32 of overhead, so the 27th exceeds the limit.
        (100..126).for_each(put);
        assert!(!is_full(), "former values would have waited");
        put(126);
        assert!(is_full(), "they have a bound of their own");
        assert_eq!(walking.page(&store).unwrap().map(|page| page.len()), Some(10));
        while walking.page(&store).unwrap().is_some_and(|page| page.is_empty()) {}
        assert!(!is_full());
        put(127);
        assert!(!is_full(), "the walk is over");
    }

    #[test]
    fn a_page_of_long_values_is_short_and_not_the_last_one() {
        let (store, walks) = (MemoryStore::default(), Walks::default());
        store.apply(&(0..40).map(|n| (key(n), Some(vec![0; 131_000]))).collect()).unwrap();
        let walking = walks.begin(walks.none());
        let mut pages = Vec::new();
        while let Some(page) = walking.page(&store).unwrap() {
            pages.push(page.len());
        }
        // Eight values are just under 1 MiB.
        assert_eq!(pages, [9, 9, 9, 9, 4, 0]);
    }
}
