//! Inclusion proofs, which show that a chunk is at index `i` of a file. Verification needs only the file's
//! id.

use rs_merkle::MerkleProof;
use serde::{Deserialize, Serialize};
use wmall_proto::ids::{parse_hex, to_hex};
use wmall_proto::{ChunkId, FileId};

use crate::file_id::{check_chunk_size, chunk_length, file_id};
use crate::merkle::{NodeHasher, leaf_hash};

/// Version of the serialised form.
const VERSION: u32 = 1;

/// Error from verifying an [`InclusionProof`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    /// The proof has an unsupported format version.
    #[error("the proof has format version {0}; this program supports version {VERSION}")]
    Version(u32),
    /// The chunk size is outside the allowed range.
    #[error("the proof has an invalid chunk size of {0} bytes")]
    ChunkSize(u32),
    /// The chunk index is past the end of the file.
    #[error("the proof is for chunk {index}, but the file has only {count} chunks")]
    Index {
        /// Zero-based index of the chunk.
        index: u64,
        /// Number of chunks in the file.
        count: u64,
    },
    /// The Merkle path has the wrong number of hashes for this leaf.
    #[error("the proof's Merkle path has {found} hashes; expected {expected}")]
    PathLength {
        /// Number of hashes that the tree's shape requires.
        expected: usize,
        /// Number of hashes in the proof.
        found: usize,
    },
    /// The proof yields a different file id.
    #[error("the proof is for file {found}, not for {expected}")]
    WrongFile {
        /// File id that the proof was verified against.
        expected: FileId,
        /// File id computed from the proof.
        found: FileId,
    },
    /// The data does not hash to the proof's chunk id.
    #[error("the data hashes to {found}, but the proof is for chunk {expected}")]
    WrongBytes {
        /// Chunk id in the proof.
        expected: ChunkId,
        /// Chunk id computed from the data.
        found: ChunkId,
    },
    /// The data does not have the length of this chunk.
    #[error("the chunk has {expected} bytes in this file, but the data has {found}")]
    WrongLength {
        /// Length in bytes that the file's size implies.
        expected: u32,
        /// Length of the data in bytes.
        found: u64,
    },
}

/// Proof that a chunk is at a given index of a file. It serialises to JSON and can be verified offline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct InclusionProof {
    version: u32,
    size: u64,
    chunk_size: u32,
    index: u64,
    chunk: ChunkId,
    #[serde(with = "hex_path")]
    path: Vec<[u8; 32]>,
}

impl InclusionProof {
    pub(crate) fn new(
        size: u64,
        chunk_size: u32,
        index: u64,
        chunk: ChunkId,
        path: Vec<[u8; 32]>,
    ) -> Self {
        Self {
            version: VERSION,
            size,
            chunk_size,
            index,
            chunk,
            path,
        }
    }

    /// Returns the id of the chunk that the proof is for.
    pub fn chunk(&self) -> ChunkId {
        self.chunk
    }

    /// Returns the zero-based index of the chunk in the file.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Returns the number of chunks in the file.
    pub fn count(&self) -> u64 {
        self.size.div_ceil(u64::from(self.chunk_size.max(1)))
    }

    /// Verifies that the proof's chunk is at the proof's index in `file`.
    ///
    /// # Errors
    ///
    /// Fails if the proof's version, chunk size, index or path length is invalid, and with
    /// [`ProofError::WrongFile`] if it yields a different file id.
    pub fn verify(&self, file: FileId) -> Result<(), ProofError> {
        if self.version != VERSION {
            return Err(ProofError::Version(self.version));
        }
        check_chunk_size(self.chunk_size).map_err(|_| ProofError::ChunkSize(self.chunk_size))?;

        let index = self.index;
        let count = self.count();
        if index >= count {
            return Err(ProofError::Index { index, count });
        }

        // rs_merkle accepts a path with surplus hashes, so check the exact length.
        let expected = path_length(index, count);
        if self.path.len() != expected {
            return Err(ProofError::PathLength {
                expected,
                found: self.path.len(),
            });
        }

        let found = self
            .compute_merkle_root()
            .map(|root| file_id(self.size, self.chunk_size, &root));
        match found {
            Some(found) if found == file => Ok(()),
            Some(found) => Err(ProofError::WrongFile {
                expected: file,
                found,
            }),
            None => Err(ProofError::PathLength {
                expected,
                found: self.path.len(),
            }),
        }
    }

    /// Verifies the proof, and that `bytes` is the content of its chunk.
    ///
    /// # Errors
    ///
    /// Fails like [`InclusionProof::verify`], and with [`ProofError::WrongLength`] or
    /// [`ProofError::WrongBytes`] if `bytes` does not match the chunk.
    pub fn verify_bytes(&self, file: FileId, bytes: &[u8]) -> Result<(), ProofError> {
        self.verify(file)?;

        let expected = chunk_length(self.size, self.chunk_size, self.index);
        if bytes.len() as u64 != u64::from(expected) {
            return Err(ProofError::WrongLength {
                expected,
                found: bytes.len() as u64,
            });
        }

        match ChunkId::of(bytes) {
            found if found == self.chunk => Ok(()),
            found => Err(ProofError::WrongBytes {
                expected: self.chunk,
                found,
            }),
        }
    }

    fn compute_merkle_root(&self) -> Option<[u8; 32]> {
        let index = usize::try_from(self.index).ok()?;
        let count = usize::try_from(self.count()).ok()?;
        MerkleProof::<NodeHasher>::new(self.path.clone())
            .root(&[index], &[leaf_hash(&self.chunk)], count)
            .ok()
    }
}

/// Returns the number of hashes on the path from leaf `index` of `count` to the root: one per level, except
/// where the node has no sibling and is promoted.
fn path_length(mut index: u64, mut count: u64) -> usize {
    let mut length = 0;
    while count > 1 {
        if index ^ 1 < count {
            length += 1;
        }
        index /= 2;
        count = count.div_ceil(2);
    }
    length
}

mod hex_path {
    use super::{parse_hex, to_hex};
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    /// Maximum path length of any file: 2^64 bytes in the smallest chunks make 2^48 leaves.
    const MAX_PATH_HASHES: usize = 48;

    pub(super) fn serialize<S: Serializer>(path: &[[u8; 32]], s: S) -> Result<S::Ok, S::Error> {
        s.collect_seq(path.iter().map(|h| to_hex(h)))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<[u8; 32]>, D::Error> {
        let texts = Vec::<String>::deserialize(d)?;
        if texts.len() > MAX_PATH_HASHES {
            return Err(D::Error::custom(
                "the Merkle path is longer than the maximum tree depth",
            ));
        }

        let hash =
            |t: &String| parse_hex(t).ok_or_else(|| D::Error::custom("expected 64 hex digits"));
        texts.iter().map(hash).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Manifest;
    use proptest::prelude::*;

    fn manifest_with_chunk_count(n: u64) -> Manifest {
        let chunks = (0..n).map(|i| ChunkId::of(&i.to_le_bytes())).collect();
        Manifest::new(n * 65_536, 65_536, chunks).unwrap()
    }

    #[test]
    fn proofs_verify_after_json_round_trip() {
        for n in 1..=40 {
            let m = manifest_with_chunk_count(n);
            for i in 0..n as usize {
                let json = serde_json::to_string(&m.prove(i).unwrap()).unwrap();
                let proof: InclusionProof = serde_json::from_str(&json).unwrap();
                assert_eq!(proof.verify(m.id()), Ok(()), "leaf {i} of {n}");
            }
            assert_eq!(m.prove(n as usize), None);
        }
    }

    #[test]
    fn path_of_wrong_length_is_rejected() {
        let m = manifest_with_chunk_count(5);
        for i in 0..5 {
            let mut proof = m.prove(i).unwrap();
            let expected = proof.path.len();
            proof.path.push([0; 32]);
            let found = expected + 1;
            assert_eq!(
                proof.verify(m.id()),
                Err(ProofError::PathLength { expected, found })
            );

            proof.path.truncate(expected - 1);
            let found = expected - 1;
            assert_eq!(
                proof.verify(m.id()),
                Err(ProofError::PathLength { expected, found })
            );
        }
    }

    #[test]
    fn verify_bytes_checks_hash_and_length() {
        let bytes = vec![7u8; 65_536];
        let m = Manifest::new(65_536, 65_536, vec![ChunkId::of(&bytes)]).unwrap();
        let proof = m.prove(0).unwrap();
        assert_eq!(proof.verify_bytes(m.id(), &bytes), Ok(()));
        assert!(matches!(
            proof.verify_bytes(m.id(), &bytes[1..]),
            Err(ProofError::WrongLength {
                expected: 65_536,
                found: 65_535
            })
        ));

        let mut wrong = bytes;
        wrong[9] ^= 1;
        assert!(matches!(
            proof.verify_bytes(m.id(), &wrong),
            Err(ProofError::WrongBytes { .. })
        ));
    }

    proptest! {
        #[test]
        fn modified_proof_is_rejected(n in 1u64..64, pick: u64, what in 0..5, at: usize) {
            let m = manifest_with_chunk_count(n);
            let mut proof = m.prove((pick % n) as usize).unwrap();
            match what {
                0 => proof.size += 1,
                1 => proof.chunk_size += 1,
                2 => proof.index = (proof.index + 1 + at as u64 % 7) % (n + 8),
                3 => proof.chunk.0[at % 32] ^= 1,
                _ if proof.path.is_empty() => proof.version += 1,
                _ => { let i = at % proof.path.len(); proof.path[i][at % 32] ^= 1; }
            }

            if proof != m.prove((pick % n) as usize).unwrap() {
                prop_assert!(proof.verify(m.id()).is_err());
            }
        }
    }
}
