//! Relays a put from the primary (the data node that received it from the client) to the other slots.
//!
//! Each other slot has one task, which is fed as the chunk arrives (replicas) or once it is encoded (shards).
//! The local write is a task too, since the local disk may hang like any other.
//!
//! A relay holds only parts of its own chunk, which the put's memory reservation covers. Relays and the wait
//! for the local disk time out after [`RELAY_TIMEOUT`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_proto::chunk::Shard;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::rpc::{DataRequest, PutRequest, Response, SlotFailure};
use wmall_proto::{ErrorCode, PgRow, RpcError};
use wmall_tasks::SpawnBoxed;
use wmall_transport::progress::{self, Progress, STRAGGLER_GRACE};
use wmall_transport::{Endpoint, Target};

use crate::room::PutReservation;
use crate::topology_cache::TopologyView;

/// Forwarding a piece to another node fails once it has made no progress for this long. This is
/// shorter than the client's timeout.
pub(crate) const RELAY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn local_write_timeout_error() -> RpcError {
    RpcError::new(
        ErrorCode::Timeout,
        "timed out writing to the primary's local disk",
    )
}

/// The tasks that forward one put's data to the other disks of its replica set.
pub(crate) struct RelayTasks {
    endpoint: Endpoint,
    /// The put's memory reservation, which every relay holds until it finishes.
    reservation: Arc<PutReservation>,
    /// Extra time to wait for the remaining receipts once enough have arrived. It allows for the
    /// network delay to the most distant relay target.
    allowance: Duration,
    progress: Progress,
    feeds: Vec<RelayDataSender>,
    running: JoinSet<(u8, Result<SignedReceipt, RpcError>)>,
    failures: Vec<SlotFailure>,
}

/// Channel that feeds data to one relay. Dropping it signals the end of the data.
struct RelayDataSender {
    slot: u8,
    parts: mpsc::UnboundedSender<Bytes>,
}

impl RelayTasks {
    pub(crate) fn new(endpoint: Endpoint, reservation: Arc<PutReservation>) -> Self {
        Self {
            endpoint,
            reservation,
            allowance: Duration::ZERO,
            progress: Progress::default(),
            feeds: Vec::new(),
            running: JoinSet::new(),
            failures: Vec::new(),
        }
    }

    /// Starts a relay for each slot that the request names. Each sends `length` bytes: the whole chunk, or
    /// that slot's shard.
    pub(crate) fn start(
        &mut self,
        request: &PutRequest,
        length: u32,
        known: &TopologyView,
        row: &PgRow,
        shards: &[Shard],
    ) {
        for &slot in request.relay.iter().take(row.slots.len()) {
            let disk = row.slots.get(usize::from(slot)).copied();
            let unknown = || {
                RpcError::new(
                    ErrorCode::BadRequest,
                    format!("the replica set has no slot {slot}"),
                )
            };
            match disk
                .ok_or_else(unknown)
                .and_then(|d| known.rpc_target_for_disk(d))
            {
                Ok(target) => {
                    let shard = shards.get(usize::from(slot)).copied();
                    let relayed = PutRequest {
                        slot,
                        length,
                        shard,
                        relay: Vec::new(),
                        ..request.clone()
                    };
                    self.spawn(target, relayed);
                }
                Err(error) => self.failures.push(SlotFailure { slot, error }),
            }
        }
    }

    fn spawn(&mut self, target: Target, relayed: PutRequest) {
        let slot = relayed.slot;
        let endpoint = self.endpoint.clone();
        let reservation = self.reservation.clone();
        let (parts, queue) = mpsc::unbounded_channel::<Bytes>();
        self.allowance = self.allowance.max(endpoint.allowance([&target]));

        let relaying = async move {
            (
                slot,
                reservation
                    .track_relay(relay_piece(&endpoint, &target, relayed, queue))
                    .await,
            )
        };
        self.running
            .spawn_boxed(progress::inherit(self.progress.track(relaying)).in_current_span());
        self.feeds.push(RelayDataSender { slot, parts });
    }

    /// Writes the primary's own piece concurrently with the relays. A slow write continues in the background.
    pub(crate) fn spawn_local_write(
        &mut self,
        slot: u8,
        writing: impl Future<Output = Result<SignedReceipt, RpcError>> + Send + 'static,
    ) {
        let reservation = self.reservation.clone();
        let writing = async move {
            let _reservation = reservation;
            (
                slot,
                tokio::time::timeout(RELAY_TIMEOUT, writing)
                    .await
                    .unwrap_or_else(|_| Err(local_write_timeout_error())),
            )
        };
        self.running.spawn_boxed(
            writing
                .instrument(wmall_traces::step("write and sync"))
                .in_current_span(),
        );
    }

    /// Sends a part of the chunk to all relays.
    pub(crate) fn send_part_to_all(&self, part: &Bytes) {
        for feed in &self.feeds {
            let _ = feed.parts.send(part.clone());
        }
    }

    /// Sends each relay the shard for its slot.
    pub(crate) fn send_shards(&self, pieces: &[Bytes]) {
        for feed in &self.feeds {
            let _ = pieces
                .get(usize::from(feed.slot))
                .map(|piece| feed.parts.send(piece.clone()));
        }
    }

    /// Signals the end of the data to all relays.
    pub(crate) fn signal_end_of_data(&mut self) {
        self.feeds.clear();
    }

    /// Collects receipts and failures until all slots have finished, or until `wanted` receipts have arrived
    /// and the grace period for the rest has expired.
    pub(crate) async fn collect_receipts(
        mut self,
        wanted: usize,
    ) -> (Vec<SignedReceipt>, Vec<SlotFailure>) {
        let mut receipts = Vec::new();
        loop {
            let next = self.running.join_next();
            let joined = if receipts.len() >= wanted {
                match self
                    .progress
                    .timeout(STRAGGLER_GRACE + self.allowance, next)
                    .await
                {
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

async fn relay_piece(
    endpoint: &Endpoint,
    target: &Target,
    relayed: PutRequest,
    mut queue: mpsc::UnboundedReceiver<Bytes>,
) -> Result<SignedReceipt, RpcError> {
    let length = relayed.length as usize;
    let mut call = endpoint
        .open(target, &DataRequest::Put(relayed).into(), RELAY_TIMEOUT)
        .await?;

    let mut sent = 0;
    while let Some(part) = queue.recv().await {
        sent += part.len();
        call.write(part).await?;
    }
    if sent != length {
        return Err(RpcError::new(
            ErrorCode::BadRequest,
            "the chunk was not received completely",
        ));
    }

    match call.finish().await?.response {
        Response::Put(outcome) => {
            let none = || RpcError::internal(format!("{} returned no receipt", target.node));
            outcome.receipts.into_iter().next().ok_or_else(none)
        }
        _ => Err(RpcError::internal(format!(
            "unexpected response from {} to a relayed put",
            target.node
        ))),
    }
}
