//! Tests that clusters heal without a repair command: lost pieces are rebuilt elsewhere, and drained disks
//! empty automatically.

use std::time::Duration;

use serde_json::Value;
use wmall_tests::status::{all_stable, count_chunks_with_grades, find_data_node, slot_count};
use wmall_tests::{Cluster, StoredFiles, config_section_mut, seeded_bytes, segments, wait_until};

use crate::objects::lifecycle::split_args;

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

fn put_files(cluster: &Cluster) -> StoredFiles {
    cluster.put_files(1..7, 2 << 20, &["--chunk-size", "256K"])
}

#[test]
#[ignore = "test-all"]
fn two_damaged_pools_heal_each_other() {
    const CHUNK_BYTES: u64 = 64 << 10;
    let options = "--metadata 1 --data 1 --scheme 1x --pgs 8 --scrub-pass 2s";
    let cluster = Cluster::up_with(&split_args(options));
    cluster.run(&split_args("pool create other --scheme 1x --pgs 8"));

    let content = seeded_bytes(1, 2 * CHUNK_BYTES as usize);
    let path = cluster.write("in", &content);
    let [cid, _] =
        ["1x", "other"].map(|pool| cluster.put(&path, &["--pool", pool, "--chunk-size", "64K"]));

    // Pieces sort by pool and then by chunk, so the first and last pieces are different chunks in
    // different pools.
    let pieces = || {
        let all = segments::read_live_pieces(&cluster.first_disk_dir("data-1")).into_values();
        Vec::from_iter(all.filter(|piece| piece.length == CHUNK_BYTES))
    };
    let before = pieces();
    assert_eq!(before.len(), 4);
    before[0].corrupt();
    before[3].corrupt();

    wait_until("both pieces are written again", WAIT_TIMEOUT, || {
        let after = pieces();
        after.len() == 4 && [0, 3].iter().all(|&at| after[at].at != before[at].at)
    });
    cluster.wait_status("nothing is lost", WAIT_TIMEOUT, |status| {
        count_chunks_with_grades(status, &["lost"]) == 0
    });
    cluster.assert_content(&cid, &content);
}

#[test]
fn dead_nodes_are_replaced_one_after_another() {
    let cluster = Cluster::up_with(&[
        "--metadata",
        "1",
        "--data",
        "6",
        "--down-grace",
        "4s",
        "--pgs",
        "256",
    ]);
    let files = put_files(&cluster);

    for gone in ["data-2", "data-5"] {
        cluster.wait_status("everything is stable", WAIT_TIMEOUT, all_stable);
        cluster.control_node("kill", gone, &[]);
        cluster.wait_status("the loss shows", WAIT_TIMEOUT, |s| {
            count_chunks_with_grades(s, &["warning"]) > 0
        });
        cluster.wait_status("nothing is on the dead node", WAIT_TIMEOUT, |s| {
            slot_count(s, gone) == 0 && all_stable(s)
        });
        cluster.assert_files_pass_deep_verify(&files);
    }

    wait_until("the events tell of it", WAIT_TIMEOUT, || {
        let events = cluster.run(&["events"]);
        [
            "disk_down",
            "slots_move",
            "their disks are not responding",
            "moves_arrived",
        ]
        .iter()
        .all(|e| events.contains(e))
    });

    // Four nodes now hold all the data, and puts still work.
    let late = seeded_bytes(77, 3 << 20);
    let cid = cluster.put(&cluster.write("late", &late), &["--ack", "all"]);
    cluster.assert_content(&cid, &late);

    // One dead node returns. It receives its share of the slots, and its old pieces no longer count.
    cluster.control_node("start", "data-2", &[]);
    // With five nodes, an even share for data-2 is 154 slots. Rebalancing stops once a node is
    // within about 5% of its share.
    cluster.wait_status("it is used again", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-2") >= 145 && all_stable(s)
    });
    cluster.assert_files_pass_deep_verify(&files);
}

#[test]
#[ignore = "test-all"]
fn outage_within_grace_period_moves_nothing() {
    let cluster = Cluster::up_with(&[
        "--pgs",
        "1024",
        "--metadata",
        "1",
        "--data",
        "5",
        "--down-grace",
        "60s",
    ]);
    put_files(&cluster);
    let before = cluster.run_json(&["status"]);
    let shares = |s: &Value| -> Vec<u64> {
        (1..=5)
            .map(|i| slot_count(s, &format!("data-{i}")))
            .collect()
    };
    wait_until("it is healthy", WAIT_TIMEOUT, || {
        cluster
            .run_json_ignoring_exit_code(&["health"])
            .as_array()
            .is_some_and(Vec::is_empty)
    });

    cluster.control_node("kill", "data-3", &[]);
    cluster.wait_status("it is missed", WAIT_TIMEOUT, |s| {
        find_data_node(s, "data-3")["state"] == "suspect"
    });
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    let codes = findings
        .as_array()
        .unwrap()
        .iter()
        .map(|f| f["code"].as_str().unwrap());
    // Ignore slow disks, which are likely on a machine that is busy with tests.
    let codes: Vec<&str> = codes.filter(|code| *code != "DISK_SLOW").collect();
    assert_eq!(codes, ["NODES_DOWN", "CHUNKS_DEGRADED"], "{findings}");
    cluster
        .run_expecting_failure(&["health"])
        .expect(3, "health_warning");

    cluster.control_node("start", "data-3", &[]);
    cluster.wait_status("everything is stable", WAIT_TIMEOUT, all_stable);
    assert_eq!(shares(&cluster.run_json(&["status"])), shares(&before));
}

/// Backfill survives crashes while slots move: of the leader, of source and target nodes, and then of all
/// nodes together.
#[test]
#[ignore = "test-all"]
fn backfill_resumes_after_every_crash() {
    let cluster = Cluster::up_with(&[
        "--data",
        "7",
        "--down-grace",
        "4s",
        "--pgs",
        "256",
        "--scheme",
        "3x",
        "--scheme",
        "rs:4+2",
    ]);
    // Move few slots at a time, so that the crashes hit a backfill in progress.
    for member in ["metadata-1", "metadata-2", "metadata-3"] {
        cluster.limit_concurrent_slot_moves(member, 4);
    }
    let mut files = cluster.put_files(1..4, 2 << 20, &["--chunk-size", "256K", "--pool", "3x"]);
    files.extend(cluster.put_files(
        4..7,
        2 << 20,
        &["--chunk-size", "256K", "--scheme", "rs:4+2"],
    ));
    cluster.wait_status("everything is stable", WAIT_TIMEOUT, all_stable);

    cluster.control_node("kill", "data-1", &[]);
    let is_under_way =
        |s: &Value| s["repair"]["moving"].as_u64() > Some(0) && slot_count(s, "data-1") > 0;
    cluster.wait_status("slots move", WAIT_TIMEOUT, is_under_way);

    let leader = cluster.leader();
    cluster.control_node("kill", &leader, &[]);
    for i in 2..=7 {
        let name = format!("data-{i}");
        cluster.control_node("kill", &name, &[]);
        cluster.control_node("start", &name, &[]);
    }
    cluster.control_node("start", &leader, &[]);
    cluster.wait_status("slots move on", WAIT_TIMEOUT, |s| {
        is_under_way(s) || slot_count(s, "data-1") == 0
    });

    let others: Vec<String> = cluster
        .nodes()
        .into_iter()
        .filter(|n| n != "data-1")
        .collect();
    others
        .iter()
        .for_each(|node| cluster.control_node("kill", node, &[]));
    others
        .iter()
        .for_each(|node| cluster.control_node("start", node, &[]));

    cluster.wait_status("all of it is made anew", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-1") == 0 && all_stable(s)
    });
    cluster.assert_files_pass_deep_verify(&files);
}

/// Losing over a quarter of the disks, or two whole zones, at the same time suggests a network partition
/// rather than dead disks.
#[test]
#[ignore = "test-all"]
fn mass_outage_halts_repair_unless_overridden() {
    let cluster = Cluster::up_with(&[
        "--metadata",
        "1",
        "--data",
        "6",
        "--down-grace",
        "4s",
        "--pgs",
        "256",
    ]);
    let files = put_files(&cluster);
    cluster.wait_status("everything is stable", WAIT_TIMEOUT, all_stable);

    let held = |s: &Value| slot_count(s, "data-2") + slot_count(s, "data-5");
    let before = held(&cluster.run_json(&["status"]));
    let is_halted = |s: &Value| s["repair"]["halted"].is_string();
    for node in ["data-2", "data-5"] {
        cluster.control_node("kill", node, &[]);
    }
    cluster.wait_status("repairs are halted", WAIT_TIMEOUT, is_halted);

    let status = cluster.run_json(&["status"]);
    assert!(
        count_chunks_with_grades(&status, &["warning", "danger"]) > 0,
        "{status}"
    );
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    assert!(
        findings
            .as_array()
            .unwrap()
            .iter()
            .any(|f| f["code"] == "REPAIR_HALTED"),
        "{findings}"
    );

    for (cid, content) in &files {
        cluster.assert_content(cid, content);
    }

    // Only the groups that had slots on both nodes give one away, so that they accept writes again.
    cluster.wait_status("every group accepts writes", WAIT_TIMEOUT, |s| {
        s["writes"]["refusing"]
            .as_array()
            .is_some_and(Vec::is_empty)
    });
    let halted = cluster.run_json(&["status"]);
    assert!(is_halted(&halted), "{halted}");
    assert!(held(&halted) > before / 2, "{halted}");

    let content = seeded_bytes(100, 2 << 20);
    let cid = cluster.put(&cluster.write("new", &content), &["--chunk-size", "64K"]);
    let files = [files, vec![(cid, content)]].concat();

    // One node returns with all its data, and the other is then treated as an ordinary loss.
    cluster.control_node("start", "data-5", &[]);
    cluster.wait_status("the other one is replaced", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-2") == 0 && all_stable(s)
    });

    // Moves that follow others within a minute are logged together, once all have ended.
    wait_until("the moves after the halt are logged", WAIT_TIMEOUT, || {
        let events = cluster.run(&["events"]);
        let order = [
            events.find("repair_halted"),
            events.find("repair_resumed"),
            events.rfind("slots_move"),
        ];
        order[0].is_some() && order.is_sorted()
    });

    // Kill two of the remaining five. This time the operator confirms that they are gone.
    for node in ["data-1", "data-3"] {
        cluster.control_node("kill", node, &[]);
    }
    cluster.wait_status("repairs are halted again", WAIT_TIMEOUT, is_halted);

    cluster.reconfigure("metadata-1", |config| {
        config_section_mut(config, "repair").insert("override_halt".into(), true.into());
    });
    cluster.wait_status("both are replaced", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-1") + slot_count(s, "data-3") == 0 && all_stable(s)
    });
    cluster.assert_files_pass_deep_verify(&files);
}
