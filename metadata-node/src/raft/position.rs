//! Converts log ids and memberships between openraft's types and the state machine's.

use openraft::{CommittedLeaderId, LogId, Membership, StoredMembership};

use crate::types::Member;

/// Converts an openraft log id to the state machine's type.
pub(crate) fn log_id_from_openraft(id: &LogId<u64>) -> wmall_state::LogId {
    wmall_state::LogId::new(id.leader_id.term, id.leader_id.node_id, id.index)
}

/// Converts a state machine log id to openraft's type.
pub(crate) fn log_id_to_openraft(id: &wmall_state::LogId) -> LogId<u64> {
    LogId::new(
        CommittedLeaderId::new(id.leader_id.term, id.leader_id.node_id),
        id.index,
    )
}

/// Converts an openraft membership to the state machine's type.
pub(crate) fn membership_from_openraft(
    membership: &Membership<u64, Member>,
) -> wmall_state::Membership {
    let nodes = membership
        .nodes()
        .map(|(id, member)| (*id, member.clone()))
        .collect();
    wmall_state::Membership {
        configs: membership.get_joint_config().clone(),
        nodes,
    }
}

/// Converts the state machine's stored membership to openraft's type.
pub(crate) fn membership_to_openraft(
    stored: wmall_state::StoredMembership,
) -> StoredMembership<u64, Member> {
    let wmall_state::Membership { configs, nodes } = stored.membership;
    StoredMembership::new(
        stored.log_id.as_ref().map(log_id_to_openraft),
        Membership::new(configs, nodes),
    )
}
