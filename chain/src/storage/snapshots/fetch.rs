//! Fetching a snapshot, from the archive or from another validator.
//!
//! A source is believed in nothing: the checkpoint is signed by validators who are known from the genesis on,
//! the roots of the parts lead to its state root, and each file is checked when it comes. Files that are here
//! already, from an earlier attempt too, are checked alike and not fetched again: no quorum signs the names
//! of files in an index.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use wmall_archive::BadSnapshot;
use wmall_ledger::LightClient;
use wmall_proto::FileId;
use wmall_rbft::PublicKey;

use super::{LocalSnapshot, MAX_PART, Open, SnapshotError, Snapshots};
use crate::fault_point::FaultPoint;

/// A snapshot of which files are still to come.
pub(crate) struct Fetching {
    snapshots: Arc<Snapshots>,
    _open: Open,
    snapshot: Arc<LocalSnapshot>,
    /// Numbers of files, the next one last.
    missing: Vec<usize>,
    /// Peers that have failed to give a file of it. They are asked last for the others.
    pub(crate) set_aside: BTreeSet<PublicKey>,
}

/// The next file of a snapshot.
pub(crate) struct NextFile {
    pub(crate) file: FileId,
    /// Where it is to be written.
    pub(crate) path: PathBuf,
    /// It has no more bytes than these.
    pub(crate) max: u64,
}

/// Reads, checks and hashes on a thread for blocking work.
async fn beside<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.map_err(|e| e.to_string())?
}

impl Fetching {
    /// Begins with a snapshot that leads to a checkpoint of the chain. `client` knows the genesis.
    pub(crate) async fn begin(
        snapshots: Arc<Snapshots>,
        offered: LocalSnapshot,
        client: LightClient,
    ) -> Result<Self, String> {
        beside(move || {
            offered.check(client)?;
            let _open = snapshots.begin();
            let is_missing = |(number, file): &(usize, FileId)| {
                offered.check_file(*number, &snapshots.path(file)).is_err()
            };
            let missing = offered.files().enumerate().filter(is_missing).map(|(number, _)| number).collect();
            Ok(Self { _open, snapshots, snapshot: Arc::new(offered), missing, set_aside: BTreeSet::new() })
        })
        .await
    }

    /// The next file.
    pub(crate) fn next(&self) -> Option<NextFile> {
        let number = *self.missing.last()?;
        let file = self.snapshot.files().nth(number)?;
        let is_part = number < self.snapshot.index.parts.len();
        let max = if is_part { MAX_PART } else { 32 * (self.snapshot.index.sequence.0 + 1) };
        Some(NextFile { file, path: self.snapshots.path(&file).with_extension("fetched"), max })
    }

    /// Returns the number of files that have arrived, and the number of all files.
    pub(crate) fn progress(&self) -> (u64, u64) {
        let all = self.snapshot.files().count() as u64;
        (all - self.missing.len() as u64, all)
    }

    /// Checks the next file, which is written now. One that is wrong is removed.
    pub(crate) async fn written(&mut self) -> Result<(), String> {
        let (Some(next), Some(number)) = (self.next(), self.missing.last().copied()) else { return Ok(()) };
        let (snapshots, snapshot) = (self.snapshots.clone(), self.snapshot.clone());
        beside(move || {
            let kept = keep(&snapshots, (&snapshot, number), &next);
            let _ = fs::remove_file(&next.path);
            kept.map_err(|why| format!("snapshot file {}: {why}", next.file))
        })
        .await?;
        FaultPoint::SnapshotFileKept.reach();
        self.missing.pop();
        Ok(())
    }

    /// Keeps the snapshot, whose files are all here.
    pub(crate) async fn finish(self) -> Result<Arc<LocalSnapshot>, String> {
        let Self { snapshots, snapshot, _open, .. } = self;
        beside(move || {
            snapshots.add((*snapshot).clone()).map_err(|e| e.to_string())?;
            FaultPoint::SnapshotKept.reach();
            snapshots
                .at(snapshot.index.sequence)
                .ok_or_else(|| "the fetched snapshot has been superseded by newer ones".into())
        })
        .await
    }
}

/// Keeps a file if it is the one that was asked for.
fn keep(
    snapshots: &Snapshots,
    (snapshot, number): (&LocalSnapshot, usize),
    next: &NextFile,
) -> Result<(), SnapshotError> {
    snapshots.check_room()?;
    snapshot.check_file(number, &next.path)?;
    if snapshots.keep(&next.path)? != next.file {
        return Err(
            BadSnapshot::Index("the file id in the index does not match the file's content".into()).into()
        );
    }
    Ok(())
}
