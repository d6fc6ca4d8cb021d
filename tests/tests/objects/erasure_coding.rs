//! Tests a Reed-Solomon pool: any two of six nodes may fail, corrupt shards and lost disks are repaired, and
//! no wrong byte is returned.

use std::time::Duration;

use wmall_tests::{Cluster, seeded_bytes, wait_until, wmall};

fn wait_until_stable(cluster: &Cluster) {
    cluster.wait_status("everything is stable", Duration::from_secs(60), |status| {
        let chunks = &status["chunks"];
        chunks["stable"] != 0
            && ["warning", "danger", "unavailable", "lost"]
                .iter()
                .all(|g| chunks[g] == 0)
    });
}

/// Starts six data nodes, just enough for `rs:4+2`. The devnet then creates a replicated and an erasure-coded
/// pool.
fn cluster_with_six_data_nodes() -> Cluster {
    Cluster::up_without_defaults(&[], &["--metadata", "1", "--data", "6", "--pgs", "64"])
}

#[test]
#[ignore = "test-all"]
fn five_nodes_are_too_few_for_six_pieces() {
    let cluster = Cluster::up();
    let refused = cluster.assert_refused(
        &["pool", "create", "rs-4-2", "--scheme", "rs:4+2"],
        1,
        "too_few_nodes",
    );
    assert!(refused.stderr.contains("6 nodes"), "{}", refused.stderr);

    let file = cluster.write("in", b"x");
    cluster
        .run_expecting_failure(&["put", &file, "--scheme", "rs:4+2"])
        .expect(1, "not_found");
}

#[test]
fn pool_survives_two_dead_nodes_and_rebuilds_disk() {
    let cluster = cluster_with_six_data_nodes();
    let content = seeded_bytes(1, (9 << 20) + 12_345);
    let file = cluster.write("in", &content);
    let cid = cluster.put(
        &file,
        &["--scheme", "rs:4+2", "--ack", "all", "--chunk-size", "1M"],
    );
    let small = cluster.put(
        &cluster.write("small", b"hello"),
        &["--pool", "rs-4-2", "--ack", "all"],
    );

    let deep = cluster.run_json(&["verify", &cid, "--deep"]);
    // Ten chunks plus the manifest block, with six shards each.
    assert_eq!(
        (&deep["pieces_good"], &deep["unreadable"]),
        (&66.into(), &0.into()),
        "{deep}"
    );

    for (a, b) in [(1, 2), (3, 4), (5, 6), (1, 6), (2, 5)] {
        let a = format!("data-{a}");
        let b = format!("data-{b}");
        cluster.control_node("kill", &a, &[]);
        cluster.control_node("kill", &b, &[]);
        cluster.assert_content(&cid, &content);
        cluster.assert_content(&small, b"hello");
        cluster.control_node("start", &a, &[]);
        cluster.control_node("start", &b, &[]);
    }
    wait_until_stable(&cluster);

    // A put while a node is down misses one shard, which is rebuilt when the node returns.
    cluster.control_node("kill", "data-3", &[]);
    let later = seeded_bytes(2, 3 << 20);
    let cid_later = cluster.put(
        &cluster.write("later", &later),
        &["--scheme", "rs:4+2", "--chunk-size", "1M"],
    );
    cluster.control_node("start", "data-3", &[]);
    wait_until_stable(&cluster);

    // A wiped disk gets all its shards back, reconstructed from the other nodes' shards.
    cluster.wipe_data_node("data-4");
    wait_until_stable(&cluster);
    for cid in [&cid, &cid_later, &small] {
        let deep = cluster.run_json(&["verify", cid, "--deep"]);
        assert_eq!(
            (
                &deep["pieces_bad"],
                &deep["pieces_absent"],
                &deep["unreadable"]
            ),
            (&0.into(), &0.into(), &0.into()),
            "{deep}"
        );
    }
}

#[test]
#[ignore = "test-all"]
fn metadata_rebuilds_from_shards_with_one_node_down() {
    let cluster = cluster_with_six_data_nodes();
    let contents = [
        seeded_bytes(1, 700_000),
        seeded_bytes(2, 5 << 20),
        seeded_bytes(4, 40),
    ];
    let mut files = Vec::new();
    for (i, content) in contents.iter().enumerate() {
        let path = cluster.write(&format!("in-{i}"), content);
        files.push((
            cluster.put(&path, &["--scheme", "rs:4+2", "--chunk-size", "64K"]),
            content,
        ));
    }

    let cached_map = |i: usize| {
        cluster
            .devnet_dir()
            .join(format!("nodes/data-{i}/disk-1/map"))
    };
    wait_until("data nodes keep the map", Duration::from_secs(20), || {
        (1..=6).all(|i| cached_map(i).exists())
    });
    wait_until_stable(&cluster);

    for node in cluster.nodes() {
        cluster.control_node("kill", &node, &[]);
    }
    let metadata = cluster.devnet_dir().join("nodes/metadata-1");
    std::fs::remove_dir_all(metadata.join("data")).unwrap();
    for i in 2..=6 {
        cluster.control_node("start", &format!("data-{i}"), &[]);
    }

    let snapshot = cluster.path("rebuilt.snap");
    let seed = format!("data-2={}", cluster.address("data-2"));
    let rebuilt = cluster.run_json(&[
        "meta",
        "rebuild",
        &snapshot,
        "--data",
        &seed,
        "--without-silent",
    ]);
    assert_eq!(rebuilt["files_by_manifest"], 3, "{rebuilt}");
    assert_eq!(
        rebuilt["incomplete"].as_array().unwrap().len(),
        0,
        "{rebuilt}"
    );

    let config = metadata.join("metadata-node.toml").display().to_string();
    let restored = wmall(&[
        "--config", &config, "meta", "snapshot", "restore", &snapshot,
    ]);
    assert!(
        restored.status.success(),
        "{}",
        String::from_utf8_lossy(&restored.stderr)
    );
    cluster.control_node("start", "metadata-1", &[]);
    for (cid, content) in &files {
        cluster.assert_content(cid, content);
    }

    // The absent node reconstructs its shards, even though their digests are unknown.
    cluster.wipe_data_node("data-1");
    wait_until_stable(&cluster);
    for (cid, _) in &files {
        let deep = cluster.run_json(&["verify", cid, "--deep"]);
        assert_eq!(
            (
                &deep["pieces_bad"],
                &deep["pieces_absent"],
                &deep["unreadable"]
            ),
            (&0.into(), &0.into(), &0.into()),
            "{deep}"
        );
    }
}
