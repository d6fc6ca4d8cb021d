//! Compares a local file with a snapshot's file block by block, and writes the blocks that it lacks.

use std::fs::{File, Permissions};
use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::{Advice, AtFlags, Mode, OFlags};
use tokio::sync::Semaphore;
use wmall_proto::FileId;
use wmall_snapshot::{BLOCK_BYTES, FileContent, FormatError, block_id, zero_block_id};

use crate::error::TransferError;
use crate::local_files::open_parent_directory;
use crate::snapshot::errors::{cannot, changed_while_read};
use crate::snapshot::observer::SnapshotObserver;
use crate::snapshot::stamp::{LocalFile, Stamp};
use crate::snapshot::tasks::{TaskQueue, acquire, blocking};
use crate::snapshot::tree::Tree;

const MAX_BYTES_IN_FLIGHT: usize = 48 << 20;
const MAX_BLOCKS_PER_FILE: usize = 12;
/// A file takes a multiple of this on the disk.
const DISK_BLOCK_BYTES: u64 = 4096;

/// The changes that an existing file needs.
pub(super) struct Patch {
    stamp: Stamp,
    /// The numbers of the blocks to write.
    missing: Vec<u32>,
}

/// What it takes to make a path match a snapshot's file.
pub(super) enum FileWork {
    None(Stamp),
    Create,
    Patch(Patch),
}

#[derive(Clone, Copy, Default)]
pub(super) struct FileCost {
    pub(super) download_bytes: u64,
    pub(super) disk_bytes: u64,
}

/// What the files of one fetch share.
pub(super) struct FileJob {
    pub(super) tree: Arc<Tree>,
    pub(super) observer: Arc<dyn SnapshotObserver>,
    root: PathBuf,
    memory: Arc<Semaphore>,
    /// The ids of a very large file take much memory, so only one such file is worked on at a time.
    listed_files: Arc<Semaphore>,
    bytes_per_second: Option<NonZeroU64>,
    /// The time until which earlier downloads have used the bandwidth.
    busy_until: Mutex<Instant>,
}

fn open_at(directory: impl rustix::fd::AsFd, name: &str, flags: OFlags) -> io::Result<File> {
    let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::openat(directory, name, flags, Mode::from_raw_mode(0o666))?.into())
}

/// Opens the file to write. Returns `None` if the file has changed since it was compared.
fn open_for_update(root: &Path, path: &str, stamp: Option<Stamp>) -> io::Result<Option<File>> {
    let (directory, name) = open_parent_directory(root, path, true)?;
    let create = || {
        open_at(
            &directory,
            name,
            OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
        )
    };
    let Some(stamp) = stamp else {
        return create().map(Some);
    };

    // A file that is read-only, running, or linked from elsewhere is replaced by a copy.
    let writable = open_at(&directory, name, OFlags::RDWR);
    let is_writable = writable.is_ok();
    let mut old = writable.or_else(|_| open_at(&directory, name, OFlags::RDONLY))?;
    let metadata = old.metadata()?;
    if Stamp::of(&metadata).identity != stamp.identity {
        return Ok(None);
    }
    if is_writable && metadata.nlink() == 1 {
        return Ok(Some(old));
    }

    rustix::fs::unlinkat(&directory, name, AtFlags::empty())?;
    let mut copy = create()?;
    io::copy(&mut old, &mut copy)?;
    Ok(Some(copy))
}

fn set_executable(file: &File, is_executable: bool) -> io::Result<()> {
    let mode = file.metadata()?.mode() & 0o777;
    let wanted = match is_executable {
        true => mode | 0o100 | ((mode & 0o044) >> 2),
        false => mode & !0o111,
    };
    match (mode & 0o100 != 0) == is_executable {
        true => Ok(()),
        false => file.set_permissions(Permissions::from_mode(wanted)),
    }
}

fn write_block(file: &File, number: u32, block: &[u8]) -> io::Result<()> {
    let offset = u64::from(number) * BLOCK_BYTES;
    file.write_all_at(block, offset)?;

    // This starts the writeback, so that the disk works during the download.
    if block.len() as u64 == BLOCK_BYTES {
        let _ = rustix::fs::fadvise(file, offset, NonZeroU64::new(BLOCK_BYTES), Advice::DontNeed);
    }
    Ok(())
}

impl FileJob {
    pub(super) fn new(
        tree: Arc<Tree>,
        observer: Arc<dyn SnapshotObserver>,
        root: PathBuf,
        bytes_per_second: Option<NonZeroU64>,
    ) -> Arc<Self> {
        Arc::new(Self {
            tree,
            observer,
            root,
            memory: Arc::new(Semaphore::new(MAX_BYTES_IN_FLIGHT)),
            listed_files: Arc::new(Semaphore::new(1)),
            bytes_per_second,
            busy_until: Mutex::new(Instant::now()),
        })
    }

    /// Finds out what the `local` file at `path` lacks. Changes nothing.
    pub(super) async fn compare(
        &self,
        path: &str,
        content: &FileContent,
        is_executable: bool,
        local: Option<LocalFile>,
    ) -> Result<(FileWork, FileCost), TransferError> {
        let _turn = acquire(&self.listed_files, content.has_lists().into()).await?;
        let ids = self.tree.block_ids(content).await?;
        let data_bytes = |number: u32| match ids[number as usize] == zero_block_id() {
            true => 0,
            false => content.block_length(number.into()),
        };
        let total: u64 = (0..ids.len() as u32).map(data_bytes).sum();
        let mut cost = FileCost {
            download_bytes: total,
            disk_bytes: total.next_multiple_of(DISK_BLOCK_BYTES),
        };
        let Some(local) = local else {
            return Ok((FileWork::Create, cost));
        };

        let missing = self.find_missing_blocks(path, content, &ids, local).await?;
        if missing.is_empty() && local.size == content.size && local.is_executable == is_executable
        {
            return Ok((FileWork::None(local.stamp), FileCost::default()));
        }

        cost.download_bytes = missing.iter().copied().map(data_bytes).sum();
        cost.disk_bytes = match local.is_linked {
            true => cost.disk_bytes.max(local.size),
            false => cost.disk_bytes.saturating_sub(local.allocated_bytes),
        };
        let stamp = local.stamp;
        Ok((FileWork::Patch(Patch { stamp, missing }), cost))
    }

    async fn find_missing_blocks(
        &self,
        path: &str,
        content: &FileContent,
        ids: &[FileId],
        local: LocalFile,
    ) -> Result<Vec<u32>, TransferError> {
        let root = self.root.clone();
        let path = path.to_string();
        let opening = move || {
            let parent = open_parent_directory(&root, &path, false);
            let file = parent.and_then(|(parent, name)| open_at(parent, name, OFlags::RDONLY));
            file.map_err(cannot("read", &root.join(&path)))
        };
        let file = Arc::new(blocking(opening).await?);

        let mut missing = Vec::new();
        let mut checks = TaskQueue::new(MAX_BLOCKS_PER_FILE);
        for (number, &id) in (0u32..).zip(ids) {
            let offset = u64::from(number) * BLOCK_BYTES;
            let length = content.block_length(number.into());
            let memory = acquire(&self.memory, length).await?;
            self.observer.advance(length);

            let file = file.clone();
            let checking = blocking(move || {
                let _memory = memory;
                // Extending a file fills it with zeros.
                if offset >= local.size {
                    return Ok((id != zero_block_id()).then_some(number));
                }

                let mut block = vec![0; length as usize];
                let is_read = file.read_exact_at(&mut block, offset).is_ok();
                Ok((!is_read || block_id(&block) != id).then_some(number))
            });
            missing.extend(checks.push(checking).await?.flatten());
        }
        while let Some(number) = checks.next().await? {
            missing.extend(number);
        }
        Ok(missing)
    }

    /// Creates the file, or patches it in place. The caller makes it durable.
    pub(super) async fn write(
        self: &Arc<Self>,
        path: &str,
        content: &FileContent,
        is_executable: bool,
        patch: Option<Patch>,
    ) -> Result<Stamp, TransferError> {
        let _turn = acquire(&self.listed_files, content.has_lists().into()).await?;
        let ids = self.tree.block_ids(content).await?;
        let full_path = self.root.join(path);

        let root = self.root.clone();
        let path = path.to_string();
        let stamp = patch.as_ref().map(|patch| patch.stamp);
        let size = content.size;
        let opening = move || {
            let full_path = root.join(&path);
            let failed = cannot("write", &full_path);
            let file = open_for_update(&root, &path, stamp).map_err(failed)?;
            let file = file.ok_or_else(|| changed_while_read(&full_path))?;
            file.set_len(size).map_err(failed)?;
            set_executable(&file, is_executable).map_err(failed)?;
            Ok(file)
        };
        let file = Arc::new(blocking(opening).await?);

        // Blocks of zeros stay holes in a new file.
        let has_data = |number: &u32| ids[*number as usize] != zero_block_id();
        let missing = match patch {
            Some(patch) => patch.missing,
            None => (0..ids.len() as u32).filter(has_data).collect(),
        };

        let mut blocks = TaskQueue::new(MAX_BLOCKS_PER_FILE);
        for number in missing {
            let id = ids[number as usize];
            let length = content.block_length(number.into());
            let memory = acquire(&self.memory, length).await?;

            let job = self.clone();
            let file = file.clone();
            let full_path = full_path.clone();
            let fetching = async move {
                let block = job.download(id, length).await?;
                let writing = move || {
                    let _memory = memory;
                    write_block(&file, number, &block).map_err(cannot("write", &full_path))
                };
                blocking(writing).await
            };
            blocks.push(fetching).await?;
        }
        blocks.finish().await?;

        let metadata = file.metadata().map_err(cannot("write", &full_path))?;
        Ok(Stamp::of(&metadata))
    }

    async fn download(&self, id: FileId, length: u64) -> Result<Vec<u8>, TransferError> {
        let block = if id == zero_block_id() {
            vec![0; BLOCK_BYTES as usize]
        } else {
            self.wait_for_bandwidth(length).await;
            let block = self.tree.source.read(id).await?;
            self.observer.advance(length);
            block
        };

        match block.len() as u64 == length {
            true => Ok(block),
            false => Err(FormatError::Malformed("a block has the wrong length".into()).into()),
        }
    }

    async fn wait_for_bandwidth(&self, bytes: u64) {
        let Some(rate) = self.bytes_per_second else {
            return;
        };

        let allowed_at = {
            let locked = self.busy_until.lock();
            let mut busy_until = locked.unwrap_or_else(PoisonError::into_inner);
            let duration = Duration::from_secs_f64(bytes as f64 / rate.get() as f64);
            *busy_until = Instant::now().max(*busy_until) + duration;
            *busy_until
        };
        tokio::time::sleep_until(allowed_at.into()).await;
    }
}
