//! Tracks the shards that are being written. They are not indexed yet, so the index cannot stop a
//! different shard from overwriting them.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_proto::chunk::PieceDigest;
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ErrorCode, RpcError};

use super::piece::PieceHeader;

/// The digest and the number of writers, by chunk and slot.
type ShardWritesBySlot = HashMap<(PoolChunk, u8), (PieceDigest, usize)>;

#[derive(Default)]
pub(crate) struct ShardsInFlight(Mutex<ShardWritesBySlot>);

/// Guard for a write in progress. While it exists, a different shard for the same slot is rejected.
pub(crate) struct ShardWrite<'a> {
    all: &'a ShardsInFlight,
    key: (PoolChunk, u8),
}

impl ShardsInFlight {
    fn lock_writes(&self) -> MutexGuard<'_, ShardWritesBySlot> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers the write of a shard, or fails if the slot is receiving a different shard. Returns
    /// `None` for a replica, which needs no guard. Call this before looking the piece up in the
    /// index.
    pub(crate) fn begin_write(
        &self,
        header: &PieceHeader,
    ) -> Result<Option<ShardWrite<'_>>, RpcError> {
        let Some(shard) = header.shard else {
            return Ok(None);
        };
        let key = (header.key(), header.slot);

        let mut writes = self.lock_writes();
        let (digest, writers) = writes.entry(key).or_insert((shard.digest, 0));
        if *digest != shard.digest {
            let reason = format!(
                "slot {} of chunk {} is receiving a different shard",
                header.slot, header.chunk
            );
            return Err(RpcError::new(ErrorCode::BadReceipt, reason));
        }

        *writers += 1;
        Ok(Some(ShardWrite { all: self, key }))
    }
}

impl Drop for ShardWrite<'_> {
    fn drop(&mut self) {
        if let Entry::Occupied(mut write) = self.all.lock_writes().entry(self.key) {
            write.get_mut().1 -= 1;
            if write.get().1 == 0 {
                write.remove();
            }
        }
    }
}
