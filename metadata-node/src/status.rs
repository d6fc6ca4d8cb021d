//! Computes the cluster status, from which the CLI, the metrics and the dashboard are all derived.

mod stop;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_kv::StoreError;
use wmall_proto::capacity::{CapacityPlan, PlannedCapacity};
use wmall_proto::grade::GradeCounts;
use wmall_proto::health::GatewayStatus;
use wmall_proto::health::Upkeep;
use wmall_proto::ids::ClusterId;
use wmall_proto::job::{Job, JobState, JobView};
use wmall_proto::status::{
    ClusterStatus, DiskStatus, MemberStatus, NodeState, NodeStatus, RepairStatus, WriteStatus,
};
use wmall_proto::topology::{NodeInfo, Topology};
use wmall_proto::{DiskId, NodeName, RpcError};
use wmall_state::{Counters, Margins, NO_EPOCH, State, UnavailableDisks, slots_and_sources};

use crate::leader::mover::MoverReports;
use crate::leader::{
    ClockSkewReport, ClusterClock, ClusterSpace, GatewayReports, LinkMonitor, Liveness,
    ProbeFailures, Repairer, VolumeSpaceTracker, is_recorded_down, pools_without_write_quorum,
};
use crate::raft::Peers;
use crate::summary::{
    describe_capacity_outlook, describe_data_safety, describe_pools_without_redundancy,
};
use crate::types::Raft;

/// Handles to the components from which the cluster status is computed.
#[derive(Clone)]
pub(crate) struct StatusSource {
    pub(crate) cluster: ClusterId,
    pub(crate) endpoint: wmall_transport::Endpoint,
    pub(crate) raft: Raft,
    pub(crate) state: Arc<State>,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) repairer: Repairer,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) volumes: Arc<VolumeSpaceTracker>,
    pub(crate) name: NodeName,
    pub(crate) peers: Arc<Peers>,
    pub(crate) failures: Arc<ProbeFailures>,
    pub(crate) gateways: Arc<GatewayReports>,
    pub(crate) shipped: Arc<crate::backup::ShippedBackups>,
    pub(crate) links: Arc<LinkMonitor>,
    pub(crate) mover: Arc<MoverReports>,
}

impl StatusSource {
    pub(crate) fn compute(&self, now: Instant) -> Result<ClusterStatus, StoreError> {
        Ok(self.status_from_grades(self.state.grades(&self.unavailable_disks(now))?, now))
    }

    /// Returns whether this member has just become the leader, and would report nodes as up that may be down.
    pub(crate) fn awaits_first_heartbeats(&self) -> bool {
        self.liveness
            .awaits_first_heartbeats(&self.state.topology(), Instant::now())
    }

    /// Waits until a new leader knows which nodes are up, which takes a few seconds by default.
    pub(crate) async fn wait_for_first_heartbeats(&self) {
        const MAX_WAIT: Duration = Duration::from_secs(7);
        const POLL_INTERVAL: Duration = Duration::from_millis(50);

        let begun = Instant::now();
        while self.awaits_first_heartbeats() && begun.elapsed() < MAX_WAIT {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the cluster status, and each pool's chunk counts by margin: the number of further pieces a
    /// chunk can lose.
    pub(crate) fn status_with_redundancy_margins(
        &self,
        now: Instant,
    ) -> Result<(ClusterStatus, Margins), StoreError> {
        let (chunks, margins) = self
            .state
            .grades_and_margins(&self.unavailable_disks(now))?;
        Ok((self.status_from_grades(chunks, now), margins))
    }

    pub(crate) fn gateway_statuses(&self) -> Result<Vec<GatewayStatus>, StoreError> {
        Ok(self.gateways.statuses(
            self.state.gateways()?,
            self.liveness
                .time_as_leader(Instant::now())
                .unwrap_or_default(),
        ))
    }

    pub(crate) fn traffic(&self) -> Result<Vec<wmall_proto::health::GatewayTraffic>, StoreError> {
        Ok(self
            .gateway_statuses()?
            .into_iter()
            .map(|gateway| self.gateways.traffic(gateway))
            .collect())
    }

    pub(crate) fn unavailable_disks(&self, now: Instant) -> UnavailableDisks {
        self.liveness.unavailable_disks(&self.state.topology(), now)
    }

    fn status_from_grades(&self, chunks: GradeCounts, now: Instant) -> ClusterStatus {
        let topology = self.state.topology();
        let (index, counters) = self.state.counters();
        let nodes = self.node_statuses(&topology, &counters, now);
        let chunk_bytes = counters.pools.values().map(|p| p.bytes).sum();
        let redundant_bytes = total_bytes_with_redundancy(&topology, &counters);

        let space = ClusterSpace::capture(&topology, &counters, &self.liveness, now);
        let ClockSkewReport {
            now_ms,
            behind_ms: clock_behind_ms,
            ahead_ms: clock_ahead_ms,
            all: clocks,
        } = self.clock.skew_report();
        let capacity = space.report();
        let forecast = space.forecast(
            &self.state,
            &self.mover.expected_lifecycle_savings(),
            &capacity,
            now_ms,
        );

        let mut jobs = self.state.jobs();
        jobs.extend(
            self.state
                .move_jobs()
                .into_iter()
                .flatten()
                .map(|stored| stored.job),
        );
        let in_state = |state: JobState| jobs.iter().filter(|j| j.state == state).count() as u64;

        ClusterStatus {
            cluster: self.cluster.to_string(),
            feature_level: counters.feature_level,
            summary: describe_data_safety(&chunks, &nodes, &capacity)
                + &describe_pools_without_redundancy(&topology)
                + &describe_capacity_outlook(&capacity, forecast.as_ref(), now_ms),
            chunks,
            files: counters.files,
            objects: counters.objects,
            chunk_bytes,
            redundant_bytes,
            tickets: counters.tickets.values().sum(),
            repair: self.repair_status(&topology),
            capacity,
            forecast,
            jobs: in_state(JobState::Running),
            jobs_paused: in_state(JobState::Paused),
            mutes: self.state.mutes(now_ms),
            trash: counters.trash,
            condemned_chunks: counters.condemned.chunks,
            condemned_bytes: counters.condemned.bytes,
            deletion_held: counters.deletion_held,
            pools: topology.pools.values().map(|t| t.pool.clone()).collect(),
            members: self.metadata_node_statuses(now),
            writes: self.write_status(&topology, &counters, &nodes, now),
            nodes,
            now_ms,
            clock_behind_ms,
            clock_ahead_ms,
            clocks,
            clones: self.state.clones(now_ms),
            volumes: self.volumes.volume_statuses(),
            metadata_full: self.volumes.growth_rejection_reason(),
            index,
        }
    }

    /// Returns the jobs on disks, newest first.
    pub(crate) fn disk_job_views(&self, wanted: fn(&Job) -> bool) -> Vec<JobView> {
        let topology = self.state.topology();
        let stuck_on = self.repairer.last_plan().stuck_on;
        let view = |job: Job| {
            let stuck = job.disks.iter().filter_map(|disk| stuck_on.get(disk)).sum();
            job_view(&topology, job, stuck, self.clock.now_ms())
        };

        self.state
            .jobs()
            .into_iter()
            .rev()
            .filter(wanted)
            .map(view)
            .collect()
    }

    /// Returns the state of the moves and the mirrors.
    pub(crate) fn moves_and_mirrors(&self) -> Result<Upkeep, StoreError> {
        Ok(Upkeep {
            now_ms: self.clock.now_ms(),
            moves: self.state.move_jobs()?,
            stalled: self.mover.stalled_buckets(),
            mirrors: self.state.mirrors()?,
        })
    }

    /// Computes the capacity report and forecast for a hypothetical hardware change.
    pub(crate) fn plan_capacity(
        &self,
        plan: &CapacityPlan,
        now: Instant,
    ) -> Result<PlannedCapacity, RpcError> {
        let topology = self.state.topology();
        let (_, counters) = self.state.counters();
        let space = ClusterSpace::capture(&topology, &counters, &self.liveness, now)
            .with_hardware_plan(plan)?;
        let capacity = wmall_placement::capacity(&space.disks, &space.pools);
        let forecast = space.forecast(
            &self.state,
            &self.mover.expected_lifecycle_savings(),
            &capacity,
            self.clock.now_ms(),
        );
        Ok(PlannedCapacity { capacity, forecast })
    }

    fn repair_status(&self, topology: &Topology) -> RepairStatus {
        let rows = topology.pools.values().flat_map(|t| &t.rows);
        let plan = self.repairer.last_plan();
        let halted = plan.halted.map(|halt| {
            format!(
                "{} of the {} disks in use went down together; their data is rebuilt elsewhere only as far \
                 as writes need it",
                halt.disks.len(),
                halt.of
            )
        });

        RepairStatus {
            moving: rows
                .map(|r| r.sources.iter().flatten().count() as u64)
                .sum(),
            waiting: plan.waiting.values().sum(),
            stuck: plan.stuck.values().sum(),
            halted,
        }
    }

    /// Returns the disks that accept new chunks. A disk whose node has not contacted this leader yet is
    /// assumed to accept them.
    fn writable_disks(&self, nodes: &[NodeStatus]) -> HashSet<DiskId> {
        let now_ms = self.clock.now_ms();
        let accepts_writes = |node: &NodeStatus, disk: &DiskStatus| {
            let is_healthy = disk.writable && disk.fenced_before_ms <= now_ms && !disk.quarantined;
            node.state == NodeState::Up && (is_healthy || node.silent_ms.is_none())
        };
        nodes
            .iter()
            .flat_map(|n| n.disks.iter().filter(move |d| accepts_writes(n, d)))
            .map(|d| d.id)
            .collect()
    }

    fn write_status(
        &self,
        topology: &Topology,
        counters: &Counters,
        nodes: &[NodeStatus],
        now: Instant,
    ) -> WriteStatus {
        let writable = self.writable_disks(nodes);
        let restored = counters.feed_epoch == NO_EPOCH;
        WriteStatus {
            refusing: pools_without_write_quorum(topology, &writable),
            fenced_before_ms: counters.fenced_before_ms,
            waiting_ms: self
                .liveness
                .time_as_leader(now)
                .filter(|_| restored)
                .map(|led| led.as_millis() as u64),
        }
    }

    /// Returns the status of the metadata nodes, as the leader sees them.
    pub(crate) fn metadata_node_statuses(&self, now: Instant) -> Vec<MemberStatus> {
        // Clone the metrics to avoid a deadlock. The clock borrows them again below, and that borrow would
        // wait behind Raft's write, which waits for this one.
        let metrics = self.raft.metrics().borrow().clone();
        let matched = |id| {
            if id == metrics.id {
                metrics.last_log_index
            } else {
                crate::raft::matched_index(&metrics, id)
            }
        };

        // A member that is not the leader gets no responses, so it reports no member as unresponsive.
        let led = self.liveness.time_as_leader(now).unwrap_or_default();
        self.peers.member_responses().retain(|name| {
            metrics
                .membership_config
                .nodes()
                .any(|(_, m)| m.name == name)
        });

        let member = |(id, node): (&u64, &crate::types::Member)| {
            let (silent, report) = match node.name == self.name.as_str() {
                true => (Duration::ZERO, Some(self.peers.own_status_report())),
                false => self
                    .peers
                    .member_responses()
                    .unresponsive_time_and_last_report(&node.name, led, now),
            };
            let matched = matched(*id);
            MemberStatus {
                id: *id,
                name: node.name.clone(),
                address: node.address.to_string(),
                leader: metrics.current_leader == Some(*id),
                matched,
                behind: metrics
                    .last_log_index
                    .zip(matched)
                    .map(|(last, held)| last.saturating_sub(held)),
                silent_ms: silent.as_millis() as u64,
                backup: report.as_ref().and_then(|report| report.backup.clone()),
                facts: report.as_ref().map(|report| report.facts),
                release: report.map(|report| report.release),
            }
        };

        metrics.membership_config.nodes().map(member).collect()
    }

    fn node_statuses(
        &self,
        topology: &Topology,
        counters: &Counters,
        now: Instant,
    ) -> Vec<NodeStatus> {
        let slots = slots_by_disk(topology);
        topology
            .nodes
            .values()
            .map(|node| self.node_status(topology, &slots, counters, node, now))
            .collect()
    }

    fn node_status(
        &self,
        topology: &Topology,
        slots: &HashMap<DiskId, SlotCounts>,
        counters: &Counters,
        node: &NodeInfo,
        now: Instant,
    ) -> NodeStatus {
        let (state, silent, heard) = self.liveness.node_state(&node.name, now);
        // A new leader has not waited for the node yet, but an earlier leader has.
        let state = match silent.is_none() && is_recorded_down(topology, &node.name) {
            true => NodeState::Down,
            false => state,
        };
        let returns = self.liveness.recent_heartbeat_gap_count(&node.name, now);
        let facts = self.liveness.process_facts(&node.name);

        let disks = topology
            .disks
            .values()
            .filter(|d| d.node == node.name)
            .map(|disk| {
                let heartbeat = heard.get(&disk.id);
                let slots = slots.get(&disk.id).copied().unwrap_or_default();
                DiskStatus {
                    id: disk.id,
                    name: disk.name.clone(),
                    incarnation: disk.incarnation,
                    weight: disk.weight,
                    max_bytes: disk.max_bytes,
                    capacity_bytes: heartbeat
                        .map_or(disk.max_bytes, |b| b.capacity_bytes.min(disk.max_bytes)),
                    waiting_weight: disk.weight_waits.then_some(disk.configured_weight),
                    used_bytes: heartbeat.map_or(0, |b| b.used_bytes),
                    segment_bytes: heartbeat.map_or(0, |b| b.segment_bytes),
                    pieces: heartbeat.map_or(0, |b| b.pieces),
                    tickets: counters.tickets.get(&disk.id).copied().unwrap_or(0),
                    dirty_groups: slots.dirty,
                    slots: slots.all,
                    draining: disk.draining,
                    quarantined: disk.quarantined_ms.is_some(),
                    writable: heartbeat.is_some_and(|b| b.writable),
                    failed: silent.is_some() && heartbeat.is_none_or(|b| b.failed),
                    delay_ms: heartbeat.map_or(0, |b| b.delay_ms),
                    fenced_before_ms: heartbeat.map_or(0, |b| b.fenced_before_ms),
                    scrub_late_ms: heartbeat.map_or(0, |b| b.scrub_late_ms),
                }
            });

        NodeStatus {
            name: node.name.clone(),
            zone: node.zone.clone(),
            waiting_zone: node.waiting_zone.clone(),
            address: node.address.clone(),
            state,
            maintenance_until_ms: node
                .maintenance_until_ms
                .filter(|until| *until > self.clock.now_ms()),
            silent_ms: silent.map(|d| d.as_millis() as u64),
            failed_calls: self.failures.consecutive_failures(node),
            release: self.state.release_of(&node.name),
            returns,
            facts,
            disks: disks.collect(),
        }
    }
}

/// Returns a job with its progress. `stuck` is the number of slots on its disks that cannot be moved.
fn job_view(topology: &Topology, job: Job, stuck: u64, now_ms: u64) -> JobView {
    let parts = job
        .disks
        .iter()
        .map(|disk| slots_and_sources(topology, *disk));
    let (slots_left, leaving) = parts.fold((0, 0), |sum, (slots, sources)| {
        (sum.0 + slots, sum.1 + sources)
    });

    let ended = job.state.has_ended();
    let eta_ms = JobView::eta(&job, slots_left + leaving, now_ms).filter(|_| !ended);
    JobView {
        job,
        slots_left,
        leaving,
        stuck: if ended { 0 } else { stuck },
        eta_ms,
    }
}

/// The number of replica set slots on a disk, and how many of them are dirty, meaning that the disk
/// must check the whole placement group for missing pieces.
#[derive(Debug, Clone, Copy, Default)]
struct SlotCounts {
    all: u64,
    dirty: u64,
}

/// Counts every disk's slots in a single pass, since a thousand disks can share tens of thousands of replica
/// sets.
fn slots_by_disk(topology: &Topology) -> HashMap<DiskId, SlotCounts> {
    let mut by_disk: HashMap<DiskId, SlotCounts> = HashMap::new();
    for row in topology.pools.values().flat_map(|t| &t.rows) {
        for (disk, dirty_at) in row.slots.iter().zip(&row.dirty_at) {
            let slots = by_disk.entry(*disk).or_default();
            slots.all += 1;
            slots.dirty += u64::from(dirty_at.is_some());
        }
    }
    by_disk
}

/// Returns the size of all pools' chunks, including their redundancy.
fn total_bytes_with_redundancy(topology: &Topology, counters: &Counters) -> u64 {
    let of_pool = |(id, pool): (&wmall_proto::PoolId, &wmall_state::PoolCounters)| {
        topology
            .pools
            .get(id)
            .map_or(0, |t| t.pool.scheme.stored_bytes(pool.bytes))
    };
    counters.pools.iter().map(of_pool).sum()
}
