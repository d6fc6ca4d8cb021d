//! Computes redundancy grades for the cluster or for one file, placement group, pool, disk or node.
//!
//! It iterates over placement groups and repair tickets, never over all chunks. A file is graded one page of
//! chunks at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use wmall_kv::StoreError;
use wmall_placement::{GroupFacts, margin, tally};
use wmall_proto::grade::{Grade, GradeCounts, GradesOf, GradesView};
use wmall_proto::pg::{PgKey, PgRow};
use wmall_proto::rpc::QueryReply;
use wmall_proto::{ChunkId, DiskId, NodeName, PgId, PoolId, RpcError, Topology};

use crate::derived::Derived;
use crate::queries::places::DiskLocations;
use crate::queries::{QueryError, UnavailableDisks};
use crate::txn::{decode, for_each_pair};
use crate::{State, keys};

/// Number of placement groups per response.
const GROUPS_PER_PAGE: u32 = 1000;

/// The chunks to grade in one placement group: their number and their repair tickets.
struct GroupTickets {
    key: PgKey,
    chunks: u64,
    /// For each chunk with repair tickets, the slots whose pieces are missing.
    ticketed: Vec<Vec<u8>>,
}

/// Number of chunks by pool and margin. The margin is how many more pieces a chunk can lose; `None` means
/// that it is unreadable.
pub type Margins = BTreeMap<(PoolId, Option<usize>), u64>;

/// Slots with repair tickets, by placement group and chunk.
type TicketedSlots = BTreeMap<PgKey, BTreeMap<ChunkId, Vec<u8>>>;

impl State {
    /// Counts all chunks by redundancy grade.
    pub fn grades(&self, unavailable: &UnavailableDisks) -> Result<GradeCounts, StoreError> {
        let (topology, parts) = self.group_tickets(|_, _| true)?;
        Ok(count_grades(&topology, &parts, unavailable))
    }

    /// Counts all chunks by redundancy grade and by [`Margins`] in one pass.
    pub fn grades_and_margins(
        &self,
        unavailable: &UnavailableDisks,
    ) -> Result<(GradeCounts, Margins), StoreError> {
        let (topology, parts) = self.group_tickets(|_, _| true)?;

        let mut margins = Margins::new();
        let places = DiskLocations::new(&topology, unavailable);
        let groups = parts.iter().filter_map(|part| {
            let facts = group_facts(&topology, &places, part)?;
            facts.each(|pieces, chunks| {
                *margins
                    .entry((part.key.0, margin(facts.scheme, pieces)))
                    .or_default() += chunks;
            });
            Some(facts)
        });

        let grades = tally(groups);
        Ok((grades, margins))
    }

    /// Grades the chunks that `of` selects, both now and after a loss: the loss of the selected
    /// disk or node, or otherwise the worst loss of a single node.
    pub fn grades_of(
        &self,
        of: &GradesOf,
        unavailable: &UnavailableDisks,
    ) -> Result<GradesView, QueryError> {
        let topology = &self.topology();
        let involves =
            |row: &PgRow, disks: &BTreeSet<DiskId>| row.holders().any(|(_, d)| disks.contains(&d));
        let missing = |what: String| Err(RpcError::not_found(what).into());

        match of {
            GradesOf::Disk(disk) if !topology.disks.contains_key(disk) => missing(disk.to_string()),
            GradesOf::Node(node) if !topology.nodes.contains_key(node) => {
                missing(format!("data node named {node}"))
            }
            GradesOf::Disk(_) | GradesOf::Node(_) => {
                let disks: BTreeSet<DiskId> = match of {
                    GradesOf::Node(node) => disks_of_node(topology, node),
                    GradesOf::Disk(disk) => BTreeSet::from([*disk]),
                    _ => BTreeSet::new(),
                };
                let (topology, parts) = self.group_tickets(|_, row| involves(row, &disks))?;
                let lost = disks
                    .first()
                    .and_then(|d| topology.disks.get(d))
                    .map(|d| d.node.clone());
                let without = count_grades(
                    &topology,
                    &parts,
                    &with_more_unavailable_disks(unavailable, &disks),
                );
                Ok(grades_view(
                    count_grades(&topology, &parts, unavailable),
                    without,
                    lost,
                ))
            }
            GradesOf::Pool(pool) if !topology.pools.contains_key(pool) => {
                missing(format!("pool number {}", pool.0))
            }
            GradesOf::Pool(pool) => {
                let (topology, parts) = self.group_tickets(|key, _| key.0 == *pool)?;
                Ok(grades_with_worst_node_loss(&topology, &parts, unavailable))
            }
            GradesOf::Group(pool, pg) => {
                let rows = topology.pools.get(pool).map_or(0, |t| t.rows.len());
                if pg.0 as usize >= rows {
                    return missing(format!(
                        "placement group {} of pool number {}",
                        pg.0, pool.0
                    ));
                }
                let (topology, parts) = self.group_tickets(|key, _| key == (*pool, *pg))?;
                Ok(grades_with_worst_node_loss(&topology, &parts, unavailable))
            }
            GradesOf::File { id, first } => {
                let page = self.file_page(id, *first)?;
                let (topology, parts) =
                    self.group_tickets_of_chunks(&page.record.pools, &page.chunks)?;
                Ok(grades_with_worst_node_loss(&topology, &parts, unavailable))
            }
        }
    }

    /// Returns the grades of each placement group of a pool, one page starting at group `first`.
    pub fn grades_of_groups(
        &self,
        pool: PoolId,
        first: u32,
        unavailable: &UnavailableDisks,
    ) -> Result<QueryReply, QueryError> {
        let numbers = first..first.saturating_add(GROUPS_PER_PAGE);
        let (topology, parts) =
            self.group_tickets(|key, _| key.0 == pool && numbers.contains(&key.1.0))?;
        let each = parts
            .chunks(1)
            .map(|part| grades_with_worst_node_loss(&topology, part, unavailable));
        Ok(QueryReply::Groups(each.collect()))
    }

    /// Collects the chunk count and tickets of each placement group that `wanted` selects. Also returns the
    /// matching cluster map, so that grading needs no lock.
    fn group_tickets(
        &self,
        wanted: impl Fn(PgKey, &PgRow) -> bool,
    ) -> Result<(Arc<Topology>, Vec<GroupTickets>), StoreError> {
        let derived = self.read();
        let mut ticketed = self.slots_with_repair_tickets(&derived)?;

        let mut parts = Vec::new();
        for (&pool, table) in &derived.topology.pools {
            for (number, row) in table.rows.iter().enumerate() {
                let key = (pool, PgId(number as u32));
                if wanted(key, row) {
                    let chunks = derived.groups.get(&key).copied().unwrap_or(0);
                    let ticketed = ticketed
                        .remove(&key)
                        .unwrap_or_default()
                        .into_values()
                        .collect();
                    parts.push(GroupTickets {
                        key,
                        chunks,
                        ticketed,
                    });
                }
            }
        }
        Ok((derived.topology.clone(), parts))
    }

    /// Collects the chunk counts and tickets of `chunks` in each of `pools`, by placement group. Duplicate
    /// chunks count once.
    fn group_tickets_of_chunks(
        &self,
        pools: &[PoolId],
        chunks: &[ChunkId],
    ) -> Result<(Arc<Topology>, Vec<GroupTickets>), StoreError> {
        let derived = self.read();
        let mut groups: BTreeMap<PgKey, BTreeSet<ChunkId>> = BTreeMap::new();
        for (pool, chunk) in pools
            .iter()
            .flat_map(|pool| chunks.iter().map(move |chunk| (*pool, chunk)))
        {
            if let Some((key, _)) = derived.topology.row_of(pool, chunk) {
                groups.entry(key).or_default().insert(*chunk);
            }
        }

        let mut ticketed = self.slots_with_repair_tickets(&derived)?;
        let part = |(key, chunks): (PgKey, BTreeSet<ChunkId>)| {
            let tickets = ticketed.remove(&key).unwrap_or_default().into_iter();
            let ticketed = tickets
                .filter(|(chunk, _)| chunks.contains(chunk))
                .map(|(_, slots)| slots)
                .collect();
            GroupTickets {
                key,
                chunks: chunks.len() as u64,
                ticketed,
            }
        };

        Ok((
            derived.topology.clone(),
            groups.into_iter().map(part).collect(),
        ))
    }

    pub(super) fn slots_with_repair_tickets(
        &self,
        derived: &Derived,
    ) -> Result<TicketedSlots, StoreError> {
        let topology = &derived.topology;
        let mut ticketed = TicketedSlots::new();
        for_each_pair(&*self.store, keys::TICKETS_PREFIX, |key, value| {
            let Some((disk, pool, chunk)) = keys::parse_ticket_key(key) else {
                return Ok(());
            };
            let ticket: wmall_proto::chunk::Ticket = decode(value)?;
            let Some((group, row)) = topology.row_of(pool, &chunk) else {
                return Ok(());
            };

            // While a slot moves, only one of its previous disks (the vouching source) counts
            // towards redundancy. Ignore the tickets of its other previous disks.
            let slot = usize::from(ticket.slot);
            let counted_source = || {
                row.vouching_source(slot)
                    .filter(|_| row.dirty_at[slot].is_some())
                    .map(|s| s.disk)
            };
            if row.slots.get(slot) == Some(&disk) || counted_source() == Some(disk) {
                ticketed
                    .entry(group)
                    .or_default()
                    .entry(chunk)
                    .or_default()
                    .push(ticket.slot);
            }
            Ok(())
        })?;
        Ok(ticketed)
    }
}

fn disks_of_node(topology: &Topology, node: &NodeName) -> BTreeSet<DiskId> {
    topology
        .disks
        .values()
        .filter(|d| d.node == *node)
        .map(|d| d.id)
        .collect()
}

fn with_more_unavailable_disks(
    unavailable: &UnavailableDisks,
    disks: &BTreeSet<DiskId>,
) -> UnavailableDisks {
    unavailable.iter().chain(disks).copied().collect()
}

fn count_grades<'a>(
    topology: &Topology,
    parts: impl IntoIterator<Item = &'a GroupTickets>,
    unavailable: &UnavailableDisks,
) -> GradeCounts {
    let places = DiskLocations::new(topology, unavailable);
    tally(
        parts
            .into_iter()
            .filter_map(|part| group_facts(topology, &places, part)),
    )
}

/// Builds the grading input for one placement group. Returns `None` if the group is not in the cluster map.
fn group_facts(
    topology: &Topology,
    places: &DiskLocations,
    part: &GroupTickets,
) -> Option<GroupFacts> {
    let table = topology.pools.get(&part.key.0)?;
    let row = table.rows.get(part.key.1.0 as usize)?;
    Some(GroupFacts {
        scheme: table.pool.scheme,
        rule_kept: places.satisfies_zone_rule(row),
        row: places.piece_states(row),
        chunks: part.chunks,
        ticketed: part.ticketed.clone(),
    })
}

fn grades_view(now: GradeCounts, without: GradeCounts, lost: Option<NodeName>) -> GradesView {
    GradesView {
        now,
        without,
        lost,
        chunks: now.total(),
    }
}

/// Returns the current grades, and the grades after the worst loss of a single node. The worst loss leaves
/// the most chunks lost or unavailable, then the most in danger.
fn grades_with_worst_node_loss(
    topology: &Topology,
    parts: &[GroupTickets],
    unavailable: &UnavailableDisks,
) -> GradesView {
    let now = count_grades(topology, parts, unavailable);
    let row = |part: &GroupTickets| topology.row(part.key);
    let badness = |c: &GradeCounts| (c.lost + c.unavailable, c.danger, c.warning);

    let mut worst = grades_view(now, now, None);
    for node in topology.nodes.keys() {
        let disks = disks_of_node(topology, node);
        if disks.iter().all(|d| unavailable.contains(d)) {
            continue;
        }

        let is_on_node = |p: &&GroupTickets| {
            row(p).is_some_and(|r| r.holders().any(|(_, d)| disks.contains(&d)))
        };
        let groups_on_node: Vec<&GroupTickets> = parts.iter().filter(is_on_node).collect();
        if groups_on_node.is_empty() {
            continue;
        }

        let before = count_grades(topology, groups_on_node.iter().copied(), unavailable);
        let mut without = count_grades(
            topology,
            groups_on_node,
            &with_more_unavailable_disks(unavailable, &disks),
        );
        Grade::ALL
            .into_iter()
            .for_each(|g| without.add(g, now.get(g).saturating_sub(before.get(g))));
        if badness(&without) > badness(&worst.without) {
            worst = grades_view(now, without, Some(node.clone()));
        }
    }
    worst
}
