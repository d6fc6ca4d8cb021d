//! Caches the inner pages of the state trie in memory, because every read passes through them.

use std::collections::{BTreeMap, HashMap};
use std::sync::{PoisonError, RwLock};

use wmall_ledger::{PageId, Pages, StateError, is_inner};

/// Number of levels at the top of the state trie whose pages are never evicted from the cache. They
/// hold at most 69,905 inner pages, about 50 MiB. In a state of up to 30 million keys, the leaves
/// are directly below these levels.
const ALWAYS_CACHED_TRIE_LEVELS: u8 = 5;
/// Number of cached pages at which all pages below the top `ALWAYS_CACHED_TRIE_LEVELS` levels are evicted.
///
/// Such deep pages are worth caching because all keys of a module's table have a common prefix that
/// spans 32 trie levels. Every read of the table passes through the pages on that path.
const MAX_CACHED_PAGES: usize = 100_000;

/// A cache of the inner pages near the root of the on-disk state trie, filled as pages are read or written.
#[derive(Default)]
pub struct UpperTriePageCache(RwLock<HashMap<PageId, Vec<u8>>>);

impl UpperTriePageCache {
    /// Returns a page from the cache, or reads it from `all`.
    pub fn page(&self, id: &PageId, all: &dyn Pages) -> Result<Option<Vec<u8>>, StateError> {
        self.page_for_concurrent_reader(id, all, || true)
    }

    /// Like [`Self::page`], for a reader that runs concurrently with a writer. The page is cached
    /// only if `is_current` confirms that no write has begun since the read.
    pub(crate) fn page_for_concurrent_reader(
        &self,
        id: &PageId,
        all: &dyn Pages,
        is_current: impl Fn() -> bool,
    ) -> Result<Option<Vec<u8>>, StateError> {
        if let Some(page) = self
            .0
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(id)
        {
            return Ok(Some(page.clone()));
        }

        let page = all.page(id)?;
        if let Some(page) = page.as_ref().filter(|page| is_inner(page)) {
            let mut cached = self.0.write().unwrap_or_else(PoisonError::into_inner);
            if cached.len() >= MAX_CACHED_PAGES {
                cached.retain(|id, _| id.depth() < ALWAYS_CACHED_TRIE_LEVELS);
            }
            if is_current() {
                cached.insert(*id, page.clone());
            }
        }

        Ok(page)
    }

    /// Updates the cache with pages that are about to be written to disk.
    pub fn update_cached_pages(&self, pages: &BTreeMap<PageId, Option<Vec<u8>>>) {
        let mut upper = self.0.write().unwrap_or_else(PoisonError::into_inner);
        for (id, page) in pages {
            if id.depth() >= ALWAYS_CACHED_TRIE_LEVELS && !upper.contains_key(id) {
                continue;
            }
            match page.as_ref().filter(|page| is_inner(page)) {
                Some(page) => upper.entry(*id).or_default().clone_from(page),
                None => drop(upper.remove(id)),
            }
        }
    }
}
