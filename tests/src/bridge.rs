//! Simulates machines on one switch: a bridge in the test's own network namespace, with a veth pair to each
//! machine's namespace. All machines have IPv4 and IPv6. Requires root and `ip` (iproute2). A process can have only
//! one such network at a time.
//!
//! The real machine's interfaces stay unchanged, because Chromium aborts its requests whenever a link or an
//! address changes, which would fail the browser tests that run at the same time.

use std::ffi::OsStr;
use std::fs::File;
use std::os::fd::AsFd;
use std::process::{Command, Stdio};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// Machine number of the network namespace that contains the bridge and the test's thread.
const SWITCH: usize = 0;

/// The simulated network, removed on drop. Machines are numbered from 1, and machine `n` initially has host
/// number `10 + n`. The test itself is host 1.
pub struct Bridge {
    /// Process ID, which keeps this run's bridge, namespaces and subnets distinct from those of other runs.
    id: u32,
    machines: usize,
}

/// Runs a command line, split at whitespace. The error includes the command's stderr.
pub(crate) fn run_command_line(command: &str) -> Result<(), String> {
    let mut words = command.split_whitespace();
    let output = Command::new(words.next().unwrap_or_default())
        .args(words)
        .stdin(Stdio::null())
        .output()
        .map_err(|e| format!("{command}: {e}"))?;

    match output.status.success() {
        true => Ok(()),
        false => Err(format!(
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr)
        )),
    }
}

pub(crate) fn run_or_panic(command: &str) {
    run_command_line(command).unwrap_or_else(|e| panic!("{e}"));
}

/// Moves this thread into a network namespace, with the sockets, threads and processes that it creates from now on.
pub(crate) fn enter_namespace(name: &str) {
    let namespace = File::open(format!("/run/netns/{name}")).unwrap();
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
}

impl Bridge {
    /// Creates a network with this many machines, and moves this thread into it. Threads and processes that were
    /// started earlier, such as those of a Tokio runtime, stay outside.
    pub fn up(machines: usize) -> Self {
        let this = Self {
            id: std::process::id(),
            machines,
        };

        let switch = this.namespace(SWITCH);
        run_or_panic(&format!("ip netns add {switch}"));
        enter_namespace(&switch);
        run_or_panic("ip link set lo up");

        let bridge = this.name();
        // Fix the MAC address, which a bridge would otherwise change as ports are added and removed.
        run_or_panic(&format!(
            "ip link add {bridge} address 02:00:00:00:00:01 type bridge mcast_snooping 0"
        ));
        this.add_addresses("ip", &bridge, 1);
        run_or_panic(&format!("ip link set {bridge} up"));

        for machine in 1..=machines {
            let space = this.namespace(machine);
            let cable = this.veth(machine);
            run_or_panic(&format!("ip netns add {space}"));
            run_or_panic(&format!(
                "ip link add {cable} type veth peer name eth0 netns {space}"
            ));
            run_or_panic(&format!("ip link set {cable} master {bridge} up"));
            run_or_panic(&format!("ip -n {space} link set eth0 up"));
            run_or_panic(&format!("ip -n {space} link set lo up"));
            this.reassign_addresses(machine, 10 + machine);
        }

        this
    }

    fn name(&self) -> String {
        format!("wm{}", self.id)
    }

    fn namespace(&self, machine: usize) -> String {
        format!("{}-{machine}", self.name())
    }

    fn veth(&self, machine: usize) -> String {
        format!("{}v{machine}", self.name())
    }

    /// Returns the IPv4 address for a host number.
    pub fn ipv4_address(&self, host: usize) -> String {
        format!("10.{}.{}.{host}", 64 + self.id % 64, self.id / 64 % 250)
    }

    /// Returns the IPv6 address for a host number.
    pub fn ipv6_address(&self, host: usize) -> String {
        format!("fd77:{:x}::{host}", self.id % 65_536)
    }

    fn add_addresses(&self, ip: &str, device: &str, host: usize) {
        run_or_panic(&format!(
            "{ip} addr add {}/24 dev {device}",
            self.ipv4_address(host)
        ));
        run_or_panic(&format!(
            "{ip} addr add {}/64 dev {device} nodad",
            self.ipv6_address(host)
        ));
    }

    /// Replaces a machine's addresses with those of host number `host`.
    pub fn reassign_addresses(&self, machine: usize, host: usize) {
        let ip = format!("ip -n {}", self.namespace(machine));
        run_or_panic(&format!("{ip} addr flush dev eth0 scope global"));
        self.add_addresses(&ip, "eth0", host);
    }

    /// Builds a command that runs on a machine. `ip netns exec` execs the program, so signals reach it
    /// directly.
    pub fn command(&self, machine: usize, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("ip");
        command
            .args(["netns", "exec", &self.namespace(machine)])
            .arg(program);
        command
    }

    /// Disconnects a machine by taking its link down.
    pub fn unplug(&self, machine: usize) {
        run_or_panic(&format!("ip link set {} down", self.veth(machine)));
    }

    /// Drops all packets from machine `from` to the initial IPv4 address of machine `to`.
    pub fn drop_packets(&self, from: usize, to: usize) {
        run_or_panic(&format!(
            "ip -n {} route add blackhole {}/32",
            self.namespace(from),
            self.ipv4_address(10 + to)
        ));
    }

    /// Undoes every `unplug` and `drop_packets`.
    pub fn heal(&self) {
        for machine in 1..=self.machines {
            run_or_panic(&format!("ip link set {} up", self.veth(machine)));
            run_or_panic(&format!(
                "ip -n {} route flush type blackhole",
                self.namespace(machine)
            ));
        }
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        for machine in SWITCH..=self.machines {
            let _ = run_command_line(&format!("ip netns del {}", self.namespace(machine)));
        }
    }
}
