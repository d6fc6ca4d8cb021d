//! Tracks the progress of catching up, for display to operators.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use wmall_rbft::Sequence;

/// The progress of catching up, for the validator's status.
#[derive(Default)]
pub(crate) struct SyncStatus {
    step: Mutex<Option<TimedStep>>,
    height_from_archive: AtomicU64,
}

impl SyncStatus {
    /// Returns the current step, or `None` if the validator is not catching up.
    pub(crate) fn progress(&self) -> Option<TimedStep> {
        *self.step.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record_progress(&self, now: Option<SyncStepProgress>) {
        let mut known = self.step.lock().unwrap_or_else(PoisonError::into_inner);
        *known = now.map(|now| TimedStep::continue_or_restart(*known, now));
    }

    /// Records how many files of a snapshot have arrived.
    pub(super) fn record_snapshot_download_progress(&self, (done, of): (u64, u64)) {
        self.record_progress(Some(SyncStepProgress {
            step: "fetching the state",
            done,
            total: of,
        }));
    }

    /// Returns the highest block that this process took from the archive.
    pub(crate) fn highest_block_from_archive(&self) -> u64 {
        self.height_from_archive.load(Ordering::Relaxed)
    }

    /// Records that blocks or a snapshot up to this height came from the archive.
    pub(crate) fn record_height_from_archive(&self, height: Sequence) {
        self.height_from_archive
            .fetch_max(height.0, Ordering::Relaxed);
    }
}

/// The progress of one long-running step of catching up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SyncStepProgress {
    pub(crate) step: &'static str,
    /// Number of snapshot files or blocks completed, out of `total`.
    pub(crate) done: u64,
    pub(crate) total: u64,
}

/// The current step, with what is needed to estimate its remaining time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TimedStep {
    pub(crate) now: SyncStepProgress,
    begun: Instant,
    /// The value of `done` when the step was first reported.
    first: u64,
}

impl TimedStep {
    /// Updates `before` with new progress. Restarts the estimate if the step has changed or progress has gone
    /// backwards.
    pub(crate) fn continue_or_restart(before: Option<Self>, now: SyncStepProgress) -> Self {
        match before.filter(|before| before.now.step == now.step && before.now.done <= now.done) {
            Some(before) => Self { now, ..before },
            None => Self {
                now,
                begun: Instant::now(),
                first: now.done,
            },
        }
    }

    /// Estimates the remaining time from the average rate so far. Returns `None` until there has been
    /// progress.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        let done = self.now.done.saturating_sub(self.first);
        let rest = self.now.total.saturating_sub(self.now.done);
        let share = (done > 0).then(|| rest as f64 / done as f64)?;
        Duration::try_from_secs_f64(self.begun.elapsed().as_secs_f64() * share).ok()
    }
}
