//! Verifies a metadata snapshot, and restores a data directory from it.

use std::path::Path;

use openraft::Vote;
use openraft::storage::RaftLogStorage;
use wmall_proto::Incarnation;
use wmall_proto::ids::ClusterId;
use wmall_state::{Membership, State};
use wmall_transport::{Identity, IdentityError};

use crate::born::MemberIdentity;
use crate::config::Config;
use crate::init::InitError;
use crate::raft::{LogStore, LogStoreError, SnapshotError, SnapshotFolder, SnapshotSummary};
use crate::types::Member;

/// Verifies the hash and the contents of a snapshot file.
pub fn verify(path: &Path) -> Result<SnapshotSummary, SnapshotError> {
    SnapshotFolder::summary(path)
}

/// An error from restoring a snapshot.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // The error messages document the variants.
pub enum RestoreError {
    #[error(transparent)]
    Init(#[from] InitError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] wmall_kv::StoreError),
    #[error(transparent)]
    Log(#[from] LogStoreError),
    #[error("cannot write the Raft vote or the start position of the log: {0}")]
    Vote(String),
}

/// Initialises an empty node as a member of a cluster restored from the snapshot `file`. Must be run on every
/// configured member, with the same file, before any of them is started.
///
/// The first member passes `None` as `life` and generates the cluster's new incarnation. The others must be
/// given that value, so that all of them derive the same membership and no member from an earlier restore is
/// part of it.
pub async fn restore(
    config: &Config,
    file: &Path,
    life: Option<Incarnation>,
) -> Result<(SnapshotSummary, Incarnation), RestoreError> {
    let life = life.unwrap_or_else(|| Incarnation(wmall_runtime::random::bytes()));
    let cluster: ClusterId = Identity::load(&config.raw.identity_dir)?.cluster();
    let summary = verify(file)?;
    if summary.cluster != cluster.to_string() {
        return Err(SnapshotError::WrongCluster {
            path: file.display().to_string(),
        }
        .into());
    }

    crate::init::check_no_conflicting_cluster(config).await?;
    let (snapshots, state) = open_empty(config, cluster)?;
    snapshots.restore(file, &state)?;

    begin_cluster(config, cluster, life, &snapshots, &state, false).await?;
    Ok((summary, life))
}

/// Creates the snapshot directory and the state database in an empty data directory.
pub(super) fn open_empty(
    config: &Config,
    cluster: ClusterId,
) -> Result<(SnapshotFolder, State), RestoreError> {
    crate::init::prepare_data_dir(config)?;

    let data_dir = &config.raw.data_dir;
    let snapshots =
        SnapshotFolder::open(&data_dir.join("snapshots"), cluster.0).map_err(SnapshotError::Io)?;
    let state = State::open(crate::view::create_for_restore(&data_dir.join("view"))?)?;
    Ok((snapshots, state))
}

/// Makes a restored state the start of a new incarnation with the configured members. `is_latest` says that no change
/// of access has been lost, so gateways need not wait for a review.
pub(super) async fn begin_cluster(
    config: &Config,
    cluster: ClusterId,
    life: Incarnation,
    snapshots: &SnapshotFolder,
    state: &State,
    is_latest: bool,
) -> Result<(), RestoreError> {
    let data_dir = &config.raw.data_dir;
    let was_access_held = state.is_access_held()?;

    let member = |m: &crate::config::MemberEntry| {
        let incarnation = MemberIdentity::for_restored_cluster(m.id, life).incarnation;
        (
            m.id,
            Member {
                name: m.name.to_string(),
                address: m.address.clone(),
                incarnation,
            },
        )
    };
    let members: std::collections::BTreeMap<u64, Member> =
        config.raw.members.iter().map(member).collect();
    let ids = members.keys().copied().collect();
    state.begin_again(Membership {
        configs: vec![ids],
        nodes: members,
    })?;
    if is_latest && !was_access_held {
        state.release_access()?;
    }
    let (meta, _) = snapshots.save(state)?;

    // New elections must use terms above that of the snapshot's last entry.
    let mut log = LogStore::open(
        &data_dir.join("raft"),
        cluster.0,
        config.id,
        config.raw.name.as_str(),
    )?;
    let term = meta.last_log_id.map_or(0, |id| id.leader_id.term);
    log.save_vote(&Vote::new(term, config.id))
        .await
        .map_err(|e| RestoreError::Vote(e.to_string()))?;

    // Start the log after the snapshot, so that a state database older than the snapshot is not trusted.
    if let Some(last) = meta.last_log_id {
        log.purge(last)
            .await
            .map_err(|e| RestoreError::Vote(e.to_string()))?;
    }

    crate::init::write_identity_record(
        config,
        MemberIdentity::for_restored_cluster(config.id, life),
    )?;
    Ok(())
}
