//! Decides whether a gateway sends a chunk as shards directly to the data nodes, or whole to a primary.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wmall_proto::Role;

/// One in this many chunks, starting with the first, is sent whole to a primary data node instead
/// of as shards. The primary then computes the shards too, which checks the gateway's erasure
/// coding.
const CHECK_EVERY: u64 = 32;
/// Memory limit for the shards that are being sent directly. Beyond it, chunks are sent whole to a
/// primary data node instead.
const MEMORY_BYTES: usize = 160 << 20;

pub(crate) struct DirectShards {
    is_enabled: AtomicBool,
    chunks: AtomicU64,
    memory: Arc<Semaphore>,
}

impl DirectShards {
    pub(crate) fn new(role: Role) -> Self {
        Self {
            is_enabled: (role == Role::Gateway).into(),
            chunks: 0.into(),
            memory: Semaphore::new(MEMORY_BYTES).into(),
        }
    }

    /// Reserves memory for a chunk's shards. Returns `None` if the chunk has to go to a primary.
    pub(crate) fn admit(&self, bytes: u32) -> Option<OwnedSemaphorePermit> {
        let is_checked = self
            .chunks
            .fetch_add(1, Relaxed)
            .is_multiple_of(CHECK_EVERY);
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
        let checked =
            |direct: &DirectShards| Vec::from_iter((0..64).filter(|_| direct.admit(1).is_none()));
        let gateway = DirectShards::new(Role::Gateway);
        assert_eq!(checked(&gateway), [0, 32]);

        gateway.record_mismatch();
        assert_eq!(checked(&gateway).len(), 64);
        assert_eq!(checked(&DirectShards::new(Role::Admin)).len(), 64);
    }
}
