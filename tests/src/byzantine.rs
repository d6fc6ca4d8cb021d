//! Replaces an honest data node with a Byzantine one.

use std::process::{Child, Stdio};
use std::time::Duration;

use crate::{Cluster, status};

/// A Byzantine data node process, killed on drop.
pub struct ByzantineNode(Child);

impl ByzantineNode {
    /// Stops node `name` and starts a Byzantine node with its directory and certificate.
    pub fn replace_node(cluster: &Cluster, name: &str, faults: &[&str]) -> Self {
        cluster.control_node("stop", name, &[]);
        let mut command = crate::faulty_node::command(&cluster.node_config(name), faults);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let byzantine = Self(command.spawn().unwrap());

        cluster.wait_status("the liar is up", Duration::from_secs(120), |s| {
            let node = status::find_data_node(s, name);
            node["state"] == "up" && node["silent_ms"].as_u64().is_some_and(|ms| ms < 2000)
        });
        byzantine
    }
}

impl Drop for ByzantineNode {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
