//! The disk's index: maps each piece to its journal position, state and retention timestamp.
//!
//! The index is stored in an LSM tree, and is rebuilt from the journal whenever it cannot be trusted. The journal
//! position and commit feed position that it has reached are written atomically with each batch.
//!
//! A piece is retained while either of these holds:
//!
//! - its chunk is committed (the piece is live);
//! - the upload fence has not passed its retention timestamp, which is the latest start time of any upload
//!   that got a receipt for it. If all those uploads are leased, the end of their leases also releases it.
//!
//! A commit does not change the retention timestamp, so a piece is kept for as long as any receipt for it is
//! valid. A piece that is no longer retained becomes trash: invisible to readers, and removed once its
//! tombstone is durable.

mod batch;
mod early_stamps;
mod entry;
mod layout;
mod reader;
mod replay;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use wmall_journal::Position;
use wmall_kv::{Store, StoreError};
use wmall_proto::exact::lower;
use wmall_proto::feed::PoolChunk;
use wmall_proto::lease::OpenLeases;
use wmall_proto::{ChunkId, PoolId};
use wmall_runtime::view::{Buffered, LsmStore, OnDisk};

use super::piece::{JournalEntry, PieceHeader};
pub(crate) use batch::IndexBatch;
use early_stamps::EarlyStamps;
pub(crate) use entry::{IndexEntry, PieceLocation, PieceState};
use layout::{
    FEED_POSITION_KEY, INDEXED_POSITION_KEY, PIECE_COUNTS_KEY, PIECE_PREFIX,
    SEGMENT_LIVE_BYTES_PREFIX, STAGED_PREFIX, TRASH_PREFIX, UNREPORTED_LOSS_KEY, UPLOAD_FENCE_KEY,
    decode_entry, decode_u64_pair, encode_entry, encode_u64_pair, parse_key, piece_key,
    prefixed_key, segment_key,
};
pub(crate) use reader::IndexReader;

/// Exact number and total size of the pieces on a disk, updated incrementally.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PieceCounts {
    pub(crate) pieces: u64,
    pub(crate) bytes: u64,
}

/// Write handle of the index, owned by a single thread.
pub(crate) struct Index {
    reader: IndexReader,
    pub(crate) counts: PieceCounts,
    /// Live bytes per segment; an in-memory copy of the stored values.
    pub(crate) live_bytes: BTreeMap<u64, u64>,
    /// Segments whose live bytes have changed since the last batch.
    touched: BTreeSet<u64>,
    /// Segments whose live bytes have changed since `DiskStats` copied them.
    pub(super) unpublished: BTreeSet<u64>,
    early_stamps: EarlyStamps,
    /// Segment and offset of the last indexed record.
    pub(crate) end: (u64, u64),
    /// The upload fence: uploads that started before this time can never commit.
    pub(crate) fenced_before_ms: u64,
    /// Whether new entries record their leased uploads. Never set during replay, because compaction drops
    /// the stamps of all but a piece's latest upload.
    pub(crate) tracks_leases: bool,
}

impl Index {
    /// Opens the index. Also returns the journal position at which replay must resume; `None` means from the
    /// start.
    pub(crate) fn open(directory: &Path) -> Result<(Self, Option<Position>), StoreError> {
        // Releases up to 0.2.0 keep a sled database in `db`, and create one after a downgrade. If
        // it exists, rebuild the index.
        if !directory.join("db").exists()
            && let Some(store) = LsmStore::open_trusted(directory)
            && let Ok(opened) = Self::load(Arc::new(Buffered::new(store)))
        {
            return Ok(opened);
        }

        Self::load(Arc::new(Buffered::new(LsmStore::create_anew(directory)?)))
    }

    pub(crate) fn load(store: Arc<dyn Store>) -> Result<(Self, Option<Position>), StoreError> {
        let pair =
            |key: &[u8]| Ok::<_, StoreError>(store.get(key)?.and_then(|b| decode_u64_pair(&b)));
        let position =
            pair(INDEXED_POSITION_KEY)?.map(|(segment, offset)| Position { segment, offset });
        let counts = pair(PIECE_COUNTS_KEY)?
            .map(|(pieces, bytes)| PieceCounts { pieces, bytes })
            .unwrap_or_default();
        let fenced_before_ms = pair(UPLOAD_FENCE_KEY)?.map_or(0, |p| p.0);

        let mut live_bytes = BTreeMap::new();
        for (key, value) in store.scan(&[SEGMENT_LIVE_BYTES_PREFIX], None, usize::MAX)? {
            let segment = key
                .get(1..)
                .and_then(|k| k.try_into().ok())
                .map(u64::from_be_bytes);
            live_bytes.extend(segment.zip(decode_u64_pair(&value).map(|p| p.0)));
        }

        let early_stamps = EarlyStamps::load(&*store)?;
        let reader = IndexReader(store);
        let touched = BTreeSet::new();
        let unpublished = live_bytes.keys().copied().collect();
        let end = position.map_or((0, 0), |p| (p.segment, p.offset));
        Ok((
            Self {
                reader,
                counts,
                live_bytes,
                touched,
                unpublished,
                early_stamps,
                end,
                fenced_before_ms,
                tracks_leases: false,
            },
            position,
        ))
    }

    /// Empties the index, and sets the flag that the disk has lost pieces without knowing which.
    pub(crate) fn clear(&mut self) -> Result<(), StoreError> {
        self.reader.0.clear()?;
        (*self, _) = Self::load(self.reader.0.clone())?;

        let mut batch = IndexBatch::default();
        self.set_unreported_loss(&mut batch, true);
        self.write_batch(batch)
    }

    /// Ends replay mode once the whole journal has been replayed.
    pub(crate) fn finish_replay(&mut self, batch: &mut IndexBatch) {
        self.early_stamps.close(batch);
    }

    pub(crate) fn reader(&self) -> IndexReader {
        self.reader.clone()
    }

    /// Returns the pieces of `pool` in an inclusive chunk id range that `batch` modifies.
    pub(crate) fn changed_pieces_in_range(
        &self,
        batch: &IndexBatch,
        pool: PoolId,
        low: ChunkId,
        high: ChunkId,
    ) -> impl Iterator<Item = PoolChunk> {
        let key = |chunk| piece_key(&PoolChunk { pool, chunk });
        batch
            .0
            .range(key(low)..=key(high))
            .filter_map(|(key, _)| parse_key(key))
    }

    /// Returns a piece's entry in any state, including the changes pending in `batch`.
    pub(crate) fn entry(
        &self,
        batch: &IndexBatch,
        key: &PoolChunk,
    ) -> Result<Option<IndexEntry>, StoreError> {
        match batch.0.get(&piece_key(key)) {
            Some(changed) => Ok(changed.as_deref().and_then(decode_entry)),
            None => self.reader.entry(key),
        }
    }

    /// Indexes the journal record at `position`. Called after an append and during replay.
    pub(crate) fn index_record(
        &mut self,
        batch: &mut IndexBatch,
        entry: &JournalEntry,
        position: Position,
        length: u32,
    ) -> Result<(), StoreError> {
        match entry {
            JournalEntry::Piece(header) => drop(self.insert(batch, header, position, length)?),
            JournalEntry::Stamp(header) => {
                self.extend_retention(batch, header, position)?;
            }
            JournalEntry::Copy(header) => self.replay_copy(batch, header, position, length)?,
            JournalEntry::Tombstone(tombstone) => {
                self.apply_tombstone(batch, &tombstone.key, tombstone.up_to)?
            }
        }

        self.advance_indexed_position(batch, position);
        Ok(())
    }

    /// Records that the index covers the journal up to `position`.
    fn advance_indexed_position(&mut self, batch: &mut IndexBatch, position: Position) {
        self.end = (position.segment, position.offset);
        batch.0.insert(
            INDEXED_POSITION_KEY.to_vec(),
            Some(encode_u64_pair(position.segment, position.offset)),
        );
    }

    /// Indexes a newly appended piece. Returns false if a shard from a newer replica set version is already
    /// stored.
    pub(crate) fn index_piece(
        &mut self,
        batch: &mut IndexBatch,
        header: &PieceHeader,
        position: Position,
        length: u32,
    ) -> Result<bool, StoreError> {
        let entered = self.insert(batch, header, position, length)?;
        self.advance_indexed_position(batch, position);
        Ok(entered)
    }

    /// Adds a piece. If it replaces an existing one, it inherits that piece's state and retention timestamp.
    /// Returns false if a shard from a newer replica set version is already stored.
    fn insert(
        &mut self,
        batch: &mut IndexBatch,
        header: &PieceHeader,
        position: Position,
        length: u32,
    ) -> Result<bool, StoreError> {
        let key = header.key();
        let before = self.entry(batch, &key)?;
        let (state, retention_ms) = match &before {
            Some(old) if old.location.state != PieceState::Trash => {
                if old.location.supersedes(header) {
                    return Ok(false);
                }
                self.subtract_from_counts(&old.location);
                (old.location.state, old.held_until_ms)
            }
            // A piece discarded as corrupt may still have valid receipts, so keep its retention timestamp.
            Some(trash) => {
                batch.0.insert(prefixed_key(TRASH_PREFIX, &key), None);
                (PieceState::Staged, trash.held_until_ms)
            }
            None => (
                PieceState::Staged,
                self.early_stamps.take_retention_ms(batch, &key),
            ),
        };

        let row_version = header.shard.map_or(0, |_| header.row_version);
        let located = PieceLocation {
            position,
            length,
            slot: header.slot,
            shard: header.shard,
            row_version,
            state,
        };

        self.add_to_counts(&located);
        let entry = IndexEntry {
            location: located,
            held_until_ms: retention_ms,
            leased: before.and_then(|before| before.leased),
        };
        self.put_entry(
            batch,
            &key,
            entry.held_for(header.upload, self.tracks_leases),
        );
        Ok(true)
    }

    /// Raises a piece's retention timestamp to the start of the upload in `header`. Returns false if the
    /// piece is gone.
    pub(crate) fn extend_retention(
        &mut self,
        batch: &mut IndexBatch,
        header: &PieceHeader,
        position: Position,
    ) -> Result<bool, StoreError> {
        let key = header.key();
        let retention_ms = header.upload.started_ms();

        match self.entry(batch, &key)? {
            Some(held) if held.location.state != PieceState::Trash => {
                let extended = held.held_for(header.upload, self.tracks_leases);
                if extended != held {
                    self.put_entry(batch, &key, extended);
                }
                Ok(true)
            }
            _ => {
                self.early_stamps.add(batch, key, retention_ms, position);
                Ok(false)
            }
        }
    }

    /// Records that compaction copied a piece to `to`. Returns false if the piece was no longer at `from`.
    pub(crate) fn record_move(
        &mut self,
        batch: &mut IndexBatch,
        key: &PoolChunk,
        from: Position,
        to: Position,
    ) -> Result<bool, StoreError> {
        match self.entry(batch, key)? {
            Some(held) if held.location.position == from => {
                self.relocate(batch, key, held, to)?;
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    fn relocate(
        &mut self,
        batch: &mut IndexBatch,
        key: &PoolChunk,
        mut held: IndexEntry,
        to: Position,
    ) -> Result<(), StoreError> {
        let trash = held.location.state == PieceState::Trash;
        if !trash {
            self.subtract_from_counts(&held.location);
        }

        held.location.position = to;
        if !trash {
            self.add_to_counts(&held.location);
        }

        self.put_entry(batch, key, held);
        Ok(())
    }

    /// Marks a piece live because its chunk was committed. Returns false if the piece is not on this disk.
    pub(crate) fn mark_committed(
        &mut self,
        batch: &mut IndexBatch,
        key: &PoolChunk,
    ) -> Result<bool, StoreError> {
        let held = self.entry(batch, key)?;
        let Some(mut held) = held.filter(|h| h.location.state != PieceState::Trash) else {
            return Ok(false);
        };

        if held.location.state != PieceState::Live {
            held.location.state = PieceState::Live;
            self.put_entry(batch, key, held);
        }
        Ok(true)
    }

    /// Handles a chunk that was deleted or never committed.
    ///
    /// If the upload fence has passed the piece's retention timestamp, the piece becomes trash and the
    /// position for its tombstone is returned. Otherwise the piece is kept as staged.
    pub(crate) fn release_piece(
        &mut self,
        batch: &mut IndexBatch,
        key: &PoolChunk,
    ) -> Result<Option<Position>, StoreError> {
        self.release_unleased_piece(batch, key, None)
    }

    /// Like [`Self::release_piece`], and also trashes a piece that only ended leases hold. The chunk must have
    /// been uncommitted after `leases` was read.
    pub(crate) fn release_unleased_piece(
        &mut self,
        batch: &mut IndexBatch,
        key: &PoolChunk,
        leases: Option<&OpenLeases>,
    ) -> Result<Option<Position>, StoreError> {
        let Some(mut held) = self.entry(batch, key)? else {
            return Ok(None);
        };

        match held.location.state {
            PieceState::Trash => return Ok(None),
            _ if !held.is_held(self.fenced_before_ms, leases) => {
                return self.mark_as_trash(batch, key, held).map(Some);
            }
            PieceState::Staged => return Ok(None),
            PieceState::Live => held.location.state = PieceState::Staged,
        }

        self.put_entry(batch, key, held);
        Ok(None)
    }

    /// Marks a piece as trash, regardless of its state and retention timestamp. Returns its position.
    pub(crate) fn mark_as_trash(
        &mut self,
        batch: &mut IndexBatch,
        key: &PoolChunk,
        mut held: IndexEntry,
    ) -> Result<Position, StoreError> {
        self.subtract_from_counts(&held.location);
        held.location.state = PieceState::Trash;
        let position = held.location.position;
        self.put_entry(batch, key, held);
        Ok(position)
    }

    /// Applies a durable tombstone: removes the piece's entry, unless the piece was stored again after
    /// `up_to`.
    pub(crate) fn apply_tombstone(
        &mut self,
        batch: &mut IndexBatch,
        key: &PoolChunk,
        up_to: Position,
    ) -> Result<(), StoreError> {
        self.early_stamps.apply_tombstone(batch, key, up_to);

        let Some(held) = self.entry(batch, key)? else {
            return Ok(());
        };
        if held.location.position > up_to {
            return Ok(());
        }

        if held.location.state != PieceState::Trash {
            self.subtract_from_counts(&held.location);
        }
        for kind in [PIECE_PREFIX, STAGED_PREFIX, TRASH_PREFIX] {
            batch.0.insert(prefixed_key(kind, key), None);
        }
        Ok(())
    }

    /// Returns the commit feed position that the index will have once `batch` is written.
    pub(crate) fn feed_position(&self, batch: &IndexBatch) -> Result<Option<u64>, StoreError> {
        let position_and_epoch = match batch.0.get(FEED_POSITION_KEY) {
            Some(changed) => changed.as_deref().and_then(decode_u64_pair),
            None => self.reader.feed_position_and_epoch()?,
        };
        Ok(position_and_epoch.map(|(position, _)| position))
    }

    pub(crate) fn set_feed_position(&self, batch: &mut IndexBatch, position: u64, epoch: u64) {
        batch.0.insert(
            FEED_POSITION_KEY.to_vec(),
            Some(encode_u64_pair(position, epoch)),
        );
    }

    /// Advances the upload fence: uploads that started before `before_ms` can never commit. The fence never
    /// moves back.
    pub(crate) fn advance_upload_fence(&mut self, batch: &mut IndexBatch, before_ms: u64) {
        self.fenced_before_ms = self.fenced_before_ms.max(before_ms);
        batch.0.insert(
            UPLOAD_FENCE_KEY.to_vec(),
            Some(encode_u64_pair(self.fenced_before_ms, 0)),
        );
    }

    /// Sets or clears the data loss flag. The flag means that the disk has lost pieces without
    /// knowing which, and has not told the metadata nodes yet.
    pub(crate) fn set_unreported_loss(&self, batch: &mut IndexBatch, lost: bool) {
        batch
            .0
            .insert(UNREPORTED_LOSS_KEY.to_vec(), lost.then(Vec::new));
    }

    /// Removes the live byte count of a deleted segment.
    pub(crate) fn forget_segment(&mut self, batch: &mut IndexBatch, segment: u64) {
        self.live_bytes.remove(&segment);
        self.touched.remove(&segment);
        self.unpublished.insert(segment);
        batch.0.insert(segment_key(segment), None);
    }

    /// Writes `batch` atomically, together with the updated counts and live bytes.
    pub(crate) fn write_batch(&mut self, batch: IndexBatch) -> Result<(), StoreError> {
        let IndexBatch(mut changes) = batch;
        if changes.is_empty() {
            return Ok(());
        }

        let PieceCounts { pieces, bytes } = self.counts;
        changes.insert(
            PIECE_COUNTS_KEY.to_vec(),
            Some(encode_u64_pair(pieces, bytes)),
        );
        for segment in std::mem::take(&mut self.touched) {
            let live_bytes = self
                .live_bytes
                .get(&segment)
                .map(|&n| encode_u64_pair(n, 0));
            changes.insert(segment_key(segment), live_bytes);
            self.unpublished.insert(segment);
        }

        self.reader.0.apply(&changes)
    }

    fn put_entry(&self, batch: &mut IndexBatch, key: &PoolChunk, held: IndexEntry) {
        let state = held.location.state;
        batch.0.insert(
            prefixed_key(STAGED_PREFIX, key),
            (state == PieceState::Staged).then(Vec::new),
        );
        if state == PieceState::Trash {
            batch
                .0
                .insert(prefixed_key(TRASH_PREFIX, key), Some(Vec::new()));
        }
        batch.0.insert(piece_key(key), Some(encode_entry(&held)));
    }

    fn add_to_counts(&mut self, located: &PieceLocation) {
        self.counts.pieces += 1;
        self.counts.bytes += u64::from(located.length);
        *self.live_bytes.entry(located.position.segment).or_insert(0) += located.record_bytes();
        self.touched.insert(located.position.segment);
    }

    fn subtract_from_counts(&mut self, located: &PieceLocation) {
        lower(&mut self.counts.pieces, 1);
        lower(&mut self.counts.bytes, u64::from(located.length));
        if let Some(live_bytes) = self.live_bytes.get_mut(&located.position.segment) {
            lower(live_bytes, located.record_bytes());
            self.touched.insert(located.position.segment);
        }
    }
}

#[cfg(test)]
mod tests;
