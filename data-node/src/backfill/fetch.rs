//! Obtains one missing piece. The sources, in order of preference: an intact piece already on this disk, the
//! slot's previous disk, a replica in another slot, or reconstruction from other shards.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use tokio::task::JoinSet;
use wmall_manifest::Stripe;
use wmall_manifest::guard::extend_checksum;
use wmall_proto::chunk::{MissingPiece, PieceDigest, Shard, UNKNOWN_DIGEST};
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::{DiskId, ErrorCode, RpcError, Scheme};
use wmall_runtime::flips::may_flip;
use wmall_tasks::SpawnBoxed;
use wmall_traces::Frame;
use wmall_transport::{Target, progress};

use crate::backfill::Backfiller;
use crate::disk::{BACKFILL_UPLOAD_ID, DiskStore, PieceHeader, StoredPiece};
use crate::peers::{ShardsBySlot, WantedPiece, chunk_of};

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
            && let StoredPiece::Intact(receipt) = check_stored(disk, header(digest)).await?
        {
            // Verifying the local piece was disk work too, so throttle.
            self.peers.throttle(begun).await;
            return Ok((*receipt, false));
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

        may_flip("backfill", parts.first().map_or(&[], |part| part));

        let header = header(digest);
        let begun = Instant::now();
        // If the listing had no digest for this shard, rebuilding has just revealed it. Check
        // whether the disk already holds a piece with that digest.
        let stored = check_stored(disk, header).await?;
        if let StoredPiece::Intact(receipt) = stored {
            self.peers.throttle(begun).await;
            return Ok((*receipt, false));
        }

        // Bypass the page cache, so that backfill does not evict data that clients read.
        let bytes = parts.iter().map(Bytes::len).sum::<usize>() as u64;
        let receipt = disk.put(header, parts, crc, true).await?;

        self.metrics.record_backfilled_piece(bytes);
        if matches!(stored, StoredPiece::Corrupt) {
            self.metrics.replaced.inc();
        }
        self.peers.throttle(begun).await;
        Ok((receipt, true))
    }

    /// Reads a replica, or the shard of `slot`, from another disk.
    async fn read_remote_piece(
        &self,
        target: &Target,
        piece: &MissingPiece,
        disk: DiskId,
        slot: Option<u8>,
        length: u32,
    ) -> Result<(Vec<Bytes>, u32), RpcError> {
        let digest = slot.and_then(|slot| piece.digests.get(usize::from(slot)));
        let wanted = WantedPiece {
            key: chunk_of(piece),
            disk,
            slot,
            length,
            digest: digest.copied().unwrap_or(piece.chunk.0),
        };
        self.peers.read_piece(target, wanted).await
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
            .peers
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
                let all = self
                    .peers
                    .read_stripe(chunk_of(piece), piece.length, &piece.digests)
                    .await;
                self.run_reconstruction(scheme, piece, all, reconstruct_from_chunk)
                    .await
            }
            made => made,
        }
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

        self.peers.throttle(begun).await;
        made.map_err(RpcError::internal)?
    }
}

/// Computes the missing shard from a chunk that matches its id. One of `shards` may be wrong.
fn reconstruct_from_chunk(
    scheme: Scheme,
    piece: &MissingPiece,
    shards: ShardsBySlot,
) -> RebuildResult {
    let stripe = Stripe::new(scheme).map_err(RpcError::internal)?;
    let right = stripe.right_shards(&shards, piece.chunk, piece.length);
    let own = right.and_then(|right| right.into_iter().nth(usize::from(piece.slot)));
    let (shard, digest) = own.ok_or_else(|| reconstruction_error(piece))?;

    match piece.digests[usize::from(piece.slot)] {
        UNKNOWN_DIGEST => verify_shard(piece, shard, digest),
        committed => verify_shard(piece, shard, committed),
    }
}

/// Computes the missing shard from `shards`, and verifies it against its digest or else against the chunk id.
fn reconstruct_shard(scheme: Scheme, piece: &MissingPiece, shards: ShardsBySlot) -> RebuildResult {
    let wanted = piece.digests[usize::from(piece.slot)];
    if wanted == UNKNOWN_DIGEST {
        return reconstruct_from_chunk(scheme, piece, shards);
    }

    let stripe = Stripe::new(scheme).map_err(RpcError::internal)?;
    let shard = stripe.rebuild(shards, piece.length, usize::from(piece.slot));
    verify_shard(piece, shard.map_err(RpcError::internal)?, wanted)
}

fn verify_shard(piece: &MissingPiece, shard: Bytes, digest: PieceDigest) -> RebuildResult {
    let crc = extend_checksum(0, &shard);
    if *blake3::hash(&shard).as_bytes() != digest {
        return Err(reconstruction_error(piece));
    }
    Ok((shard, crc, digest))
}

fn reconstruction_error(piece: &MissingPiece) -> RpcError {
    let reason = format!(
        "the shard reconstructed for chunk {} does not match what was committed",
        piece.chunk
    );
    RpcError::new(ErrorCode::Corrupt, reason)
}

/// Checks whether the disk already holds an intact piece that matches `header`.
async fn check_stored(disk: &Arc<DiskStore>, header: PieceHeader) -> Result<StoredPiece, RpcError> {
    let store = disk.clone();
    wmall_tasks::blocking(move || store.check_stored(header))
        .await
        .map_err(RpcError::internal)?
}
