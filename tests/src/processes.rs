//! Access to a devnet's processes, as listed by `wmall devnet status`.

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::{Cluster, wmall};

/// Returns the resident memory, in KiB, of a node listed by `devnet status`.
pub fn resident_kib(node: &Value) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node["pid"])).unwrap();
    let line = status.lines().find(|l| l.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

impl Cluster {
    /// Returns all nodes with their roles, addresses and PIDs, metadata nodes first.
    pub fn processes(&self) -> Vec<Value> {
        let output = wmall(&[
            "-o",
            "json",
            "devnet",
            "status",
            "--dir",
            &self.devnet_dir_arg(),
        ]);
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Returns one node's entry from `processes`.
    pub fn process(&self, node: &str) -> Value {
        self.processes()
            .into_iter()
            .find(|n| n["name"] == node)
            .unwrap()
    }

    /// Raises the feature level, once every restarted process has reported its release.
    pub fn finalize_upgrade(&self) {
        let limit = std::time::Duration::from_secs(180);
        crate::wait_until("the upgrade is finalized", limit, || {
            wmall(&["--config", &self.config(), "upgrade", "finalize"])
                .status
                .success()
        });
    }

    /// Returns the names of all nodes, metadata nodes first.
    pub fn nodes(&self) -> Vec<String> {
        self.processes()
            .iter()
            .map(|n| n["name"].as_str().unwrap().to_string())
            .collect()
    }

    /// Returns a node's listen address.
    pub fn address(&self, node: &str) -> String {
        self.process(node)["address"].as_str().unwrap().to_string()
    }

    /// Returns the address of a node's operations endpoint.
    pub fn ops_address(&self, node: &str) -> String {
        self.process(node)["ops"].as_str().unwrap().to_string()
    }

    /// Sends a signal to the process of a node.
    pub fn signal(&self, node: &str, signal: Signal) {
        let pid = self.process(node)["pid"].as_i64().unwrap() as i32;
        kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
    }
}
