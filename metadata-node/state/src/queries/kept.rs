//! Finds the chunks that belong to no current object, and the reason why each is still kept.
//!
//! The scan visits only old versions, removed objects and uploads. A file or a chunk is counted
//! once the scan has seen all its references, so data shared with a current object is treated as
//! live. The scan holds no lock, and may miss a concurrent change.

use std::collections::BTreeMap;

use wmall_kv::StoreError;
use wmall_proto::attributes::Part;
use wmall_proto::chunk::ChunkRecord;
use wmall_proto::file::{Pin, TrashRecord};
use wmall_proto::insight::{ChunkKeepReason, KeptChunks};
use wmall_proto::pool::Bucket;
use wmall_proto::versions::KEPT_MS;
use wmall_proto::{ChunkId, FileId, PoolId};

use crate::command::Due;
use crate::lists::{QueuedRelease, StoredFile};
use crate::staged::StagedPart;
use crate::txn::{Txn, decode, for_each_pair};
use crate::{State, keys};

/// Maximum number of files or chunks with several references that the scan tracks at once, which
/// bounds its memory. Any others are treated as belonging to a current object.
const MAX_TRACKED_SHARED_ITEMS: usize = 500_000;

/// Why a file or chunk is still kept, and until when, in milliseconds since the Unix epoch.
type KeepReasonAndExpiry = (ChunkKeepReason, u64);

/// The files or chunks for which the scan has seen some, but not all, references.
struct PartialReferenceCounts<K>(BTreeMap<K, (u64, KeepReasonAndExpiry)>);

impl<K: Ord> PartialReferenceCounts<K> {
    /// Counts one of an item's `total` references. After the last reference, returns why and until
    /// when the item is kept.
    fn count_reference(
        &mut self,
        item: K,
        total: u64,
        reference: KeepReasonAndExpiry,
    ) -> Option<KeepReasonAndExpiry> {
        let (seen, earlier) = self.0.remove(&item).unwrap_or((0, reference));
        let combined = (earlier.0.min(reference.0), earlier.1.max(reference.1));
        if seen + 1 >= total {
            return Some(combined);
        }

        if self.0.len() < MAX_TRACKED_SHARED_ITEMS {
            self.0.insert(item, (seen + 1, combined));
        }
        None
    }
}

struct KeptChunkScan<'a> {
    txn: Txn<'a>,
    files: PartialReferenceCounts<FileId>,
    chunks: PartialReferenceCounts<(PoolId, ChunkId)>,
    found: KeptChunks,
}

impl KeptChunkScan<'_> {
    fn visit_file(&mut self, id: FileId, reference: KeepReasonAndExpiry) -> Result<(), StoreError> {
        let Some(StoredFile { record, lists }) = self.txn.get(&keys::file_key(&id))? else {
            return Ok(());
        };

        let total = record.references + u64::from(record.pin != Pin::None);
        if let Some(reference) = self.files.count_reference(id, total, reference) {
            for list in lists {
                self.visit_chunk_list(list, &record.pools, reference)?;
            }
        }
        Ok(())
    }

    fn visit_chunk_list(
        &mut self,
        list: u64,
        pools: &[PoolId],
        reference: KeepReasonAndExpiry,
    ) -> Result<(), StoreError> {
        let ids: Vec<ChunkId> = self
            .txn
            .get(&keys::chunk_list_key(list))?
            .unwrap_or_default();
        for pool in pools {
            for id in &ids {
                self.visit_chunk(*pool, *id, reference)?;
            }
        }
        Ok(())
    }

    fn visit_chunk(
        &mut self,
        pool: PoolId,
        id: ChunkId,
        reference: KeepReasonAndExpiry,
    ) -> Result<(), StoreError> {
        if let Some(record) = self.txn.get::<ChunkRecord>(&keys::chunk_key(pool, &id))?
            && let Some((reason, until_ms)) =
                self.chunks
                    .count_reference((pool, id), record.references, reference)
        {
            let kept = self.found.entry((pool, reason)).or_default();
            kept.bytes += u64::from(record.length);
            kept.until_ms = kept.until_ms.max(until_ms);
        }
        Ok(())
    }
}

impl State {
    /// Returns all buckets.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn all_buckets(&self) -> Result<Vec<Bucket>, StoreError> {
        let mut all: Vec<Bucket> =
            Txn::new(&*self.store).values_with_prefix(keys::BUCKETS_PREFIX)?;
        all.retain(|bucket| !bucket.removing);
        Ok(all)
    }

    /// Returns the size of the chunks that belong to no current object, by pool and reason.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn noncurrent_chunk_sizes(&self, upload_grace_ms: u64) -> Result<KeptChunks, StoreError> {
        let store = &*self.store;
        let mut scan = KeptChunkScan {
            txn: Txn::new(store),
            files: PartialReferenceCounts(BTreeMap::new()),
            chunks: PartialReferenceCounts(BTreeMap::new()),
            found: KeptChunks::new(),
        };

        // Scan the condemned chunks first. A chunk can move closer to deletion during the scan, so
        // starting with the stage nearest to deletion avoids counting it twice.
        for_each_pair(store, keys::CONDEMNED_CHUNKS_PREFIX, |key, _| {
            match keys::parse_condemned_chunk_key(key) {
                Some((since_ms, pool, id)) => {
                    scan.visit_chunk(pool, id, (ChunkKeepReason::Deletion, since_ms))
                }
                None => Ok(()),
            }
        })?;

        let released = (ChunkKeepReason::Deletion, self.clock().now_ms);
        for_each_pair(store, keys::RELEASE_QUEUE_PREFIX, |key, value| {
            match keys::parse_release_queue_key(key) {
                Some(list) => {
                    scan.visit_chunk_list(list, &decode::<QueuedRelease>(value)?.pools, released)
                }
                None => Ok(()),
            }
        })?;

        for_each_pair(store, keys::NONCURRENT_VERSIONS_PREFIX, |_, value| {
            let TrashRecord { object, due_ms, .. } = decode(value)?;
            let reason = if due_ms < KEPT_MS {
                ChunkKeepReason::Undelete
            } else {
                ChunkKeepReason::OldVersion
            };
            scan.visit_file(object.file, (reason, due_ms))
        })?;

        for_each_pair(
            store,
            keys::EXPIRY_QUEUE_PREFIX,
            |key, _| match keys::parse_expiry_queue_key(key) {
                Some((due_ms, Due::Pin(file))) => {
                    scan.visit_file(file, (ChunkKeepReason::Undelete, due_ms))
                }
                Some((due_ms, Due::Multipart(upload))) => {
                    for_each_pair(store, &keys::multipart_parts_prefix(&upload), |_, value| {
                        scan.visit_file(
                            decode::<Part>(value)?.file,
                            (ChunkKeepReason::Upload, due_ms),
                        )
                    })
                }
                _ => Ok(()),
            },
        )?;

        for_each_pair(store, keys::UPLOAD_PARTS_PREFIX, |key, value| {
            let Some((upload, pool, _)) = keys::parse_upload_part_key(key) else {
                return Ok(());
            };
            let fenced_ms = upload.started_ms().saturating_add(upload_grace_ms);
            scan.visit_chunk_list(
                decode::<StagedPart>(value)?.list,
                &[pool],
                (ChunkKeepReason::Upload, fenced_ms),
            )
        })?;

        Ok(scan.found)
    }
}
