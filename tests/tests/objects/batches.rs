//! Tests batches: each item has its own result and checks, retries take effect once, limits hold, and the SDK
//! falls back to single calls.

use std::path::Path;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use rustix::process::Signal;
use wmall_client::{Client, ClientConfig, PutOptions, PutSummary, Source};
use wmall_proto::rpc::batch::{
    MAX_DATA_ITEMS, MAX_METADATA_ITEMS, MAX_PIECE_BYTES, Write, Written,
};
use wmall_proto::rpc::{
    Ack, Condition, DataRequest, MetadataRequest, NameCommand, PutRequest, ReadRequest, Request,
    Response,
};
use wmall_proto::{
    BucketName, ChunkId, ErrorCode, ObjectName, PoolId, RequestId, RpcError, UploadId,
};
use wmall_runtime::clock::now_ms;
use wmall_tests::byzantine::ByzantineNode;
use wmall_tests::{Cluster, seeded_bytes};
use wmall_transport::{Endpoint, Identity, Target};

const TIMEOUT: Duration = Duration::from_secs(20);

fn parse_object_path(path: &str) -> (BucketName, ObjectName) {
    let (bucket, name) = path.split_once('/').unwrap();
    (bucket.parse().unwrap(), name.parse().unwrap())
}

fn sample_file_content(n: usize) -> Vec<u8> {
    seeded_bytes(n as u64 + 1, 1000 + n * 37 % 9000)
}

fn put_options(path: &str) -> PutOptions {
    PutOptions {
        object: Some(parse_object_path(path)),
        ..PutOptions::default()
    }
}

async fn connect(config: &str) -> Client {
    Client::connect(&ClientConfig::load(Path::new(config)).unwrap())
        .await
        .unwrap()
}

async fn put_all(
    client: &Client,
    files: Vec<(PutOptions, Vec<u8>)>,
) -> Vec<Result<PutSummary, ErrorCode>> {
    client
        .put_many(stream::iter(files))
        .map(|result| result.map_err(|e| e.code()))
        .collect()
        .await
}

async fn get_all(client: &Client, places: &[String]) -> Vec<Result<Vec<u8>, ErrorCode>> {
    let sources = places
        .iter()
        .map(|place| parse_object_path(place))
        .map(|(bucket, name)| Source::Object(bucket, name));
    let read = async |download: Result<wmall_client::Download, wmall_client::ClientError>| {
        let mut content = Vec::new();
        download
            .map_err(|e| e.code())?
            .copy_to(&mut content, None)
            .await
            .map_err(|e| e.code())?;
        Ok(content)
    };

    client
        .get_many(stream::iter(sources))
        .then(read)
        .collect()
        .await
}

/// Stores the files `numbers` under `prefix`, and reads them back.
async fn put_and_read_back(client: &Client, prefix: &str, numbers: std::ops::Range<usize>) {
    let places: Vec<String> = numbers.clone().map(|n| format!("{prefix}{n}")).collect();
    let files = places
        .iter()
        .zip(numbers.clone())
        .map(|(place, n)| (put_options(place), sample_file_content(n)))
        .collect();
    assert_eq!(
        put_all(client, files)
            .await
            .into_iter()
            .find(Result::is_err),
        None
    );

    assert!(
        get_all(client, &places)
            .await
            .into_iter()
            .eq(numbers.map(|n| Ok(sample_file_content(n))))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn small_files_are_batched_and_fail_individually() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "4", "--feature-level", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    put_and_read_back(&connect(&cluster.config()).await, "b/old-", 0..100).await;
    for call in ["write_batch", "put_batch", "read_batch"] {
        assert_eq!(
            cluster.successful_call_count(call),
            0,
            "{call} below its feature level"
        );
    }

    cluster.run(&["upgrade", "finalize"]);
    let singles =
        || ["commit", "put", "read", "read_piece"].map(|call| cluster.successful_call_count(call));
    let client = connect(&cluster.config()).await;
    let before = singles();
    put_and_read_back(&client, "b/new-", 100..1100).await;
    for (after, before) in singles().into_iter().zip(before) {
        assert!(
            after - before < 500,
            "1,000 files took {} single calls of one kind",
            after - before
        );
    }
    assert!((1..250).contains(&cluster.successful_call_count("write_batch")));

    each_item_has_its_own_result(&cluster).await;

    cluster.run(&["pool", "create", "rs", "--scheme", "rs:2+1", "--pgs", "16"]);
    cluster.run(&["bucket", "create", "coded", "--pool", "rs"]);
    let before = ["put", "read_batch"].map(|call| cluster.successful_call_count(call));
    put_and_read_back(&client, "coded/", 0..300).await;
    // Without batches, there are 900 puts. The number of single reads depends on hedging.
    assert!(cluster.successful_call_count("put") - before[0] < 450);
    assert!(cluster.successful_call_count("read_batch") > before[1]);

    // Items fail over individually when a node hangs or sends wrong bytes.
    cluster.signal("data-1", Signal::STOP);
    let places: Vec<String> = (100..400).map(|n| format!("b/new-{n}")).collect();
    assert!(
        get_all(&client, &places)
            .await
            .into_iter()
            .eq((100..400).map(|n| Ok(sample_file_content(n))))
    );
    cluster.signal("data-1", Signal::CONT);
    let _liar = ByzantineNode::replace_node(&cluster, "data-2", &["wrong-bytes"]);
    put_and_read_back(&connect(&cluster.config()).await, "b/lied-", 1100..1300).await;

    let coded = Vec::from_iter((0..60).map(|n| format!("coded/{n}")));
    assert!(
        get_all(&client, &coded)
            .await
            .into_iter()
            .eq((0..60).map(|n| Ok(sample_file_content(n))))
    );
}

async fn each_item_has_its_own_result(cluster: &Cluster) {
    cluster.run(&["bucket", "create", "few", "--max-objects", "5"]);
    cluster.run(&["bucket", "create", "foreign"]);
    cluster.put(&cluster.write("secret", b"secret"), &["foreign/secret"]);
    cluster.run(&["bucket", "create", "readable"]);
    let client = connect(&cluster.create_user(
        "client",
        "limited",
        &["b:write", "few:write", "readable:read"],
    ))
    .await;

    let file = |n: usize| match n % 10 {
        3 => (
            PutOptions {
                condition: Condition::Absent,
                ..put_options("b/new-100")
            },
            sample_file_content(n),
        ),
        5 => (
            put_options(&format!("readable/{n}")),
            sample_file_content(n),
        ),
        7 => (put_options(&format!("few/{n}")), sample_file_content(n)),
        // The same chunk several times in one batch, an empty file, and one that is too large for a batch.
        8 => (
            put_options(&format!("b/mixed-{n}")),
            [
                sample_file_content(0),
                Vec::new(),
                seeded_bytes(8, MAX_PIECE_BYTES + 1),
            ][n % 3]
                .clone(),
        ),
        _ => (put_options(&format!("b/mixed-{n}")), sample_file_content(n)),
    };

    let results = put_all(&client, (0..200).map(file).collect()).await;
    for (n, result) in results.iter().enumerate() {
        match (n % 10, result.as_ref().err()) {
            (3, error) => assert_eq!(error, Some(&ErrorCode::PreconditionFailed)),
            (5, error) => assert_eq!(error, Some(&ErrorCode::Denied)),
            (7, Some(error)) => assert_eq!(*error, ErrorCode::QuotaExceeded),
            (_, error) => assert_eq!(error, None, "file {n}"),
        }
    }
    let objects = |bucket| cluster.run_json(&["bucket", "show", bucket])[0]["objects"].clone();
    assert_eq!((objects("few"), objects("readable")), (5.into(), 0.into()));

    let place = |n: usize| {
        if n % 10 == 5 {
            "foreign/secret".into()
        } else {
            format!("b/mixed-{n}")
        }
    };
    for (n, found) in get_all(&client, &(0..200).map(place).collect::<Vec<_>>())
        .await
        .into_iter()
        .enumerate()
    {
        match n % 10 {
            3 | 7 => assert_eq!(found, Err(ErrorCode::NotFound)),
            5 => assert_eq!(found, Err(ErrorCode::Denied)),
            _ => assert!(found == Ok(file(n).1), "file {n}"),
        }
    }
}

/// Sends RPCs directly, including invalid requests that the SDK never sends.
struct RawClient {
    client: Client,
    endpoint: Endpoint,
    leader: Target,
    data: Target,
}

impl RawClient {
    async fn call(
        &self,
        request: impl Into<Request>,
        body: Vec<u8>,
    ) -> Result<Response, ErrorCode> {
        let request = request.into();
        let target = if matches!(request, Request::Data(_)) {
            &self.data
        } else {
            &self.leader
        };

        let mut call = self.endpoint.open(target, &request, TIMEOUT).await.unwrap();
        let _ = call.write(body.into()).await;
        call.finish()
            .await
            .map(|reply| reply.response)
            .map_err(|e| e.code)
    }

    fn put_request(&self, content: &[u8]) -> PutRequest {
        let topology = self.client.topology();
        let chunk = ChunkId::of(content);
        let pool = PoolId(1);
        let (_, row) = topology.row_of(pool, &chunk).unwrap();
        let slot = row
            .slots
            .iter()
            .position(|disk| topology.node_of(*disk).unwrap().name == self.data.node);

        let upload = UploadId::new(now_ms(), [3; 10]);
        let length = content.len() as u32;
        let row_version = row.version;
        let slot = slot.unwrap() as u8;
        let relay = vec![0, 1, 2, 2, 9];
        PutRequest {
            upload,
            pool,
            chunk,
            length,
            row_version,
            slot,
            relay,
            ack: Ack::All,
            shard: None,
        }
    }
}

fn error_codes<T>(results: &[Result<T, RpcError>]) -> Vec<Option<ErrorCode>> {
    results
        .iter()
        .map(|result| result.as_ref().err().map(|e| e.code))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn nodes_check_every_item_and_every_limit() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    let config = ClientConfig::load(Path::new(&cluster.config())).unwrap();
    let client = Client::connect(&config).await.unwrap();
    let member = &config.metadata[0];
    let node = client.topology().nodes.values().next().unwrap().clone();
    let endpoint = Endpoint::client(&Identity::load(&config.identity_dir).unwrap()).unwrap();
    let leader = Target::metadata(&member.name, &member.address);
    let data = Target::data(&node.name, &node.address);
    let raw = RawClient {
        client,
        endpoint,
        leader,
        data,
    };

    chunks_are_checked(&raw).await;
    retried_writes_take_effect_once(&raw).await;

    let put = raw.put_request(b"x");
    let large = raw.put_request(&seeded_bytes(1, MAX_PIECE_BYTES));
    let read = ReadRequest {
        pool: put.pool,
        chunk: put.chunk,
        disk: None,
        slot: None,
        offset: 0,
        length: 1,
    };
    let write = Write::Name(
        RequestId::new(now_ms(), [0; 10]),
        NameCommand::Repin(wmall_proto::FileId([0; 32])),
    );

    for request in [
        Request::from(DataRequest::PutBatch(vec![put.clone(); MAX_DATA_ITEMS + 1])),
        DataRequest::PutBatch(vec![large; 9]).into(),
        DataRequest::PutBatch(vec![
            PutRequest {
                length: u32::MAX,
                ..put.clone()
            };
            2
        ])
        .into(),
        DataRequest::ReadBatch(vec![read; MAX_DATA_ITEMS + 1]).into(),
        MetadataRequest::WriteBatch(vec![write; MAX_METADATA_ITEMS + 1]).into(),
        MetadataRequest::Resolve(vec![parse_object_path("b/x"); MAX_METADATA_ITEMS + 1]).into(),
    ] {
        assert_eq!(
            raw.call(request, Vec::new()).await,
            Err(ErrorCode::OutOfBounds)
        );
    }

    for body in [&b"x"[..], b"xxx"] {
        assert_eq!(
            raw.call(DataRequest::PutBatch(vec![put.clone(); 2]), body.into())
                .await,
            Err(ErrorCode::BadRequest)
        );
    }
}

async fn chunks_are_checked(raw: &RawClient) {
    let contents = [
        sample_file_content(1),
        sample_file_content(2),
        sample_file_content(3),
        seeded_bytes(4, MAX_PIECE_BYTES + 1),
        sample_file_content(5),
    ];
    let mut puts = contents.each_ref().map(|content| raw.put_request(content));

    // Item 1 is corrupted, item 2 has the wrong replica set version, and item 3 is too large.
    puts[2].row_version += 1;
    let mut body = contents.concat();
    body[contents[0].len()] ^= 1;
    let Ok(Response::PutBatch(results)) =
        raw.call(DataRequest::PutBatch(puts.to_vec()), body).await
    else {
        panic!()
    };
    let failed = [
        ErrorCode::HashMismatch,
        ErrorCode::StaleRow,
        ErrorCode::OutOfBounds,
    ]
    .map(Some);
    assert_eq!(
        error_codes(&results),
        [&[None][..], &failed, &[None]].concat()
    );
    assert!(
        results
            .iter()
            .flatten()
            .all(|outcome| outcome.receipts.len() == 3),
        "one receipt per slot"
    );

    let read = |put: &PutRequest| ReadRequest {
        pool: put.pool,
        chunk: put.chunk,
        disk: None,
        slot: None,
        offset: 0,
        length: u32::MAX,
    };
    let reads = DataRequest::ReadBatch(puts.iter().map(read).collect());
    let Ok(Response::ReadBatch(lengths)) = raw.call(reads, Vec::new()).await else {
        panic!()
    };
    assert_eq!(
        error_codes(&lengths),
        [&[None][..], &[Some(ErrorCode::NotFound); 3], &[None]].concat()
    );

    // `ClaimPiece` asks for a receipt without sending the bytes. It succeeds only if the data node
    // already stores the piece.
    assert!(matches!(
        raw.call(
            DataRequest::ClaimPiece(raw.put_request(&contents[0])),
            Vec::new()
        )
        .await,
        Ok(Response::Put(_))
    ));
    assert_eq!(
        raw.call(
            DataRequest::ClaimPiece(raw.put_request(&contents[1])),
            Vec::new()
        )
        .await,
        Err(ErrorCode::NotFound)
    );
}

async fn retried_writes_take_effect_once(raw: &RawClient) {
    let put = async || {
        raw.client
            .put(&mut &b"content"[..], &put_options("b/x"))
            .await
            .unwrap()
    };
    let (bucket, name) = parse_object_path("b/x");
    let command = NameCommand::Remove {
        bucket,
        name,
        condition: Condition::None,
        purge: false,
    };
    let request = RequestId::new(now_ms(), [1; 10]);
    let batch = MetadataRequest::WriteBatch(vec![Write::Name(request, command.clone()); 2]);

    for _ in 0..2 {
        put().await;
        assert_eq!(
            raw.call(batch.clone(), Vec::new()).await,
            Ok(Response::Written(vec![Ok(Written::Done); 2]))
        );
    }

    assert_eq!(
        raw.call(MetadataRequest::Name { request, command }, Vec::new())
            .await,
        Ok(Response::Done)
    );
    assert_eq!(
        get_all(&raw.client, &["b/x".into()]).await,
        [Ok(b"content".to_vec())],
        "it was removed again"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn cancelled_call_does_not_shorten_next_timeout() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "1"]);
    let config = ClientConfig {
        timeout_ms: 3000,
        ..ClientConfig::load(Path::new(&cluster.config())).unwrap()
    };
    let client = Client::connect(&config).await.unwrap();

    // Cancel a call after its first poll. This may take several tries, because the call can finish
    // within that poll if this thread is preempted.
    assert!((0..100).any(|_| futures_util::FutureExt::now_or_never(client.buckets()).is_none()));
    tokio::time::sleep(Duration::from_millis(config.timeout_ms)).await;
    assert_eq!(client.buckets().await.unwrap(), []);
}
