//! `wmall metadata-node init`: creates the data directory of a new member.
//!
//! A member that rejoined under the same id without its votes and log would break Raft's safety.
//! Initialisation therefore fails if the directory is not empty, or if the other members already know this
//! member.

use std::fs;
use std::time::Duration;

use wmall_proto::NodeName;
use wmall_transport::{BindError, Endpoint, Identity, IdentityError, Target};

use crate::born::MemberIdentity;
use crate::config::Config;
use crate::raft::send_hello_to_all;

/// Timeout for asking the other members whether they already belong to a cluster.
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);

/// An error from initialising a data directory.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// The data directory is not empty.
    #[error("{0} is not empty; a metadata node can only be initialised in an empty data directory")]
    NotEmpty(String),
    /// A configured member is running and already belongs to a cluster.
    #[error(
        "{by} is already running in a cluster with members {members}: a new data directory would lack the \
         votes and log entries that member {id} has acknowledged"
    )]
    Living {
        /// Name of the member that responded.
        by: String,
        /// Raft ids of the members of the existing cluster.
        members: String,
        /// Raft id of this node.
        id: u64,
    },
    /// This node's identity could not be loaded, so the other members cannot be queried.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// No socket could be bound, so the other members cannot be queried.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// An I/O error in the data directory.
    #[error("cannot write {path}: {source}")]
    Io {
        /// The file or directory that could not be written.
        path: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
}

impl InitError {
    /// Returns advice for the operator, or `None` if the message is sufficient.
    pub fn hint(&self) -> Option<&'static str> {
        matches!(self, Self::Living { .. }).then_some(
            "to replace the lost member, add `--join TOKEN --dir DIR --listen ADDRESS`, with a token from `wmall node \
             token create --role metadata --name NAME`; to restore from a snapshot instead, stop every member first",
        )
    }
}

/// Durably initialises the configured data directory.
///
/// Fails if another member already belongs to a cluster, unless this node is configured to join it under an
/// unused id.
pub async fn init(config: &Config) -> Result<(), InitError> {
    check_no_conflicting_cluster(config).await?;
    found(config)
}

/// Initialises the data directory of an initial member of a brand-new cluster, without querying the other
/// members.
pub fn found(config: &Config) -> Result<(), InitError> {
    prepare_data_dir(config)?;
    write_identity_record(config, MemberIdentity::new(config.id))
}

/// Returns the cluster's initial members other than this node.
pub(crate) fn other_initial_members(config: &Config) -> Vec<(NodeName, Target)> {
    let members = config.raw.members.iter().filter(|m| m.id != config.id);
    members
        .map(|m| (m.name.clone(), Target::metadata(&m.name, &m.address)))
        .collect()
}

/// Returns the other metadata nodes in the configuration, both members and seeds.
pub(crate) fn other_metadata_nodes(config: &Config) -> Vec<(NodeName, Target)> {
    let mut others = other_initial_members(config);
    for seed in config
        .raw
        .seeds
        .iter()
        .filter(|seed| seed.name != config.raw.name)
    {
        if others.iter().all(|(name, _)| *name != seed.name) {
            others.push((
                seed.name.clone(),
                Target::metadata(&seed.name, &seed.address),
            ));
        }
    }
    others
}

/// Fails if another configured metadata node already belongs to a cluster, unless this node is configured to
/// join it under an unused id.
pub(crate) async fn check_no_conflicting_cluster(config: &Config) -> Result<(), InitError> {
    let others = other_metadata_nodes(config);
    if others.is_empty() {
        return Ok(());
    }

    let endpoint = Endpoint::client(&Identity::load(&config.raw.identity_dir)?)?;
    let answers = send_hello_to_all(
        &endpoint,
        MemberIdentity::new(config.id),
        &others,
        HELLO_TIMEOUT,
    )
    .await;
    endpoint.close().await;

    for (name, (_, known)) in answers {
        let Some(known) = known else { continue };
        let joins = config.raw.join && known.members.iter().all(|(id, _)| *id != config.id);
        if !joins {
            let ids: Vec<String> = known.members.iter().map(|(id, _)| id.to_string()).collect();
            return Err(InitError::Living {
                by: name.to_string(),
                members: ids.join(", "),
                id: config.id,
            });
        }
    }
    Ok(())
}

/// Creates the data directory if needed and checks that it is empty.
pub(crate) fn prepare_data_dir(config: &Config) -> Result<(), InitError> {
    let data_dir = &config.raw.data_dir;
    let failed = |source| InitError::Io {
        path: data_dir.display().to_string(),
        source,
    };

    fs::create_dir_all(data_dir).map_err(failed)?;
    if fs::read_dir(data_dir).map_err(failed)?.next().is_some() {
        return Err(InitError::NotEmpty(data_dir.display().to_string()));
    }
    Ok(())
}

/// Writes the identity record. This is the last step of initialisation, and a node does not start without it.
pub(crate) fn write_identity_record(
    config: &Config,
    born: MemberIdentity,
) -> Result<(), InitError> {
    let data_dir = &config.raw.data_dir;
    born.save(data_dir).map_err(|source| InitError::Io {
        path: data_dir.display().to_string(),
        source,
    })
}
