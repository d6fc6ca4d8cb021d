//! The last state of a chain that has lost its quorum for good, with which a successor begins.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use wmall_ledger::{Genesis, LightClient, Predecessor, StateError};
use wmall_rbft::{Digest, Sequence};
use wmall_runtime::folder::write_durably;

use super::{LocalSnapshot, SnapshotError, Snapshots};
use crate::storage::state::NewState;

/// The folder of a genesis with that state.
const PREDECESSOR: &str = "predecessor";

/// Why a chain has no successor yet.
#[derive(Debug, thiserror::Error)]
pub enum SuccessionError {
    /// The folders.
    #[error("{path}: {why}")]
    Folder {
        /// The folder.
        path: String,
        /// The reason.
        why: String,
    },
    /// None of the snapshots is one of the chain.
    #[error("{0} has no complete snapshot that verifies against the old chain's genesis")]
    NoSnapshot(String),
    /// The state is not there, or not whole.
    #[error("{path} does not contain the complete state of checkpoint {checkpoint}")]
    NoState {
        /// The folder.
        path: String,
        /// The checkpoint's digest.
        checkpoint: Digest,
    },
    /// It begins with nothing, though a chain before it was named.
    #[error(
        "chain.toml names no predecessor; create a successor with `wmall chain genesis new --successor-of`"
    )]
    NoPredecessor,
    /// It is the successor of another chain.
    #[error("the genesis names a different predecessor, chain {0}")]
    OtherChain(Digest),
}

fn failed(path: &Path, why: &dyn std::fmt::Display) -> SuccessionError {
    SuccessionError::Folder { path: path.display().to_string(), why: why.to_string() }
}

/// Whether all parts are there, with the leaves that the index says.
fn is_whole(found: &Snapshots, snapshot: &LocalSnapshot) -> bool {
    snapshot.index.parts.iter().enumerate().all(|(number, part)| {
        let bytes = fs::read(found.path(&part.file));
        bytes.is_ok_and(|bytes| snapshot.index.read_part(number, &bytes).is_ok())
    })
}

/// Copies the newest snapshot that the old genesis proves to the successor's genesis folder. `snapshots` is
/// the folder of that name in the data of one of the old validators.
pub fn succeed(old: &Genesis, snapshots: &Path, genesis: &Path) -> Result<Predecessor, SuccessionError> {
    let first = LightClient::new(old).map_err(|e| failed(genesis, &e))?;
    let found = Snapshots::read(snapshots, u64::MAX).map_err(|e| failed(snapshots, &e))?;
    let is_good =
        |snapshot: &&Arc<LocalSnapshot>| snapshot.check(first.clone()).is_ok() && is_whole(&found, snapshot);
    let all = found.all();
    let newest = all.iter().rev().find(is_good);
    let newest = newest.ok_or_else(|| SuccessionError::NoSnapshot(snapshots.display().to_string()))?;
    let directory = genesis.join(PREDECESSOR);
    let copy = || {
        fs::create_dir_all(&directory)?;
        for file in newest.files() {
            fs::copy(found.path(&file), directory.join(file.to_string()))?;
        }
        let index = wmall_ledger::encode(&**newest);
        Ok::<_, SnapshotError>(write_durably(&directory, &newest.name(), &index, 0o644)?)
    };
    copy().map_err(|e| failed(&directory, &e))?;
    let checkpoint = newest.checkpoint.checkpoint.digest().0;
    Ok(Predecessor { chain: old.id().0.0, checkpoint })
}

/// Checks the state that a successor begins with, beside its genesis: that it is whole, and with the genesis
/// of the old chain also that the old validators signed it. Returns its block; none if the chain has no
/// predecessor.
pub fn check_succession(
    genesis: &Genesis,
    directory: &Path,
    old: Option<&Genesis>,
) -> Result<Option<Sequence>, SuccessionError> {
    let inherited = Inherited::find(genesis, directory)?;
    if let Some(old) = old {
        let named = genesis.predecessor.ok_or(SuccessionError::NoPredecessor)?.chain;
        if old.id().0.0 != named {
            return Err(SuccessionError::OtherChain(Digest(named)));
        }
    }
    let Some(Inherited { snapshots, snapshot }) = inherited else { return Ok(None) };
    let path = directory.join(PREDECESSOR);
    if !is_whole(&snapshots, &snapshot) {
        let checkpoint = snapshot.checkpoint.checkpoint.digest();
        return Err(SuccessionError::NoState { path: path.display().to_string(), checkpoint });
    }
    if let Some(old) = old {
        let client = LightClient::new(old).map_err(|e| failed(directory, &e))?;
        snapshot.check(client).map_err(|e| failed(&path, &e))?;
    }
    Ok(Some(snapshot.index.sequence))
}

/// The state that a successor begins with.
pub(crate) struct Inherited {
    snapshots: Snapshots,
    snapshot: Arc<LocalSnapshot>,
}

impl Inherited {
    /// Looks for it beside the genesis. None if the chain has no predecessor.
    pub(crate) fn find(genesis: &Genesis, directory: &Path) -> Result<Option<Self>, SuccessionError> {
        let Some(predecessor) = genesis.predecessor else { return Ok(None) };
        let directory = directory.join(PREDECESSOR);
        let snapshots = Snapshots::read(&directory, u64::MAX).map_err(|e| failed(&directory, &e))?;
        let is_it = |snapshot: &Arc<LocalSnapshot>| {
            let checkpoint = &snapshot.checkpoint.checkpoint;
            checkpoint.digest().0 == predecessor.checkpoint && snapshot.index.check(checkpoint).is_ok()
        };
        let missing = || SuccessionError::NoState {
            path: directory.display().to_string(),
            checkpoint: Digest(predecessor.checkpoint),
        };
        let snapshot = snapshots.all().into_iter().find(is_it).ok_or_else(missing)?;
        Ok(Some(Self { snapshots, snapshot }))
    }

    /// Fills a new state with it. Each part has to prove itself.
    pub(crate) fn build(&self, state: &NewState) -> Result<(), StateError> {
        self.snapshots.build(&self.snapshot, state).map_err(|e| StateError(e.to_string()))
    }
}
