//! What a node reports about the other nodes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::encoded::Hex;

/// The software release of a validator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReleaseView {
    /// Version number, such as `0.1.0`.
    pub version: String,
    /// The oldest feature level that the release supports.
    pub oldest_level: u32,
    /// The newest feature level that the release supports.
    pub newest_level: u32,
}

/// A validator or a follower, as the responding node sees it. Nothing in it has a proof.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct PeerView {
    /// Public key of the node.
    pub key: Hex,
    /// Whether the node is in the validator set.
    pub is_validator: bool,
    /// Address at which validators reach it. Null for a follower.
    pub address: Option<String>,
    /// Name of the node. Null if the node has not told it, as releases before 0.5.0 do not.
    pub name: Option<String>,
    /// TCP port of its RPC server. Null if it has none for other machines, or has not told it.
    pub rpc_port: Option<u16>,
    /// Its software release. Null if the node has not told it.
    pub release: Option<ReleaseView>,
    /// Whether the node has responded to a request that was sent during this call.
    pub responds: bool,
    /// Whether it has responded, is in the validator set, and has reported nothing that keeps it from voting.
    pub can_vote: bool,
}

impl PeerView {
    /// Returns the view of a follower about which nothing else is known.
    pub fn new(key: Hex) -> Self {
        Self {
            key,
            is_validator: false,
            address: None,
            name: None,
            rpc_port: None,
            release: None,
            responds: false,
            can_vote: false,
        }
    }

    /// Returns the node's name, or else the start of its key, with its address if that is known.
    pub fn label(&self) -> String {
        let key = || format!("{:.16}", self.key.to_string());
        let name = self.name.clone().unwrap_or_else(key);
        match &self.address {
            Some(address) => format!("{name} at {address}"),
            None => name,
        }
    }
}
