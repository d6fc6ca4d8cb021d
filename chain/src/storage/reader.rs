//! Reads any executed block: from the block log, or else from the archive or from the blocks that peers have supplied.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use wmall_archive::{SegmentReader, StoredBlock};
use wmall_ledger::StateError;
use wmall_rbft::Sequence;
use wmall_transport::progress;

use super::fetched_blocks::FetchedBlocks;
use super::ledger::Ledger;
use crate::workers::{WorkerPool, WorkerPools};

/// Timeout for reading one block from the archive.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// A source of the blocks that the block log no longer has.
#[async_trait]
pub(crate) trait PrunedBlocks: Send + Sync {
    /// Reads a final block, and verifies it against the hash that the block log remembers.
    async fn read(&self, height: Sequence, ledger: &Ledger) -> Result<StoredBlock, StateError>;

    /// Downloads the sealed segment that contains `height` to `path`, and returns an unverified reader of its
    /// blocks. Returns `None` if no such segment is known.
    async fn open_segment(
        &self,
        height: Sequence,
        path: &Path,
    ) -> Result<Option<SegmentReader<BufReader<File>>>, StateError>;
}

#[derive(Clone)]
pub(crate) struct BlockReader {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) workers: Arc<WorkerPools>,
    /// `None` if the chain has no archive, or this node has no access to it.
    pub(crate) pruned: Option<Arc<dyn PrunedBlocks>>,
    /// Set if the node has an index, and no access to an archive.
    pub(crate) fetched: Option<Arc<FetchedBlocks>>,
}

impl BlockReader {
    /// Reads a block on the threads that serve users. Returns `None` above the executed height.
    pub(crate) async fn read_block(
        &self,
        height: Sequence,
    ) -> Result<Option<StoredBlock>, StateError> {
        self.read_block_on_pool(&self.workers.users, height).await
    }

    /// Like [`Self::read_block`], on the threads for background reads.
    pub(crate) async fn read_in_background(
        &self,
        height: Sequence,
    ) -> Result<Option<StoredBlock>, StateError> {
        self.read_block_on_pool(&self.workers.reads, height).await
    }

    async fn read_block_on_pool(
        &self,
        pool: &WorkerPool,
        height: Sequence,
    ) -> Result<Option<StoredBlock>, StateError> {
        // The log may hold blocks above the executed height that `validator resume` has discarded.
        if height.0 == 0 || height.0 > self.ledger.heights().executed {
            return Ok(None);
        }

        let ledger = self.ledger.clone();
        let fetched = self.fetched.clone();
        let read_locally = move || {
            let logged = ledger.blocks.read(height)?;
            Ok::<_, StateError>(logged.or_else(|| fetched?.read(height)))
        };
        let read = pool.run(read_locally).await;
        if let Some(found) = read.map_err(|e| StateError(e.to_string()))?? {
            return Ok(Some(found));
        }

        let missing = || StateError(format!("block {height} is not available on this validator"));
        let read = self
            .pruned
            .as_ref()
            .ok_or_else(missing)?
            .read(height, &self.ledger);
        progress::timeout(ARCHIVE_TIMEOUT, read)
            .await
            .map_err(|_| missing())?
            .map(Some)
    }
}
