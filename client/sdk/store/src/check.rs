//! Checks that a file is durable now, using signed attestations from the disks and by reading chunks back.
//!
//! The metadata nodes are trusted only to locate the disks. Each disk signs for its own pieces.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::task::JoinSet;
use wmall_proto::chunk::{ChunkView, PieceState};
use wmall_proto::durability::Promised;
use wmall_proto::grade::{Grade, GradesOf};
use wmall_proto::rpc::{Ack, Query, QueryReply};
use wmall_proto::topology::DiskInfo;
use wmall_proto::{ChunkId, DiskId, ErrorCode, FileId, PoolId, RpcError, Topology};
use wmall_tasks::SpawnBoxed;

use crate::error::ClientError;
use crate::get::Source;
use crate::grants::ChunkPositionInFile;
use crate::store::{Client, ClientInner, unexpected_response};
use crate::verify::all_chunks;

/// Number of chunks checked concurrently.
const MAX_CONCURRENT_CHUNK_CHECKS: usize = 8;

/// Which storage pools have lost chunks of a file, and which still have all of them. Internal and
/// unstable.
#[doc(hidden)]
#[derive(Debug)]
pub struct FileDamageReport {
    pub damaged_pools: Vec<PoolId>,
    pub intact_pools: Vec<PoolId>,
    /// Whether each chunk is intact in at least one pool.
    pub is_readable: bool,
}

/// Returns whether a chunk is lost, or depends on disks that the cluster no longer waits for.
fn needs_other_copy(view: &ChunkView, topology: &Topology) -> bool {
    let mut suspects = view
        .pieces
        .iter()
        .filter(|piece| piece.state == PieceState::Suspect);
    match view.grade {
        Grade::Lost => true,
        Grade::Unavailable => suspects.all(|piece| {
            topology
                .disks
                .get(&piece.disk)
                .is_none_or(DiskInfo::is_given_up)
        }),
        _ => false,
    }
}

impl Client {
    /// Finds the pools in which a file has lost chunks.
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn find_damaged_pools(&self, file: FileId) -> Result<FileDamageReport, ClientError> {
        let page = self.inner.file_page(file, 0).await?;
        let pools = page.record.pools.clone();
        let page_length = page.chunks.len().max(1);
        let (manifest, _) = self.complete_manifest(page, None).await?;

        // Collect the chunks that may be lost, to check them one by one. Always include the chunks
        // that store the manifest. For the file's content, ask the metadata nodes about one page of
        // the chunk list at a time, and include a page only if they report a lost chunk in it.
        let mut content = Vec::from_iter(all_chunks(&manifest));
        let mut suspects = content.split_off(manifest.chunks().len());
        for (number, page) in content.chunks(page_length).enumerate() {
            let first = (number * page_length) as u64;
            let grades = self.grades(GradesOf::File { id: file, first }).await?;
            if grades.now.unavailable > 0 {
                self.inner.refresh_from_leader().await?;
            }
            if grades.now.lost + grades.now.unavailable > 0 {
                suspects.extend_from_slice(page);
            }
        }

        let mut damaged = BTreeSet::new();
        let mut is_readable = true;
        for (chunk, length) in suspects {
            let lost_in = self.pools_missing_chunk(&pools, chunk, length).await?;
            is_readable &= lost_in.len() < pools.len();
            damaged.extend(lost_in);
            if !is_readable {
                break;
            }
        }

        let (damaged_pools, intact_pools) = pools.iter().partition(|pool| damaged.contains(*pool));
        Ok(FileDamageReport {
            damaged_pools,
            intact_pools,
            is_readable,
        })
    }

    /// Returns the pools among `pools` that have lost `chunk`.
    async fn pools_missing_chunk(
        &self,
        pools: &[PoolId],
        chunk: (ChunkId, ChunkPositionInFile),
        length: u32,
    ) -> Result<Vec<PoolId>, ClientError> {
        let QueryReply::Chunk(mut views) = self.inner.read(Query::Chunk(chunk.0)).await? else {
            return Err(unexpected_response().into());
        };
        views.retain(|view| pools.contains(&view.pool) && needs_other_copy(view, &self.topology()));

        let mut lost_in = Vec::new();
        for view in views {
            // Confirm the grade by reading. A chunk that was repaired or written later is still graded
            // lost until the repair of its whole placement group is complete.
            self.inner.read_pass_for(chunk.1).await?;
            let topology = self.topology();
            let row = topology.row_of(view.pool, &view.id);
            if row.is_none_or(|(_, row)| row.version != view.row_version) {
                self.inner.refresh_from_leader().await?;
            }
            if self
                .inner
                .fetch_chunk_once(view.pool, chunk, length)
                .await
                .is_err()
            {
                lost_in.push(view.pool);
            }
        }
        Ok(lost_in)
    }

    /// Checks that each chunk of a file is on as many disks as an upload with `ack` requires. Each disk signs
    /// an attestation for its piece with a fresh nonce. Also reads back `sample` chunks, chosen at random on
    /// each call.
    ///
    /// # Errors
    ///
    /// `TooFewReceipts` if too few disks attest to a chunk. Any other error, such as those of
    /// [`Client::manifest`] or `Unavailable` for a sampled chunk, leaves the check inconclusive.
    pub async fn check(&self, file: FileId, ack: Ack, sample: usize) -> Result<(), ClientError> {
        let (manifest, pool) = self.manifest(&Source::File(file)).await?;
        let count = manifest.chunks().len();
        let mut sampled = BTreeSet::new();
        while sampled.len() < sample.min(count) {
            sampled.insert(u64::from_le_bytes(wmall_base::random::bytes()) as usize % count);
        }

        let mut waiting = all_chunks(&manifest).enumerate();
        let mut running = JoinSet::new();
        loop {
            while running.len() < MAX_CONCURRENT_CHUNK_CHECKS
                && let Some((number, (chunk, length))) = waiting.next()
            {
                let store = self.inner.clone();
                let is_sampled = sampled.contains(&number);
                running.spawn_boxed(async move {
                    store
                        .check_chunk_durability(pool, chunk, length, ack)
                        .await?;
                    if is_sampled {
                        store.fetch_chunk(pool, chunk, length).await?;
                    }
                    Ok::<(), RpcError>(())
                });
            }

            let Some(joined) = running.join_next().await else {
                return Ok(());
            };
            joined.map_err(RpcError::internal)??;
        }
    }
}

impl ClientInner {
    async fn check_chunk_durability(
        self: &Arc<Self>,
        pool: PoolId,
        chunk: (ChunkId, ChunkPositionInFile),
        length: u32,
        ack: Ack,
    ) -> Result<(), RpcError> {
        match self.collect_attestations(pool, chunk, length, ack).await {
            // The chunk may have moved since the map was read.
            Err(_) => {
                self.refresh_from_leader().await?;
                self.collect_attestations(pool, chunk, length, ack).await
            }
            Ok(()) => Ok(()),
        }
    }

    /// Requests attestations from the disks that should hold a chunk, until enough have signed.
    async fn collect_attestations(
        &self,
        pool: PoolId,
        (chunk, origin): (ChunkId, ChunkPositionInFile),
        length: u32,
        ack: Ack,
    ) -> Result<(), RpcError> {
        // Get the read grant first, so that a missing grant is not reported as a failure of the
        // disks.
        self.read_pass_for(origin).await?;

        let topology = self.map.topology();
        let unknown = || {
            RpcError::not_found(format!(
                "pool number {} in this client's cluster map",
                pool.0
            ))
        };
        let (_, row) = topology.row_of(pool, &chunk).ok_or_else(unknown)?;
        let scheme = topology.pools.get(&pool).ok_or_else(unknown)?.pool.scheme;

        let mut signed = Vec::<DiskId>::new();
        let mut slots = Vec::<u8>::new();
        let mut last_error = None;
        let mut counted = Promised::count(&topology, row, (scheme, ack), signed.iter().copied());
        for place in self
            .map
            .read_targets(&topology, row, usize::from(chunk.0[31]))
        {
            // While a replica or shard is being moved, both its old and its new disk may attest to
            // it. Count it only once.
            if slots.contains(&place.slot) {
                continue;
            }

            match self
                .verify_attestation(
                    &topology,
                    &place,
                    pool,
                    chunk,
                    origin,
                    scheme.piece_length(length),
                )
                .await
            {
                Ok(()) => {
                    signed.push(place.disk);
                    slots.push(place.slot);
                }
                Err(error) => last_error = Some(error),
            }

            counted = Promised::count(&topology, row, (scheme, ack), signed.iter().copied());
            if counted.is_enough() {
                return Ok(());
            }
        }

        let why = last_error.map_or(String::new(), |error| format!("; last error: {error}"));
        let Promised {
            disks,
            disks_needed,
            zones,
            zones_needed,
        } = counted;
        let reason = format!(
            "only {disks} disks in {zones} zones confirmed that they hold chunk {chunk}; {disks_needed} \
             disks in {zones_needed} zones are required{why}"
        );
        Err(RpcError::new(ErrorCode::TooFewReceipts, reason)
            .hint("data nodes may be down, or repair may still be running; check `wmall health`"))
    }
}
