//! Tells openraft when to take a snapshot and how far to purge the log, as `size_policy.rs` decides.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::leadership::matched_index;
use super::log_store::LogStore;
use super::size_policy::{LOG_KEPT_BEFORE_SNAPSHOT, LogMaintenance, LogPositions, LogSize};
use super::snapshot::SnapshotFolder;
use crate::types::Raft;

/// Interval between checks of the log's size.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before the newest snapshot is first verified, since start-up does not verify it. The check
/// then repeats daily.
const FIRST_VERIFICATION_DELAY: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);

/// Triggers snapshots and purges until aborted. `min_entries` is the lower bound on the number of
/// entries that makes a snapshot due.
pub(crate) async fn trigger_snapshots(
    raft: Raft,
    log: LogStore,
    snapshots: Arc<SnapshotFolder>,
    min_entries: u64,
) {
    let mut verify_at = Instant::now() + FIRST_VERIFICATION_DELAY;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        // During an installation the log is already purged, but openraft still reports the old snapshot.
        if snapshots.transfers.is_receiving() {
            continue;
        }

        let at = current_log_positions(&raft, &snapshots);
        if Instant::now() >= verify_at {
            verify_at += DAY;
            let snapshots = snapshots.clone();
            // The check runs in the background.
            drop(wmall_tasks::blocking(move || {
                snapshots.discard_if_damaged(at.covered)
            }));
        }

        let size = snapshots.size(at.covered);
        let is_lost = size.is_none() && at.covered > 0
            || log
                .last_purged_log_id()
                .is_some_and(|purged| purged.index > at.covered);
        let LogMaintenance { snapshot, purge } = log.maintenance_due(
            at,
            LogSize::snapshot_interval(min_entries, size.unwrap_or(0)),
        );

        // Each trigger is a no-op while the previous one is in progress. An error means that Raft has
        // stopped, which is reported elsewhere.
        if (snapshot || is_lost) && raft.trigger().snapshot().await.is_err() {
            return;
        }
        if let Some(purge) = purge
            && raft.trigger().purge_log(purge).await.is_err()
        {
            return;
        }
    }
}

fn current_log_positions(raft: &Raft, snapshots: &SnapshotFolder) -> LogPositions {
    let metrics = raft.metrics();
    let metrics = metrics.borrow();
    let index = |id: Option<openraft::LogId<u64>>| id.map_or(0, |id| id.index);
    let matched = |member| matched_index(&metrics, member).unwrap_or(0);
    let applied = index(metrics.last_applied);
    let held = snapshots.transfers.oldest_needed_index(
        applied.saturating_sub(LOG_KEPT_BEFORE_SNAPSHOT.entries / 10),
        matched,
    );

    LogPositions {
        covered: index(metrics.snapshot),
        applied,
        held,
    }
}
