//! Letting go: files that nothing holds, chunks that no file has, uploads that never ended.
//!
//! A file goes in one step, and its chunks are released with its lists (`lists.rs`). A chunk without
//! references is condemned, and deleted by a later entry once its grace is over, unless a file with it is
//! committed before. Only then do the data nodes hear of it, through the feed. Each step names what the
//! leader saw, and does nothing where that does not hold any more.

use wmall_kv::StoreError;
use wmall_proto::chunk::{ChunkRecord, Condemned};
use wmall_proto::exact::lower;
use wmall_proto::feed::{FeedItem, PiecesKnown, PoolChunk};
use wmall_proto::file::Pin;
use wmall_proto::rpc::Response;
use wmall_proto::{ChunkId, DiskId, FileId, PoolId, UploadId};

use crate::command::{CondemnedChunk, Due};
use crate::context::{Context, Outcome};
use crate::derived::Derived;
use crate::lists::{StoredFile, list_lengths};
use crate::txn::decode;
use crate::{State, keys};

impl Context<'_> {
    /// Removes the items that have fallen due, if they are still there as the leader saw them.
    pub(crate) fn expire(&mut self, items: Vec<(u64, Due)>) -> Outcome {
        for (at_ms, what) in items {
            if at_ms > self.now_ms || self.txn.get::<()>(&keys::due(at_ms, &what))?.is_none() {
                continue;
            }
            match what {
                Due::Trash(bucket, name, version) => self.drop_version(&bucket, &name, version)?,
                Due::Bucket(name) => self.drop_bucket(at_ms, &name)?,
                Due::Pin(id) => {
                    self.txn.remove(keys::due(at_ms, &Due::Pin(id)));
                    let key = keys::file(&id);
                    let Some(mut file) = self.txn.get::<StoredFile>(&key)? else { continue };
                    file.record.pin = Pin::None;
                    self.txn.put(key, &file);
                    self.release_if_unused(&id)?;
                }
            }
        }
        Ok(Response::Done)
    }

    /// Counts a reference more or less. A missing record is logged, and is no reason to stop: a command that
    /// is refused half-way would leave the counters in memory ahead of the map.
    pub(crate) fn change_references(&mut self, id: &FileId, change: i64) -> Result<(), StoreError> {
        let key = keys::file(id);
        let Some(mut file) = self.txn.get::<StoredFile>(&key)? else {
            tracing::error!(%id, "a name points to a file that has no record");
            return Ok(());
        };
        file.record.references = file.record.references.saturating_add_signed(change);
        self.txn.put(key, &file);
        self.release_if_unused(id)
    }

    /// Releases a file that nothing holds any more.
    pub(crate) fn release_if_unused(&mut self, id: &FileId) -> Result<(), StoreError> {
        let key = keys::file(id);
        let Some(stored) = self.txn.get::<StoredFile>(&key)? else { return Ok(()) };
        let file = &stored.record;
        if file.references > 0 || file.pin != Pin::None {
            return Ok(());
        }
        self.txn.remove(key);
        lower(&mut self.derived.counters.files, 1);
        for (&list, chunks) in stored.lists.iter().zip(list_lengths(file)) {
            self.let_list_go(list, chunks, &file.pools)?;
        }
        Ok(())
    }

    /// Takes the references of so many places away.
    pub(crate) fn release_chunk(
        &mut self,
        pool: PoolId,
        chunk: &ChunkId,
        places: u64,
    ) -> Result<(), StoreError> {
        let key = keys::chunk(pool, chunk);
        let Some(mut record) = self.txn.get::<ChunkRecord>(&key)? else {
            tracing::error!(%chunk, "a file refers to a chunk that has no record");
            return Ok(());
        };
        lower(&mut record.references, places);
        if record.references == 0 && record.condemned.is_none() {
            record.condemned = Some(Condemned { at: self.index, since_ms: self.now_ms });
            self.txn.put(keys::condemned(self.now_ms, pool, chunk), &self.index);
            let condemned = &mut self.derived.counters.condemned;
            condemned.chunks += 1;
            condemned.bytes += u64::from(record.length);
        }
        self.txn.put(key, &record);
        Ok(())
    }

    /// A condemned chunk is wanted again, or goes for good.
    pub(crate) fn lift_sentence(&mut self, pool: PoolId, chunk: &ChunkId, record: &mut ChunkRecord) {
        if let Some(condemned) = record.condemned.take() {
            self.txn.remove(keys::condemned(condemned.since_ms, pool, chunk));
            let counters = &mut self.derived.counters.condemned;
            lower(&mut counters.chunks, 1);
            lower(&mut counters.bytes, u64::from(record.length));
        }
    }

    /// Deletes chunks that are still condemned as the leader saw them.
    pub(crate) fn delete_chunks(&mut self, chunks: &[CondemnedChunk]) -> Outcome {
        if self.derived.counters.deletion_held {
            return Ok(Response::Done);
        }
        for &CondemnedChunk { pool, chunk, at } in chunks {
            let key = keys::chunk(pool, &chunk);
            let Some(mut record) = self.txn.get::<ChunkRecord>(&key)? else { continue };
            if record.references > 0 || record.condemned.map(|c| c.at) != Some(at) {
                continue;
            }
            // Pools are never removed, so every chunk has its row.
            let Some((group, row)) = self.derived.topology.row_of(pool, &chunk) else { continue };
            for disk in row.holders().map(|(_, disk)| disk).collect::<Vec<_>>() {
                self.close_ticket(disk, group, &chunk, |_| true)?;
            }
            self.lift_sentence(pool, &chunk, &mut record);
            let count = self.derived.groups.entry(group).or_insert(0);
            lower(count, 1);
            let count = *count;
            self.txn.put(keys::group_count(group.0, group.1), &count);
            let counters = self.derived.counters.pools.entry(pool).or_default();
            lower(&mut counters.chunks, 1);
            lower(&mut counters.bytes, u64::from(record.length));
            self.txn.remove(keys::digests(pool, &chunk));
            self.txn.remove(key);
            self.feed.push(FeedItem::Deleted(PoolChunk { pool, chunk }));
        }
        Ok(Response::Done)
    }

    /// From now on no upload that began before this time commits. The mark only rises.
    pub(crate) fn fence_uploads(&mut self, before_ms: u64) -> Outcome {
        let counters = &mut self.derived.counters;
        if !counters.deletion_held && before_ms > counters.fenced_before_ms {
            counters.fenced_before_ms = before_ms;
            self.feed.push(FeedItem::Fenced { before_ms });
        }
        Ok(Response::Done)
    }
}

/// The items that the leader looks for; each list is in the order of time and at most `limit` long.
impl State {
    /// Items that have fallen due by now.
    pub fn due(&self, now_ms: u64, limit: usize) -> Result<Vec<(u64, Due)>, StoreError> {
        let _one_index = self.read();
        let page = self.store.scan(keys::DUE, None, limit)?;
        let due = page.iter().filter_map(|(key, _)| keys::parse_due(key));
        Ok(due.take_while(|(at, _)| *at <= now_ms).collect())
    }

    /// Chunks that were condemned up to a time.
    pub fn condemned(&self, up_to_ms: u64, limit: usize) -> Result<Vec<CondemnedChunk>, StoreError> {
        let _one_index = self.read();
        let mut chunks = Vec::new();
        for (key, value) in self.store.scan(keys::CONDEMNED, None, limit)? {
            let Some((since, pool, chunk)) = keys::parse_condemned(&key) else { continue };
            if since > up_to_ms {
                break;
            }
            chunks.push(CondemnedChunk { pool, chunk, at: decode(&value)? });
        }
        Ok(chunks)
    }

    /// Parts of uploads that are fenced.
    pub fn fenced_parts(&self, limit: usize) -> Result<Vec<(UploadId, PoolId, u32)>, StoreError> {
        let derived = self.read();
        let before = derived.counters.fenced_before_ms;
        let page = self.store.scan(keys::UPLOAD_PARTS, None, limit)?;
        let parts = page.iter().filter_map(|(key, _)| keys::parse_upload_part(key));
        Ok(parts.take_while(|(upload, ..)| upload.started_ms() < before).collect())
    }

    /// Those of these chunks that are committed, have a place on this disk, and have no ticket there. Reports
    /// of the others, however many, make no log grow.
    pub fn unreported(&self, disk: DiskId, chunks: &[PoolChunk]) -> Result<Vec<PoolChunk>, StoreError> {
        let derived = self.read();
        let mut unreported = self.pieces_known_by(&derived, disk, chunks)?.committed;
        let mut failed = None;
        unreported.retain(|chunk| {
            let ticket = self.store.get(&keys::ticket(disk, chunk.pool, &chunk.chunk));
            ticket.map_err(|error| failed = Some(error)).is_ok_and(|ticket| ticket.is_none())
        });
        failed.map_or(Ok(unreported), Err)
    }

    /// Returns the committed ones of these chunks that have a place on this disk, with all else that decides
    /// over a piece.
    pub fn pieces_known(&self, disk: DiskId, chunks: &[PoolChunk]) -> Result<PiecesKnown, StoreError> {
        self.pieces_known_by(&self.read(), disk, chunks)
    }

    fn pieces_known_by(
        &self,
        derived: &Derived,
        disk: DiskId,
        chunks: &[PoolChunk],
    ) -> Result<PiecesKnown, StoreError> {
        let mut committed = Vec::new();
        for chunk in chunks {
            let row = derived.topology.row_of(chunk.pool, &chunk.chunk).map(|(_, row)| row);
            if row.is_some_and(|row| row.involves(disk))
                && self.chunk_record(chunk.pool, &chunk.chunk)?.is_some()
            {
                committed.push(*chunk);
            }
        }
        let (fenced_before_ms, deletion_held) =
            (derived.counters.fenced_before_ms, derived.counters.deletion_held);
        Ok(PiecesKnown { committed, fenced_before_ms, deletion_held })
    }
}
