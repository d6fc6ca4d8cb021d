//! Keeps a former metadata node from forming a second cluster after a restore, and leads silent data nodes to the current
//! members.
//!
//! Each restore raises the cluster map's version far above any earlier one, so a data node's map shows whether it has
//! followed a later incarnation of the metadata.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use wmall_proto::backup::BackupRequest;
use wmall_proto::release::BACKUP_LEVEL;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{ErrorCode, MetadataAddress, NodeName};
use wmall_state::State;
use wmall_transport::{Endpoint, Target};

use crate::leader::Liveness;
use crate::raft::{is_leader, is_leader_with_quorum, leader};
use crate::types::Raft;

/// More map versions than a member can lag behind its leader, and fewer than a restore skips.
const VERSIONS_OF_A_RESTORE: u64 = 1 << 24;
/// One data node may lie.
const WITNESSES: usize = 2;
const MAX_NODES_ASKED: usize = 32;
const INTERVAL: Duration = Duration::from_secs(2);
/// Longer than a data node takes to notice that its leader is gone.
const OTHER_LEADER_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns the map version above which a data node has followed a later restore. Metadata that is itself being
/// restored has no such version, because the data nodes are yet to follow it.
pub(crate) fn last_own_version(state: &State) -> u64 {
    match state.counters().1.deletion_held {
        true => u64::MAX,
        false => state.map_version().saturating_add(VERSIONS_OF_A_RESTORE),
    }
}

/// Returns once data nodes show that they follow other metadata nodes. The result names one of them, and says why.
pub(crate) async fn wait_until_superseded(
    raft: &Raft,
    state: &State,
    liveness: &Liveness,
    endpoint: &Endpoint,
) -> String {
    let mut has_asked_all = false;
    let mut unneeded_since = None;
    loop {
        let topology = state.topology();
        let nodes = match is_leader_with_quorum(raft) {
            true if has_asked_all => liveness.silent_nodes(&topology, Instant::now()),
            false if has_asked_all && !is_leader(raft) && leader(raft).is_some() => Vec::new(),
            _ => topology.nodes.keys().cloned().collect(),
        };
        has_asked_all = !topology.nodes.is_empty();

        let known = last_own_version(state);
        let announces = is_leader_with_quorum(raft) && state.feature_level() >= BACKUP_LEVEL;
        let members = announces.then(|| topology.members.clone());

        // Many silent nodes take turns.
        let first = wmall_runtime::random::bytes::<1>()[0] as usize * nodes.len() / 256;
        let asked = nodes[first..]
            .iter()
            .chain(&nodes[..first])
            .take(MAX_NODES_ASKED);
        let mut calls = JoinSet::new();
        for node in asked.filter_map(|name| topology.nodes.get(name)) {
            let target = Target::data(&node.name, &node.address);
            calls.spawn(ask(endpoint.clone(), target, known, members.clone()));
        }

        let responses = Vec::from_iter(calls.join_all().await.into_iter().flatten());
        let witness_of = |wanted| {
            let mut nodes = responses.iter().filter(|(_, follows)| *follows == wanted);
            let (node, _) = nodes.nth(WITNESSES.min(topology.nodes.len()).checked_sub(1)?)?;
            Some(node)
        };
        if let Some(node) = witness_of(Follows::LaterRestore) {
            return format!("{node}, which follows metadata that was restored since,");
        }

        // The former members have come back first. They have everything that was restored, so they stay.
        match witness_of(Follows::OtherLeader).filter(|_| known == u64::MAX) {
            Some(node)
                if unneeded_since.get_or_insert_with(Instant::now).elapsed()
                    > OTHER_LEADER_TIMEOUT =>
            {
                return format!(
                    "{node}, whose metadata nodes are running again and need no restore,"
                );
            }
            Some(_) => {}
            None => unneeded_since = None,
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Follows {
    LaterRestore,
    OtherLeader,
}

/// Asks a node whether its map is later than `known`. If not, tells it the `members`, which it may have missed.
async fn ask(
    endpoint: Endpoint,
    node: Target,
    known: u64,
    members: Option<Vec<MetadataAddress>>,
) -> Option<(NodeName, Follows)> {
    let request = MetadataRequest::GetTopology { known }.into();
    let response = endpoint.call(&node, &request, INTERVAL).await.ok()?;
    if matches!(response, Response::Topology(reply) if reply.topology.is_some()) {
        return Some((node.node, Follows::LaterRestore));
    }

    let request = MetadataRequest::Backup(BackupRequest::Announce(members?)).into();
    let error = endpoint.call(&node, &request, INTERVAL).await.err()?;
    (error.code == ErrorCode::AlreadyExists).then_some((node.node, Follows::OtherLeader))
}
