//! Notices that another program has deleted or moved the files of an open disk.
//!
//! Reads and scrubs use open handles, so they would succeed until the next start, and the pieces would count as stable.

use std::io;
use std::sync::atomic::Ordering;

use wmall_journal::IoFault;

use super::DiskStore;
use crate::disk::superblock::{FormatError, Superblock};

/// Average number of segments listed per check. A disk with n times as many lists its directory at every nth check.
const SEGMENTS_LISTED_PER_CHECK: usize = 1000;

impl DiskStore {
    /// Restores deleted segments. Marks the disk as failed if that is impossible, or if its directory no longer holds
    /// the disk. Blocking.
    pub(crate) fn check_files(&self) {
        if self.stats.has_failed() {
            return;
        }

        let interval = 1 + self.journal.segments().len() / SEGMENTS_LISTED_PER_CHECK;
        let is_due = self
            .file_checks
            .fetch_add(1, Ordering::Relaxed)
            .is_multiple_of(interval as u64);
        let restored = self.check_superblock().and_then(|()| match is_due {
            true => self.journal.restore_deleted_files(),
            false => Ok(Vec::new()),
        });
        match restored {
            Ok(segments) if segments.is_empty() => {}
            Ok(segments) => tracing::error!(
                name: "deleted_segments_restored",
                disk = %self.name, ?segments,
                "another program deleted segment files of this disk; they were restored"
            ),
            Err(error) if IoFault::of(&error) == IoFault::Process => {}
            Err(error) => {
                tracing::error!(
                    name: "disk_files_missing",
                    %error, disk = %self.name,
                    "the disk's files are missing or damaged, and cannot be restored"
                );
                self.stats.mark_failed();
            }
        }
    }

    /// Fails unless the directory holds this disk. Segments must not be restored into another disk.
    fn check_superblock(&self) -> io::Result<()> {
        match Superblock::load(&self.config.path) {
            Ok(found) if found.incarnation == self.superblock.incarnation => Ok(()),
            Ok(_) => Err(io::Error::other("the directory holds another disk")),
            Err(FormatError::NotFormatted(path)) => Err(io::Error::other(format!(
                "{path} holds no disk; was it deleted or unmounted?"
            ))),
            Err(FormatError::Io { source, .. }) => Err(source),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}
