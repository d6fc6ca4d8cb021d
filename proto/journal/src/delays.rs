//! Tracks the latency of a disk's synced writes and of its reads.
//!
//! A hung disk is detected from the age of the write in progress. For completed operations, the tracker keeps
//! the maximum latency of each second and reports the second highest of a minute, so that a single spike is
//! ignored but two are not. A disk that is really slow stays slow for ten minutes in a row, whereas a busy
//! disk has some faster minutes in between.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Length in seconds of the window from which the second-highest latency is taken.
const SECONDS_PER_MINUTE: u64 = 60;
/// Number of consecutive minutes over which sustained latency is measured.
const SUSTAINED_LATENCY_WINDOW_MINUTES: u64 = 10;

/// Latency samples for one kind of operation. Holds at most one sample per second, for the current minute and
/// the ten before it.
pub(crate) struct LatencyTracker {
    start: Instant,
    samples: Mutex<LatencySamples>,
}

#[derive(Default)]
struct LatencySamples {
    /// Start time of the write in progress, if any.
    write_started_at: Option<Instant>,
    /// For each second since the start in which an operation completed, the highest latency. Oldest first.
    max_per_second: VecDeque<(u64, Duration)>,
}

impl LatencySamples {
    fn record(&mut self, second: u64, took: Duration) {
        match self.max_per_second.back_mut() {
            Some((last, longest)) if *last >= second => *longest = took.max(*longest),
            _ => self.max_per_second.push_back((second, took)),
        }

        while self.max_per_second.front().is_some_and(|(at, _)| {
            at / SECONDS_PER_MINUTE + SUSTAINED_LATENCY_WINDOW_MINUTES < second / SECONDS_PER_MINUTE
        }) {
            self.max_per_second.pop_front();
        }
    }

    /// Returns the second-highest sample within a range of seconds.
    fn second_longest(&self, seconds: Range<u64>) -> Duration {
        let mut longest = [Duration::ZERO; 2];
        for (_, took) in self
            .max_per_second
            .iter()
            .filter(|(at, _)| seconds.contains(at))
        {
            longest = [longest[0].max(*took), longest[1].max(longest[0].min(*took))];
        }
        longest[1]
    }
}

impl LatencyTracker {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            start: now,
            samples: Mutex::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, LatencySamples> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn seconds_since_start(&self, now: Instant) -> u64 {
        now.saturating_duration_since(self.start).as_secs()
    }

    /// Runs a write and records its latency, whether or not it succeeds. Writes must not overlap.
    pub(crate) fn time_write<T>(&self, write: impl FnOnce() -> T) -> T {
        self.begin_write(Instant::now());
        let outcome = write();
        self.end_write(Instant::now());
        outcome
    }

    /// Runs a read and records its latency. Reads may run concurrently.
    pub(crate) fn time_read<T>(&self, read: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let outcome = read();
        self.record(begun, Instant::now());
        outcome
    }

    fn begin_write(&self, now: Instant) {
        self.lock().write_started_at = Some(now);
    }

    fn end_write(&self, now: Instant) {
        let begun = self.lock().write_started_at.take();
        if let Some(begun) = begun {
            self.record(begun, now);
        }
    }

    fn record(&self, begun: Instant, now: Instant) {
        self.lock().record(
            self.seconds_since_start(now),
            now.saturating_duration_since(begun),
        );
    }

    /// Returns how long the write in progress has been running, or zero if there is none.
    pub(crate) fn write_in_progress_for(&self, now: Instant) -> Duration {
        self.lock()
            .write_started_at
            .map_or(Duration::ZERO, |begun| now.saturating_duration_since(begun))
    }

    /// Returns the second-highest latency of the last minute, or the age of the write in progress if that is
    /// higher.
    pub(crate) fn recent_latency(&self, now: Instant) -> Duration {
        let second = self.seconds_since_start(now);
        let under_way = self.write_in_progress_for(now);
        self.lock()
            .second_longest((second + 1).saturating_sub(SECONDS_PER_MINUTE)..second + 1)
            .max(under_way)
    }

    /// Returns the sustained latency: the minimum, over the last ten full minutes, of each minute's
    /// second-highest latency. Returns zero during the first ten minutes.
    pub(crate) fn sustained_latency(&self, now: Instant) -> Duration {
        let minute = self.seconds_since_start(now) / SECONDS_PER_MINUTE;
        let Some(first) = minute.checked_sub(SUSTAINED_LATENCY_WINDOW_MINUTES) else {
            return Duration::ZERO;
        };

        let times = self.lock();
        let of = |minute: u64| {
            times.second_longest(minute * SECONDS_PER_MINUTE..(minute + 1) * SECONDS_PER_MINUTE)
        };
        (first..minute).map(of).min().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn second_spike_is_reported_for_a_minute() {
        let start = Instant::now();
        let at = |after: u64| start + ms(after);
        let delays = LatencyTracker::new(start);
        let write = |from: u64, to: u64| {
            delays.begin_write(at(from));
            delays.end_write(at(to));
        };
        assert_eq!(delays.recent_latency(at(0)), ms(0));

        write(0, 10);
        write(1000, 4000);
        assert_eq!(
            delays.recent_latency(at(4000)),
            ms(10),
            "one alone is a hiccup"
        );

        // Operations that complete in the same second count as one sample.
        write(4000, 4900);
        assert_eq!(delays.recent_latency(at(4900)), ms(10));

        write(5000, 7500);
        assert_eq!(delays.recent_latency(at(7500)), ms(2500));
        assert_eq!(delays.recent_latency(at(63_999)), ms(2500));
        assert_eq!(
            delays.recent_latency(at(64_000)),
            ms(0),
            "the other one is a minute old"
        );
        assert_eq!(delays.recent_latency(at(90_000)), ms(0));
    }

    #[test]
    fn hung_write_is_reported_while_in_progress() {
        let start = Instant::now();
        let delays = LatencyTracker::new(start);
        delays.begin_write(start);
        assert_eq!(
            delays.recent_latency(start + Duration::from_secs(20)),
            Duration::from_secs(20)
        );
        assert_eq!(
            delays.write_in_progress_for(start + Duration::from_secs(20)),
            Duration::from_secs(20)
        );

        delays.end_write(start + Duration::from_secs(20));
        assert_eq!(
            delays.recent_latency(start + Duration::from_secs(20)),
            Duration::ZERO
        );
        assert_eq!(
            delays.write_in_progress_for(start + Duration::from_secs(20)),
            Duration::ZERO
        );
    }

    #[test]
    fn sustained_latency_needs_ten_slow_minutes() {
        let start = Instant::now();
        let at = |second: u64| start + Duration::from_secs(second);
        let delays = LatencyTracker::new(start);

        // One operation per second, each taking 200 ms except during the fourth minute.
        for second in 0..1200 {
            let took = if (180..240).contains(&second) {
                ms(5)
            } else {
                ms(200)
            };
            delays.record(at(second), at(second) + took);
            let expected = match second {
                // Zero until ten minutes have passed. The fast minute then counts until it leaves the window.
                0..600 => ms(0),
                600..840 => ms(5),
                _ => ms(200),
            };
            assert_eq!(
                delays.sustained_latency(at(second)),
                expected,
                "after {second} s"
            );
        }

        assert_eq!(
            delays.sustained_latency(at(1300)),
            ms(0),
            "nothing has been asked of it since"
        );
    }

    #[test]
    fn sample_count_is_bounded() {
        let start = Instant::now();
        let delays = LatencyTracker::new(start);
        for i in 0..3000 {
            delays.record(start + ms(i * 500), start + ms(i * 500 + 1));
        }
        assert_eq!(delays.lock().max_per_second.len(), 660);
    }
}
