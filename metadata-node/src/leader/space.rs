//! Computes the cluster's capacity and usage from the cluster map, the counters and the latest heartbeats.

use std::collections::{BTreeMap, HashSet};
use std::time::Instant;

use wmall_placement::headroom::{Headroom, PlacedPool};
use wmall_placement::weights::WeighedDisk;
use wmall_placement::{DiskSpace, PoolNeed, capacity_ignoring_node_shortage};
use wmall_proto::capacity::{CapacityLevel, CapacityPlan, CapacityReport, Forecast};
use wmall_proto::rpc::{DiskHeartbeat, Heartbeat};
use wmall_proto::topology::{DiskInfo, Topology};
use wmall_proto::{DiskId, ErrorCode, NodeName, PgRow, RpcError};
use wmall_state::origins::WeightSource;
use wmall_state::{Counters, State};

use super::Liveness;

/// Maximum number of nodes that a capacity plan may add.
const MAX_NEW_NODES: u64 = 1_000;

/// Divides the free space of a file system among the data nodes that share it. Each has reported all of it.
pub(crate) fn share_file_systems(state: &State, heartbeat: &mut Heartbeat) {
    for disk in &mut heartbeat.disks {
        let nodes = state.nodes_on_file_system_of(disk.disk) as u64;
        let occupied = disk.segment_bytes.saturating_add(disk.reserved_bytes);
        let free = disk.capacity_bytes.saturating_sub(occupied);
        disk.capacity_bytes -= free - free / nodes;
    }
}

/// Returns a disk's capacity without its reserve for compaction.
pub(super) fn usable_bytes(disk: &DiskInfo, report: &DiskHeartbeat) -> u64 {
    let capacity = report.capacity_bytes.min(disk.max_bytes);
    capacity.saturating_sub(report.reserved_bytes)
}

/// Returns the space that a disk's records take. All segments but the newest are full, which accounts for the
/// headers of small pieces.
pub(crate) fn occupied_bytes(report: &DiskHeartbeat) -> u64 {
    let pieces = report.used_bytes.saturating_add(report.dead_bytes);
    pieces.max(report.segment_bytes.saturating_sub(report.reserved_bytes))
}

pub(crate) fn slots_by_disk(rows: &[PgRow]) -> BTreeMap<DiskId, u64> {
    let mut slots = BTreeMap::new();
    for disk in rows.iter().flat_map(|row| &row.slots) {
        *slots.entry(*disk).or_default() += 1;
    }
    slots
}

/// Returns whether the disk could hold slots now.
fn is_in_service(disk: &DiskInfo) -> bool {
    !disk.draining && disk.down_since_ms.is_none() && disk.is_trusted()
}

/// The space on each disk and the amount of data in each pool.
#[derive(Debug, Clone)]
pub(crate) struct ClusterSpace {
    pub(crate) disks: Vec<DiskSpace>,
    /// The id of each of `disks`. Empty for hypothetical hardware.
    pub(crate) ids: Vec<DiskId>,
    pub(crate) pools: Vec<PoolNeed>,
    /// The level that this or an earlier leader recorded last.
    recorded_level: CapacityLevel,
    /// Whether some disks have not reported their usage to this leader yet.
    is_incomplete: bool,
}

impl ClusterSpace {
    /// Captures the current capacity and usage.
    ///
    /// A disk counts until it is recorded as down, so capacity does not drop when a node restarts or has yet
    /// to contact a new leader. Once pools exist, a disk without slots does not count, whatever capacity it
    /// reports.
    pub(crate) fn capture(
        topology: &Topology,
        counters: &Counters,
        liveness: &Liveness,
        now: Instant,
    ) -> Self {
        let rows = || topology.pools.values().flat_map(|table| &table.rows);
        let in_rows: HashSet<_> = rows().flat_map(|row| &row.slots).collect();
        let space = |disk: &DiskInfo| {
            let zone = topology.nodes.get(&disk.node)?.zone.clone();
            let (_, _, beats) = liveness.node_state(&disk.node, now);
            let heartbeat = beats.get(&disk.id);
            // A disk that rejects writes is full, whatever its figures say.
            let used_bytes = heartbeat.map_or(0, |b| match b.writable || b.failed {
                true => occupied_bytes(b),
                false => occupied_bytes(b).max(usable_bytes(disk, b)),
            });

            let space = DiskSpace {
                disk: disk.name.clone(),
                node: disk.node.clone(),
                zone,
                max_bytes: heartbeat
                    .map_or(disk.max_bytes, |b| b.capacity_bytes.min(disk.max_bytes)),
                reserved_bytes: heartbeat.map_or(0, |b| b.reserved_bytes),
                used_bytes,
                dead_bytes: heartbeat.map_or(0, |b| b.dead_bytes),
                counts: (topology.pools.is_empty() || in_rows.contains(&disk.id))
                    && is_in_service(disk),
            };
            Some((disk.id, space))
        };

        let need = |(id, pool): (&wmall_proto::PoolId, &wmall_state::PoolCounters)| {
            Some(PoolNeed {
                scheme: topology.pools.get(id)?.pool.scheme,
                bytes: pool.bytes,
            })
        };

        let (ids, disks) = topology.disks.values().filter_map(space).unzip();
        Self {
            disks,
            ids,
            recorded_level: counters.level,
            is_incomplete: liveness.awaits_first_heartbeats(topology, now),
            pools: counters
                .pools
                .iter()
                .filter_map(need)
                .filter(|p| p.bytes > 0)
                .collect(),
        }
    }

    /// Applies a hypothetical hardware change. Added disks are empty and are assumed to take their share of
    /// the data.
    pub(crate) fn with_hardware_plan(mut self, plan: &CapacityPlan) -> Result<Self, RpcError> {
        self.ids.clear();
        for node in &plan.remove {
            let before = self.disks.len();
            self.disks.retain(|disk| disk.node != *node);
            if self.disks.len() == before {
                return Err(RpcError::unknown_node(node));
            }
        }

        let nodes: u64 = plan.add.iter().map(|new| u64::from(new.count)).sum();
        if nodes > MAX_NEW_NODES {
            let reason = format!("the plan adds {nodes} nodes, but the limit is {MAX_NEW_NODES}");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason));
        }

        for (kind, new) in plan.add.iter().enumerate() {
            for number in 0..new.count {
                self.disks.push(DiskSpace {
                    disk: "disk-1".into(),
                    node: NodeName::new(format!("new-{kind}-{number}"))
                        .map_err(RpcError::internal)?,
                    zone: new.zone.clone(),
                    max_bytes: new.bytes,
                    reserved_bytes: 0,
                    used_bytes: 0,
                    dead_bytes: 0,
                    counts: true,
                });
            }
        }

        Ok(self)
    }

    pub(crate) fn report(&self) -> CapacityReport {
        let mut report = capacity_ignoring_node_shortage(&self.disks, &self.pools)
            .with_hysteresis(self.recorded_level);
        if self.is_incomplete {
            report.level = report.level.max(self.recorded_level);
        }
        report
    }

    /// Returns the disks that could hold slots, whether or not they have any. A disk that awaits an
    /// operator's approval is left out.
    pub(crate) fn disks_in_service<'a>(
        &'a self,
        topology: &'a Topology,
    ) -> impl Iterator<Item = (&'a DiskInfo, &'a DiskSpace)> {
        let infos = self.ids.iter().map(|id| topology.disks.get(id));
        infos.zip(&self.disks).filter_map(|(info, space)| {
            let info = info.filter(|info| is_in_service(info) && info.weight > 0)?;
            (!info.weight_waits).then_some((info, space))
        })
    }

    /// Returns the weights and the present capacities of the disks in service.
    pub(crate) fn weighed_disks(&self, state: &State, topology: &Topology) -> Vec<WeighedDisk> {
        let origins = state.disk_origins();
        let weighed = |(info, space): (&DiskInfo, &DiskSpace)| WeighedDisk {
            disk: info.id,
            weight: info.weight,
            bytes: space.max_bytes,
            is_explicit: origins
                .get(&info.id)
                .is_none_or(|origin| origin.weight != WeightSource::Size),
        };
        self.disks_in_service(topology).map(weighed).collect()
    }

    /// Forecasts from past usage samples when the cluster will be full.
    pub(crate) fn forecast(
        &self,
        state: &State,
        savings: &wmall_placement::Savings,
        report: &CapacityReport,
        now_ms: u64,
    ) -> Option<Forecast> {
        let topology = state.topology();
        let (_, counters) = state.counters();
        let tables = topology.pools.values().filter(|_| !self.ids.is_empty());
        let slots = Vec::from_iter(tables.map(|table| (&table.pool, slots_by_disk(&table.rows))));
        let placed = Vec::from_iter(slots.iter().map(|(pool, slots)| PlacedPool {
            need: PoolNeed {
                scheme: pool.scheme,
                bytes: counters.pools.get(&pool.id).map_or(0, |pool| pool.bytes),
            },
            slots,
        }));

        let space = wmall_placement::Space {
            disks: &self.disks,
            pools: &self.pools,
            report,
        };
        let gross = state.gross_samples().ok()?;
        Headroom::new(space, &self.ids, &placed).forecast(&state.samples(), &gross, savings, now_ms)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;
    use wmall_proto::status::ProcessFacts;

    use wmall_proto::capacity::{CapacityLevel, NewNodes};
    use wmall_proto::rpc::{DiskHeartbeat, Heartbeat};
    use wmall_proto::topology::{DiskInfo, NodeInfo, PoolTable};
    use wmall_proto::{DiskId, Incarnation, NodeName, PgRow, Pool, PoolId};

    use super::*;

    /// Builds a cluster map with three disks, each configured with 1,000 bytes.
    fn three_disk_cluster_map() -> Topology {
        let mut map = Topology::empty();
        for i in 1..=3u32 {
            let node = NodeName::new(format!("data-{i}")).unwrap();
            let info = NodeInfo {
                name: node.clone(),
                zone: format!("z{i}").parse().unwrap(),
                address: ([127, 0, 0, 1], 1).into(),
                waiting_zone: None,
                maintenance_until_ms: None,
            };
            map.nodes.insert(node.clone(), info);

            let disk = DiskInfo {
                id: DiskId(i),
                node,
                name: "disk-1".into(),
                weight: 100,
                max_bytes: 1000,
                incarnation: Incarnation([1; 16]),
                public_key: [0; 32],
                configured_weight: 100,
                weight_waits: false,
                draining: false,
                drain_paused: false,
                successor: None,
                quarantined_ms: None,
                down_since_ms: None,
            };
            map.disks.insert(DiskId(i), disk);
        }
        map
    }

    fn heartbeat_with_capacity(disk: u32, capacity_bytes: u64) -> Heartbeat {
        let disk_beat = DiskHeartbeat {
            disk: DiskId(disk),
            incarnation: Incarnation([1; 16]),
            used_bytes: 100,
            segment_bytes: 100,
            dead_bytes: 0,
            reserved_bytes: 0,
            capacity_bytes,
            pieces: 1,
            end: (0, 0),
            writable: true,
            failed: false,
            delay_ms: 0,
            fenced_before_ms: 0,
            scrub_late_ms: 0,
        };
        Heartbeat {
            node: NodeName::new(format!("data-{disk}")).unwrap(),
            process: [0; 16],
            now_ms: 0,
            facts: ProcessFacts::default(),
            disks: vec![disk_beat],
            topology: 0,
            topology_epoch: 0,
            feed: 0,
            feed_epoch: 0,
        }
    }

    #[test]
    fn plan_removes_nodes_and_adds_empty_nodes() {
        let map = three_disk_cluster_map();
        let now = Instant::now();
        let liveness = Liveness::new(Duration::from_secs(3), Duration::from_secs(600));
        let space = ClusterSpace::capture(&map, &Counters::default(), &liveness, now);
        let node = space.disks[0].node.clone();
        let new = |count| NewNodes {
            count,
            bytes: 7,
            zone: "new".parse().unwrap(),
        };
        let plan = |count, remove| CapacityPlan {
            add: vec![new(count)],
            remove,
        };

        let changed = space
            .clone()
            .with_hardware_plan(&plan(2, vec![node.clone()]))
            .unwrap();
        assert_eq!(changed.disks.len(), space.disks.len() + 1);
        assert!(changed.disks.iter().all(|disk| disk.node != node));

        assert!(
            space
                .clone()
                .with_hardware_plan(&plan(1, vec!["gone".parse().unwrap()]))
                .is_err()
        );
        assert!(space.with_hardware_plan(&plan(1001, vec![])).is_err());
    }

    #[test]
    fn disk_capacity_needs_slots_and_file_system_space() {
        let mut map = three_disk_cluster_map();
        let counters = Counters::default();
        let now = Instant::now();
        let liveness = Liveness::new(Duration::from_secs(3), Duration::from_secs(600));
        liveness.set_leading(true, now);
        let rooms = |map: &Topology| {
            let space = ClusterSpace::capture(map, &counters, &liveness, now);
            space
                .disks
                .iter()
                .map(|d| (d.max_bytes, d.counts))
                .collect::<Vec<_>>()
        };

        assert_eq!(
            rooms(&map),
            [(1000, true); 3],
            "before there are pools all count"
        );

        let pool = Pool {
            id: PoolId(1),
            name: "p".parse().unwrap(),
            scheme: "2x".parse().unwrap(),
            pg_bits: 0,
        };
        let rows = vec![PgRow::new(vec![DiskId(1), DiskId(2)])];
        map.pools = BTreeMap::from([(PoolId(1), PoolTable { pool, rows })]);
        for (disk, can_have) in [(1, 300), (2, u64::MAX), (3, 1)] {
            liveness.record_heartbeat(heartbeat_with_capacity(disk, can_have), now);
        }
        assert_eq!(rooms(&map), [(300, true), (1000, true), (1, false)]);
        assert_eq!(
            ClusterSpace::capture(&map, &counters, &liveness, now)
                .report()
                .level,
            CapacityLevel::Safe
        );
    }
}
