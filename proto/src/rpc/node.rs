//! Registrations and heartbeats of data nodes, and the responses to them.

use bincode::{Decode, Encode};

use crate::address::Address;
use crate::capacity::CapacityLevel;
use crate::feed::FeedPage;
use crate::ids::{DiskId, Incarnation};
use crate::names::{NodeName, ZoneName};
use crate::release::Release;
use crate::status::ProcessFacts;
use crate::topology::{EncodedMap, TopologyDelta};

/// Request by which a data node registers itself and its disks.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Registration {
    /// Name of the node. It must match the node's certificate.
    pub node: NodeName,
    /// Zone (failure domain) of the node.
    pub zone: ZoneName,
    /// Address at which the node is reached.
    pub address: Address,
    /// Random id generated at each start, which distinguishes two processes that use the same name.
    pub process: [u8; 16],
    /// Release that the node runs.
    pub release: Release,
    /// Disks of the node.
    pub disks: Vec<DiskRegistration>,
}

/// A disk in a [`Registration`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DiskRegistration {
    /// Name of the disk on its node.
    pub name: NodeName,
    /// Configured weight, which determines the disk's share of the data.
    pub weight: u32,
    /// Maximum number of bytes that the disk may use.
    pub max_bytes: u64,
    /// Current incarnation of the disk.
    pub incarnation: Incarnation,
    /// Public key that verifies the disk's receipts.
    pub public_key: [u8; 32],
    /// Number of times the disk has been opened, persisted before each use. A lower value than the metadata
    /// nodes have recorded indicates an outdated copy.
    pub starts: u64,
    /// Segment and offset of the last record in the disk's journal.
    pub end: (u64, u64),
}

/// Response to the registration of one disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RegisteredDisk {
    /// Id assigned to the disk.
    pub id: DiskId,
    /// Minimum value from which the disk must continue counting how often it has been opened. The
    /// value exceeds the count of any copy of the disk, so that outdated copies can be detected.
    pub starts: u64,
}

/// Periodic status report from a data node to the leader.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Heartbeat {
    /// Name of the node.
    pub node: NodeName,
    /// Process id from the node's [`Registration`].
    pub process: [u8; 16],
    /// The node's clock, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// State of the node's certificate, socket buffers and settings.
    pub facts: ProcessFacts,
    /// Status of each disk.
    pub disks: Vec<DiskHeartbeat>,
    /// Version of the node's cluster map.
    pub topology: u64,
    /// Incarnation of the metadata that the node's cluster map comes from.
    pub topology_epoch: u64,
    /// Raft index up to which the node has read the commit feed.
    pub feed: u64,
    /// Incarnation of the metadata in which `feed` is valid.
    pub feed_epoch: u64,
}

/// Status of one disk in a [`Heartbeat`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DiskHeartbeat {
    /// Id of the disk.
    pub disk: DiskId,
    /// Current incarnation of the disk.
    pub incarnation: Incarnation,
    /// Total size of the disk's pieces, in bytes.
    pub used_bytes: u64,
    /// Total size of the disk's segment files, in bytes.
    pub segment_bytes: u64,
    /// Bytes of dead records in full segments, which compaction can reclaim.
    pub dead_bytes: u64,
    /// Bytes reserved for compaction.
    pub reserved_bytes: u64,
    /// Capacity in bytes: the space in use plus the file system's free space, capped at the configured
    /// maximum.
    pub capacity_bytes: u64,
    /// Number of pieces on the disk.
    pub pieces: u64,
    /// Segment and offset of the last durable record in the journal. Never decreases within an incarnation.
    pub end: (u64, u64),
    /// Whether the disk accepts writes.
    pub writable: bool,
    /// Whether the disk has failed. Its pieces do not count until the node has restarted and rechecked them.
    pub failed: bool,
    /// The disk's upload fence: it rejects uploads that started before this time, in milliseconds since the
    /// Unix epoch.
    pub fenced_before_ms: u64,
    /// I/O latency in milliseconds, measured as the second slowest read or synced write of a minute.
    ///
    /// If the last minute's value or the write in progress reaches [`crate::health::SLOW_DISK_MS`], that is
    /// reported. Otherwise this is the lowest value of the last ten minutes, so that one busy minute is
    /// ignored, or 0 if the disk was idle in any of them.
    pub delay_ms: u64,
    /// Milliseconds by which the disk's scrub is overdue.
    pub scrub_late_ms: u64,
}

/// The cluster map if it has changed, the unresponsive nodes, and the cluster clock.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TopologyReply {
    /// The cluster map, or `None` if the caller already has this version.
    pub topology: Option<EncodedMap>,
    /// Nodes that are not responding. `None` unless the responder is the leader, since only the leader knows.
    pub suspects: Option<Vec<NodeName>>,
    /// The cluster clock, in milliseconds since the Unix epoch.
    pub now_ms: u64,
}

/// Response to a [`Heartbeat`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct HeartbeatReply {
    /// The unresponsive nodes, and the full cluster map if it has changed and `changes` is not used.
    pub topology: TopologyReply,
    /// Changes to the cluster map since the node's version, if they are smaller than the full map.
    pub changes: Option<TopologyDelta>,
    /// Commit feed items after the node's position.
    pub feed: FeedPage,
    /// Incarnation of the metadata that the feed belongs to. It changes with a restore, which invalidates
    /// earlier positions.
    pub feed_epoch: u64,
    /// The node's disks that have repair tickets or dirty placement groups.
    pub work: Vec<DiskId>,
    /// How full the cluster is, which determines whose writes are accepted.
    pub level: CapacityLevel,
    /// Time that an upload has to commit, in milliseconds. The upload fence is never later than the cluster
    /// clock minus this value.
    pub upload_grace_ms: u64,
}
