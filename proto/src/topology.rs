//! The cluster map: pools, replica sets, disks and nodes.
//!
//! The map is small (a few thousand replica sets, whatever the number of chunks) and every process caches it.
//! Its version is the Raft index of its last change.

use std::collections::BTreeMap;
use std::sync::Arc;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::address::Address;
use crate::codec::{self, CodecError};
use crate::identity::Revocation;
use crate::ids::{ChunkId, DiskId, Incarnation, PoolId};
use crate::names::{NodeName, PoolName, ZoneName};
use crate::pg::{PgId, PgKey, PgRow};
use crate::pool::Pool;
// Re-exported for compatibility with the first release.
pub use crate::{address::MetadataAddress, ids::ClusterId};

/// Maximum number of disks per node, counting every disk name that it has registered and that was not
/// removed.
pub const MAX_DISKS_PER_NODE: usize = 64;
/// Maximum number of disks in a cluster. This also limits the data nodes, since each has at least one disk.
pub const MAX_DISKS: usize = 1024;
/// Maximum number of principals with an active revocation.
pub const MAX_REVOKED: usize = 8192;
/// Maximum number of slots that may be moving at the same time.
pub const MAX_MOVING: usize = 16_384;
/// Maximum total size of all pools' replica sets, in bytes: enough for a little over 65,536 placement groups
/// with three replicas. Even with the maximum number of disks, nodes, revocations and moving slots, the map
/// then fits in one message.
pub const MAX_ROWS_BYTES: usize = 6_500_000;

/// Returns the bytes that a replica set of `width` slots counts towards [`MAX_ROWS_BYTES`].
///
/// This is the larger of two sizes. One is the size in memory, which the decoder counts against the
/// message limit. The other is the encoded size when every slot is marked dirty, as after a
/// metadata restore. Slots that are moving need more bytes, and `MAX_MOVING` limits them
/// separately.
pub fn row_bytes(width: usize) -> usize {
    size_of::<PgRow>().max(32 + 21 * width)
}

/// A registered disk in the cluster map.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct DiskInfo {
    /// Id of the disk.
    pub id: DiskId,
    /// Node that the disk belongs to.
    pub node: NodeName,
    /// Name of the disk on its node.
    pub name: String,
    /// Weight: the disk's share of the data relative to other disks. A disk with weight 0 receives no new
    /// data.
    pub weight: u32,
    /// Maximum number of bytes that the disk may use.
    pub max_bytes: u64,
    /// Current incarnation of the disk. It changes when the disk is wiped.
    pub incarnation: Incarnation,
    /// Ed25519 public key that verifies the disk's receipts.
    pub public_key: [u8; 32],
    /// Weight last seen in the node's configuration. A weight set by an operator's layout applies until this
    /// value changes.
    pub configured_weight: u32,
    /// Whether the configured weight is higher than a node may set by itself, and awaits an operator's
    /// approval.
    pub weight_waits: bool,
    /// Whether the disk is being drained: its slots move to other disks and it gets no new ones.
    pub draining: bool,
    /// Whether the drain is paused, so that no new moves start.
    pub drain_paused: bool,
    /// Disk that should receive this disk's slots, if an operator specified one.
    pub successor: Option<DiskId>,
    /// When the disk was quarantined for failing storage challenges, in milliseconds since the Unix epoch.
    /// Its pieces do not count while this is set.
    pub quarantined_ms: Option<u64>,
    /// When the disk was marked down, in milliseconds since the Unix epoch. Unset while it responds.
    pub down_since_ms: Option<u64>,
}

impl DiskInfo {
    /// Returns true unless the disk is quarantined.
    pub fn is_trusted(&self) -> bool {
        self.quarantined_ms.is_none()
    }

    /// Returns true if the disk is down or quarantined, so that repair no longer waits for it. Internal and unstable.
    #[doc(hidden)]
    pub fn is_given_up(&self) -> bool {
        self.down_since_ms.is_some() || !self.is_trusted()
    }
}

/// A registered data node in the cluster map.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct NodeInfo {
    /// Name of the node.
    pub name: NodeName,
    /// Zone (failure domain) of the node.
    pub zone: ZoneName,
    /// Address at which other processes reach the node.
    pub address: Address,
    /// New zone in the node's configuration, if it awaits an operator's approval.
    pub waiting_zone: Option<ZoneName>,
    /// End of the node's maintenance window, in milliseconds since the Unix epoch.
    pub maintenance_until_ms: Option<u64>,
}

/// A pool and the replica sets of its placement groups.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PoolTable {
    /// Definition of the pool.
    pub pool: Pool,
    /// Replica sets, indexed by placement group number.
    pub rows: Vec<PgRow>,
}

/// The cluster map.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Topology {
    /// Raft index of the last change to the map.
    pub version: u64,
    /// Pools with their replica sets.
    pub pools: BTreeMap<PoolId, PoolTable>,
    /// Registered disks, by id.
    pub disks: BTreeMap<DiskId, DiskInfo>,
    /// Registered data nodes, by name.
    pub nodes: BTreeMap<NodeName, NodeInfo>,
    /// Metadata nodes, according to the Raft membership.
    pub members: Vec<MetadataAddress>,
    /// Certificate revocations, sorted by principal.
    pub revoked: Vec<Revocation>,
}

/// An encoded cluster map. The sender encodes it once for all callers, and a receiver decodes it only if
/// needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedMap(Arc<[u8]>);

impl EncodedMap {
    /// Encodes a cluster map.
    pub fn of(map: &Topology) -> Self {
        Self(codec::encode(map).into())
    }

    /// Decodes the cluster map.
    ///
    /// # Errors
    ///
    /// Fails if the bytes are malformed or exceed the message size limit.
    pub fn decode(&self) -> Result<Topology, CodecError> {
        codec::decode(&self.0)
    }

    /// Returns the encoded length in bytes.
    pub fn length(&self) -> usize {
        self.0.len()
    }
}

impl Encode for EncodedMap {
    fn encode<E: bincode::enc::Encoder>(
        &self,
        encoder: &mut E,
    ) -> Result<(), bincode::error::EncodeError> {
        use bincode::enc::write::Writer;
        (self.0.len() as u64).encode(encoder)?;
        encoder.writer().write(&self.0)
    }
}

impl<C> Decode<C> for EncodedMap {
    fn decode<D: bincode::de::Decoder<Context = C>>(
        decoder: &mut D,
    ) -> Result<Self, bincode::error::DecodeError> {
        Ok(Self(Vec::<u8>::decode(decoder)?.into()))
    }
}

bincode::impl_borrow_decode!(EncodedMap);

/// Changes to the cluster map since a base version. Replica sets change often and are listed individually.
/// The rest of the map is sent in full if any of it changed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TopologyDelta {
    /// Map version that the changes apply to.
    pub base: u64,
    /// Map version after the changes are applied.
    pub version: u64,
    /// New contents of the replica sets that changed, sorted by placement group.
    pub rows: Vec<(PgKey, PgRow)>,
    /// Disks, nodes, members and revocations, if any of them changed.
    pub rest: Option<MapRest>,
}

/// The first release's name for [`TopologyDelta`].
#[deprecated(note = "use `TopologyDelta`")]
pub type MapChanges = TopologyDelta;

/// The cluster map without its pools.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MapRest {
    /// Registered disks, by id.
    pub disks: BTreeMap<DiskId, DiskInfo>,
    /// Registered data nodes, by name.
    pub nodes: BTreeMap<NodeName, NodeInfo>,
    /// Metadata nodes, according to the Raft membership.
    pub members: Vec<MetadataAddress>,
    /// Certificate revocations, sorted by principal.
    pub revoked: Vec<Revocation>,
}

impl Topology {
    /// Applies a delta. Returns false and leaves the map unchanged if the delta is for another version or
    /// refers to unknown placement groups.
    pub fn change(&mut self, changes: TopologyDelta) -> bool {
        let has_group = |(pool, pg): &PgKey| {
            self.pools
                .get(pool)
                .is_some_and(|t| t.rows.len() > pg.0 as usize)
        };
        if changes.base != self.version || !changes.rows.iter().all(|(group, _)| has_group(group)) {
            return false;
        }

        for ((pool, pg), row) in changes.rows {
            let table = self.pools.get_mut(&pool);
            if let Some(current_row) = table.and_then(|t| t.rows.get_mut(pg.0 as usize)) {
                *current_row = row;
            }
        }

        if let Some(MapRest {
            disks,
            nodes,
            members,
            revoked,
        }) = changes.rest
        {
            self.disks = disks;
            self.nodes = nodes;
            self.members = members;
            self.revoked = revoked;
        }

        self.version = changes.version;
        true
    }

    /// Creates an empty map at version 0.
    pub fn empty() -> Self {
        Self {
            version: 0,
            pools: BTreeMap::new(),
            disks: BTreeMap::new(),
            nodes: BTreeMap::new(),
            members: Vec::new(),
            revoked: Vec::new(),
        }
    }

    /// Looks up a pool by name.
    pub fn pool_named(&self, name: &PoolName) -> Option<&Pool> {
        self.pools
            .values()
            .map(|t| &t.pool)
            .find(|p| &p.name == name)
    }

    /// Returns the replica set of a placement group.
    pub fn row(&self, (pool, pg): PgKey) -> Option<&PgRow> {
        self.pools.get(&pool)?.rows.get(pg.0 as usize)
    }

    /// Returns the last Raft index at which the disk's slot in `group` may have lost pieces without
    /// a repair ticket. Returns `None` if the disk has no slot there, or the slot is not marked
    /// dirty.
    pub fn dirty_at(&self, group: PgKey, disk: DiskId) -> Option<u64> {
        self.row(group)?.dirty_mark(disk)
    }

    /// Returns true if the disk is registered and not quarantined.
    pub fn trusts(&self, disk: DiskId) -> bool {
        self.disks.get(&disk).is_some_and(DiskInfo::is_trusted)
    }

    /// Returns the placement group and replica set of a chunk.
    pub fn row_of(&self, pool: PoolId, chunk: &ChunkId) -> Option<(PgKey, &PgRow)> {
        let table = self.pools.get(&pool)?;
        let pg = PgId::of(chunk, table.pool.pg_bits);
        Some(((pool, pg), table.rows.get(pg.0 as usize)?))
    }

    /// Returns the disks that `place` selects: one disk, or all disks of a node.
    pub fn disks_at(&self, place: &crate::node_or_disk::NodeOrDisk) -> Vec<&DiskInfo> {
        let of_node = self.disks.values().filter(|d| d.node == place.node);
        of_node
            .filter(|d| {
                place
                    .disk
                    .as_ref()
                    .is_none_or(|name| d.name == name.as_str())
            })
            .collect()
    }

    /// Returns the node that a disk belongs to.
    pub fn node_of(&self, disk: DiskId) -> Option<&NodeInfo> {
        self.nodes.get(&self.disks.get(&disk)?.node)
    }

    /// Returns the number of zones that have a disk with a non-zero weight.
    pub fn zone_count(&self) -> usize {
        let mut zones: Vec<&ZoneName> = self
            .disks
            .values()
            .filter(|d| d.weight > 0)
            .filter_map(|d| Some(&self.nodes.get(&d.node)?.zone))
            .collect();
        zones.sort();
        zones.dedup();
        zones.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feed::FeedPage;
    use crate::identity::Actor;
    use crate::pg::Source;
    use crate::rpc::{HeartbeatReply, Response, TopologyReply};
    use crate::{Role, RpcError};

    fn longest_name(i: usize) -> NodeName {
        NodeName::new(format!("{i:063}")).unwrap()
    }

    /// Builds the largest possible map with replica sets of `width` slots: longest names, all optional values
    /// set, all slots dirty.
    fn largest_map(width: usize) -> Topology {
        let mut map = Topology::empty();
        map.version = u64::MAX;

        let mut rows_left = MAX_ROWS_BYTES / row_bytes(width);
        let mut moving = MAX_MOVING;
        let pool_named = |id: u16, pg_bits: u8| Pool {
            id: PoolId(id),
            name: PoolName::new(format!("{id:063}")).unwrap(),
            scheme: crate::Scheme::Replicated {
                copies: width as u8,
            },
            pg_bits,
        };

        while rows_left > 0 {
            let bits = rows_left.ilog2().min(u32::from(crate::pg::MAX_PG_BITS)) as u8;
            rows_left -= 1 << bits;

            let row = |_| {
                let mut row = PgRow::new(vec![DiskId(1); width]);
                row.dirty_at = vec![Some(u64::MAX); width];
                for sources in row.sources.iter_mut().take(moving) {
                    sources.push(Source {
                        disk: DiskId(1),
                        since: u64::MAX,
                        vouched: true,
                    });
                    moving -= 1;
                }
                row
            };
            let rows = (0..1u32 << bits).map(row).collect();

            let id = map.pools.len() as u16 + 1;
            map.pools.insert(
                PoolId(id),
                PoolTable {
                    pool: pool_named(id, bits),
                    rows,
                },
            );
        }

        for i in 0..MAX_DISKS {
            let zone = ZoneName::new(format!("{i:063}")).unwrap();
            let address: Address = format!("{i:0253}:65535").replace('0', "a").parse().unwrap();
            let info = NodeInfo {
                name: longest_name(i),
                zone: zone.clone(),
                address,
                waiting_zone: Some(zone),
                maintenance_until_ms: Some(u64::MAX),
            };
            map.nodes.insert(longest_name(i), info);

            let id = DiskId(i as u32);
            let disk = DiskInfo {
                id,
                node: longest_name(i),
                name: longest_name(i).to_string(),
                weight: u32::MAX,
                max_bytes: u64::MAX,
                incarnation: Incarnation([255; 16]),
                public_key: [255; 32],
                configured_weight: u32::MAX,
                weight_waits: true,
                draining: true,
                drain_paused: true,
                successor: Some(id),
                quarantined_ms: Some(u64::MAX),
                down_since_ms: Some(u64::MAX),
            };
            map.disks.insert(id, disk);
        }

        let revoked = |i| Revocation {
            actor: Actor {
                role: Role::Data,
                name: longest_name(i),
            },
            before: u64::MAX,
            at_ms: u64::MAX,
        };
        map.revoked = (0..MAX_REVOKED).map(revoked).collect();

        map
    }

    #[test]
    fn largest_map_fits_in_a_message() {
        for width in [1, 3, 6, 20] {
            let map = largest_map(width);
            let encoded = EncodedMap::of(&map);
            let suspects = Some(map.nodes.keys().cloned().collect());
            let reply = HeartbeatReply {
                topology: TopologyReply {
                    topology: Some(encoded),
                    suspects,
                    now_ms: u64::MAX,
                },
                changes: None,
                feed: FeedPage::Behind { position: u64::MAX },
                feed_epoch: u64::MAX,
                work: map.disks.keys().take(MAX_DISKS_PER_NODE).copied().collect(),
                level: crate::capacity::CapacityLevel::Safe,
                upload_grace_ms: u64::MAX,
            };

            let answer: Result<Response, RpcError> = Ok(Response::Heartbeat(reply));
            let bytes = codec::encode(&answer);
            assert!(
                bytes.len() < codec::MAX_MESSAGE,
                "{} bytes with rows of {width}",
                bytes.len()
            );

            let decoded: Result<Response, RpcError> = codec::decode(&bytes).unwrap();
            let Ok(Response::Heartbeat(reply)) = decoded else {
                panic!("another answer")
            };
            assert_eq!(reply.topology.topology.unwrap().decode().unwrap(), map);
        }
    }
}
