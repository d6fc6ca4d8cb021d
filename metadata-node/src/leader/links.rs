//! Measures the links between the metadata nodes and one data node of each zone. The leader asks each of them to call the
//! others. A node that no other node reaches is down, which other health checks report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use wmall_proto::Role;
use wmall_proto::network::{Link, MAX_PROBED, NetworkStatus};
use wmall_proto::release::WIDE_AREA;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::status::NodeState;
use wmall_state::State;
use wmall_transport::{Endpoint, Target};

use super::liveness::Liveness;
use super::writes::count_groups_without_write_quorum;
use crate::types::Raft;

/// How long the leader waits for a node to measure its network links to the other nodes.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between two attempts to connect to the other members.
const MEMBER_CONNECT_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct LinkMonitor {
    raft: Raft,
    state: Arc<State>,
    liveness: Arc<Liveness>,
    endpoint: Endpoint,
    latest: Mutex<NetworkStatus>,
}

impl LinkMonitor {
    pub(crate) fn new(
        raft: Raft,
        state: Arc<State>,
        liveness: Arc<Liveness>,
        endpoint: Endpoint,
    ) -> Self {
        Self {
            raft,
            state,
            liveness,
            endpoint,
            latest: Mutex::default(),
        }
    }

    pub(crate) fn latest_measurement(&self) -> NetworkStatus {
        self.latest
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Measures the network links between nodes while this member is the leader, until aborted.
    pub(crate) async fn run(self: Arc<Self>, every: Duration) {
        loop {
            tokio::time::sleep(every).await;

            let nodes = if crate::raft::is_leader(&self.raft) {
                self.nodes_to_probe()
            } else {
                Vec::new()
            };
            let mut status = self.measure(&nodes).await;

            // Measure again before reporting a change: a node may have started or stopped between
            // two probes, and the first round trip may be slow.
            let faults =
                |status: &NetworkStatus| (status.describe_broken(), status.critical_sites.clone());
            if faults(&status) != faults(&self.latest_measurement()) {
                status = self.measure(&nodes).await;
            }

            *self.latest.lock().unwrap_or_else(PoisonError::into_inner) = status;
        }
    }

    /// Keeps a connection to every other member, also as a follower, until aborted.
    ///
    /// A member whose clock jumps past the certificates' validity rejects new connections. A new
    /// leader needs an earlier connection to replicate to that member and to report its clock.
    pub(crate) async fn keep_members_connected(self: Arc<Self>) {
        loop {
            let mut others = self.metadata_node_targets();
            others.retain(|member| member.node != self.endpoint.peer().node);
            join_all(others.iter().map(|member| self.endpoint.preconnect(member))).await;

            tokio::time::sleep(MEMBER_CONNECT_INTERVAL).await;
        }
    }

    pub(crate) fn metadata_node_targets(&self) -> Vec<Target> {
        self.state
            .topology()
            .members
            .iter()
            .map(|member| Target::metadata(&member.name, &member.address))
            .collect()
    }

    /// Returns the nodes to probe: the metadata nodes and one responsive data node per zone, up to
    /// `MAX_PROBED`.
    pub(crate) fn nodes_to_probe(&self) -> Vec<Target> {
        let topology = self.state.topology();
        let up = topology
            .nodes
            .values()
            .filter(|node| self.liveness.node_state(&node.name, Instant::now()).0 == NodeState::Up);
        let by_zone = BTreeMap::from_iter(
            up.rev()
                .map(|node| (&node.zone, Target::data(&node.name, &node.address))),
        );

        self.metadata_node_targets()
            .into_iter()
            .chain(by_zone.into_values())
            .take(MAX_PROBED)
            .collect()
    }

    /// Measures the links between `nodes` now.
    pub(crate) async fn measure(&self, nodes: &[Target]) -> NetworkStatus {
        let probes = nodes.iter().map(|from| {
            // Skip links from a metadata node to a data node, because a Raft follower does not
            // otherwise need such connections.
            let is_used = |to: &&Target| {
                *to != from && (from.role == Role::Data || to.role == Role::Metadata)
            };
            self.probe(from, nodes.iter().filter(is_used).collect())
        });
        let mut links = join_all(probes).await.concat();

        let reached = links
            .iter()
            .filter(|link| link.path.is_some())
            .map(|link| link.to.clone());
        let running =
            BTreeSet::from_iter(reached.chain(links.iter().map(|link| link.from.clone())));
        links.retain(|link| running.contains(&link.to));
        NetworkStatus::new(links, |site| self.is_critical_site(site))
    }

    /// Returns whether another member reaches a node that this member does not reach.
    pub(crate) async fn is_cut_off_from(&self, node: &Target) -> bool {
        let members = self.metadata_node_targets();
        let links = join_all(members.iter().map(|from| self.probe(from, vec![node])))
            .await
            .concat();
        let reaching = Vec::from_iter(
            links
                .iter()
                .filter(|link| link.path.is_some())
                .map(|link| link.from.as_str()),
        );
        !reaching.is_empty() && !reaching.contains(&self.endpoint.peer().node.as_str())
    }

    /// Measures the links from `from` to each node in `to`. Returns no links if `from` does not
    /// respond.
    async fn probe(&self, from: &Target, to: Vec<&Target>) -> Vec<Link> {
        if from.address.is_loopback() || self.state.counters().1.feature_level < WIDE_AREA {
            return Vec::new();
        }

        let nodes = to
            .iter()
            .map(|to| (to.role, to.node.clone(), to.address.clone()))
            .collect();
        let paths = if from.node == self.endpoint.peer().node {
            self.endpoint.probe(nodes).await
        } else {
            match self
                .endpoint
                .call(from, &MetadataRequest::Probe(nodes).into(), PROBE_TIMEOUT)
                .await
            {
                Ok(Response::Probed(paths)) => paths,
                _ => Vec::new(),
            }
        };

        std::iter::zip(to, paths)
            .map(|(to, path)| Link {
                from: from.node.to_string(),
                to: to.node.to_string(),
                path,
            })
            .collect()
    }

    /// Returns whether losing `site`, given as the names of its nodes, would leave no majority of
    /// the metadata nodes, or would make more placement groups reject writes.
    fn is_critical_site(&self, site: &BTreeSet<String>) -> bool {
        let topology = self.state.topology();
        let members_left = topology
            .members
            .iter()
            .filter(|member| !site.contains(member.name.as_str()))
            .count();

        let zones = BTreeSet::from_iter(
            topology
                .nodes
                .values()
                .filter(|node| site.contains(node.name.as_str()))
                .map(|node| &node.zone),
        );
        let disks = topology.disks.keys().copied();
        let disks_left = disks.filter(|disk| {
            topology
                .node_of(*disk)
                .is_some_and(|node| !zones.contains(&node.zone))
        });

        let refusing = |disks| count_groups_without_write_quorum(&topology, &disks);
        2 * members_left <= topology.members.len()
            || refusing(disks_left.collect()) > refusing(topology.disks.keys().copied().collect())
    }
}
