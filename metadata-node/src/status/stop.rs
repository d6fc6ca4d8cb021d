//! Predicts what stopping nodes would do to reads and writes.

use std::collections::{BTreeSet, HashSet};
use std::time::Instant;

use wmall_kv::StoreError;
use wmall_proto::health::MEMBER_BEHIND;
use wmall_proto::network::NetworkStatus;
use wmall_proto::status::{MemberStatus, StopView};
use wmall_proto::topology::NodeInfo;
use wmall_proto::{DiskId, ErrorCode, NodeName, RpcError};

use super::StatusSource;
use crate::leader::count_groups_without_write_quorum;

/// Milliseconds since its last response within which a member counts as running. A running member responds to
/// the leader at least once a second.
const MAX_RUNNING_MEMBER_SILENCE_MS: u64 = 2_000;

/// Builds the error for a stop that is unsafe because of broken network links.
fn broken_links_error(harm: &str, links: &str) -> RpcError {
    RpcError::new(ErrorCode::Unsafe, format!("{harm}: there is {links}"))
        .hint("repair these links first")
}

impl StatusSource {
    /// Removes the gateways from `stopped`. Fails if none would keep running.
    fn without_gateways(
        &self,
        mut stopped: BTreeSet<NodeName>,
    ) -> Result<BTreeSet<NodeName>, RpcError> {
        let gateways = self.gateway_statuses().map_err(RpcError::internal)?;
        let (named, others): (Vec<_>, Vec<_>) = gateways
            .iter()
            .partition(|gateway| stopped.contains(&gateway.name));

        let is_covered = others
            .iter()
            .any(|other| other.report.is_some() && !other.is_down());
        if !is_covered && named.iter().any(|gateway| !gateway.is_down()) {
            let reason = "no gateway would keep running, so S3 clients would be cut off";
            return Err(RpcError::new(ErrorCode::Unsafe, reason)
                .hint("start another gateway first, or accept the outage"));
        }

        let topology = self.state.topology();
        stopped.retain(|name| {
            let is_node = topology.nodes.contains_key(name)
                || topology.members.iter().any(|member| member.name == *name);
            is_node || named.iter().all(|gateway| gateway.name != *name)
        });
        Ok(stopped)
    }

    /// Predicts the effect of stopping the given nodes and gateways. Fails if the remaining metadata
    /// nodes would have no quorum, since all reads and writes would then stop.
    pub(crate) fn preview_stopping_nodes(
        &self,
        stopped: BTreeSet<NodeName>,
        network: &NetworkStatus,
        now: Instant,
    ) -> Result<StopView, RpcError> {
        let stopped = self.without_gateways(stopped)?;
        let voters: BTreeSet<u64> = self
            .raft
            .metrics()
            .borrow()
            .membership_config
            .voter_ids()
            .collect();

        let members = self.metadata_node_statuses(now);
        let is_member = |name: &NodeName| members.iter().any(|member| member.name == name.as_str());
        let (metadata, data): (BTreeSet<_>, BTreeSet<_>) = stopped.into_iter().partition(is_member);
        let topology = self.state.topology();
        if let Some(unknown) = data.iter().find(|name| !topology.nodes.contains_key(*name)) {
            return Err(RpcError::unknown_node(unknown));
        }

        let stays = |member: &&MemberStatus| {
            let is_stopped = metadata.iter().any(|name| name.as_str() == member.name);
            // A low `silent_ms` does not prove that the member is running: if it has never
            // responded, its silence is counted only from this leader's election. So also require a
            // report from it.
            let answers =
                member.facts.is_some() && member.silent_ms <= MAX_RUNNING_MEMBER_SILENCE_MS;
            let follows = member.behind.is_some_and(|behind| behind <= MEMBER_BEHIND);
            voters.contains(&member.id) && answers && follows && !is_stopped
        };
        let staying = BTreeSet::from_iter(
            members
                .iter()
                .filter(stays)
                .map(|member| member.name.clone()),
        );

        // A leader needs a link to each member of its majority.
        let left = staying
            .iter()
            .map(|leader| network.linked(leader, &staying))
            .max()
            .unwrap_or(0);
        if !metadata.is_empty() && left * 2 <= voters.len() {
            if let Some(links) = network.describe_broken() {
                return Err(broken_links_error(
                    "the remaining metadata nodes may not form a quorum",
                    &links,
                ));
            }

            let reason = format!(
                "only {left} of {} metadata nodes would remain, which is not a quorum",
                voters.len()
            );
            return Err(RpcError::new(ErrorCode::Unsafe, reason).hint(
                "first start the members that are down, or stop fewer at a time; see `wmall meta \
                     member ls`",
            ));
        }

        if let Some(links) = network.describe_broken()
            && let Some(zone) = self.find_zone_that_would_lose_writes(&data, network, now)
        {
            return Err(broken_links_error(
                &format!("zone {zone} would reach too few data nodes to write"),
                &links,
            ));
        }

        self.predict_effect_of_stopping(&data, now)
            .map_err(RpcError::internal)
    }

    /// Returns a zone, if any, whose clients would lose the ability to write to some placement
    /// groups if the `stopped` data nodes were stopped. Disks that the zone cannot reach because of
    /// broken network links count as unavailable.
    fn find_zone_that_would_lose_writes(
        &self,
        stopped: &BTreeSet<NodeName>,
        network: &NetworkStatus,
        now: Instant,
    ) -> Option<String> {
        let topology = self.state.topology();
        let writable =
            self.writable_disks(&self.node_statuses(&topology, &self.state.counters().1, now));

        let zone_of = |name: &str| Some(&topology.nodes.get(&name.parse::<NodeName>().ok()?)?.zone);
        let broken = network.links.iter().filter(|link| link.path.is_none());
        let zones = broken.filter_map(|link| zone_of(&link.from).zip(zone_of(&link.to)));
        let cuts = BTreeSet::from_iter(zones.flat_map(|(a, b)| [(a, b), (b, a)]));

        let refusing = |zone, stopped: &BTreeSet<NodeName>| {
            let is_reached = |node: &NodeInfo| {
                !cuts.contains(&(zone, &node.zone)) && !stopped.contains(&node.name)
            };
            let disks = writable
                .iter()
                .copied()
                .filter(|disk| topology.node_of(*disk).is_some_and(is_reached));
            count_groups_without_write_quorum(&topology, &disks.collect())
        };

        let harmed = cuts
            .iter()
            .find(|(zone, _)| refusing(*zone, stopped) > refusing(*zone, &BTreeSet::new()));
        harmed.map(|(zone, _)| zone.to_string())
    }

    /// Predicts the effect of stopping the given data nodes, in addition to those in maintenance.
    pub(crate) fn predict_effect_of_stopping(
        &self,
        stopped: &BTreeSet<NodeName>,
        now: Instant,
    ) -> Result<StopView, StoreError> {
        let topology = self.state.topology();
        let (_, counters) = self.state.counters();
        let now_ms = self.clock.now_ms();

        let is_away = |node: &NodeInfo| {
            stopped.contains(&node.name)
                || node
                    .maintenance_until_ms
                    .is_some_and(|until| until > now_ms)
        };
        let away = topology
            .disks
            .values()
            .filter(|d| topology.nodes.get(&d.node).is_some_and(is_away));
        let away: HashSet<DiskId> = away.map(|disk| disk.id).collect();

        let nodes = self.node_statuses(&topology, &counters, now);
        let writable = self.writable_disks(&nodes);
        let still_writable = writable.difference(&away).copied().collect();
        let groups = |taking| count_groups_without_write_quorum(&topology, taking);

        let silent = self.liveness.unavailable_disks(&topology, now);
        let mut without = silent.clone();
        without.extend(&away);

        Ok(StopView {
            now: self.state.grades(&silent)?,
            without: self.state.grades(&without)?,
            refusing_now: groups(&writable),
            refusing: groups(&still_writable),
        })
    }
}
