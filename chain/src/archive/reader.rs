//! Reads pruned blocks from the archive.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use tokio::sync::{OnceCell, Semaphore};
use wmall_archive::{ArchiveName, Kind, SegmentReader, StoredBlock};
use wmall_client_store::ClientConfig;
use wmall_ledger::StateError;
use wmall_rbft::{ChainId, Sequence};

use super::buckets::ArchiveBuckets;
use super::candidates::NameSet;
use super::catalog::SegmentCatalog;
use super::error::ArchiveError;
use crate::storage::block_log::BlockLog;
use crate::storage::key_records::KeyRecords;
use crate::storage::ledger::Ledger;
use crate::storage::reader::PrunedBlocks;

/// Maximum number of concurrent block reads. Each can be large.
const MAX_CONCURRENT_READS: usize = 4;

/// Reads single blocks and whole segments from the archive.
pub(crate) struct ArchiveReader {
    store: ClientConfig,
    chain: ChainId,
    key_records: Option<Arc<KeyRecords>>,
    catalog: Arc<SegmentCatalog>,
    /// Opened on first use.
    buckets: OnceCell<ArchiveBuckets>,
    /// Files whose content does not match their names. Any validator can write such files, and retention
    /// keeps them for years.
    invalid: Mutex<NameSet>,
    readers: Arc<Semaphore>,
}

impl ArchiveReader {
    pub(crate) fn new(store: ClientConfig, ledger: &Ledger, catalog: Arc<SegmentCatalog>) -> Self {
        let buckets = OnceCell::new();
        let invalid = Mutex::default();
        Self {
            store,
            chain: ledger.chain,
            key_records: ledger.key_records.clone(),
            catalog,
            buckets,
            invalid,
            readers: Arc::new(Semaphore::new(MAX_CONCURRENT_READS)),
        }
    }

    async fn buckets(&self) -> Result<&ArchiveBuckets, ArchiveError> {
        self.buckets
            .get_or_try_init(|| {
                ArchiveBuckets::open_for_chain(&self.store, &self.chain, self.key_records.clone())
            })
            .await
    }

    fn lock_invalid_names(&self) -> MutexGuard<'_, NameSet> {
        self.invalid.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Downloads the catalogued segment that contains `height` to `path`, and returns an unverified reader of
    /// its blocks. Returns `None` if the catalog has no such segment.
    async fn download_segment(
        &self,
        height: Sequence,
        path: &Path,
    ) -> Result<Option<SegmentReader<BufReader<File>>>, ArchiveError> {
        let Some(name) = self.catalog.segment_containing(height) else {
            return Ok(None);
        };

        let buckets = self.buckets().await?;
        let space_limit = wmall_runtime::volume::free_bytes(path.parent().unwrap_or(path))? / 2;
        buckets
            .download_to_file(&name, path, (space_limit, space_limit))
            .await?;

        let file = File::open(path)?;
        std::fs::remove_file(path)?;
        Ok(Some(SegmentReader::open(
            BufReader::new(file),
            &self.chain,
        )?))
    }

    /// Reads a block and verifies it against the block log's history tree. `stable` bounds the search, since
    /// no valid file extends beyond the stable checkpoint.
    async fn read_block(
        &self,
        height: Sequence,
        blocks: &BlockLog,
        stable: Sequence,
    ) -> Result<StoredBlock, ArchiveError> {
        let _reader = self
            .readers
            .acquire()
            .await
            .map_err(|_| ArchiveError::Ended)?;
        let buckets = self.buckets().await?;

        if let Some(name) = self.catalog.segment_containing(height) {
            match buckets.read_block(&name, height, &self.chain).await {
                Ok(block) if blocks.block_hash_matches(height, &block.header.hash())? => {
                    return Ok(block);
                }
                Err(error) if !error.is_permanent() => return Err(error),
                // After a restore of the store, another file may contain the block.
                _ => {}
            }
        }

        // Search tails too: a validator that started from a snapshot lacks blocks that are not in a sealed
        // segment yet.
        for kind in [Kind::Segment, Kind::Tail] {
            let mut candidates = buckets.list_files_ending_between(kind, height, stable)?;
            let fits =
                |name: &ArchiveName| name.first <= height && !self.lock_invalid_names().has(name);
            while let Some(stored) = candidates.find(fits).await? {
                let read = buckets.read_block(&stored.name, height, &self.chain).await;
                let why = match read {
                    Ok(block) if blocks.block_hash_matches(height, &block.header.hash())? => {
                        return Ok(block);
                    }
                    Ok(_) => ArchiveError::NotProven(format!(
                        "block {height} in the file does not match the local history"
                    )),
                    Err(error) => error,
                };
                self.lock_invalid_names()
                    .remember_if_error_is_permanent(&stored.name, why)?;
            }
        }

        Err(ArchiveError::NotProven(format!(
            "no file in the archive contains block {height}"
        )))
    }
}

#[async_trait]
impl PrunedBlocks for ArchiveReader {
    async fn read(&self, height: Sequence, ledger: &Ledger) -> Result<StoredBlock, StateError> {
        let stable = Sequence(ledger.heights().stable);
        self.read_block(height, &ledger.blocks, stable)
            .await
            .map_err(|e| StateError(e.to_string()))
    }

    async fn open_segment(
        &self,
        height: Sequence,
        path: &Path,
    ) -> Result<Option<SegmentReader<BufReader<File>>>, StateError> {
        self.download_segment(height, path)
            .await
            .map_err(|e| StateError(e.to_string()))
    }
}
