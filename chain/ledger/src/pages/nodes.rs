//! Computes the tree nodes above a page's leaves, as [`crate::state_root`] defines them. Some nodes are
//! cached in the page as shortcuts.

use std::ops::Range;

use nomt_core::hasher::{NodeHasher, ValueHasher};
use nomt_core::trie::{InternalData, LeafData, Node, TERMINATOR};

use super::page::{CachedSubtreeHash, Leaf};
use crate::keys::Key;
use crate::trie::{Hasher, is_bit_set};

/// A page caches a node's hash if the keys under the node share at least this many bits beyond the
/// node's depth. Recomputing the node would cost one hash for each shared bit.
const MIN_SHARED_BITS_TO_CACHE: usize = 16;
/// A page also caches the nodes this many bits below its root, so that a change rehashes only a quarter of
/// the page.
const CACHED_SUBTREE_DEPTH_BITS: usize = 2;

/// A leaf, and whether it has changed since the page was written.
#[derive(Debug, Clone, Copy)]
pub(super) struct UpdatedLeaf<'a> {
    pub(super) leaf: Leaf<'a>,
    pub(super) is_new: bool,
}

/// Computes the nodes above a list of leaves sorted by key.
pub(super) struct NodeBuilder<'a> {
    leaves: &'a [UpdatedLeaf<'a>],
    /// Nodes cached in the previous version of the page.
    known: &'a [CachedSubtreeHash<'a>],
    /// Depth of the page's root, in bits.
    root_depth: usize,
    /// Nodes to cache in the new version of the page, each with the index of its first leaf.
    pub(super) shortcuts: Vec<(u8, CachedSubtreeHash<'a>)>,
}

/// Returns the length of the common prefix of two keys, in bits.
fn common_prefix_bits(a: &Key, b: &Key) -> usize {
    let same = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let next = a
        .get(same)
        .zip(b.get(same))
        .map_or(0, |(a, b)| (a ^ b).leading_zeros() as usize);
    same.saturating_mul(8).saturating_add(next)
}

impl<'a> NodeBuilder<'a> {
    pub(super) fn new(
        leaves: &'a [UpdatedLeaf<'a>],
        known: &'a [CachedSubtreeHash<'a>],
        top: usize,
    ) -> Self {
        Self {
            leaves,
            known,
            root_depth: top,
            shortcuts: Vec::with_capacity(known.len()),
        }
    }

    /// Returns the root over all leaves.
    pub(super) fn root(&mut self) -> Node {
        self.subtree_root(self.root_depth, 0..self.leaves.len())
    }

    /// Returns the node at `depth` above the leaves in `range`, reusing a cached node if those
    /// leaves are unchanged.
    fn subtree_root(&mut self, depth: usize, range: Range<usize>) -> Node {
        let leaves = self.leaves.get(range.clone()).unwrap_or_default();
        let (first, last) = match leaves {
            [] => return TERMINATOR,
            [
                UpdatedLeaf {
                    leaf: (key, value), ..
                },
            ] => {
                let value_hash = Hasher::hash_value(value);
                return Hasher::hash_leaf(&LeafData {
                    key_path: **key,
                    value_hash,
                });
            }
            [first, .., last] => (first.leaf.0, last.leaf.0),
        };

        let end = common_prefix_bits(first, last);
        if end.saturating_sub(depth) < MIN_SHARED_BITS_TO_CACHE
            && depth != self.root_depth.saturating_add(CACHED_SUBTREE_DEPTH_BITS)
        {
            return self.compute_branch_node(depth, end, range);
        }

        let is_known = |s: &&CachedSubtreeHash<'_>| {
            (s.leaves, s.depth) == (leaves.len(), depth) && s.first == first
        };
        let node = match self.known.iter().find(is_known) {
            Some(known) if leaves.iter().all(|leaf| !leaf.is_new) => {
                self.carry_over_cached_hashes(depth, range.clone());
                known.node
            }
            _ => self.compute_branch_node(depth, end, range.clone()),
        };

        self.shortcuts.push((
            range.start as u8,
            CachedSubtreeHash {
                first,
                leaves: leaves.len(),
                depth,
                node,
            },
        ));
        node
    }

    /// Copies the cached hashes below an unchanged subtree from the old version of the page to the
    /// new version.
    fn carry_over_cached_hashes(&mut self, depth: usize, range: Range<usize>) {
        for known in self.known.iter().filter(|known| known.depth > depth) {
            let is_first = |at: &usize| {
                self.leaves
                    .get(*at)
                    .is_some_and(|own| own.leaf.0 == known.first)
            };
            self.shortcuts
                .extend(range.clone().find(is_first).map(|at| (at as u8, *known)));
        }
    }

    /// Returns the node at `depth` above leaves whose keys share their first `end` bits.
    fn compute_branch_node(&mut self, depth: usize, end: usize, range: Range<usize>) -> Node {
        let leaves = self.leaves.get(range.clone()).unwrap_or_default();
        let Some(UpdatedLeaf {
            leaf: (first, _), ..
        }) = leaves.first()
        else {
            return TERMINATOR;
        };

        let zeros = leaves.partition_point(|leaf| !is_bit_set(leaf.leaf.0, end));
        let middle = range.start.saturating_add(zeros);
        let next = end.saturating_add(1);
        let left = self.subtree_root(next, range.start..middle);
        let right = self.subtree_root(next, middle..range.end);
        let node = Hasher::hash_internal(&InternalData { left, right });

        (depth..end).rev().fold(node, |node, at| {
            let (left, right) = if is_bit_set(first, at) {
                (TERMINATOR, node)
            } else {
                (node, TERMINATOR)
            };
            Hasher::hash_internal(&InternalData { left, right })
        })
    }
}
