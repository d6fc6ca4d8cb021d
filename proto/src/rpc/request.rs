//! Requests, grouped by the kind of node that serves them.

use bincode::de::Decoder;
use bincode::de::read::Reader;
use bincode::enc::Encoder;
use bincode::error::{AllowedEnumVariants, DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::batch::{MAX_COMMIT_CHUNKS, Write, check_limit};
use super::{
    AttestRequest, CallKind, CheckRequest, CommitRequest, DoubtedPiece, Heartbeat, ListRequest,
    MemberCommand, NameCommand, PutRequest, Query, RaftCall, ReadRequest, Registration,
    UserCommand,
};
use crate::access_key::KeyId;
use crate::attributes::{Attributes, Purpose};
use crate::backup::BackupRequest;
use crate::error::RpcError;
use crate::feed::PoolChunk;
use crate::grant::Pass;
use crate::health::GatewayReport;
use crate::ids::{DiskId, IdPage, RequestId};
use crate::names::{BucketName, ObjectName};
use crate::receipt::SignedReceipt;
use crate::versions::Properties;

/// Range of wire tags for calls to data nodes.
static DATA_REQUEST_TAG_RANGE: AllowedEnumVariants = AllowedEnumVariants::Range {
    min: CallKind::Challenge as u32,
    max: CallKind::ReadLeaf as u32,
};

/// Wire tags of the requests that wrap another one.
const GRANTING_REQUEST_WIRE_TAG: u32 = 128;
const GRANTED_REQUEST_WIRE_TAG: u32 = 129;
const PROVEN_REQUEST_WIRE_TAG: u32 = 130;

/// Any request.
///
/// `MetadataRequest` and `DataRequest` share one numbering of wire tags, defined by [`CallKind`]. A
/// node therefore never misreads a call meant for the other kind of node: it recognises the call,
/// counts it and rejects it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// A request to a metadata node.
    Metadata(MetadataRequest),
    /// A request to a data node.
    Data(DataRequest),
    /// A file lookup whose response should include read grants. Needs feature level 6, as do
    /// `Granted` and `Proven`.
    Granting(MetadataRequest),
    /// A request to a data node, with a `Pass` for each chunk in the request. A pass is the part of
    /// a read grant that permits reading one chunk.
    Granted(Vec<Pass>, DataRequest),
    /// A [`DataRequest::ClaimPiece`] with a proof of [possession](crate::grant::possession).
    Proven([u8; 32], PutRequest),
}

/// Requests to metadata nodes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MetadataRequest {
    /// A Raft message from another metadata node.
    Raft(RaftCall),
    /// Returns the cluster map, unless the caller's version is current. Any member serves it from its applied
    /// state, and a data node from its cached map.
    GetTopology {
        /// Version that the caller already has, or 0 if it has none.
        known: u64,
    },
    /// Queries the metadata.
    Read {
        /// Whether the result must include every write that was acknowledged before the call.
        linearizable: bool,
        /// Query to run.
        query: Query,
    },
    /// Returns the cluster status. Served by the leader.
    Status,
    /// Commits a file, or one part of a large file.
    Commit {
        /// Idempotency key: a retry with the same id gets the original response.
        request: RequestId,
        /// File or part to commit.
        commit: CommitRequest,
    },
    /// Changes object names or pins.
    Name {
        /// Idempotency key: a retry with the same id gets the original response.
        request: RequestId,
        /// Command to run.
        command: NameCommand,
    },
    /// Runs an administrative command.
    Administer {
        /// Idempotency key: a retry with the same id gets the original response.
        request: RequestId,
        /// Command to run.
        command: UserCommand,
    },
    /// Changes the Raft membership of the metadata nodes.
    Member(MemberCommand),
    /// Returns a current snapshot of all metadata from the leader.
    Snapshot {
        /// Whether to use the called member's own, possibly stale, state instead. Useful when there is no
        /// leader.
        local: bool,
    },
    /// Issues a new certificate for the identity in the caller's current certificate.
    Renew {
        /// Certificate signing request, as in [`crate::join::JoinRequest`].
        csr: Vec<u8>,
    },
    /// Returns the certificate and key that are used to issue certificates. For metadata nodes only.
    Issuer,
    /// Returns the address at which the called member accepts join requests.
    JoinAddress,
    /// Lists the snapshots and backups on the called member.
    ListSnapshots,
    /// Registers a data node and its disks. The response contains the disk ids.
    Register(Registration),
    /// Reports that a data node is alive, with the status of its disks.
    Heartbeat(Heartbeat),
    /// Reports that a disk has fetched missing pieces, which closes their repair tickets.
    CloseTickets {
        /// Disk that was repaired.
        disk: DiskId,
        /// Receipts for the fetched pieces.
        receipts: Vec<SignedReceipt>,
        /// Placement groups whose dirty mark can be cleared, because the node has fetched everything that
        /// `ListMissing` returned for them.
        clean: Vec<(crate::PoolId, crate::PgId)>,
        /// The Raft index `as_of` from the `ListMissing` page that listed the pieces. When `clean`
        /// is not empty, use the index from the first page. Pieces that went missing after this
        /// index stay recorded as missing.
        as_of: u64,
        /// The `epoch` from the `ListMissing` response, which identifies the incarnation of the
        /// metadata. A listing from another incarnation is invalid.
        epoch: u64,
    },
    /// Lists the pieces that a disk has to fetch, a few placement groups at a time: chunks with repair
    /// tickets, and all chunks of its dirty groups.
    ListMissing {
        /// Disk to repair.
        disk: DiskId,
        /// Placement groups to list, as returned with the first page. Leave empty for the first page, which
        /// selects the most urgent groups.
        groups: Vec<(crate::PoolId, crate::PgId)>,
        /// Placement groups to skip when selecting the most urgent ones.
        exclude: Vec<(crate::PoolId, crate::PgId)>,
        /// Cursor from the previous page.
        after: Option<IdPage>,
    },
    /// Checks which of these chunks are committed. Used when a data node has missed part of the commit feed.
    CheckCommitted {
        /// The requesting disk. A chunk is reported as committed only if its replica set involves this disk.
        disk: DiskId,
        /// Chunks to check.
        chunks: Vec<PoolChunk>,
    },
    /// Reports pieces that a data node found missing or corrupt on one of its disks.
    ReportBad {
        /// Affected disk.
        disk: DiskId,
        /// Chunks whose pieces are missing or corrupt.
        chunks: Vec<(crate::PoolId, crate::ChunkId)>,
        /// Shards that are intact on disk. They count as bad only if a different digest was committed.
        doubted: Vec<DoubtedPiece>,
    },
    /// Reports damage on a disk for which the data node cannot determine the affected pieces.
    ReportLoss {
        /// Affected disk.
        disk: DiskId,
    },
    /// Compares a disk's fingerprint of a chunk id range with the metadata.
    CheckRange(crate::range::RangeClaim),
    /// Returns a sign-in link for the dashboard of the called member.
    OpenDashboard,
    /// Returns the process's settings, metrics and recent log lines. Data nodes also serve this call.
    Report,
    /// Overrides a setting until the process exits or reloads its configuration file. Data nodes also serve
    /// this call.
    ChangeSetting {
        /// Key of the setting, including its section, such as `log.filter`.
        key: String,
        /// New value, written as in the configuration file.
        value: String,
    },
    /// Runs many small commits and name commands. See [`super::batch`].
    WriteBatch(Vec<Write>),
    /// Looks up many objects by name, with a linearizable read. See [`super::batch`]. An empty list tests whether
    /// the cluster accepts batches.
    Resolve(Vec<(BucketName, ObjectName)>),
    /// Makes a request with the rights of an access key. Sent by gateways.
    ActFor {
        /// The access key, or `None` for an anonymous caller, who may only read public buckets.
        key: Option<KeyId>,
        /// The encoded request. It is not a nested value, so that decoding cannot recurse.
        request: Vec<u8>,
    },
    /// Returns the secret and the scopes of a valid access key. Sent by gateways.
    LookUpKey(KeyId),
    /// Commits a file with attributes. Accepted only within [`Self::ActFor`].
    Store {
        /// Idempotency key: a retry with the same id gets the original response.
        request: RequestId,
        /// A [`CommitRequest::File`] that names an object.
        commit: CommitRequest,
        /// How the committed file is used, for example as an object or as a part of a multipart
        /// upload, and the attributes to store with it.
        annotation: (Purpose, Attributes),
    },
    /// Tells the leader that a gateway is running or, with `None`, that it has shut down.
    GatewayBeat(Option<GatewayReport>),
    /// Returns what the leader knows about the gateways.
    Gateways,
    /// Returns the key that checks read grants, if they are enforced. Sent by data nodes.
    GrantKey {
        /// Whether the key must be the current one. Otherwise any member can respond.
        linearizable: bool,
    },
    /// Returns the leader's last measurement of the links between nodes.
    Network,
    /// Measures the links from the called node to these nodes. Sent by the leader. Data nodes also serve this call.
    Probe(Vec<(crate::Role, crate::NodeName, crate::Address)>),
    /// Like [`Self::Store`], with tags, a lock and parts. The response names the version. Requires feature level 7.
    StoreVersion {
        /// Idempotency key: a retry with the same id gets the original response.
        request: RequestId,
        /// A [`CommitRequest::File`] that names an object.
        commit: CommitRequest,
        /// How the committed file is used, for example as an object or as a part of a multipart
        /// upload, and the attributes to store with it.
        annotation: (Purpose, Attributes),
        /// The object's tags, lock and parts.
        properties: Box<Properties>,
    },
    /// Tells the leader about a gateway's traffic.
    ReportTraffic(crate::health::Traffic),
    /// Returns a data node's byte counters. Sent by the leader.
    /// Internal and unstable.
    #[doc(hidden)]
    Activity,
    /// Like [`Self::Register`], with one entry for each disk. Internal and unstable.
    #[doc(hidden)]
    RegisterSized(Registration, Vec<crate::sizing::DiskSizing>),
    /// Changes the disks of the called data node. Only that node's own certificate may do so.
    /// Internal and unstable.
    #[doc(hidden)]
    ChangeDisk(crate::sizing::DiskChange),
    /// Returns the upload leases that are open. Sent by data nodes. Internal and unstable.
    #[doc(hidden)]
    OpenLeases,
    /// Extends or ends the lease of an upload to this bucket. Internal and unstable.
    #[doc(hidden)]
    ChangeLease(
        crate::UploadId,
        Option<BucketName>,
        crate::lease::LeaseChange,
    ),
    /// Like `Query::Examine`. Sent by data nodes. Internal and unstable.
    #[doc(hidden)]
    Examine(PoolChunk),
    /// Tells the leader which transfers of a data node do not advance. Internal and unstable.
    #[doc(hidden)]
    ReportStalls(crate::damage::StallReport),
    /// Tells a data node that the caller's TCP connections to it stall, and that the caller avoids them for this
    /// many milliseconds. Internal and unstable.
    #[doc(hidden)]
    TcpStalled(u64),
    /// Like [`Self::Renew`], under the newest CA. Internal and unstable.
    #[doc(hidden)]
    Reissue(Vec<u8>),
    /// Inspects or changes the CAs of the called metadata node. Internal and unstable.
    #[doc(hidden)]
    Trust(crate::trust::TrustRequest),
    /// Writes or reads the metadata's backups on a data node. Internal and unstable.
    #[doc(hidden)]
    Backup(BackupRequest),
    /// Tells the leader which release a gateway runs. Internal and unstable.
    #[doc(hidden)]
    ReportRelease(crate::Release),
    /// Returns the releases that gateways have reported. Internal and unstable.
    #[doc(hidden)]
    GatewayReleases,
}

/// Requests to data nodes. Data nodes also serve [`MetadataRequest::GetTopology`],
/// [`MetadataRequest::Report`] and [`MetadataRequest::ChangeSetting`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataRequest {
    /// Challenges a disk to prove that it stores a piece. Sent by metadata nodes.
    Challenge(crate::challenge::Challenge),
    /// Lists one page of the pieces on a disk. Used to rebuild lost metadata.
    ListPieces(ListRequest),
    /// Returns a disk's signed statement that it currently holds a piece.
    Attest(AttestRequest),
    /// Stores a piece. The data follows the request.
    Put(PutRequest),
    /// Reads a piece or a range of it. The data follows the response.
    ReadPiece(ReadRequest),
    /// Rereads a piece and verifies its hash.
    CheckPiece(CheckRequest),
    /// Stores many small chunks. Their data follows the request, concatenated. See
    /// [`super::batch`].
    PutBatch(Vec<PutRequest>),
    /// Reads many small pieces. See [`super::batch`].
    ReadBatch(Vec<ReadRequest>),
    /// Requests a receipt for a piece that the node already stores, such as one from an interrupted upload. The
    /// node verifies the piece first. No data follows, and nothing is relayed.
    ClaimPiece(PutRequest),
    /// Reads the [leaf](crate::challenge::LEAF) of a piece that contains `offset`, with its proof. `length` is ignored.
    ReadLeaf(ReadRequest),
}

impl Request {
    /// Returns the kind of the call.
    pub fn kind(&self) -> CallKind {
        match self {
            Self::Metadata(request) | Self::Granting(request) => request.kind(),
            Self::Data(request) | Self::Granted(_, request) => request.kind(),
            Self::Proven(..) => CallKind::ClaimPiece,
        }
    }

    /// Returns the number of items in a batch, or 1 for any other call.
    pub fn items(&self) -> usize {
        match self {
            Self::Metadata(MetadataRequest::WriteBatch(items))
            | Self::Granting(MetadataRequest::WriteBatch(items)) => items.len(),
            Self::Metadata(MetadataRequest::Resolve(items))
            | Self::Granting(MetadataRequest::Resolve(items)) => items.len(),
            Self::Data(DataRequest::PutBatch(items))
            | Self::Granted(_, DataRequest::PutBatch(items)) => items.len(),
            Self::Data(DataRequest::ReadBatch(items))
            | Self::Granted(_, DataRequest::ReadBatch(items)) => items.len(),
            _ => 1,
        }
    }
}

impl MetadataRequest {
    /// Returns the kind of the call.
    pub fn kind(&self) -> CallKind {
        match self {
            Self::Raft(_) => CallKind::Raft,
            Self::GetTopology { .. } | Self::TcpStalled(_) => CallKind::GetTopology,
            Self::Read { .. } => CallKind::Read,
            Self::Status => CallKind::Status,
            Self::Commit { .. } | Self::ChangeLease(..) => CallKind::Commit,
            Self::Name { .. } => CallKind::Name,
            Self::Administer { .. } => CallKind::Administer,
            Self::Member(_) => CallKind::Member,
            Self::Snapshot { .. } => CallKind::Snapshot,
            Self::Renew { .. } | Self::Reissue(_) => CallKind::Renew,
            Self::Issuer => CallKind::Issuer,
            Self::JoinAddress => CallKind::JoinAddress,
            Self::ListSnapshots => CallKind::ListSnapshots,
            Self::Register(_) | Self::RegisterSized(..) | Self::ChangeDisk(_) => CallKind::Register,
            Self::Heartbeat(_) => CallKind::Heartbeat,
            Self::CloseTickets { .. } => CallKind::CloseTickets,
            Self::ListMissing { .. } => CallKind::ListMissing,
            Self::CheckCommitted { .. } | Self::OpenLeases => CallKind::CheckCommitted,
            Self::ReportBad { .. } | Self::Examine(_) | Self::ReportStalls(_) => {
                CallKind::ReportBad
            }
            Self::ReportLoss { .. } => CallKind::ReportLoss,
            Self::CheckRange(_) => CallKind::CheckRange,
            Self::OpenDashboard => CallKind::OpenDashboard,
            Self::Report | Self::Backup(BackupRequest::List | BackupRequest::Read(..)) => {
                CallKind::Report
            }
            Self::ChangeSetting { .. } | Self::Trust(_) => CallKind::ChangeSetting,
            Self::WriteBatch(_) => CallKind::WriteBatch,
            Self::Resolve(_) => CallKind::Resolve,
            Self::ActFor { .. } => CallKind::ActFor,
            Self::LookUpKey(_) => CallKind::LookUpKey,
            Self::Store { .. } => CallKind::Store,
            Self::GatewayBeat(_) => CallKind::GatewayBeat,
            Self::Gateways | Self::GatewayReleases => CallKind::Gateways,
            Self::GrantKey { .. } => CallKind::GrantKey,
            Self::Network => CallKind::Network,
            Self::Probe(_)
            | Self::Activity
            | Self::Backup(BackupRequest::Append(..) | BackupRequest::Announce(_)) => {
                CallKind::Probe
            }
            Self::StoreVersion { .. } => CallKind::StoreVersion,
            Self::ReportTraffic(_) | Self::ReportRelease(_) => CallKind::ReportTraffic,
        }
    }
}

impl DataRequest {
    /// Returns the kind of the call.
    pub fn kind(&self) -> CallKind {
        match self {
            Self::Challenge(_) => CallKind::Challenge,
            Self::ListPieces(_) => CallKind::ListPieces,
            Self::Attest(_) => CallKind::Attest,
            Self::Put(_) => CallKind::Put,
            Self::ReadPiece(_) => CallKind::ReadPiece,
            Self::CheckPiece(_) => CallKind::CheckPiece,
            Self::PutBatch(_) => CallKind::PutBatch,
            Self::ReadBatch(_) => CallKind::ReadBatch,
            Self::ClaimPiece(_) => CallKind::ClaimPiece,
            Self::ReadLeaf(_) => CallKind::ReadLeaf,
        }
    }
}

impl Write {
    /// Converts a single call into a batch item. Returns `None` for other calls and for large writes.
    pub fn of(request: &MetadataRequest) -> Option<Self> {
        match request {
            MetadataRequest::Commit {
                request,
                commit: commit @ CommitRequest::File { chunks, .. },
            } => {
                (chunks.len() <= MAX_COMMIT_CHUNKS).then(|| Self::Commit(*request, commit.clone()))
            }
            MetadataRequest::Store {
                request,
                commit: commit @ CommitRequest::File { chunks, .. },
                annotation,
            } => (chunks.len() <= MAX_COMMIT_CHUNKS)
                .then(|| Self::Store(*request, commit.clone(), annotation.clone())),
            MetadataRequest::StoreVersion {
                request,
                commit: commit @ CommitRequest::File { chunks, .. },
                annotation,
                properties,
            } => (chunks.len() <= MAX_COMMIT_CHUNKS && properties.tags.is_empty()).then(|| {
                Self::StoreVersion(
                    *request,
                    commit.clone(),
                    annotation.clone(),
                    properties.clone(),
                )
            }),
            MetadataRequest::Name {
                command:
                    NameCommand::Purge { .. }
                    | NameCommand::RemoveGuarded { .. }
                    | NameCommand::RenewRetention(..),
                ..
            } => None,
            MetadataRequest::Name { request, command } => {
                Some(Self::Name(*request, command.clone()))
            }
            _ => None,
        }
    }

    /// Converts the item into the equivalent single call.
    ///
    /// # Errors
    ///
    /// Fails with `OutOfBounds` if the write is too large for a batch.
    pub fn into_request(self) -> Result<MetadataRequest, RpcError> {
        if let Self::Commit(_, commit)
        | Self::Store(_, commit, _)
        | Self::StoreVersion(_, commit, ..) = &self
        {
            let (CommitRequest::Part { chunks, .. } | CommitRequest::File { chunks, .. }) = commit;
            check_limit("chunks per commit", chunks.len(), MAX_COMMIT_CHUNKS)?;
        }

        Ok(match self {
            Self::Commit(request, commit) => MetadataRequest::Commit { request, commit },
            Self::Name(request, command) => MetadataRequest::Name { request, command },
            Self::StoreVersion(request, commit, annotation, properties) => {
                MetadataRequest::StoreVersion {
                    request,
                    commit,
                    annotation,
                    properties,
                }
            }
            Self::Store(request, commit, annotation) => MetadataRequest::Store {
                request,
                commit,
                annotation,
            },
        })
    }
}

impl From<MetadataRequest> for Request {
    fn from(request: MetadataRequest) -> Self {
        Self::Metadata(request)
    }
}

impl From<DataRequest> for Request {
    fn from(request: DataRequest) -> Self {
        Self::Data(request)
    }
}

impl Encode for Request {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        match self {
            Self::Metadata(request) => request.encode(encoder),
            Self::Data(request) => request.encode(encoder),
            Self::Granting(request) => (GRANTING_REQUEST_WIRE_TAG, request).encode(encoder),
            Self::Granted(passes, request) => {
                (GRANTED_REQUEST_WIRE_TAG, passes, request).encode(encoder)
            }
            Self::Proven(proof, request) => {
                (PROVEN_REQUEST_WIRE_TAG, proof, request).encode(encoder)
            }
        }
    }
}

impl<C> Decode<C> for Request {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        // Peek at the tag without consuming it, because the chosen decoder reads it again. That
        // decoder also rejects a truncated tag.
        let tag = decoder
            .reader()
            .peek_read(4)
            .and_then(|bytes| bytes.first_chunk());
        match tag.map_or(0, |tag| u32::from_le_bytes(*tag)) {
            GRANTING_REQUEST_WIRE_TAG => {
                Decode::decode(decoder).map(|(_, request): (u32, _)| Self::Granting(request))
            }
            GRANTED_REQUEST_WIRE_TAG => Decode::decode(decoder)
                .map(|(_, passes, request): (u32, _, _)| Self::Granted(passes, request)),
            PROVEN_REQUEST_WIRE_TAG => Decode::decode(decoder)
                .map(|(_, proof, request): (u32, _, _)| Self::Proven(proof, request)),
            tag if tag >= CallKind::Challenge as u32 => {
                DataRequest::decode(decoder).map(Self::Data)
            }
            _ => MetadataRequest::decode(decoder).map(Self::Metadata),
        }
    }
}

impl Encode for DataRequest {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        (self.kind() as u32).encode(encoder)?;
        match self {
            Self::Challenge(request) => request.encode(encoder),
            Self::ListPieces(request) => request.encode(encoder),
            Self::Attest(request) => request.encode(encoder),
            Self::Put(request) => request.encode(encoder),
            Self::ReadPiece(request) => request.encode(encoder),
            Self::CheckPiece(request) => request.encode(encoder),
            Self::PutBatch(request) => request.encode(encoder),
            Self::ReadBatch(request) => request.encode(encoder),
            Self::ClaimPiece(request) => request.encode(encoder),
            Self::ReadLeaf(request) => request.encode(encoder),
        }
    }
}

impl<C> Decode<C> for DataRequest {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let found = u32::decode(decoder)?;
        match CallKind::EVERY
            .iter()
            .copied()
            .find(|kind| *kind as u32 == found)
        {
            Some(CallKind::Challenge) => Decode::decode(decoder).map(Self::Challenge),
            Some(CallKind::ListPieces) => Decode::decode(decoder).map(Self::ListPieces),
            Some(CallKind::Attest) => Decode::decode(decoder).map(Self::Attest),
            Some(CallKind::Put) => Decode::decode(decoder).map(Self::Put),
            Some(CallKind::ReadPiece) => Decode::decode(decoder).map(Self::ReadPiece),
            Some(CallKind::CheckPiece) => Decode::decode(decoder).map(Self::CheckPiece),
            Some(CallKind::PutBatch) => Decode::decode(decoder).map(Self::PutBatch),
            Some(CallKind::ReadBatch) => Decode::decode(decoder).map(Self::ReadBatch),
            Some(CallKind::ClaimPiece) => Decode::decode(decoder).map(Self::ClaimPiece),
            Some(CallKind::ReadLeaf) => Decode::decode(decoder).map(Self::ReadLeaf),
            _ => Err(DecodeError::UnexpectedVariant {
                type_name: "Request",
                allowed: &DATA_REQUEST_TAG_RANGE,
                found,
            }),
        }
    }
}
