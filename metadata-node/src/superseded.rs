//! Keeps a former metadata node from forming a second cluster after a restore, and leads silent data nodes to the current
//! members.
//!
//! Each restore raises the cluster map's version far above any earlier one, so a data node's map shows whether it has
//! followed a later incarnation of the metadata. After each start, a member accepts no change until a data node has shown
//! that it has not.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use wmall_proto::backup::BackupRequest;
use wmall_proto::release::BACKUP_LEVEL;
use wmall_proto::rpc::{MetadataRequest, Response, UserCommand};
use wmall_proto::{ErrorCode, MetadataAddress, NodeName, RpcError};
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

/// Whether a data node has confirmed, since this process started, that it follows no later restore.
#[derive(Default)]
pub(crate) struct Confirmation(AtomicBool);

impl Confirmation {
    fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Returns whether `request` must wait for the confirmation, because its effect might be lost.
    pub(crate) fn holds_back(&self, state: &State, request: &MetadataRequest) -> bool {
        !self.is_set()
            && is_users_change(request)
            && !state.topology().nodes.is_empty()
            && last_own_version(state) != u64::MAX
    }

    /// Rejects a node whose map is at a later restore. If it followed this member's commit feed, it would delete the
    /// pieces of the restored metadata's files.
    pub(crate) fn check_heartbeat(
        &self,
        state: &State,
        liveness: &Liveness,
        map_version: u64,
    ) -> Result<(), RpcError> {
        // If most nodes follow this member, the restore has been given up.
        if map_version > last_own_version(state)
            && !liveness.hears_most_nodes(&state.topology(), Instant::now())
        {
            let reason = "the metadata was restored without this metadata node";
            return Err(RpcError::new(ErrorCode::ShuttingDown, reason));
        }

        // Version 0 means that the node has no map.
        if map_version > 0 {
            self.set();
        }
        Ok(())
    }

    /// A cluster without data nodes has nobody to ask, and its first node must not make it wait.
    pub(crate) fn set_if_without_nodes(&self, state: &State) {
        if state.topology().nodes.is_empty() {
            self.set();
        }
    }
}

/// Tokens and operations on nodes do not count, so that an operator can replace data nodes that are all lost.
fn is_users_change(request: &MetadataRequest) -> bool {
    match request {
        MetadataRequest::Administer { command, .. } => !matches!(
            command,
            UserCommand::CreateToken { .. } | UserCommand::Operate(_)
        ),
        MetadataRequest::Commit { .. }
        | MetadataRequest::Store { .. }
        | MetadataRequest::StoreVersion { .. }
        | MetadataRequest::Name { .. }
        | MetadataRequest::WriteBatch(_) => true,
        _ => false,
    }
}

pub(crate) fn unconfirmed_error() -> RpcError {
    let reason =
        "no data node has confirmed since this metadata node started that its metadata is current";
    RpcError::new(ErrorCode::Busy, reason).hint("start a data node; `wmall status` lists them")
}

/// Returns the map version above which a data node has followed a later restore. Metadata that is itself being
/// restored has no such version, because the data nodes are yet to follow it.
fn last_own_version(state: &State) -> u64 {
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
    confirmation: &Confirmation,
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
        has_asked_all = !topology.nodes.is_empty() && confirmation.is_set();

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

        let is_later = |(_, follows): &(_, _)| *follows == Follows::LaterRestore;
        if !responses.is_empty() && !responses.iter().any(is_later) {
            confirmation.set();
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
    NoLaterRestore,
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

    if let Some(members) = members {
        let request = MetadataRequest::Backup(BackupRequest::Announce(members)).into();
        let outcome = endpoint.call(&node, &request, INTERVAL).await;
        if outcome.is_err_and(|error| error.code == ErrorCode::AlreadyExists) {
            return Some((node.node, Follows::OtherLeader));
        }
    }
    Some((node.node, Follows::NoLaterRestore))
}
