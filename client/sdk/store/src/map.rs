//! The client's cached cluster map, and its own record of failed or slow nodes and disks.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::rpc::TopologyReply;
use wmall_proto::{DiskId, ErrorCode, NodeName, PgRow, PoolId, RpcError, Topology};
use wmall_transport::Target;

use crate::latency::ReadLatencyStats;

/// How long a node or disk is tried last after a failure.
const FAILED_TARGET_AVOIDANCE_PERIOD: Duration = Duration::from_secs(2);

struct TopologyView {
    topology: Arc<Topology>,
    suspects: HashSet<NodeName>,
    // Bounded by the number of nodes and disks in the cluster map.
    avoided: HashMap<AvoidedNodeOrDisk, Instant>,
    latency: ReadLatencyStats,
    /// The last reading of the cluster's clock in milliseconds, and when it was received.
    time: Option<(u64, Instant)>,
    /// Whether a background task has been started to read the cluster's clock again.
    is_time_requested: bool,
    /// The cluster's feature level in the last status, and when that was received.
    level: Option<(u32, Instant)>,
}

/// A node or disk to try last.
#[derive(PartialEq, Eq, Hash)]
enum AvoidedNodeOrDisk {
    Node(NodeName),
    /// One disk only. The node's other disks are unaffected.
    Disk(DiskId),
}

/// The cached cluster map, shared by all calls of a client.
pub(crate) struct TopologyCache(Mutex<TopologyView>);

impl TopologyCache {
    pub(crate) fn new() -> Self {
        let topology = Arc::new(Topology::empty());
        let suspects = HashSet::new();
        let avoided = HashMap::new();
        let latency = ReadLatencyStats::default();
        Self(Mutex::new(TopologyView {
            topology,
            suspects,
            avoided,
            latency,
            time: None,
            level: None,
            is_time_requested: false,
        }))
    }

    fn lock(&self) -> MutexGuard<'_, TopologyView> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the cluster has reached a feature level, or `None` if the cached level is
    /// missing or too old to tell.
    pub(crate) fn has_feature_level(&self, wanted: u32) -> Option<bool> {
        const FEATURE_LEVEL_CACHE_TTL: Duration = Duration::from_secs(5);
        let (level, at) = self.lock().level?;
        (level >= wanted || level > 0 && at.elapsed() < FEATURE_LEVEL_CACHE_TTL)
            .then_some(level >= wanted)
    }

    pub(crate) fn set_feature_level(&self, level: u32) {
        self.lock().level = Some((level, Instant::now()));
    }

    pub(crate) fn topology(&self) -> Arc<Topology> {
        self.lock().topology.clone()
    }

    /// Returns whether the pool is known and stores whole replicas.
    pub(crate) fn is_replicated(&self, pool: PoolId) -> bool {
        self.lock()
            .topology
            .pools
            .get(&pool)
            .is_some_and(|table| !table.pool.scheme.is_striped())
    }

    /// Returns the cluster's time in milliseconds since the Unix epoch, extrapolated from the last reading.
    /// Falls back to the local clock if there is no reading.
    pub(crate) fn now_ms(&self) -> u64 {
        let extrapolate =
            |(ms, at): (u64, Instant)| ms.saturating_add(at.elapsed().as_millis() as u64);
        self.lock()
            .time
            .map_or_else(wmall_base::clock::now_ms, extrapolate)
    }

    /// Returns whether the last reading of the cluster's clock is younger than the given age.
    pub(crate) fn has_clock_reading_within(&self, max_age: Duration) -> bool {
        self.lock()
            .time
            .is_some_and(|(_, at)| at.elapsed() < max_age)
    }

    /// Returns whether the caller should read the cluster's clock again. Once the last reading is
    /// `age` old, exactly one caller gets true.
    pub(crate) fn claim_clock_refresh(&self, age: Duration) -> bool {
        !self.has_clock_reading_within(age)
            && !std::mem::replace(&mut self.lock().is_time_requested, true)
    }

    /// Discards the last reading of the cluster's clock after it proved wrong.
    pub(crate) fn discard_clock_reading(&self) {
        self.lock().time = None;
    }

    pub(crate) fn update(&self, reply: TopologyReply) -> Result<(), RpcError> {
        let topology = reply
            .topology
            .map(|map| map.decode())
            .transpose()
            .map_err(RpcError::internal)?;

        let mut known = self.lock();
        if let Some(topology) = topology
            && topology.version > known.topology.version
        {
            known.topology = Arc::new(topology);
        }

        // A newly started cluster reports 0 until its clock is set.
        if reply.now_ms > 0 {
            known.time = Some((reply.now_ms, Instant::now()));
            known.is_time_requested = false;
        }
        if let Some(suspects) = reply.suspects {
            known.suspects = suspects.into_iter().collect();
        }
        Ok(())
    }

    /// Records a failed call, so that the disk or its whole node, depending on `error`, is tried last for a
    /// while.
    pub(crate) fn avoid_after_failure(&self, slot: &SlotTarget, error: ErrorCode) {
        let avoided = match error.is_of_disk() {
            true => AvoidedNodeOrDisk::Disk(slot.disk),
            false => AvoidedNodeOrDisk::Node(slot.target.node.clone()),
        };
        self.lock()
            .avoided
            .insert(avoided, Instant::now() + FAILED_TARGET_AVOIDANCE_PERIOD);
    }

    /// Records the duration of a completed read.
    pub(crate) fn record_read(&self, disk: DiskId, bytes: u32, took: Duration) {
        self.lock()
            .latency
            .record(disk, bytes, took, Instant::now());
    }

    /// Records the latency of a read that was cancelled after `took`. The read is ignored unless it
    /// had already lasted for the hedge delay, the time after which a read is considered slow.
    pub(crate) fn record_cancelled_read(&self, disk: DiskId, bytes: u32, took: Duration) {
        let mut known = self.lock();
        if took >= known.latency.hedge_delay(bytes) {
            known
                .latency
                .record_cancelled_sample(disk, bytes, took, Instant::now());
        }
    }

    /// Returns how long to wait for a read of `bytes` before hedging.
    pub(crate) fn hedge_delay(&self, bytes: u32) -> Duration {
        self.lock().latency.hedge_delay(bytes)
    }

    /// Lists the slots of a replica set for a writer: healthy ones first, then slow ones, then unresponsive
    /// ones.
    pub(crate) fn write_targets(&self, topology: &Topology, row: &PgRow) -> Vec<SlotTarget> {
        let known = self.lock();
        let places = row
            .slots
            .iter()
            .enumerate()
            .map(|(slot, &disk)| (slot as u8, disk, false));
        known.ranked_targets(topology, places)
    }

    /// Lists the disks of a replica set in the order in which a reader should try them. If a slot's
    /// data is moving between disks, the old disks come before the new one, which holds little data
    /// yet. `rotate` selects the slot to start with, which spreads readers across the disks.
    pub(crate) fn read_targets(
        &self,
        topology: &Topology,
        row: &PgRow,
        rotate: usize,
    ) -> Vec<SlotTarget> {
        let known = self.lock();
        let width = row.slots.len().max(1);
        let places = (0..row.slots.len())
            .map(|i| (i + rotate) % width)
            .flat_map(|slot| {
                let sources = row.sources[slot]
                    .iter()
                    .map(move |source| (slot as u8, source.disk, true));
                let moving = row.dirty_at[slot].is_some() && !row.sources[slot].is_empty();
                sources.chain([(slot as u8, row.slots[slot], moving)])
            });
        let mut places = known.ranked_targets(topology, places);

        // A disk to which the data is still being moved may not have it yet, so try it after the
        // other responsive disks.
        places
            .iter_mut()
            .for_each(|p| p.is_move_destination = p.moving && row.slots.contains(&p.disk));
        places.sort_by_key(|p| (p.is_unresponsive, p.is_move_destination));
        places
    }
}

impl TopologyView {
    /// Looks up the node address and the health of each disk in `places`. Each item is a slot
    /// number, its disk, and whether the slot's data is being moved. Returns healthy disks first,
    /// then slow ones, then unresponsive ones.
    fn ranked_targets(
        &self,
        topology: &Topology,
        places: impl Iterator<Item = (u8, DiskId, bool)>,
    ) -> Vec<SlotTarget> {
        let now = Instant::now();
        let target = |(slot, disk, moving): (u8, DiskId, bool)| {
            let node = topology.node_of(disk)?;
            let is_avoided = |whom| self.avoided.get(&whom).is_some_and(|&until| until > now);
            let avoided = is_avoided(AvoidedNodeOrDisk::Node(node.name.clone()))
                || is_avoided(AvoidedNodeOrDisk::Disk(disk));
            let silent = avoided || !topology.trusts(disk) || self.suspects.contains(&node.name);

            let target = Target::data(&node.name, &node.address);
            let slow = self.latency.is_slow(disk, now);
            Some(SlotTarget {
                slot,
                disk,
                target,
                is_unresponsive: silent,
                slow,
                moving,
                is_move_destination: false,
            })
        };

        let mut slots: Vec<SlotTarget> = places.filter_map(target).collect();
        slots.sort_by_key(|s| (s.is_unresponsive, s.slow));
        slots
    }
}

/// Where to read or write one replica or shard: its position in the replica set (its slot), its
/// disk, and that disk's node.
#[derive(Debug, Clone)]
pub(crate) struct SlotTarget {
    pub(crate) slot: u8,
    pub(crate) disk: DiskId,
    pub(crate) target: Target,
    /// Whether the disk or its node has failed recently, is suspected to be down, or is not trusted
    /// by the cluster map.
    pub(crate) is_unresponsive: bool,
    pub(crate) slow: bool,
    /// Whether the slot is moving from or to this disk, in which case the disk may not have the piece.
    pub(crate) moving: bool,
    /// Whether the slot is moving to this disk.
    pub(crate) is_move_destination: bool,
}
