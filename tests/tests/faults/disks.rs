//! Tests problems that must not be mistaken for a disk failure: an unmounted file system, an interrupted
//! format, and clients that try to exhaust the process's file descriptors.

use std::fs;
use std::net::TcpStream;
use std::time::Duration;

use wmall_tests::status::all_stable;
use wmall_tests::{Cluster, seeded_bytes, wmall, wmall_fails};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

#[test]
#[ignore = "test-all"]
fn idle_connections_and_missing_mounts_fail_no_disk() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let content = seeded_bytes(7, 300_000);
    let file = cluster.write("file", &content);
    let cid = cluster.put(&file, &["--ack", "all"]);

    // Open more idle connections than the endpoint allows. It keeps responding, and the disk is unaffected.
    let ops = cluster.ops_address("data-1");
    let idle: Vec<TcpStream> = (0..300)
        .filter_map(|_| TcpStream::connect(&ops).ok())
        .collect();
    assert!(idle.len() > 64, "{} connections", idle.len());
    assert!(cluster.metric("data-1", "wmall_open_files_limit") >= 1024);
    assert_eq!(
        cluster.metric("data-1", "wmall_disks{state=\"writable\"}"),
        1
    );
    cluster.put_files(1..3, 10_000, &[]);
    drop(idle);

    // The disk's file system is not mounted, so its mount point is an empty directory.
    cluster.control_node("stop", "data-1", &[]);
    let config = cluster.node_config("data-1").display().to_string();
    let disk = cluster.first_disk_dir("data-1");
    let aside = cluster.first_disk_dir("data-1").with_extension("aside");
    fs::rename(&disk, &aside).unwrap();
    fs::create_dir(&disk).unwrap();
    for verb in ["run", "init"] {
        let failed = wmall_fails(&["--config", &config, "data-node", verb]);
        assert!(
            failed.stderr.contains("is its file system mounted?"),
            "{verb}: {}",
            failed.stderr
        );
        assert_eq!(
            fs::read_dir(&disk).unwrap().count(),
            0,
            "{verb} leaves the folder alone"
        );
    }

    // A deliberate reformat succeeds, even after an interrupted first attempt.
    fs::write(disk.join("disk.json.new"), "{").unwrap();
    let made = wmall(&[
        "--config",
        &config,
        "data-node",
        "init",
        "--replace",
        "disk-1",
    ]);
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    assert!(disk.join("disk.json").exists() && !disk.join("disk.json.new").exists());

    // The disk was only unmounted after all, and returns with its data.
    fs::remove_dir_all(&disk).unwrap();
    fs::rename(&aside, &disk).unwrap();
    cluster.control_node("start", "data-1", &[]);
    cluster.wait_status("all is well again", WAIT_TIMEOUT, all_stable);
    cluster.assert_content(&cid, &content);
}
