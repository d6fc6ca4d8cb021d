//! Compares the pieces on the disks with the metadata, one page per heartbeat.

use wmall_proto::RpcError;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_runtime::clock::now_ms;

use super::{HeartbeatLoop, ReconcileScan, cap_upload_fence};

/// Maximum number of pieces per `CheckCommitted` request.
const PIECES_PER_COMMIT_CHECK: usize = 1024;

impl HeartbeatLoop {
    /// Reconciles the next page of the current scan with the metadata nodes. Returns true if the scan is not
    /// finished. Heartbeats continue between pages.
    pub(super) async fn reconcile_next_page(&mut self) -> Result<bool, RpcError> {
        let Some(walk) = &mut self.scan else {
            return Ok(false);
        };
        let Some(disk) = self.disks.get(walk.disk) else {
            let was_full = walk.is_full;
            self.scan = None;
            self.staged_scan_took = self
                .staged_scan_started
                .elapsed()
                .min(super::STAGED_SCAN_INTERVAL);
            if was_full {
                for disk in self.disks.iter() {
                    disk.apply_feed(Vec::new(), Some((self.feed_position, self.feed_epoch)));
                    disk.set_reconciling(false);
                }
            }
            return Ok(false);
        };

        let ReconcileScan {
            is_full: all,
            after,
            ..
        } = *walk;
        let store = disk.clone();
        let scanning = wmall_tasks::blocking(move || match all {
            true => store
                .list_pieces(after.as_ref(), PIECES_PER_COMMIT_CHECK)
                .map(|page| (page.clone(), page.last().copied())),
            false => store.list_staged(after, PIECES_PER_COMMIT_CHECK),
        });
        // An index read error has already marked the disk as failed. Continue with the next disk.
        let (page, next) = scanning
            .await
            .map_err(RpcError::internal)?
            .unwrap_or_default();

        if !page.is_empty() {
            let Some(id) = disk.id() else {
                return Ok(false);
            };
            let ask = MetadataRequest::CheckCommitted {
                disk: id,
                chunks: page.clone(),
            };
            let Response::PiecesKnown(mut known) = self.metadata.call(&ask.into()).await? else {
                return Err(RpcError::internal(
                    "unexpected response to a commit status request",
                ));
            };

            known.fenced_before_ms =
                cap_upload_fence(known.fenced_before_ms, self.upload_grace_ms, now_ms());
            disk.queue_commit_statuses(page, known, self.leases.clone());
        }

        // Advance only now, so that a page whose request failed is retried.
        walk.after = next;
        walk.disk += usize::from(next.is_none());
        Ok(true)
    }
}
