//! Tests draining nodes and disks: under load, with slots that cannot be moved, and its rejection when
//! unsafe.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use wmall_tests::segments;
use wmall_tests::status::{all_stable, count_chunks_with_grades, disk, piece_count, slot_count};
use wmall_tests::{Cluster, StoredFiles, seeded_bytes, wmall};

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

/// Puts and gets files until `stop` is set. Every call must succeed.
fn run_client_load(cluster: &Cluster, client: u64, stop: &AtomicBool) -> StoredFiles {
    let mut files = StoredFiles::new();
    while !stop.load(Ordering::Relaxed) {
        let seed = 1000 * client + files.len() as u64;
        files.extend(cluster.put_files(seed..seed + 1, 400_000, &["--chunk-size", "64K"]));
        let (cid, content) = &files[files.len() / 2];
        cluster.assert_content(cid, content);

        // Without a pause, the clients take all spare CPU time, and slow down the moves that the test waits for.
        std::thread::sleep(Duration::from_millis(300));
    }
    files
}

#[test]
#[ignore = "test-all"]
fn drain_and_reweight_under_load_fail_no_client() {
    // Pieces uploaded to a slot that has since moved are kept until their upload is too old to commit.
    let options = ["--metadata", "1", "--data", "5", "--upload-grace", "15s"];
    let cluster = Cluster::up_with(&options);
    let mut files = cluster.put_files(1..7, 2 << 20, &["--chunk-size", "256K"]);
    cluster.wait_status("everything is stable", WAIT_TIMEOUT, all_stable);

    let dry = cluster.run_json(&["node", "drain", "data-4", "--dry-run"]);
    assert!(
        dry["slots"].as_u64().unwrap() > 31 && dry["stuck"] == 0 && dry["draining"] == false,
        "{dry}"
    );

    let stop = AtomicBool::new(false);
    let served = std::thread::scope(|scope| {
        let clients = [1, 2, 3].map(|client| {
            let cluster = &cluster;
            let stop = &stop;
            scope.spawn(move || run_client_load(cluster, client, stop))
        });

        cluster.run(&["node", "drain", "data-4", "--wait", "5min"]);
        let staged = cluster.run_json(&["layout", "stage", "data-2/disk-1", "--weight", "50"]);
        let draft = staged["version"].to_string();
        let held = slot_count(&cluster.run_json(&["status"]), "data-2");
        cluster.run(&["layout", "apply", "--draft", &draft, "--yes"]);
        cluster.wait_status("the lighter disk has given some away", WAIT_TIMEOUT, |s| {
            slot_count(s, "data-2") < held * 4 / 5
                && s["repair"]["moving"] == 0
                && s["repair"]["waiting"] == 0
        });

        stop.store(true, Ordering::Relaxed);
        clients.map(|client| client.join().unwrap())
    });

    assert!(
        served.iter().all(|files| !files.is_empty()),
        "everybody was served"
    );
    files.extend(served.into_iter().flatten());
    cluster.wait_status("it holds nothing", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-4") == 0 && piece_count(s, "data-4") == 0
    });

    // Stopping the drained node affects nothing.
    cluster.control_node("stop", "data-4", &[]);
    cluster.wait_status("everything is stable without it", WAIT_TIMEOUT, all_stable);
    cluster.assert_files_pass_deep_verify(&files);

    cluster.control_node("start", "data-4", &[]);
    cluster.run(&["node", "undrain", "data-4"]);
    cluster.wait_status("it is used again", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-4") > 31 && all_stable(s)
    });
}

#[test]
#[ignore = "test-all"]
fn drain_without_destination_is_rejected() {
    let cluster = Cluster::up_with(&["--pgs", "1024", "--metadata", "1", "--data", "3"]);
    cluster.put(&cluster.write("in", b"x"), &[]);

    let dry = cluster.assert_refused(&["node", "drain", "data-1", "--dry-run"], 5, "unsafe");
    assert!(
        dry.stdout
            .starts_with("1024 of the 1024 slots on data-1 have nowhere to go"),
        "{}",
        dry.stdout
    );
    cluster.assert_refused(&["node", "drain", "data-1"], 5, "unsafe");
    cluster.assert_refused(&["node", "drain", "data-9"], 1, "not_found");
}

/// The fourth node has free space, but its zone already holds its share of each replica set.
#[test]
#[ignore = "test-all"]
fn drain_that_breaks_zone_rule_is_rejected() {
    let cluster = Cluster::up_with(&[
        "--pgs",
        "1024",
        "--metadata",
        "1",
        "--data",
        "4",
        "--zones",
        "3",
    ]);
    cluster.put(
        &cluster.write("in", &seeded_bytes(1, 1 << 20)),
        &["--chunk-size", "64K"],
    );

    let refused = cluster.assert_refused(&["node", "drain", "data-2", "--yes"], 5, "unsafe");
    assert!(refused.stderr.contains("zone"), "{}", refused.stderr);
    cluster.assert_refused(&["disk", "drain", "data-3/disk-1"], 5, "unsafe");

    // The drain is allowed when another node in the same zone can take over.
    cluster.run(&["node", "drain", "data-1", "--wait", "2min"]);
    assert_eq!(slot_count(&cluster.run_json(&["status"]), "data-1"), 0);
}

/// An unreadable piece blocks only its own slot. Everything else moves, the job reports what remains, and it
/// completes once the affected file is purged.
#[test]
#[ignore = "test-all"]
fn unreadable_piece_blocks_only_its_slot() {
    let options = [
        "--metadata",
        "1",
        "--data",
        "4",
        "--condemned-grace",
        "1s",
        "--upload-grace",
        "15s",
    ];
    let cluster = Cluster::up_with(&options);
    cluster.run(&["pool", "create", "single", "--scheme", "1x", "--pgs", "16"]);
    let files = cluster.put_files(1..5, 2 << 20, &["--pool", "single", "--chunk-size", "64K"]);
    cluster.wait_status("data-2 has some of it", WAIT_TIMEOUT, |s| {
        piece_count(s, "data-2") > 8
    });

    cluster.control_node("stop", "data-2", &[]);
    let held = segments::read_live_pieces(&cluster.first_disk_dir("data-2"));
    held.values()
        .find(|piece| piece.length == 64 << 10)
        .unwrap()
        .corrupt();
    cluster.control_node("start", "data-2", &[]);

    let job = cluster.run_json(&["node", "drain", "data-2"])["job"].to_string();
    cluster.wait_status("all else is elsewhere", WAIT_TIMEOUT, |s| {
        slot_count(s, "data-2") == 0
            && s["repair"]["moving"] == 1
            && count_chunks_with_grades(s, &["lost"]) == 1
    });
    let left = cluster.run_json(&["job", "show", &job]);
    assert_eq!(
        (&left["state"], &left["leaving"]),
        (&"running".into(), &1.into()),
        "{left}"
    );
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    assert!(
        findings
            .as_array()
            .unwrap()
            .iter()
            .any(|f| f["code"] == "CHUNKS_LOST"),
        "{findings}"
    );

    let config = cluster.config();
    let is_unreadable = |(cid, _): &(String, Vec<u8>)| {
        let got = wmall(&[
            "--config",
            &config,
            "-q",
            "get",
            cid,
            "-O",
            &cluster.path("out"),
        ]);
        !got.status.success()
    };
    let (unreadable, intact): (StoredFiles, StoredFiles) =
        files.into_iter().partition(is_unreadable);
    assert_eq!(
        (unreadable.len(), intact.len()),
        (1, 3),
        "one chunk of one file"
    );
    for (cid, content) in &intact {
        cluster.assert_content(cid, content);
    }

    cluster.run(&["rm", &unreadable[0].0, "--purge"]);
    let done = cluster.run_json(&["job", "watch", &job, "--wait", "2min"]);
    assert_eq!(done["state"], "done");
    cluster.wait_status("it holds nothing", WAIT_TIMEOUT, |s| {
        piece_count(s, "data-2") == 0 && s["tickets"] == 0
    });
    assert_eq!(
        disk(&cluster.run_json(&["status"]), "data-2", "disk-1")["slots"],
        0
    );
}
