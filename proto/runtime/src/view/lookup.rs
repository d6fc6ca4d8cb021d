//! Looks up keys in an LSM tree without taking the tree's own lock. A flush or a compaction holds
//! that lock across five disk syncs, which would stall every read.

use std::sync::{Arc, Mutex, PoisonError, RwLock};

use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{AbstractTree, AnyTree, InternalValue, Memtable, SeqNo};

/// A closure that looks up a key in one fixed set of the LSM tree's on-disk tables. It is a closure
/// because `lsm_tree` does not export the type of such a set, which it calls a version.
type TableSearchFn = dyn Fn(&[u8]) -> lsm_tree::Result<Option<InternalValue>> + Send + Sync;

#[derive(Clone)]
struct LookupSources {
    memtable: Arc<Memtable>,
    tables: Arc<TableSearchFn>,
}

/// Looks up single keys in an LSM tree: in a memtable for recent changes, and in the on-disk tables
/// for all earlier ones.
pub(super) struct PointLookup {
    sources: RwLock<LookupSources>,
    /// Held during a refresh, so that older tables never replace newer ones.
    tree: Mutex<AnyTree>,
}

fn searcher_for_current_tables(tree: &AnyTree) -> Arc<TableSearchFn> {
    let version = tree.current_version();

    Arc::new(move |key| {
        let hash = Builder::get_hash(key);
        let runs = version.iter_levels().flat_map(|level| level.iter());
        runs.filter_map(|run| run.get_for_key(key))
            .find_map(|table| table.get(key, SeqNo::MAX, hash).transpose())
            .transpose()
    })
}

impl PointLookup {
    pub(super) fn new(tree: AnyTree) -> Arc<Self> {
        let sources = LookupSources {
            memtable: tree.active_memtable(),
            tables: searcher_for_current_tables(&tree),
        };
        Arc::new(Self {
            sources: sources.into(),
            tree: tree.into(),
        })
    }

    fn sources(&self) -> LookupSources {
        self.sources
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    pub(super) fn get(&self, key: &[u8]) -> lsm_tree::Result<Option<Vec<u8>>> {
        let LookupSources { memtable, tables } = self.sources();
        let entry = match memtable.get(key, SeqNo::MAX) {
            None => tables(key)?,
            found => found,
        };

        Ok(entry
            .filter(|entry| !entry.is_tombstone())
            .map(|entry| entry.value.to_vec()))
    }

    /// Switches to the new memtable. The writer must call this before its next change.
    pub(super) fn after_flush(&self) {
        self.refresh_sources(AnyTree::active_memtable);
    }

    /// Switches lookups to the tables that a compaction produced, and releases the old tables.
    /// Lookups keep using the same memtable, because a flush of that memtable may still be in
    /// progress.
    pub(super) fn after_compaction(&self) {
        self.refresh_sources(|_| self.sources().memtable);
    }

    fn refresh_sources(&self, memtable: impl FnOnce(&AnyTree) -> Arc<Memtable>) {
        let tree = self.tree.lock().unwrap_or_else(PoisonError::into_inner);
        let new = LookupSources {
            memtable: memtable(&tree),
            tables: searcher_for_current_tables(&tree),
        };

        // Dropping the old tables may delete their files, which readers must not wait for.
        let _old = std::mem::replace(
            &mut *self.sources.write().unwrap_or_else(PoisonError::into_inner),
            new,
        );
    }
}
