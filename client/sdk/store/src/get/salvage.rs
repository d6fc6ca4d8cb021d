//! Reads a file from the data nodes alone, after a metadata restore has lost its record.
//!
//! Deletion is suspended after a restore, so the file's pieces are still on the disks. The caller
//! supplies the manifest, and every chunk is verified against it. Pieces may have moved since the
//! restored cluster map was saved, so if the disks that it names lack a chunk, all disks are
//! searched.

use tokio::io::{AsyncWrite, AsyncWriteExt};
use wmall_manifest::guard::GuardedBytes;
use wmall_manifest::{Manifest, Stripe};
use wmall_proto::grant::Pass;
use wmall_proto::rpc::Query;
use wmall_proto::{ChunkId, DiskId, ErrorCode, RpcError, Scheme, Topology};
use wmall_transport::Target;
use wmall_transport::progress;

use super::hedge::{SLOT_READ_TIMEOUT, WantedPiece};
use super::parts::guard_and_verify;
use crate::error::ClientError;
use crate::grants::ChunkPositionInFile;
use crate::map::SlotTarget;
use crate::store::{Client, ClientInner, Progress};

impl Client {
    /// Writes the file that `manifest` describes to `writer`, reading from the data nodes without looking the
    /// file up in the metadata. Use this when a metadata restore has lost the file's record. `progress`
    /// receives the number of bytes written.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::Unavailable`] if the reachable data nodes cannot supply a chunk, [`ClientError::Local`]
    /// if writing fails. While read grants are enforced, `Denied` unless the caller may read all buckets, or is a
    /// validator while deletion is held.
    pub async fn salvage<W: AsyncWrite + Unpin>(
        &self,
        manifest: &Manifest,
        writer: &mut W,
        progress: Option<Progress>,
    ) -> Result<(), ClientError> {
        let failed = |source| ClientError::Local {
            what: "writing the output",
            source,
        };
        self.inner.refresh_map().await?;

        let mut written = 0;
        for (number, chunk) in manifest.chunks().iter().enumerate() {
            let mut pass = None;
            if self.inner.grants.role_needs_grants {
                let query = Query::Salvage {
                    file: manifest.id(),
                    chunks: vec![*chunk],
                };
                pass = self
                    .inner
                    .request_grant(query)
                    .await?
                    .and_then(|grant| grant.pass(0));
            }

            let position = ChunkPositionInFile {
                file: manifest.id(),
                number: number as u64,
            };
            let chunk = (*chunk, position);
            let length = manifest.chunk_length(number);
            for part in self.inner.find_chunk(chunk, length, pass).await? {
                writer.write_all(&part.confirm()?).await.map_err(failed)?;
                written += part.len() as u64;
            }
            progress.iter().for_each(|progress| progress(written));
        }

        writer.flush().await.map_err(failed)
    }
}

impl ClientInner {
    /// Searches every pool for a chunk: first on the disks that the cluster map names, then on all
    /// disks.
    async fn find_chunk(
        &self,
        (chunk, origin): (ChunkId, ChunkPositionInFile),
        length: u32,
        pass: Option<Pass>,
    ) -> Result<Vec<GuardedBytes>, RpcError> {
        let topology = self.map.topology();
        for is_exhaustive in [false, true] {
            for (pool, entry) in &topology.pools {
                let scheme = entry.pool.scheme;
                let places = match topology.row_of(*pool, &chunk) {
                    Some((_, row)) if !is_exhaustive => self.map.read_targets(&topology, row, 0),
                    _ => all_slots_on_all_disks(&topology, scheme),
                };
                let whole = WantedPiece::replica(*pool, chunk, origin, length);
                let found = match scheme.is_striped() {
                    true => {
                        self.recover_chunk_from_shards(&places, scheme, whole, pass)
                            .await
                    }
                    false => self.find_piece(&places, whole, pass).await,
                };
                if let Some(parts) = found {
                    return Ok(parts);
                }
            }
        }

        Err(RpcError::new(
            ErrorCode::Unavailable,
            format!("no reachable data node can supply chunk {chunk}"),
        ))
    }

    async fn find_piece(
        &self,
        places: &[SlotTarget],
        wanted: WantedPiece,
        pass: Option<Pass>,
    ) -> Option<Vec<GuardedBytes>> {
        for place in places {
            if let Ok(Ok(parts)) = progress::timeout(
                SLOT_READ_TIMEOUT,
                self.read_whole_piece(place, &wanted, pass),
            )
            .await
            {
                return Some(parts);
            }
        }
        None
    }

    /// Reads all shards of a chunk, and decodes them without their digests.
    pub(super) async fn recover_chunk_from_shards(
        &self,
        places: &[SlotTarget],
        scheme: Scheme,
        whole @ WantedPiece { chunk, length, .. }: WantedPiece,
        pass: Option<Pass>,
    ) -> Option<Vec<GuardedBytes>> {
        let mut pieces = Vec::new();
        for slot in 0..scheme.width() as u8 {
            let wanted = WantedPiece {
                slot: Some(slot),
                length: scheme.piece_length(length),
                digest: None,
                ..whole
            };
            let holders: Vec<SlotTarget> = places
                .iter()
                .filter(|place| place.slot == slot)
                .cloned()
                .collect();
            pieces.push(
                self.find_piece(&holders, wanted, pass)
                    .await
                    .map(|parts| GuardedBytes::concat_unconfirmed(&parts)),
            );
        }

        wmall_tasks::blocking(move || {
            let stripe = Stripe::new(scheme).ok()?;
            guard_and_verify(stripe.join_verified(&pieces, chunk, length)?, chunk)
        })
        .await
        .ok()?
    }
}

/// Returns every place where a piece of a chunk could be, for an exhaustive search: each trusted
/// disk, paired with each shard number (slot) if the pool is erasure-coded.
fn all_slots_on_all_disks(topology: &Topology, scheme: Scheme) -> Vec<SlotTarget> {
    let slots = if scheme.is_striped() {
        scheme.width() as u8
    } else {
        1
    };
    let place = |(slot, disk): (u8, DiskId)| {
        let node = topology.node_of(disk).filter(|_| topology.trusts(disk))?;
        let target = Target::data(&node.name, &node.address);
        Some(SlotTarget {
            slot,
            disk,
            target,
            is_unresponsive: false,
            slow: false,
            moving: true,
            is_move_destination: false,
        })
    };

    topology
        .disks
        .keys()
        .flat_map(|disk| (0..slots).map(move |slot| (slot, *disk)))
        .filter_map(place)
        .collect()
}
