//! Implements `wmall verify`: checks the manifest against the file id, the disks' attestations against their
//! keys, and the stored bytes against their hashes.

use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use tokio::task::JoinSet;
use wmall_manifest::guard::GuardedBytes;
use wmall_manifest::{Manifest, Stripe};
use wmall_proto::attestation::Attestation;
use wmall_proto::chunk::{ChunkView, PieceState, PieceView, UNKNOWN_DIGEST};
use wmall_proto::feed::PoolChunk;
use wmall_proto::grade::GradeCounts;
use wmall_proto::rpc::{AttestRequest, DataRequest, Query, QueryReply, Response};
use wmall_proto::{
    ChunkId, DiskId, ErrorCode, FileId, NodeName, PoolId, RpcError, Scheme, Topology,
};
use wmall_tasks::SpawnBoxed;

use crate::error::ClientError;
use crate::get::{Source, WantedPiece};
use crate::grants::{ChunkPositionInFile, attach_read_passes};
use crate::map::SlotTarget;
use crate::store::{Client, ClientInner, Progress, unexpected_response};

/// Number of chunks verified concurrently.
const MAX_CONCURRENT_CHUNK_VERIFICATIONS: usize = 4;
/// Timeout for a disk to sign an attestation.
const ATTEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of times to recheck a chunk whose pieces moved during verification.
const MAX_RECHECKS_AFTER_MOVE: usize = 4;
/// Maximum number of problems listed in a report. The counters include all problems.
const MAX_LISTED_PROBLEMS: usize = 100;

/// The result of verifying a file. A piece is one replica or shard of a chunk.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct VerifyReport {
    /// Id of the file.
    pub file: Option<FileId>,
    /// Number of chunks checked, including those that store the file's manifest.
    pub chunks: u64,
    /// Number of chunks in each redundancy grade.
    pub grades: GradeCounts,
    /// Number of pieces whose disks confirmed them with a fresh, valid signature.
    pub pieces_attested: u64,
    /// Number of pieces that were read and matched their hash.
    pub pieces_good: u64,
    /// Number of pieces that the metadata lists as healthy, but that are corrupt, missing or unreadable.
    pub pieces_bad: u64,
    /// Number of pieces that could not be checked because their node rejected the request or did not respond.
    pub pieces_unasked: u64,
    /// Number of pieces that the metadata already lists as missing or as on an unresponsive node.
    pub pieces_absent: u64,
    /// Number of chunks that could not be read from their pieces.
    pub unreadable: u64,
    /// The first 100 problems found.
    pub troubles: Vec<VerifyTrouble>,
    /// Number of further problems that are not listed.
    pub troubles_unlisted: u64,
}

/// A problem found while verifying a file.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct VerifyTrouble {
    /// Id of the affected chunk.
    pub chunk: ChunkId,
    /// The affected node, if the problem concerns a single piece.
    pub node: Option<NodeName>,
    /// Description of the problem.
    pub what: String,
}

impl VerifyReport {
    /// Returns whether every chunk was readable and no supposedly healthy piece is bad.
    pub fn is_good(&self) -> bool {
        self.unreadable == 0 && self.pieces_bad == 0
    }

    /// Returns whether every supposedly healthy piece could be checked.
    pub fn is_complete(&self) -> bool {
        self.pieces_unasked == 0
    }

    /// Counts a piece as unchecked or bad, depending on the error that checking it returned.
    fn count_failure(&mut self, error: &RpcError) {
        match is_node_error(error.code) {
            true => self.pieces_unasked += 1,
            false => self.pieces_bad += 1,
        }
    }

    fn add(&mut self, other: Self) {
        self.chunks += other.chunks;
        self.grades += other.grades;
        self.pieces_attested += other.pieces_attested;
        self.pieces_good += other.pieces_good;
        self.pieces_bad += other.pieces_bad;
        self.pieces_unasked += other.pieces_unasked;
        self.pieces_absent += other.pieces_absent;
        self.unreadable += other.unreadable;

        self.troubles.extend(other.troubles);
        let surplus = self.troubles.len().saturating_sub(MAX_LISTED_PROBLEMS) as u64;
        self.troubles_unlisted += other.troubles_unlisted + surplus;
        self.troubles.truncate(MAX_LISTED_PROBLEMS);
    }
}

impl Client {
    /// Verifies a stored file: checks its manifest against its id, collects a signed attestation from each
    /// disk that should hold a piece, and reads enough pieces to verify each chunk. With `deep`, reads every
    /// piece. `progress` receives the number of chunks checked.
    ///
    /// # Errors
    ///
    /// As [`Client::manifest`]. Damaged or missing pieces are not errors: see [`VerifyReport::is_good`] and
    /// [`VerifyReport::is_complete`].
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use wmall_client_store as wmall_client;
    /// use wmall_client::Source;
    ///
    /// # async fn example(client: wmall_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let source = Source::Object("reports".parse()?, "2026/q1.pdf".parse()?);
    /// let report = client.verify(&source, true, None).await?;
    /// for trouble in &report.troubles {
    ///     eprintln!("chunk {}: {}", trouble.chunk, trouble.what);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn verify(
        &self,
        source: &Source,
        deep: bool,
        progress: Option<Progress>,
    ) -> Result<VerifyReport, ClientError> {
        let (manifest, pool) = self.manifest(source).await?;
        let mut report = VerifyReport {
            file: Some(manifest.id()),
            ..VerifyReport::default()
        };

        let mut running = JoinSet::new();
        let mut waiting = all_chunks(&manifest);
        loop {
            while running.len() < MAX_CONCURRENT_CHUNK_VERIFICATIONS
                && let Some((chunk, length)) = waiting.next()
            {
                let store = self.inner.clone();
                running.spawn_boxed(
                    async move { store.verify_chunk(pool, chunk, length, deep).await },
                );
            }

            let Some(joined) = running.join_next().await else {
                return Ok(report);
            };
            report.add(joined.map_err(RpcError::internal)??);
            if let Some(progress) = &progress {
                progress(report.chunks);
            }
        }
    }
}

/// Returns the id and length of each chunk of a file, followed by those of its manifest blocks, which are
/// stored like any other chunk.
pub(crate) fn all_chunks(
    manifest: &Manifest,
) -> impl Iterator<Item = ((ChunkId, ChunkPositionInFile), u32)> {
    let chunks = manifest
        .chunks()
        .iter()
        .enumerate()
        .map(|(i, &chunk)| (chunk, manifest.chunk_length(i)));
    let blocks = manifest
        .blocks()
        .into_iter()
        .map(|block| (ChunkId::of(&block), block.len() as u32));
    let file = manifest.id();
    chunks
        .chain(blocks)
        .zip(0..)
        .map(move |((chunk, length), number)| {
            ((chunk, ChunkPositionInFile { file, number }), length)
        })
}

impl ClientInner {
    /// Verifies a chunk. If there was a problem and the pieces have moved meanwhile, repeats at their new
    /// location.
    async fn verify_chunk(
        self: Arc<Self>,
        pool: PoolId,
        (chunk, origin): (ChunkId, ChunkPositionInFile),
        length: u32,
        deep: bool,
    ) -> Result<VerifyReport, RpcError> {
        let mut view = self.chunk_view(pool, chunk).await?;
        for _ in 0..MAX_RECHECKS_AFTER_MOVE {
            let row_version_before = self
                .map
                .topology()
                .row_of(pool, &chunk)
                .map(|(_, row)| row.version);
            let mut report = self
                .verify_chunk_once(&view, pool, chunk, origin, length, deep)
                .await?;
            if report.is_good() && report.is_complete() {
                // A chunk that was written again is graded lost until its disks have reported it.
                report.grades.danger += std::mem::take(&mut report.grades.lost);
                return Ok(report);
            }

            self.refresh_map().await?;
            let current_view = self.chunk_view(pool, chunk).await?;
            if row_version_before == Some(current_view.row_version)
                && current_view.pieces == view.pieces
            {
                return self.report_damage(pool, chunk, report).await;
            }
            view = current_view;
        }

        let report = self
            .verify_chunk_once(&view, pool, chunk, origin, length, deep)
            .await?;
        self.report_damage(pool, chunk, report).await
    }

    /// Has the leader record the damage in `report`, if there is any, and puts the resulting grade in the report.
    async fn report_damage(
        &self,
        pool: PoolId,
        chunk: ChunkId,
        mut report: VerifyReport,
    ) -> Result<VerifyReport, RpcError> {
        if !report.is_good() {
            self.examine(PoolChunk { pool, chunk }).await;
            let view = self.chunk_view(pool, chunk).await?;
            report.grades = GradeCounts::default();
            report.grades.add(view.grade, 1);
        }
        Ok(report)
    }

    async fn verify_chunk_once(
        self: &Arc<Self>,
        view: &ChunkView,
        pool: PoolId,
        chunk: ChunkId,
        origin: ChunkPositionInFile,
        length: u32,
        deep: bool,
    ) -> Result<VerifyReport, RpcError> {
        let mut report = VerifyReport {
            chunks: 1,
            ..VerifyReport::default()
        };
        report.grades.add(view.grade, 1);

        let trouble = |node, what: String| VerifyTrouble { chunk, node, what };
        for piece in absent_pieces(&view.pieces) {
            report.pieces_absent += 1;
            let what = format!("slot {} is {}", piece.slot, describe_state(piece.state));
            report
                .troubles
                .push(trouble(Some(piece.node.clone()), what));
        }

        let topology = self.map.topology();
        let unknown = || {
            RpcError::not_found(format!(
                "pool number {} in this client's cluster map",
                pool.0
            ))
        };
        let (_, row) = topology.row_of(pool, &chunk).ok_or_else(unknown)?;
        let scheme = topology.pools.get(&pool).ok_or_else(unknown)?.pool.scheme;
        let piece_length = scheme.piece_length(length);

        let wanted = |slot: u8| {
            // A shard without a recorded digest is compared with zeros, so it always fails.
            let digest = Some(
                view.digests
                    .get(usize::from(slot))
                    .copied()
                    .unwrap_or_default(),
            );
            if scheme.is_striped() {
                WantedPiece {
                    pool,
                    chunk,
                    slot: Some(slot),
                    length: piece_length,
                    digest,
                    origin,
                }
            } else {
                WantedPiece::replica(pool, chunk, origin, length)
            }
        };
        let live = |disk: DiskId| {
            view.pieces
                .iter()
                .any(|p| p.disk == disk && p.state == PieceState::Live)
        };

        for slot in self
            .map
            .read_targets(&topology, row, usize::from(chunk.0[31]))
        {
            if live(slot.disk) {
                match self
                    .verify_attestation(&topology, &slot, pool, chunk, origin, piece_length)
                    .await
                {
                    Ok(()) => report.pieces_attested += 1,
                    Err(error) => {
                        report.count_failure(&error);
                        report
                            .troubles
                            .push(trouble(Some(slot.target.node.clone()), error.to_string()));
                        continue;
                    }
                }
            }

            if (deep && !live(slot.disk)) || (!deep && report.pieces_good >= scheme.needed() as u64)
            {
                continue;
            }
            match self.read_slot(&slot, wanted(slot.slot)).await {
                Ok(_) => {
                    report.pieces_good += 1;
                }
                Err(error) if live(slot.disk) => {
                    report.count_failure(&error);
                    report
                        .troubles
                        .push(trouble(Some(slot.target.node.clone()), error.to_string()));
                }
                Err(_) => {}
            }
        }

        if scheme.is_striped() || report.pieces_good == 0 {
            self.verify_content(
                view,
                scheme,
                WantedPiece::replica(pool, chunk, origin, length),
                &mut report,
            )
            .await?;
        }
        Ok(report)
    }

    /// Checks that a whole chunk is readable. An erasure-coded chunk is also encoded again, because
    /// a shard can match its committed digest and still have been encoded wrongly.
    async fn verify_content(
        self: &Arc<Self>,
        view: &ChunkView,
        scheme: Scheme,
        whole: WantedPiece,
        report: &mut VerifyReport,
    ) -> Result<(), RpcError> {
        let chunk = whole.chunk;
        let trouble = |what: String| VerifyTrouble {
            chunk,
            node: None,
            what,
        };

        let Ok(parts) = self
            .fetch_chunk(whole.pool, (chunk, whole.origin), whole.length)
            .await
        else {
            report.unreadable = 1;
            report.troubles.push(trouble(
                "too few pieces are readable to recover the chunk".into(),
            ));
            return Ok(());
        };
        let Ok(stripe) = Stripe::new(scheme) else {
            return Ok(());
        };

        let parts = Vec::from_iter(parts.iter().map(GuardedBytes::unconfirmed));
        let shards = stripe.cut_and_hash(&parts).map_err(RpcError::internal)?;
        for (slot, (committed, (_, expected))) in view.digests.iter().zip(shards).enumerate() {
            if ![expected, UNKNOWN_DIGEST].contains(committed) {
                report.pieces_bad += 1;
                report
                    .troubles
                    .push(trouble(format!("slot {slot} was encoded wrongly")));
            }
        }
        Ok(())
    }

    /// Requests a signed attestation that a slot's disk holds the piece, and verifies it with the disk's key
    /// from the cluster map.
    pub(crate) async fn verify_attestation(
        &self,
        topology: &Topology,
        slot: &SlotTarget,
        pool: PoolId,
        chunk: ChunkId,
        origin: ChunkPositionInFile,
        length: u32,
    ) -> Result<(), RpcError> {
        let nonce = wmall_base::random::bytes();
        let request = AttestRequest {
            disk: slot.disk,
            slot: slot.slot,
            pool,
            chunk,
            nonce,
        };
        let attest = |pass| {
            let request = attach_read_passes(pass, DataRequest::Attest(request.clone()));
            async move {
                self.endpoint
                    .call(&slot.target, &request, ATTEST_TIMEOUT)
                    .await
            }
        };
        let signed = match self.call_with_read_pass(origin, attest).await? {
            Response::Attested(signed) => signed,
            _ => return Err(unexpected_response()),
        };

        let disk = topology.disks.get(&slot.disk);
        let disk =
            disk.ok_or_else(|| RpcError::internal("the slot's disk is not in the cluster map"))?;
        let expected = Attestation {
            disk: disk.id,
            incarnation: disk.incarnation,
            nonce,
            pool,
            chunk,
            slot: slot.slot,
            length,
        };

        let cluster = self.endpoint.peer().cluster;
        let is_valid =
            signed.attestation == expected && signed.verify(&cluster, &disk.public_key).is_ok();
        let wrong = || {
            RpcError::new(
                ErrorCode::BadReceipt,
                format!("{} returned an invalid attestation", disk.id),
            )
        };
        if is_valid { Ok(()) } else { Err(wrong()) }
    }

    async fn chunk_view(&self, pool: PoolId, chunk: ChunkId) -> Result<ChunkView, RpcError> {
        match self.read(Query::Chunk(chunk)).await? {
            QueryReply::Chunk(views) => {
                let missing =
                    || RpcError::not_found(format!("chunk {chunk} in pool number {}", pool.0));
                views
                    .into_iter()
                    .find(|v| v.pool == pool)
                    .ok_or_else(missing)
            }
            _ => Err(unexpected_response()),
        }
    }
}

/// Returns one piece for each slot that has no live piece. A slot that is moving between disks has
/// an entry for each, and the new disk's is `Missing` until the move ends. Such a slot is not
/// reported while its old disk's piece is live.
fn absent_pieces(pieces: &[PieceView]) -> impl Iterator<Item = &PieceView> {
    let slots = pieces.chunk_by(|a, b| a.slot == b.slot);
    slots
        .filter(|slot| slot.iter().all(|piece| piece.state != PieceState::Live))
        .map(|slot| &slot[0])
}

/// Returns whether an error concerns the node (its clock, its load or the network) rather than the piece.
fn is_node_error(code: ErrorCode) -> bool {
    code.is_transient() || code == ErrorCode::Denied
}

fn describe_state(state: PieceState) -> &'static str {
    match state {
        PieceState::Live => "live",
        PieceState::Suspect => "on an unresponsive node",
        PieceState::Missing => "missing",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_errors_count_as_unchecked_not_bad() {
        let mut report = VerifyReport::default();
        for code in [
            ErrorCode::Denied,
            ErrorCode::Timeout,
            ErrorCode::Unreachable,
            ErrorCode::Busy,
        ] {
            report.count_failure(&RpcError::new(code, "no"));
        }
        assert_eq!((report.pieces_unasked, report.pieces_bad), (4, 0));
        assert!(report.is_good() && !report.is_complete());

        for code in [
            ErrorCode::NotFound,
            ErrorCode::HashMismatch,
            ErrorCode::Corrupt,
            ErrorCode::DiskFailed,
            ErrorCode::BadReceipt,
        ] {
            report.count_failure(&RpcError::new(code, "no"));
        }
        assert_eq!((report.pieces_unasked, report.pieces_bad), (4, 5));
        assert!(!report.is_good());
    }

    #[test]
    fn report_counts_unlisted_problems() {
        let trouble = VerifyTrouble {
            chunk: ChunkId([0; 32]),
            node: None,
            what: "bad".into(),
        };
        let part = VerifyReport {
            troubles: vec![trouble; 60],
            ..VerifyReport::default()
        };

        let mut report = VerifyReport::default();
        (0..3).for_each(|_| report.add(part.clone()));
        assert_eq!(
            (report.troubles.len(), report.troubles_unlisted),
            (MAX_LISTED_PROBLEMS, 80)
        );
    }

    #[test]
    fn moving_slot_is_absent_only_without_live_piece() {
        use PieceState::{Live, Missing, Suspect};
        let pieces = [
            (0, Live),
            (0, Missing),
            (1, Suspect),
            (1, Missing),
            (2, Missing),
            (3, Live),
        ]
        .map(|(slot, state)| PieceView {
            slot,
            disk: DiskId(1),
            node: "data-1".parse().unwrap(),
            incarnation: wmall_proto::Incarnation([1; 16]),
            state,
        });

        let absent = Vec::from_iter(absent_pieces(&pieces).map(|piece| (piece.slot, piece.state)));
        assert_eq!(absent, [(1, Suspect), (2, Missing)]);
    }
}
