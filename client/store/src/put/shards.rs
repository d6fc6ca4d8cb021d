//! Sends each shard of a chunk to its own node. This is only a first attempt: retries go through a primary.

use std::sync::Arc;

use bytes::Bytes;
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_manifest::Stripe;
use wmall_proto::chunk::{ChunkCommit, PieceDigest, Shard};
use wmall_proto::rpc::PutRequest;
use wmall_proto::{ChunkId, RpcError};
use wmall_tasks::SpawnBoxed;
use wmall_transport::progress::{Progress, STRAGGLER_GRACE, inherit};

use super::chunk::{ChunkPut, Receipts};

impl ChunkPut {
    /// Sends a chunk, as shards if this client may do so.
    pub(super) async fn run(&self, id: ChunkId, bytes: Bytes) -> Result<ChunkCommit, RpcError> {
        let (shards, digests) = self.encode(&bytes)?;
        let sent = Box::pin(self.send_shards(id, bytes.len() as u32, shards, &digests)).await;

        match sent {
            Some(receipts) if self.is_durable(id, &receipts) => {
                Ok(receipts.into_commit(id, bytes.len(), digests))
            }
            _ => {
                self.complete(id, bytes, digests, sent.unwrap_or_default())
                    .await
            }
        }
    }

    /// Returns `None` if the chunk should go to a primary.
    async fn send_shards(
        &self,
        id: ChunkId,
        chunk_length: u32,
        shards: Vec<Bytes>,
        digests: &[PieceDigest],
    ) -> Option<Receipts> {
        let store = &self.store;
        let length = shards.first()?.len() as u32;
        let memory = Arc::new(store.direct_shards.admit(length * shards.len() as u32)?);

        let topology = store.map.topology();
        let (_, row) = topology.row_of(self.pool, &id)?;
        let mut slots = store.map.slots(&topology, row);
        slots.retain(|slot| !slot.silent);
        if !self.enough(
            &topology,
            row,
            &slots.iter().map(|slot| slot.slot).collect(),
        ) {
            return None;
        }

        // The shards together are larger than the chunk, which matters between sites.
        let targets = || slots.iter().map(|slot| &slot.target);
        if !store.endpoint.have_coded_paths(targets())
            || !store.endpoint.allowance(targets()).is_zero()
        {
            return None;
        }

        // No data node can check a single shard, so look for an error between encoding and hashing here.
        let stripe = Stripe::new(topology.pools.get(&self.pool)?.pool.scheme).ok()?;
        if !stripe.parity_matches(&shards) {
            store.direct_shards.record_mismatch();
            return None;
        }

        let progress = Progress::default();
        let mut running = JoinSet::new();
        for target in slots {
            let slot = target.slot;
            let digest = *digests.get(usize::from(slot))?;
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

            let shard = shards.get(usize::from(slot))?.clone();
            let this = self.clone();
            let memory = memory.clone();
            let sending = async move {
                let _memory = memory;
                this.send(&target, request, &shard).await
            };
            running.spawn_boxed(inherit(progress.track(sending)).in_current_span());
        }

        let mut receipts = Receipts {
            row_version: row.version,
            ..Receipts::default()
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
                Some(Ok(Ok(outcome))) => self.accept(&mut receipts, id, digests, outcome.receipts),
                Some(_) => {}
                None => break,
            }
        }

        // Late shards continue in the background, so that their repair finds them already stored.
        running.detach_all();
        Some(receipts)
    }
}
