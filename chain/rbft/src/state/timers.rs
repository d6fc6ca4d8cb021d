//! The replica's timers.

use crate::ids::Time;

/// An optional deadline.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timer(Option<Time>);

impl Timer {
    /// A timer that has already expired.
    pub(crate) const EXPIRED: Self = Self(Some(Time(0)));
    /// A timer that is not running.
    pub(crate) const STOPPED: Self = Self(None);

    /// Returns the deadline, if the timer is running.
    pub(crate) fn deadline(self) -> Option<Time> {
        self.0
    }

    /// Whether the timer has expired at `now`.
    pub(crate) fn is_due(self, now: Time) -> bool {
        self.0.is_some_and(|at| at <= now)
    }

    /// Sets the deadline, replacing any previous one.
    pub(crate) fn set(&mut self, at: Time) {
        self.0 = Some(at);
    }

    /// Sets the deadline to `at`, unless an earlier one is set.
    pub(crate) fn set_no_later_than(&mut self, at: Time) {
        self.0 = Some(self.0.map_or(at, |known| known.min(at)));
    }

    /// Sets the deadline, unless the timer is already running.
    pub(crate) fn start(&mut self, at: Time) {
        self.0.get_or_insert(at);
    }

    /// Stops the timer.
    pub(crate) fn stop(&mut self) {
        self.0 = None;
    }
}

/// All timers of a replica, except the per-batch deadlines and the view-change timer.
#[derive(Debug)]
pub(crate) struct Timers {
    /// When to retransmit messages that may have been lost.
    pub(crate) resend: Timer,
    /// When missing batches may be requested again.
    pub(crate) fetch: Timer,
    /// When overdue batches may be forwarded again.
    pub(crate) forward: Timer,
    /// Deadline for executing the next block, if one is expected.
    pub(crate) progress: Timer,
    /// When to ask the peers for their checkpoints, unless a block is executed first.
    pub(crate) checkpoint_query: Timer,
    /// When to repeat the request to rejoin.
    pub(crate) rejoin: Timer,
}

impl Timers {
    /// Returns the timers for startup: all expired, except `progress`, which is stopped.
    pub(crate) fn new() -> Self {
        let due = Timer::EXPIRED;
        let progress = Timer::STOPPED;
        Self {
            resend: due,
            fetch: due,
            forward: due,
            progress,
            checkpoint_query: due,
            rejoin: due,
        }
    }
}
