//! Recognises a TCP path that connects and then stalls, as behind a firewall that sees only one direction, and decides
//! how long to avoid it.

use std::time::{Duration, Instant};

use quinn::Connection;
use wmall_proto::codec;
use wmall_proto::rpc::{MetadataRequest, Request};

use crate::tcp_framing::{CallActivity, PING_INTERVAL};

/// The number of missed pings after which QUIC is tried, and after which TCP is then given up.
const MISSED_PINGS: usize = 3;
const FIRST_AVOIDANCE: Duration = Duration::from_secs(60);
const MAX_AVOIDANCE: Duration = Duration::from_secs(3600);

/// Returns once the peer is silent on a TCP connection although it responds over QUIC. A peer that has frozen is
/// silent on both, and the call's timeout deals with it.
pub(crate) async fn wait_for_stall(activity: &CallActivity, quic: &Connection) {
    // Counting intervals, and not elapsed time, keeps a pause of this process from looking like silence.
    let stays_silent = async || {
        for _ in 0..MISSED_PINGS {
            tokio::time::sleep(PING_INTERVAL).await;
            if !activity.is_peer_silent() {
                return false;
            }
        }
        true
    };

    let probe = MetadataRequest::GetTopology { known: u64::MAX };
    while !(stays_silent().await && responds(quic, probe.clone()).await && stays_silent().await) {}
}

/// Sends a request over QUIC, and returns whether the peer begins to respond.
pub(crate) async fn responds(quic: &Connection, request: MetadataRequest) -> bool {
    let asking = async {
        let (mut send, mut receive) = quic.open_bi().await.ok()?;
        send.write_all(&codec::encode_frame(&Request::from(request)))
            .await
            .ok()?;
        send.finish().ok()?;
        receive.read_chunk(1, true).await.ok()?
    };
    let timeout = PING_INTERVAL * MISSED_PINGS as u32;
    matches!(tokio::time::timeout(timeout, asking).await, Ok(Some(_)))
}

/// The period for which TCP to one peer is avoided. It doubles with each stall.
#[derive(Default)]
pub(crate) struct Avoidance(Option<(Instant, Duration)>);

impl Avoidance {
    pub(crate) fn is_active(&self, now: Instant) -> bool {
        self.0.is_some_and(|(since, period)| now < since + period)
    }

    /// Starts the next period and returns it, unless a concurrent call has just done so.
    pub(crate) fn record_stall(&mut self, now: Instant) -> Option<Duration> {
        if self.is_active(now) {
            return None;
        }

        let recent = self
            .0
            .filter(|(since, period)| now < *since + *period + MAX_AVOIDANCE);
        let period = recent.map_or(FIRST_AVOIDANCE, |(_, period)| {
            (period * 2).min(MAX_AVOIDANCE)
        });
        self.0 = Some((now, period));
        Some(period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn avoidance_doubles_and_is_forgotten() {
        let mut avoidance = Avoidance::default();
        let mut now = Instant::now();
        for minutes in [1, 2, 4, 8, 16, 32, 60, 60] {
            let period = Duration::from_secs(minutes * 60);
            assert_eq!(avoidance.record_stall(now), Some(period));
            assert_eq!(avoidance.record_stall(now + period / 2), None);
            now += period;
        }

        assert_eq!(
            avoidance.record_stall(now + MAX_AVOIDANCE),
            Some(FIRST_AVOIDANCE)
        );
    }
}
