//! Splits the state into parts by key prefix. Each part has its own root, and the state root is computed from
//! those, so each part can be verified on its own.

use wmall_rbft::Digest;

use crate::keys::Key;
use crate::pages::parent_node;
use crate::range::KeyRange;
use crate::trie::{KEY_BITS, subtree_root};

/// Target number of leaves per part if keys are spread evenly: about 16 MiB.
const TARGET_LEAVES_PER_PART: u64 = 1 << 17;

/// Returns the number of prefix bits by which a state with `leaves` keys is split into parts.
pub fn part_bits(leaves: u64) -> u8 {
    let parts = leaves.div_ceil(TARGET_LEAVES_PER_PART).max(1);
    (u64::BITS.saturating_sub(parts.saturating_sub(1).leading_zeros())) as u8
}

/// Returns the index of the part that contains `key`, for a split by `bits` bits.
pub fn part_of(key: &Key, bits: u8) -> usize {
    let first = key
        .first_chunk()
        .map_or(0, |first| u64::from_be_bytes(*first));
    first
        .checked_shr(u64::BITS.saturating_sub(u32::from(bits)))
        .unwrap_or(0) as usize
}

/// Returns the root over the leaves of one part, which must be sorted by key.
pub fn part_root<'a>(bits: u8, leaves: impl IntoIterator<Item = (&'a Key, &'a Vec<u8>)>) -> Digest {
    Digest(subtree_root(usize::from(bits), leaves))
}

/// Computes the state root from the roots of all parts. Their number must be a power of two.
pub fn join_parts(roots: &[Digest]) -> Digest {
    match roots {
        [] => part_root(0, []),
        [only] => *only,
        many => {
            let (left, right) = many.split_at(many.len() / 2);
            Digest(parent_node(join_parts(left).0, join_parts(right).0))
        }
    }
}

/// Returns the root over the leaves of a range, which must be sorted by key.
pub fn range_root<'a>(
    range: &KeyRange,
    leaves: impl IntoIterator<Item = (&'a Key, &'a Vec<u8>)>,
) -> Digest {
    Digest(subtree_root(usize::from(range.depth), leaves))
}

/// Computes the state root from the roots of consecutive ranges.
///
/// Returns `None` unless the ranges cover every key exactly once, in order.
pub fn join_ranges(ranges: impl IntoIterator<Item = (KeyRange, Digest)>) -> Option<Digest> {
    let mut expected = Some(KeyRange {
        first: [0; 32],
        depth: 0,
    });
    // The depth and root of each subtree that still waits for its right sibling.
    let mut open: Vec<(u16, Digest)> = Vec::new();

    for (range, mut root) in ranges {
        let largest = expected?;
        if range.first != largest.first || !(largest.depth..=KEY_BITS as u16).contains(&range.depth)
        {
            return None;
        }
        expected = range.following();

        let mut depth = range.depth;
        while let Some((_, left)) = open.pop_if(|(other, _)| *other == depth) {
            depth = depth.checked_sub(1)?;
            root = Digest(parent_node(left.0, root.0));
        }
        open.push((depth, root));
    }

    open.pop()
        .filter(|_| expected.is_none())
        .map(|(_, root)| root)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::trie::state_root;

    #[test]
    fn part_count_grows_with_state_size() {
        let sizes = [0, 1, 1 << 17, (1 << 17) + 1, 1_000_000, 10_000_000];
        assert_eq!(sizes.map(part_bits), [0, 0, 0, 1, 3, 7]);
    }

    #[test]
    fn part_roots_join_to_state_root() {
        for count in [0u32, 1, 2, 3, 9, 500] {
            let key = |n: u32| blake3::derive_key("parts", &n.to_le_bytes());
            let state: BTreeMap<Key, Vec<u8>> =
                (0..count).map(|n| (key(n), vec![n as u8; 9])).collect();
            for bits in 0..=6u8 {
                let of = |part| {
                    state
                        .iter()
                        .filter(move |(key, _)| part_of(key, bits) == part)
                };
                let roots: Vec<Digest> = (0..1usize << bits)
                    .map(|part| part_root(bits, of(part)))
                    .collect();
                assert_eq!(
                    join_parts(&roots),
                    state_root(&state),
                    "{count} leaves by {bits} bits"
                );
            }
        }
    }
}
