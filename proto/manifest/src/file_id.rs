//! The id of a file: the hash of its size, its chunk size and the Merkle root of its chunks.

use wmall_proto::FileId;
use wmall_proto::chunk::{MAX_CHUNK_SIZE, MIN_CHUNK_SIZE};

use crate::error::ManifestError;

/// Domain separator of the file id.
const DOMAIN_SEPARATOR: &[u8] = b"wmall.file.v1";

/// Returns `chunk_size` if it is valid.
///
/// # Errors
///
/// Fails with [`ManifestError::ChunkSize`] if it is outside `MIN_CHUNK_SIZE..=MAX_CHUNK_SIZE`.
pub fn check_chunk_size(chunk_size: u32) -> Result<u32, ManifestError> {
    if (MIN_CHUNK_SIZE..=MAX_CHUNK_SIZE).contains(&chunk_size) {
        Ok(chunk_size)
    } else {
        Err(ManifestError::ChunkSize(chunk_size))
    }
}

/// Returns the length in bytes of chunk `index` of a file, or 0 past the end.
pub(crate) fn chunk_length(size: u64, chunk_size: u32, index: u64) -> u32 {
    let start = index.saturating_mul(u64::from(chunk_size));
    size.saturating_sub(start).min(u64::from(chunk_size)) as u32
}

/// Computes a file id as `H("wmall.file.v1" ‖ size ‖ chunk_size ‖ merkle_root)`, with little-endian numbers.
pub fn file_id(size: u64, chunk_size: u32, root: &[u8; 32]) -> FileId {
    let mut hasher = blake3::Hasher::new();
    hasher.update(DOMAIN_SEPARATOR);
    hasher.update(&size.to_le_bytes());
    hasher.update(&chunk_size.to_le_bytes());
    hasher.update(root);
    FileId(*hasher.finalize().as_bytes())
}
