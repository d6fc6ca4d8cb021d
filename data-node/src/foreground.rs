//! Tracks recent client activity, so that backfill and scrub can yield to clients.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How long clients count as active after a request.
pub(crate) const CLIENT_ACTIVE_WINDOW: Duration = Duration::from_millis(200);
/// While clients are active, scrubbing and backfill run this many times slower. With a factor of 4,
/// each step of work is followed by a pause three times as long as the step.
const THROTTLE_SLOWDOWN_FACTOR: u32 = 4;
/// Read size for fetching from a nearby peer while clients are active. It costs well under a millisecond of
/// CPU on each side.
const MIN_THROTTLED_READ_BYTES: u32 = 64 << 10;
/// Maximum read size for fetching from a distant peer while clients are active.
const MAX_THROTTLED_READ_BYTES: u32 = 1 << 20;
/// Round-trip time, in milliseconds, from which a peer counts as distant. Under load, even a nearby peer
/// takes a few milliseconds.
const DISTANT_PEER_RTT_MS: u128 = 4;
/// Maximum length of a throttling pause.
const MAX_THROTTLE_PAUSE: Duration = Duration::from_secs(2);

/// How long the node counts as backfilling after it has fetched a piece.
const BACKFILL_ACTIVE_WINDOW: Duration = Duration::from_secs(2);

/// Times of the latest client request and the latest backfill fetch.
pub(crate) struct ForegroundLoad {
    start: Instant,
    /// Time of the latest client request, in milliseconds since `start`; 0 if there was none.
    last_request_ms: AtomicU64,
    last_fetch_ms: AtomicU64,
}

impl ForegroundLoad {
    pub(crate) fn new() -> Self {
        Self {
            start: Instant::now(),
            last_request_ms: AtomicU64::new(0),
            last_fetch_ms: AtomicU64::new(0),
        }
    }

    /// Records a client request.
    pub(crate) fn record_client_request(&self, now: Instant) {
        self.last_request_ms
            .fetch_max(self.since_start(now), Ordering::Relaxed);
    }

    /// Records that backfill fetched a piece.
    pub(crate) fn record_backfill_fetch(&self, now: Instant) {
        self.last_fetch_ms
            .fetch_max(self.since_start(now), Ordering::Relaxed);
    }

    fn since_start(&self, now: Instant) -> u64 {
        (now.saturating_duration_since(self.start).as_millis() as u64).max(1)
    }

    fn happened_within(&self, at: &AtomicU64, span: Duration, now: Instant) -> bool {
        let at = at.load(Ordering::Relaxed);
        at > 0 && now < self.start + Duration::from_millis(at) + span
    }

    fn has_active_clients(&self, now: Instant) -> bool {
        self.happened_within(&self.last_request_ms, CLIENT_ACTIVE_WINDOW, now)
    }

    /// True if a piece was fetched within the last 2 s. Missing pieces that can't be fetched don't count.
    pub(crate) fn is_backfilling(&self, now: Instant) -> bool {
        self.happened_within(&self.last_fetch_ms, BACKFILL_ACTIVE_WINDOW, now)
    }

    /// Returns how long to pause after background work of duration `took`. Zero while clients are idle.
    pub(crate) fn throttle_pause(&self, took: Duration, now: Instant) -> Duration {
        if self.has_active_clients(now) {
            (took * (THROTTLE_SLOWDOWN_FACTOR - 1)).min(MAX_THROTTLE_PAUSE)
        } else {
            Duration::ZERO
        }
    }

    /// Returns how many pieces backfill may fetch concurrently: `most`, or one while clients are
    /// active. Pauses alone would not be enough, because several fetches could still run at the
    /// same moment and delay a client.
    pub(crate) fn max_concurrent_fetches(&self, most: usize, now: Instant) -> usize {
        if self.has_active_clients(now) {
            1
        } else {
            most
        }
    }

    /// Returns how many bytes of a piece to fetch per read.
    ///
    /// While clients are active, reads are small so that they delay clients little. They grow with the
    /// round-trip time, since most of a read from a distant peer is idle waiting.
    pub(crate) fn backfill_read_size(&self, now: Instant, round_trip: Duration) -> u32 {
        let far = (round_trip.as_millis() / DISTANT_PEER_RTT_MS) as u32;
        if self.has_active_clients(now) {
            MIN_THROTTLED_READ_BYTES
                .saturating_mul(far.saturating_add(1))
                .min(MAX_THROTTLED_READ_BYTES)
        } else {
            u32::MAX
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backfill_throttles_only_while_clients_are_active() {
        let traffic = ForegroundLoad::new();
        let at = |ms| traffic.start + Duration::from_millis(ms);
        let took = Duration::from_millis(10);
        assert_eq!(traffic.throttle_pause(took, at(5)), Duration::ZERO);

        traffic.record_client_request(at(1000));
        traffic.record_client_request(at(400));
        assert_eq!(traffic.throttle_pause(took, at(1100)), 3 * took);
        assert_eq!(
            traffic.throttle_pause(Duration::from_secs(60), at(1100)),
            MAX_THROTTLE_PAUSE
        );
        assert_eq!(traffic.throttle_pause(took, at(1200)), Duration::ZERO);
        assert_eq!(
            (
                traffic.max_concurrent_fetches(4, at(1100)),
                traffic.max_concurrent_fetches(4, at(1200))
            ),
            (1, 4)
        );

        let step = |ms, far| traffic.backfill_read_size(at(ms), Duration::from_micros(far));
        assert_eq!(
            [step(1100, 300), step(1100, 12_000), step(1100, 90_000)],
            [64 << 10, 256 << 10, 1 << 20]
        );
        assert_eq!(step(1200, 300), u32::MAX);

        assert!(!traffic.is_backfilling(at(1100)), "clients fill nothing");
        traffic.record_backfill_fetch(at(1000));
        assert_eq!(
            (
                traffic.is_backfilling(at(2900)),
                traffic.is_backfilling(at(3000))
            ),
            (true, false)
        );
    }
}
