//! Waits for a new cluster's data nodes.

use std::time::{Duration, Instant};

use wmall_client::Client;
use wmall_proto::status::NodeState;

/// Waits until `data` data nodes are up.
pub(crate) async fn wait_for_nodes(
    store: &Client,
    data: usize,
    deadline: Instant,
) -> Result<(), String> {
    loop {
        let seen = match store.status().await {
            Ok(status) => status.nodes.iter().filter(|n| heard(n)).count(),
            Err(_) => 0,
        };
        if seen >= data {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(format!("only {seen} of {data} data nodes started"));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn heard(node: &wmall_proto::status::NodeStatus) -> bool {
    node.state == NodeState::Up && node.silent_ms.is_some()
}
