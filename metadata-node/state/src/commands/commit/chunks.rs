//! Validates the chunks of a commit against their receipts, and writes their records.

use std::collections::{BTreeMap, BTreeSet};

use wmall_proto::chunk::{ChunkRecord, PieceDigest, Ticket, TicketReason, UNKNOWN_DIGEST};
use wmall_proto::durability::Promised;
use wmall_proto::feed::{FeedItem, PoolChunk};
use wmall_proto::pg::MAX_SOURCES;
use wmall_proto::rpc::Ack;
use wmall_proto::{ChunkId, DiskId, ErrorCode, PoolId, RpcError};

use super::{CheckedChunk, CommitCheck};
use crate::command::PromisedChunk;
use crate::context::{CommandError, Context};
use crate::keys;

/// Maximum number of chunks listed in a `NeedChunks` response.
const MAX_NEEDED_CHUNKS_LISTED: usize = 16;

impl Context<'_> {
    /// Validates each distinct chunk of a commit once, however often it occurs.
    pub(crate) fn validate_chunks(
        &self,
        pool: PoolId,
        chunks: &[PromisedChunk],
        ack: Ack,
    ) -> Result<CommitCheck, CommandError> {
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
                None if need.len() < MAX_NEEDED_CHUNKS_LISTED => need.push(chunk.id),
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
    ) -> Result<Option<CheckedChunk>, CommandError> {
        let record: Option<ChunkRecord> = self.txn.get(&keys::chunk_key(pool, &chunk.id))?;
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
            // While a slot moves to a new disk, the previous disk (the source) still counts as
            // holding the chunks that were committed before the move started.
            let source = row
                .vouching_source(slot)
                .filter(|s| record.committed_at <= s.since);
            let disk = match (row.dirty_at[slot], source) {
                (None, _) => row.slots[slot],
                (Some(_), Some(source)) => source.disk,
                (Some(_), None) => continue,
            };
            let ticket: Option<Ticket> = self.txn.get(&keys::ticket_key(disk, pool, &chunk.id))?;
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
    ) -> Result<CheckedChunk, CommandError> {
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
        self.check_shard_digests(pool, table.pool.scheme, &chunk.id, &chunk.digests, &held)?;

        // An upload that started before a slot moved has a receipt from the slot's previous disk,
        // the source. That receipt counts, because the source keeps its pieces until the new disk
        // has them.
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

        let stored: Option<ChunkRecord> = self.txn.get(&keys::chunk_key(pool, &chunk.id))?;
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

    /// Creates or updates a chunk record and adds `references` to its count. Returns the number of repair
    /// tickets opened.
    pub(crate) fn write_chunk(
        &mut self,
        pool: PoolId,
        checked: CheckedChunk,
        references: u64,
    ) -> Result<u32, CommandError> {
        let key = keys::chunk_key(pool, &checked.chunk);
        let stored: Option<ChunkRecord> = self.txn.get(&key)?;
        let mut tickets = 0;

        if stored.is_none() {
            let count = self.derived.groups.entry(checked.group).or_insert(0);
            *count += 1;
            let count = *count;
            self.txn.put(
                keys::group_chunk_count_key(checked.group.0, checked.group.1),
                &count,
            );
            let counters = self.derived.counters.pools.entry(pool).or_default();
            counters.chunks += 1;
            counters.bytes += u64::from(checked.length);

            if !checked.digests.is_empty() {
                self.txn.put(
                    keys::shard_digests_key(pool, &checked.chunk),
                    &checked.digests,
                );
            }

            for &(slot, disk) in &checked.former {
                self.restore_move_source(checked.group, slot, disk);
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
                    let new =
                        self.open_repair_ticket(checked.group, disk, &checked.chunk, ticket)?;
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
            if self.verify_or_record_digest(pool, &checked.chunk, slot, digest)? {
                self.close_ticket_of_slot(checked.group, &checked.chunk, slot)?;
            }
        }

        let mut record = stored.unwrap_or(ChunkRecord {
            length: checked.length,
            references: 0,
            committed_at: self.index,
            condemned: None,
        });
        self.clear_chunk_deletion_mark(pool, &checked.chunk, &mut record);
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
