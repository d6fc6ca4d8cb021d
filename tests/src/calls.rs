//! Sample requests and responses of every kind, for tests of role permissions and of the wire format.

use wmall_proto::access_key::{KeyGrant, KeyId, Secret};
use wmall_proto::attestation::{Attestation, SignedAttestation};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::challenge::{Challenge, ChallengeAnswer, SliceProof};
use wmall_proto::feed::{FeedPage, PiecesKnown};
use wmall_proto::health::GatewayStatus;
use wmall_proto::identity::Actor;
use wmall_proto::join::IssuedCertificate;
use wmall_proto::range::{Range, RangeClaim, RangeSum, RangeVerdict};
use wmall_proto::rpc::batch::{Write, Written};
use wmall_proto::rpc::{
    Ack, AttestRequest, CallKind, CheckRequest, CommitOutcome, CommitRequest, DataRequest,
    Heartbeat, HeartbeatReply, ListRequest, MemberCommand, MemberReport, MetadataRequest,
    NameCommand, PieceCheck, PiecePage, PutOutcome, PutRequest, Query, QueryReply, RaftAnswer,
    RaftCall, RaftRequest, RaftResponse, ReadRequest, RegisteredDisk, Registration, Request,
    Response, TopologyReply, UserCommand,
};
use wmall_proto::status::{ProcessFacts, ProcessReport};
use wmall_proto::volume::MemberVolumes;
use wmall_proto::{
    ChunkId, DiskId, ErrorCode, FileId, Incarnation, NodeName, PoolId, Release, RequestId, Role,
    RpcError, UploadId,
};

fn sample_release() -> Release {
    Release {
        version: "0.1.0".into(),
        oldest_level: 1,
        newest_level: 2,
    }
}

/// Returns one minimal request of every kind, with IDs stamped `now_ms`.
pub fn sample_requests(now_ms: u64) -> Vec<Request> {
    let pool = PoolId(1);
    let chunk = ChunkId([0; 32]);
    let disk = DiskId(1);
    let request = RequestId::new(now_ms, [9; 10]);
    let name = NodeName::new("nobody").unwrap();
    let commit = CommitRequest::Part {
        upload: UploadId([0; 16]),
        pool,
        part: 0,
        bucket: None,
        chunks: vec![],
        ack: Ack::All,
    };
    let heartbeat = Heartbeat {
        node: name.clone(),
        process: [0; 16],
        now_ms: 0,
        facts: ProcessFacts::default(),
        disks: vec![],
        topology: 0,
        topology_epoch: 0,
        feed: 0,
        feed_epoch: 0,
    };
    let address = "127.0.0.1:1".parse().unwrap();
    let zone = "z".parse().unwrap();

    let metadata = [
        MetadataRequest::Raft(RaftCall {
            from: 9,
            incarnation: Incarnation([9; 16]),
            to: None,
            acknowledged: Vec::new(),
            message: RaftRequest::Vote(Vec::new()),
        }),
        MetadataRequest::GetTopology { known: u64::MAX },
        MetadataRequest::Read {
            linearizable: false,
            query: Query::Chunk(chunk),
        },
        MetadataRequest::Status,
        MetadataRequest::Commit {
            request,
            commit: commit.clone(),
        },
        MetadataRequest::Name {
            request,
            command: NameCommand::Repin(FileId([0; 32])),
        },
        MetadataRequest::Administer {
            request,
            command: UserCommand::RemoveBucket {
                name: "none".parse().unwrap(),
                purge: true,
            },
        },
        MetadataRequest::Member(MemberCommand::Remove { id: 99 }),
        MetadataRequest::Snapshot { local: false },
        MetadataRequest::Renew { csr: vec![] },
        MetadataRequest::Issuer,
        MetadataRequest::JoinAddress,
        MetadataRequest::ListSnapshots,
        MetadataRequest::Register(Registration {
            node: name,
            zone,
            address,
            process: [0; 16],
            release: sample_release(),
            disks: vec![],
        }),
        MetadataRequest::Heartbeat(heartbeat),
        MetadataRequest::CloseTickets {
            disk,
            receipts: vec![],
            clean: vec![],
            as_of: 0,
            epoch: 0,
        },
        MetadataRequest::ListMissing {
            disk,
            groups: vec![],
            exclude: vec![],
            after: None,
        },
        MetadataRequest::CheckCommitted {
            disk,
            chunks: vec![],
        },
        MetadataRequest::ReportBad {
            disk,
            chunks: vec![],
            doubted: vec![],
        },
        MetadataRequest::ReportLoss { disk },
        MetadataRequest::CheckRange(RangeClaim {
            disk,
            range: Range {
                pool,
                low: chunk,
                high: chunk,
            },
            feed: 0,
            sum: RangeSum::default(),
        }),
        MetadataRequest::OpenDashboard,
        MetadataRequest::Report,
        MetadataRequest::ChangeSetting {
            key: "a.b".into(),
            value: "c".into(),
        },
        MetadataRequest::WriteBatch(vec![Write::Name(
            request,
            NameCommand::Repin(FileId([0; 32])),
        )]),
        MetadataRequest::Resolve(vec![("none".parse().unwrap(), "n".parse().unwrap())]),
        MetadataRequest::ActFor {
            key: None,
            request: vec![],
        },
        MetadataRequest::LookUpKey(KeyId([1; 9])),
        MetadataRequest::Store {
            request,
            commit: commit.clone(),
            annotation: (Purpose::Object, Attributes::default()),
        },
        MetadataRequest::GatewayBeat(None),
        MetadataRequest::Gateways,
        MetadataRequest::GrantKey {
            linearizable: false,
        },
    ];

    let put = PutRequest {
        upload: UploadId::new(now_ms, [3; 10]),
        pool,
        chunk,
        length: 0,
        row_version: u64::MAX,
        slot: 0,
        relay: vec![],
        ack: Ack::Quorum,
        shard: None,
    };
    let read = ReadRequest {
        pool,
        chunk,
        disk: None,
        slot: None,
        offset: 0,
        length: 1,
    };

    let data = [
        DataRequest::Challenge(Challenge {
            disk,
            pool,
            chunk,
            slot: 0,
            leaf: 0,
            nonce: [0; 16],
        }),
        DataRequest::ListPieces(ListRequest {
            disk: 0,
            after: None,
        }),
        DataRequest::Attest(AttestRequest {
            disk: DiskId(1),
            slot: 0,
            pool,
            chunk,
            nonce: [0; 16],
        }),
        DataRequest::Put(put.clone()),
        DataRequest::ReadPiece(read.clone()),
        DataRequest::CheckPiece(CheckRequest {
            pool,
            chunk,
            disk: None,
            slot: None,
            digest: None,
        }),
        DataRequest::PutBatch(vec![put.clone()]),
        DataRequest::ReadBatch(vec![read.clone()]),
        DataRequest::ClaimPiece(put),
        DataRequest::ReadLeaf(read),
    ];

    let mut all = Vec::from(metadata.map(Request::from));
    all.extend(data.map(Request::from));

    let level_7 = [
        MetadataRequest::Network,
        MetadataRequest::Probe(vec![]),
        MetadataRequest::StoreVersion {
            request,
            commit,
            annotation: (Purpose::Object, Attributes::default()),
            properties: Box::default(),
        },
        MetadataRequest::ReportTraffic(Default::default()),
    ];
    all.extend(level_7.map(Request::from));

    let kinds: Vec<CallKind> = all.iter().map(Request::kind).collect();
    assert_eq!(kinds, CallKind::EVERY, "one of each");
    all
}

/// Returns one minimal response of every kind.
pub fn sample_responses() -> Vec<Response> {
    let pool = PoolId(1);
    let chunk = ChunkId([1; 32]);
    let disk = DiskId(1);
    let incarnation = Incarnation([9; 16]);
    let topology = || TopologyReply {
        topology: None,
        suspects: None,
        now_ms: 1,
    };
    let attestation = Attestation {
        disk,
        incarnation,
        nonce: [7; 16],
        pool,
        chunk,
        slot: 2,
        length: 3,
    };
    let attested = || SignedAttestation {
        attestation,
        signature: [5; 64],
    };
    let report = MemberReport {
        backup: None,
        release: sample_release(),
        facts: ProcessFacts::default(),
    };

    vec![
        Response::Raft(RaftAnswer {
            incarnation,
            now_ms: 1,
            volumes: MemberVolumes {
                data: None,
                backup: None,
            },
            report,
            message: RaftResponse::Hello(None),
        }),
        Response::Topology(topology()),
        Response::Read(QueryReply::Jobs(vec![])),
        Response::Status(Box::default()),
        Response::Committed(CommitOutcome {
            index: 1,
            new_file: true,
            tickets: 2,
        }),
        Response::NeedChunks(vec![chunk]),
        Response::Done,
        Response::Snapshot { length: 1 },
        Response::Renewed(IssuedCertificate {
            certificate: vec![1],
            issuer: vec![2],
            ca: vec![3],
        }),
        Response::Issuer {
            certificate: "a".into(),
            key: "b".into(),
        },
        Response::JoinAddress(None),
        Response::Snapshots(vec![]),
        Response::Registered(vec![RegisteredDisk {
            id: disk,
            starts: 1,
        }]),
        Response::Heartbeat(HeartbeatReply {
            topology: topology(),
            changes: None,
            feed: FeedPage::Items {
                position: 1,
                items: vec![],
                more: false,
            },
            feed_epoch: 2,
            work: vec![disk],
            level: CapacityLevel::Warning,
            upload_grace_ms: 3,
        }),
        Response::Missing {
            pieces: vec![],
            next: None,
            groups: vec![],
            dirty: vec![],
            epoch: 1,
            as_of: 2,
        },
        Response::Job(1),
        Response::Range(RangeVerdict::Differs),
        Response::Challenged(ChallengeAnswer {
            attested: attested(),
            piece_length: 1,
            proof: SliceProof {
                bytes: vec![1],
                siblings: vec![],
            },
        }),
        Response::PiecesKnown(PiecesKnown {
            committed: vec![],
            fenced_before_ms: 1,
            deletion_held: true,
        }),
        Response::Put(PutOutcome {
            receipts: vec![],
            failures: vec![],
        }),
        Response::Piece {
            length: 1,
            piece_length: 2,
        },
        Response::Checked(PieceCheck::Bad),
        Response::Pieces(PiecePage {
            incarnation,
            pieces: vec![],
            next: None,
            disks: 1,
        }),
        Response::Attested(attested()),
        Response::Dashboard(Some("a".into())),
        Response::Report(Box::new(ProcessReport {
            settings: "a".into(),
            metrics: "b".into(),
            log: "c".into(),
        })),
        Response::Revoked(Actor {
            role: Role::Viewer,
            name: NodeName::new("a").unwrap(),
        }),
        Response::Written(vec![
            Ok(Written::Done),
            Ok(Written::NeedChunks(vec![chunk])),
        ]),
        Response::Resolved(vec![Err(RpcError::new(ErrorCode::NotFound, "a"))]),
        Response::PutBatch(vec![Ok(PutOutcome {
            receipts: vec![],
            failures: vec![],
        })]),
        Response::ReadBatch(vec![Ok(1)]),
        Response::Key(KeyGrant {
            user: NodeName::new("a").unwrap(),
            scopes: vec![],
            secret: Secret([2; 20]),
        }),
        Response::Leaf(SliceProof {
            bytes: vec![1],
            siblings: vec![],
        }),
        Response::Gateways(vec![GatewayStatus {
            name: NodeName::new("a").unwrap(),
            silent_ms: 1,
            report: Some(Default::default()),
        }]),
        Response::Network(Default::default()),
        Response::Probed(vec![None]),
    ]
}
