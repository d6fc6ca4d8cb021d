//! Commits files: validates receipts against the current replica sets, counts chunk references, and opens a
//! repair ticket for every slot without a receipt.

use std::collections::{BTreeMap, BTreeSet};

use wmall_manifest::{Outline, has_blocks};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::chunk::{
    ChunkRecord, MAX_CHUNKS_PER_COMMIT, MAX_PIECES_PER_COMMIT, PieceDigest, Ticket, TicketReason,
    UNKNOWN_DIGEST,
};
use wmall_proto::durability::Promised;
use wmall_proto::feed::{FeedItem, PoolChunk};
use wmall_proto::file::{FileRecord, Pin};
use wmall_proto::pg::{MAX_SOURCES, PgKey};
use wmall_proto::rpc::{Ack, CommitOutcome, Response};
use wmall_proto::versions::{ObjectLock, Properties, VersionId, VersionRef};
use wmall_proto::{BucketName, ChunkId, DiskId, ErrorCode, ObjectName, PoolId, RpcError, UploadId};

use crate::command::{FileCommit, PromisedChunk};
use crate::context::{Context, Outcome, Refusal};
use crate::derived::NO_EPOCH;
use crate::keys;
use crate::lists::StoredFile;
use crate::staged::StagedPart;

/// Maximum number of chunks listed in a `NeedChunks` response.
const MAX_NEEDED: usize = 16;

/// A validated chunk, with everything needed to write its records.
pub(crate) struct CheckedChunk {
    group: PgKey,
    chunk: ChunkId,
    length: u32,
    /// Digest of each shard. Empty in a replicated pool, and for a chunk claimed to be already committed.
    digests: Vec<PieceDigest>,
    /// Slots whose current disk gave no receipt.
    missing: Vec<u8>,
    /// Slots whose current disk gave a receipt.
    held: Vec<u8>,
    /// Slots in `missing` for which a previous disk of the slot gave a receipt, each with that disk.
    former: Vec<(u8, DiskId)>,
    /// Disks whose pieces the commit relies on.
    counted: Vec<DiskId>,
    /// Number of times the chunk occurs in the commit.
    pub(crate) occurrences: u64,
}

impl CheckedChunk {
    pub(crate) fn with_occurrences(self, occurrences: u64) -> Self {
        Self {
            occurrences,
            ..self
        }
    }
}

/// Result of validating all chunks of a commit.
pub(crate) enum CommitCheck {
    Good(Vec<CheckedChunk>),
    /// The client must upload these chunks: the cluster does not have them, or cannot rely on its pieces.
    Need(Vec<ChunkId>),
}

impl Context<'_> {
    /// Commits a file and makes it visible. `annotation` is set if the file has attributes.
    pub(crate) fn commit_file(
        &mut self,
        mut file: FileCommit,
        chunks: Vec<PromisedChunk>,
        annotation: Option<(Purpose, Attributes)>,
    ) -> Outcome {
        self.check_fence(&file.upload)?;

        // A move must not bring back a file that was deleted meanwhile.
        let is_move = matches!(annotation, Some((Purpose::Move { .. }, _)));
        let pools_before = if is_move {
            self.file(&file.id)?.0.record.pools
        } else {
            Vec::new()
        };

        let is_repair = matches!(annotation, Some((Purpose::Repair, _)));
        if is_repair {
            if !self.file(&file.id)?.0.record.pools.contains(&file.pool) {
                return Err(RpcError::not_found(format!("file {} in that pool", file.id)).into());
            }
            // A repair changes no name; the name was needed only to authorise the caller.
            file.object = None;
        }

        let parts = self.staged_parts(&file)?;
        let root = check_manifest(&file, &parts, &chunks)?;

        // The pieces of a part committed in an earlier metadata incarnation may have been deleted since.
        let rows_from = self.derived.counters.rows_from;
        if let Some(part) = parts.iter().find(|part| part.rows_from != rows_from) {
            return Ok(Response::NeedChunks(vec![part.block]));
        }

        let checked = match self.validate_chunks(file.pool, &chunks, file.ack)? {
            CommitCheck::Good(checked) => checked,
            CommitCheck::Need(chunks) => return Ok(Response::NeedChunks(chunks)),
        };

        let lists: Vec<u64> = parts.iter().map(|part| part.list).collect();
        let rest: Vec<ChunkId> = chunks.iter().map(|chunk| chunk.id).collect();
        let shared = match annotation {
            Some((Purpose::Part(..), _)) => 0,
            _ => self.shared_with_replaced(&file, &lists, &rest)?,
        };
        if let Some(place) = &file.object {
            let bucket = self.bucket_in(&place.0, file.pool)?;
            let is_charged =
                |part: &&StagedPart| part.bucket.as_ref().is_some_and(|b| b.1 == bucket.made_at);
            let staged: u64 = parts.iter().filter(is_charged).map(StagedPart::bytes).sum();
            self.check_naming(place, &file, annotation.as_ref(), staged + shared)?;
        }

        for (number, part) in parts.iter().enumerate() {
            self.txn
                .remove(keys::upload_part(&file.upload, file.pool, number as u32));
            self.forget_part(&file.upload, file.pool, number as u32)?;
            self.unstage(part)?;
        }

        let (new_file, tickets) = self.write_file(
            &file,
            root,
            lists,
            rest,
            checked,
            file.object.is_none() && !is_move && !is_repair,
        )?;

        if let Some((Purpose::Move { bucket, job }, _)) = annotation {
            self.complete_move(&file.id, &pools_before, file.pool, bucket, job)?;
        } else if let Some(place) = &file.object {
            if !new_file {
                self.forget_placement(&file.id, &self.bucket(&place.0)?)?;
            }
            self.apply_naming(place, &file, annotation, shared)?;
        }

        Ok(Response::Committed(CommitOutcome {
            index: self.index,
            new_file,
            tickets,
        }))
    }

    /// Commits an object with its properties.
    pub(crate) fn commit_version(
        &mut self,
        file: FileCommit,
        chunks: Vec<PromisedChunk>,
        annotation: (Purpose, Attributes),
        properties: Properties,
    ) -> Outcome {
        let (Some((bucket, name)), Purpose::Object | Purpose::Completion(_) | Purpose::Copy { .. }) =
            (file.object.clone(), annotation.0)
        else {
            return Err(RpcError::new(
                ErrorCode::BadRequest,
                "only an object can have tags or a lock",
            )
            .into());
        };
        if properties.lock != ObjectLock::default() {
            self.check_lockable(&bucket, properties.lock.retention)?;
        }

        let version = match annotation.0 {
            Purpose::Copy { origin, .. } if self.txn.versioning(&bucket)?.is_enabled() => {
                Some(VersionId::Number(origin))
            }
            _ => None,
        };
        let written = VersionRef {
            bucket,
            name,
            version,
        };

        Ok(match self.commit_file(file, chunks, Some(annotation))? {
            Response::Committed(commit) => {
                Response::Version(Some(commit), self.set_properties(&written, properties)?)
            }
            other => other,
        })
    }

    /// Checks that the file may be stored at `place`, as an object or a multipart part. `staged` is
    /// the number of its bytes already charged to the quota.
    fn check_naming(
        &self,
        place: &(BucketName, ObjectName),
        file: &FileCommit,
        annotation: Option<&(Purpose, Attributes)>,
        mut staged: u64,
    ) -> Result<(), Refusal> {
        match annotation {
            Some((Purpose::Part(id, number), _)) => {
                return self.check_part(place, id, *number, file.size - staged);
            }
            Some((Purpose::Completion(id), _)) => staged += self.open_multipart(place, id)?.bytes,
            Some((Purpose::Copy { origin, .. }, _)) => {
                if !self.check_origin(&place.0, &place.1, *origin, Some(file.id))? {
                    return self.check_history_quota(&place.0, file.size.saturating_sub(staged));
                }
            }
            Some((Purpose::Object | Purpose::Move { .. } | Purpose::Repair, _)) | None => {}
        }

        self.check_set_name(place, file.condition, &file.id, file.size, (0, staged))?;
        annotation.map_or(Ok(()), |(_, attributes)| {
            self.check_attributes(place, attributes)
        })
    }

    /// Stores a committed file at `place`: as a multipart part, a mirror's copy or the current
    /// object.
    fn apply_naming(
        &mut self,
        place: &(BucketName, ObjectName),
        file: &FileCommit,
        annotation: Option<(Purpose, Attributes)>,
        shared: u64,
    ) -> Result<(), Refusal> {
        if let Some((Purpose::Part(id, number), attributes)) = annotation {
            return self.add_part(place, &id, number, file, attributes);
        }
        if let Some((
            Purpose::Copy {
                origin,
                has_attributes,
            },
            attributes,
        )) = annotation
        {
            return self.store_copy(
                place,
                file,
                origin,
                has_attributes.then_some(attributes),
                shared,
            );
        }

        self.set_name_target(place, file.id, file.size, shared)?;
        let Some((purpose, attributes)) = annotation else {
            return Ok(());
        };
        self.txn.put(
            keys::attributes(&keys::object(&place.0, &place.1)),
            &attributes,
        );
        if let Purpose::Completion(id) = purpose {
            self.end_multipart(&id)
        } else {
            Ok(())
        }
    }

    /// Rejects an upload that started before the upload fence: its receipts are invalid and its pieces may be
    /// gone. Also rejects all uploads between a restore and the start of the new incarnation.
    pub(crate) fn check_fence(&self, upload: &UploadId) -> Result<(), Refusal> {
        if self.derived.counters.feed_epoch == NO_EPOCH {
            let reason = "the metadata nodes are still recovering from a restore";
            return Err(RpcError::new(ErrorCode::Busy, reason)
                .hint("try again")
                .into());
        }
        if upload.started_ms() >= self.derived.counters.fenced_before_ms {
            return Ok(());
        }
        let reason = format!(
            "upload {upload} started too long ago to commit; its data may have been deleted"
        );
        Err(RpcError::new(ErrorCode::UploadFenced, reason)
            .hint("upload the file again")
            .into())
    }

    /// Validates each distinct chunk of a commit once, however often it occurs.
    pub(crate) fn validate_chunks(
        &self,
        pool: PoolId,
        chunks: &[PromisedChunk],
        ack: Ack,
    ) -> Result<CommitCheck, Refusal> {
        let mut checked = Vec::with_capacity(chunks.len());
        let mut need = Vec::new();
        for (chunk, occurrences) in distinct_chunks(chunks)? {
            let found = if chunk.promises.is_empty() {
                self.validate_claimed_chunk(pool, chunk)?
            } else if chunk.row_version < self.derived.counters.rows_from {
                // The receipts are from an earlier metadata incarnation, which may have deleted the pieces.
                None
            } else {
                Some(self.validate_pieces(pool, chunk, ack)?)
            };
            match found {
                Some(found) => checked.push(found.with_occurrences(occurrences)),
                // The response is cached, so keep it short. The client resends all chunks anyway.
                None if need.len() < MAX_NEEDED => need.push(chunk.id),
                None => {}
            }
        }

        Ok(if need.is_empty() {
            CommitCheck::Good(checked)
        } else {
            CommitCheck::Need(need)
        })
    }

    /// Validates a claim that a chunk is already committed. Returns `None` unless the chunk exists, is not
    /// condemned, and has enough pieces to be read.
    fn validate_claimed_chunk(
        &self,
        pool: PoolId,
        chunk: &PromisedChunk,
    ) -> Result<Option<CheckedChunk>, Refusal> {
        let record: Option<ChunkRecord> = self.txn.get(&keys::chunk(pool, &chunk.id))?;
        let topology = &self.derived.topology;
        let (Some(record), Some((group, row)), Some(table)) = (
            record,
            topology.row_of(pool, &chunk.id),
            topology.pools.get(&pool),
        ) else {
            return Ok(None);
        };
        if record.condemned.is_some() || record.length != chunk.length {
            return Ok(None);
        }

        let mut counted = Vec::with_capacity(row.slots.len());
        for slot in 0..row.slots.len() {
            // Until a move completes, its source counts for the chunks committed before the move started.
            let source = row
                .vouching_source(slot)
                .filter(|s| record.committed_at <= s.since);
            let disk = match (row.dirty_at[slot], source) {
                (None, _) => row.slots[slot],
                (Some(_), Some(source)) => source.disk,
                (Some(_), None) => continue,
            };
            let ticket: Option<Ticket> = self.txn.get(&keys::ticket(disk, pool, &chunk.id))?;
            counted.extend((ticket.is_none() && topology.trusts(disk)).then_some(disk));
        }

        let readable = counted.len() >= table.pool.scheme.needed();
        let missing = Vec::new();
        let held = Vec::new();
        let digests = Vec::new();
        let former = Vec::new();
        let PromisedChunk {
            id: chunk, length, ..
        } = *chunk;
        let known = CheckedChunk {
            group,
            chunk,
            length,
            digests,
            missing,
            held,
            former,
            counted,
            occurrences: 1,
        };
        Ok(readable.then_some(known))
    }

    /// Validates a chunk's receipts against its current replica set. Ignores receipts from untrusted disks
    /// and from earlier disk incarnations.
    fn validate_pieces(
        &self,
        pool: PoolId,
        chunk: &PromisedChunk,
        ack: Ack,
    ) -> Result<CheckedChunk, Refusal> {
        let topology = &self.derived.topology;
        let table = topology
            .pools
            .get(&pool)
            .ok_or_else(|| RpcError::not_found(format!("pool number {}", pool.0)))?;
        let (group, row) = topology
            .row_of(pool, &chunk.id)
            .ok_or_else(|| RpcError::internal("the pool has no replica set for the chunk"))?;

        let has_receipt = |slot: u8, disk: DiskId| {
            chunk.promises.iter().any(|p| {
                p.slot == slot
                    && p.disk == disk
                    && topology.trusts(disk)
                    && topology
                        .disks
                        .get(&disk)
                        .is_some_and(|d| d.incarnation == p.incarnation)
            })
        };
        let is_held = |slot: u8| has_receipt(slot, row.slots[usize::from(slot)]);
        let (held, missing): (Vec<u8>, Vec<u8>) =
            (0..row.slots.len() as u8).partition(|&slot| is_held(slot));
        self.check_digests(pool, table.pool.scheme, &chunk.id, &chunk.digests, &held)?;

        // An upload that started before a move has a receipt from the source. The source keeps its pieces
        // until the slot's new disk has them.
        let by_source = |slot: &u8| {
            row.sources[usize::from(*slot)]
                .iter()
                .map(|s| s.disk)
                .find(|disk| has_receipt(*slot, *disk))
        };
        let counted = held.iter().map(|slot| row.slots[usize::from(*slot)]);
        let mut counted: Vec<DiskId> = counted
            .chain(missing.iter().filter_map(by_source))
            .collect();

        // If the move has completed, the receipt is from a disk that has left the replica set. That disk
        // still keeps the piece for this upload, and is made a source again so that the piece can be found.
        let mut former = Vec::new();
        for &slot in missing.iter().filter(|slot| by_source(slot).is_none()) {
            let others = counted
                .iter()
                .chain(&row.slots)
                .filter(|d| row.slots.get(usize::from(slot)) != Some(d));
            let nodes: BTreeSet<_> = others
                .filter_map(|d| topology.disks.get(d))
                .map(|d| &d.node)
                .collect();
            let fits = |disk: DiskId| {
                topology
                    .disks
                    .get(&disk)
                    .is_some_and(|d| !nodes.contains(&d.node))
            };

            let receipt = chunk
                .promises
                .iter()
                .find(|p| p.slot == slot && has_receipt(slot, p.disk) && fits(p.disk));
            if let Some(receipt) =
                receipt.filter(|_| row.sources[usize::from(slot)].len() < MAX_SOURCES)
            {
                counted.push(receipt.disk);
                former.push((slot, receipt.disk));
            }
        }

        let rule = (table.pool.scheme, ack);
        let Promised {
            disks_needed,
            zones,
            zones_needed,
            ..
        } = Promised::count(topology, row, rule, counted.iter().copied());
        if counted.len() < disks_needed || zones < zones_needed {
            let reason = format!(
                "chunk {} has {} of the {disks_needed} receipts required, from {zones} of the \
                 {zones_needed} zones required",
                chunk.id,
                counted.len(),
            );
            return Err(RpcError::new(ErrorCode::TooFewReceipts, reason).into());
        }

        let stored: Option<ChunkRecord> = self.txn.get(&keys::chunk(pool, &chunk.id))?;
        if stored.is_some_and(|record| record.length != chunk.length) {
            let reason = format!(
                "chunk {} is already stored with a length other than {} bytes",
                chunk.id, chunk.length
            );
            return Err(RpcError::new(ErrorCode::BadRequest, reason).into());
        }

        // A digest without a receipt is only the client's claim, so it is not stored. The disk that rebuilds
        // the shard reports the digest later.
        let mut digests = chunk.digests.clone();
        for &slot in &missing {
            digests
                .get_mut(usize::from(slot))
                .into_iter()
                .for_each(|d| *d = UNKNOWN_DIGEST);
        }

        let PromisedChunk {
            id: chunk, length, ..
        } = *chunk;
        Ok(CheckedChunk {
            group,
            chunk,
            length,
            digests,
            missing,
            held,
            former,
            counted,
            occurrences: 1,
        })
    }

    /// Builds the `CheckedChunk` for a chunk that a metadata rebuild found in `slots`. No receipts are
    /// needed.
    pub(crate) fn chunk_from_found_pieces(
        &self,
        pool: PoolId,
        chunk: ChunkId,
        length: u32,
        digests: Vec<PieceDigest>,
        slots: &[u8],
    ) -> Option<CheckedChunk> {
        let (group, row) = self.derived.topology.row_of(pool, &chunk)?;
        let (held, missing): (Vec<u8>, _) =
            (0..row.slots.len() as u8).partition(|slot| slots.contains(slot));
        let former = Vec::new();
        let counted = held
            .iter()
            .map(|slot| row.slots[usize::from(*slot)])
            .collect();

        Some(CheckedChunk {
            group,
            chunk,
            length,
            digests,
            missing,
            held,
            former,
            counted,
            occurrences: 1,
        })
    }

    /// Writes the file record and the chunks that no part contains: the remaining data chunks and the root
    /// manifest block. Returns whether the file is new, and the number of repair tickets opened.
    pub(crate) fn write_file(
        &mut self,
        file: &FileCommit,
        merkle_root: [u8; 32],
        parts: Vec<u64>,
        rest: Vec<ChunkId>,
        checked: Vec<CheckedChunk>,
        pins: bool,
    ) -> Result<(bool, u32), Refusal> {
        let key = keys::file(&file.id);
        let before: Option<StoredFile> = self.txn.get(&key)?;
        let new_file = before.is_none();
        let new_in_pool = before
            .as_ref()
            .is_none_or(|b| !b.record.pools.contains(&file.pool));

        let mut tickets = 0;
        for chunk in checked {
            let places = if new_in_pool { chunk.occurrences } else { 0 };
            tickets += self.write_chunk(file.pool, chunk, places)?;
        }

        let mut stored = match before {
            Some(before) => {
                self.drop_duplicate_lists(&parts, file.pool, new_in_pool)?;
                before
            }
            None => {
                self.derived.counters.files += 1;
                let mut lists = parts;
                lists.push(self.store_list(&rest));
                let record = FileRecord {
                    size: file.size,
                    chunk_size: file.chunk_size,
                    merkle_root,
                    pools: Vec::new(),
                    references: 0,
                    pin: Pin::None,
                    created_ms: self.date_ms(),
                };
                StoredFile { record, lists }
            }
        };

        if new_in_pool {
            stored.record.pools.push(file.pool);
        }
        if pins {
            self.cancel_pin_expiry(&file.id, &stored.record);
            stored.record.pin = Pin::Held;
        }

        self.txn.put(key, &stored);
        Ok((new_file, tickets))
    }

    /// Discards the chunk lists of `parts`, because the file already exists with identical lists. If the file
    /// is new to `pool`, its existing lists take over the parts' references there.
    fn drop_duplicate_lists(
        &mut self,
        parts: &[u64],
        pool: PoolId,
        new_in_pool: bool,
    ) -> Result<(), Refusal> {
        for &list in parts {
            if new_in_pool {
                self.txn.remove(keys::list(list));
            } else {
                self.orphan_list(list, MAX_PIECES_PER_COMMIT as u64, &[pool])?;
            }
        }
        Ok(())
    }

    /// Creates or updates a chunk record and adds `references` to its count. Returns the number of repair
    /// tickets opened.
    pub(crate) fn write_chunk(
        &mut self,
        pool: PoolId,
        checked: CheckedChunk,
        references: u64,
    ) -> Result<u32, Refusal> {
        let key = keys::chunk(pool, &checked.chunk);
        let stored: Option<ChunkRecord> = self.txn.get(&key)?;
        let mut tickets = 0;

        if stored.is_none() {
            let count = self.derived.groups.entry(checked.group).or_insert(0);
            *count += 1;
            let count = *count;
            self.txn
                .put(keys::group_count(checked.group.0, checked.group.1), &count);
            let counters = self.derived.counters.pools.entry(pool).or_default();
            counters.chunks += 1;
            counters.bytes += u64::from(checked.length);

            if !checked.digests.is_empty() {
                self.txn
                    .put(keys::digests(pool, &checked.chunk), &checked.digests);
            }

            for &(slot, disk) in &checked.former {
                self.adopt_source(checked.group, slot, disk);
            }
            for &slot in &checked.missing {
                let ticket = Ticket {
                    slot,
                    since: self.index,
                    reason: TicketReason::MissedWrite,
                };
                let row = self
                    .derived
                    .topology
                    .row_of(pool, &checked.chunk)
                    .map(|(_, row)| row);
                let disk = row.and_then(|row| row.slots.get(usize::from(slot)).copied());
                if let Some(disk) = disk {
                    let new = self.open_ticket(checked.group, disk, &checked.chunk, ticket)?;
                    tickets += u32::from(new);
                }
            }
        }

        // A new receipt closes the ticket for a missed write. It does not close a ticket for a bad piece,
        // which may have been found after the receipt was issued; only the disk can. A new chunk has no
        // tickets to close.
        for &slot in checked.held.iter().filter(|_| stored.is_some()) {
            let digest = checked
                .digests
                .get(usize::from(slot))
                .unwrap_or(&checked.chunk.0);
            if self.learn_digest(pool, &checked.chunk, slot, digest)? {
                self.close_ticket_of_slot(checked.group, &checked.chunk, slot)?;
            }
        }

        let mut record = stored.unwrap_or(ChunkRecord {
            length: checked.length,
            references: 0,
            committed_at: self.index,
            condemned: None,
        });
        self.clear_condemned(pool, &checked.chunk, &mut record);
        record.references = record.references.saturating_add(references);
        self.txn.put(key, &record);

        let chunk = PoolChunk {
            pool,
            chunk: checked.chunk,
        };
        self.feed.push(FeedItem::Committed {
            chunk,
            counted: checked.counted,
        });
        Ok(tickets)
    }
}

/// Verifies the file's ID, size and manifest against its chunks and parts. Returns the Merkle root over all
/// chunks.
fn check_manifest(
    file: &FileCommit,
    parts: &[StagedPart],
    chunks: &[PromisedChunk],
) -> Result<[u8; 32], RpcError> {
    let bad = |reason: String| RpcError::new(ErrorCode::BadRequest, reason);
    let (rest, blocks) = match chunks.split_last() {
        Some((root, rest)) if has_blocks(file.size, file.chunk_size) => (rest, Some(root.id)),
        _ => (chunks, None),
    };

    let sums = parts.iter().map(StagedPart::sum).collect();
    let ids = rest.iter().map(|chunk| chunk.id).collect();
    let outline = Outline::verified(file.id, file.size, file.chunk_size, sums, ids)
        .map_err(|e| bad(e.to_string()))?;

    if let Some(i) = (0..rest.len()).find(|&i| outline.rest_length(i) != rest[i].length) {
        let wanted = outline.rest_length(i);
        let found = rest[i].length;
        let number = parts.len() * MAX_CHUNKS_PER_COMMIT + i;
        return Err(bad(format!(
            "chunk {number} of the file should be {wanted} bytes long, but is {found}"
        )));
    }
    if blocks != outline.root_block() {
        return Err(bad(
            "the manifest blocks in the commit do not match the file".into(),
        ));
    }

    Ok(*outline.root())
}

/// Deduplicates chunks, in order of first occurrence, and returns each with its number of occurrences. Among
/// duplicates, prefers the one with receipts for the latest replica set version, then the one with the most
/// receipts.
fn distinct_chunks(chunks: &[PromisedChunk]) -> Result<Vec<(&PromisedChunk, u64)>, RpcError> {
    let mut position_by_id = BTreeMap::new();
    let mut all = Vec::<(&PromisedChunk, u64)>::new();
    for chunk in chunks {
        let number = *position_by_id.entry(chunk.id).or_insert(all.len());
        let Some((best, occurrences)) = all.get_mut(number) else {
            all.push((chunk, 1));
            continue;
        };
        if best.length != chunk.length {
            let reason = format!(
                "chunk {} is listed with two different lengths: {} and {} bytes",
                chunk.id, best.length, chunk.length
            );
            return Err(RpcError::new(ErrorCode::BadRequest, reason));
        }

        let weight = |chunk: &PromisedChunk| {
            (
                !chunk.promises.is_empty(),
                chunk.row_version,
                chunk.promises.len(),
            )
        };
        *occurrences += 1;
        if weight(chunk) > weight(best) {
            *best = chunk;
        }
    }

    Ok(all)
}
