//! Administrative operations on nodes and disks: jobs, maintenance, layout changes, health mutes and
//! quarantine.
//!
//! A job is only a record and flags on its disks. The placement planner acts on the flags; there is no
//! separate executor.

use wmall_proto::capacity::UsageSample;
use wmall_proto::event::EventKind;
use wmall_proto::job::{Job, JobChange, JobState, MAX_JOBS};
use wmall_proto::layout::{LayoutDraft, MAX_WEIGHT, is_weight};
use wmall_proto::rpc::Response;
use wmall_proto::status::Mute;
use wmall_proto::topology::{DiskInfo, NodeInfo, Topology};
use wmall_proto::{DiskId, ErrorCode, Incarnation, NodeName, RpcError};

use crate::command::Operate;
use crate::commands::admission::disks_of_node;
use crate::context::{Context, Outcome, Refusal};
use crate::recent::ChangedPart;
use crate::{State, keys};

/// At most `1 / QUARANTINE_DIVISOR` of the disks may be quarantined, but one disk always may.
const QUARANTINE_DIVISOR: usize = 4;
/// Number of usage samples kept: one per hour for thirty days.
pub(crate) const MAX_SAMPLES: usize = 720;

impl State {
    /// Validates an operation by running it on a copy of the state. Returns the error that applying it would
    /// give, if any.
    pub fn dry_run(&self, operate: Operate, now_ms: u64) -> Result<(), RpcError> {
        let mut copy = self.read().copy_for_operations();
        let index = copy.counters.topology_version.saturating_add(1);
        let mut context = Context::new(&*self.store, &mut copy, index);
        context.now_ms = now_ms;

        match context.operate(operate) {
            Ok(_) => Ok(()),
            Err(Refusal::Answer(error)) => Err(error),
            Err(Refusal::Store(error)) => Err(RpcError::internal(error)),
        }
    }
}

impl Context<'_> {
    pub(crate) fn operate(&mut self, operate: Operate) -> Outcome {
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
            Operate::Undrain { disks, .. } => self.undrain(&disks),
            Operate::ChangeJob { number, change } => self.change_job(number, change),
            Operate::EndJobs(numbers) => {
                numbers.iter().for_each(|number| self.end_job(*number));
                Ok(Response::Done)
            }
            Operate::SetMaintenance { node, until_ms } => self.set_maintenance(&node, until_ms),
            Operate::StageWeight { disk, weight } => self.stage_weight(disk, weight),
            Operate::StageWaiting { node } => self.stage_waiting(&node),
            Operate::ApplyLayout { version } => self.apply_layout(version),
            Operate::RevertLayout => {
                self.put_draft(LayoutDraft::default());
                Ok(Response::Done)
            }
            Operate::Mute { code, until_ms } => self.mute(code, until_ms),
            Operate::Forget { disk, .. } => self.forget_disk(disk),
            Operate::Release { disk, .. } => self.release_disk(disk),
            Operate::RaiseFeatureLevel(level) => self.raise_feature_level(level),
        }
    }

    fn known_disk(&self, disk: DiskId) -> Result<&DiskInfo, Refusal> {
        Ok(self
            .derived
            .topology
            .disks
            .get(&disk)
            .ok_or_else(|| RpcError::not_found(disk))?)
    }

    /// Starts a job. Fails if any of its disks is already part of an active job.
    fn start_job(&mut self, job: Job) -> Outcome {
        for disk in job.disks.iter().chain(&job.successor) {
            self.known_disk(*disk)?;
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

    fn active_job_of(&self, disk: DiskId) -> Option<&Job> {
        let is_about = |job: &&Job| job.disks.contains(&disk) || job.successor == Some(disk);
        self.derived
            .jobs
            .values()
            .filter(|j| !j.state.has_ended())
            .find(is_about)
    }

    fn put_job(&mut self, job: Job) {
        self.txn.put(keys::job(job.number), &job);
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
            self.txn.remove(keys::job(number));
            self.derived.jobs.remove(&number);
        }
    }

    fn undrain(&mut self, disks: &[DiskId]) -> Outcome {
        for disk in disks {
            self.known_disk(*disk)?;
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

    fn change_job(&mut self, number: u64, change: JobChange) -> Outcome {
        if let Some(stored) = self.txn.get(&keys::move_job(number))? {
            return self.change_move(stored, change);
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
    fn end_job(&mut self, number: u64) {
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

        self.emit(EventKind::JobDone {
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

    fn set_maintenance(&mut self, node: &NodeName, until_ms: Option<u64>) -> Outcome {
        let known = self.derived.topology.nodes.get(node);
        let mut info = known
            .ok_or_else(|| RpcError::not_found(format!("data node named {node}")))?
            .clone();

        info.maintenance_until_ms = until_ms;
        self.txn.put(keys::node(node.as_str()), &info);
        self.change_topology(ChangedPart::Rest)
            .nodes
            .insert(node.clone(), info);
        Ok(Response::Done)
    }

    fn stage_weight(&mut self, disk: DiskId, weight: u32) -> Outcome {
        let known = self.known_disk(disk)?;
        let present = known.weight;
        let waits = known.weight_waits;
        if !is_weight(weight) {
            let reason =
                format!("weight {weight} is out of range; it must be between 1 and {MAX_WEIGHT}");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason)
                .hint("to empty a disk, use `wmall disk drain NODE/DISK`")
                .into());
        }

        let mut draft = self.derived.draft.clone();
        draft.weights.retain(|(d, _)| *d != disk);
        // Staging the current weight declines the disk's pending request for more.
        if weight != present || waits {
            draft.weights.push((disk, weight));
            draft.weights.sort_unstable();
        }

        self.put_draft(draft);
        Ok(Response::Done)
    }

    /// Copies a node's pending weights and zone into the draft. Later requests from the node do not change
    /// the draft, so they cannot be applied unreviewed.
    fn stage_waiting(&mut self, node: &NodeName) -> Outcome {
        let topology = &self.derived.topology;
        let info = topology.nodes.get(node).ok_or_else(|| {
            RpcError::not_found(format!("data node named {node}"))
                .hint("`wmall node ls` lists the nodes")
        })?;

        let mut draft = self.derived.draft.clone();
        let disks: Vec<(DiskId, u32)> = disks_of_node(topology, node)
            .filter(|d| d.weight_waits)
            .map(|d| (d.id, d.configured_weight))
            .collect();
        if disks.is_empty() && info.waiting_zone.is_none() {
            let reason = format!("node {node} has no pending weight or zone change");
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("`wmall layout show` lists the pending changes")
                .into());
        }

        draft
            .weights
            .retain(|(disk, _)| disks.iter().all(|(waits, _)| waits != disk));
        draft.weights.extend(disks);
        draft.weights.sort_unstable();

        if let Some(zone) = &info.waiting_zone {
            draft.zones.retain(|(staged, _)| staged != node);
            draft.zones.push((node.clone(), zone.clone()));
            draft.zones.sort_unstable();
        }

        self.put_draft(draft);
        Ok(Response::Done)
    }

    fn put_draft(&mut self, mut draft: LayoutDraft) {
        draft.version = self.index;
        self.txn.put(keys::LAYOUT_DRAFT.to_vec(), &draft);
        self.derived.draft = draft;
    }

    /// Applies the layout draft if it is still at `version`, so that only a reviewed draft is applied.
    fn apply_layout(&mut self, version: u64) -> Outcome {
        let draft = self.derived.draft.clone();
        if draft.is_empty() {
            let reason = "no layout changes are staged";
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("stage one with `wmall layout stage NODE/DISK --weight N`")
                .into());
        }
        if draft.version != version {
            let reason = format!(
                "the layout draft is at version {}, not {version}",
                draft.version
            );
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("review it again with `wmall layout show`")
                .into());
        }

        for (disk, weight) in draft.weights {
            self.change_disk(disk, |d| {
                d.weight = weight;
                d.weight_waits = false;
            });
        }

        for (node, zone) in draft.zones {
            let Some(info) = self.derived.topology.nodes.get(&node) else {
                continue;
            };
            // If the node has requested yet another zone since, that request stays pending.
            let waiting_zone = info.waiting_zone.clone().filter(|waits| *waits != zone);
            let info = NodeInfo {
                zone,
                waiting_zone,
                ..info.clone()
            };
            self.txn.put(keys::node(node.as_str()), &info);
            self.change_topology(ChangedPart::Rest)
                .nodes
                .insert(node, info);
        }

        self.put_draft(LayoutDraft::default());
        Ok(Response::Done)
    }

    fn mute(&mut self, code: String, until_ms: Option<u64>) -> Outcome {
        match until_ms {
            Some(until_ms) => {
                let mute = Mute {
                    code: code.clone(),
                    until_ms,
                };
                self.txn.put(keys::mute(&code), &mute);
                self.derived.mutes.insert(code, mute);
            }
            None => {
                self.txn.remove(keys::mute(&code));
                self.derived.mutes.remove(&code);
            }
        }
        Ok(Response::Done)
    }

    /// Removes a disk from the cluster map if no slot or job uses it. Its ID is never reused.
    fn forget_disk(&mut self, disk: DiskId) -> Outcome {
        self.known_disk(disk)?;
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

        self.txn.remove(keys::disk(disk));
        let topology = self.change_topology(ChangedPart::Rest);
        let node = topology.disks.remove(&disk).map(|d| d.node);

        // A node is removed together with its last disk.
        let empty = node.filter(|node| topology.disks.values().all(|d| d.node != *node));
        if let Some(node) = empty {
            topology.nodes.remove(&node);
            self.txn.remove(keys::node(node.as_str()));
        }
        Ok(Response::Done)
    }

    /// Releases a disk from quarantine. Its pieces count again once it has re-verified them.
    fn release_disk(&mut self, disk: DiskId) -> Outcome {
        if self.known_disk(disk)?.quarantined_ms.is_none() {
            let reason = format!("{disk} is not in quarantine");
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason).into());
        }
        self.change_disk(disk, |d| d.quarantined_ms = None);
        self.mark_unverified(disk);
        Ok(Response::Done)
    }

    pub(crate) fn quarantine(
        &mut self,
        disk: DiskId,
        incarnation: Incarnation,
        why: String,
    ) -> Outcome {
        let now = self.now_ms;
        let may_quarantine =
            |d: &DiskInfo| d.incarnation == incarnation && d.quarantined_ms.is_none();

        // If this many disks fail, the cause is probably elsewhere, and quarantining more would leave too
        // few.
        let disks = &self.derived.topology.disks;
        let quarantined = disks
            .values()
            .filter(|d| d.quarantined_ms.is_some())
            .count();
        if quarantined > 0 && (quarantined + 1) * QUARANTINE_DIVISOR > disks.len() {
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
            self.distrust_source(disk);
            self.emit(EventKind::DiskQuarantined { disk, why });
        }
        Ok(Response::Done)
    }

    pub(crate) fn record_usage(&mut self, sample: UsageSample) -> Outcome {
        // Samples carry the leader's time. Ignore one if that clock has gone back.
        if self
            .derived
            .samples
            .back()
            .is_some_and(|last| last.at_ms >= sample.at_ms)
        {
            return Ok(Response::Done);
        }

        self.txn.put(keys::usage(sample.at_ms), &sample);
        self.derived.samples.push_back(sample);

        while self.derived.samples.len() > MAX_SAMPLES {
            if let Some(old) = self.derived.samples.pop_front() {
                self.txn.remove(keys::usage(old.at_ms));
                self.txn.remove(keys::freed(old.at_ms));
            }
        }
        Ok(Response::Done)
    }
}

fn clear_drain_flags(disk: &mut DiskInfo) {
    disk.draining = false;
    disk.drain_paused = false;
    disk.successor = None;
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
            stop_clock(job, now_ms);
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
    stop_clock(job, now_ms);
    job.state = state;
    job.ended_ms = Some(now_ms);
}

fn stop_clock(job: &mut Job, now_ms: u64) {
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
