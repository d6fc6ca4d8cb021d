//! Storage challenges: a metadata node asks a disk for a random part of a piece, with a proof that the part
//! matches the piece's hash. Only a disk that really stores the bytes can respond.

use bincode::{Decode, Encode};

use crate::attestation::SignedAttestation;
use crate::ids::{ChunkId, DiskId, PoolId};

/// Length in bytes of a leaf, the part that a challenge requests. The last leaf of a piece may be shorter.
pub const LEAF: usize = 64 << 10;

/// Request for one leaf of a piece.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Challenge {
    /// Disk that is challenged.
    pub disk: DiskId,
    /// Pool of the chunk.
    pub pool: PoolId,
    /// Chunk that the piece belongs to.
    pub chunk: ChunkId,
    /// Slot of the piece.
    pub slot: u8,
    /// Zero-based index of the leaf.
    pub leaf: u32,
    /// Nonce that the response must include.
    pub nonce: [u8; 16],
}

/// Response to a [`Challenge`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ChallengeAnswer {
    /// The disk's signed statement that it holds the piece, including the nonce.
    pub attested: SignedAttestation,
    /// Length of the piece in bytes.
    pub piece_length: u32,
    /// The leaf and its Merkle path.
    pub proof: SliceProof,
}

/// A leaf of a BLAKE3 tree with the siblings on its path to the root (BLAKE3 paper, section 2.1). The tree is
/// not stored; it is computed from the piece.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SliceProof {
    /// Contents of the leaf.
    pub bytes: Vec<u8>,
    /// Chaining values of the siblings, from the root's child down to the leaf's own sibling.
    pub siblings: Vec<[u8; 32]>,
}
