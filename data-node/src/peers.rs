//! Reads pieces from other disks for backfill and scrub, and asks the leader to examine a chunk.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use wmall_manifest::guard::extend_checksum;
use wmall_proto::chunk::{MissingPiece, PieceDigest, UNKNOWN_DIGEST};
use wmall_proto::damage::Verdict;
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::{DataRequest, MetadataRequest, QueryReply, ReadRequest, Response};
use wmall_proto::{DiskId, ErrorCode, RpcError};
use wmall_traces::Frame;
use wmall_transport::{Endpoint, Members, Target, collect, progress};

use crate::disk::DiskStore;
use crate::foreground::Pacer;
use crate::topology_cache::TopologyCache;

/// A read from another node fails once it has made no progress for this long.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);

/// The shards of a chunk, by slot.
pub(crate) type ShardsBySlot = Vec<Option<Vec<u8>>>;

/// A piece to read.
#[derive(Clone, Copy)]
pub(crate) struct WantedPiece {
    pub(crate) key: PoolChunk,
    pub(crate) disk: DiskId,
    /// `None` for a replica.
    pub(crate) slot: Option<u8>,
    pub(crate) length: u32,
    pub(crate) digest: PieceDigest,
}

pub(crate) fn chunk_of(piece: &MissingPiece) -> PoolChunk {
    PoolChunk {
        pool: piece.pool,
        chunk: piece.chunk,
    }
}

/// Has the leader read the pieces of a chunk, and record what is wrong with them.
pub(crate) async fn examine(metadata: &Members, key: PoolChunk) -> Verdict {
    match metadata.call(&MetadataRequest::Examine(key).into()).await {
        Ok(Response::Read(QueryReply::Verdict(verdict))) => verdict,
        // The leader is unreachable, or the feature level is too low.
        _ => Verdict::Inconclusive,
    }
}

#[derive(Clone)]
pub(crate) struct PeerReader {
    pub(crate) endpoint: Endpoint,
    pub(crate) map: Arc<TopologyCache>,
    pub(crate) pacer: Pacer,
}

impl PeerReader {
    /// Returns a reader that yields to the clients of `disk`, down to `min_rate` bytes per second.
    pub(crate) fn paced_for(&self, disk: &DiskStore, min_rate: u64) -> Self {
        let load = disk.load.clone();
        Self {
            pacer: Pacer { load, min_rate },
            ..self.clone()
        }
    }

    /// Pauses in proportion to the time since `begun`, if the pace requires it.
    pub(crate) async fn throttle(&self, begun: Instant) {
        let _frame = Frame::enter("throttling");
        let now = Instant::now();
        tokio::time::sleep(self.pacer.pace(now).pause_after(now - begun)).await;
    }

    /// Reads a piece and verifies it against its digest, if that is known. Returns the piece and its CRC. While the
    /// disk is busy with clients, reads in small steps with pauses between them.
    pub(crate) async fn read_piece(
        &self,
        target: &Target,
        wanted: WantedPiece,
    ) -> Result<(Vec<Bytes>, u32), RpcError> {
        let WantedPiece {
            key,
            length,
            digest,
            ..
        } = wanted;
        let mut parts = Vec::new();
        let mut hasher = blake3::Hasher::new();
        let mut crc = 0;
        let mut at = 0;
        let mut round_trip = Duration::ZERO;

        while at < length {
            let begun = Instant::now();
            let step = self
                .pacer
                .pace(begun)
                .read_size(round_trip)
                .min(length - at);
            let read = ReadRequest {
                pool: key.pool,
                chunk: key.chunk,
                disk: Some(wanted.disk),
                slot: wanted.slot,
                offset: at,
                length: step,
            };

            let reading = async {
                let call = self
                    .endpoint
                    .open(target, &DataRequest::ReadPiece(read).into(), FETCH_TIMEOUT)
                    .await?;
                round_trip = call.round_trip();
                let mut reply = call.finish().await?;
                let take = |part: &Bytes| {
                    crc = extend_checksum(crc, part);
                    hasher.update(part);
                };
                collect(&mut reply.body, step as usize, take).await
            };
            let timeout_error = |_| {
                RpcError::new(
                    ErrorCode::Timeout,
                    format!("timed out reading a piece from {}", target.node),
                )
            };
            parts.extend(
                progress::timeout(FETCH_TIMEOUT, reading)
                    .await
                    .map_err(timeout_error)??,
            );

            at += step;
            self.throttle(begun).await;
        }

        if digest == UNKNOWN_DIGEST || *hasher.finalize().as_bytes() == digest {
            return Ok((parts, crc));
        }

        let reason = format!(
            "data from {} fails the hash check for chunk {}",
            target.node, key.chunk
        );
        Err(RpcError::new(ErrorCode::HashMismatch, reason))
    }

    /// Reads the shard of every slot, also from this node, and skips the reads that fail. A shard must match its entry
    /// in `digests`, if there is one.
    pub(crate) async fn read_stripe(
        &self,
        key: PoolChunk,
        chunk_length: u32,
        digests: &[PieceDigest],
    ) -> ShardsBySlot {
        let known = self.map.get();
        let topology = &known.topology;
        let (Some((_, row)), Some(table)) = (
            topology.row_of(key.pool, &key.chunk),
            topology.pools.get(&key.pool),
        ) else {
            return Vec::new();
        };

        let mut shards = vec![None; row.slots.len()];
        for (slot, disk) in Vec::from_iter(row.holders()) {
            let wanted = WantedPiece {
                key,
                disk,
                slot: Some(slot),
                length: table.pool.scheme.piece_length(chunk_length),
                digest: digests
                    .get(usize::from(slot))
                    .copied()
                    .unwrap_or(UNKNOWN_DIGEST),
            };
            let shard = &mut shards[usize::from(slot)];
            if shard.is_none()
                && let Ok(target) = known.rpc_target_for_disk(disk)
                && let Ok((parts, _)) = self.read_piece(&target, wanted).await
            {
                *shard = Some(parts.concat());
            }
        }
        shards
    }
}
