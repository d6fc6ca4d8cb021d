//! Waits for a new cluster's data nodes and feature level.

use std::time::{Duration, Instant};

use wmall_client_store::Client;
use wmall_proto::status::NodeState;

/// Waits until `data` data nodes are up, and the first leader has set the feature level.
pub(crate) async fn wait_for_nodes(
    store: &Client,
    data: usize,
    deadline: Instant,
) -> Result<(), String> {
    loop {
        let status = store.status().await;
        let nodes = status.iter().flat_map(|status| &status.nodes);
        let seen = nodes.filter(|node| has_sent_heartbeat(node)).count();
        let problem = if seen < data {
            format!("only {seen} of {data} data nodes started")
        } else if status.is_ok_and(|status| status.feature_level > 0) {
            return Ok(());
        } else {
            "the metadata leader has not set the feature level".into()
        };

        if Instant::now() >= deadline {
            return Err(problem);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

fn has_sent_heartbeat(node: &wmall_proto::status::NodeStatus) -> bool {
    node.state == NodeState::Up && node.silent_ms.is_some()
}
