//! Administrative operations on nodes and disks: jobs, maintenance, layout changes, health mutes and
//! quarantine.
//!
//! A job is only a record and flags on its disks. The placement planner acts on the flags; there is no
//! separate executor.

mod jobs;
mod layout;

use wmall_proto::capacity::UsageSample;
use wmall_proto::event::EventKind;
use wmall_proto::job::{Job, JobChange, JobState};
use wmall_proto::layout::LayoutDraft;
use wmall_proto::rpc::Response;
use wmall_proto::status::Mute;
use wmall_proto::topology::{DiskInfo, Topology};
use wmall_proto::{DiskId, ErrorCode, Incarnation, NodeName, RpcError};

use crate::command::Operate;
use crate::context::{CommandError, CommandResult, Context};
use crate::recent::ChangedPart;
use crate::{State, keys};

/// The maximum number of quarantined disks is the number of disks divided by this value, but at
/// least one.
const MAX_QUARANTINED_SHARE_DIVISOR: usize = 4;
/// Number of usage samples kept: one per hour for thirty days.
pub(crate) const MAX_USAGE_SAMPLES: usize = 720;

impl State {
    /// Validates an operation by running it on a copy of the state. Returns the error that applying it would
    /// give, if any.
    pub fn dry_run(&self, operate: Operate, now_ms: u64) -> Result<(), RpcError> {
        let mut copy = self.read().copy_for_dry_run();
        let index = copy.counters.topology_version.saturating_add(1);
        let mut context = Context::new(&*self.store, &mut copy, index);
        context.now_ms = now_ms;

        match context.apply_admin_operation(operate) {
            Ok(_) => Ok(()),
            Err(CommandError::Answer(error)) => Err(error),
            Err(CommandError::Store(error)) => Err(RpcError::internal(error)),
        }
    }
}

impl Context<'_> {
    pub(crate) fn apply_admin_operation(&mut self, operate: Operate) -> CommandResult {
        match operate {
            Operate::StartJob { based_on, .. } if based_on != self.derived.counters.jobs => {
                let reason = "another job started while this one was being planned";
                Err(RpcError::new(ErrorCode::Busy, reason)
                    .hint("try again")
                    .into())
            }
            Operate::StartJob {
                kind,
                what,
                disks,
                successor,
                slots,
                bytes,
                ..
            } => {
                let job = Job {
                    number: self.derived.counters.jobs + 1,
                    kind,
                    what,
                    disks,
                    successor,
                    state: JobState::Running,
                    slots,
                    bytes,
                    created_ms: self.now_ms,
                    ended_ms: None,
                    ran_ms: 0,
                    running_since_ms: Some(self.now_ms),
                };
                self.start_job(job)
            }
            Operate::Undrain { disks, .. } => self.undrain_disks(&disks),
            Operate::ChangeJob { number, change } => self.change_job(number, change),
            Operate::EndJobs(numbers) => {
                numbers
                    .iter()
                    .for_each(|number| self.complete_job_if_drained(*number));
                Ok(Response::Done)
            }
            Operate::SetMaintenance { node, until_ms } => self.set_maintenance(&node, until_ms),
            Operate::StageWeight { disk, weight } => self.stage_disk_weight(disk, weight),
            Operate::StageWaiting { node } => self.stage_pending_node_changes(&node),
            Operate::ApplyLayout { version } => self.apply_layout(version),
            Operate::RevertLayout => {
                self.store_layout_draft(LayoutDraft::default());
                Ok(Response::Done)
            }
            Operate::Mute { code, until_ms } => self.set_health_mute(code, until_ms),
            Operate::Forget { disk, .. } => self.forget_disk(disk),
            Operate::Release { disk, .. } => self.release_from_quarantine(disk),
            Operate::FitWeights(weights) => self.fit_weights(&weights),
            Operate::AcceptLoss {
                target,
                files,
                is_certain,
            } => self.accept_loss(&target, &files, is_certain),
            Operate::ResumeRepairs(until_ms) => self.set_repair_decision(until_ms),
            Operate::RaiseFeatureLevel(level) => self.raise_feature_level(level),
        }
    }

    fn require_disk(&self, disk: DiskId) -> Result<&DiskInfo, CommandError> {
        Ok(self
            .derived
            .topology
            .disks
            .get(&disk)
            .ok_or_else(|| RpcError::not_found(disk))?)
    }

    fn set_maintenance(&mut self, node: &NodeName, until_ms: Option<u64>) -> CommandResult {
        let known = self.derived.topology.nodes.get(node);
        let mut info = known
            .ok_or_else(|| RpcError::not_found(format!("data node named {node}")))?
            .clone();

        info.maintenance_until_ms = until_ms;
        self.txn.put(keys::node_key(node.as_str()), &info);
        self.change_topology(ChangedPart::Rest)
            .nodes
            .insert(node.clone(), info);
        Ok(Response::Done)
    }

    fn set_health_mute(&mut self, code: String, until_ms: Option<u64>) -> CommandResult {
        match until_ms {
            Some(until_ms) => {
                let mute = Mute {
                    code: code.clone(),
                    until_ms,
                };
                self.txn.put(keys::health_mute_key(&code), &mute);
                self.derived.mutes.insert(code, mute);
            }
            None => {
                self.txn.remove(keys::health_mute_key(&code));
                self.derived.mutes.remove(&code);
            }
        }
        Ok(Response::Done)
    }

    /// Removes a disk from the cluster map if no slot or job uses it. Its ID is never reused.
    fn forget_disk(&mut self, disk: DiskId) -> CommandResult {
        self.require_disk(disk)?;
        if is_in_use(&self.derived.topology, disk) {
            let slots = slots_and_sources(&self.derived.topology, disk);
            let reason = format!(
                "{disk} still holds {} slots, and {} more are still being moved off it",
                slots.0, slots.1
            );
            return Err(RpcError::new(ErrorCode::Unsafe, reason)
                .hint("drain the disk first")
                .into());
        }

        if let Some(job) = self.active_job_of(disk) {
            let reason = format!(
                "the disk is part of job {}, which has not ended",
                job.number
            );
            return Err(RpcError::new(ErrorCode::Unsafe, reason).into());
        }

        let groups: Vec<_> = self
            .derived
            .tickets
            .keys()
            .filter(|(d, _)| *d == disk)
            .map(|(_, g)| *g)
            .collect();
        for group in groups {
            self.drop_tickets(group, disk)?;
        }
        self.derived.counters.tickets.remove(&disk);

        self.txn.remove(keys::disk_key(disk));
        self.set_disk_origin(disk, None);
        let topology = self.change_topology(ChangedPart::Rest);
        let node = topology.disks.remove(&disk).map(|d| d.node);

        // A node is removed together with its last disk.
        let empty = node.filter(|node| topology.disks.values().all(|d| d.node != *node));
        if let Some(node) = empty {
            topology.nodes.remove(&node);
            self.txn.remove(keys::node_key(node.as_str()));
        }
        Ok(Response::Done)
    }

    /// Releases a disk from quarantine. Its pieces count again once it has re-verified them.
    fn release_from_quarantine(&mut self, disk: DiskId) -> CommandResult {
        if self.require_disk(disk)?.quarantined_ms.is_none() {
            let reason = format!("{disk} is not in quarantine");
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason).into());
        }
        self.change_disk(disk, |d| d.quarantined_ms = None);
        self.mark_disk_slots_unverified(disk);
        Ok(Response::Done)
    }

    pub(crate) fn quarantine_disk(
        &mut self,
        disk: DiskId,
        incarnation: Incarnation,
        why: String,
    ) -> CommandResult {
        let now = self.now_ms;
        let may_quarantine =
            |d: &DiskInfo| d.incarnation == incarnation && d.quarantined_ms.is_none();

        // Quarantine at most `1 / QUARANTINE_DIVISOR` of the disks. If more fail their challenges,
        // the fault is probably not in the disks, and quarantining them would leave too few in
        // service.
        let disks = &self.derived.topology.disks;
        let quarantined = disks
            .values()
            .filter(|d| d.quarantined_ms.is_some())
            .count();
        if quarantined > 0 && (quarantined + 1) * MAX_QUARANTINED_SHARE_DIVISOR > disks.len() {
            return Ok(Response::Done);
        }

        if self
            .derived
            .topology
            .disks
            .get(&disk)
            .is_some_and(may_quarantine)
        {
            self.change_disk(disk, |d| d.quarantined_ms = Some(now));
            // The disk must not count as a move source again, even after it is released from quarantine.
            self.distrust_move_sources(disk);
            self.emit_event(EventKind::DiskQuarantined { disk, why });
        }
        Ok(Response::Done)
    }

    pub(crate) fn record_usage(&mut self, sample: UsageSample) -> CommandResult {
        // Samples carry the leader's time. Ignore one if that clock has gone back.
        if self
            .derived
            .samples
            .back()
            .is_some_and(|last| last.at_ms >= sample.at_ms)
        {
            return Ok(Response::Done);
        }

        self.txn.put(keys::usage_sample_key(sample.at_ms), &sample);
        self.derived.samples.push_back(sample);

        while self.derived.samples.len() > MAX_USAGE_SAMPLES {
            if let Some(old) = self.derived.samples.pop_front() {
                self.txn.remove(keys::usage_sample_key(old.at_ms));
                self.txn.remove(keys::freed_bytes_key(old.at_ms));
            }
        }
        Ok(Response::Done)
    }
}

/// Applies an operator's change to a job's state. Returns false if the job is in that state already.
pub(super) fn change_job_state(
    job: &mut Job,
    change: JobChange,
    now_ms: u64,
) -> Result<bool, RpcError> {
    match (change, job.state) {
        (_, JobState::Done | JobState::Cancelled) => {
            let reason = format!(
                "job {} has already ended (state: {})",
                job.number,
                job.state.as_str()
            );
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason));
        }
        (JobChange::Pause, JobState::Paused) | (JobChange::Resume, JobState::Running) => {
            return Ok(false);
        }
        (JobChange::Pause, _) => {
            stop_job_timer(job, now_ms);
            job.state = JobState::Paused;
        }
        (JobChange::Resume, _) => {
            job.running_since_ms = Some(now_ms);
            job.state = JobState::Running;
        }
        (JobChange::Cancel, _) => mark_job_ended(job, JobState::Cancelled, now_ms),
    }
    Ok(true)
}

pub(super) fn mark_job_ended(job: &mut Job, state: JobState, now_ms: u64) {
    stop_job_timer(job, now_ms);
    job.state = state;
    job.ended_ms = Some(now_ms);
}

fn stop_job_timer(job: &mut Job, now_ms: u64) {
    if let Some(since) = job.running_since_ms.take() {
        job.ran_ms += now_ms.saturating_sub(since);
    }
}

/// Returns the number of slots assigned to a disk, and the number of moving slots that it is a source of.
pub fn slots_and_sources(topology: &Topology, disk: DiskId) -> (u64, u64) {
    let rows = || topology.pools.values().flat_map(|t| &t.rows);
    let slots = rows().filter(|row| row.slot_of(disk).is_some()).count();
    let sources = rows()
        .flat_map(|r| r.sources.iter().flatten())
        .filter(|s| s.disk == disk)
        .count();
    (slots as u64, sources as u64)
}

fn is_in_use(topology: &Topology, disk: DiskId) -> bool {
    slots_and_sources(topology, disk) != (0, 0)
}
