//! Describes a cluster's nodes and the paths of their files.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::{Address, NodeName, ZoneName};
use wmall_runtime::ConfigError;

use crate::error::DevnetError;

/// The file in a devnet's directory that has the explorer's URL.
pub(crate) const EXPLORER_URL_FILE: &str = "explorer.url";

/// The role of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, serde::Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", tag = "role")]
pub enum NodeKind {
    /// A metadata node.
    MetadataNode {
        /// The node's Raft id.
        id: u64,
        /// Address at which the node accepts join requests that carry a token.
        join: Address,
        /// Address of the node's dashboard, if enabled.
        #[serde(default)]
        dashboard: Option<SocketAddr>,
    },
    /// A data node.
    DataNode {
        /// The node's failure domain.
        zone: ZoneName,
    },
    /// A validator of the chain.
    Validator {
        /// Address of the validator's RPC endpoint for clients.
        rpc: SocketAddr,
    },
    /// An S3 and HTTP gateway, which serves at the node's address.
    Gateway,
    /// The chain's explorer, which serves at the node's address.
    Explorer,
}

impl NodeKind {
    /// Returns the `wmall` subcommand that runs this kind of node.
    pub fn command(&self) -> &'static str {
        match self {
            Self::MetadataNode { .. } => "metadata-node",
            Self::DataNode { .. } => "data-node",
            Self::Validator { .. } => "validator",
            Self::Gateway => "gateway",
            Self::Explorer => "explorer",
        }
    }
}

/// Specification of a node to create.
#[derive(Debug, Clone)]
pub struct NodePlan {
    /// Name of the node.
    pub name: NodeName,
    /// The node's role and role-specific settings.
    pub kind: NodeKind,
    /// Address at which peers reach the node. The node binds this address or, if it is a host name, all
    /// interfaces.
    pub address: Address,
    /// Address of the node's operations HTTP endpoint, if enabled.
    pub ops: Option<SocketAddr>,
}

/// Paths of the files in a cluster's directory.
#[derive(Debug, Clone)]
pub struct Layout {
    root: PathBuf,
}

impl Layout {
    /// Creates the layout for the directory `root`.
    pub fn new(root: &Path) -> Self {
        Self {
            root: root.to_path_buf(),
        }
    }

    /// Returns the cluster's root directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns a node's directory.
    pub fn node(&self, name: &NodeName) -> PathBuf {
        wmall_setup::node_directory(&self.root, name)
    }

    /// Returns the path of a node's configuration file.
    pub fn config(&self, name: &NodeName, kind: &NodeKind) -> PathBuf {
        wmall_setup::node_config_path(&self.root, name, kind.command())
    }

    /// Returns the path of a node's log file.
    pub fn log(&self, name: &NodeName) -> PathBuf {
        self.root.join("logs").join(format!("{name}.log"))
    }

    /// Returns the path of the client's configuration file.
    pub fn client(&self) -> PathBuf {
        wmall_setup::client_config_path(&self.root)
    }

    /// Returns the path of the client configuration of a channel.
    pub fn channel(&self, name: &str) -> PathBuf {
        self.root.join("channels").join(format!("{name}.toml"))
    }

    /// Whether the devnet was created with `devnet up --production`. Such a devnet restricts access
    /// to its chain, uses TLS, and gives each party, such as a merchant, its own directory.
    pub fn is_production(&self) -> bool {
        self.root.join("rpc/tokens").exists()
    }

    /// Returns the directory of a party on a production devnet.
    pub fn party(&self, name: &str) -> PathBuf {
        self.root.join("parties").join(name)
    }

    /// Returns the key file of `operator`, `gateway`, `arbiter` or `merchant-N`.
    pub fn key(&self, name: &str) -> PathBuf {
        if self.is_production() {
            self.party(name).join("account.key")
        } else {
            self.root.join(format!("accounts/{name}.key"))
        }
    }
}

pub(crate) fn write_config_file(
    path: &Path,
    text: Result<String, ConfigError>,
) -> Result<(), DevnetError> {
    Ok(wmall_setup::write_config_file(path, text)?)
}
