//! Tests that nodes leave the first release's data (format 1) untouched, and that `wmall migrate`
//! copies all of it.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use wmall_tests::fixture::{FORMAT_1_COMMIT, built_release, files_below, release_file, unpack};
use wmall_tests::{Cluster, numbered_lines, wmall_fails};

const YEAR_MS: u64 = 31_557_600_000;

fn new_cluster() -> Cluster {
    Cluster::up_with(&["--metadata", "1", "--data", "3", "--pgs", "16"])
}

fn names_in_listing(list: &Value) -> Vec<&str> {
    list.as_array()
        .unwrap()
        .iter()
        .map(|entry| entry["name"].as_str().unwrap())
        .collect()
}

/// Asserts that the cluster holds the content that `tests/releases/format_1/fill.sh` creates.
fn assert_migrated(cluster: &Cluster) {
    for (name, last) in [
        ("kept/blocks/1", 100),
        ("plain/same bytes, é", 100),
        ("plain/empty", 0),
        ("plain/chunks", 30_000),
        ("plain/replaced", 201),
    ] {
        cluster.assert_content(name, &numbered_lines(last));
    }

    let buckets = cluster.run_json(&["bucket", "ls"]);
    assert_eq!(
        names_in_listing(&buckets),
        ["empty", "kept", "plain"],
        "no staging bucket is left"
    );
    let rules = json!({"retention_ms": 50 * YEAR_MS, "undelete_ms": 86_400_000, "max_objects": 100, "max_bytes": 1 << 30});
    assert_eq!(buckets[1]["rules"], rules);

    let pools = cluster.run_json(&["pool", "ls"]);
    assert_eq!(names_in_listing(&pools), ["3x", "coded"]);
    assert_eq!(buckets[2]["pool"], pools[1]["id"]);
    let scopes = cluster.run(&["user", "ls"]);
    assert!(
        ["alice", "kept:read", "plain:write"]
            .iter()
            .all(|word| scopes.contains(word)),
        "{scopes}"
    );
    assert_eq!(cluster.run_json(&["status"])["files"], 7);

    cluster
        .run_expecting_failure(&["rm", "kept/blocks/1"])
        .expect(1, "locked");
    assert_eq!(
        names_in_listing(&cluster.run_json(&["ls", "plain", "--removed"])),
        ["removed", "replaced"]
    );
    cluster.run(&["undelete", "plain/removed"]);
    cluster.assert_content("plain/removed", &numbered_lines(300));
}

#[test]
#[ignore = "test-all"]
fn migration_rejects_wrong_bytes_and_resumes() {
    let cluster = new_cluster();
    let root = tempfile::tempdir().unwrap();
    unpack("format_1", root.path());
    let old = release_file("format_1/stand-in.sh").display().to_string();
    let saved = root.path().join("saved").display().to_string();
    let migrate = ["migrate", "--old-binary", &old, "--old-config", &saved];

    let planned = cluster.run_json(&[&migrate[..], &["--dry-run"]].concat());
    assert_eq!(
        [
            &planned["files"],
            &planned["objects"],
            &planned["removed_objects"],
            &planned["pins"]
        ],
        [7, 5, 2, 1]
    );
    assert_eq!(
        cluster.run_json(&["bucket", "ls"]),
        json!([]),
        "a dry run changes nothing"
    );

    let files = files_below(&Path::new(&saved).join("files"));
    let holding = |last| {
        files
            .iter()
            .find(|path| fs::read(path).unwrap() == numbered_lines(last))
            .unwrap()
    };
    let large = holding(30_000);
    let pinned = holding(400);

    fs::write(large, numbered_lines(29_999)).unwrap();
    cluster
        .run_expecting_failure(&migrate)
        .expect(1, "migration_incomplete");
    assert!(!names_in_listing(&cluster.run_json(&["ls", "plain"])).contains(&"chunks"));

    fs::remove_file(large).unwrap();
    assert!(
        cluster
            .run_expecting_failure(&migrate)
            .expect(1, "migration_incomplete")
            .stderr
            .contains("no data node delivers")
    );

    let other = pinned.file_name().unwrap().to_str().unwrap();
    cluster
        .run_expecting_failure(&[&migrate[..], &["--skip-unreadable", other]].concat())
        .expect(1, "migration_incomplete");

    fs::write(large, numbered_lines(30_000)).unwrap();
    let report = cluster.run_json(&migrate);
    assert_eq!(
        report["copied_bytes"],
        numbered_lines(30_000).len(),
        "files of earlier runs are not copied again"
    );
    assert_eq!(cluster.run_json(&migrate)["copied_bytes"], 0);
    assert_migrated(&cluster);
    for file in [large, pinned] {
        cluster.assert_content(
            file.file_name().unwrap().to_str().unwrap(),
            &fs::read(file).unwrap(),
        );
    }

    // Migrating again fails, because the clusters now differ: an object was undeleted in the new
    // cluster, but is still removed in the old one.
    cluster
        .run_expecting_failure(&migrate)
        .expect(1, "migration_incomplete");
}

#[test]
#[ignore = "test-all"]
fn old_format_is_rejected_and_left_untouched() {
    let root = tempfile::tempdir().unwrap();
    unpack("format_1", root.path());
    let path = |name: &str| root.path().join(name).display().to_string();
    let metadata = path("net/nodes/metadata-1/metadata-node.toml");
    let data = path("net/nodes/data-1/data-node.toml");
    for config in [&metadata, &data] {
        fs::write(
            config,
            fs::read_to_string(config)
                .unwrap()
                .replace("/tmp/wmall-format-1/", &path("")),
        )
        .unwrap();
    }

    let content = || {
        let hash = |path| (blake3::hash(&fs::read(&path).unwrap()), path);
        files_below(root.path())
            .into_iter()
            .map(hash)
            .collect::<Vec<_>>()
    };
    let before = content();

    let snapshot = path("saved/metadata.snap");
    let mut commands = vec![
        vec!["meta", "snapshot", "verify", &snapshot],
        vec!["-c", &metadata, "meta", "snapshot", "restore", &snapshot],
    ];
    for verb in ["run", "init", "check-config"] {
        commands.extend([
            vec!["-c", &metadata, "metadata-node", verb],
            vec!["-c", &data, "data-node", verb],
        ]);
    }

    for args in commands {
        let stderr = wmall_fails(&args).stderr;
        assert!(
            stderr.contains("error[old_format]") && stderr.contains("wmall migrate"),
            "{args:?}: {stderr}"
        );
    }
    assert!(content() == before, "old data was changed");
}

/// A devnet that runs the first release's real binary: the binary's path and the devnet's directory.
struct OldDevnet(String, String);

impl OldDevnet {
    fn run(&self, args: &[&str]) -> Vec<u8> {
        let output = Command::new(&self.0)
            .env("WMALL_CONFIG", self.config())
            .args(args)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        output.stdout
    }

    fn config(&self) -> String {
        format!("{}/client.toml", self.1)
    }
}

impl Drop for OldDevnet {
    fn drop(&mut self) {
        let _ = Command::new(&self.0)
            .args(["devnet", "down", "--dir", &self.1])
            .status();
    }
}

#[test]
#[ignore = "soak: builds the first release"]
fn soak_cluster_of_format_1_is_migrated_despite_kills() {
    let Some(release) = built_release(FORMAT_1_COMMIT) else {
        return;
    };

    let cluster = new_cluster();
    let old = OldDevnet(
        release.join("wmall").display().to_string(),
        cluster.path("old"),
    );
    old.run(&[
        "devnet",
        "up",
        "--dir",
        &old.1,
        "--metadata",
        "1",
        "--data",
        "3",
        "--disk-bytes",
        "256M",
        "--detach",
    ]);

    let config = old.config();
    assert!(
        Command::new(release_file("format_1/fill.sh"))
            .args([&old.0, &config])
            .status()
            .unwrap()
            .success()
    );
    let stderr = wmall_fails(&["--config", &config, "--timeout", "3s", "status"]).stderr;
    assert!(stderr.contains("wmall migrate"), "{stderr}");

    let migrate = ["migrate", "--old-binary", &old.0, "--old-config", &config];
    for delay_ms in (0..2000).step_by(100) {
        let mut run = cluster.spawn(&migrate);
        std::thread::sleep(std::time::Duration::from_millis(delay_ms));
        run.kill().unwrap();
        run.wait().unwrap();
    }

    assert_eq!(cluster.run_json(&migrate)["complete"], true);
    for bucket in ["kept", "plain"] {
        let before: Value =
            serde_json::from_slice(&old.run(&["-o", "json", "ls", bucket])).unwrap();
        assert_eq!(
            cluster.run_json(&["ls", bucket]),
            before,
            "names, CIDs and times are the same"
        );
    }
    assert_migrated(&cluster);
}
