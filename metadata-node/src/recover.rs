//! `wmall meta recover`: starts a new incarnation of the metadata from one surviving member after a majority
//! is lost.
//!
//! The cluster starts as it does after a restore (`State::begin_again`), with this node as its only member.
//! Entries that only the lost members had acknowledged cannot be recovered. Each step is durable before the
//! next begins:
//!
//! 1. Build `DIR.recovering`, writing the identity record last. The node never reads this directory. One left
//!    by an earlier run is removed first.
//! 2. Rename it to `DIR.before-recover-MS`.
//! 3. Atomically exchange that directory with `DIR`.
//!
//! Whenever a crash occurs, `DIR` is either the old directory (before step 3) or the complete new one. The
//! old directory is never removed. A crash before step 3 may leave a new directory under one of the other
//! names, where it is unused and harmless.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use openraft::Vote;
use openraft::storage::RaftLogStorage;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_kv::StoreError;
use wmall_proto::Address;
use wmall_runtime::clock::now_ms;
use wmall_runtime::folder::exchange;
use wmall_state::Membership;

use crate::born::MemberIdentity;
use crate::config::Config;
use crate::init::InitError;
use crate::raft::{LogStore, LogStoreError, SnapshotError, SnapshotFolder, SnapshotSummary};
use crate::survivor::{Standing, Survivor, SurvivorError, sync_parent, with_suffix};
use crate::types::Member;

/// An error from recovering a cluster from one member.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // The error messages document the variants.
pub enum RecoverError {
    #[error(
        "{name} with id {id} is not a member according to its own Raft log (members: {members})"
    )]
    NotAMember {
        name: String,
        id: u64,
        members: String,
    },
    #[error("{0} is already the only member, so no recovery is needed")]
    Alone(String),
    #[error(transparent)]
    Survivor(#[from] SurvivorError),
    #[error(transparent)]
    Init(#[from] InitError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Log(#[from] LogStoreError),
    #[error("cannot write the Raft vote or the start position of the log: {0}")]
    Raft(String),
    #[error("cannot modify {path}")]
    Io { path: String, source: io::Error },
    #[error("cannot swap {folder} with the new data directory {new}; {folder} is unchanged")]
    Exchange {
        folder: String,
        new: String,
        source: io::Error,
    },
}

/// Result of a successful recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Recovered {
    /// The member's Raft position and membership before the recovery.
    #[serde(flatten)]
    pub standing: Standing,
    /// The member's address in the recovered cluster.
    pub address: Address,
    /// Path at which the old data directory is kept.
    pub kept: PathBuf,
    /// The snapshot from which the recovered cluster starts.
    pub snapshot: SnapshotSummary,
}

impl Survivor {
    /// Checks that recovery applies: according to its own log, this node is a member and not the only voter.
    pub fn may_recover(&self) -> Result<(), RecoverError> {
        self.own_member_entry().map(|_| ())
    }

    /// Returns this node's entry in the last membership, with its currently configured address. Fails if the
    /// node is not a member or is already the only voter.
    fn own_member_entry(&self) -> Result<Member, RecoverError> {
        let id = self.config.id;
        let name = self.config.raw.name.as_str();
        let Some(own) = self.membership.get_node(&id).filter(|own| own.name == name) else {
            let known = self
                .standing
                .members
                .iter()
                .map(|m| format!("{} {}", m.id, m.name));
            let members = known.collect::<Vec<_>>().join(", ");
            return Err(RecoverError::NotAMember {
                name: name.to_string(),
                id,
                members,
            });
        };

        if self.membership.voter_ids().all(|voter| voter == id) {
            return Err(RecoverError::Alone(name.to_string()));
        }

        let mut own = own.clone();
        own.address = self.config.address.clone();
        Ok(own)
    }

    /// Replaces the data directory with that of a new single-member cluster, and keeps the old directory next
    /// to it.
    pub async fn recover(mut self) -> Result<Recovered, RecoverError> {
        let own = self.own_member_entry()?;
        let address = own.address.clone();

        // Resolve symlinks, so that a link stays a link and its target is the directory that is swapped.
        let folder = &self.config.raw.data_dir;
        let folder = fs::canonicalize(folder).map_err(io_error_for_path(folder))?;
        let building = with_suffix(&folder, ".recovering");
        if building.exists() {
            fs::remove_dir_all(&building).map_err(io_error_for_path(&building))?;
        }

        let built = self.build_recovered_dir(&building, own).await;
        let snapshot = built.inspect_err(|_| {
            let _ = fs::remove_dir_all(&building);
        })?;

        let permissions = fs::metadata(&folder).map(|m| m.permissions());
        let copied = permissions.and_then(|p| fs::set_permissions(&building, p));
        copied.map_err(io_error_for_path(&building))?;

        // Close all files before renaming the directory: the state database may create files by path.
        let Self {
            lock: _lock,
            log,
            snapshots,
            state,
            standing,
            ..
        } = self;
        drop((log, snapshots, state));

        let kept = swap_directories(&folder, &building)?;
        Ok(Recovered {
            standing,
            address,
            kept,
            snapshot,
        })
    }

    /// Builds the complete data directory of the recovered cluster in `folder`.
    async fn build_recovered_dir(
        &mut self,
        folder: &Path,
        mut own: Member,
    ) -> Result<SnapshotSummary, RecoverError> {
        let mut config: Config = self.config.clone();
        config.raw.data_dir = folder.to_path_buf();
        let id = config.id;

        // Use a new incarnation, so that the lost members, should they return, do not accept this node as
        // theirs.
        let born = MemberIdentity::new(id);
        own.incarnation = born.incarnation;
        crate::init::prepare_data_dir(&config)?;

        let (snapshots, state) = self.replay_into(folder).await?;
        state.begin_again(Membership {
            configs: vec![BTreeSet::from([id])],
            nodes: BTreeMap::from([(id, own)]),
        })?;

        let (meta, _) = snapshots.save(&state)?;
        let summary = SnapshotFolder::summary(&snapshots.folder().join(&meta.snapshot_id))?;
        state.flush();
        if let Some(error) = state.failed() {
            return Err(error.into());
        }

        // Close the state database before the directory is renamed.
        drop(state);

        let failed = |e: openraft::StorageError<u64>| RecoverError::Raft(e.to_string());
        let mut log = LogStore::open(
            &folder.join("raft"),
            self.cluster,
            id,
            config.raw.name.as_str(),
        )?;
        // New elections must use terms above every term this member has seen.
        log.save_vote(&Vote::new(self.standing.term + 1, id))
            .await
            .map_err(failed)?;
        // Start the log after the snapshot, so that a state database older than the snapshot is not trusted.
        if let Some(last) = meta.last_log_id {
            log.purge(last).await.map_err(failed)?;
        }
        drop(log);

        crate::init::write_identity_record(&config, born)?;
        Ok(summary)
    }
}

/// Swaps the new directory into the place of the old one and returns the old directory's new path.
fn swap_directories(folder: &Path, new: &Path) -> Result<PathBuf, RecoverError> {
    let kept = with_suffix(folder, &format!(".before-recover-{}", now_ms()));
    let named = fs::rename(new, &kept).and_then(|()| sync_parent(folder));
    named.map_err(io_error_for_path(new))?;

    if let Err(source) = exchange(folder, &kept) {
        let back = fs::rename(&kept, new);
        let new = if back.is_ok() { new } else { kept.as_path() };
        let [folder, new] = [folder, new].map(|path| path.display().to_string());
        return Err(RecoverError::Exchange {
            folder,
            new,
            source,
        });
    }

    sync_parent(folder).map_err(io_error_for_path(folder))?;
    Ok(kept)
}

fn io_error_for_path(path: &Path) -> impl FnOnce(io::Error) -> RecoverError + '_ {
    move |source| RecoverError::Io {
        path: path.display().to_string(),
        source,
    }
}

#[cfg(test)]
mod tests;
