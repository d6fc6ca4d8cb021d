//! Tests the shards that a gateway sends directly to data nodes.

use std::path::Path;

use wmall_client::{Client, ClientConfig, Source};
use wmall_manifest::{Manifest, Stripe};
use wmall_proto::chunk::{ChunkCommit, DEFAULT_CHUNK_SIZE, Shard};
use wmall_proto::receipt::ReceiptProof;
use wmall_proto::rpc::{
    Ack, CommitRequest, Condition, DataRequest, MetadataRequest, PutRequest, Response,
};
use wmall_proto::{ChunkId, ErrorCode, PoolId, RequestId, UploadId};
use wmall_transport::{Endpoint, Identity, Members, Target};

use super::*;

const ERASURE_CODED_POOL_ID: PoolId = PoolId(1);
const ERASURE_CODING_SCHEME: &str = "rs:2+2";

fn erasure_coded_cluster() -> (Cluster, S3Client) {
    cluster_with_gateways(&[
        "--metadata",
        "1",
        "--data",
        "4",
        "--scheme",
        ERASURE_CODING_SCHEME,
    ])
}

#[test]
#[ignore = "test-all"]
fn shards_go_directly_and_survive_a_dead_node() {
    let (cluster, s3) = erasure_coded_cluster();
    let put = |seed| s3.put(&format!("/blocks/{seed}"), &seeded_bytes(seed, 5 * MIB + 1));
    let tcp = |n| {
        cluster.metric(
            &format!("data-{n}"),
            "wmall_queue{queue=\"tcp_connections\"}",
        )
    };

    wait_until("every data node has a TCP connection", WAIT_TIMEOUT, || {
        put(1);
        (1..=4).all(|n| tcp(n) > 0)
    });

    // When the gateway sends shards directly, two data nodes each receive half of the chunk's
    // content. If it went through a primary data node, that node would receive the whole chunk.
    let written = "wmall_client_bytes_total{direction=\"written\"}";
    let received = || [1, 2, 3, 4].map(|n| cluster.metric(&format!("data-{n}"), written));
    wait_until("the gateway sends shards", WAIT_TIMEOUT, || {
        let before = received();
        s3.put("/blocks/chunk", &seeded_bytes(3, 4 * MIB));
        let added = received()
            .into_iter()
            .zip(before)
            .map(|(now, before)| now - before);
        added.filter(|added| added / MIB as u64 == 2).count() == 2
    });

    cluster.control_node("kill", "data-1", &[]);
    put(2);
    cluster.control_node("start", "data-1", &[]);
    cluster.wait_status("the missing shards are rebuilt", WAIT_TIMEOUT, |s| {
        s["tickets"] == 0
    });

    for seed in [1, 2] {
        cluster.run(&["verify", "--deep", &format!("blocks/{seed}")]);
        assert!(
            s3.call(&format!("GET /blocks/{seed}"))
                .assert_status(200)
                .body
                == seeded_bytes(seed, 5 * MIB + 1)
        );
    }
}

/// A gateway with a faulty encoder.
struct FaultyGateway {
    config: ClientConfig,
    admin: Client,
    gateway: Endpoint,
    upload: UploadId,
}

impl FaultyGateway {
    async fn connect(cluster: &Cluster) -> Self {
        let config = ClientConfig::load(Path::new(&cluster.config())).unwrap();
        let identity = Path::new(&cluster.config()).with_file_name("nodes/gateway-1/identity");
        Self {
            admin: Client::connect(&config).await.unwrap(),
            gateway: Endpoint::client(&Identity::load(&identity).unwrap()).unwrap(),
            upload: UploadId::new(wmall_runtime::clock::now_ms(), [3; 10]),
            config,
        }
    }

    /// Sends `shard` directly to the data node that holds `slot` of the chunk `content`.
    async fn send_shard(
        &self,
        content: &[u8],
        slot: u8,
        shard: &[u8],
    ) -> Result<ReceiptProof, ErrorCode> {
        let chunk = ChunkId::of(content);
        let topology = self.admin.current_topology().await.unwrap();
        let (_, row) = topology.row_of(ERASURE_CODED_POOL_ID, &chunk).unwrap();
        let node = topology.node_of(row.slots[usize::from(slot)]).unwrap();

        let request = DataRequest::Put(PutRequest {
            upload: self.upload,
            pool: ERASURE_CODED_POOL_ID,
            chunk,
            length: shard.len() as u32,
            row_version: row.version,
            slot,
            relay: Vec::new(),
            ack: Ack::Quorum,
            shard: Some(Shard {
                digest: ChunkId::of(shard).0,
                chunk_length: content.len() as u32,
            }),
        });

        let target = Target::data(&node.name, &node.address);
        let mut call = self
            .gateway
            .open(&target, &request.into(), WAIT_TIMEOUT)
            .await
            .unwrap();
        call.write(shard.to_vec().into()).await.unwrap();
        match call.finish().await.map_err(|error| error.code)?.response {
            Response::Put(mut outcome) => Ok(outcome.receipts.remove(0).into_proof()),
            other => panic!("{other:?}"),
        }
    }

    /// Commits a one-chunk file whose shards are faulty: the shard at index `wrong` is garbage, and
    /// the shard at index 1 is never sent.
    async fn commit_with_wrong_shard(&self, content: &[u8], wrong: usize) -> Source {
        let mut shards = Stripe::new(ERASURE_CODING_SCHEME.parse().unwrap())
            .unwrap()
            .cut(&[content.to_vec().into()])
            .unwrap();
        shards[wrong] = vec![7; content.len() / 2].into();

        let mut receipts = Vec::new();
        for (slot, shard) in (0..).zip(&shards).filter(|(slot, _)| *slot != 1) {
            receipts.push(self.send_shard(content, slot, shard).await.unwrap());
        }

        let chunk = ChunkId::of(content);
        let size = content.len() as u64;
        let id = Manifest::new(size, DEFAULT_CHUNK_SIZE, vec![chunk])
            .unwrap()
            .id();
        let chunks = vec![ChunkCommit {
            id: chunk,
            length: size as u32,
            row_version: self
                .admin
                .topology()
                .row_of(ERASURE_CODED_POOL_ID, &chunk)
                .unwrap()
                .1
                .version,
            digests: shards.iter().map(|shard| ChunkId::of(shard).0).collect(),
            receipts,
        }];
        let commit = CommitRequest::File {
            upload: self.upload,
            pool: ERASURE_CODED_POOL_ID,
            id,
            size,
            chunk_size: DEFAULT_CHUNK_SIZE,
            object: None,
            condition: Condition::None,
            parts: 0,
            chunks,
            ack: Ack::Quorum,
        };

        let request = RequestId::new(
            wmall_runtime::clock::now_ms(),
            wmall_runtime::random::bytes(),
        );
        let endpoint =
            Endpoint::client(&Identity::load(&self.config.identity_dir).unwrap()).unwrap();
        Members::new(endpoint, &self.config.metadata)
            .call(&MetadataRequest::Commit { request, commit }.into())
            .await
            .unwrap();
        Source::File(id)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "test-all"]
async fn wrong_shards_displace_nothing_and_are_detected() {
    let (cluster, s3) = erasure_coded_cluster();
    let writer = FaultyGateway::connect(&cluster).await;

    let stored = seeded_bytes(8, 2000);
    s3.put("/blocks/stored", &stored);
    cluster.wait_status("all shards are stored", WAIT_TIMEOUT, |s| s["tickets"] == 0);
    assert_eq!(
        writer.send_shard(&stored, 0, &[7; 1000]).await,
        Err(ErrorCode::BadReceipt)
    );
    cluster.run(&["verify", "--deep", "blocks/stored"]);

    let staged = seeded_bytes(9, 2000);
    for slot in 0..4 {
        writer.send_shard(&staged, slot, &[7; 1000]).await.unwrap();
    }
    s3.put("/blocks/staged", &staged);
    cluster.assert_content("blocks/staged", &staged);

    let mut files = Vec::new();
    for wrong in [0, 3] {
        let content = seeded_bytes(wrong as u64, 2000);
        let file = writer.commit_with_wrong_shard(&content, wrong).await;
        assert_eq!(writer.admin.read(&file, 2000).await.unwrap(), content);

        // The read has reported the chunk, so the wrong shard may already have been dropped or replaced.
        let report = writer.admin.verify(&file, false, None).await.unwrap();
        assert_eq!(report.unreadable, 0, "{report:?}");
        files.push(file);
    }

    // Slot 1 of these chunks was left out. It is rebuilt, and the wrong shards are replaced.
    let deadline = std::time::Instant::now() + WAIT_TIMEOUT;
    for file in &files {
        loop {
            let report = writer.admin.verify(file, true, None).await.unwrap();
            if [report.pieces_good, report.pieces_bad] == [4, 0] {
                break;
            }

            assert!(std::time::Instant::now() < deadline, "{report:?}");
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
    }
    cluster.wait_status("no ticket remains", WAIT_TIMEOUT, |s| s["tickets"] == 0);
}
