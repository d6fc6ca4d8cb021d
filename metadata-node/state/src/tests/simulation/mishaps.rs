//! Simulated disk faults: outages, permanent failures, full disks, wipes and corruption.

use super::*;

impl Sim {
    pub(crate) fn die_or_return(&mut self, disk: DiskId) {
        let now = self.m.index;
        let there = self.disks.get_mut(&disk).unwrap();
        if there.dead {
            return;
        }
        there.alive = !there.alive;
        there.since_ms = (!there.alive).then_some(now);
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
        let bears = grades.unavailable + grades.lost == 0;
        if self.disks[&disk].dead || left < self.scheme.width() || !bears {
            return;
        }

        let now = self.m.index;
        let there = self.disks.get_mut(&disk).unwrap();
        there.dead = true;
        there.alive = false;
        there.since_ms = there.since_ms.or(Some(now));
        self.deaths += 1;
    }

    pub(crate) fn fill_up_or_free(&mut self, disk: DiskId) {
        let there = self.disks.get_mut(&disk).unwrap();
        there.full = !there.full;
        self.full += u64::from(there.full);
    }

    pub(crate) fn wipe(&mut self, disk: DiskId) {
        let there = self.disks.get_mut(&disk).unwrap();
        if there.dead {
            return;
        }

        self.harm += 1;
        there.life = there.life.wrapping_add(20);
        self.damaged.extend(there.pieces.keys());
        there.pieces.clear();
        there.alive = true;

        let life = there.life;
        let n = disk.0 as u8;
        self.m.register(n, life).unwrap();

        let index = self.m.index;
        let epoch = self.replays.epoch;
        let there = self.disks.get_mut(&disk).unwrap();
        there.feed = index;
        there.feed_epoch = epoch;
        there.fenced_before_ms = 0;
    }

    /// Corrupts a random piece on a disk, whose node detects and reports it.
    pub(crate) fn rot(&mut self, disk: DiskId) {
        let there = self.disks.get_mut(&disk).unwrap();
        let chunk = there
            .pieces
            .keys()
            .nth(self.rng.roll(there.pieces.len().max(1) as u64) as usize)
            .copied();
        if let Some(chunk) = chunk.filter(|_| there.alive) {
            there.pieces.remove(&chunk);
            self.harm += 1;
            self.rotted.insert((disk, chunk));
            self.damaged.insert(chunk);
            self.m
                .run(Command::ReportBad {
                    disk,
                    chunks: vec![(SIM, chunk)],
                })
                .unwrap();
        }
    }
}
