//! Proofs that a 64 KiB leaf is at a given position in the data behind a BLAKE3 hash.
//!
//! BLAKE3 is itself a Merkle tree (BLAKE3 paper, section 2.1), in which the left subtree of `n` bytes covers
//! the largest power of two below `n`. A chunk's id therefore authenticates each of its leaves, and nothing
//! extra has to be stored.

use blake3::Hasher;
use blake3::hazmat::{
    HasherExt, Mode, left_subtree_len, merge_subtrees_non_root, merge_subtrees_root,
};
use wmall_proto::challenge::{LEAF, SliceProof};

/// Returns the number of leaves in a piece of `length` bytes. An empty piece has one leaf.
pub fn leaves(length: u32) -> u32 {
    length.div_ceil(LEAF as u32).max(1)
}

/// Builds the proof for the leaf at index `leaf`. Returns `None` if there is no such leaf.
pub fn prove_slice(piece: &[u8], leaf: u32) -> Option<SliceProof> {
    let at = (leaf as usize).checked_mul(LEAF)?;
    if at >= piece.len().max(1) {
        return None;
    }

    let mut rest = piece;
    let mut offset = 0;
    let mut siblings = Vec::new();
    while rest.len() > LEAF {
        let (left, right) = rest.split_at(left_subtree_len(rest.len() as u64) as usize);
        let middle = offset + left.len();
        if at < middle {
            siblings.push(chaining_value(right, middle));
            rest = left;
        } else {
            siblings.push(chaining_value(left, offset));
            rest = right;
            offset = middle;
        }
    }

    Some(SliceProof {
        bytes: rest.to_vec(),
        siblings,
    })
}

/// Returns true if `proof` holds the leaf at index `leaf` of the data that hashes to `digest`. The caller
/// must get `length` from a trusted source, because a proof for one leaf does not establish it.
pub fn verify_slice(digest: &[u8; 32], length: u32, leaf: u32, proof: &SliceProof) -> bool {
    let Some(at) = (leaf as usize).checked_mul(LEAF) else {
        return false;
    };
    let mut length = length as usize;
    let mut offset = 0;
    if at >= length.max(1) {
        return false;
    }

    // Walk from the root of the BLAKE3 tree down to the leaf, and record each left or right turn.
    // The shape of the tree depends only on the length of the data.
    let mut turns = Vec::new();
    while length > LEAF {
        let left = left_subtree_len(length as u64) as usize;
        let goes_left = at < offset + left;
        turns.push(goes_left);
        if goes_left {
            length = left;
        } else {
            length -= left;
            offset += left;
        }
    }

    if proof.bytes.len() != length || proof.siblings.len() != turns.len() {
        return false;
    }
    if turns.is_empty() {
        return blake3::hash(&proof.bytes) == *digest;
    }

    let mut value = chaining_value(&proof.bytes, offset);
    for (depth, (goes_left, sibling)) in turns.iter().zip(&proof.siblings).enumerate().rev() {
        let (left, right) = if *goes_left {
            (&value, sibling)
        } else {
            (sibling, &value)
        };
        if depth == 0 {
            return merge_subtrees_root(left, right, Mode::Hash) == *digest;
        }
        value = merge_subtrees_non_root(left, right, Mode::Hash);
    }
    false
}

fn chaining_value(subtree: &[u8], offset: usize) -> [u8; 32] {
    let mut hasher = Hasher::new();
    hasher.set_input_offset(offset as u64);
    hasher.update(subtree);
    hasher.finalize_non_root()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pseudo_random_piece(length: usize) -> Vec<u8> {
        (0..length)
            .map(|i| (i.wrapping_mul(2_654_435_761) >> 7) as u8)
            .collect()
    }

    #[test]
    fn slice_proof_verifies_only_its_own_leaf() {
        let around = [1, 2, 3, 4, 5, 7, 8, 9, 16, 63, 64, 65].map(|n| n * LEAF);
        let lengths = around
            .into_iter()
            .flat_map(|n| [n - 1, n, n + 1])
            .chain([0, 1, 1023, 1024, 1025]);

        for length in lengths {
            let bytes = pseudo_random_piece(length);
            let digest = *blake3::hash(&bytes).as_bytes();
            let count = leaves(length as u32);
            for leaf in [0, 1, count / 2, count.saturating_sub(2), count - 1]
                .into_iter()
                .filter(|l| *l < count)
            {
                let proof = prove_slice(&bytes, leaf).unwrap();
                assert!(
                    verify_slice(&digest, length as u32, leaf, &proof),
                    "{length} {leaf}"
                );
                assert!(!verify_slice(&digest, length as u32, leaf + 1, &proof));

                let mut other = digest;
                other[31] ^= 1;
                assert!(!verify_slice(&other, length as u32, leaf, &proof));

                let mut wrong = proof.clone();
                if let Some(byte) = wrong.bytes.last_mut() {
                    *byte ^= 1;
                    assert!(
                        !verify_slice(&digest, length as u32, leaf, &wrong),
                        "{length} {leaf}"
                    );
                }

                for i in 0..proof.siblings.len() {
                    let mut wrong = proof.clone();
                    wrong.siblings[i][0] ^= 1;
                    assert!(!verify_slice(&digest, length as u32, leaf, &wrong));
                }
            }
            assert_eq!(prove_slice(&bytes, count), None);
        }
    }
}
