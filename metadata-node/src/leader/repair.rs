//! Moves data off lost and draining disks, and rebalances unevenly filled ones.
//!
//! Once a second, and more often while slots are waiting to move, the leader takes a snapshot of disks and
//! placement groups, computes a plan (`wmall_placement::plan_moves`) and proposes it. The state machine
//! skips any move whose inputs have changed since, so a stale plan is harmless.
//!
//! One task does this. It keeps in memory the last plan and, for each disk that is failed or missing on a
//! responsive node, when that began.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tracing::Instrument;
use wmall_placement::{
    Budget, Candidate, Conditions, DiskFact, DiskState, Policy, Reason, RepairPlan, Snapshot,
    plan_moves,
};
use wmall_proto::capacity::{CapacityLevel, CapacityReport, UsageSample};
use wmall_proto::status::NodeState;
use wmall_proto::topology::{DiskInfo, Topology};
use wmall_proto::{DiskId, RpcError};
use wmall_state::command::{Command, Operate, SlotMove};
use wmall_state::{PendingMoveEvents, State, clean_groups, slots_and_sources};
use wmall_traces::Frame;

use super::space::{occupied_bytes, usable_bytes};
use super::writes::groups_without_write_quorum;
use super::{ClusterClock, ClusterSpace, Liveness, Proposer};
use crate::types::Raft;

/// Normal interval between planning rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between planning rounds while moves are making progress.
///
/// Part of each round blocks commits, so a slow round is followed by a longer pause:
/// `PAUSE_TO_ROUND_DURATION_RATIO` times the round's duration, up to `ROUND_INTERVAL`.
const BUSY_ROUND_INTERVAL: Duration = Duration::from_millis(250);
const PAUSE_TO_ROUND_DURATION_RATIO: u32 = 10;

/// Settings for repair planning, which an operator can change at runtime.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RepairRules {
    pub(crate) policy: Policy,
    pub(crate) budget: Budget,
}

/// The repair planning task. Clones share their state.
#[derive(Clone)]
pub(crate) struct Repairer {
    raft: Raft,
    state: Arc<State>,
    liveness: Arc<Liveness>,
    rules: Arc<Mutex<RepairRules>>,
    /// Interval between usage samples for the capacity forecast, in milliseconds.
    sample_ms: u64,
    clock: Arc<ClusterClock>,
    memory: Arc<Mutex<RepairerState>>,
}

#[derive(Default)]
struct RepairerState {
    plan: RepairPlan,
    /// Version of the cluster map from which `plan` was computed.
    map_version: u64,
    level: Option<CapacityLevel>,
    /// When each disk of a responsive node was first seen failed or missing. Bounded by the number of
    /// registered disks.
    absent_since: HashMap<DiskId, Instant>,
}

impl Repairer {
    pub(crate) fn new(
        raft: Raft,
        state: Arc<State>,
        liveness: Arc<Liveness>,
        rules: Arc<Mutex<RepairRules>>,
        sample_ms: u64,
        clock: Arc<ClusterClock>,
    ) -> Self {
        Self {
            raft,
            state,
            liveness,
            rules,
            sample_ms,
            clock,
            memory: Arc::default(),
        }
    }

    fn lock_state(&self) -> MutexGuard<'_, RepairerState> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the last plan, for the cluster status. Empty unless this member is the leader.
    pub(crate) fn last_plan(&self) -> RepairPlan {
        if self.is_leader() {
            self.lock_state().plan.clone()
        } else {
            RepairPlan::default()
        }
    }

    /// Returns the cluster's capacity level as of the last round.
    pub(crate) fn capacity_level(&self) -> CapacityLevel {
        let level = self.lock_state().level;
        level.unwrap_or_else(|| self.state.counters().1.level)
    }

    fn is_leader(&self) -> bool {
        crate::raft::is_leader(&self.raft)
    }

    /// Runs planning rounds until aborted.
    pub(crate) async fn run(self, proposer: Proposer) {
        let _frame = Frame::enter("repair");
        loop {
            let begun = Instant::now();
            let mut is_busy = false;
            if !self.is_leader() {
                // Discard the observations of an earlier term, which may be stale by the next one.
                *self.lock_state() = RepairerState::default();
            } else {
                match self
                    .run_planning_round(&proposer)
                    .instrument(wmall_traces::task("repair", None, None))
                    .await
                {
                    Ok(busy) => is_busy = busy,
                    Err(error) => tracing::info!(
                        name: "failed_to_plan_repairs_retrying",
                        %error,
                        "repair planning failed; retrying"
                    ),
                }
            }

            let soon = (begun.elapsed() * PAUSE_TO_ROUND_DURATION_RATIO)
                .clamp(BUSY_ROUND_INTERVAL, ROUND_INTERVAL);
            tokio::time::sleep(if is_busy { soon } else { ROUND_INTERVAL }).await;
        }
    }

    /// Runs one planning round. Returns `true` if the next should follow soon: moves were proposed, or slots
    /// are waiting and the cluster map has changed since the last round.
    async fn run_planning_round(&self, proposer: &Proposer) -> Result<bool, RpcError> {
        let _frame = Frame::enter("round");
        let this = self.clone();
        let planning = move || {
            let topology = this.state.topology();
            let snapshot = this.snapshot(&topology, Instant::now());
            let rules = *this.rules.lock().unwrap_or_else(PoisonError::into_inner);
            let counters = this.state.counters().1;
            let space = ClusterSpace::capture(&topology, &counters, &this.liveness, Instant::now());

            let conditions = this.planning_conditions(&topology, &snapshot, &space, &rules.policy);
            let mut plan = plan_moves(&snapshot, &conditions, &rules.policy, &rules.budget);
            // After a restore the recorded locations of pieces may be wrong, so no move ends until deletion is
            // allowed. A move off a lost disk is useful even so, because it adds a copy.
            if counters.deletion_held {
                plan.moves.retain(|one| one.reason == Reason::Lost);
            }

            let report = space.report();
            this.record_capacity_level(&report);

            let halted = plan
                .halted
                .as_ref()
                .map(|h| (h.disks.len() as u64, h.of as u64));
            let moving = halted.is_some() || !plan.is_at_rest() || snapshot.is_anything_arriving();
            let moves_finished = !moving && counters.moves != PendingMoveEvents::default();
            let has_changed = moves_finished
                || counters.level != report.level
                || counters.halted != halted.is_some();
            let level = report.level;
            let ratio_ppm = report.ratio_ppm;
            let conditions = has_changed.then_some(Command::RecordConditions {
                level,
                ratio_ppm,
                halted,
                moving,
            });
            (topology, snapshot, plan, conditions)
        };

        let planned = wmall_tasks::blocking(planning).await;
        let (topology, snapshot, plan, conditions) = planned.map_err(RpcError::internal)?;

        let previous_version = {
            let mut memory = self.lock_state();
            memory.plan = plan.clone();
            std::mem::replace(&mut memory.map_version, topology.version)
        };

        let (down, back) = disk_state_changes(&topology, &snapshot, |disk| {
            self.is_reported_healthy(&topology, disk)
        });
        if !(down.is_empty() && back.is_empty()) {
            tracing::info!(name: "disks_changed", ?down, ?back, "disks went down or came back");
            proposer
                .propose(None, Command::RecordDisks { down, back })
                .await?;
        }

        for disk in self.newly_failed_disks(&topology) {
            proposer
                .propose(None, Command::MarkUnverified(disk))
                .await?;
        }

        self.complete_jobs_of_emptied_disks(&topology, proposer)
            .await?;
        let settled = self
            .liveness
            .knows_state_of_all_nodes(&topology, Instant::now());
        if settled {
            self.record_usage(proposer).await?;
        }
        if let Some(conditions) = conditions {
            proposer.propose(None, conditions).await?;
        }

        // Start no moves until this leader knows which nodes are up.
        if plan.moves.is_empty() || !settled {
            return Ok(!plan.waiting.is_empty() && previous_version != topology.version);
        }

        let moves: Vec<SlotMove> = plan.moves.iter().map(SlotMove::from).collect();
        tracing::info!(
            name: "slots_move",
            slots = moves.len(),
            reason = plan.moves[0].reason.as_str(),
            "moving slots to other disks"
        );
        proposer
            .propose(None, Command::MoveSlots(moves))
            .await
            .map(|_| true)
    }

    fn planning_conditions(
        &self,
        topology: &Topology,
        snapshot: &Snapshot,
        space: &ClusterSpace,
        policy: &Policy,
    ) -> Conditions {
        let sizes = space.disks.iter().map(|disk| disk.usable_bytes());
        let not_down = snapshot
            .disks
            .iter()
            .filter(|(_, fact)| fact.state != DiskState::Down);
        let not_down = not_down.map(|(disk, _)| *disk).collect();
        let stalled = self.liveness.stalls.stalled_disks().into_iter();

        // A decision also covers the disks that were already silent, and are marked down only later. An unreadable
        // state database stops the process, so that error can be ignored.
        let decided_ms = self.state.repair_decided_ms(snapshot.now_ms).ok().flatten();
        let marking_ms = self.liveness.down_after.as_millis() as u64 + policy.together_ms;

        Conditions {
            usable: space.ids.iter().copied().zip(sizes).collect(),
            unwritable: groups_without_write_quorum(topology, &not_down),
            given_up_before_ms: decided_ms.map_or(0, |ms| ms.saturating_add(marking_ms)),
            stalled: stalled
                .map(|disk| (disk, self.state.groups_to_backfill(disk)))
                .collect(),
        }
    }

    /// Returns the disks that were last reported as failed but whose contents the cluster map still trusts.
    ///
    /// Records that a disk failed to write may look written after a restart, so the failure must be recorded
    /// while the node can still report it.
    fn newly_failed_disks(&self, topology: &Topology) -> Vec<DiskId> {
        let failed = |disk: &&DiskInfo| {
            let (_, _, beats) = self.liveness.node_state(&disk.node, Instant::now());
            let failed = beats
                .get(&disk.id)
                .is_some_and(|b| b.failed && b.incarnation == disk.incarnation);
            failed
                && (!clean_groups(topology, disk.id).is_empty()
                    || is_trusted_source(topology, disk.id))
        };

        topology
            .disks
            .values()
            .filter(failed)
            .map(|d| d.id)
            .collect()
    }

    /// Completes the jobs whose disks no longer hold any slots.
    async fn complete_jobs_of_emptied_disks(
        &self,
        topology: &Topology,
        proposer: &Proposer,
    ) -> Result<(), RpcError> {
        let is_empty = |disk: &DiskId| slots_and_sources(topology, *disk) == (0, 0);
        let active = self
            .state
            .jobs()
            .into_iter()
            .filter(|j| !j.state.has_ended());
        let done: Vec<u64> = active
            .filter(|j| j.disks.iter().all(is_empty))
            .map(|j| j.number)
            .collect();

        if !done.is_empty() {
            proposer
                .propose(None, Command::Operate(Operate::EndJobs(done)))
                .await?;
        }
        Ok(())
    }

    /// Records a usage sample for the capacity forecast, if one is due.
    async fn record_usage(&self, proposer: &Proposer) -> Result<(), RpcError> {
        let now = self.clock.now_ms();
        let last = self.state.samples().last().map_or(0, |s| s.at_ms);
        if now < last.saturating_add(self.sample_ms) {
            return Ok(());
        }

        let topology = self.state.topology();
        let counters = self.state.counters().1;
        let of_pool = |(id, pool): (&wmall_proto::PoolId, &wmall_state::PoolCounters)| {
            topology
                .pools
                .get(id)
                .map_or(0, |t| t.pool.scheme.stored_bytes(pool.bytes))
        };

        // Propose the history record before the usage sample. Readers reload the history when they
        // see a new sample, and must then find the record.
        if counters.feature_level >= wmall_proto::release::USAGE_HISTORY_LEVEL {
            let report =
                ClusterSpace::capture(&topology, &counters, &self.liveness, Instant::now())
                    .report();
            let state = self.state.clone();
            let record = wmall_tasks::blocking(move || {
                super::history::build_usage_record(&state, &report, now)
            })
            .await;
            let record = record
                .map_err(RpcError::internal)?
                .map_err(RpcError::internal)?;
            proposer
                .propose(None, Command::RecordHistory(record))
                .await?;
        }

        let needed_bytes = counters.pools.iter().map(of_pool).sum();
        let sample = UsageSample {
            at_ms: now,
            needed_bytes,
        };
        proposer
            .propose(None, Command::RecordUsage(sample))
            .await
            .map(drop)
    }

    fn record_capacity_level(&self, report: &CapacityReport) {
        let before = self.lock_state().level.replace(report.level);
        if before != Some(report.level) {
            let level = report.level.as_str();
            let ratio_ppm = report.ratio_ppm;
            tracing::warn!(
                name: "the_completeness_ratio_is_at_another_level",
                level, ratio_ppm,
                "the cluster's capacity level changed"
            );
        }
    }

    /// Returns whether the disk's node is sending heartbeats to this leader and reports the disk as healthy.
    pub(crate) fn is_reported_healthy(&self, topology: &Topology, disk: DiskId) -> bool {
        let Some(info) = topology.disks.get(&disk) else {
            return false;
        };
        let (state, heard, beats) = self.liveness.node_state(&info.node, Instant::now());
        state == NodeState::Up && heard.is_some() && beats.get(&disk).is_some_and(|b| !b.failed)
    }

    /// Captures the current state of disks and placement groups as input for the planner.
    pub(crate) fn snapshot(&self, topology: &Topology, now: Instant) -> Snapshot {
        let silent = self.liveness.unavailable_disks(topology, now);
        let disks = topology
            .disks
            .values()
            .filter_map(|disk| Some((disk.id, self.disk_fact(topology, disk, now)?)));
        let disks: BTreeMap<DiskId, DiskFact> = disks.collect();
        let groups = self.state.group_facts(&silent);
        Snapshot {
            disks,
            groups,
            zones: topology.zone_count(),
            now_ms: self.clock.now_ms(),
        }
    }

    fn disk_fact(&self, topology: &Topology, disk: &DiskInfo, now: Instant) -> Option<DiskFact> {
        let info = topology.nodes.get(&disk.node)?;
        let (node, heard, beats) = self.liveness.node_state(&disk.node, now);
        let heartbeat = beats.get(&disk.id);
        let is_healthy = heartbeat.is_some_and(|b| !b.failed);
        let state = match (node, heard) {
            (NodeState::Up, Some(_)) if is_healthy => self.observe_disk(disk.id, true, now),
            // An earlier leader already waited out the timeout and recorded the disk as down.
            _ if disk.down_since_ms.is_some() => DiskState::Down,
            (NodeState::Up, Some(_)) => self.observe_disk(disk.id, false, now),
            (NodeState::Up, None) => DiskState::Up,
            (NodeState::Suspect, _) => DiskState::Suspect,
            (NodeState::Down, _) => DiskState::Down,
        };

        // A node in maintenance is expected to be unresponsive. Its disks stay suspect, so only data that one
        // more failure would destroy is repaired.
        let in_maintenance = info
            .maintenance_until_ms
            .is_some_and(|until| until > self.clock.now_ms());
        let state = match state {
            _ if disk.quarantined_ms.is_some() => DiskState::Down,
            DiskState::Down if in_maintenance => DiskState::Suspect,
            state => state,
        };

        let [free_bytes, last_bytes] = heartbeat.filter(|b| b.writable).map_or([0; 2], |b| {
            DiskFact::headroom(usable_bytes(disk, b), occupied_bytes(b))
        });

        let candidate = Candidate {
            disk: disk.id,
            node: disk.node.clone(),
            zone: info.zone.clone(),
            weight: disk.weight,
        };
        let &DiskInfo {
            draining,
            drain_paused,
            successor,
            quarantined_ms,
            down_since_ms,
            ..
        } = disk;
        let down_since_ms = quarantined_ms.or(down_since_ms);
        Some(DiskFact {
            candidate,
            state,
            draining,
            drain_paused,
            successor,
            free_bytes,
            last_bytes,
            down_since_ms,
        })
    }

    /// Returns the state of a disk on a responsive node. A failed or missing disk gets the same grace period
    /// as an unresponsive node before it counts as down.
    fn observe_disk(&self, disk: DiskId, is_healthy: bool, now: Instant) -> DiskState {
        let mut memory = self.lock_state();
        if is_healthy {
            memory.absent_since.remove(&disk);
            return DiskState::Up;
        }

        let since = *memory.absent_since.entry(disk).or_insert(now);
        if self
            .liveness
            .silence_counts_as_down(now.saturating_duration_since(since))
        {
            DiskState::Down
        } else {
            DiskState::Suspect
        }
    }
}

/// Returns whether the disk is a trusted (`vouched`) source of any moving slot.
fn is_trusted_source(topology: &Topology, disk: DiskId) -> bool {
    let rows = topology.pools.values().flat_map(|t| &t.rows);
    rows.flat_map(|row| row.sources.iter().flatten())
        .any(|source| source.disk == disk && source.vouched)
}

/// Returns the disks that are down but not yet recorded as down, and the disks that are recorded as down but
/// healthy again.
fn disk_state_changes(
    topology: &Topology,
    snapshot: &Snapshot,
    is_healthy: impl Fn(DiskId) -> bool,
) -> (Vec<DiskId>, Vec<DiskId>) {
    let is_recorded_down = |disk: &DiskId| {
        topology
            .disks
            .get(disk)
            .is_some_and(|d| d.down_since_ms.is_some())
    };
    let all = || snapshot.disks.iter();
    // A quarantined disk is already recorded as quarantined, so do not also record it as down.
    let down = all().filter(|(disk, fact)| {
        fact.state == DiskState::Down && !is_recorded_down(disk) && topology.trusts(**disk)
    });
    let back = all().filter(|(disk, fact)| {
        fact.state == DiskState::Up && is_recorded_down(disk) && is_healthy(**disk)
    });

    (
        down.map(|(disk, _)| *disk).collect(),
        back.map(|(disk, _)| *disk).collect(),
    )
}
