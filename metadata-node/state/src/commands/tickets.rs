//! Tracks the pieces that disks are missing, with repair tickets and dirty marks.

use std::collections::BTreeSet;

use wmall_kv::StoreError;
use wmall_proto::chunk::{ChunkRecord, Ticket, TicketReason};
use wmall_proto::exact::lower;
use wmall_proto::pg::PgKey;
use wmall_proto::rpc::Response;
use wmall_proto::{ChunkId, DiskId, ErrorCode, Incarnation, PgId, PoolId, RpcError};

use crate::apply::placement_groups_of_disk;
use crate::command::FetchedPiece;
use crate::context::{CommandError, CommandResult, Context};
use crate::txn::decode;
use crate::{State, keys};

/// Maximum number of repair tickets per slot. Beyond this, the whole slot is marked dirty instead.
const MAX_TICKETS_PER_SLOT: u32 = 1024;

impl Context<'_> {
    /// Opens a repair ticket, or marks the slot dirty if it has too many. Returns whether a new ticket was
    /// written.
    pub(crate) fn open_repair_ticket(
        &mut self,
        group: PgKey,
        disk: DiskId,
        chunk: &ChunkId,
        ticket: Ticket,
    ) -> Result<bool, CommandError> {
        let key = keys::ticket_key(disk, group.0, chunk);
        if self.txn.get::<Ticket>(&key)?.is_some() {
            return Ok(false);
        }

        let count = self.derived.tickets.entry((disk, group)).or_insert(0);
        if *count >= MAX_TICKETS_PER_SLOT {
            self.set_slot_dirty_mark(group, disk, Some(ticket.since));
            self.distrust_source_in_group(group, disk);
            return Ok(false);
        }

        *count += 1;
        *self.derived.counters.tickets.entry(disk).or_insert(0) += 1;
        self.txn.put(key, &ticket);
        Ok(true)
    }

    /// Closes the `MissedWrite` ticket of the disk in `slot`, if there is one.
    pub(crate) fn close_ticket_of_slot(
        &mut self,
        group: PgKey,
        chunk: &ChunkId,
        slot: u8,
    ) -> Result<(), CommandError> {
        let row = self
            .derived
            .topology
            .row_of(group.0, chunk)
            .map(|(_, row)| row);
        let Some(&disk) = row.and_then(|r| r.slots.get(usize::from(slot))) else {
            return Ok(());
        };
        self.close_ticket(disk, group, chunk, |t| {
            t.reason == TicketReason::MissedWrite
        })
    }

    /// Closes a disk's repair ticket for a chunk if the predicate `closes` accepts the ticket.
    pub(crate) fn close_ticket(
        &mut self,
        disk: DiskId,
        group: PgKey,
        chunk: &ChunkId,
        closes: impl Fn(&Ticket) -> bool,
    ) -> Result<(), CommandError> {
        // Most disks have no tickets. Checking the counter first saves a lookup on every commit.
        if self
            .derived
            .counters
            .tickets
            .get(&disk)
            .is_none_or(|&n| n == 0)
        {
            return Ok(());
        }

        let key = keys::ticket_key(disk, group.0, chunk);
        if self.txn.get::<Ticket>(&key)?.is_some_and(|t| closes(&t)) {
            self.txn.remove(key);
            self.derived
                .counters
                .tickets
                .entry(disk)
                .and_modify(|tickets| lower(tickets, 1));

            let left = self.derived.tickets.entry((disk, group)).or_insert(0);
            lower(left, 1);
            if *left == 0 {
                self.derived.tickets.remove(&(disk, group));
                self.try_complete_move(group, disk)?;
            }
        }
        Ok(())
    }

    /// Closes the repair tickets of the `pieces` that a disk has backfilled, and clears its dirty marks in
    /// the `clean` groups. `as_of` is the Raft index of the missing-piece listing that the disk worked from.
    pub(crate) fn close_tickets(
        &mut self,
        disk: DiskId,
        incarnation: Incarnation,
        pieces: &[FetchedPiece],
        clean: &[(PoolId, PgId)],
        as_of: u64,
    ) -> CommandResult {
        self.check_disk_incarnation(disk, Some(incarnation))?;

        // Reports from a quarantined disk are not trusted.
        if self
            .derived
            .topology
            .disks
            .get(&disk)
            .is_some_and(|d| d.quarantined_ms.is_some())
        {
            let reason = format!("{disk} is in quarantine");
            return Err(RpcError::new(ErrorCode::Denied, reason).into());
        }

        for FetchedPiece {
            pool,
            chunk,
            slot,
            digest,
        } in pieces
        {
            let row = self.derived.topology.row_of(*pool, chunk);
            // The disk may have been moved to another slot of the replica set since.
            let Some((group, _)) = row.filter(|(_, row)| row.slot_of(disk) == Some(*slot)) else {
                continue;
            };
            if self.verify_or_record_digest(*pool, chunk, *slot, digest)? {
                // A ticket opened after the listing records a newer loss, so it stays open.
                self.close_ticket(disk, group, chunk, |t| t.since <= as_of)?;
            }
        }

        for &group in clean {
            // If more pieces went missing after the listing, the slot stays dirty.
            if self
                .derived
                .topology
                .dirty_at(group, disk)
                .is_some_and(|at| at <= as_of)
            {
                self.set_slot_dirty_mark(group, disk, None);
                self.try_complete_move(group, disk)?;
            }
        }
        Ok(Response::Done)
    }

    /// Opens repair tickets for pieces that a disk reports as missing or corrupt.
    pub(crate) fn open_tickets_for_bad_pieces(
        &mut self,
        disk: DiskId,
        chunks: &[(PoolId, ChunkId)],
    ) -> CommandResult {
        self.check_disk_incarnation(disk, None)?;

        let mut opened = 0;
        for (pool, chunk) in chunks {
            let committed: Option<ChunkRecord> = self.txn.get(&keys::chunk_key(*pool, chunk))?;
            let Some((group, row)) = self.derived.topology.row_of(*pool, chunk) else {
                continue;
            };
            let slot = row.slot_of(disk).or(row.source_slot_of(disk));
            if let (Some(record), Some(slot)) = (committed, slot) {
                let ticket = Ticket {
                    slot,
                    since: self.index,
                    reason: TicketReason::BadPiece,
                };
                opened += u64::from(self.open_repair_ticket(group, disk, chunk, ticket)?);
                self.end_grace_period_if_lost(*pool, chunk, record)?;
            }
        }

        if opened > 0 {
            self.emit_bad_pieces_event(disk, opened);
        }
        Ok(Response::Done)
    }

    fn check_disk_incarnation(
        &self,
        disk: DiskId,
        incarnation: Option<Incarnation>,
    ) -> Result<(), CommandError> {
        let known = self.derived.topology.disks.get(&disk);
        let info = known.ok_or_else(|| RpcError::not_found(disk))?;
        if incarnation.is_some_and(|l| l != info.incarnation) {
            let reason =
                format!("{disk} has been reformatted, so its earlier receipts are invalid");
            return Err(RpcError::new(ErrorCode::BadReceipt, reason).into());
        }
        Ok(())
    }
}

impl State {
    /// Returns the placement groups in which a disk lacks pieces. Internal and unstable.
    #[doc(hidden)]
    pub fn groups_to_backfill(&self, disk: DiskId) -> BTreeSet<PgKey> {
        let derived = self.read();
        let mut groups = placement_groups_of_disk(&derived.topology, disk);
        groups.retain(|group| {
            derived.topology.dirty_at(*group, disk).is_some()
                || derived.tickets.contains_key(&(disk, *group))
        });
        groups.into_iter().collect()
    }

    pub fn chunk_record(
        &self,
        pool: PoolId,
        chunk: &ChunkId,
    ) -> Result<Option<ChunkRecord>, StoreError> {
        self.store
            .get(&keys::chunk_key(pool, chunk))?
            .map(|b| decode(&b))
            .transpose()
    }
}
