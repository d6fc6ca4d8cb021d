//! Starts a successor chain from the last state of a chain that has permanently lost its quorum.

use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use wmall_ledger::{Checkpoint, Genesis, Key, LightClient, Predecessor, State, StateError};
use wmall_rbft::{Digest, Sequence};
use wmall_runtime::folder::write_durably;

use super::{LocalSnapshot, SnapshotError, Snapshots};
use crate::storage::state::ReplacementState;

/// Subdirectory of the genesis directory that holds the predecessor's snapshot.
const PREDECESSOR_DIRECTORY: &str = "predecessor";

/// An error in creating or verifying the initial state of a successor chain.
#[derive(Debug, thiserror::Error)]
pub enum SuccessionError {
    /// A directory cannot be read or written, or its content is invalid.
    #[error("{path}: {why}")]
    Folder {
        /// Path of the directory.
        path: String,
        /// Description of the failure.
        why: String,
    },
    /// No snapshot in this directory is complete and verifies against the old chain's genesis.
    #[error("{0} has no complete snapshot that verifies against the old chain's genesis")]
    NoSnapshot(String),
    /// The predecessor's snapshot is missing or incomplete.
    #[error("{path} does not contain the complete state of checkpoint {checkpoint}")]
    NoState {
        /// Path of the directory that should hold the snapshot.
        path: String,
        /// Digest of the checkpoint that the genesis names.
        checkpoint: Digest,
    },
    /// An old chain was given, but the genesis names no predecessor.
    #[error(
        "chain.toml names no predecessor; create a successor with `wmall chain genesis new --successor-of`"
    )]
    NoPredecessor,
    /// The genesis names a predecessor other than the given old chain.
    #[error("the genesis names a different predecessor, chain {0}")]
    OtherChain(Digest),
}

fn directory_error(path: &Path, why: &dyn std::fmt::Display) -> SuccessionError {
    SuccessionError::Folder {
        path: path.display().to_string(),
        why: why.to_string(),
    }
}

/// Whether all parts of a snapshot are present and match its index.
fn is_snapshot_complete(found: &Snapshots, snapshot: &LocalSnapshot) -> bool {
    snapshot
        .index
        .parts
        .iter()
        .enumerate()
        .all(|(number, part)| {
            let bytes = fs::read(found.file_path(&part.file));
            bytes.is_ok_and(|bytes| snapshot.index.read_part(number, &bytes).is_ok())
        })
}

/// Copies the newest complete snapshot that verifies against the `old` genesis into the successor's `genesis`
/// directory.
///
/// `snapshots` is the `snapshots` subdirectory in the data directory of one of the old validators.
pub fn succeed(
    old: &Genesis,
    snapshots: &Path,
    genesis: &Path,
) -> Result<Predecessor, SuccessionError> {
    let first = LightClient::new(old).map_err(|e| directory_error(genesis, &e))?;
    let found = Snapshots::open_read_only(snapshots, u64::MAX)
        .map_err(|e| directory_error(snapshots, &e))?;
    let is_good = |snapshot: &&Arc<LocalSnapshot>| {
        snapshot.verify_from_genesis(first.clone()).is_ok()
            && is_snapshot_complete(&found, snapshot)
    };
    let all = found.all();
    let newest = all.iter().rev().find(is_good);
    let newest =
        newest.ok_or_else(|| SuccessionError::NoSnapshot(snapshots.display().to_string()))?;

    let directory = genesis.join(PREDECESSOR_DIRECTORY);
    let copy = || {
        fs::create_dir_all(&directory)?;
        for file in newest.file_ids() {
            fs::copy(found.file_path(&file), directory.join(file.to_string()))?;
        }
        let index = wmall_ledger::encode(&**newest);
        Ok::<_, SnapshotError>(write_durably(
            &directory,
            &newest.index_file_name(),
            &index,
            0o644,
        )?)
    };
    copy().map_err(|e| directory_error(&directory, &e))?;

    let checkpoint = newest.checkpoint.checkpoint.digest().0;
    Ok(Predecessor {
        chain: old.id().0.0,
        checkpoint,
    })
}

/// Checks that the predecessor's snapshot in the genesis `directory` is complete. Given the `old` genesis,
/// also checks that the old validators signed it.
///
/// Returns the snapshot's height, or `None` if the chain has no predecessor.
pub fn check_succession(
    genesis: &Genesis,
    directory: &Path,
    old: Option<&Genesis>,
) -> Result<Option<Sequence>, SuccessionError> {
    let inherited = InheritedSnapshot::find(genesis, directory)?;
    if let Some(old) = old {
        let named = genesis
            .predecessor
            .ok_or(SuccessionError::NoPredecessor)?
            .chain;
        if old.id().0.0 != named {
            return Err(SuccessionError::OtherChain(Digest(named)));
        }
    }

    let Some(InheritedSnapshot {
        snapshots,
        snapshot,
    }) = inherited
    else {
        return Ok(None);
    };

    let path = directory.join(PREDECESSOR_DIRECTORY);
    if !is_snapshot_complete(&snapshots, &snapshot) {
        let checkpoint = snapshot.checkpoint.checkpoint.digest();
        return Err(SuccessionError::NoState {
            path: path.display().to_string(),
            checkpoint,
        });
    }

    if let Some(old) = old {
        let client = LightClient::new(old).map_err(|e| directory_error(directory, &e))?;
        snapshot
            .verify_from_genesis(client)
            .map_err(|e| directory_error(&path, &e))?;
    }

    Ok(Some(snapshot.index.sequence))
}

/// The predecessor's snapshot, which is the initial state of a successor chain.
pub(crate) struct InheritedSnapshot {
    snapshots: Snapshots,
    snapshot: Arc<LocalSnapshot>,
}

impl InheritedSnapshot {
    pub(super) fn checkpoint(&self) -> &Checkpoint {
        &self.snapshot.checkpoint.checkpoint
    }

    /// Finds the predecessor's snapshot in the genesis directory. Returns `None` if the chain has no
    /// predecessor.
    pub(crate) fn find(
        genesis: &Genesis,
        directory: &Path,
    ) -> Result<Option<Self>, SuccessionError> {
        let Some(predecessor) = genesis.predecessor else {
            return Ok(None);
        };

        let directory = directory.join(PREDECESSOR_DIRECTORY);
        let snapshots = Snapshots::open_read_only(&directory, u64::MAX)
            .map_err(|e| directory_error(&directory, &e))?;
        let matches_genesis = |snapshot: &Arc<LocalSnapshot>| {
            let checkpoint = &snapshot.checkpoint.checkpoint;
            checkpoint.digest().0 == predecessor.checkpoint
                && snapshot.index.check(checkpoint).is_ok()
        };
        let missing = || SuccessionError::NoState {
            path: directory.display().to_string(),
            checkpoint: Digest(predecessor.checkpoint),
        };
        let snapshot = snapshots
            .all()
            .into_iter()
            .find(matches_genesis)
            .ok_or_else(missing)?;

        Ok(Some(Self {
            snapshots,
            snapshot,
        }))
    }

    /// Verifies each part of the snapshot and adds its leaves to `state`.
    pub(crate) fn load_into_state(&self, state: &ReplacementState) -> Result<(), StateError> {
        self.snapshots
            .add_parts_to_state(&self.snapshot, state)
            .map_err(|e| StateError(e.to_string()))
    }
}

impl State for InheritedSnapshot {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        Ok(self.entries(*key..=*key, 1)?.pop().map(|(_, value)| value))
    }

    fn entries(
        &self,
        keys: RangeInclusive<Key>,
        max: usize,
    ) -> Result<Vec<(Key, Vec<u8>)>, StateError> {
        let index = &self.snapshot.index;
        let damaged = |why: &dyn std::fmt::Display| {
            StateError(format!("cannot read the predecessor's snapshot: {why}"))
        };

        let mut found = Vec::new();
        for number in index.parts_overlapping(&keys) {
            let path = self.snapshots.file_path(&index.parts[number].file);
            let bytes = fs::read(path).map_err(|why| damaged(&why))?;
            let leaves = index
                .read_part(number, &bytes)
                .map_err(|why| damaged(&why))?;
            found.extend(leaves.into_iter().filter(|(key, _)| keys.contains(key)));
            if found.len() >= max {
                break;
            }
        }

        found.truncate(max);
        Ok(found)
    }
}
