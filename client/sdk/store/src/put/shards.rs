//! Sends each shard of a chunk to its own node. This is only a first attempt: retries go through a primary.

use std::sync::Arc;

use bytes::Bytes;
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_manifest::Stripe;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::chunk::{ChunkCommit, PieceDigest, Shard};
use wmall_proto::rpc::PutRequest;
use wmall_proto::{ChunkId, PgRow, RpcError, Topology};
use wmall_tasks::SpawnBoxed;
use wmall_transport::progress::{Progress, STRAGGLER_GRACE, inherit};

use super::chunk::{ChunkPut, ChunkReceipts};
use crate::map::SlotTarget;

/// Why a chunk's shards were not sent directly to their nodes. The whole chunk is then sent to a
/// primary data node instead.
enum DirectSendError {
    /// This client, the pool or the network is not suited to direct shards.
    Unsuitable,
    /// The shards failed their parity check, so their digests may be wrong too.
    Corrupt,
}

impl ChunkPut {
    /// Sends a chunk, as shards if this client may do so.
    pub(super) async fn upload_chunk(
        &self,
        id: ChunkId,
        chunk: GuardedBytes,
    ) -> Result<ChunkCommit, RpcError> {
        let bytes = chunk.unconfirmed();
        let (shards, digests) = self.encode_shards(&chunk)?;
        let sent = Box::pin(self.send_shards(id, bytes.len() as u32, shards, &digests)).await;

        match sent {
            Ok(receipts) if self.is_durable(id, &receipts) => {
                Ok(receipts.into_commit(id, bytes.len(), digests))
            }
            Ok(receipts) => self.send_until_durable(id, bytes, digests, receipts).await,
            Err(DirectSendError::Unsuitable) => {
                self.send_until_durable(id, bytes, digests, ChunkReceipts::default())
                    .await
            }
            Err(DirectSendError::Corrupt) => {
                let (_, digests) = self.encode_shards(&chunk)?;
                self.send_until_durable(id, bytes, digests, ChunkReceipts::default())
                    .await
            }
        }
    }

    async fn send_shards(
        &self,
        id: ChunkId,
        chunk_length: u32,
        shards: Vec<Bytes>,
        digests: &[PieceDigest],
    ) -> Result<ChunkReceipts, DirectSendError> {
        let store = &self.store;
        let length = shards.first().ok_or(DirectSendError::Unsuitable)?.len() as u32;
        let memory = store
            .direct_shards
            .try_reserve_shard_memory(length * shards.len() as u32);
        let memory = Arc::new(memory.ok_or(DirectSendError::Unsuitable)?);

        let topology = store.map.topology();
        let (_, row) = topology
            .row_of(self.pool, &id)
            .ok_or(DirectSendError::Unsuitable)?;
        let slots = self.direct_targets(&topology, row)?;
        self.check_parity(&topology, &shards)?;

        let progress = Progress::default();
        let mut running = JoinSet::new();
        for target in slots {
            let slot = target.slot;
            let digest = *digests
                .get(usize::from(slot))
                .ok_or(DirectSendError::Unsuitable)?;
            let request = PutRequest {
                upload: self.upload,
                pool: self.pool,
                chunk: id,
                length,
                row_version: row.version,
                slot,
                relay: Vec::new(),
                ack: self.ack,
                shard: Some(Shard {
                    digest,
                    chunk_length,
                }),
            };

            let shard = shards
                .get(usize::from(slot))
                .ok_or(DirectSendError::Unsuitable)?
                .clone();
            let this = self.clone();
            let memory = memory.clone();
            let sending = async move {
                let _memory = memory;
                this.send_put_request(&target, request, &shard).await
            };
            running.spawn_boxed(inherit(progress.track(sending)).in_current_span());
        }

        let mut receipts = ChunkReceipts {
            row_version: row.version,
            ..ChunkReceipts::default()
        };
        loop {
            let next = match self.is_durable(id, &receipts) {
                true => progress
                    .timeout(STRAGGLER_GRACE, running.join_next())
                    .await
                    .unwrap_or(None),
                false => running.join_next().await,
            };
            match next {
                Some(Ok(Ok(outcome))) => {
                    self.add_receipts(&mut receipts, id, digests, outcome.receipts)
                }
                Some(_) => {}
                None => break,
            }
        }

        // Let unfinished shard uploads continue in the background. They have no receipt in the
        // commit, so they get repair tickets, but the repair then finds them already stored.
        running.detach_all();
        Ok(receipts)
    }

    /// Returns the disks to which this client should send shards itself, without a primary to relay
    /// them. Fails if too few disks are responsive, or if any of those is at another site or does
    /// not accept shards.
    fn direct_targets(
        &self,
        topology: &Topology,
        row: &PgRow,
    ) -> Result<Vec<SlotTarget>, DirectSendError> {
        let store = &self.store;
        let mut slots = store.map.write_targets(topology, row);
        slots.retain(|slot| !slot.is_unresponsive);
        if !self.has_enough_receipts(topology, row, &slots.iter().map(|slot| slot.slot).collect()) {
            return Err(DirectSendError::Unsuitable);
        }

        // Send shards directly only within a site. Together they are larger than the chunk, which
        // costs too much on links between sites.
        let targets = || slots.iter().map(|slot| &slot.target);
        if !store
            .endpoint
            .all_accept_shards_and_coded_batches(targets())
            || !store.endpoint.allowance(targets()).is_zero()
        {
            return Err(DirectSendError::Unsuitable);
        }

        Ok(slots)
    }

    /// Checks the shards' parity to detect corruption between encoding and hashing. A data node
    /// cannot detect such corruption from its single shard.
    fn check_parity(&self, topology: &Topology, shards: &[Bytes]) -> Result<(), DirectSendError> {
        let table = topology
            .pools
            .get(&self.pool)
            .ok_or(DirectSendError::Unsuitable)?;
        let stripe = Stripe::new(table.pool.scheme).map_err(|_| DirectSendError::Unsuitable)?;
        if !stripe.parity_matches(shards) {
            self.store.direct_shards.record_mismatch();
            return Err(DirectSendError::Corrupt);
        }

        Ok(())
    }
}
