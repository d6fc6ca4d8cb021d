//! The state machine's position in the Raft log. These types serialize to the same JSON as openraft's, and
//! the metadata node converts between the two (`metadata-node/src/raft/position.rs`).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use wmall_proto::{Address, Incarnation, MetadataAddress, NodeName};

/// The term and the leader that proposed an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeaderId {
    /// Raft term.
    pub term: u64,
    /// Raft id of the leader.
    pub node_id: u64,
}

/// Identifies an entry in the Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogId {
    /// Leader that proposed the entry.
    pub leader_id: LeaderId,
    /// Index of the entry, from 0.
    pub index: u64,
}

impl LogId {
    /// Creates the ID of the entry at `index`, proposed by leader `node_id` in `term`.
    pub fn new(term: u64, node_id: u64, index: u64) -> Self {
        Self {
            leader_id: LeaderId { term, node_id },
            index,
        }
    }
}

/// A metadata node in the Raft membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Name of the node.
    pub name: String,
    /// Address at which the other members reach the node.
    pub address: Address,
    /// Incarnation that was admitted as a member. Another incarnation with the same Raft ID has no vote, and
    /// its acknowledgements do not count.
    pub incarnation: Incarnation,
}

impl Default for Member {
    // openraft requires `Default`. No real member has this value.
    fn default() -> Self {
        let address = Address::from(([0, 0, 0, 0], 0));
        Self {
            name: String::new(),
            address,
            incarnation: Incarnation([0; 16]),
        }
    }
}

impl Member {
    /// Returns the member's name and address, or `None` if the name is invalid.
    pub fn known_at(&self) -> Option<MetadataAddress> {
        let name = NodeName::new(self.name.as_str()).ok()?;
        Some(MetadataAddress {
            name,
            address: self.address.clone(),
        })
    }
}

/// The Raft members and which of them vote.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// Raft IDs of the voters: one set, or two during a membership change.
    pub configs: Vec<BTreeSet<u64>>,
    /// All members by Raft id.
    pub nodes: BTreeMap<u64, Member>,
}

/// A Raft membership with the log entry that introduced it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMembership {
    /// `None` for the cluster's initial membership.
    pub log_id: Option<LogId>,
    pub membership: Membership,
}

/// The state machine's position in the Raft log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The last applied entry.
    pub log_id: Option<LogId>,
    /// The last applied membership.
    pub membership: StoredMembership,
}

impl Applied {
    /// Returns the index of the last applied entry, or 0 if there is none.
    pub fn index(&self) -> u64 {
        self.log_id.map_or(0, |id| id.index)
    }

    /// Returns the members' names and addresses, as listed in the cluster map.
    pub(crate) fn members(&self) -> Vec<MetadataAddress> {
        self.membership
            .membership
            .nodes
            .values()
            .filter_map(Member::known_at)
            .collect()
    }
}
