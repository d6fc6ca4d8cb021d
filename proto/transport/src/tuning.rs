//! QUIC settings. Loopback connections use nearly the largest UDP datagrams that the interface carries; other paths use
//! MTU discovery.
//!
//! Each connection is limited to [`MAX_STREAMS`] open calls and at most [`MAX_WINDOW_BYTES`] bytes in flight (see
//! [`fair_share_window_bytes`]).

mod socket;

use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

pub(crate) use self::socket::{bind, open};
use quinn::congestion::CubicConfig;
use quinn::{EndpointConfig, IdleTimeout, MtuDiscoveryConfig, TransportConfig, VarInt};

/// Maximum number of concurrent calls on one connection.
const MAX_STREAMS: u32 = 512;
/// Maximum bytes in flight on one connection. Measurements showed this to be enough.
pub(crate) const MAX_WINDOW_BYTES: u64 = 64 << 20;
/// Bytes allowed in flight on a connection until its principal is known. Also the minimum window.
pub(crate) const MIN_WINDOW_BYTES: u64 = 256 << 10;
/// Total bytes to divide among the windows of all connections. A connection's share is computed when it
/// opens, and again every few seconds.
const TOTAL_WINDOW_BUDGET_BYTES: u64 = 512 << 20;
/// When `TOTAL_WINDOW_BUDGET_BYTES` is shared among connections, it is divided by at least this
/// number. Even a server's only connection therefore gets no more than `MAX_WINDOW_BYTES`.
const MIN_WINDOW_BUDGET_DIVISOR: u64 = 8;
/// Maximum bytes in flight for one call.
const STREAM_WINDOW_BYTES: u64 = 16 << 20;
/// Socket buffer size in bytes below which large datagrams are dropped too often to be worthwhile.
pub(crate) const MIN_ADEQUATE_BUFFER_BYTES: usize = 1 << 20;
/// UDP payload size in bytes on loopback. The interface can have a smaller MTU than Linux's default, and a handshake in
/// datagrams that exceed it would never complete.
static LOOPBACK_MTU: LazyLock<u16> = LazyLock::new(|| {
    let payload = socket::loopback_interface_mtu().map_or(u32::MAX, |mtu| {
        mtu.saturating_sub(IPV6_AND_UDP_HEADER_BYTES)
    });
    payload.clamp(1200, 65_000) as u16
});
const IPV6_AND_UDP_HEADER_BYTES: u32 = 48;
/// The largest possible UDP payload in bytes. A datagram that the kernel has coalesced also fits.
const MAX_UDP_PAYLOAD_BYTES: u16 = 65_527;
/// Upper bound for MTU discovery. GSO sends ten datagrams per call and the kernel accepts at most 64 KiB, so
/// a larger MTU causes `EMSGSIZE`, which quinn-udp ignores.
const NETWORK_MTU_BOUND: u16 = 6_500;
/// Initial congestion window on loopback.
const LOOPBACK_INITIAL_WINDOW_BYTES: u64 = 1 << 20;
/// Time without any packet from the peer after which a connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// Time without any packet after which a connection sends a keep-alive. It can be over half of `IDLE_TIMEOUT`,
/// because sending a keep-alive restarts the sender's idle timer. A lost keep-alive therefore still
/// has all of `IDLE_TIMEOUT` to be retransmitted.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(2500);
/// The round-trip time that is assumed until it has been measured. A lost handshake packet is
/// retransmitted after three times this value.
const INITIAL_ROUND_TRIP: Duration = Duration::from_millis(120);

/// Returns the initial flow control window in bytes for a new connection. Its principal now has
/// `own` connections, and the server has `all`.
///
/// A principal's first connection gets the full window, the second a quarter of it, the third a
/// ninth, and so on. However many connections the principal opens before the windows are
/// recomputed, it gets less than twice [`MAX_WINDOW_BYTES`] in total, plus [`MIN_WINDOW_BYTES`] per
/// connection.
pub(crate) fn initial_window_bytes(own: u64, all: u64) -> u64 {
    fair_share_window_bytes(own.max(1).saturating_mul(own.max(1)), all)
}

/// Returns the window in bytes for an established connection, given that its principal has `own` connections
/// and the server has `all`. A principal's connections get equal shares.
pub(crate) fn fair_share_window_bytes(own: u64, all: u64) -> u64 {
    (MAX_WINDOW_BYTES / own.max(1))
        .min(TOTAL_WINDOW_BUDGET_BYTES / all.max(MIN_WINDOW_BUDGET_DIVISOR))
        .max(MIN_WINDOW_BYTES)
}

/// Allows the endpoint to receive datagrams of the maximum UDP size.
pub(crate) fn accept_large_datagrams(config: &mut EndpointConfig) {
    // Cannot fail: the value is within the range that the setter accepts.
    let _ = config.max_udp_payload_size(MAX_UDP_PAYLOAD_BYTES);
}

/// Returns the transport settings for a peer, with at most `window` bytes in flight in each direction.
pub(crate) fn transport_config_for_peer(
    peer: IpAddr,
    small_buffers: bool,
    window: u64,
) -> Arc<TransportConfig> {
    let window = window.min(MAX_WINDOW_BYTES);
    let bytes = |n: u64| VarInt::from_u32(u32::try_from(n).unwrap_or(u32::MAX));

    let mut config = TransportConfig::default();
    config
        .receive_window(bytes(window))
        .stream_receive_window(bytes(STREAM_WINDOW_BYTES))
        .send_window(window)
        .send_fairness(false)
        .min_mtu(1200)
        .max_concurrent_bidi_streams(VarInt::from_u32(MAX_STREAMS))
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .datagram_receive_buffer_size(None)
        .max_idle_timeout(IdleTimeout::try_from(IDLE_TIMEOUT).ok());

    set_path_settings(&mut config, peer, small_buffers);
    Arc::new(config)
}

/// Sets the MTU, the congestion control and the keep-alives for the path to `peer`. `buffer_bytes` is the smaller of
/// the socket's send and receive buffer sizes.
pub fn tune_path(config: &mut TransportConfig, peer: IpAddr, buffer_bytes: usize) {
    set_path_settings(config, peer, buffer_bytes < MIN_ADEQUATE_BUFFER_BYTES);
}

fn set_path_settings(config: &mut TransportConfig, peer: IpAddr, small_buffers: bool) {
    config.keep_alive_interval(Some(KEEP_ALIVE_INTERVAL));

    if peer.to_canonical().is_loopback() {
        let mut cubic = CubicConfig::default();
        cubic.initial_window(LOOPBACK_INITIAL_WINDOW_BYTES);
        config.congestion_controller_factory(Arc::new(cubic));

        let buffer_limit = if small_buffers { 8_952 } else { u16::MAX };
        config
            .initial_mtu(buffer_limit.min(*LOOPBACK_MTU))
            .mtu_discovery_config(None)
            .enable_segmentation_offload(false);
    } else {
        let mut discovery = MtuDiscoveryConfig::default();
        discovery.upper_bound(NETWORK_MTU_BOUND);

        config
            .initial_mtu(1200)
            .mtu_discovery_config(Some(discovery))
            .initial_rtt(INITIAL_ROUND_TRIP)
            // Streams take turns, so that each makes progress and none waits behind a large one.
            .send_fairness(true)
            .congestion_controller_factory(Arc::new(crate::congestion::BoundedCubicFactory));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn initial_window_shrinks_with_connection_count() {
        const MIB: u64 = 1 << 20;
        let first = |own, all| initial_window_bytes(own, all);
        assert_eq!(
            (first(0, 0), first(1, 1), first(1, 8)),
            (64 * MIB, 64 * MIB, 64 * MIB)
        );
        assert_eq!(
            (first(2, 2), first(4, 4), first(8, 8)),
            (16 * MIB, 4 * MIB, MIB)
        );
        assert_eq!(
            (first(16, 16), first(256, 256)),
            (MIN_WINDOW_BYTES, MIN_WINDOW_BYTES)
        );
        assert_eq!((first(1, 64), first(1, 1024)), (8 * MIB, MIB / 2));

        let of_one: u64 = (1..=256).map(|n| first(n, n)).sum();
        assert!(
            of_one < 2 * MAX_WINDOW_BYTES + 256 * MIN_WINDOW_BYTES,
            "{of_one}"
        );
    }

    #[test]
    fn recomputed_windows_are_equal_shares() {
        const MIB: u64 = 1 << 20;
        assert_eq!(
            (
                fair_share_window_bytes(0, 0),
                fair_share_window_bytes(1, 1),
                fair_share_window_bytes(1, 8)
            ),
            (64 * MIB, 64 * MIB, 64 * MIB)
        );
        assert_eq!(
            (
                fair_share_window_bytes(2, 2),
                fair_share_window_bytes(4, 8),
                fair_share_window_bytes(16, 16)
            ),
            (32 * MIB, 16 * MIB, 4 * MIB)
        );
        assert_eq!(
            (
                fair_share_window_bytes(256, 256),
                fair_share_window_bytes(1, 64)
            ),
            (MIN_WINDOW_BYTES, 8 * MIB)
        );

        for n in 1..=256 {
            assert!(n * fair_share_window_bytes(n, n) <= MAX_WINDOW_BYTES, "{n}");
        }
    }
}
