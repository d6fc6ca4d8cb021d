//! Tests health checks that fail although every remaining process is running normally. `wmall health` reports
//! each finding, and clears it once the problem is resolved.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use wmall_tests::status::{all_stable, find_data_node};
use wmall_tests::{Cluster, wait_until};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const METADATA_NODES: [&str; 3] = ["metadata-1", "metadata-2", "metadata-3"];

/// Returns the text of the finding with this code, if there is one.
fn health_finding_text(cluster: &Cluster, code: &str) -> Option<String> {
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    let found = findings.as_array()?.iter().find(|f| f["code"] == code)?;
    Some(found["what"].as_str()?.to_string())
}

fn wait_for_finding(cluster: &Cluster, code: &str, named: &str) {
    wait_until(&format!("{code} names {named}"), WAIT_TIMEOUT, || {
        health_finding_text(cluster, code).is_some_and(|what| what.contains(named))
    });
}

fn wait_until_finding_clears(cluster: &Cluster, code: &str) {
    // Require a response, because without a leader there are no findings at all.
    wait_until(&format!("{code} goes"), WAIT_TIMEOUT, || {
        cluster.run_json_ignoring_exit_code(&["health"]).is_array()
            && health_finding_text(cluster, code).is_none()
    });
}

fn copy_directory(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

fn edit_config(cluster: &Cluster, node: &str, edit: impl FnOnce(&mut toml::Table)) {
    let path = cluster.node_config(node);
    let mut config: toml::Table = fs::read_to_string(&path).unwrap().parse().unwrap();
    edit(&mut config);
    fs::write(&path, config.to_string()).unwrap();
}

/// Returns an address with no listener.
fn unused_address() -> String {
    wmall_runtime::ports::free().unwrap().to_string()
}

fn is_healthy(cluster: &Cluster) -> bool {
    cluster.run_json_ignoring_exit_code(&["health"]) == Value::Array(vec![])
}

#[test]
#[ignore = "test-all"]
fn findings_are_reported_until_resolved() {
    let cluster = Cluster::up_with(&["--pgs", "1024", "--metadata", "3", "--data", "4"]);
    let backups = cluster.path("backups");
    let mut files = cluster.put_files(1..3, 1 << 20, &["--chunk-size", "64K"]);
    wait_until("it is healthy", WAIT_TIMEOUT, || is_healthy(&cluster));

    // Copy the disk of data-3, to roll it back later while keeping its start counter.
    let disk = cluster.first_disk_dir("data-3");
    let before = PathBuf::from(cluster.path("before"));
    cluster.control_node("stop", "data-3", &[]);
    copy_directory(&disk, &before);
    cluster.control_node("start", "data-3", &[]);

    let all_up =
        |s: &Value| (1..=4).all(|i| find_data_node(s, &format!("data-{i}"))["state"] == "up");
    cluster.wait_status("all of them answer", WAIT_TIMEOUT, |s| {
        all_up(s) && all_stable(s)
    });
    files.extend(cluster.put_files(3..7, 1 << 20, &["--chunk-size", "64K"]));

    cluster.control_node("stop", "data-3", &[]);
    fs::copy(disk.join("starts"), before.join("starts")).unwrap();
    fs::remove_dir_all(&disk).unwrap();
    copy_directory(&before, &disk);

    // Restart all members, so that no leader remembers the disk's journal position or the recent commits.
    METADATA_NODES
        .iter()
        .for_each(|member| cluster.control_node("stop", member, &[]));
    for member in METADATA_NODES {
        edit_config(&cluster, member, |config| {
            config.insert("reach_every".into(), "500ms".into());
            let mut backup = toml::Table::new();
            backup.insert("dir".into(), backups.as_str().into());
            backup.insert("every".into(), "1s".into());
            config.insert("backup".into(), backup.into());
        });
    }
    METADATA_NODES
        .iter()
        .for_each(|member| cluster.control_node("start", member, &[]));
    cluster.control_node("start", "data-3", &[]);

    // The missing pieces are detected and rebuilt, either by a read or by the comparison that follows the
    // start.
    files
        .iter()
        .for_each(|(cid, _)| drop(cluster.run_json_ignoring_exit_code(&["verify", cid, "--deep"])));
    wait_until("what is gone is missed", WAIT_TIMEOUT, || {
        cluster.run(&["events"]).contains("pieces_bad")
    });
    cluster.wait_status("and made anew", WAIT_TIMEOUT, all_stable);

    // Make data-1 advertise a dead address. Wait until it is unresponsive first, or the new process would be
    // rejected as a duplicate.
    let silent = |s: &Value| find_data_node(s, "data-1")["state"] != "up";
    let nowhere = unused_address();
    cluster.control_node("stop", "data-1", &[]);
    cluster.wait_status("it is silent", WAIT_TIMEOUT, silent);
    edit_config(&cluster, "data-1", |config| {
        drop(config.insert("advertise".into(), nowhere.as_str().into()))
    });
    cluster.control_node("start", "data-1", &[]);

    // The heartbeats of data-1 arrive, but no other node can connect to it.
    wait_for_finding(
        &cluster,
        "NODE_UNREACHABLE",
        &format!("data-1 at {nowhere}"),
    );
    assert_eq!(
        find_data_node(&cluster.run_json(&["status"]), "data-1")["state"],
        "up"
    );
    let metric = "wmall_health{code=\"NODE_UNREACHABLE\",severity=\"warning\"}";
    assert_eq!(cluster.metric(&cluster.leader(), metric), 1);

    cluster.control_node("stop", "data-1", &[]);
    cluster.wait_status("it is silent", WAIT_TIMEOUT, silent);
    edit_config(&cluster, "data-1", |config| {
        drop(config.remove("advertise"))
    });
    cluster.control_node("start", "data-1", &[]);
    wait_until_finding_clears(&cluster, "NODE_UNREACHABLE");

    // Replace the backup directory with a regular file.
    let has_backups = || fs::read_dir(&backups).is_ok_and(|mut files| files.next().is_some());
    wait_until("backups are written", WAIT_TIMEOUT, has_backups);
    wait_until("a file is in the place of the folder", WAIT_TIMEOUT, || {
        // Retry, because a member may recreate the directory between these two calls.
        let _ = fs::remove_dir_all(&backups);
        fs::write(&backups, "no folder").is_ok()
    });
    wait_for_finding(&cluster, "BACKUP_FAILED", "metadata-2");
    wait_for_finding(&cluster, "BACKUP_STALE", "metadata-3");

    fs::remove_file(&backups).unwrap();
    wait_until_finding_clears(&cluster, "BACKUP_FAILED");

    // With one of three metadata nodes down, the cluster keeps working and `wmall health` reports the node.
    let leader = cluster.leader();
    let follower = METADATA_NODES
        .into_iter()
        .find(|member| *member != leader)
        .unwrap();
    cluster.control_node("kill", follower, &[]);
    wait_for_finding(&cluster, "MEMBERS_SILENT", follower);
    cluster.control_node("start", follower, &[]);
    wait_until_finding_clears(&cluster, "MEMBERS_SILENT");

    wait_until("it is healthy again", WAIT_TIMEOUT, || is_healthy(&cluster));
    check_reload_reverts_overrides(&cluster);
    cluster.assert_files_pass_deep_verify(&files);
}

/// An operator overrides settings of running processes, and reloading the configuration files reverts them.
fn check_reload_reverts_overrides(cluster: &Cluster) {
    cluster.run(&["node", "set", "data-2", "log.filter=debug"]);
    cluster.run(&[
        "node",
        "set",
        "metadata-1",
        "repair.slots_to_disk=16",
        "repair.disk_bytes=1GiB",
    ]);
    wait_for_finding(cluster, "SETTINGS_CHANGED", "2 on metadata-1, 1 on data-2");
    let shown = cluster.run(&["status"]);
    assert!(
        shown.contains("log.filter = \"debug\"") && shown.contains("repair.slots_to_disk = 16"),
        "{shown}"
    );

    for (node, setting) in [
        ("data-2", "scrub_pass=1h"),
        ("data-2", "log.filter=a=b=c"),
        ("metadata-1", "repair.slots_to_disk=x"),
    ] {
        cluster
            .run_expecting_failure(&["node", "set", node, setting])
            .expect(1, "bad_request");
    }

    let reload = |node: &str| cluster.signal(node, Signal::HUP);
    // Reloading an invalid file changes nothing.
    edit_config(cluster, "data-2", |config| {
        drop(config.insert("nonsense".into(), 1.into()))
    });
    reload("data-2");
    let log = cluster.devnet_dir().join("logs/data-2.log");
    wait_until("it says what is wrong", WAIT_TIMEOUT, || {
        fs::read_to_string(&log)
            .unwrap()
            .contains("the reloaded configuration is invalid")
    });
    assert!(health_finding_text(cluster, "SETTINGS_CHANGED").is_some());

    edit_config(cluster, "data-2", |config| drop(config.remove("nonsense")));
    ["data-2", "metadata-1"].into_iter().for_each(reload);
    wait_until_finding_clears(cluster, "SETTINGS_CHANGED");
}
