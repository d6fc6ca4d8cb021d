//! Messages between the processes of a cluster. One request, one answer, on a stream of its own;
//! bulk bytes follow the header on the same stream.

mod admin;
mod commit;
mod data;
pub mod kind;
mod node;
mod query;
mod raft;
mod request;

pub use admin::{MemberCommand, NameCommand, Reference, SnapshotInfo, UserCommand};
pub use commit::{CommitOutcome, CommitRequest, Condition};
pub use data::{
    Ack, AttestRequest, CheckRequest, DoubtedPiece, HeldPiece, ListRequest, PieceCheck, PiecePage,
    PutOutcome, PutRequest, ReadRequest, SlotFailure,
};
pub use kind::CallKind;
pub use node::{
    DiskHeartbeat, DiskRegistration, Heartbeat, HeartbeatReply, RegisteredDisk, Registration, TopologyReply,
};
pub use query::{Query, QueryReply};
pub use raft::{Acknowledged, KnownCluster, MemberReport, RaftAnswer, RaftCall, RaftRequest, RaftResponse};
pub use request::{DataRequest, MetadataRequest, Request};

use bincode::{Decode, Encode};

use crate::chunk::MissingPiece;
use crate::feed::PiecesKnown;
use crate::ids::IdPage;

/// Every answer that says yes; a no is an [`crate::RpcError`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Response {
    /// To [`MetadataRequest::Raft`].
    Raft(RaftAnswer),
    /// To [`MetadataRequest::GetTopology`].
    Topology(TopologyReply),
    /// To [`MetadataRequest::Read`].
    Read(QueryReply),
    /// To [`MetadataRequest::Status`].
    Status(Box<crate::status::ClusterStatus>),
    /// To [`MetadataRequest::Commit`].
    Committed(CommitOutcome),
    /// To [`MetadataRequest::Commit`]: chunks were claimed to be there already and are not, or not safely;
    /// these are a few of them. The state is unchanged; send all and commit again under a new request id.
    NeedChunks(Vec<crate::ChunkId>),
    /// To a request whose success has nothing to add.
    Done,
    /// To [`MetadataRequest::Snapshot`]; that many bytes follow, a file as `docs/formats.md` has it.
    Snapshot {
        /// Bytes that follow.
        length: u64,
    },
    /// To [`MetadataRequest::Renew`].
    Renewed(crate::join::IssuedCertificate),
    /// To [`MetadataRequest::Issuer`]: certificate and key, both PEM.
    Issuer {
        /// The certificate.
        certificate: String,
        /// The key.
        key: String,
    },
    /// To [`MetadataRequest::JoinAddress`]; none if it answers no strangers.
    JoinAddress(Option<crate::join::JoinAddress>),
    /// To [`MetadataRequest::ListSnapshots`].
    Snapshots(Vec<SnapshotInfo>),
    /// To [`MetadataRequest::Register`]: the disks, in the order of the registration.
    Registered(Vec<RegisteredDisk>),
    /// To [`MetadataRequest::Heartbeat`].
    Heartbeat(HeartbeatReply),
    /// To [`MetadataRequest::ListMissing`].
    Missing {
        /// The page.
        pieces: Vec<MissingPiece>,
        /// Where to go on; none at the end.
        next: Option<IdPage>,
        /// The groups that this listing covers from its first page to its last; none if the disk lacks
        /// nothing.
        groups: Vec<(crate::PoolId, crate::PgId)>,
        /// Those of them that are dirty: of these all chunks are listed, and only these may be vouched for.
        dirty: Vec<(crate::PoolId, crate::PgId)>,
        /// The life of the metadata that indices belong to.
        epoch: u64,
        /// Raft index that the page is of.
        as_of: u64,
    },
    /// To an [`UserCommand::Operate`] that began a job: its number.
    Job(u64),
    /// To [`MetadataRequest::CheckRange`].
    Range(crate::range::RangeVerdict),
    /// To [`DataRequest::Challenge`].
    Challenged(crate::challenge::ChallengeAnswer),
    /// To [`MetadataRequest::CheckCommitted`].
    PiecesKnown(PiecesKnown),
    /// To [`DataRequest::Put`].
    Put(PutOutcome),
    /// To [`DataRequest::ReadPiece`]; that many bytes follow.
    Piece {
        /// Bytes that follow.
        length: u32,
        /// Bytes of the whole piece.
        piece_length: u32,
    },
    /// To [`DataRequest::CheckPiece`].
    Checked(PieceCheck),
    /// To [`DataRequest::ListPieces`].
    Pieces(PiecePage),
    /// To [`DataRequest::Attest`].
    Attested(crate::attestation::SignedAttestation),
    /// To [`MetadataRequest::OpenDashboard`]; none if that member has no dashboard.
    Dashboard(Option<String>),
    /// To [`MetadataRequest::Report`].
    Report(Box<crate::status::ProcessReport>),
    /// To an [`UserCommand::Revoke`]: whose certificates are refused now.
    Revoked(crate::identity::Actor),
}
