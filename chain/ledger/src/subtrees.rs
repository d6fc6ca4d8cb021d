//! The Merkle tree over all block hashes, stored as the roots of its complete subtrees, so that a proof takes
//! only a few reads however long the chain is. The tree shape is that of RFC 9162, section 2.1.

use wmall_rbft::Digest;

use crate::history::{Frontier, hash_inner_node, leaf};
use crate::state::StateError;

/// Identifies a complete subtree as `(level, index)`: subtree number `index` among those that cover
/// `1 << level` hashes each.
pub type SubtreeId = (u8, u64);

/// Read access to stored subtree roots.
pub trait Subtrees {
    /// Returns the root of a complete subtree that was stored earlier.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if it is missing or cannot be read.
    fn subtree(&self, id: SubtreeId) -> Result<Digest, StateError>;
}

/// Returns the subtrees that become complete when `hash` is appended to a tree of `count` hashes. The caller
/// stores them.
///
/// # Errors
///
/// Returns [`StateError`] if a stored subtree is missing or cannot be read.
pub fn grow(
    subtrees: &dyn Subtrees,
    count: u64,
    hash: &Digest,
) -> Result<Vec<(SubtreeId, Digest)>, StateError> {
    let mut level = 0u8;
    let mut index = count;
    let mut root = leaf(hash);
    let mut full = vec![((level, index), root)];

    while index & 1 == 1 {
        let left = subtrees.subtree((level, index & !1))?;
        level = level.saturating_add(1);
        index >>= 1;
        root = hash_inner_node(&left, &root);
        full.push(((level, index), root));
    }
    Ok(full)
}

/// Computes all subtree roots from a sequence of leaves, without reading stored subtrees.
#[derive(Debug, Default)]
pub struct TreeBuilder {
    count: u64,
    /// Roots of the complete subtrees that have no right sibling yet, largest first.
    peaks: Vec<Digest>,
}

impl TreeBuilder {
    /// Appends a leaf, and calls `full` for each subtree that it completes, starting with the leaf itself.
    pub fn push(&mut self, leaf: Digest, mut full: impl FnMut(SubtreeId, Digest)) {
        let mut level = 0u8;
        let mut index = self.count;
        let mut root = leaf;
        full((level, index), root);

        while index & 1 == 1
            && let Some(left) = self.peaks.pop()
        {
            level = level.saturating_add(1);
            index >>= 1;
            root = hash_inner_node(&left, &root);
            full((level, index), root);
        }

        self.peaks.push(root);
        self.count = self.count.saturating_add(1);
    }
}

/// Returns the right edge of the tree over the first `count` hashes.
///
/// # Errors
///
/// Returns [`StateError`] if a stored subtree is missing or cannot be read.
pub fn frontier_at(subtrees: &dyn Subtrees, count: u64) -> Result<Frontier, StateError> {
    Frontier::from_subtree_roots(count, |id| subtrees.subtree(id))
}

/// Returns the largest power of two less than `count`, which must be at least 2.
fn split_point(count: u64) -> u64 {
    count.div_ceil(2).next_power_of_two()
}

/// Returns the root over `count` hashes starting at index `first`.
fn root_of_range(subtrees: &dyn Subtrees, first: u64, count: u64) -> Result<Digest, StateError> {
    if count.is_power_of_two() {
        let level = count.trailing_zeros();
        return subtrees.subtree((level as u8, first >> level));
    }

    let at = split_point(count);
    let left = root_of_range(subtrees, first, at)?;
    let right = root_of_range(subtrees, first.saturating_add(at), count.saturating_sub(at))?;
    Ok(hash_inner_node(&left, &right))
}

/// Returns the inclusion proof of entry `index` in the tree over the first `count` hashes, from the leaf up
/// (see [`crate::verify_inclusion`]).
///
/// # Errors
///
/// Returns [`StateError`] if `index` is not less than `count`, or a stored subtree is missing or cannot be
/// read.
pub fn prove_block(
    subtrees: &dyn Subtrees,
    index: u64,
    count: u64,
) -> Result<Vec<Digest>, StateError> {
    if index >= count {
        return Err(StateError(format!(
            "index {index} is out of range for a history of {count} hashes"
        )));
    }

    let mut first = 0u64;
    let mut count = count;
    let mut path = Vec::new();
    while count > 1 {
        let at = split_point(count);
        let middle = first.saturating_add(at);
        if index < middle {
            path.push(root_of_range(subtrees, middle, count.saturating_sub(at))?);
            count = at;
        } else {
            path.push(root_of_range(subtrees, first, at)?);
            first = middle;
            count = count.saturating_sub(at);
        }
    }

    path.reverse();
    Ok(path)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::history::{merkle_root, prove_inclusion};

    impl Subtrees for BTreeMap<SubtreeId, Digest> {
        fn subtree(&self, id: SubtreeId) -> Result<Digest, StateError> {
            self.get(&id)
                .copied()
                .ok_or_else(|| StateError(format!("no subtree {id:?}")))
        }
    }

    #[test]
    fn subtree_proofs_match_full_list_proofs() {
        let hashes: Vec<Digest> = (0..77u8).map(|i| Digest([i; 32])).collect();
        let mut subtrees = BTreeMap::new();
        let mut builder = TreeBuilder::default();
        for (count, hash) in hashes.iter().enumerate() {
            let full = grow(&subtrees, count as u64, hash).unwrap();
            let mut built = Vec::new();
            builder.push(leaf(hash), |id, root| built.push((id, root)));
            assert_eq!(built, full);
            subtrees.extend(full);

            let so_far = &hashes[..=count];
            assert_eq!(
                root_of_range(&subtrees, 0, so_far.len() as u64).unwrap(),
                merkle_root(so_far)
            );
            for index in 0..so_far.len() {
                let path = prove_block(&subtrees, index as u64, so_far.len() as u64).unwrap();
                assert_eq!(
                    Some(path),
                    prove_inclusion(so_far, index),
                    "{index} of {}",
                    so_far.len()
                );
            }
        }

        let mut frontier = Frontier::default();
        for (count, hash) in (0..).zip(&hashes) {
            assert_eq!(frontier_at(&subtrees, count).unwrap(), frontier);
            frontier.push(hash);
        }
        assert!(prove_block(&subtrees, 77, 77).is_err());
    }
}
