//! Tests that removed files can be restored during a grace period and are then deleted from every disk, while
//! other files stay.

use std::io::Write;
use std::time::Duration;

use serde_json::Value;
use wmall_tests::{Cluster, seeded_bytes, wait_until};

/// Starts a cluster with grace periods of seconds instead of a day. Every put must finish within the upload grace.
fn cluster_with_short_grace() -> Cluster {
    let options = [
        "--data",
        "3",
        "--disk-bytes",
        "512M",
        "--condemned-grace",
        "1s",
        "--upload-grace",
        "10s",
    ];
    Cluster::up_with(&options)
}

/// Returns the size of a manifest, which a file of several chunks stores as one extra chunk.
fn manifest_bytes(chunks: u64) -> u64 {
    32 + 32 * chunks
}

fn pieces_per_node(status: &Value) -> Vec<u64> {
    let nodes = status["nodes"].as_array().unwrap();
    nodes
        .iter()
        .map(|n| n["disks"][0]["pieces"].as_u64().unwrap())
        .collect()
}

#[test]
#[ignore = "test-all"]
fn removed_file_is_restorable_until_grace_ends() {
    let cluster = cluster_with_short_grace();
    cluster.run(&["bucket", "create", "b"]);
    let one = seeded_bytes(1, 3_000_000);
    let two = seeded_bytes(2, 3_000_000);
    let file = cluster.write("one", &one);
    let cid = cluster.put(&file, &["b/one", "--chunk-size", "1M", "--ack", "all"]);
    let file = cluster.write("two", &two);
    cluster.put(&file, &["b/two", "--chunk-size", "1M", "--ack", "all"]);

    cluster.run(&["rm", "b/one"]);
    cluster
        .run_expecting_failure(&["get", "b/one", "-O", "-"])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["rm", "b/one"])
        .expect(1, "not_found");
    let removed = cluster.run_json(&["ls", "b", "--removed"]);
    assert_eq!(
        (
            removed[0]["name"].as_str(),
            removed[0]["object"]["file"].as_str()
        ),
        (Some("one"), Some(&*cid))
    );

    cluster.run(&["undelete", "b/one"]);
    cluster.assert_content("b/one", &one);
    cluster
        .run_expecting_failure(&["undelete", "b/one"])
        .expect(1, "already_exists");

    // After the grace period, the file is gone by name and by ID, and its pieces are gone from every disk.
    cluster.run(&["bucket", "set", "b", "--undelete", "1s"]);
    cluster.run(&["rm", "b/one"]);
    cluster.wait_status("the pieces are gone", Duration::from_secs(30), |s| {
        s["trash"] == 0 && s["condemned_chunks"] == 0 && pieces_per_node(s) == [4, 4, 4]
    });
    cluster
        .run_expecting_failure(&["undelete", "b/one"])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["get", &cid, "-O", "-"])
        .expect(1, "not_found");
    cluster.assert_content("b/two", &two);
    let status = cluster.run_json(&["status"]);
    assert_eq!(
        (&status["files"], &status["objects"], &status["chunk_bytes"]),
        (
            &1.into(),
            &1.into(),
            &(3_000_000 + manifest_bytes(3)).into()
        )
    );

    // A file without a name is removed and restored by its ID.
    let file = cluster.write("three", &seeded_bytes(3, 500_000));
    let pinned = cluster.put(&file, &["--ack", "all"]);
    cluster.run(&["rm", &pinned]);
    cluster.run(&["undelete", &pinned]);
    cluster.run(&["verify", &pinned, "--deep"]);
    cluster.run(&["rm", &pinned, "--purge"]);
    cluster.wait_until_file_not_found(&pinned);

    cluster.run(&["rm", "b/two", "--purge"]);
    cluster.run(&["bucket", "rm", "b"]);
    cluster.wait_status("nothing is left", Duration::from_secs(30), |s| {
        pieces_per_node(s) == [0, 0, 0]
    });

    // Put the file again right after its removal. It is complete, however far the deletion had progressed.
    let again = cluster.put(&file, &["--ack", "all"]);
    assert_eq!(again, pinned);
    cluster.run(&["verify", &again, "--deep"]);
}

#[test]
#[ignore = "test-all"]
fn bucket_enforces_retention_quotas_and_conditions() {
    let cluster = cluster_with_short_grace();
    let file = cluster.write("in", &seeded_bytes(1, 100_000));
    let other = cluster.write("other", &seeded_bytes(2, 100_000));
    cluster.run(&[
        "bucket",
        "create",
        "b",
        "--retain",
        "4s",
        "--max-objects",
        "2",
    ]);

    let first = cluster.put(&file, &["b/x", "--if-absent"]);
    cluster
        .run_expecting_failure(&["put", &other, "b/x", "--if-absent"])
        .expect(1, "precondition_failed");
    cluster
        .run_expecting_failure(&["put", &other, "b/x"])
        .expect(1, "locked");
    cluster
        .run_expecting_failure(&["rm", "b/x", "--purge"])
        .expect(1, "locked");
    cluster
        .run_expecting_failure(&["bucket", "set", "b", "--retain", "1s"])
        .expect(1, "locked");

    cluster.put(&other, &["b/y"]);
    cluster
        .run_expecting_failure(&["put", &other, "b/z"])
        .expect(1, "quota_exceeded");

    cluster.run(&[
        "bucket",
        "set",
        "b",
        "--max-objects",
        "none",
        "--max-bytes",
        "250K",
    ]);
    cluster
        .run_expecting_failure(&["put", &other, "b/z"])
        .expect(1, "quota_exceeded");

    cluster.run(&["bucket", "set", "b", "--max-bytes", "none"]);
    wait_until("the retention is over", Duration::from_secs(20), || {
        let config = cluster.config();
        let args = [
            "--config",
            &config,
            "-q",
            "put",
            &other,
            "b/x",
            "--if-match",
            &first,
        ];
        wmall_tests::wmall(&args).status.success()
    });
    cluster
        .run_expecting_failure(&["put", &file, "b/x", "--if-match", &first])
        .expect(1, "precondition_failed");
    cluster.assert_content("b/x", &seeded_bytes(2, 100_000));

    // The overwritten object becomes a noncurrent version.
    assert_eq!(
        cluster.run_json(&["ls", "b", "--removed"])[0]["object"]["file"],
        first.as_str()
    );
    let listed = cluster.run_json(&["ls", "b", "--after", "x"]);
    assert_eq!(listed.as_array().unwrap().len(), 1);
}

#[test]
#[ignore = "test-all"]
fn chunks_that_the_cluster_has_are_not_sent_again() {
    // Use one metadata node, since a lagging one would cause some chunks to be sent again.
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let content = seeded_bytes(1, 8 << 20);
    let file = cluster.write("in", &content);
    cluster.put(&file, &["--chunk-size", "1M", "--ack", "all"]);

    let mut longer = content.clone();
    longer.extend(seeded_bytes(2, 1 << 20));
    let file = cluster.write("longer", &longer);
    let summary = cluster.run_json(&["put", &file, "--chunk-size", "1M", "--ack", "all"]);
    assert_eq!(
        (&summary["chunks"], &summary["known_chunks"]),
        (&9.into(), &8.into())
    );
    let cid = summary["id"].as_str().unwrap();
    cluster.assert_content(cid, &longer);
    cluster.run(&["verify", cid, "--deep"]);

    // A pipe cannot be read twice, so every chunk is sent. The resulting CID is the same.
    let piped = std::process::Command::new(wmall_tests::wmall_binary_path())
        .args([
            "--config",
            &cluster.config(),
            "-q",
            "put",
            "-",
            "--chunk-size",
            "1M",
        ])
        .stdin(std::fs::File::open(&file).unwrap())
        .output()
        .unwrap();
    assert_eq!(String::from_utf8(piped.stdout).unwrap().trim(), cid);
}

#[test]
#[ignore = "test-all"]
fn pieces_of_aborted_upload_are_deleted() {
    let cluster = cluster_with_short_grace();
    let content = seeded_bytes(1, 20 << 20);
    // Read from a stalled pipe, so that the put stays in progress for as long as needed.
    let mut put = std::process::Command::new(wmall_tests::wmall_binary_path())
        .args([
            "--config",
            &cluster.config(),
            "-q",
            "put",
            "-",
            "--chunk-size",
            "1M",
        ])
        .stdin(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let mut pipe = put.stdin.take().unwrap();
    pipe.write_all(&content).unwrap();

    let staged = || {
        let config = cluster.config();
        let output = wmall_tests::wmall(&["--config", &config, "-o", "json", "status"]);
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        (
            status["nodes"].is_array() && pieces_per_node(&status).iter().sum::<u64>() > 0,
            status,
        )
    };
    wait_until("pieces arrive", Duration::from_secs(30), || staged().0);

    put.kill().unwrap();
    put.wait().unwrap();
    drop(pipe);
    cluster.wait_status("the orphans are gone", Duration::from_secs(40), |s| {
        s["files"] == 0 && pieces_per_node(s) == [0, 0, 0]
    });

    let path = cluster.write("whole", &content);
    let cid = cluster.put(&path, &["--chunk-size", "1M", "--ack", "all"]);
    cluster.run(&["verify", &cid, "--deep"]);
}

#[test]
#[ignore = "test-all"]
fn returning_node_applies_deletions_and_frees_space() {
    let cluster = cluster_with_short_grace();
    cluster.run(&["bucket", "create", "b", "--undelete", "1s"]);
    let keep = cluster.write("keep", &seeded_bytes(100, 2 << 20));
    let kept = cluster.put(&keep, &["b/keep", "--chunk-size", "1M", "--ack", "all"]);
    for i in 0..6u64 {
        let file = cluster.write("in", &seeded_bytes(i, 30 << 20));
        cluster.put(
            &file,
            &[&format!("b/{i}"), "--chunk-size", "1M", "--ack", "all"],
        );
    }

    let segments = |s: &Value| -> Vec<u64> {
        let nodes = s["nodes"].as_array().unwrap();
        nodes
            .iter()
            .map(|n| n["disks"][0]["segment_bytes"].as_u64().unwrap())
            .collect()
    };
    let before = segments(&cluster.run_json(&["status"]));

    cluster.control_node("kill", "data-3", &[]);
    for i in 0..6 {
        cluster.run(&["rm", &format!("b/{i}"), "--purge"]);
    }
    cluster.wait_status("two nodes have deleted", Duration::from_secs(40), |s| {
        pieces_per_node(s)[..2] == [3, 3]
    });

    // Restarting the metadata nodes drops the commit feed, so the returning node must ask about each of its
    // pieces.
    for i in 1..=3 {
        cluster.control_node("stop", &format!("metadata-{i}"), &[]);
        cluster.control_node("start", &format!("metadata-{i}"), &[]);
    }
    cluster.control_node("start", "data-3", &[]);
    cluster.wait_status("the third has deleted too", Duration::from_secs(40), |s| {
        pieces_per_node(s) == [3, 3, 3]
    });
    cluster.wait_status("segments were given back", Duration::from_secs(60), |s| {
        segments(s)
            .iter()
            .zip(&before)
            .all(|(now, before)| now * 2 <= *before)
    });

    cluster.run(&["verify", &kept, "--deep"]);
    cluster.assert_content("b/keep", &seeded_bytes(100, 2 << 20));
}
