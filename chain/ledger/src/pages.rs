//! The state tree stored in pages, so that an update touches only the pages on its path instead of every
//! leaf.
//!
//! A page covers all keys with a given prefix of nibbles. A leaf page holds up to 32 leaves. An inner page
//! holds, for each next nibble, the hash and the leaf count of that subtree. The page layout is not part of
//! consensus: the root equals [`crate::state_root`], and proofs equal those of [`crate::prove`].
//!
//! The caller stores and caches the pages.

mod nodes;
mod page;
mod paged;

use std::cmp::Ordering;
use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use nomt_core::hasher::NodeHasher;
use nomt_core::trie::{InternalData, Node, NodeKind, TERMINATOR};
use wmall_rbft::Digest;

use self::nodes::{NodeBuilder, UpdatedLeaf};
pub use self::page::is_inner;
use self::page::{
    CHILDREN_PER_INNER_PAGE, CachedSubtreeHash, ChildSummary, Leaf, Page, encode_inner_page,
    encode_leaf_page,
};
pub use self::paged::PagedState;
use crate::codec::Malformed;
use crate::keys::Key;
use crate::state::{StateError, Writes};
use crate::trie::Hasher;

/// Maximum number of leaves in a page.
const MAX_LEAVES_PER_PAGE: usize = 32;
/// An inner page with at most this many leaves below it collapses into a leaf page. Lower than the maximum,
/// so that a page does not keep splitting and merging.
const MAX_LEAVES_TO_COLLAPSE: u64 = 16;
/// Number of changes from which an update is split across `UPDATE_THREADS` threads. The result is the same.
const MIN_CHANGES_FOR_PARALLEL_UPDATE: usize = 1024;
const UPDATE_THREADS: usize = 4;
/// Bits per nibble.
const NIBBLE_BITS: usize = 4;

/// Identifies a page by the key prefix that it covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
pub struct PageId {
    /// The key prefix, padded with zeros.
    prefix: Key,
    /// Length of the prefix in nibbles.
    depth: u8,
}

impl PageId {
    const ROOT: Self = Self {
        prefix: [0; 32],
        depth: 0,
    };

    /// Returns the length of the page's key prefix in nibbles. Pages of low depth are worth
    /// caching: there are few of them, and every read passes through them.
    pub fn depth(&self) -> u8 {
        self.depth
    }

    /// Returns the nibble of `key` that follows this page's prefix.
    fn next_nibble(&self, key: &Key) -> u8 {
        let byte = key.get(usize::from(self.depth / 2)).copied().unwrap_or(0);
        if self.depth.is_multiple_of(2) {
            byte >> 4
        } else {
            byte & 15
        }
    }

    fn child(&self, nibble: u8) -> Self {
        let mut prefix = self.prefix;
        if let Some(byte) = prefix.get_mut(usize::from(self.depth / 2)) {
            *byte |= if self.depth.is_multiple_of(2) {
                nibble << 4
            } else {
                nibble
            };
        }

        Self {
            prefix,
            depth: self.depth.saturating_add(1),
        }
    }

    fn depth_bits(&self) -> usize {
        usize::from(self.depth).saturating_mul(NIBBLE_BITS)
    }
}

/// Orders by prefix, with a page before its descendants. The first eight bytes are compared as one integer,
/// which is much faster than comparing bytes.
impl Ord for PageId {
    fn cmp(&self, other: &Self) -> Ordering {
        let start = |id: &Self| id.prefix.first_chunk().copied().map(u64::from_be_bytes);
        let whole = || (&self.prefix, self.depth).cmp(&(&other.prefix, other.depth));
        start(self).cmp(&start(other)).then_with(whole)
    }
}

impl PartialOrd for PageId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Read access to stored pages.
pub trait Pages: Sync {
    /// Returns the bytes of a page, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the storage cannot be read.
    fn page(&self, id: &PageId) -> Result<Option<Vec<u8>>, StateError>;
}

impl Pages for BTreeMap<PageId, Vec<u8>> {
    fn page(&self, id: &PageId) -> Result<Option<Vec<u8>>, StateError> {
        Ok(self.get(id).cloned())
    }
}

/// Encoding of an empty page.
const EMPTY_PAGE: &[u8] = &[0; 12];

/// Unwraps a page whose parent says that it has `leaves` leaves. A missing page counts as empty only if that
/// number is 0, and is otherwise an error.
fn require_page(page: Option<Vec<u8>>, leaves: u64) -> Result<Vec<u8>, StateError> {
    match page {
        Some(page) => Ok(page),
        None if leaves == 0 => Ok(EMPTY_PAGE.to_vec()),
        None => Err(StateError(format!(
            "a state page with {leaves} keys is missing"
        ))),
    }
}

fn corrupt_page(error: Malformed) -> StateError {
    StateError(error.to_string())
}

/// Returns the keys and values in a page, or an empty list for an inner page. Visiting all pages in
/// [`PageId`] order yields all leaves in key order.
///
/// # Errors
///
/// Returns [`StateError`] if the page is corrupt.
pub fn page_leaves(page: &[u8]) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
    match Page::read(page).map_err(corrupt_page)? {
        Page::Leaves(leaves, _) => Ok(leaves.into_iter().map(to_owned_leaf).collect()),
        Page::Inner(_) => Ok(Vec::new()),
    }
}

fn to_owned_leaf((key, value): Leaf<'_>) -> (Key, Vec<u8>) {
    (*key, value.to_vec())
}

/// Returns the parent of two sibling nodes.
pub(crate) fn parent_node(left: Node, right: Node) -> Node {
    match (Hasher::node_kind(&left), Hasher::node_kind(&right)) {
        // If one child is empty and the other is a leaf, the leaf takes the parent's place in the
        // tree without being hashed again.
        (NodeKind::Terminator, NodeKind::Terminator | NodeKind::Leaf) => right,
        (NodeKind::Leaf, NodeKind::Terminator) => left,
        _ => Hasher::hash_internal(&InternalData { left, right }),
    }
}

/// Returns the root over a list of subtrees whose length is a power of two.
fn root_of_children(children: &[ChildSummary]) -> Node {
    match children {
        [] => TERMINATOR,
        [only] => only.node,
        many => {
            let (left, right) = many.split_at(many.len() / 2);
            parent_node(root_of_children(left), root_of_children(right))
        }
    }
}

/// The result of [`update`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Updated {
    /// The new state root.
    pub root: Digest,
    /// Number of keys in the new state.
    pub leaves: u64,
    /// The changed pages, where `None` deletes a page. They must be written atomically.
    pub pages: BTreeMap<PageId, Option<Vec<u8>>>,
}

/// Applies `writes` to a paged state, and returns the new root and the pages to write. Does not modify
/// `pages`.
///
/// # Errors
///
/// Returns [`StateError`] if a page is unreadable, missing or corrupt, or if a worker thread panics.
pub fn update(pages: &dyn Pages, writes: &Writes) -> Result<Updated, StateError> {
    let changes: Vec<KeyChange<'_>> = writes.iter().collect();
    let mut update = PageUpdater {
        pages,
        changed: BTreeMap::new(),
    };
    let ChildSummary { node, leaves } = update.update_subtree(PageId::ROOT, 0, &changes)?;
    Ok(Updated {
        root: Digest(node),
        leaves,
        pages: update.changed,
    })
}

type KeyChange<'a> = (&'a Key, &'a Option<Vec<u8>>);

/// The changes under one child of an inner page.
struct BranchChanges<'a> {
    nibble: u8,
    /// Number of leaves under the child before the update.
    leaves: u64,
    changes: &'a [KeyChange<'a>],
}

/// An update in progress: the stored pages, and the pages changed so far.
struct PageUpdater<'a> {
    pages: &'a dyn Pages,
    changed: BTreeMap<PageId, Option<Vec<u8>>>,
}

impl PageUpdater<'_> {
    /// Applies changes to the subtree of a page. They must be sorted by key, and all have the page's prefix.
    fn update_subtree(
        &mut self,
        id: PageId,
        leaf_count: u64,
        changes: &[KeyChange<'_>],
    ) -> Result<ChildSummary, StateError> {
        let page = require_page(self.pages.page(&id)?, leaf_count)?;
        let mut children = match Page::read(&page).map_err(corrupt_page)? {
            Page::Leaves(leaves, known) => {
                return Ok(self.write_subtree(
                    id,
                    &apply_changes_to_leaves(&leaves, changes),
                    &known,
                ));
            }
            Page::Inner(below) => below,
        };

        let parts = changes.chunk_by(|(a, _), (b, _)| id.next_nibble(a) == id.next_nibble(b));
        let parts = parts.filter_map(|part| {
            let nibble = id.next_nibble(part.first()?.0);
            Some(BranchChanges {
                nibble,
                leaves: children.get(usize::from(nibble))?.leaves,
                changes: part,
            })
        });
        let parts: Vec<BranchChanges<'_>> = parts.collect();

        let is_large = id == PageId::ROOT && changes.len() >= MIN_CHANGES_FOR_PARALLEL_UPDATE;
        let done = if is_large {
            self.update_branches_in_parallel(id, &parts)?
        } else {
            self.update_branches(id, &parts)?
        };
        for (nibble, changed) in done {
            if let Some(place) = children.get_mut(usize::from(nibble)) {
                *place = changed;
            }
        }

        let leaves = children
            .iter()
            .fold(0u64, |sum, below| sum.saturating_add(below.leaves));
        let node = root_of_children(&children);
        self.changed.insert(id, Some(encode_inner_page(&children)));
        if leaves > MAX_LEAVES_TO_COLLAPSE {
            return Ok(ChildSummary { node, leaves });
        }

        // Few leaves remain, so collapse the subtree into one leaf page.
        let mut all = Vec::new();
        self.remove_subtree(id, leaves, &mut all)?;
        let all: Vec<UpdatedLeaf<'_>> = all
            .iter()
            .map(|(key, value)| UpdatedLeaf {
                leaf: (key, value),
                is_new: true,
            })
            .collect();
        Ok(self.write_subtree(id, &all, &[]))
    }

    fn update_branches(
        &mut self,
        id: PageId,
        parts: &[BranchChanges<'_>],
    ) -> Result<Vec<(u8, ChildSummary)>, StateError> {
        let change = |part: &BranchChanges<'_>| {
            Ok((
                part.nibble,
                self.update_subtree(id.child(part.nibble), part.leaves, part.changes)?,
            ))
        };
        parts.iter().map(change).collect()
    }

    /// Updates the branches on several threads. Pages under different nibbles are independent.
    fn update_branches_in_parallel(
        &mut self,
        id: PageId,
        parts: &[BranchChanges<'_>],
    ) -> Result<Vec<(u8, ChildSummary)>, StateError> {
        let pages = self.pages;
        let change = |parts| {
            let mut own = PageUpdater {
                pages,
                changed: BTreeMap::new(),
            };
            own.update_branches(id, parts)
                .map(|below| (below, own.changed))
        };

        let shares = parts.chunks(parts.len().div_ceil(UPDATE_THREADS).max(1));
        let done: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> = shares
                .map(|share| scope.spawn(move || change(share)))
                .collect();
            threads
                .into_iter()
                .map(std::thread::ScopedJoinHandle::join)
                .collect()
        });

        let mut all = Vec::with_capacity(parts.len());
        for share in done {
            let (below, mut changed) = share.map_err(|_| {
                StateError("a thread panicked while updating the state pages".into())
            })??;
            all.extend(below);
            self.changed.append(&mut changed);
        }
        Ok(all)
    }

    /// Writes leaves into a page without children, splitting it into as many pages as needed.
    fn write_subtree(
        &mut self,
        id: PageId,
        leaves: &[UpdatedLeaf<'_>],
        known: &[CachedSubtreeHash<'_>],
    ) -> ChildSummary {
        let count = leaves.len() as u64;
        if leaves.len() <= MAX_LEAVES_PER_PAGE {
            let mut nodes = NodeBuilder::new(leaves, known, id.depth_bits());
            let node = nodes.root();
            let page =
                encode_leaf_page(leaves.iter().map(|present| present.leaf), &nodes.shortcuts);
            self.changed.insert(id, (count > 0).then_some(page));
            return ChildSummary {
                node,
                leaves: count,
            };
        }

        let mut children = [ChildSummary::EMPTY; CHILDREN_PER_INNER_PAGE];
        for part in leaves.chunk_by(|a, b| id.next_nibble(a.leaf.0) == id.next_nibble(b.leaf.0)) {
            let Some(UpdatedLeaf { leaf: (key, _), .. }) = part.first() else {
                continue;
            };
            let nibble = id.next_nibble(key);
            if let Some(place) = children.get_mut(usize::from(nibble)) {
                *place = self.write_subtree(id.child(nibble), part, known);
            }
        }

        self.changed.insert(id, Some(encode_inner_page(&children)));
        ChildSummary {
            node: root_of_children(&children),
            leaves: count,
        }
    }

    /// Deletes a page and its descendants, and appends their leaves to `all` in key order.
    fn remove_subtree(
        &mut self,
        id: PageId,
        leaves: u64,
        all: &mut Vec<(Key, Vec<u8>)>,
    ) -> Result<(), StateError> {
        let page = match self.changed.insert(id, None) {
            Some(changed) => changed,
            None => self.pages.page(&id)?,
        };

        match Page::read(&require_page(page, leaves)?).map_err(corrupt_page)? {
            Page::Leaves(leaves, _) => all.extend(leaves.into_iter().map(to_owned_leaf)),
            Page::Inner(below) => {
                for (nibble, below) in (0..)
                    .zip(below.iter())
                    .filter(|(_, below)| below.leaves > 0)
                {
                    self.remove_subtree(id.child(nibble), below.leaves, all)?;
                }
            }
        }
        Ok(())
    }
}

/// Merges changes into leaves. Both must be sorted by key.
fn apply_changes_to_leaves<'a>(
    leaves: &[Leaf<'a>],
    changes: &[KeyChange<'a>],
) -> Vec<UpdatedLeaf<'a>> {
    let mut merged = Vec::with_capacity(leaves.len().saturating_add(changes.len()));
    let mut leaves = leaves
        .iter()
        .map(|leaf| UpdatedLeaf {
            leaf: *leaf,
            is_new: false,
        })
        .peekable();

    for (key, value) in changes {
        while let Some(before) = leaves.next_if(|before| before.leaf.0 < *key) {
            merged.push(before);
        }
        let _replaced = leaves.next_if(|before| before.leaf.0 == *key);
        merged.extend(value.iter().map(|value| UpdatedLeaf {
            leaf: (key, value),
            is_new: true,
        }));
    }

    merged.extend(leaves);
    merged
}

#[cfg(test)]
mod tests;
