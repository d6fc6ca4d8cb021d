//! The items that `2de30fd` exported to applications. It must keep compiling unchanged.

mod client {
    use wmall_client::{
        BeforeCommit, ClientConfig, ClientError, Download, Progress, PutOptions, PutSummary, Source, Store,
        VerifyReport, VerifyTrouble,
    };
}
mod proto {
    use wmall_proto::{
        ALPN, BucketName, ChunkId, DiskId, ErrorCode, FileId, Incarnation, NodeName, ObjectName,
        PROTOCOL_VERSION, PgId, PgRow, Pool, PoolId, PoolName, Receipt, RequestId, Role, RpcError, Scheme,
        Topology, UploadId, ZoneName,
    };
}
mod proto_access {
    use wmall_proto::access::Role;
}
mod proto_capacity {
    use wmall_proto::capacity::{
        CapacityLevel, CapacityReport, Crossing, Forecast, Loss, PeerAdvice, UsageSample,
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
mod proto_codec {
    use wmall_proto::codec::{CodecError, MAX_MESSAGE, check_frame_length, decode, encode, encode_frame};
}
mod proto_error {
    use wmall_proto::error::{ErrorCode, RpcError};
}
mod proto_event {
    use wmall_proto::event::{Event, EventKind, MAX_EVENTS};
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
    use wmall_proto::health::{CODES, Finding, Severity, health, worst};
}
mod proto_identity {
    use wmall_proto::identity::{
        Access, Actor, AuditRecord, MAX_SCOPES, Revocation, Scope, TokenId, TokenRecord, User,
    };
}
mod proto_ids {
    use wmall_proto::ids::{DiskId, IdPage, ParseIdError, PoolId, parse_hex, to_hex};
}
mod proto_job {
    use wmall_proto::job::{Job, JobChange, JobKind, JobState, JobView, MAX_JOBS, Operation, Place};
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
    use wmall_proto::receipt::{
        Attestation, BadReceipt, Receipt, ReceiptProof, SignedAttestation, SignedReceipt,
    };
}
mod proto_rpc {
    use wmall_proto::rpc::{
        Ack, CallKind, CommitOutcome, CommitRequest, Condition, DiskHeartbeat, DiskRegistration, Heartbeat,
        HeartbeatReply, HeldPiece, MemberCommand, NameCommand, PieceCheck, PiecePage, PutOutcome, PutRequest,
        Query, QueryReply, RaftRequest, RaftResponse, ReadRequest, Registration, Request, Response,
        SlotFailure, SnapshotInfo, TopologyReply, UserCommand,
    };
}
mod proto_scheme {
    use wmall_proto::scheme::{MAX_WIDTH, Scheme, SchemeError};
}
mod proto_status {
    use wmall_proto::status::{
        ClusterStatus, DiskStatus, DrainView, MemberStatus, Mute, NodeState, NodeStatus, RepairStatus,
    };
}
mod proto_topology {
    use wmall_proto::topology::{
        ClusterId, DiskInfo, MapChanges, MapRest, MetadataAddress, NodeInfo, PoolTable, Topology,
    };
}
