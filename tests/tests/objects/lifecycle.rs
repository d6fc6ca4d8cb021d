//! Tests moves between pools and lifecycle rules, as docs/guides/archive.md uses them.

use std::io::Read;
use std::time::Duration;

use wmall_tests::s3::S3Client;
use wmall_tests::{Cluster, restore_member, seeded_bytes, wmall_fails};

pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn split_args(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

fn cluster_with_cold_pool(options: &str) -> Cluster {
    let cluster = Cluster::up_with(&split_args(&format!(
        "--data 3 --condemned-grace 1s --upload-grace 15s {options}"
    )));
    cluster.run(&split_args("pool create cold --scheme rs:2+1 --pgs 8"));
    cluster
}

fn wait_until_only_shards_are_left(cluster: &Cluster) {
    cluster.wait_status("the replicas are deleted", WAIT_TIMEOUT, |status| {
        let held: u64 = status["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .map(|node| node["disks"][0]["used_bytes"].as_u64().unwrap())
            .sum();
        let needed = status["redundant_bytes"].as_u64().unwrap();
        held.max(needed) < status["chunk_bytes"].as_u64().unwrap() * 3 / 2 + 1000
    });
}

#[test]
#[ignore = "test-all"]
fn move_survives_failover_without_read_errors() {
    let cluster = cluster_with_cold_pool("--gateway");
    let run = |line: &str| cluster.run(&split_args(line));
    let json = |line: &str| cluster.run_json(&split_args(line));
    let s3 = S3Client::with_devnet_key(&cluster, "gateway-1");

    run("bucket create old --retain forever");
    run("bucket create secret --sealed");
    let large = seeded_bytes(1, 5 << 20);
    cluster.put(
        &cluster.write("in", &large),
        &["old/large", "--chunk-size", "64K"],
    );
    cluster.put(&cluster.write("in", b"hidden"), &["secret/x"]);
    s3.put("/old/empty", b"").assert_status(200);
    s3.send("PUT /old/page", &[("x-amz-meta-tea", "green")], b"page")
        .assert_status(200);
    let upload = s3.begin_multipart("/old/parts");
    let part = s3
        .put(&format!("{upload}&partNumber=1"), b"part")
        .assert_status(200);
    let listed = json("ls old");

    // This download stalls on its pipe until the replicas are gone.
    let mut slow = cluster.spawn(&split_args("get old/large -O -"));
    slow.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();

    let plan = json("bucket move old --pool cold --prefix l --dry-run");
    assert_eq!(
        [
            &plan["objects"],
            &plan["needed_bytes"],
            &plan["released_bytes"]
        ],
        [1, 15 << 19, 15 << 20]
    );
    assert_eq!(
        json("bucket move old --pool cold --older-than 1h --dry-run")["objects"],
        0
    );

    let writer = cluster.create_user("client", "writer", &["old:write"]);
    for denied in ["move old --pool cold", "lifecycle set old r --pool cold"] {
        assert!(
            wmall_fails(&split_args(&format!("-c {writer} bucket {denied}")))
                .stderr
                .contains("requires")
        );
    }

    run("bucket move old --pool cold --rate 1K");
    cluster
        .run_expecting_failure(&split_args("bucket move old --pool cold"))
        .expect(1, "already_exists");
    assert_eq!(json("job pause 1")["state"], "paused");
    run("bucket lifecycle set old waits --pool cold");

    // The lifecycle rule named `waits` must not move objects while the move job is paused. To be
    // sure that it has had time to act, wait until a newer rule in another bucket has moved the
    // same amount of data.
    run("bucket create witness --pool 3x");
    cluster.put(
        &cluster.write("in", &seeded_bytes(2, large.len())),
        &["witness/x", "--chunk-size", "64K"],
    );
    run("bucket lifecycle set witness moves --pool cold");
    cluster.wait_json(
        &split_args("file show witness/x"),
        "the other rule acts",
        WAIT_TIMEOUT,
        |file| file["pool"] == "cold",
    );
    assert_eq!(
        json("file show old/large")["pool"],
        "3x",
        "a rule overtook the paused job"
    );

    run("bucket lifecycle rm old waits");
    assert_eq!(json("job resume 1")["state"], "running");
    run("job cancel 1");
    assert_eq!(json("file show old/large")["pool"], "3x");

    run("bucket move old --pool cold --rate 2M");
    cluster.control_node("kill", &cluster.leader(), &[]);
    run("job watch 2 --wait 2m");
    run("bucket move secret --pool cold --wait");
    run("bucket move witness --pool cold --wait");
    assert_eq!(json("ls old"), listed);

    s3.complete_multipart(&upload, &[part.header("etag").into()])
        .assert_status(200);
    // The multipart upload was unfinished during the earlier move, so its part is still in the old
    // pool and needs another move.
    assert_eq!(json("bucket move old --pool cold --wait")["slots"], 1);

    wait_until_only_shards_are_left(&cluster);
    assert!(slow.wait_with_output().unwrap().stdout == large[1..]);
    wmall_tests::wait_until("the pool is empty", WAIT_TIMEOUT, || {
        cluster
            .spawn(&split_args("pool rm 3x"))
            .wait()
            .unwrap()
            .success()
    });

    for (name, content) in [
        ("old/large", &large[..]),
        ("old/empty", b""),
        ("old/parts", b"part"),
        ("secret/x", b"hidden"),
    ] {
        cluster.assert_content(name, content);
        run(&format!("verify {name} --deep"));
    }
    assert_eq!(s3.call("GET /old/page").header("x-amz-meta-tea"), "green");
    cluster
        .run_expecting_failure(&split_args("rm old/page"))
        .expect(1, "locked");
}

#[test]
#[ignore = "test-all"]
fn rules_apply_and_rebuild_finds_moved_objects() {
    let cluster = cluster_with_cold_pool("--metadata 1");
    let run = |line: &str| cluster.run(&split_args(line));
    run("bucket create b");
    let files = [
        ("b/large", seeded_bytes(1, 5 << 20)),
        ("b/small", seeded_bytes(2, 900)),
        // This file's only chunk is also the first chunk of the large file.
        (
            "b/start",
            seeded_bytes(1, 5 << 20)[..wmall_proto::chunk::DEFAULT_CHUNK_SIZE as usize].to_vec(),
        ),
    ];
    for (name, content) in &files {
        cluster.put(&cluster.write("in", content), &[name, "--ack", "all"]);
    }

    let [backup, rebuilt] = ["backup.snap", "rebuilt.snap"].map(|name| cluster.path(name));
    let removed = [
        ("b/undone", seeded_bytes(3, 900)),
        ("b/undone-large", seeded_bytes(4, 5 << 20)),
    ]
    .map(|(name, content)| {
        let cid = cluster.put(&cluster.write("in", &content), &[name, "--ack", "all"]);
        run(&format!("rm {name}"));
        (name, cid, content)
    });

    run(&format!("meta snapshot save {backup}"));
    removed
        .iter()
        .for_each(|(name, ..)| _ = run(&format!("undelete {name}")));
    cluster.put(&cluster.write("in", b""), &["b/tmp/x"]);

    cluster.control_node("kill", "data-3", &[]);
    run("bucket lifecycle set b tidy --prefix tmp/ --older-than 1s --expire");
    run("bucket lifecycle set b cool --older-than 1s --pool cold");
    cluster.wait_json(&["health"], "a finding", WAIT_TIMEOUT, |found| {
        found.to_string().contains("MOVE_STALLED")
    });
    assert_eq!(
        cluster.run_json(&split_args("file show b/small"))["pool"],
        "3x"
    );

    cluster.control_node("start", "data-3", &[]);
    wait_until_only_shards_are_left(&cluster);
    cluster.wait_json(&["health"], "no finding", WAIT_TIMEOUT, |found| {
        !found.to_string().contains("MOVE_STALLED")
    });
    assert_eq!(
        cluster.run_json(&split_args("ls b --removed"))[0]["name"],
        "tmp/x"
    );

    cluster.control_node("kill", "metadata-1", &[]);
    run(&format!(
        "meta rebuild {rebuilt} --backup {backup} --data data-1={}",
        cluster.address("data-1")
    ));

    let config = cluster.node_config("metadata-1");
    std::fs::remove_dir_all(config.with_file_name("data")).unwrap();
    restore_member(config.to_str().unwrap(), &rebuilt, None);
    cluster.control_node("start", "metadata-1", &[]);
    cluster.wait_status(
        "the disks are scanned",
        WAIT_TIMEOUT,
        wmall_tests::status::all_stable,
    );

    for (name, content) in &files {
        cluster.assert_content(name, content);
    }

    let pinned = std::fs::read_to_string(cluster.path("rebuilt.files")).unwrap();
    for (name, cid, content) in &removed {
        assert!(
            pinned.contains(&format!("{cid} cold")),
            "{name} would expire: {pinned}"
        );
        run(&format!("undelete {name}"));
        cluster.assert_content(name, content);
    }
    run("meta allow-deletion");
}
