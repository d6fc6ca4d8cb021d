//! Keeps the metadata's backups, which this node cannot read, in the directory `backups` of its disks.
//!
//! Each file begins with the last index and the completeness that the leader has reported, 8 bytes each.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Mutex;
use wmall_proto::backup::{
    BACKUP_PART_BYTES, BackupFile, BackupName, BackupRequest, backups_to_prune,
};
use wmall_proto::rpc::Response;
use wmall_proto::{ErrorCode, RpcError};
use wmall_runtime::volume;
use wmall_transport::Members;

use crate::disks::Disks;

const DIRECTORY: &str = "backups";
const PREFIX_BYTES: u64 = 16;
/// A backup never takes the last bytes of a file system, which a disk needs to delete and compact.
const MIN_FREE_BYTES: u64 = 64 << 20;

pub(crate) struct BackupStore {
    pub(crate) disks: Arc<Disks>,
    pub(crate) metadata: Arc<Members>,
    /// Whether the last heartbeat succeeded.
    pub(crate) has_leader: Arc<AtomicBool>,
    /// Held during each request, so that a disk that hangs takes only one thread.
    pub(crate) busy: Arc<Mutex<()>>,
}

impl BackupStore {
    pub(crate) async fn handle(&self, request: BackupRequest) -> Result<Response, RpcError> {
        if let BackupRequest::Announce(members) = &request {
            if self.has_leader.load(Ordering::Acquire) {
                return Err(RpcError::new(
                    ErrorCode::AlreadyExists,
                    "this node has a leader",
                ));
            }
            self.metadata.learn(members);
            return Ok(Response::Done);
        }

        // A restore must not take the backups of the other disks for all that there are.
        if matches!(request, BackupRequest::List) && self.disks.is_any_opening() {
            return Err(RpcError::new(
                ErrorCode::Busy,
                "a disk of this node is still opening",
            ));
        }

        let is_write = matches!(request, BackupRequest::Append(..));
        let disks = self.disks.now();
        let usable = disks
            .iter()
            .filter(|disk| !is_write || !disk.usage().failed);
        let roots = Vec::from_iter(usable.map(|disk| disk.config.path.clone()));

        let guard = self.busy.clone().lock_owned().await;
        let serving = wmall_tasks::blocking(move || {
            let _guard = guard;
            match request {
                BackupRequest::Append(file, bytes) => {
                    append(&roots, &file, &bytes).map(|()| Response::Done)
                }
                BackupRequest::Read(name, offset) => {
                    read(&roots, name, offset).map(Response::BackupPart)
                }
                BackupRequest::List | BackupRequest::Announce(_) => {
                    Ok(Response::Backups(list(&roots)))
                }
            }
        });

        serving.await.map_err(RpcError::internal)?.map_err(|error| {
            let code = match error.kind() {
                io::ErrorKind::NotFound => ErrorCode::NotFound,
                io::ErrorKind::StorageFull => ErrorCode::DiskFull,
                _ => ErrorCode::Internal,
            };
            RpcError::new(code, format!("cannot use the metadata backup: {error}"))
        })
    }
}

fn path_of(root: &Path, name: BackupName) -> PathBuf {
    root.join(DIRECTORY).join(name.to_string())
}

fn find(roots: &[PathBuf], name: BackupName) -> io::Result<PathBuf> {
    let mut paths = roots.iter().map(|root| path_of(root, name));
    paths
        .find(|path| path.exists())
        .ok_or_else(|| io::ErrorKind::NotFound.into())
}

fn describe(path: &Path) -> Option<BackupFile> {
    let name = path.file_name()?.to_str()?.parse().ok()?;
    let file = File::open(path).ok()?;
    let word_at = |offset| {
        let mut word = [0; 8];
        let read = file.read_exact_at(&mut word, offset);
        read.map_or(0, |()| u64::from_le_bytes(word))
    };

    Some(BackupFile {
        name,
        bytes: file.metadata().ok()?.len().saturating_sub(PREFIX_BYTES),
        last_index: word_at(0),
        is_complete: word_at(8) == 1,
    })
}

/// Leaves out what cannot be read, so that one failed disk does not hide the backups of the others.
fn list(roots: &[PathBuf]) -> Vec<BackupFile> {
    let directories = roots
        .iter()
        .flat_map(|root| fs::read_dir(root.join(DIRECTORY)));
    let entries = directories.flatten().flatten();
    entries
        .filter_map(|entry| describe(&entry.path()))
        .collect()
}

fn read(roots: &[PathBuf], name: BackupName, offset: u64) -> io::Result<Vec<u8>> {
    let mut file = File::open(find(roots, name)?)?;
    file.seek(SeekFrom::Start(offset.saturating_add(PREFIX_BYTES)))?;

    // The reader takes a short part for the end of the backup.
    let mut part = Vec::with_capacity(BACKUP_PART_BYTES);
    file.take(BACKUP_PART_BYTES as u64).read_to_end(&mut part)?;
    Ok(part)
}

/// Creates an empty backup on the disk with the most free space.
fn create(roots: &[PathBuf], name: BackupName) -> io::Result<PathBuf> {
    let roomiest = roots
        .iter()
        .max_by_key(|root| volume::free_bytes(root).unwrap_or(0));
    let root = roomiest.ok_or_else(|| io::Error::other("every disk has failed"))?;
    let directory = root.join(DIRECTORY);
    if !directory.exists() {
        fs::create_dir(&directory)?;
        File::open(root)?.sync_all()?;
    }

    let path = path_of(root, name);
    File::create(&path)?;
    File::open(directory)?.sync_all()?;
    Ok(path)
}

fn prune(roots: &[PathBuf], current: &BackupFile) -> io::Result<()> {
    let mut names = backups_to_prune(&list(roots), current).into_iter();
    names.try_for_each(|name| fs::remove_file(find(roots, name)?))
}

fn append(roots: &[PathBuf], after: &BackupFile, bytes: &[u8]) -> io::Result<()> {
    let offset = after
        .bytes
        .checked_sub(bytes.len() as u64)
        .ok_or(io::ErrorKind::InvalidInput)?;
    let path = match find(roots, after.name) {
        Err(_) if offset == 0 => {
            prune(
                roots,
                &BackupFile {
                    is_complete: false,
                    ..*after
                },
            )?;
            create(roots, after.name)?
        }
        found => found?,
    };

    let before = describe(&path).filter(|before| before.bytes >= offset);
    let before = before.ok_or(io::ErrorKind::NotFound)?;
    if before.bytes > after.bytes {
        return Ok(());
    }
    if volume::free_bytes(&path)? < MIN_FREE_BYTES + bytes.len() as u64 {
        return Err(io::ErrorKind::StorageFull.into());
    }

    // After a crash, the prefix may claim bytes that were lost. A restore verifies everything that it reads.
    let file = File::options().write(true).open(&path)?;
    let prefix = [after.last_index, after.is_complete.into()].map(u64::to_le_bytes);
    file.write_all_at(bytes, PREFIX_BYTES + offset)?;
    file.write_all_at(prefix.as_flattened(), 0)?;
    file.sync_data()?;

    if after.is_complete && !before.is_complete {
        prune(roots, after)?;
    }
    Ok(())
}
