//! Congestion control between machines: quinn's CUBIC, kept near the measured bandwidth-delay product.
//!
//! CUBIC treats every loss as congestion, so with 1% random loss it uses only a few percent of a
//! long link. A floor on the congestion window makes it ignore light loss. A ceiling keeps a bulk
//! transfer from filling a deep router queue, in which heartbeats and votes would wait. docs/design/network.md
//! compares this with quinn's BBR.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn::congestion::{Controller, ControllerFactory, Cubic, CubicConfig};
use quinn_proto::RttEstimator;

const INITIAL_WINDOW: u64 = 128 << 10;
/// Bytes added to the bounds of the congestion window, so that small windows grow faster and
/// competing connections converge on equal shares of the link.
const WINDOW_HEADROOM_BYTES: u64 = 16 << 10;
/// The estimated delivery rate is the maximum over this many recent round trips.
const RATE_WINDOW_ROUNDS: usize = 8;
/// The minimum congestion window during a connection's startup phase, as a multiple of the
/// bandwidth-delay product. Startup lasts while the delivery rate grows quickly.
const STARTUP_WINDOW_GAIN: f64 = 2.5;
/// The minimum congestion window after the startup phase, as a multiple of the bandwidth-delay
/// product.
const STEADY_STATE_WINDOW_GAIN: f64 = 1.3;
/// A connection's startup phase ends after this many round trips in which the delivery rate has not
/// grown by a factor of `STEADY_STATE_WINDOW_GAIN`.
const STARTUP_MAX_ROUNDS_WITHOUT_GROWTH: u32 = 3;
/// A round trip that loses more than this share of its bytes counts as congested.
const CONGESTED_LOSS_FRACTION: f64 = 0.1;
/// The congestion window is capped so that packets wait in router queues for at most one round trip
/// plus this time.
const EXTRA_QUEUE_DELAY: Duration = Duration::from_millis(50);
/// How long round trips must stay unexpectedly slow, while the congestion window is small, before
/// the network route is assumed to have changed. The longer round trip then becomes the new
/// baseline.
const ASSUME_ROUTE_CHANGE_AFTER: Duration = Duration::from_secs(5);

/// Estimates the path's rate from the bytes that each round trip delivers.
#[derive(Clone, Default)]
struct PathEstimate {
    /// Recent rates in bytes per second.
    rates: VecDeque<f64>,
    /// The shortest round trip on the current route.
    round_trip: Duration,
    /// The baseline for detecting growth during the connection's startup phase. It is set to the
    /// delivery rate whenever that rate has grown by a factor of `STEADY_STATE_WINDOW_GAIN`.
    last_growth_rate: f64,
    /// Number of round trips since the delivery rate last grew by a factor of `STEADY_STATE_WINDOW_GAIN`. The startup
    /// phase has ended once this reaches `STARTUP_MAX_ROUNDS_WITHOUT_GROWTH`.
    flat_rounds: u32,
    is_congested: bool,
    /// Since when every round trip has taken longer than twice `round_trip` plus
    /// `EXTRA_QUEUE_DELAY`, although the congestion window was small. `None` if that does not hold
    /// for the latest round trip.
    delayed_since: Option<Instant>,
}

/// Bytes delivered and lost during one round trip.
#[derive(Clone, Copy, Default)]
struct RoundStats {
    delivered: u64,
    lost: u64,
    /// Whether the sender ran out of data, in which case the path may be faster than it seems.
    was_idle: bool,
}

impl PathEstimate {
    fn max_recent_delivery_rate(&self) -> f64 {
        self.rates.iter().copied().fold(0.0, f64::max)
    }

    /// Updates the shortest round trip with a sample. The estimate increases only after a route
    /// change.
    fn add_round_trip(&mut self, sample: Duration, window: u64, now: Instant) {
        let is_delayed =
            sample > 2 * self.round_trip + EXTRA_QUEUE_DELAY && window <= INITIAL_WINDOW;
        self.delayed_since = is_delayed.then(|| self.delayed_since.unwrap_or(now));

        let is_rerouted = self
            .delayed_since
            .is_some_and(|since| now >= since + ASSUME_ROUTE_CHANGE_AFTER);
        if is_rerouted || sample < self.round_trip || self.round_trip.is_zero() {
            self.round_trip = sample;
        }
    }

    fn record_round(&mut self, round: RoundStats, took: Duration) {
        let rate = round.delivered as f64 / took.max(Duration::from_micros(1)).as_secs_f64();

        // In a round trip with only a few packets, one lost packet is a large fraction. Add
        // `WINDOW_HEADROOM_BYTES` to the total, so that such a loss does not count as congestion.
        self.is_congested = round.lost as f64
            > CONGESTED_LOSS_FRACTION
                * (round.delivered + round.lost + WINDOW_HEADROOM_BYTES) as f64;
        if self.is_congested {
            self.rates.drain(..self.rates.len().saturating_sub(1));
            self.flat_rounds = STARTUP_MAX_ROUNDS_WITHOUT_GROWTH;
        } else if round.was_idle && rate < self.max_recent_delivery_rate() {
            return;
        } else if rate >= STEADY_STATE_WINDOW_GAIN * self.last_growth_rate
            && self.flat_rounds < STARTUP_MAX_ROUNDS_WITHOUT_GROWTH
        {
            self.last_growth_rate = rate;
            self.flat_rounds = 0;
        } else if !round.was_idle {
            self.flat_rounds = STARTUP_MAX_ROUNDS_WITHOUT_GROWTH.min(self.flat_rounds + 1);
        }

        self.rates
            .drain(..self.rates.len().saturating_sub(RATE_WINDOW_ROUNDS - 1));
        self.rates.push_back(rate);
    }

    fn min_window_bytes(&self) -> u64 {
        let product = self.max_recent_delivery_rate() * self.round_trip.as_secs_f64();
        if self.is_congested {
            ((1.0 - CONGESTED_LOSS_FRACTION) * product) as u64
        } else if self.flat_rounds < STARTUP_MAX_ROUNDS_WITHOUT_GROWTH {
            INITIAL_WINDOW.max((STARTUP_WINDOW_GAIN * product) as u64)
        } else {
            (STEADY_STATE_WINDOW_GAIN * product) as u64 + WINDOW_HEADROOM_BYTES
        }
    }

    fn max_window_bytes(&self) -> u64 {
        (self.max_recent_delivery_rate() * (2 * self.round_trip + EXTRA_QUEUE_DELAY).as_secs_f64())
            as u64
            + WINDOW_HEADROOM_BYTES
    }
}

/// Running totals of sent and lost bytes. Both totals decay by half every minute, so their ratio
/// reflects recent loss.
#[derive(Clone, Default)]
struct RecentLoss {
    sent: f64,
    lost: f64,
}

impl RecentLoss {
    fn add(&mut self, round: RoundStats, took: Duration) {
        let weight = (-took.as_secs_f64() / 60.0).exp2();
        self.sent = self.sent * weight + (round.delivered + round.lost) as f64;
        self.lost = self.lost * weight + round.lost as f64;
    }

    fn ppm(&self) -> u32 {
        (1e6 * self.lost / self.sent.max(1.0)) as u32
    }
}

/// Returns a connection's recent loss in parts per million, or zero on loopback.
pub(crate) fn recent_loss_ppm(connection: &quinn::Connection) -> u32 {
    connection
        .congestion_state()
        .into_any()
        .downcast::<BoundedCubic>()
        .map_or(0, |state| state.loss.ppm())
}

/// CUBIC with its congestion window clamped between `floor` and `ceiling`.
#[derive(Clone)]
struct BoundedCubic {
    loss: RecentLoss,
    cubic: Cubic,
    estimate: PathEstimate,
    round: RoundStats,
    /// The round ends when a packet that was sent after this time is acknowledged.
    round_started: Instant,
    newest_acknowledged: Instant,
    floor: u64,
    ceiling: u64,
}

impl Controller for BoundedCubic {
    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        // Report the sender as application-limited while CUBIC's window exceeds the ceiling, so
        // that the unused window does not grow.
        self.cubic.on_ack(
            now,
            sent,
            bytes,
            app_limited || self.cubic.window() > self.ceiling,
            rtt,
        );

        self.round.delivered += bytes;
        self.round.was_idle |= app_limited;
        self.newest_acknowledged = self.newest_acknowledged.max(sent);
        self.estimate
            .add_round_trip(now.saturating_duration_since(sent), self.window(), now);
    }

    fn on_end_acks(&mut self, now: Instant, _: u64, app_limited: bool, _: Option<u64>) {
        if self.newest_acknowledged >= self.round_started {
            let round = std::mem::replace(
                &mut self.round,
                RoundStats {
                    was_idle: app_limited,
                    ..RoundStats::default()
                },
            );
            let took = now.saturating_duration_since(self.round_started);
            self.estimate.record_round(round, took);
            self.loss.add(round, took);

            self.round_started = now;
            self.floor = self.estimate.min_window_bytes();
            self.ceiling = self.estimate.max_window_bytes();
        }
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent: bool,
        lost_bytes: u64,
    ) {
        self.cubic
            .on_congestion_event(now, sent, is_persistent, lost_bytes);
        self.round.lost += lost_bytes;

        if is_persistent {
            self.estimate = PathEstimate::default();
            self.floor = 0;
        }
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        self.cubic.window().min(self.ceiling).max(self.floor)
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        INITIAL_WINDOW
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

pub(crate) struct BoundedCubicFactory;

impl ControllerFactory for BoundedCubicFactory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let mut config = CubicConfig::default();
        config.initial_window(INITIAL_WINDOW);

        Box::new(BoundedCubic {
            loss: RecentLoss::default(),
            cubic: Cubic::new(Arc::new(config), now, mtu),
            estimate: PathEstimate::default(),
            round: RoundStats::default(),
            round_started: now,
            newest_acknowledged: now,
            floor: INITIAL_WINDOW,
            ceiling: INITIAL_WINDOW,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lasting_delay_at_small_window_is_new_route() {
        for (window, expected_ms) in [(40 << 10, 150), (4 << 20, 20)] {
            let mut estimate = PathEstimate::default();
            let start = Instant::now();
            for (second, ms) in [(0, 20), (1, 150), (7, 150)] {
                estimate.add_round_trip(
                    Duration::from_millis(ms),
                    window,
                    start + Duration::from_secs(second),
                );
            }

            assert_eq!(estimate.round_trip.as_millis(), expected_ms);
        }
    }

    proptest! {
        /// Simulates a lossy link whose rate changes twice, and whose queue holds half of its
        /// bandwidth-delay product. At each rate, the minimum congestion window must settle between
        /// 1 and 1.5 times that product.
        #[test]
        fn floor_tracks_link_rate_despite_light_loss(
            products in prop::array::uniform3(1e5..2e7f64),
            loss in 0.0..0.05f64,
        ) {
            let round_trip = Duration::from_millis(100);
            let mut estimate = PathEstimate { round_trip, ..PathEstimate::default() };

            for product in products {
                for _ in 0..40 {
                    let sent = estimate.min_window_bytes();
                    let delivered = (sent as f64 * (1.0 - loss)).min(1.5 * product);
                    let round = RoundStats { delivered: delivered as u64, lost: sent - delivered as u64, was_idle: false };
                    estimate.record_round(round, round_trip.mul_f64((delivered / product).max(1.0)));
                }
                prop_assert!((product..1.5 * product).contains(&(estimate.min_window_bytes() as f64)));
            }
        }
    }

    #[test]
    fn old_traffic_does_not_hide_recent_loss() {
        let mut loss = RecentLoss::default();
        for (seconds, lost) in [(86_400, 0), (300, 80)] {
            for _ in 0..seconds {
                loss.add(
                    RoundStats {
                        delivered: 1000 - lost,
                        lost,
                        was_idle: true,
                    },
                    Duration::from_secs(1),
                );
            }
        }

        assert!((75_000..=80_000).contains(&loss.ppm()), "{}", loss.ppm());
    }
}
