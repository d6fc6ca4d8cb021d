//! Manages the state snapshots in the data directory. The two newest are kept.
//!
//! A snapshot is used to restore this validator's state, is written to the archive, and is served to peers
//! that catch up. Files are named by their content, so snapshots share identical files. The index is written
//! last, when all files are durable. A snapshot without an index is ignored.

mod fetch;
mod opening;
mod succeed;
mod take;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufReader, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use bincode::{Decode, Encode};
use wmall_archive::{
    BadSnapshot, Leaf, MAX_PART_BYTES, SnapshotIndex, SnapshotPart, check_history,
};
use wmall_ledger::{CertifiedCheckpoint, LightClient, StateError, decode, encode};
use wmall_proto::FileId;
use wmall_rbft::{Digest, Sequence, Zip215};
use wmall_runtime::folder::write_durably;
use wmall_runtime::volume::free_bytes;

use super::block_log::BlockLog;
use super::file_id::file_id;
use super::state::{LedgerState, ReplacementState};
use crate::error::RunError;

pub(crate) use self::fetch::{NextSnapshotFile, SnapshotDownload};
pub(crate) use self::opening::SuccessorOpeningState;
pub(crate) use self::succeed::InheritedSnapshot;
pub use self::succeed::{SuccessionError, check_succession, succeed};
pub(crate) use self::take::take;

/// Number of snapshots that are kept.
const SNAPSHOTS_KEPT: usize = 2;
const INDEX_EXTENSION: &str = "index";
/// Size of the read buffer for a history file, in leaves.
const HISTORY_LEAVES_PER_READ_BUFFER: usize = 1 << 15;
/// The largest part that is fetched from a peer or the archive. A part is loaded into memory whole. Version 1
/// snapshots can have larger parts, which only the validator that wrote them can load.
pub(crate) const MAX_FETCHED_PART_BYTES: u64 = 512 << 20;
/// Free space, in bytes, that snapshots leave on the volume for the logs.
pub(crate) const DISK_BYTES_RESERVED_FOR_LOGS: u64 = 2 << 30;

/// A snapshot's index, with the certified checkpoints that prove it from the genesis.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LocalSnapshot {
    pub(crate) index: SnapshotIndex,
    /// The checkpoint whose state the snapshot holds.
    pub(crate) checkpoint: CertifiedCheckpoint,
    /// The last checkpoint of each earlier epoch, in order.
    pub(crate) ends: Vec<CertifiedCheckpoint>,
}

impl LocalSnapshot {
    /// Returns the ids of the snapshot's files: the parts in order, then the history.
    pub(crate) fn file_ids(&self) -> impl Iterator<Item = FileId> + '_ {
        self.index
            .parts
            .iter()
            .map(|part| part.file)
            .chain([self.index.history])
    }

    fn index_file_name(&self) -> String {
        format!("{:020}.{INDEX_EXTENSION}", self.index.sequence.0)
    }

    /// Verifies the index against its checkpoint, and the checkpoint's signatures by following the validator
    /// sets from the genesis. `client` must trust the genesis validators.
    fn verify_from_genesis(&self, mut client: LightClient) -> Result<(), String> {
        let wrong = |why: &dyn std::fmt::Display| format!("snapshot verification failed: {why}");
        for end in &self.ends {
            if !end.is_last_of_its_epoch() {
                return Err(wrong(
                    &"a checkpoint listed as the end of an epoch does not end it",
                ));
            }
            client.follow(end, &Zip215).map_err(|e| wrong(&e))?;
        }

        client
            .check(&self.checkpoint, &Zip215)
            .map_err(|e| wrong(&e))?;
        self.index
            .check(&self.checkpoint.checkpoint)
            .map_err(|e| wrong(&e))
    }

    /// Verifies the file at `path` against the checkpoint. `number` is its position in [`Self::file_ids`].
    fn check_file(&self, number: usize, path: &Path) -> Result<(), SnapshotError> {
        if number < self.index.parts.len() {
            return self.read_part(number, path).map(drop);
        }
        Ok(check_history(
            read_history_file_leaves(path)?,
            &self.checkpoint.checkpoint,
        )?)
    }

    fn read_part(&self, number: usize, path: &Path) -> Result<Vec<Leaf>, SnapshotError> {
        Ok(self.index.read_part(number, &fs::read(path)?)?)
    }
}

/// Streams the leaves of a history file.
fn read_history_file_leaves(path: &Path) -> std::io::Result<impl Iterator<Item = Digest> + use<>> {
    let mut file = BufReader::with_capacity(32 * HISTORY_LEAVES_PER_READ_BUFFER, File::open(path)?);
    Ok(std::iter::from_fn(move || {
        let mut leaf = [0; 32];
        file.read_exact(&mut leaf).ok().map(|()| Digest(leaf))
    }))
}

/// An error in taking, reading or verifying a snapshot.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    /// An I/O error in the snapshot directory.
    #[error("I/O error in the snapshot directory: {0}")]
    Io(#[from] std::io::Error),
    /// The state database failed.
    #[error(transparent)]
    State(#[from] StateError),
    /// The block index failed.
    #[error(transparent)]
    Store(#[from] wmall_kv::StoreError),
    /// The block log failed.
    #[error("{0}")]
    Blocks(#[from] RunError),
    /// The snapshot does not match its checkpoint.
    #[error(transparent)]
    Bad(#[from] BadSnapshot),
}

/// The snapshot directory and the snapshots in it.
pub(crate) struct Snapshots {
    directory: PathBuf,
    /// Interval between snapshots, in blocks.
    interval: u64,
    /// A snapshot stores the state in several files, called parts. A part larger than this many
    /// bytes is split.
    pub(crate) part_bytes: usize,
    /// The complete snapshots, oldest first.
    known: Mutex<Vec<Arc<LocalSnapshot>>>,
    /// Number of snapshots being taken or fetched. No index lists their files yet.
    unfinished: AtomicUsize,
    /// The thread that is taking a snapshot, or that took the last one.
    taking: Mutex<Option<JoinHandle<()>>>,
    /// Tells the snapshot thread to abort.
    is_interrupted: AtomicBool,
    /// After a failure, the lowest height at which to try the next snapshot.
    not_before: AtomicU64,
}

/// A guard that protects the files of an unfinished snapshot from cleanup, since no index lists them yet.
pub(crate) struct UnfinishedSnapshotGuard(Arc<Snapshots>);

impl Drop for UnfinishedSnapshotGuard {
    fn drop(&mut self) {
        self.0.unfinished.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Snapshots {
    /// Opens or creates the snapshot directory. Keeps the files of an unfinished fetch, so that it can
    /// resume.
    pub(crate) fn open(directory: &Path, every: u64) -> Result<Self, SnapshotError> {
        fs::create_dir_all(directory)?;
        Self::open_read_only(directory, every)
    }

    /// Loads the snapshot indexes in `directory` without modifying it.
    pub(crate) fn open_read_only(directory: &Path, every: u64) -> Result<Self, SnapshotError> {
        let mut known = Vec::new();
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            if path.extension().is_some_and(|end| end == INDEX_EXTENSION) {
                match decode::<LocalSnapshot>(&fs::read(&path)?) {
                    Ok(snapshot) => known.push(Arc::new(snapshot)),
                    Err(error) => {
                        tracing::warn!(
                            name: "a_snapshot_is_damaged",
                            path = %path.display(), %error,
                            "ignoring a snapshot with a corrupt index"
                        )
                    }
                }
            }
        }

        known.sort_by_key(|snapshot| snapshot.index.sequence);
        Ok(Self {
            directory: directory.to_path_buf(),
            interval: every.max(1),
            part_bytes: MAX_PART_BYTES,
            known: Mutex::new(known),
            unfinished: AtomicUsize::new(0),
            taking: Mutex::default(),
            is_interrupted: AtomicBool::new(false),
            not_before: AtomicU64::new(0),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<LocalSnapshot>>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns all snapshots, oldest first.
    pub(crate) fn all(&self) -> Vec<Arc<LocalSnapshot>> {
        self.lock().clone()
    }

    pub(crate) fn newest(&self) -> Option<Arc<LocalSnapshot>> {
        self.lock().last().cloned()
    }

    /// Returns the snapshot of the checkpoint at `sequence`.
    pub(crate) fn snapshot_at_height(&self, sequence: Sequence) -> Option<Arc<LocalSnapshot>> {
        self.lock()
            .iter()
            .find(|snapshot| snapshot.index.sequence == sequence)
            .cloned()
    }

    /// Returns the first block after the oldest snapshot. Later blocks must be kept, so that the current state
    /// can be rebuilt from each snapshot.
    ///
    /// Returns `None` unless there are [`SNAPSHOTS_KEPT`] snapshots whose parts exist and are small enough to fetch.
    pub(crate) fn first_block_to_retain(&self) -> Option<Sequence> {
        let fits = |part: &SnapshotPart| {
            fs::metadata(self.file_path(&part.file))
                .is_ok_and(|m| m.len() <= MAX_FETCHED_PART_BYTES)
        };
        let are_usable = self
            .all()
            .iter()
            .all(|snapshot| snapshot.index.parts.iter().all(fits));
        self.oldest_snapshot_height()
            .filter(|_| are_usable)
            .map(Sequence::next)
    }

    /// Returns the height of the oldest snapshot, or `None` while there are fewer than [`SNAPSHOTS_KEPT`].
    pub(crate) fn oldest_snapshot_height(&self) -> Option<Sequence> {
        let known = self.lock();
        known
            .first()
            .filter(|_| known.len() >= SNAPSHOTS_KEPT)
            .map(|oldest| oldest.index.sequence)
    }

    /// Returns the lowest height that a snapshot must have to be worth restoring, for a validator
    /// whose last block is `head`. The snapshot must be more than half a snapshot interval ahead of
    /// `head`.
    pub(crate) fn min_height_worth_restoring(&self, head: Sequence) -> Sequence {
        Sequence(head.0.saturating_add(self.interval / 2).saturating_add(1))
    }

    /// Whether a snapshot is due at the stable checkpoint `stable`. All validators choose the same
    /// checkpoints, and so produce the same files, unless one has missed a checkpoint.
    pub(crate) fn is_due(&self, stable: Sequence) -> bool {
        let newest = self.newest().map_or(0, |newest| newest.index.sequence.0);
        let is_next = stable.0 > newest && stable.0 / self.interval > newest / self.interval;
        is_next && stable.0 >= self.not_before.load(Ordering::Relaxed) && !self.is_taking_snapshot()
    }

    /// Rounds a height down to a multiple of the snapshot interval.
    pub(crate) fn start_of_interval(&self, height: Sequence) -> Sequence {
        Sequence(height.0 / self.interval * self.interval)
    }

    /// Whether a snapshot is being taken.
    pub(crate) fn is_taking_snapshot(&self) -> bool {
        let taking = self.taking.lock().unwrap_or_else(PoisonError::into_inner);
        taking.as_ref().is_some_and(|taking| !taking.is_finished())
    }

    /// Runs `take` on a dedicated thread. If it fails, the next attempt waits a quarter of the snapshot
    /// interval.
    pub(crate) fn take_in_background(
        self: &Arc<Self>,
        at: Sequence,
        take: impl FnOnce() -> Result<(), SnapshotError> + Send + 'static,
    ) -> std::io::Result<()> {
        let this = self.clone();
        let work = move || match take() {
            Ok(()) => tracing::info!(
                name: "a_snapshot_of_the_state_is_taken",
                height = %at,
                "took a state snapshot"
            ),
            Err(error) => {
                tracing::warn!(
                    name: "failed_to_take_a_snapshot_of_the_state",
                    %error, height = %at,
                    "cannot take a state snapshot"
                );
                this.not_before
                    .store(at.0 + this.interval / 4, Ordering::Relaxed);
            }
        };

        let thread = std::thread::Builder::new()
            .name("snapshot".into())
            .spawn(work)?;
        *self.taking.lock().unwrap_or_else(PoisonError::into_inner) = Some(thread);
        Ok(())
    }

    /// Aborts the snapshot in progress, if any, and waits for its thread. Call this before replacing or
    /// closing the state that the thread reads.
    pub(crate) fn abort_snapshot_in_progress(&self) {
        let taking = self
            .taking
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();

        self.is_interrupted.store(true, Ordering::Relaxed);
        // A panic in the thread has already been reported.
        taking.into_iter().for_each(|taking| drop(taking.join()));
        self.is_interrupted.store(false, Ordering::Relaxed);
    }

    /// Fails if writing must stop, because the snapshot was interrupted or the volume is nearly full.
    pub(crate) fn check_can_write(&self) -> std::io::Result<()> {
        if self.is_interrupted.load(Ordering::Relaxed) {
            return Err(ErrorKind::Interrupted.into());
        }
        if free_bytes(&self.directory)? < DISK_BYTES_RESERVED_FOR_LOGS {
            Err(ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }

    /// Registers an unfinished snapshot. Cleanup spares its files while the guard is held.
    pub(crate) fn register_unfinished_snapshot(self: &Arc<Self>) -> UnfinishedSnapshotGuard {
        self.unfinished.fetch_add(1, Ordering::Relaxed);
        UnfinishedSnapshotGuard(self.clone())
    }

    /// Returns the local path of a snapshot file.
    pub(crate) fn file_path(&self, file: &FileId) -> PathBuf {
        self.directory.join(file.to_string())
    }

    /// Whether a file belongs to a retained snapshot, and so may be served to peers.
    pub(crate) fn has_file(&self, file: &FileId) -> bool {
        self.lock()
            .iter()
            .any(|snapshot| snapshot.file_ids().any(|known| known == *file))
    }

    /// Syncs the file at `path` and renames it to its file id.
    fn sync_and_rename_to_file_id(&self, path: &Path) -> Result<FileId, SnapshotError> {
        let file = File::open(path)?;
        file.sync_all()?;
        let id = file_id(BufReader::new(file))?;
        fs::rename(path, self.file_path(&id))?;
        Ok(id)
    }

    /// Writes and syncs a part, unless a file with its id already exists.
    fn write_part_if_missing(&self, bytes: &[u8]) -> Result<FileId, SnapshotError> {
        let id = file_id(bytes)?;
        if !self.file_path(&id).exists() {
            self.check_can_write()?;
            let path = self.directory.join("part.new");
            let mut file = File::create(&path)?;
            file.write_all(bytes)?;
            file.sync_all()?;
            fs::rename(path, self.file_path(&id))?;
        }
        Ok(id)
    }

    /// Adds a snapshot whose files are all present, and deletes the oldest snapshots beyond [`SNAPSHOTS_KEPT`].
    pub(crate) fn add(&self, snapshot: LocalSnapshot) -> Result<(), SnapshotError> {
        // This also syncs the directory, which makes the renames of the snapshot's files durable.
        write_durably(
            &self.directory,
            &snapshot.index_file_name(),
            &encode(&snapshot),
            0o644,
        )?;

        {
            let mut known = self.lock();
            known.retain(|other| other.index.sequence != snapshot.index.sequence);
            known.push(Arc::new(snapshot));
            known.sort_by_key(|snapshot| snapshot.index.sequence);
            let too_many = known.len().saturating_sub(SNAPSHOTS_KEPT);
            known.drain(..too_many);
        }

        Ok(self.remove_unused_files()?)
    }

    /// Discards an unusable snapshot by deleting its index.
    pub(crate) fn discard_snapshot(&self, sequence: Sequence) -> Result<(), SnapshotError> {
        self.lock()
            .retain(|snapshot| snapshot.index.sequence != sequence);
        match fs::remove_file(
            self.directory
                .join(format!("{:020}.{INDEX_EXTENSION}", sequence.0)),
        ) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Deletes the files that belong to no complete snapshot. Does nothing if another snapshot
    /// besides the caller's is being taken or fetched, because no index lists that snapshot's files
    /// yet.
    fn remove_unused_files(&self) -> std::io::Result<()> {
        if self.unfinished.load(Ordering::Relaxed) > 1 {
            return Ok(());
        }

        let mut kept = BTreeSet::new();
        for snapshot in self.lock().iter() {
            kept.insert(snapshot.index_file_name());
            kept.extend(snapshot.file_ids().map(|file| file.to_string()));
        }

        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            if !entry
                .file_name()
                .to_str()
                .is_some_and(|name| kept.contains(name))
            {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    /// Reads and verifies a part. Deletes it if it is invalid, so that it can be fetched again.
    fn read_verified_part(
        &self,
        snapshot: &LocalSnapshot,
        number: usize,
    ) -> Result<Vec<Leaf>, SnapshotError> {
        let part = snapshot
            .index
            .parts
            .get(number)
            .ok_or(BadSnapshot::Part(number))?;
        let path = self.file_path(&part.file);

        let leaves = snapshot.read_part(number, &path);
        if matches!(leaves, Err(SnapshotError::Bad(_))) {
            let _ = fs::remove_file(&path);
        }
        leaves
    }

    /// Verifies each part of a snapshot and adds its leaves to `state`.
    pub(crate) fn add_parts_to_state(
        &self,
        snapshot: &LocalSnapshot,
        state: &ReplacementState,
    ) -> Result<(), SnapshotError> {
        for number in 0..snapshot.index.parts.len() {
            state.add_leaves(self.read_verified_part(snapshot, number)?)?;
        }
        Ok(())
    }

    /// Replaces `state` with the state of a snapshot. Used at start-up.
    pub(crate) fn restore_into_state(
        &self,
        snapshot: &LocalSnapshot,
        state: &mut LedgerState,
    ) -> Result<(), SnapshotError> {
        let new = state.begin_replacement_state()?;
        self.add_parts_to_state(snapshot, &new)?;
        state.replace(new, &snapshot.checkpoint, &snapshot.ends)?;
        state.delete_replaced_state();
        Ok(())
    }

    /// Streams the leaves of a snapshot's history, without verifying them.
    fn read_history_leaves(
        &self,
        snapshot: &LocalSnapshot,
    ) -> Result<impl Iterator<Item = Digest> + use<>, SnapshotError> {
        Ok(read_history_file_leaves(
            &self.file_path(&snapshot.index.history),
        )?)
    }

    /// Whether a snapshot's history contains the local block at `height`.
    pub(crate) fn history_contains_local_block(
        &self,
        snapshot: &LocalSnapshot,
        blocks: &BlockLog,
        height: Sequence,
    ) -> Result<bool, SnapshotError> {
        check_history(
            self.read_history_leaves(snapshot)?,
            &snapshot.checkpoint.checkpoint,
        )?;
        Ok(self.read_history_leaves(snapshot)?.nth(height.0 as usize)
            == Some(blocks.history_leaf_at(height)?))
    }

    /// Streams the history leaves of the newest snapshot whose history file verifies.
    pub(crate) fn newest_verified_history_leaves(
        &self,
    ) -> Option<impl Iterator<Item = Digest> + use<>> {
        self.all().into_iter().rev().find_map(|snapshot| {
            check_history(
                self.read_history_leaves(&snapshot).ok()?,
                &snapshot.checkpoint.checkpoint,
            )
            .ok()?;
            self.read_history_leaves(&snapshot).ok()
        })
    }

    /// Makes the block log continue after a snapshot, with the history needed to prove all earlier blocks.
    pub(crate) fn restart_block_log_after(
        &self,
        snapshot: &LocalSnapshot,
        blocks: &BlockLog,
    ) -> Result<(), SnapshotError> {
        check_history(
            self.read_history_leaves(snapshot)?,
            &snapshot.checkpoint.checkpoint,
        )?;
        Ok(blocks
            .restart_after_block(snapshot.index.sequence, self.read_history_leaves(snapshot)?)?)
    }
}
