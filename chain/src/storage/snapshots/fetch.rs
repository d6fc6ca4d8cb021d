//! Tracks and verifies the download of a snapshot from the archive or from a peer.
//!
//! The source is not trusted. The checkpoint's signatures are verified from the genesis, the parts' roots
//! must combine to its state root, and each file is verified on arrival. Files that are already present, such
//! as those of an earlier attempt, are not fetched again. They are still verified, because the file ids in an
//! index are not signed.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use wmall_archive::BadSnapshot;
use wmall_ledger::LightClient;
use wmall_proto::FileId;
use wmall_rbft::PublicKey;

use super::{
    LocalSnapshot, MAX_FETCHED_PART_BYTES, SnapshotError, Snapshots, UnfinishedSnapshotGuard,
};
use crate::fault_point::FaultPoint;

/// A snapshot download in progress.
pub(crate) struct SnapshotDownload {
    snapshots: Arc<Snapshots>,
    _open: UnfinishedSnapshotGuard,
    snapshot: Arc<LocalSnapshot>,
    /// Positions of the missing files in `LocalSnapshot::files`. The last one is fetched next.
    missing: Vec<usize>,
    /// Peers that failed to deliver a file of this snapshot. They are tried last for the remaining files.
    pub(crate) failed_peers: BTreeSet<PublicKey>,
}

/// The next snapshot file to download.
pub(crate) struct NextSnapshotFile {
    pub(crate) file: FileId,
    /// Temporary path to write the file to.
    pub(crate) path: PathBuf,
    /// Maximum size of the file, in bytes.
    pub(crate) max_bytes: u64,
}

/// Runs file I/O, verification or hashing on a blocking thread.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    wmall_tasks::blocking(work)
        .await
        .map_err(|e| e.to_string())?
}

impl SnapshotDownload {
    /// Verifies the offered index and checkpoint, and finds the files that are missing locally. `client` must
    /// trust the genesis validators.
    pub(crate) async fn begin(
        snapshots: Arc<Snapshots>,
        offered: LocalSnapshot,
        client: LightClient,
    ) -> Result<Self, String> {
        run_blocking(move || {
            offered.verify_from_genesis(client)?;

            let _open = snapshots.register_unfinished_snapshot();
            let is_missing = |(number, file): &(usize, FileId)| {
                offered
                    .check_file(*number, &snapshots.file_path(file))
                    .is_err()
            };
            let missing = offered
                .file_ids()
                .enumerate()
                .filter(is_missing)
                .map(|(number, _)| number)
                .collect();

            Ok(Self {
                _open,
                snapshots,
                snapshot: Arc::new(offered),
                missing,
                failed_peers: BTreeSet::new(),
            })
        })
        .await
    }

    /// Returns the next file to download, or `None` if all are present.
    pub(crate) fn next_missing_file(&self) -> Option<NextSnapshotFile> {
        let number = *self.missing.last()?;
        let file = self.snapshot.file_ids().nth(number)?;
        let is_part = number < self.snapshot.index.parts.len();
        let max = if is_part {
            MAX_FETCHED_PART_BYTES
        } else {
            32 * (self.snapshot.index.sequence.0 + 1)
        };

        Some(NextSnapshotFile {
            file,
            path: self.snapshots.file_path(&file).with_extension("fetched"),
            max_bytes: max,
        })
    }

    /// Returns the number of files that have arrived, and the number of all files.
    pub(crate) fn progress(&self) -> (u64, u64) {
        let all = self.snapshot.file_ids().count() as u64;
        (all - self.missing.len() as u64, all)
    }

    /// Verifies and keeps the file that the caller has written for [`Self::next_missing_file`]. Deletes it if it is
    /// invalid.
    pub(crate) async fn accept_file(&mut self) -> Result<(), String> {
        let (Some(next), Some(number)) = (self.next_missing_file(), self.missing.last().copied())
        else {
            return Ok(());
        };

        let snapshots = self.snapshots.clone();
        let snapshot = self.snapshot.clone();
        run_blocking(move || {
            let kept = verify_and_keep_file(&snapshots, &snapshot, number, &next);
            let _ = fs::remove_file(&next.path);
            kept.map_err(|why| format!("snapshot file {}: {why}", next.file))
        })
        .await?;

        FaultPoint::SnapshotFileKept.reach();
        self.missing.pop();
        Ok(())
    }

    /// Adds the completed snapshot to the local snapshots.
    pub(crate) async fn finish(self) -> Result<Arc<LocalSnapshot>, String> {
        let Self {
            snapshots,
            snapshot,
            _open,
            ..
        } = self;
        run_blocking(move || {
            snapshots
                .add((*snapshot).clone())
                .map_err(|e| e.to_string())?;
            FaultPoint::SnapshotKept.reach();
            snapshots
                .snapshot_at_height(snapshot.index.sequence)
                .ok_or_else(|| "the fetched snapshot has been superseded by newer ones".into())
        })
        .await
    }
}

/// Verifies that a downloaded file is the requested one, and moves it into place.
fn verify_and_keep_file(
    snapshots: &Snapshots,
    snapshot: &LocalSnapshot,
    number: usize,
    next: &NextSnapshotFile,
) -> Result<(), SnapshotError> {
    snapshots.check_can_write()?;
    snapshot.check_file(number, &next.path)?;
    if snapshots.sync_and_rename_to_file_id(&next.path)? != next.file {
        return Err(BadSnapshot::Index(
            "the file id in the index does not match the file's content".into(),
        )
        .into());
    }
    Ok(())
}
