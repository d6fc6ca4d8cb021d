//! Rebuilds the state from what the data nodes store, for `wmall meta rebuild`. This is the last resort when
//! all metadata is lost.
//!
//! Files and chunks are written by the same code as in a commit, with the pieces found on disk standing in
//! for receipts. Counters, references and repair tickets therefore come out as a commit would have left them.
//! Data nodes know nothing of object names, buckets, users, tokens or noncurrent versions, so those come only
//! from a backup.

use std::collections::BTreeMap;
use std::sync::Arc;

use wmall_kv::StoreError;
use wmall_manifest::{Manifest, file_of_one_chunk, full_parts};
use wmall_proto::chunk::{ChunkRecord, MAX_CHUNKS_PER_COMMIT, PieceDigest, UNKNOWN_DIGEST};
use wmall_proto::file::{FilePage, FileRecord, Pin, TrashRecord};
use wmall_proto::rpc::{Ack, Condition, Response};
use wmall_proto::{ChunkId, DiskId, FileId, PgId, PoolId, Release, RpcError, Topology, UploadId};

use crate::LogId;
use crate::command::CondemnedChunk;
use crate::command::{Due, FileCommit};
use crate::commands::commit::CheckedChunk;
use crate::context::{CommandError, CommandResult, Context};
use crate::derived::NO_EPOCH;
use crate::lists::{StoredFile, count_occurrences};
use crate::queries::QueryError;
use crate::recent::ChangedPart;
use crate::txn::decode;
use crate::{State, keys};

/// Caps the first Raft log index of a rebuilt state, which is derived from the cluster map's
/// version. After a restore, that version is based on a timestamp and is very large. Object version
/// numbers are computed from the log index, and would overflow without the cap.
const MAX_FIRST_LOG_INDEX_AFTER_REBUILD: u64 = 1 << 32;

/// The disks that store a piece of each chunk.
pub type Holders = BTreeMap<(PoolId, ChunkId), Vec<DiskId>>;

/// The slot and self-reported digest of each shard found, by chunk. Replicas are not listed, since their
/// digest is the chunk ID.
pub type Shards = BTreeMap<(PoolId, ChunkId), Vec<(u8, PieceDigest)>>;

/// A file whose manifest was recovered from the data nodes.
pub struct FoundFile {
    pub pool: PoolId,
    pub manifest: Manifest,
}

/// The pieces found on the disks, and the cluster map used to assign them to slots.
struct FoundPieces<'a> {
    map: &'a Topology,
    holders: &'a Holders,
    shards: &'a Shards,
}

impl FoundPieces<'_> {
    /// Returns a `CheckedChunk` for each distinct chunk in `ids`, based on the pieces found on the disks.
    fn validate_pieces(
        &self,
        context: &Context<'_>,
        pool: PoolId,
        ids: &[ChunkId],
        lengths: &[u32],
    ) -> Result<Vec<CheckedChunk>, StoreError> {
        let lengths: BTreeMap<&ChunkId, u32> = ids.iter().zip(lengths.iter().copied()).collect();
        let mut checked = Vec::with_capacity(lengths.len());
        for (chunk, count) in count_occurrences(ids) {
            let length = lengths.get(&chunk).copied().unwrap_or(0);
            let digests = self.shard_digests(pool, &chunk);
            let slots = self.slots_with_pieces(pool, &chunk);
            let found = context.chunk_from_found_pieces(pool, chunk, length, digests, &slots);
            let unknown = || StoreError(format!("the cluster map has no pool number {}", pool.0));
            checked.push(found.ok_or_else(unknown)?.with_occurrences(count));
        }
        Ok(checked)
    }

    /// Returns the slots of a chunk's replica set whose disks store a piece.
    fn slots_with_pieces(&self, pool: PoolId, chunk: &ChunkId) -> Vec<u8> {
        let disks = self
            .holders
            .get(&(pool, *chunk))
            .map_or(&[][..], Vec::as_slice);
        let row = self.map.row_of(pool, chunk).map(|(_, row)| row);
        disks
            .iter()
            .filter_map(|disk| row?.slot_of(*disk))
            .collect()
    }

    /// Returns the digest of each shard by slot, or an empty list if the pool is not erasure-coded.
    fn shard_digests(&self, pool: PoolId, chunk: &ChunkId) -> Vec<PieceDigest> {
        let scheme = self.map.pools.get(&pool).map(|t| t.pool.scheme);
        let Some(scheme) = scheme.filter(|s| s.is_striped()) else {
            return Vec::new();
        };

        let mut digests = vec![UNKNOWN_DIGEST; scheme.width()];
        for (slot, digest) in self.shards.get(&(pool, *chunk)).into_iter().flatten() {
            digests
                .get_mut(usize::from(*slot))
                .into_iter()
                .for_each(|d| *d = *digest);
        }
        digests
    }
}

/// Splits a file into its chunk lists: one per full part and one for the remainder. Returns the IDs and
/// lengths of each list's chunks, followed by its manifest block.
fn split_into_chunk_lists(manifest: &Manifest) -> Vec<(Vec<ChunkId>, Vec<u32>)> {
    let chunks = manifest.chunks();
    let blocks = manifest.blocks();
    let full = full_parts(chunks.len() as u64) as usize;

    let list = |number: usize| {
        let first = number * MAX_CHUNKS_PER_COMMIT;
        let end = if number < full {
            first + MAX_CHUNKS_PER_COMMIT
        } else {
            chunks.len()
        };
        let in_list = (first..end).map(|i| (chunks[i], manifest.chunk_length(i)));
        let block = blocks
            .get(number)
            .map(|block| (ChunkId::of(block), block.len() as u32));
        in_list.chain(block).unzip()
    };
    (0..=full).map(list).collect()
}

impl State {
    /// Installs a cluster map (pools, replica sets, nodes, disks and revocations) in a state that
    /// is empty or was loaded from a backup. Clears dirty marks and repair tickets, since the disks
    /// are verified again after the restore.
    pub fn adopt_map(&self, map: &Topology) -> Result<(), StoreError> {
        let last = self.read().applied.log_id;
        let log_id = last.map_or(
            LogId::new(1, 0, map.version.min(MAX_FIRST_LOG_INDEX_AFTER_REBUILD) + 1),
            |last| LogId {
                index: last.index + 1,
                ..last
            },
        );

        self.apply_outside_raft(log_id.index, |context| {
            let counters = &mut context.derived.counters;
            counters.next_disk = map
                .disks
                .keys()
                .map(|d| d.0)
                .fold(counters.next_disk, Ord::max);
            counters.next_pool = map
                .pools
                .keys()
                .map(|p| p.0)
                .fold(counters.next_pool, Ord::max);
            // Without a backup, the nodes' releases are unknown, so start at the oldest supported
            // feature level. An operator can raise it later.
            counters.feature_level = counters.feature_level.max(Release::own().oldest_level);

            counters.tickets.clear();
            context.derived.tickets.clear();
            for outdated in [
                keys::NODES_PREFIX,
                keys::DISKS_PREFIX,
                keys::TICKETS_PREFIX,
                keys::JOBS_PREFIX,
                keys::LAYOUT_DRAFT_KEY,
            ] {
                context.remove_keys_with_prefix(outdated)?;
            }

            context
                .txn
                .put(keys::REBUILD_INDEX_KEY.to_vec(), &log_id.index);
            context.change_topology(ChangedPart::Rest).members.clear();
            for (id, table) in &map.pools {
                context.txn.put(keys::pool_key(*id), &table.pool);
            }
            for node in map.nodes.values() {
                context.txn.put(keys::node_key(node.name.as_str()), node);
            }
            for disk in map.disks.values() {
                context.txn.put(keys::disk_key(disk.id), disk);
            }
            for revocation in &map.revoked {
                context.adopt_revocation(revocation)?;
            }

            // The Raft membership is set up again from scratch.
            let mut clean = Topology {
                members: Vec::new(),
                ..map.clone()
            };
            for (id, table) in &mut clean.pools {
                for (number, row) in table.rows.iter_mut().enumerate() {
                    row.dirty_at.iter_mut().for_each(|mark| *mark = None);
                    row.sources
                        .iter_mut()
                        .flatten()
                        .for_each(|s| s.vouched = false);
                    context
                        .txn
                        .put(keys::replica_set_key(*id, PgId(number as u32)), row);
                }
            }

            *context.change_topology(ChangedPart::All) = clean;
            context.derived.counters.topology_version = map.version;
            context.derived.applied.log_id = Some(log_id);
            Ok(())
        })
    }

    /// Returns the files that are kept alive only by removed versions or by an expiring pin.
    pub fn expiring_files(&self) -> Result<std::collections::BTreeSet<FileId>, StoreError> {
        let mut versions = BTreeMap::<FileId, u64>::new();
        crate::txn::for_each_pair(&*self.store, keys::EXPIRY_QUEUE_PREFIX, |key, _| {
            match keys::parse_expiry_queue_key(key) {
                Some((_, Due::Pin(file))) => _ = versions.entry(file).or_default(),
                Some((_, Due::Trash(bucket, name, version))) => {
                    if let Some(stored) = self
                        .store
                        .get(&keys::noncurrent_version_key(&bucket, &name, version))?
                    {
                        *versions
                            .entry(decode::<TrashRecord>(&stored)?.object.file)
                            .or_default() += 1;
                    }
                }
                _ => {}
            }
            Ok(())
        })?;

        let mut expiring = std::collections::BTreeSet::new();
        for (id, count) in versions {
            let record = self.file_record(&id)?;
            expiring.extend(
                record
                    .filter(|record| record.pin != Pin::Held && record.references == count)
                    .map(|_| id),
            );
        }
        Ok(expiring)
    }

    fn file_record(&self, id: &FileId) -> Result<Option<FileRecord>, StoreError> {
        self.store
            .get(&keys::file_key(id))?
            .map(|stored| Ok(decode::<StoredFile>(&stored)?.record))
            .transpose()
    }

    /// Returns the pools that store a file.
    pub fn pools_of(&self, id: &FileId) -> Result<Vec<PoolId>, StoreError> {
        Ok(self
            .file_record(id)?
            .map(|record| record.pools)
            .unwrap_or_default())
    }

    /// Writes a recovered file as [`Self::adopt_files`] does, when the state already lists the file
    /// but it has since moved to another pool. `left` lists the pools that the file has moved out
    /// of.
    pub fn adopt_moved(
        &self,
        file: FoundFile,
        left: &[PoolId],
        pins: bool,
        map: &Topology,
        holders: &Holders,
        shards: &Shards,
    ) -> Result<(), StoreError> {
        let id = file.manifest.id();
        let chunks = [file.manifest.chunks(), &file.manifest.block_ids()].concat();
        let pin = self
            .file_record(&id)?
            .map_or(Pin::Held, |record| record.pin);
        self.adopt_files(&[file], map, holders, shards)?;

        let index = self.read().last_applied_index();
        self.apply_outside_raft(index, |context| {
            let (mut stored, _) = context.file_record_and_key(&id)?;
            if pin == Pin::None && !pins {
                stored.record.pin = pin;
            }

            let first_copy = context.derived.counters.next_list + 1;
            context.remove_file_from_pools(&id, stored, left)?;
            // Delete the old chunks now. They have no pieces, and would count as lost.
            context.release_queued_chunk_lists(&Vec::from_iter(
                first_copy..=context.derived.counters.next_list,
            ))?;

            let old = left.iter().flat_map(|&pool| {
                chunks.iter().map(move |&chunk| CondemnedChunk {
                    pool,
                    chunk,
                    at: index,
                })
            });
            context.delete_chunks(&Vec::from_iter(old)).map(drop)
        })
    }

    /// Returns whether a pool stores a file.
    pub fn has_file(&self, pool: PoolId, id: &FileId) -> Result<bool, StoreError> {
        Ok(self.pools_of(id)?.contains(&pool))
    }

    /// Returns whether a file or an upload refers to a chunk.
    pub fn is_referenced(&self, pool: PoolId, chunk: &ChunkId) -> Result<bool, StoreError> {
        let stored = self
            .store
            .get(&keys::chunk_key(pool, chunk))?
            .as_deref()
            .map(decode::<ChunkRecord>)
            .transpose()?;
        Ok(stored.is_some_and(|record| record.references > 0))
    }

    /// Writes recovered files, each pinned like a file uploaded without a name. Opens a repair ticket for
    /// every piece that is not in `holders`.
    pub fn adopt_files(
        &self,
        files: &[FoundFile],
        map: &Topology,
        holders: &Holders,
        shards: &Shards,
    ) -> Result<(), StoreError> {
        let index = self.read().last_applied_index();
        let pieces = FoundPieces {
            map,
            holders,
            shards,
        };

        self.apply_outside_raft(index, |context| {
            for FoundFile { pool, manifest } in files {
                let mut lists = split_into_chunk_lists(manifest);
                let Some((rest, rest_lengths)) = lists.pop() else {
                    continue;
                };

                let mut parts = Vec::with_capacity(lists.len());
                for (ids, lengths) in lists {
                    for chunk in pieces.validate_pieces(context, *pool, &ids, &lengths)? {
                        let places = chunk.occurrences;
                        context.write_chunk(*pool, chunk, places)?;
                    }
                    parts.push(context.store_chunk_list(&ids));
                }

                let checked = pieces.validate_pieces(context, *pool, &rest, &rest_lengths)?;
                let commit = FileCommit {
                    upload: UploadId([0; 16]),
                    pool: *pool,
                    id: manifest.id(),
                    size: manifest.size(),
                    chunk_size: manifest.chunk_size(),
                    object: None,
                    condition: Condition::None,
                    parts: 0,
                    ack: Ack::Quorum,
                };
                context.write_file(&commit, *manifest.root(), parts, rest, checked, true)?;
            }
            Ok(())
        })
    }

    /// Records, for each chunk of a larger file, the ID that it would have as a single-chunk file. A rebuild
    /// cannot tell whether the chunk was also uploaded on its own. Such derived files can be read by ID, but
    /// hold no reference to the chunk.
    pub fn adopt_derived(&self, chunks: &[(PoolId, ChunkId, u32)]) -> Result<(), StoreError> {
        let index = self.read().last_applied_index();
        self.apply_outside_raft(index, |context| {
            for (pool, chunk, length) in chunks {
                if let Some(file) = file_of_one_chunk(*chunk, *length) {
                    context
                        .txn
                        .put(keys::rebuilt_file_key(&file), &(*pool, *chunk));
                }
            }
            Ok(())
        })
    }

    /// Looks up a single-chunk file recorded by [`Self::adopt_derived`].
    pub fn derived_file(&self, id: &FileId, first: u64) -> Result<FilePage, QueryError> {
        let missing = || RpcError::not_found(format!("file {id}"));
        let stored = self
            .store
            .get(&keys::rebuilt_file_key(id))?
            .ok_or_else(missing)?;
        let (pool, chunk): (PoolId, ChunkId) = decode(&stored)?;
        let record: ChunkRecord = self.chunk_record(pool, &chunk)?.ok_or_else(missing)?;
        let manifest = file_of_one_chunk(chunk, record.length).filter(|found| found == id);
        manifest.ok_or_else(missing)?;

        let record = FileRecord {
            size: u64::from(record.length),
            chunk_size: wmall_proto::chunk::DEFAULT_CHUNK_SIZE,
            merkle_root: wmall_manifest::merkle_root(&[chunk]),
            pools: vec![pool],
            references: 0,
            pin: Pin::None,
            created_ms: 0,
        };
        let chunks = if first == 0 { vec![chunk] } else { Vec::new() };
        Ok(FilePage {
            id: *id,
            record,
            first,
            chunks,
        })
    }

    /// Applies `change` as one atomic batch, bypassing the Raft log.
    fn apply_outside_raft(
        &self,
        index: u64,
        change: impl FnOnce(&mut Context<'_>) -> Result<(), CommandError>,
    ) -> Result<(), StoreError> {
        let _guard = self.lock_changes();
        let mut derived = self.write();
        let mut context = Context::new(&*self.store, &mut derived, index);
        match change(&mut context) {
            Ok(()) => {}
            Err(CommandError::Store(error)) => return Err(error),
            Err(CommandError::Answer(error)) => return Err(StoreError(error.to_string())),
        }

        // No data node follows the commit feed during a rebuild.
        context.feed.clear();
        let changes = context.into_write_batch();
        self.store.apply_owned(changes)
    }
}

impl Context<'_> {
    /// Starts a new metadata incarnation after a restore.
    ///
    /// An earlier incarnation may have deleted pieces that still have receipts. Every replica set therefore
    /// gets a version that none has had before, so that a receipt's version shows which incarnation it is
    /// from.
    pub(crate) fn begin_incarnation_after_restore(
        &mut self,
        epoch: u64,
        rows_from: u64,
    ) -> CommandResult {
        if self.derived.counters.feed_epoch != NO_EPOCH {
            return Ok(Response::Done);
        }

        let tables = self.derived.topology.pools.values();
        let newest = tables
            .flat_map(|table| &table.rows)
            .map(|row| row.version)
            .max()
            .unwrap_or(0);
        let rows_from = rows_from.max(newest.saturating_add(1));
        self.derived.counters.feed_epoch = epoch;
        self.derived.counters.rows_from = rows_from;

        // Raise the cluster map version too, since certificate revocation compares against it.
        let topology = Arc::make_mut(&mut self.derived.topology);
        topology.version = topology.version.max(rows_from);

        let mut rows = Vec::new();
        for (&pool, table) in &mut self.change_topology(ChangedPart::All).pools {
            for (number, row) in table.rows.iter_mut().enumerate() {
                row.version = rows_from;
                rows.push((
                    keys::replica_set_key(pool, PgId(number as u32)),
                    row.clone(),
                ));
            }
        }
        rows.iter()
            .for_each(|(key, row)| self.txn.put(key.clone(), row));
        Ok(Response::Done)
    }

    /// Resumes deletion after a restore, starts feed epoch `epoch`, and completes the moves that were held
    /// back.
    pub(crate) fn allow_deletion(&mut self, epoch: u64) -> CommandResult {
        let counters = &mut self.derived.counters;
        if std::mem::take(&mut counters.deletion_held) {
            counters.feed_epoch = epoch;
            if self.derived.counters.feature_level >= wmall_proto::release::GUARDED_RESTORES {
                self.remove_keys_with_prefix(keys::REPORTED_REVOCATIONS_PREFIX)?;
                self.txn.remove(keys::REBUILD_INDEX_KEY.to_vec());
            }
            self.try_complete_all_moves()?;
        }
        Ok(Response::Done)
    }
}
