//! Raft membership changes: adds a metadata node once it has caught up, removes one, or changes its address.
//!
//! openraft allows only one change at a time. Ids are never reused: a member that has lost its data rejoins
//! under a new id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use wmall_proto::rpc::{MemberCommand, Response};
use wmall_proto::{ErrorCode, Incarnation, MetadataAddress, RpcError};
use wmall_state::State;
use wmall_transport::{Target, progress};

use crate::leader::not_leader_error;
use crate::raft::{Peers, wait_for_learner};
use crate::types::{Member, Raft, rpc_target};

/// A membership change times out after this long without progress. Replication to a new member that
/// is catching up counts as progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(90);
/// Delay between attempts while another change is in progress or the node is unreachable.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// Maximum number of members in steady state. One more is allowed, so that a member can be replaced.
const MAX_MEMBERS: usize = 5;

/// Timeout for asking a node for its incarnation.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
const HELLO_ATTEMPTS: usize = 3;

/// Handle for changing the Raft membership.
#[derive(Clone)]
pub(crate) struct MembershipManager {
    pub(crate) raft: Raft,
    pub(crate) peers: Arc<Peers>,
    pub(crate) state: Arc<State>,
}

impl MembershipManager {
    pub(crate) async fn apply_membership_command(
        &self,
        command: MemberCommand,
    ) -> Result<Response, RpcError> {
        // Retries need their own deadline, because replication to other members keeps postponing
        // the progress timeout below.
        let retry_until = std::time::Instant::now() + 2 * STALL_TIMEOUT;
        let changing = async {
            loop {
                let changed = match &command {
                    MemberCommand::Add { id, name, address } => {
                        let incarnation = Incarnation([0; 16]);
                        self.add(
                            *id,
                            Member {
                                name: name.to_string(),
                                address: address.clone(),
                                incarnation,
                            },
                        )
                        .await
                    }
                    MemberCommand::Remove { id } => self.remove(*id).await,
                    MemberCommand::SetAddress(member) => self.set_address(member).await,
                };
                match changed {
                    // Retry: the previous change is about to commit, or a stale connection to the node that
                    // was at this address has yet to time out.
                    Err(error)
                        if std::time::Instant::now() < retry_until
                            && matches!(
                                error.code,
                                ErrorCode::Busy | ErrorCode::Unreachable | ErrorCode::Timeout
                            ) =>
                    {
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                    changed => return changed,
                }
            }
        };

        let timed_out = |_| {
            RpcError::new(
                ErrorCode::Timeout,
                format!("the membership change made no progress for {STALL_TIMEOUT:?}"),
            )
            .hint(
                "check that the new member is running, reachable and configured with `join = true`, \
                     then retry",
            )
        };
        progress::timeout(
            STALL_TIMEOUT,
            self.peers.replication.share(Box::pin(changing)),
        )
        .await
        .map_err(timed_out)?
    }

    /// Checks that a node which adds itself can be reached, and returns the member that it replaces: one of the same
    /// name that no longer responds.
    pub(crate) async fn find_predecessor(
        &self,
        add: &MemberCommand,
    ) -> Result<Option<u64>, RpcError> {
        let present = self.current_members();
        let MemberCommand::Add { id, name, address } = add else {
            return Ok(None);
        };
        if present.iter().any(|(other, _)| other == id) {
            return Ok(None);
        }

        let level = self.state.feature_level();
        let greet = async |address| {
            let target = Target::metadata(name, address);
            self.peers
                .check_new_member(&target, level, HELLO_TIMEOUT)
                .await
        };
        let incarnation = greet(address).await.map_err(|error| {
            let reason = format!(
                "the leader cannot use this node's advertised address: {}",
                error.reason
            );
            RpcError::new(ErrorCode::PreconditionFailed, reason)
        })?;

        let Some((old_id, old)) = present.iter().find(|(_, m)| m.name == name.as_str()) else {
            return Ok(None);
        };
        let is_gone = match greet(&old.address).await {
            Ok(responder) => responder == incarnation,
            Err(error) => matches!(
                error.code,
                ErrorCode::Unreachable | ErrorCode::Timeout | ErrorCode::Denied
            ),
        };
        Ok(is_gone.then_some(*old_id))
    }

    fn current_members(&self) -> Vec<(u64, Member)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics
            .membership_config
            .nodes()
            .map(|(id, node)| (*id, node.clone()))
            .collect()
    }

    /// Returns the members' names and addresses from this node's copy of the membership.
    pub(crate) fn addresses(&self) -> Vec<MetadataAddress> {
        self.current_members()
            .iter()
            .filter_map(|(_, member)| member.known_at())
            .collect()
    }

    /// Returns whether the membership already lists this member at this address.
    pub(crate) fn has_member_at_address(&self, member: &MetadataAddress) -> bool {
        self.addresses().contains(member)
    }

    /// Rejects a member's announcement of its new address unless that member responds there. A node that was replaced
    /// has its successor's name, and would otherwise cut the successor off.
    pub(crate) async fn check_member_responds_at(
        &self,
        to: &MetadataAddress,
    ) -> Result<(), RpcError> {
        let present = self.current_members();
        let Some((id, member)) = present.iter().find(|(_, m)| m.name == to.name.as_str()) else {
            return Ok(());
        };

        let target = Target::metadata(&to.name, &to.address);
        if self.peers.incarnation_of(&target, HELLO_TIMEOUT).await? == member.incarnation {
            return Ok(());
        }
        let reason = format!("member {id} has replaced the node at {}", to.address);
        Err(RpcError::new(ErrorCode::PreconditionFailed, reason))
    }

    /// Rejects an address that belongs to another member, since that is probably an operator's mistake.
    /// Members that report their own new address skip this check, because they may have swapped addresses.
    pub(crate) fn check_address_is_free(&self, to: &MetadataAddress) -> Result<(), RpcError> {
        let present = self.current_members();
        let twin = present
            .iter()
            .find(|(_, m)| m.address == to.address && m.name != to.name.as_str());
        twin.map_or(Ok(()), |(other, twin)| {
            let reason = format!("member {other} ({}) already has that address", twin.name);
            Err(RpcError::new(ErrorCode::AlreadyExists, reason))
        })
    }

    /// Adds a node under its current incarnation: first as a learner, then as a voter once it has caught up.
    async fn add(&self, id: u64, mut member: Member) -> Result<Response, RpcError> {
        let present = self.current_members();
        let same_place = |m: &Member| m.name == member.name && m.address == member.address;
        if let Some((_, same)) = present.iter().find(|(i, m)| *i == id && !same_place(m)) {
            let reason = format!(
                "id {id} already belongs to {}; member ids cannot be reused",
                same.name
            );
            return Err(RpcError::new(ErrorCode::AlreadyExists, reason));
        }

        let twin = |(i, m): &&(u64, Member)| {
            *i != id && (m.name == member.name || m.address == member.address)
        };
        if let Some((other, twin)) = present.iter().find(twin) {
            let reason = format!(
                "member {other} ({}) already has that name or address",
                twin.name
            );
            return Err(
                RpcError::new(ErrorCode::AlreadyExists, reason).hint(format!(
                    "remove that member first: `wmall meta member rm {other}`"
                )),
            );
        }

        // An interrupted attempt may already have added this node as a learner.
        if present.iter().filter(|(other, _)| *other != id).count() > MAX_MEMBERS {
            let reason = format!(
                "the cluster already has {} members; the limit is {MAX_MEMBERS}",
                present.len()
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason));
        }

        member.incarnation = match present.iter().find(|(i, _)| *i == id) {
            // Resume an earlier attempt to add this node that was interrupted.
            Some((_, same)) => same.incarnation,
            None => {
                let target = rpc_target(&member)
                    .ok_or_else(|| RpcError::internal("the member's name is invalid"))?;
                let level = self.state.feature_level();
                self.peers
                    .check_new_member(&target, level, HELLO_TIMEOUT)
                    .await?
            }
        };

        // Add the learner only once, because each membership entry makes openraft restart a
        // snapshot transfer.
        if present.iter().all(|(other, _)| *other != id) {
            let added = self
                .raft
                .add_learner(id, member, false)
                .await
                .map_err(|e| to_rpc_error(&e))?
                .log_id;
            let _ = self
                .raft
                .metrics()
                .wait_for(|now| *now.membership_config.log_id() >= Some(added))
                .await;
        }
        wait_for_learner(&self.raft, id).await?;

        let change = ChangeMembers::AddVoterIds(BTreeSet::from([id]));
        self.raft
            .change_membership(change, false)
            .await
            .map_err(|e| to_rpc_error(&e))?;
        Ok(Response::Done)
    }

    /// Changes a member's address. The member keeps its id and incarnation.
    async fn set_address(&self, to: &MetadataAddress) -> Result<Response, RpcError> {
        let present = self.current_members();
        let missing = || {
            RpcError::not_found(format!("member {}", to.name))
                .hint("`wmall meta member ls` lists the members")
        };
        let (id, member) = present
            .iter()
            .find(|(_, m)| m.name == to.name.as_str())
            .ok_or_else(missing)?;
        if member.address == to.address {
            return Ok(Response::Done);
        }

        let moved = Member {
            address: to.address.clone(),
            ..member.clone()
        };
        let change = ChangeMembers::SetNodes(BTreeMap::from([(*id, moved)]));
        self.raft
            .change_membership(change, true)
            .await
            .map_err(|e| to_rpc_error(&e))?;
        Ok(Response::Done)
    }

    fn voter_ids(&self) -> BTreeSet<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow();
        metrics.membership_config.membership().voter_ids().collect()
    }

    /// Fails unless most of the `remaining` voters respond. Raft would begin the removal anyway, and could then neither
    /// commit nor undo it.
    async fn check_majority_responds(&self, remaining: &BTreeSet<u64>) -> Result<(), RpcError> {
        let own_id = self.raft.metrics().borrow().id;
        let mut silent = self.current_members();
        silent.retain(|(id, _)| remaining.contains(id) && *id != own_id);

        // The first call to a member that has just restarted may use a stale connection.
        for _ in 0..HELLO_ATTEMPTS {
            for (id, member) in silent.clone() {
                if 2 * silent.len() >= remaining.len()
                    && self.peers.responds(&member, HELLO_TIMEOUT).await
                {
                    silent.retain(|(other, _)| *other != id);
                }
            }
        }
        if 2 * silent.len() < remaining.len() {
            return Ok(());
        }

        let names = Vec::from_iter(silent.iter().map(|(_, member)| member.name.as_str()));
        let reason = format!(
            "the remaining members would have no quorum; there is no response from {}",
            names.join(", ")
        );
        Err(RpcError::new(ErrorCode::Unsafe, reason)
            .hint("first start or remove the members that do not respond"))
    }

    async fn remove(&self, id: u64) -> Result<Response, RpcError> {
        let present = self.current_members();
        if !present.iter().any(|(i, _)| *i == id) {
            return Err(RpcError::not_found(format!("member with id {id}"))
                .hint("`wmall meta member ls` lists the members"));
        }
        if present.len() == 1 {
            return Err(RpcError::new(
                ErrorCode::OutOfBounds,
                "the last member can't be removed",
            ));
        }

        // A member that never caught up is still a learner and needs a different membership change.
        let mut voters = self.voter_ids();
        let ids = BTreeSet::from([id]);
        let change = if voters.remove(&id) {
            self.check_majority_responds(&voters).await?;
            ChangeMembers::RemoveVoters(ids)
        } else {
            ChangeMembers::RemoveNodes(ids)
        };

        self.raft
            .change_membership(change, false)
            .await
            .map_err(|e| to_rpc_error(&e))?;
        Ok(Response::Done)
    }
}

fn to_rpc_error(error: &RaftError<u64, ClientWriteError<u64, Member>>) -> RpcError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            not_leader_error(forward.leader_node.as_ref())
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => {
            let code = match error {
                ChangeMembershipError::InProgress(_) => ErrorCode::Busy,
                _ => ErrorCode::BadRequest,
            };
            RpcError::new(code, error.to_string()).hint("`wmall meta member ls` shows the members")
        }
        RaftError::Fatal(fatal) => RpcError::new(
            ErrorCode::ShuttingDown,
            format!("this metadata node stopped: {fatal}"),
        ),
    }
}
