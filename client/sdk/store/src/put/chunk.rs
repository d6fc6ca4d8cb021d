//! Uploads one chunk, retrying until enough disks of its replica set have signed a receipt for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use wmall_base::flips::{flipped_copy, may_flip};
use wmall_manifest::Stripe;
use wmall_manifest::guard::{GuardedBytes, memory_error};
use wmall_proto::chunk::{ChunkCommit, PieceDigest};
use wmall_proto::durability::Promised;
use wmall_proto::receipt::{ReceiptProof, SignedReceipt};
use wmall_proto::rpc::{Ack, DataRequest, PutOutcome, PutRequest, Response};
use wmall_proto::{ChunkId, ErrorCode, PgRow, PoolId, RpcError, Topology, UploadId};

use super::refusals::SlotRefusals;
use crate::combiner::JoinOutcome;
use crate::map::SlotTarget;
use crate::queues::{PUT_TIMEOUT, SmallPut};
use crate::store::{ClientInner, unexpected_response};

/// How long to keep retrying the upload of a chunk, not counting time in which this process was
/// suspended.
///
/// However long one attempt takes, it uses up at most [`PUT_TIMEOUT`] of this time. A slow link
/// therefore still gets retries.
const CHUNK_RETRY_TIME_LIMIT: Duration = Duration::from_secs(40);
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The upload of one chunk.
#[derive(Clone)]
pub(super) struct ChunkPut {
    pub(super) store: Arc<ClientInner>,
    pub(super) upload: UploadId,
    pub(super) pool: PoolId,
    pub(super) ack: Ack,
}

/// The receipts collected for a chunk, by slot, and the version of the replica set that they are valid for.
#[derive(Default)]
pub(super) struct ChunkReceipts {
    pub(super) row_version: u64,
    pub(super) slots: BTreeMap<u8, ReceiptProof>,
    /// Whether the chunk is the only one in its commit.
    pub(super) is_only_chunk: bool,
}

impl ChunkReceipts {
    pub(super) fn into_commit(
        self,
        id: ChunkId,
        length: usize,
        digests: Vec<PieceDigest>,
    ) -> ChunkCommit {
        let receipts = self.slots.into_values().collect();
        ChunkCommit {
            id,
            length: length as u32,
            row_version: self.row_version,
            digests,
            receipts,
        }
    }
}

impl ChunkPut {
    /// Adds the receipts that have the expected digest. `digests` is empty for a replicated pool.
    pub(super) fn add_receipts(
        &self,
        receipts: &mut ChunkReceipts,
        id: ChunkId,
        digests: &[PieceDigest],
        received: Vec<SignedReceipt>,
    ) {
        for signed in received {
            let slot = signed.receipt.slot;
            let digest_matches =
                signed.receipt.digest == *digests.get(usize::from(slot)).unwrap_or(&id.0);
            if !digest_matches && !digests.is_empty() {
                self.store.direct_shards.record_mismatch();
            }

            // A receipt that was signed as part of a batch is larger, because it carries a Merkle
            // path. For a shard, accept that form only if this is the commit's only chunk. A commit
            // of many chunks might otherwise not fit in one message.
            let fits = digests.is_empty() || receipts.is_only_chunk || signed.signature.is_single();
            if digest_matches && fits {
                receipts.slots.insert(slot, signed.into_proof());
            } else {
                tracing::warn!(
                    name: "a_receipt_for_other_bytes_or_of_another_form",
                    slot, chunk = %id,
                    "ignoring a receipt with the wrong digest or signature format"
                );
            }
        }
    }

    /// Sends the only chunk of a small file. The first attempt may be part of a batch.
    pub(super) async fn upload_small_chunk(
        &self,
        id: ChunkId,
        chunk: GuardedBytes,
    ) -> Result<ChunkCommit, RpcError> {
        let bytes = chunk.unconfirmed();
        let Self {
            ref store,
            upload,
            pool,
            ack,
        } = *self;
        let stored = match store
            .put_in_batch(SmallPut {
                upload,
                pool,
                ack,
                chunk: id,
                bytes: bytes.clone(),
            })
            .await
        {
            JoinOutcome::Done(stored) => stored,
            _single @ JoinOutcome::Single { .. } => {
                return Box::pin(self.upload_chunk(id, chunk)).await;
            }
        };

        let (_, digests) = self.encode_shards(&chunk)?;
        let mut receipts = ChunkReceipts {
            row_version: stored.row_version,
            slots: BTreeMap::new(),
            is_only_chunk: true,
        };
        self.add_receipts(&mut receipts, id, &digests, stored.outcome.receipts);

        if self.is_durable(id, &receipts) {
            return Ok(receipts.into_commit(id, bytes.len(), digests));
        }
        Box::pin(self.send_until_durable(id, bytes, digests, receipts)).await
    }

    /// Returns whether the receipts are enough, and are for the current version of the replica set.
    pub(super) fn is_durable(&self, id: ChunkId, receipts: &ChunkReceipts) -> bool {
        let topology = self.store.map.topology();
        topology.row_of(self.pool, &id).is_some_and(|(_, row)| {
            row.version == receipts.row_version
                && self.has_enough_receipts(
                    &topology,
                    row,
                    &receipts.slots.keys().copied().collect(),
                )
        })
    }

    /// Sends the chunk to the slots without a receipt, and retries until there are enough receipts.
    pub(super) async fn send_until_durable(
        &self,
        id: ChunkId,
        bytes: Bytes,
        digests: Vec<PieceDigest>,
        mut receipts: ChunkReceipts,
    ) -> Result<ChunkCommit, RpcError> {
        let running = &self.store.running_clock;
        let begun = running.now();
        let mut deadline_extension = Duration::ZERO;
        let mut refusals = SlotRefusals::default();

        loop {
            let topology = self.store.map.topology();
            let Some((_, row)) = topology.row_of(self.pool, &id) else {
                return Err(RpcError::not_found(format!("pool number {}", self.pool.0)));
            };
            if row.version != receipts.row_version {
                receipts.row_version = row.version;
                receipts.slots.clear();
                refusals.clear();
            }

            let attempt_start = running.now();
            let mut results = AttemptResults {
                receipts: &mut receipts,
                refusals: &mut refusals,
            };
            let error = match self
                .attempt_missing_slots(&topology, row, id, &bytes, &digests, &mut results)
                .await
            {
                Ok(())
                    if self.has_enough_receipts(
                        &topology,
                        row,
                        &receipts.slots.keys().copied().collect(),
                    ) =>
                {
                    return Ok(receipts.into_commit(id, bytes.len(), digests));
                }
                Ok(()) => too_few_receipts(row, &receipts.slots),
                Err(error)
                    if error.code == ErrorCode::HashMismatch && ChunkId::of(&bytes) != id =>
                {
                    return Err(memory_error());
                }
                Err(error) if is_retryable(error.code) => error,
                Err(error) => return Err(error),
            };

            let lacking =
                (0..row.slots.len() as u8).filter(|slot| !receipts.slots.contains_key(slot));
            if let Some(verdict) = refusals.final_error(lacking) {
                return Err(verdict);
            }

            deadline_extension += running
                .running_time_since(attempt_start)
                .saturating_sub(PUT_TIMEOUT);
            if running.running_time_since(begun) + RETRY_DELAY
                >= CHUNK_RETRY_TIME_LIMIT + deadline_extension
            {
                let reason = match running.suspended_since(attempt_start) {
                    Some(time) => {
                        format!(
                            "this process was suspended for {} s during the upload",
                            time.as_secs()
                        )
                    }
                    None => error.to_string(),
                };
                let reason = format!(
                    "cannot store chunk {id}: only {} of {} disks confirmed it; {reason}",
                    receipts.slots.len(),
                    row.slots.len()
                );
                return Err(RpcError::new(ErrorCode::TooFewReceipts, reason)
                    .hint("`wmall status` shows which data nodes are unresponsive"));
            }

            tokio::time::sleep(RETRY_DELAY).await;
            // The cluster map may have changed, and the leader may have detected unresponsive nodes.
            Box::pin(self.store.refresh_for_retry()).await;
        }
    }

    /// Computes each slot's shard and its digest, or nothing for a replicated pool. Encoding is deterministic,
    /// so the client does not have to trust a node's digests.
    ///
    /// Then confirms the chunk's checksum. From here on, the chunk's id and the digests guard the bytes.
    pub(super) fn encode_shards(
        &self,
        chunk: &GuardedBytes,
    ) -> Result<(Vec<Bytes>, Vec<PieceDigest>), RpcError> {
        let topology = self.store.map.topology();
        let scheme = topology.pools.get(&self.pool).map(|t| t.pool.scheme);
        let Some(scheme) = scheme.filter(|s| s.is_striped()) else {
            may_flip("sending", &chunk.confirm()?);
            return Ok(Default::default());
        };

        // Tests use this point to store a wrong stripe, as a gateway of release 0.4.0 could.
        let wrong = flipped_copy("unchecked-encoder", &chunk.unconfirmed());
        let wrong = wrong.map(|bytes| GuardedBytes::new(bytes.into()));
        let chunk = wrong.as_ref().unwrap_or(chunk);

        let stripe = Stripe::new(scheme)
            .map_err(|e| RpcError::new(ErrorCode::Unsupported, e.to_string()))?;
        let cut = stripe
            .cut_and_hash(&[chunk.unconfirmed()])
            .map_err(RpcError::internal)?;
        let (shards, digests): (Vec<Bytes>, _) = cut.into_iter().unzip();

        chunk.confirm_shards(&shards[..scheme.needed()])?;
        may_flip("sending", &shards[0]);
        may_flip("parity", &shards[scheme.needed()]);
        Ok((shards, digests))
    }

    /// Makes one attempt to store the chunk on the disks that have not returned a receipt yet.
    /// Sends the chunk to one of their nodes, preferring a healthy and nearby node, which relays it
    /// to the rest.
    async fn attempt_missing_slots(
        &self,
        topology: &Topology,
        row: &PgRow,
        id: ChunkId,
        bytes: &Bytes,
        digests: &[PieceDigest],
        AttemptResults { receipts, refusals }: &mut AttemptResults<'_>,
    ) -> Result<(), RpcError> {
        let mut slots = self.store.map.write_targets(topology, row);
        slots.retain(|s| !receipts.slots.contains_key(&s.slot));
        let mut slots = self.store.nearest_first(slots).await;
        // Slots that have rejected the chunk are tried last.
        slots.sort_by_key(|s| refusals.has_refused(s.slot));
        let Some(primary) = slots.first().cloned() else {
            return Ok(());
        };

        // Skip unresponsive disks, unless the responsive ones cannot supply enough receipts for a
        // commit.
        let responsive = slots.iter().filter(|s| !s.is_unresponsive).map(|s| s.slot);
        let too_few_responsive = !self.has_enough_receipts(
            topology,
            row,
            &responsive.chain(receipts.slots.keys().copied()).collect(),
        );
        let wanted =
            |s: &&SlotTarget| too_few_responsive || self.ack == Ack::All || !s.is_unresponsive;
        let relay = slots[1..].iter().filter(wanted).map(|s| s.slot).collect();

        let request = PutRequest {
            upload: self.upload,
            pool: self.pool,
            chunk: id,
            length: bytes.len() as u32,
            row_version: row.version,
            slot: primary.slot,
            relay,
            ack: self.ack,
            shard: None,
        };

        let begun = self.store.running_clock.now();
        let sent = self.send_put_request(&primary, request, bytes).await;
        refusals.record(primary.slot, sent.as_ref().err());
        let outcome = sent?;
        self.add_receipts(receipts, id, digests, outcome.receipts);

        let was_suspended = self.store.running_clock.suspended_since(begun).is_some();
        for failure in outcome.failures.iter().filter(|_| !was_suspended) {
            let node = slots.iter().find(|s| s.slot == failure.slot);
            node.iter()
                .for_each(|s| self.store.map.avoid_after_failure(s, failure.error.code));
        }
        Ok(())
    }

    /// Sends a put request once it fits within the limit on bytes in flight to the node. After a
    /// failure, the node or its disk is tried last for a while.
    pub(super) async fn send_put_request(
        &self,
        to: &SlotTarget,
        request: PutRequest,
        bytes: &Bytes,
    ) -> Result<PutOutcome, RpcError> {
        let begun = self.store.running_clock.now();
        let calling = Box::pin(self.call_data_node(to, request, bytes));
        let sent = self
            .store
            .upload_windows
            .run(&to.target, bytes.len() as u64, calling)
            .await;

        // Do not blame the node if this process was suspended during the call.
        if let Err(error) = &sent
            && error.code != ErrorCode::StaleRow
            && self.store.running_clock.suspended_since(begun).is_none()
        {
            self.store.map.avoid_after_failure(to, error.code);
        }
        sent
    }

    async fn call_data_node(
        &self,
        to: &SlotTarget,
        request: PutRequest,
        bytes: &Bytes,
    ) -> Result<PutOutcome, RpcError> {
        let request = DataRequest::Put(request).into();
        let mut call = self
            .store
            .endpoint
            .open(&to.target, &request, PUT_TIMEOUT)
            .await?;
        // A node that rejects the chunk stops reading. Ignore the write error: the response has the reason.
        let _ = call.write(bytes.clone()).await;
        match call.finish().await?.response {
            Response::Put(outcome) => Ok(outcome),
            _ => Err(unexpected_response()),
        }
    }

    /// Returns whether receipts from the slots in `promised` would make the chunk durable enough to
    /// commit. Uses the same rule as the metadata nodes.
    pub(super) fn has_enough_receipts(
        &self,
        topology: &Topology,
        row: &PgRow,
        promised: &BTreeSet<u8>,
    ) -> bool {
        let Some(table) = topology.pools.get(&self.pool) else {
            return false;
        };
        let disks = promised
            .iter()
            .filter_map(|slot| row.slots.get(usize::from(*slot)))
            .copied();
        Promised::count(topology, row, (table.pool.scheme, self.ack), disks).is_enough()
    }
}

/// The receipts and rejections collected for a chunk across attempts.
struct AttemptResults<'a> {
    receipts: &'a mut ChunkReceipts,
    refusals: &'a mut SlotRefusals,
}

/// Returns whether a retry, later or at another slot, could succeed.
fn is_retryable(code: ErrorCode) -> bool {
    code.is_own_view()
        || !matches!(
            code,
            ErrorCode::Unsupported | ErrorCode::UploadFenced | ErrorCode::ClusterFull
        )
}

fn too_few_receipts(row: &PgRow, receipts: &BTreeMap<u8, ReceiptProof>) -> RpcError {
    let reason = format!(
        "only {} of {} disks returned a receipt",
        receipts.len(),
        row.slots.len()
    );
    RpcError::new(ErrorCode::TooFewReceipts, reason)
}
