//! Probes each data node at its advertised address. The response has the node's byte counters.
//!
//! Heartbeats are outgoing calls, so a node with a wrong address, a firewall or a full connection table looks
//! healthy although nothing can reach it.
//!
//! One task on the leader ([`NodeProber::run`]) probes every node that is up in each round, [`MAX_CONCURRENT_PROBES`] at a time.
//! A failed probe counts only if a heartbeat arrived after the probe began; a node that is stopping or
//! starting is reported as unresponsive instead. Consecutive failures per node are kept in memory only, so a
//! new leader starts without them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use wmall_proto::release::USAGE_HISTORY_LEVEL;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::status::NodeState;
use wmall_proto::topology::NodeInfo;
use wmall_proto::{Address, ErrorCode, NodeName, RpcError};
use wmall_state::State;
use wmall_tasks::SpawnBoxed;
use wmall_transport::{Endpoint, Target};

use super::Proposer;
use super::load_history::record_load;
use super::{ActivityLog, ClusterClock, Liveness};
use crate::types::Raft;

/// Timeout for a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a heartbeat after a failed probe: two heartbeat intervals.
const HEARTBEAT_WAIT: Duration = Duration::from_secs(2);
/// Maximum number of concurrent probes.
const MAX_CONCURRENT_PROBES: usize = 16;

/// The number of consecutive failed probes of each node, with the address that was probed.
#[derive(Default)]
pub(crate) struct ProbeFailures(Mutex<HashMap<NodeName, (Address, u64)>>);

impl ProbeFailures {
    fn lock(&self) -> MutexGuard<'_, HashMap<NodeName, (Address, u64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of consecutive failed probes of the node's current address.
    pub(crate) fn consecutive_failures(&self, node: &NodeInfo) -> u64 {
        self.lock()
            .get(&node.name)
            .filter(|(at, _)| *at == node.address)
            .map_or(0, |(_, failed)| *failed)
    }

    fn record(&self, node: &NodeInfo, reached: bool) {
        let mut failures = self.lock();
        if reached {
            failures.remove(&node.name);
            return;
        }

        let entry = failures
            .entry(node.name.clone())
            .or_insert_with(|| (node.address.clone(), 0));
        // A new address restarts the count.
        *entry = (
            node.address.clone(),
            if entry.0 == node.address {
                entry.1 + 1
            } else {
                1
            },
        );
    }
}

/// The task that probes data nodes while this member is the leader.
pub(crate) struct NodeProber {
    pub(crate) raft: Raft,
    pub(crate) state: Arc<State>,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) endpoint: Endpoint,
    pub(crate) failures: Arc<ProbeFailures>,
    pub(crate) activity: Arc<ActivityLog>,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) proposer: Proposer,
    /// Interval between probe rounds.
    pub(crate) every: Duration,
}

impl NodeProber {
    /// Runs probe rounds until aborted.
    pub(crate) async fn run(self) {
        let this = Arc::new(self);
        let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_PROBES));
        let mut stored_until_ms = 0;
        loop {
            tokio::time::sleep(this.every).await;
            if !crate::raft::is_leader(&this.raft) {
                this.failures.lock().clear();
                this.activity.clear();
                continue;
            }

            let topology = this.state.topology();
            this.failures
                .lock()
                .retain(|node, _| topology.nodes.contains_key(node));

            let mut running = JoinSet::new();
            for node in topology
                .nodes
                .values()
                .filter(|node| this.is_up(&node.name))
            {
                let this = this.clone();
                let permits = permits.clone();
                let node = node.clone();
                running.spawn_boxed(async move {
                    let _permit = permits.acquire_owned().await;
                    this.probe(&node).await;
                });
            }

            while running.join_next().await.is_some() {}
            this.end_round();

            let rounds = this.activity.recent_activity();
            let storing = record_load(&this.state, &this.proposer, &rounds, &mut stored_until_ms);
            if let Err(error) = storing.await {
                tracing::debug!(%error, "cannot store the history of the load; retrying");
            }
        }
    }

    fn end_round(&self) {
        let (_, counters) = self.state.counters();
        let stored_bytes = counters.pools.values().map(|pool| pool.bytes).sum();

        let topology = self.state.topology();
        let delays = topology.nodes.keys().filter_map(|node| {
            let (_, _, disks) = self.liveness.node_state(node, Instant::now());
            disks.values().map(|disk| disk.delay_ms).max()
        });

        self.activity
            .end_round(self.clock.now_ms(), stored_bytes, delays.max().unwrap_or(0));
    }

    /// Returns whether this leader has received a recent heartbeat from the node.
    fn is_up(&self, node: &NodeName) -> bool {
        let (state, heard, _) = self.liveness.node_state(node, Instant::now());
        state == NodeState::Up && heard.is_some()
    }

    async fn probe(&self, node: &NodeInfo) {
        let target = Target::data(&node.name, &node.address);
        let begun = Instant::now();
        let request = match self.state.counters().1.feature_level {
            USAGE_HISTORY_LEVEL.. => MetadataRequest::Activity,
            _ => MetadataRequest::GetTopology { known: u64::MAX },
        };

        let response = self
            .endpoint
            .call(&target, &request.into(), PROBE_TIMEOUT)
            .await;
        if let Ok(Response::Activity(counters)) = response {
            self.activity.record(&node.name, counters, Instant::now());
        }

        match response {
            Err(error) if error_means_node_unreachable(&error) => {
                tokio::time::sleep(HEARTBEAT_WAIT).await;
                if self.liveness.has_heartbeat_since(&node.name, begun) {
                    self.failures.record(node, false);
                    tracing::debug!(
                        name: "heard_and_not_reached",
                        %error, node = %node.name, address = %node.address,
                        "node sends heartbeats but is unreachable at its address"
                    );
                }
            }
            _ => self.failures.record(node, true),
        }
    }
}

/// Returns whether the error means that the node was not reached. That includes `Denied`: a data node never
/// denies this call to a metadata node, so another process must be listening at its address.
fn error_means_node_unreachable(error: &RpcError) -> bool {
    matches!(
        error.code,
        ErrorCode::Unreachable | ErrorCode::Timeout | ErrorCode::Denied
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_failures_count_per_address() {
        let at = |port| NodeInfo {
            name: "data-1".parse().unwrap(),
            zone: "z".parse().unwrap(),
            address: ([127, 0, 0, 1], port).into(),
            waiting_zone: None,
            maintenance_until_ms: None,
        };
        let failures = ProbeFailures::default();
        assert_eq!(failures.consecutive_failures(&at(1)), 0);

        (0..3).for_each(|_| failures.record(&at(1), false));
        assert_eq!(
            (
                failures.consecutive_failures(&at(1)),
                failures.consecutive_failures(&at(2))
            ),
            (3, 0)
        );

        failures.record(&at(2), false);
        assert_eq!(
            (
                failures.consecutive_failures(&at(1)),
                failures.consecutive_failures(&at(2))
            ),
            (0, 1),
            "another address is another way"
        );

        failures.record(&at(2), true);
        assert_eq!(failures.consecutive_failures(&at(2)), 0);
    }

    #[test]
    fn busy_counts_as_reached_but_denied_does_not() {
        let unreached = |code| error_means_node_unreachable(&RpcError::new(code, "x"));
        assert!(
            [
                ErrorCode::Timeout,
                ErrorCode::Unreachable,
                ErrorCode::Denied
            ]
            .into_iter()
            .all(unreached)
        );
        assert!(
            ![ErrorCode::Busy, ErrorCode::ShuttingDown]
                .into_iter()
                .any(unreached)
        );
    }
}
