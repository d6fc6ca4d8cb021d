//! Snapshots of the state, in the validator's folder: the two newest.
//!
//! A snapshot restores this validator's state, is archived, and is served to validators that come back. Files
//! are named by their content, so snapshots share equal files. The index is written last, when all files are
//! durable; a snapshot without an index is ignored.

mod fetch;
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
use wmall_archive::{BadSnapshot, Leaf, MAX_PART_BYTES, SnapshotIndex, SnapshotPart, check_history};
use wmall_ledger::{CertifiedCheckpoint, LightClient, StateError, decode, encode};
use wmall_proto::FileId;
use wmall_rbft::{Digest, Sequence, Zip215};
use wmall_runtime::folder::write_durably;
use wmall_runtime::volume::free_bytes;

use super::block_log::BlockLog;
use super::file_id::file_id;
use super::state::{LedgerState, NewState};
use crate::error::RunError;

pub(crate) use self::fetch::{Fetching, NextFile};
pub(crate) use self::succeed::Inherited;
pub use self::succeed::{SuccessionError, check_succession, succeed};
pub(crate) use self::take::take;

/// Snapshots that are kept.
const KEPT: usize = 2;
const INDEX: &str = "index";
/// Leaves of the history that are read at once.
const LEAVES: usize = 1 << 15;
/// The largest part that is fetched from a peer or the archive. A part is loaded into memory whole. Version 1
/// snapshots can have larger parts, which only the validator that wrote them can load.
pub(crate) const MAX_PART: u64 = 512 << 20;
/// Bytes of the volume that snapshots leave free: the logs need them.
pub(crate) const RESERVED: u64 = 2 << 30;

/// A snapshot with all that leads to it from the genesis.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LocalSnapshot {
    pub(crate) index: SnapshotIndex,
    /// Its checkpoint.
    pub(crate) checkpoint: CertifiedCheckpoint,
    /// The ends of the epochs before, in order.
    pub(crate) ends: Vec<CertifiedCheckpoint>,
}

impl LocalSnapshot {
    /// All its files: the parts in order, then the history.
    pub(crate) fn files(&self) -> impl Iterator<Item = FileId> + '_ {
        self.index.parts.iter().map(|part| part.file).chain([self.index.history])
    }

    fn name(&self) -> String {
        format!("{:020}.{INDEX}", self.index.sequence.0)
    }

    /// Holds the index against the signatures of validators, who are known from the genesis on: `client`
    /// knows those of the genesis.
    fn check(&self, mut client: LightClient) -> Result<(), String> {
        let wrong = |why: &dyn std::fmt::Display| format!("snapshot verification failed: {why}");
        for end in &self.ends {
            if !end.is_last_of_its_epoch() {
                return Err(wrong(&"a checkpoint listed as the end of an epoch does not end it"));
            }
            client.follow(end, &Zip215).map_err(|e| wrong(&e))?;
        }
        client.check(&self.checkpoint, &Zip215).map_err(|e| wrong(&e))?;
        self.index.check(&self.checkpoint.checkpoint).map_err(|e| wrong(&e))
    }

    /// Checks that a file has the content that the checkpoint wants of this one of [`Self::files`].
    fn check_file(&self, number: usize, path: &Path) -> Result<(), SnapshotError> {
        if number < self.index.parts.len() {
            return self.read_part(number, path).map(drop);
        }
        Ok(check_history(read_history(path)?, &self.checkpoint.checkpoint)?)
    }

    fn read_part(&self, number: usize, path: &Path) -> Result<Vec<Leaf>, SnapshotError> {
        Ok(self.index.read_part(number, &fs::read(path)?)?)
    }
}

/// The leaves in a file of the history.
fn read_history(path: &Path) -> std::io::Result<impl Iterator<Item = Digest> + use<>> {
    let mut file = BufReader::with_capacity(32 * LEAVES, File::open(path)?);
    Ok(std::iter::from_fn(move || {
        let mut leaf = [0; 32];
        file.read_exact(&mut leaf).ok().map(|()| Digest(leaf))
    }))
}

/// Why there is no snapshot, or why it can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
    /// The folder.
    #[error("I/O error in the snapshot directory: {0}")]
    Io(#[from] std::io::Error),
    /// The state.
    #[error(transparent)]
    State(#[from] StateError),
    /// The index of the block log.
    #[error(transparent)]
    Store(#[from] wmall_kv::StoreError),
    /// The block log.
    #[error("{0}")]
    Blocks(#[from] RunError),
    /// It is not what its checkpoint says.
    #[error(transparent)]
    Bad(#[from] BadSnapshot),
}

/// The folder.
pub(crate) struct Snapshots {
    directory: PathBuf,
    /// Blocks from one to the next.
    every: u64,
    /// The size above which a part is split.
    pub(crate) part_bytes: usize,
    /// The newest last.
    known: Mutex<Vec<Arc<LocalSnapshot>>>,
    /// Snapshots that are being taken or fetched, whose files no index names yet.
    open: AtomicUsize,
    /// The thread that takes one.
    taking: Mutex<Option<JoinHandle<()>>>,
    /// That thread is to give up.
    is_interrupted: AtomicBool,
    /// The next one is not taken before this block, since the last one failed.
    not_before: AtomicU64,
}

/// Work on a snapshot whose files no index names yet. They stay as long as it is held.
pub(crate) struct Open(Arc<Snapshots>);

impl Drop for Open {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Snapshots {
    /// Opens the folder. Files of an unfinished fetch stay, so that it can go on.
    pub(crate) fn open(directory: &Path, every: u64) -> Result<Self, SnapshotError> {
        fs::create_dir_all(directory)?;
        Self::read(directory, every)
    }

    /// Reads a folder and changes nothing in it.
    pub(crate) fn read(directory: &Path, every: u64) -> Result<Self, SnapshotError> {
        let mut known = Vec::new();
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            if path.extension().is_some_and(|end| end == INDEX) {
                match decode::<LocalSnapshot>(&fs::read(&path)?) {
                    Ok(snapshot) => known.push(Arc::new(snapshot)),
                    Err(error) => {
                        tracing::warn!(path = %path.display(), %error, "ignoring a snapshot with a corrupt index")
                    }
                }
            }
        }
        known.sort_by_key(|snapshot| snapshot.index.sequence);
        Ok(Self {
            directory: directory.to_path_buf(),
            every: every.max(1),
            part_bytes: MAX_PART_BYTES,
            known: Mutex::new(known),
            open: AtomicUsize::new(0),
            taking: Mutex::default(),
            is_interrupted: AtomicBool::new(false),
            not_before: AtomicU64::new(0),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Arc<LocalSnapshot>>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// All of them, the newest last.
    pub(crate) fn all(&self) -> Vec<Arc<LocalSnapshot>> {
        self.lock().clone()
    }

    /// The newest one.
    pub(crate) fn newest(&self) -> Option<Arc<LocalSnapshot>> {
        self.lock().last().cloned()
    }

    /// That of a checkpoint.
    pub(crate) fn at(&self, sequence: Sequence) -> Option<Arc<LocalSnapshot>> {
        self.lock().iter().find(|snapshot| snapshot.index.sequence == sequence).cloned()
    }

    /// Returns the first block after the oldest snapshot. Later blocks must be kept, so that the current state
    /// can be rebuilt from each snapshot.
    ///
    /// Returns `None` unless there are [`KEPT`] snapshots whose parts exist and are small enough to fetch.
    pub(crate) fn needed_from(&self) -> Option<Sequence> {
        let fits =
            |part: &SnapshotPart| fs::metadata(self.path(&part.file)).is_ok_and(|m| m.len() <= MAX_PART);
        let are_usable = self.all().iter().all(|snapshot| snapshot.index.parts.iter().all(fits));
        self.oldest().filter(|_| are_usable).map(Sequence::next)
    }

    /// The block of the oldest snapshot. None while there are fewer than [`KEPT`].
    pub(crate) fn oldest(&self) -> Option<Sequence> {
        let known = self.lock();
        known.first().filter(|_| known.len() >= KEPT).map(|oldest| oldest.index.sequence)
    }

    /// The first block whose snapshot spares a validator that is at `head` many blocks.
    pub(crate) fn first_of_use(&self, head: Sequence) -> Sequence {
        Sequence(head.0.saturating_add(self.every / 2).saturating_add(1))
    }

    /// Whether one is to be taken at a stable checkpoint. Validators answer alike, so that they have the same
    /// files, unless one of them has missed a checkpoint.
    pub(crate) fn is_due(&self, stable: Sequence) -> bool {
        let newest = self.newest().map_or(0, |newest| newest.index.sequence.0);
        let is_next = stable.0 > newest && stable.0 / self.every > newest / self.every;
        is_next && stable.0 >= self.not_before.load(Ordering::Relaxed) && !self.is_taking()
    }

    /// Whether one is being taken.
    pub(crate) fn is_taking(&self) -> bool {
        let taking = self.taking.lock().unwrap_or_else(PoisonError::into_inner);
        taking.as_ref().is_some_and(|taking| !taking.is_finished())
    }

    /// Takes one on a thread of its own. After a failure the next one waits for some blocks.
    pub(crate) fn take_beside(
        self: &Arc<Self>,
        at: Sequence,
        take: impl FnOnce() -> Result<(), SnapshotError> + Send + 'static,
    ) -> std::io::Result<()> {
        let this = self.clone();
        let work = move || match take() {
            Ok(()) => tracing::info!(height = %at, "took a state snapshot"),
            Err(error) => {
                tracing::warn!(%error, height = %at, "cannot take a state snapshot");
                this.not_before.store(at.0 + this.every / 4, Ordering::Relaxed);
            }
        };
        let thread = std::thread::Builder::new().name("snapshot".into()).spawn(work)?;
        *self.taking.lock().unwrap_or_else(PoisonError::into_inner) = Some(thread);
        Ok(())
    }

    /// Has a snapshot that is being taken given up, and waits for that: the state that it reads is about to
    /// go.
    pub(crate) fn interrupt(&self) {
        let taking = self.taking.lock().unwrap_or_else(PoisonError::into_inner).take();
        self.is_interrupted.store(true, Ordering::Relaxed);
        // A thread that has panicked has said so.
        taking.into_iter().for_each(|taking| drop(taking.join()));
        self.is_interrupted.store(false, Ordering::Relaxed);
    }

    /// Fails if nothing more is to be written: a snapshot is given up, or the volume is nearly full.
    pub(crate) fn check_room(&self) -> std::io::Result<()> {
        if self.is_interrupted.load(Ordering::Relaxed) {
            return Err(ErrorKind::Interrupted.into());
        }
        if free_bytes(&self.directory)? < RESERVED { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    /// Begins work on a snapshot.
    pub(crate) fn begin(self: &Arc<Self>) -> Open {
        self.open.fetch_add(1, Ordering::Relaxed);
        Open(self.clone())
    }

    /// The place of a file.
    pub(crate) fn path(&self, file: &FileId) -> PathBuf {
        self.directory.join(file.to_string())
    }

    /// Whether a file is part of a snapshot that is kept, and may be handed out.
    pub(crate) fn has(&self, file: &FileId) -> bool {
        self.lock().iter().any(|snapshot| snapshot.files().any(|known| known == *file))
    }

    /// Makes a written file durable, under the name of its content.
    fn keep(&self, path: &Path) -> Result<FileId, SnapshotError> {
        let file = File::open(path)?;
        file.sync_all()?;
        let id = file_id(BufReader::new(file))?;
        fs::rename(path, self.path(&id))?;
        Ok(id)
    }

    /// Keeps a part. One that is there already is left as it is.
    fn keep_part(&self, bytes: &[u8]) -> Result<FileId, SnapshotError> {
        let id = file_id(bytes)?;
        if !self.path(&id).exists() {
            self.check_room()?;
            let path = self.directory.join("part.new");
            let mut file = File::create(&path)?;
            file.write_all(bytes)?;
            file.sync_all()?;
            fs::rename(path, self.path(&id))?;
        }
        Ok(id)
    }

    /// Adds a snapshot whose files are all here, and lets go of the oldest.
    pub(crate) fn add(&self, snapshot: LocalSnapshot) -> Result<(), SnapshotError> {
        // The files were renamed: this syncs the folder, and so them as well.
        write_durably(&self.directory, &snapshot.name(), &encode(&snapshot), 0o644)?;
        {
            let mut known = self.lock();
            known.retain(|other| other.index.sequence != snapshot.index.sequence);
            known.push(Arc::new(snapshot));
            known.sort_by_key(|snapshot| snapshot.index.sequence);
            let too_many = known.len().saturating_sub(KEPT);
            known.drain(..too_many);
        }
        Ok(self.tidy()?)
    }

    /// Forgets a snapshot that can't be used.
    pub(crate) fn forget(&self, sequence: Sequence) -> Result<(), SnapshotError> {
        self.lock().retain(|snapshot| snapshot.index.sequence != sequence);
        match fs::remove_file(self.directory.join(format!("{:020}.{INDEX}", sequence.0))) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Removes files that belong to no snapshot, unless others than the caller are at work on one.
    fn tidy(&self) -> std::io::Result<()> {
        if self.open.load(Ordering::Relaxed) > 1 {
            return Ok(());
        }
        let mut kept = BTreeSet::new();
        for snapshot in self.lock().iter() {
            kept.insert(snapshot.name());
            kept.extend(snapshot.files().map(|file| file.to_string()));
        }
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            if !entry.file_name().to_str().is_some_and(|name| kept.contains(name)) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    /// Reads a part of a snapshot. One whose leaves are others is removed, so that it is fetched anew.
    fn part(&self, snapshot: &LocalSnapshot, number: usize) -> Result<Vec<Leaf>, SnapshotError> {
        let part = snapshot.index.parts.get(number).ok_or(BadSnapshot::Part(number))?;
        let path = self.path(&part.file);
        let leaves = snapshot.read_part(number, &path);
        if matches!(leaves, Err(SnapshotError::Bad(_))) {
            let _ = fs::remove_file(&path);
        }
        leaves
    }

    /// Builds the state of a snapshot from its parts, each of which has to prove itself.
    pub(crate) fn build(&self, snapshot: &LocalSnapshot, state: &NewState) -> Result<(), SnapshotError> {
        for number in 0..snapshot.index.parts.len() {
            state.add(self.part(snapshot, number)?)?;
        }
        Ok(())
    }

    /// Puts the state of a snapshot in the place of another one, at a start.
    pub(crate) fn load(
        &self,
        snapshot: &LocalSnapshot,
        state: &mut LedgerState,
    ) -> Result<(), SnapshotError> {
        let new = state.begin_new()?;
        self.build(snapshot, &new)?;
        state.replace(new, (&snapshot.checkpoint, &snapshot.ends))?;
        state.tidy();
        Ok(())
    }

    /// The leaves of the history up to a snapshot.
    fn history(
        &self,
        snapshot: &LocalSnapshot,
    ) -> Result<impl Iterator<Item = Digest> + use<>, SnapshotError> {
        Ok(read_history(&self.path(&snapshot.index.history))?)
    }

    /// Whether a snapshot's history contains the local block at `height`.
    pub(crate) fn extends(
        &self,
        snapshot: &LocalSnapshot,
        blocks: &BlockLog,
        height: Sequence,
    ) -> Result<bool, SnapshotError> {
        check_history(self.history(snapshot)?, &snapshot.checkpoint.checkpoint)?;
        Ok(self.history(snapshot)?.nth(height.0 as usize) == Some(blocks.leaf(height)?))
    }

    /// The leaves of the history up to the newest snapshot that has them all.
    pub(crate) fn newest_history(&self) -> Option<impl Iterator<Item = Digest> + use<>> {
        self.all().into_iter().rev().find_map(|snapshot| {
            check_history(self.history(&snapshot).ok()?, &snapshot.checkpoint.checkpoint).ok()?;
            self.history(&snapshot).ok()
        })
    }

    /// Has the block log go on behind a snapshot, with the proofs of all blocks before it.
    pub(crate) fn begin_log(&self, snapshot: &LocalSnapshot, blocks: &BlockLog) -> Result<(), SnapshotError> {
        check_history(self.history(snapshot)?, &snapshot.checkpoint.checkpoint)?;
        Ok(blocks.begin_behind(snapshot.index.sequence, self.history(snapshot)?)?)
    }
}
