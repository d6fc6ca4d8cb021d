//! Tests the completeness ratio on real disks: the warning at 0.70, the levels at which each role's writes
//! stop, and recovery by deleting data.

use std::time::Duration;

use serde_json::Value;
use wmall_tests::chain::ChainUsers;
use wmall_tests::{Cluster, config_section_mut, seeded_bytes, wait_until, wmall};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Size of each test file, which is one chunk. Five files fill a segment in any order, so a rebuilt
/// disk fits the same number of files.
const FILE_BYTES: usize = 6 << 20;
/// Number of stored files at which the ratio passes 0.95 and validators can no longer write. They occupy 216 of a
/// disk's 224 usable MiB: six full segments of 32 MiB, and four files in the seventh.
const FILES_WHEN_FULL: usize = 34;

fn capacity_ratio_and_level(cluster: &Cluster) -> (f64, String) {
    let report = cluster.run_json(&["capacity"]);
    (
        report["ratio_ppm"].as_f64().unwrap() / 1e6,
        report["level"].as_str().unwrap().to_string(),
    )
}

/// Returns the ratio and level once heartbeats have reported `bytes_put` on every node.
fn wait_for_reported_usage(cluster: &Cluster, bytes_put: u64) -> (f64, String) {
    wait_until("heartbeats tell of it", WAIT_TIMEOUT, || {
        let status = cluster.run_json(&["status"]);
        let used = |n: &Value| n["disks"][0]["used_bytes"].as_u64().unwrap();
        status["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .all(|n| used(n) >= bytes_put)
    });
    capacity_ratio_and_level(cluster)
}

/// Waits until the data nodes know the capacity level. The leader computes the level once per
/// heartbeat interval, and sends it in its next responses.
fn wait_until_nodes_know_capacity_level(cluster: &Cluster) {
    cluster.wait_heartbeats(3);
}

#[test]
#[ignore = "test-all"]
fn full_cluster_stops_writes_by_role_and_recovers() {
    let options = [
        "--metadata",
        "1",
        "--data",
        "3",
        "--disk-bytes",
        "256M",
        "--condemned-grace",
        "1s",
    ];
    // A recent upload's space can be reclaimed only after the upload fence passes it.
    let chain = [
        "--validators",
        "4",
        "--segment-blocks",
        "30",
        "--archive-bound",
        "40",
    ];
    let cluster = Cluster::up_with(&[&options[..], &["--upload-grace", "10s"], &chain].concat());
    cluster.run(&["bucket", "create", "ledger"]);
    let validator = cluster.create_user("validator", "v1", &["ledger:write"]);

    let mut seed = 0;
    let mut seen = vec![];
    let mut files = vec![];
    let mut put = |config: &str, name: &str| {
        seed += 1;
        let path = cluster.write("in", &seeded_bytes(seed, FILE_BYTES));
        let place = format!("ledger/{name}-{seed}");
        wmall(&[
            "--config",
            config,
            "-q",
            "put",
            &path,
            &place,
            "--ack",
            "all",
            "--chunk-size",
            "6M",
        ])
    };

    // Write as an ordinary user until writes are rejected.
    let config = cluster.config();
    let stopped = loop {
        let output = put(&config, "c");
        if !output.status.success() {
            break String::from_utf8_lossy(&output.stderr).to_string();
        }

        files.push(format!("ledger/c-{}", files.len() + 1));
        let (ratio, level) = wait_for_reported_usage(&cluster, (files.len() * FILE_BYTES) as u64);
        let by_hand = (files.len() * FILE_BYTES * 3) as f64 / (3.0 * 224.0 * f64::from(1 << 20));
        // The reported ratio may exceed the one computed here, because it includes the unused end
        // of each full segment, where no further piece fitted.
        assert!(
            (by_hand - 0.01..by_hand + 0.12).contains(&ratio),
            "{ratio} said, {by_hand} counted"
        );

        seen.push((ratio, level));
        if ratio >= 0.90 {
            wait_until_nodes_know_capacity_level(&cluster);
        }
    };

    assert!(
        stopped.contains("error[cluster_full]") && stopped.contains("wmall capacity"),
        "{stopped}"
    );
    let (at, level) = capacity_ratio_and_level(&cluster);
    assert!(
        (0.90..0.95).contains(&at) && level == "writes_stopped",
        "{at} {level}"
    );

    let levels: Vec<&str> = seen.iter().map(|(_, l)| l.as_str()).collect();
    let first = |level: &str| {
        seen.iter()
            .find(|(_, l)| l == level)
            .map_or(9.0, |(r, _)| *r)
    };
    assert!(
        first("warning") >= 0.70 && first("danger") >= 0.85 && levels[0] == "safe",
        "{seen:?}"
    );

    let summary = cluster.run_json(&["status"])["summary"]
        .as_str()
        .unwrap()
        .to_string();
    assert!(summary.contains("only validators can write"), "{summary}");

    // Validators may write a little longer.
    let mut more = 0;
    for attempt in 0.. {
        assert!(
            attempt < 20,
            "{} and {more} files are stored: {:?}",
            files.len(),
            capacity_ratio_and_level(&cluster)
        );

        let output = put(&validator, "v");
        if output.status.success() {
            more += 1;
            wait_for_reported_usage(&cluster, ((files.len() + more) * FILE_BYTES) as u64);
        } else {
            let stderr = String::from_utf8_lossy(&output.stderr).to_string();
            assert!(stderr.contains("error[cluster_full]"), "{stderr}");
            if files.len() + more >= FILES_WHEN_FULL {
                break;
            }
            // Data nodes learn the capacity level at different times, so one node can store a piece
            // of an upload that another node rejects. Such uncommitted pieces count as used space
            // until they expire.
            wait_until("staged pieces expire", WAIT_TIMEOUT, || {
                capacity_ratio_and_level(&cluster).0 < 0.95
            });
        }
        wait_until_nodes_know_capacity_level(&cluster);
    }

    assert!(
        more > 0 && capacity_ratio_and_level(&cluster).0 >= 0.95,
        "{more} {:?}",
        capacity_ratio_and_level(&cluster)
    );

    // Then the chain that archives here stalls and reports why.
    let users = ChainUsers::of(&cluster);
    let waiting = users.submit_until_stalled();
    let why = waiting["validators"][0]["archive_error"].as_str().unwrap();
    assert!(why.contains("full"), "{why}");

    // Lost pieces are still rebuilt.
    cluster.control_node("stop", "data-3", &[]);
    cluster.control_node("start", "data-3", &["--wipe"]);
    let grades = |s: &Value, names: &[&str]| {
        names
            .iter()
            .map(|g| s["chunks"][g].as_u64().unwrap())
            .sum::<u64>()
    };
    cluster.wait_status("its pieces are missed", WAIT_TIMEOUT, |s| {
        grades(s, &["warning"]) > 0
    });
    let bad = ["warning", "danger", "unavailable", "lost"];
    cluster.wait_status("its disk is full again", WAIT_TIMEOUT, |s| {
        grades(s, &bad) == 0
    });
    wait_until("and its heartbeats say so", WAIT_TIMEOUT, || {
        capacity_ratio_and_level(&cluster).0 >= 0.95
    });

    // Reads and deletes still work, and deleting frees capacity.
    cluster.run(&["get", &files[0], "-O", &cluster.path("out")]);
    for file in &files[..files.len() / 2] {
        cluster.run(&["rm", file, "--purge"]);
    }
    wait_until("it is safe again", WAIT_TIMEOUT, || {
        capacity_ratio_and_level(&cluster).1 == "safe"
    });
    wait_until("everybody may write again", WAIT_TIMEOUT, || {
        put(&config, "d").status.success()
    });

    assert!(
        Some(users.submit_and_await_finality()) > waiting["height"].as_u64(),
        "the chain goes on by itself"
    );
    let blocks = waiting["height"].clone();
    assert_eq!(
        cluster.run_json(&["chain", "audit", "--to", &blocks.to_string()])["blocks"],
        blocks
    );
    assert_eq!(
        cluster.run_json(&["chain", "status"])["view"],
        waiting["view"],
        "no primary was replaced for it"
    );
}

/// A `reserve_bytes` larger than any volume simulates a metadata node whose volume is full.
#[test]
#[ignore = "test-all"]
fn full_metadata_volume_rejects_puts_not_deletes() {
    let cluster = Cluster::up_with(&["--metadata", "3", "--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    let file = cluster.write("in", &seeded_bytes(1, 1 << 20));
    cluster.put(&file, &["b/before"]);

    let set_reserve = |member: &str, reserve_bytes: i64| {
        cluster.reconfigure(member, |config| {
            config_section_mut(config, "volume")
                .insert("reserve_bytes".into(), reserve_bytes.to_string().into());
        });
    };
    let finding = || {
        let findings = cluster.run_json_ignoring_exit_code(&["health"]);
        let all = findings.as_array().cloned().unwrap_or_default();
        all.into_iter().find(|f| f["code"] == "METADATA_VOLUME_LOW")
    };
    let try_to_put = || {
        let config = cluster.config();
        wmall(&["--config", &config, "-q", "put", &file, "b/other"])
    };

    set_reserve("metadata-1", 1 << 60);
    let named = |f: &Value| {
        f["what"]
            .as_str()
            .is_some_and(|what| what.contains("metadata-1"))
    };
    wait_until("the member is named", WAIT_TIMEOUT, || {
        finding().is_some_and(|f| named(&f) && f["severity"] == "warning")
    });
    cluster.put(&file, &["b/second"]);

    set_reserve("metadata-2", 1 << 60);
    let refused = |stderr: &str| {
        stderr.contains("error[cluster_full]")
            && stderr.contains("the metadata volume of metadata-")
    };
    wait_until("a quorum is at risk", WAIT_TIMEOUT, || {
        let output = try_to_put();
        !output.status.success() && refused(&String::from_utf8_lossy(&output.stderr))
    });

    let is_full = || {
        let findings = cluster.run_json_ignoring_exit_code(&["health"]);
        findings
            .as_array()
            .is_some_and(|all| all.iter().any(|f| f["code"] == "METADATA_FULL"))
    };
    assert!(is_full());
    cluster
        .run_expecting_failure(&["bucket", "create", "other"])
        .expect(1, "cluster_full");

    // Reads, deletes and operator commands still work.
    cluster.run(&["get", "b/before", "-O", &cluster.path("out")]);
    cluster.run(&["rm", "b/before", "--purge"]);
    cluster.run(&["layout", "stage", "data-1/disk-1", "--weight", "90"]);
    cluster.run(&["layout", "revert"]);

    set_reserve("metadata-2", 0);
    wait_until("everybody may write again", WAIT_TIMEOUT, || {
        try_to_put().status.success()
    });
    set_reserve("metadata-1", 0);
    wait_until("the finding goes", WAIT_TIMEOUT, || finding().is_none());
}
