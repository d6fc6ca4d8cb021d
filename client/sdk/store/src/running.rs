//! A clock that counts only the time in which this process was running.
//!
//! A process that was suspended (by a debugger, a cgroup limit or laptop sleep) would otherwise find all its
//! deadlines expired on resuming, and would blame healthy nodes.
//!
//! A task ticks the clock several times a second. A gap that is far too long counts as one tick, so that
//! deadlines still expire even if every tick is late.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Interval between ticks.
pub(crate) const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// A gap between ticks of at least this length means that the process was suspended. Load causes shorter
/// delays.
const MIN_SUSPENSION_GAP: Duration = Duration::from_secs(3);

/// A clock that does not advance while the process is suspended.
#[derive(Debug)]
pub(crate) struct RunningClock(Mutex<TickState>);

#[derive(Debug, Clone, Copy)]
struct TickState {
    last: Instant,
    ran: Duration,
    suspended: Duration,
}

/// A reading of the clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClockReading {
    /// Total time that the process had been running.
    ran: Duration,
    /// Total time that the process had been suspended.
    suspended: Duration,
}

impl RunningClock {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(TickState::new(Instant::now())))
    }

    fn state(&self) -> MutexGuard<'_, TickState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ticks the clock and returns the current reading.
    pub(crate) fn now(&self) -> ClockReading {
        self.state().tick(Instant::now())
    }

    /// Returns how long the process has been running since `then`.
    pub(crate) fn running_time_since(&self, then: ClockReading) -> Duration {
        self.now().ran.saturating_sub(then.ran)
    }

    /// Returns how long the process has been suspended since `then`, or `None` if not at all.
    pub(crate) fn suspended_since(&self, then: ClockReading) -> Option<Duration> {
        let stopped = self.now().suspended.saturating_sub(then.suspended);
        Some(stopped).filter(|s| !s.is_zero())
    }

    /// Ticks the clock until the task is aborted.
    pub(crate) async fn keep_ticking(&self) {
        loop {
            tokio::time::sleep(TICK_INTERVAL).await;
            self.now();
        }
    }
}

impl TickState {
    fn new(now: Instant) -> Self {
        Self {
            last: now,
            ran: Duration::ZERO,
            suspended: Duration::ZERO,
        }
    }

    fn tick(&mut self, now: Instant) -> ClockReading {
        let gap = now.saturating_duration_since(self.last);
        self.last = self.last.max(now);
        match gap >= MIN_SUSPENSION_GAP {
            true => {
                self.ran += TICK_INTERVAL;
                self.suspended += gap - TICK_INTERVAL;
            }
            false => self.ran += gap,
        }

        ClockReading {
            ran: self.ran,
            suspended: self.suspended,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suspended_time_does_not_count() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let mut state = TickState::new(start);
        let moment = |ran, stopped| ClockReading {
            ran: Duration::from_millis(ran),
            suspended: Duration::from_millis(stopped),
        };

        assert_eq!(state.tick(at(250)), moment(250, 0));
        assert_eq!(
            state.tick(at(1_900)),
            moment(1_900, 0),
            "late, by a busy machine"
        );
        assert_eq!(
            state.tick(at(71_900)),
            moment(2_150, 69_750),
            "stopped for 70 s"
        );
        assert_eq!(
            state.tick(at(72_150)),
            moment(2_400, 69_750),
            "and it runs again"
        );
        assert_eq!(
            state.tick(at(72_000)),
            moment(2_400, 69_750),
            "of two that look at once one is behind"
        );
        assert_eq!(state.tick(at(72_400)), moment(2_650, 69_750));
    }
}
