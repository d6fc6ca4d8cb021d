//! Runs a hostile user without any scope alongside an honest user who puts and gets. Every honest call
//! succeeds, whatever resources the hostile user holds, and an operator can revoke that user at any time.
//! Latencies are printed but not asserted.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::runtime::Runtime;
use wmall_client::{Client, ClientConfig, PutOptions, Source};
use wmall_proto::ErrorCode;
use wmall_proto::rpc::batch::{MAX_METADATA_ITEMS, MAX_PIECE_BYTES};
use wmall_proto::rpc::{Ack, DataRequest, MetadataRequest, ReadRequest};
use wmall_tests::hostile::HostileUser;
use wmall_tests::processes::resident_kib;
use wmall_tests::{Cluster, seeded_bytes};
use wmall_transport::{Endpoint, Identity, Target};

/// Maximum growth of the leader's memory due to unread responses, in KiB: one principal's budget for
/// responses and for flow-control windows.
const MAX_MEMORY_GROWTH_KIB: u64 = 320 << 10;

/// Creates a user with its own certificate and these scopes.
fn create_user_with_scopes(cluster: &Cluster, name: &str, scopes: &[&str]) -> ClientConfig {
    ClientConfig::load(std::path::Path::new(
        &cluster.create_user("client", name, scopes),
    ))
    .unwrap()
}

/// The user whose calls must succeed.
struct HonestUser {
    store: Client,
    pool: &'static str,
    puts: u64,
}

impl HonestUser {
    /// Puts and gets files during the attack named `act`.
    async fn put_and_get(&mut self, act: &str, rounds: usize, length: usize) {
        let mut latencies = Vec::new();
        for _ in 0..rounds {
            self.puts += 1;
            let content = seeded_bytes(1000 + self.puts, length);
            let pool = Some(self.pool.parse().unwrap());
            let options = PutOptions {
                pool,
                chunk_size: Some(1 << 20),
                ..PutOptions::default()
            };

            let begun = Instant::now();
            let put = self.store.put(&mut content.as_slice(), &options).await;
            let put = put.unwrap_or_else(|e| panic!("a put beside {act}: {e}"));
            latencies.push(begun.elapsed());

            let begun = Instant::now();
            let got = self.store.get(&Source::File(put.id), None).await;
            let mut got = got.unwrap_or_else(|e| panic!("a get beside {act}: {e}"));
            let mut read = Vec::new();
            while let Some(part) = got
                .next()
                .await
                .unwrap_or_else(|e| panic!("a get beside {act}: {e}"))
            {
                read.extend_from_slice(&part);
            }
            latencies.push(begun.elapsed());
            assert!(read == content, "beside {act} other bytes came back");
        }

        latencies.sort_unstable();
        println!(
            "beside {act}: {} calls, p99 {:?}",
            latencies.len(),
            latencies[(latencies.len() * 99).div_ceil(100) - 1]
        );
    }
}

#[test]
#[ignore = "test-all"]
fn hostile_user_fails_no_honest_call() {
    // From level 6, read grants would deny the hostile user's reads before they use any resource.
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3", "--feature-level", "5"]);
    // Make the cluster map several MiB large, and add an erasure-coded pool.
    cluster.run(&["pool", "create", "wide", "--scheme", "3x", "--pgs", "16384"]);
    cluster.run(&["pool", "create", "rs", "--scheme", "rs:2+1", "--pgs", "16"]);

    let config = create_user_with_scopes(&cluster, "honest", &["*:write"]);
    let config_hostile = create_user_with_scopes(&cluster, "hostile", &[]);
    let member = &config.metadata[0];
    let leader = Target::metadata(&member.name, &member.address);
    let runtime = Runtime::new().unwrap();
    runtime.block_on(async {
        let identity = || Identity::load(&config_hostile.identity_dir).unwrap();
        let hostile = HostileUser::new(identity());
        let store = Client::connect(&config).await.unwrap();
        let mut honest = HonestUser {
            store: store.clone(),
            pool: "wide",
            puts: 0,
        };
        let topology = store.topology();
        let wide = topology.pool_named(&"wide".parse().unwrap()).unwrap().id;
        honest.put_and_get("nobody", 2, 3 << 20).await;

        let (held, left) = hostile.connect(&leader, 1_100).await;
        assert!(
            (1..1_000).contains(&left),
            "{left} of 1,100 connections were let be"
        );
        // A new client can still connect.
        let late = Client::connect(&config)
            .await
            .expect("a place that is kept for others");
        honest.put_and_get("1,100 connections", 2, 3 << 20).await;
        late.close().await;
        drop(held);

        let held = hostile.send_unfinished_headers(&leader, 500).await;
        honest.put_and_get("claimed headers", 2, 3 << 20).await;
        drop(held);

        let held = hostile.start_stalled_chunk_puts(&topology, wide, 48).await;
        honest.put_and_get("announced lengths", 1, 40 << 20).await;
        drop(held);

        let before = resident_kib(&cluster.process(leader.node.as_str()));
        let held = hostile
            .leave_responses_unread(
                &leader,
                &MetadataRequest::GetTopology { known: 0 }.into(),
                4,
                400,
            )
            .await;
        honest.put_and_get("unread answers", 2, 3 << 20).await;
        let after = resident_kib(&cluster.process(leader.node.as_str()));
        println!("the leader went from {before} to {after} KiB");
        assert!(
            after < before + MAX_MEMORY_GROWTH_KIB,
            "the leader grew from {before} to {after} KiB"
        );
        drop(held);

        let data: Vec<Target> = topology.nodes.values().map(data_target).collect();
        let targets: Vec<Target> = data.iter().cloned().chain([leader.clone()]).collect();
        check_batch_attacks(&cluster, &hostile, &store, &leader, &data[0]).await;

        let held = hostile.flood(
            &targets,
            &MetadataRequest::GetTopology { known: u64::MAX }.into(),
            64,
        );
        honest.put_and_get("a flood of calls", 3, 3 << 20).await;
        let (answered, busy) = held.response_and_busy_counts();
        println!("the flood had {answered} answers, {busy} of them busy");
        assert!(answered > 0);

        // An operator revokes the hostile user while the attack continues.
        let (_connections, _) = hostile.connect(&leader, 300).await;
        cluster.run(&["node", "revoke", "hostile", "--role", "client"]);
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let endpoint = Endpoint::client(&identity()).unwrap();
            let request = MetadataRequest::GetTopology { known: u64::MAX }.into();
            match endpoint
                .call(&leader, &request, Duration::from_secs(5))
                .await
            {
                Err(error) if error.code == ErrorCode::Denied => break,
                other => assert!(
                    Instant::now() < deadline,
                    "the hostile user is not out: {other:?}"
                ),
            }
        }

        drop(held);
        honest.put_and_get("one who was revoked", 1, 3 << 20).await;
        store.close().await;
    });

    check_false_shard_reports_are_ignored(&cluster, &runtime, &config);
}

/// Attacks with batches, beside an honest user whose concurrent small calls are batched too.
async fn check_batch_attacks(
    cluster: &Cluster,
    hostile: &HostileUser,
    store: &Client,
    leader: &Target,
    data: &Target,
) {
    let work = async |act: &str, round: u64| {
        let honest = |n: u64| HonestUser {
            store: store.clone(),
            pool: "wide",
            puts: 1000 * round + 10 * n,
        };
        join_all((0..16).map(async |n| honest(n).put_and_get(act, 2, 5000).await)).await;
    };

    let options = PutOptions {
        ack: Ack::All,
        ..PutOptions::default()
    };
    let put = store
        .put(&mut seeded_bytes(5, MAX_PIECE_BYTES).as_slice(), &options)
        .await
        .unwrap();
    let (manifest, pool) = store.manifest(&Source::File(put.id)).await.unwrap();

    let held = hostile
        .start_stalled_batch_puts(&store.topology(), pool, 200)
        .await;
    work("announced batches", 1).await;
    drop(held);

    let read = ReadRequest {
        pool,
        chunk: manifest.chunks()[0],
        disk: None,
        slot: None,
        offset: 0,
        length: u32::MAX,
    };
    let before = resident_kib(&cluster.process(data.node.as_str()));
    let held = hostile
        .leave_responses_unread(data, &DataRequest::ReadBatch(vec![read; 8]).into(), 2, 400)
        .await;
    work("unread batches", 2).await;
    let after = resident_kib(&cluster.process(data.node.as_str()));
    assert!(
        after < before + MAX_MEMORY_GROWTH_KIB,
        "the data node grew from {before} to {after} KiB"
    );
    drop(held);

    let names = vec![("b".parse().unwrap(), "n".parse().unwrap()); MAX_METADATA_ITEMS];
    let _held = hostile.flood(
        std::slice::from_ref(leader),
        &MetadataRequest::Resolve(names).into(),
        16,
    );
    work("a flood of batches", 3).await;
}

fn data_target(node: &wmall_proto::topology::NodeInfo) -> Target {
    Target::data(&node.name, &node.address)
}

/// Falsely reporting good shards as bad gets a response, but creates no repair ticket and no event.
fn check_false_shard_reports_are_ignored(
    cluster: &Cluster,
    runtime: &Runtime,
    config: &ClientConfig,
) {
    let byzantine = HostileUser::new(
        Identity::load(&create_user_with_scopes(cluster, "liar", &[]).identity_dir).unwrap(),
    );
    runtime.block_on(async {
        let store = Client::connect(config).await.unwrap();
        let mut honest = HonestUser {
            store: store.clone(),
            pool: "rs",
            puts: 500,
        };
        let content = seeded_bytes(77, 200_000);
        let pool = Some("rs".parse().unwrap());
        let options = PutOptions {
            pool,
            ack: Ack::All,
            ..PutOptions::default()
        };
        let put = store.put(&mut content.as_slice(), &options).await.unwrap();
        let (manifest, pool) = store.manifest(&Source::File(put.id)).await.unwrap();

        let topology = store.topology();
        for chunk in manifest.chunks() {
            let (_, row) = topology.row_of(pool, chunk).unwrap();
            for &disk in &row.slots {
                let target = data_target(topology.node_of(disk).unwrap());
                let answered = byzantine
                    .check_with_wrong_digest(&target, pool, *chunk, disk, 150)
                    .await;
                assert!(answered > 0, "{disk} answers nobody");
            }
        }

        honest.put_and_get("lies about shards", 1, 3 << 20).await;
        store.close().await;
    });

    assert!(!cluster.run(&["events"]).contains("pieces_bad"));
    // Slots that missed a write during the attacks are repaired soon afterwards.
    cluster.wait_status("nothing is missing", Duration::from_secs(60), |s| {
        s["tickets"] == 0
    });
}
