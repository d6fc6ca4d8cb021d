//! Opens the state database, or rebuilds it from the newest snapshot if it cannot be trusted. Replaying the
//! Raft log then brings it up to date.

use std::path::Path;

use wmall_kv::{Store, StoreError};
use wmall_runtime::machine::{self, Budget};
use wmall_runtime::view::{Buffered, LsmLimits, LsmStore, OnDisk};
use wmall_state::State;

use crate::raft::{LogStore, SnapshotError, SnapshotFolder};

#[cfg(test)]
mod tests;

/// An error from opening the state database.
#[derive(Debug, thiserror::Error)]
pub enum ViewError {
    /// The state database cannot be created, even in an empty directory.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The newest snapshot cannot be loaded.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The log was purged further than any usable snapshot reaches.
    #[error(
        "the Raft log was purged up to entry {purged}, and no usable snapshot reaches that entry; restore \
         this node's data directory, or remove this member and add it again under a new id"
    )]
    Gap {
        /// Index of the last purged entry.
        purged: u64,
    },
}

/// Sizes the state database's cache, by default to an eighth of the machine's memory, and lets it keep tables open
/// with a quarter of the process's `open_files`.
pub(crate) fn set_limits(data_dir: &Path, cache: Budget, open_files: u64) {
    const MAX_OPEN_TABLES: u64 = 65_536;

    let smallest = LsmLimits::SMALLEST;
    let limits = LsmLimits {
        cache_bytes: cache
            .or(machine::memory_bytes() / 8)
            .max(smallest.cache_bytes),
        open_tables: smallest
            .open_tables
            .max((open_files / 4).min(MAX_OPEN_TABLES) as usize),
    };
    tracing::info!(?limits, "sized the state database's caches");
    LsmStore::set_limits_under(&data_dir.join("view"), limits);
}

/// Opens the state database in the data directory `folder`, rebuilding it if necessary.
pub fn open(folder: &Path, log: &LogStore, snapshots: &SnapshotFolder) -> Result<State, ViewError> {
    let path = folder.join("view");
    let purged = log.last_purged_log_id().map_or(0, |id| id.index);

    if let Some(state) = open_trusted(&path) {
        if state.applied().index() >= purged {
            return Ok(state);
        }
        tracing::warn!(
            name: "the_view_is_older_than_the_log_reaches_rebuilding_it_from_the_newest_snapshot",
            "the state database is older than the start of the Raft log; rebuilding it from the newest \
             snapshot"
        );
    }

    rebuild(&path, purged, snapshots)
}

/// Creates an empty key-value store at `path`, of the kind that backs a node's state database.
pub(crate) fn create_empty(path: &Path) -> Result<Box<dyn Store>, StoreError> {
    Ok(Box::new(Buffered::new(LsmStore::create_anew(path)?)))
}

/// Like [`create_empty`], with a write buffer that is large enough to replay a long log quickly.
pub(crate) fn create_for_restore(path: &Path) -> Result<Box<dyn Store>, StoreError> {
    Ok(Box::new(Buffered::write_back(LsmStore::create_anew(path)?)))
}

fn open_trusted(path: &Path) -> Option<State> {
    let store = LsmStore::open_trusted(path)?;
    State::open(Box::new(Buffered::new(store)))
        .inspect_err(|e| {
            tracing::warn!(
                name: "the_view_is_damaged",
                %e,
                "the state database is damaged; rebuilding it"
            )
        })
        .ok()
}

fn rebuild(path: &Path, purged: u64, snapshots: &SnapshotFolder) -> Result<State, ViewError> {
    let state = State::open(create_empty(path)?)?;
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
