//! Measurements of a connection's network path: round-trip time, loss and MTU.

use std::time::Duration;

use quinn::Connection;
use wmall_proto::network::Path;

/// Round-trip times that differ by no more than this count as equal, because busy machines add that
/// much noise.
pub(crate) const ROUND_TRIP_TOLERANCE: Duration = Duration::from_millis(5);

/// Returns the shortest round trip of a connection, or zero on loopback.
pub(crate) fn min_round_trip(connection: &Connection) -> Duration {
    match connection
        .remote_address()
        .ip()
        .to_canonical()
        .is_loopback()
    {
        true => Duration::ZERO,
        false => connection.stats().path.min_rtt,
    }
}

/// Returns the extra time that a timeout should allow for retransmitting lost packets on this
/// connection: five round trips. Returns zero for a peer in the same site.
pub(crate) fn retransmission_allowance(connection: &Connection) -> Duration {
    if min_round_trip(connection) < ROUND_TRIP_TOLERANCE {
        Duration::ZERO
    } else {
        5 * connection.rtt()
    }
}

/// Returns the round-trip times, loss rate and MTU of a connection.
pub fn path_of(connection: &Connection) -> Path {
    let stats = connection.stats().path;
    // quinn's MTU excludes the IP and UDP headers.
    let headers = if connection.remote_address().ip().to_canonical().is_ipv4() {
        28
    } else {
        48
    };

    Path {
        round_trip_us: min_round_trip(connection).as_micros() as u64,
        recent_round_trip_us: stats.rtt.as_micros() as u64,
        loss_ppm: crate::congestion::recent_loss_ppm(connection),
        mtu: stats.current_mtu.saturating_add(headers),
    }
}
