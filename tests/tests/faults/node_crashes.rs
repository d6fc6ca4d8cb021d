//! Tests that nothing acknowledged is lost when nodes die at the worst moments.

use std::io::{Read, Write};
use std::time::{Duration, Instant};

use wmall_tests::{Cluster, seeded_bytes, wait_until};

#[test]
#[ignore = "test-all"]
fn ack_all_survives_any_two_data_node_failures() {
    let cluster = Cluster::up();
    let content = seeded_bytes(1, 20 << 20);
    let file = cluster.write("in", &content);
    let cid = cluster.put(&file, &["--ack", "all", "--chunk-size", "1M"]);

    for (a, b) in [
        (1, 2),
        (1, 3),
        (1, 4),
        (1, 5),
        (2, 3),
        (2, 4),
        (2, 5),
        (3, 4),
        (3, 5),
        (4, 5),
    ] {
        let a = format!("data-{a}");
        let b = format!("data-{b}");
        cluster.control_node("kill", &a, &[]);
        cluster.control_node("kill", &b, &[]);
        cluster.assert_content(&cid, &content);
        cluster.control_node("start", &a, &[]);
        cluster.control_node("start", &b, &[]);
    }

    // 20 chunks, plus one for the manifest.
    cluster.wait_status("all chunks stable again", Duration::from_secs(30), |s| {
        s["chunks"]["stable"] == 21 && s["chunks"]["warning"] == 0
    });
}

#[test]
#[ignore = "test-all"]
fn large_put_survives_leader_and_data_node_kills() {
    let cluster = Cluster::up();
    let path = cluster.path("big");
    let mut out = std::io::BufWriter::new(std::fs::File::create(&path).unwrap());
    let mut hasher = blake3::Hasher::new();
    for i in 0..1024u64 {
        let block = seeded_bytes(i + 1, 1 << 20);
        hasher.update(&block);
        out.write_all(&block).unwrap();
    }
    out.into_inner().unwrap().sync_all().unwrap();

    let leader = cluster.leader();
    let mut put = cluster.spawn(&["put", &path]);
    // Wait until the put is well under way: the node has started its second segment.
    let segment_count = |node: &str| {
        let dir = cluster
            .devnet_dir()
            .join("nodes")
            .join(node)
            .join("disk-1/segments");
        std::fs::read_dir(dir).map_or(0, |d| d.count())
    };
    wait_until("the put is under way", Duration::from_secs(60), || {
        segment_count("data-2") >= 2
    });

    cluster.control_node("kill", "data-2", &[]);
    cluster.control_node("kill", &leader, &[]);

    let started = Instant::now();
    let status = put.wait().unwrap();
    let mut text = (String::new(), String::new());
    put.stdout
        .take()
        .unwrap()
        .read_to_string(&mut text.0)
        .unwrap();
    put.stderr
        .take()
        .unwrap()
        .read_to_string(&mut text.1)
        .unwrap();
    assert!(
        status.success(),
        "after {:?}: {}",
        started.elapsed(),
        text.1
    );
    let cid = text.0.trim();

    // Until the node is marked unresponsive, `verify` would still ask it for pieces.
    cluster.wait_status("the dead one is missed", Duration::from_secs(30), |s| {
        s["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .any(|n| n["name"] == "data-2" && n["state"] != "up")
    });
    cluster.run(&["verify", cid]);

    let out = cluster.path("out");
    cluster.run(&["get", cid, "-O", &out]);
    let mut back = blake3::Hasher::new();
    std::io::copy(&mut std::fs::File::open(&out).unwrap(), &mut back).unwrap();
    assert_eq!(back.finalize(), hasher.finalize());

    // The node that missed writes backfills them automatically once it is back.
    cluster.control_node("start", "data-2", &[]);
    cluster.control_node("start", &leader, &[]);
    cluster.wait_status("every ticket is closed", Duration::from_secs(90), |s| {
        s["tickets"] == 0 && s["chunks"]["stable"] == 257
    });
    cluster.run(&["verify", cid, "--deep"]);
}

#[test]
fn acknowledged_puts_survive_killing_all_nodes() {
    let cluster = Cluster::up();
    cluster.run(&["bucket", "create", "b"]);

    let mut stored = Vec::new();
    for round in 0..3u64 {
        for i in 0..6u64 {
            let content = seeded_bytes(round * 100 + i, 10_000 + (i as usize * 400_000));
            let file = cluster.write("in", &content);
            stored.push((cluster.put(&file, &[&format!("b/{round}-{i}")]), content));
        }

        for node in cluster.nodes() {
            cluster.control_node("kill", &node, &[]);
        }
        for node in cluster.nodes() {
            cluster.control_node("start", &node, &[]);
        }
        cluster.wait_status("all nodes up", Duration::from_secs(30), |s| {
            let nodes = s["nodes"].as_array().unwrap();
            nodes
                .iter()
                .all(|n| n["state"] == "up" && n["silent_ms"].is_number())
        });

        for (cid, content) in &stored {
            cluster.assert_content(cid, content);
        }
    }

    assert_eq!(
        cluster.run_json(&["bucket", "show", "b"])[0]["objects"],
        stored.len()
    );
    cluster.wait_status("all stable", Duration::from_secs(30), |s| {
        s["chunks"]["warning"] == 0
    });
    for (cid, _) in &stored {
        cluster.run(&["verify", cid, "--deep"]);
    }
}

/// After a kill, a node's state database lags behind its log, which is authoritative. A restarted leader must
/// not serve stale reads while it catches up.
#[test]
#[ignore = "test-all"]
fn first_read_after_kill_is_not_stale() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    let members = ["metadata-1", "metadata-2", "metadata-3"];
    for round in 1..=4 {
        let name = format!("bucket-{round}");
        cluster.run(&["bucket", "create", &name]);
        members
            .iter()
            .for_each(|m| cluster.control_node("kill", m, &[]));
        members
            .iter()
            .for_each(|m| cluster.control_node("start", m, &[]));
        cluster.run(&["bucket", "show", &name]);
    }
}

#[test]
#[ignore = "test-all"]
fn wiped_data_node_counts_only_after_backfill() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    let content = seeded_bytes(4, 24 << 20);
    let file = cluster.write("in", &content);
    let cid = cluster.put(&file, &["--ack", "all", "--chunk-size", "256K"]);

    cluster.wipe_data_node("data-3");
    cluster.wait_status("filled", Duration::from_secs(60), |s| {
        let node = &s["nodes"].as_array().unwrap()[2]["disks"][0];
        s["chunks"]["stable"] == 97 && node["dirty_groups"] == 0 && node["pieces"] == 97
    });
    cluster.run(&["verify", &cid, "--deep"]);

    // With only the refilled node left, the file is still readable, so the node really has every piece.
    cluster.control_node("kill", "data-1", &[]);
    cluster.control_node("kill", "data-2", &[]);
    cluster.assert_content(&cid, &content);
}
