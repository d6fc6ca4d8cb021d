//! Tracks snapshot transfers: the members for which the leader keeps its log, and this member's own installation.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The log is no longer kept for a member that has made no progress for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A snapshot installation counts as still running for this long after the last call of
/// `record_receiving`. This delays an election until the leader's next message has had time to
/// arrive.
const RECEIVING_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct SnapshotTransfers {
    /// The members that are catching up from a snapshot, by Raft id. Each value holds the log index
    /// that the member has reached or is receiving, and the time of the member's last progress.
    sent: Mutex<BTreeMap<u64, (u64, Instant)>>,
    received: Mutex<Option<Instant>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl SnapshotTransfers {
    pub(super) fn record_sending(&self, member: u64, index: u64) {
        lock(&self.sent).insert(member, (index, Instant::now()));
    }

    /// Returns the lowest log index among the members that are catching up from a snapshot. They
    /// need the entries after it.
    ///
    /// `matched` returns the index of a member's last replicated entry. A member is no longer
    /// tracked once that index reaches `caught_up`, or after `IDLE_TIMEOUT` without progress.
    pub(super) fn oldest_needed_index(
        &self,
        caught_up: u64,
        matched: impl Fn(u64) -> u64,
    ) -> Option<u64> {
        let mut sent = lock(&self.sent);
        sent.retain(|member, (index, at)| {
            if matched(*member) > *index {
                *index = matched(*member);
                *at = Instant::now();
            }
            at.elapsed() < IDLE_TIMEOUT && matched(*member) < caught_up
        });
        sent.values().map(|(index, _)| *index).min()
    }

    pub(super) fn record_receiving(&self) {
        *lock(&self.received) = Some(Instant::now());
    }

    /// Whether this member is installing a snapshot. It gets no heartbeats meanwhile, and must not start an election.
    pub(crate) fn is_receiving(&self) -> bool {
        lock(&self.received).is_some_and(|at| at.elapsed() < RECEIVING_TIMEOUT)
    }
}

/// Runs `work`, and calls `tick` at its start and twice a second.
pub(super) async fn run_with_periodic_callback<T>(
    work: impl Future<Output = T>,
    mut tick: impl FnMut(),
) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tick();
        if let Ok(output) = tokio::time::timeout(Duration::from_millis(500), &mut work).await {
            return output;
        }
    }
}

/// Runs `work`, and reports progress to its caller whenever `position` has advanced.
pub(super) async fn with_progress_reports<T>(
    work: impl Future<Output = T>,
    position: impl Fn() -> u64,
) -> T {
    let mut seen = position();
    run_with_periodic_callback(work, move || {
        let now = position();
        if std::mem::replace(&mut seen, now) < now {
            wmall_transport::progress::report();
        }
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn advancing_position_extends_timeout() {
        let started = Instant::now();
        let wait = |per_ms| {
            let position = move || started.elapsed().as_millis() as u64 * per_ms;
            let work = with_progress_reports(tokio::time::sleep(Duration::from_secs(6)), position);
            wmall_transport::progress::timeout(Duration::from_secs(2), work)
        };
        assert!(matches!(tokio::join!(wait(1), wait(0)), (Ok(()), Err(_))));
    }
}
