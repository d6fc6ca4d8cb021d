//! Tests Byzantine data nodes that serve wrong bytes, issue false receipts or withhold pieces. Readers never
//! get a wrong byte, and the faulty node is detected.

use std::time::Duration;

use serde_json::Value;
use wmall_tests::byzantine::ByzantineNode;
use wmall_tests::status::{self, all_stable, find_data_node};
use wmall_tests::{Cluster, StoredFiles};

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// Replaces a data node with a Byzantine one.
fn start_byzantine_node(cluster: &Cluster, name: &str, lies: &[&str]) -> ByzantineNode {
    ByzantineNode::replace_node(cluster, name, lies)
}

/// Starts a cluster with frequent challenges and a pool named `p`.
fn cluster_with_frequent_challenges(data: &str, scheme: &str) -> Cluster {
    let cluster = Cluster::up_with(&[
        "--metadata",
        "1",
        "--data",
        data,
        "--pgs",
        "16",
        "--down-grace",
        "5s",
    ]);
    cluster.reconfigure("metadata-1", |config| {
        config.insert("challenge_every".into(), "300ms".into());
    });
    cluster.run(&["pool", "create", "p", "--scheme", scheme, "--pgs", "128"]);
    cluster
}

fn put_sample_files(cluster: &Cluster, from: u64) -> StoredFiles {
    cluster.put_files(
        from..from + 4,
        2 << 20,
        &["--pool", "p", "--chunk-size", "128K"],
    )
}

#[test]
#[ignore = "test-all"]
fn forged_replicas_lead_to_quarantine() {
    assert_wrong_bytes_are_detected("5", "3x");
}

#[test]
#[ignore = "test-all"]
fn forged_shards_lead_to_quarantine() {
    assert_wrong_bytes_are_detected("7", "rs:4+2");
}

fn assert_wrong_bytes_are_detected(data: &str, scheme: &str) {
    let cluster = cluster_with_frequent_challenges(data, scheme);
    let files = put_sample_files(&cluster, 1);

    let _liar = start_byzantine_node(&cluster, "data-2", &["wrong-bytes"]);
    for _ in 0..3 {
        for (cid, content) in &files {
            cluster.assert_content(cid, content);
        }
    }

    let quarantined = |s: &Value| find_data_node(s, "data-2")["disks"][0]["quarantined"] == true;
    cluster.wait_status("it is in quarantine", WAIT_TIMEOUT, quarantined);

    // The Byzantine node's pieces are rebuilt elsewhere, although it still reports itself healthy.
    let empty = |s: &Value| find_data_node(s, "data-2")["disks"][0]["slots"] == 0;
    cluster.wait_status("it is replaced", WAIT_TIMEOUT, |s| {
        empty(s) && all_stable(s)
    });
    assert!(cluster.run(&["events"]).contains("disk_quarantined"));
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    assert!(
        findings
            .as_array()
            .unwrap()
            .iter()
            .any(|f| f["code"] == "DISKS_QUARANTINED"),
        "{findings}"
    );

    for (cid, content) in &files {
        cluster.assert_content(cid, content);
        assert_eq!(
            cluster.run_json(&["verify", cid, "--deep"])["pieces_bad"],
            0
        );
    }

    // The honest nodes were challenged just as often, and none is quarantined.
    let status = cluster.run_json(&["status"]);
    let honest = status["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|n| n["name"] != "data-2");
    assert!(
        honest
            .flat_map(|n| n["disks"].as_array().unwrap())
            .all(|d| d["quarantined"] == false),
        "{status}"
    );

    cluster.run(&["disk", "release", "data-2/disk-1"]);
    cluster
        .run_expecting_failure(&["disk", "release", "data-1/disk-1"])
        .expect(1, "precondition_failed");
}

#[test]
#[ignore = "test-all"]
fn withheld_replicas_lead_to_quarantine() {
    assert_withholding_is_detected("5", "3x");
}

#[test]
#[ignore = "test-all"]
fn withheld_shards_lead_to_quarantine() {
    assert_withholding_is_detected("7", "rs:4+2");
}

fn assert_withholding_is_detected(data: &str, scheme: &str) {
    let cluster = cluster_with_frequent_challenges(data, scheme);
    let files = put_sample_files(&cluster, 11);

    let _liar = start_byzantine_node(&cluster, "data-4", &["withhold"]);
    let quarantined = |s: &Value| find_data_node(s, "data-4")["disks"][0]["quarantined"] == true;
    cluster.wait_status("it is in quarantine", WAIT_TIMEOUT, quarantined);
    for (cid, content) in &files {
        cluster.assert_content(cid, content);
    }
}

/// A node issues receipts without storing the pieces. Once it is honest again, the comparison with the
/// metadata finds every missing piece, without any reads.
fn assert_false_receipts_are_detected(data: &str, scheme: &str) {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", data, "--pgs", "16"]);
    // No challenges and no scrub, so that only the comparison can detect the missing pieces.
    cluster.reconfigure("metadata-1", |config| {
        config.insert("challenge_every".into(), "1day".into());
    });
    cluster.run(&["pool", "create", "p", "--scheme", scheme, "--pgs", "16"]);
    let put = |seeds| cluster.put_files(seeds, 2 << 20, &["--pool", "p", "--chunk-size", "64K"]);
    let mut files = put(1..2);

    {
        let _liar = start_byzantine_node(&cluster, "data-3", &["false-receipts"]);
        files.extend(put(2..8));
        let status = cluster.run_json(&["status"]);
        assert_eq!(
            (&status["chunks"]["warning"], &status["tickets"]),
            (&0.into(), &0.into()),
            "they are believed"
        );
    }

    cluster.control_node("start", "data-3", &[]);
    cluster.reconfigure("data-3", |config| {
        config.insert("compare_every".into(), "20ms".into());
    });
    let held =
        |s: &Value| find_data_node(s, "data-3")["disks"][0]["pieces"] == s["chunks"]["stable"];
    cluster.wait_status("it has what it promised", WAIT_TIMEOUT, |s| {
        held(s) && all_stable(s)
    });
    assert!(
        cluster.run(&["events"]).contains("pieces_bad"),
        "somebody noticed"
    );
    cluster.assert_files_pass_deep_verify(&files);
}

#[test]
#[ignore = "test-all"]
fn false_replica_receipts_are_found_without_reads() {
    assert_false_receipts_are_detected("3", "3x");
}

#[test]
#[ignore = "test-all"]
fn false_shard_receipts_are_found_without_reads() {
    assert_false_receipts_are_detected("6", "rs:4+2");
}

/// A node claims to be full of dead bytes, and requests a huge weight and a different zone. No other node is
/// affected, and the layout change waits for an operator.
#[test]
#[ignore = "test-all"]
fn false_capacity_claims_affect_no_other_node() {
    let cluster = Cluster::up_with(&["--pgs", "1024", "--metadata", "1", "--data", "5"]);
    let config = cluster.node_config("data-3");
    let text = std::fs::read_to_string(&config).unwrap();
    let mut changed: toml::Table = text.parse().unwrap();
    changed.insert("zone".into(), "elsewhere".into());
    changed["disks"][0]
        .as_table_mut()
        .unwrap()
        .insert("weight".into(), 1_000_000.into());
    std::fs::write(&config, changed.to_string()).unwrap();

    let before = cluster.run_json(&["status"]);
    let _liar = start_byzantine_node(&cluster, "data-3", &["full"]);
    cluster.wait_status("it says so", WAIT_TIMEOUT, |s| {
        status::disk(s, "data-3", "disk-1")["writable"] == false
    });

    let files = cluster.put_files(1..5, 2 << 20, &["--chunk-size", "128K"]);
    for (cid, content) in &files {
        cluster.assert_content(cid, content);
    }

    let after = cluster.run_json(&["status"]);
    // One full disk raises the alarm, but only the fill level of all disks can stop writes.
    assert_eq!(after["capacity"]["level"], "danger", "{after}");
    assert_eq!(after["capacity"]["fullest_disk"], "data-3/disk-1");
    let ratio = after["capacity"]["overall_ppm"].as_u64().unwrap();
    assert!(
        ratio <= 250_000,
        "a fifth of the cluster says to be full: {after}"
    );

    let disk = status::disk(&after, "data-3", "disk-1");
    assert_eq!(
        (&disk["weight"], &disk["waiting_weight"]),
        (&100.into(), &1_000_000.into()),
        "{disk}"
    );
    assert!(
        status::slot_count(&after, "data-3") <= status::slot_count(&before, "data-3"),
        "{after}"
    );
    let byzantine = find_data_node(&after, "data-3");
    assert_eq!(
        (&byzantine["zone"], &byzantine["waiting_zone"]),
        (
            &find_data_node(&before, "data-3")["zone"],
            &"elsewhere".into()
        )
    );

    let findings = cluster.run_json_ignoring_exit_code(&["health"]).to_string();
    assert!(
        findings.contains("LAYOUT_WAITING") && findings.contains("requests 1000000"),
        "{findings}"
    );

    // `layout accept` only adds the node's requested weight and zone to a draft, so the operator
    // sees their effect before applying them.
    let staged = cluster.run_json(&["layout", "accept", "data-3"]);
    let liar_disk = staged["disks"]
        .as_array()
        .unwrap()
        .iter()
        .find(|d| d["node"] == "data-3")
        .unwrap();
    assert_eq!(
        (&liar_disk["draft_weight"], &liar_disk["draft_zone"]),
        (&1_000_000.into(), &"elsewhere".into())
    );

    cluster.run(&["layout", "revert"]);
    cluster
        .run_expecting_failure(&["layout", "accept", "data-1"])
        .expect(1, "precondition_failed");
}
