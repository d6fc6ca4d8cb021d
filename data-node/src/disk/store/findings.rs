//! Access to a disk's problems that are waiting to be reported: corrupt, missing or disputed pieces, and the
//! loss of unidentified data. `DiskStats` owns the queues, and each heartbeat drains part of them.

use std::sync::Arc;
use std::time::Duration;

use wmall_proto::NodeName;
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::DoubtedPiece;

use super::{DiskStore, IndexOp};

/// How long the lookups of missing pieces on a slow disk may delay a heartbeat.
const MISSING_LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

impl DiskStore {
    /// Returns whether the disk has lost pieces without knowing which, and has not told the
    /// metadata nodes yet.
    pub(crate) fn has_unreported_loss(&self) -> bool {
        self.stats.has_unreported_loss()
    }

    /// Clears the data loss flag, once the loss has been reported to the metadata nodes.
    pub(crate) fn mark_loss_reported(&self) {
        let _ = self.index_ops.send(IndexOp::LossReported);
    }

    /// Queues a report that a requested piece is missing, although the cluster map assigns it to this disk.
    /// The metadata nodes check whether the chunk is committed at all.
    pub(crate) fn report_missing(&self, key: PoolChunk, slot: u8, asked_by: &NodeName) {
        self.stats.queue_missing_piece(key, slot, asked_by);
    }

    /// Removes and returns the missing pieces that callers have requested since the last call.
    ///
    /// Leaves out the pieces that have arrived in the meantime. After a restart, callers request pieces that
    /// backfill is about to fetch, and reporting those would look like data loss to the operator.
    pub(crate) async fn take_missing_pieces(self: &Arc<Self>) -> Vec<PoolChunk> {
        let requested = self.stats.take_missing_pieces();
        if requested.is_empty() {
            return Vec::new();
        }

        let store = self.clone();
        let lookups = wmall_tasks::blocking(move || {
            requested
                .into_iter()
                .filter(|(key, slot)| !matches!(store.locate_for_slot(key, *slot), Ok(Some(_))))
                .map(|(key, _)| key)
                .collect()
        });

        match tokio::time::timeout(MISSING_LOOKUP_TIMEOUT, lookups).await {
            Ok(Ok(missing)) => missing,
            // Callers retry, which queues the pieces again.
            Ok(Err(_)) | Err(_) => Vec::new(),
        }
    }

    /// Removes and returns up to `limit` pieces that were found corrupt or missing.
    pub(crate) fn take_corrupt_pieces(&self, limit: usize) -> Vec<PoolChunk> {
        self.stats.take_corrupt_pieces(limit)
    }

    /// Records that a shard with a receipt is about to be replaced by a different one.
    pub(crate) fn record_replaced_shard(&self, key: PoolChunk) {
        self.stats.record_replaced_shard(key);
    }

    /// Removes and returns up to `limit` shards that may differ from the committed ones.
    pub(crate) fn take_pending_digest_checks(&self, limit: usize) -> Vec<DoubtedPiece> {
        self.stats.take_pending_digest_checks(limit)
    }

    /// Requeues problems that could not be reported.
    pub(crate) fn requeue_unreported_problems(
        &self,
        corrupt: Vec<PoolChunk>,
        doubted: Vec<DoubtedPiece>,
    ) {
        corrupt
            .into_iter()
            .for_each(|key| self.stats.queue_corrupt_piece(key));
        doubted
            .into_iter()
            .for_each(|piece| self.stats.queue_digest_check(piece));
    }
}
