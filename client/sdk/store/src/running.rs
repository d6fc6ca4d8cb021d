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
const STOPPED: Duration = Duration::from_secs(3);

/// A clock that does not advance while the process is suspended.
#[derive(Debug)]
pub(crate) struct Running(Mutex<TickState>);

#[derive(Debug, Clone, Copy)]
struct TickState {
    last: Instant,
    ran: Duration,
    stopped: Duration,
}

/// A reading of the clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Moment {
    /// Total time that the process had been running.
    ran: Duration,
    /// Total time that the process had been suspended.
    stopped: Duration,
}

impl Running {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(TickState::new(Instant::now())))
    }

    fn looks(&self) -> MutexGuard<'_, TickState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ticks the clock and returns the current reading.
    pub(crate) fn now(&self) -> Moment {
        self.looks().look(Instant::now())
    }

    /// Returns how long the process has been running since `then`.
    pub(crate) fn since(&self, then: Moment) -> Duration {
        self.now().ran.saturating_sub(then.ran)
    }

    /// Returns how long the process has been suspended since `then`, or `None` if not at all.
    pub(crate) fn stopped_since(&self, then: Moment) -> Option<Duration> {
        let stopped = self.now().stopped.saturating_sub(then.stopped);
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
            stopped: Duration::ZERO,
        }
    }

    fn look(&mut self, now: Instant) -> Moment {
        let gap = now.saturating_duration_since(self.last);
        self.last = self.last.max(now);
        match gap >= STOPPED {
            true => {
                self.ran += TICK_INTERVAL;
                self.stopped += gap - TICK_INTERVAL;
            }
            false => self.ran += gap,
        }

        Moment {
            ran: self.ran,
            stopped: self.stopped,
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
        let mut looks = TickState::new(start);
        let moment = |ran, stopped| Moment {
            ran: Duration::from_millis(ran),
            stopped: Duration::from_millis(stopped),
        };

        assert_eq!(looks.look(at(250)), moment(250, 0));
        assert_eq!(
            looks.look(at(1_900)),
            moment(1_900, 0),
            "late, by a busy machine"
        );
        assert_eq!(
            looks.look(at(71_900)),
            moment(2_150, 69_750),
            "stopped for 70 s"
        );
        assert_eq!(
            looks.look(at(72_150)),
            moment(2_400, 69_750),
            "and it runs again"
        );
        assert_eq!(
            looks.look(at(72_000)),
            moment(2_400, 69_750),
            "of two that look at once one is behind"
        );
        assert_eq!(looks.look(at(72_400)), moment(2_650, 69_750));
    }
}
