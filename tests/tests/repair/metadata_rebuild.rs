//! Tests that every committed file can be recovered from the data nodes after all metadata nodes and backups
//! are lost.

use std::path::PathBuf;
use std::time::Duration;

use wmall_proto::rpc::{DataRequest, ListRequest, Response};
use wmall_proto::{NodeName, Role};
use wmall_tests::{Cluster, restore_member, seeded_bytes, wait_until};
use wmall_transport::{Endpoint, Identity, Target};

/// Returns whether every piece on a data node's only disk is marked as committed.
fn all_pieces_are_committed(cluster: &Cluster, node: &str) -> bool {
    let identity = Identity::load(&cluster.devnet_dir().join("identities/admin")).unwrap();
    let address = cluster.address(node).parse().unwrap();
    let target = Target {
        role: Role::Data,
        node: NodeName::new(node).unwrap(),
        address,
    };

    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let endpoint = Endpoint::client(&identity).unwrap();
        let mut after = None;
        loop {
            let list = DataRequest::ListPieces(ListRequest { disk: 0, after }).into();
            let answer = endpoint.call(&target, &list, Duration::from_secs(5)).await;
            let Ok(Response::Pieces(page)) = answer else {
                panic!("{node} does not list its pieces: {answer:?}")
            };
            if page.pieces.iter().any(|piece| !piece.committed) {
                return false;
            }
            after = page.next;
            if after.is_none() {
                return true;
            }
        }
    })
}

#[test]
#[ignore = "test-all"]
fn committed_files_are_recovered_from_data_nodes() {
    let cluster = Cluster::up_with(&["--metadata", "3", "--data", "4", "--pgs", "64"]);
    cluster.run(&["bucket", "create", "b"]);

    const MIB: usize = 1 << 20;
    let log = seeded_bytes(5, 9 * MIB);
    let contents: Vec<(Vec<u8>, &[&str])> = vec![
        (Vec::new(), &[]),
        (seeded_bytes(1, 1000), &[]),
        (seeded_bytes(2, 300_000), &["--chunk-size", "64K"]),
        (seeded_bytes(3, 70_000), &["b/named"]),
        (seeded_bytes(4, 60_000), &["--chunk-size", "1M"]),
        // This file equals the first chunk of the next one, and only its ID identifies it as a separate file.
        (log[..4 * MIB].to_vec(), &[]),
        (log.clone(), &[]),
        // More chunks than fit in one commit, so that its manifest has several blocks.
        (
            seeded_bytes(6, 4100 * (64 << 10) + 77),
            &["--chunk-size", "64K"],
        ),
    ];

    let mut files = Vec::new();
    for (i, (content, options)) in contents.iter().enumerate() {
        let path = cluster.write(&format!("in-{i}"), content);
        files.push((cluster.put(&path, options), content));
    }

    // A purged file is no longer committed. Its chunks may still be on disk, which is harmless.
    cluster.run(&[
        "put",
        &cluster.write("gone", &seeded_bytes(7, 50_000)),
        "b/gone",
    ]);
    cluster.run(&["rm", "b/gone", "--purge"]);

    let cached_map = |node: &str| {
        cluster
            .devnet_dir()
            .join("nodes")
            .join(node)
            .join("disk-1/map")
    };
    wait_until("data nodes keep the map", Duration::from_secs(20), || {
        (1..=4).all(|i| cached_map(&format!("data-{i}")).exists())
    });
    wait_until(
        "data nodes know of the commits",
        Duration::from_secs(20),
        || (1..=4).all(|i| all_pieces_are_committed(&cluster, &format!("data-{i}"))),
    );

    // Stop the data nodes cleanly. A kill would lose unflushed index changes, including the latest commit
    // flags.
    for node in cluster.nodes() {
        let verb = if node.starts_with("data") {
            "stop"
        } else {
            "kill"
        };
        cluster.control_node(verb, &node, &[]);
    }

    let metadata: Vec<String> = (1..=3).map(|i| format!("metadata-{i}")).collect();
    let node_directory = |node: &str| -> PathBuf { cluster.devnet_dir().join("nodes").join(node) };
    for node in &metadata {
        std::fs::remove_dir_all(node_directory(node).join("data")).unwrap();
    }

    // One data node stays down, which three replicas can tolerate.
    for i in 1..=3 {
        cluster.control_node("start", &format!("data-{i}"), &[]);
    }

    let file = cluster.path("rebuilt.snap");
    cluster
        .run_expecting_failure(&["meta", "rebuild", &file, "--data", "data-9=127.0.0.1:1"])
        .expect(1, "local");
    let seed = format!("data-2={}", cluster.address("data-2"));
    let refused = cluster.run_expecting_failure(&["meta", "rebuild", &file, "--data", &seed]);
    assert!(
        refused.stderr.contains("data-4") && !std::path::Path::new(&file).exists(),
        "{}",
        refused.stderr
    );

    let rebuilt = cluster.run_json(&[
        "meta",
        "rebuild",
        &file,
        "--data",
        &seed,
        "--without-silent",
    ]);
    let listed = std::fs::read_to_string(cluster.path("rebuilt.files")).unwrap();
    assert_eq!(rebuilt["nodes"].as_array().unwrap().len(), 3, "{rebuilt}");
    assert_eq!(rebuilt["silent"][0], "data-4");
    assert!(
        rebuilt["map_of"].as_array().unwrap().len() >= 2,
        "two nodes have the same map: {rebuilt}"
    );
    assert_eq!(
        rebuilt["incomplete"].as_array().unwrap().len(),
        0,
        "{rebuilt}"
    );
    assert_eq!(rebuilt["files_by_manifest"], 5, "{rebuilt}");
    assert_eq!(rebuilt["chunks_without_piece"], 0, "{rebuilt}");
    // Every piece was marked as committed, even on nodes that were stopped right afterwards.
    assert_eq!(rebuilt["uncertain"], 0, "{rebuilt}");

    let mut incarnation = None;
    for node in &metadata {
        let config = node_directory(node)
            .join("metadata-node.toml")
            .display()
            .to_string();
        incarnation = restore_member(&config, &file, incarnation.as_deref());
    }
    for node in &metadata {
        cluster.control_node("start", node, &[]);
    }

    for (cid, content) in &files {
        cluster.assert_content(cid, content);
    }

    cluster.control_node("start", "data-4", &[]);
    cluster.wait_status(
        "everything is stable again",
        Duration::from_secs(180),
        |status| {
            let chunks = &status["chunks"];
            let bad = ["warning", "danger", "unavailable", "lost"];
            status["nodes"]
                .as_array()
                .unwrap()
                .iter()
                .all(|n| n["state"] == "up")
                && bad.iter().all(|grade| chunks[grade] == 0)
        },
    );
    for (cid, _) in &files {
        let report = cluster.run_json(&["verify", cid, "--deep"]);
        assert_eq!(
            (&report["pieces_bad"], &report["unreadable"]),
            (&0.into(), &0.into()),
            "{report}"
        );
    }

    // Purging a recovered file removes its chunks, and leaves the other files intact.
    assert!(
        listed.contains(&files[1].0) && listed.contains(&files[6].0),
        "{listed}"
    );
    cluster.run(&["rm", &files[7].0, "--purge"]);
    cluster.wait_until_file_not_found(&files[7].0);
    cluster.assert_content(&files[1].0, files[1].1);

    // The recovered cluster works normally.
    cluster.run(&["meta", "allow-deletion"]);
    cluster.run(&["bucket", "create", "b"]);
    cluster.put(
        &cluster.write("new", &seeded_bytes(8, 10 * MIB)),
        &["b/new", "--ack", "all"],
    );
    cluster.assert_content("b/new", &seeded_bytes(8, 10 * MIB));

    let saved = cluster.path("after.snap");
    cluster.run(&["meta", "snapshot", "save", &saved]);
    let summary = cluster.run_json(&["meta", "snapshot", "verify", &saved]);
    assert_eq!(
        summary["troubles"].as_array().unwrap().len(),
        0,
        "{summary}"
    );
}
