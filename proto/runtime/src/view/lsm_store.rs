//! A view backed by an LSM tree, whose cost per key stays low at tens of millions of keys.
//!
//! The tree has no write-ahead log of its own. After a crash, the owner replays its log from the position of
//! the last memtable flush ([`OpenLsmTree::flush_memtable`]).

use std::collections::BTreeMap;
use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

use lsm_tree::config::PinningPolicy;
use lsm_tree::{
    AbstractTree, AnyTree, Cache, Config, DescriptorTable, Guard, SeqNo, SequenceNumberCounter,
};
use wmall_kv::{Changes, Freeze, Pair, Pairs, Store, StoreError};

use super::lookup::PointLookup;
use super::merger::{CompactionThread, LARGE_TREE_BYTES};
use super::trust::{
    DatabaseFailureTracker, OnDisk, catch_engine_failure, record_boot_and_directory,
};

const MIN_CACHE_BYTES: u64 = 24 << 20;
const MIN_OPEN_TABLES: usize = 256;

/// The limits of the stores in each directory for which [`LsmStore::set_limits_under`] was called.
static LIMITS: Mutex<BTreeMap<PathBuf, LsmLimits>> = Mutex::new(BTreeMap::new());

/// The resources that one store may use. Internal and unstable.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct LsmLimits {
    /// Size of the cache for blocks, indexes and filters, in bytes.
    pub cache_bytes: u64,
    /// Number of table files that stay open.
    pub open_tables: usize,
}

impl LsmLimits {
    /// The limits of a store for which none are set.
    pub const SMALLEST: Self = Self {
        cache_bytes: MIN_CACHE_BYTES,
        open_tables: MIN_OPEN_TABLES,
    };

    /// Returns the capacity to give the library. It counts only the blocks' bytes, and with their bookkeeping and the
    /// allocator's rounding, a full cache takes up to half as much again.
    fn cached_block_bytes(self) -> u64 {
        (self.cache_bytes / 3 * 2).max(self.cache_bytes.min(MIN_CACHE_BYTES))
    }

    fn of(directory: &Path) -> Self {
        let all = LIMITS.lock().unwrap_or_else(PoisonError::into_inner);
        let nearest = directory.ancestors().find_map(|parent| all.get(parent));
        nearest.copied().unwrap_or(Self::SMALLEST)
    }
}

/// Memtable size in bytes that triggers a flush. This bounds the replay after a crash.
const MEMTABLE_FLUSH_BYTES: u64 = wmall_kv::BULK_BYTES as u64;
/// Memtable size in bytes that triggers a flush in a large tree, where each compaction rewrites
/// more data.
const LARGE_TREE_MEMTABLE_FLUSH_BYTES: u64 = 3 * MEMTABLE_FLUSH_BYTES;
/// A write also flushes the memtable if the last flush is at least this old. A database with few
/// writes then has little of its log to replay after a crash.
const FLUSH_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of level-0 runs awaiting compaction. Beyond this, writers help to compact.
const MAX_LEVEL0_RUNS: usize = 16;

/// Names of the two trees, which take turns as the active one.
const TREE_NAMES: [&str; 2] = ["tree", "tree-2"];
/// Key of a tree's generation, which each swap increments. The tree with the higher generation is active.
const GENERATION_KEY: &[u8] = b"\0turn";

/// A view stored in one of two LSM trees. The other tree is used to build a replacement.
pub struct LsmStore {
    directory: PathBuf,
    cache: Arc<Cache>,
    active: RwLock<Arc<OpenLsmTree>>,
    /// The replacement tree created by [`Store::replacement`].
    replacement: Mutex<Option<Arc<OpenLsmTree>>>,
    trust: DatabaseFailureTracker,
}

struct OpenLsmTree {
    name: &'static str,
    tree: AnyTree,
    seqno: SequenceNumberCounter,
    /// Time of the last memtable flush. The lock is held while changes are applied.
    last_flush: Mutex<Instant>,
    lookup: Arc<PointLookup>,
    /// Whether a flush has failed. Its changes then remain in a sealed memtable, which `lookup`
    /// does not search, so reads must go through `tree`.
    has_sealed_memtable: AtomicBool,
    merger: CompactionThread,
}

/// Verifies the tree's table list against its checksum, which the engine writes but never checks.
///
/// The file `current` holds the list's version N (8 bytes), then the XXH3-128 of the file `vN` (16 bytes),
/// both little-endian.
fn verify_table_list(directory: &Path) -> std::io::Result<()> {
    let current = match fs::read(directory.join("current")) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        current => current?,
    };

    let damaged = || {
        std::io::Error::new(
            std::io::ErrorKind::InvalidData,
            "the database's table list is corrupt",
        )
    };
    let (number, rest) = current.split_first_chunk().ok_or_else(damaged)?;
    let checksum = rest.first_chunk().ok_or_else(damaged)?;

    let list = fs::read(directory.join(format!("v{}", u64::from_le_bytes(*number))))?;
    if xxhash_rust::xxh3::xxh3_128(&list) == u128::from_le_bytes(*checksum) {
        Ok(())
    } else {
        Err(damaged())
    }
}

impl OpenLsmTree {
    fn open(
        directory: &Path,
        name: &'static str,
        cache: &Arc<Cache>,
        trust: &DatabaseFailureTracker,
    ) -> lsm_tree::Result<Self> {
        verify_table_list(&directory.join(name))?;

        let seqno = SequenceNumberCounter::default();
        let visible = SequenceNumberCounter::default();
        let config = Config::new(directory.join(name), seqno.clone(), visible.clone());
        // Split the tables' Bloom filters and indexes into partitions. Otherwise, after an eviction
        // from the cache, a single lookup would have to reload a whole filter or index.
        let in_parts = || PinningPolicy::new([false, true]);
        let config = config
            .filter_block_partitioning_policy(in_parts())
            .index_block_partitioning_policy(in_parts());
        let open_tables = DescriptorTable::new(LsmLimits::of(directory).open_tables);
        let config = config.use_descriptor_table(Some(Arc::new(open_tables)));
        let tree = config.use_cache(cache.clone()).open()?;

        let next = tree.get_highest_seqno().map_or(0, |highest| highest + 1);
        seqno.fetch_max(next);
        visible.fetch_max(next);

        let lookup = PointLookup::new(tree.clone());
        let merger =
            CompactionThread::start(tree.clone(), lookup.clone(), seqno.clone(), trust.clone())?;
        Ok(Self {
            name,
            tree,
            seqno,
            last_flush: Mutex::new(Instant::now()),
            lookup,
            has_sealed_memtable: false.into(),
            merger,
        })
    }

    fn get(&self, key: &[u8]) -> lsm_tree::Result<Option<Vec<u8>>> {
        if self.has_sealed_memtable.load(Ordering::Acquire) {
            return Ok(self.tree.get(key, SeqNo::MAX)?.map(|value| value.to_vec()));
        }
        self.lookup.get(key)
    }

    /// Tells lookups the outcome of a memtable flush, and returns `result` unchanged. After a
    /// success, lookups switch to the new memtable. After a failure, they must go through the tree
    /// itself, which still has the unflushed changes.
    fn record_flush(&self, result: lsm_tree::Result<()>) -> lsm_tree::Result<()> {
        match result {
            Ok(()) => self.lookup.after_flush(),
            Err(_) => self.has_sealed_memtable.store(true, Ordering::Release),
        }
        result
    }

    /// Returns the tree's generation, or `None` if it has never been active.
    fn generation(&self) -> lsm_tree::Result<Option<u64>> {
        Ok(self
            .get(GENERATION_KEY)?
            .and_then(|bytes| bytes.try_into().ok())
            .map(u64::from_le_bytes))
    }

    /// Applies a batch atomically: either all of its changes reach the disk or none do.
    fn apply(&self, changes: &Changes) -> lsm_tree::Result<()> {
        let mut last_flush = self
            .last_flush
            .lock()
            .unwrap_or_else(PoisonError::into_inner);

        let bytes = changes
            .iter()
            .map(|(key, value)| (key.len() + value.as_ref().map_or(0, Vec::len)) as u64)
            .sum();
        self.merger.record_write(bytes);

        if bytes >= MEMTABLE_FLUSH_BYTES {
            self.record_flush(self.write_directly_as_tables(changes))?;
            return self.flush_memtable(&mut last_flush);
        }

        let seqno = self.seqno.next();
        let mut memtable_bytes = 0;
        for (key, value) in changes {
            (_, memtable_bytes) = match value {
                Some(value) => self.tree.insert(key.as_slice(), value.as_slice(), seqno),
                None => self.tree.remove(key.as_slice(), seqno),
            };
        }

        let is_full = memtable_bytes >= LARGE_TREE_MEMTABLE_FLUSH_BYTES
            || memtable_bytes >= MEMTABLE_FLUSH_BYTES && self.tree.disk_space() < LARGE_TREE_BYTES;
        if is_full || last_flush.elapsed() >= FLUSH_INTERVAL {
            self.flush_memtable(&mut last_flush)?;
        }
        Ok(())
    }

    /// Writes changes directly as new tables, without copying them to the memtable. The engine flushes
    /// earlier changes first.
    fn write_directly_as_tables(&self, changes: &Changes) -> lsm_tree::Result<()> {
        let mut tables = self.tree.ingestion()?;
        for (key, value) in changes {
            match value {
                Some(value) => tables.write(key.as_slice(), value.as_slice())?,
                None => tables.write_tombstone(key.as_slice())?,
            }
        }
        tables.finish()
    }

    /// Durably flushes the memtable to a new table.
    fn flush_memtable(&self, last_flush: &mut MutexGuard<'_, Instant>) -> lsm_tree::Result<()> {
        self.record_flush(self.tree.flush_active_memtable(self.seqno.get()))?;
        **last_flush = Instant::now();

        self.merger.wake();
        if self.tree.l0_run_count() > MAX_LEVEL0_RUNS {
            self.merger.compact_now()
        } else {
            Ok(())
        }
    }

    fn flush(&self) -> lsm_tree::Result<()> {
        self.flush_memtable(
            &mut self
                .last_flush
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }
}

impl OnDisk for LsmStore {
    const IS_CRASH_SAFE: bool = true;

    fn open(folder: &Path) -> Result<Self, StoreError> {
        let cache_bytes = LsmLimits::of(folder).cached_block_bytes();
        let cache = Arc::new(Cache::with_capacity_bytes(cache_bytes));
        let trust = DatabaseFailureTracker::new(folder);

        let active = catch_engine_failure("opening", || {
            let mut newest: Option<(u64, OpenLsmTree)> = None;
            for name in TREE_NAMES
                .into_iter()
                .filter(|name| folder.join(name).exists())
            {
                let tree = OpenLsmTree::open(folder, name, &cache, &trust)?;
                let generation = tree.generation()?;
                if let Some(generation) = generation
                    .filter(|generation| newest.as_ref().is_none_or(|(t, _)| t < generation))
                {
                    newest = Some((generation, tree));
                }
            }

            match newest {
                Some((_, tree)) => Ok(tree),
                None => {
                    let tree = OpenLsmTree::open(folder, TREE_NAMES[0], &cache, &trust)?;
                    tree.apply(&batch_setting_generation(0))?;
                    Ok::<_, lsm_tree::Error>(tree)
                }
            }
        })?;

        let folder = folder.to_path_buf();
        let active = RwLock::new(Arc::new(active));
        Ok(Self {
            directory: folder,
            cache,
            active,
            replacement: Mutex::default(),
            trust,
        })
    }
}

/// Returns the exclusive upper bound of the keys that start with `prefix`. Without this bound, a
/// scan would also read the tombstones after those keys.
fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&prefix[..last], &[prefix[last] + 1]].concat())
}

fn batch_setting_generation(generation: u64) -> Changes {
    Changes::from([(
        GENERATION_KEY.to_vec(),
        Some(generation.to_le_bytes().to_vec()),
    )])
}

impl LsmStore {
    /// Sets the limits of each store that this process opens in or below `directory` from now on. Internal and
    /// unstable.
    #[doc(hidden)]
    pub fn set_limits_under(directory: &Path, limits: LsmLimits) {
        let mut all = LIMITS.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(directory.into(), limits);
    }

    fn active_tree(&self) -> Arc<OpenLsmTree> {
        self.active
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn lock_replacement(&self) -> MutexGuard<'_, Option<Arc<OpenLsmTree>>> {
        self.replacement
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the name of the inactive tree.
    fn inactive_tree_name(&self) -> &'static str {
        if self.active_tree().name == TREE_NAMES[0] {
            TREE_NAMES[1]
        } else {
            TREE_NAMES[0]
        }
    }
}

impl Store for LsmStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.trust
            .run_or_mark_suspect("reading", || self.active_tree().get(key))
    }

    fn scan_within(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
    ) -> Result<Vec<Pair>, StoreError> {
        self.trust.run_or_mark_suspect("listing", || {
            let (start, _) = wmall_kv::range_of(prefix, after);
            let end = prefix_end(prefix);
            if after
                .zip(end.as_deref())
                .is_some_and(|(after, end)| after >= end)
            {
                return Ok(Vec::new());
            }

            let pairs = self.active_tree().tree.range(
                (start, end.map_or(Bound::Unbounded, Bound::Excluded)),
                SeqNo::MAX,
                None,
            );
            wmall_kv::page(pairs.take(limit).map(Guard::into_inner), prefix, bytes)
        })
    }

    fn apply(&self, changes: &Changes) -> Result<(), StoreError> {
        self.trust
            .run_or_mark_suspect("writing", || self.active_tree().apply(changes))
    }

    fn freeze_all(&self) -> Result<Pairs, StoreError> {
        self.freeze(b"")
    }

    fn clear(&self) -> Result<(), StoreError> {
        drop(Store::beside(self)?);
        self.swap_in()?;
        self.tidy();
        Ok(())
    }

    fn beside(&self) -> Result<Box<dyn Store>, StoreError> {
        self.tidy();
        let open = || {
            OpenLsmTree::open(
                &self.directory,
                self.inactive_tree_name(),
                &self.cache,
                &self.trust,
            )
            .map(Arc::new)
        };
        let tree = self.trust.run_or_mark_suspect("opening", open)?;
        *self.lock_replacement() = Some(tree.clone());

        let folder = self.directory.clone();
        let cache = self.cache.clone();
        let trust = self.trust.clone();
        let active = RwLock::new(tree);
        let beside = Self {
            directory: folder,
            cache,
            active,
            replacement: Mutex::default(),
            trust,
        };

        record_boot_and_directory(&beside, &self.directory)?;
        Ok(Box::new(beside))
    }

    /// Makes the replacement tree active by giving it the next generation number. A single flush
    /// makes that number durable, so after a crash either the old or the new tree is active.
    fn swap_in(&self) -> Result<(), StoreError> {
        let nothing = || StoreError("there is no replacement database to swap in".into());
        let tree = self.lock_replacement().take().ok_or_else(nothing)?;

        self.trust.run_or_mark_suspect("swapping", || {
            tree.apply(&batch_setting_generation(
                self.active_tree().generation()?.unwrap_or_default() + 1,
            ))?;
            tree.flush()
        })?;

        let former = std::mem::replace(
            &mut *self.active.write().unwrap_or_else(PoisonError::into_inner),
            tree,
        );
        // Dropping waits for a running compaction, so do it after releasing the lock.
        drop(former);
        Ok(())
    }

    fn tidy(&self) {
        *self.lock_replacement() = None;
        match fs::remove_dir_all(self.directory.join(self.inactive_tree_name())) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                tracing::warn!(
                    name: "a_tree_that_is_no_longer_used_could_not_be_removed",
                    %error,
                    "cannot remove an unused database tree"
                );
            }
            _ => {}
        }
    }

    fn flush(&self) {
        // The error can be ignored here: `run_or_mark_suspect` records it, and `Store::failed`
        // reports it later.
        let _ = self
            .trust
            .run_or_mark_suspect("writing", || self.active_tree().flush());
    }

    fn distrust(&self) {
        self.trust.mark_suspect();
    }

    fn trust(&self) {
        self.trust.clear_suspect_marker();
    }

    fn failed(&self) -> Option<StoreError> {
        self.trust.first_failure()
    }
}

impl Freeze for LsmStore {
    fn freeze(&self, prefix: &[u8]) -> Result<Pairs, StoreError> {
        let tree = self.active_tree();
        let trust = self.trust.clone();
        let pairs = trust.run_or_mark_suspect("listing", || {
            // Hold the writers' lock while creating the iterator, so that it sees no half-applied
            // batch. The iterator then keeps the tables and the memtable that it started with,
            // regardless of later compactions and flushes.
            let _written = tree
                .last_flush
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            Ok::<_, StoreError>(tree.tree.range(
                wmall_kv::range_of(prefix, None),
                tree.seqno.get(),
                None,
            ))
        })?;

        let prefix = prefix.to_vec();
        let mut pairs = pairs;
        Ok(Box::new(std::iter::from_fn(move || {
            let next = trust.run_or_mark_suspect("listing", || {
                pairs.next().map(Guard::into_inner).transpose()
            });
            let pair = next.map(|pair| pair.map(|(key, value)| (key.to_vec(), value.to_vec())));
            pair.transpose().filter(|pair| {
                pair.as_ref()
                    .map_or(true, |(key, _)| key.starts_with(&prefix))
            })
        })))
    }
}

impl Drop for LsmStore {
    fn drop(&mut self) {
        if self.failed().is_none() {
            Store::flush(self);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::Buffered;

    fn batch_with_key_count(keys: usize) -> Changes {
        (0..keys)
            .map(|n| (format!("k{n:05}").into(), Some(vec![1; 9])))
            .collect()
    }

    #[test]
    fn lookups_do_not_wait_for_the_engine_lock() {
        let directory = tempfile::tempdir().unwrap();
        let store = Arc::new(LsmStore::create_anew(&directory.path().join("view")).unwrap());
        store.apply(&batch_with_key_count(3)).unwrap();
        store.flush();

        let map = store.active_tree();
        let _syncing = map.tree.get_version_history_lock();
        let (found, awaited) = std::sync::mpsc::channel();
        let reader = store.clone();
        std::thread::spawn(move || found.send(reader.get(b"k00001")));

        assert_eq!(
            awaited
                .recv_timeout(Duration::from_secs(20))
                .unwrap()
                .unwrap(),
            Some(vec![1; 9])
        );
    }

    #[test]
    fn lookups_see_every_change_during_flushes_and_compactions() {
        let directory = tempfile::tempdir().unwrap();
        let store = LsmStore::create_anew(&directory.path().join("view")).unwrap();
        let mut expected = Changes::new();

        std::thread::scope(|scope| {
            let flusher = scope.spawn(|| {
                for _ in 0..30 {
                    store.flush();
                    std::thread::sleep(Duration::from_millis(2));
                }
            });

            for round in (0u32..).take_while(|_| !flusher.is_finished()) {
                let value = (round % 5 > 0).then(|| round.to_le_bytes().to_vec());
                let change = Changes::from([(vec![b'k', (round % 97) as u8], value)]);
                store.apply(&change).unwrap();
                expected.extend(change);

                for (key, value) in &expected {
                    assert_eq!(&store.get(key).unwrap(), value);
                }
            }
        });
    }

    #[test]
    fn tidy_removes_only_the_inactive_tree() {
        let directory = tempfile::tempdir().unwrap();
        let store = LsmStore::create_anew(&directory.path().join("view")).unwrap();
        store.apply(&batch_with_key_count(2500)).unwrap();

        let beside = Store::beside(&store).unwrap();
        beside.apply(&batch_with_key_count(3)).unwrap();
        drop(beside);
        store.swap_in().unwrap();
        let trees = || fs::read_dir(directory.path().join("view")).unwrap().count();
        assert_eq!(trees(), 2);

        store.tidy();
        assert_eq!(trees(), 1);

        store.tidy();
        assert_eq!(
            (
                store.scan(b"", None, 10).unwrap().len(),
                store.failed().is_none()
            ),
            (3, true)
        );
        assert!(
            Store::beside(&store)
                .unwrap()
                .scan(b"", None, 10)
                .unwrap()
                .is_empty()
        );
    }

    #[test]
    fn frozen_iterator_ignores_later_writes() {
        let directory = tempfile::tempdir().unwrap();
        let store = Buffered::new(LsmStore::create_anew(&directory.path().join("view")).unwrap());
        let value = |round: u8, n: usize| Some(vec![round; 50 + n % 50]);
        let round = |round: u8| -> Changes {
            let keys = (0..3000usize).filter(|n| round == 0 || n % 3 > 0);
            keys.map(|n| {
                (
                    format!("k{n:05}").into(),
                    value(round, n).filter(|_| n % 7 != 6),
                )
            })
            .collect()
        };

        store
            .apply(&Changes::from([(b"l".to_vec(), Some(b"behind".to_vec()))]))
            .unwrap();
        store.apply(&round(0)).unwrap();

        let all = || store.freeze(b"k").unwrap();
        let before: Vec<Pair> = all().map(Result::unwrap).collect();
        assert_eq!(before.len(), 3000 - 3000 / 7);

        let mut frozen = all();
        let mut read = Vec::new();
        for n in 1..20 {
            store.apply(&round(n)).unwrap();
            store.flush();
            if n == 10 {
                store
                    .apply(
                        &batch_with_key_count(3000)
                            .into_keys()
                            .map(|key| (key, None))
                            .collect(),
                    )
                    .unwrap();
            }
            read.extend(frozen.by_ref().take(100).map(Result::unwrap));
        }

        read.extend(frozen.map(Result::unwrap));
        assert_eq!(read, before);
        assert_ne!(all().map(Result::unwrap).collect::<Vec<_>>(), before);
    }

    /// Keys that are repeatedly overwritten and then deleted leave nothing behind, in tables or in memory.
    #[test]
    fn compaction_drops_overwritten_and_deleted_values() {
        let directory = tempfile::tempdir().unwrap();
        let store = LsmStore::create_anew(&directory.path().join("view")).unwrap();

        for round in 0..40u8 {
            let all = batch_with_key_count(2000).into_keys();
            store
                .apply(
                    &all.map(|key| (key, (round != 39).then(|| vec![round; 99])))
                        .collect(),
                )
                .unwrap();
            store.flush();
        }

        let map = store.active_tree();
        let deadline = Instant::now() + Duration::from_secs(60);
        assert!(store.scan(b"", None, 10).unwrap().is_empty());
        // One round writes 200 kB.
        while map.tree.disk_space() >= 4 * 200_000 {
            assert!(
                Instant::now() < deadline,
                "{} bytes are not merged",
                map.tree.disk_space()
            );
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    #[test]
    fn bulk_and_small_batches_apply_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("view");
        let model = wmall_kv::MemoryStore::default();
        let mut store = LsmStore::create_anew(&path).unwrap();

        for round in 0..12usize {
            let (length, step) = if round % 3 == 1 {
                (9, 2)
            } else {
                (MEMTABLE_FLUSH_BYTES as usize / 50, 1)
            };
            let value = |n: usize| (n % 5 != round % 5).then(|| vec![round as u8; length]);
            let keys = batch_with_key_count(80)
                .into_keys()
                .enumerate()
                .skip(round)
                .step_by(step);
            let batch: Changes = keys.map(|(n, key)| (key, value(n))).collect();

            let frozen = store.freeze(b"k").unwrap();
            let before = model.scan(b"k", None, 99).unwrap();
            store.apply(&batch).unwrap();
            model.apply(&batch).unwrap();
            assert!(frozen.map(Result::unwrap).eq(before), "round {round}");

            if round % 4 == 0 {
                drop(store);
                store = LsmStore::open(&path).unwrap();
            }
            let is_same = |key: &Vec<u8>| store.get(key).unwrap() == model.get(key).unwrap();
            assert!(
                batch_with_key_count(80).keys().all(is_same),
                "round {round}"
            );
        }
    }
}
