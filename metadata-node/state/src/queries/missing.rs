//! Lists the pieces that a disk is missing, for backfill. Each listing covers a few placement groups, the
//! most urgent first.
//!
//! The groups are chosen with the first page and stay fixed, because the caller reports each group as
//! complete as of that page. The caller then starts a new listing, so a group that has become urgent in the
//! meantime does not wait long.

use std::collections::BTreeSet;

use wmall_kv::StoreError;
use wmall_proto::chunk::{ChunkRecord, MissingPiece, PieceState};
use wmall_proto::ids::IdPage;
use wmall_proto::pg::PgKey;
use wmall_proto::rpc::Response;
use wmall_proto::{ChunkId, DiskId, Topology};

use crate::apply::placement_groups_of_disk;
use crate::derived::Derived;
use crate::keys::preceding_key;
use crate::queries::places::DiskLocations;
use crate::queries::{UnavailableDisks, estimate_piece_bytes};
use crate::txn::decode;
use crate::{State, keys};

/// Maximum number of pieces per page.
const PIECES_PER_PAGE: usize = 1024;
/// Limits on the placement groups, pieces and bytes in one listing. The last group may exceed the piece and
/// byte limits. Short listings let the disk re-prioritize often, and let the leader plan more moves to it
/// while it is still busy.
const LISTING_MAX_GROUPS: usize = 256;
const LISTING_MAX_PIECES: u64 = 128;
const LISTING_MAX_BYTES: u64 = 64 << 20;

/// Selects the placement groups and the page of a missing-piece listing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Listing<'a> {
    /// The groups chosen by the first page. Leave empty to start a new listing of the most urgent groups.
    pub groups: &'a [PgKey],
    /// Groups to skip when `groups` is empty.
    pub exclude: &'a [PgKey],
    /// Cursor from the previous page. The listing resumes after it.
    pub after: Option<&'a IdPage>,
}

impl State {
    /// Returns a page of the pieces that `disk` has to backfill: those with a repair ticket, and every piece
    /// of a dirty slot.
    pub fn list_missing(
        &self,
        disk: DiskId,
        listing: Listing<'_>,
        unavailable: &UnavailableDisks,
    ) -> Result<Response, StoreError> {
        let derived = self.read();
        let groups = match listing.groups {
            [] => most_urgent_groups(&derived, disk, listing.exclude, unavailable),
            chosen => chosen.to_vec(),
        };
        let as_of = derived.last_applied_index();
        let epoch = derived.counters.feed_epoch;

        let mut pieces = Vec::new();
        let is_dirty = |group: &&PgKey| derived.topology.dirty_at(**group, disk).is_some();
        let dirty: Vec<PgKey> = groups.iter().filter(is_dirty).copied().collect();
        for &group in &groups {
            let next = self.list_missing_pieces_of_group(
                &derived,
                disk,
                group,
                listing.after,
                &mut pieces,
            )?;
            if next.is_some() {
                return Ok(Response::Missing {
                    pieces,
                    next,
                    groups,
                    dirty,
                    epoch,
                    as_of,
                });
            }
        }

        Ok(Response::Missing {
            pieces,
            next: None,
            groups,
            dirty,
            epoch,
            as_of,
        })
    }

    /// Appends the disk's missing pieces of one placement group to `pieces`, starting after `after`. Returns
    /// a cursor if the page fills up.
    fn list_missing_pieces_of_group(
        &self,
        derived: &Derived,
        disk: DiskId,
        (pool, pg): PgKey,
        after: Option<&IdPage>,
        pieces: &mut Vec<MissingPiece>,
    ) -> Result<Option<IdPage>, StoreError> {
        let Some(table) = derived.topology.pools.get(&pool) else {
            return Ok(None);
        };
        let (low, high) = pg.range(table.pool.pg_bits);
        if after.is_some_and(|a| (a.pool, a.chunk) >= (pool, high)) {
            return Ok(None);
        }

        let row = table.rows.get(pg.0 as usize);
        let Some((row, slot)) = row.and_then(|row| Some((row, row.slot_of(disk)?))) else {
            return Ok(None);
        };

        let dirty = row.dirty_at[usize::from(slot)].is_some();
        let (prefix, key) = match dirty {
            true => (
                keys::pool_chunks_prefix(pool),
                Box::new(move |chunk: &ChunkId| keys::chunk_key(pool, chunk)) as ChunkKeyFn,
            ),
            false => (
                keys::disk_tickets_prefix(disk),
                Box::new(move |chunk: &ChunkId| keys::ticket_key(disk, pool, chunk)) as ChunkKeyFn,
            ),
        };

        // Scans exclude their start key, so start just below the group's lowest key.
        let within = after.filter(|a| (a.pool, a.chunk) >= (pool, low));
        let mut from = within.map_or_else(|| preceding_key(&key(&low)), |a| key(&a.chunk));
        loop {
            let page = self.store.scan(&prefix, Some(&from), PIECES_PER_PAGE)?;
            for (found, value) in &page {
                let Some(chunk) = found.last_chunk::<32>().copied().map(ChunkId) else {
                    continue;
                };
                if found.as_slice() > key(&high).as_slice() {
                    return Ok(None);
                }

                let record = match dirty {
                    true => Some(decode::<ChunkRecord>(value)?),
                    false => self.chunk_record(pool, &chunk)?,
                };
                if let Some(record) = record {
                    let length = record.length;
                    let row_version = row.version;
                    let digests = self.digests(pool, &chunk)?;
                    pieces.push(MissingPiece {
                        pool,
                        chunk,
                        length,
                        slot,
                        row_version,
                        digests,
                    });
                }

                if pieces.len() >= PIECES_PER_PAGE {
                    return Ok(Some(IdPage { pool, chunk }));
                }
            }

            match page.last() {
                Some((last, _)) if page.len() == PIECES_PER_PAGE => from.clone_from(last),
                _ => return Ok(None),
            }
        }
    }
}

/// Maps a chunk ID to the database key of its chunk record or its repair ticket.
type ChunkKeyFn = Box<dyn Fn(&ChunkId) -> Vec<u8>>;

/// Selects the placement groups that a disk should backfill next: those that can tolerate the fewest further
/// losses. Groups that cannot be read at the moment come last. The result is sorted by key.
fn most_urgent_groups(
    derived: &Derived,
    disk: DiskId,
    exclude: &[PgKey],
    unavailable: &UnavailableDisks,
) -> Vec<PgKey> {
    let topology = &derived.topology;
    let exclude: BTreeSet<&PgKey> = exclude.iter().collect();
    let places = DiskLocations::new(topology, unavailable);

    let mut candidates: Vec<(usize, PgKey, u64)> = placement_groups_of_disk(topology, disk)
        .into_iter()
        .filter(|group| !exclude.contains(group))
        .filter_map(|group| {
            let pieces = missing_piece_count(derived, disk, group)?;
            Some((
                tolerable_losses(topology, &places, disk, group, unavailable),
                group,
                pieces,
            ))
        })
        .collect();
    candidates.sort_unstable();

    let fewest_losses = candidates.first().map(|(losses, ..)| *losses);
    let mut groups = Vec::new();
    let mut pieces = 0;
    let mut bytes = 0u64;
    for (losses, group, more) in candidates {
        let full = groups.len() == LISTING_MAX_GROUPS
            || pieces >= LISTING_MAX_PIECES
            || bytes >= LISTING_MAX_BYTES;
        if Some(losses) != fewest_losses || full {
            break;
        }
        groups.push(group);
        pieces += more;
        bytes = bytes.saturating_add(estimate_piece_bytes(derived, group.0, more));
    }

    groups.sort_unstable();
    groups
}

/// Returns how many pieces of a placement group the disk may be missing, or `None` if it has them all.
fn missing_piece_count(derived: &Derived, disk: DiskId, group: PgKey) -> Option<u64> {
    let tickets = derived.tickets.get(&(disk, group)).copied().unwrap_or(0);
    match derived.topology.dirty_at(group, disk) {
        Some(_) => Some(derived.groups.get(&group).copied().unwrap_or(0)),
        None => (tickets > 0).then_some(u64::from(tickets)),
    }
}

/// Returns how many more pieces a placement group can lose before a chunk that `disk` lacks is lost. Returns
/// 0 if the chunk is readable only through the source of a move, and `usize::MAX` (lowest priority) if it is
/// unreadable.
fn tolerable_losses(
    topology: &Topology,
    places: &DiskLocations,
    disk: DiskId,
    group: PgKey,
    unavailable: &UnavailableDisks,
) -> usize {
    let Some(table) = topology.pools.get(&group.0) else {
        return usize::MAX;
    };
    let Some(row) = table.rows.get(group.1.0 as usize) else {
        return usize::MAX;
    };

    let own = row.slot_of(disk).map(usize::from);
    // If the disk's slot is not dirty, the chunks to backfill are those with repair tickets. The
    // disk lacks them, so do not count its slot as a live piece.
    let ticketed = own.filter(|slot| row.dirty_at[*slot].is_none());
    let facts = places.piece_states(row);
    let live = |slot: &usize| facts[*slot].state == PieceState::Live && Some(*slot) != ticketed;
    let has_available_source = |slot: &usize| {
        row.sources[*slot]
            .iter()
            .any(|source| !unavailable.contains(&source.disk))
    };

    let slots = || 0..row.slots.len();
    let needed = table.pool.scheme.needed();
    let readable = slots()
        .filter(|slot| live(slot) || has_available_source(slot))
        .count();
    match slots().filter(live).count().checked_sub(needed) {
        None if readable >= needed => 0,
        losses => losses.unwrap_or(usize::MAX),
    }
}
