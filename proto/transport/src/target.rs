//! The destination of a call.

use wmall_proto::{Address, NodeName, Role};

/// A node to call. The peer's certificate must match the name and the role.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Target {
    /// The expected role; the peer's certificate must have it.
    pub role: Role,
    /// Name of the node.
    pub node: NodeName,
    /// Address of the node.
    pub address: Address,
}

impl Target {
    /// Returns the target for a data node.
    pub fn data(name: &NodeName, address: &Address) -> Self {
        Self {
            role: Role::Data,
            node: name.clone(),
            address: address.clone(),
        }
    }

    /// Returns the target for a metadata node.
    pub fn metadata(name: &NodeName, address: &Address) -> Self {
        Self {
            role: Role::Metadata,
            node: name.clone(),
            address: address.clone(),
        }
    }
}
