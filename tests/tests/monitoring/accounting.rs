//! Checks status, metrics and events against an independent count of the pieces on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use wmall_tests::segments::{self, PieceKey};
use wmall_tests::status::{count_chunks_with_grades, disk, is_redundant_and_idle, slot_count};
use wmall_tests::{Cluster, wait_until};

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);
const DATA_NODES: [&str; 7] = [
    "data-1", "data-2", "data-3", "data-4", "data-5", "data-6", "data-7",
];
/// Put options for the erasure-coded pool (ID 2) and for the replicated pool (ID 1).
const ERASURE_CODED_PUT_OPTIONS: &[&str] = &["--chunk-size", "64K", "--scheme", "rs:4+2"];
const REPLICATED_PUT_OPTIONS: &[&str] = &["--chunk-size", "64K", "--pool", "3x"];

type PiecesByNode = BTreeMap<&'static str, (BTreeSet<PieceKey>, u64)>;

/// Returns, for each node, the keys of its pieces and their total bytes.
fn count_pieces(cluster: &Cluster, nodes: &[&'static str]) -> PiecesByNode {
    let count_node = |node: &&'static str| {
        let pieces = segments::read_live_pieces(&cluster.first_disk_dir(node));
        let bytes = pieces.values().map(|p| p.length).sum();
        (*node, (pieces.into_keys().collect(), bytes))
    };
    nodes.iter().map(count_node).collect()
}

/// Counts chunks by redundancy grade, derived from how many nodes hold a piece of each.
fn count_chunks_by_grade(counted: &PiecesByNode) -> BTreeMap<&'static str, u64> {
    let mut pieces: BTreeMap<&PieceKey, usize> = BTreeMap::new();
    counted
        .values()
        .flat_map(|(keys, _)| keys)
        .for_each(|key| *pieces.entry(key).or_default() += 1);

    let mut grades =
        BTreeMap::from(["stable", "warning", "danger", "lost"].map(|grade| (grade, 0)));
    for ((pool, _), n) in pieces {
        let (needed, width) = if *pool == 1 { (1, 3) } else { (4, 6) };
        let grade = match n {
            _ if n >= width => "stable",
            _ if n > needed => "warning",
            _ if n == needed => "danger",
            _ => "lost",
        };
        *grades.entry(grade).or_default() += 1;
    }
    grades
}

/// Waits until status and metrics match what is on these nodes' disks, recounting on each poll.
fn wait_until_reports_match_disks(cluster: &Cluster, nodes: &[&'static str]) {
    wait_until(
        "status and metrics agree with the disks",
        WAIT_TIMEOUT,
        || {
            let counted = count_pieces(cluster, nodes);
            let status = cluster.run_json(&["status"]);
            let by_node = counted.iter().all(|(node, (keys, bytes))| {
                let disk = disk(&status, node, "disk-1");
                let reported = [
                    disk["pieces"].as_u64().unwrap(),
                    disk["used_bytes"].as_u64().unwrap(),
                ];
                let measured =
                    ["wmall_pieces", "wmall_piece_bytes"].map(|m| cluster.metric(node, m));
                let real = [keys.len() as u64, *bytes];
                reported == real && measured == real
            });

            by_node
                && count_chunks_by_grade(&counted)
                    .into_iter()
                    .all(|(grade, real)| {
                        let metric = format!("wmall_chunks{{grade=\"{grade}\"}}");
                        count_chunks_with_grades(&status, &[grade]) == real
                            && cluster.metric("metadata-1", &metric) == real
                    })
        },
    );
}

/// Returns the events of one kind from the event log.
fn events_of_kind(cluster: &Cluster, kind: &str) -> Vec<Value> {
    let all = cluster.run_json(&["events", "--limit", "10000"]);
    all.as_array()
        .unwrap()
        .iter()
        .map(|e| e["what"].clone())
        .filter(|what| what["kind"] == kind)
        .collect()
}

fn total_slots(events: &[Value]) -> u64 {
    events.iter().map(|e| e["slots"].as_u64().unwrap()).sum()
}

#[test]
#[ignore = "test-all"]
fn status_metrics_and_events_match_disk_contents() {
    let options = [
        "--metadata",
        "1",
        "--data",
        "7",
        "--pgs",
        "256",
        "--down-grace",
        "5s",
        "--condemned-grace",
        "1s",
        "--scheme",
        "3x",
        "--scheme",
        "rs:4+2",
    ];
    let cluster = Cluster::up_with(&[&options[..], &["--upload-grace", "15s"]].concat());
    let mut files = cluster.put_files(1..7, 1 << 20, REPLICATED_PUT_OPTIONS);
    files.extend(cluster.put_files(11..15, 1 << 20, ERASURE_CODED_PUT_OPTIONS));

    // Remove some of the files.
    for removed in [0, 1, 6] {
        cluster.run(&["rm", &files[removed].0, "--purge"]);
    }
    let is_settled = |s: &Value| is_redundant_and_idle(s) && s["condemned_chunks"] == 0;
    cluster.wait_status("everything is at rest", WAIT_TIMEOUT, is_settled);
    wait_until_reports_match_disks(&cluster, &DATA_NODES);

    let others: Vec<&str> = DATA_NODES
        .into_iter()
        .filter(|node| *node != "data-3")
        .collect();
    // Stop one node under maintenance, so that no repair starts: exactly its pieces are reported missing.
    cluster.run(&["node", "maintenance", "data-3", "--for", "10min"]);
    cluster.control_node("stop", "data-3", &[]);
    cluster.wait_status("it is missed", WAIT_TIMEOUT, |s| {
        count_chunks_with_grades(s, &["warning"]) > 0
    });
    wait_until_reports_match_disks(&cluster, &others);

    let before = slot_count(&cluster.run_json(&["status"]), "data-3");
    cluster.run(&["node", "maintenance", "data-3", "--end"]);
    cluster.wait_status("it is replaced", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-3") == 0 && is_settled(s)
    });
    wait_until_reports_match_disks(&cluster, &others);

    // Each slot of data-3 moved exactly once, and every move completed.
    wait_until("the events tell of it", WAIT_TIMEOUT, || {
        let moved = events_of_kind(&cluster, "slots_move");
        let lost: Vec<Value> = moved
            .iter()
            .filter(|e| e["reason"] == "lost")
            .cloned()
            .collect();
        total_slots(&lost) == before
            && total_slots(&events_of_kind(&cluster, "moves_arrived")) == total_slots(&moved)
    });

    let down = events_of_kind(&cluster, "disk_down");
    let status = cluster.run_json(&["status"]);
    let down_disks: Vec<&Value> = down.iter().map(|e| &e["disk"]).collect();
    assert_eq!(down_disks, [&disk(&status, "data-3", "disk-1")["id"]]);

    // The node returns, receives its share of about 330 slots, and drops pieces that now belong elsewhere.
    cluster.control_node("start", "data-3", &[]);
    cluster.wait_status("it is used again", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-3") > 200 && is_settled(s)
    });
    wait_until_reports_match_disks(&cluster, &DATA_NODES);
    assert_eq!(events_of_kind(&cluster, "disk_back").len(), 1);

    files.retain(|(cid, _)| {
        cluster.run_json_ignoring_exit_code(&["file", "show", cid]) != Value::Null
    });
    assert_eq!(files.len(), 7);
    cluster.assert_files_pass_deep_verify(&files);
}
