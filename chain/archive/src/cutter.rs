//! Cuts the leaves of a state into snapshot parts of bounded size.
//!
//! The key space is first divided into ranges of equal width, one per part. That is enough for
//! evenly spread keys, and can be described by a version 1 snapshot index.
//!
//! Keys need not be evenly spread, because a sender can pay any account id that it chooses. One
//! range can therefore hold almost the whole state, so a range that exceeds the size limit is
//! halved until it fits. The result depends on the leaves alone, so all validators produce the same
//! files.

use wmall_ledger::{KeyRange, part_bits};

use crate::snapshot::{LEAF_HEADER_BYTES, Leaf};

/// The size in bytes above which a part is split.
pub const MAX_PART_BYTES: usize = 64 << 20;

/// A finished part: its range, and its leaves in key order.
pub type CutPart = (KeyRange, Vec<Leaf>);

/// Receives leaves in key order and emits parts. Holds at most one part in memory.
pub struct PartCutter {
    /// The number of leading bits that all keys of a part share, before any part is halved for
    /// being too large.
    min_depth: u16,
    max_bytes: usize,
    range: KeyRange,
    leaves: Vec<Leaf>,
    bytes: usize,
}

fn encoded_size((_, value): &Leaf) -> usize {
    LEAF_HEADER_BYTES + value.len()
}

impl PartCutter {
    /// Creates a cutter for a state with `leaves` leaves.
    pub fn new(leaves: u64, max_bytes: usize) -> Self {
        let bits = part_bits(leaves).into();
        Self {
            min_depth: bits,
            max_bytes,
            range: KeyRange {
                first: [0; 32],
                depth: bits,
            },
            leaves: Vec::new(),
            bytes: 0,
        }
    }

    /// Adds the next leaf, and returns the parts that it completes.
    pub fn push(&mut self, leaf: Leaf) -> Vec<CutPart> {
        let key = leaf.0;
        let mut done = Vec::new();
        self.bytes += encoded_size(&leaf);
        self.leaves.push(leaf);

        loop {
            if !self.range.contains(&key) {
                done.push(self.take_part());
                // The key space can end here only if the leaves were not sorted. The resulting
                // parts then fail verification against the state root.
                if !self.advance_to_next_range() {
                    return done;
                }
            } else if self.bytes > self.max_bytes && self.leaves.len() > 1 && self.range.depth < 256
            {
                self.range.depth += 1;
            } else {
                return done;
            }
        }
    }

    /// Returns the remaining parts.
    pub fn finish(mut self) -> Vec<CutPart> {
        let mut done = vec![self.take_part()];
        while self.advance_to_next_range() {
            done.push(self.take_part());
        }
        done
    }

    /// Removes the leaves of the current range from the buffer.
    fn take_part(&mut self) -> CutPart {
        let rest = self.leaves.split_off(
            self.leaves
                .partition_point(|(key, _)| self.range.contains(key)),
        );
        let leaves = std::mem::replace(&mut self.leaves, rest);
        self.bytes -= leaves.iter().map(encoded_size).sum::<usize>();
        (self.range, leaves)
    }

    /// Moves to the next range. Returns `false` at the end of the key space.
    fn advance_to_next_range(&mut self) -> bool {
        let Some(next) = self.range.following() else {
            return false;
        };

        self.range = KeyRange {
            depth: next.depth.max(self.min_depth),
            ..next
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use wmall_ledger::{Key, join_ranges, leaf, range_root, state_root};
    use wmall_rbft::Digest;

    use super::*;

    /// Returns a state whose keys form three clusters, each with a common prefix of `shared` bytes.
    fn clustered_state(count: u32, shared: usize) -> BTreeMap<Key, Vec<u8>> {
        let entry = |n: u32| {
            let mut seed = [0; 32];
            seed[..4].copy_from_slice(&n.to_le_bytes());
            let mut key = leaf(&Digest(seed)).0;
            key[..shared].fill([0, 0x5a, 0xff][n as usize % 3]);
            (key, vec![7; 64])
        };
        (0..count).map(entry).collect()
    }

    fn cut_into_parts(
        state: &BTreeMap<Key, Vec<u8>>,
        claimed: u64,
        max_bytes: usize,
    ) -> Vec<CutPart> {
        let mut cutter = PartCutter::new(claimed, max_bytes);
        let mut parts: Vec<CutPart> = state
            .clone()
            .into_iter()
            .flat_map(|leaf| cutter.push(leaf))
            .collect();
        parts.extend(cutter.finish());
        parts
    }

    #[test]
    fn clustered_keys_yield_bounded_provable_parts() {
        for (count, shared, claimed) in [
            (0, 0, 0),
            (1, 0, 1),
            (900, 0, 900),
            (900, 1, 1 << 20),
            (900, 16, 900),
            (900, 31, 1 << 19),
        ] {
            let state = clustered_state(count, shared);
            let parts = cut_into_parts(&state, claimed, 5_000);
            assert!(
                parts
                    .iter()
                    .all(|(_, leaves)| leaves.iter().map(encoded_size).sum::<usize>() <= 5_000)
            );
            assert_eq!(
                parts.iter().map(|(_, leaves)| leaves.len()).sum::<usize>(),
                state.len()
            );

            let root = |(range, leaves): &CutPart| {
                (
                    *range,
                    range_root(range, leaves.iter().map(|(k, v)| (k, v))),
                )
            };
            let mut roots: Vec<_> = parts.iter().map(root).collect();
            assert_eq!(
                join_ranges(roots.clone()),
                Some(state_root(&state)),
                "{count}, {shared}"
            );

            roots.remove(roots.len() / 2);
            assert_eq!(join_ranges(roots), None, "a range is missing");
        }
    }

    #[test]
    fn evenly_spread_keys_keep_the_version_1_layout() {
        let parts = cut_into_parts(&clustered_state(900, 0), 1 << 20, MAX_PART_BYTES);
        assert_eq!(
            parts
                .iter()
                .map(|(range, _)| range.depth)
                .collect::<Vec<_>>(),
            [3; 8]
        );
    }
}
