//! A simulated cluster with one pool. The real placement, repair planner and reports make its decisions.

use std::collections::BTreeMap;

use wmall_placement::weights::{WeighedDisk, WeightScale, fitted_weights, overweight_disks};
use wmall_placement::{
    Budget, Candidate, DiskFact, DiskSpace, GroupFact, Policy, Savings, SlotFact, Snapshot, Trend,
    capacity, live_bytes, plan_moves, propose_rows,
};
use wmall_proto::capacity::{CapacityLevel, CapacityReport, Forecast, UsageSample};
use wmall_proto::chunk::PieceState;
use wmall_proto::sizing::DEFAULT_WEIGHT;
use wmall_proto::{DiskId, PgId, Pool, PoolId, Scheme};

use crate::inventory::{DAY_MS, Inventory, PoolFacts};

/// The default of `wmall pool create`.
const PG_BITS: u8 = 10;
const GROUPS: u64 = 1 << PG_BITS;

#[derive(Debug, Clone)]
pub(super) struct Disk {
    pub(super) candidate: Candidate,
    pub(super) size: u64,
    /// Bytes of other programs' files.
    pub(super) foreign: u64,
}

impl Disk {
    fn capacity(&self) -> u64 {
        self.size - self.foreign
    }
}

#[derive(Debug, Clone)]
pub(super) struct SimulatedCluster {
    scheme: Scheme,
    pub(super) disks: Vec<Disk>,
    rows: Vec<Vec<DiskId>>,
    /// Bytes of committed pieces in each slot. Content ids spread chunks evenly over the groups.
    live_per_slot: u64,
    /// Bytes of uncommitted or deleted pieces in each slot.
    pub(super) garbage_per_slot: u64,
    pub(super) level: CapacityLevel,
    samples: Vec<UsageSample>,
    pub(super) moved_slots: u64,
}

impl SimulatedCluster {
    pub(super) fn new(scheme: &str) -> Self {
        Self {
            scheme: scheme.parse().unwrap(),
            disks: Vec::new(),
            rows: Vec::new(),
            live_per_slot: 0,
            garbage_per_slot: 0,
            level: CapacityLevel::Safe,
            samples: Vec::new(),
            moved_slots: 0,
        }
    }

    /// Adds a node whose configuration sets no weights.
    pub(super) fn add_node(&mut self, zone: &str, sizes: &[u64]) {
        let node = format!("data-{}", self.disks.len());
        for &size in sizes {
            let known = self.disks.iter().map(|d| (d.candidate.weight, d.size));
            let scale = WeightScale::typical(known);
            let candidate = Candidate {
                disk: DiskId(self.disks.len() as u32),
                node: node.parse().unwrap(),
                zone: zone.parse().unwrap(),
                weight: scale.map_or(DEFAULT_WEIGHT, |scale| scale.weight_for(size)),
            };
            self.disks.push(Disk {
                candidate,
                size,
                foreign: 0,
            });
        }
    }

    pub(super) fn create_pool(&mut self) {
        let candidates = Vec::from_iter(self.disks.iter().map(|d| d.candidate.clone()));
        self.rows = propose_rows(&candidates, self.scheme.width(), PG_BITS, 7).unwrap();
    }

    pub(super) fn double_disk(&mut self, index: usize) {
        let disk = &mut self.disks[index];
        let scale = WeightScale::of_disk(disk.candidate.weight, disk.size);
        disk.size *= 2;
        disk.candidate.weight = scale.weight_for(disk.size);
    }

    fn weighed_disks(&self) -> Vec<WeighedDisk> {
        Vec::from_iter(self.disks.iter().map(|disk| WeighedDisk {
            disk: disk.candidate.disk,
            weight: disk.candidate.weight,
            bytes: disk.capacity(),
            is_explicit: false,
        }))
    }

    pub(super) fn has_uneven_weights(&self) -> bool {
        !overweight_disks(&self.weighed_disks(), false, self.level).is_empty()
    }

    pub(super) fn fit_weights(&mut self) {
        for (disk, weight) in fitted_weights(&self.weighed_disks(), true) {
            self.disks[disk.0 as usize].candidate.weight = weight;
        }
    }

    fn slots(&self) -> BTreeMap<DiskId, u64> {
        let mut slots = BTreeMap::new();
        for disk in self.rows.iter().flatten() {
            *slots.entry(*disk).or_default() += 1;
        }
        slots
    }

    pub(super) fn used_bytes(&self) -> Vec<u64> {
        let mut used = vec![0; self.disks.len()];
        for disk in self.rows.iter().flatten() {
            used[disk.0 as usize] += self.live_per_slot + self.garbage_per_slot;
        }
        used
    }

    pub(super) fn content_bytes(&self) -> u64 {
        self.live_per_slot * GROUPS * self.scheme.needed() as u64
    }

    /// Returns the bytes per slot that make `bytes` of content.
    pub(super) fn per_slot(&self, bytes: u64) -> u64 {
        bytes / GROUPS / self.scheme.needed() as u64
    }

    pub(super) fn day(&self) -> u64 {
        self.samples.len() as u64
    }

    pub(super) fn inventory(&self) -> Inventory {
        let space = |(disk, used_bytes): (&Disk, u64)| DiskSpace {
            disk: format!("disk-{}", disk.candidate.disk.0),
            node: disk.candidate.node.clone(),
            zone: disk.candidate.zone.clone(),
            max_bytes: disk.capacity(),
            reserved_bytes: 0,
            used_bytes,
            dead_bytes: 0,
            counts: used_bytes > 0 || self.live_per_slot == 0,
        };
        let spaces = self.disks.iter().zip(self.used_bytes()).map(space);

        let facts = PoolFacts {
            pool: Pool {
                id: PoolId(1),
                name: "main".parse().unwrap(),
                scheme: self.scheme,
                pg_bits: PG_BITS,
            },
            bytes: self.content_bytes(),
            growth_per_day: None,
            slots: self.slots(),
        };
        Inventory {
            now_ms: self.day() * DAY_MS,
            disks: (0..).map(DiskId).zip(spaces).collect(),
            pools: vec![facts],
            trend: None,
            level: self.level,
        }
    }

    pub(super) fn report(&self) -> CapacityReport {
        let inventory = self.inventory();
        let needs = inventory.pool_sizes_after_growth(0.0);
        capacity(&inventory.disk_spaces(), &needs).with_hysteresis(self.level)
    }

    pub(super) fn forecast(&self) -> Forecast {
        let inventory = self.inventory();
        let trend = Trend::of(&self.samples, &Savings::default()).unwrap();
        let needed = self.samples.last().unwrap().needed_bytes;
        let forecast =
            inventory.with_headroom(|room| trend.forecast(needed, room, inventory.now_ms));
        forecast.unwrap()
    }

    /// Adds bytes to each slot, or returns false if the write is rejected. This is stricter than a real
    /// cluster, whose write quorum tolerates one full disk.
    pub(super) fn write(&mut self, per_slot: u64, is_committed: bool) -> bool {
        let after = self.live_per_slot + self.garbage_per_slot + per_slot;
        let fits =
            |(disk, slots): (DiskId, u64)| slots * after <= self.disks[disk.0 as usize].capacity();
        if self.level >= CapacityLevel::WritesStopped || !self.slots().into_iter().all(fits) {
            return false;
        }

        match is_committed {
            true => self.live_per_slot += per_slot,
            false => self.garbage_per_slot += per_slot,
        }
        true
    }

    fn snapshot(&self) -> Snapshot {
        let fact = |(disk, used): (&Disk, u64)| {
            let [free_bytes, last_bytes] = DiskFact::headroom(disk.capacity(), used);
            let fact = DiskFact {
                free_bytes,
                last_bytes,
                ..DiskFact::empty(disk.candidate.clone(), 0)
            };
            (disk.candidate.disk, fact)
        };
        let slot = |disk: &DiskId| SlotFact {
            disk: *disk,
            sources: Vec::new(),
            arriving: false,
            piece: PieceState::Live,
        };
        let group = |(number, row): (u32, &Vec<DiskId>)| GroupFact {
            key: (PoolId(1), PgId(number)),
            row_version: 1,
            needed: self.scheme.needed(),
            slot_bytes: self.live_per_slot,
            slots: row.iter().map(slot).collect(),
        };

        let mut zones = Vec::from_iter(self.disks.iter().map(|disk| &disk.candidate.zone));
        zones.sort();
        zones.dedup();
        Snapshot {
            disks: self.disks.iter().zip(self.used_bytes()).map(fact).collect(),
            groups: (0..).zip(&self.rows).map(group).collect(),
            zones: zones.len(),
            now_ms: 0,
        }
    }

    /// Completes moves until the planner has none, and updates the capacity level.
    pub(super) fn settle(&mut self) {
        let policy = Policy {
            together_ms: 0,
            override_halt: false,
        };
        let usable = self.disks.iter().map(|d| (d.candidate.disk, d.capacity()));
        let conditions = wmall_placement::Conditions {
            usable: usable.collect(),
            ..Default::default()
        };

        for round in 0.. {
            let plan = plan_moves(&self.snapshot(), &conditions, &policy, &Budget::ALL);
            if plan.moves.is_empty() {
                break;
            }
            assert!(round < 200, "the moves do not end: {:?}", plan.moves);

            self.moved_slots += plan.moves.len() as u64;
            for one in plan.moves {
                self.rows[one.group.1.0 as usize][usize::from(one.slot)] = one.to;
            }
        }
        self.level = self.report().level;
    }

    pub(super) fn end_day(&mut self) {
        self.settle();
        self.samples.push(UsageSample {
            at_ms: (self.day() + 1) * DAY_MS,
            needed_bytes: live_bytes(&self.inventory().pool_sizes_after_growth(0.0)),
        });
    }
}
