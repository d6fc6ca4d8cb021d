//! openraft's type parameters for this cluster.

use bytes::Bytes;
use wmall_proto::{NodeName, Role};

pub use wmall_state::Member;

openraft::declare_raft_types!(
    /// openraft's type configuration. Commands and responses are opaque bytes, encoded before they reach
    /// openraft.
    pub TypeConfig:
        D = Bytes,
        R = Bytes,
        NodeId = u64,
        Node = Member,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = tokio::fs::File,
);

/// Handle to this member's Raft instance.
pub type Raft = openraft::Raft<TypeConfig>;

/// Returns the call target for a member, or `None` if its name is invalid.
pub fn rpc_target(member: &Member) -> Option<wmall_transport::Target> {
    let node = NodeName::new(member.name.as_str()).ok()?;
    Some(wmall_transport::Target {
        role: Role::Metadata,
        node,
        address: member.address.clone(),
    })
}
