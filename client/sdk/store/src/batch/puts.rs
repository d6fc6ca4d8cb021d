//! Sends small chunks to data nodes in batches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use futures_util::future::join_all;
use wmall_proto::rpc::{Ack, DataRequest, PutOutcome, PutRequest, Response};
use wmall_proto::{NodeName, RpcError};
use wmall_transport::Endpoint;

use crate::combiner::{JoinOutcome, WaitingCaller};
use crate::map::SlotTarget;
use crate::queues::{BatchPutOutcome, PUT_TIMEOUT, SmallPut};
use crate::store::{ClientInner, unexpected_response};

/// A small chunk that waits to be uploaded, with the responsive disks that should store it.
struct PlacedChunk {
    put: SmallPut,
    caller: WaitingCaller<BatchPutOutcome>,
    row_version: u64,
    slots: Vec<SlotTarget>,
}

impl ClientInner {
    /// Returns whether all responsive nodes of the chunk's replica set accept shards in a batch.
    fn nodes_accept_batched_shards(&self, put: &SmallPut) -> bool {
        let topology = self.map.topology();
        topology
            .row_of(put.pool, &put.chunk)
            .is_some_and(|(_, row)| {
                let slots = self.map.write_targets(&topology, row);
                let responsive = slots.iter().filter(|slot| !slot.is_unresponsive);
                self.endpoint
                    .all_accept_shards_and_coded_batches(responsive.map(|slot| &slot.target))
            })
    }

    /// Stores a small chunk in a batch, unless it should be sent alone.
    pub(crate) async fn put_in_batch(
        self: &Arc<Self>,
        put: SmallPut,
    ) -> JoinOutcome<BatchPutOutcome> {
        if !self.map.is_replicated(put.pool) && !self.nodes_accept_batched_shards(&put) {
            return JoinOutcome::Single { _in_flight: None };
        }
        wmall_base::flips::may_flip("batch", &put.bytes);
        let bytes = put.bytes.len();
        self.join_batch(&self.queues.puts, put, bytes, send_puts)
            .await
    }
}

async fn send_puts(
    store: Arc<ClientInner>,
    calls: Vec<(SmallPut, WaitingCaller<BatchPutOutcome>)>,
) {
    let topology = store.map.topology();
    let mut placed = Vec::with_capacity(calls.len());
    for (put, caller) in calls {
        let Some((_, row)) = topology.row_of(put.pool, &put.chunk) else {
            continue;
        };
        let mut slots = store
            .nearest_first(store.map.write_targets(&topology, row))
            .await;
        slots.retain(|slot| !slot.is_unresponsive);
        placed.push(PlacedChunk {
            put,
            caller,
            row_version: row.version,
            slots,
        });
    }

    // Batch the chunks with `Ack::All` separately, so that waiting for all their disks does not
    // delay the chunks that need only a write quorum.
    let (all, quorum) = placed
        .into_iter()
        .partition(|chunk| chunk.put.ack == Ack::All);
    let groups = [all, quorum].map(|chunks| group_by_primary(&store.endpoint, chunks));
    join_all(
        groups
            .into_iter()
            .flatten()
            .map(|group| send_put_group(&store, group)),
    )
    .await;
}

/// Splits chunks into few groups, such that one data node is in the replica set of every chunk in a
/// group. That node is the group's primary, and its slot is moved to the front of each chunk's
/// `slots`. Chunks without a responsive slot are dropped.
fn group_by_primary(endpoint: &Endpoint, mut rest: Vec<PlacedChunk>) -> Vec<Vec<PlacedChunk>> {
    let mut groups = Vec::new();
    loop {
        let mut counts: BTreeMap<&NodeName, usize> = BTreeMap::new();
        rest.iter()
            .flat_map(|chunk| &chunk.slots)
            .for_each(|s| *counts.entry(&s.target.node).or_default() += 1);

        // Choose the primary from the first remaining chunk's replica set. The order of that set
        // depends on the chunk's hash, so equally good nodes are chosen about equally often.
        let candidates = rest
            .iter()
            .map(|chunk| &chunk.slots)
            .find(|slots| !slots.is_empty());
        let best = candidates.and_then(|slots| {
            let remoteness = endpoint.remoteness(slots.iter().map(|slot| &slot.target));
            std::iter::zip(slots, remoteness)
                .max_by_key(|(s, far)| (!s.slow, far.is_zero(), counts[&s.target.node]))
        });
        let Some(node) = best.map(|(slot, _)| slot.target.node.clone()) else {
            return groups;
        };

        rest.iter_mut()
            .for_each(|chunk| chunk.slots.sort_by_key(|slot| slot.target.node != node));
        let has_slot_on_node = |chunk: &mut PlacedChunk| {
            chunk
                .slots
                .first()
                .is_some_and(|slot| slot.target.node == node)
        };
        groups.push(rest.extract_if(.., has_slot_on_node).collect());
    }
}

/// Sends a group of chunks as one batch to their primary, the data node that relays them to the
/// other nodes. Records which nodes and disks failed.
async fn send_put_group(store: &ClientInner, group: Vec<PlacedChunk>) {
    let begun = store.running_clock.now();
    let started = Instant::now();
    let answer = call_primary(store, &group).await;

    // Do not blame a node if this process was suspended during the call.
    let blame = store.running_clock.suspended_since(begun).is_none();
    let avoid = |slot: &SlotTarget, error: &RpcError| {
        if blame {
            store.map.avoid_after_failure(slot, error.code);
        }
    };
    let results = answer
        .inspect_err(|error| avoid(&group[0].slots[0], error))
        .unwrap_or_default();

    store
        .queues
        .expect_calls_after_put_batch(results.iter().flatten().count(), started.elapsed());
    for (chunk, result) in group.into_iter().zip(results) {
        let Ok(outcome) = result else { continue };
        for failure in &outcome.failures {
            chunk
                .slots
                .iter()
                .filter(|slot| slot.slot == failure.slot)
                .for_each(|slot| avoid(slot, &failure.error));
        }

        chunk.caller.reply(BatchPutOutcome {
            row_version: chunk.row_version,
            outcome,
        });
    }
}

async fn call_primary(
    store: &ClientInner,
    group: &[PlacedChunk],
) -> Result<Vec<Result<PutOutcome, RpcError>>, RpcError> {
    let request = |PlacedChunk {
                       put,
                       row_version,
                       slots,
                       ..
                   }: &PlacedChunk| PutRequest {
        upload: put.upload,
        pool: put.pool,
        chunk: put.chunk,
        length: put.bytes.len() as u32,
        row_version: *row_version,
        slot: slots[0].slot,
        relay: slots[1..].iter().map(|slot| slot.slot).collect(),
        ack: put.ack,
        shard: None,
    };
    let request = DataRequest::PutBatch(group.iter().map(request).collect()).into();

    let mut call = store
        .endpoint
        .open(&group[0].slots[0].target, &request, PUT_TIMEOUT)
        .await?;
    for chunk in group {
        // A node that rejects the batch stops reading, and its response has the reason.
        if call.write(chunk.put.bytes.clone()).await.is_err() {
            break;
        }
    }

    match call.finish().await?.response {
        Response::PutBatch(results) if results.len() == group.len() => Ok(results),
        _ => Err(unexpected_response()),
    }
}
