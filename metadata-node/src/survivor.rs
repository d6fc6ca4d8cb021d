//! Offline access to a stopped member's data directory: its Raft position, and its state up to the end of its
//! log.
//!
//! Entries after the last applied one are included. Only a majority could confirm that they were committed,
//! and none is available. The member may still rejoin the others, so these entries never go into its own
//! state database; the state is built in another directory. The member's own directory is left as a normal
//! start would leave it.
//!
//! Starting a new cluster from this state is done in `recover.rs`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{EntryPayload, Membership, RaftLogReader, StorageError};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_kv::StoreError;
use wmall_proto::Address;
use wmall_runtime::{FolderError, FolderLock, OutFile, ScratchFolder};
use wmall_state::State;
use wmall_transport::{Identity, IdentityError};

use crate::born::MemberIdentity;
use crate::config::Config;
use crate::raft::position::{log_id_to_openraft, membership_to_openraft};
use crate::raft::{
    LogStore, LogStoreError, SnapshotError, SnapshotFolder, SnapshotSummary, StateMachineAdapter,
};
use crate::types::{Member, TypeConfig};
use crate::view::{self, ViewError};

type Entry = openraft::Entry<TypeConfig>;

/// An error from reading a stopped member's data directory.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // The error messages document the variants.
pub enum SurvivorError {
    #[error("{0} is not an initialised metadata node directory")]
    NotInitialised(String),
    #[error(
        "the data directory belongs to member {found}, but the configuration is for member {expected}"
    )]
    WrongMember { found: u64, expected: u64 },
    #[error(
        "the metadata node in {0} has never been part of a cluster, so there is nothing to read"
    )]
    NeverTookPart(String),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Log(#[from] LogStoreError),
    #[error(transparent)]
    View(#[from] ViewError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the Raft log cannot be read or applied: {0}")]
    Raft(String),
    #[error("entry {entry} is missing from the Raft log")]
    Hole { entry: u64 },
    #[error("cannot use {path}")]
    Io { path: String, source: io::Error },
}

impl From<StorageError<u64>> for SurvivorError {
    fn from(error: StorageError<u64>) -> Self {
        Self::Raft(error.to_string())
    }
}

/// A member as listed in the last Raft membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct KnownMember {
    /// The member's Raft id.
    pub id: u64,
    /// The member's node name.
    pub name: String,
    /// The member's address.
    pub address: Address,
    /// Whether the member is a voter. A non-voter was still being added.
    pub voter: bool,
}

/// The Raft position and membership of a stopped member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Standing {
    /// The member's node name.
    pub member: String,
    /// The member's Raft id.
    pub id: u64,
    /// Index of the last entry applied to the state database. Entries up to it are known to be committed.
    pub applied: u64,
    /// Index of the last entry in the member's log.
    pub last: u64,
    /// Term of the last entry in the log.
    pub last_term: u64,
    /// The highest term that the member has seen.
    pub term: u64,
    /// Number of log entries after the last applied one. They may or may not have been committed.
    pub past_applied: u64,
    /// The members in the last membership in the log.
    pub members: Vec<KnownMember>,
}

/// A stopped member's open data directory, which stays locked until this value is dropped.
pub struct Survivor {
    pub(crate) config: Config,
    pub(crate) cluster: [u8; 16],
    pub(crate) log: LogStore,
    pub(crate) snapshots: SnapshotFolder,
    pub(crate) state: State,
    pub(crate) standing: Standing,
    /// The last membership in the log. As in openraft, it applies whether or not it is committed.
    pub(crate) membership: Membership<u64, Member>,
    /// Indexes of the log entries that have not been applied to the state database.
    unapplied: std::ops::Range<u64>,
    /// Declared last, so that the lock is released after all files are closed.
    pub(crate) lock: FolderLock,
}

impl Survivor {
    /// Opens the configured data directory. Fails if the node is running.
    pub async fn open(config: &Config) -> Result<Self, SurvivorError> {
        let cluster = Identity::load(&config.raw.identity_dir)?.cluster();
        Self::open_for_cluster(config, cluster.0).await
    }

    /// Opens the configured data directory as that of a member of `cluster`.
    pub(crate) async fn open_for_cluster(
        config: &Config,
        cluster: [u8; 16],
    ) -> Result<Self, SurvivorError> {
        let data_dir = &config.raw.data_dir;
        let io_error = |source| SurvivorError::Io {
            path: data_dir.display().to_string(),
            source,
        };
        let not_initialised = || SurvivorError::NotInitialised(data_dir.display().to_string());
        let born = MemberIdentity::load(data_dir)
            .map_err(io_error)?
            .ok_or_else(not_initialised)?;
        if born.id != config.id {
            return Err(SurvivorError::WrongMember {
                found: born.id,
                expected: config.id,
            });
        }

        let lock = FolderLock::acquire(data_dir)?;
        let mut log = LogStore::open(
            &data_dir.join("raft"),
            cluster,
            config.id,
            config.raw.name.as_str(),
        )?;
        if log.has_no_vote_or_entries() {
            return Err(SurvivorError::NeverTookPart(data_dir.display().to_string()));
        }

        let snapshots = SnapshotFolder::open(&data_dir.join("snapshots"), cluster)
            .map_err(SnapshotError::Io)?;
        let state = view::open(data_dir, &log, &snapshots)?;

        let applied = state.applied();
        let last_applied = applied.log_id.as_ref().map(log_id_to_openraft);
        let last = log.get_log_state().await?.last_log_id.max(last_applied);
        let next_index = |id: Option<openraft::LogId<u64>>| id.map_or(0, |id| id.index + 1);
        let unapplied = next_index(last_applied)..next_index(last);

        let later = last_membership(&mut log, unapplied.clone()).await?;
        let membership = later.unwrap_or_else(|| {
            membership_to_openraft(applied.membership.clone())
                .membership()
                .clone()
        });

        let last_term = last.map_or(0, |id| id.leader_id.term);
        let voted = log.read_vote().await?.map_or(0, |vote| vote.leader_id.term);
        let standing = Standing {
            member: config.raw.name.to_string(),
            id: config.id,
            applied: applied.index(),
            last: last.map_or(0, |id| id.index),
            last_term,
            term: voted.max(last_term),
            past_applied: unapplied.end.saturating_sub(unapplied.start),
            members: known_members(&membership),
        };

        let config = config.clone();
        Ok(Self {
            config,
            cluster,
            log,
            snapshots,
            state,
            standing,
            membership,
            unapplied,
            lock,
        })
    }

    /// Returns the member's Raft position and membership.
    pub fn standing(&self) -> &Standing {
        &self.standing
    }

    /// Creates a state database and a snapshot directory in `folder`, and applies this member's whole log to
    /// that database.
    pub(crate) async fn replay_into(
        &mut self,
        folder: &Path,
    ) -> Result<(Arc<SnapshotFolder>, Arc<State>), SurvivorError> {
        let snapshots = SnapshotFolder::open(&folder.join("snapshots"), self.cluster);
        let snapshots = Arc::new(snapshots.map_err(SnapshotError::Io)?);

        // Use a temporary name, so that a later start never mistakes this file for a snapshot to fall back
        // to.
        let base = snapshots.temporary_export_path(wmall_runtime::random::bytes());
        self.snapshots.write(&self.state, &base)?;
        let state = State::open(crate::view::create_empty(&folder.join("view"))?)?;
        snapshots.restore(&base, &state)?;
        fs::remove_file(&base).map_err(SnapshotError::Io)?;

        let state = Arc::new(state);
        let mut machine = StateMachineAdapter::new(state.clone(), snapshots.clone());
        let mut next = self.unapplied.start;
        while next < self.unapplied.end {
            let entries = read_log_entry_page(&mut self.log, next..self.unapplied.end).await?;
            next += entries.len() as u64;
            machine.apply(entries).await?;
        }

        state
            .failed()
            .map_or(Ok((snapshots, state)), |error| Err(error.into()))
    }

    /// Writes the state up to the end of this member's log to a snapshot file for [`crate::restore`]. The
    /// file gets its final name only once it is complete, verified and durable.
    pub async fn save(mut self, out: &Path) -> Result<SnapshotSummary, SurvivorError> {
        let building = ScratchFolder::beside(out).map_err(io_error_for_path(out))?;
        let file = OutFile::create(out).map_err(io_error_for_path(out))?;

        let (snapshots, state) = self.replay_into(building.path()).await?;
        let staged = file.staged(&building);
        snapshots.write(&state, &staged)?;
        let summary = SnapshotFolder::summary(&staged)?;

        file.publish_staged(&building)
            .map_err(io_error_for_path(out))?;
        Ok(summary)
    }
}

/// Reads entries from the start of `range`, as many as fit in one message. Fails if an entry is missing.
async fn read_log_entry_page(
    log: &mut LogStore,
    range: std::ops::Range<u64>,
) -> Result<Vec<Entry>, SurvivorError> {
    let entries = log.limited_get_log_entries(range.start, range.end).await?;
    let mut places = (range.start..).zip(&entries);
    let missing = places
        .find(|(index, entry)| entry.log_id.index != *index)
        .map(|(index, _)| index);
    match missing {
        Some(entry) => Err(SurvivorError::Hole { entry }),
        None if entries.is_empty() => Err(SurvivorError::Hole { entry: range.start }),
        None => Ok(entries),
    }
}

/// Returns the last membership entry in `range`. Fails if any entry in the range is missing.
async fn last_membership(
    log: &mut LogStore,
    mut range: std::ops::Range<u64>,
) -> Result<Option<Membership<u64, Member>>, SurvivorError> {
    let mut last = None;
    while !range.is_empty() {
        for entry in read_log_entry_page(log, range.clone()).await? {
            range.start = entry.log_id.index + 1;
            if let EntryPayload::Membership(membership) = entry.payload {
                last = Some(membership);
            }
        }
    }
    Ok(last)
}

fn known_members(membership: &Membership<u64, Member>) -> Vec<KnownMember> {
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let member = |(&id, member): (&u64, &Member)| KnownMember {
        id,
        name: member.name.clone(),
        address: member.address.clone(),
        voter: voters.contains(&id),
    };
    membership.nodes().map(member).collect()
}

/// Returns `path` with `suffix` appended to its last component.
pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

/// Syncs the parent directory of `path`, which makes a rename durable.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path
        .parent()
        .filter(|p| !p.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    File::open(parent)?.sync_all()
}

fn io_error_for_path(path: &Path) -> impl FnOnce(io::Error) -> SurvivorError + '_ {
    move |source| SurvivorError::Io {
        path: path.display().to_string(),
        source,
    }
}
