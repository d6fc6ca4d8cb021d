//! Simulates a wide-area network. Each site is a network namespace with a TUN device, and this process carries the
//! packets between them, so the kernel needs no netem. Requires root and `ip` (iproute2).

use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tun_tap::{Iface, Mode};

use crate::bridge::{enter_namespace, run_command_line, run_or_panic};

/// The numbers of the sites.
pub const SITE_NUMBERS: [usize; 4] = [1, 2, 3, 4];
/// Maximum time that a packet may queue for a site's link. A packet that would wait longer is
/// dropped.
const MAX_QUEUE_DELAY: Duration = Duration::from_millis(100);

/// The quality of the network.
#[derive(Debug, Clone, Copy)]
pub struct LinkQuality {
    /// The rate of each site's link in Mbit/s, in each direction.
    pub mbit: f64,
    /// The round trip between any two sites.
    pub round_trip_ms: u64,
    /// The share of packets that are lost at random, in each direction.
    pub loss: f64,
    /// Larger packets are dropped silently.
    pub mtu: usize,
}

impl LinkQuality {
    /// No noticeable limits.
    pub const IDEAL: Self = Self {
        mbit: 1e5,
        round_trip_ms: 0,
        loss: 0.0,
        mtu: 1500,
    };
    /// A good connection between cities.
    pub const BETWEEN_CITIES: Self = Self {
        mbit: 100.0,
        round_trip_ms: 60,
        ..Self::IDEAL
    };
    /// The worst network that is supported, through a WireGuard tunnel.
    pub const WORST_SUPPORTED: Self = Self {
        mbit: 5.0,
        round_trip_ms: 300,
        loss: 0.02,
        mtu: 1280,
    };
}

struct SimulatedLinks {
    quality: LinkQuality,
    /// The pairs of sites that cannot reach each other.
    cut: Vec<[usize; 2]>,
    /// When each site's outgoing and incoming link becomes free.
    free_at: [[Instant; 2]; SITE_NUMBERS.len()],
    sent_bytes: u64,
}

impl SimulatedLinks {
    /// Returns when a packet arrives, or `None` if it is dropped.
    fn transmit(&mut self, from: usize, to: usize, bytes: usize) -> Option<Instant> {
        let LinkQuality {
            mbit,
            round_trip_ms,
            loss,
            mtu,
        } = self.quality;
        let now = Instant::now();
        let mut passed = now;
        self.sent_bytes += bytes as u64;

        let is_lost = loss > 0.0
            && f64::from(u16::from_le_bytes(wmall_runtime::random::bytes())) < loss * 65_536.0;
        if is_lost
            || bytes > mtu
            || self
                .cut
                .iter()
                .any(|ends| ends.contains(&from) && ends.contains(&to))
        {
            return None;
        }

        for (direction, site) in [from, to].into_iter().enumerate() {
            let free_at = Some(&mut self.free_at[site - 1][direction])
                .filter(|at| **at <= now + MAX_QUEUE_DELAY)?;
            *free_at = now.max(*free_at) + Duration::from_secs_f64(bytes as f64 * 8e-6 / mbit);
            passed = passed.max(*free_at);
        }

        Some(passed + Duration::from_millis(round_trip_ms) / 2)
    }
}

/// The network, which is removed on drop. A process can have one at a time.
pub struct Wan(Arc<Mutex<SimulatedLinks>>);

/// Returns the IP address of a site.
pub fn site_ip(site: usize) -> String {
    format!("10.88.0.{site}")
}

fn namespace(site: usize) -> String {
    format!("wmwan{}-{site}", std::process::id())
}

/// Moves this thread to a site. The sockets, threads and processes that it creates from now on are there too.
pub fn move_thread_to_site(site: usize) {
    enter_namespace(&namespace(site));
}

/// Runs `work` at a site.
pub fn run_at_site<T: Send>(site: usize, work: impl FnOnce() -> T + Send) -> T {
    let there = || {
        move_thread_to_site(site);
        work()
    };
    std::thread::scope(|scope| scope.spawn(there).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// A packet's arrival time and its bytes.
type Packet = (Instant, Vec<u8>);

/// Routes the packets that site `from` sends, until its device is deleted.
fn route_outgoing_packets(
    from: usize,
    device: &Iface,
    links: &Mutex<SimulatedLinks>,
    routes: &[Sender<Packet>],
) {
    let mut packet = [0; 2048];
    while let Ok(length) = device.recv(&mut packet) {
        // Byte 19 of an IPv4 header is the last byte of the destination address, which equals the
        // site's number.
        let to = usize::from(packet[19]);
        if packet[0] >> 4 == 4
            && SITE_NUMBERS.contains(&to)
            && let Some(due) = links.lock().unwrap().transmit(from, to, length)
        {
            let _ = routes[to - 1].send((due, packet[..length].to_vec()));
        }
    }
}

fn deliver_packets_when_due(packets: Receiver<Packet>, device: &Iface) {
    for (due, packet) in packets {
        // Sleep for at least 500 µs, so that each wake-up delivers several packets. That leaves
        // more CPU time to the nodes.
        if let Some(early) = due.checked_duration_since(Instant::now()) {
            std::thread::sleep(early.max(Duration::from_micros(500)));
        }
        let _ = device.send(&packet);
    }
}

impl Wan {
    /// Creates the sites.
    pub fn up(quality: LinkQuality) -> Self {
        let free_at = [[Instant::now(); 2]; SITE_NUMBERS.len()];
        let wan = Self(Arc::new(Mutex::new(SimulatedLinks {
            quality,
            cut: Vec::new(),
            free_at,
            sent_bytes: 0,
        })));

        let devices = SITE_NUMBERS.map(|site| {
            run_or_panic(&format!("ip netns add {}", namespace(site)));
            run_at_site(site, || {
                let device = Iface::without_packet_info("wan", Mode::Tun).unwrap();
                run_or_panic(&format!("ip addr add {}/24 dev wan", site_ip(site)));
                run_or_panic("ip link set wan txqueuelen 20000 up");
                run_or_panic("ip link set lo up");
                Arc::new(device)
            })
        });

        for (from, device) in SITE_NUMBERS.into_iter().zip(devices.clone()) {
            let routes = devices.clone().map(|to| {
                let (route, packets) = channel();
                std::thread::spawn(move || deliver_packets_when_due(packets, &to));
                route
            });
            let links = wan.0.clone();
            std::thread::spawn(move || route_outgoing_packets(from, &device, &links, &routes));
        }

        wan
    }

    /// Changes the network's quality. Open connections remember their shortest round trip, so set
    /// the round trip before nodes start.
    pub fn set_link_quality(&self, quality: LinkQuality) {
        self.0.lock().unwrap().quality = quality;
    }

    /// Drops all packets between these pairs of sites, and restores the other links.
    pub fn set_broken_links(&self, pairs: &[[usize; 2]]) {
        self.0.lock().unwrap().cut = pairs.to_vec();
    }

    /// Returns the bytes of all IP packets that sites have sent to each other, including dropped ones.
    pub fn sent_bytes(&self) -> u64 {
        self.0.lock().unwrap().sent_bytes
    }
}

impl Drop for Wan {
    fn drop(&mut self) {
        for namespace in SITE_NUMBERS.map(namespace) {
            let _ = run_command_line(&format!("ip -n {namespace} link del wan"));
            let _ = run_command_line(&format!("ip netns del {namespace}"));
        }
    }
}
