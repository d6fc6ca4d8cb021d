//! Backup and restore of the metadata. A backup is a file in the format of a Raft snapshot. It is written on
//! demand or on a schedule, can be verified offline, and is restored into an empty node. The leader also keeps backups
//! on the data nodes (`ship.rs`, `fetch.rs`).
//!
//! A restored cluster starts a new incarnation: no data is deleted until an operator has reviewed the
//! cluster, and data nodes reconcile everything they store (`State::begin_again`).

mod encrypted;
mod fetch;
mod restore;
mod ship;
mod watch;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::io::AsyncReadExt;
use tracing::Instrument;
use wmall_proto::rpc::{Response, SnapshotInfo};
use wmall_proto::{ErrorCode, RpcError};
use wmall_traces::Frame;
use wmall_transport::Replier;

use crate::config::BackupConfig;

pub use encrypted::decrypt_snapshot;
pub use fetch::{RestoredMetadata, StoredBackups};
pub(crate) use ship::{BackupShipper, ShippedBackups};
pub(crate) use watch::BackupStatusTracker;

pub use self::restore::{RestoreError, restore, verify};
use crate::leader::ClusterClock;
use crate::raft::{SnapshotError, SnapshotFolder};
use wmall_state::State;

/// Size in bytes of each read and send when streaming a snapshot.
const STREAM_PART_BYTES: usize = 1 << 20;

/// Writes and lists this metadata node's snapshot files.
pub(crate) struct Backups {
    pub(crate) member: String,
    pub(crate) snapshots: Arc<SnapshotFolder>,
    pub(crate) config: Option<BackupConfig>,
}

/// A temporary snapshot file that is deleted on drop.
pub(crate) struct TempSnapshot(PathBuf);

impl Drop for TempSnapshot {
    fn drop(&mut self) {
        // A failure is harmless: leftover files are removed at the next start.
        let _ = fs::remove_file(&self.0);
    }
}

impl TempSnapshot {
    /// Streams the file as the body of a `Response::Snapshot`.
    pub(crate) async fn send(&self, replier: &mut Replier) -> Result<(), RpcError> {
        let mut file = tokio::fs::File::open(&self.0)
            .await
            .map_err(RpcError::internal)?;
        let length = file.metadata().await.map_err(RpcError::internal)?.len();
        replier.start(Response::Snapshot { length }).await?;

        loop {
            let mut part = Vec::with_capacity(STREAM_PART_BYTES);
            let read = (&mut file)
                .take(STREAM_PART_BYTES as u64)
                .read_to_end(&mut part)
                .await;
            if read.map_err(RpcError::internal)? == 0 {
                return Ok(());
            }
            replier.write(Bytes::from(part)).await?;
        }
    }
}

impl Backups {
    /// Writes a snapshot of the current state to a new temporary file.
    pub(crate) async fn export(&self, state: Arc<State>) -> Result<TempSnapshot, RpcError> {
        let _frame = Frame::enter("writing a snapshot");
        let snapshots = self.snapshots.clone();
        let exported = wmall_tasks::blocking(move || {
            let path = snapshots.temporary_export_path(wmall_runtime::random::bytes());
            let exported = TempSnapshot(path);
            snapshots.write(&state, &exported.0).map(|_| exported)
        });
        exported
            .await
            .map_err(RpcError::internal)?
            .map_err(RpcError::internal)
    }

    /// Lists this member's Raft snapshots and the files in its backup directory.
    pub(crate) fn list(&self) -> Result<Vec<SnapshotInfo>, RpcError> {
        let mut all = Vec::new();
        let dirs = [
            (Some(self.snapshots.folder()), false),
            (self.config.as_ref().map(|c| &*c.dir), true),
        ];

        for (folder, backup) in dirs {
            let Some(folder) = folder else { continue };
            for path in snapshot_files(folder).map_err(RpcError::internal)? {
                let Ok(meta) = fs::metadata(&path) else {
                    continue;
                };

                let written = meta
                    .modified()
                    .ok()
                    .and_then(|t| t.duration_since(std::time::UNIX_EPOCH).ok());
                all.push(SnapshotInfo {
                    member: self.member.clone(),
                    name: path
                        .file_name()
                        .unwrap_or_default()
                        .to_string_lossy()
                        .into_owned(),
                    backup,
                    bytes: meta.len(),
                    written_ms: written.map_or(0, |d| d.as_millis() as u64),
                });
            }
        }
        Ok(all)
    }
}

/// Returns the snapshot files in a directory, oldest first. A missing directory counts as empty.
pub(crate) fn snapshot_files(dir: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(paths),
        entries => entries?,
    };

    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|e| e == "snap") {
            paths.push(path);
        }
    }

    paths.sort();
    Ok(paths)
}

/// Interval between scans of the backup directory.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The pause between two backup verifications, as a multiple of the time that the previous
/// verification took.
const VERIFY_PAUSE_FACTOR: u32 = 20;

/// Writes backups on schedule until aborted. In between, scans the backup directory and verifies existing
/// backups. A failure is logged and recorded in `watch`, and a later round retries. With `sealing_identity`, the
/// backups are encrypted.
pub(crate) async fn run_backup_schedule(
    config: BackupConfig,
    sealing_identity: Option<PathBuf>,
    member: String,
    (state, snapshots): (Arc<State>, Arc<SnapshotFolder>),
    clock: Arc<ClusterClock>,
    watch: Arc<BackupStatusTracker>,
) {
    let _frame = Frame::enter("backups");
    let every = Duration::from_millis(config.every_ms.max(1000));
    let every_ms = every.as_millis() as u64;
    watch.record_task_start(every_ms);

    let mut last_attempt = Instant::now();
    let mut failed = false;
    let mut last_verified = None;
    let mut next_verification = Instant::now();
    loop {
        tokio::time::sleep(POLL_INTERVAL.min(every)).await;

        let dir = config.dir.clone();
        let own = member.clone();
        let scan = wmall_tasks::blocking(move || newest_backup_ms(&dir, &own));
        let newest = scan
            .await
            .map_err(|e| e.to_string())
            .and_then(|newest| newest.map_err(|e| e.to_string()));
        watch.record_scan(newest.clone());

        if next_verification <= Instant::now() {
            let begun = Instant::now();
            let task = wmall_traces::task("backup verification", None, None);
            last_verified =
                verify_next_backup(&config.dir, &member, last_verified, &snapshots, &watch)
                    .instrument(task)
                    .await;
            next_verification = Instant::now() + begun.elapsed() * VERIFY_PAUSE_FACTOR;
        }

        let since_try = (last_attempt.elapsed().as_millis() as u64, failed);
        let is_due = watch::is_backup_due(
            every_ms,
            clock.now_ms(),
            newest.unwrap_or_default(),
            since_try,
        );
        if !is_due || clock.awaits_first_reading() {
            continue;
        }

        let config = config.clone();
        let sealing_identity = sealing_identity.clone();
        let member = member.clone();
        let state = state.clone();
        let snapshots = snapshots.clone();
        let now_ms = clock.now_ms();
        let task = wmall_traces::task("backup", None, None);
        let writing = move || {
            task.in_scope(|| {
                backup_once(
                    &config,
                    sealing_identity.as_deref(),
                    &member,
                    &state,
                    &snapshots,
                    now_ms,
                )
            })
        };
        let written = wmall_tasks::blocking(writing).await;
        let written = written
            .map_err(|e| e.to_string())
            .and_then(|w| w.map_err(|e| format_error_chain(&e)));

        last_attempt = Instant::now();
        failed = written.is_err();
        match &written {
            Ok(path) => tracing::info!(
                name: "a_backup_was_written",
                path = %path.display(),
                "backup written"
            ),
            Err(error) => tracing::error!(
                name: "no_backup_could_be_written",
                %error,
                "cannot write a backup"
            ),
        }
        watch.record_write(written.map(|_| now_ms));
    }
}

/// Verifies this member's next backup after `last`, wrapping around, so that corruption is found while other
/// backups still exist. Returns the file that was checked.
async fn verify_next_backup(
    dir: &Path,
    member: &str,
    last: Option<PathBuf>,
    snapshots: &Arc<SnapshotFolder>,
    watch: &BackupStatusTracker,
) -> Option<PathBuf> {
    let dir = dir.to_path_buf();
    let member = member.to_string();
    let snapshots = snapshots.clone();
    let reading = wmall_tasks::blocking(move || {
        let files = member_backups(&dir, &member).ok()?;
        let next = files
            .iter()
            .find(|file| Some(*file) > last.as_ref())
            .or(files.first())
            .cloned();
        let checked = next.map(|file| {
            (
                snapshots
                    .verify_backup_file(&file)
                    .map_err(|e| format_error_chain(&e)),
                file,
            )
        });
        Some((files, checked))
    });
    let (files, checked) = reading.await.ok()??;

    let name = |file: &PathBuf| {
        file.file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    };
    watch.clear_damage_if_file_deleted(|damaged| files.iter().any(|file| name(file) == damaged));

    let (outcome, file) = checked?;
    // A file that has disappeared in the meantime was pruned, not damaged.
    if outcome.is_ok() || file.exists() {
        watch.record_verification(name(&file), outcome);
    }
    Some(file)
}

/// Formats an error together with its chain of causes.
fn format_error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |e| e.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

/// Returns the backups that `member` wrote, oldest first.
fn member_backups(dir: &Path, member: &str) -> std::io::Result<Vec<PathBuf>> {
    let mut files = snapshot_files(dir)?;
    files.retain(|file| parse_backup_name(file).is_some_and(|(_, own)| own == member));
    Ok(files)
}

/// Returns the cluster time, in milliseconds, of the newest backup of `member`.
///
/// A missing directory is not an error, since the first backup creates it. A file in its place is an error.
fn newest_backup_ms(dir: &Path, member: &str) -> std::io::Result<Option<u64>> {
    Ok(member_backups(dir, member)?
        .iter()
        .filter_map(|file| parse_backup_name(file))
        .map(|(at, _)| at)
        .max())
}

/// Parses the timestamp and member name from a file name chosen by `backup_once`.
fn parse_backup_name(file: &Path) -> Option<(u64, &str)> {
    // Member names may contain dashes too.
    let mut parts = file.file_stem()?.to_str()?.splitn(3, '-');
    let at = parts.next()?;
    let member = parts.nth(1)?;
    Some((at.parse().ok()?, member))
}

/// Returns the files to delete so that the newest `keep` remain. Each member's newest backup is always kept,
/// because the member schedules its next backup from it.
fn files_to_prune(files: &[PathBuf], keep: usize) -> Vec<&PathBuf> {
    let mut members = BTreeSet::new();
    let newest_first = files.iter().rev().enumerate();
    let gone = newest_first.filter(|(n, file)| {
        let is_members_newest =
            parse_backup_name(file).is_some_and(|(_, member)| members.insert(member));
        *n >= keep && !is_members_newest
    });
    gone.map(|(_, file)| file).collect()
}

/// Writes one backup, prunes old ones and returns the new file's path.
///
/// Members may share a directory, so the file name includes the member's name. The file gets its final name
/// only after it has been verified.
///
/// The snapshot is written to the local volume first and then copied. Otherwise a hung directory, such as a
/// mount whose server is down, would stall the scan of the state database and thereby block applying Raft
/// entries.
fn backup_once(
    config: &BackupConfig,
    sealing_identity: Option<&Path>,
    member: &str,
    state: &State,
    snapshots: &SnapshotFolder,
    now_ms: u64,
) -> Result<PathBuf, SnapshotError> {
    let local = TempSnapshot(snapshots.temporary_export_path(wmall_runtime::random::bytes()));
    let meta = snapshots.write(state, &local.0)?;

    fs::create_dir_all(&config.dir)?;
    let temporary = config.dir.join(format!("{member}.new"));
    let copied = match sealing_identity {
        Some(identity_dir) => {
            snapshots.verify_snapshot_file(&local.0)?;
            encrypted::encrypt(identity_dir, &local.0, &temporary)
        }
        None => copy_and_sync(&local.0, &temporary),
    };
    let written = copied
        .map_err(Into::into)
        .and_then(|()| snapshots.verify_backup_file(&temporary));
    // On a full volume, a partial file would take up space that the next attempt needs.
    written.inspect_err(|_| drop(fs::remove_file(&temporary)))?;

    let index = meta.last_log_id.map_or(0, |id| id.index);
    // Name the file by cluster time. If this member's own clock had been wrong for a while, the newest file
    // could sort as the oldest.
    let name = format!("{now_ms:013}-{index:020}-{member}.snap");
    drop(local);
    let path = config.dir.join(name);
    fs::rename(&temporary, &path)?;
    File::open(&config.dir)?.sync_all()?;

    let files = snapshot_files(&config.dir)?;
    for old in files_to_prune(&files, config.keep.max(1)) {
        // Another member that shares the directory may have deleted it already.
        match fs::remove_file(old) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
    }
    Ok(path)
}

/// Copies a file, and syncs the copy.
fn copy_and_sync(from: &Path, to: &Path) -> std::io::Result<()> {
    let mut from = File::open(from)?;
    let mut to = File::create(to)?;
    std::io::copy(&mut from, &mut to)?;
    to.sync_all()
}

impl From<SnapshotError> for RpcError {
    fn from(error: SnapshotError) -> Self {
        RpcError::new(ErrorCode::Internal, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_backup_is_found_per_member() {
        let folder = tempfile::tempdir().unwrap();
        let newest = |member| newest_backup_ms(folder.path(), member).ok();
        assert_eq!(newest("metadata-1"), Some(None));

        for (at, member) in [
            (7, "metadata-1"),
            (9, "metadata-1"),
            (11, "other-metadata-1"),
            (12, "metadata-2"),
        ] {
            std::fs::write(
                folder
                    .path()
                    .join(format!("{at:013}-{:020}-{member}.snap", 5)),
                "x",
            )
            .unwrap();
        }
        std::fs::write(folder.path().join("metadata-1.new"), "x").unwrap();

        assert_eq!(
            (newest("metadata-1"), newest("metadata-3")),
            (Some(Some(9)), Some(None))
        );
        assert_eq!(
            newest_backup_ms(&folder.path().join("gone"), "metadata-1").ok(),
            Some(None)
        );
        assert!(
            newest_backup_ms(&folder.path().join("metadata-1.new"), "metadata-1").is_err(),
            "a file in its place"
        );
    }

    #[test]
    fn backup_leaves_no_temporary_files() {
        let folder = tempfile::tempdir().unwrap();
        let state = State::open(Box::new(wmall_kv::MemoryStore::default())).unwrap();
        let snapshots = SnapshotFolder::open(&folder.path().join("snapshots"), [1; 16]).unwrap();
        let config = |dir: &str| BackupConfig {
            dir: folder.path().join(dir),
            every_ms: 1000,
            keep: 2,
            reserve_bytes: 0,
        };
        let files = |dir: &Path| fs::read_dir(dir).unwrap().count();

        let path = backup_once(
            &config("backups"),
            None,
            "metadata-1",
            &state,
            &snapshots,
            7,
        )
        .unwrap();
        assert!(snapshots.verify_snapshot_file(&path).is_ok());
        assert_eq!(
            (
                files(&folder.path().join("backups")),
                files(snapshots.folder())
            ),
            (1, 0)
        );

        // Unwritable directories: a file is in place of the directory, or a directory in place of the
        // temporary file.
        fs::write(folder.path().join("file"), "x").unwrap();
        fs::create_dir_all(folder.path().join("taken/metadata-1.new")).unwrap();
        for dir in ["file", "taken"] {
            assert!(backup_once(&config(dir), None, "metadata-1", &state, &snapshots, 8).is_err());
            assert_eq!(files(snapshots.folder()), 0, "{dir}");
        }
    }

    #[test]
    fn pruning_keeps_the_newest_backup_of_each_member() {
        let file =
            |at: u64, member: &str| PathBuf::from(format!("{at:013}-{:020}-{member}.snap", at));
        let files = [
            file(1, "m-1"),
            file(2, "m-2"),
            file(3, "m-2"),
            file(4, "m-3"),
            file(5, "m-3"),
        ];

        assert_eq!(files_to_prune(&files, 2), [&files[1]]);
        assert_eq!(files_to_prune(&files, 9), Vec::<&PathBuf>::new());
        assert_eq!(
            newest_backup_ms(Path::new("/nowhere"), "m-1").unwrap(),
            None
        );
    }
}
