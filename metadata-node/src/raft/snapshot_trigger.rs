//! Triggers snapshots and log purges by the size of the log in bytes.
//!
//! openraft counts only entries, but an entry can be 4 MiB. A log of a few large entries could fill a small
//! disk and take long to replay at the next start.
//!
//! One task checks the log every second and sends the triggers. openraft itself takes the snapshot and purges
//! the entries it covers.

use std::sync::Arc;
use std::time::Duration;

use super::log_store::LogStore;
use super::size_policy::{SNAPSHOT_BYTES, TAIL_BYTES, Wanted};
use super::snapshot::SnapshotFolder;
use crate::types::Raft;

/// Interval between checks of the log's size.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Triggers snapshots and purges based on the log's size, until aborted.
pub(crate) async fn snapshots_by_bytes(raft: Raft, log: LogStore, snapshots: Arc<SnapshotFolder>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let (covered, applied) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow();
            let index = |id: Option<openraft::LogId<u64>>| id.map_or(0, |id| id.index);
            (index(metrics.snapshot), index(metrics.last_applied))
        };
        let Wanted { snapshot, overdue, purge } = log.wanted(covered, applied, (SNAPSHOT_BYTES, TAIL_BYTES));
        snapshots.set_overdue(overdue);
        // Each trigger is a no-op while the previous one is in progress. An error means that Raft has
        // stopped, which is reported elsewhere.
        if snapshot && raft.trigger().snapshot().await.is_err() {
            return;
        }
        if let Some(purge) = purge
            && raft.trigger().purge_log(purge).await.is_err()
        {
            return;
        }
    }
}
