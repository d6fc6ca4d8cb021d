//! Moves slots between disks.
//!
//! A move assigns the slot to its new disk immediately and marks it dirty. The new disk backfills the whole
//! placement group, as after a data loss, and its pieces do not count until it has finished. The previous
//! disk becomes the slot's *source* and counts for the chunks committed before the move. Once the new disk
//! has no dirty mark and no repair tickets, the source is released and deletes its pieces (docs/design/storage.md). A
//! slot that moves again before then keeps all its sources until the last move completes.

use std::collections::BTreeMap;

use wmall_placement::Reason;
use wmall_proto::DiskId;
use wmall_proto::event::EventKind;
use wmall_proto::feed::FeedItem;
use wmall_proto::pg::{MAX_SOURCES, PgKey, PgRow, Source, UNVERIFIED};
use wmall_proto::rpc::Response;
use wmall_proto::topology::{DiskInfo, MAX_MOVING, Topology};

use crate::apply::placement_groups_of_disk;
use crate::command::SlotMove;
use crate::context::{CommandError, CommandResult, Context};
use crate::keys;
use crate::recent::ChangedPart;

impl Context<'_> {
    /// Moves slots to other disks. Skips a move whose replica set has changed since it was planned; the next
    /// plan will use the current one.
    pub(crate) fn move_slots(&mut self, moves: &[SlotMove]) -> CommandResult {
        let mut moved: BTreeMap<Reason, u64> = BTreeMap::new();
        let rows = self
            .derived
            .topology
            .pools
            .values()
            .flat_map(|table| &table.rows);
        let mut moving: usize = rows.map(|row| row.sources.iter().flatten().count()).sum();

        for planned in moves {
            let row = self.replica_set(planned.group);
            let Some(row) = row.filter(|row| row.version == planned.row_version) else {
                continue;
            };
            // The limit keeps the cluster map small enough for one message. Skipped moves are planned again.
            if moving < MAX_MOVING && self.is_valid_move(&row, planned) {
                moving += 1;
                self.move_slot(planned, row)?;
                *moved.entry(planned.reason).or_default() += 1;
            }
        }

        for (reason, slots) in moved {
            self.emit_slot_move_event(reason, slots);
        }
        Ok(Response::Done)
    }

    fn replica_set(&self, group: PgKey) -> Option<PgRow> {
        self.derived.topology.row(group).cloned()
    }

    /// Revalidates a planned move. The destination must be a known disk on a node that is neither holder nor
    /// source of another slot in the replica set. A source already stores a piece of each chunk, and a disk
    /// can store only one piece per chunk.
    fn is_valid_move(&self, row: &PgRow, planned: &SlotMove) -> bool {
        let topology = &self.derived.topology;
        let node = |disk: &DiskId| topology.disks.get(disk).map(|d| &d.node);
        let mut others = row.holders().filter(|(slot, _)| *slot != planned.slot);
        let fits = node(&planned.to).is_some_and(|to| others.all(|(_, d)| node(&d) != Some(to)));

        // A slot tracks at most `MAX_SOURCES` previous disks. Moving it back to one of them does
        // not lengthen that list, so it is allowed even at the limit.
        let sources = row
            .sources
            .get(usize::from(planned.slot))
            .map_or(&[][..], Vec::as_slice);
        let goes_back = sources.iter().any(|source| source.disk == planned.to);
        let fits = fits && (sources.len() < MAX_SOURCES || goes_back);
        fits && row
            .slots
            .get(usize::from(planned.slot))
            .is_some_and(|from| *from != planned.to)
    }

    fn move_slot(&mut self, planned: &SlotMove, mut row: PgRow) -> Result<(), CommandError> {
        let slot = usize::from(planned.slot);
        let from = row.slots[slot];

        // The old disk becomes a source to copy from. Its pieces count towards redundancy
        // (`vouched`) only if the slot was complete on it. If an earlier move is unfinished, the
        // pieces are spread over the old disk and the earlier sources, so all are kept and none is
        // vouched for.
        let is_complete = row.dirty_at[slot].is_none() && row.sources[slot].is_empty();
        let mut sources = vec![Source {
            disk: from,
            since: self.index,
            vouched: is_complete,
        }];
        sources.extend(row.sources[slot].drain(..).map(|s| Source {
            vouched: false,
            ..s
        }));
        sources.retain(|s| s.disk != planned.to);

        row.slots[slot] = planned.to;
        row.dirty_at[slot] = Some(self.index);
        row.sources[slot] = sources;
        row.version += 1;
        self.store_replica_set(planned.group, row);
        Ok(())
    }

    /// Makes a previous disk of a slot a source again, because it has a committed piece that the current disk
    /// lacks.
    pub(crate) fn restore_move_source(&mut self, group: PgKey, slot: u8, disk: DiskId) {
        let Some(mut row) = self.replica_set(group) else {
            return;
        };
        if row.involves(disk) {
            return;
        }

        if let Some(sources) = row.sources.get_mut(usize::from(slot)) {
            sources.push(Source {
                disk,
                since: self.index,
                vouched: false,
            });
            self.store_replica_set(group, row);
        }
    }

    /// Completes the move of a slot to `disk` and releases the sources, if the disk has no dirty mark and no
    /// repair tickets in the group.
    pub(crate) fn try_complete_move(
        &mut self,
        group: PgKey,
        disk: DiskId,
    ) -> Result<(), CommandError> {
        if self.derived.counters.deletion_held {
            return Ok(());
        }
        let Some(mut row) = self.replica_set(group) else {
            return Ok(());
        };
        let Some(slot) = row.slot_of(disk).map(usize::from) else {
            return Ok(());
        };

        let tickets = self
            .derived
            .tickets
            .get(&(disk, group))
            .copied()
            .unwrap_or(0);
        // Keep the slot's previous disks until the new disk has every piece. If the new disk is
        // quarantined, its claim to have them is not trusted.
        if row.dirty_at[slot].is_some() || tickets > 0 || !self.derived.topology.trusts(disk) {
            return Ok(());
        }

        let sources = std::mem::take(&mut row.sources[slot]);
        if sources.is_empty() {
            return Ok(());
        }

        self.store_replica_set(group, row);
        self.count_completed_move(disk);
        sources
            .iter()
            .try_for_each(|source| self.release_move_source_disk(group, source.disk))
    }

    /// Completes the moves that were held back while deletion was suspended.
    pub(crate) fn try_complete_all_moves(&mut self) -> Result<(), CommandError> {
        let topology = self.derived.topology.clone();
        for (&pool, table) in &topology.pools {
            for (number, row) in table.rows.iter().enumerate() {
                for (slot, sources) in row.sources.iter().enumerate() {
                    if !sources.is_empty() {
                        self.try_complete_move(
                            (pool, wmall_proto::PgId(number as u32)),
                            row.slots[slot],
                        )?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Releases a source from a placement group: closes its tickets and tells it, through the commit feed, to
    /// drop its pieces.
    fn release_move_source_disk(&mut self, group: PgKey, disk: DiskId) -> Result<(), CommandError> {
        self.drop_tickets(group, disk)?;

        let bits = self
            .derived
            .topology
            .pools
            .get(&group.0)
            .map(|t| t.pool.pg_bits);
        if let Some(pg_bits) = bits {
            self.feed.push(FeedItem::Released {
                pool: group.0,
                pg: group.1,
                pg_bits,
                disk,
            });
        }
        Ok(())
    }

    fn store_replica_set(&mut self, group: PgKey, row: PgRow) {
        self.txn.put(keys::replica_set_key(group.0, group.1), &row);
        if let Some(current) = self.replica_set_mut(group) {
            *current = row;
        }
    }

    /// For every slot that is moving away from `disk`, stops counting the pieces on the slot's
    /// previous disks (its sources) towards redundancy.
    pub(crate) fn distrust_move_sources(&mut self, disk: DiskId) {
        let topology = self.derived.topology.clone();
        for (&pool, table) in &topology.pools {
            for (number, row) in table.rows.iter().enumerate() {
                let Some(slot) = row.source_slot_of(disk) else {
                    continue;
                };
                let mut row = row.clone();
                row.sources[usize::from(slot)]
                    .iter_mut()
                    .for_each(|s| s.vouched = false);
                self.store_replica_set((pool, wmall_proto::PgId(number as u32)), row);
            }
        }
    }

    /// If a slot of `group` is moving away from `disk`, stops counting the pieces on that slot's
    /// previous disks (its sources) towards redundancy.
    pub(crate) fn distrust_source_in_group(&mut self, group: PgKey, disk: DiskId) {
        let Some(mut row) = self.replica_set(group) else {
            return;
        };
        if let Some(slot) = row.source_slot_of(disk) {
            row.sources[usize::from(slot)]
                .iter_mut()
                .for_each(|s| s.vouched = false);
            self.store_replica_set(group, row);
        }
    }

    /// Records disks that the leader found to be down or up again, and logs an event for each change.
    pub(crate) fn record_disks_down_or_up(
        &mut self,
        down: &[DiskId],
        back: &[DiskId],
    ) -> CommandResult {
        let now = self.now_ms;
        for &disk in down {
            if self.change_disk(disk, |d| d.down_since_ms = d.down_since_ms.or(Some(now))) {
                self.emit_event(EventKind::DiskDown { disk });
            }
        }

        for &disk in back {
            if self.change_disk(disk, |d| d.down_since_ms = None) {
                self.emit_event(EventKind::DiskBack { disk });
            }
        }
        Ok(Response::Done)
    }

    /// Applies `change` to a disk's entry in the cluster map. Returns whether the entry changed.
    pub(crate) fn change_disk(&mut self, disk: DiskId, change: impl FnOnce(&mut DiskInfo)) -> bool {
        let Some(known) = self.derived.topology.disks.get(&disk) else {
            return false;
        };

        let mut changed = known.clone();
        change(&mut changed);
        let differs = changed != *known;
        if differs {
            self.txn.put(keys::disk_key(disk), &changed);
            self.change_topology(ChangedPart::Rest)
                .disks
                .insert(disk, changed);
        }
        differs
    }

    /// Closes all repair tickets of a disk in a placement group.
    pub(crate) fn drop_tickets(&mut self, group: PgKey, disk: DiskId) -> Result<(), CommandError> {
        if self
            .derived
            .tickets
            .get(&(disk, group))
            .copied()
            .unwrap_or(0)
            == 0
        {
            return Ok(());
        }

        let bits = self
            .derived
            .topology
            .pools
            .get(&group.0)
            .map(|t| t.pool.pg_bits);
        let Some(bits) = bits else { return Ok(()) };
        let (low, high) = group.1.range(bits);
        let [low, high] = [low, high].map(|chunk| keys::ticket_key(disk, group.0, &chunk));

        for key in self
            .txn
            .keys_between(&keys::disk_tickets_prefix(disk), &low, &high)?
        {
            if let Some((.., chunk)) = keys::parse_ticket_key(&key) {
                self.close_ticket(disk, group, &chunk, |_| true)?;
            }
        }
        Ok(())
    }

    /// Marks a disk's clean slots as unverified, so that it rechecks their pieces. Slots that are already
    /// dirty keep their mark.
    pub(crate) fn mark_disk_slots_unverified(&mut self, disk: DiskId) {
        let groups = clean_groups(&self.derived.topology, disk);
        if !groups.is_empty() {
            self.emit_event(EventKind::DiskUnvouched {
                disk,
                groups: groups.len() as u64,
            });
        }

        for group in groups {
            self.set_slot_dirty_mark(group, disk, Some(UNVERIFIED));
        }
        self.distrust_move_sources(disk);
    }

    /// Marks all slots of a disk dirty as of this entry.
    pub(crate) fn mark_disk_slots_dirty(&mut self, disk: DiskId) {
        let groups: Vec<PgKey> = placement_groups_of_disk(&self.derived.topology, disk);
        if !groups.is_empty() {
            self.emit_event(EventKind::DiskUnvouched {
                disk,
                groups: groups.len() as u64,
            });
        }

        for group in groups {
            self.set_slot_dirty_mark(group, disk, Some(self.index));
        }
        self.distrust_move_sources(disk);
    }
}

/// Returns the placement groups in which `disk` has a slot that is not dirty.
pub fn clean_groups(topology: &Topology, disk: DiskId) -> Vec<PgKey> {
    let is_clean = |group: &PgKey| {
        topology
            .row(*group)
            .is_some_and(|row| row.clean_slot_of(disk).is_some())
    };
    placement_groups_of_disk(topology, disk)
        .into_iter()
        .filter(is_clean)
        .collect()
}
