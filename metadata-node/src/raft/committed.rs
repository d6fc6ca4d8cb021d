//! How far the log was known to be committed: a member that starts applies as much before it answers.
//!
//! Its view may lie a minute behind, and the leader says only later how far it has come. The mark is a hint:
//! it is written without an fsync, and holds only for an entry that the log has. After a power cut it may be
//! older, or gone.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use openraft::LogId;

use super::wire::{decode_log_id, encode_log_id};

const NAME: &str = "committed";
/// A log id, and its checksum.
const BYTES: usize = 28;

/// The mark, in a file beside the log's segments. Without the file nothing is noted.
pub(super) struct CommittedMark(Option<File>);

impl CommittedMark {
    /// Opens it, or makes one.
    pub(super) fn open(folder: &Path) -> Self {
        let mut options = File::options();
        let file = options.read(true).write(true).create(true).truncate(false).open(folder.join(NAME));
        Self(
            file.inspect_err(|error| tracing::warn!(%error, "cannot open the Raft commit position file; continuing without it"))
                .ok(),
        )
    }

    /// Notes an entry.
    pub(super) fn write(&self, id: &LogId<u64>) {
        let id = encode_log_id(id);
        let checksum = wmall_journal::checksum(&id).to_le_bytes();
        if let Some(file) = &self.0 {
            // A failure leaves an older mark, or one whose checksum is wrong.
            let _ = file.write_all_at(&[&id[..], &checksum].concat(), 0);
        }
    }

    /// The entry that was noted last.
    pub(super) fn read(&self) -> Option<LogId<u64>> {
        let mut bytes = [0; BYTES];
        self.0.as_ref()?.read_exact_at(&mut bytes, 0).ok()?;
        let (id, checksum) = bytes.split_first_chunk()?;
        (wmall_journal::checksum(id).to_le_bytes() == *checksum).then(|| decode_log_id(id))
    }
}
