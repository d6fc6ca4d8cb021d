//! Chunk lists, the form in which a file's chunk IDs are stored.
//!
//! A file has one list per full part, and one for the remaining chunks and the root manifest block. A list is
//! numbered and immutable. From its creation to its release, it holds one reference per occurrence of each
//! chunk.
//!
//! A list belongs to a staged part or a file, or is orphaned. A short orphaned list is released immediately;
//! the leader's garbage collector releases the others in bounded steps. So no Raft entry touches more chunks
//! than one part has, however large the file.

use bincode::{Decode, Encode};
use wmall_kv::StoreError;
use wmall_manifest::{full_parts, has_blocks};
use wmall_proto::chunk::{MAX_CHUNKS_PER_COMMIT, MAX_PIECES_PER_COMMIT};
use wmall_proto::file::FileRecord;
use wmall_proto::rpc::Response;
use wmall_proto::{ChunkId, PoolId};

use crate::context::{CommandResult, Context};
use crate::txn::decode;
use crate::{State, keys};

/// An orphaned list with at most this many chunks is released immediately instead of being queued.
const MAX_CHUNKS_RELEASED_INLINE: u64 = 32;

/// Maximum number of queued lists that the garbage collector reads per call.
const LISTS_PER_PAGE: usize = 256;

/// Stored form of a file.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StoredFile {
    pub(crate) record: FileRecord,
    /// Numbers of the file's chunk lists, in file order.
    pub(crate) lists: Vec<u64>,
}

/// An orphaned chunk list that is queued for release.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct QueuedRelease {
    /// Pools in which the list holds references.
    pub(crate) pools: Vec<PoolId>,
    /// Number of chunks in the list.
    pub(crate) chunks: u64,
}

/// Returns the length of each chunk list of a file, including manifest blocks.
pub(crate) fn chunk_list_lengths(record: &FileRecord) -> impl Iterator<Item = u64> + use<> {
    let full = full_parts(record.chunk_count());
    let rest = record.chunk_count() - full * MAX_CHUNKS_PER_COMMIT as u64;
    let root = u64::from(has_blocks(record.size, record.chunk_size));
    (0..full)
        .map(|_| MAX_PIECES_PER_COMMIT as u64)
        .chain([rest + root])
}

/// Counts the occurrences of each chunk ID.
pub(crate) fn count_occurrences(ids: &[ChunkId]) -> std::collections::BTreeMap<ChunkId, u64> {
    let mut counts = std::collections::BTreeMap::new();
    ids.iter()
        .for_each(|id| *counts.entry(*id).or_insert(0) += 1);
    counts
}

impl Context<'_> {
    /// Stores a chunk list and returns its number. The caller must already have added the chunks' references.
    pub(crate) fn store_chunk_list(&mut self, ids: &Vec<ChunkId>) -> u64 {
        self.derived.counters.next_list += 1;
        let list = self.derived.counters.next_list;
        self.txn.put(keys::chunk_list_key(list), ids);
        list
    }

    /// Disposes of a chunk list that has lost its owner. Releases a short list immediately, and queues a long
    /// one.
    pub(crate) fn discard_chunk_list(
        &mut self,
        list: u64,
        chunks: u64,
        pools: &[PoolId],
    ) -> Result<(), StoreError> {
        if chunks <= MAX_CHUNKS_RELEASED_INLINE {
            return self.release_chunk_list(list, pools);
        }

        self.txn.put(
            keys::release_queue_key(list),
            &QueuedRelease {
                pools: pools.to_vec(),
                chunks,
            },
        );
        Ok(())
    }

    /// Releases the given lists. Skips any that are not queued for release.
    pub(crate) fn release_queued_chunk_lists(&mut self, lists: &[u64]) -> CommandResult {
        for &list in lists {
            let key = keys::release_queue_key(list);
            let Some(release) = self.txn.get::<QueuedRelease>(&key)? else {
                continue;
            };
            self.release_chunk_list(list, &release.pools)?;
            self.txn.remove(key);
        }
        Ok(Response::Done)
    }

    fn release_chunk_list(&mut self, list: u64, pools: &[PoolId]) -> Result<(), StoreError> {
        let ids: Vec<ChunkId> = self
            .txn
            .get(&keys::chunk_list_key(list))?
            .unwrap_or_default();
        for (chunk, places) in count_occurrences(&ids) {
            for &pool in pools {
                self.release_chunk(pool, &chunk, places)?;
            }
        }
        self.txn.remove(keys::chunk_list_key(list));
        Ok(())
    }
}

impl State {
    /// Returns lists that are queued for release, with at most `chunks` chunks in total. Always returns at
    /// least one if any is queued.
    pub fn waiting_lists(&self, chunks: u64) -> Result<Vec<u64>, StoreError> {
        let _read_guard = self.read();
        let mut lists = Vec::new();
        let mut left = chunks;

        for (key, value) in self
            .store
            .scan(keys::RELEASE_QUEUE_PREFIX, None, LISTS_PER_PAGE)?
        {
            let Some(list) = keys::parse_release_queue_key(&key) else {
                continue;
            };
            let release: QueuedRelease = decode(&value)?;
            let work = release.chunks * release.pools.len() as u64;
            if work > left && !lists.is_empty() {
                break;
            }

            lists.push(list);
            left = left.saturating_sub(work);
        }
        Ok(lists)
    }
}
