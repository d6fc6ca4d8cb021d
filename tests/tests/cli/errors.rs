//! Tests that every user mistake produces an error code, a reason and an exit code, and changes nothing.

use std::io::Write;
use std::time::{Duration, Instant};

use wmall_tests::{Cluster, seeded_bytes, wait_until, wmall, wmall_fails};

#[test]
#[ignore = "test-all"]
fn invalid_arguments_are_rejected() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let file = cluster.write("in", &seeded_bytes(1, 1000));

    let unknown = "0".repeat(64);
    cluster
        .run_expecting_failure(&["get", &unknown, "-O", "-"])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["file", "show", &unknown])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["chunk", "show", &unknown])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["get", "no/such", "-O", "-"])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["put", &file, "no/such"])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["ls", "no"])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["node", "show", "data-9"])
        .expect(1, "not_found");

    for malformed in ["nonsense", "bafkqaaa", ""] {
        assert_eq!(
            cluster.run_expecting_failure(&["get", malformed]).exit,
            2,
            "{malformed}"
        );
    }
    let chunk_cid = cluster.run_expecting_failure(&[
        "get",
        "bafkr4ifpcne3t5pzugtkaqcn5i3nzskjtpfslsnnyejlpte2spfoihzsmi",
    ]);
    assert!(
        chunk_cid.stderr.contains("identifies a chunk, not a file"),
        "{}",
        chunk_cid.stderr
    );

    for size in ["1K", "65535", "17M", "99G"] {
        cluster
            .run_expecting_failure(&["put", &file, "--chunk-size", size])
            .expect(1, "out_of_bounds");
    }
    cluster
        .run_expecting_failure(&["put", &cluster.path("missing")])
        .expect(1, "local");
    cluster
        .run_expecting_failure(&["put", &file, "--pool", "none"])
        .expect(1, "not_found");

    cluster
        .run_expecting_failure(&["pool", "create", "wide", "--scheme", "4x"])
        .expect(1, "too_few_nodes");
    cluster
        .run_expecting_failure(&["pool", "create", "rs", "--scheme", "rs:5+3"])
        .expect(1, "too_few_nodes");
    assert_eq!(
        cluster
            .run_expecting_failure(&["pool", "create", "odd", "--scheme", "2x", "--pgs", "1000"])
            .exit,
        2
    );

    cluster.run(&[
        "pool", "create", "large", "--scheme", "3x", "--pgs", "65536",
    ]);
    cluster
        .run_expecting_failure(&[
            "pool", "create", "larger", "--scheme", "3x", "--pgs", "65536",
        ])
        .expect(1, "out_of_bounds");
    cluster
        .run_expecting_failure(&["pool", "create", "3x", "--scheme", "3x"])
        .expect(1, "already_exists");

    cluster.run(&["bucket", "create", "b", "--pool", "3x"]);
    cluster
        .run_expecting_failure(&["bucket", "create", "b", "--pool", "3x"])
        .expect(1, "already_exists");
    for name in ["B", "-b", "b b", &"b".repeat(64)] {
        assert_eq!(
            cluster
                .run_expecting_failure(&["bucket", "create", name])
                .exit,
            2,
            "{name}"
        );
    }
    assert_eq!(
        cluster
            .run_expecting_failure(&["put", &file, &format!("b/{}", "x".repeat(10_000))])
            .exit,
        2
    );
    assert_eq!(
        cluster
            .run_expecting_failure(&["put", &file, "b/a\u{7}b"])
            .exit,
        2
    );

    // With several pools, the first is the default.
    cluster.run(&["pool", "create", "2x", "--scheme", "2x", "--pgs", "64"]);
    let cid = cluster.put(&file, &["--ack", "all"]);
    assert_eq!(
        cluster.run_json(&["verify", &cid, "--deep"])["pieces_good"],
        3
    );
    cluster.put(&file, &["--pool", "2x"]);

    let status = cluster.run_json(&["status"]);
    assert_eq!(
        (&status["files"], &status["objects"]),
        (&1.into(), &0.into()),
        "errors change nothing"
    );
}

#[test]
#[ignore = "test-all"]
fn unauthorized_identities_are_denied() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let file = cluster.write("in", &seeded_bytes(2, 1000));

    // A client can do nothing until it is granted scopes. Then it can write and read, but not administer.
    let client = cluster.config_for("identities/client");
    wmall_fails(&["--config", &client, "-q", "put", &file]).expect(77, "denied");
    cluster.run(&["user", "set", "client", "*:write"]);
    assert!(
        wmall(&["--config", &client, "-q", "put", &file])
            .status
            .success()
    );
    wmall_fails(&["--config", &client, "bucket", "create", "b"]).expect(77, "denied");

    // A data node's certificate cannot be used as a client's.
    let data = cluster.config_for("nodes/data-1/identity");
    wmall_fails(&["--config", &data, "put", &file]).expect(77, "denied");

    // An identity from another cluster is rejected.
    let other = cluster.path("other");
    let init = [
        "cluster",
        "init",
        "--dir",
        &other,
        "--metadata",
        "metadata-1=127.0.0.1:1",
    ];
    assert!(wmall(&init).status.success());
    let foreign = cluster.config_for(&format!("{other}/identities/admin"));
    wmall_fails(&["--config", &foreign, "--timeout", "5s", "status"]).expect(77, "denied");
    assert_eq!(cluster.run_json(&["status"])["files"], 1);
}

#[test]
#[ignore = "test-all"]
fn bad_configs_and_directories_are_rejected() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let node = |name: &str, file: &str| cluster.devnet_dir().join("nodes").join(name).join(file);
    let meta_config = node("metadata-1", "metadata-node.toml")
        .display()
        .to_string();
    let data_config = node("data-1", "data-node.toml").display().to_string();

    assert!(
        wmall(&["--config", &meta_config, "metadata-node", "check-config"])
            .status
            .success()
    );
    assert!(
        wmall(&["--config", &data_config, "data-node", "check-config"])
            .status
            .success()
    );

    wmall_fails(&["--config", "/no/such.toml", "status"]).expect(78, "bad_config");
    wmall_fails(&["--config", "/no/such.toml", "data-node", "run"]).expect(78, "bad_config");

    let text = std::fs::read_to_string(&data_config).unwrap();
    let wrong = cluster.write(
        "wrong.toml",
        format!("{text}\n[nonsense]\nx = 1\n").as_bytes(),
    );
    let line = text.lines().count() + 2;
    let failed = wmall_fails(&["--config", &wrong, "data-node", "check-config"]);
    failed.expect(78, "bad_config");
    assert!(
        failed.stderr.contains(&format!("line {line}")),
        "line {line}: {}",
        failed.stderr
    );

    let weightless = cluster.write(
        "weightless.toml",
        text.replace("{ name", "{ weight = 0, name").as_bytes(),
    );
    let failed = wmall_fails(&["--config", &weightless, "data-node", "check-config"]);
    assert!(
        failed.expect(78, "bad_config").stderr.contains("weight"),
        "{}",
        failed.stderr
    );

    let misspelt = cluster.write(
        "none.toml",
        text.replace("{ name", "{ weigth = 1, name").as_bytes(),
    );
    let failed = wmall_fails(&["--config", &misspelt, "data-node", "run"]);
    failed.expect(78, "bad_config");
    assert!(failed.stderr.contains("weigth"), "{}", failed.stderr);

    let twice = cluster.write(
        "twice.toml",
        format!("name = \"data-9\"\n{text}").as_bytes(),
    );
    let failed = wmall_fails(&["--config", &twice, "data-node", "check-config"]);
    assert!(
        failed
            .expect(78, "bad_config")
            .stderr
            .contains("duplicate key"),
        "{}",
        failed.stderr
    );

    // A wildcard address can be bound, but cannot be advertised to other nodes.
    for (config, role) in [(&data_config, "data-node"), (&meta_config, "metadata-node")] {
        let mut table: toml::Table = std::fs::read_to_string(config).unwrap().parse().unwrap();
        table["listen"] = "0.0.0.0:7400".into();
        table.remove("advertise");
        // A metadata node advertises the address in its own member list.
        table
            .get_mut("members")
            .into_iter()
            .for_each(|members| members[0]["address"] = "0.0.0.0:7400".into());

        let wildcard = cluster.write("wildcard.toml", table.to_string().as_bytes());
        let failed = wmall_fails(&["--config", &wildcard, role, "check-config"]);
        assert!(
            failed
                .expect(78, "bad_config")
                .stderr
                .contains("0.0.0.0:7400"),
            "{}",
            failed.stderr
        );
    }

    // Start a second process on the same data directories, then one on a port that is in use.
    let failed = wmall_fails(&["--config", &data_config, "data-node", "run"]);
    assert!(
        failed.stderr.contains("in use by another process"),
        "{}",
        failed.stderr
    );
    let failed = wmall_fails(&["--config", &meta_config, "metadata-node", "run"]);
    assert!(
        failed.stderr.contains("in use by another process"),
        "{}",
        failed.stderr
    );

    let elsewhere = node("data-1", "elsewhere.toml").display().to_string();
    let text = text.replace(
        "path = \"disk-1\"",
        &format!("path = \"{}\"", cluster.path("elsewhere")),
    );
    std::fs::write(&elsewhere, text).unwrap();
    let failed = wmall_fails(&["--config", &elsewhere, "data-node", "run"]);
    assert!(
        failed.stderr.contains("data-node init"),
        "not formatted: {}",
        failed.stderr
    );

    assert!(
        wmall(&["--config", &elsewhere, "data-node", "init"])
            .status
            .success()
    );
    let failed = wmall_fails(&["--config", &elsewhere, "data-node", "run"]);
    assert!(
        failed.stderr.contains("cannot listen on UDP"),
        "port in use: {}",
        failed.stderr
    );

    // A data directory can be initialized only once.
    let failed = wmall_fails(&["--config", &meta_config, "metadata-node", "init"]);
    assert!(failed.stderr.contains("not empty"), "{}", failed.stderr);

    let net = cluster.devnet_dir().display().to_string();
    wmall_fails(&["devnet", "up", "--dir", &net]).expect(1, "devnet");
    wmall_fails(&["devnet", "kill", "data-9", "--dir", &net]).expect(1, "devnet");
    wmall_fails(&["devnet", "start", "data-1", "--dir", &net]).expect(1, "devnet");

    cluster.control_node("kill", "metadata-1", &[]);
    let alone = wmall_fails(&["devnet", "start", "metadata-1", "--wipe", "--dir", &net]);
    assert_eq!(
        alone.exit, 69,
        "the only member can't be let go: {}",
        alone.stderr
    );
}

/// A file is modified during its put. The mixed content is not committed, and no object is created.
#[test]
#[ignore = "test-all"]
fn put_fails_if_file_changes() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    let file = cluster.write("big", &seeded_bytes(8, 400 << 20));

    let mut put = cluster.spawn(&["put", &file, "b/big"]);
    let mut writer = std::fs::OpenOptions::new()
        .append(true)
        .open(&file)
        .unwrap();
    wait_until("the put has ended", Duration::from_secs(60), || {
        writer.write_all(b"more").unwrap();
        put.try_wait().unwrap().is_some()
    });

    let output = put.wait_with_output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(1) && stderr.contains("error[changed]"),
        "{stderr}"
    );
    assert_eq!(cluster.run_json(&["ls", "b"]), serde_json::json!([]));
    assert_eq!(
        cluster.run_json(&["status"])["files"],
        0,
        "nothing was committed"
    );
}

#[test]
#[ignore = "test-all"]
fn metadata_outage_fails_within_deadline() {
    let cluster = Cluster::up_with(&["--data", "3"]);
    let file = cluster.write("in", &seeded_bytes(3, 100_000));
    let cid = cluster.put(&file, &[]);

    // One of three is not a majority. Writes and linearizable reads fail, but gets by CID work, since they
    // are self-verifying.
    cluster.control_node("kill", "metadata-2", &[]);
    cluster.control_node("kill", "metadata-3", &[]);
    // A surviving leader needs some seconds to notice that it has no majority.
    cluster
        .run_expecting_failure(&["--timeout", "12s", "bucket", "create", "b"])
        .expect(69, "no_quorum");
    cluster.assert_content(&cid, &seeded_bytes(3, 100_000));

    cluster.control_node("kill", "metadata-1", &[]);
    let started = Instant::now();
    cluster
        .run_expecting_failure(&["--timeout", "3s", "get", &cid, "-O", "-"])
        .expect(69, "unreachable");
    cluster
        .run_expecting_failure(&["--timeout", "3s", "put", &file])
        .expect(69, "unreachable");
    assert!(
        started.elapsed() < Duration::from_secs(20),
        "the deadline is kept, with room for slow machines"
    );

    for i in 1..=3 {
        cluster.control_node("start", &format!("metadata-{i}"), &[]);
    }
    cluster.run(&["verify", &cid]);
}

#[test]
#[ignore = "test-all"]
fn lagging_member_does_not_report_missing_pool() {
    let cluster = Cluster::up_with(&["--data", "1", "--scheme", "1x"]);
    cluster.control_node("stop", "metadata-1", &[]);
    cluster.run(&["pool", "create", "new", "--scheme", "1x"]);
    ["metadata-2", "metadata-3"]
        .iter()
        .for_each(|member| cluster.control_node("stop", member, &[]));
    cluster.control_node("start", "metadata-1", &[]);

    let file = cluster.write("in", b"x");
    let failed = cluster.run_expecting_failure(&["--timeout", "5s", "put", &file, "--pool", "new"]);
    assert_eq!(failed.exit, 69, "{failed:?}");

    cluster.control_node("start", "metadata-2", &[]);
    cluster.put(&file, &["--pool", "new"]);
    cluster
        .run_expecting_failure(&["put", &file, "--pool", "none"])
        .expect(1, "not_found");
}
