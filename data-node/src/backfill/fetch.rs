//! Obtains one missing piece. The sources, in order of preference: an intact piece already on this disk, the
//! slot's previous disk, a replica in another slot, or reconstruction from other shards.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::task::JoinSet;
use wmall_manifest::Stripe;
use wmall_proto::chunk::{MissingPiece, PieceDigest, Shard, UNKNOWN_DIGEST};
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::rpc::{DataRequest, ReadRequest};
use wmall_proto::{ChunkId, DiskId, ErrorCode, RpcError, Scheme, UploadId};
use wmall_tasks::SpawnBoxed;
use wmall_traces::Frame;
use wmall_transport::progress;
use wmall_transport::{Target, collect};

use crate::backfill::Backfiller;
use crate::disk::{DiskStore, PieceHeader};

/// A read from another node fails once it has made no progress for this long.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// The upload id written into backfilled pieces, which belong to no upload. An upload id normally
/// keeps a piece from being deleted before its commit; backfill needs no such protection, because
/// it fetches only committed chunks.
const BACKFILL_UPLOAD_ID: UploadId = UploadId([0; 16]);

/// The shards of a chunk, by slot.
type ShardsBySlot = Vec<Option<Vec<u8>>>;
/// A shard, its CRC and its digest.
type RebuildResult = Result<(Bytes, u32, PieceDigest), RpcError>;

impl Backfiller {
    /// Obtains one piece and returns its receipt, with true if the piece was newly written.
    ///
    /// Uses the local piece if it is intact. Otherwise copies a replica from another slot, or reconstructs
    /// the shard.
    pub(crate) async fn fetch_piece(
        &self,
        disk: &Arc<DiskStore>,
        piece: &MissingPiece,
    ) -> Result<(SignedReceipt, bool), RpcError> {
        let _frame = Frame::enter("fetching a piece");
        let digest = piece.digests.get(usize::from(piece.slot)).copied();
        let begun = Instant::now();
        let header = |digest: Option<PieceDigest>| PieceHeader {
            pool: piece.pool,
            chunk: piece.chunk,
            slot: piece.slot,
            upload: BACKFILL_UPLOAD_ID,
            row_version: piece.row_version,
            shard: digest.map(|digest| Shard {
                digest,
                chunk_length: piece.length,
            }),
        };

        if digest != Some(UNKNOWN_DIGEST)
            && let Some(receipt) = receipt_if_stored(disk, header(digest)).await?
        {
            // Verifying the local piece was disk work too, so throttle.
            self.throttle(begun).await;
            return Ok((receipt, false));
        }

        let (parts, crc, digest) = match digest {
            None => self
                .fetch_replica(piece)
                .await
                .map(|(parts, crc)| (parts, crc, None))?,
            Some(_) => self
                .rebuild_shard(piece)
                .await
                .map(|(shard, crc, digest)| (vec![shard], crc, Some(digest)))?,
        };

        let header = header(digest);
        let begun = Instant::now();
        // If the listing had no digest for this shard, rebuilding has just revealed it. Check
        // whether the disk already holds a piece with that digest.
        if let Some(receipt) = receipt_if_stored(disk, header).await? {
            self.throttle(begun).await;
            return Ok((receipt, false));
        }

        // Bypass the page cache, so that backfill does not evict data that clients read.
        let bytes = parts.iter().map(Bytes::len).sum::<usize>() as u64;
        let receipt = disk.put(header, parts, crc, true).await?;

        self.metrics.record_backfilled_piece(bytes);
        self.throttle(begun).await;
        Ok((receipt, true))
    }

    /// Pauses in proportion to the time since `begun`, if clients are active.
    async fn throttle(&self, begun: Instant) {
        let _frame = Frame::enter("throttling");
        let now = Instant::now();
        tokio::time::sleep(self.load.throttle_pause(now - begun, now)).await;
    }

    /// Reads a piece from another disk and verifies it against its digest, if known. While this node has
    /// active clients, reads in small steps with pauses between them.
    async fn read_remote_piece(
        &self,
        target: &Target,
        piece: &MissingPiece,
        disk: DiskId,
        slot: Option<u8>,
        length: u32,
    ) -> Result<(Vec<Bytes>, u32), RpcError> {
        let &MissingPiece { pool, chunk, .. } = piece;
        let digest = slot
            .and_then(|s| piece.digests.get(usize::from(s)))
            .copied()
            .unwrap_or(piece.chunk.0);

        let mut parts = Vec::new();
        let mut hasher = blake3::Hasher::new();
        let mut crc = 0;
        let mut at = 0;
        let mut round_trip = Duration::ZERO;

        while at < length {
            let begun = Instant::now();
            let step = self
                .load
                .backfill_read_size(begun, round_trip)
                .min(length - at);
            let read = ReadRequest {
                pool,
                chunk,
                disk: Some(disk),
                slot,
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
                    hasher.update(part);
                    crc = crc32c::crc32c_append(crc, part);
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
            target.node, piece.chunk
        );
        Err(RpcError::new(ErrorCode::HashMismatch, reason))
    }

    /// Returns the disks on responsive nodes that may hold a piece of the chunk, with their slots,
    /// nearest first. At equal distance, the previous disks of the piece's own slot come first.
    async fn piece_sources(
        &self,
        piece: &MissingPiece,
    ) -> Result<Vec<(u8, DiskId, Target)>, RpcError> {
        let known = self.map.get();
        let row = known.replica_set(piece.pool, &piece.chunk, piece.row_version)?;

        let target =
            |(slot, disk): (u8, DiskId)| Some((slot, disk, known.rpc_target_for_disk(disk).ok()?));
        let own = row
            .sources
            .get(usize::from(piece.slot))
            .into_iter()
            .flatten()
            .map(|s| (piece.slot, s.disk));
        let others = row.holders().filter(|(slot, _)| *slot != piece.slot);
        let sources = Vec::from_iter(own.chain(others).filter_map(target));

        Ok(self
            .endpoint
            .nearest_first(sources, |(_, _, target)| target)
            .await)
    }

    /// Reads a replica from the first slot that has an intact one. Returns its bytes and their CRC.
    async fn fetch_replica(&self, piece: &MissingPiece) -> Result<(Vec<Bytes>, u32), RpcError> {
        let mut last_error = RpcError::new(
            ErrorCode::Unavailable,
            "no other disk is available to copy the piece from",
        );
        for (_, disk, target) in self.piece_sources(piece).await? {
            match self
                .read_remote_piece(&target, piece, disk, None, piece.length)
                .await
            {
                Ok(copy) => return Ok(copy),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    /// Reconstructs a shard from as many other shards as the scheme needs, verifying each against its digest.
    /// Returns the shard, its CRC and its digest.
    async fn rebuild_shard(&self, piece: &MissingPiece) -> RebuildResult {
        let known = self.map.get();
        let unknown = || RpcError::not_found(format!("pool number {}", piece.pool.0));
        let scheme = known
            .topology
            .pools
            .get(&piece.pool)
            .ok_or_else(unknown)?
            .pool
            .scheme;

        // Prefer shards with known digests. If a shard with an unknown digest is used, the result
        // is verified against the chunk id.
        let has_known_digest = |slot: u8| {
            piece
                .digests
                .get(usize::from(slot))
                .is_some_and(|d| *d != UNKNOWN_DIGEST)
        };
        let mut others = self.piece_sources(piece).await?;
        others.sort_by_key(|(slot, ..)| (*slot != piece.slot, !has_known_digest(*slot)));
        let mut waiting = others.into_iter().peekable();
        let mut shards: ShardsBySlot = vec![None; scheme.width()];

        // The slot's previous disk may still hold this shard, which saves reconstructing it.
        while let Some((slot, disk, target)) = waiting.next_if(|(slot, ..)| *slot == piece.slot) {
            let length = scheme.piece_length(piece.length);
            let own = self
                .read_remote_piece(&target, piece, disk, Some(slot), length)
                .await;
            let wanted = piece.digests[usize::from(slot)];
            match own {
                Ok((parts, crc)) if wanted != UNKNOWN_DIGEST => {
                    return Ok((parts.concat().into(), crc, wanted));
                }
                Ok((parts, _)) => shards[usize::from(slot)] = Some(parts.concat()),
                Err(error) => {
                    tracing::debug!(
                        name: "not_where_the_slot_comes_from",
                        %error, chunk = %piece.chunk,
                        "cannot read the shard from the slot's previous disk"
                    )
                }
            }
        }

        let mut running = JoinSet::new();
        let mut shard_count = shards.iter().flatten().count();
        let mut last_error = RpcError::new(
            ErrorCode::Unavailable,
            "too few shards are available to reconstruct the piece",
        );

        while shard_count < scheme.needed() {
            while shard_count + running.len() < scheme.needed()
                && let Some((slot, disk, target)) = waiting.next()
            {
                let filler = self.clone();
                let piece = piece.clone();
                let length = scheme.piece_length(piece.length);
                running.spawn_boxed(progress::inherit(async move {
                    (
                        slot,
                        filler
                            .read_remote_piece(&target, &piece, disk, Some(slot), length)
                            .await,
                    )
                }));
            }

            match running.join_next().await {
                Some(Ok((slot, Ok((parts, _))))) => {
                    let place = &mut shards[usize::from(slot)];
                    shard_count += usize::from(place.is_none());
                    *place = Some(parts.concat());
                }
                Some(Ok((_, Err(error)))) => last_error = error,
                Some(Err(error)) => last_error = RpcError::internal(error),
                None => return Err(last_error),
            }
        }

        match self
            .run_reconstruction(scheme, piece, shards, reconstruct_shard)
            .await
        {
            // The reconstruction failed verification, so an input shard is wrong even though it
            // passed its own digest check. Read all shards, and look for a combination that yields
            // the chunk.
            Err(error) if error.code == ErrorCode::Corrupt => {
                let all = self.read_all_shards(scheme, piece).await?;
                self.run_reconstruction(scheme, piece, all, reconstruct_despite_wrong_shard)
                    .await
            }
            made => made,
        }
    }

    /// Reads a shard from every available source, skipping reads that fail.
    async fn read_all_shards(
        &self,
        scheme: Scheme,
        piece: &MissingPiece,
    ) -> Result<ShardsBySlot, RpcError> {
        let mut shards = vec![None; scheme.width()];
        for (slot, disk, target) in self.piece_sources(piece).await? {
            let reading = self.read_remote_piece(
                &target,
                piece,
                disk,
                Some(slot),
                scheme.piece_length(piece.length),
            );
            if let Ok((parts, _)) = reading.await {
                shards[usize::from(slot)] = Some(parts.concat());
            }
        }
        Ok(shards)
    }

    /// Runs the reconstruction `method` on a blocking thread, then throttles.
    async fn run_reconstruction(
        &self,
        scheme: Scheme,
        piece: &MissingPiece,
        shards: ShardsBySlot,
        method: fn(Scheme, &MissingPiece, ShardsBySlot) -> RebuildResult,
    ) -> RebuildResult {
        let piece = piece.clone();
        let begun = Instant::now();
        let made = wmall_tasks::blocking(move || method(scheme, &piece, shards)).await;

        self.throttle(begun).await;
        made.map_err(RpcError::internal)?
    }
}

/// Computes the missing shard although an input is wrong. If the shards still yield a chunk that
/// matches its id, they are all re-encoded from that chunk first.
fn reconstruct_despite_wrong_shard(
    scheme: Scheme,
    piece: &MissingPiece,
    mut shards: ShardsBySlot,
) -> RebuildResult {
    let stripe = Stripe::new(scheme).map_err(RpcError::internal)?;
    if let Some(chunk) = stripe.join_verified(&shards, piece.chunk, piece.length) {
        let right = stripe.cut(&chunk).map_err(RpcError::internal)?;
        shards = right.iter().map(|shard| Some(shard.to_vec())).collect();
    }

    reconstruct_shard(scheme, piece, shards)
}

/// Computes the missing shard from `shards` and verifies it. If the digest of the missing shard or
/// of an input is unknown, verifies the whole chunk against its id.
fn reconstruct_shard(scheme: Scheme, piece: &MissingPiece, shards: ShardsBySlot) -> RebuildResult {
    let wanted = piece.digests[usize::from(piece.slot)];
    let is_unverified = |(slot, shard): (usize, &Option<Vec<u8>>)| {
        shard.is_some() && piece.digests.get(slot) == Some(&UNKNOWN_DIGEST)
    };
    let has_unknown_digest =
        wanted == UNKNOWN_DIGEST || shards.iter().enumerate().any(is_unverified);

    let stripe = Stripe::new(scheme).map_err(RpcError::internal)?;
    let whole = if has_unknown_digest {
        Some(
            stripe
                .join(shards.clone(), piece.length)
                .map_err(RpcError::internal)?,
        )
    } else {
        None
    };

    let shard = stripe
        .rebuild(shards, piece.length, usize::from(piece.slot))
        .map_err(RpcError::internal)?;
    let digest = *blake3::hash(&shard).as_bytes();

    let is_valid = match whole {
        Some(parts) => {
            ChunkId::of(&parts.concat()) == piece.chunk
                && (wanted == UNKNOWN_DIGEST || digest == wanted)
        }
        None => digest == wanted,
    };
    if !is_valid {
        let reason = format!(
            "the shard reconstructed for chunk {} does not match what was committed",
            piece.chunk
        );
        return Err(RpcError::new(ErrorCode::Corrupt, reason));
    }

    let crc = crc32c::crc32c(&shard);
    Ok((shard, crc, digest))
}

/// Returns a receipt if the disk already holds an intact piece that matches `header`.
async fn receipt_if_stored(
    disk: &Arc<DiskStore>,
    header: PieceHeader,
) -> Result<Option<SignedReceipt>, RpcError> {
    let store = disk.clone();
    wmall_tasks::blocking(move || store.receipt_if_intact(header))
        .await
        .map_err(RpcError::internal)?
}
