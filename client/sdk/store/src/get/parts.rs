//! Verifies a chunk that consists of several buffers.

use bytes::Bytes;
use wmall_manifest::PartHasher;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::ChunkId;

pub(super) fn digest_of(parts: &[GuardedBytes]) -> [u8; 32] {
    let mut hasher = PartHasher::default();
    for part in parts {
        hasher.update(&part.unconfirmed());
    }
    hasher.finish()
}

/// Guards decoded bytes, and returns them if they are the chunk.
pub(super) fn guard_and_verify(parts: Vec<Bytes>, chunk: ChunkId) -> Option<Vec<GuardedBytes>> {
    let parts = Vec::from_iter(parts.into_iter().flat_map(GuardedBytes::blocks_of));
    (digest_of(&parts) == chunk.0).then_some(parts)
}
