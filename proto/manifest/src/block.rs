//! Manifest blocks: a file's manifest stored as chunks, so that files can be found again if the metadata is
//! lost.
//!
//! There is one *part* block for every full run of [`MAX_CHUNKS_PER_COMMIT`] chunk ids, and a *root* block
//! with the ids of the parts, the remaining chunk ids, the size and the chunk size. Blocks depend only on the
//! manifest, so a file always has the same blocks. A file of one chunk at the default chunk size needs none,
//! because its id follows from that chunk. The layout is in `proto/FORMAT.md`.

use wmall_proto::chunk::{DEFAULT_CHUNK_SIZE, MAX_CHUNKS_PER_COMMIT};
use wmall_proto::{ChunkId, FileId};

use crate::error::ManifestError;
use crate::file_id::check_chunk_size;
use crate::manifest::Manifest;

const MAGIC: &[u8; 8] = b"WMALLMAN";
const VERSION: u8 = 1;
/// Length in bytes of every block's header: magic, version, kind, and zero padding to a multiple of 8.
const HEADER_BYTES: usize = 16;
const KIND_PART: u8 = 1;
const KIND_ROOT: u8 = 2;
/// Length in bytes of the fields after a root block's header: size, chunk size and number of parts.
const ROOT_FIELDS_BYTES: usize = 16;
/// Maximum number of part blocks that a root block may list. An upload has the same limit on its
/// parts.
const MAX_PARTS: usize = 1024;

/// A decoded manifest block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Block {
    /// Ids of exactly [`MAX_CHUNKS_PER_COMMIT`] chunks.
    Part(Vec<ChunkId>),
    /// The top-level block, which describes the whole file.
    Root {
        /// Size of the file in bytes.
        size: u64,
        /// Size in bytes of every chunk except the last.
        chunk_size: u32,
        /// Ids of the part blocks, in order.
        parts: Vec<ChunkId>,
        /// Ids of the chunks after the last part.
        rest: Vec<ChunkId>,
    },
}

/// Returns true if a file of this size and chunk size has manifest blocks.
pub fn has_blocks(size: u64, chunk_size: u32) -> bool {
    chunk_size != DEFAULT_CHUNK_SIZE || size == 0 || size > u64::from(chunk_size)
}

/// Returns true if a piece of this length could be a manifest block. The length alone rules out almost all
/// other pieces.
pub fn may_be_block(length: u32) -> bool {
    const PART_BLOCK_BYTES: usize = HEADER_BYTES + 32 * MAX_CHUNKS_PER_COMMIT;
    const MAX_ROOT_BLOCK_BYTES: usize =
        HEADER_BYTES + ROOT_FIELDS_BYTES + 32 * (MAX_PARTS + MAX_CHUNKS_PER_COMMIT);
    let length = length as usize;
    let root = (HEADER_BYTES + ROOT_FIELDS_BYTES..=MAX_ROOT_BLOCK_BYTES).contains(&length)
        && (length - HEADER_BYTES - ROOT_FIELDS_BYTES).is_multiple_of(32);
    length == PART_BLOCK_BYTES || root
}

/// Returns true if `bytes` starts with the magic and version of a manifest block.
pub fn begins_block(bytes: &[u8]) -> bool {
    bytes.len() >= HEADER_BYTES && bytes.starts_with(MAGIC) && bytes[8] == VERSION
}

impl Block {
    /// Encodes the block for storage.
    pub fn encode(&self) -> Vec<u8> {
        let (kind, lists): (u8, [&[ChunkId]; 2]) = match self {
            Self::Part(chunks) => (KIND_PART, [chunks, &[]]),
            Self::Root { parts, rest, .. } => (KIND_ROOT, [parts, rest]),
        };

        let mut out = MAGIC.to_vec();
        out.extend_from_slice(&[VERSION, kind, 0, 0, 0, 0, 0, 0]);
        if let Self::Root {
            size,
            chunk_size,
            parts,
            ..
        } = self
        {
            out.extend_from_slice(&size.to_le_bytes());
            out.extend_from_slice(&chunk_size.to_le_bytes());
            out.extend_from_slice(&(parts.len() as u32).to_le_bytes());
        }

        lists
            .iter()
            .flat_map(|l| l.iter())
            .for_each(|id| out.extend_from_slice(&id.0));
        out
    }

    /// Decodes a block. Returns `None` if `bytes` is not a valid block.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (head, body) = bytes.split_first_chunk::<HEADER_BYTES>()?;
        if head[..8] != *MAGIC || head[8] != VERSION || head[10..] != [0; 6] {
            return None;
        }

        match head[9] {
            KIND_PART => {
                (body.len() == 32 * MAX_CHUNKS_PER_COMMIT).then_some(Self::Part(decode_ids(body)?))
            }
            KIND_ROOT => {
                let (numbers, body) = body.split_first_chunk::<ROOT_FIELDS_BYTES>()?;
                let (size, numbers) = numbers.split_first_chunk::<8>()?;
                let (chunk_size, parts) = numbers.split_first_chunk::<4>()?;
                let parts = u32::from_le_bytes(parts.try_into().ok()?) as usize;

                let mut parts_and_rest = decode_ids(body)?;
                if parts > MAX_PARTS || parts > parts_and_rest.len() {
                    return None;
                }

                let rest = parts_and_rest.split_off(parts);
                let size = u64::from_le_bytes(*size);
                let chunk_size = u32::from_le_bytes(*chunk_size);
                (rest.len() <= MAX_CHUNKS_PER_COMMIT).then_some(Self::Root {
                    size,
                    chunk_size,
                    parts: parts_and_rest,
                    rest,
                })
            }
            _ => None,
        }
    }
}

fn decode_ids(bytes: &[u8]) -> Option<Vec<ChunkId>> {
    let (ids, []) = bytes.as_chunks::<32>() else {
        return None;
    };
    Some(ids.iter().copied().map(ChunkId).collect())
}

impl Manifest {
    /// Returns the encoded root block, or `None` if the file needs no blocks. `parts` are the ids of the part
    /// blocks, in order.
    pub fn root_block(&self, parts: Vec<ChunkId>) -> Option<Vec<u8>> {
        let full = parts.len() * MAX_CHUNKS_PER_COMMIT;
        let root = Block::Root {
            size: self.size(),
            chunk_size: self.chunk_size(),
            parts,
            rest: self.chunks().get(full..)?.to_vec(),
        };
        has_blocks(self.size(), self.chunk_size()).then(|| root.encode())
    }

    /// Returns all encoded blocks with the root last. Empty if the file needs no blocks.
    pub fn blocks(&self) -> Vec<Vec<u8>> {
        if !has_blocks(self.size(), self.chunk_size()) {
            return Vec::new();
        }

        let chunks = self.chunks();
        // Only complete groups of `MAX_CHUNKS_PER_COMMIT` ids become part blocks. The group with
        // the file's last chunk stays in the root block even if it is complete, because an upload
        // sends that chunk in its final commit.
        let full = chunks.len().saturating_sub(1) / MAX_CHUNKS_PER_COMMIT * MAX_CHUNKS_PER_COMMIT;
        let parts = chunks[..full]
            .chunks(MAX_CHUNKS_PER_COMMIT)
            .map(|c| Block::Part(c.to_vec()).encode());
        let mut blocks: Vec<Vec<u8>> = parts.collect();

        let ids = blocks.iter().map(|b| ChunkId::of(b)).collect();
        blocks.extend(self.root_block(ids));
        blocks
    }

    /// Returns the chunk ids of the blocks, with the root last.
    pub fn block_ids(&self) -> Vec<ChunkId> {
        self.blocks().iter().map(|b| ChunkId::of(b)).collect()
    }

    /// Reconstructs a manifest from its root block. `part` looks up a part block by id.
    ///
    /// Returns `Ok(None)` if `root` is not a root block, or if a part is missing or is not a part block.
    ///
    /// # Errors
    ///
    /// Fails if the root's chunk size is out of bounds, or its chunk count does not match its size.
    pub fn from_root(
        root: &Block,
        mut part: impl FnMut(&ChunkId) -> Option<Block>,
    ) -> Result<Option<Self>, ManifestError> {
        let Block::Root {
            size,
            chunk_size,
            parts,
            rest,
        } = root
        else {
            return Ok(None);
        };

        // The root is untrusted, so validate it before collecting any parts.
        check_chunk_size(*chunk_size)?;
        let expected = size.div_ceil(u64::from(*chunk_size));
        let found = (parts.len() * MAX_CHUNKS_PER_COMMIT + rest.len()) as u64;
        if expected != found {
            return Err(ManifestError::ChunkCount {
                size: *size,
                chunk_size: *chunk_size,
                expected,
                found,
            });
        }

        let mut chunks = Vec::new();
        for id in parts {
            match part(id) {
                Some(Block::Part(ids)) => chunks.extend(ids),
                _ => return Ok(None),
            }
        }
        chunks.extend_from_slice(rest);
        Self::new(*size, *chunk_size, chunks).map(Some)
    }
}

/// Returns the id of the file that consists of only this chunk, at the default chunk size. Returns `None` if
/// `length` is 0 or exceeds that size.
pub fn file_of_one_chunk(chunk: ChunkId, length: u32) -> Option<FileId> {
    if length == 0 || length > DEFAULT_CHUNK_SIZE {
        return None;
    }
    Manifest::new(u64::from(length), DEFAULT_CHUNK_SIZE, vec![chunk])
        .ok()
        .map(|m| m.id())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::HashMap;
    use wmall_proto::chunk::MIN_CHUNK_SIZE;

    fn manifest_with_chunk_count(count: usize) -> Manifest {
        let chunks = (0..count).map(|i| ChunkId::of(&i.to_le_bytes())).collect();
        Manifest::new(
            count as u64 * u64::from(MIN_CHUNK_SIZE),
            MIN_CHUNK_SIZE,
            chunks,
        )
        .unwrap()
    }

    #[test]
    fn manifest_round_trips_through_blocks() {
        let m = MAX_CHUNKS_PER_COMMIT;
        for (count, blocks) in [
            (0, 1),
            (1, 1),
            (m, 1),
            (m + 1, 2),
            (2 * m, 2),
            (2 * m + 1, 3),
        ] {
            let manifest = manifest_with_chunk_count(count);
            let stored: HashMap<ChunkId, Vec<u8>> = manifest
                .blocks()
                .into_iter()
                .map(|b| (ChunkId::of(&b), b))
                .collect();
            assert_eq!(stored.len(), blocks, "{count} chunks");

            for block in stored.values() {
                assert!(may_be_block(block.len() as u32) && begins_block(block));
                assert_eq!(Block::decode(block).unwrap().encode(), *block);
            }

            let root = Block::decode(&stored[manifest.block_ids().last().unwrap()]).unwrap();
            let found = Manifest::from_root(&root, |id| Block::decode(stored.get(id)?)).unwrap();
            assert_eq!(found, Some(manifest));

            let none = Manifest::from_root(&root, |_| None).unwrap();
            assert_eq!(none.is_some(), blocks == 1, "a part is missing");
        }
    }

    #[test]
    fn one_chunk_file_has_no_manifest_block() {
        let chunk = ChunkId::of(b"x");
        let one = Manifest::new(1, DEFAULT_CHUNK_SIZE, vec![chunk]).unwrap();
        assert!(one.blocks().is_empty());
        assert_eq!(file_of_one_chunk(chunk, 1), Some(one.id()));

        assert!(!has_blocks(
            u64::from(DEFAULT_CHUNK_SIZE),
            DEFAULT_CHUNK_SIZE
        ));
        assert!(has_blocks(
            u64::from(DEFAULT_CHUNK_SIZE) + 1,
            DEFAULT_CHUNK_SIZE
        ));
        assert!(
            has_blocks(0, DEFAULT_CHUNK_SIZE),
            "the empty file has no chunk that could stand for it"
        );
        assert!(
            has_blocks(1, MIN_CHUNK_SIZE),
            "another chunk size is another file"
        );
    }

    #[test]
    fn layout_is_pinned() {
        let chunks = vec![ChunkId([1; 32]), ChunkId([2; 32])];
        let manifest = Manifest::new(100_000, MIN_CHUNK_SIZE, chunks).unwrap();
        let blocks = manifest.blocks();

        let mut expected = b"WMALLMAN\x01\x02\0\0\0\0\0\0".to_vec();
        expected.extend_from_slice(&[0xa0, 0x86, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0]);
        expected.extend_from_slice(&[1; 32]);
        expected.extend_from_slice(&[2; 32]);
        assert_eq!(blocks, [expected]);
    }

    proptest! {
        #[test]
        fn any_bytes_are_a_block_or_none(mut bytes in proptest::collection::vec(any::<u8>(), 0..300), real in any::<bool>()) {
            if real {
                bytes.splice(0..0, *b"WMALLMAN\x01\x02\0\0\0\0\0\0");
            }
            if let Some(block) = Block::decode(&bytes) {
                prop_assert_eq!(block.encode(), bytes);
            }
        }
    }
}
