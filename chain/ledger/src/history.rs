//! Merkle trees over lists of hashes, as in RFC 9162 (section 2.1) but with BLAKE3 instead of SHA-256. A
//! checkpoint's history root is such a root over all block hashes, so any old block can be proven against the
//! latest checkpoint.

use bincode::{Decode, Encode};
use wmall_rbft::Digest;

/// Returns the leaf hash of an entry (RFC 9162, section 2.1.1).
pub fn leaf(hash: &Digest) -> Digest {
    hash_tagged(0, &[hash])
}

pub(crate) fn hash_inner_node(left: &Digest, right: &Digest) -> Digest {
    hash_tagged(1, &[left, right])
}

/// Returns the root of the empty tree.
fn empty_root() -> Digest {
    Digest(*blake3::hash(&[]).as_bytes())
}

/// Hashes a tag byte followed by at most two hashes.
fn hash_tagged(tag: u8, hashes: &[&Digest]) -> Digest {
    // Hash one buffer, because feeding a hasher piecewise costs more than the hash itself.
    let mut bytes = [tag; 65];
    let (_, rest) = bytes.split_at_mut(1);
    for (place, hash) in rest.as_chunks_mut::<32>().0.iter_mut().zip(hashes) {
        place.copy_from_slice(&hash.0);
    }

    let length = hashes.len().saturating_mul(32).saturating_add(1);
    Digest(*blake3::hash(bytes.get(..length).unwrap_or(&bytes)).as_bytes())
}

/// Returns the largest power of two less than `count`, which must be at least 2.
fn split_point(count: usize) -> usize {
    count.div_ceil(2).next_power_of_two()
}

/// Returns the Merkle root over `hashes`. The root of an empty list is the hash of the empty string.
pub(crate) fn merkle_root(hashes: &[Digest]) -> Digest {
    match hashes {
        [] => empty_root(),
        [only] => leaf(only),
        many => {
            let (left, right) = many.split_at(split_point(many.len()).min(many.len()));
            hash_inner_node(&merkle_root(left), &merkle_root(right))
        }
    }
}

/// The right edge of an append-only Merkle tree. It is enough to append a hash and to compute the root.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Frontier {
    count: u64,
    /// Roots of the complete subtrees, largest first: one for each set bit of `count`.
    peaks: Vec<Digest>,
}

impl Frontier {
    /// Builds the frontier of the first `count` hashes from the roots of stored subtrees.
    pub(crate) fn from_subtree_roots<E>(
        count: u64,
        peak: impl Fn((u8, u64)) -> Result<Digest, E>,
    ) -> Result<Self, E> {
        let levels = (0..64u8).rev().filter(|level| count >> level & 1 == 1);
        let peaks = levels
            .map(|level| peak((level, count >> level & !1)))
            .collect::<Result<_, _>>()?;
        Ok(Self { count, peaks })
    }

    /// Whether the number of subtree roots matches the count. Check this for a frontier from an untrusted
    /// source.
    pub fn is_whole(&self) -> bool {
        self.peaks.len() == self.count.count_ones() as usize
    }

    /// Returns the number of hashes in the tree.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Appends a hash to the tree.
    pub fn push(&mut self, hash: &Digest) {
        self.push_leaf(leaf(hash));
    }

    /// Appends an entry whose leaf hash has already been computed.
    pub fn push_leaf(&mut self, leaf: Digest) {
        let mut peak = leaf;
        // Each trailing 1 bit of the count is a complete subtree of the same size as `peak`, so merge them.
        for _ in 0..self.count.trailing_ones() {
            if let Some(left) = self.peaks.pop() {
                peak = hash_inner_node(&left, &peak);
            }
        }

        self.peaks.push(peak);
        self.count = self.count.saturating_add(1);
    }

    /// Returns the root of the tree.
    pub fn root(&self) -> Digest {
        let mut peaks = self.peaks.iter().rev();
        let Some(last) = peaks.next() else {
            return empty_root();
        };
        peaks.fold(*last, |right, left| hash_inner_node(left, &right))
    }
}

/// Returns the inclusion proof of `hashes[index]`: the sibling hashes from the leaf up to the root. Returns
/// `None` if `index` is out of range.
pub fn prove_inclusion(hashes: &[Digest], index: usize) -> Option<Vec<Digest>> {
    match hashes {
        [_] if index == 0 => Some(Vec::new()),
        [] | [_] => None,
        many => {
            let at = split_point(many.len()).min(many.len());
            let (left, right) = many.split_at(at);
            let (mut path, sibling) = match index.checked_sub(at) {
                None => (prove_inclusion(left, index)?, merkle_root(right)),
                Some(index) => (prove_inclusion(right, index)?, merkle_root(left)),
            };
            path.push(sibling);
            Some(path)
        }
    }
}

/// Verifies that `hash` is entry `index` of the tree of `count` entries with this root (RFC 9162, section
/// 2.1.3.2).
pub fn verify_inclusion(
    root: &Digest,
    (index, count): (u64, u64),
    hash: &Digest,
    path: &[Digest],
) -> bool {
    if index >= count {
        return false;
    }

    let mut at = index;
    let mut last = count.saturating_sub(1);
    let mut own = leaf(hash);
    for sibling in path {
        if last == 0 {
            return false;
        }
        if at & 1 == 1 || at == last {
            own = hash_inner_node(sibling, &own);
            while at & 1 == 0 && at != 0 {
                at >>= 1;
                last >>= 1;
            }
        } else {
            own = hash_inner_node(&own, sibling);
        }
        at >>= 1;
        last >>= 1;
    }

    last == 0 && own == *root
}

/// Returns a consistency proof that the tree over all `hashes` extends the tree over the first `count` (RFC
/// 9162, section 2.1.4.1). Returns `None` if `count` is 0 or exceeds the number of hashes.
pub fn prove_consistency(hashes: &[Digest], count: usize) -> Option<Vec<Digest>> {
    (1..=hashes.len())
        .contains(&count)
        .then(|| consistency_subproof(hashes, count, true))
}

/// SUBPROOF of RFC 9162. `is_known` is true if the first `count` hashes are the whole older list, whose root
/// the verifier already has.
fn consistency_subproof(hashes: &[Digest], count: usize, is_known: bool) -> Vec<Digest> {
    if count == hashes.len() {
        return if is_known {
            Vec::new()
        } else {
            vec![merkle_root(hashes)]
        };
    }

    let at = split_point(hashes.len()).min(hashes.len());
    let (left, right) = hashes.split_at(at);
    let (mut path, sibling) = match count.checked_sub(at) {
        None | Some(0) => (
            consistency_subproof(left, count, is_known),
            merkle_root(right),
        ),
        Some(rest) => (consistency_subproof(right, rest, false), merkle_root(left)),
    };
    path.push(sibling);
    path
}

/// Verifies that the tree of `second` entries extends the tree of `first` entries, given both roots (RFC
/// 9162, section 2.1.4.2).
pub fn verify_consistency(
    (first, first_root): (u64, &Digest),
    (second, second_root): (u64, &Digest),
    path: &[Digest],
) -> bool {
    if first == second {
        return first > 0 && path.is_empty() && first_root == second_root;
    }
    if first == 0 || first > second {
        return false;
    }

    let mut at = first.saturating_sub(1);
    let mut last = second.saturating_sub(1);
    let shift = at.trailing_ones();
    at >>= shift;
    last >>= shift;

    // If `first` is a power of two, the older tree is a complete subtree, and its root starts the path.
    let mut path = first
        .is_power_of_two()
        .then_some(first_root)
        .into_iter()
        .chain(path);
    let Some(start) = path.next() else {
        return false;
    };

    let mut old = *start;
    let mut new = *start;
    for sibling in path {
        if last == 0 {
            return false;
        }
        if at & 1 == 1 || at == last {
            old = hash_inner_node(sibling, &old);
            new = hash_inner_node(sibling, &new);
            while at & 1 == 0 && at != 0 {
                at >>= 1;
                last >>= 1;
            }
        } else {
            new = hash_inner_node(&new, sibling);
        }
        at >>= 1;
        last >>= 1;
    }

    last == 0 && old == *first_root && new == *second_root
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inclusion_proofs_verify_against_frontier_root() {
        let hashes: Vec<Digest> = (0..70u8).map(|i| Digest([i; 32])).collect();
        let mut frontier = Frontier::default();
        assert_eq!(frontier.root(), merkle_root(&[]));

        for (i, hash) in hashes.iter().enumerate() {
            frontier.push(hash);
            let so_far = &hashes[..=i];
            assert_eq!(
                (frontier.count(), frontier.root()),
                (i as u64 + 1, merkle_root(so_far))
            );

            for (index, hash) in so_far.iter().enumerate() {
                let path = prove_inclusion(so_far, index).unwrap();
                let place = (index as u64, so_far.len() as u64);
                assert!(
                    verify_inclusion(&frontier.root(), place, hash, &path),
                    "{place:?}"
                );

                assert!(!verify_inclusion(
                    &frontier.root(),
                    place,
                    &Digest([99; 32]),
                    &path
                ));
                let elsewhere = ((index as u64 + 1) % place.1, place.1);
                assert!(
                    place.1 == 1 || !verify_inclusion(&frontier.root(), elsewhere, hash, &path)
                );
            }
            assert_eq!(prove_inclusion(so_far, i + 1), None);
        }
    }

    #[test]
    fn consistency_proof_verifies_only_the_true_extension() {
        let hashes: Vec<Digest> = (0..40u8).map(|i| Digest([i; 32])).collect();
        let mut changed = hashes.clone();
        changed[0] = Digest([99; 32]);

        for second in 1..=hashes.len() {
            let all = &hashes[..second];
            for first in 1..=second {
                let path = prove_consistency(all, first).unwrap();
                let old = merkle_root(&all[..first]);
                let new = merkle_root(all);
                let check = |old: &Digest, new: &Digest, path: &[Digest]| {
                    verify_consistency((first as u64, old), (second as u64, new), path)
                };
                assert!(check(&old, &new, &path), "{first} of {second}");

                let other = merkle_root(&changed[..first]);
                assert!(!check(&other, &new, &path) && !check(&old, &other, &path));
                let longer = [&path[..], &[new]].concat();
                assert!(!check(&old, &new, &longer));
                assert!(path.is_empty() || !check(&old, &new, &path[1..]));
            }
            assert_eq!(
                (
                    prove_consistency(all, 0),
                    prove_consistency(all, second + 1)
                ),
                (None, None)
            );
        }
    }
}
