//! A disk's counters and status flags, readable without involving its threads, and its queues of problems to
//! report.
//!
//! One queue holds the bad or missing pieces that the disk found itself (by scrub, compaction,
//! replay or the commit feed). Another holds the missing pieces that callers requested. The
//! heartbeat loop reports both (`heartbeat.rs`), and the metadata nodes decide which become repair
//! tickets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_proto::NodeName;
use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::DoubtedPiece;

use super::index::{Index, PieceCounts};

/// Maximum number of corrupt or missing pieces queued for reporting. On overflow the disk sets its data loss
/// flag, so that all its placement groups are rechecked.
const MAX_QUEUED_CORRUPT_PIECES: usize = 65_536;
/// Size limit of both the `replaced` set and the `doubted` queue of `DiskStats`. A wrong shard that
/// does not fit is detected only if the disk is challenged to prove that piece.
const MAX_SUSPECT_SHARDS: usize = 4096;
/// Maximum number of requested but missing pieces queued for reporting; `MAX_MISSING_REPORTS_PER_CALLER` is the limit per
/// caller. Further pieces are dropped until they are requested again.
const MAX_MISSING_REPORTS: usize = 1024;
const MAX_MISSING_REPORTS_PER_CALLER: usize = 64;

/// Shared counters and status flags of a disk, updated by its threads.
#[derive(Default)]
pub(super) struct DiskStats {
    pieces: AtomicU64,
    bytes: AtomicU64,
    /// Segment and offset of the last indexed record.
    end: Mutex<(u64, u64)>,
    fenced_before_ms: AtomicU64,
    /// The capacity that was measured last.
    capacity_bytes: AtomicU64,
    live_bytes: Mutex<LiveBytes>,
    /// Set once the index has failed. The disk then issues no more receipts.
    failed: AtomicBool,
    /// Set when the disk runs out of space, and cleared when space may be available again.
    full: AtomicBool,
    /// Set while the commit feed position is lost and all pieces are being reconciled with the metadata
    /// nodes.
    reconciling: AtomicBool,
    /// Set while the disk has lost pieces without knowing which, and has not told the metadata
    /// nodes yet.
    lost: AtomicBool,
    corrupt: Mutex<Vec<PoolChunk>>,
    /// Shards that replaced a different shard for which a receipt had been issued.
    replaced: Mutex<BTreeSet<PoolChunk>>,
    /// Pieces whose digest the metadata nodes must compare with the committed digest.
    doubted: Mutex<Vec<DoubtedPiece>>,
    /// Missing pieces that were requested, each with this disk's slot and the name of the caller.
    requested: Mutex<BTreeMap<PoolChunk, (u8, NodeName)>>,
}

#[derive(Default)]
struct LiveBytes {
    by_segment: BTreeMap<u64, u64>,
    total: u64,
}

impl LiveBytes {
    fn set(&mut self, segment: u64, bytes: Option<u64>) {
        let before = match bytes {
            Some(bytes) => self.by_segment.insert(segment, bytes),
            None => self.by_segment.remove(&segment),
        };
        self.total = self.total - before.unwrap_or(0) + bytes.unwrap_or(0);
    }
}

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl DiskStats {
    pub(super) fn update_from(&self, index: &mut Index) {
        self.pieces.store(index.counts.pieces, Ordering::Relaxed);
        self.bytes.store(index.counts.bytes, Ordering::Relaxed);
        *lock_ignoring_poison(&self.end) = index.end;
        self.fenced_before_ms
            .store(index.fenced_before_ms, Ordering::Relaxed);

        let mut live = lock_ignoring_poison(&self.live_bytes);
        for segment in std::mem::take(&mut index.unpublished) {
            live.set(segment, index.live_bytes.get(&segment).copied());
        }
    }

    pub(super) fn counts(&self) -> PieceCounts {
        let load = |n: &AtomicU64| n.load(Ordering::Relaxed);
        PieceCounts {
            pieces: load(&self.pieces),
            bytes: load(&self.bytes),
        }
    }

    pub(super) fn last_indexed_position(&self) -> (u64, u64) {
        *lock_ignoring_poison(&self.end)
    }

    pub(super) fn upload_fence_ms(&self) -> u64 {
        self.fenced_before_ms.load(Ordering::Relaxed)
    }

    pub(super) fn capacity_bytes(&self) -> u64 {
        self.capacity_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn set_capacity_bytes(&self, bytes: u64) {
        self.capacity_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn live_bytes(&self) -> BTreeMap<u64, u64> {
        lock_ignoring_poison(&self.live_bytes).by_segment.clone()
    }

    pub(super) fn live_bytes_in(&self, segment: u64) -> u64 {
        let live = lock_ignoring_poison(&self.live_bytes);
        live.by_segment.get(&segment).copied().unwrap_or(0)
    }

    pub(super) fn live_bytes_before(&self, segment: u64) -> u64 {
        let live = lock_ignoring_poison(&self.live_bytes);
        let later: u64 = live
            .by_segment
            .range(segment..)
            .map(|(_, bytes)| bytes)
            .sum();
        live.total - later
    }

    pub(super) fn mark_failed(&self) {
        self.failed.store(true, Ordering::Release);
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Acquire)
    }

    pub(super) fn set_full(&self, full: bool) {
        self.full.store(full, Ordering::Release);
    }

    pub(super) fn set_reconciling(&self, reconciling: bool) {
        self.reconciling.store(reconciling, Ordering::Release);
    }

    pub(super) fn is_reconciling(&self) -> bool {
        self.reconciling.load(Ordering::Acquire)
    }

    pub(super) fn set_unreported_loss(&self, lost: bool) {
        self.lost.store(lost, Ordering::Release);
    }

    pub(super) fn has_unreported_loss(&self) -> bool {
        self.lost.load(Ordering::Acquire)
    }

    pub(super) fn is_full(&self) -> bool {
        self.full.load(Ordering::Acquire)
    }

    pub(super) fn queue_corrupt_piece(&self, key: PoolChunk) {
        let mut corrupt = lock_ignoring_poison(&self.corrupt);
        if corrupt.len() < MAX_QUEUED_CORRUPT_PIECES {
            corrupt.push(key);
        } else {
            self.set_unreported_loss(true);
        }
    }

    pub(super) fn record_replaced_shard(&self, key: PoolChunk) {
        let mut replaced = lock_ignoring_poison(&self.replaced);
        if replaced.len() >= MAX_SUSPECT_SHARDS {
            replaced.pop_first();
        }
        replaced.insert(key);
    }

    pub(super) fn take_shard_replaced_flag(&self, key: &PoolChunk) -> bool {
        lock_ignoring_poison(&self.replaced).remove(key)
    }

    pub(super) fn queue_digest_check(&self, piece: DoubtedPiece) {
        let mut doubted = lock_ignoring_poison(&self.doubted);
        if doubted.len() < MAX_SUSPECT_SHARDS {
            doubted.push(piece);
        }
    }

    pub(super) fn take_pending_digest_checks(&self, limit: usize) -> Vec<DoubtedPiece> {
        let mut doubted = lock_ignoring_poison(&self.doubted);
        let n = doubted.len().min(limit);
        doubted.drain(..n).collect()
    }

    /// Queues a report that caller `by` requested a piece which the cluster map assigns to this disk, but
    /// which is missing.
    pub(super) fn queue_missing_piece(&self, key: PoolChunk, slot: u8, by: &NodeName) {
        let mut asked = lock_ignoring_poison(&self.requested);
        let has_room = asked.len() < MAX_MISSING_REPORTS
            && asked.values().filter(|(_, caller)| caller == by).count()
                < MAX_MISSING_REPORTS_PER_CALLER;
        if has_room {
            asked.entry(key).or_insert_with(|| (slot, by.clone()));
        }
    }

    pub(super) fn take_corrupt_pieces(&self, limit: usize) -> Vec<PoolChunk> {
        let mut corrupt = lock_ignoring_poison(&self.corrupt);
        let n = corrupt.len().min(limit);
        corrupt.drain(..n).collect()
    }

    /// Removes and returns the missing pieces that callers requested, with their slots and without duplicates.
    pub(super) fn take_missing_pieces(&self) -> Vec<(PoolChunk, u8)> {
        std::mem::take(&mut *lock_ignoring_poison(&self.requested))
            .into_iter()
            .map(|(key, (slot, _))| (key, slot))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_proto::{ChunkId, PoolId};

    fn numbered_chunk_key(n: u32) -> PoolChunk {
        PoolChunk {
            pool: PoolId(1),
            chunk: ChunkId::of(&n.to_le_bytes()),
        }
    }

    #[test]
    fn requested_piece_reports_are_bounded_and_never_flag_data_loss() {
        let stats = DiskStats::default();
        let name = |n: u32| NodeName::new(format!("user-{n}")).unwrap();

        (0..1000).for_each(|n| stats.queue_missing_piece(numbered_chunk_key(n), 0, &name(0)));
        stats.queue_missing_piece(numbered_chunk_key(5000), 0, &name(1));
        assert_eq!(
            stats.take_missing_pieces().len(),
            MAX_MISSING_REPORTS_PER_CALLER + 1,
            "one caller has its share"
        );

        for caller in 0..100 {
            (0..100).for_each(|n| {
                stats.queue_missing_piece(numbered_chunk_key(caller * 100 + n), 0, &name(caller))
            });
        }
        assert_eq!(stats.take_missing_pieces().len(), MAX_MISSING_REPORTS);
        assert!(
            !stats.has_unreported_loss() && stats.take_missing_pieces().is_empty(),
            "no groups are looked through for it"
        );

        stats.queue_missing_piece(numbered_chunk_key(7), 0, &name(1));
        stats.queue_missing_piece(numbered_chunk_key(7), 0, &name(2));
        assert_eq!(
            (stats.take_missing_pieces(), stats.take_corrupt_pieces(9)),
            (vec![(numbered_chunk_key(7), 0)], vec![])
        );
    }

    #[test]
    fn corrupt_queue_overflow_flags_data_loss() {
        let stats = DiskStats::default();
        (0..MAX_QUEUED_CORRUPT_PIECES as u32)
            .for_each(|n| stats.queue_corrupt_piece(numbered_chunk_key(n)));
        assert!(!stats.has_unreported_loss());

        stats.queue_corrupt_piece(numbered_chunk_key(1 << 30));
        assert!(stats.has_unreported_loss());
        assert_eq!(stats.take_corrupt_pieces(1000).len(), 1000);
        assert_eq!(
            stats.take_corrupt_pieces(usize::MAX).len(),
            MAX_QUEUED_CORRUPT_PIECES - 1000
        );
    }
}
