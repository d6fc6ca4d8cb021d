//! Handlers for reports of damage and stalls, and the leader's check of a loss that an operator accepts.

use std::sync::Arc;

use wmall_proto::damage::{LossTarget, StallReport, Verdict};
use wmall_proto::feed::PoolChunk;
use wmall_proto::release::DAMAGE_LEVEL;
use wmall_proto::rpc::{QueryReply, Response};
use wmall_proto::{ErrorCode, RpcError};
use wmall_state::command::Operate;
use wmall_transport::Peer;

use super::limits::check_list_length;
use super::{Service, state_database_error};

/// How many of a file's unreadable chunks the leader examines in search of a lost one.
const MAX_EXAMINED_CHUNKS_PER_FILE: usize = 8;

/// How sure the leader is that a file cannot be read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    None,
    /// A disk that is not down did not respond.
    Undecided,
    /// Only disks that are down can have the missing pieces.
    UnlessDisksReturn,
    Certain,
}

impl Service {
    pub(super) async fn examine_chunk(
        &self,
        peer: &Peer,
        chunk: PoolChunk,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        let examining = self.examiner.examine(Arc::new(peer.actor()), chunk);
        Ok(Response::Read(QueryReply::Verdict(
            Box::pin(examining).await?,
        )))
    }

    pub(super) fn record_stalls(
        &self,
        peer: &Peer,
        report: StallReport,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        check_list_length(report.backfills.len())?;
        self.liveness
            .stalls
            .record(&self.state.topology(), &peer.node, report);
        Ok(Response::Done)
    }

    /// Fails if a monitored mirror copies the object's bucket. That mirror may have the last good copy, and would
    /// follow the deletion.
    pub(super) fn check_no_mirror_has(&self, target: &LossTarget) -> Result<(), RpcError> {
        let LossTarget::Object(bucket, _) = target else {
            return Ok(());
        };
        let upkeep = self
            .status
            .moves_and_mirrors()
            .map_err(|e| state_database_error(&e))?;
        let Some(mirror) = upkeep.mirrors.iter().find(|one| one.bucket == *bucket) else {
            return Ok(());
        };

        let reason = format!(
            "the mirror {} may have a good copy of {target}, and may delete it next",
            mirror.name
        );
        Err(RpcError::new(ErrorCode::Unsafe, reason)
            .hint("copy it back with `wmall mirror --repair`; if that fails, add --despite-mirror"))
    }

    /// Builds the command that deletes the lost files of `target`. Reads first, so that nothing readable is deleted.
    pub(super) async fn plan_accepting_loss(
        &self,
        target: LossTarget,
        force: bool,
    ) -> Result<Operate, RpcError> {
        self.state.require_level(DAMAGE_LEVEL, "accepting a loss")?;
        let state = self.state.clone();
        let unavailable = self.unavailable_disks(&state.topology());
        let wanted = target.clone();
        let scanning =
            move || state.unreadable_chunks(&unavailable, &wanted, MAX_EXAMINED_CHUNKS_PER_FILE);
        let scanned = wmall_tasks::blocking(scanning)
            .await
            .map_err(RpcError::internal)?;
        let candidates = scanned.map_err(|e| state_database_error(&e))?;
        if candidates.is_empty() {
            return Err(RpcError::not_found(&target).hint("`wmall lost ls` lists what is lost"));
        }

        let mut losses = Vec::new();
        for (file, chunks) in candidates {
            losses.push((file, self.loss_of_file(chunks).await?));
        }
        let worst = losses.iter().map(|(_, loss)| *loss).max();
        let least = if force {
            Loss::UnlessDisksReturn
        } else {
            Loss::Certain
        };
        losses.retain(|(_, loss)| *loss >= least);

        match worst.filter(|_| losses.is_empty()) {
            None => Ok(Operate::AcceptLoss {
                target,
                is_certain: losses.iter().all(|(_, loss)| *loss == Loss::Certain),
                files: losses.into_iter().map(|(file, _)| file).collect(),
            }),
            Some(Loss::None) => Err(RpcError::new(
                ErrorCode::PreconditionFailed,
                format!("no content of {target} is known to be lost"),
            )
            .hint("`wmall verify` reads an object and records what is lost; `wmall rm` removes a readable one")),
            Some(_) => {
                let reason = format!(
                    "{target} may be readable once the disks that do not respond come back"
                );
                Err(RpcError::new(ErrorCode::Unsafe, reason).hint(
                    "start their nodes; once `wmall node ls` shows them as down, --force gives them up",
                ))
            }
        }
    }

    /// `chunks` has each of the file's unreadable chunks in all pools of the file.
    async fn loss_of_file(&self, chunks: Vec<Vec<PoolChunk>>) -> Result<Loss, RpcError> {
        let own = Arc::new(self.endpoint.peer().actor());
        let mut worst = Loss::None;
        for copies in chunks {
            let mut best = Loss::Certain;
            for chunk in copies {
                best = best.min(
                    match Box::pin(self.examiner.examine(own.clone(), chunk)).await? {
                        Verdict::Readable(_) => Loss::None,
                        Verdict::Lost => Loss::Certain,
                        Verdict::Inconclusive if self.awaits_only_down_disks(chunk) => {
                            Loss::UnlessDisksReturn
                        }
                        Verdict::Inconclusive => Loss::Undecided,
                    },
                );
            }

            worst = worst.max(best);
            if worst == Loss::Certain {
                break;
            }
        }
        Ok(worst)
    }

    /// Returns whether some disks that hold a chunk are unavailable, and all of those are down or quarantined.
    fn awaits_only_down_disks(&self, chunk: PoolChunk) -> bool {
        let topology = self.state.topology();
        let unavailable = self.unavailable_disks(&topology);
        let Some((_, row)) = topology.row_of(chunk.pool, &chunk.chunk) else {
            return false;
        };

        let awaited = row.holders().filter(|(_, disk)| unavailable.contains(disk));
        let awaited = Vec::from_iter(awaited.filter_map(|(_, disk)| topology.disks.get(&disk)));
        !awaited.is_empty() && awaited.iter().all(|disk| disk.is_given_up())
    }
}
