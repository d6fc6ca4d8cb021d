//! A copy of the modules' tables on disk, on which an audit checks the invariants while blocks execute.

use std::cell::OnceCell;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use wmall_archive::Leaf;
use wmall_kv::{Changes, Store};
use wmall_ledger::{Key, State, StateError};
use wmall_runtime::view::{LsmStore, OnDisk};
use wmall_runtime::volume::free_bytes;

const AUDIT_COPY_DIRECTORY: &str = "audit";
/// Prefix that separates the copied keys from the database's own keys.
const COPIED_KEY_PREFIX: &[u8] = b"s";
/// Memory overhead of one entry in bytes, excluding its value.
const ENTRY_OVERHEAD_BYTES: usize = 96;
const WRITE_BATCH_BYTES: usize = 32 << 20;
/// Maximum bytes that an invariant check may load in one range read.
const MAX_READ_BYTES: usize = 256 << 20;
const ENTRIES_PER_SCAN: usize = 256;
/// Free disk space below which copying fails, so that enough remains for a snapshot.
const MIN_FREE_DISK_BYTES: u64 =
    crate::storage::snapshots::DISK_BYTES_RESERVED_FOR_LOGS + (1 << 30);

fn audit_error(why: impl std::fmt::Display) -> StateError {
    StateError(format!("cannot audit the state: {why}"))
}

/// The copy's directory, which is deleted on drop.
struct ScratchDirectory(PathBuf);

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

pub(super) struct AuditCopy {
    /// Declared before `_directory`, so that the database is closed before its directory is
    /// deleted.
    store: LsmStore,
    _directory: ScratchDirectory,
    /// The first error in reading the copy. The audit checks this field, so that it does not
    /// mistake a failed read for a broken invariant.
    pub(super) failure: OnceCell<StateError>,
}

impl AuditCopy {
    /// Deletes the copy left behind by a crash during an audit.
    pub(super) fn remove_stale_copy(data_dir: &Path) {
        drop(ScratchDirectory(data_dir.join(AUDIT_COPY_DIRECTORY)));
    }

    pub(super) fn write(
        data_dir: &Path,
        pages: impl Iterator<Item = Result<Vec<Leaf>, StateError>>,
    ) -> Result<Self, StateError> {
        let directory = ScratchDirectory(data_dir.join(AUDIT_COPY_DIRECTORY));
        std::fs::create_dir_all(&directory.0).map_err(audit_error)?;
        let store = LsmStore::create_anew(&directory.0.join("tables")).map_err(audit_error)?;

        let mut changes = Changes::new();
        let mut bytes = 0;
        for page in pages {
            for (key, value) in page? {
                bytes += ENTRY_OVERHEAD_BYTES + value.len();
                changes.insert([COPIED_KEY_PREFIX, &key].concat(), Some(value));
            }

            if bytes >= WRITE_BATCH_BYTES {
                if free_bytes(data_dir).map_err(audit_error)? < MIN_FREE_DISK_BYTES {
                    return Err(audit_error(
                        "the validator's disk has no room for a copy; free some space",
                    ));
                }
                store
                    .apply(&std::mem::take(&mut changes))
                    .map_err(audit_error)?;
                bytes = 0;
            }
        }

        store.apply(&changes).map_err(audit_error)?;
        Ok(Self {
            store,
            _directory: directory,
            failure: OnceCell::new(),
        })
    }

    fn record_read_error(&self, why: impl std::fmt::Display) -> StateError {
        self.failure.get_or_init(|| audit_error(why)).clone()
    }
}

impl State for AuditCopy {
    fn get(&self, key: &Key) -> Result<Option<Vec<u8>>, StateError> {
        self.store
            .get(&[COPIED_KEY_PREFIX, key].concat())
            .map_err(|why| self.record_read_error(why))
    }

    fn entries(&self, keys: RangeInclusive<Key>, max: usize) -> Result<Vec<Leaf>, StateError> {
        // `Store::scan` excludes the key that it starts from, so read the first key of the range
        // separately.
        let mut after = *keys.start();
        let first = self.get(&after)?.filter(|_| max > 0 && !keys.is_empty());
        let mut found = Vec::from_iter(first.map(|value| (after, value)));

        let mut bytes = 0;
        while found.len() < max {
            let page = self.store.scan(
                COPIED_KEY_PREFIX,
                Some(&[COPIED_KEY_PREFIX, &after].concat()),
                ENTRIES_PER_SCAN.min(max - found.len()),
            );
            let page = page.map_err(|why| self.record_read_error(why))?;
            if page.is_empty() {
                break;
            }

            for (key, value) in page {
                after = key[COPIED_KEY_PREFIX.len()..]
                    .try_into()
                    .map_err(|why| self.record_read_error(why))?;
                if !keys.contains(&after) {
                    return Ok(found);
                }
                bytes += ENTRY_OVERHEAD_BYTES + value.len();
                found.push((after, value));
            }
            if bytes > MAX_READ_BYTES {
                return Err(
                    self.record_read_error("a table of products or of open items exceeds 256 MiB")
                );
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn copy_reads_like_the_state_and_leaves_nothing() {
        let key =
            |number: u16| Key::try_from([&[0; 30], &number.to_be_bytes()[..]].concat()).unwrap();
        let state = BTreeMap::from_iter((0..700).map(|n| (key(2 * n), n.to_le_bytes().to_vec())));
        let directory = tempfile::tempdir().unwrap();
        let copy = AuditCopy::write(
            directory.path(),
            state.clone().into_iter().map(|leaf| Ok(vec![leaf])),
        )
        .unwrap();

        for (first, last) in [(0, 2000), (1, 1200), (4, 4), (5, 5), (1398, 1500)] {
            for max in [0, 1, ENTRIES_PER_SCAN + 2, usize::MAX] {
                let keys = key(first)..=key(last);
                assert_eq!(copy.entries(keys.clone(), max), state.entries(keys, max));
            }
        }

        drop(copy);
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
