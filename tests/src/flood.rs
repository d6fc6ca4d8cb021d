//! Floods every port of a test cluster at a steady rate with random bytes, malformed QUIC packets, real
//! handshakes that fail authentication, and idle TCP connections.

use std::io::Write;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use wmall_proto::ids::ClusterId;
use wmall_proto::rpc::MetadataRequest;
use wmall_proto::{NodeName, Role};
use wmall_transport::{Endpoint, Identity, Target};

use crate::seeded_bytes;

/// Datagrams per second, across all ports.
pub const DATAGRAMS_PER_SECOND: u64 = 10_000;
/// Datagrams sent between pauses.
const DATAGRAMS_PER_BURST: u64 = 100;
/// Number of TCP connections held open.
const HELD_CONNECTIONS: usize = 200;

/// A running flood. Stops on drop.
pub struct Flood {
    stop: Arc<AtomicBool>,
    sent: Arc<AtomicU64>,
    threads: Vec<JoinHandle<()>>,
}

impl Flood {
    /// Starts flooding the given UDP and TCP addresses.
    pub fn start(udp: Vec<SocketAddr>, tcp: Vec<SocketAddr>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let sent = Arc::new(AtomicU64::new(0));

        let flag = stop.clone();
        let ports = udp.clone();
        let handshakes = std::thread::spawn(move || repeat_handshakes(&ports, &flag));

        let flag = stop.clone();
        let count = sent.clone();
        let datagrams = std::thread::spawn(move || send_datagrams(&udp, &flag, &count));

        let flag = stop.clone();
        let connections = std::thread::spawn(move || hold_connections(&tcp, &flag));

        Self {
            stop,
            sent,
            threads: vec![datagrams, handshakes, connections],
        }
    }

    /// Returns the number of datagrams sent so far.
    pub fn sent_datagram_count(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

fn send_datagrams(ports: &[SocketAddr], stop: &AtomicBool, sent: &AtomicU64) {
    let sockets: Vec<UdpSocket> = (0..16)
        .filter_map(|_| UdpSocket::bind((ports[0].ip(), 0)).ok())
        .collect();

    let mut n = 0u64;
    while !stop.load(Ordering::Relaxed) {
        for _ in 0..DATAGRAMS_PER_BURST {
            n += 1;
            let datagram = malformed_datagram(n);
            let to = ports[n as usize % ports.len()];
            // If the buffer is full, the datagram is dropped, as on a real network.
            let result = sockets[n as usize % sockets.len()].send_to(&datagram, to);
            sent.fetch_add(u64::from(result.is_ok()), Ordering::Relaxed);
        }
        std::thread::sleep(Duration::from_micros(
            1_000_000 * DATAGRAMS_PER_BURST / DATAGRAMS_PER_SECOND,
        ));
    }
}

/// Builds the `n`th datagram.
fn malformed_datagram(n: u64) -> Vec<u8> {
    let mut datagram = seeded_bytes(n, [1200, 40, 1400, 1][n as usize % 4]);
    match n % 3 {
        0 => {}
        // The long header of an Initial packet (RFC 9000 section 17.2.2) with unknown connection IDs, and
        // random bytes in place of the CRYPTO frame.
        1 => {
            let head = [
                0xc3, 0, 0, 0, 1, 8, 1, 2, 3, 4, 5, 6, 7, n as u8, 8, 8, 7, 6, 5, 4, 3, 2, 1, 0,
                0x44, 0x80,
            ];
            let length = head.len().min(datagram.len());
            datagram[..length].copy_from_slice(&head[..length]);
        }
        // An unknown QUIC version, which should trigger version negotiation.
        _ => {
            let head = [0xc0, 0xfa, 0xce, 0xb0, 0x0c, 20];
            let length = head.len().min(datagram.len());
            datagram[..length].copy_from_slice(&head[..length]);
        }
    }
    datagram
}

/// Repeats real QUIC handshakes with a certificate from another CA. Each fails at certificate verification.
fn repeat_handshakes(ports: &[SocketAddr], stop: &AtomicBool) {
    let Ok(dir) = tempfile::tempdir() else {
        return;
    };
    let (Ok(cluster), Ok(name)) = (
        wmall_proto::ids::parse_hex(&"ab".repeat(16)).ok_or(()),
        NodeName::new("x"),
    ) else {
        return;
    };
    let Ok(issuer) = wmall_transport::create_authority(&dir.path().join("ca"), ClusterId(cluster))
    else {
        return;
    };

    let identity = dir.path().join("identity");
    let issued = issuer.issue(&identity, Role::Admin, &name, Duration::from_secs(3600));
    let (Ok(()), Ok(identity)) = (issued, Identity::load(&identity)) else {
        return;
    };

    let Ok(runtime) = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    else {
        return;
    };

    runtime.block_on(async {
        let mut n = 0;
        while !stop.load(Ordering::Relaxed) {
            n += 1;
            // Use a new endpoint each time, so that no connection failure is cached.
            let Ok(endpoint) = Endpoint::client(&identity) else {
                continue;
            };
            let target = Target::metadata(&name, &ports[n % ports.len()].into());
            let _ = endpoint
                .call(
                    &target,
                    &MetadataRequest::Status.into(),
                    Duration::from_millis(200),
                )
                .await;
        }
    });
}

fn hold_connections(ports: &[SocketAddr], stop: &AtomicBool) {
    let mut held: Vec<TcpStream> = Vec::new();
    let mut n = 0u64;
    while !stop.load(Ordering::Relaxed) {
        n += 1;
        let Some(to) = ports.get(n as usize % ports.len().max(1)) else {
            return;
        };

        if let Ok(mut stream) = TcpStream::connect_timeout(to, Duration::from_millis(200)) {
            let _ = stream.set_write_timeout(Some(Duration::from_millis(50)));
            // Send a partial request, random bytes, or nothing.
            let _ = match n % 3 {
                0 => stream.write_all(b"GET /metrics HTTP/1.1\r\nX: "),
                1 => stream.write_all(&seeded_bytes(n, 3000)),
                _ => Ok(()),
            };
            held.push(stream);
        }

        if held.len() > HELD_CONNECTIONS {
            held.remove(0);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}
