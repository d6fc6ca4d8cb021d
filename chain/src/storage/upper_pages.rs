//! The pages next to the state's root, in memory: every read passes them on its way to a leaf.

use std::collections::{BTreeMap, HashMap};
use std::sync::{PoisonError, RwLock};

use wmall_ledger::{PageId, Pages, StateError, is_inner};

/// Levels that are kept: at most 69,905 pages without leaves, of some 50 MiB. A state of up to 30 million
/// keys has its leaves right below them.
const LEVELS: u8 = 5;

/// Those of the state on disk that were read or written.
#[derive(Default)]
pub struct UpperPages(RwLock<HashMap<PageId, Vec<u8>>>);

impl UpperPages {
    /// A page, from memory or from where all pages are.
    pub fn page(&self, id: &PageId, all: &dyn Pages) -> Result<Option<Vec<u8>>, StateError> {
        if id.depth() >= LEVELS {
            return all.page(id);
        }
        if let Some(page) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(id) {
            return Ok(Some(page.clone()));
        }
        let page = all.page(id)?;
        if let Some(page) = page.as_ref().filter(|page| is_inner(page)) {
            self.0.write().unwrap_or_else(PoisonError::into_inner).insert(*id, page.clone());
        }
        Ok(page)
    }

    /// Takes note of pages that are about to be written.
    pub fn note(&mut self, pages: &BTreeMap<PageId, Option<Vec<u8>>>) {
        let upper = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        for (id, page) in pages.iter().filter(|(id, _)| id.depth() < LEVELS) {
            match page.as_ref().filter(|page| is_inner(page)) {
                Some(page) => upper.entry(*id).or_default().clone_from(page),
                None => drop(upper.remove(id)),
            }
        }
    }
}
