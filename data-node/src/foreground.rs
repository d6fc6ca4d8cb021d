//! Measures how much a disk's clients wait for it, and paces backfill and scrub accordingly.
//!
//! A disk is busy while the latencies of its client requests add up to more than half of the time. A few small requests
//! per second therefore slow nothing down, unless the background work makes them slow. Backfill yields to the clients of
//! a busy disk only while it stays above its minimum rate.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A request adds this multiple of its latency to the disk's backlog, which drains in real time.
const BACKLOG_PER_LATENCY: u32 = 2;
/// Each request counts as at least this slow, because a read from the page cache still needs the CPU and the network.
const MIN_COUNTED_LATENCY: Duration = Duration::from_millis(4);
/// The backlog above which a disk is busy.
pub(crate) const BUSY_BACKLOG: Duration = Duration::from_millis(200);
const MAX_BACKLOG: Duration = Duration::from_millis(500);

/// How far backfill may fall behind its minimum rate before it ignores clients. It may also get this far ahead.
const MIN_RATE_TOLERANCE: Duration = Duration::from_secs(1);
/// Each piece counts as at least this large towards the minimum rate, because a small piece costs a seek too.
const MIN_COUNTED_PIECE_BYTES: u64 = 256 << 10;
/// After this long without a fetch, backfill has nothing to make up for.
const NEW_BACKFILL_AFTER: Duration = Duration::from_secs(10);
/// How long a disk counts as backfilling after it has fetched a piece.
const BACKFILL_ACTIVE_WINDOW: Duration = Duration::from_secs(2);

/// Work that yields runs this many times slower: each step is followed by a pause three times as long as the step.
const THROTTLE_SLOWDOWN_FACTOR: u32 = 4;
const MAX_THROTTLE_PAUSE: Duration = Duration::from_secs(2);
/// Read size for fetching from a nearby peer to a busy disk. It costs well under a millisecond of CPU on each side.
const MIN_THROTTLED_READ_BYTES: u32 = 64 << 10;
/// Maximum read size for fetching from a distant peer to a busy disk.
const MAX_THROTTLED_READ_BYTES: u32 = 1 << 20;
/// Round-trip time, in milliseconds, from which a peer counts as distant. Under load, even a nearby peer
/// takes a few milliseconds.
const DISTANT_PEER_RTT_MS: u128 = 4;

/// The recent client requests and backfill fetches of one disk.
#[derive(Default)]
pub(crate) struct DiskLoad(Mutex<LoadState>);

#[derive(Default)]
struct LoadState {
    backlog_ends: Option<Instant>,
    last_fetch: Option<Instant>,
    /// The time until which the pieces fetched so far meet the minimum rate.
    min_rate_met_until: Option<Instant>,
}

impl DiskLoad {
    fn lock(&self) -> MutexGuard<'_, LoadState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a client's read or write, which has taken from `begun` until `now`.
    pub(crate) fn record_client_request(&self, begun: Instant, now: Instant) {
        let latency = now.saturating_duration_since(begun);
        let added = latency.max(MIN_COUNTED_LATENCY) * BACKLOG_PER_LATENCY;

        let mut state = self.lock();
        let ends = state.backlog_ends.map_or(now, |ends| ends.max(now)) + added;
        state.backlog_ends = Some(ends.min(now + MAX_BACKLOG));
    }

    /// True if a piece was fetched recently. Missing pieces that cannot be fetched do not count.
    pub(crate) fn is_backfilling(&self, now: Instant) -> bool {
        let last_fetch = self.lock().last_fetch;
        last_fetch.is_some_and(|at| now < at + BACKFILL_ACTIVE_WINDOW)
    }
}

/// How background work shares a disk with clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    Full,
    /// One piece at a time, in small reads. Pauses alone would let several fetches delay a client at the same moment.
    SmallSteps,
    /// Like `SmallSteps`, with a pause after each step.
    Yielding,
}

impl Pace {
    /// Returns how long to pause after a step of duration `took`.
    pub(crate) fn pause_after(self, took: Duration) -> Duration {
        match self {
            Self::Yielding => (took * (THROTTLE_SLOWDOWN_FACTOR - 1)).min(MAX_THROTTLE_PAUSE),
            Self::Full | Self::SmallSteps => Duration::ZERO,
        }
    }

    pub(crate) fn concurrent_fetches(self, most: usize) -> usize {
        if self == Self::Full { most } else { 1 }
    }

    /// Returns how many bytes of a piece to fetch per read. Small reads grow with the round-trip time, since most of a
    /// read from a distant peer is idle waiting.
    pub(crate) fn read_size(self, round_trip: Duration) -> u32 {
        if self == Self::Full {
            return u32::MAX;
        }

        let distance = (round_trip.as_millis() / DISTANT_PEER_RTT_MS) as u32;
        MIN_THROTTLED_READ_BYTES
            .saturating_mul(distance.saturating_add(1))
            .min(MAX_THROTTLED_READ_BYTES)
    }
}

/// Paces the backfill or the scrub of one disk.
#[derive(Clone, Default)]
pub(crate) struct Pacer {
    pub(crate) load: Arc<DiskLoad>,
    /// In bytes per second. 0 means that the work always yields.
    pub(crate) min_rate: u64,
}

impl Pacer {
    pub(crate) fn pace(&self, now: Instant) -> Pace {
        let state = self.load.lock();
        if state
            .backlog_ends
            .is_none_or(|ends| ends <= now + BUSY_BACKLOG)
        {
            return Pace::Full;
        }

        match state.min_rate_met_until {
            _ if self.min_rate == 0 => Pace::Yielding,
            Some(until) if now <= until => Pace::Yielding,
            Some(until) if now <= until + MIN_RATE_TOLERANCE => Pace::SmallSteps,
            _ => Pace::Full,
        }
    }

    /// Records that backfill has obtained a piece of `bytes`.
    pub(crate) fn record_fetch(&self, bytes: u64, now: Instant) {
        let mut state = self.load.lock();
        let previous_fetch = state.last_fetch.replace(now);
        if self.min_rate == 0 {
            return;
        }

        let is_continued = previous_fetch.is_some_and(|at| now < at + NEW_BACKFILL_AFTER);
        let before = state.min_rate_met_until.filter(|_| is_continued);
        let earliest = now.checked_sub(2 * MIN_RATE_TOLERANCE).unwrap_or(now);
        let from = before.map_or(now, |until| until.max(earliest));

        let counted_bytes = bytes.max(MIN_COUNTED_PIECE_BYTES);
        let earned = Duration::from_secs_f64(counted_bytes as f64 / self.min_rate as f64);
        state.min_rate_met_until = Some((from + earned).min(now + earned.max(MIN_RATE_TOLERANCE)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Returns the MiB per second that backfill reaches in a minute beside clients. Alone, it reaches 200, and each of
    /// the other paces costs three quarters of that again.
    fn backfill_rate(min_rate: u64, requests_per_second: u64, latency_ms: u64) -> u64 {
        let pacer = Pacer {
            min_rate,
            ..Pacer::default()
        };
        let start = Instant::now() + Duration::from_secs(1);
        let mut pending_bytes = 0;
        let mut pieces = 0;

        for ms in 0..60_000 {
            let now = start + Duration::from_millis(ms);
            if ms % (1000 / requests_per_second) == 0 {
                let begun = now - Duration::from_millis(latency_ms);
                pacer.load.record_client_request(begun, now);
            }

            pending_bytes += match pacer.pace(now) {
                Pace::Full => 200 * MIB / 1000,
                Pace::SmallSteps => 50 * MIB / 1000,
                Pace::Yielding => 12 * MIB / 1000,
            };
            if pending_bytes >= 4 * MIB {
                pending_bytes -= 4 * MIB;
                pieces += 1;
                pacer.record_fetch(4 * MIB, now);
            }
        }
        (pieces * 4u64).div_ceil(60)
    }

    #[test]
    fn light_load_does_not_slow_backfill() {
        for latency_ms in [1, 16, 45] {
            assert_eq!(backfill_rate(0, 10, latency_ms), 200);
        }
    }

    #[test]
    fn backfill_yields_to_many_requests_and_to_slow_ones() {
        assert!(backfill_rate(0, 500, 0) <= 13);
        assert!(backfill_rate(0, 10, 150) <= 13);
    }

    #[test]
    fn busy_disk_is_backfilled_at_the_minimum_rate() {
        for min_mib in [16, 40, 120] {
            let rate = backfill_rate(min_mib * MIB, 500, 10);
            assert!(rate.abs_diff(min_mib) <= 2, "{rate} for {min_mib}");
        }
    }

    #[test]
    fn disk_is_idle_again_soon_after_its_last_request() {
        let pacer = Pacer::default();
        let begun = Instant::now();
        let now = begun + Duration::from_secs(60);
        pacer.load.record_client_request(begun, now);

        assert_eq!(pacer.pace(now), Pace::Yielding);
        assert_eq!(pacer.pace(now + MAX_BACKLOG), Pace::Full);
        assert!(!pacer.load.is_backfilling(now));

        pacer.record_fetch(1, now);
        assert!(pacer.load.is_backfilling(now));
        assert!(!pacer.load.is_backfilling(now + BACKFILL_ACTIVE_WINDOW));
    }

    #[test]
    fn small_reads_grow_with_the_distance() {
        let size = |micros| Pace::Yielding.read_size(Duration::from_micros(micros));
        assert_eq!(
            [300, 12_000, 90_000].map(size),
            [64 << 10, 256 << 10, 1 << 20]
        );
    }
}
