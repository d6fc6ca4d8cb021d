//! Machines on one switch: a bridge in this network namespace, and a virtual cable from it to the namespace
//! of each machine. All have IPv4 and IPv6. Takes root and `ip` (iproute2); a process has one at a time.

use std::ffi::OsStr;
use std::process::{Command, Stdio};

/// The network, until this is dropped. Machines are numbered from 1, and machine `n` begins as host `10 + n`.
/// This namespace is host 1.
pub struct Bridge {
    /// Tells this run's bridge, namespaces and subnets from those of another.
    id: u32,
    machines: usize,
}

fn run(command: &str) -> Result<(), String> {
    let mut words = command.split_whitespace();
    let output = Command::new(words.next().unwrap_or_default())
        .args(words)
        .stdin(Stdio::null())
        .output()
        .map_err(|e| format!("{command}: {e}"))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(format!("{command}: {}", String::from_utf8_lossy(&output.stderr))),
    }
}

fn must(command: &str) {
    run(command).unwrap_or_else(|e| panic!("{e}"));
}

impl Bridge {
    /// Makes it.
    pub fn up(machines: usize) -> Self {
        let this = Self { id: std::process::id(), machines };
        let bridge = this.name();
        // Left to itself, a bridge changes its hardware address with its cables.
        must(&format!("ip link add {bridge} address 02:00:00:00:00:01 type bridge mcast_snooping 0"));
        this.add_addresses("ip", &bridge, 1);
        must(&format!("ip link set {bridge} up"));
        for machine in 1..=machines {
            let (space, cable) = (this.space(machine), this.cable(machine));
            must(&format!("ip netns add {space}"));
            must(&format!("ip link add {cable} type veth peer name eth0 netns {space}"));
            must(&format!("ip link set {cable} master {bridge} up"));
            must(&format!("ip -n {space} link set eth0 up"));
            must(&format!("ip -n {space} link set lo up"));
            this.renumber(machine, 10 + machine);
        }
        this
    }

    fn name(&self) -> String {
        format!("wm{}", self.id)
    }

    fn space(&self, machine: usize) -> String {
        format!("{}-{machine}", self.name())
    }

    fn cable(&self, machine: usize) -> String {
        format!("{}v{machine}", self.name())
    }

    /// The IPv4 address of a host.
    pub fn v4(&self, host: usize) -> String {
        format!("10.{}.{}.{host}", 64 + self.id % 64, self.id / 64 % 250)
    }

    /// The IPv6 address of a host.
    pub fn v6(&self, host: usize) -> String {
        format!("fd77:{:x}::{host}", self.id % 65_536)
    }

    fn add_addresses(&self, ip: &str, device: &str, host: usize) {
        must(&format!("{ip} addr add {}/24 dev {device}", self.v4(host)));
        must(&format!("{ip} addr add {}/64 dev {device} nodad", self.v6(host)));
    }

    /// Gives a machine the addresses of this host in the place of its own.
    pub fn renumber(&self, machine: usize, host: usize) {
        let ip = format!("ip -n {}", self.space(machine));
        must(&format!("{ip} addr flush dev eth0 scope global"));
        self.add_addresses(&ip, "eth0", host);
    }

    /// A program on a machine. `ip netns exec` becomes the program, so signals go to it.
    pub fn command(&self, machine: usize, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.space(machine)]).arg(program);
        command
    }

    /// Pulls the cable of a machine.
    pub fn unplug(&self, machine: usize) {
        must(&format!("ip link set {} down", self.cable(machine)));
    }

    /// Drops all that one machine sends to the first IPv4 address of another.
    pub fn block(&self, from: usize, to: usize) {
        must(&format!("ip -n {} route add blackhole {}/32", self.space(from), self.v4(10 + to)));
    }

    /// Mends every cut.
    pub fn heal(&self) {
        for machine in 1..=self.machines {
            must(&format!("ip link set {} up", self.cable(machine)));
            must(&format!("ip -n {} route flush type blackhole", self.space(machine)));
        }
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        for machine in 1..=self.machines {
            let _ = run(&format!("ip netns del {}", self.space(machine)));
        }
        let _ = run(&format!("ip link del {}", self.name()));
    }
}
