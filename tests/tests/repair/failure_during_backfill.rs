//! Tests a second node failure while the first node's data is being rebuilt. Nothing is lost, and the chunks
//! closest to loss are rebuilt first.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use wmall_tests::status::{all_stable, count_chunks_with_grades, disk, slot_count};
use wmall_tests::{Cluster, wait_until};

use crate::objects::lifecycle::split_args;

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

/// Kills a second node when about `percent` percent of the first node's slots have been rebuilt.
fn kill_second_node_during_rebuild(percent: u64) {
    let cluster = Cluster::up_with(&split_args(
        "--metadata 1 --data 8 --down-grace 4s --pgs 128 --scheme 3x --scheme rs:4+2",
    ));
    cluster.limit_concurrent_slot_moves("metadata-1", 4);
    // Comparisons with the metadata then overlap with backfill, and must not take a fetched piece for a missing one.
    let comparing = ["data-3", "data-4", "data-5"];
    for node in comparing {
        cluster.reconfigure(node, |config| {
            config.insert("compare_every".into(), "20ms".into());
        });
    }
    let put = |seeds, scheme| {
        cluster.put_files(
            seeds,
            2 << 20,
            &["--chunk-size", "256K", "--scheme", scheme],
        )
    };
    let files = [put(1..7, "3x"), put(7..13, "rs:4+2")].concat();
    cluster.wait_status("everything is stable", WAIT_TIMEOUT, all_stable);

    let initial_slots = slot_count(&cluster.run_json(&["status"]), "data-1");
    cluster.control_node("kill", "data-1", &[]);
    let moving = |s: &Value| s["repair"]["moving"].as_u64().unwrap_or(0);
    cluster.wait_status("substitutes are being filled", WAIT_TIMEOUT, |s| {
        let left = slot_count(s, "data-1");
        let arrived = initial_slots - left;
        // A slow poll may find the backfill already finished. A failure right after that must be harmless
        // too.
        (moving(s) > 0 || left == 0)
            && arrived.saturating_sub(moving(s)) * 100 >= initial_slots * (percent - 10)
    });

    cluster.control_node("kill", "data-2", &[]);
    wait_until("all files are readable meanwhile", WAIT_TIMEOUT * 2, || {
        files
            .iter()
            .for_each(|(cid, content)| cluster.assert_content(cid, content));
        let status = cluster.run_json(&["status"]);
        assert_eq!(count_chunks_with_grades(&status, &["lost"]), 0, "{status}");
        slot_count(&status, "data-1") + slot_count(&status, "data-2") == 0 && all_stable(&status)
    });
    cluster.assert_files_pass_deep_verify(&files);

    for node in comparing {
        let log = std::fs::read_to_string(cluster.devnet_dir().join(format!("logs/{node}.log")));
        assert!(!log.unwrap().contains("found missing pieces"), "{node}");
    }
}

#[test]
#[ignore = "test-all"]
fn second_failure_during_rebuild_loses_nothing() {
    for percent in [10, 50, 90] {
        kill_second_node_during_rebuild(percent);
    }
}

/// Two nodes fail together, in zones that have other nodes left. Chunks with a replica on both are rebuilt
/// first.
#[test]
#[ignore = "test-all"]
fn endangered_chunks_are_rebuilt_first() {
    let options = [
        "--metadata",
        "1",
        "--data",
        "8",
        "--zones",
        "4",
        "--down-grace",
        "4s",
        "--pgs",
        "1024",
    ];
    let cluster = Cluster::up_with(&options);
    cluster.limit_concurrent_slot_moves("metadata-1", 2);
    // Make a node become suspect only when it is also marked down. Otherwise the repair of
    // endangered chunks would start before the other repairs, whatever their priorities.
    cluster.reconfigure("metadata-1", |config| {
        config.insert("suspect_after".into(), "4s".into());
    });
    cluster.run(&["pool", "create", "p", "--scheme", "3x", "--pgs", "256"]);
    let files = cluster.put_files(1..13, 2 << 20, &["--pool", "p", "--chunk-size", "64K"]);
    cluster.wait_status("everything is stable", WAIT_TIMEOUT, all_stable);

    let status = cluster.run_json(&["status"]);
    let dead = ["data-1", "data-2"];
    let ids: Vec<Value> = dead
        .iter()
        .map(|n| disk(&status, n, "disk-1")["id"].clone())
        .collect();
    dead.iter()
        .for_each(|node| cluster.control_node("kill", node, &[]));

    // Returns the placement groups in danger, and the other groups that still have a slot on a dead node.
    let poll_groups = || -> (BTreeSet<u64>, BTreeSet<u64>) {
        let groups = cluster.run_json(&["pg", "ls", "p"]);
        let mut danger = BTreeSet::new();
        let mut warning = BTreeSet::new();
        for group in groups.as_array().unwrap() {
            let number = group["number"].as_u64().unwrap();
            let slots = group["row"]["slots"].as_array().unwrap();
            if group["grades"]["now"]["danger"] != 0 {
                danger.insert(number);
            } else if slots.iter().any(|slot| ids.contains(slot)) {
                warning.insert(number);
            }
        }
        (danger, warning)
    };

    let mut first = poll_groups();
    wait_until("they are missed", WAIT_TIMEOUT, || {
        first = poll_groups();
        !first.0.is_empty()
    });

    // Keep the last poll in which some placement group was still in danger. It shows how many less
    // urgent groups were repaired before the endangered ones. If no poll caught the repair in
    // progress, use the first poll with no group in danger.
    let mut last_with_danger = first.clone();
    let mut latest = first.clone();
    wait_until("nothing is in danger any more", WAIT_TIMEOUT, || {
        latest = poll_groups();
        if !latest.0.is_empty() {
            last_with_danger = latest.clone();
        }
        latest.0.is_empty()
    });

    let sample = if last_with_danger.0.len() < first.0.len() {
        last_with_danger
    } else {
        latest
    };
    let waiting = first.1.intersection(&sample.1).count();
    assert!(first.0.len() > 5 && first.1.len() > 50, "{first:?}");
    assert!(
        waiting * 2 > first.1.len(),
        "only {waiting} of {} others still waited",
        first.1.len()
    );

    for (cid, content) in &files {
        cluster.assert_content(cid, content);
    }
}
