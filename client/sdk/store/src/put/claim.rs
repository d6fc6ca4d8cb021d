//! Avoids sending a chunk that the cluster already stores.
//!
//! To *claim* a chunk is to include it in a file without sending its bytes. A chunk that is already
//! committed is just listed in the new commit, without receipts. A chunk that an interrupted upload
//! left on the data nodes is unknown to the metadata, so each of its disks is asked for a new
//! receipt. While read grants are enforced, a user who may not read every bucket has to ask the
//! disks for committed chunks too.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::chunk::{ChunkCommit, Shard};
use wmall_proto::grant::possession;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::rpc::{DataRequest, PutRequest, Query, QueryReply, Request, Response};
use wmall_proto::{ChunkId, ErrorCode, RpcError};

use super::chunk::{ChunkPut, ChunkReceipts};
use crate::map::SlotTarget;

/// Timeout for a data node to verify a stored piece and sign a receipt. After it, the chunk is sent instead.
const STORED_PIECE_RECEIPT_TIMEOUT: Duration = Duration::from_secs(3);

impl ChunkPut {
    /// Sends a chunk only to the slots that lack it. Also returns whether nothing had to be sent.
    pub(super) async fn upload_unless_already_stored(
        &self,
        id: ChunkId,
        chunk: GuardedBytes,
    ) -> Result<(ChunkCommit, bool), RpcError> {
        let bytes = chunk.unconfirmed();
        if self.is_committed(id).await {
            chunk.confirm()?;
            return Ok((
                ChunkReceipts::default().into_commit(id, bytes.len(), Vec::new()),
                true,
            ));
        }

        let (shards, digests) = self.encode_shards(&chunk)?;
        let topology = self.store.map.topology();
        let mut receipts = ChunkReceipts::default();
        let mut slots = Vec::new();
        if let Some((_, row)) = topology.row_of(self.pool, &id) {
            receipts.row_version = row.version;
            slots = self
                .store
                .nearest_first(self.store.map.write_targets(&topology, row))
                .await;
            slots.retain(|slot| !slot.is_unresponsive);
        }

        let row_version = receipts.row_version;
        let length = bytes.len() as u32;
        let claim = |slot: &SlotTarget| {
            let shard = digests.get(usize::from(slot.slot)).map(|&digest| Shard {
                digest,
                chunk_length: length,
            });
            let Self {
                upload, pool, ack, ..
            } = *self;
            let relay = Vec::new();
            let request = PutRequest {
                upload,
                pool,
                chunk: id,
                length,
                row_version,
                slot: slot.slot,
                relay,
                ack,
                shard,
            };
            let piece = shards.get(usize::from(slot.slot)).unwrap_or(&bytes);
            self.request_receipt_for_stored_piece(slot.clone(), request, piece)
        };

        // Ask one node whether it already has the chunk, and ask the others only if it does. Most
        // chunks are new, so this saves requests.
        if let Some((primary, others)) = slots.split_first() {
            self.add_receipts(&mut receipts, id, &digests, claim(primary).await);
            if !receipts.slots.is_empty() {
                self.add_receipts(
                    &mut receipts,
                    id,
                    &digests,
                    join_all(others.iter().map(claim)).await.concat(),
                );
            }
        }
        drop(shards);

        if receipts.slots.len() == slots.len() && self.is_durable(id, &receipts) {
            return Ok((receipts.into_commit(id, bytes.len(), digests), true));
        }
        Ok((
            self.send_until_durable(id, bytes, digests, receipts)
                .await?,
            false,
        ))
    }

    /// Returns whether the metadata already lists the chunk in this pool. A stale response is
    /// harmless, because the metadata nodes check again when the file is committed. An error counts
    /// as "no".
    async fn is_committed(&self, chunk: ChunkId) -> bool {
        let query = Query::Known {
            pool: self.pool,
            chunk,
        };
        matches!(
            self.store.read_stale(query).await,
            Ok(QueryReply::Known(true))
        )
    }

    /// Returns the slot's receipt if the slot stores the piece. Any error counts as "not stored",
    /// including the error from an older release that does not know the call.
    async fn request_receipt_for_stored_piece(
        &self,
        slot: SlotTarget,
        request: PutRequest,
        piece: &Bytes,
    ) -> Vec<SignedReceipt> {
        let endpoint = &self.store.endpoint;
        let plain = DataRequest::ClaimPiece(request.clone()).into();
        let mut response = endpoint
            .call(&slot.target, &plain, STORED_PIECE_RECEIPT_TIMEOUT)
            .await;

        // A node that enforces read grants denies the claim until the client proves that it has the
        // piece's bytes. It does so only if it stores the piece, so waiting for the denial avoids
        // computing proofs for new chunks.
        if response
            .as_ref()
            .is_err_and(|error| error.code == ErrorCode::Denied)
        {
            let proof = possession(&endpoint.peer().actor(), piece).into();
            response = endpoint
                .call(
                    &slot.target,
                    &Request::Proven(proof, request),
                    STORED_PIECE_RECEIPT_TIMEOUT,
                )
                .await;
        }

        match response {
            Ok(Response::Put(outcome)) => outcome.receipts,
            Err(error) if error.code.is_transient() => {
                self.store.map.avoid_after_failure(&slot, error.code);
                Vec::new()
            }
            _ => Vec::new(),
        }
    }
}
