//! Persists the Raft commit position, so that a restarting member applies the log up to it before serving
//! requests.
//!
//! The state database can be a minute behind after a restart, and the leader's commit index arrives only
//! later. The stored position is a hint: it is written without fsync, and is used only if the log contains
//! that entry. After a power failure it may be stale or missing.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use openraft::LogId;

use super::wire::{decode_log_id, encode_log_id};

const COMMIT_POSITION_FILE_NAME: &str = "committed";
/// Size of the file: a log id followed by its checksum.
const COMMIT_POSITION_FILE_BYTES: usize = 28;

/// The commit position file, next to the log's segments. If the file could not be opened, writes do nothing.
pub(super) struct CommitPositionFile(Option<File>);

impl CommitPositionFile {
    /// Opens or creates the file in `directory`.
    pub(super) fn open(directory: &Path) -> Self {
        let mut options = File::options();
        let file = options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(directory.join(COMMIT_POSITION_FILE_NAME));
        Self(
            file.inspect_err(|error| {
                tracing::warn!(
                    name: "how_far_the_log_is_committed_is_not_noted",
                    %error,
                    "cannot open the Raft commit position file; continuing without it"
                )
            })
            .ok(),
        )
    }

    /// Records `id` as the last committed entry.
    pub(super) fn write(&self, id: &LogId<u64>) {
        let id = encode_log_id(id);
        let checksum = wmall_journal::checksum(&id).to_le_bytes();
        if let Some(file) = &self.0 {
            // A failed write is harmless: it leaves an older position or a bad checksum.
            let _ = file.write_all_at(&[&id[..], &checksum].concat(), 0);
        }
    }

    /// Returns the last recorded position, or `None` if it is missing or corrupt.
    pub(super) fn read(&self) -> Option<LogId<u64>> {
        let mut bytes = [0; COMMIT_POSITION_FILE_BYTES];
        self.0.as_ref()?.read_exact_at(&mut bytes, 0).ok()?;
        let (id, checksum) = bytes.split_first_chunk()?;
        (wmall_journal::checksum(id).to_le_bytes() == *checksum).then(|| decode_log_id(id))
    }
}
