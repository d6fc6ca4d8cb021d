//! A cluster whose metadata nodes each run in their own network namespace, so that tests can partition them
//! at the network level. Requires root and `ip` (iproute2).
//!
//! Data nodes and clients run in the namespace of the bridge.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::bridge::Bridge;
use crate::{role_of, wait_until, wmall, wmall_binary_path};

/// Number of metadata nodes.
pub const METADATA_NODE_COUNT: usize = 3;
const DATA_NODE_COUNT: usize = 3;

/// The cluster. Its processes and network are removed on drop.
pub struct NamespacedCluster {
    dir: TempDir,
    bridge: Bridge,
    nodes: Vec<(String, Option<Child>)>,
    /// The highest Raft ID used so far.
    last_id: u64,
}

/// How a metadata node, usually the leader, is partitioned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Partition {
    /// Cut off from all other nodes and clients.
    Alone,
    /// Cut off from the other metadata nodes only. Clients and data nodes still reach it, and it may still
    /// believe that it is the leader.
    FromMembers,
}

impl NamespacedCluster {
    /// Creates the network and the cluster, starts all nodes, and creates a `3x` pool.
    pub fn up() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let bridge = Bridge::up(METADATA_NODE_COUNT);
        let mut cluster = Self {
            dir,
            bridge,
            nodes: Vec::new(),
            last_id: METADATA_NODE_COUNT as u64,
        };

        cluster.make_nodes();
        for i in 0..cluster.nodes.len() {
            let name = cluster.nodes[i].0.clone();
            cluster.start(&name);
        }

        wait_until(
            "every data node is heard of",
            Duration::from_secs(60),
            || {
                cluster.status().is_some_and(|status| {
                    let nodes = status["nodes"].as_array().map_or(&[][..], Vec::as_slice);
                    nodes.iter().filter(|n| n["silent_ms"].is_number()).count() == DATA_NODE_COUNT
                })
            },
        );

        cluster.command(&["pool", "create", "3x", "--scheme", "3x"]);
        cluster
    }

    fn make_nodes(&mut self) {
        let net = self.root().display().to_string();
        let mut args: Vec<String> = ["cluster", "init", "--dir", &net, "--disk-bytes", "1G"]
            .map(String::from)
            .into();
        for i in 1..=METADATA_NODE_COUNT {
            args.extend([
                "--metadata".into(),
                format!("metadata-{i}={}:7400", self.bridge.ipv4_address(10 + i)),
            ]);
            self.nodes.push((format!("metadata-{i}"), None));
        }
        for i in 1..=DATA_NODE_COUNT {
            args.extend([
                "--data".into(),
                format!(
                    "data-{i}={}:{}@zone-{i}",
                    self.bridge.ipv4_address(1),
                    7500 + i
                ),
            ]);
            self.nodes.push((format!("data-{i}"), None));
        }

        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let made = wmall(&args);
        assert!(
            made.status.success(),
            "{}",
            String::from_utf8_lossy(&made.stderr)
        );

        for (name, _) in &self.nodes {
            let made = wmall(&["--config", &self.config_of(name), role_of(name), "init"]);
            assert!(
                made.status.success(),
                "{}",
                String::from_utf8_lossy(&made.stderr)
            );
        }
    }

    fn root(&self) -> PathBuf {
        self.dir.path().join("net")
    }

    fn config_of(&self, name: &str) -> String {
        self.root()
            .join("nodes")
            .join(name)
            .join(format!("{}.toml", role_of(name)))
            .display()
            .to_string()
    }

    /// Returns the path of the client configuration.
    pub fn config(&self) -> PathBuf {
        self.root().join("client.toml")
    }

    /// Runs a command that must succeed.
    pub fn command(&self, args: &[&str]) {
        let config = self.config().display().to_string();
        let output = wmall(&[&["--config", &config, "-q"], args].concat());
        assert!(
            output.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }

    fn status(&self) -> Option<Value> {
        let config = self.config().display().to_string();
        let output = wmall(&[
            "--config",
            &config,
            "-q",
            "-o",
            "json",
            "--timeout",
            "5s",
            "status",
        ]);
        serde_json::from_slice(&output.stdout).ok()
    }

    /// Waits for a metadata leader and returns its name.
    pub fn leader(&self) -> String {
        let mut leader = None;
        wait_until("somebody leads", Duration::from_secs(30), || {
            leader = self.status().and_then(|status| {
                let members = status["members"].as_array()?.clone();
                let leads = members.into_iter().find(|m| m["leader"] == true)?;
                leads["name"].as_str().map(String::from)
            });
            leader.is_some()
        });
        leader.unwrap()
    }

    /// Starts a node's process.
    pub fn start(&mut self, name: &str) {
        let config = self.config_of(name);
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.log(name))
            .unwrap();

        let mut command = match member_number(name) {
            Some(i) => self.bridge.command(i, wmall_binary_path()),
            None => Command::new(wmall_binary_path()),
        };
        command
            .args(["--config", &config, role_of(name), "run"])
            .stdin(Stdio::null());
        command.stdout(log.try_clone().unwrap()).stderr(log);

        let child = command.spawn().unwrap();
        self.nodes.iter_mut().find(|(n, _)| n == name).unwrap().1 = Some(child);
    }

    /// Sends a signal to a node's process.
    pub fn signal(&self, name: &str, signal: Signal) {
        let (_, child) = self.nodes.iter().find(|(n, _)| n == name).unwrap();
        let pid = child
            .as_ref()
            .and_then(|c| Pid::from_raw(c.id() as i32))
            .unwrap();
        kill_process(pid, signal).unwrap();
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, name: &str) {
        let (_, child) = self.nodes.iter_mut().find(|(n, _)| n == name).unwrap();
        let mut child = child.take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Returns whether a node's process is running.
    pub fn is_running(&mut self, name: &str) -> bool {
        let (_, child) = self.nodes.iter_mut().find(|(n, _)| n == name).unwrap();
        child
            .as_mut()
            .is_some_and(|child| child.try_wait().unwrap().is_none())
    }

    /// Returns the path of a node's log.
    pub fn log(&self, name: &str) -> PathBuf {
        self.dir.path().join(format!("{name}.log"))
    }

    /// Replaces a stopped metadata node: removes its old membership, then adds it again with an empty data
    /// directory and a new Raft ID.
    pub fn replace_member(&mut self, name: &str) {
        let path = self.config_of(name);
        let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
        let members = config["members"].as_array_mut().unwrap().iter_mut();
        let mut members = members.filter_map(toml::Value::as_table_mut);
        let own = members.find(|m| m["name"].as_str() == Some(name)).unwrap();
        let old = own["id"].as_integer().unwrap();
        let address = own["address"].as_str().unwrap().to_string();

        self.last_id += 1;
        let id = self.last_id.to_string();
        own.insert("id".into(), (self.last_id as i64).into());
        config.insert("join".into(), true.into());

        // Wait for an election, in case this node was the leader.
        self.leader();
        self.command(&["meta", "member", "rm", &old.to_string()]);

        std::fs::remove_dir_all(std::path::Path::new(&path).with_file_name("data")).unwrap();
        std::fs::write(&path, config.to_string()).unwrap();
        let made = wmall(&["--config", &path, role_of(name), "init"]);
        assert!(
            made.status.success(),
            "{}",
            String::from_utf8_lossy(&made.stderr)
        );

        self.start(name);
        self.command(&[
            "meta",
            "member",
            "add",
            &format!("{name}={address}"),
            "--id",
            &id,
        ]);
    }

    /// Partitions a metadata node.
    pub fn partition_node(&self, name: &str, cut: Partition) {
        let own = member_number(name).unwrap();
        match cut {
            Partition::Alone => self.bridge.unplug(own),
            Partition::FromMembers => {
                for other in (1..=METADATA_NODE_COUNT).filter(|i| *i != own) {
                    self.bridge.drop_packets(own, other);
                    self.bridge.drop_packets(other, own);
                }
            }
        }
    }

    /// Heals all partitions.
    pub fn heal(&self) {
        self.bridge.heal();
    }

    /// Returns the directory that contains the logs.
    pub fn log_dir(&self) -> &Path {
        self.dir.path()
    }
}

impl Drop for NamespacedCluster {
    fn drop(&mut self) {
        for (_, child) in &mut self.nodes {
            if let Some(child) = child {
                let _ = child.kill();
                let _ = child.wait();
            }
        }
    }
}

/// Returns N for a node named `metadata-N`.
fn member_number(name: &str) -> Option<usize> {
    name.strip_prefix("metadata-")?.parse().ok()
}
