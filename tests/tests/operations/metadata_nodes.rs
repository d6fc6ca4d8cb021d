//! Tests the life cycle of metadata nodes: snapshot, restore, wipe, and adding and removing members.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;
use wmall_tests::{Cluster, restore_member, seeded_bytes, wait_until, wmall, wmall_fails};

fn config_of(cluster: &Cluster, node: &str) -> String {
    cluster
        .devnet_dir()
        .join("nodes")
        .join(node)
        .join("metadata-node.toml")
        .display()
        .to_string()
}

fn data_directory(cluster: &Cluster, node: &str) -> PathBuf {
    cluster.devnet_dir().join("nodes").join(node).join("data")
}

const METADATA_NODES: [&str; 3] = ["metadata-1", "metadata-2", "metadata-3"];

#[test]
fn snapshot_restore_holds_deletion_until_allowed() {
    let cluster = Cluster::up_with(&[
        "--data",
        "3",
        "--condemned-grace",
        "1s",
        "--upload-grace",
        "2s",
    ]);
    cluster.run(&["bucket", "create", "b"]);
    let before = seeded_bytes(1, 3_000_000);
    let after = seeded_bytes(2, 2_000_000);
    let file = cluster.write("before", &before);
    let kept = cluster.put(&file, &["b/kept", "--chunk-size", "1M", "--ack", "all"]);

    let snapshot = cluster.path("meta.snap");
    let summary = cluster.run_json(&["meta", "snapshot", "save", &snapshot]);
    assert_eq!(
        (&summary["files"], &summary["objects"], &summary["chunks"]),
        (&1.into(), &1.into(), &4.into()),
        "three chunks, and one for the manifest"
    );
    let verified: Value = serde_json::from_slice(
        &wmall(&["-o", "json", "meta", "snapshot", "verify", &snapshot]).stdout,
    )
    .unwrap();
    assert_eq!(verified, summary);

    // Writes after the snapshot are lost when the metadata is restored.
    let file = cluster.write("after", &after);
    let lost = cluster.put(&file, &["b/lost", "--chunk-size", "1M", "--ack", "all"]);

    // Another cluster's node rejects the snapshot, and a corrupt snapshot fails verification.
    // Neither attempt changes anything.
    let other = cluster.path("other");
    let names = [
        "--metadata",
        "metadata-1=127.0.0.1:1",
        "--data",
        "data-1=127.0.0.1:2@z",
    ];
    let made = wmall(&[&["cluster", "init", "--dir", &other], &names[..]].concat());
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    let foreign = format!("{other}/nodes/metadata-1/metadata-node.toml");
    let refused = wmall_fails(&[
        "--config", &foreign, "meta", "snapshot", "restore", &snapshot,
    ]);
    assert!(
        refused.stderr.contains("another cluster"),
        "{}",
        refused.stderr
    );

    let content = std::fs::read(&snapshot).unwrap();
    for at in [0, 9, 20, content.len() / 2, content.len() - 1] {
        let mut corrupt = content.clone();
        corrupt[at] ^= 1;
        let path = cluster.write("rotten.snap", &corrupt);
        assert_eq!(
            wmall_fails(&["meta", "snapshot", "verify", &path]).exit,
            1,
            "byte {at}"
        );
    }

    METADATA_NODES
        .iter()
        .for_each(|m| cluster.control_node("kill", m, &[]));
    let mut incarnation = None;
    for member in METADATA_NODES {
        let config = config_of(&cluster, member);
        let refused = wmall_fails(&[
            "--config", &config, "meta", "snapshot", "restore", &snapshot,
        ]);
        assert!(refused.stderr.contains("not empty"), "{}", refused.stderr);

        std::fs::remove_dir_all(data_directory(&cluster, member)).unwrap();
        let mut foreign = content.clone();
        foreign[12] ^= 1;
        let foreign = cluster.write("foreign.snap", &foreign);
        wmall_fails(&["--config", &config, "meta", "snapshot", "restore", &foreign]);

        incarnation = restore_member(&config, &snapshot, incarnation.as_deref());
        assert!(incarnation.is_some());
    }

    METADATA_NODES
        .iter()
        .for_each(|m| cluster.control_node("start", m, &[]));
    cluster.wait_status("all nodes are heard of", Duration::from_secs(60), |s| {
        s["deletion_held"] == true
            && s["nodes"]
                .as_array()
                .unwrap()
                .iter()
                .all(|n| n["silent_ms"].is_number())
    });

    cluster.assert_content("b/kept", &before);
    cluster.run(&["verify", &kept, "--deep"]);
    cluster
        .run_expecting_failure(&["get", &lost, "-O", "-"])
        .expect(1, "not_found");

    // The lost file's pieces are still on disk, and new puts work.
    let pieces = |s: &Value| s["nodes"][0]["disks"][0]["pieces"].as_u64().unwrap();
    assert_eq!(pieces(&cluster.run_json(&["status"])), 4 + 3);
    let again = cluster.write("again", &seeded_bytes(3, 1_000_000));
    let new = cluster.put(&again, &["b/new", "--ack", "all"]);
    cluster.run(&["verify", &new, "--deep"]);
    cluster.run(&["rm", "b/new", "--purge"]);

    // The snapshot's replica sets are trusted only after the data nodes have checked their pieces.
    cluster.wait_status("the data nodes have looked", Duration::from_secs(40), |s| {
        s["chunks"]["stable"] != 0 && s["chunks"]["unavailable"] == 0 && s["chunks"]["lost"] == 0
    });
    cluster.run(&["meta", "allow-deletion"]);
    cluster.wait_status("what nobody knows is gone", Duration::from_secs(40), |s| {
        s["deletion_held"] == false && pieces(s) == 4
    });
    cluster.run(&["verify", &kept, "--deep"]);

    let listed = cluster.run_json(&["meta", "snapshot", "ls"]);
    let listed = listed.as_array().unwrap();
    assert!(
        listed
            .iter()
            .all(|s| s["bytes"].as_u64().unwrap() > 0 && s["backup"] == false),
        "{listed:?}"
    );
    assert_eq!(
        listed.len(),
        3,
        "each member has the one that it began with"
    );
}

#[test]
#[ignore = "test-all"]
fn backups_are_periodic_and_pruned() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);

    cluster.control_node("stop", "metadata-1", &[]);
    let config = config_of(&cluster, "metadata-1");
    let folder = cluster.path("backups");
    let text = std::fs::read_to_string(&config).unwrap();
    let backup = format!("{text}\n[backup]\ndir = \"{folder}\"\nevery = \"1s\"\nkeep = 2\n");
    std::fs::write(&config, backup).unwrap();
    cluster.control_node("start", "metadata-1", &[]);

    let files = || -> Vec<String> {
        let listed = cluster.run_json(&["meta", "snapshot", "ls"]);
        let backups = listed
            .as_array()
            .unwrap()
            .iter()
            .filter(|s| s["backup"] == true);
        backups
            .map(|s| s["name"].as_str().unwrap().to_string())
            .collect()
    };
    let mut seen = std::collections::BTreeSet::new();
    wait_until("four backups were written", Duration::from_secs(30), || {
        seen.extend(files());
        seen.len() >= 4
    });

    cluster.control_node("stop", "metadata-1", &[]);
    let files = std::fs::read_dir(&folder)
        .unwrap()
        .map(|e| e.unwrap().path().display().to_string());
    let kept: Vec<String> = files.filter(|p| p.ends_with(".snap")).collect();
    // The node may stop between writing the newest backup and deleting the oldest.
    assert!((2..=3).contains(&kept.len()), "{kept:?}");
    let verified = wmall(&["meta", "snapshot", "verify", kept.iter().max().unwrap()]);
    assert!(
        verified.status.success(),
        "{}",
        String::from_utf8_lossy(&verified.stderr)
    );
}

#[test]
#[ignore = "test-all"]
fn wiped_member_rejoins_and_membership_can_change() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    let content = seeded_bytes(1, 1_000_000);
    let file = cluster.write("in", &content);
    let cid = cluster.put(&file, &[]);

    for round in 0..2 {
        let name = cluster.leader();
        cluster.control_node("kill", &name, &[]);
        cluster.control_node("start", &name, &["--wipe"]);

        let members = cluster.run_json(&["meta", "member", "ls"]);
        let ids: Vec<u64> = members
            .as_array()
            .unwrap()
            .iter()
            .map(|m| m["id"].as_u64().unwrap())
            .collect();
        assert_eq!(ids.len(), 3, "{members}");
        assert!(ids.contains(&(4 + round)), "an id is used once: {members}");
        cluster.assert_content(&cid, &content);
    }

    // The newest member counts towards a quorum: writes succeed with only it and one other member.
    let members = cluster.run_json(&["meta", "member", "ls"]);
    let name_of = |id: u64| -> String {
        let member = members.as_array().unwrap().iter().find(|m| m["id"] == id);
        member.unwrap()["name"].as_str().unwrap().to_string()
    };
    let newest = name_of(5);
    let victim = METADATA_NODES.into_iter().find(|m| *m != newest).unwrap();
    cluster.control_node("kill", victim, &[]);
    cluster.run(&["bucket", "create", "b"]);
    cluster.control_node("start", victim, &[]);

    cluster
        .run_expecting_failure(&["meta", "member", "rm", "99"])
        .expect(1, "not_found");
    let address = members[0]["address"].as_str().unwrap();
    cluster
        .run_expecting_failure(&[
            "meta",
            "member",
            "add",
            &format!("other={address}"),
            "--id",
            "9",
        ])
        .expect(1, "already_exists");

    cluster.run(&["meta", "member", "rm", "4"]);
    assert_eq!(
        cluster
            .run_json(&["meta", "member", "ls"])
            .as_array()
            .unwrap()
            .len(),
        2
    );
    cluster.run(&["bucket", "create", "c"]);
    cluster.assert_content(&cid, &content);
}

/// Runs a command on a metadata node's data directory and parses its JSON output.
fn run_offline(config: &str, args: &[&str]) -> Value {
    let output = wmall(&[&["-o", "json", "--config", config], args].concat());
    assert!(
        output.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Waits until `member` has replicated every committed entry.
fn wait_until_caught_up(cluster: &Cluster, member: &str) {
    let reached = cluster.run_json(&["status"])["index"].as_u64().unwrap();
    cluster.wait_status(
        "the member has all there is",
        Duration::from_secs(30),
        |s| {
            let members = s["members"].as_array().unwrap();
            members
                .iter()
                .any(|m| m["name"] == member && m["matched"].as_u64() >= Some(reached))
        },
    );
}

/// Two of three members are lost permanently. All data is recovered from the third, and two new members join
/// it.
#[test]
#[ignore = "test-all"]
fn lost_majority_is_recovered_from_survivor() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    let mut files = cluster.put_files(1..4, 300_000, &[]);
    let named = seeded_bytes(9, 2_500_000);
    let path = cluster.write("named", &named);
    files.push((
        cluster.put(&path, &["b/named", "--chunk-size", "1M", "--ack", "all"]),
        named.clone(),
    ));

    // The survivor is a follower, so it may hold entries without knowing that they were committed.
    let leader = cluster.leader();
    let survivor = METADATA_NODES.into_iter().find(|m| *m != leader).unwrap();
    wait_until_caught_up(&cluster, survivor);
    let lost: Vec<&str> = METADATA_NODES
        .into_iter()
        .filter(|m| *m != survivor)
        .collect();
    lost.iter()
        .for_each(|m| cluster.control_node("kill", m, &[]));
    for member in &lost {
        std::fs::remove_dir_all(data_directory(&cluster, member)).unwrap();
        std::fs::create_dir(data_directory(&cluster, member)).unwrap();
    }

    // While the survivor runs without a leader, it can save a local snapshot, but offline commands
    // on its directory are rejected.
    let running = cluster.path("running.snap");
    let local = ["meta", "snapshot", "save", "--local", &running];
    let client = cluster.config();
    wait_until(
        "a member that none leads saves what it has",
        Duration::from_secs(60),
        || {
            let from = [&["--config", &client], &local[..], &["--from", survivor]].concat();
            wmall(&from).status.success()
        },
    );
    let config = config_of(&cluster, survivor);
    assert_eq!(
        run_offline(&config, &["meta", "snapshot", "verify", &running])["files"],
        4
    );

    let recover = ["--config", &config, "meta", "recover", "--from-survivor"];
    wmall_fails(&[&recover[..], &["--yes"]].concat()).expect(5, "unsafe");
    wmall_fails(&[&["--config", &config], &local[..]].concat()).expect(5, "unsafe");

    cluster.control_node("kill", survivor, &[]);
    let stopped = cluster.path("stopped.snap");
    let saved = run_offline(&config, &["meta", "snapshot", "save", "--local", &stopped]);
    assert_eq!(
        (&saved["files"], &saved["objects"]),
        (&4.into(), &1.into()),
        "{saved}"
    );

    let told = run_offline(
        &config,
        &["meta", "recover", "--from-survivor", "--dry-run"],
    );
    assert_eq!(
        (told["members"].as_array().unwrap().len(), &told["last"]),
        (3, &saved["index"]),
        "{told}"
    );

    let refused = wmall_fails(&recover);
    assert!(
        refused
            .expect(5, "unsafe")
            .stderr
            .contains("would be lost permanently"),
        "{}",
        refused.stderr
    );

    let recovered = run_offline(&config, &["meta", "recover", "--from-survivor", "--yes"]);
    let kept = PathBuf::from(recovered["kept"].as_str().unwrap());
    assert!(
        kept.join("born.json").exists(),
        "the folder of before is kept: {recovered}"
    );
    wmall_fails(&[&recover[..], &["--yes"]].concat()).expect(5, "unsafe");

    cluster.control_node("start", survivor, &[]);
    cluster.wait_status(
        "all data nodes are heard of",
        Duration::from_secs(60),
        |s| {
            s["deletion_held"] == true
                && s["nodes"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .all(|n| n["silent_ms"].is_number())
        },
    );
    assert_eq!(
        cluster
            .run_json(&["meta", "member", "ls"])
            .as_array()
            .unwrap()
            .len(),
        1
    );

    files
        .iter()
        .for_each(|(cid, content)| cluster.assert_content(cid, content));
    cluster.assert_content("b/named", &named);
    files.extend(cluster.put_files(5..6, 300_000, &[]));

    // The lost nodes rejoin as new members, and form a quorum without the survivor.
    for member in &lost {
        cluster.control_node("start", member, &["--wipe"]);
    }
    let members = cluster.run_json(&["meta", "member", "ls"]);
    let ids: Vec<u64> = members
        .as_array()
        .unwrap()
        .iter()
        .map(|m| m["id"].as_u64().unwrap())
        .collect();
    assert_eq!(
        (ids.len(), ids.iter().filter(|id| **id > 3).count()),
        (3, 2),
        "{members}"
    );

    cluster.control_node("kill", survivor, &[]);
    cluster.run(&["bucket", "create", "c"]);
    files.extend(cluster.put_files(6..7, 300_000, &[]));
    cluster.control_node("start", survivor, &[]);

    cluster.wait_status("the data nodes have looked", Duration::from_secs(60), |s| {
        s["chunks"]["stable"] != 0 && s["chunks"]["unavailable"] == 0 && s["chunks"]["lost"] == 0
    });
    cluster.run(&["meta", "allow-deletion"]);
    cluster.assert_files_pass_deep_verify(&files);
}

#[test]
#[ignore = "test-all"]
fn corrupt_raft_log_is_rejected_with_remedy() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    for i in 0..20 {
        cluster.run(&["bucket", "create", &format!("b-{i}")]);
    }

    cluster.control_node("kill", "metadata-1", &[]);
    let log = data_directory(&cluster, "metadata-1").join("raft/0000000000.seg");
    let mut content = std::fs::read(&log).unwrap();
    content[200] ^= 1;
    std::fs::write(&log, content).unwrap();

    let failed = wmall_fails(&[
        "--config",
        &config_of(&cluster, "metadata-1"),
        "metadata-node",
        "run",
    ]);
    for part in ["segment 0 is damaged at byte", "--join TOKEN --replace"] {
        assert!(
            failed.stderr.contains(part),
            "{part:?} is not in {}",
            failed.stderr
        );
    }
}
