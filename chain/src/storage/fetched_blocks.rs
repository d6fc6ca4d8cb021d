//! Blocks from before the block log's first one, which a node without access to the archive has fetched from its peers
//! for its index. The database may lose entries in a crash; they are then fetched again.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use wmall_archive::StoredBlock;
use wmall_kv::{Changes, Store, StoreError};
use wmall_ledger::{decode, encode};
use wmall_rbft::Sequence;
use wmall_runtime::view::{Buffered, LsmStore, OnDisk};

const BLOCKS_PER_REMOVAL: usize = 64;

pub(crate) struct FetchedBlocks {
    store: Box<dyn Store>,
    /// From this height on, every block is either here or in the block log.
    complete_from: AtomicU64,
}

fn key(height: u64) -> Vec<u8> {
    height.to_be_bytes().into()
}

impl FetchedBlocks {
    pub(crate) fn open(directory: &Path) -> Result<Self, StoreError> {
        let path = directory.join("fetched");
        let store = LsmStore::open_trusted(&path).map_or_else(|| LsmStore::create_anew(&path), Ok);
        Ok(Self {
            store: Box::new(Buffered::new(store?)),
            complete_from: u64::MAX.into(),
        })
    }

    pub(crate) fn read(&self, height: Sequence) -> Option<StoredBlock> {
        decode(&self.store.get(&key(height.0)).ok()??).ok()
    }

    /// Stores blocks that the caller has verified.
    pub(crate) fn insert(&self, blocks: &[StoredBlock]) -> Result<(), StoreError> {
        let entry = |block: &StoredBlock| (key(block.header.sequence.0), Some(encode(block)));
        self.store.apply(&blocks.iter().map(entry).collect())
    }

    pub(crate) fn prune_below(&self, height: u64) -> Result<(), StoreError> {
        let end = key(height);
        loop {
            let oldest = self.store.scan(&[], None, BLOCKS_PER_REMOVAL)?;
            let expired = oldest.into_iter().take_while(|(key, _)| *key < end);
            let removals: Changes = expired.map(|(key, _)| (key, None)).collect();
            if removals.is_empty() {
                return Ok(());
            }
            self.store.apply(&removals)?;
        }
    }

    pub(crate) fn complete_from(&self) -> u64 {
        self.complete_from.load(Ordering::Relaxed)
    }

    pub(crate) fn set_complete_from(&self, height: u64) {
        self.complete_from.store(height, Ordering::Relaxed);
    }

    pub(crate) fn flush(&self) {
        self.store.flush();
    }
}
