//! Stores and checks the shard digests of chunks in erasure-coded pools.
//!
//! A slot's digest is fixed when a receipt for that slot is first committed. Encoding is deterministic, so
//! any later digest that differs is wrong. A slot without a receipt, or whose shard a metadata rebuild did
//! not find, has [`UNKNOWN_DIGEST`] until its disk has reconstructed the shard and verified it against the
//! chunk ID.

use wmall_kv::StoreError;
use wmall_proto::chunk::{PieceDigest, UNKNOWN_DIGEST};
use wmall_proto::rpc::DoubtedPiece;
use wmall_proto::{ChunkId, ErrorCode, PoolId, RpcError, Scheme};

use crate::context::{CommandError, Context};
use crate::txn::decode;
use crate::{State, keys};

impl Context<'_> {
    /// Validates a chunk's shard digests: one per slot, or none in a replicated pool. For the slots in
    /// `held`, which have receipts, the digest must be known and match any that is already stored.
    pub(crate) fn check_shard_digests(
        &self,
        pool: PoolId,
        scheme: Scheme,
        chunk: &ChunkId,
        digests: &[PieceDigest],
        held: &[u8],
    ) -> Result<(), CommandError> {
        let wanted = if scheme.is_striped() {
            scheme.width()
        } else {
            0
        };
        if digests.len() != wanted {
            let reason = format!(
                "chunk {chunk} has {} shard digests, but {wanted} are required",
                digests.len()
            );
            return Err(RpcError::new(ErrorCode::BadRequest, reason).into());
        }
        if wanted == 0 {
            return Ok(());
        }

        let stored: Option<Vec<PieceDigest>> =
            self.txn.get(&keys::shard_digests_key(pool, chunk))?;
        let differs = |slot: &&u8| {
            let slot = usize::from(**slot);
            let known = stored.as_deref().unwrap_or_default();
            let known = known.get(slot).filter(|d| **d != UNKNOWN_DIGEST);
            digests[slot] == UNKNOWN_DIGEST || known.is_some_and(|known| *known != digests[slot])
        };
        if let Some(slot) = held.iter().find(differs) {
            let reason = format!(
                "the digest for slot {slot} of chunk {chunk} does not match the committed shard"
            );
            return Err(RpcError::new(ErrorCode::BadReceipt, reason).into());
        }
        Ok(())
    }

    /// Returns whether `digest` is valid for this slot's piece. If the slot's digest is still unknown, stores
    /// `digest` and accepts it.
    pub(crate) fn verify_or_record_digest(
        &mut self,
        pool: PoolId,
        chunk: &ChunkId,
        slot: u8,
        digest: &PieceDigest,
    ) -> Result<bool, CommandError> {
        let key = keys::shard_digests_key(pool, chunk);
        let Some(mut stored): Option<Vec<PieceDigest>> = self.txn.get(&key)? else {
            return Ok(*digest == chunk.0);
        };
        let Some(known) = stored.get_mut(usize::from(slot)) else {
            return Ok(false);
        };

        if *known == UNKNOWN_DIGEST {
            *known = *digest;
            self.txn.put(key, &stored);
            return Ok(true);
        }
        Ok(known == digest)
    }
}

impl State {
    /// Returns whether the committed digest of this shard differs from the reported one. False if the
    /// committed digest is unknown.
    pub fn contradicts(&self, piece: &DoubtedPiece) -> Result<bool, StoreError> {
        let _read_guard = self.read();
        let committed = self.digests(piece.key.pool, &piece.key.chunk)?;
        let committed = committed.get(usize::from(piece.slot));
        Ok(committed.is_some_and(|digest| *digest != UNKNOWN_DIGEST && *digest != piece.digest))
    }

    /// Returns a chunk's shard digests. The list is empty in a replicated pool.
    pub fn digests(&self, pool: PoolId, chunk: &ChunkId) -> Result<Vec<PieceDigest>, StoreError> {
        let stored = self.store.get(&keys::shard_digests_key(pool, chunk))?;
        Ok(stored
            .map(|bytes| decode(&bytes))
            .transpose()?
            .unwrap_or_default())
    }
}
