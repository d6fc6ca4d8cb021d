//! The Merkle tree over a file's chunk ids, built with rs_merkle. It follows RFC 9162 section 2.1 in shape (a
//! node without a sibling is promoted) and in domain separation, but uses BLAKE3.
//!
//! rs_merkle has no domain separation of its own, so the hasher here prefixes inner nodes with 0x01, and
//! leaves are hashed with the prefix 0x00 before they are passed in.

use rs_merkle::{Hasher, MerkleTree};
use wmall_proto::ChunkId;

/// Hashes inner nodes as `H(0x01 ‖ left ‖ right)`. A node without a sibling is promoted unchanged.
#[derive(Clone)]
pub(crate) struct NodeHasher;

impl Hasher for NodeHasher {
    type Hash = [u8; 32];

    fn hash(data: &[u8]) -> [u8; 32] {
        *blake3::hash(data).as_bytes()
    }

    fn concat_and_hash(left: &[u8; 32], right: Option<&[u8; 32]>) -> [u8; 32] {
        let Some(right) = right else { return *left };
        let mut input = [0u8; 65];
        input[0] = 0x01;
        input[1..33].copy_from_slice(left);
        input[33..].copy_from_slice(right);
        Self::hash(&input)
    }
}

/// Returns the leaf hash `H(0x00 ‖ ChunkId)`.
pub(crate) fn leaf_hash(chunk: &ChunkId) -> [u8; 32] {
    let mut input = [0u8; 33];
    input[1..].copy_from_slice(&chunk.0);
    NodeHasher::hash(&input)
}

pub(crate) fn build_tree(chunks: &[ChunkId]) -> MerkleTree<NodeHasher> {
    let leaves: Vec<[u8; 32]> = chunks.iter().map(leaf_hash).collect();
    MerkleTree::from_leaves(&leaves)
}

/// Returns the Merkle root of an empty file: the hash of the empty string (RFC 9162 section 2.1.1).
pub fn empty_root() -> [u8; 32] {
    NodeHasher::hash(&[])
}

/// Computes the Merkle root over these chunk ids, in order.
pub fn merkle_root(chunks: &[ChunkId]) -> [u8; 32] {
    build_tree(chunks).root().unwrap_or_else(empty_root)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reference implementation, transcribed from RFC 9162 section 2.1.1.
    fn reference_merkle_root(chunks: &[ChunkId]) -> [u8; 32] {
        match chunks.len() {
            0 => NodeHasher::hash(&[]),
            1 => leaf_hash(&chunks[0]),
            n => {
                let k = n.next_power_of_two() / 2;
                let l = reference_merkle_root(&chunks[..k]);
                let r = reference_merkle_root(&chunks[k..]);
                NodeHasher::concat_and_hash(&l, Some(&r))
            }
        }
    }

    #[test]
    fn tree_shape_matches_rfc_9162() {
        let chunks: Vec<ChunkId> = (0..70u8).map(|i| ChunkId::of(&[i])).collect();
        for n in 0..=chunks.len() {
            assert_eq!(
                merkle_root(&chunks[..n]),
                reference_merkle_root(&chunks[..n]),
                "{n} leaves"
            );
        }
    }

    #[test]
    fn nodes_and_leaves_are_domain_separated() {
        let chunks: Vec<ChunkId> = (0..2u8).map(|i| ChunkId::of(&[i])).collect();
        assert_ne!(
            merkle_root(&[ChunkId(merkle_root(&chunks))]),
            merkle_root(&chunks)
        );
    }
}
