//! Handles a batch of small chunks: one journal append per local disk, and one relay per other node.
//!
//! Unlike a single put, a batch is received completely before it is relayed. Each chunk has its own result.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_manifest::guard::extend_checksum;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::rpc::batch::{MAX_DATA_BYTES, MAX_DATA_ITEMS, MAX_PIECE_BYTES, check_limit};
use wmall_proto::rpc::{DataRequest, PutOutcome, PutRequest, Response, SlotFailure};
use wmall_proto::{ChunkId, DiskId, ErrorCode, NodeName, Role, RpcError};
use wmall_runtime::flips::may_flip;
use wmall_tasks::SpawnBoxed;
use wmall_transport::progress::{self, Progress};
use wmall_transport::{Body, Endpoint, Holder, Members, Target};

use super::encode::{EncodedChunk, encode_shards};
use super::{
    PutHandler, RECEIVE_TIMEOUT, check_chunk_or_shard, check_length_and_relays, expected_digest,
    fail_on_local_error, hash_mismatch_error, memory_needed, needs_erasure_coding_here,
    piece_header_for_put, read_body, replica_set_and_scheme, required_receipt_count,
    store_or_reuse_piece,
};
use crate::disk::{DiskStore, NewPiece, ShardSigningMode};
use crate::peers::examine;
use crate::relay::{RELAY_TIMEOUT, local_write_timeout_error};
use crate::topology_cache::TopologyView;

/// Identifies a piece of the batch: the index of its chunk, and its slot.
type PieceId = (usize, u8);
/// A receipt or an error for each piece that was written to one local disk, or relayed to one other
/// node.
type PieceResults = Vec<(PieceId, Result<SignedReceipt, RpcError>)>;
/// The pieces of a batch that go to the same local disk or the same remote node.
type PiecesForDestination<T> = Vec<(PieceId, T)>;

/// The pieces of a batch, grouped by where they are stored.
#[derive(Default)]
struct BatchPlan {
    local: BTreeMap<Option<DiskId>, (Arc<DiskStore>, PiecesForDestination<NewPiece>)>,
    relays: BTreeMap<NodeName, (Target, PiecesForDestination<(PutRequest, Bytes)>)>,
}

/// The progress of one accepted chunk.
struct ChunkProgress {
    own_slot: u8,
    receipts_wanted: usize,
    outcome: PutOutcome,
}

impl PutHandler {
    /// Stores and relays the chunks of a batch. Fails as a whole only if the batch exceeds a limit, its body
    /// does not arrive, or the node accepts no puts from this sender.
    pub(crate) async fn put_batch(
        &self,
        holder: &Holder,
        requests: Vec<PutRequest>,
        body: &mut Body,
    ) -> Result<Vec<Result<PutOutcome, RpcError>>, RpcError> {
        check_limit("items", requests.len(), MAX_DATA_ITEMS)?;
        let total = requests.iter().map(|request| request.length as usize).sum();
        check_limit("bytes", total, MAX_DATA_BYTES)?;
        self.map.check_capacity_level(holder.role)?;

        // If the newer map cannot be fetched, only the chunks that need it fail.
        let known = self
            .cluster_map_for(&requests)
            .await
            .unwrap_or_else(|_| self.map.get());

        let budget = if holder.role == Role::Data {
            &self.relay_budget
        } else {
            &self.client_budget
        };
        let needs = requests
            .iter()
            .map(|request| match replica_set_and_scheme(&known, request) {
                Ok((_, scheme)) => memory_needed(request, scheme),
                Err(_) => request.length.into(),
            });
        let memory = needs.sum();
        let reservation = budget.admit_put(holder, memory).await?;

        let late = |_| RpcError::new(ErrorCode::Timeout, "timed out receiving the batch");
        let receiving = progress::timeout(
            RECEIVE_TIMEOUT,
            read_body(body, total, &reservation, |_| {}),
        );
        let mut data = Bytes::from(receiving.await.map_err(late)??.concat());
        reservation.grow_to(memory).await;
        reservation.stop_growing();

        let mut plan = BatchPlan::default();
        let mut items = Vec::with_capacity(requests.len());
        for (index, request) in requests.iter().enumerate() {
            let bytes = data.split_to(request.length as usize);
            items.push(self.plan_chunk(&mut plan, &known, holder, index, request, bytes));
        }

        let mut running = JoinSet::new();
        let relayed = Progress::default();
        let grace = progress::STRAGGLER_GRACE
            + self
                .endpoint
                .allowance(plan.relays.values().map(|(target, _)| target));
        for (target, pieces) in plan.relays.into_values() {
            let endpoint = self.endpoint.clone();
            let reservation = reservation.clone();
            let relaying = async move {
                reservation
                    .track_relay(relay_batch(&endpoint, &target, pieces))
                    .await
            };
            running.spawn_boxed(progress::inherit(relayed.track(relaying)).in_current_span());
        }

        for (disk, pieces) in plan.local.into_values() {
            let reservation = reservation.clone();
            let metadata = self.metadata.clone();
            let writing = async move {
                let _reservation = reservation;
                let ids: Vec<PieceId> = pieces.iter().map(|(id, _)| *id).collect();
                let written = tokio::time::timeout(
                    RELAY_TIMEOUT,
                    write_pieces_to_disk(&disk, &metadata, pieces),
                )
                .await;
                written.unwrap_or_else(|_| fail_all_pieces(ids, &local_write_timeout_error()))
            };
            running.spawn_boxed(
                writing
                    .instrument(wmall_traces::step("write and sync"))
                    .in_current_span(),
            );
        }

        collect_receipts(running, &mut items, &relayed, grace).await;
        Ok(items
            .into_iter()
            .map(|item| item.and_then(|item| fail_on_local_error(item.own_slot, item.outcome)))
            .collect())
    }

    /// Validates one chunk as a single put would, and adds its pieces to the plan.
    fn plan_chunk(
        &self,
        plan: &mut BatchPlan,
        known: &TopologyView,
        holder: &Holder,
        index: usize,
        request: &PutRequest,
        bytes: Bytes,
    ) -> Result<ChunkProgress, RpcError> {
        let from = holder.role;
        check_length_and_relays(from, request)?;
        check_limit("bytes per chunk", bytes.len(), MAX_PIECE_BYTES)?;
        let (row, scheme) = replica_set_and_scheme(known, request)?;
        check_chunk_or_shard(from, request, scheme)?;
        let disk = self.writable_disk_for(row, request)?;
        let crc = extend_checksum(0, &bytes);
        if ChunkId::of(&bytes).0 != expected_digest(request) {
            return Err(hash_mismatch_error());
        }
        may_flip("primary-batch", &bytes);
        self.charge_to_sender(holder, request, scheme)?;

        let encodes = needs_erasure_coding_here(request, scheme);
        let EncodedChunk {
            pieces: encoded,
            shards,
            own_crc,
        } = match encodes {
            true => encode_shards(scheme, std::slice::from_ref(&bytes), crc, request.slot)?,
            false => EncodedChunk::default(),
        };
        let piece_of = |slot: u8| match encoded.get(usize::from(slot)) {
            Some(piece) => (piece.clone(), shards.get(usize::from(slot)).copied()),
            None => (bytes.clone(), request.shard),
        };

        let mut failures = Vec::new();
        let is_relayed =
            |(slot, _): &(u8, &DiskId)| *slot != request.slot && request.relay.contains(slot);
        for (slot, disk) in (0..).zip(&row.slots).filter(is_relayed) {
            match known.rpc_target_for_disk(*disk) {
                Ok(target) => {
                    let (bytes, shard) = piece_of(slot);
                    let relayed = PutRequest {
                        slot,
                        length: bytes.len() as u32,
                        relay: Vec::new(),
                        shard,
                        ..*request
                    };
                    let (_, pieces) = plan
                        .relays
                        .entry(target.node.clone())
                        .or_insert((target, Vec::new()));
                    pieces.push(((index, slot), (relayed, bytes)));
                }
                Err(error) => failures.push(SlotFailure { slot, error }),
            }
        }

        let (bytes, shard) = piece_of(request.slot);
        let piece = NewPiece {
            header: piece_header_for_put(request, shard),
            crc: if encodes { own_crc } else { crc },
            parts: vec![bytes],
            cold: super::is_cold(request, scheme),
        };
        plan.local
            .entry(disk.id())
            .or_insert((disk, Vec::new()))
            .1
            .push(((index, request.slot), piece));

        let outcome = PutOutcome {
            receipts: Vec::new(),
            failures,
        };
        Ok(ChunkProgress {
            own_slot: request.slot,
            receipts_wanted: required_receipt_count(request, scheme),
            outcome,
        })
    }
}

/// Writes all pieces that are new to the disk with one journal append. A piece that the disk
/// already stores is passed to `write`, as in a single put.
async fn write_pieces_to_disk(
    disk: &Arc<DiskStore>,
    metadata: &Members,
    pieces: PiecesForDestination<NewPiece>,
) -> PieceResults {
    let mut write_guards = Vec::new();
    let is_new = |(_, piece): &(PieceId, NewPiece)| {
        let begun = disk
            .shards_in_flight
            .begin_write(&piece.header)
            .map(|guard| write_guards.push(guard));
        begun.is_ok() && matches!(disk.locate(&piece.header.key()), Ok(None))
    };
    let (new, stored): (Vec<_>, Vec<_>) = pieces.into_iter().partition(is_new);
    let (ids, new): (Vec<_>, Vec<_>) = new.into_iter().unzip();

    let appending = async {
        if new.is_empty() {
            Vec::new()
        } else {
            disk.put_many(new, ShardSigningMode::Shared).await
        }
    };
    let stamping = stored.into_iter().map(
        |(
            id,
            NewPiece {
                header,
                parts,
                crc,
                cold,
            },
        )| async move {
            (
                id,
                store_or_reuse_piece(
                    disk,
                    header,
                    (parts, crc),
                    cold,
                    false,
                    examine(metadata, header.key()),
                )
                .await,
            )
        },
    );

    let (appended, stamped) = join(appending, join_all(stamping)).await;
    ids.into_iter().zip(appended).chain(stamped).collect()
}

/// Forwards to another data node the pieces that it must store. They are sent as one batch, which
/// that node does not relay further.
async fn relay_batch(
    endpoint: &Endpoint,
    target: &Target,
    pieces: PiecesForDestination<(PutRequest, Bytes)>,
) -> PieceResults {
    let (ids, (requests, bodies)): (Vec<_>, (Vec<_>, Vec<_>)) = pieces.into_iter().unzip();
    let calling = async {
        let mut call = endpoint
            .open(
                target,
                &DataRequest::PutBatch(requests).into(),
                RELAY_TIMEOUT,
            )
            .await?;

        for body in bodies {
            // A node that rejects the batch stops reading, and its response has the reason.
            if call.write(body).await.is_err() {
                break;
            }
        }

        match call.finish().await?.response {
            Response::PutBatch(results) if results.len() == ids.len() => Ok(results),
            _ => Err(RpcError::internal(format!(
                "unexpected response from {} to a relayed batch",
                target.node
            ))),
        }
    };

    let receipt = |result: Result<PutOutcome, RpcError>| {
        let none = || RpcError::internal(format!("{} returned no receipt", target.node));
        result?.receipts.into_iter().next().ok_or_else(none)
    };
    match calling.await {
        Ok(results) => ids
            .into_iter()
            .zip(results.into_iter().map(receipt))
            .collect(),
        Err(error) => fail_all_pieces(ids, &error),
    }
}

fn fail_all_pieces(ids: Vec<PieceId>, error: &RpcError) -> PieceResults {
    ids.into_iter().map(|id| (id, Err(error.clone()))).collect()
}

/// Records results until all writes and relays have finished, or until every chunk has the receipts that it
/// needs and the grace period for the rest has expired. Late writes continue in the background.
async fn collect_receipts(
    mut running: JoinSet<PieceResults>,
    items: &mut [Result<ChunkProgress, RpcError>],
    relayed: &Progress,
    grace: Duration,
) {
    loop {
        let joined = if items
            .iter()
            .flatten()
            .all(|item| item.outcome.receipts.len() >= item.receipts_wanted)
        {
            relayed
                .timeout(grace, running.join_next())
                .await
                .ok()
                .flatten()
        } else {
            running.join_next().await
        };
        let Some(results) = joined else {
            return running.detach_all();
        };

        for ((index, slot), result) in results.unwrap_or_default() {
            let Some(Ok(ChunkProgress { outcome, .. })) = items.get_mut(index) else {
                continue;
            };
            match result {
                Ok(receipt) => outcome.receipts.push(receipt),
                Err(error) => outcome.failures.push(SlotFailure { slot, error }),
            }
        }
    }
}
