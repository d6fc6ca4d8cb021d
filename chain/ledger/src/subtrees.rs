//! The tree over the hashes of all blocks, kept by its full subtrees: so a proof costs a few reads, however
//! long the chain is. The shape is that of RFC 9162, section 2.1.

use wmall_rbft::Digest;

use crate::history::{Frontier, inner, leaf};
use crate::state::StateError;

/// The name of a full subtree: number `index` of those that stand for `1 << level` hashes each.
pub type SubtreeId = (u8, u64);

/// Where the subtrees are.
pub trait Subtrees {
    /// The root of a full subtree that was added before.
    fn subtree(&self, id: SubtreeId) -> Result<Digest, StateError>;
}

/// The subtrees that become full when a hash is added to `count` others.
pub fn grow(
    subtrees: &dyn Subtrees,
    count: u64,
    hash: &Digest,
) -> Result<Vec<(SubtreeId, Digest)>, StateError> {
    let (mut level, mut index, mut root) = (0u8, count, leaf(hash));
    let mut full = vec![((level, index), root)];
    while index & 1 == 1 {
        let left = subtrees.subtree((level, index & !1))?;
        (level, index, root) = (level.saturating_add(1), index >> 1, inner(&left, &root));
        full.push(((level, index), root));
    }
    Ok(full)
}

/// The subtrees of a tree whose leaves are all known: one after the other, without a look at those before.
#[derive(Debug, Default)]
pub struct TreeBuilder {
    count: u64,
    /// Full subtrees that wait for the one beside them, the largest first.
    peaks: Vec<Digest>,
}

impl TreeBuilder {
    /// Adds a leaf, and names all subtrees that it makes full, itself first.
    pub fn push(&mut self, leaf: Digest, mut full: impl FnMut(SubtreeId, Digest)) {
        let (mut level, mut index, mut root) = (0u8, self.count, leaf);
        full((level, index), root);
        while index & 1 == 1
            && let Some(left) = self.peaks.pop()
        {
            (level, index, root) = (level.saturating_add(1), index >> 1, inner(&left, &root));
            full((level, index), root);
        }
        self.peaks.push(root);
        self.count = self.count.saturating_add(1);
    }
}

/// Returns the right edge of the tree over the first `count` hashes.
pub fn frontier_at(subtrees: &dyn Subtrees, count: u64) -> Result<Frontier, StateError> {
    Frontier::from_peaks(count, |id| subtrees.subtree(id))
}

/// The largest power of two below a number of 2 or more.
fn split(count: u64) -> u64 {
    count.div_ceil(2).next_power_of_two()
}

/// The root over `count` hashes from `first` on.
fn root_of(subtrees: &dyn Subtrees, first: u64, count: u64) -> Result<Digest, StateError> {
    if count.is_power_of_two() {
        let level = count.trailing_zeros();
        return subtrees.subtree((level as u8, first >> level));
    }
    let at = split(count);
    let left = root_of(subtrees, first, at)?;
    let right = root_of(subtrees, first.saturating_add(at), count.saturating_sub(at))?;
    Ok(inner(&left, &right))
}

/// The hashes beside the way from number `index` to the root over the first `count`, from below
/// ([`crate::verify_inclusion`]).
pub fn prove_block(subtrees: &dyn Subtrees, index: u64, count: u64) -> Result<Vec<Digest>, StateError> {
    if index >= count {
        return Err(StateError(format!("index {index} is out of range for a history of {count} hashes")));
    }
    let (mut first, mut count, mut path) = (0u64, count, Vec::new());
    while count > 1 {
        let at = split(count);
        let middle = first.saturating_add(at);
        if index < middle {
            path.push(root_of(subtrees, middle, count.saturating_sub(at))?);
            count = at;
        } else {
            path.push(root_of(subtrees, first, at)?);
            (first, count) = (middle, count.saturating_sub(at));
        }
    }
    path.reverse();
    Ok(path)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::history::{prove_inclusion, root};

    impl Subtrees for BTreeMap<SubtreeId, Digest> {
        fn subtree(&self, id: SubtreeId) -> Result<Digest, StateError> {
            self.get(&id).copied().ok_or_else(|| StateError(format!("no subtree {id:?}")))
        }
    }

    #[test]
    fn subtrees_prove_as_the_whole_list_does() {
        let hashes: Vec<Digest> = (0..77u8).map(|i| Digest([i; 32])).collect();
        let (mut subtrees, mut builder) = (BTreeMap::new(), TreeBuilder::default());
        for (count, hash) in hashes.iter().enumerate() {
            let full = grow(&subtrees, count as u64, hash).unwrap();
            let mut built = Vec::new();
            builder.push(leaf(hash), |id, root| built.push((id, root)));
            assert_eq!(built, full);
            subtrees.extend(full);
            let so_far = &hashes[..=count];
            assert_eq!(root_of(&subtrees, 0, so_far.len() as u64).unwrap(), root(so_far));
            for index in 0..so_far.len() {
                let path = prove_block(&subtrees, index as u64, so_far.len() as u64).unwrap();
                assert_eq!(Some(path), prove_inclusion(so_far, index), "{index} of {}", so_far.len());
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
