//! Reads small chunks from data nodes in batches. Each chunk is verified against its id. In an erasure-coded pool, a
//! batch reads only the data shards, and leaves reconstruction to single reads.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::{FutureExt, join, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::oneshot;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::grant::Pass;
use wmall_proto::rpc::batch::{MAX_PIECE_BYTES, check_limit};
use wmall_proto::rpc::{DataRequest, ReadRequest, Response};
use wmall_proto::{ChunkId, ErrorCode, RpcError};
use wmall_transport::{Body, Target, progress};

use crate::combiner::{JoinOutcome, WaitingCaller};
use crate::grants::attach_read_passes;
use crate::queues::SmallRead;
use crate::store::{ClientInner, unexpected_response};

/// How long a node may send nothing before the remaining chunks are read singly, with hedging.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a node that keeps sending, but too slowly to count as progress.
const BATCH_READ_TIMEOUT: Duration = Duration::from_secs(15);
/// Minimum time to wait for a shard after another shard of its chunk has arrived.
const MIN_SHARD_WAIT: Duration = Duration::from_millis(100);

/// A replica or a shard to read.
struct PieceRead {
    request: ReadRequest,
    pass: Option<Pass>,
    bytes: oneshot::Sender<Vec<u8>>,
}

impl ClientInner {
    /// Reads a small chunk in a batch, unless it should be read alone.
    pub(crate) async fn read_in_batch(
        self: &Arc<Self>,
        read: SmallRead,
    ) -> JoinOutcome<GuardedBytes> {
        let bytes = read.length as usize;
        self.join_batch(&self.queues.reads, read, bytes, send_reads)
            .await
    }
}

/// Returns the requests that together fetch a chunk, each with the node to ask: one for a replica,
/// or one per data shard. Returns `None` if the chunk cannot be read as part of a batch.
async fn plan_piece_reads(
    store: &ClientInner,
    read: &SmallRead,
) -> Option<Vec<(Target, ReadRequest)>> {
    let topology = store.map.topology();
    let (_, row) = topology.row_of(read.pool, &read.chunk)?;
    let scheme = topology.pools.get(&read.pool)?.pool.scheme;

    let places = store
        .map
        .read_targets(&topology, row, scheme.first_slot(&read.chunk));
    let mut places = store.nearest_first(places).await;
    places.retain(|place| !place.is_unresponsive);

    let piece = |number: u8| {
        let slot = scheme.is_striped().then_some(number);
        let mut preferred = places.iter().take(scheme.needed());
        let place = preferred.find(|place| slot.is_none_or(|slot| slot == place.slot))?;
        let request = ReadRequest {
            pool: read.pool,
            chunk: read.chunk,
            disk: Some(place.disk),
            slot,
            offset: 0,
            length: scheme.piece_length(read.length),
        };
        Some((place.target.clone(), request))
    };
    (0..scheme.needed() as u8).map(piece).collect()
}

async fn send_reads(store: Arc<ClientInner>, calls: Vec<(SmallRead, WaitingCaller<GuardedBytes>)>) {
    let mut groups: HashMap<Target, Vec<PieceRead>> = HashMap::new();
    let mut chunks = Vec::new();
    for (read, caller) in calls {
        let Some(requests) = plan_piece_reads(&store, &read).await else {
            continue;
        };
        let allowance = store
            .endpoint
            .allowance(requests.iter().map(|(target, _)| target));
        let pieces = requests.into_iter().map(|(target, request)| {
            let (bytes, piece) = oneshot::channel();
            groups.entry(target).or_default().push(PieceRead {
                request,
                pass: read.pass,
                bytes,
            });
            piece
        });

        chunks.push(deliver_verified_chunk(
            read,
            pieces.collect(),
            allowance,
            caller,
        ));
    }

    // Errors are ignored here. A chunk that fails is read again individually, and that read records
    // whether the node is down, slow or corrupt.
    let reads = groups.into_iter().map(|(target, group)| {
        progress::timeout(
            BATCH_READ_TIMEOUT,
            read_pieces_from_node(&store, target, group),
        )
    });
    join(join_all(reads), join_all(chunks)).await;
}

/// Waits for all pieces of a chunk. Returns `None` if one fails or is much later than the others.
/// The chunk is then read individually, which can use another shard instead.
async fn collect_pieces(
    awaited: Vec<oneshot::Receiver<Vec<u8>>>,
    allowance: Duration,
) -> Option<Vec<Vec<u8>>> {
    let mut pieces = vec![Vec::new(); awaited.len()];
    let numbered = awaited
        .into_iter()
        .enumerate()
        .map(|(number, piece)| piece.map(move |bytes| (number, bytes)));
    let mut arriving = FuturesUnordered::from_iter(numbered);

    let started = Instant::now();
    let mut wait = Duration::MAX;
    while let Some((number, bytes)) = tokio::time::timeout(wait, arriving.next()).await.ok()? {
        pieces[number] = bytes.ok()?;
        wait = MIN_SHARD_WAIT.max(2 * started.elapsed()) + allowance;
    }
    Some(pieces)
}

/// Replies to `caller` with the chunk if all its pieces arrive and the chunk matches its id.
async fn deliver_verified_chunk(
    read: SmallRead,
    pieces: Vec<oneshot::Receiver<Vec<u8>>>,
    allowance: Duration,
    caller: WaitingCaller<GuardedBytes>,
) {
    let Some(pieces) = collect_pieces(pieces, allowance).await else {
        return;
    };

    let mut bytes = match <[_; 1]>::try_from(pieces) {
        Ok([replica]) => replica,
        Err(shards) => shards.concat(),
    };
    bytes.truncate(read.length as usize);

    let chunk = GuardedBytes::new(bytes.into());
    if chunk.len() == read.length as usize && ChunkId::of(&chunk.unconfirmed()) == read.chunk {
        caller.reply(chunk);
    }
}

/// Reads pieces from one node.
async fn read_pieces_from_node(
    store: &ClientInner,
    target: Target,
    group: Vec<PieceRead>,
) -> Result<(), RpcError> {
    let requests = group.iter().map(|piece| piece.request.clone()).collect();
    let request = attach_read_passes(
        group.iter().filter_map(|piece| piece.pass),
        DataRequest::ReadBatch(requests),
    );
    let mut reply = store.endpoint.ask(&target, &request, STALL_TIMEOUT).await?;
    let Response::ReadBatch(lengths) = reply.response else {
        return Err(unexpected_response());
    };

    let stall = STALL_TIMEOUT + store.endpoint.allowance([&target]);
    for (piece, length) in group.into_iter().zip(lengths) {
        let Ok(length) = length else { continue };
        let bytes = read_piece(&mut reply.body, length as usize, stall).await?;
        let _ = piece.bytes.send(bytes);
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
