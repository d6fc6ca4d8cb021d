//! Tests operator workflows on nodes and disks (jobs, replacements, layouts, maintenance and mutes), and the
//! cases in which they are rejected.

use std::process::Child;
use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;
use wmall_tests::status::{disk, is_redundant_and_idle};
use wmall_tests::{Cluster, StoredFiles, seeded_bytes, wait_until, wmall};

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

fn put_sample_files(cluster: &Cluster) -> StoredFiles {
    cluster.put_files(1..5, 3 << 20, &["--chunk-size", "256K"])
}

/// A drain is a job that can be listed, paused, resumed and cancelled, and that completes across a leader
/// change.
#[test]
#[ignore = "test-all"]
fn job_pauses_resumes_cancels_and_survives_failover() {
    let cluster = Cluster::up_with(&["--data", "5", "--pgs", "256"]);
    // Move few slots at a time, so that the job can be paused while it is in progress.
    ["metadata-1", "metadata-2", "metadata-3"]
        .iter()
        .for_each(|member| cluster.limit_concurrent_slot_moves(member, 4));
    let files = put_sample_files(&cluster);
    cluster.wait_status("everything is quiet", WAIT_TIMEOUT, is_redundant_and_idle);

    let started = cluster.run_json(&["node", "drain", "data-2"]);
    assert_eq!(started["job"], 1, "{started}");
    wait_until("slots move", WAIT_TIMEOUT, || {
        cluster.run(&["events"]).contains("slots_move")
    });

    let paused = cluster.run_json(&["job", "pause", "1"]);
    assert_eq!(paused["state"], "paused");
    // Moves in progress complete, and no new ones start.
    cluster.wait_status("it stands still", WAIT_TIMEOUT, |s| {
        s["repair"]["moving"] == 0
    });
    let held = cluster.run_json(&["job", "show", "1"])["slots_left"]
        .as_u64()
        .unwrap();
    assert!(held > 0, "it was over before it was paused");

    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    assert!(
        findings
            .as_array()
            .unwrap()
            .iter()
            .any(|f| f["code"] == "JOBS_PAUSED"),
        "{findings}"
    );
    cluster
        .run_expecting_failure(&["health"])
        .expect(3, "health_warning");

    let muted = || {
        let findings = cluster.run_json_ignoring_exit_code(&["health"]);
        findings
            .as_array()?
            .iter()
            .find(|f| f["code"] == "JOBS_PAUSED")?["muted"]
            .as_bool()
    };
    cluster.run(&["health", "mute", "JOBS_PAUSED", "--ttl", "1h"]);
    assert_eq!(muted(), Some(true), "shown, and not counted");
    let is_healthy = || {
        wmall(&["--config", &cluster.config(), "health"])
            .status
            .success()
    };
    wait_until("what is muted does not count", WAIT_TIMEOUT, is_healthy);

    cluster.run(&["health", "unmute", "JOBS_PAUSED"]);
    assert_eq!(muted(), Some(false));
    cluster.run(&["health", "mute", "JOBS_PAUSED", "--ttl", "2s"]);
    wait_until("the mute runs out", WAIT_TIMEOUT, || muted() == Some(false));
    cluster
        .run_expecting_failure(&["health"])
        .expect(3, "health_warning");
    cluster.assert_refused(&["health", "mute", "NO_SUCH_CODE"], 1, "not_found");

    let before = cluster.run_json(&["events", "--first", "1"]);
    assert!(!before.as_array().unwrap().is_empty(), "slots have moved");
    let mut following = cluster.spawn(&["-o", "json", "events", "-f", "--first", "1"]);
    cluster.control_node("kill", &cluster.leader(), &[]);
    let after = cluster.run_json(&["events", "--first", "1"]);
    let kept = &after.as_array().unwrap()[..before.as_array().unwrap().len()];
    assert_eq!(
        kept,
        before.as_array().unwrap(),
        "who leads now has every line"
    );

    let resumed = cluster.run_json(&["job", "resume", "1"]);
    assert_eq!(
        (&resumed["state"], &resumed["number"]),
        (&"running".into(), &1.into())
    );
    let done = cluster.run_json(&["job", "watch", "1", "--wait", "3min"]);
    assert_eq!(
        (&done["state"], &done["slots_left"], &done["leaving"]),
        (&"done".into(), &0.into(), &0.into())
    );
    assert!(cluster.run(&["events"]).contains("job_done"));
    assert_events_stream_in_order(&mut following);

    cluster.assert_refused(&["job", "cancel", "1"], 1, "precondition_failed");
    cluster.assert_refused(&["job", "show", "77"], 1, "not_found");
    cluster.assert_refused(&["job", "pause", "77"], 1, "not_found");

    cluster.run(&["node", "undrain", "data-2"]);
    cluster.wait_status("it is used again", WAIT_TIMEOUT, |s| {
        disk(s, "data-2", "disk-1")["slots"].as_u64() > Some(125)
    });

    let second = cluster.run_json(&["node", "drain", "data-3"]);
    let number = second["job"].to_string();
    cluster
        .run_expecting_failure(&["disk", "drain", "data-3/disk-1", "--wait", "1s"])
        .expect(6, "timeout");
    assert_eq!(
        cluster.run_json(&["job", "cancel", &number])["state"],
        "cancelled"
    );
    // Rebalancing returns the slots that were drained before the job was cancelled.
    cluster.wait_status("data-3 is in use again", WAIT_TIMEOUT, |s| {
        is_redundant_and_idle(s) && disk(s, "data-3", "disk-1")["slots"].as_u64() > Some(100)
    });

    assert_eq!(
        cluster.run_json(&["job", "ls"]).as_array().unwrap().len(),
        2
    );
    for (cid, content) in &files {
        cluster.assert_content(cid, content);
    }
}

/// Asserts that `events -f` prints every event once and in order, even across a leader change.
fn assert_events_stream_in_order(following: &mut Child) {
    let stdout = following.stdout.take().unwrap();
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let events = serde_json::Deserializer::from_reader(stdout).into_iter::<Value>();
        events
            .map_while(Result::ok)
            .try_for_each(|event| sender.send(event))
    });

    for number in 1.. {
        let event = receiver.recv_timeout(WAIT_TIMEOUT).expect("the next event");
        assert_eq!(event["number"], number, "{event}");
        if event["what"]["kind"] == "job_done" {
            break;
        }
    }

    following.kill().unwrap();
    following.wait().unwrap();
}

/// The usual disk replacement: a new disk is added, the old disk's data moves to it, and the CLI reports when
/// the old disk is empty.
#[test]
#[ignore = "test-all: needs script"]
fn disk_is_replaced_and_removed() {
    let cluster = Cluster::up_with(&[
        "--pgs",
        "1024",
        "--metadata",
        "1",
        "--data",
        "4",
        "--disk-bytes",
        "512M",
    ]);
    let files = put_sample_files(&cluster);
    let other = cluster.devnet_dir().join("second");
    cluster.add_disk("data-1", "disk-2", &other, 512 << 20);
    let small = cluster.devnet_dir().join("small");
    cluster.add_disk("data-1", "disk-3", &small, 256 << 20);

    cluster.assert_refused(
        &[
            "disk",
            "replace",
            "data-1/disk-1",
            "--with",
            "data-1/disk-3",
        ],
        5,
        "unsafe",
    );
    cluster.assert_refused(
        &[
            "disk",
            "replace",
            "data-1/disk-1",
            "--with",
            "data-1/disk-1",
        ],
        1,
        "bad_request",
    );
    cluster.assert_refused(
        &[
            "disk",
            "replace",
            "data-1/disk-1",
            "--with",
            "data-9/disk-1",
        ],
        1,
        "not_found",
    );
    cluster.assert_refused(&["disk", "drain", "data-1/disk-9"], 1, "not_found");
    cluster.assert_refused(&["disk", "rm", "data-1/disk-1"], 5, "unsafe");

    // A dry run fails as the real command would, and changes nothing.
    let small = [
        "disk",
        "replace",
        "data-1/disk-1",
        "--with",
        "data-1/disk-3",
        "--dry-run",
    ];
    cluster.assert_refused(&small, 5, "unsafe");
    cluster.assert_refused(&["disk", "rm", "data-1/disk-1", "--dry-run"], 5, "unsafe");
    let dry = cluster.run_json(&[
        "disk",
        "replace",
        "data-1/disk-1",
        "--with",
        "data-1/disk-2",
        "--dry-run",
    ]);
    assert!(
        dry["stuck"] == 0 && dry["slots"].as_u64() > Some(0) && dry["draining"] == false,
        "{dry}"
    );

    // Declining the confirmation prompt changes nothing either.
    let (exit, told) = cluster.run_in_terminal(
        &[
            "disk",
            "replace",
            "data-1/disk-1",
            "--with",
            "data-1/disk-2",
        ],
        "n",
    );
    assert!(
        exit == 1 && told.contains("Continue? [y/N]") && told.contains("error[declined]"),
        "{exit} {told}"
    );
    assert_eq!(
        cluster.run_json(&["job", "ls"]).as_array().unwrap().len(),
        0
    );

    cluster.wait_status("everything is quiet", WAIT_TIMEOUT, is_redundant_and_idle);
    let before = disk(&cluster.run_json(&["status"]), "data-1", "disk-1")["slots"]
        .as_u64()
        .unwrap();
    assert!(before > 0);
    cluster.run(&[
        "disk",
        "replace",
        "data-1/disk-1",
        "--with",
        "data-1/disk-2",
        "--wait",
        "3min",
    ]);

    let status = cluster.run_json(&["status"]);
    assert_eq!(disk(&status, "data-1", "disk-1")["slots"], 0);
    let job = &cluster.run_json(&["job", "ls"])[0];
    assert_eq!(
        (&job["kind"], &job["state"]),
        (&"replace".into(), &"done".into()),
        "{job}"
    );

    // Remove the disk from the configuration, then from the cluster map.
    cluster.reconfigure("data-1", |config| {
        config["disks"]
            .as_array_mut()
            .unwrap()
            .retain(|d| d["name"].as_str() != Some("disk-1"));
    });
    cluster.run(&["disk", "rm", "data-1/disk-1", "--dry-run"]);
    assert_eq!(
        cluster.run_json(&["node", "show", "data-1"])["disks"]
            .as_array()
            .unwrap()
            .len(),
        3
    );

    let (exit, told) = cluster.run_in_terminal(&["disk", "rm", "data-1/disk-1"], "y");
    assert_eq!(exit, 0, "{told}");
    cluster.wait_status("everything is quiet", WAIT_TIMEOUT, is_redundant_and_idle);
    assert_eq!(
        cluster.run_json(&["node", "show", "data-1"])["disks"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
    for (cid, content) in &files {
        cluster.assert_content(cid, content);
        assert_eq!(
            cluster.run_json(&["verify", cid, "--deep"])["pieces_bad"],
            0
        );
    }
}

#[test]
#[ignore = "test-all"]
fn layout_draft_is_applied_by_version() {
    let cluster = Cluster::up_with(&["--pgs", "1024", "--metadata", "1", "--data", "5"]);
    put_sample_files(&cluster);
    cluster.wait_status("everything is quiet", WAIT_TIMEOUT, is_redundant_and_idle);

    cluster.assert_refused(
        &["layout", "stage", "data-1/disk-1", "--weight", "0"],
        1,
        "out_of_bounds",
    );
    assert_eq!(
        cluster
            .run_expecting_failure(&["layout", "stage", "data-1/disk-1", "--weight", "-5"])
            .exit,
        2
    );
    cluster.assert_refused(
        &["layout", "apply", "--draft", "1"],
        1,
        "precondition_failed",
    );

    let slots = |view: &Value, field: &str| {
        let disks = view["disks"].as_array().unwrap();
        disks.iter().find(|d| d["node"] == "data-1").unwrap()[field]
            .as_u64()
            .unwrap()
    };
    let shown = cluster.run_json(&["layout", "show"]);
    assert_eq!(
        (&shown["version"], &shown["slots"]),
        (&Value::Null, &0.into()),
        "{shown}"
    );

    let staged = cluster.run_json(&["layout", "stage", "data-1/disk-1", "--weight", "50"]);
    assert!(
        slots(&staged, "draft_slots") < slots(&staged, "slots") * 7 / 10,
        "{staged}"
    );
    assert!(
        staged["bytes"].as_u64() > Some(0) && staged["zones"].as_array().unwrap().len() == 5,
        "{staged}"
    );

    let version = staged["version"].to_string();
    cluster.run(&["layout", "stage", "data-2/disk-1", "--weight", "90"]);
    cluster.assert_refused(
        &["layout", "apply", "--draft", &version],
        1,
        "precondition_failed",
    );

    cluster.run(&["layout", "revert"]);
    let staged = cluster.run_json(&["layout", "stage", "data-1/disk-1", "--weight", "50"]);
    cluster.assert_refused(
        &["layout", "apply", "--draft", &version, "--dry-run"],
        1,
        "precondition_failed",
    );
    let draft = staged["version"].to_string();
    assert_eq!(
        cluster.run_json(&["layout", "apply", "--draft", &draft, "--dry-run"]),
        staged
    );

    cluster.run(&["layout", "apply", "--draft", &draft, "--yes"]);
    let predicted = slots(&staged, "draft_slots");
    cluster.wait_status("it is as was foretold", WAIT_TIMEOUT, |s| {
        let now = disk(s, "data-1", "disk-1")["slots"].as_u64().unwrap();
        is_redundant_and_idle(s) && now.abs_diff(predicted) <= predicted / 20 + 1
    });

    // The new weight survives a restart.
    cluster.control_node("stop", "data-1", &[]);
    cluster.control_node("start", "data-1", &[]);
    assert_eq!(
        disk(&cluster.run_json(&["status"]), "data-1", "disk-1")["weight"],
        50
    );
}

/// A node in maintenance is not treated as lost, and maintenance that would make chunks unreadable is
/// rejected.
#[test]
#[ignore = "test-all"]
fn node_is_not_replaced_during_maintenance() {
    let cluster = Cluster::up_with(&[
        "--pgs",
        "1024",
        "--metadata",
        "1",
        "--data",
        "5",
        "--down-grace",
        "4s",
    ]);
    put_sample_files(&cluster);
    cluster.wait_status("everything is quiet", WAIT_TIMEOUT, is_redundant_and_idle);

    cluster.run(&["node", "maintenance", "data-2", "--for", "10min"]);
    let held = disk(&cluster.run_json(&["status"]), "data-2", "disk-1")["slots"]
        .as_u64()
        .unwrap();
    cluster.control_node("stop", "data-2", &[]);
    // Wait until the leader itself reports that the grace period has passed.
    cluster.wait_status("it is down", WAIT_TIMEOUT, |s| {
        s["nodes"][1]["state"] == "down"
    });

    let status = cluster.run_json(&["status"]);
    assert_eq!(
        disk(&status, "data-2", "disk-1")["slots"].as_u64(),
        Some(held),
        "nothing was replaced"
    );
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    let codes: Vec<&str> = findings
        .as_array()
        .unwrap()
        .iter()
        .map(|f| f["code"].as_str().unwrap())
        .collect();
    assert!(
        codes.contains(&"NODES_IN_MAINTENANCE") && !codes.contains(&"NODES_DOWN"),
        "{findings}"
    );

    cluster.run(&["node", "maintenance", "data-2", "--end"]);
    cluster.wait_status("now it is", WAIT_TIMEOUT, |s| {
        disk(s, "data-2", "disk-1")["slots"] == 0 && is_redundant_and_idle(s)
    });
    cluster.control_node("start", "data-2", &[]);

    cluster.run(&["pool", "create", "single", "--scheme", "1x", "--pgs", "64"]);
    // Store a single replica, which would be unreadable without the node that holds it.
    let content = seeded_bytes(9, 100_000);
    let cid = cluster.put(&cluster.write("in", &content), &["--pool", "single"]);
    let chunk = cluster.run_json(&["file", "show", &cid])["chunks"][0]
        .as_str()
        .unwrap()
        .to_string();
    let views = cluster.run_json(&["chunk", "show", &chunk]);
    let holder = views[0]["pieces"][0]["node"].as_str().unwrap().to_string();

    cluster.assert_refused(&["node", "maintenance", &holder], 5, "unsafe");
    cluster.run(&["node", "maintenance", &holder, "--force"]);
    cluster.assert_refused(&["node", "maintenance", "data-9"], 1, "not_found");
}

/// Checks the redundancy grades of a file, a placement group, a disk and a node, both now and after a
/// hypothetical loss.
#[test]
#[ignore = "test-all"]
fn redundancy_grades_are_reported_at_every_level() {
    let cluster = Cluster::up_with(&[
        "--pgs",
        "1024",
        "--metadata",
        "1",
        "--data",
        "3",
        "--down-grace",
        "60s",
    ]);
    let files = put_sample_files(&cluster);

    let file = cluster.run_json(&["file", "show", &files[0].0]);
    assert_eq!(
        (
            &file["grades"]["now"]["stable"],
            &file["grades"]["without"]["warning"]
        ),
        (&13.into(), &13.into())
    );

    cluster.run(&["bucket", "create", "b"]);
    let named = cluster.write("named", &files[1].1);
    cluster.put(&named, &["b/one", "--chunk-size", "256K"]);
    assert_eq!(cluster.run_json(&["bucket", "grades", "b"])["stable"], 1);

    let node = cluster.run_json(&["node", "show", "data-1"]);
    assert_eq!(node["grades"]["lost"], "data-1");
    assert_eq!(
        node["grades"]["now"]["stable"], node["grades"]["without"]["warning"],
        "{node}"
    );

    let pool = cluster.run_json(&["pool", "ls"])[0]["name"]
        .as_str()
        .unwrap()
        .to_string();
    assert_eq!(
        cluster.run_json(&["pg", "ls", &pool]),
        serde_json::json!([])
    );

    cluster.control_node("kill", "data-3", &[]);
    cluster.wait_status("it is missed", WAIT_TIMEOUT, |s| {
        s["chunks"]["warning"].as_u64() > Some(0)
    });
    assert_eq!(cluster.run_json(&["bucket", "grades", "b"])["warning"], 1);

    let status = cluster.run_json(&["status"]);
    let groups = cluster.run_json(&["pg", "ls", &pool]);
    let warned: u64 = groups
        .as_array()
        .unwrap()
        .iter()
        .map(|g| g["grades"]["now"]["warning"].as_u64().unwrap())
        .sum();
    assert_eq!(
        Some(warned),
        status["chunks"]["warning"].as_u64(),
        "groups and cluster say the same"
    );
    let one = groups[0]["number"].to_string();
    assert_eq!(
        cluster.run_json(&["pg", "show", &pool, &one])[0]["grades"],
        groups[0]["grades"]
    );

    let disk = cluster.run_json(&["disk", "show", "data-1/disk-1"]);
    assert_eq!(
        disk["grades"]["without"]["danger"], status["chunks"]["warning"],
        "{disk}"
    );

    cluster
        .run_expecting_failure(&["disk", "show", "data-1/disk-7"])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["pg", "show", &pool, "5000"])
        .expect(1, "not_found");
}

#[test]
#[ignore = "test-all"]
fn capacity_forecast_follows_usage() {
    let cluster = Cluster::up_with(&[
        "--pgs",
        "1024",
        "--metadata",
        "1",
        "--data",
        "3",
        "--disk-bytes",
        "1G",
    ]);
    assert_eq!(cluster.run_json(&["capacity", "forecast"]), Value::Null);

    cluster.reconfigure("metadata-1", |config| {
        config.insert("usage_sample_every".into(), "200ms".into());
    });

    // With samples this close, a pause in the writes rightly ends the forecast of growth. Each check therefore keeps
    // writing, and judges a single response.
    let seed = std::cell::Cell::new(0);
    let write_until = |command: &[&str], what: &str, holds: fn(&Value) -> bool| {
        cluster.wait_json(command, what, WAIT_TIMEOUT, |response| {
            put_file_with_next_seed(&cluster, &seed);
            holds(response)
        });
    };

    write_until(&["status"], "status reports growth", |status| {
        let summary = status["summary"].as_str().unwrap();
        status["forecast"]["growth_per_day"].as_i64() > Some(0)
            && summary.contains("will reach 0.70 in 0 days")
    });
    write_until(&["capacity", "forecast"], "there are dates", |forecast| {
        if forecast["growth_per_day"].as_i64() <= Some(0) {
            return false;
        }

        let crossings = forecast["crossings"].as_array().unwrap();
        let at = Vec::from_iter(crossings.iter().map(|c| c["p50_ms"].as_u64()));
        assert!(
            at.len() == 3 && at[0].is_some() && at.is_sorted(),
            "{forecast}"
        );
        assert!(
            forecast["writes_stop"]["p50_ms"].as_u64() > at[0],
            "{forecast}"
        );
        assert_ne!(forecast["peers"]["in_90_days"], 0, "{forecast}");
        true
    });
    write_until(&["health"], "health warns", |findings| {
        let mut findings = findings.as_array().unwrap().iter();
        findings.any(|finding| finding["code"] == "CAPACITY_SOON")
    });
    assert!(
        cluster
            .run(&["capacity", "forecast"])
            .to_lowercase()
            .contains("expected (50%)")
    );
}

fn put_file_with_next_seed(cluster: &Cluster, seed: &std::cell::Cell<u64>) {
    seed.set(seed.get() + 1);
    let path = cluster.write("in", &seeded_bytes(seed.get(), 2 << 20));
    cluster.put(&path, &[]);
}
