//! Verifies a large file's id from summaries of its full parts, without all of its chunk ids.
//!
//! This works because [`MAX_CHUNKS_PER_COMMIT`] is a power of two: the RFC 9162 tree over all chunks equals
//! the tree over the roots of aligned runs of that many chunks.

use rs_merkle::MerkleTree;
use wmall_proto::chunk::MAX_CHUNKS_PER_COMMIT;
use wmall_proto::{ChunkId, FileId};

use crate::block::{Block, has_blocks};
use crate::error::ManifestError;
use crate::file_id::{check_chunk_size, chunk_length, file_id};
use crate::merkle::{NodeHasher, empty_root, merkle_root};

/// Summary of one full part of a file, which is a run of `MAX_CHUNKS_PER_COMMIT` consecutive
/// chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartSum {
    /// Merkle root over the part's chunk ids.
    pub root: [u8; 32],
    /// Id of the manifest block that lists the part's chunk ids.
    pub block: ChunkId,
}

/// A manifest in which full parts are replaced by their summaries. The chunk count always matches the size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outline {
    size: u64,
    chunk_size: u32,
    parts: Vec<PartSum>,
    rest: Vec<ChunkId>,
    root: [u8; 32],
}

/// Returns the number of full parts (runs of `MAX_CHUNKS_PER_COMMIT` chunks) in a file of `chunks`
/// chunks. The run that contains the file's last chunk is never counted, even if it is complete.
pub fn full_parts(chunks: u64) -> u64 {
    chunks.saturating_sub(1) / MAX_CHUNKS_PER_COMMIT as u64
}

impl Outline {
    /// Creates an outline and verifies that it hashes to `id`.
    ///
    /// # Errors
    ///
    /// Fails if the chunk size is out of bounds, if the number of parts or chunks does not match `size`, or
    /// if the id does not match.
    pub fn verified(
        id: FileId,
        size: u64,
        chunk_size: u32,
        parts: Vec<PartSum>,
        rest: Vec<ChunkId>,
    ) -> Result<Self, ManifestError> {
        check_chunk_size(chunk_size)?;
        let expected = size.div_ceil(u64::from(chunk_size));
        let found = parts.len() as u64 * MAX_CHUNKS_PER_COMMIT as u64 + rest.len() as u64;
        if found != expected || parts.len() as u64 != full_parts(expected) {
            return Err(ManifestError::ChunkCount {
                size,
                chunk_size,
                expected,
                found,
            });
        }

        let mut roots: Vec<[u8; 32]> = parts.iter().map(|part| part.root).collect();
        if !rest.is_empty() {
            roots.push(merkle_root(&rest));
        }
        let root = MerkleTree::<NodeHasher>::from_leaves(&roots)
            .root()
            .unwrap_or_else(empty_root);

        match file_id(size, chunk_size, &root) {
            found if found == id => Ok(Self {
                size,
                chunk_size,
                parts,
                rest,
                root,
            }),
            found => Err(ManifestError::WrongFile {
                expected: id,
                found,
            }),
        }
    }

    /// Returns the Merkle root over all chunks of the file.
    pub fn root(&self) -> &[u8; 32] {
        &self.root
    }

    /// Returns the length in bytes of one of the chunks that follow the file's full parts. `index`
    /// 0 is the first of these chunks. Returns 0 past the end of the file.
    pub fn rest_length(&self, index: usize) -> u32 {
        let first = self.parts.len() * MAX_CHUNKS_PER_COMMIT;
        chunk_length(self.size, self.chunk_size, (first + index) as u64)
    }

    /// Returns the id of the file's root block, or `None` if the file needs no blocks.
    pub fn root_block(&self) -> Option<ChunkId> {
        has_blocks(self.size, self.chunk_size).then(|| {
            let parts = self.parts.iter().map(|part| part.block).collect();
            let rest = self.rest.clone();
            let root = Block::Root {
                size: self.size,
                chunk_size: self.chunk_size,
                parts,
                rest,
            };
            ChunkId::of(&root.encode())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Manifest;
    use wmall_proto::chunk::MIN_CHUNK_SIZE;

    #[test]
    fn outline_matches_manifest() {
        const CHUNKS_PER_FULL_PART: usize = MAX_CHUNKS_PER_COMMIT;
        for count in [
            0,
            1,
            2,
            CHUNKS_PER_FULL_PART - 1,
            CHUNKS_PER_FULL_PART,
            CHUNKS_PER_FULL_PART + 1,
            2 * CHUNKS_PER_FULL_PART,
            2 * CHUNKS_PER_FULL_PART + 3,
            5 * CHUNKS_PER_FULL_PART + 1,
        ] {
            let chunks: Vec<ChunkId> = (0..count as u64)
                .map(|n| ChunkId::of(&n.to_le_bytes()))
                .collect();
            let size = (count as u64 * u64::from(MIN_CHUNK_SIZE)).saturating_sub(7);
            let manifest = Manifest::new(size, MIN_CHUNK_SIZE, chunks.clone()).unwrap();
            let blocks = manifest.block_ids();

            let full = full_parts(count as u64) as usize;
            let (in_parts, rest) = chunks.split_at(full * CHUNKS_PER_FULL_PART);
            let sums = in_parts.chunks(CHUNKS_PER_FULL_PART).zip(&blocks);
            let parts = sums
                .map(|(ids, block)| PartSum {
                    root: merkle_root(ids),
                    block: *block,
                })
                .collect();

            let outline =
                Outline::verified(manifest.id(), size, MIN_CHUNK_SIZE, parts, rest.to_vec())
                    .unwrap();
            assert_eq!(outline.root(), manifest.root(), "{count} chunks");
            assert_eq!(
                outline.root_block(),
                blocks.last().copied(),
                "{count} chunks"
            );
            if !rest.is_empty() {
                let last = rest.len() - 1;
                assert_eq!(
                    outline.rest_length(last),
                    manifest.chunk_length(count - 1),
                    "{count} chunks"
                );
            }
        }
    }

    #[test]
    fn outline_with_wrong_count_or_order_is_rejected() {
        let chunks: Vec<ChunkId> = (0..3u8).map(|n| ChunkId::of(&[n])).collect();
        let size = 3 * u64::from(MIN_CHUNK_SIZE);
        let id = Manifest::new(size, MIN_CHUNK_SIZE, chunks.clone())
            .unwrap()
            .id();
        let verified = |parts, rest| Outline::verified(id, size, MIN_CHUNK_SIZE, parts, rest);
        assert!(verified(vec![], chunks.clone()).is_ok());

        let part = PartSum {
            root: merkle_root(&chunks),
            block: chunks[0],
        };
        assert!(matches!(
            verified(vec![part], chunks.clone()),
            Err(ManifestError::ChunkCount { .. })
        ));
        assert!(matches!(
            verified(vec![], chunks[..2].to_vec()),
            Err(ManifestError::ChunkCount { .. })
        ));

        let reversed = chunks.iter().rev().copied().collect();
        assert!(matches!(
            verified(vec![], reversed),
            Err(ManifestError::WrongFile { .. })
        ));
    }
}
