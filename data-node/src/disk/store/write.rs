//! Writes pieces. A receipt is signed only after the record is durable and indexed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::oneshot;
use wmall_journal::{AppendError, Position, Record};
use wmall_manifest::guard::{checksum_of, confirm_checksum};
use wmall_proto::health::SLOW_DISK_MS;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::{ErrorCode, RpcError};
use wmall_runtime::flips::may_flip;
use wmall_traces::Frame;

use super::{DiskStore, VerificationResult};
use crate::disk::error::{
    append_error_to_rpc_error, disk_failed_error, disk_full_error, disk_stalled_error,
};
use crate::disk::index_writer::IndexOp;
use crate::disk::piece::{BACKFILL_UPLOAD_ID, KIND_PIECE, KIND_RETENTION_STAMP, PieceHeader};
use crate::disk::sign::{PendingReceipt, ShardSigningMode};

/// A verified piece that is ready to be stored.
pub(crate) struct NewPiece {
    pub(crate) header: PieceHeader,
    pub(crate) parts: Vec<Bytes>,
    pub(crate) crc: u32,
    /// Whether to keep the piece out of the page cache, because it is unlikely to be read soon.
    pub(crate) cold: bool,
}

impl NewPiece {
    fn length(&self) -> u32 {
        self.parts.iter().map(Bytes::len).sum::<usize>() as u32
    }
}

fn shutting_down_error() -> RpcError {
    RpcError::new(ErrorCode::ShuttingDown, "the data node is stopping")
}

impl DiskStore {
    /// Fails if the disk cannot accept writes because it has failed, is stalled or is full.
    pub(crate) fn check_writable(&self) -> Result<(), RpcError> {
        if let Some(why) = self.journal.fenced() {
            return Err(disk_failed_error(&self.name, &why));
        }
        if self.stats.has_failed() {
            return Err(disk_failed_error(&self.name, "its index failed"));
        }

        // Fail fast: a put that waits for a hung disk ties up shared memory until its deadline.
        let under_way = self.journal.write_under_way();
        if under_way >= Duration::from_millis(SLOW_DISK_MS) {
            return Err(disk_stalled_error(&self.name, under_way));
        }

        if self.stats.is_full() {
            Err(disk_full_error(&self.name))
        } else {
            Ok(())
        }
    }

    /// Stores a piece durably, indexes it and returns its receipt. The caller must have verified its hash,
    /// after taking `crc`.
    pub(crate) async fn put(
        &self,
        header: PieceHeader,
        parts: Vec<Bytes>,
        crc: u32,
        cold: bool,
    ) -> Result<SignedReceipt, RpcError> {
        let piece = NewPiece {
            header,
            parts,
            crc,
            cold,
        };
        let mut results = self.put_many(vec![piece], ShardSigningMode::Single).await;
        results.pop().unwrap_or_else(|| Err(shutting_down_error()))
    }

    /// Like [`Self::put`] for each piece, with one journal append for all of them.
    pub(crate) async fn put_many(
        &self,
        pieces: Vec<NewPiece>,
        shard_signature: ShardSigningMode,
    ) -> Vec<Result<SignedReceipt, RpcError>> {
        if let Err(error) = self.check_writable() {
            return vec![Err(error); pieces.len()];
        }

        #[cfg(feature = "testing")]
        if crate::injected::active_faults().false_receipts {
            return pieces
                .iter()
                .map(|piece| self.signer.sign_receipt(&piece.header, piece.length()))
                .collect();
        }

        let guarded = Vec::from_iter(pieces.iter().map(|piece| (piece.parts.clone(), piece.crc)));
        let first_part = pieces.first().and_then(|piece| piece.parts.first());
        may_flip("journal", first_part.map_or(&[], |part| part));

        let entry = |piece: NewPiece| {
            let length = piece.length();
            let NewPiece {
                header,
                parts,
                crc,
                cold,
            } = piece;
            let record = Record {
                kind: KIND_PIECE,
                meta: header.encode(),
                payload: parts,
                payload_crc: Some(crc),
                cold,
            };
            (record, header, length)
        };

        let results = self
            .append(
                pieces.into_iter().map(entry).collect(),
                shard_signature,
                |due| Some(IndexOp::Pieces(due)),
            )
            .await;

        let moved = || {
            RpcError::new(
                ErrorCode::StaleRow,
                "the slot moved while the piece was being written",
            )
            .hint("refresh the cluster map and retry")
        };
        // If the bytes are still those that were hashed, so are the written ones. Otherwise the stored piece has no
        // receipt, and the next put replaces it.
        let confirm = |(result, (parts, crc)): (
            Result<Option<SignedReceipt>, RpcError>,
            (Vec<Bytes>, u32),
        )| {
            let receipt = result?.ok_or_else(moved)?;
            confirm_checksum(crc, checksum_of(&parts)).map(|()| receipt)
        };
        results.into_iter().zip(guarded).map(confirm).collect()
    }

    /// Durably retains an already stored piece for another upload, and returns a receipt. Returns `None` if
    /// the piece is gone, is corrupt or does not match `header`.
    pub(crate) async fn retain_for_upload(
        self: &Arc<Self>,
        header: PieceHeader,
    ) -> Result<Option<SignedReceipt>, RpcError> {
        // Verify the data first: an index entry alone does not justify a receipt.
        let VerificationResult::Good(located) = self.verify_with_permit(header.key()).await? else {
            return Ok(None);
        };
        if located.slot != header.slot || !located.matches_header(&header) {
            return Ok(None);
        }

        let record = Record {
            kind: KIND_RETENTION_STAMP,
            meta: header.encode(),
            ..Record::default()
        };
        let stamp = |mut due: Vec<_>| due.pop().map(|(due, at)| IndexOp::Stamp(due, at));
        self.append(
            vec![(record, header, located.length)],
            ShardSigningMode::Single,
            stamp,
        )
        .await
        .pop()
        .unwrap_or(Ok(None))
    }

    /// Appends records, each with the header and length of its piece. Waits until the index writer has indexed
    /// them and signed their receipts.
    async fn append(
        &self,
        entries: Vec<(Record, PieceHeader, u32)>,
        shard_signature: ShardSigningMode,
        to_index_op: impl FnOnce(Vec<(PendingReceipt, Position)>) -> Option<IndexOp> + Send + 'static,
    ) -> Vec<Result<Option<SignedReceipt>, RpcError>> {
        let _frame = Frame::enter("write and sync");
        let begun = Instant::now();
        let is_client = entries
            .iter()
            .any(|(_, header, _)| header.upload != BACKFILL_UPLOAD_ID);

        let mut records = Vec::new();
        let mut due = Vec::new();
        let mut receivers = Vec::new();
        for (record, header, length) in entries {
            let (sender, receiver) = oneshot::channel();
            records.push(record);
            due.push(PendingReceipt {
                header,
                length,
                shard_signature,
                sender,
            });
            receivers.push(receiver);
        }

        let work = self.index_ops.clone();
        let name = self.name.clone();
        let stats = self.stats.clone();
        self.journal.append(records, move |outcome| match outcome {
            // If the index writer has stopped, no receipt is issued.
            Ok(positions) => {
                if let Some(op) = to_index_op(due.into_iter().zip(positions).collect()) {
                    let _ = work.send(op);
                }
            }
            Err(error) => {
                if error == AppendError::Full {
                    stats.set_full(true);
                }
                due.into_iter().for_each(|due| {
                    drop(
                        due.sender
                            .send(Err(append_error_to_rpc_error(&name, &error))),
                    )
                });
            }
        });

        let mut results = Vec::with_capacity(receivers.len());
        for receiver in receivers {
            results.push(
                receiver
                    .await
                    .unwrap_or_else(|_| Err(shutting_down_error())),
            );
        }

        if is_client {
            self.load.record_client_request(begun, Instant::now());
        }
        results
    }

    /// Verifies the stored piece of a committed chunk, and signs a receipt if it is intact. Blocking.
    pub(crate) fn check_stored(&self, header: PieceHeader) -> Result<StoredPiece, RpcError> {
        let key = header.key();
        let stored = self.locate(&key)?;
        let stored = stored.filter(|l| l.slot == header.slot && l.matches_header(&header));
        if stored.is_none() {
            return Ok(StoredPiece::Absent);
        }

        match self.verify(&key)? {
            VerificationResult::Good(seen)
                if seen.slot == header.slot && seen.matches_header(&header) =>
            {
                let receipt = self.signer.sign_receipt(&header, seen.length)?;
                Ok(StoredPiece::Intact(Box::new(receipt)))
            }
            VerificationResult::Bad(_) => Ok(StoredPiece::Corrupt),
            _ => Ok(StoredPiece::Absent),
        }
    }
}

/// What a disk holds of a piece that backfill is about to fetch.
pub(crate) enum StoredPiece {
    Intact(Box<SignedReceipt>),
    Corrupt,
    /// The disk has no piece of the chunk, or a different one.
    Absent,
}
