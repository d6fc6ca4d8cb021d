//! Tracks the load of each disk during planning: its slots and its inbound and outbound moves, including
//! those of the plan being built.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use wmall_proto::exact::lower;
use wmall_proto::pg::PgKey;
use wmall_proto::{DiskId, NodeName, PoolId};

use crate::budget::{Budget, bytes_charged_to_budget};
use crate::plan::Reason;
use crate::shares::{FairShares, Load};
use crate::snapshot::{DiskFact, DiskState, GroupFact, Snapshot};

/// Slot counts, traffic in flight and free space for each disk.
pub(crate) struct DiskLoads {
    /// Number of slots of each pool on each disk.
    slots: BTreeMap<(PoolId, DiskId), u64>,
    /// Total number of slots of each pool.
    pools: BTreeMap<PoolId, u64>,
    /// Total weight of the disks that are neither down nor draining.
    weight: u64,
    /// Number of slots moving to each disk.
    moves_to: BTreeMap<DiskId, usize>,
    /// Number of slots moving from each disk.
    moves_from: BTreeMap<DiskId, usize>,
    budget: Budget,
    /// Bytes in flight to and from each disk and each node, as charged against the budget.
    bytes_to: BTreeMap<DiskId, u64>,
    bytes_from: BTreeMap<DiskId, u64>,
    link_to: BTreeMap<NodeName, u64>,
    link_from: BTreeMap<NodeName, u64>,
    /// Bytes that each disk can still accept.
    free: BTreeMap<DiskId, u64>,
    /// Bytes that each disk can still accept for lost slots.
    free_for_repair: BTreeMap<DiskId, u64>,
}

impl DiskLoads {
    pub(crate) fn of(snapshot: &Snapshot, budget: &Budget) -> Self {
        let shares = snapshot
            .disks
            .values()
            .filter(|f| f.state != DiskState::Down && !f.draining);
        let mut loads = Self {
            slots: BTreeMap::new(),
            pools: BTreeMap::new(),
            weight: shares.map(|f| u64::from(f.candidate.weight)).sum(),
            moves_to: BTreeMap::new(),
            moves_from: BTreeMap::new(),
            budget: *budget,
            bytes_to: BTreeMap::new(),
            bytes_from: BTreeMap::new(),
            link_to: BTreeMap::new(),
            link_from: BTreeMap::new(),
            free: snapshot
                .disks
                .iter()
                .map(|(disk, fact)| (*disk, fact.free_bytes))
                .collect(),
            free_for_repair: snapshot
                .disks
                .iter()
                .map(|(disk, fact)| (*disk, fact.last_bytes))
                .collect(),
        };

        for group in &snapshot.groups {
            for slot in &group.slots {
                *loads.slots.entry((group.key.0, slot.disk)).or_default() += 1;
                *loads.pools.entry(group.key.0).or_default() += 1;
                // A slot that is only waiting for a few repair tickets causes no significant traffic.
                if let Some(source) = slot.sources.first().filter(|_| slot.arriving) {
                    // An unresponsive disk transfers nothing, so its moves are not charged to its node's
                    // link.
                    let up = |disk: &DiskId| {
                        snapshot
                            .disks
                            .get(disk)
                            .filter(|f| f.state == DiskState::Up)
                    };
                    let node = |disk: &DiskId| up(disk).map(|f| f.candidate.node.clone());
                    loads.add_inbound(slot.disk, node(&slot.disk), group.slot_bytes);
                    loads.add_outbound(*source, node(source), group.slot_bytes);
                }
            }
        }
        loads
    }

    fn add_inbound(&mut self, disk: DiskId, node: Option<NodeName>, bytes: u64) {
        *self.moves_to.entry(disk).or_default() += 1;
        *self.bytes_to.entry(disk).or_default() +=
            bytes_charged_to_budget(bytes, self.budget.disk_bytes);
        let on_link = bytes_charged_to_budget(bytes, self.budget.link_bytes);
        node.into_iter()
            .for_each(|node| *self.link_to.entry(node).or_default() += on_link);

        // Reserve the space for the incoming pieces.
        for room in [&mut self.free, &mut self.free_for_repair] {
            room.entry(disk)
                .and_modify(|free| *free = free.saturating_sub(bytes));
        }
    }

    fn add_outbound(&mut self, disk: DiskId, node: Option<NodeName>, bytes: u64) {
        *self.moves_from.entry(disk).or_default() += 1;
        *self.bytes_from.entry(disk).or_default() +=
            bytes_charged_to_budget(bytes, self.budget.disk_bytes);
        let on_link = bytes_charged_to_budget(bytes, self.budget.link_bytes);
        node.into_iter()
            .for_each(|node| *self.link_from.entry(node).or_default() += on_link);
    }

    pub(crate) fn bytes_to(&self, disk: DiskId) -> u64 {
        self.bytes_to.get(&disk).copied().unwrap_or(0)
    }

    pub(crate) fn bytes_from(&self, disk: DiskId) -> u64 {
        self.bytes_from.get(&disk).copied().unwrap_or(0)
    }

    pub(crate) fn bytes_to_node(&self, node: &NodeName) -> u64 {
        self.link_to.get(node).copied().unwrap_or(0)
    }

    pub(crate) fn bytes_from_node(&self, node: &NodeName) -> u64 {
        self.link_from.get(node).copied().unwrap_or(0)
    }

    pub(crate) fn moves_to(&self, disk: DiskId) -> usize {
        self.moves_to.get(&disk).copied().unwrap_or(0)
    }

    pub(crate) fn moves_from(&self, disk: DiskId) -> usize {
        self.moves_from.get(&disk).copied().unwrap_or(0)
    }

    pub(crate) fn free_bytes_for(&self, disk: DiskId, reason: Reason) -> u64 {
        let room = if reason == Reason::Lost {
            &self.free_for_repair
        } else {
            &self.free
        };
        room.get(&disk).copied().unwrap_or(0)
    }

    fn slots(&self, pool: PoolId, disk: DiskId) -> u64 {
        self.slots.get(&(pool, disk)).copied().unwrap_or(0)
    }

    /// Records a planned move between two disks, each given with its node. `from_node` is `None` if the
    /// source sends no data.
    pub(crate) fn record_move(
        &mut self,
        group: &GroupFact,
        from: DiskId,
        from_node: Option<NodeName>,
        to: DiskId,
        to_node: Option<NodeName>,
    ) {
        let pool = group.key.0;
        self.slots
            .entry((pool, from))
            .and_modify(|slots| lower(slots, 1));
        *self.slots.entry((pool, to)).or_default() += 1;

        self.add_inbound(to, to_node, group.slot_bytes);
        if from_node.is_some() {
            self.add_outbound(from, from_node, group.slot_bytes);
        }
    }

    /// Orders disks by their number of the pool's slots per unit of weight, lowest first. A hash breaks ties.
    pub(crate) fn compare_load(&self, group: PgKey, a: &DiskFact, b: &DiskFact) -> Ordering {
        let load = |x: &DiskFact, y: &DiskFact| {
            u128::from(self.slots(group.0, x.candidate.disk)) * u128::from(y.candidate.weight)
        };
        let tie = |f: &DiskFact| {
            let mut hasher = blake3::Hasher::new();
            hasher.update(b"wmall.substitute.v1");
            hasher.update(&group.0.0.to_le_bytes());
            hasher.update(&group.1.0.to_le_bytes());
            hasher.update(&f.candidate.disk.0.to_le_bytes());
            *hasher.finalize().as_bytes()
        };

        load(a, b)
            .cmp(&load(b, a))
            .then_with(|| tie(a).cmp(&tie(b)))
    }

    fn shares(&self, pool: PoolId) -> FairShares {
        FairShares(Load {
            slots: self.pools.get(&pool).copied().unwrap_or(0),
            weight: self.weight,
        })
    }

    /// Returns the disk's slots of the pool. A disk that is down or draining has no share.
    fn load(&self, pool: PoolId, disk: &DiskFact) -> Load {
        let counts = disk.state != DiskState::Down && !disk.draining;
        Load {
            slots: self.slots(pool, disk.candidate.disk),
            weight: if counts {
                disk.candidate.weight.into()
            } else {
                0
            },
        }
    }

    /// Returns whether any disk deviates from its fair share of any pool by more than the tolerance.
    pub(crate) fn is_uneven<'a>(&self, disks: impl Iterator<Item = &'a DiskFact>) -> bool {
        let disks = Vec::from_iter(disks.filter(|f| f.state != DiskState::Down && !f.draining));
        let heaviest = disks.iter().map(|f| f.candidate.weight).max().unwrap_or(0);

        self.pools.keys().any(|&pool| {
            let shares = self.shares(pool);
            let is_uneven = |f: &&DiskFact| shares.is_uneven(self.load(pool, f), heaviest.into());
            disks.iter().any(is_uneven)
        })
    }

    /// Returns whether the disk holds less than its fair share of the pool.
    pub(crate) fn is_below_share(&self, pool: PoolId, disk: &DiskFact) -> bool {
        self.shares(pool).excess(self.load(pool, disk)) < 0
    }

    /// Returns whether moving one slot improves the balance and brings both disks closer to their fair
    /// shares of the pool, so that the slot never has to move again.
    pub(crate) fn move_improves_both_disks(
        &self,
        pool: PoolId,
        from: &DiskFact,
        to: &DiskFact,
    ) -> bool {
        let shares = self.shares(pool);
        2 * shares.excess(self.load(pool, from)) > shares.one_slot()
            && -2 * shares.excess(self.load(pool, to)) > shares.one_slot()
            && self.move_improves_balance(pool, from, to)
    }

    /// Returns whether one slot of the pool should move between the two disks.
    pub(crate) fn move_improves_balance(
        &self,
        pool: PoolId,
        from: &DiskFact,
        to: &DiskFact,
    ) -> bool {
        self.shares(pool)
            .is_improved_by_move(self.load(pool, from), self.load(pool, to))
    }
}
