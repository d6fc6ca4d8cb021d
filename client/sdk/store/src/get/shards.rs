//! Reads a chunk from its Reed-Solomon shards.
//!
//! The data shards, without the parity shards, concatenate to the chunk. If they all arrive, they
//! are hashed together and no metadata is needed. If one is slow, missing or corrupt, the client
//! fetches the shard digests once, verifies each shard, and reconstructs the rest. In both cases
//! the result must match the chunk's hash.

use std::sync::Arc;

use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_manifest::Stripe;
use wmall_manifest::guard::GuardedBytes;
use wmall_proto::chunk::{PieceDigest, UNKNOWN_DIGEST};
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::{Query, QueryReply};
use wmall_proto::{ChunkId, DiskId, ErrorCode, PoolId, RpcError, Scheme};
use wmall_tasks::SpawnBoxed;
use wmall_transport::progress::{Progress, inherit};

use super::hedge::{SLOT_READ_TIMEOUT, WantedPiece};
use super::parts::{digest_of, guard_and_verify};
use crate::grants::ChunkPositionInFile;
use crate::map::SlotTarget;
use crate::store::{ClientInner, unexpected_response};

/// The shards of a chunk received so far.
struct ShardRead {
    scheme: Scheme,
    pool: PoolId,
    chunk: ChunkId,
    origin: ChunkPositionInFile,
    length: u32,
    /// The bytes of each shard, indexed by slot. Not verified on arrival.
    pieces: Vec<Option<Vec<GuardedBytes>>>,
    /// The disk that each shard came from, indexed by slot (shard number). The slot alone does not
    /// identify the disk, because a shard that is being moved may come from its old or its new
    /// disk.
    source_disks: Vec<Option<DiskId>>,
    /// The shard digests, indexed by slot. Fetched only when needed.
    digests: Option<Vec<PieceDigest>>,
    /// Whether to reject shards for which the metadata has no digest. Set once a chunk
    /// reconstructed from such shards has failed its hash check.
    distrusts_unknown_digests: bool,
}

impl ShardRead {
    fn wanted_shard(&self, slot: u8) -> WantedPiece {
        let length = self.scheme.piece_length(self.length);
        WantedPiece {
            pool: self.pool,
            chunk: self.chunk,
            slot: Some(slot),
            length,
            digest: None,
            origin: self.origin,
        }
    }

    fn received_count(&self) -> usize {
        self.pieces.iter().flatten().count()
    }

    /// Returns the chunk if all data shards are present and together match its hash.
    fn join_data_shards(&self) -> Option<Vec<GuardedBytes>> {
        let mut padded = Vec::new();
        for piece in &self.pieces[..self.scheme.needed()] {
            padded.extend_from_slice(piece.as_ref()?);
        }

        let parts = GuardedBytes::slice_all(&padded, 0..self.length as usize);
        (digest_of(&parts) == self.chunk.0).then_some(parts)
    }

    /// Drops the shards that do not match their digests, and returns their slots. A shard whose
    /// digest is unknown is kept, unless `distrusts_unknown_digests` is set.
    fn drop_corrupt_shards(&mut self, digests: &[PieceDigest]) -> Vec<u8> {
        let mut wrong = Vec::new();
        for (slot, piece) in self.pieces.iter_mut().enumerate() {
            let Some(parts) = piece else { continue };
            if digests.get(slot) == Some(&UNKNOWN_DIGEST) && !self.distrusts_unknown_digests {
                continue;
            }

            if digests.get(slot) != Some(&digest_of(parts)) {
                wrong.push(slot as u8);
                *piece = None;
            }
        }
        wrong
    }

    /// Reconstructs the chunk from the received shards and verifies its hash.
    async fn reconstruct(&self) -> Result<Vec<GuardedBytes>, RpcError> {
        let scheme = self.scheme;
        let chunk = self.chunk;
        let length = self.length;
        let pieces: Vec<Option<Vec<u8>>> = self
            .pieces
            .iter()
            .map(|p| p.as_deref().map(GuardedBytes::concat_unconfirmed))
            .collect();

        let computing = move || {
            let stripe = Stripe::new(scheme)
                .map_err(|e| RpcError::new(ErrorCode::Unsupported, e.to_string()))?;
            let parts = stripe.join(pieces, length).map_err(RpcError::internal)?;
            if let Some(parts) = guard_and_verify(parts, chunk) {
                return Ok(parts);
            }

            let reason = format!(
                "the shards of chunk {chunk} match their committed digests, but the reconstructed chunk \
                 fails its hash check"
            );
            Err(RpcError::new(ErrorCode::Corrupt, reason))
        };

        wmall_tasks::blocking(computing)
            .await
            .map_err(RpcError::internal)?
    }
}

impl ClientInner {
    /// Fetches and verifies an erasure-coded chunk, reading as few shards as possible. `slots` is in order of
    /// preference.
    pub(crate) async fn fetch_from_shards(
        self: &Arc<Self>,
        slots: Vec<SlotTarget>,
        scheme: Scheme,
        pool: PoolId,
        chunk: ChunkId,
        origin: ChunkPositionInFile,
        length: u32,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let pieces = vec![None; scheme.width()];
        let from = vec![None; scheme.width()];
        let digests = None;
        let mut shard_read = ShardRead {
            scheme,
            pool,
            chunk,
            origin,
            length,
            pieces,
            source_disks: from,
            digests,
            distrusts_unknown_digests: false,
        };

        let mut waiting = slots.iter();
        let mut running = JoinSet::new();
        let progress = Progress::default();
        let mut last_error =
            RpcError::new(ErrorCode::Unavailable, "the replica set has too few disks");
        // The number of shards to request beyond the minimum. It grows by one for each slow read,
        // so that another shard can take the slow one's place.
        let mut extra_reads = 0;

        loop {
            if shard_read.received_count() >= scheme.needed()
                && let Some(parts) = self.assemble_chunk(&mut shard_read, &slots).await?
            {
                return Ok(parts);
            }

            while shard_read.received_count() + running.len() < scheme.needed() + extra_reads
                && let Some(slot) = waiting.next()
            {
                let store = self.clone();
                let slot = slot.clone();
                let wanted = shard_read.wanted_shard(slot.slot);
                let reading =
                    async move { (slot.slot, slot.disk, store.read_slot(&slot, wanted).await) };
                running.spawn_boxed(inherit(progress.track(reading)).in_current_span());
            }
            if running.is_empty() {
                return Err(last_error);
            }

            let piece_length = scheme.piece_length(length);
            let hedge = if waiting.len() == 0 {
                SLOT_READ_TIMEOUT
            } else {
                self.hedge_delay(&slots, piece_length)
            };
            match progress.timeout(hedge, running.join_next()).await {
                Ok(Some(Ok((slot, disk, Ok(parts))))) => {
                    shard_read.pieces[usize::from(slot)] = Some(parts);
                    shard_read.source_disks[usize::from(slot)] = Some(disk);
                }
                Ok(Some(Ok((_, _, Err(error))))) => last_error = error,
                Ok(Some(Err(error))) => last_error = RpcError::internal(error),
                Ok(None) => {}
                Err(_) => extra_reads += 1,
            }
        }
    }

    /// Assembles the chunk from the received shards. Returns `None` if corrupt shards were dropped and more
    /// are needed.
    async fn assemble_chunk(
        &self,
        shard_read: &mut ShardRead,
        slots: &[SlotTarget],
    ) -> Result<Option<Vec<GuardedBytes>>, RpcError> {
        if let Some(parts) = shard_read.join_data_shards() {
            return Ok(Some(parts));
        }

        let digests = match shard_read.digests.take() {
            Some(digests) => digests,
            None => {
                self.shard_digests(shard_read.pool, shard_read.chunk)
                    .await?
            }
        };
        for slot in shard_read.drop_corrupt_shards(&digests) {
            tracing::warn!(
                name: "a_wrong_piece_asking_for_another_one",
                slot, chunk = %shard_read.chunk,
                "a shard does not match its digest; fetching another shard"
            );

            let from = shard_read
                .source_disks
                .get(usize::from(slot))
                .copied()
                .flatten();
            if let Some(target) = slots
                .iter()
                .find(|s| s.slot == slot && Some(s.disk) == from)
            {
                let digest = digests
                    .get(usize::from(slot))
                    .copied()
                    .filter(|d| *d != UNKNOWN_DIGEST);
                self.request_piece_check(
                    target,
                    &WantedPiece {
                        digest,
                        ..shard_read.wanted_shard(slot)
                    },
                );
            }
        }

        let has_unverified_shard = (0..digests.len()).any(|slot| {
            digests[slot] == UNKNOWN_DIGEST
                && shard_read.pieces.get(slot).is_some_and(Option::is_some)
        });
        shard_read.digests = Some(digests);
        if shard_read.received_count() < shard_read.scheme.needed() {
            return Ok(None);
        }

        match shard_read.reconstruct().await {
            // A shard with an unknown digest may be corrupt. Drop all such shards and fetch others.
            Err(error)
                if error.code == ErrorCode::Corrupt
                    && has_unverified_shard
                    && !shard_read.distrusts_unknown_digests =>
            {
                shard_read.distrusts_unknown_digests = true;
                let digests = shard_read.digests.take().unwrap_or_default();
                shard_read.drop_corrupt_shards(&digests);
                shard_read.digests = Some(digests);
                Ok(None)
            }
            // The shards match their recorded digests but do not yield the chunk, so the uploader
            // must have stored a wrong shard. Read all shards, and decode them without relying on
            // the digests.
            Err(error) if error.code == ErrorCode::Corrupt => {
                let &mut ShardRead {
                    scheme,
                    pool,
                    chunk,
                    origin,
                    length,
                    ..
                } = shard_read;
                let whole = WantedPiece::replica(pool, chunk, origin, length);
                let finding = self.recover_chunk_from_shards(
                    slots,
                    scheme,
                    whole,
                    self.read_pass_for(origin).await?,
                );
                let found = Box::pin(finding).await.ok_or(error)?;

                // The chunk is readable, but with less redundancy than its grade says.
                Box::pin(self.examine(PoolChunk { pool, chunk })).await;
                Ok(Some(found))
            }
            outcome => outcome.map(Some),
        }
    }

    /// Fetches the digests of a chunk's shards. Any metadata node may respond: wrong digests can only make
    /// the read fail.
    async fn shard_digests(
        &self,
        pool: PoolId,
        chunk: ChunkId,
    ) -> Result<Vec<PieceDigest>, RpcError> {
        let query = Query::Chunk(chunk);
        let reply = match self.read_stale(query.clone()).await {
            Err(error) if error.code == ErrorCode::NotFound => self.read(query).await?,
            reply => reply?,
        };

        let QueryReply::Chunk(views) = reply else {
            return Err(unexpected_response());
        };
        let view = views.into_iter().find(|v| v.pool == pool);
        view.map(|v| v.digests)
            .ok_or_else(|| RpcError::not_found(format!("chunk {chunk}")))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn empty_read_and_shards(chunk: &[u8]) -> (ShardRead, Vec<GuardedBytes>) {
        let scheme: Scheme = "rs:4+2".parse().unwrap();
        let pieces = Stripe::new(scheme)
            .unwrap()
            .cut(&[Bytes::copy_from_slice(chunk)])
            .unwrap();
        let id = ChunkId::of(chunk);
        let length = chunk.len() as u32;
        let empty = vec![None; 6];
        let pool = PoolId(1);
        let digests = None;
        let doubted = false;
        let from = vec![None; scheme.width()];
        let origin = ChunkPositionInFile {
            file: wmall_proto::FileId([0; 32]),
            number: 0,
        };
        (
            ShardRead {
                scheme,
                pool,
                chunk: id,
                origin,
                length,
                pieces: empty,
                source_disks: from,
                digests,
                distrusts_unknown_digests: doubted,
            },
            pieces.into_iter().map(GuardedBytes::new).collect(),
        )
    }

    #[test]
    fn data_shards_without_padding_are_the_chunk() {
        let chunk: Vec<u8> = (0..=200).collect();
        let (mut shard_read, pieces) = empty_read_and_shards(&chunk);

        for (slot, piece) in pieces.iter().enumerate().take(4) {
            assert!(shard_read.join_data_shards().is_none());
            shard_read.pieces[slot] = Some(vec![piece.slice(0..10), piece.slice(10..99)]);
        }
        let joined = shard_read.join_data_shards().unwrap();
        assert_eq!(GuardedBytes::concat_unconfirmed(&joined), chunk);

        shard_read.pieces[2] = Some(vec![pieces[3].clone()]);
        assert!(shard_read.join_data_shards().is_none(), "a wrong piece");
    }

    #[tokio::test]
    async fn chunk_is_reconstructed_without_corrupt_shard() {
        let chunk: Vec<u8> = (0..=200).collect();
        let (mut shard_read, pieces) = empty_read_and_shards(&chunk);
        let digests: Vec<PieceDigest> = pieces
            .iter()
            .map(|p| *blake3::hash(&p.unconfirmed()).as_bytes())
            .collect();

        for slot in [0, 1, 3, 5] {
            shard_read.pieces[slot] = Some(vec![pieces[slot].clone()]);
        }
        shard_read.pieces[2] = Some(vec![pieces[4].clone()]);
        assert_eq!(shard_read.drop_corrupt_shards(&digests), [2]);
        let joined = shard_read.reconstruct().await.unwrap();
        assert_eq!(GuardedBytes::concat_unconfirmed(&joined), chunk);

        shard_read.pieces[5] = Some(vec![pieces[4].clone()]);
        let wrong = shard_read.reconstruct().await.unwrap_err();
        assert_eq!(
            wrong.code,
            ErrorCode::Corrupt,
            "undetected, a wrong piece makes no wrong chunk"
        );
    }
}
