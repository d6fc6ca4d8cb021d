//! Simulated actions of operators and previous leaders: node joins, quarantine and release, jobs, and late
//! moves.

use super::*;

impl Sim {
    /// Adds a node with an empty disk.
    pub(crate) fn add_empty_node(&mut self) {
        let n = self.disks.len() as u8 + 1;
        if n <= 12 {
            self.m.register(n, n).unwrap();
            let feed = self.m.index;
            let feed_epoch = self.replays.epoch;
            let joined = SimDisk {
                incarnation: n,
                alive: true,
                feed_position: feed,
                feed_epoch,
                ..SimDisk::default()
            };
            self.disks.insert(DiskId(u32::from(n)), joined);
            self.joins += 1;
        }
    }

    /// Quarantines a disk, or releases it if it is already quarantined.
    pub(crate) fn quarantine_or_release(&mut self, disk: DiskId) {
        if self.m.state.topology().disks[&disk]
            .quarantined_ms
            .is_some()
        {
            self.m
                .run(Command::Operate(Operate::Release {
                    what: disk.to_string(),
                    disk,
                }))
                .unwrap();
        } else {
            let incarnation = Incarnation([self.disks[&disk].incarnation; 16]);
            self.m
                .run(Command::Quarantine {
                    disk,
                    incarnation,
                    why: "it lied".into(),
                })
                .unwrap();
            self.quarantines += u64::from(
                self.m.state.topology().disks[&disk]
                    .quarantined_ms
                    .is_some(),
            );
        }
    }

    /// Applies the delayed moves of a previous leader.
    pub(crate) fn apply_late_moves(&mut self) {
        let moves = std::mem::take(&mut self.late);
        if moves.is_empty() {
            return;
        }

        let before = self.m.state.topology();
        // A move planned against an outdated replica set must have no effect.
        let _ = self.m.run(Command::MoveSlots(moves.clone()));
        let after = self.m.state.topology();

        let row = |topology: &Topology, pg: PgId| {
            topology.pools[&SIMULATED_POOL].rows[pg.0 as usize].clone()
        };
        for planned in &moves {
            let then = row(&before, planned.group.1);
            let now = row(&after, planned.group.1);
            self.late_moves += 1;
            if then.version != planned.row_version {
                self.stale_moves += 1;
                assert_eq!(
                    (then.version, &then.slots),
                    (now.version, &now.slots),
                    "a move of a row of before"
                );
            }
        }
    }

    /// Starts a drain or replace job on a disk. If the disk already has a job, pauses, resumes or
    /// cancels that job.
    pub(crate) fn start_or_change_job(&mut self, disk: DiskId) {
        let disks: Vec<DiskId> = self.disks.keys().copied().collect();
        let successor = disks[self.rng.random_below(disks.len() as u64) as usize];
        let successor = Some(successor).filter(|s| *s != disk && self.rng.one_in(3));
        let kind = if successor.is_some() {
            JobKind::Replace
        } else {
            JobKind::Drain
        };

        let active = self
            .m
            .state
            .jobs()
            .into_iter()
            .find(|j| !j.state.has_ended() && j.disks.contains(&disk));
        let change = [JobChange::Pause, JobChange::Resume, JobChange::Cancel]
            [self.rng.random_below(3) as usize];
        let operate = match active {
            Some(job) => Operate::ChangeJob {
                number: job.number,
                change,
            },
            None => {
                let what = disk.to_string();
                let based_on = self.m.state.counters().1.jobs;
                Operate::StartJob {
                    kind,
                    what,
                    disks: vec![disk],
                    successor,
                    slots: 0,
                    bytes: 0,
                    based_on,
                }
            }
        };

        // The command may fail, since the replacement disk may be part of another job.
        let _ = self.m.run(Command::Operate(operate));

        let ended: Vec<u64> = self.m.state.jobs().iter().map(|j| j.number).collect();
        self.m
            .run(Command::Operate(Operate::EndJobs(ended)))
            .unwrap();
    }
}
