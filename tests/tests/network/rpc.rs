//! Tests calls that the CLI never makes: stale replica sets, wrong bytes, and calls beyond a role's
//! permissions.

use std::time::Duration;

use wmall_client::{Client, ClientConfig, PutOptions};
use wmall_devnet::{InProcess, UpOptions};
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::health::health;
use wmall_proto::ids::to_hex;
use wmall_proto::rpc::{
    Ack, AttestRequest, CallKind, CheckRequest, DataRequest, DiskHeartbeat, DiskRegistration,
    Heartbeat, MetadataRequest, PieceCheck, PutRequest, ReadRequest, RegisteredDisk, Registration,
    Request, Response,
};
use wmall_proto::status::ProcessFacts;
use wmall_proto::{
    ChunkId, DiskId, ErrorCode, Incarnation, NodeName, PoolId, Release, Role, RpcError, UploadId,
    codec,
};
use wmall_tests::calls;
use wmall_transport::{Endpoint, Identity, Issuer, Target};

const TIMEOUT: Duration = Duration::from_secs(10);

struct InProcessClusterFixture {
    _directory: tempfile::TempDir,
    cluster: InProcess,
    store: Client,
}

async fn start_in_process_cluster() -> InProcessClusterFixture {
    let directory = tempfile::tempdir().unwrap();
    let mut options = UpOptions {
        metadata: 1,
        data: 3,
        ..UpOptions::default()
    };
    // These tests read pieces that belong to no file, for which there are no grants.
    options.settings.first_feature_level = Some(wmall_proto::release::GRANTS - 1);

    let cluster = InProcess::up(&directory.path().join("net"), &options)
        .await
        .unwrap();
    let store = cluster.connect().await.unwrap();
    InProcessClusterFixture {
        _directory: directory,
        cluster,
        store,
    }
}

impl InProcessClusterFixture {
    fn endpoint(&self, identity: &str) -> Endpoint {
        let directory = self.cluster.layout().root().join(identity);
        Endpoint::client(&Identity::load(&directory).unwrap()).unwrap()
    }

    /// Returns the node in slot 0 of a chunk's replica set, and the replica set's version.
    fn primary_for_chunk(&self, chunk: &ChunkId) -> (Target, u64) {
        let topology = self.store.topology();
        let (_, row) = topology.row_of(PoolId(1), chunk).unwrap();
        let node = topology.node_of(row.slots[0]).unwrap();
        (Target::data(&node.name, &node.address), row.version)
    }
}

fn put_request(chunk: ChunkId, length: u32, row_version: u64) -> PutRequest {
    let upload = UploadId::new(wmall_runtime::clock::now_ms(), [3; 10]);
    PutRequest {
        upload,
        pool: PoolId(1),
        chunk,
        length,
        row_version,
        slot: 0,
        relay: vec![],
        ack: Ack::Quorum,
        shard: None,
    }
}

/// Returns a request for a chunk's whole piece, from any disk of the node.
fn whole_piece_request(chunk: ChunkId) -> ReadRequest {
    ReadRequest {
        pool: PoolId(1),
        chunk,
        disk: None,
        slot: None,
        offset: 0,
        length: u32::MAX,
    }
}

async fn put(
    endpoint: &Endpoint,
    target: &Target,
    request: PutRequest,
    bytes: &[u8],
) -> Result<Response, RpcError> {
    let mut call = endpoint
        .open(target, &DataRequest::Put(request).into(), TIMEOUT)
        .await?;
    let _ = call.write(bytes.to_vec().into()).await;
    Ok(call.finish().await?.response)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn data_node_rejects_invalid_puts() {
    let fixture = start_in_process_cluster().await;
    let client = fixture.endpoint("identities/client");
    let content = b"some bytes of a block".repeat(100);
    let chunk = ChunkId::of(&content);
    let length = content.len() as u32;
    let (target, version) = fixture.primary_for_chunk(&chunk);
    let code = |answer: Result<Response, RpcError>| answer.map(|_| ()).map_err(|e| e.code);

    let stale = put(
        &client,
        &target,
        put_request(chunk, length, version - 1),
        &content,
    )
    .await;
    assert_eq!(code(stale), Err(ErrorCode::StaleRow));

    let future = put(
        &client,
        &target,
        put_request(chunk, length, version + 1),
        &content,
    )
    .await;
    assert_eq!(code(future), Err(ErrorCode::StaleRow));

    let wrong = put(
        &client,
        &target,
        put_request(chunk, length, version),
        &vec![1; content.len()],
    )
    .await;
    assert_eq!(code(wrong), Err(ErrorCode::HashMismatch));

    let short = put(
        &client,
        &target,
        put_request(chunk, length, version),
        &content[1..],
    )
    .await;
    assert_eq!(code(short), Err(ErrorCode::BadRequest));

    let long = put(
        &client,
        &target,
        put_request(chunk, length - 1, version),
        &content,
    )
    .await;
    assert_eq!(code(long), Err(ErrorCode::BadRequest));

    let huge = put(
        &client,
        &target,
        put_request(chunk, u32::MAX, version),
        &content,
    )
    .await;
    assert_eq!(code(huge), Err(ErrorCode::OutOfBounds));

    let mut wrong_slot = put_request(chunk, length, version);
    wrong_slot.slot = 1;
    assert_eq!(
        code(put(&client, &target, wrong_slot, &content).await),
        Err(ErrorCode::StaleRow)
    );

    let read = DataRequest::ReadPiece(whole_piece_request(chunk)).into();
    let refused = client.call(&target, &read, TIMEOUT).await;
    assert_eq!(
        code(refused),
        Err(ErrorCode::NotFound),
        "nothing was kept of all that"
    );

    let valid = put(
        &client,
        &target,
        put_request(chunk, length, version),
        &content,
    )
    .await;
    assert!(matches!(valid, Ok(Response::Put(outcome)) if outcome.receipts.len() == 1));

    let read = ReadRequest {
        offset: length + 1,
        length: 1,
        ..whole_piece_request(chunk)
    };
    let beyond = client
        .call(&target, &DataRequest::ReadPiece(read).into(), TIMEOUT)
        .await;
    assert_eq!(code(beyond), Err(ErrorCode::RangeOutOfBounds));

    fixture.cluster.down().await;
}

/// A request that names a disk must be served from that disk. If a node could substitute another disk's
/// piece, corruption on the named disk would go unnoticed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn piece_is_served_only_from_named_disk() {
    let fixture = start_in_process_cluster().await;
    let content = b"on one disk and no other".repeat(100);
    let options = PutOptions {
        ack: Ack::All,
        ..PutOptions::default()
    };
    fixture
        .store
        .put(&mut content.as_slice(), &options)
        .await
        .unwrap();

    let chunk = ChunkId::of(&content);
    let (target, _) = fixture.primary_for_chunk(&chunk);
    let topology = fixture.store.topology();
    let (_, row) = topology.row_of(PoolId(1), &chunk).unwrap();
    let client = fixture.endpoint("identities/client");
    let pool = PoolId(1);
    let calls = |disk: DiskId| {
        let attest = AttestRequest {
            disk,
            slot: 2,
            pool,
            chunk,
            nonce: [5; 16],
        };
        let check = CheckRequest {
            pool,
            chunk,
            disk: Some(disk),
            slot: None,
            digest: None,
        };
        let read = ReadRequest {
            disk: Some(disk),
            ..whole_piece_request(chunk)
        };
        [
            DataRequest::Attest(attest),
            DataRequest::CheckPiece(check),
            DataRequest::ReadPiece(read),
        ]
        .map(Request::from)
    };

    let own_disk_calls = calls(row.slots[0]);
    let [attest, check, read] = own_disk_calls
        .each_ref()
        .map(|call| client.call(&target, call, TIMEOUT));
    let Ok(Response::Attested(signed)) = attest.await else {
        panic!("it has it")
    };
    assert_eq!(
        (signed.attestation.disk, signed.attestation.slot),
        (row.slots[0], 2),
        "a copy is as good in any"
    );
    assert!(matches!(
        check.await,
        Ok(Response::Checked(PieceCheck::Good))
    ));
    assert!(matches!(read.await, Ok(Response::Piece { .. })));

    let foreign_disk_calls = calls(row.slots[1]);
    let [attest, check, read] = foreign_disk_calls
        .each_ref()
        .map(|call| client.call(&target, call, TIMEOUT));
    assert_eq!(attest.await.map_err(|e| e.code), Err(ErrorCode::NotFound));
    assert!(matches!(
        check.await,
        Ok(Response::Checked(PieceCheck::Absent))
    ));
    assert_eq!(read.await.map_err(|e| e.code), Err(ErrorCode::NotFound));

    fixture.cluster.down().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn forged_shards_are_rejected() {
    let fixture = start_in_process_cluster().await;
    let name = "rs".parse().unwrap();
    let scheme = "rs:2+1".parse().unwrap();
    fixture.store.create_pool(name, scheme, 0).await.unwrap();
    let content = b"a chunk of two halves and a sum.".repeat(64);
    let options = PutOptions {
        scheme: Some(scheme),
        ack: Ack::All,
        ..PutOptions::default()
    };
    let put_before = fixture
        .store
        .put(&mut content.as_slice(), &options)
        .await
        .unwrap();

    let chunk = ChunkId::of(&content);
    let topology = fixture.store.topology();
    let pool = topology.pool_named(&"rs".parse().unwrap()).unwrap().id;
    let (_, row) = topology.row_of(pool, &chunk).unwrap();
    let node = topology.node_of(row.slots[0]).unwrap();
    let target = Target::data(&node.name, &node.address);

    let forged = vec![7u8; content.len() / 2];
    let digest = *blake3::hash(&forged).as_bytes();
    let shard = Some(wmall_proto::chunk::Shard {
        digest,
        chunk_length: content.len() as u32,
    });
    let request = |shard| PutRequest {
        pool,
        shard,
        ..put_request(chunk, forged.len() as u32, row.version)
    };
    let code = |answer: Result<Response, RpcError>| answer.map(|_| ()).map_err(|e| e.code);

    // A client may not supply shards at all.
    let client = fixture.endpoint("identities/client");
    assert_eq!(
        code(put(&client, &target, request(shard), &forged).await),
        Err(ErrorCode::Denied)
    );

    // A data node may send shards, but cannot replace a good shard.
    let other = topology
        .nodes
        .values()
        .find(|n| n.name != node.name)
        .unwrap();
    let data = fixture.endpoint(&format!("nodes/{}/identity", other.name));
    assert_eq!(
        code(put(&data, &target, request(None), &forged).await),
        Err(ErrorCode::BadRequest)
    );
    assert_eq!(
        code(put(&data, &target, request(shard), &forged).await),
        Err(ErrorCode::BadReceipt)
    );

    let wrong_length = shard.map(|s| wmall_proto::chunk::Shard {
        chunk_length: s.chunk_length + 9,
        ..s
    });
    assert_eq!(
        code(put(&data, &target, request(wrong_length), &forged).await),
        Err(ErrorCode::BadRequest)
    );

    let report = fixture
        .store
        .verify(&wmall_client::Source::File(put_before.id), true, None)
        .await
        .unwrap();
    assert!(report.is_good() && report.pieces_absent == 0, "{report:?}");
    fixture.cluster.down().await;
}

/// A data node may still be working from a list of missing pieces that it fetched before the
/// metadata was restored. That list must not close any current repair ticket, whatever Raft log
/// index it carries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn listing_from_another_epoch_closes_no_tickets() {
    let fixture = start_in_process_cluster().await;
    let topology = fixture.store.topology();
    let disk = topology.disks.values().next().unwrap();
    let root = fixture.cluster.layout().root().to_path_buf();
    let issuer = Issuer::load(&root.join("ca")).unwrap();

    // Act as the node that owns the disk.
    let directory = root.join("listing");
    issuer
        .issue(&directory, Role::Data, &disk.node, Duration::from_secs(600))
        .unwrap();
    let endpoint = Endpoint::client(&Identity::load(&directory).unwrap()).unwrap();
    let client = ClientConfig::load(&fixture.cluster.layout().client()).unwrap();
    let metadata = &client.metadata[0];
    let target = Target {
        role: Role::Metadata,
        node: metadata.name.clone(),
        address: metadata.address.clone(),
    };

    let list = MetadataRequest::ListMissing {
        disk: disk.id,
        groups: vec![],
        exclude: vec![],
        after: None,
    };
    let Ok(Response::Missing { epoch, as_of, .. }) =
        endpoint.call(&target, &list.into(), TIMEOUT).await
    else {
        panic!("it may ask for its own");
    };

    let close = |epoch| {
        let disk = disk.id;
        let receipts = vec![];
        let clean = vec![];
        Request::from(MetadataRequest::CloseTickets {
            disk,
            receipts,
            clean,
            as_of,
            epoch,
        })
    };
    let other = endpoint.call(&target, &close(epoch + 1), TIMEOUT).await;
    assert_eq!(
        other.map_err(|e| e.code),
        Err(ErrorCode::PreconditionFailed)
    );

    let own = endpoint.call(&target, &close(epoch), TIMEOUT).await;
    assert!(own.is_ok(), "{own:?}");

    endpoint.close().await;
    fixture.cluster.down().await;
}

/// Consecutive releases run side by side, so the wire format must stay stable. New requests, responses and
/// error codes are appended to their enums, and a new field requires a new protocol version.
#[test]
fn rpc_wire_format_is_stable() {
    let mut lines = String::new();
    for request in calls::sample_requests(1_700_000_000_000) {
        let bytes = codec::encode(&request);
        let kind = request.kind();
        assert_eq!(bytes[..4], (kind as u32).to_le_bytes(), "{request:?}");
        lines += &format!("call {} {}\n", kind.as_str(), to_hex(&bytes));
        assert_eq!(codec::decode::<Request>(&bytes), Ok(request));
    }

    for answer in calls::sample_responses() {
        let bytes = codec::encode(&answer);
        let name = format!("{answer:?}");
        let name = name
            .split(|c: char| !c.is_alphanumeric())
            .next()
            .unwrap_or_default();
        lines += &format!("answer {name} {}\n", to_hex(&bytes));
        assert_eq!(codec::decode::<Response>(&bytes), Ok(answer));
    }

    let known = include_str!("../../data/wire.txt");
    assert!(
        lines == known,
        "tests/data/wire.txt has other bytes than these:\n{lines}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn every_call_follows_the_role_permission_table() {
    let fixture = start_in_process_cluster().await;
    let root = fixture.cluster.layout().root().to_path_buf();
    let issuer = Issuer::load(&root.join("ca")).unwrap();
    let topology = fixture.store.topology();
    let data = topology.nodes.values().next().unwrap();
    let client = ClientConfig::load(&fixture.cluster.layout().client()).unwrap();
    let metadata = &client.metadata[0];
    let nodes = [
        Target::data(&data.name, &data.address),
        Target {
            role: Role::Metadata,
            node: metadata.name.clone(),
            address: metadata.address.clone(),
        },
    ];

    for &role in Role::EVERY {
        // Use a new name, to test what any principal with this role may do, not what a particular node may.
        let directory = root.join(format!("matrix-{role}"));
        let name = NodeName::new("matrix").unwrap();
        issuer
            .issue(&directory, role, &name, Duration::from_secs(600))
            .unwrap();
        let endpoint = Endpoint::client(&Identity::load(&directory).unwrap()).unwrap();

        for target in &nodes {
            for request in calls::sample_requests(wmall_runtime::clock::now_ms()) {
                let answer = endpoint.call(target, &request, TIMEOUT).await;
                let by_role =
                    |e: &RpcError| e.code == ErrorCode::Denied && e.reason.contains("may not call");
                let denied = answer.as_ref().err().is_some_and(by_role);
                let kind = request.kind();
                let case = format!("{role} calls {} of {}", kind.as_str(), target.node);
                assert_eq!(denied, !role.may_call(kind), "{case}: {answer:?}");

                // A call that the role permits still must not allow impersonation, bypass a scope, or crash
                // the node.
                let code = answer.as_ref().err().map(|e| e.code);
                assert_ne!(code, Some(ErrorCode::Internal), "{case}: {answer:?}");
                assert_ne!(code, Some(ErrorCode::Unreachable), "{case}: {answer:?}");
                if role == Role::Data && matches!(kind, CallKind::Register | CallKind::Heartbeat) {
                    let expected = if *target == nodes[1] {
                        ErrorCode::Denied
                    } else {
                        ErrorCode::BadRequest
                    };
                    assert_eq!(code, Some(expected), "{case}: {answer:?}");
                }
            }
        }
        endpoint.close().await;
    }

    // The client rejects a node whose certificate has a different name than expected.
    let client = fixture.endpoint("identities/client");
    let data_9 = NodeName::new("data-9").unwrap();
    let wrong = Target {
        role: Role::Data,
        node: data_9,
        address: data.address.clone(),
    };
    let answer = client
        .call(&wrong, &MetadataRequest::Status.into(), TIMEOUT)
        .await;
    assert_eq!(answer.unwrap_err().code, ErrorCode::Denied);

    // The client also rejects a node with the right name but the wrong role.
    let disguised = Target {
        role: Role::Metadata,
        node: data.name.clone(),
        address: data.address.clone(),
    };
    let answer = client
        .call(&disguised, &MetadataRequest::Status.into(), TIMEOUT)
        .await;
    assert_eq!(answer.unwrap_err().code, ErrorCode::Denied);

    fixture.cluster.down().await;
}

/// A hostile data node with a valid certificate registers arbitrary disks, weights and zones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn hostile_registrations_are_bounded() {
    let fixture = start_in_process_cluster().await;
    let root = fixture.cluster.layout().root().to_path_buf();
    let issuer = Issuer::load(&root.join("ca")).unwrap();
    let name = NodeName::new("hostile").unwrap();
    let directory = root.join("hostile");
    issuer
        .issue(&directory, Role::Data, &name, Duration::from_secs(600))
        .unwrap();
    let endpoint = Endpoint::client(&Identity::load(&directory).unwrap()).unwrap();
    let client = ClientConfig::load(&fixture.cluster.layout().client()).unwrap();
    let metadata = &client.metadata[0];
    let leader = Target {
        role: Role::Metadata,
        node: metadata.name.clone(),
        address: metadata.address.clone(),
    };

    let mut registered = Vec::new();
    let mut refused = 0;
    for round in 0..8u8 {
        let disk = |i: u8| DiskRegistration {
            name: NodeName::new(format!("d-{round}-{i}")).unwrap(),
            weight: 1_000_000,
            max_bytes: 1,
            incarnation: Incarnation([round * 16 + i; 16]),
            public_key: [round; 32],
            starts: 1,
            end: (0, 0),
        };
        let registration = Registration {
            node: name.clone(),
            zone: format!("zone-{round}").parse().unwrap(),
            address: "127.0.0.1:1".parse().unwrap(),
            process: [9; 16],
            release: Release::own(),
            disks: (0..16).map(disk).collect(),
        };

        match endpoint
            .call(
                &leader,
                &MetadataRequest::Register(registration).into(),
                TIMEOUT,
            )
            .await
        {
            Ok(Response::Registered(disks)) => registered.extend(disks),
            Err(error) => {
                assert_eq!(error.code, ErrorCode::OutOfBounds, "{error:?}");
                refused += 1;
            }
            other => panic!("{other:?}"),
        }
    }

    assert_eq!(
        (registered.len(), refused),
        (64, 4),
        "as many disks as a node may have"
    );

    let full = |disk: &RegisteredDisk| DiskHeartbeat {
        disk: disk.id,
        incarnation: Incarnation([0; 16]),
        used_bytes: u64::MAX,
        segment_bytes: u64::MAX,
        dead_bytes: u64::MAX,
        reserved_bytes: u64::MAX,
        capacity_bytes: u64::MAX,
        pieces: u64::MAX,
        end: (0, 0),
        writable: false,
        failed: false,
        delay_ms: 0,
        fenced_before_ms: 0,
        scrub_late_ms: 0,
    };
    let heartbeat = Heartbeat {
        node: name.clone(),
        process: [9; 16],
        now_ms: u64::MAX,
        facts: ProcessFacts::default(),
        disks: registered.iter().map(full).collect(),
        topology: 0,
        topology_epoch: 0,
        feed: u64::MAX,
        feed_epoch: 0,
    };

    endpoint
        .call(
            &leader,
            &MetadataRequest::Heartbeat(heartbeat).into(),
            TIMEOUT,
        )
        .await
        .unwrap();

    let status = fixture.store.status().await.unwrap();
    assert_eq!(status.capacity.level, CapacityLevel::Safe);
    let hostile = status.nodes.iter().find(|n| n.name == name).unwrap();
    let weight: u32 = hostile.disks.iter().map(|d| d.weight).sum();
    assert!(
        weight <= 300,
        "three times what others have, and not {weight}"
    );
    assert!(hostile.waiting_zone.is_some());
    assert!(
        health(&status)
            .iter()
            .any(|finding| finding.code == "LAYOUT_WAITING")
    );

    let content = wmall_tests::seeded_bytes(5, 3 << 20);
    let put = fixture
        .store
        .put(&mut content.as_slice(), &PutOptions::default())
        .await;
    assert!(put.is_ok(), "{put:?}");

    endpoint.close().await;
    fixture.cluster.down().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn dropped_put_leaves_no_file_and_retry_succeeds() {
    let fixture = start_in_process_cluster().await;
    let content = wmall_tests::seeded_bytes(8, 30 << 20);
    for ms in [1, 5, 20, 60] {
        let mut reader = content.as_slice();
        let options = PutOptions::default();
        let put = fixture.store.put(&mut reader, &options);
        let cut = tokio::time::timeout(Duration::from_millis(ms), put).await;
        if cut.is_err() {
            assert_eq!(
                fixture.store.status().await.unwrap().files,
                0,
                "cut after {ms} ms"
            );
        } else {
            break;
        }
    }

    let summary = fixture
        .store
        .put(&mut content.as_slice(), &PutOptions::default())
        .await
        .unwrap();
    let report = fixture
        .store
        .verify(&wmall_client::Source::File(summary.id), true, None)
        .await
        .unwrap();
    assert!(report.is_good(), "{report:?}");
    fixture.cluster.down().await;
}
