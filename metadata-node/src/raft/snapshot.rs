//! Snapshot files: the entire state at one log index, verified by a hash before use.
//!
//! The layout is in `FORMAT.md`. A file is written under a temporary name, fsynced and renamed, and its
//! directory is fsynced. Only then is openraft told about it and allowed to purge the log entries it covers.

mod streams;

use schemars::JsonSchema;
use std::fs::{self, File};
use std::io::BufRead;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use openraft::SnapshotMeta;
use tokio::sync::watch;
use wmall_kv::StoreError;

use wmall_state::{Audit, Auditor, State};

use self::streams::{HashingStream, SyncingFile};
use super::position::{log_id_to_openraft, membership_to_openraft};
use super::transfers::{SnapshotTransfers, with_progress_reports};
use crate::types::Member;

const MAGIC: &[u8; 8] = b"WMALLSNP";
const ENCRYPTED_MAGIC: &[u8; 8] = b"WMALLBAK";
const SNAPSHOT_FORMAT_VERSION: u32 = 5;
const VERSION_OF_FORMAT_1: u32 = 3;
/// Key length that marks the end of the key-value pairs. No real key is this long.
const END_OF_PAIRS_MARKER: u32 = u32::MAX;
/// Maximum accepted length of a key or value, in bytes.
const MAX_KEY_OR_VALUE_BYTES: u32 = 64 << 20;
/// Number of bytes at the end of a file that are searched for the Raft metadata.
const MAX_TRAILER_BYTES: u64 = 64 << 10;
/// Size of the read and write buffers. BLAKE3 is fast only on long inputs.
const BUFFER_BYTES: usize = 256 << 10;
/// Number of snapshots to keep.
const SNAPSHOTS_KEPT: usize = 2;
/// Name of the last snapshot that failed its verification.
const DAMAGED_FILE_NAME: &str = "damaged";

pub(crate) type RaftSnapshotMeta = SnapshotMeta<u64, Member>;

/// An error from writing or reading a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// An I/O error on the snapshot file.
    #[error("cannot read or write a snapshot file")]
    Io(#[from] io::Error),
    /// An error from the state database.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The file is corrupt or truncated.
    #[error("snapshot {path} is damaged: {why}")]
    Damaged {
        /// Path of the snapshot file.
        path: String,
        /// What is wrong with the file.
        why: &'static str,
    },
    /// The file is in format 1, written by the first release.
    #[error(
        "snapshot {path} was written by the first release (format 1); use `wmall migrate` to copy a \
         cluster of that release"
    )]
    Format1 {
        /// Path of the snapshot file.
        path: String,
    },
    /// The snapshot belongs to another cluster.
    #[error("snapshot {path} belongs to another cluster")]
    WrongCluster {
        /// Path of the snapshot file.
        path: String,
    },
}

/// The directory that holds a member's Raft snapshots.
pub struct SnapshotFolder {
    folder: PathBuf,
    cluster: [u8; 16],
    /// Index of the newest durable snapshot. `None` after a received snapshot has failed to install.
    published: watch::Sender<Option<u64>>,
    pub(crate) transfers: SnapshotTransfers,
    /// Held while a snapshot is built.
    building: Mutex<()>,
    /// Bytes of snapshots that have been read or written, as a measure of progress.
    processed: AtomicU64,
}

impl SnapshotFolder {
    /// Opens the directory and removes temporary files left by a crash.
    pub fn open(folder: &Path, cluster: [u8; 16]) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.extension().is_some_and(|e| e == "new") {
                fs::remove_file(path)?;
            }
        }

        let opened = Self {
            folder: folder.to_path_buf(),
            cluster,
            published: watch::Sender::new(None),
            transfers: SnapshotTransfers::default(),
            building: Mutex::default(),
            processed: AtomicU64::new(0),
        };

        let reached = opened
            .list()?
            .iter()
            .filter_map(|path| log_index_from_file_name(path))
            .max();
        opened.published.send_replace(Some(reached.unwrap_or(0)));
        Ok(opened)
    }

    /// Subscribes to the index of the newest durable snapshot. The value becomes `None` if a received
    /// snapshot fails to install.
    pub fn watch_published_index(&self) -> watch::Receiver<Option<u64>> {
        self.published.subscribe()
    }

    /// Signals that a received snapshot failed to install, so that nothing keeps waiting for it.
    pub fn signal_install_failure(&self) {
        self.published.send_replace(None);
    }

    /// Runs `work`, and reports progress to its caller while snapshots are being read or written.
    pub(crate) async fn with_progress<T>(&self, work: impl Future<Output = T>) -> T {
        with_progress_reports(work, || self.processed.load(Ordering::Relaxed)).await
    }

    fn record_progress(&self, bytes: usize) {
        self.processed.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Passes all bytes of `from` to `to`, and records the progress.
    fn copy_with_progress(
        &self,
        from: impl Read,
        mut to: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut from = BufReader::with_capacity(BUFFER_BYTES, from);
        while let bytes @ [_, ..] = from.fill_buf()? {
            let length = bytes.len();
            to(bytes)?;
            from.consume(length);
            self.record_progress(length);
        }
        Ok(())
    }

    /// Returns the size of the snapshot at a log index, if it exists.
    pub(super) fn size(&self, index: u64) -> Option<u64> {
        Some(fs::metadata(self.folder.join(file_name(index))).ok()?.len())
    }

    /// Verifies the snapshot at a log index. If it is damaged, sets it aside and returns true.
    pub(super) fn discard_if_damaged(&self, index: u64) -> bool {
        let path = self.folder.join(file_name(index));
        let Err(error @ SnapshotError::Damaged { .. }) = self.verify_snapshot_file(&path) else {
            return false;
        };

        let is_set_aside = fs::rename(path, self.folder.join(DAMAGED_FILE_NAME)).is_ok();
        tracing::error!(name: "snapshot_damaged", %error, is_set_aside, "replacing a damaged snapshot");
        true
    }

    /// Opens the newest snapshot without verifying its contents. Takes a new one if it is missing or unreadable.
    pub(super) fn open_or_take_snapshot(
        &self,
        state: &State,
    ) -> Result<Option<(RaftSnapshotMeta, File)>, SnapshotError> {
        let index = self.published.borrow().unwrap_or(0);
        // Taking a snapshot here would block applying entries, so fall back to the damaged file
        // until its replacement is ready.
        let opened = [&file_name(index), DAMAGED_FILE_NAME]
            .into_iter()
            .find_map(|name| {
                let file = File::open(self.folder.join(name)).ok()?;
                Some((
                    self.read_meta(&file)
                        .filter(|meta| meta.snapshot_id == file_name(index))?,
                    file,
                ))
            });

        if opened.is_some() || index == 0 {
            Ok(opened)
        } else {
            self.save(state).map(Some)
        }
    }

    /// Reads the Raft metadata from the end of a snapshot file. Returns `None` if the header is not
    /// this cluster's, or the metadata is unreadable.
    fn read_meta(&self, file: &File) -> Option<RaftSnapshotMeta> {
        let mut head = [0; 28];
        file.read_exact_at(&mut head, 0)
            .ok()
            .filter(|()| head[..] == self.header())?;

        let end = file.metadata().ok()?.len().checked_sub(32)?;
        let mut trailer = vec![0; end.min(MAX_TRAILER_BYTES) as usize];
        file.read_exact_at(&mut trailer, end.saturating_sub(MAX_TRAILER_BYTES))
            .ok()?;

        // The metadata is preceded by the end marker and its own length.
        let marker = |at: usize| {
            [
                END_OF_PAIRS_MARKER.to_le_bytes(),
                ((trailer.len() - at) as u32).to_le_bytes(),
            ]
            .concat()
        };
        let start = (8..trailer.len())
            .rev()
            .find(|&at| trailer[at - 8..at] == marker(at))?;
        serde_json::from_slice(&trailer[start..]).ok()
    }

    fn header(&self) -> Vec<u8> {
        [
            &MAGIC[..],
            &SNAPSHOT_FORMAT_VERSION.to_le_bytes(),
            &self.cluster,
        ]
        .concat()
    }

    fn has_valid_hash(&self, mut file: &File) -> io::Result<bool> {
        let mut hasher = blake3::Hasher::new();
        self.copy_with_progress(
            file.take(file.metadata()?.len().saturating_sub(32)),
            |bytes| hasher.write_all(bytes),
        )?;

        let mut stored = [0; 32];
        file.read_exact(&mut stored)
            .map(|()| hasher.finalize() == stored)
    }

    /// Returns the directory's path.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns a path for a temporary export file. A file left behind by a crash is removed at the next
    /// start.
    pub fn temporary_export_path(&self, random: [u8; 8]) -> PathBuf {
        self.folder
            .join(format!("export-{}.new", wmall_proto::ids::to_hex(&random)))
    }

    /// Writes a consistent snapshot of the state and publishes it in the directory.
    pub fn save(&self, state: &State) -> Result<(RaftSnapshotMeta, File), SnapshotError> {
        let _guard = self.building.lock().unwrap_or_else(PoisonError::into_inner);
        let temporary = self.folder.join("building.new");
        let meta = self.write(state, &temporary)?;

        // Make the state database durable before openraft purges the log. Otherwise a crash could
        // leave the database behind the first remaining log entry, and it would have to be rebuilt.
        state.flush();
        let path = self.publish(&temporary, &meta.snapshot_id)?;
        Ok((meta, File::open(path)?))
    }

    /// Writes a consistent snapshot of the state to `path` and syncs the file.
    pub fn write(&self, state: &State, path: &Path) -> Result<RaftSnapshotMeta, SnapshotError> {
        // The log position is known only when the dump ends, so the snapshot's metadata follows the pairs.
        let file = File::create(path)?;
        let mut out = BufWriter::with_capacity(
            BUFFER_BYTES,
            HashingStream {
                inner: SyncingFile::new(file),
                hasher: blake3::Hasher::new(),
            },
        );
        out.write_all(&self.header())?;

        let applied = state
            .dump(|key, value| {
                out.write_all(&(key.len() as u32).to_le_bytes())?;
                out.write_all(&(value.len() as u32).to_le_bytes())?;
                out.write_all(key)?;
                self.record_progress(key.len() + value.len());
                out.write_all(value)
            })
            .map_err(|e| match e {
                wmall_state::DumpError::Store(error) => SnapshotError::Store(error),
                wmall_state::DumpError::Io(error) => SnapshotError::Io(error),
            })?;
        out.write_all(&END_OF_PAIRS_MARKER.to_le_bytes())?;

        let name = file_name(applied.index());
        let meta = RaftSnapshotMeta {
            last_log_id: applied.log_id.as_ref().map(log_id_to_openraft),
            last_membership: membership_to_openraft(applied.membership),
            snapshot_id: name,
        };
        let head = super::wire::to_json(&meta);
        out.write_all(&(head.len() as u32).to_le_bytes())?;
        out.write_all(&head)?;

        let HashingStream {
            inner: mut out,
            hasher,
        } = out.into_inner().map_err(io::IntoInnerError::into_error)?;
        out.write_all(hasher.finalize().as_bytes())?;
        out.file.sync_all()?;
        Ok(meta)
    }

    /// Returns the path to which an incoming snapshot is written.
    pub fn incoming_snapshot_path(&self) -> PathBuf {
        self.folder.join("receiving.new")
    }

    /// Copies a received snapshot, verifies it and publishes it in the directory.
    pub fn publish_received_snapshot(&self, received: &mut File) -> Result<PathBuf, SnapshotError> {
        let temporary = self.folder.join("accepting.new");
        let mut copy = SyncingFile::new(File::create(&temporary)?);
        received.seek(io::SeekFrom::Start(0))?;
        self.copy_with_progress(received, |bytes| copy.write_all(bytes))?;
        copy.file.sync_all()?;

        // If this fails, the next start removes the file.
        let _ = fs::remove_file(self.incoming_snapshot_path());
        let meta = self.verify_snapshot_file(&temporary)?;
        Ok(self.publish(&temporary, &meta.snapshot_id)?)
    }

    /// Durably renames a synced snapshot to `name`, announces its index, and deletes old snapshots.
    fn publish(&self, temporary: &Path, name: &str) -> io::Result<PathBuf> {
        let path = self.folder.join(name);
        fs::rename(temporary, &path)?;
        File::open(&self.folder)?.sync_all()?;

        let index = log_index_from_file_name(&path).unwrap_or(0);
        self.published
            .send_modify(|reached| *reached = reached.map(|reached| reached.max(index)));

        for old in self.list()?.iter().rev().skip(SNAPSHOTS_KEPT) {
            fs::remove_file(old)?;
        }
        Ok(path)
    }

    /// Returns the paths of the snapshots, oldest first.
    fn list(&self) -> io::Result<Vec<PathBuf>> {
        let mut paths = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let path = entry?.path();
            if path.extension().is_some_and(|e| e == "snap") {
                paths.push(path);
            }
        }

        paths.sort();
        Ok(paths)
    }

    /// Returns the newest snapshot that passes verification. Damaged snapshots are logged and skipped.
    pub fn newest(&self) -> Result<Option<(RaftSnapshotMeta, PathBuf)>, SnapshotError> {
        for path in self.list()?.into_iter().rev() {
            match self.verify_snapshot_file(&path) {
                Ok(meta) => return Ok(Some((meta, path))),
                Err(SnapshotError::Io(error)) => return Err(error.into()),
                Err(error) => tracing::error!(
                    name: "failed_to_read_snapshot",
                    %error,
                    "skipping an unreadable snapshot"
                ),
            }
        }
        Ok(None)
    }

    /// Verifies a snapshot and replaces the state with its contents.
    pub fn restore(&self, path: &Path, state: &State) -> Result<RaftSnapshotMeta, SnapshotError> {
        let meta = self.verify_snapshot_file(path)?;

        let mut reader = BufReader::new(File::open(path)?);
        read_header(&mut reader)?;
        let pairs = std::iter::from_fn(|| match read_pair(&mut reader) {
            Ok(pair) => pair
                .inspect(|pair| self.record_progress(wmall_kv::length(pair)))
                .map(Ok),
            Err(error) => Some(Err(StoreError(error.to_string()))),
        });

        state.load(pairs)?;
        Ok(meta)
    }

    /// Reads the whole file, verifies its hash and checks that it belongs to this cluster.
    pub(crate) fn verify_snapshot_file(
        &self,
        path: &Path,
    ) -> Result<RaftSnapshotMeta, SnapshotError> {
        let file = File::open(path)?;
        if let Some(meta) = self.read_meta(&file)
            && self.has_valid_hash(&file).unwrap_or(false)
        {
            return Ok(meta);
        }

        // The fast check failed. Parsing every pair is slower, but identifies the cause.
        let (cluster, meta) = read_and_verify(path, |_, _| Ok(()))?;
        if cluster != self.cluster {
            return Err(SnapshotError::WrongCluster {
                path: path.display().to_string(),
            });
        }
        Ok(meta)
    }

    /// Like `verify_snapshot_file`, for a file that may be encrypted. Only the hash of such a file can be checked.
    pub(crate) fn verify_backup_file(&self, path: &Path) -> Result<(), SnapshotError> {
        let file = File::open(path)?;
        let mut magic = [0; ENCRYPTED_MAGIC.len()];
        if file.read_exact_at(&mut magic, 0).is_err() || magic != *ENCRYPTED_MAGIC {
            return self.verify_snapshot_file(path).map(drop);
        }

        let damaged = || SnapshotError::Damaged {
            path: path.display().to_string(),
            why: "its hash is wrong",
        };
        self.has_valid_hash(&file)?
            .then_some(())
            .ok_or_else(damaged)
    }

    /// Verifies and summarises a snapshot file of any cluster.
    pub fn summary(path: &Path) -> Result<SnapshotSummary, SnapshotError> {
        let mut auditor = Auditor::default();
        let (cluster, meta) = read_and_verify(path, |key, value| auditor.take(key, value))?;
        Ok(SnapshotSummary {
            cluster: wmall_proto::ids::to_hex(&cluster),
            index: meta.last_log_id.map_or(0, |id| id.index),
            audit: auditor.finish(),
        })
    }
}

/// Summary of a snapshot file.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, JsonSchema)]
pub struct SnapshotSummary {
    /// Id of the cluster that the snapshot belongs to.
    pub cluster: String,
    /// Index of the last Raft log entry included in the snapshot.
    pub index: u64,
    /// Result of recounting the snapshot's contents and references.
    #[serde(flatten)]
    pub audit: Audit,
}

/// Reads the whole file, calling `each` for every key-value pair, and verifies its hash. Returns the cluster
/// id and the snapshot's Raft metadata.
fn read_and_verify(
    path: &Path,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<([u8; 16], RaftSnapshotMeta), SnapshotError> {
    let shown = || path.display().to_string();
    let damaged = |why| SnapshotError::Damaged { path: shown(), why };
    let file = BufReader::new(File::open(path)?);
    let mut reader = HashingStream {
        inner: file,
        hasher: blake3::Hasher::new(),
    };

    let head = read_header(&mut reader).map_err(|_| damaged("the file is truncated"))?;
    if head[..8] == *MAGIC && head[8..12] == VERSION_OF_FORMAT_1.to_le_bytes() {
        return Err(SnapshotError::Format1 { path: shown() });
    }
    if head[..8] == *ENCRYPTED_MAGIC {
        let why = "it is encrypted; decrypt it with `wmall meta snapshot decrypt`";
        return Err(io::Error::new(io::ErrorKind::InvalidData, why).into());
    }
    if head[..8] != *MAGIC || head[8..12] != SNAPSHOT_FORMAT_VERSION.to_le_bytes() {
        return Err(damaged("not a snapshot file, or an unsupported version"));
    }
    let mut cluster = [0u8; 16];
    cluster.copy_from_slice(&head[12..]);

    while let Some((key, value)) =
        read_pair(&mut reader).map_err(|_| damaged("a key-value pair is malformed"))?
    {
        each(&key, &value)?;
    }

    let length = read_u32(&mut reader).map_err(|_| damaged("the file is truncated"))?;
    let head = read_field(&mut reader, length).map_err(|_| damaged("the file is truncated"))?;
    let expected = reader.hasher.finalize();
    let mut stored = [0u8; 32];
    reader
        .inner
        .read_exact(&mut stored)
        .map_err(|_| damaged("the file is truncated"))?;
    if stored != *expected.as_bytes() {
        return Err(damaged("its hash does not match"));
    }

    let meta =
        serde_json::from_slice(&head).map_err(|_| damaged("its Raft metadata is malformed"))?;
    Ok((cluster, meta))
}

fn file_name(index: u64) -> String {
    format!("{index:020}.snap")
}

/// Parses the log index from a snapshot's file name.
fn log_index_from_file_name(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.parse().ok()
}

fn read_header(reader: &mut impl Read) -> io::Result<[u8; 28]> {
    let mut head = [0u8; 28];
    reader.read_exact(&mut head)?;
    Ok(head)
}

fn read_u32(reader: &mut impl Read) -> io::Result<u32> {
    let mut bytes = [0u8; 4];
    reader.read_exact(&mut bytes)?;
    Ok(u32::from_le_bytes(bytes))
}

fn read_field(reader: &mut impl Read, length: u32) -> io::Result<Vec<u8>> {
    if length > MAX_KEY_OR_VALUE_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }

    let mut bytes = Vec::with_capacity(BUFFER_BYTES.min(length as usize));
    reader.take(u64::from(length)).read_to_end(&mut bytes)?;
    if bytes.len() as u32 == length {
        Ok(bytes)
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}

fn read_pair(reader: &mut impl Read) -> io::Result<Option<(Vec<u8>, Vec<u8>)>> {
    let key_length = read_u32(reader)?;
    if key_length == END_OF_PAIRS_MARKER {
        return Ok(None);
    }

    let value_length = read_u32(reader)?;
    let key = read_field(reader, key_length)?;
    Ok(Some((key, read_field(reader, value_length)?)))
}

#[cfg(test)]
mod tests;
