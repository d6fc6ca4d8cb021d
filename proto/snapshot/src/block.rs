//! Blocks, the units in which a snapshot is stored, sent and verified.

use std::sync::LazyLock;

use wmall_manifest::{file_id, merkle_root};
use wmall_proto::{ChunkId, FileId};

use crate::error::FormatError;

/// The maximum size of a block. Only the last block of a file is shorter.
pub const BLOCK_BYTES: u64 = 4 << 20;
/// A file with more blocks keeps their ids in lists of this length, which are blocks themselves.
pub const IDS_PER_LIST: u64 = 1024;

/// Returns the id of a block. It is the CID of a file with this content, so a block can be read without its name.
pub fn block_id(block: &[u8]) -> FileId {
    let root = merkle_root(&[ChunkId::of(block)]);
    file_id(block.len() as u64, BLOCK_BYTES as u32, &root)
}

/// Returns the id of a full block of zeros, as in the holes of a sparse file.
pub fn zero_block_id() -> FileId {
    static ID: LazyLock<FileId> = LazyLock::new(|| block_id(&vec![0; BLOCK_BYTES as usize]));
    *ID
}

pub fn encode_list(ids: &[FileId]) -> Vec<u8> {
    ids.iter().flat_map(|id| id.0).collect()
}

/// Decodes a list that must have `count` ids.
pub fn decode_list(block: &[u8], count: u64) -> Result<Vec<FileId>, FormatError> {
    match block.as_chunks() {
        (ids, []) if ids.len() as u64 == count => Ok(ids.iter().copied().map(FileId).collect()),
        _ => Err(FormatError::malformed("a block list has the wrong length")),
    }
}
