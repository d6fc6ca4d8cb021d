//! The node's cached cluster map and set of unresponsive nodes. The heartbeat loop updates them, and every
//! put reads them.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use std::time::Instant;

use wmall_proto::capacity::CapacityLevel;
use wmall_proto::rpc::TopologyReply;
use wmall_proto::topology::{EncodedMap, NodeInfo, TopologyDelta};
use wmall_proto::{DiskId, ErrorCode, NodeName, PgRow, PoolId, Role, RpcError, Topology};
use wmall_transport::Target;

/// A snapshot of the cluster map and the unresponsive nodes.
#[derive(Clone)]
pub(crate) struct TopologyView {
    pub(crate) topology: Arc<Topology>,
    pub(crate) suspects: Arc<HashSet<NodeName>>,
    /// The encoded map, computed when a peer first requests it.
    encoded: Arc<OnceLock<EncodedMap>>,
}

/// Shared cache of the cluster map, capacity level and cluster time.
pub(crate) struct TopologyCache {
    known: RwLock<TopologyView>,
    /// Set if the cached map may be invalid, for example after a start or a metadata restore. The next map
    /// received then replaces it, whatever its version.
    may_be_invalid: AtomicBool,
    /// The cluster's capacity level, from the latest heartbeat response.
    level: Mutex<CapacityLevel>,
    /// The cluster time last received, in milliseconds, and when it was received.
    time: Mutex<Option<(u64, Instant)>>,
}

impl TopologyCache {
    /// Creates a cache from a previously saved map, which the first map received will replace.
    pub(crate) fn new(topology: Topology) -> Self {
        let known = TopologyView {
            topology: Arc::new(topology),
            suspects: Arc::default(),
            encoded: Arc::default(),
        };
        let known = RwLock::new(known);
        let level = Mutex::new(CapacityLevel::Safe);
        Self {
            known,
            may_be_invalid: AtomicBool::new(true),
            level,
            time: Mutex::default(),
        }
    }

    /// Returns the map version to send in requests, or 0 to request the full map if the cached one may be
    /// invalid.
    pub(crate) fn version(&self) -> u64 {
        if self.may_be_invalid.load(Ordering::Acquire) {
            0
        } else {
            self.get().topology.version
        }
    }

    /// Returns the cluster time in milliseconds since the Unix epoch, extrapolated from the last value
    /// received. Uses the local clock until the first value arrives.
    pub(crate) fn now_ms(&self) -> u64 {
        let time = *self.time.lock().unwrap_or_else(PoisonError::into_inner);
        let extrapolate =
            |(ms, at): (u64, Instant)| ms.saturating_add(at.elapsed().as_millis() as u64);
        time.map_or_else(wmall_runtime::clock::now_ms, extrapolate)
    }

    pub(crate) fn set_cluster_time(&self, now_ms: u64) {
        // A new cluster reports 0 until its clock is set.
        let received = (now_ms > 0).then(|| (now_ms, Instant::now()));
        *self.time.lock().unwrap_or_else(PoisonError::into_inner) = received;
    }

    pub(crate) fn set_capacity_level(&self, level: CapacityLevel) {
        *self.level.lock().unwrap_or_else(PoisonError::into_inner) = level;
    }

    /// Rejects a write if the cluster is too full for the sender's role. Writes from data nodes always pass,
    /// since they belong to an accepted put or a repair.
    pub(crate) fn check_capacity_level(&self, from: Role) -> Result<(), RpcError> {
        let level = *self.level.lock().unwrap_or_else(PoisonError::into_inner);
        let stop = match from {
            Role::Data => return Ok(()),
            Role::Validator => CapacityLevel::LedgerStopped,
            _ => CapacityLevel::WritesStopped,
        };
        if level < stop {
            return Ok(());
        }

        let reason = format!("the cluster is too full to accept writes from the {from} role");
        Err(RpcError::new(ErrorCode::ClusterFull, reason)
            .hint("check usage with `wmall capacity`; delete data, or add disks or nodes"))
    }

    /// Marks the cached map as invalid because the metadata has a new incarnation, as after a restore.
    pub(crate) fn invalidate(&self) {
        self.may_be_invalid.store(true, Ordering::Release);
    }

    pub(crate) fn get(&self) -> TopologyView {
        self.known
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    pub(crate) fn update(&self, reply: TopologyReply) -> Result<(), RpcError> {
        let topology = reply
            .topology
            .map(|map| map.decode())
            .transpose()
            .map_err(RpcError::internal)?;

        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(topology) = topology
            && (topology.version > known.topology.version
                || self.may_be_invalid.load(Ordering::Acquire))
        {
            self.may_be_invalid.store(false, Ordering::Release);
            known.topology = Arc::new(topology);
            known.encoded = Arc::default();
        }

        if let Some(suspects) = reply.suspects {
            known.suspects = Arc::new(suspects.into_iter().collect());
        }
        Ok(())
    }

    /// Applies a delta to the cached map.
    ///
    /// A delta for another base version is ignored, and the next heartbeat reports the cached version. If the
    /// base matches but the delta does not apply, the next heartbeat requests the full map.
    pub(crate) fn apply_delta(&self, changes: TopologyDelta) {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if self.may_be_invalid.load(Ordering::Acquire) || changes.base != known.topology.version {
            return;
        }

        known.encoded = Arc::default();
        if !Arc::make_mut(&mut known.topology).change(changes) {
            self.may_be_invalid.store(true, Ordering::Release);
        }
    }
}

impl TopologyView {
    /// Returns whether this map has a revocation that the map in `reply` lacks.
    pub(crate) fn has_revocations_missing_from(&self, reply: &TopologyReply) -> bool {
        let Some(newest) = self
            .topology
            .revoked
            .iter()
            .max_by_key(|revocation| revocation.at_ms)
        else {
            return false;
        };

        reply
            .topology
            .as_ref()
            .and_then(|map| map.decode().ok())
            .is_some_and(|map| !map.revoked.contains(newest))
    }

    /// Returns the map in its wire encoding.
    pub(crate) fn encoded(&self) -> EncodedMap {
        self.encoded
            .get_or_init(|| EncodedMap::of(&self.topology))
            .clone()
    }

    /// Returns a chunk's replica set. Fails with `StaleRow` if its version is not `version`.
    pub(crate) fn replica_set(
        &self,
        pool: PoolId,
        chunk: &wmall_proto::ChunkId,
        version: u64,
    ) -> Result<&PgRow, RpcError> {
        let unknown =
            || RpcError::not_found(format!("pool number {} in this node's cluster map", pool.0));
        let (_, row) = self.topology.row_of(pool, chunk).ok_or_else(unknown)?;
        if row.version != version {
            let reason = format!(
                "the replica set is at version {} on this node, but the request uses version {version}",
                row.version
            );
            return Err(RpcError::new(ErrorCode::StaleRow, reason)
                .hint("refresh the cluster map and retry"));
        }
        Ok(row)
    }

    /// Returns the RPC target of the node that has `disk`. Fails if that node is unresponsive.
    pub(crate) fn rpc_target_for_disk(&self, disk: DiskId) -> Result<Target, RpcError> {
        let unknown = || RpcError::not_found(format!("{disk} in this node's cluster map"));
        let node: &NodeInfo = self.topology.node_of(disk).ok_or_else(unknown)?;
        if self.suspects.contains(&node.name) {
            let reason = format!("{} is unresponsive", node.name);
            return Err(RpcError::new(ErrorCode::Unreachable, reason));
        }
        Ok(Target::data(&node.name, &node.address))
    }
}
