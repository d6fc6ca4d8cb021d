//! Tests that `sync` and downloads destroy neither data nor keys by accident.

use super::*;

#[test]
#[ignore = "test-all"]
fn delete_is_limited_and_can_be_undone() {
    let cluster = cluster_with_bucket();
    let source = cluster.path("source");
    let sync =
        |options: &[&'static str]| [&["sync", source.as_str(), "b/", "--delete"], options].concat();
    let stored = || names_in_listing(&cluster.run_json(&["ls", "b/区块/"])).len();

    (0..21).for_each(|n| write_file_under(&source, &format!("区块/{n}"), b"block"));
    write_file_under(&source, "LOCK", b"");
    cluster.run(&sync(&[]));
    cluster.run(&["rm", "b/区块/20"]);

    fs::remove_dir_all(format!("{source}/区块")).unwrap();
    cluster
        .run_expecting_failure(&sync(&["--max-delete", "100%"]))
        .expect(5, "unsafe");

    write_file_under(&source, "LOG", b"started");
    cluster
        .run_expecting_failure(&sync(&["--max-delete", "20", "--min-age", "1h"]))
        .expect(1, "files_failed");
    for options in [
        &[][..],
        &["--max-delete", "19"],
        &["--max-delete", "20", "--require", "mounted"],
    ] {
        cluster
            .run_expecting_failure(&sync(options))
            .expect(5, "unsafe");
    }
    assert_eq!(stored(), 20);

    let summary = cluster.run_json(&sync(&["--max-delete", "20", "--require", "LOG"]));
    assert_eq!(stored(), 0);

    let undo = summary["undo"].as_str().unwrap().replace('\'', "");
    assert_eq!(
        cluster.run_json(&Vec::from_iter(undo.split(' ').skip(1)))["restored"],
        20
    );
    assert_eq!(cluster.run_json(&["undelete", "-r", "b/"])["restored"], 1);
    assert_eq!(stored(), 21);
}

#[test]
#[ignore = "test-all"]
fn retention_locks_no_half_written_file() {
    let cluster = cluster_with_bucket();
    let source = cluster.path("source");
    cluster.run(&["bucket", "set", "b", "--retain", "3650d"]);
    write_file_under(&source, "1.era", b"first");

    let mut watch = cluster.spawn(&["-o", "json", "sync", &source, "b/", "--watch"]);
    let first = serde_json::Deserializer::from_reader(watch.stdout.take().unwrap())
        .into_iter::<Value>()
        .next();
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert_eq!(
        file_counts_by_outcome(&first.unwrap().unwrap()),
        [0, 0, 0, 1, 0]
    );

    let writer = File::options()
        .write(true)
        .open(format!("{source}/1.era"))
        .unwrap();
    cluster
        .run_expecting_failure(&["sync", &source, "b/"])
        .expect(1, "files_failed");

    writer.write_all_at(b" second", 5).unwrap();
    drop(writer);
    cluster.run(&["sync", &source, "b/"]);
    cluster.assert_content("b/1.era", b"first second");
}

#[test]
#[ignore = "test-all"]
fn growing_file_is_charged_once_and_can_be_purged() {
    let cluster = cluster_with_bucket();
    let source = cluster.path("source");
    cluster.run(&["bucket", "set", "b", "--max-bytes", "3M"]);
    let charged_after = |content: &[u8], options: &[&str]| {
        write_file_under(&source, "blk", content);
        cluster.run(&[&["sync", &source, "b/", "--chunk-size", "256K"], options].concat());
        cluster.run_json(&["bucket", "show", "b"])[0]["trash_bytes"].clone()
    };

    let content = seeded_bytes(1, 2 * MIB + 4);
    assert_eq!(
        [1, 2, 3].map(|tail| charged_after(&content[..2 * MIB + tail], &[])),
        [0, 1, 1 + 2]
    );
    assert_eq!(charged_after(&content, &["--purge-grown"]), 3);
    assert_eq!(
        charged_after(
            &[&content[..2 * MIB], b"other"].concat(),
            &["--purge-grown"]
        ),
        3 + 4
    );

    cluster.run(&["meta", "snapshot", "save", &cluster.path("snapshot")]);
    cluster.run(&["meta", "snapshot", "verify", &cluster.path("snapshot")]);

    cluster
        .run_expecting_failure(&["rm", "-r", "b/", "--removed"])
        .expect(5, "unsafe");
    assert_eq!(
        cluster.run_json(&["rm", "-r", "b/", "--removed", "--yes"])["removed"],
        3
    );
    let bucket = &cluster.run_json(&["bucket", "show", "b"])[0];
    assert_eq!([&bucket["objects"], &bucket["trash_bytes"]], [1, 0]);
}

#[test]
#[ignore = "test-all"]
fn no_command_overwrites_or_removes_a_key() {
    let cluster = cluster_with_bucket();
    let home = cluster.path("home");
    let key = format!("{home}/alice.key");
    let init = [
        "cluster",
        "init",
        "--dir",
        &home,
        "--metadata",
        "metadata-1=127.0.0.1:1",
    ];
    cluster.run(&init);
    cluster.run(&["chain", "key", "new", &key]);
    fs::rename(format!("{home}/ca"), cluster.path("offline")).unwrap();
    cluster.put(&cluster.write("small", b"x"), &["b/alice.key"]);
    cluster.put(
        &cluster.write("large", &vec![0; 16 * MIB]),
        &["b/other/large"],
    );

    let keys = || {
        FileContentsByPath::from_iter(
            read_tree(&home)
                .into_iter()
                .filter(|(name, _)| name.contains("key")),
        )
    };
    let before = keys();

    for command in [
        &init[..],
        &["get", "b/alice.key", "-O", &key],
        &["get", "b/other/large", "-O", &key],
        &["meta", "snapshot", "save", &key],
        &["chain", "token", &key, "name"],
        &["sync", "b/", &home, "--exclude", "other"],
        &[
            "sync",
            "b/other/",
            &home,
            "--delete",
            "--max-delete",
            "100%",
        ],
    ] {
        let failed = cluster.run_expecting_failure(command);
        assert!(format!("{failed:?}").contains(" hold"), "{failed:?}");
        assert!(keys() == before, "{command:?}");
    }
}
