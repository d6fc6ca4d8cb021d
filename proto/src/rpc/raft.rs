//! Messages between metadata nodes: openraft's messages as opaque bytes, and the handshake of a starting
//! member.
//!
//! Each call carries the incarnations of sender and receiver, so that a member that lost its state is not
//! mistaken for its previous incarnation.

use bincode::{Decode, Encode};

use crate::ids::Incarnation;
use crate::release::Release;
use crate::status::{BackupStatus, ProcessFacts};
use crate::volume::MemberVolumes;

/// A message from one metadata node to another.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RaftCall {
    /// Raft id of the sender.
    pub from: u64,
    /// Incarnation of the sender.
    pub incarnation: Incarnation,
    /// Incarnation of the receiver according to the sender's membership. `None` if the sender is asking for
    /// it.
    pub to: Option<Incarnation>,
    /// Raft id of each member with the last log index that it acknowledged to the sender. Empty unless the
    /// sender is the leader.
    pub acknowledged: Vec<(u64, u64)>,
    /// The Raft message.
    pub message: RaftRequest,
}

/// A Raft message. The payload formats are defined in `metadata-node/src/raft/wire.rs`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum RaftRequest {
    /// An AppendEntries request.
    Append(Vec<u8>),
    /// A RequestVote request.
    Vote(Vec<u8>),
    /// One chunk of an InstallSnapshot.
    Snapshot(Vec<u8>),
    /// Requests the receiver's incarnation and its knowledge of the cluster's membership.
    Hello,
    /// A call that a follower forwards to its leader. The leader replies with the forwarded call's
    /// response.
    Forward(Vec<u8>),
    /// A join request that a follower forwards to its leader. Internal and unstable.
    #[doc(hidden)]
    Join(crate::join::JoinRequest),
}

/// Status that a metadata node reports about itself.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct MemberReport {
    /// Status of the node's scheduled backups. `None` if it has no `[backup]` section.
    pub backup: Option<BackupStatus>,
    /// Release that the node runs.
    pub release: Release,
    /// State of the node's certificate, socket buffers and settings.
    pub facts: ProcessFacts,
}

/// Response to a [`RaftCall`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RaftAnswer {
    /// Incarnation of the responding member.
    pub incarnation: Incarnation,
    /// The member's clock, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// Free space on the member's volumes.
    pub volumes: MemberVolumes,
    /// Status that the member reports about itself.
    pub report: MemberReport,
    /// The Raft response.
    pub message: RaftResponse,
}

/// Response to the [`RaftRequest`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum RaftResponse {
    /// Response to AppendEntries.
    Append(Vec<u8>),
    /// Response to RequestVote.
    Vote(Vec<u8>),
    /// Response to InstallSnapshot.
    Snapshot(Vec<u8>),
    /// Response to [`RaftRequest::Hello`]: the cluster that the member knows, or `None` if it has never been
    /// part of one.
    Hello(Option<KnownCluster>),
}

/// A log entry that a member has acknowledged. The entry may have been truncated since, if the member voted
/// for a later leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Acknowledged {
    /// Term and Raft id of the leader that received the acknowledgement.
    pub leader: (u64, u64),
    /// Index of the entry.
    pub index: u64,
}

/// What a member knows about its cluster.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct KnownCluster {
    /// Raft id and incarnation of each member.
    pub members: Vec<(u64, Incarnation)>,
    /// Last entry that the requesting member acknowledged to a leader, as far as the responding member knows.
    pub acknowledged: Option<Acknowledged>,
    /// Whether the responding member currently has a leader.
    pub led: bool,
}
