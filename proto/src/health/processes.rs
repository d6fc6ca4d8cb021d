//! Health checks on processes: releases, certificates, socket buffers, changed settings and flapping.

use std::collections::BTreeMap;

use super::spans::span;
use super::{FLAPPING_RETURNS, MEMBER_SILENT_MS};
use crate::address::{Address, Host};
use crate::release::Release;
use crate::status::{ClusterStatus, NodeState, NodeStatus, ProcessFacts};

/// Returns the name, release and reported facts of every process that is responding to the leader.
pub fn heard(
    status: &ClusterStatus,
) -> impl Iterator<Item = (&str, Option<&Release>, &ProcessFacts)> {
    let members = status
        .members
        .iter()
        .filter(|m| m.silent_ms <= MEMBER_SILENT_MS);
    let members =
        members.filter_map(|m| Some((m.name.as_str(), m.release.as_ref(), m.facts.as_ref()?)));

    let nodes = status.nodes.iter().filter(|n| n.state == NodeState::Up);
    let nodes =
        nodes.filter_map(|n| Some((n.name.as_str(), n.release.as_ref(), n.facts.as_ref()?)));
    members.chain(nodes)
}

pub(super) fn describe_version_skew(status: &ClusterStatus) -> Option<String> {
    let mut releases: BTreeMap<&str, u64> = BTreeMap::new();
    let mut known = u32::MAX;
    let mut processes = 0;
    for release in heard(status).filter_map(|(_, release, _)| release) {
        *releases.entry(&release.version).or_default() += 1;
        known = known.min(release.newest_level);
        processes += 1;
    }

    if releases.len() > 1 {
        let processes = |count: u64| if count == 1 { "process" } else { "processes" };
        let each = releases
            .iter()
            .map(|(version, count)| format!("{count} {} on {version}", processes(*count)));
        let each: Vec<String> = each.collect();
        return Some(format!("mixed releases are running: {}", each.join(", ")));
    }

    let awaits_finalize = processes > 0 && status.feature_level > 0 && known > status.feature_level;
    awaits_finalize.then(|| {
        format!(
            "the upgrade is not finalized: all storage nodes support feature level {known}, but the cluster \
             is at level {}",
            status.feature_level
        )
    })
}

pub(super) fn describe_expiring_certificates(status: &ClusterStatus) -> Option<String> {
    let late = |facts: &ProcessFacts| facts.certificate_ms < facts.certificate_life_ms / 4;
    let late = heard(status).filter(|(_, _, facts)| late(facts));
    let named: Vec<String> = late
        .map(|(name, _, facts)| format!("{name} expires in {}", span(facts.certificate_ms)))
        .collect();
    (!named.is_empty()).then(|| format!("certificates were not renewed: {}", named.join(", ")))
}

/// Lists the nodes with small UDP buffers, except those on loopback, where small buffers lose no packets.
pub(super) fn describe_small_udp_buffers(status: &ClusterStatus) -> Option<String> {
    let is_local = |address: &Address| matches!(address.host(), Host::Ip(ip) if ip.is_loopback());
    let small = |facts: &Option<ProcessFacts>| facts.is_some_and(|facts| facts.small_buffers);
    let is_remote = |text: &str| {
        text.parse::<Address>()
            .is_ok_and(|address| !is_local(&address))
    };

    let members = status
        .members
        .iter()
        .filter(|m| small(&m.facts) && is_remote(&m.address));
    let nodes = status
        .nodes
        .iter()
        .filter(|n| small(&n.facts) && !is_local(&n.address));

    let named: Vec<&str> = members
        .map(|m| m.name.as_str())
        .chain(nodes.map(|n| n.name.as_str()))
        .collect();
    (!named.is_empty()).then(|| format!("UDP buffers are too small on: {}", named.join(", ")))
}

pub(super) fn describe_overridden_settings(status: &ClusterStatus) -> Option<String> {
    let changed = heard(status).filter(|(_, _, facts)| facts.changed_settings > 0);
    let named: Vec<String> = changed
        .map(|(name, _, facts)| format!("{} on {name}", facts.changed_settings))
        .collect();
    (!named.is_empty()).then(|| {
        format!(
            "settings that differ from the configuration file: {}",
            named.join(", ")
        )
    })
}

pub(super) fn describe_flapping_nodes(status: &ClusterStatus) -> Option<String> {
    let flaps = |node: &&NodeStatus| node.returns >= FLAPPING_RETURNS;
    let describe = |node: &NodeStatus| format!("{} ({} times)", node.name, node.returns);
    let named: Vec<String> = status.nodes.iter().filter(flaps).map(describe).collect();
    (!named.is_empty()).then(|| {
        format!(
            "nodes that repeatedly became unresponsive in the last hour: {}",
            named.join(", ")
        )
    })
}
