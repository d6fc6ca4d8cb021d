//! Checks a user's read grants before a request reaches the disks.

use wmall_proto::feed::PoolChunk;
use wmall_proto::grant::{needs_grant, possession};
use wmall_proto::rpc::batch::{MAX_DATA_ITEMS, check_limit};
use wmall_proto::rpc::{DataRequest, PutRequest};
use wmall_proto::{ErrorCode, RpcError};
use wmall_transport::Holder;

use super::call::AccessProofs;
use super::{Service, acquire_permit};

impl Service {
    /// Checks that the caller has a valid grant for each chunk of the request, if grants are
    /// enforced for its role.
    pub(super) async fn check_read_grants(
        &self,
        caller: &Holder,
        request: &DataRequest,
        proofs: &AccessProofs,
    ) -> Result<(), RpcError> {
        let chunks = match request {
            _ if !needs_grant(caller.role) => return Ok(()),
            DataRequest::ReadPiece(read) | DataRequest::ReadLeaf(read) => vec![read.chunk],
            DataRequest::ReadBatch(reads) => {
                check_limit("items", reads.len(), MAX_DATA_ITEMS)?;
                reads.iter().map(|read| read.chunk).collect()
            }
            DataRequest::CheckPiece(check) => vec![check.chunk],
            DataRequest::Attest(attest) => vec![attest.chunk],
            DataRequest::ClaimPiece(claim) => {
                return self
                    .check_proof_of_possession(caller, claim, proofs.possession)
                    .await;
            }
            // A put needs no read grant, because its sender already has the bytes. `Challenge` and
            // `ListPieces` need none, because users' roles may not call them at all.
            DataRequest::Put(_)
            | DataRequest::PutBatch(_)
            | DataRequest::Challenge(_)
            | DataRequest::ListPieces(_) => {
                return Ok(());
            }
        };

        let epoch = proofs
            .passes
            .iter()
            .map(|pass| pass.epoch)
            .max()
            .unwrap_or(0);
        let Some(key) = self.grants.key_if_enforced(epoch).await? else {
            return Ok(());
        };

        if proofs.passes.len() != chunks.len() {
            return Err(RpcError::new(
                ErrorCode::Denied,
                "this cluster serves users only with a read grant",
            )
            .hint("upgrade the client to release 0.2.0 or later"));
        }

        let now_ms = self.puts.now_ms();
        proofs
            .passes
            .iter()
            .zip(&chunks)
            .try_for_each(|(pass, chunk)| key.check(pass, caller, chunk, now_ms))
    }

    /// Checks that the caller has the claimed piece's bytes, if grants are enforced. Otherwise the
    /// caller could use the receipt to commit the chunk into its own file, and then read it.
    async fn check_proof_of_possession(
        &self,
        caller: &Holder,
        claim: &PutRequest,
        proof: Option<[u8; 32]>,
    ) -> Result<(), RpcError> {
        if self.grants.key_if_enforced(0).await?.is_none() {
            return Ok(());
        }

        let found = self.find_piece(
            &PoolChunk {
                pool: claim.pool,
                chunk: claim.chunk,
            },
            None,
            Some(claim.slot),
        )?;
        let (disk, piece) = found.ok_or_else(|| {
            RpcError::not_found(format!("piece of chunk {} on this node", claim.chunk))
        })?;

        let denied = || {
            RpcError::new(
                ErrorCode::Denied,
                "a claim must prove that the caller has the piece's bytes",
            )
        };
        let proof = proof.ok_or_else(denied)?;

        let permit = acquire_permit(&self.limits.checks, caller).await?;
        let caller = caller.clone();
        let is_proven = wmall_tasks::blocking(move || {
            let _permit = permit;
            disk.read(&piece, 0, piece.length as usize)
                .is_ok_and(|bytes| possession(&caller, &bytes) == proof)
        });
        if is_proven.await.map_err(RpcError::internal)? {
            Ok(())
        } else {
            Err(denied())
        }
    }
}
