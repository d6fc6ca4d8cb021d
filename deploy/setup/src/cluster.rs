//! Creates a cluster's CA, and the identities and configurations of its first nodes and users.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use wmall_client_store::ClientConfig;
use wmall_data_node::DiskConfig;
use wmall_metadata_node::MemberEntry;
use wmall_proto::ids::ClusterId;
use wmall_proto::{Address, MetadataAddress, NodeName, Role, ZoneName};
use wmall_transport::{Issuer, create_authority};

use crate::error::SetupError;
use crate::files::{
    client_config_path, node_config_path, node_directory, require_paths_unused, write_config_file,
};

/// Validity period of the first nodes' certificates. Running nodes renew theirs automatically.
pub const NODE_CERTIFICATE_VALIDITY: Duration = Duration::from_secs(30 * 86_400);
/// Validity period of the first users' certificates.
const USER_CERTIFICATE_VALIDITY: Duration = Duration::from_secs(365 * 86_400);

/// The directory of a cluster that is being created.
///
/// The methods that return a configuration use the defaults, and a caller may change it before it is written. All
/// paths in the files are relative, so that a directory still works after it is copied.
pub struct NewCluster {
    root: PathBuf,
    issuer: Issuer,
    members: Vec<MemberEntry>,
}

impl NewCluster {
    /// Creates the CA and the first users' identities in `root`. `members` are the metadata nodes, and `nodes` names
    /// all nodes that will be added.
    pub fn create<'a>(
        root: &Path,
        members: Vec<MemberEntry>,
        nodes: impl IntoIterator<Item = &'a NodeName>,
    ) -> Result<Self, SetupError> {
        fs::create_dir_all(root).map_err(SetupError::io_at(root))?;
        let root = root.canonicalize().map_err(SetupError::io_at(root))?;
        let identities = root.join("identities");

        // Do not overwrite an existing cluster. `create_authority` detects one by its CA key, but that
        // key may have been moved offline, so also look for node and identity directories.
        if !root.join("ca/ca.key").exists() {
            let directories = nodes.into_iter().map(|name| node_directory(&root, name));
            require_paths_unused(directories.chain([identities.clone()]))?;
        }
        let issuer = create_authority(&root.join("ca"), ClusterId(wmall_runtime::random::bytes()))?;

        for role in [Role::Admin, Role::Client, Role::Viewer] {
            let name = NodeName::new(role.as_str()).map_err(SetupError::node)?;
            issuer.issue(
                &identities.join(role.as_str()),
                role,
                &name,
                USER_CERTIFICATE_VALIDITY,
            )?;
        }

        Ok(Self {
            root,
            issuer,
            members,
        })
    }

    /// Returns the absolute path of the cluster's directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the addresses of the metadata nodes.
    pub fn metadata_addresses(&self) -> Vec<MetadataAddress> {
        let address = |member: &MemberEntry| MetadataAddress {
            name: member.name.clone(),
            address: member.address.clone(),
        };
        self.members.iter().map(address).collect()
    }

    /// Returns the configuration of a metadata node, which accepts join requests at `join`.
    pub fn metadata_config(
        &self,
        name: &NodeName,
        address: &Address,
        join: &Address,
    ) -> wmall_metadata_node::RawConfig {
        wmall_metadata_node::RawConfig {
            join_listen: Some(join.to_bind()),
            ..wmall_metadata_node::RawConfig::new(
                name.clone(),
                address.to_bind(),
                self.members.clone(),
            )
        }
    }

    /// Returns the configuration of a data node with one disk of `max_bytes`.
    pub fn data_config(
        &self,
        name: &NodeName,
        address: &Address,
        zone: &ZoneName,
        max_bytes: u64,
    ) -> wmall_data_node::RawConfig {
        let disk = NodeName::new("disk-1").map(|name| DiskConfig {
            name,
            path: "disk-1".into(),
            max_bytes,
            weight: DiskConfig::WEIGHT_BY_SIZE,
        });
        let listen = address.to_bind();

        wmall_data_node::RawConfig {
            // Set `advertise` only if the node's address differs from the bound one, as a host name does.
            advertise: (Address::from(listen) != *address).then(|| address.clone()),
            ..wmall_data_node::RawConfig::new(
                name.clone(),
                zone.clone(),
                listen,
                self.metadata_addresses(),
                disk.into_iter().collect(),
            )
        }
    }

    /// Returns the configuration of the first admin.
    pub fn client_config(&self) -> ClientConfig {
        ClientConfig::new("identities/admin".into(), self.metadata_addresses())
    }

    /// Creates a node's directory with its identity. A metadata node also gets the key that issues certificates.
    pub fn issue_identity(&self, role: Role, name: &NodeName) -> Result<(), SetupError> {
        let identity = node_directory(&self.root, name).join("identity");
        self.issuer
            .issue(&identity, role, name, NODE_CERTIFICATE_VALIDITY)?;

        if role == Role::Metadata {
            let (certificate, key) = self.issuer.to_pem();
            Issuer::save(&identity, &certificate, &key)?;
        }
        Ok(())
    }

    /// Writes a metadata node's identity and configuration.
    pub fn write_metadata_node(
        &self,
        config: &wmall_metadata_node::RawConfig,
    ) -> Result<(), SetupError> {
        self.issue_identity(Role::Metadata, &config.name)?;
        write_config_file(
            &node_config_path(&self.root, &config.name, "metadata-node"),
            config.to_text(),
        )
    }

    /// Writes a data node's identity and configuration.
    pub fn write_data_node(&self, config: &wmall_data_node::RawConfig) -> Result<(), SetupError> {
        self.issue_identity(Role::Data, &config.name)?;
        write_config_file(
            &node_config_path(&self.root, &config.name, "data-node"),
            config.to_text(),
        )
    }

    /// Writes the first admin's configuration.
    pub fn write_client(&self, config: &ClientConfig) -> Result<(), SetupError> {
        write_config_file(&client_config_path(&self.root), config.to_text())
    }
}
