//! The validator's clock. It starts at the wall-clock time and advances with the monotonic clock. If the wall
//! clock jumps, this clock slews towards it, so that timeouts and block times never jump.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use wmall_rbft::Time;

/// Slew rate: the clock is corrected by at most one millisecond per this many elapsed milliseconds.
const SLEW_PERIOD_MS: u64 = 200;

#[derive(Debug)]
struct ClockReading {
    at: Instant,
    time_ms: u64,
    /// Elapsed milliseconds that do not yet add up to a correction step.
    rest_ms: u64,
}

/// A monotonic clock that slowly follows the wall clock.
#[derive(Debug)]
pub(crate) struct Clock(Mutex<ClockReading>);

impl Clock {
    /// Creates a clock set to the current wall-clock time.
    pub(crate) fn new() -> Self {
        Self(Mutex::new(ClockReading {
            at: Instant::now(),
            time_ms: wmall_runtime::clock::now_ms(),
            rest_ms: 0,
        }))
    }

    /// Returns the time in milliseconds since the Unix epoch. It never decreases.
    pub(crate) fn now(&self) -> Time {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Time(last.advance_to(Instant::now(), wmall_runtime::clock::now_ms()))
    }

    /// Returns the absolute difference between this clock and the wall clock, in milliseconds.
    pub(crate) fn wall_clock_offset_ms(&self) -> u64 {
        self.now().0.abs_diff(wmall_runtime::clock::now_ms())
    }
}

impl ClockReading {
    /// Advances the clock to the instant `at`, slews it towards `wall_ms`, and returns the new
    /// time.
    fn advance_to(&mut self, at: Instant, wall_ms: u64) -> u64 {
        let elapsed_ms = at.saturating_duration_since(self.at).as_millis() as u64;
        // Carry the fraction of a millisecond over to the next reading.
        self.at += std::time::Duration::from_millis(elapsed_ms);

        let uncorrected = self.time_ms + elapsed_ms;
        let step = (self.rest_ms + elapsed_ms) / SLEW_PERIOD_MS;
        self.rest_ms = (self.rest_ms + elapsed_ms) % SLEW_PERIOD_MS;
        self.time_ms = if wall_ms > uncorrected {
            uncorrected + step.min(wall_ms - uncorrected)
        } else {
            uncorrected - step.min(uncorrected - wall_ms).min(elapsed_ms)
        };
        self.time_ms
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn clock_slews_equally_at_any_read_rate() {
        let start = Instant::now();
        for (jump, every_ms) in [
            (3_600_000i64, 1),
            (3_600_000, 1000),
            (-3_600_000, 1),
            (-3_600_000, 1000),
        ] {
            let mut clock = ClockReading {
                at: start,
                time_ms: 10_000_000,
                rest_ms: 0,
            };

            let mut last = clock.time_ms;
            for passed in (every_ms..=1_000_000u64).step_by(every_ms as usize) {
                let wall = (10_000_000 + passed as i64 + jump) as u64;
                let now = clock.advance_to(start + Duration::from_millis(passed), wall);
                assert!(
                    (now - last).abs_diff(every_ms) <= every_ms.div_ceil(SLEW_PERIOD_MS),
                    "{}",
                    now - last
                );
                last = now;
            }

            let correction_ms = last as i64 - 11_000_000;
            assert_eq!(correction_ms, jump.signum() * 5_000);
        }
    }
}
