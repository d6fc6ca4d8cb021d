//! Reads the entries of a snapshot, a page at a time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use wmall_proto::FileId;
use wmall_snapshot::{Entry, FileContent, PageRef, Root, TreeChecker, decode_list};

use super::source::BlockSource;
use crate::error::TransferError;

/// A fetch reads the pages and the id lists twice. It keeps this many bytes of them in between.
const CACHE_BYTES: usize = 32 << 20;

/// A snapshot that is open for reading.
pub struct Tree {
    pub(super) source: Arc<BlockSource>,
    cid: FileId,
    root: Root,
    cache: Mutex<BlockCache>,
}

#[derive(Default)]
struct BlockCache {
    blocks: HashMap<FileId, Vec<u8>>,
    bytes: usize,
}

impl Tree {
    pub(super) async fn open(source: Arc<BlockSource>, cid: FileId) -> Result<Self, TransferError> {
        Ok(Self {
            root: Root::decode(&source.read(cid).await?)?,
            source,
            cid,
            cache: Mutex::default(),
        })
    }

    pub fn cid(&self) -> FileId {
        self.cid
    }

    pub fn root(&self) -> &Root {
        &self.root
    }

    pub(super) fn entries(&self) -> Entries<'_> {
        Entries {
            tree: self,
            pages: self.root.pages.iter(),
            page: Vec::new().into_iter(),
            checker: TreeChecker::default(),
        }
    }

    fn cache(&self) -> MutexGuard<'_, BlockCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn read_cached(&self, id: FileId) -> Result<Vec<u8>, TransferError> {
        let cached = self.cache().blocks.get(&id).cloned();
        if let Some(block) = cached {
            return Ok(block);
        }

        let block = self.source.read(id).await?;
        let mut cache = self.cache();
        if cache.bytes < CACHE_BYTES {
            cache.bytes += block.len();
            cache.blocks.insert(id, block.clone());
        }
        Ok(block)
    }

    pub(super) async fn page(&self, page: &PageRef) -> Result<Vec<Entry>, TransferError> {
        Ok(page.decode(&self.read_cached(page.id).await?)?)
    }

    /// Returns the ids of all blocks of a file's content.
    pub(super) async fn block_ids(
        &self,
        content: &FileContent,
    ) -> Result<Vec<FileId>, TransferError> {
        if !content.has_lists() {
            return Ok(content.ids.clone());
        }

        let mut ids = Vec::with_capacity(content.block_count() as usize);
        for number in 0..content.list_count() {
            ids.extend(self.id_list(content, number).await?);
        }
        Ok(ids)
    }

    /// Returns one of the id lists of a large file.
    pub(super) async fn id_list(
        &self,
        content: &FileContent,
        number: u64,
    ) -> Result<Vec<FileId>, TransferError> {
        let block = self.read_cached(content.ids[number as usize]).await?;
        Ok(decode_list(&block, content.list_length(number))?)
    }
}

/// The entries of a snapshot, in order. Each is checked before it is returned.
pub(super) struct Entries<'a> {
    tree: &'a Tree,
    pages: std::slice::Iter<'a, PageRef>,
    page: std::vec::IntoIter<Entry>,
    checker: TreeChecker,
}

impl Entries<'_> {
    pub(super) async fn next(&mut self) -> Result<Option<Entry>, TransferError> {
        if self.page.as_slice().is_empty()
            && let Some(page) = self.pages.next()
        {
            self.page = self.tree.page(page).await?.into_iter();
        }

        let entry = self.page.next();
        if let Some(entry) = &entry {
            self.checker.check_next(entry)?;
        }
        Ok(entry)
    }
}
