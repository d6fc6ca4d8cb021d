//! Stores the blocks that a repository lacks.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_proto::FileId;
use wmall_proto::rpc::Ack;
use wmall_snapshot::{Catalog, FileContent, decode_list};

use super::repository::Repository;
use crate::error::TransferError;

pub(super) struct Uploader {
    repository: Repository,
    catalog: Catalog,
    /// The sorted keys of the blocks that were stored and readable at the start.
    stored: Vec<FileId>,
    /// The blocks that this publication has started to upload. A failed upload fails the publication.
    ///
    /// Keys are truncated to 16 bytes to save memory. A collision would skip an upload, but the commit checks full keys.
    added: Mutex<HashSet<[u8; 16]>>,
    pub(super) sent_bytes: AtomicU64,
}

impl Uploader {
    /// Lists the stored blocks. It does not rely on earlier snapshots, so a publication restores blocks that were
    /// removed or lost.
    pub(super) async fn new(
        repository: Repository,
        catalog: Catalog,
    ) -> Result<Self, TransferError> {
        let client = &repository.client;
        let status = client.status().await?;
        let has_losses = status.chunks.lost + status.chunks.unavailable > 0;

        let mut stored = Vec::new();
        let listing = repository.list_blocks(async |key, record| {
            // Restored metadata may list deleted blocks, which it has not graded yet.
            if status.deletion_held && client.check(record.file, Ack::Quorum, 0).await.is_err() {
                return Ok(());
            }
            if !has_losses || client.find_damaged_pools(record.file).await?.is_readable {
                stored.push(key);
            }
            Ok(())
        });
        listing.await?;

        stored.sort_unstable();
        Ok(Self {
            repository,
            catalog,
            stored,
            added: Mutex::default(),
            sent_bytes: AtomicU64::new(0),
        })
    }

    fn added(&self) -> MutexGuard<'_, HashSet<[u8; 16]>> {
        self.added.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn was_stored(&self, id: FileId) -> bool {
        let key = self.catalog.block_key(id);
        self.stored.binary_search(&key).is_ok()
    }

    pub(super) async fn has_content(&self, content: &FileContent) -> Result<bool, TransferError> {
        if !content.ids.iter().all(|id| self.was_stored(*id)) {
            return Ok(false);
        }

        for number in 0..content.list_count() {
            let key = self.catalog.block_key(content.ids[number as usize]);
            let block = self.repository.read_block(key).await?;
            let ids = decode_list(&block, content.list_length(number))?;
            if !ids.into_iter().all(|id| self.was_stored(id)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) async fn store(&self, id: FileId, block: &[u8]) -> Result<(), TransferError> {
        let key = self.catalog.block_key(id);
        let is_new =
            !self.was_stored(id) && self.added().insert(std::array::from_fn(|at| key.0[at]));

        if is_new && self.repository.put_block(key, block).await? {
            let bytes = block.len() as u64;
            self.sent_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        Ok(())
    }
}
