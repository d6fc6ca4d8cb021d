//! Garbage collection of unreferenced files, unreferenced chunks and abandoned uploads.
//!
//! A file is removed in one step, and its chunks are released through its chunk lists (`lists.rs`). A chunk
//! without references is *condemned*, that is, marked for deletion. A later entry deletes it once its grace
//! period has expired, unless a commit references it first. Data nodes learn only of the deletion, through
//! the commit feed. Each command states what the leader saw, and does nothing if that no longer holds.

use std::collections::BTreeSet;

use wmall_kv::StoreError;
use wmall_proto::chunk::{ChunkRecord, Condemned};
use wmall_proto::exact::lower;
use wmall_proto::feed::{FeedItem, PiecesKnown, PoolChunk};
use wmall_proto::file::Pin;
use wmall_proto::rpc::Response;
use wmall_proto::{ChunkId, DiskId, FileId, PoolId, UploadId};

use crate::command::{CondemnedChunk, Due};
use crate::context::{CommandResult, Context};
use crate::derived::Derived;
use crate::file_pools::PoolByBucket;
use crate::lists::{StoredFile, chunk_list_lengths};
use crate::txn::decode;
use crate::{State, keys};

impl Context<'_> {
    /// Removes expired items. Skips any that are not yet due or no longer scheduled for the given time.
    pub(crate) fn remove_expired_items(&mut self, items: Vec<(u64, Due)>) -> CommandResult {
        for (at_ms, what) in items {
            if at_ms > self.now_ms
                || self
                    .txn
                    .get::<()>(&keys::expiry_queue_key(at_ms, &what))?
                    .is_none()
            {
                continue;
            }

            match what {
                Due::Trash(bucket, name, version) => self.drop_version(&bucket, &name, version)?,
                Due::Multipart(id) => self.end_multipart(&id)?,
                Due::Bucket(name) => self.continue_bucket_removal(at_ms, &name)?,
                Due::Pin(id) => {
                    self.txn
                        .remove(keys::expiry_queue_key(at_ms, &Due::Pin(id)));
                    let key = keys::file_key(&id);
                    let Some(mut file) = self.txn.get::<StoredFile>(&key)? else {
                        continue;
                    };
                    file.record.pin = Pin::None;
                    self.txn.put(key, &file);
                    self.release_file_if_unused(&id)?;
                }
            }
        }
        Ok(Response::Done)
    }

    /// Adds `change` to a file's reference count, and releases the file if it is then unused. A missing
    /// record is only logged: failing midway would leave the in-memory counters ahead of the database.
    pub(crate) fn adjust_file_reference_count(
        &mut self,
        id: &FileId,
        change: i64,
    ) -> Result<(), StoreError> {
        let key = keys::file_key(id);
        let Some(mut file) = self.txn.get::<StoredFile>(&key)? else {
            tracing::error!(%id, "a name points to a file that has no record");
            return Ok(());
        };

        file.record.references = file.record.references.saturating_add_signed(change);
        self.txn.put(key, &file);
        self.release_file_if_unused(id)
    }

    /// Removes a file and releases its chunk lists if it has no references and no pin.
    pub(crate) fn release_file_if_unused(&mut self, id: &FileId) -> Result<(), StoreError> {
        let key = keys::file_key(id);
        let Some(stored) = self.txn.get::<StoredFile>(&key)? else {
            return Ok(());
        };
        let file = &stored.record;
        if file.references > 0 || file.pin != Pin::None {
            return Ok(());
        }

        self.txn.remove(key);
        if self
            .txn
            .get::<PoolByBucket>(&keys::pool_by_bucket_key(id))?
            .is_some()
        {
            self.txn.remove(keys::pool_by_bucket_key(id));
        }
        lower(&mut self.derived.counters.files, 1);

        for (&list, chunks) in stored.lists.iter().zip(chunk_list_lengths(file)) {
            self.discard_chunk_list(list, chunks, &file.pools)?;
        }
        Ok(())
    }

    /// Removes `count` references from a chunk. If none are left, condemns the chunk, which
    /// schedules its deletion after a grace period.
    pub(crate) fn release_chunk(
        &mut self,
        pool: PoolId,
        chunk: &ChunkId,
        count: u64,
    ) -> Result<(), StoreError> {
        let key = keys::chunk_key(pool, chunk);
        let Some(mut record) = self.txn.get::<ChunkRecord>(&key)? else {
            tracing::error!(
                name: "a_file_s_chunk_has_no_record",
                %chunk,
                "a file refers to a chunk that has no record"
            );
            return Ok(());
        };

        lower(&mut record.references, count);
        if record.references == 0 && record.condemned.is_none() {
            let since_ms = if self.skips_grace_period(pool, chunk)? {
                0
            } else {
                self.now_ms
            };
            self.condemn_chunk(pool, chunk, &mut record, since_ms);
        }

        self.txn.put(key, &record);
        Ok(())
    }

    /// A lost chunk gets no grace period: it serves no reader, and would keep `CHUNKS_LOST` raised.
    fn skips_grace_period(&self, pool: PoolId, chunk: &ChunkId) -> Result<bool, StoreError> {
        Ok(
            self.derived.counters.feature_level >= wmall_proto::release::DAMAGE_LEVEL
                && self.is_chunk_lost(PoolChunk {
                    pool,
                    chunk: *chunk,
                })?,
        )
    }

    fn condemn_chunk(
        &mut self,
        pool: PoolId,
        chunk: &ChunkId,
        record: &mut ChunkRecord,
        since_ms: u64,
    ) {
        record.condemned = Some(Condemned {
            at: self.index,
            since_ms,
        });
        self.txn.put(
            keys::condemned_chunk_key(since_ms, pool, chunk),
            &self.index,
        );

        let condemned = &mut self.derived.counters.condemned;
        condemned.chunks += 1;
        condemned.bytes += u64::from(record.length);
    }

    /// Ends the grace period of a condemned chunk that has been lost during it.
    pub(crate) fn end_grace_period_if_lost(
        &mut self,
        pool: PoolId,
        chunk: &ChunkId,
        mut record: ChunkRecord,
    ) -> Result<(), StoreError> {
        let is_waiting = record.condemned.is_some_and(|mark| mark.since_ms > 0);
        if is_waiting && self.skips_grace_period(pool, chunk)? {
            self.clear_chunk_deletion_mark(pool, chunk, &mut record);
            self.condemn_chunk(pool, chunk, &mut record, 0);
            self.txn.put(keys::chunk_key(pool, chunk), &record);
        }
        Ok(())
    }

    /// Clears a chunk's condemned state, if set. Called when the chunk is referenced again or deleted.
    pub(crate) fn clear_chunk_deletion_mark(
        &mut self,
        pool: PoolId,
        chunk: &ChunkId,
        record: &mut ChunkRecord,
    ) {
        if let Some(condemned) = record.condemned.take() {
            self.txn
                .remove(keys::condemned_chunk_key(condemned.since_ms, pool, chunk));
            let counters = &mut self.derived.counters.condemned;
            lower(&mut counters.chunks, 1);
            lower(&mut counters.bytes, u64::from(record.length));
        }
    }

    /// Deletes unreferenced chunks. Skips a chunk that has been referenced again since the leader
    /// selected it, even if it is now unreferenced once more. Does nothing while deletion is
    /// suspended.
    pub(crate) fn delete_chunks(&mut self, chunks: &[CondemnedChunk]) -> CommandResult {
        if self.derived.counters.deletion_held {
            return Ok(Response::Done);
        }

        for &CondemnedChunk { pool, chunk, at } in chunks {
            let key = keys::chunk_key(pool, &chunk);
            let Some(mut record) = self.txn.get::<ChunkRecord>(&key)? else {
                continue;
            };
            if record.references > 0 || record.condemned.map(|c| c.at) != Some(at) {
                continue;
            }

            // Only empty pools are removed, so every chunk has a replica set.
            let Some((group, row)) = self.derived.topology.row_of(pool, &chunk) else {
                continue;
            };
            for disk in row.holders().map(|(_, disk)| disk).collect::<Vec<_>>() {
                self.close_ticket(disk, group, &chunk, |_| true)?;
            }

            self.clear_chunk_deletion_mark(pool, &chunk, &mut record);
            let count = self.derived.groups.entry(group).or_insert(0);
            lower(count, 1);
            let count = *count;
            self.txn
                .put(keys::group_chunk_count_key(group.0, group.1), &count);
            let counters = self.derived.counters.pools.entry(pool).or_default();
            lower(&mut counters.chunks, 1);
            lower(&mut counters.bytes, u64::from(record.length));

            self.txn.remove(keys::shard_digests_key(pool, &chunk));
            self.txn.remove(key);
            self.feed.push(FeedItem::Deleted(PoolChunk { pool, chunk }));
        }

        Ok(Response::Done)
    }

    /// Advances the upload fence to `before_ms`, but not past an upload that is making progress. The fence never moves
    /// back, and stays put while deletion is suspended.
    pub(crate) fn advance_upload_fence(&mut self, before_ms: u64) -> CommandResult {
        let before_ms = self.derived.leases.limit_upload_fence(before_ms);
        let counters = &mut self.derived.counters;
        if !counters.deletion_held && before_ms > counters.fenced_before_ms {
            counters.fenced_before_ms = before_ms;
            self.feed.push(FeedItem::Fenced { before_ms });
        }
        Ok(Response::Done)
    }
}

/// Queries for garbage collection. Those that take a `limit` return at most that many items, oldest first.
impl State {
    /// Returns the items that have expired by `now_ms`, each with its expiry time.
    pub fn due(&self, now_ms: u64, limit: usize) -> Result<Vec<(u64, Due)>, StoreError> {
        let _read_guard = self.read();
        let page = self.store.scan(keys::EXPIRY_QUEUE_PREFIX, None, limit)?;
        let due = page
            .iter()
            .filter_map(|(key, _)| keys::parse_expiry_queue_key(key));
        Ok(due.take_while(|(at, _)| *at <= now_ms).collect())
    }

    /// Returns the unreferenced chunks that were marked for deletion (condemned) at or before
    /// `up_to_ms`.
    pub fn condemned(
        &self,
        up_to_ms: u64,
        limit: usize,
    ) -> Result<Vec<CondemnedChunk>, StoreError> {
        let _read_guard = self.read();
        let mut chunks = Vec::new();
        for (key, value) in self
            .store
            .scan(keys::CONDEMNED_CHUNKS_PREFIX, None, limit)?
        {
            let Some((since, pool, chunk)) = keys::parse_condemned_chunk_key(&key) else {
                continue;
            };
            if since > up_to_ms {
                break;
            }
            chunks.push(CondemnedChunk {
                pool,
                chunk,
                at: decode(&value)?,
            });
        }

        Ok(chunks)
    }

    /// Returns the staged parts of uploads that can no longer commit.
    pub fn fenced_parts(&self, limit: usize) -> Result<Vec<(UploadId, PoolId, u32)>, StoreError> {
        let derived = self.read();
        let uploads = BTreeSet::from_iter(derived.waiting.uploads());

        let mut parts = Vec::new();
        for upload in uploads.iter().filter(|one| !derived.may_commit(one)) {
            if parts.len() == limit {
                break;
            }
            let prefix = keys::upload_parts_prefix(upload);
            let page = self.store.scan(&prefix, None, limit - parts.len())?;
            parts.extend(
                page.iter()
                    .filter_map(|(key, _)| keys::parse_upload_part_key(key)),
            );
        }
        Ok(parts)
    }

    /// Returns those of `chunks` that are committed, belong on `disk`, and have no repair ticket for it yet.
    /// Filtering bad-piece reports with this keeps useless ones out of the Raft log.
    pub fn unreported(
        &self,
        disk: DiskId,
        chunks: &[PoolChunk],
    ) -> Result<Vec<PoolChunk>, StoreError> {
        let derived = self.read();
        let mut unreported = self
            .committed_pieces_of_disk(&derived, disk, chunks)?
            .committed;

        let mut failed = None;
        unreported.retain(|chunk| {
            let ticket = self
                .store
                .get(&keys::ticket_key(disk, chunk.pool, &chunk.chunk));
            ticket
                .map_err(|error| failed = Some(error))
                .is_ok_and(|ticket| ticket.is_none())
        });
        failed.map_or(Ok(unreported), Err)
    }

    /// Returns those of `chunks` that are committed and belong on `disk`. Also returns the upload fence and
    /// whether deletion is suspended, so that the disk can decide which pieces to keep.
    pub fn pieces_known(
        &self,
        disk: DiskId,
        chunks: &[PoolChunk],
    ) -> Result<PiecesKnown, StoreError> {
        self.committed_pieces_of_disk(&self.read(), disk, chunks)
    }

    fn committed_pieces_of_disk(
        &self,
        derived: &Derived,
        disk: DiskId,
        chunks: &[PoolChunk],
    ) -> Result<PiecesKnown, StoreError> {
        let mut committed = Vec::new();
        for chunk in chunks {
            let row = derived
                .topology
                .row_of(chunk.pool, &chunk.chunk)
                .map(|(_, row)| row);
            if row.is_some_and(|row| row.involves(disk))
                && self.chunk_record(chunk.pool, &chunk.chunk)?.is_some()
            {
                committed.push(*chunk);
            }
        }

        let fenced_before_ms = derived.counters.fenced_before_ms;
        let deletion_held = derived.counters.deletion_held;
        Ok(PiecesKnown {
            committed,
            fenced_before_ms,
            deletion_held,
        })
    }
}
