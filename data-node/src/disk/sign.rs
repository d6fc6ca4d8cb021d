//! Signs receipts and attestations with a disk's key. Several receipts can share one signature.

use std::sync::atomic::{AtomicU64, Ordering};

use ed25519_zebra::SigningKey;
use tokio::sync::oneshot;
use wmall_proto::attestation::{Attestation, SignedAttestation};
use wmall_proto::feed::PoolChunk;
use wmall_proto::ids::ClusterId;
use wmall_proto::receipt::{MAX_BATCH, Receipt, SignedReceipt, sign_together};
use wmall_proto::{DiskId, ErrorCode, Incarnation, RpcError};

use super::piece::PieceHeader;
use super::superblock::Superblock;

/// Sentinel for a disk that has no id yet. Real ids fit in 32 bits.
const UNREGISTERED_DISK_ID: u64 = u64::MAX;

/// Channel that delivers a receipt, or `None` if the piece is gone or was superseded.
pub(super) type ReceiptSender = oneshot::Sender<Result<Option<SignedReceipt>, RpcError>>;

/// Whether the receipt for a shard may share its signature with others, which makes the receipt longer.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ShardSigningMode {
    /// One signature per receipt. The commit of a large file may carry sixteen receipts for each
    /// chunk, and has no room for longer receipts.
    Single,
    /// Receipts may share a signature. Used for a batch of files that have one chunk each.
    Shared,
}

/// A receipt waiting to be signed, with the channel to deliver it on.
pub(super) struct PendingReceipt {
    pub(super) header: PieceHeader,
    pub(super) length: u32,
    pub(super) shard_signature: ShardSigningMode,
    pub(super) sender: ReceiptSender,
}

/// Signer of one disk's receipts and attestations.
pub(super) struct DiskSigner {
    cluster: ClusterId,
    incarnation: Incarnation,
    key: SigningKey,
    /// Disk id assigned by the metadata nodes, or `UNREGISTERED_DISK_ID` before registration.
    id: AtomicU64,
}

impl DiskSigner {
    pub(super) fn new(cluster: ClusterId, superblock: &Superblock) -> Self {
        let incarnation = superblock.incarnation;
        let key = superblock.key;
        Self {
            cluster,
            incarnation,
            key,
            id: AtomicU64::new(UNREGISTERED_DISK_ID),
        }
    }

    /// Returns the disk's id, or `None` until the disk is registered.
    pub(super) fn id(&self) -> Option<DiskId> {
        u32::try_from(self.id.load(Ordering::Acquire))
            .ok()
            .map(DiskId)
    }

    pub(super) fn set_id(&self, id: DiskId) {
        self.id.store(u64::from(id.0), Ordering::Release);
    }

    fn unsigned_receipt(&self, header: &PieceHeader, length: u32) -> Result<Receipt, RpcError> {
        let unregistered = || RpcError::new(ErrorCode::Busy, "the disk is not registered yet");
        Ok(Receipt {
            disk: self.id().ok_or_else(unregistered)?,
            incarnation: self.incarnation,
            upload: header.upload,
            pool: header.pool,
            row_version: header.row_version,
            chunk: header.chunk,
            slot: header.slot,
            digest: header.digest(),
            length: header.shard.map_or(length, |s| s.chunk_length),
        })
    }

    /// Signs a receipt for a piece. The piece must be durable and verified.
    pub(super) fn sign_receipt(
        &self,
        header: &PieceHeader,
        length: u32,
    ) -> Result<SignedReceipt, RpcError> {
        Ok(self
            .unsigned_receipt(header, length)?
            .sign(&self.cluster, &self.key))
    }

    /// Signs and delivers a batch of receipts. Receipts for replicas always share signatures.
    pub(super) fn sign_and_send(&self, due: Vec<PendingReceipt>) {
        let mut batches: Vec<Vec<PendingReceipt>> = Vec::new();
        for one in due {
            let may_share = |due: &PendingReceipt| {
                due.header.shard.is_none() || due.shard_signature == ShardSigningMode::Shared
            };
            match batches.last_mut() {
                Some(batch)
                    if batch.len() < MAX_BATCH
                        && may_share(&one)
                        && batch.iter().all(may_share) =>
                {
                    batch.push(one);
                }
                _ => batches.push(vec![one]),
            }
        }

        for batch in batches {
            let receipts: Result<Vec<Receipt>, RpcError> = batch
                .iter()
                .map(|due| self.unsigned_receipt(&due.header, due.length))
                .collect();
            match receipts {
                // Ignore send errors: the caller has stopped waiting.
                Ok(receipts) => {
                    let signed = sign_together(&receipts, &self.cluster, &self.key);
                    batch
                        .into_iter()
                        .zip(signed)
                        .for_each(|(due, s)| drop(due.sender.send(Ok(Some(s)))));
                }
                Err(error) => batch
                    .into_iter()
                    .for_each(|due| drop(due.sender.send(Err(error.clone())))),
            }
        }
    }

    /// Signs an attestation that the disk currently holds a piece of `length` bytes for `slot`. Returns
    /// `None` if the disk is not registered.
    pub(super) fn attest(
        &self,
        key: &PoolChunk,
        slot: u8,
        length: u32,
        nonce: [u8; 16],
    ) -> Option<SignedAttestation> {
        let disk = self.id()?;
        let incarnation = self.incarnation;
        let pool = key.pool;
        let chunk = key.chunk;
        let attestation = Attestation {
            disk,
            incarnation,
            nonce,
            pool,
            chunk,
            slot,
            length,
        };
        Some(attestation.sign(&self.cluster, &self.key))
    }
}
