//! Reads small chunks from data nodes in batches. Each chunk is verified against its id.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use wmall_proto::rpc::batch::{MAX_PIECE_BYTES, check_limit};
use wmall_proto::rpc::{DataRequest, ReadRequest, Response};
use wmall_proto::{ChunkId, ErrorCode, NodeName, RpcError};
use wmall_transport::Body;
use wmall_transport::progress;

use crate::combiner::{Caller, Joined};
use crate::grants::showing;
use crate::map::SlotTarget;
use crate::queues::SmallRead;
use crate::store::{ClientInner, unexpected};

/// How long a node may send nothing before the remaining chunks are read singly, with hedging.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a node may send only a trickle.
const TIMEOUT: Duration = Duration::from_secs(15);

/// A chunk, with the slot to read it from.
struct Placed {
    read: SmallRead,
    caller: Caller<Bytes>,
    slot: SlotTarget,
}

impl ClientInner {
    /// Reads a small chunk in a batch, unless it should be read alone.
    pub(crate) async fn read_in_batch(self: &Arc<Self>, read: SmallRead) -> Joined<Bytes> {
        if !self.map.is_replicated(read.pool) {
            return Joined::Single { _in_flight: None };
        }
        let bytes = read.length as usize;
        self.combine(&self.queues.reads, (read, bytes), send).await
    }
}

async fn send(store: Arc<ClientInner>, calls: Vec<(SmallRead, Caller<Bytes>)>) {
    let topology = store.map.topology();
    let places = |read: &SmallRead| {
        let (_, row) = topology.row_of(read.pool, &read.chunk)?;
        let first = topology
            .pools
            .get(&read.pool)?
            .pool
            .scheme
            .first_slot(&read.chunk);
        Some(store.map.places(&topology, row, first))
    };
    let mut groups: BTreeMap<NodeName, Vec<Placed>> = BTreeMap::new();
    for (read, caller) in calls {
        let slots = store.nearest_first(places(&read).unwrap_or_default()).await;
        if let Some(slot) = slots.into_iter().find(|slot| !slot.silent) {
            groups
                .entry(slot.target.node.clone())
                .or_default()
                .push(Placed { read, caller, slot });
        }
    }
    // The single reads that follow a failure decide whether the node is down, slow or corrupt.
    join_all(
        groups
            .into_values()
            .map(|group| progress::timeout(TIMEOUT, read_group(&store, group))),
    )
    .await;
}

/// Reads chunks from one node, and passes on those that arrive intact.
async fn read_group(store: &ClientInner, group: Vec<Placed>) -> Result<(), RpcError> {
    let request = |Placed { read, slot, .. }: &Placed| {
        let &SmallRead {
            pool,
            chunk,
            length,
            ..
        } = read;
        ReadRequest {
            pool,
            chunk,
            disk: Some(slot.disk),
            slot: None,
            offset: 0,
            length,
        }
    };
    let passes = group.iter().filter_map(|placed| placed.read.pass);
    let request = showing(
        passes,
        DataRequest::ReadBatch(group.iter().map(request).collect()),
    );
    let mut reply = store
        .endpoint
        .ask(&group[0].slot.target, &request, STALL_TIMEOUT)
        .await?;
    let Response::ReadBatch(lengths) = reply.response else {
        return Err(unexpected());
    };
    let stall = STALL_TIMEOUT + store.endpoint.allowance([&group[0].slot.target]);
    for (Placed { read, caller, .. }, length) in group.into_iter().zip(lengths) {
        let Ok(length) = length else { continue };
        let bytes = read_piece(&mut reply.body, length as usize, stall).await?;
        if ChunkId::of(&bytes) == read.chunk && length == read.length {
            caller.reply(bytes.into());
        }
    }
    Ok(())
}

/// Reads the next `length` bytes into a buffer of their own, so that a caller who keeps one chunk does not keep
/// the whole batch in memory.
async fn read_piece(body: &mut Body, length: usize, stall: Duration) -> Result<Vec<u8>, RpcError> {
    check_limit("bytes per piece", length, MAX_PIECE_BYTES)?;
    let mut bytes = Vec::with_capacity(length);
    while bytes.len() < length {
        let part = tokio::time::timeout(stall, body.next_of(length - bytes.len())).await;
        let incomplete = || {
            RpcError::new(
                ErrorCode::Unreachable,
                "the response to a batch stalled or is truncated",
            )
        };
        bytes.extend_from_slice(&part.map_err(|_| incomplete())??.ok_or_else(incomplete)?);
    }
    Ok(bytes)
}
