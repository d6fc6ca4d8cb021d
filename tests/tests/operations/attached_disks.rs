//! Tests disks that take their size from their file systems, and that change while their node runs.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::Value;
use wmall_tests::power::{LoopDisk, is_root};
use wmall_tests::status::{disk, disks, is_redundant_and_idle};
use wmall_tests::{Cluster, wmall};

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);
const MIB: u64 = 1 << 20;

fn data_node_command(cluster: &Cluster, node: &str, args: &[&str]) -> Output {
    let config = cluster.node_config(node).display().to_string();
    wmall(&[&["--config", &config, "data-node"], args].concat())
}

fn attach(cluster: &Cluster, node: &str, path: &Path, options: &[&str]) {
    let args = ["attach", "disk-2", "--path", path.to_str().unwrap()];
    let output = data_node_command(cluster, node, &[&args, options].concat());
    assert!(output.status.success(), "{output:?}");
}

fn second_disk(status: &Value, node: &str, field: &str) -> u64 {
    match disks(status, node).len() {
        2 => disk(status, node, "disk-2")[field].as_u64().unwrap(),
        _ => 0,
    }
}

#[test]
#[ignore = "test-all: needs root"]
fn disk_is_added_remounted_and_replaced_while_its_node_runs() {
    if !is_root() {
        return;
    }
    let first = LoopDisk::new(800);
    let shared = LoopDisk::new(800);
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3", "--disk-bytes", "256M"]);
    let files = cluster.put_files(1..4, 2 << 20, &["--chunk-size", "128K"]);

    // A disk offers its file system, and two nodes on one file system do not both offer all of it.
    attach(&cluster, "data-1", &first.path(), &[]);
    attach(&cluster, "data-2", &shared.path().join("a"), &[]);
    attach(&cluster, "data-3", &shared.path().join("b"), &[]);
    cluster.wait_status("the sizes are known", WAIT_TIMEOUT, |status| {
        let capacity = |node| second_disk(status, node, "capacity_bytes");
        let is_plausible = |bytes| (600 * MIB..800 * MIB).contains(&bytes);
        is_plausible(capacity("data-1"))
            && is_plausible(capacity("data-2") + capacity("data-3"))
            && capacity("data-2").min(capacity("data-3")) > 0
            && second_disk(status, "data-1", "pieces") > 0
            && is_redundant_and_idle(status)
    });
    let status = cluster.run_json(&["status"]);
    assert!((250..320).contains(&second_disk(&status, "data-1", "weight")));

    // The drive drops off, and is mounted again.
    let has_failed = |status: &Value| disk(status, "data-1", "disk-2")["failed"] == true;
    first.cut_power();
    let detached = data_node_command(&cluster, "data-1", &["detach", "disk-2"]);
    assert!(detached.status.success(), "{detached:?}");
    cluster.wait_status("the disk is missed", WAIT_TIMEOUT, has_failed);
    first.restore();
    attach(&cluster, "data-1", &first.path(), &[]);
    cluster.wait_status("the disk is back", WAIT_TIMEOUT, |status| {
        !has_failed(status) && is_redundant_and_idle(status)
    });

    // An empty directory is formatted only on request, because the disk may just be unmounted.
    let spare = cluster.devnet_dir().join("spare");
    let config = std::fs::read(cluster.node_config("data-1")).unwrap();
    let args = ["attach", "disk-2", "--path", spare.to_str().unwrap()];
    let refused = data_node_command(&cluster, "data-1", &args);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--replace"));
    assert_eq!(
        std::fs::read(cluster.node_config("data-1")).unwrap(),
        config
    );

    let replacement = LoopDisk::new(800);
    let before = disk(&status, "data-1", "disk-2")["incarnation"].clone();
    attach(&cluster, "data-1", &replacement.path(), &["--replace"]);
    cluster.wait_status("the new disk is filled", WAIT_TIMEOUT, |status| {
        disk(status, "data-1", "disk-2")["incarnation"] != before
            && second_disk(status, "data-1", "pieces") > 0
            && is_redundant_and_idle(status)
    });

    cluster.control_node("stop", "data-1", &[]);
    cluster.control_node("start", "data-1", &[]);
    cluster.wait_status("the node keeps the disk", WAIT_TIMEOUT, |status| {
        !has_failed(status) && is_redundant_and_idle(status)
    });
    cluster.assert_files_pass_deep_verify(&files);
}

#[test]
#[ignore = "test-all"]
fn disk_that_opens_slowly_does_not_keep_its_node_offline() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3", "--disk-bytes", "256M"]);
    let slow = cluster.devnet_dir().join("slow");
    cluster.add_disk("data-1", "disk-2", &slow, 256 * MIB);
    let files = cluster.put_files(1..4, 2 << 20, &["--chunk-size", "128K"]);
    cluster.wait_status("both disks are used", WAIT_TIMEOUT, |status| {
        second_disk(status, "data-1", "pieces") > 0 && is_redundant_and_idle(status)
    });

    // The disk has lost its index. It also hangs, because reading a named pipe waits for a writer.
    cluster.control_node("stop", "data-1", &[]);
    std::fs::remove_dir_all(slow.join("index")).unwrap();
    let [aside, hung] = ["aside", "hung"].map(|name| cluster.devnet_dir().join(name));
    std::fs::rename(&slow, &aside).unwrap();
    std::fs::create_dir_all(slow.join("segments")).unwrap();
    let pipes = ["disk.json", "segments/0000000000.seg"].map(|name| slow.join(name));
    assert!(
        Command::new("mkfifo")
            .args(pipes)
            .status()
            .unwrap()
            .success()
    );

    cluster.control_node("start", "data-1", &[]);
    let has_failed = |status: &Value, name| disk(status, "data-1", name)["failed"] == true;
    cluster.wait_status("the other disk serves", WAIT_TIMEOUT, |status| {
        has_failed(status, "disk-2") && disk(status, "data-1", "disk-1")["writable"] == true
    });
    for (cid, content) in &files {
        cluster.assert_content(cid, content);
    }

    std::fs::rename(&slow, &hung).unwrap();
    std::fs::rename(&aside, &slow).unwrap();
    std::fs::write(hung.join("disk.json"), "").unwrap();
    cluster.wait_status("the slow disk has joined", WAIT_TIMEOUT, |status| {
        !has_failed(status, "disk-2") && is_redundant_and_idle(status)
    });
    cluster.assert_files_pass_deep_verify(&files);
}
