//! Decides whether a gateway sends a chunk as shards directly to the data nodes, or whole to a primary.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wmall_proto::Role;

/// One in this many chunks, starting with the first, is sent whole to a primary data node instead
/// of as shards. The primary then computes the shards too, which checks the gateway's erasure
/// coding.
const CHUNKS_PER_ENCODING_CHECK: u64 = 32;
/// Memory limit for the shards that are being sent directly. Beyond it, chunks are sent whole to a
/// primary data node instead.
const MAX_SHARD_BYTES_IN_FLIGHT: usize = 160 << 20;

pub(crate) struct DirectShardPolicy {
    is_enabled: AtomicBool,
    chunks: AtomicU64,
    memory: Arc<Semaphore>,
}

impl DirectShardPolicy {
    pub(crate) fn new(role: Role) -> Self {
        Self {
            is_enabled: (role == Role::Gateway).into(),
            chunks: 0.into(),
            memory: Semaphore::new(MAX_SHARD_BYTES_IN_FLIGHT).into(),
        }
    }

    /// Reserves memory for a chunk's shards. Returns `None` if the chunk has to go to a primary.
    pub(crate) fn try_reserve_shard_memory(&self, bytes: u32) -> Option<OwnedSemaphorePermit> {
        let is_checked = self
            .chunks
            .fetch_add(1, Relaxed)
            .is_multiple_of(CHUNKS_PER_ENCODING_CHECK);
        if is_checked || !self.is_enabled.load(Relaxed) {
            return None;
        }

        self.memory.clone().try_acquire_many_owned(bytes).ok()
    }

    /// Disables direct sending after two encodings of a chunk differed. If one encoding came from a
    /// data node, either side may be at fault.
    pub(crate) fn record_mismatch(&self) {
        if self.is_enabled.swap(false, Relaxed) {
            tracing::error!(
                name: "a_primary_encoded_other_shards",
                "two encodings of a chunk differ; until a restart, data nodes check every chunk of this \
                 gateway; run `wmall verify` on recent uploads"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn primaries_check_sample_then_all_after_mismatch() {
        let checked = |direct: &DirectShardPolicy| {
            Vec::from_iter((0..64).filter(|_| direct.try_reserve_shard_memory(1).is_none()))
        };
        let gateway = DirectShardPolicy::new(Role::Gateway);
        assert_eq!(checked(&gateway), [0, 32]);

        gateway.record_mismatch();
        assert_eq!(checked(&gateway).len(), 64);
        assert_eq!(checked(&DirectShardPolicy::new(Role::Admin)).len(), 64);
    }
}
