//! Fetches a chunk from its replica set with hedged reads: the next slot is tried when a read fails or
//! stalls.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt};
use wmall_manifest::PartHasher;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::feed::PoolChunk;
use wmall_proto::grant::Pass;
use wmall_proto::rpc::{CheckRequest, DataRequest, ReadRequest};
use wmall_proto::{ChunkId, DiskId, ErrorCode, PoolId, RpcError};
use wmall_transport::collect;
use wmall_transport::progress::{self, Progress};

use crate::combiner::JoinOutcome;
use crate::damage::{KnownLosses, lost_chunk_error};
use crate::grants::{ChunkPositionInFile, attach_read_passes};
use crate::latency::MAX_HEDGE_DELAY;
use crate::map::SlotTarget;
use crate::queues::SmallRead;
use crate::store::ClientInner;

/// How long a read from one slot may make no progress.
pub(super) const SLOT_READ_TIMEOUT: Duration = Duration::from_secs(15);
/// How long to keep retrying the read of a chunk, not counting time in which this process was
/// suspended.
///
/// However long one attempt over all the chunk's disks takes, it uses up at most half of this time.
/// A slow link therefore still gets a retry.
const CHUNK_RETRY_TIME_LIMIT: Duration = Duration::from_secs(40);
/// Delay before trying a chunk's disks again, after the reads from all of them have failed.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Describes the piece to read from a slot.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WantedPiece {
    pub(crate) pool: PoolId,
    pub(crate) chunk: ChunkId,
    /// Slot number of a shard. `None` for a replica, which is identical in every slot.
    pub(crate) slot: Option<u8>,
    /// Length of the piece in bytes.
    pub(crate) length: u32,
    /// Expected digest of the piece, or `None` if the caller verifies it.
    pub(crate) digest: Option<[u8; 32]>,
    pub(crate) origin: ChunkPositionInFile,
}

impl WantedPiece {
    /// Describes a whole replica, whose digest is the chunk id.
    pub(crate) fn replica(
        pool: PoolId,
        chunk: ChunkId,
        origin: ChunkPositionInFile,
        length: u32,
    ) -> Self {
        Self {
            pool,
            chunk,
            slot: None,
            length,
            digest: Some(chunk.0),
            origin,
        }
    }
}

impl ClientInner {
    /// Fetches the only chunk of a small file. The first attempt may be part of a batch.
    pub(crate) async fn fetch_small_chunk(
        self: &Arc<Self>,
        pool: PoolId,
        (chunk, origin): (ChunkId, ChunkPositionInFile),
        length: u32,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let pass = self.read_pass_for(origin).await?;
        match self
            .read_in_batch(SmallRead {
                pool,
                chunk,
                length,
                pass,
            })
            .await
        {
            JoinOutcome::Done(bytes) => Ok(vec![bytes]),
            _single @ JoinOutcome::Single { .. } => {
                Box::pin(self.fetch_chunk(pool, (chunk, origin), length)).await
            }
        }
    }

    /// Fetches and verifies a chunk. Tries the slots in order, moving on when one fails or is slow. When all
    /// have failed, tries the file's other pools, refreshes the cluster map and retries until the deadline. A
    /// chunk that is lost in all those pools fails at once.
    pub(crate) async fn fetch_chunk(
        self: &Arc<Self>,
        mut pool: PoolId,
        (chunk, origin): (ChunkId, ChunkPositionInFile),
        length: u32,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let begun = self.running_clock.now();
        let mut deadline_extension = Duration::ZERO;
        let mut tried = vec![pool];
        let mut losses = KnownLosses::default();

        loop {
            let round_start = self.running_clock.now();
            // Fail at once if the read grant is permanently denied, because retrying the data nodes
            // cannot help.
            if let Some(error) = self
                .read_pass_for(origin)
                .await
                .err()
                .filter(|error| !error.code.is_transient())
            {
                return Err(error);
            }

            if !self.map.topology().pools.contains_key(&pool) {
                pool = Box::pin(self.next_pool_storing_file(origin, pool))
                    .await
                    .unwrap_or(pool);
            }
            if !self.map.topology().pools.contains_key(&pool) {
                return Err(RpcError::not_found(format!("pool number {}", pool.0)));
            }
            let error = match self.fetch_chunk_once(pool, (chunk, origin), length).await {
                Ok(parts) => return Ok(parts),
                Err(error) => error,
            };

            Box::pin(losses.update(self, PoolChunk { pool, chunk }, &error)).await;

            deadline_extension += self
                .running_clock
                .running_time_since(round_start)
                .saturating_sub(CHUNK_RETRY_TIME_LIMIT / 2);
            if self.running_clock.running_time_since(begun) + RETRY_DELAY
                >= CHUNK_RETRY_TIME_LIMIT + deadline_extension
            {
                let reason =
                    format!("cannot read chunk {chunk} from its data nodes; last error: {error}");
                return Err(RpcError::new(ErrorCode::Unavailable, reason)
                    .hint("`wmall chunk show` lists the disks that should hold its pieces"));
            }

            if self.map.topology().pools.len() > 1
                && let Some(current) = Box::pin(self.next_pool_storing_file(origin, pool)).await
            {
                pool = current;
                if !tried.contains(&pool) {
                    tried.push(pool);
                    continue;
                }
            }

            if losses.covers(&tried) {
                return Err(lost_chunk_error(chunk));
            }
            tokio::time::sleep(RETRY_DELAY).await;
            Box::pin(self.refresh_for_retry()).await;
        }
    }

    /// Makes one attempt to read a chunk from one pool, with all of its disks.
    pub(crate) async fn fetch_chunk_once(
        self: &Arc<Self>,
        pool: PoolId,
        (chunk, origin): (ChunkId, ChunkPositionInFile),
        length: u32,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let topology = self.map.topology();
        let unknown = || RpcError::not_found(format!("pool number {}", pool.0));
        let (_, row) = topology.row_of(pool, &chunk).ok_or_else(unknown)?;
        let scheme = topology.pools.get(&pool).ok_or_else(unknown)?.pool.scheme;

        let first = scheme.first_slot(&chunk);
        let slots = self.map.read_targets(&topology, row, first);
        let slots = self.nearest_first(slots).await;
        if scheme.is_striped() {
            Box::pin(self.fetch_from_shards(slots, scheme, pool, chunk, origin, length)).await
        } else {
            self.read_replica_hedged(slots, WantedPiece::replica(pool, chunk, origin, length))
                .await
        }
    }

    /// Returns the next pool after `pool` that stores the chunk's file. Returns the file's first
    /// pool if `pool` is its last or no longer stores it.
    async fn next_pool_storing_file(
        &self,
        origin: ChunkPositionInFile,
        pool: PoolId,
    ) -> Option<PoolId> {
        let pools = self
            .file_page(origin.file, u64::MAX)
            .await
            .ok()?
            .record
            .pools;

        let following = pools.iter().skip_while(|other| **other != pool).nth(1);
        let current = *following.or(pools.first())?;
        self.ensure_pool(current).await.ok().map(|()| current)
    }

    /// Reads a replica from the first slot that delivers it. Starts another read whenever one fails
    /// or stalls.
    async fn read_replica_hedged(
        self: &Arc<Self>,
        slots: Vec<SlotTarget>,
        wanted: WantedPiece,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let mut waiting = slots.iter();
        let progress = Progress::default();
        let mut running = FuturesUnordered::new();
        let mut last_error = RpcError::new(ErrorCode::Unavailable, "the replica set has no disks");

        loop {
            if let Some(slot) = waiting.next() {
                running.push(progress.track(self.read_slot(slot, wanted)));
            } else if running.is_empty() {
                return Err(last_error);
            }

            let hedge = if waiting.len() == 0 {
                SLOT_READ_TIMEOUT
            } else {
                self.hedge_delay(&slots, wanted.length)
            };
            match progress.timeout(hedge, running.next()).await {
                Ok(Some(Ok(parts))) => return Ok(parts),
                Ok(Some(Err(error))) => last_error = error,
                Ok(None) | Err(_) => {}
            }
        }
    }

    /// Returns how long reads may make no progress before another slot is read as well. Within a
    /// site, the delay is the 95th percentile of read latency. Across sites it is longer, because a
    /// second read costs more and takes longer to help.
    pub(super) fn hedge_delay(&self, slots: &[SlotTarget], bytes: u32) -> Duration {
        match self
            .endpoint
            .allowance(slots.iter().map(|slot| &slot.target))
        {
            Duration::ZERO => self.map.hedge_delay(bytes),
            allowance => MAX_HEDGE_DELAY + allowance,
        }
    }

    /// Reads a piece from one slot and records the latency. Verifies the piece if its digest is known.
    pub(crate) async fn read_slot(
        &self,
        slot: &SlotTarget,
        wanted: WantedPiece,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let reading = Box::pin(self.call_with_read_pass(wanted.origin, |pass| {
            self.read_piece_and_record_latency(slot, wanted, pass)
        }));
        // If the node is at this client's site, skip the limit on bytes in flight. Waiting for that
        // limit could take longer than the hedge delay, and trigger a needless second read.
        if self.endpoint.allowance([&slot.target]).is_zero() {
            return reading.await;
        }
        self.download_windows
            .run(&slot.target, wanted.length.into(), reading)
            .await
    }

    async fn read_piece_and_record_latency(
        &self,
        slot: &SlotTarget,
        wanted: WantedPiece,
        pass: Option<Pass>,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let mut timing = ReadTimer {
            store: self,
            disk: slot.disk,
            bytes: wanted.length,
            started: Instant::now(),
            is_valid_sample: None,
        };
        let begun = self.running_clock.now();
        let outcome = progress::timeout(
            SLOT_READ_TIMEOUT,
            self.read_whole_piece(slot, &wanted, pass),
        )
        .await;

        // Do not blame the node if this process was suspended during the read.
        let was_suspended = self.running_clock.suspended_since(begun).is_some();
        // A read that failed with an error says nothing about the disk's speed.
        timing.is_valid_sample = Some(matches!(outcome, Ok(Ok(_)) | Err(_)) && !was_suspended);
        drop(timing);

        let timed_out = |_| {
            RpcError::new(
                ErrorCode::Timeout,
                format!("reading from {} timed out", slot.target.node),
            )
        };
        let outcome = outcome.map_err(timed_out).and_then(|o| o);

        if let Err(error) = &outcome {
            match error.code {
                ErrorCode::NotFound if slot.moving => {}
                // Ask the node to check the piece and report any damage. This call does not wait for the
                // result.
                ErrorCode::HashMismatch | ErrorCode::NotFound => {
                    self.request_piece_check(slot, &wanted)
                }
                _ if was_suspended => {}
                // The grant needs renewing, which is not the node's fault.
                ErrorCode::Denied if pass.is_some() => {}
                _ => self.map.avoid_after_failure(slot, error.code),
            }
        }
        outcome
    }

    pub(crate) fn request_piece_check(&self, slot: &SlotTarget, wanted: &WantedPiece) {
        let endpoint = self.endpoint.clone();
        let target = slot.target.clone();
        let &WantedPiece {
            pool,
            chunk,
            slot: number,
            digest,
            ..
        } = wanted;
        let check = CheckRequest {
            pool,
            chunk,
            disk: Some(slot.disk),
            slot: number,
            digest,
        };
        let check = attach_read_passes(
            self.grants.cached_pass(wanted.origin),
            DataRequest::CheckPiece(check),
        );

        wmall_tasks::spawn(async move {
            let _ = endpoint.call(&target, &check, SLOT_READ_TIMEOUT).await;
        });
    }

    pub(super) async fn read_whole_piece(
        &self,
        slot: &SlotTarget,
        wanted: &WantedPiece,
        pass: Option<Pass>,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let &WantedPiece {
            pool,
            chunk,
            slot: number,
            length,
            digest,
            ..
        } = wanted;
        let disk = Some(slot.disk);
        let read = ReadRequest {
            pool,
            chunk,
            disk,
            slot: number,
            offset: 0,
            // The extra byte reveals a piece that is too long.
            length: length.saturating_add(1),
        };
        let read = attach_read_passes(pass, DataRequest::ReadPiece(read));

        let call = self
            .endpoint
            .open(&slot.target, &read, SLOT_READ_TIMEOUT)
            .await?;
        let mut reply = call.finish().await?;

        let mut hasher = PartHasher::default();
        let mut parts = Vec::new();
        collect(&mut reply.body, length as usize, |part| {
            parts.push(GuardedBytes::new(part.clone()));
            if digest.is_some() {
                hasher.update(part);
            }
        })
        .await?;
        if digest.is_none_or(|digest| hasher.finish() == digest) {
            return Ok(parts);
        }

        tracing::warn!(
            name: "wrong_bytes_asking_another_node",
            node = %slot.target.node, %chunk,
            "received data that fails its hash check; trying another node"
        );
        let reason = format!(
            "{} sent data that does not match the hash of chunk {chunk}",
            slot.target.node
        );
        Err(RpcError::new(ErrorCode::HashMismatch, reason))
    }
}

/// Records a read's latency on drop, so that a read cancelled by a faster hedge is recorded too.
struct ReadTimer<'a> {
    store: &'a ClientInner,
    disk: DiskId,
    bytes: u32,
    started: Instant,
    /// `None` while the read is running; afterwards, whether its duration is a valid latency sample.
    is_valid_sample: Option<bool>,
}

impl Drop for ReadTimer<'_> {
    fn drop(&mut self) {
        let took = self.started.elapsed();
        match self.is_valid_sample {
            Some(true) => self.store.map.record_read(self.disk, self.bytes, took),
            Some(false) => {}
            None => self
                .store
                .map
                .record_cancelled_read(self.disk, self.bytes, took),
        }
    }
}
