//! Reads the pieces of a chunk that somebody could not read, and records the damage, so that the chunk's grade is true.
//!
//! The leader reads for itself, so a caller cannot lower a grade by lying.

mod judge;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use wmall_proto::chunk::{ChunkView, PieceState};
use wmall_proto::damage::Verdict;
use wmall_proto::feed::PoolChunk;
use wmall_proto::release::DAMAGE_LEVEL;
use wmall_proto::rpc::{DataRequest, Query, QueryReply, ReadRequest};
use wmall_proto::share::Bounds;
use wmall_proto::topology::DiskInfo;
use wmall_proto::{DiskId, ErrorCode, RpcError, Topology};
use wmall_state::command::Command;
use wmall_state::{QueryError, State, UnavailableDisks};
use wmall_transport::{Endpoint, Holder, Room, Target, collect, progress};

use self::judge::{Committed, Reading, judge};
use super::{Liveness, Proposer, ReadIndex};

/// Limits on concurrent examinations. Each holds all pieces of one chunk in memory.
const EXAMINATION_LIMITS: Bounds = Bounds {
    room: 3,
    most: 2,
    kept: 1,
    first: 1,
    reserve: 3,
};
const PERMIT_TIMEOUT: Duration = Duration::from_secs(4);
/// A disk counts as silent once a read from it has made no progress for this long.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Examiner {
    state: Arc<State>,
    liveness: Arc<Liveness>,
    reads: ReadIndex,
    proposer: Proposer,
    endpoint: Endpoint,
    permits: Room<Holder>,
}

impl Examiner {
    pub(crate) fn new(
        state: Arc<State>,
        liveness: Arc<Liveness>,
        reads: ReadIndex,
        proposer: Proposer,
        endpoint: Endpoint,
    ) -> Self {
        Self {
            state,
            liveness,
            reads,
            proposer,
            endpoint,
            permits: Room::new(EXAMINATION_LIMITS),
        }
    }

    /// Examines a chunk for `caller`. The damage is recorded when this returns.
    pub(crate) async fn examine(
        &self,
        caller: Holder,
        chunk: PoolChunk,
    ) -> Result<Verdict, RpcError> {
        self.state
            .require_level(DAMAGE_LEVEL, "examinations of chunks")?;
        let is_privileged = caller.role.is_privileged();
        let Ok(_permit) = self
            .permits
            .take(caller, is_privileged, 1, PERMIT_TIMEOUT)
            .await
        else {
            return Ok(Verdict::Inconclusive);
        };
        self.reads.wait().await?;

        let topology = self.state.topology();
        let unavailable = self.liveness.unavailable_disks(&topology, Instant::now());
        let (Some(view), Some((_, row)), Some(table)) = (
            self.view_of(chunk, &unavailable)?,
            topology.row_of(chunk.pool, &chunk.chunk),
            topology.pools.get(&chunk.pool),
        ) else {
            return Ok(Verdict::Inconclusive);
        };

        let scheme = table.pool.scheme;
        let length = scheme.piece_length(view.record.length);
        // A quarantined disk counts as unavailable, but it responds, and its pieces are checked like any others.
        let is_silent = |disk: DiskId| {
            unavailable.contains(&disk)
                && topology.disks.get(&disk).is_none_or(DiskInfo::is_trusted)
        };
        let read = async |(slot, disk): (u8, DiskId)| match is_silent(disk) {
            true => (slot, Reading::Silent),
            false => (
                slot,
                self.read_piece(&topology, chunk, disk, slot, length).await,
            ),
        };
        let readings = join_all(Vec::from_iter(row.holders()).into_iter().map(read)).await;

        let counting = view
            .pieces
            .iter()
            .filter(|piece| piece.state != PieceState::Missing);
        let committed = Committed {
            scheme,
            id: chunk.chunk,
            length: view.record.length,
            digests: view.digests.clone(),
            counting_slots: counting.map(|piece| piece.slot).collect(),
        };
        let judging = wmall_tasks::blocking(move || judge(&committed, readings));
        let judgement = judging.await.map_err(RpcError::internal)?;

        // A move, a deletion or a repair during the reads would look like damage.
        let is_unchanged = self.view_of(chunk, &unavailable)?.is_some_and(|now| {
            now.row_version == row.version
                && now.record.committed_at == view.record.committed_at
                && now.digests == view.digests
        });
        if !is_unchanged {
            return Ok(Verdict::Inconclusive);
        }

        if !(judgement.bad_slots.is_empty() && judgement.wrong_digests.is_empty()) {
            let slots = &judgement.bad_slots;
            tracing::error!(chunk = %chunk.chunk, ?slots, "found damaged pieces of a chunk");
            let command = Command::RecordDamage {
                chunk,
                wrong_digests: judgement.wrong_digests,
                disks: slots
                    .iter()
                    .map(|slot| row.slots[usize::from(*slot)])
                    .collect(),
            };
            self.proposer.propose(None, command).await?;
        }
        Ok(judgement.verdict)
    }

    fn view_of(
        &self,
        chunk: PoolChunk,
        unavailable: &UnavailableDisks,
    ) -> Result<Option<ChunkView>, RpcError> {
        match self.state.query(&Query::Chunk(chunk.chunk), unavailable) {
            Ok(QueryReply::Chunk(views)) => {
                Ok(views.into_iter().find(|view| view.pool == chunk.pool))
            }
            Err(QueryError::Store(error)) => Err(RpcError::internal(error)),
            Ok(_) | Err(QueryError::Answer(_)) => Ok(None),
        }
    }

    async fn read_piece(
        &self,
        topology: &Topology,
        PoolChunk { pool, chunk }: PoolChunk,
        disk: DiskId,
        slot: u8,
        length: u32,
    ) -> Reading {
        let Some(node) = topology.node_of(disk) else {
            return Reading::Absent;
        };
        let target = Target::data(&node.name, &node.address);
        let request = DataRequest::ReadPiece(ReadRequest {
            pool,
            chunk,
            disk: Some(disk),
            slot: Some(slot),
            offset: 0,
            length,
        });

        let reading = async {
            let mut reply = self
                .endpoint
                .ask(&target, &request.into(), READ_TIMEOUT)
                .await?;
            collect(&mut reply.body, length as usize, |_| {}).await
        };
        match progress::timeout(READ_TIMEOUT, reading).await {
            Ok(Ok(parts)) => Reading::Piece(parts.concat()),
            Ok(Err(error)) if matches!(error.code, ErrorCode::NotFound | ErrorCode::Corrupt) => {
                Reading::Absent
            }
            Ok(Err(_)) | Err(_) => Reading::Silent,
        }
    }
}
