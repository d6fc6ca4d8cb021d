//! Writes pieces. A receipt is signed only after the record is durable and indexed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use wmall_journal::{AppendError, Position, Record};
use wmall_proto::health::SLOW_DISK_MS;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::{ErrorCode, RpcError};
use wmall_traces::Frame;

use super::{DiskStore, Look};
use crate::disk::error::{append_failed, fenced, full, stalled};
use crate::disk::index_writer::IndexOp;
use crate::disk::piece::{KIND_PIECE, KIND_STAMP, PieceHeader};
use crate::disk::sign::{DueReceipt, ReceiptSender};

impl DiskStore {
    /// Fails if the disk cannot accept writes because it has failed, is stalled or is full.
    pub(crate) fn check_writable(&self) -> Result<(), RpcError> {
        if let Some(why) = self.journal.fenced() {
            return Err(fenced(&self.name, &why));
        }
        if self.stats.failed() {
            return Err(fenced(&self.name, "its index failed"));
        }
        // Fail fast: a put that waits for a hung disk ties up shared memory until its deadline.
        let under_way = self.journal.write_under_way();
        if under_way >= Duration::from_millis(SLOW_DISK_MS) {
            return Err(stalled(&self.name, under_way));
        }
        if self.stats.full() { Err(full(&self.name)) } else { Ok(()) }
    }

    /// Stores a piece durably, indexes it and returns its receipt. The caller must have verified its hash.
    pub(crate) async fn put(
        &self,
        header: PieceHeader,
        parts: Vec<Bytes>,
        crc: u32,
        cold: bool,
    ) -> Result<SignedReceipt, RpcError> {
        let length = parts.iter().map(Bytes::len).sum::<usize>() as u32;
        self.check_writable()?;
        #[cfg(feature = "testing")]
        if crate::injected::active().false_receipts {
            return self.signer.promise(&header, length);
        }
        let record =
            Record { kind: KIND_PIECE, meta: header.encode(), payload: parts, payload_crc: Some(crc), cold };
        let promised = self
            .append(record, move |at, sender| IndexOp::Piece(DueReceipt { header, length, sender }, at))
            .await?;
        promised.ok_or_else(|| {
            RpcError::new(ErrorCode::StaleRow, "the slot moved while the piece was being written")
                .hint("refresh the cluster map and retry")
        })
    }

    /// Durably retains an already stored piece for another upload, and returns a receipt. Returns `None` if
    /// the piece is gone, is corrupt or does not match `header`.
    pub(crate) async fn stamp(
        self: &Arc<Self>,
        header: PieceHeader,
    ) -> Result<Option<SignedReceipt>, RpcError> {
        // Verify the data first: an index entry alone does not justify a receipt.
        let Look::Good(located) = self.look_in_turn(header.key()).await? else { return Ok(None) };
        if located.slot != header.slot || !located.matches_header(&header) {
            return Ok(None);
        }
        let record = Record { kind: KIND_STAMP, meta: header.encode(), ..Record::default() };
        let length = located.length;
        self.append(record, move |at, sender| IndexOp::Stamp(DueReceipt { header, length, sender }, at)).await
    }

    /// Appends a record, and waits until the index writer has indexed it and signed the receipt.
    async fn append(
        &self,
        record: Record,
        entered: impl FnOnce(Position, ReceiptSender) -> IndexOp + Send + 'static,
    ) -> Result<Option<SignedReceipt>, RpcError> {
        let _frame = Frame::enter("write and sync");
        let (sender, receiver) = oneshot::channel();
        let (work, name, stats) = (self.work.clone(), self.name.clone(), self.stats.clone());
        self.journal.append(vec![record], move |outcome| match outcome {
            // One record gives one position. If the index writer has stopped, no receipt is issued.
            Ok(positions) => {
                if let Some(&at) = positions.first() {
                    let _ = work.send(entered(at, sender));
                }
            }
            Err(error) => {
                if error == AppendError::Full {
                    stats.set_full(true);
                }
                let _ = sender.send(Err(append_failed(&name, &error)));
            }
        });
        let stopped = |_| RpcError::new(ErrorCode::ShuttingDown, "the data node is stopping");
        receiver.await.map_err(stopped)?
    }

    /// Signs a receipt for a piece of a committed chunk, if the piece is stored and intact. Blocking.
    pub(crate) fn vouch(&self, header: PieceHeader) -> Result<Option<SignedReceipt>, RpcError> {
        let key = header.key();
        let there = self.locate(&key)?;
        let there = there.filter(|l| l.slot == header.slot && l.matches_header(&header));
        if there.is_none() {
            return Ok(None);
        }
        match self.look(&key)? {
            Look::Good(seen) if seen.slot == header.slot && seen.matches_header(&header) => {
                self.signer.promise(&header, seen.length).map(Some)
            }
            _ => Ok(None),
        }
    }
}
