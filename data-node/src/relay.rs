//! Relays a put from the primary (the data node that received it from the client) to the other slots.
//!
//! Each other slot has one task, which is fed as the chunk arrives (replicas) or once it is encoded (shards).
//! The local write is a task too, since the local disk may hang like any other.
//!
//! A relay holds only parts of its own chunk, which the put's memory reservation covers. Relays and the wait
//! for the local disk time out after [`RELAY_TIMEOUT`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_proto::chunk::Shard;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::rpc::{DataRequest, PutRequest, Response, SlotFailure};
use wmall_proto::{ErrorCode, PgRow, RpcError};
use wmall_transport::{Endpoint, Target};

use crate::room::PutReservation;
use crate::topology_cache::TopologyView;

/// Timeout for a put and its relays, measured from the start of the put. Shorter than the client's timeout.
const RELAY_TIMEOUT: Duration = Duration::from_secs(10);
/// Minimum timeout of a relay, however late it starts.
const LEAST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for the remaining slots once a quorum has returned receipts.
pub(crate) const STRAGGLER_GRACE: Duration = Duration::from_millis(300);

/// Returns the timeout for a relay or local write of a put that started at `begun`.
pub(crate) fn time_left(begun: Instant) -> Duration {
    RELAY_TIMEOUT.saturating_sub(begun.elapsed()).max(LEAST_TIMEOUT)
}

pub(crate) fn local_timeout() -> RpcError {
    RpcError::new(ErrorCode::Timeout, "timed out writing to the primary's local disk")
}

/// The relays of one put.
pub(crate) struct Relays {
    endpoint: Endpoint,
    /// The put's memory reservation, which every relay holds until it finishes.
    room: Arc<PutReservation>,
    begun: Instant,
    feeds: Vec<Feed>,
    running: JoinSet<(u8, Result<SignedReceipt, RpcError>)>,
    failures: Vec<SlotFailure>,
}

/// Channel that feeds data to one relay. Dropping it signals the end of the data.
struct Feed {
    slot: u8,
    parts: mpsc::UnboundedSender<Bytes>,
}

impl Relays {
    pub(crate) fn new(endpoint: Endpoint, room: Arc<PutReservation>, begun: Instant) -> Self {
        Self { endpoint, room, begun, feeds: Vec::new(), running: JoinSet::new(), failures: Vec::new() }
    }

    /// Starts a relay for each slot that the request names. Each sends `length` bytes: the whole chunk, or
    /// that slot's shard.
    pub(crate) fn start(
        &mut self,
        request: &PutRequest,
        length: u32,
        (known, row): (&TopologyView, &PgRow),
        shards: &[Shard],
    ) {
        for &slot in request.relay.iter().take(row.slots.len()) {
            let disk = row.slots.get(usize::from(slot)).copied();
            let unknown =
                || RpcError::new(ErrorCode::BadRequest, format!("the replica set has no slot {slot}"));
            match disk.ok_or_else(unknown).and_then(|d| known.target(d)) {
                Ok(target) => {
                    let shard = shards.get(usize::from(slot)).copied();
                    let relayed = PutRequest { slot, length, shard, relay: Vec::new(), ..request.clone() };
                    self.spawn(target, relayed);
                }
                Err(error) => self.failures.push(SlotFailure { slot, error }),
            }
        }
    }

    fn spawn(&mut self, target: Target, relayed: PutRequest) {
        let (slot, endpoint, room) = (relayed.slot, self.endpoint.clone(), self.room.clone());
        let (parts, queue) = mpsc::unbounded_channel::<Bytes>();
        let timeout = time_left(self.begun);
        let relaying = async move {
            let _room = room;
            (slot, relay(&endpoint, &target, relayed, queue, timeout).await)
        };
        self.running.spawn(relaying.in_current_span());
        self.feeds.push(Feed { slot, parts });
    }

    /// Writes the primary's own piece concurrently with the relays. A slow write continues in the background.
    pub(crate) fn write_own(
        &mut self,
        slot: u8,
        writing: impl Future<Output = Result<SignedReceipt, RpcError>> + Send + 'static,
    ) {
        let (room, timeout) = (self.room.clone(), time_left(self.begun));
        let writing = async move {
            let _room = room;
            (slot, tokio::time::timeout(timeout, writing).await.unwrap_or_else(|_| Err(local_timeout())))
        };
        self.running.spawn(writing.instrument(wmall_traces::step("write and sync")).in_current_span());
    }

    /// Sends a part of the chunk to all relays.
    pub(crate) fn feed_all(&self, part: &Bytes) {
        for feed in &self.feeds {
            let _ = feed.parts.send(part.clone());
        }
    }

    /// Sends each relay the shard for its slot.
    pub(crate) fn feed_each(&self, pieces: &[Bytes]) {
        for feed in &self.feeds {
            let _ = pieces.get(usize::from(feed.slot)).map(|piece| feed.parts.send(piece.clone()));
        }
    }

    /// Signals the end of the data to all relays.
    pub(crate) fn close(&mut self) {
        self.feeds.clear();
    }

    /// Collects receipts and failures until all slots have finished, or until `wanted` receipts have arrived
    /// and the grace period for the rest has expired.
    pub(crate) async fn receipts(mut self, wanted: usize) -> (Vec<SignedReceipt>, Vec<SlotFailure>) {
        let (mut receipts, mut last) = (Vec::new(), None);
        loop {
            let next = self.running.join_next();
            let joined = if receipts.len() >= wanted {
                // All remaining slots share one deadline.
                let last = *last.get_or_insert_with(|| tokio::time::Instant::now() + STRAGGLER_GRACE);
                match tokio::time::timeout_at(last, next).await {
                    Ok(joined) => joined,
                    // Late writes continue in the background. Their slots get repair tickets, and backfill
                    // then finds the pieces already stored.
                    Err(_) => {
                        self.running.detach_all();
                        return (receipts, self.failures);
                    }
                }
            } else {
                next.await
            };
            match joined {
                Some(Ok((_, Ok(receipt)))) => receipts.push(receipt),
                Some(Ok((slot, Err(error)))) => self.failures.push(SlotFailure { slot, error }),
                Some(Err(_)) => {}
                None => return (receipts, self.failures),
            }
        }
    }
}

async fn relay(
    endpoint: &Endpoint,
    target: &Target,
    relayed: PutRequest,
    mut queue: mpsc::UnboundedReceiver<Bytes>,
    timeout: Duration,
) -> Result<SignedReceipt, RpcError> {
    let length = relayed.length as usize;
    let mut call = endpoint.open(target, &DataRequest::Put(relayed).into(), timeout).await?;
    let mut sent = 0;
    while let Some(part) = queue.recv().await {
        sent += part.len();
        call.write(part).await?;
    }
    if sent != length {
        return Err(RpcError::new(ErrorCode::BadRequest, "the chunk was not received completely"));
    }
    match call.finish().await?.response {
        Response::Put(outcome) => {
            let none = || RpcError::internal(format!("{} returned no receipt", target.node));
            outcome.receipts.into_iter().next().ok_or_else(none)
        }
        _ => Err(RpcError::internal(format!("unexpected response from {} to a relayed put", target.node))),
    }
}
