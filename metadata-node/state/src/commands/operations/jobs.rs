//! Starts, changes and ends operators' jobs.

use wmall_proto::event::EventKind;
use wmall_proto::job::{Job, JobChange, JobState, MAX_JOBS};
use wmall_proto::rpc::Response;
use wmall_proto::topology::DiskInfo;
use wmall_proto::{DiskId, ErrorCode, RpcError};

use super::{change_job_state, is_in_use, mark_job_ended};
use crate::context::{CommandResult, Context};
use crate::keys;

impl Context<'_> {
    /// Starts a job. Fails if any of its disks is already part of an active job.
    pub(super) fn start_job(&mut self, job: Job) -> CommandResult {
        for disk in job.disks.iter().chain(&job.successor) {
            self.require_disk(*disk)?;
            if let Some(other) = self.active_job_of(*disk) {
                let reason = format!("job {} is already active on {}", other.number, other.what);
                return Err(RpcError::new(ErrorCode::AlreadyExists, reason)
                    .hint(format!(
                        "inspect it with `wmall job show {}`, or cancel it first",
                        other.number
                    ))
                    .into());
            }
        }

        self.derived.counters.jobs = job.number;
        for disk in &job.disks {
            self.change_disk(*disk, |d| {
                d.draining = true;
                d.drain_paused = false;
                d.successor = job.successor;
            });
        }

        let number = job.number;
        self.put_job(job);
        self.prune_ended_jobs();
        Ok(Response::Job(number))
    }

    pub(super) fn active_job_of(&self, disk: DiskId) -> Option<&Job> {
        let is_about = |job: &&Job| job.disks.contains(&disk) || job.successor == Some(disk);
        self.derived
            .jobs
            .values()
            .filter(|j| !j.state.has_ended())
            .find(is_about)
    }

    fn put_job(&mut self, job: Job) {
        self.txn.put(keys::job_key(job.number), &job);
        self.derived.jobs.insert(job.number, job);
    }

    fn prune_ended_jobs(&mut self) {
        let surplus = self.derived.jobs.len().saturating_sub(MAX_JOBS);
        let ended = self
            .derived
            .jobs
            .values()
            .filter(|j| j.state.has_ended())
            .take(surplus);
        let gone: Vec<u64> = ended.map(|j| j.number).collect();

        for number in gone {
            self.txn.remove(keys::job_key(number));
            self.derived.jobs.remove(&number);
        }
    }

    pub(super) fn undrain_disks(&mut self, disks: &[DiskId]) -> CommandResult {
        for disk in disks {
            self.require_disk(*disk)?;
        }

        let within = |job: &&Job| job.disks.iter().all(|d| disks.contains(d));
        let touches = |job: &&Job| job.disks.iter().any(|d| disks.contains(d));
        let active: Vec<&Job> = self
            .derived
            .jobs
            .values()
            .filter(|j| !j.state.has_ended())
            .filter(touches)
            .collect();
        if let Some(wider) = active.iter().find(|job| !within(job)) {
            let reason = format!(
                "job {} is draining all of {}, so it cannot be undone for only some of the disks",
                wider.number, wider.what
            );
            return Err(RpcError::new(ErrorCode::AlreadyExists, reason)
                .hint(format!(
                    "cancel the whole job with `wmall job cancel {}`",
                    wider.number
                ))
                .into());
        }

        let cancelled: Vec<Job> = active.into_iter().cloned().collect();
        for job in cancelled {
            self.finish_job(job, JobState::Cancelled);
        }
        for disk in disks {
            self.change_disk(*disk, clear_drain_flags);
        }
        Ok(Response::Done)
    }

    fn finish_job(&mut self, mut job: Job, state: JobState) {
        mark_job_ended(&mut job, state, self.now_ms);
        self.put_job(job);
    }

    pub(super) fn change_job(&mut self, number: u64, change: JobChange) -> CommandResult {
        if let Some(stored) = self.txn.get(&keys::move_job_key(number))? {
            return self.change_move_job(stored, change);
        }

        let missing =
            || RpcError::not_found(format!("job {number}")).hint("`wmall job ls` lists the jobs");
        let mut job = self.derived.jobs.get(&number).ok_or_else(missing)?.clone();
        if change_job_state(&mut job, change, self.now_ms)? {
            for disk in &job.disks {
                match change {
                    JobChange::Cancel => self.change_disk(*disk, clear_drain_flags),
                    _ => self.change_disk(*disk, |d| d.drain_paused = change == JobChange::Pause),
                };
            }
            self.put_job(job);
        }
        Ok(Response::Done)
    }

    /// Completes a job whose disks the leader found empty, after checking that they still are.
    pub(super) fn complete_job_if_drained(&mut self, number: u64) {
        let Some(job) = self
            .derived
            .jobs
            .get(&number)
            .filter(|j| !j.state.has_ended())
            .cloned()
        else {
            return;
        };
        if job
            .disks
            .iter()
            .any(|disk| is_in_use(&self.derived.topology, *disk))
        {
            return;
        }

        self.emit_event(EventKind::JobDone {
            job: number,
            what: job.what.clone(),
        });
        for disk in &job.disks {
            self.change_disk(*disk, |d| {
                d.drain_paused = false;
                d.successor = None;
            });
        }
        self.finish_job(job, JobState::Done);
    }
}

fn clear_drain_flags(disk: &mut DiskInfo) {
    disk.draining = false;
    disk.drain_paused = false;
    disk.successor = None;
}
