//! Changes the wall clocks of running nodes. libfaketime, preloaded into each node, reads the offset from a
//! file on every clock call. Monotonic clocks are unaffected, as on a real machine whose clock is set.

use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use crate::{Cluster, wmall_binary_path};

/// The offset of a correct clock.
pub const NO_OFFSET: &str = "+0";

/// Finds libfaketime, which Debian installs in the architecture-specific library directory.
fn find_libfaketime() -> Option<PathBuf> {
    let dirs = std::fs::read_dir("/usr/lib").ok()?.flatten();
    dirs.map(|dir| dir.path().join("faketime/libfaketimeMT.so.1"))
        .find(|path| path.exists())
}

/// Returns whether libfaketime is installed; `make test-tools` installs it if permitted. If not, prints a
/// notice and the calling test skips itself. Panics instead when running as root.
pub fn is_installed() -> bool {
    let installed = find_libfaketime().is_some();
    assert!(
        installed || !rustix::process::geteuid().is_root(),
        "no libfaketime; `make test-tools` installs it"
    );

    crate::skip::unless(
        installed,
        "wrong clocks need libfaketime; on Debian: apt-get install faketime",
    )
}

/// Builds a `wmall` command with a fake clock, which its child processes inherit.
fn command_with_fake_clock(args: &[&str]) -> Command {
    let mut command = Command::new(wmall_binary_path());
    command.args(args).stdin(Stdio::null());
    command.env("LD_PRELOAD", find_libfaketime().expect("libfaketime"));

    // Fake only the wall clock, not timers or file timestamps.
    command
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
        .env("NO_FAKE_STAT", "1");
    // Otherwise the offset file is reread only every ten seconds.
    command.env("FAKETIME_NO_CACHE", "1");
    command
}

/// Runs `wmall` to completion with a clock offset such as `-150m`.
pub fn wmall_with_clock_offset(offset: &str, args: &[&str]) -> Output {
    command_with_fake_clock(args)
        .env("FAKETIME", offset)
        .output()
        .expect("wmall does not start")
}

/// Controls the wall clocks of a cluster's nodes.
pub struct FakeNodeClocks<'a>(&'a Cluster);

impl<'a> FakeNodeClocks<'a> {
    /// Restarts these nodes with adjustable clocks, initially correct.
    pub fn of(cluster: &'a Cluster, nodes: &[&str]) -> Self {
        let clocks = Self(cluster);
        for node in nodes {
            clocks.set(node, NO_OFFSET);
            clocks.restart(node);
        }
        clocks
    }

    /// Sets a node's clock ahead of this machine's (`+400d`) or behind it (`-3h`).
    pub fn set(&self, node: &str, offset: &str) {
        // Replace the file atomically: the node may read it at any time, and would misread a partial offset.
        let new = self.0.write(
            &format!("clock-{node}.new"),
            format!("{offset}\n").as_bytes(),
        );
        std::fs::rename(new, self.offset_file_path(node)).unwrap();
    }

    fn offset_file_path(&self, node: &str) -> String {
        self.0.path(&format!("clock-{node}"))
    }

    /// Restarts a node, keeping its clock offset.
    pub fn restart(&self, node: &str) {
        self.0.control_node("stop", node, &[]);
        self.start(node);
    }

    /// Starts a stopped node with its adjustable clock.
    pub fn start(&self, node: &str) {
        let net = self.0.devnet_dir().display().to_string();
        let mut starting = command_with_fake_clock(&["devnet", "start", node, "--dir", &net]);
        let output = starting
            .env("FAKETIME_TIMESTAMP_FILE", self.offset_file_path(node))
            .output()
            .unwrap();

        assert!(
            output.status.success(),
            "{node}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}
