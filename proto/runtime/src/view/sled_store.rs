//! A view backed by sled.

use std::path::Path;
use std::sync::{PoisonError, RwLock};
use std::time::{Duration, Instant};

use wmall_kv::{Changes, Pair, Store, StoreError};

use super::trust::{DatabaseFailureTracker, OnDisk, catch_engine_failure};
use crate::boot::boot_id;

/// Size of sled's page cache, in bytes. Unbounded, it grows to gigabytes at a few million keys.
const CACHE_BYTES: u64 = 16 << 20;

/// Names of the two trees, which take turns as the active tree.
const TREE_NAMES: [&str; 2] = ["view", "view-2"];
/// Key that holds the name of the active tree. It is stored outside both trees.
const ACTIVE_TREE_KEY: &[u8] = b"current";

/// Keys deleted per batch when a tree is removed.
const REMOVAL_BATCH_KEYS: usize = 1000;

/// How long to wait for the lock of a recently closed database, and the delay between attempts.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(10);

/// A view stored in a sled database.
pub struct SledStore {
    // Declared before `db`, because a tree must be dropped before its database.
    tree: RwLock<sled::Tree>,
    db: sled::Db,
    trust: DatabaseFailureTracker,
}

impl OnDisk for SledStore {
    fn open(folder: &Path) -> Result<Self, StoreError> {
        let config = sled::Config::new()
            .path(folder)
            .cache_capacity(CACHE_BYTES)
            .flush_every_ms(None)
            .print_profile_on_drop(false);

        let (tree, db) = catch_engine_failure("opening", || {
            let db = open_retrying_while_locked(&config)?;
            let current = db.get(ACTIVE_TREE_KEY)?;
            let name = TREE_NAMES
                .iter()
                .find(|name| current.as_deref() == Some(name.as_bytes()));
            let tree = db.open_tree(name.unwrap_or(&TREE_NAMES[0]))?;
            Ok::<_, sled::Error>((tree, db))
        })?;

        Ok(Self {
            tree: RwLock::new(tree),
            db,
            trust: DatabaseFailureTracker::new(folder),
        })
    }
}

/// Opens a database, retrying while it is locked. A thread in sled's pool can hold the lock briefly after the
/// last handle is dropped.
fn open_retrying_while_locked(config: &sled::Config) -> Result<sled::Db, sled::Error> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match config.open() {
            Err(error) if is_locked(&error) && Instant::now() < deadline => {
                std::thread::sleep(LOCK_RETRY_DELAY)
            }
            outcome => return outcome,
        }
    }
}

/// Returns whether `error` may be a lock conflict. sled reports a conflict as `ErrorKind::Other`,
/// which operating system errors never use.
fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(error) if error.kind() == std::io::ErrorKind::Other)
}

impl SledStore {
    fn active_tree(&self) -> sled::Tree {
        self.tree
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns the name of the inactive tree.
    fn inactive_tree_name(&self) -> &'static str {
        if self.active_tree().name() == TREE_NAMES[0].as_bytes() {
            TREE_NAMES[1]
        } else {
            TREE_NAMES[0]
        }
    }

    /// Removes a tree, emptying it in batches first. sled drops a tree under a single epoch pin and frees
    /// nothing until it finishes, so a tree with millions of keys would otherwise be held entirely in memory.
    fn remove_tree(&self, name: &str) -> Result<(), sled::Error> {
        use std::ops::Bound;

        if !self
            .db
            .tree_names()
            .iter()
            .any(|existing| existing == name.as_bytes())
        {
            return Ok(());
        }

        let tree = self.db.open_tree(name)?;
        let mut start = Bound::Unbounded;
        loop {
            let mut batch = sled::Batch::default();
            let mut removed = 0;
            let mut last = None;
            let rest = tree.range::<sled::IVec, _>((start, Bound::Unbounded));
            for key in rest.keys().take(REMOVAL_BATCH_KEYS) {
                let key = key?;
                batch.remove(key.clone());
                removed += 1;
                last = Some(key);
            }

            let Some(last) = last else { break };
            tree.apply_batch(batch)?;
            collect_garbage(removed);
            start = Bound::Excluded(last);
        }

        drop(tree);
        self.db.drop_tree(name).map(|_| ())
    }
}

/// Frees the old page versions that sled leaves in memory after a batch of `changes` changes.
///
/// sled reclaims memory with `crossbeam_epoch`, which frees at most eight bags of 64 objects each
/// time the epoch is pinned. sled pins it only once per batch, but every change leaves an old page
/// version, so batches of thousands of keys create garbage faster than it is freed. In
/// measurements, 13 KiB remained per key (2.6 GiB after 600,000 keys) regardless of the cache
/// limit. The extra pins here reduce that to 0.15 GiB at the same speed.
fn collect_garbage(changes: usize) {
    const CHANGES_PER_EPOCH_FLUSH: usize = 128;
    for _ in 0..changes / CHANGES_PER_EPOCH_FLUSH + 1 {
        crossbeam_epoch::pin().flush();
    }
}

impl Store for SledStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.trust.run_or_mark_suspect("reading", || {
            Ok::<_, sled::Error>(self.active_tree().get(key)?.map(|v| v.to_vec()))
        })
    }

    fn scan_within(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        (limit, bytes): (usize, usize),
    ) -> Result<Vec<Pair>, StoreError> {
        self.trust.run_or_mark_suspect("listing", || {
            wmall_kv::page(
                self.active_tree()
                    .range(wmall_kv::range_of(prefix, after))
                    .take(limit),
                prefix,
                bytes,
            )
        })
    }

    fn apply(&self, changes: &Changes) -> Result<(), StoreError> {
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            match value {
                Some(value) => batch.insert(key.as_slice(), value.as_slice()),
                None => batch.remove(key.as_slice()),
            }
        }

        self.trust
            .run_or_mark_suspect("writing", || self.active_tree().apply_batch(batch))?;
        collect_garbage(changes.len());
        Ok(())
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.trust
            .run_or_mark_suspect("clearing", || self.active_tree().clear())?;
        self.mark_boot(&boot_id())
    }

    fn beside(&self) -> Result<Box<dyn Store>, StoreError> {
        self.tidy();
        let tree = self
            .trust
            .run_or_mark_suspect("opening", || self.db.open_tree(self.inactive_tree_name()))?;

        let beside = Self {
            tree: RwLock::new(tree),
            db: self.db.clone(),
            trust: self.trust.clone(),
        };
        beside.mark_boot(&boot_id())?;
        Ok(Box::new(beside))
    }

    /// Makes the replacement tree active. The database is marked as suspect during the swap, so
    /// that a crash causes a rebuild: sled does not guarantee how much of the swap would be on
    /// disk.
    fn swap_in(&self) -> Result<(), StoreError> {
        self.distrust();

        let name = self.inactive_tree_name();
        let tree = self.trust.run_or_mark_suspect("swapping", || {
            self.db.insert(ACTIVE_TREE_KEY, name)?;
            self.db.flush()?;
            self.db.open_tree(name)
        })?;

        *self.tree.write().unwrap_or_else(PoisonError::into_inner) = tree;
        self.trust.clear_marker_unless_failed();
        Ok(())
    }

    fn tidy(&self) {
        // The error can be ignored here: `run_or_mark_suspect` records it, and `Store::failed`
        // reports it later.
        let _ = self.trust.run_or_mark_suspect("removing a tree", || {
            self.remove_tree(self.inactive_tree_name())
        });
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

    fn flush(&self) {
        if let Err(error) = self
            .trust
            .run_or_mark_suspect("flushing", || self.db.flush())
        {
            tracing::warn!(
                name: "the_view_could_not_be_flushed_the_next_start_replays_more",
                %error,
                "cannot flush the database; the next start will replay more of the log"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::trust::suspect_marker_path;

    fn count_data_trees(store: &SledStore) -> usize {
        store
            .db
            .tree_names()
            .iter()
            .filter(|name| TREE_NAMES.iter().any(|t| **name == t.as_bytes()))
            .count()
    }

    #[test]
    fn tidy_removes_large_inactive_tree() {
        let directory = tempfile::tempdir().unwrap();
        let store = SledStore::create_anew(&directory.path().join("view")).unwrap();
        let changes = |keys: usize| {
            (0..keys)
                .map(|n| (format!("k{n:05}").into(), Some(vec![1; 9])))
                .collect()
        };
        store.apply(&changes(2 * REMOVAL_BATCH_KEYS + 500)).unwrap();

        let beside = store.beside().unwrap();
        beside.apply(&changes(3)).unwrap();
        drop(beside);
        store.swap_in().unwrap();
        assert_eq!(count_data_trees(&store), 2);

        store.tidy();
        assert_eq!(count_data_trees(&store), 1);

        store.tidy();
        assert_eq!(
            (
                store.scan(b"", None, 10).unwrap().len(),
                store.failed().is_none()
            ),
            (3, true)
        );
        assert!(
            store
                .beside()
                .unwrap()
                .scan(b"", None, 10)
                .unwrap()
                .is_empty()
        );
    }

    #[test]
    fn swap_leaves_failed_view_suspect() {
        let directory = tempfile::tempdir().unwrap();
        let view = directory.path().join("view");
        let store = SledStore::create_anew(&view).unwrap();

        drop(store.beside().unwrap());
        store.swap_in().unwrap();
        assert!(!suspect_marker_path(&view).exists());

        store.tidy();
        drop(store.beside().unwrap());
        store.trust.simulate_failure();
        store.swap_in().unwrap();
        assert!(suspect_marker_path(&view).exists());
    }

    #[test]
    fn second_open_fails_as_locked() {
        let directory = tempfile::tempdir().unwrap();
        let _open = SledStore::open(directory.path()).unwrap();
        let error =
            open_retrying_while_locked(&sled::Config::new().path(directory.path())).unwrap_err();
        assert!(is_locked(&error), "{error}");
    }
}
