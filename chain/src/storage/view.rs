//! Views of the state, which queries read without a lock while blocks execute.
//!
//! A view shares the in-memory layers of its block, and reads all other pages from the state database. Before
//! the database changes, the pages that it overwrites are saved for the views that are still open.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};
use wmall_archive::Leaf;

use wmall_kv::Freeze;
use wmall_ledger::{
    InEpoch, Key, PageId, PagedState, Pages, State, StateError, WithWrites, Writes,
};
use wmall_rbft::Epoch;

use super::stable::{StablePages, StateHead};
use super::upper_pages::UpperTriePageCache;

/// Pages of the state trie. `None` is a page that does not exist.
pub(super) type PageSet = BTreeMap<PageId, Option<Vec<u8>>>;

/// Identifies one version of the state database, which lasts until the next write. If a view still
/// uses this version then, the write stores the old content of the overwritten pages here.
#[derive(Default)]
pub(super) struct DatabaseGeneration(OnceLock<NextGenerationLink>);

/// Links an outdated version (generation) of the state database to the version that the next write
/// created.
struct NextGenerationLink {
    /// The earlier content of the pages that were overwritten, or `None` if it is not known.
    overwritten: Option<PageSet>,
    next: Arc<DatabaseGeneration>,
}

impl DatabaseGeneration {
    /// Starts the next generation. Call this before the database changes. `save` returns the pages that will be
    /// overwritten, and is called only if a view is open.
    pub(super) fn advance(self: &mut Arc<Self>, save: impl FnOnce() -> Option<PageSet>) {
        let ended = std::mem::take(self);
        if Arc::strong_count(&ended) > 1 {
            ended.0.get_or_init(|| NextGenerationLink {
                overwritten: save(),
                next: self.clone(),
            });
        }
    }

    /// Returns this generation's content of a page, if a later generation has overwritten the page.
    fn page_before_overwrite(&self, id: &PageId) -> Result<Option<&Option<Vec<u8>>>, StateError> {
        let replaced = || StateError("the state was replaced during the query; try again".into());
        let mut generation = self;
        while let Some(NextGenerationLink { overwritten, next }) = generation.0.get() {
            if let Some(page) = overwritten.as_ref().ok_or_else(replaced)?.get(id) {
                return Ok(Some(page));
            }
            generation = next;
        }

        Ok(None)
    }
}

/// The state after one block.
pub(crate) struct StateView {
    pub(crate) head: StateHead,
    /// The epoch of the next block, if the view's block ends an epoch.
    pub(super) next_epoch: Option<Epoch>,
    pub(super) recent: Arc<Writes>,
    /// The pages that are not in the database yet, oldest layer first.
    pub(super) layers: Vec<Arc<PageSet>>,
    pub(super) store: Arc<dyn Freeze>,
    pub(super) upper: Arc<UpperTriePageCache>,
    pub(super) generation: Arc<DatabaseGeneration>,
}

/// A state that can be read under the rules that will apply to the next block.
pub(crate) trait NextRules: State + Sized {
    /// Returns the next epoch, if the last block has ended the current one.
    fn next_epoch(&self) -> Option<Epoch>;

    /// Calls `read` with the state as the next block will see it. After the last block of an epoch, that is
    /// with the next epoch's fees and validators.
    fn with_next_rules<T>(
        &self,
        read: impl FnOnce(&dyn State) -> Result<T, StateError>,
    ) -> Result<T, StateError> {
        match self.next_epoch() {
            Some(epoch) => read(&InEpoch::new(self, epoch)?),
            None => read(self),
        }
    }
}

impl NextRules for StateView {
    fn next_epoch(&self) -> Option<Epoch> {
        self.next_epoch
    }
}

impl Pages for StateView {
    fn page(&self, id: &PageId) -> Result<Option<Vec<u8>>, StateError> {
        if let Some(page) = self.layers.iter().rev().find_map(|layer| layer.get(id)) {
            return Ok(page.clone());
        }

        // Read the database first, and look for a saved older version of the page afterwards. A
        // writer saves a page before overwriting it, so if the read saw the new content, the old
        // content is already saved.
        let is_current = || self.generation.0.get().is_none();
        let stored =
            self.upper
                .page_for_concurrent_reader(id, &StablePages(&*self.store), is_current);
        self.generation
            .page_before_overwrite(id)?
            .cloned()
            .map_or(stored, Ok)
    }
}

impl State for StateView {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        WithWrites(&PagedState(self), &self.recent).get(key)
    }

    fn entries(&self, keys: RangeInclusive<Key>, max: usize) -> Result<Vec<Leaf>, StateError> {
        WithWrites(&PagedState(self), &self.recent).entries(keys, max)
    }
}
