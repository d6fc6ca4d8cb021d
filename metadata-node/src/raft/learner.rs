//! Waits until a new member is close enough to the leader to vote.

use std::time::{Duration, Instant};

use wmall_proto::{ErrorCode, RpcError};

use super::leadership::matched_index;
use super::transfers::with_progress_reports;
use crate::types::Raft;

/// Maximum lag, in entries, at which a learner becomes a voter. After that, commits may have to
/// wait for it.
const MAX_PROMOTION_LAG_ENTRIES: u64 = 256;
/// Adding a learner fails if its lag behind the leader reaches no new minimum for this long.
const CATCH_UP_STALL_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A learner's smallest lag so far, and when it was reached.
#[derive(Default)]
struct LearnerLagTracker(Option<(u64, Instant)>);

impl LearnerLagTracker {
    /// Records `lag` and returns whether it allows promotion. Fails if the lag has stopped
    /// shrinking.
    fn is_caught_up(&mut self, lag: u64, now: Instant) -> Result<bool, RpcError> {
        self.0.take_if(|(least, _)| lag < *least);
        if now - self.0.get_or_insert((lag, now)).1 > CATCH_UP_STALL_TIMEOUT {
            let reason = format!(
                "the new member is {lag} entries behind, and is not faster than the writers"
            );
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason).hint(
                "pause bulk uploads and moves, then run the same command again; the member keeps what it has",
            ));
        }

        Ok(lag <= MAX_PROMOTION_LAG_ENTRIES)
    }
}

/// Waits until the learner `id` is within `MAX_PROMOTION_LAG_ENTRIES` entries of the leader.
///
/// Also returns `Ok` if `id` is not a learner or this member is not the leader; the promotion
/// handles those cases.
pub(crate) async fn wait_for_learner(raft: &Raft, id: u64) -> Result<(), RpcError> {
    let metrics = raft.metrics();
    let waiting = async {
        let mut closest = LearnerLagTracker::default();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;

            let current = metrics.borrow();
            let is_learner = current
                .membership_config
                .membership()
                .learner_ids()
                .any(|learner| learner == id);
            if !is_learner || current.replication.is_none() {
                return Ok(());
            }

            if let Some((last, matched)) = current.last_log_index.zip(matched_index(&current, id))
                && closest.is_caught_up(last.saturating_sub(matched), Instant::now())?
            {
                return Ok(());
            }
        }
    };

    with_progress_reports(waiting, || {
        matched_index(&metrics.borrow(), id).unwrap_or(0)
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_fails_when_lag_stops_shrinking() {
        let started = Instant::now();
        let run = |lags: [u64; 4]| {
            let mut closest = LearnerLagTracker::default();
            Vec::from_iter(lags.into_iter().zip(0..).map(|(lag, step)| {
                closest
                    .is_caught_up(lag, started + CATCH_UP_STALL_TIMEOUT * step)
                    .ok()
            }))
        };

        assert_eq!(
            run([4000, 4500, 3000, 9]),
            [false, false, false, true].map(Some)
        );
        assert_eq!(
            run([4000, 3000, 3500, 3000]),
            [Some(false), Some(false), Some(false), None]
        );
    }
}
