//! Simulated disk faults: outages, permanent failures, full disks, wipes and corruption.

use super::*;

impl Sim {
    pub(crate) fn toggle_outage(&mut self, disk: DiskId) {
        let now = self.m.index;
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        if sim_disk.dead {
            return;
        }
        sim_disk.alive = !sim_disk.alive;
        sim_disk.down_since_ms = (!sim_disk.alive).then_some(now);
    }

    /// Fails a disk permanently, but only if the state machine reports that all chunks stay readable without
    /// it. No data may be lost as a result. Pieces that the state machine does not count are ignored, since
    /// their disks may be about to drop them.
    pub(crate) fn fail_permanently(&mut self, disk: DiskId) {
        let left = self
            .disks
            .iter()
            .filter(|(id, d)| **id != disk && !d.dead)
            .count();
        let gone: UnavailableDisks = self
            .disks
            .iter()
            .filter(|(id, d)| **id == disk || d.dead)
            .map(|d| *d.0)
            .collect();
        let grades = self.m.state.grades(&gone).unwrap();
        let is_survivable = grades.unavailable + grades.lost == 0;
        if self.disks[&disk].dead || left < self.scheme.width() || !is_survivable {
            return;
        }

        let now = self.m.index;
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        sim_disk.dead = true;
        sim_disk.alive = false;
        sim_disk.down_since_ms = sim_disk.down_since_ms.or(Some(now));
        self.deaths += 1;
    }

    pub(crate) fn toggle_full(&mut self, disk: DiskId) {
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        sim_disk.full = !sim_disk.full;
        self.full += u64::from(sim_disk.full);
    }

    pub(crate) fn wipe(&mut self, disk: DiskId) {
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        if sim_disk.dead {
            return;
        }

        self.destructive_events += 1;
        sim_disk.incarnation = sim_disk.incarnation.wrapping_add(20);
        self.damaged.extend(sim_disk.pieces.keys());
        sim_disk.pieces.clear();
        sim_disk.alive = true;

        let life = sim_disk.incarnation;
        let n = disk.0 as u8;
        self.m.register(n, life).unwrap();

        let index = self.m.index;
        let epoch = self.replays.epoch;
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        sim_disk.feed_position = index;
        sim_disk.feed_epoch = epoch;
        sim_disk.fenced_before_ms = 0;
    }

    /// Corrupts a random piece on a disk, whose node detects and reports it.
    pub(crate) fn corrupt_piece(&mut self, disk: DiskId) {
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        let chunk = sim_disk
            .pieces
            .keys()
            .nth(self.rng.random_below(sim_disk.pieces.len().max(1) as u64) as usize)
            .copied();
        if let Some(chunk) = chunk.filter(|_| sim_disk.alive) {
            sim_disk.pieces.remove(&chunk);
            self.destructive_events += 1;
            self.rotted.insert((disk, chunk));
            self.damaged.insert(chunk);
            self.m
                .run(Command::ReportBad {
                    disk,
                    chunks: vec![(SIMULATED_POOL, chunk)],
                })
                .unwrap();
        }
    }
}
