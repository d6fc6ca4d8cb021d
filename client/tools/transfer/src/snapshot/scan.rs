//! Reads a directory, cuts it into blocks and computes its CID. Fails if the directory changes meanwhile.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::Semaphore;
use wmall_manifest::Manifest;
use wmall_proto::{ChunkId, ErrorCode, FileId};
use wmall_snapshot::{
    BLOCK_BYTES, Entry, EntryKind, FileContent, IDS_PER_LIST, INCOMPLETE_MARKER, Root, TreeBuilder,
    block_id, check_path, encode_list, zero_block_id,
};

use super::block_reader::BlockReader;
use super::cache::ContentCache;
use super::errors::{cannot, changed_while_read};
use super::node_keys::{contains_key, key_in_public_bucket};
use super::observer::SnapshotObserver;
use super::stamp::{Digest, LocalFile, digest};
use super::tasks::{TaskQueue, acquire, blocking};
use super::uploader::Uploader;
use super::walk::{LocalEntries, LocalKind, SourceDirectory};
use crate::error::TransferError;

const MAX_BYTES_IN_FLIGHT: usize = 64 << 20;
const MAX_FILES_IN_FLIGHT: usize = 128;
/// Files of several blocks that are read at once. SHA-256 uses one core for each.
const MAX_LARGE_FILES: usize = 4;
const MAX_BLOCKS_PER_FILE: usize = 16;

/// The paths and the attributes of everything in a directory, at one time.
#[derive(Default, PartialEq)]
pub(super) struct Survey {
    digest: Digest,
    pub(super) files: u64,
    bytes: u64,
}

impl Survey {
    /// Calls `visit` for each entry. Fails for what a snapshot cannot hold, before anything is read.
    pub(super) async fn of(
        directory: &SourceDirectory,
        mut visit: impl FnMut(&str, &LocalKind) -> Result<(), TransferError>,
    ) -> Result<Self, TransferError> {
        if directory.path.join(INCOMPLETE_MARKER).exists() {
            let reason = format!("the fetch into {:?} has not finished", directory.path);
            let error = TransferError::new(ErrorCode::Unsafe, reason);
            return Err(error.with_hint("run the same `wmall snapshot fetch` again"));
        }

        let mut survey = Self::default();
        let mut entries = LocalEntries::new(directory.clone()).await?;
        while let Some((path, kind)) = entries.next().await? {
            let kind = kind?;
            visit(&path, &kind)?;

            let attributes = match kind {
                LocalKind::Special => continue,
                LocalKind::Directory => Digest::default(),
                LocalKind::Link(target) => digest(&target),
                LocalKind::File(file) => {
                    survey.files += 1;
                    survey.bytes += file.size;
                    file.stamp.identity
                }
            };
            check_path(&path)?;
            survey.digest = digest(&(survey.digest, path, attributes));
        }
        Ok(survey)
    }
}

pub(super) struct Scanner {
    directory: SourceDirectory,
    observer: Arc<dyn SnapshotObserver>,
    /// `None` if only the CID is wanted.
    uploader: Option<Arc<Uploader>>,
    cache: Option<Arc<ContentCache>>,
    rejects_keys: bool,
    memory: Arc<Semaphore>,
    large_files: Arc<Semaphore>,
    has_stored_zeros: AtomicBool,
    pub(super) read_bytes: AtomicU64,
}

impl Scanner {
    pub(super) fn new(
        directory: SourceDirectory,
        observer: Arc<dyn SnapshotObserver>,
        uploader: Option<Arc<Uploader>>,
        cache: Option<Arc<ContentCache>>,
        rejects_keys: bool,
    ) -> Arc<Self> {
        Arc::new(Self {
            directory,
            observer,
            uploader,
            cache,
            rejects_keys,
            memory: Arc::new(Semaphore::new(MAX_BYTES_IN_FLIGHT)),
            large_files: Arc::new(Semaphore::new(MAX_LARGE_FILES)),
            has_stored_zeros: AtomicBool::new(false),
            read_bytes: AtomicU64::new(0),
        })
    }

    /// Returns the CID and the root, once all blocks are stored. The directory must still match `survey` at the end.
    pub(super) async fn scan(
        self: &Arc<Self>,
        survey: &Survey,
    ) -> Result<(FileId, Root), TransferError> {
        self.observer.start_phase("read", survey.bytes);
        let mut builder = TreeBuilder::default();
        let mut tasks = TaskQueue::new(MAX_FILES_IN_FLIGHT);

        let mut entries = LocalEntries::new(self.directory.clone()).await?;
        while let Some((path, kind)) = entries.next().await? {
            let finished = tasks.push(self.clone().entry(path, kind?)).await?;
            self.add_entry(&mut builder, finished.flatten()).await?;
        }
        while let Some(entry) = tasks.next().await? {
            self.add_entry(&mut builder, entry).await?;
        }

        // Each file may be intact, and the files may still be from different states of a database.
        if Survey::of(&self.directory, |_, _| Ok(())).await? != *survey {
            return Err(changed_while_read(&self.directory.path));
        }

        let (page, root) = builder.finish();
        if let Some(page) = page {
            self.store(&page).await?;
        }
        Ok((self.store(&root.encode()?).await?, root))
    }

    async fn add_entry(
        &self,
        builder: &mut TreeBuilder,
        entry: Option<Entry>,
    ) -> Result<(), TransferError> {
        if let Some(entry) = entry
            && let Some(page) = builder.push(entry)?
        {
            self.store(&page).await?;
        }
        Ok(())
    }

    async fn store(&self, block: &[u8]) -> Result<FileId, TransferError> {
        let id = block_id(block);
        if let Some(uploader) = &self.uploader {
            uploader.store(id, block).await?;
        }
        Ok(id)
    }

    async fn entry(
        self: Arc<Self>,
        path: String,
        kind: LocalKind,
    ) -> Result<Option<Entry>, TransferError> {
        let kind = match kind {
            LocalKind::Special => return Ok(None),
            LocalKind::Directory => EntryKind::Directory,
            LocalKind::Link(target) => EntryKind::Link { target },
            LocalKind::File(file) => EntryKind::File {
                is_executable: file.is_executable,
                content: self.content(&path, file).await?,
            },
        };
        Ok(Some(Entry { path, kind }))
    }

    async fn content(
        self: &Arc<Self>,
        path: &str,
        file: LocalFile,
    ) -> Result<FileContent, TransferError> {
        if let (Some(cache), Some(uploader)) = (&self.cache, &self.uploader)
            && let Some(content) = cache.get(path, file.stamp)
            && uploader.has_content(&content).await?
        {
            self.observer.advance(file.size);
            return Ok(content);
        }

        let _turn = acquire(&self.large_files, (file.size > BLOCK_BYTES).into()).await?;
        let full_path = self.directory.path.join(path);
        let rejects_keys = self.rejects_keys;
        let opening = move || match rejects_keys && contains_key(&full_path) {
            true => Err(key_in_public_bucket(&full_path.to_string_lossy())),
            false => BlockReader::open(full_path, file.stamp),
        };
        let reader = blocking(opening).await?;
        let cache = self.cache.as_ref().filter(|_| reader.has_reliable_times);

        let content = self.read_content(reader, file.size).await?;
        if let Some(cache) = cache {
            cache.insert(path, file.stamp, &content);
        }
        Ok(content)
    }

    /// Stores a block of a file, which is `None` for a hole.
    async fn store_content(&self, block: Option<Vec<u8>>) -> Result<FileId, TransferError> {
        match block {
            Some(block) => self.store(&block).await,
            None if self.has_stored_zeros.swap(true, Ordering::Relaxed) => Ok(zero_block_id()),
            None => self.store(&vec![0; BLOCK_BYTES as usize]).await,
        }
    }

    /// Adds the next block to a file. A large file's ids collect in `list`, which is stored whenever it is full, so that
    /// memory does not grow with the file.
    async fn add_block_id(
        &self,
        content: &mut FileContent,
        list: &mut Vec<FileId>,
        id: FileId,
    ) -> Result<(), TransferError> {
        if !content.has_lists() {
            content.ids.push(id);
            return Ok(());
        }

        list.push(id);
        if list.len() as u64 == IDS_PER_LIST {
            content.ids.push(self.store(&encode_list(list)).await?);
            list.clear();
        }
        Ok(())
    }

    async fn read_content(
        self: &Arc<Self>,
        mut reader: BlockReader,
        size: u64,
    ) -> Result<FileContent, TransferError> {
        let mut content = FileContent {
            size,
            sha256: [0; 32],
            ids: Vec::new(),
        };

        let mut list = Vec::new();
        let mut uploads = TaskQueue::new(MAX_BLOCKS_PER_FILE);
        for number in 0..content.block_count() {
            let length = content.block_length(number);
            let memory = acquire(&self.memory, length).await?;
            let block;
            (block, reader) = blocking(move || Ok((reader.read_block(length)?, reader))).await?;
            self.read_bytes.fetch_add(length, Ordering::Relaxed);

            let scanner = self.clone();
            let storing = async move {
                let id = scanner.store_content(block).await?;
                scanner.observer.advance(length);
                drop(memory);
                Ok(id)
            };
            if let Some(id) = uploads.push(storing).await? {
                self.add_block_id(&mut content, &mut list, id).await?;
            }
        }
        while let Some(id) = uploads.next().await? {
            self.add_block_id(&mut content, &mut list, id).await?;
        }

        if !list.is_empty() {
            content.ids.push(self.store(&encode_list(&list)).await?);
        }
        content.sha256 = blocking(move || reader.finish()).await?;
        Ok(content)
    }
}

/// Returns the CID that a publication of the directory would have.
pub async fn directory_cid(
    directory: SourceDirectory,
    observer: Arc<dyn SnapshotObserver>,
) -> Result<FileId, TransferError> {
    let survey = Survey::of(&directory, |_, _| Ok(())).await?;
    let scanner = Scanner::new(directory, observer, None, None, false);
    Ok(scanner.scan(&survey).await?.0)
}

/// Returns the CID that an upload of the file would have, in a bucket that is not sealed. `path` may be a pipe.
pub fn file_cid(path: &Path, chunk_size: u32) -> Result<FileId, TransferError> {
    let failed = cannot("read", path);
    let invalid = |error| TransferError::from(wmall_client_store::ClientError::Manifest(error));
    wmall_manifest::check_chunk_size(chunk_size).map_err(invalid)?;
    let file = File::open(path).map_err(failed)?;

    let mut size = 0;
    let mut chunks = Vec::new();
    loop {
        let mut hasher = blake3::Hasher::new();
        let chunk = (&file).take(chunk_size.into());
        hasher.update_reader(chunk).map_err(failed)?;
        if hasher.count() == 0 {
            let manifest = Manifest::new(size, chunk_size, chunks).map_err(invalid)?;
            return Ok(manifest.id());
        }

        size += hasher.count();
        chunks.push(ChunkId(hasher.finalize().into()));
    }
}
