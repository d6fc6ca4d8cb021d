//! The items that `11ddd0a` exported to applications. It must keep compiling unchanged.

mod client {
    use wmall_client::{
        Acknowledged, Audited, BeforeCommit, CHAIN_PROMISES, ChainAccess, ChainClient, ChainConfig,
        ChainError, ChainPromise, Client, ClientConfig, ClientError, Download, Following, IngestedFile,
        Progress, PutOptions, PutSummary, Source, VerifyReport, VerifyTrouble, chain_health, finding_codes,
        harm_of_stop,
    };
}
mod proto {
    use wmall_proto::{
        ALPN, Address, BucketName, ChunkId, DiskId, ErrorCode, FileId, Incarnation, MetadataAddress,
        NodeName, ObjectName, PROTOCOL_VERSION, PgId, PgRow, Pool, PoolId, PoolName, Receipt, Release,
        RequestId, Role, RpcError, Scheme, TRACED_ALPN, Topology, UploadId, ZoneName,
    };
}
mod proto_access {
    use wmall_proto::access::Role;
}
mod proto_address {
    use wmall_proto::address::{Address, AddressError, Host, MetadataAddress};
}
mod proto_attestation {
    use wmall_proto::attestation::{Attestation, BadAttestation, SignedAttestation};
}
mod proto_batch_signature {
    use wmall_proto::batch_signature::{BatchSignature, MAX_BATCH, Sibling, SignedRoot, Signer};
}
mod proto_capacity {
    use wmall_proto::capacity::{
        CapacityLevel, CapacityPlan, CapacityReport, Crossing, Forecast, Loss, NewNodes, PeerAdvice,
        PlannedCapacity, UsageSample,
    };
}
mod proto_challenge {
    use wmall_proto::challenge::{Challenge, ChallengeAnswer, LEAF, SliceProof};
}
mod proto_chunk {
    use wmall_proto::chunk::{
        ChunkCommit, ChunkRecord, ChunkView, Condemned, DEFAULT_CHUNK_SIZE, MAX_CHUNK_SIZE,
        MAX_CHUNKS_PER_COMMIT, MAX_PIECES_PER_COMMIT, MIN_CHUNK_SIZE, MissingPiece, PieceDigest, PieceState,
        PieceView, Shard, Ticket, TicketReason, UNKNOWN_DIGEST,
    };
}
mod proto_clock {
    use wmall_proto::clock::{
        ANSWERS_KEPT_MS, CATCH_UP_RATE, CLOCK_SLACK_MS, LONGEST_RETRY_MS, REQUEST_SKEW_MS, UPLOAD_SKEW_MS,
    };
}
mod proto_codec {
    use wmall_proto::codec::{
        CodecError, MAX_MESSAGE, TRACED, check_frame_length, decode, encode, encode_frame,
    };
}
mod proto_durability {
    use wmall_proto::durability::Promised;
}
mod proto_error {
    use wmall_proto::error::{ErrorCode, RpcError};
}
mod proto_event {
    use wmall_proto::event::{Event, EventKind, MAX_EVENTS};
}
mod proto_exact {
    use wmall_proto::exact::lower;
}
mod proto_feed {
    use wmall_proto::feed::{FeedItem, FeedPage, PiecesKnown, PoolChunk};
}
mod proto_file {
    use wmall_proto::file::{FilePage, FileRecord, ObjectEntry, ObjectRecord, Pin, TrashEntry, TrashRecord};
}
mod proto_grade {
    use wmall_proto::grade::{Grade, GradeCounts, GradesOf, GradesView};
}
mod proto_health {
    use wmall_proto::health::{
        CODES, Finding, Promise, Severity, TABLE, health, health_with, heard, span, worst,
    };
}
mod proto_identity {
    use wmall_proto::identity::{
        Access, Actor, AuditRecord, LONGEST_LIFE_MS, MAX_SCOPES, Revocation, Scope, TokenId, TokenRecord,
        User,
    };
}
mod proto_ids {
    use wmall_proto::ids::{ClusterId, DiskId, IdPage, ParseIdError, PoolId, parse_hex, to_hex};
}
mod proto_job {
    use wmall_proto::job::{Job, JobChange, JobKind, JobState, JobView, MAX_JOBS, Operation};
}
mod proto_join {
    use wmall_proto::join::{
        IssuedCertificate, JOIN_ALPN, JoinAddress, JoinReply, JoinRequest, JoinToken, MAX_JOIN_MESSAGE,
        TokenError,
    };
}
mod proto_layout {
    use wmall_proto::layout::{LayoutChange, LayoutDisk, LayoutDraft, LayoutView, MAX_WEIGHT, is_weight};
}
mod proto_names {
    use wmall_proto::names::NameError;
}
mod proto_node_or_disk {
    use wmall_proto::node_or_disk::NodeOrDisk;
}
mod proto_pg {
    use wmall_proto::pg::{
        DEFAULT_PG_BITS, MAX_PG_BITS, MAX_SOURCES, PgId, PgKey, PgRow, Source, UNVERIFIED,
    };
}
mod proto_pool {
    use wmall_proto::pool::{Bucket, BucketChange, BucketRules, DEFAULT_UNDELETE_MS, Pool};
}
mod proto_range {
    use wmall_proto::range::{LISTED, PARTS, Range, RangeClaim, RangeSum, RangeVerdict};
}
mod proto_receipt {
    use wmall_proto::receipt::{BadReceipt, MAX_BATCH, Receipt, ReceiptProof, SignedReceipt, sign_together};
}
mod proto_release {
    use wmall_proto::release::{LEVELS, Release, VIEWERS};
}
mod proto_rpc {
    use wmall_proto::rpc::{
        Ack, Acknowledged, AttestRequest, CallKind, CheckRequest, CommitOutcome, CommitRequest, Condition,
        DataRequest, DiskHeartbeat, DiskRegistration, DoubtedPiece, Heartbeat, HeartbeatReply, HeldPiece,
        KnownCluster, ListRequest, MemberCommand, MemberReport, MetadataRequest, NameCommand, PieceCheck,
        PiecePage, PutOutcome, PutRequest, Query, QueryReply, RaftAnswer, RaftCall, RaftRequest,
        RaftResponse, ReadRequest, RegisteredDisk, Registration, Request, Response, SlotFailure,
        SnapshotInfo, TopologyReply, UserCommand,
    };
}
mod proto_rpc_kind {
    use wmall_proto::rpc::kind::CallKind;
}
mod proto_scheme {
    use wmall_proto::scheme::{MAX_COPIES, MAX_WIDTH, Scheme, SchemeError};
}
mod proto_share {
    use wmall_proto::share::{Bounds, Ledger, Refusal, ShareKind, Standing, Taken};
}
mod proto_status {
    use wmall_proto::status::{
        BackupStatus, ClockStatus, CloneStatus, ClusterStatus, DiskStatus, DrainView, MemberStatus, Mute,
        NodeState, NodeStatus, ProcessFacts, ProcessReport, RefusingPool, RepairStatus, StopView,
        WriteStatus,
    };
}
mod proto_topology {
    use wmall_proto::topology::{
        DiskInfo, EncodedMap, MAX_DISKS, MAX_DISKS_PER_NODE, MAX_MOVING, MAX_REVOKED, MAX_ROWS_BYTES,
        MapRest, NodeInfo, PoolTable, Topology, TopologyDelta, row_bytes,
    };
}
mod proto_volume {
    use wmall_proto::volume::{MemberVolumes, VolumeRoom, VolumeStatus, VolumeUse, mebibytes};
}
mod chain_api {
    use wmall_chain_api::{
        AccountView, ApiCode, ArchiveEntry, ArchiveRuleEntry, AssetEntry, BalanceEntry, BlockView, Bytes,
        ChainApiClient, ChainApiServer, ChainFile, CouncilEntry, EntryView, EstimateView, FeeView, FileError,
        GenesisError, GenesisFiles, Hex, HistoryView, HoldingView, KeyFile, ParametersView, PlaceView,
        PredecessorEntry, ProgressView, ProofView, RefusalCode, ReleaseView, ReportView, SealError, SeatView,
        Stage, StatusView, Subject, Submitted, Token, TransactionView, ValidatorsView, openrpc,
        parse_public_key,
    };
}
