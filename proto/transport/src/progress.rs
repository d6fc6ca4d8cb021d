//! Timeouts that restart whenever data moves, so that a large transfer over a slow link does not
//! time out.
//!
//! The transport [reports](report) progress to every [`timeout`] and [`Progress::track`] that encloses the running
//! future. A server passes its progress on to the caller, so a client also waits for a slow relay between two nodes.
//! A spawned task is enclosed only if it is wrapped in [`inherit`].

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tokio::time::error::Elapsed;

/// A transfer reports progress only after this many more bytes have moved. A peer therefore cannot
/// keep a call open by sending a few bytes now and then.
const BYTES_PER_REPORT: usize = 8 << 10;
/// Interval at which progress is passed on to a remote caller, or to a future that waits in
/// `Progress::share`.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_millis(200);
/// Once a put has enough receipts, it keeps waiting for the remaining disks until they have made no
/// progress for this long. Internal and unstable.
#[doc(hidden)]
pub const STRAGGLER_GRACE: Duration = Duration::from_millis(300);

/// A link in the chain of progress trackers that enclose the running future, from the innermost
/// outwards.
struct ProgressScope {
    progress: Progress,
    outer: Option<Arc<ProgressScope>>,
}

tokio::task_local! {
    static SCOPE: Option<Arc<ProgressScope>>;
}

fn current_scope() -> Option<Arc<ProgressScope>> {
    SCOPE.try_with(Clone::clone).ok().flatten()
}

/// Restarts the enclosing timeouts.
pub fn report() {
    report_progress_at(Instant::now());
}

fn report_progress_at(at: Instant) {
    for scope in std::iter::successors(current_scope().as_deref(), |scope| scope.outer.as_deref()) {
        let mut last = scope
            .progress
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *last = Some(at).max(*last);
    }
}

/// Runs `work` until it finishes, or has reported no progress for `limit`.
pub fn timeout<F: Future>(
    limit: Duration,
    work: F,
) -> impl Future<Output = Result<F::Output, Elapsed>> {
    let progress = Progress::default();
    let work = progress.track(work);
    async move { progress.timeout(limit, work).await }
}

/// Wraps `work` so that its progress restarts the caller's enclosing timeouts, even if `work` is
/// spawned as another task.
pub fn inherit<F: Future>(work: F) -> impl Future<Output = F::Output> {
    SCOPE.scope(current_scope(), work)
}

/// The time at which any of a group of futures last made progress. Clones share it.
#[derive(Clone, Default)]
pub struct Progress(Arc<Mutex<Option<Instant>>>);

impl Progress {
    pub(crate) fn last_progress_at(&self) -> Option<Instant> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wraps `work` so that the progress that it reports is recorded in this `Progress`.
    pub fn track<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        // Box the future, because each wrapper would otherwise double its size.
        let work = Box::pin(work);
        let progress = self.clone();
        async move {
            SCOPE
                .scope(
                    Some(Arc::new(ProgressScope {
                        progress,
                        outer: current_scope(),
                    })),
                    work,
                )
                .await
        }
    }

    /// Runs `work` until it finishes, or the group has made no progress for `limit`.
    pub async fn timeout<F: Future>(&self, limit: Duration, work: F) -> Result<F::Output, Elapsed> {
        let mut work = std::pin::pin!(work);
        let mut since = Instant::now();
        loop {
            let outcome =
                tokio::time::timeout(limit.saturating_sub(since.elapsed()), &mut work).await;
            match self.last_progress_at() {
                Some(last) if outcome.is_err() && last > since => since = last,
                _ => return outcome,
            }
        }
    }

    /// Runs `work`, and counts any progress of the futures that `self` tracks as progress of
    /// `work`. Use it when `work` is waiting for those futures, so that its timeouts do not expire
    /// while they transfer data.
    pub async fn share<F: Future>(&self, work: F) -> F::Output {
        let mut work = std::pin::pin!(work);
        let started = Instant::now();
        loop {
            let outcome = tokio::time::timeout(REPORT_INTERVAL, &mut work).await;
            self.last_progress_at()
                .filter(|last| *last > started)
                .into_iter()
                .for_each(report_progress_at);

            if let Ok(output) = outcome {
                return output;
            }
        }
    }
}

/// Counts the bytes of one transfer, and reports progress for every 8 KiB.
#[derive(Default)]
pub struct Meter(usize);

impl Meter {
    /// Counts bytes that were transferred.
    pub fn add(&mut self, bytes: usize) {
        self.0 += bytes;
        if self.0 >= BYTES_PER_REPORT {
            self.0 = 0;
            report();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALL_TIMEOUT: Duration = Duration::from_secs(2);

    async fn transfer_for_three_seconds(bytes_per_step: usize) {
        let mut meter = Meter::default();
        for _ in 0..60 {
            tokio::time::sleep(Duration::from_millis(50)).await;
            meter.add(bytes_per_step);
        }
    }

    #[tokio::test]
    async fn slow_transfer_succeeds_but_trickle_times_out() {
        let spawned = async {
            tokio::spawn(inherit(timeout(
                STALL_TIMEOUT,
                transfer_for_three_seconds(BYTES_PER_REPORT),
            )))
            .await
        };
        assert!(matches!(
            timeout(STALL_TIMEOUT, spawned).await,
            Ok(Ok(Ok(())))
        ));

        assert!(
            timeout(STALL_TIMEOUT, transfer_for_three_seconds(100))
                .await
                .is_err()
        );
    }

    #[tokio::test]
    async fn waiter_times_out_after_its_group_stalls() {
        let group = Progress::default();
        let started = Instant::now();
        tokio::spawn(group.track(transfer_for_three_seconds(BYTES_PER_REPORT)));

        assert!(
            timeout(
                STALL_TIMEOUT,
                group.track(group.share(std::future::pending::<()>()))
            )
            .await
            .is_err()
        );
        assert!(started.elapsed().as_secs() >= 5);
    }
}
