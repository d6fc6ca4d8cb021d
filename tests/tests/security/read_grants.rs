//! Tests read grants: who gets one, what data nodes accept, and what keeps working.

use std::path::Path;
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use wmall_client::{Client, ClientConfig, PutOptions, Source};
use wmall_manifest::Manifest;
use wmall_proto::chunk::ChunkCommit;
use wmall_proto::grant::{GRANT_TTL_MS, Pass, possession};
use wmall_proto::identity::Actor;
use wmall_proto::rpc::{
    Ack, AttestRequest, CheckRequest, CommitRequest, Condition, DataRequest, MetadataRequest,
    PutRequest, Query, QueryReply, ReadRequest, Request, Response,
};
use wmall_proto::{ChunkId, ErrorCode, FileId, PoolId, RequestId, UploadId};
use wmall_runtime::clock::now_ms;
use wmall_tests::s3::S3Client;
use wmall_tests::{Cluster, seeded_bytes, wait_until};
use wmall_transport::{Endpoint, Identity, Target};

const TIMEOUT: Duration = Duration::from_secs(20);
const FIRST_POOL_ID: PoolId = PoolId(1);

/// One principal's SDK client, and its raw connection.
struct PrincipalClient {
    client: Client,
    endpoint: Endpoint,
    actor: Actor,
    leader: Target,
}

impl PrincipalClient {
    async fn connect(config: &str) -> Self {
        let config = ClientConfig::load(Path::new(config)).unwrap();
        let identity = Identity::load(&config.identity_dir).unwrap();
        let member = &config.metadata[0];
        Self {
            client: Client::connect(&config).await.unwrap(),
            endpoint: Endpoint::client(&identity).unwrap(),
            actor: identity.peer().actor(),
            leader: Target::metadata(&member.name, &member.address),
        }
    }

    async fn new_user(cluster: &Cluster, name: &str, scope: &str) -> Self {
        Self::connect(&cluster.create_user("client", name, &[scope])).await
    }

    async fn call_leader(&self, request: MetadataRequest) -> Result<Response, ErrorCode> {
        self.endpoint
            .call(&self.leader, &request.into(), TIMEOUT)
            .await
            .map_err(|error| error.code)
    }

    /// Requests a read grant from the metadata leader. Returns the `Pass` that authorises reading
    /// the grant's first chunk from a data node.
    async fn request_chunk_read_pass(&self, query: Query) -> Result<Pass, ErrorCode> {
        let response = self
            .call_leader(MetadataRequest::Read {
                linearizable: true,
                query,
            })
            .await?;
        let Response::Read(QueryReply::Grant(Some(grant))) = response else {
            panic!("{response:?}")
        };
        Ok(grant.pass(0).unwrap())
    }

    /// Sends a request to the data node in the chunk's first slot.
    async fn send(&self, chunk: ChunkId, request: Request) -> Result<(), ErrorCode> {
        let topology = self.client.topology();
        let node = topology
            .node_of(topology.row_of(FIRST_POOL_ID, &chunk).unwrap().1.slots[0])
            .unwrap();
        let reply = self
            .endpoint
            .ask(&Target::data(&node.name, &node.address), &request, TIMEOUT)
            .await;
        reply.map(drop).map_err(|error| error.code)
    }

    /// Returns the result of each call that reveals something about a chunk.
    async fn try_every_call(
        &self,
        chunk: ChunkId,
        pass: Option<Pass>,
    ) -> Vec<Result<(), ErrorCode>> {
        let disk = self
            .client
            .topology()
            .row_of(FIRST_POOL_ID, &chunk)
            .unwrap()
            .1
            .slots[0];
        let mut results = Vec::new();
        let read = ReadRequest {
            pool: FIRST_POOL_ID,
            chunk,
            disk: None,
            slot: None,
            offset: 0,
            length: 100,
        };

        for request in [
            DataRequest::ReadPiece(read.clone()),
            DataRequest::ReadLeaf(read.clone()),
            DataRequest::ReadBatch(vec![read]),
            DataRequest::CheckPiece(CheckRequest {
                pool: FIRST_POOL_ID,
                chunk,
                disk: None,
                slot: None,
                digest: None,
            }),
            DataRequest::Attest(AttestRequest {
                disk,
                slot: 0,
                pool: FIRST_POOL_ID,
                chunk,
                nonce: [0; 16],
            }),
        ] {
            results.push(
                self.send(chunk, Request::Granted(Vec::from_iter(pass), request))
                    .await,
            );
        }
        results
    }

    /// Waits until every data node denies this caller a read of the chunk.
    fn wait_denied(&self, chunk: ChunkId, pass: Option<Pass>) {
        let read = ReadRequest {
            pool: FIRST_POOL_ID,
            chunk,
            disk: None,
            slot: None,
            offset: 0,
            length: 1,
        };
        let request = Request::Granted(Vec::from_iter(pass), DataRequest::ReadPiece(read));

        for node in self.client.topology().nodes.values() {
            let target = Target::data(&node.name, &node.address);
            let ask = || Handle::current().block_on(self.endpoint.ask(&target, &request, TIMEOUT));
            wait_until("the data node denies the read", TIMEOUT, || {
                tokio::task::block_in_place(ask).is_err_and(|error| error.code == ErrorCode::Denied)
            });
        }
    }

    async fn read(&self, file: FileId) -> Result<Vec<u8>, ErrorCode> {
        self.client
            .read(&Source::File(file), u64::MAX)
            .await
            .map_err(|error| error.code())
    }

    /// Stores an object. Returns its manifest and the number of chunks that did not have to be
    /// sent.
    async fn put(
        &self,
        bucket: &str,
        name: &str,
        content: &[u8],
        chunk_size: u32,
    ) -> (Manifest, u64) {
        let object = Some((bucket.parse().unwrap(), name.parse().unwrap()));
        let options = PutOptions {
            object,
            ack: Ack::All,
            chunk_size: Some(chunk_size),
            ..PutOptions::default()
        };

        let stored = self
            .client
            .put_seekable(&mut std::io::Cursor::new(content), &options)
            .await
            .unwrap();
        (
            self.client
                .manifest(&Source::File(stored.id))
                .await
                .unwrap()
                .0,
            stored.known_chunks,
        )
    }
}

fn cluster_with_buckets(options: &[&str]) -> Cluster {
    let cluster = Cluster::up_with(&[&["--data", "3"], options].concat());
    ["ours", "theirs"]
        .iter()
        .for_each(|bucket| drop(cluster.run(&["bucket", "create", bucket])));
    cluster
}

/// Mallory knows the id and the chunks of Alice's file, and tries to commit them into her own bucket.
async fn knowing_chunk_ids_gives_no_access(
    mallory: &PrincipalClient,
    alice: &PrincipalClient,
    file: &Manifest,
    content: &[u8],
) {
    let chunk = file.chunks()[0];
    let length = content.len() as u32;
    let upload = UploadId::new(now_ms(), [1; 10]);
    let row_version = mallory
        .client
        .topology()
        .row_of(FIRST_POOL_ID, &chunk)
        .unwrap()
        .1
        .version;
    let commit = CommitRequest::File {
        upload,
        pool: FIRST_POOL_ID,
        id: file.id(),
        size: file.size(),
        chunk_size: file.chunk_size(),
        object: Some(("theirs".parse().unwrap(), "stolen".parse().unwrap())),
        condition: Condition::None,
        parts: 0,
        chunks: vec![ChunkCommit {
            id: chunk,
            length,
            row_version,
            digests: vec![],
            receipts: vec![],
        }],
        ack: Ack::Quorum,
    };

    let committed = mallory
        .call_leader(MetadataRequest::Commit {
            request: RequestId::new(now_ms(), [1; 10]),
            commit,
        })
        .await;
    assert_eq!(committed, Ok(Response::NeedChunks(vec![chunk])));

    let claim = PutRequest {
        upload,
        pool: FIRST_POOL_ID,
        chunk,
        length,
        row_version,
        slot: 0,
        relay: vec![],
        ack: Ack::All,
        shard: None,
    };
    let stolen = Request::Proven(possession(&alice.actor, content).into(), claim.clone());
    for request in [DataRequest::ClaimPiece(claim).into(), stolen] {
        assert_eq!(mallory.send(chunk, request).await, Err(ErrorCode::Denied));
    }

    let salvage = Query::Salvage {
        file: FileId([0; 32]),
        chunks: vec![chunk],
    };
    assert_eq!(
        mallory.request_chunk_read_pass(salvage).await,
        Err(ErrorCode::Denied)
    );
    assert_eq!(mallory.read(file.id()).await, Err(ErrorCode::Denied));

    // Deduplication still works for a user who really has the bytes.
    assert_eq!(
        mallory
            .put("theirs", "own copy", content, file.chunk_size())
            .await
            .1,
        1
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn data_nodes_require_the_callers_current_grant() {
    let cluster = cluster_with_buckets(&["--metadata", "1"]);
    cluster.wait_json(
        &["user", "grants"],
        "a new cluster enforces grants",
        TIMEOUT,
        |state| state["grants"] == "on",
    );
    // A data node learns that read grants are enforced only when it next polls the metadata nodes.
    wait_until("the data nodes enforce grants", TIMEOUT, || {
        (1..=3).all(|n| {
            cluster
                .devnet_dir()
                .join(format!("nodes/data-{n}/identity/grants-enforced"))
                .exists()
        })
    });

    let alice = PrincipalClient::new_user(&cluster, "alice", "ours:write").await;
    let mallory = PrincipalClient::new_user(&cluster, "mallory", "theirs:admin").await;
    let content = seeded_bytes(1, 300_000);
    let (file, _) = alice.put("ours", "a", &content, 1 << 20).await;
    let (other, _) = alice.put("ours", "b", b"other", 1 << 20).await;
    let chunk = file.chunks()[0];

    let grant = |file: &Manifest| Query::Grant {
        file: file.id(),
        first: 0,
    };
    let pass = alice.request_chunk_read_pass(grant(&file)).await.unwrap();
    assert_eq!(alice.try_every_call(chunk, Some(pass)).await, [Ok(()); 5]);

    let node = PrincipalClient::connect(&cluster.config_for("nodes/data-1/identity")).await;
    let key = node
        .call_leader(MetadataRequest::GrantKey { linearizable: true })
        .await;
    let Ok(Response::GrantKey(Some(key))) = key else {
        panic!("{key:?}")
    };
    let expired = key
        .grant(
            &alice.actor,
            file.id(),
            &[chunk],
            now_ms() - GRANT_TTL_MS - 60_000,
        )
        .pass(0);
    let other_file_pass = alice.request_chunk_read_pass(grant(&other)).await.unwrap();

    for (what, caller, shown) in [
        ("missing", &alice, None),
        ("stolen", &mallory, Some(pass)),
        ("expired", &alice, expired),
        (
            "extended",
            &alice,
            Some(Pass {
                expires_ms: pass.expires_ms + 1,
                ..pass
            }),
        ),
        (
            "of a future key",
            &alice,
            Some(Pass {
                epoch: u64::MAX,
                ..pass
            }),
        ),
        ("of another file", &alice, Some(other_file_pass)),
        (
            "relabelled",
            &alice,
            Some(Pass {
                file: file.id(),
                ..other_file_pass
            }),
        ),
    ] {
        assert_eq!(
            caller.try_every_call(chunk, shown).await,
            [Err(ErrorCode::Denied); 5],
            "{what}"
        );
    }

    assert_eq!(
        mallory.request_chunk_read_pass(grant(&file)).await,
        Err(ErrorCode::Denied)
    );
    knowing_chunk_ids_gives_no_access(&mallory, &alice, &file, &content).await;

    // This file has so many chunks that downloading it takes three read grants. Changing another
    // user's scopes during the download invalidates those grants, but the download must still
    // complete.
    let long = seeded_bytes(2, 300 << 16);
    let source = Source::File(alice.put("ours", "long", &long, 1 << 16).await.0.id());
    assert!(
        alice
            .client
            .verify(&source, true, None)
            .await
            .unwrap()
            .is_complete()
    );

    let [mut first_download, mut second_download] = [
        alice.client.get(&source, None).await.unwrap(),
        alice.client.get(&source, None).await.unwrap(),
    ];
    let mut received = first_download.next().await.unwrap().unwrap().to_vec();

    let voided = alice.request_chunk_read_pass(grant(&file)).await.unwrap();
    cluster.run(&["user", "set", "mallory"]);
    alice.wait_denied(chunk, Some(voided));
    first_download.copy_to(&mut received, None).await.unwrap();
    assert!(received == long);

    // Once Alice loses her own scope, her other download is denied.
    let pass = alice.request_chunk_read_pass(grant(&file)).await.unwrap();
    cluster.run(&["user", "set", "alice", "theirs:read"]);
    alice.wait_denied(chunk, Some(pass));
    assert_eq!(
        alice.try_every_call(chunk, Some(pass)).await,
        [Err(ErrorCode::Denied); 5]
    );

    let started = Instant::now();
    assert_eq!(
        second_download.next().await.unwrap_err().code(),
        ErrorCode::Denied
    );
    assert!(started.elapsed() < TIMEOUT, "a denial is not retried");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn grants_apply_after_opt_in_and_without_quorum() {
    let cluster = cluster_with_buckets(&["--feature-level", "5"]);
    let alice = PrincipalClient::new_user(&cluster, "alice", "ours:write").await;
    let mallory = PrincipalClient::new_user(&cluster, "mallory", "theirs:read").await;
    let (file, _) = alice.put("ours", "a", b"secret", 1 << 20).await;

    assert!(
        cluster
            .run_expecting_failure(&["user", "grants", "on"])
            .stderr
            .contains("wmall upgrade finalize")
    );

    cluster.run(&["upgrade", "finalize"]);
    assert_eq!(mallory.read(file.id()).await.unwrap(), b"secret");

    assert_eq!(cluster.run_json(&["user", "grants", "on"])["grants"], "on");
    mallory.wait_denied(file.chunks()[0], None);
    assert_eq!(mallory.read(file.id()).await, Err(ErrorCode::Denied));
    assert_eq!(alice.read(file.id()).await.unwrap(), b"secret");

    // The data nodes restart while no metadata node runs, and then one of the three returns.
    ["metadata-1", "metadata-2", "metadata-3"]
        .iter()
        .for_each(|node| cluster.control_node("kill", node, &[]));
    for node in ["data-1", "data-2", "data-3"] {
        cluster.control_node("kill", node, &[]);
        cluster.control_node("start", node, &[]);
    }

    let started = Instant::now();
    loop {
        let results = mallory.try_every_call(file.chunks()[0], None).await;
        assert!(
            results.iter().all(Result::is_err) && started.elapsed() < 3 * TIMEOUT,
            "{results:?}"
        );
        if results.contains(&Err(ErrorCode::Busy)) {
            break;
        }
    }

    cluster.control_node("start", "metadata-2", &[]);
    let config = cluster.path("alice/client.toml");
    let out = cluster.path("out");
    let get = [
        "--config",
        &config,
        "get",
        &file.id().to_string(),
        "-O",
        &out,
    ];
    wait_until("a new client reads by id", 3 * TIMEOUT, || {
        wmall_tests::wmall(&get).status.success()
    });
    assert_eq!(std::fs::read(out).unwrap(), b"secret");
}

#[test]
#[ignore = "test-all"]
fn gateway_checks_key_rights_for_reads_by_cid() {
    let cluster = cluster_with_buckets(&["--metadata", "1", "--gateway", "1"]);
    let cid = cluster.put(
        &cluster.write("in", &seeded_bytes(3, 48 << 20)),
        &["ours/big"],
    );
    let path = format!("GET /_cid/{cid}");
    let key_of = |user: &str, scope: &str| {
        cluster.run(&["user", "set", user, scope]);
        S3Client::with_devnet_key(&cluster, "gateway-1").with_new_key(&cluster, &["--user", user])
    };
    let alice = key_of("alice", "ours:read");
    let mallory = key_of("mallory", "theirs:admin");

    assert_eq!(alice.call(&path).assert_status(200).body.len(), 48 << 20);
    mallory.call(&path).assert_error(403, "AccessDenied");

    // The file is in the gateway's cache now, so no data node would stop this download.
    cluster.run(&["bucket", "set", "ours", "--public"]);
    let mut stream = std::net::TcpStream::connect(&alice.address).unwrap();
    std::io::Write::write_all(
        &mut stream,
        b"GET /ours/big HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
    )
    .unwrap();
    let mut status = [0; 12];
    std::io::Read::read_exact(&mut stream, &mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");

    cluster.run(&["bucket", "set", "ours", "--public=false"]);
    // The gateway authorises a running download again after a second, but only when the client
    // reads more data.
    std::thread::sleep(Duration::from_secs(2));
    let mut rest = Vec::new();
    drop(std::io::Read::read_to_end(&mut stream, &mut rest));
    assert!(rest.len() < 48 << 20, "the download was not cut off");
}
