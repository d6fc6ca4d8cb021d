//! RPC messages between the processes of a cluster. Each request and its response use their own stream. Bulk
//! data follows the header on the same stream.

mod admin;
pub mod batch;
mod commit;
mod data;
pub mod kind;
mod node;
mod query;
mod raft;
mod request;

pub use admin::{MemberCommand, NameCommand, Reference, SnapshotInfo, UpkeepCommand, UserCommand};
pub use commit::{CommitOutcome, CommitRequest, Condition};
pub use data::{
    Ack, AttestRequest, CheckRequest, DoubtedPiece, HeldPiece, ListRequest, PieceCheck, PiecePage,
    PutOutcome, PutRequest, ReadRequest, SlotFailure,
};
pub use kind::CallKind;
pub use node::{
    DiskHeartbeat, DiskRegistration, Heartbeat, HeartbeatReply, RegisteredDisk, Registration,
    TopologyReply,
};
pub use query::{Query, QueryReply};
pub use raft::{
    Acknowledged, KnownCluster, MemberReport, RaftAnswer, RaftCall, RaftRequest, RaftResponse,
};
pub use request::{DataRequest, MetadataRequest, Request};

use bincode::{Decode, Encode};

use self::batch::Written;
use crate::access_key::{ImportedKey, KeyGrant};
use crate::chunk::MissingPiece;
use crate::feed::PiecesKnown;
use crate::ids::IdPage;
use crate::{ErrorCode, RpcError};

/// A successful response. A failure is an [`RpcError`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Response {
    /// Response to [`MetadataRequest::Raft`].
    Raft(RaftAnswer),
    /// Response to [`MetadataRequest::GetTopology`].
    Topology(TopologyReply),
    /// Response to [`MetadataRequest::Read`].
    Read(QueryReply),
    /// Response to [`MetadataRequest::Status`].
    Status(Box<crate::status::ClusterStatus>),
    /// Response to [`MetadataRequest::Commit`].
    Committed(CommitOutcome),
    /// Response to a [`MetadataRequest::Commit`] that relied on chunks which are not stored, or not safely.
    /// Lists some of them. Nothing was committed: upload all chunks and commit again with a new request id.
    NeedChunks(Vec<crate::ChunkId>),
    /// Response to a request that succeeded and returns no value.
    Done,
    /// Response to [`MetadataRequest::Snapshot`]. The snapshot file follows, in the format of
    /// `metadata-node/FORMAT.md`.
    Snapshot {
        /// Number of bytes that follow.
        length: u64,
    },
    /// Response to [`MetadataRequest::Renew`].
    Renewed(crate::join::IssuedCertificate),
    /// Response to [`MetadataRequest::Issuer`].
    Issuer {
        /// The issuer's certificate, PEM-encoded.
        certificate: String,
        /// The issuer's private key, PEM-encoded.
        key: String,
    },
    /// Response to [`MetadataRequest::JoinAddress`]. `None` if the node does not accept join requests.
    JoinAddress(Option<crate::join::JoinAddress>),
    /// Response to [`MetadataRequest::ListSnapshots`].
    Snapshots(Vec<SnapshotInfo>),
    /// Response to [`MetadataRequest::Register`]: one entry per disk, in request order.
    Registered(Vec<RegisteredDisk>),
    /// Response to [`MetadataRequest::Heartbeat`].
    Heartbeat(HeartbeatReply),
    /// Response to [`MetadataRequest::ListMissing`].
    Missing {
        /// Missing pieces in this page.
        pieces: Vec<MissingPiece>,
        /// Cursor for the next page, or `None` on the last page.
        next: Option<IdPage>,
        /// Placement groups that the whole listing covers. Empty if the disk lacks nothing.
        groups: Vec<(crate::PoolId, crate::PgId)>,
        /// The groups among `groups` in which the disk may have lost any piece (dirty groups). All
        /// their chunks are listed. After fetching them, the disk may report only these groups as
        /// clean.
        dirty: Vec<(crate::PoolId, crate::PgId)>,
        /// Identifies the incarnation of the metadata, which changes with every restore. The Raft
        /// indexes in this response are valid only within that incarnation.
        epoch: u64,
        /// Raft index at which the page was read.
        as_of: u64,
    },
    /// Response to a [`UserCommand::Operate`] that started a job: the job's number.
    Job(u64),
    /// Response to [`MetadataRequest::CheckRange`].
    Range(crate::range::RangeVerdict),
    /// Response to [`DataRequest::Challenge`].
    Challenged(crate::challenge::ChallengeAnswer),
    /// Response to [`MetadataRequest::CheckCommitted`].
    PiecesKnown(PiecesKnown),
    /// Response to [`DataRequest::Put`].
    Put(PutOutcome),
    /// Response to [`DataRequest::ReadPiece`]. The data follows.
    Piece {
        /// Number of bytes that follow.
        length: u32,
        /// Length of the whole piece in bytes.
        piece_length: u32,
    },
    /// Response to [`DataRequest::CheckPiece`].
    Checked(PieceCheck),
    /// Response to [`DataRequest::ListPieces`].
    Pieces(PiecePage),
    /// Response to [`DataRequest::Attest`].
    Attested(crate::attestation::SignedAttestation),
    /// Response to [`MetadataRequest::OpenDashboard`]: the sign-in link, or `None` if the node serves no
    /// dashboard.
    Dashboard(Option<String>),
    /// Response to [`MetadataRequest::Report`].
    Report(Box<crate::status::ProcessReport>),
    /// Response to [`UserCommand::Revoke`]: the principal whose certificates were revoked.
    Revoked(crate::identity::Actor),
    /// Response to [`MetadataRequest::WriteBatch`]: one result per item, in request order.
    Written(Vec<Result<Written, RpcError>>),
    /// Response to [`MetadataRequest::Resolve`]: one result per name, in request order.
    Resolved(Vec<Result<batch::ResolvedObject, RpcError>>),
    /// Response to [`DataRequest::PutBatch`]: one result per chunk, in request order.
    PutBatch(Vec<Result<PutOutcome, RpcError>>),
    /// Response to [`DataRequest::ReadBatch`]: the length of each piece or its error, in request order. The
    /// data of the successful reads follows, concatenated.
    ReadBatch(Vec<Result<u32, RpcError>>),
    /// Response to [`MetadataRequest::LookUpKey`].
    Key(KeyGrant),
    /// Response to [`DataRequest::ReadLeaf`].
    Leaf(crate::challenge::SliceProof),
    /// Response to [`MetadataRequest::Gateways`].
    Gateways(Vec<crate::health::GatewayStatus>),
    /// Response to [`MetadataRequest::GrantKey`]. `None` if grants are not enforced.
    GrantKey(Option<crate::grant::GrantKey>),
    /// Response to [`Request::Granting`] while grants are enforced: the inner response, and a grant for the start of each
    /// file in it. The inner response is encoded, so that decoding cannot recurse.
    Granted(Vec<u8>, Vec<crate::grant::Grant>),
    /// Response to [`MetadataRequest::Network`].
    Network(crate::network::NetworkStatus),
    /// Response to [`MetadataRequest::Probe`]: the path to each node that responded, in request order.
    Probed(Vec<Option<crate::network::Path>>),
    /// Like [`Self::Key`], for a key imported from another S3 service. The secret in `ImportedKey`
    /// applies, and the one in `KeyGrant` is unused.
    ImportedKey(KeyGrant, ImportedKey),
    /// Response to [`NameCommand::Version`] and to [`MetadataRequest::StoreVersion`]. The
    /// `CommitOutcome` is set only for `StoreVersion`.
    Version(Option<CommitOutcome>, crate::versions::VersionOutcome),
    /// A data node's activity counters. Internal and unstable.
    #[doc(hidden)]
    Activity(crate::insight::ActivityCounters),
    /// Response to `MetadataRequest::OpenLeases`. Internal and unstable.
    #[doc(hidden)]
    OpenLeases(crate::lease::OpenLeases),
    /// Response to `MetadataRequest::Reissue`. Internal and unstable.
    #[doc(hidden)]
    Reissued(crate::trust::CertificateChain),
    /// Response to `MetadataRequest::Trust`. Internal and unstable.
    #[doc(hidden)]
    Trust(crate::trust::TrustReport),
    /// The metadata backups on a data node. Internal and unstable.
    #[doc(hidden)]
    Backups(Vec<crate::backup::BackupFile>),
    /// A part of such a backup, which is empty at its end. Internal and unstable.
    #[doc(hidden)]
    BackupPart(Vec<u8>),
    /// The milliseconds after which a client changes its lease again. Internal and unstable.
    #[doc(hidden)]
    LeaseChanged(u64),
    /// The gateways that should be running, each with its release if it has reported one. Internal and unstable.
    #[doc(hidden)]
    GatewayReleases(Vec<(crate::NodeName, Option<crate::Release>)>),
}

impl TryFrom<Response> for Written {
    type Error = RpcError;

    fn try_from(response: Response) -> Result<Self, RpcError> {
        match response {
            Response::Committed(outcome) => Ok(Self::Committed(outcome)),
            Response::NeedChunks(chunks) => Ok(Self::NeedChunks(chunks)),
            Response::Done => Ok(Self::Done),
            Response::Version(commit, version) => Ok(Self::Version(commit, version)),
            _ => Err(RpcError::new(
                ErrorCode::BadRequest,
                "the request id was used for a different call",
            )),
        }
    }
}

impl From<Written> for Response {
    fn from(written: Written) -> Self {
        match written {
            Written::Committed(outcome) => Self::Committed(outcome),
            Written::NeedChunks(chunks) => Self::NeedChunks(chunks),
            Written::Done => Self::Done,
            Written::Version(commit, version) => Self::Version(commit, version),
        }
    }
}
