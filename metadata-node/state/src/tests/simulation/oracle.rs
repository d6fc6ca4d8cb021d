//! Checks invariants against the contents of the simulated disks, after every step and after the final
//! healing.

use super::*;

impl Sim {
    /// Computes a chunk's redundancy grade from the pieces on the simulated disks. Takes only the cluster map
    /// from the state machine.
    fn actual_grade(&self, chunk: &ChunkId) -> Grade {
        let topology = self.m.state.topology();
        let silent = self.unavailable_disks();
        let (_, row) = topology.row_of(SIMULATED_POOL, chunk).unwrap();
        let slots_where = |good: &dyn Fn(DiskId) -> bool| -> usize {
            let there = row
                .holders()
                .filter(|(slot, disk)| good(*disk) && self.has_piece(*disk, chunk, *slot));
            there.map(|(slot, _)| slot).collect::<BTreeSet<_>>().len()
        };
        let live = slots_where(&|d| !silent.contains(&d));
        let all = slots_where(&|_| true);
        let needed = self.scheme.needed();
        let width = self.scheme.width();

        let zone = |disk: &DiskId| &topology.nodes[&topology.disks[disk].node].zone;
        let zones = topology.disks.keys().map(zone).collect::<BTreeSet<_>>();
        let is_within_zone_limit =
            |z| row.slots.iter().filter(|d| zone(d) == z).count() <= width.div_ceil(zones.len());

        match live {
            _ if live < needed && all < needed => Grade::Lost,
            _ if live < needed => Grade::Unavailable,
            _ if live == needed => Grade::Danger,
            _ if live < width || !zones.iter().all(|z| is_within_zone_limit(*z)) => Grade::Warning,
            _ => Grade::Stable,
        }
    }

    /// Checks that a data node that applies deltas has the same cluster map as one that fetches it in full.
    fn check_map_deltas(&mut self, seed: u64) {
        // Skip some steps, so that a delta covers several changes.
        if !self.rng.one_in(3) {
            return;
        }

        let now = self.m.state.topology();
        match self.m.state.map_changes(self.follower.version) {
            Some(changes) => {
                assert!(
                    self.follower.change(changes),
                    "seed {seed}: changes for another version"
                );
                self.deltas_applied += 1;
            }
            None => self.follower = (*now).clone(),
        }
        assert_eq!(self.follower, *now, "seed {seed}: the map by its changes");
    }

    /// Returns whether the state machine may still believe that a corrupted piece of the chunk is
    /// intact. If a piece is lost before its commit, the disk reports the loss only once it sees
    /// that commit in the commit feed.
    fn has_unreported_corruption(&self, chunk: &ChunkId) -> bool {
        let behind = |disk: &DiskId| {
            self.disks[disk].feed_position < self.m.index || !self.disks[disk].alive
        };
        self.rotted.iter().any(|(disk, rotted)| {
            rotted == chunk && !self.has_any_piece_of(*disk, chunk) && behind(disk)
        })
    }

    /// Checks the invariants that must hold after every step. Above all, every piece that the state
    /// machine reports as live must really be on its disk.
    pub(crate) fn check_invariants(&mut self, seed: u64) {
        self.check_map_deltas(seed);

        let silent = self.unavailable_disks();
        let mut sum = GradeCounts::default();
        for chunk in &self.committed {
            let is_unreported = self.has_unreported_corruption(chunk);
            let Ok(QueryReply::Chunk(views)) = self.m.state.query(&Query::Chunk(*chunk), &silent)
            else {
                panic!("seed {seed}: a committed chunk is not known")
            };
            let view = views.iter().find(|v| v.pool == SIMULATED_POOL).unwrap();

            for piece in view.pieces.iter().filter(|p| p.state == PieceState::Live) {
                let believed = !silent.contains(&piece.disk);
                assert!(
                    believed,
                    "seed {seed}: {} is not believed, and counts",
                    piece.disk
                );
                let there =
                    self.has_piece(piece.disk, chunk, piece.slot) && self.disks[&piece.disk].alive;
                assert!(
                    there || is_unreported,
                    "seed {seed}: slot {} of {chunk} counts on {}",
                    piece.slot,
                    piece.disk
                );
            }

            // After a restore the pieces are unverified, so a lost chunk may be graded as merely unavailable.
            let worst = if self.replays.restores > 0 {
                Grade::Unavailable
            } else {
                Grade::Lost
            };
            let recounted = self.actual_grade(chunk).min(worst);
            assert!(
                is_unreported || view.grade >= recounted,
                "seed {seed}: {chunk} is {recounted:?}, not {:?}",
                view.grade
            );
            sum.add(view.grade, 1);
        }

        assert_eq!(
            self.m.state.grades(&silent).unwrap(),
            sum,
            "seed {seed}: the tally and its parts"
        );

        for row in &self.m.state.topology().pools[&SIMULATED_POOL].rows {
            let disks: BTreeSet<DiskId> = row.slots.iter().copied().collect();
            assert_eq!(
                disks.len(),
                row.slots.len(),
                "seed {seed}: two slots on one disk"
            );
        }
    }

    /// Brings all surviving disks back and runs repairs to completion. Then checks that every recoverable
    /// chunk is stored where it belongs and nowhere else.
    pub(crate) fn repair_all_and_verify(&mut self, seed: u64) {
        self.apply_late_moves();
        self.allow_deletion();

        let all: Vec<DiskId> = self.disks.keys().copied().collect();
        for &disk in &all {
            if self.m.state.topology().disks[&disk]
                .quarantined_ms
                .is_some()
            {
                self.quarantine_or_release(disk);
            }
            let sim_disk = self.disks.get_mut(&disk).unwrap();
            sim_disk.full = false;
            // Dead disks have been down for longer than the grace period.
            sim_disk.alive = !sim_disk.dead;
            sim_disk.down_since_ms = sim_disk.dead.then_some(0);
        }
        self.m
            .run(Command::Operate(Operate::Undrain {
                what: "all".into(),
                disks: all.clone(),
            }))
            .unwrap();

        for round in 0.. {
            // The commit feed may show a disk that it is missing a piece.
            all.iter().for_each(|&disk| self.follow_feed(disk));
            let alive = all.iter().filter(|d| self.disks[d].alive);
            let works = alive
                .copied()
                .any(|d| !self.m.state.work_of(&[d]).is_empty());
            let busy = self.run_repair_planner(false) | works;
            all.iter().for_each(|&disk| self.backfill(disk));
            self.check_invariants(seed);

            let gone = self
                .committed
                .iter()
                .any(|c| self.count_reachable_pieces(c) < self.scheme.needed());
            if !busy || gone {
                break;
            }
            assert!(round < 300, "seed {seed}: it does not come to rest");
        }

        all.iter().for_each(|&disk| self.follow_feed(disk));
        let grades = self.m.state.grades(&self.unavailable_disks()).unwrap();
        let gone = self
            .committed
            .iter()
            .any(|c| self.count_reachable_pieces(c) < self.scheme.needed());
        if gone {
            // Data may be lost only if wipes or corruption destroyed more pieces than the
            // redundancy scheme tolerates. The redundancy grades that the state machine reports
            // were checked above.
            assert!(
                self.destructive_events > 0,
                "seed {seed}: lost without a wipe or rot"
            );
            return;
        }

        let topology = self.m.state.topology();
        let as_good = if self.can_satisfy_zone_rule() {
            grades.stable
        } else {
            grades.stable + grades.warning
        };
        assert_eq!(grades.total(), as_good, "seed {seed}: {grades:?}");

        for row in &topology.pools[&SIMULATED_POOL].rows {
            assert!(
                row.slots.iter().all(|d| !self.disks[d].dead),
                "seed {seed}: a slot on a dead disk"
            );
        }

        for (disk, sim_disk) in &self.disks {
            for (chunk, piece) in &sim_disk.pieces {
                let (_, row) = topology.row_of(SIMULATED_POOL, chunk).unwrap();
                let wanted = row.involves(*disk) || !piece.committed;
                assert!(
                    wanted,
                    "seed {seed}: {disk} keeps {chunk}, which it gave away"
                );
            }
        }
        self.m.assert_same_after_reload();
    }
}

impl Sim {
    /// Returns whether the surviving disks can form a replica set that satisfies the zone rule.
    fn can_satisfy_zone_rule(&self) -> bool {
        let topology = self.m.state.topology();
        let mut zones: BTreeMap<&wmall_proto::ZoneName, usize> = BTreeMap::new();
        for (id, disk) in &self.disks {
            let of_zone = zones
                .entry(&topology.nodes[&topology.disks[id].node].zone)
                .or_default();
            *of_zone += usize::from(!disk.dead);
        }

        let width = self.scheme.width();
        let count = zones.len();
        zones
            .values()
            .map(|disks| (*disks).min(width.div_ceil(count)))
            .sum::<usize>()
            >= width
    }
}
