//! Handlers for committing files and closing repair tickets. Disks' signatures are verified here, before
//! anything reaches the Raft log, and are never checked again.

use wmall_manifest::check_chunk_size;
use wmall_proto::Role;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::chunk::{ChunkCommit, MAX_PIECES_PER_COMMIT};
use wmall_proto::clock::UPLOAD_SKEW_MS;
use wmall_proto::identity::Actor;
use wmall_proto::lease::{EXTEND_EVERY_MS, LeaseChange};
use wmall_proto::receipt::{Receipt, SignedReceipt};
use wmall_proto::release::{LARGE_UPLOADS_LEVEL, LEASES_LEVEL};
use wmall_proto::rpc::{CommitRequest, Response};
use wmall_proto::scheme::MAX_WIDTH;
use wmall_proto::topology::Topology;
use wmall_proto::versions::Properties;
use wmall_proto::{
    DiskId, ErrorCode, Incarnation, PgId, PoolId, RequestId, RpcError, Scheme, UploadId,
};
use wmall_state::command::{Command, FetchedPiece};

use super::caller::{Caller, Credential};
use crate::rpc::{Service, check_list_length};

/// Number of chunks whose receipts are verified before yielding to other tasks.
const CHUNKS_VERIFIED_BETWEEN_YIELDS: usize = 16;

impl Service {
    /// Validates a commit and its receipts, and proposes it to Raft.
    pub(super) async fn commit(
        &self,
        request: RequestId,
        caller: &Caller,
        mut commit: CommitRequest,
        annotation: Option<(Purpose, Attributes)>,
        properties: Option<Box<Properties>>,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;

        let is_move = matches!(annotation, Some((Purpose::Move { .. }, _)));
        let is_repair = matches!(annotation, Some((Purpose::Repair, _)));
        if is_repair || matches!(annotation, Some((Purpose::Copy { .. }, _))) {
            self.state.require_level(
                wmall_proto::release::COPY_ORIGINS_LEVEL,
                "repairs and copies of versions",
            )?;
        }
        if !is_repair
            && is_move != (caller.peer.role == Role::Metadata)
            && matches!(commit, CommitRequest::File { .. })
        {
            return Err(RpcError::new(
                ErrorCode::Denied,
                "metadata nodes, and only they, commit moves",
            ));
        }

        if let Some((Purpose::PlacedPart { .. } | Purpose::PlacedCompletion(_), _)) = annotation {
            self.state
                .require_level(LARGE_UPLOADS_LEVEL, "placed parts")?;
            // The bucket is charged the size that the commit states, so only a gateway may state it.
            if !matches!(caller.via, Credential::Key(..)) {
                return Err(RpcError::new(
                    ErrorCode::Denied,
                    "only gateways place parts",
                ));
            }
        }

        if let Some((_, attributes)) = &annotation {
            self.state.check_gateways()?;
            attributes.check()?;
        }

        let topology = self.state.topology();
        if let Err(error) = self.check_commit(&topology, &mut commit).await {
            return Err(self.make_retryable_if_map_stale(&topology, error).await);
        }

        let (CommitRequest::Part { chunks, .. } | CommitRequest::File { chunks, .. }) = &commit;
        if let Some(claimed) = chunks.iter().find(|chunk| chunk.receipts.is_empty())
            && !self.may_reuse_chunks(caller)?
        {
            return Ok(Response::NeedChunks(vec![claimed.id]));
        }

        let by = caller.actor();
        let command = match (Command::from_commit(by.clone(), commit), annotation) {
            (command, None) => command,
            (Command::CommitFile { file, chunks }, Some(annotation))
                if is_repair || file.object.is_some() != is_move =>
            {
                match properties {
                    Some(properties) => {
                        self.state.check_versions()?;
                        properties.check(file.size)?;
                        Command::StoreVersion(file, chunks, annotation, properties)
                    }
                    None => Command::Store {
                        file,
                        chunks,
                        annotation,
                    },
                }
            }
            _ => {
                return Err(RpcError::new(
                    ErrorCode::BadRequest,
                    "only an object can have attributes",
                ));
            }
        };

        self.proposer.propose_for(Some(request), by, command).await
    }

    pub(super) async fn change_lease(
        &self,
        caller: &Caller,
        upload: UploadId,
        change: LeaseChange,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        self.state.require_level(LEASES_LEVEL, "upload leases")?;
        self.check_upload_start(upload)?;

        let command = Command::ChangeLease(caller.actor(), upload, change);
        self.proposer
            .propose_for(None, caller.actor(), command)
            .await?;

        // Progress must be reported several times per grace period.
        let interval_ms = (self.upload_grace_ms / 4).clamp(1000, EXTEND_EVERY_MS);
        Ok(Response::LeaseChanged(interval_ms))
    }

    fn check_upload_start(&self, upload: UploadId) -> Result<(), RpcError> {
        if upload.started_ms() <= self.clock.now_ms().saturating_add(UPLOAD_SKEW_MS) {
            return Ok(());
        }

        let reason = format!("upload {upload} has a start time more than an hour in the future");
        Err(RpcError::new(ErrorCode::BadRequest, reason).hint(
            "take an upload's start time from the cluster clock, which is sent with the cluster map",
        ))
    }

    /// Checks that `error` was not caused by a stale `topology`, which a leader may have if it has
    /// been replaced without knowing it. This costs a read-index round. Returns `error` if the
    /// cluster map is current, and a retryable error otherwise.
    async fn make_retryable_if_map_stale(&self, topology: &Topology, error: RpcError) -> RpcError {
        match self.reads.wait().await {
            Err(no_leader) => no_leader,
            Ok(()) if self.state.topology().version == topology.version => error,
            Ok(()) => RpcError::new(
                ErrorCode::Busy,
                "the cluster map changed while the receipts were being verified",
            ),
        }
    }

    /// Validates a commit request and drops its invalid receipts.
    async fn check_commit(
        &self,
        topology: &Topology,
        commit: &mut CommitRequest,
    ) -> Result<(), RpcError> {
        drop_stale_receipts(topology, commit);
        let (upload, pool, chunks) = match commit {
            CommitRequest::Part {
                upload,
                pool,
                chunks,
                ..
            } => (*upload, *pool, chunks),
            CommitRequest::File {
                upload,
                pool,
                chunks,
                chunk_size,
                ..
            } => {
                check_chunk_size(*chunk_size)
                    .map_err(|e| RpcError::new(ErrorCode::OutOfBounds, e.to_string()))?;
                (*upload, *pool, chunks)
            }
        };

        self.check_upload_start(upload)?;
        if chunks.len() > MAX_PIECES_PER_COMMIT {
            let reason = format!(
                "the commit has {} chunks, but the limit is {MAX_PIECES_PER_COMMIT}",
                chunks.len()
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason));
        }
        if let Some(chunk) = chunks
            .iter()
            .find(|c| c.receipts.len() > usize::from(MAX_WIDTH))
        {
            let reason = format!(
                "a chunk has {} receipts, but the limit is {MAX_WIDTH}",
                chunk.receipts.len()
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason));
        }

        let unknown = || RpcError::not_found(format!("pool with id {}", pool.0));
        let scheme = topology.pools.get(&pool).ok_or_else(unknown)?.pool.scheme;
        let width = if scheme.is_striped() {
            scheme.width()
        } else {
            0
        };
        let has_wrong_digest_count = |c: &&mut ChunkCommit| {
            let wanted = if c.receipts.is_empty() { 0 } else { width };
            c.digests.len() != wanted
        };
        if let Some(chunk) = chunks.iter_mut().find(has_wrong_digest_count) {
            let reason = format!(
                "chunk {} has the wrong number of shard digests ({})",
                chunk.id,
                chunk.digests.len()
            );
            return Err(RpcError::new(ErrorCode::BadRequest, reason));
        }

        for group in chunks.chunks_mut(CHUNKS_VERIFIED_BETWEEN_YIELDS) {
            for chunk in group {
                self.verify_receipts(topology, upload, pool, scheme, chunk)?;
            }
            // Yield to other tasks: with three replicas, a full part carries about 12,000 signatures.
            tokio::task::yield_now().await;
        }

        Ok(())
    }

    /// Verifies a chunk's receipts and drops the invalid ones. Fails if it has receipts and none is valid.
    fn verify_receipts(
        &self,
        topology: &Topology,
        upload: UploadId,
        pool: PoolId,
        scheme: Scheme,
        chunk: &mut ChunkCommit,
    ) -> Result<(), RpcError> {
        let mut good = Vec::with_capacity(chunk.receipts.len());
        let mut last_error = None;
        for proof in &chunk.receipts {
            let signed = chunk.receipt(proof, upload, (pool, scheme));
            let unknown = || {
                RpcError::new(
                    ErrorCode::BadReceipt,
                    format!("there is no slot {}", proof.slot),
                )
            };
            match signed
                .ok_or_else(unknown)
                .and_then(|signed| self.verify_receipt(topology, &signed))
            {
                Ok(()) => good.push(proof.clone()),
                Err(error) => last_error = Some(error),
            }
        }

        // One disk's bad receipt does not invalidate the others. But reject a chunk with no valid receipt: it
        // would turn into a claim that the chunk is already stored, which the client did not make.
        if let Some(error) = last_error {
            if good.is_empty() {
                return Err(error);
            }

            tracing::warn!(
                name: "a_receipt_does_not_count",
                %error, chunk = %chunk.id,
                "ignoring an invalid receipt"
            );
            chunk.receipts = good;
        }
        Ok(())
    }

    fn verify_receipt(&self, topology: &Topology, signed: &SignedReceipt) -> Result<(), RpcError> {
        let disk = signed.receipt.disk;
        let info = topology
            .disks
            .get(&disk)
            .ok_or_else(|| RpcError::not_found(disk))?;
        self.signatures
            .verify(&self.cluster, signed, info.public_key)
    }

    pub(crate) async fn close_tickets(
        &self,
        by: Actor,
        disk: DiskId,
        receipts: Vec<SignedReceipt>,
        clean: Vec<(PoolId, PgId)>,
        as_of: u64,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        check_list_length(receipts.len())?;
        check_list_length(clean.len() / 16)?;

        let topology = self.state.topology();
        let (incarnation, pieces) = match self.verify_fetched_pieces(&topology, disk, &receipts) {
            Ok(fetched) => fetched,
            Err(error) => return Err(self.make_retryable_if_map_stale(&topology, error).await),
        };

        let command = Command::CloseTickets {
            disk,
            incarnation,
            pieces,
            clean,
            as_of,
        };
        self.proposer.propose_for(None, by, command).await
    }

    /// Verifies the receipts with which a disk closes repair tickets. Returns the disk's incarnation and the
    /// pieces that they cover.
    fn verify_fetched_pieces(
        &self,
        topology: &Topology,
        disk: DiskId,
        receipts: &[SignedReceipt],
    ) -> Result<(Incarnation, Vec<FetchedPiece>), RpcError> {
        let info = topology
            .disks
            .get(&disk)
            .ok_or_else(|| RpcError::not_found(disk))?;
        let incarnation = info.incarnation;

        let mut pieces = Vec::with_capacity(receipts.len());
        for signed in receipts {
            if signed.receipt.disk != disk || signed.receipt.incarnation != incarnation {
                let reason =
                    format!("a receipt was not issued by the current incarnation of {disk}");
                return Err(RpcError::new(ErrorCode::BadReceipt, reason));
            }
            self.verify_receipt(topology, signed)?;

            let Receipt {
                pool,
                chunk,
                slot,
                digest,
                ..
            } = signed.receipt;
            pieces.push(FetchedPiece {
                pool,
                chunk,
                slot,
                digest,
            });
        }

        Ok((incarnation, pieces))
    }
}

/// Drops receipts from an earlier incarnation of a disk. They prove nothing and would not verify under its
/// current key.
fn drop_stale_receipts(topology: &Topology, commit: &mut CommitRequest) {
    let (CommitRequest::Part { chunks, .. } | CommitRequest::File { chunks, .. }) = commit;
    for chunk in chunks {
        chunk.receipts.retain(|r| {
            topology
                .disks
                .get(&r.disk)
                .is_none_or(|d| d.incarnation == r.incarnation)
        });
    }
}
