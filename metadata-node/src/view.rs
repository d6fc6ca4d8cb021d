//! Opening the view: as it is if it can be trusted, else anew from the newest snapshot. The Raft log
//! brings it from there to the present.

use std::path::Path;

use wmall_kv::{Store, StoreError};
use wmall_runtime::view::{Buffered, LsmStore, OnDisk};
use wmall_state::State;

use crate::raft::{LogStore, SnapshotError, SnapshotFolder};

#[cfg(test)]
mod tests;

/// Why there is no state.
#[derive(Debug, thiserror::Error)]
pub enum ViewError {
    /// The map can't be made even in an empty folder.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The newest snapshot can't be loaded.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The log below this entry is gone, and no snapshot reaches it.
    #[error(
        "the Raft log was purged up to entry {purged}, and no usable snapshot reaches that entry; restore \
         this node's data directory, or remove this member and add it again under a new id"
    )]
    Gap {
        /// Index of the last entry that is gone.
        purged: u64,
    },
}

/// Opens the state of a node.
pub fn open(folder: &Path, log: &LogStore, snapshots: &SnapshotFolder) -> Result<State, ViewError> {
    let path = folder.join("view");
    let purged = log.purged().map_or(0, |id| id.index);
    if let Some(state) = open_trusted(&path) {
        if state.applied().index() >= purged {
            return Ok(state);
        }
        tracing::warn!(
            "the state database is older than the start of the Raft log; rebuilding it from the newest \
             snapshot"
        );
    }
    rebuild(&path, purged, snapshots)
}

/// Makes an empty map in this folder, of the kind that a node keeps its state in.
pub(crate) fn anew(path: &Path) -> Result<Box<dyn Store>, StoreError> {
    Ok(Box::new(Buffered::new(LsmStore::create_anew(path)?)))
}

fn open_trusted(path: &Path) -> Option<State> {
    let store = LsmStore::open_trusted(path)?;
    State::open(Box::new(Buffered::new(store)))
        .inspect_err(|e| tracing::warn!(%e, "the state database is damaged; rebuilding it"))
        .ok()
}

fn rebuild(path: &Path, purged: u64, snapshots: &SnapshotFolder) -> Result<State, ViewError> {
    let state = State::open(anew(path)?)?;
    let mut reached = 0;
    if let Some((meta, file)) = snapshots.newest()? {
        snapshots.restore(&file, &state)?;
        reached = meta.last_log_id.map_or(0, |id| id.index);
    }
    if reached < purged {
        return Err(ViewError::Gap { purged });
    }
    Ok(state)
}
