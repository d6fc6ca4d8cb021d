//! Tests the commands for many files (`put -r`, `get -r`, `rm -r`, `sync`, `ls --delimiter`), and resumed
//! transfers.

mod guards;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, symlink};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};
use wmall_client::{Client, ClientConfig, ClientError, PutOptions};
use wmall_tests::{Cluster, seeded_bytes, wait_until, wmall};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const MIB: usize = 1 << 20;

type FileContentsByPath = BTreeMap<String, Vec<u8>>;

fn write_file_under(root: &str, name: &str, content: &[u8]) {
    let path = Path::new(root).join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

/// Reads all regular files below a directory.
fn read_tree(root: &str) -> FileContentsByPath {
    let found = Command::new("find")
        .args([root, "-type", "f", "-printf", "%P\\0"])
        .output()
        .unwrap();
    let names = String::from_utf8(found.stdout).unwrap();
    names
        .split_terminator('\0')
        .map(|name| (name.into(), fs::read(Path::new(root).join(name)).unwrap()))
        .collect()
}

/// Returns the numbers of copied, unchanged, removed, skipped and failed files.
fn file_counts_by_outcome(summary: &Value) -> [u64; 5] {
    ["copied", "unchanged", "removed", "skipped", "failed"]
        .map(|field| summary[field].as_u64().unwrap())
}

fn names_in_listing(list: &Value) -> Vec<&str> {
    list.as_array()
        .unwrap()
        .iter()
        .map(|entry| entry["name"].as_str().or(entry["prefix"].as_str()).unwrap())
        .collect()
}

fn cluster_with_bucket() -> Cluster {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);
    cluster
}

#[test]
#[ignore = "test-all"]
fn directories_are_copied_compared_and_removed() {
    let cluster = cluster_with_bucket();
    let source = cluster.path("source");
    let copy = cluster.path("copy");
    (0..1100).for_each(|n| {
        write_file_under(
            &source,
            &format!("many/{}/{n}", n % 3),
            &seeded_bytes(n + 1, 100),
        )
    });
    for name in ["a/b", "a.txt", "a0", "é ü/-x", ".hidden", &"n".repeat(255)] {
        write_file_under(&source, name, name.as_bytes());
    }
    write_file_under(&source, "empty", b"");
    write_file_under(&source, "large", &seeded_bytes(1, 3 * MIB));

    assert_eq!(
        file_counts_by_outcome(&cluster.run_json(&[
            "put",
            "-r",
            &source,
            "b/t/",
            "--chunk-size",
            "256K"
        ])),
        [1108, 0, 0, 0, 0]
    );
    assert_eq!(
        file_counts_by_outcome(&cluster.run_json(&["get", "-r", "b/t", "-O", &copy])),
        [1108, 0, 0, 0, 0]
    );
    assert!(read_tree(&copy) == read_tree(&source));
    check_listing_by_delimiter(&cluster);

    cluster.run(&["rm", "-r", "b/t/many/1"]);
    for root in [&source, &copy] {
        fs::remove_dir_all(format!("{root}/many")).unwrap();
    }
    assert_eq!(
        file_counts_by_outcome(&cluster.run_json(&[
            "sync",
            &source,
            "b/t/",
            "--delete",
            "--max-delete",
            "100%"
        ])),
        [0, 8, 733, 0, 0]
    );

    only_changes_are_sent(&cluster, &source, &copy);
    delete_spares_skipped_and_excluded_files(&cluster, &source);
    names_stay_inside_the_target(&cluster);
    bad_files_fail_individually(&cluster);

    cluster.put(&cluster.write("one", b"1"), &["b/t2/x"]);
    cluster
        .run_expecting_failure(&["rm", "-r", "b/t/", "--purge"])
        .expect(5, "unsafe");

    let planned = cluster.run_json(&["rm", "-r", "b/t", "--dry-run"]);
    assert_eq!(
        file_counts_by_outcome(&cluster.run_json(&["rm", "-r", "b/t"]))[2],
        names_in_listing(&planned).len() as u64
    );
    assert_eq!(
        names_in_listing(&cluster.run_json(&["ls", "b/t"])),
        ["t2/x"]
    );

    cluster
        .run_expecting_failure(&["get", "-r", "b/t/", "-O", &copy])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["sync", "b/t/", &copy, "--delete"])
        .expect(5, "unsafe");
    assert!(!read_tree(&copy).is_empty());
}

fn check_listing_by_delimiter(cluster: &Cluster) {
    let long = format!("t/{}", "n".repeat(255));
    let top = [
        "t/.hidden",
        "t/a.txt",
        "t/a/",
        "t/a0",
        "t/empty",
        "t/large",
        "t/many/",
        &long,
        "t/é ü/",
    ];
    assert_eq!(
        names_in_listing(&cluster.run_json(&["ls", "b/t/", "--delimiter", "/"])),
        top
    );

    for pair in top.windows(2) {
        assert_eq!(
            names_in_listing(
                &cluster.run_json(&["ls", "b/t/", "-d", "/", "--limit", "1", "--after", pair[0]])
            ),
            [pair[1]]
        );
    }

    assert_eq!(
        names_in_listing(&cluster.run_json(&["ls", "b/t/many/", "-d", "none"])).len(),
        1100
    );
}

fn only_changes_are_sent(cluster: &Cluster, source: &str, copy: &str) {
    // Change a file's content, but keep its size and modification time.
    let same_size = File::options()
        .write(true)
        .open(format!("{source}/a0"))
        .unwrap();
    let modified = same_size.metadata().unwrap().modified().unwrap();
    same_size.write_all_at(b"A", 0).unwrap();
    same_size.set_modified(modified).unwrap();
    write_file_under(
        source,
        "large",
        &[seeded_bytes(1, 3 * MIB), seeded_bytes(2, 300_000)].concat(),
    );
    fs::remove_file(format!("{source}/a/b")).unwrap();
    fs::remove_dir(format!("{source}/a")).unwrap();
    write_file_under(source, "a", b"now a file");

    let plan = cluster.run_json(&["sync", source, "b/t/", "--delete", "--dry-run"]);
    let change = |action, name| json!({"action": action, "name": name});
    assert_eq!(
        plan,
        json!([
            change("upload", "a"),
            change("remove", "a/b"),
            change("upload", "a0"),
            change("upload", "large")
        ])
    );

    let puts = cluster.successful_call_count("put");
    let reads = cluster.successful_call_count("read_piece");
    assert_eq!(
        file_counts_by_outcome(&cluster.run_json(&["sync", source, "b/t/", "--delete"])),
        [3, 5, 1, 0, 0]
    );
    assert!(
        cluster.successful_call_count("put") - puts <= 3 * 5,
        "two small files, two chunks and a manifest block"
    );

    assert_eq!(
        file_counts_by_outcome(&cluster.run_json(&["sync", "b/t/", copy, "--delete"])),
        [3, 5, 1, 0, 0]
    );
    assert!(
        cluster.successful_call_count("read_piece") - reads < 12,
        "the file's first 12 chunks were downloaded again"
    );
    assert!(read_tree(copy) == read_tree(source));

    // The reverse case: a local file is in the way of a directory that an object needs.
    let other = cluster.path("other-copy");
    write_file_under(&other, "é ü", b"in the way");
    write_file_under(&other, "z/extra", b"extra");
    assert_eq!(
        file_counts_by_outcome(&cluster.run_json(&["sync", "b/t/", &other, "--delete"])),
        [8, 0, 2, 0, 0]
    );
    assert!(read_tree(&other) == read_tree(source));
}

fn delete_spares_skipped_and_excluded_files(cluster: &Cluster, source: &str) {
    write_file_under(source, "logs/1.log", b"log");
    write_file_under(source, "linked/x", b"x");
    cluster.run(&["sync", source, "b/t/"]);

    fs::remove_dir_all(format!("{source}/logs")).unwrap();
    fs::rename(format!("{source}/linked"), cluster.path("moved")).unwrap();
    symlink(cluster.path("moved"), format!("{source}/linked")).unwrap();
    write_file_under(source, "new.log", b"log");
    let summary = cluster.run_json(&["sync", source, "b/t/", "--delete", "--exclude", "*.log"]);
    assert_eq!(
        (
            file_counts_by_outcome(&summary),
            names_in_listing(&summary["skips"])
        ),
        ([0, 8, 0, 1, 0], vec!["linked"])
    );

    assert_eq!(
        file_counts_by_outcome(&cluster.run_json(&[
            "sync",
            source,
            "b/t/",
            "--delete",
            "--include",
            "*.log"
        ])),
        [1, 0, 1, 0, 0]
    );

    let empty = cluster.path("unmounted");
    cluster
        .run_expecting_failure(&["sync", &empty, "b/t/", "--delete"])
        .expect(1, "local");
    fs::create_dir(&empty).unwrap();
    symlink("nowhere", format!("{empty}/link")).unwrap();
    cluster
        .run_expecting_failure(&["sync", &empty, "b/t/", "--delete"])
        .expect(5, "unsafe");
    cluster.assert_content("b/t/linked/x", b"x");

    // Nothing is deleted if a file fails to upload, because that file may be a renamed object.
    write_file_under(&empty, "re\nnamed", b"x");
    write_file_under(&empty, "good", b"x");
    cluster
        .run_expecting_failure(&["sync", &empty, "b/t/linked/", "--delete"])
        .expect(1, "files_failed");
    assert_eq!(
        names_in_listing(&cluster.run_json(&["ls", "b/t/linked/"])),
        ["t/linked/good", "t/linked/x"]
    );

    cluster
        .run_expecting_failure(&["sync", "src/", "b/t/", "--delete"])
        .expect(2, "usage");
}

fn names_stay_inside_the_target(cluster: &Cluster) {
    let file = cluster.write("evil", b"evil");
    let outside = cluster.path("jail");
    let target = cluster.path("jail/a/target");
    write_file_under(&outside, "victim", b"safe");
    fs::create_dir_all(&target).unwrap();
    symlink(&outside, format!("{target}/dir-link")).unwrap();
    symlink(format!("{outside}/victim"), format!("{target}/file-link")).unwrap();
    symlink(
        format!("{outside}/victim"),
        format!("{target}/.part-link.wmall-part"),
    )
    .unwrap();

    let absolute = format!("{outside}/victim");
    let bad = [
        "../../victim",
        &absolute,
        "both/below",
        "dir-link/victim",
        "file-link",
        "part-link",
        "x/../../y",
    ];
    for name in bad.iter().chain(&["both", "good"]) {
        cluster.put(&file, &[&format!("b/evil/{name}")]);
    }

    let get = ["get", "-r", "b/evil/", "-O", &target];
    assert_eq!(
        names_in_listing(&cluster.run_json_ignoring_exit_code(&get)["failures"]),
        bad
    );
    cluster
        .run_expecting_failure(&get)
        .expect(1, "files_failed");
    let expected = [
        ("a/target/both", b"evil"),
        ("a/target/good", b"evil"),
        ("victim", b"safe"),
    ];
    assert_eq!(
        read_tree(&outside),
        expected
            .map(|(name, content)| (name.to_string(), content.to_vec()))
            .into()
    );
}

fn bad_files_fail_individually(cluster: &Cluster) {
    let source = cluster.path("odd");
    write_file_under(&source, "good", b"good");
    write_file_under(&source, "new\nline", b"x");
    fs::write(
        Path::new(&source).join(OsStr::from_bytes(b"latin-\xe9")),
        b"x",
    )
    .unwrap();
    assert!(
        Command::new("mkfifo")
            .arg(format!("{source}/pipe"))
            .status()
            .unwrap()
            .success()
    );

    let summary = cluster.run_json_ignoring_exit_code(&["put", "-r", &source, "b/odd/"]);
    assert_eq!(
        (
            file_counts_by_outcome(&summary),
            names_in_listing(&summary["failures"])
        ),
        ([1, 0, 0, 1, 2], vec!["latin-\u{fffd}", "new\nline"])
    );

    let [good, absent, other] = [
        format!("{source}/good"),
        format!("{source}/absent"),
        cluster.write("other", b"o"),
    ];
    let failed = cluster.run_expecting_failure(&["put", &good, &absent, &other, "b/several/"]);
    assert!(
        failed
            .expect(1, "files_failed")
            .stdout
            .contains("\"absent\""),
        "{failed:?}"
    );
    assert_eq!(
        names_in_listing(&cluster.run_json(&["ls", "b/several/"])),
        ["several/good", "several/other"]
    );

    cluster
        .run_expecting_failure(&["put", &good, &other, "b/one-name"])
        .expect(2, "usage");
}

#[test]
#[ignore = "test-all"]
fn watch_syncs_changes_and_never_stores_torn_file() {
    let cluster = cluster_with_bucket();
    let stop = AtomicBool::new(false);
    let source = cluster.path("node");
    let files = [("small", 64 << 10), ("large", 2 * MIB)];
    files
        .iter()
        .for_each(|(name, size)| write_file_under(&source, name, &vec![0; *size]));

    let stored = |name: &str| {
        let output = wmall(&[
            "--config",
            &cluster.config(),
            "-q",
            "get",
            &format!("b/w/{name}"),
            "-O",
            "-",
        ]);
        output.status.success().then_some(output.stdout)
    };

    let mut watch = cluster.spawn(&[
        "sync",
        &source,
        "b/w/",
        "--watch",
        "--delete",
        "--interval",
        "100ms",
    ]);
    // Catch a failed assertion, so that the watching process is always killed.
    let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        wait_until("the first pass", WAIT_TIMEOUT, || {
            stored("large").is_some() && stored("small").is_some()
        });
        std::thread::scope(|scope| {
            // Rewrite the files in place, a quarter at a time, so that each file usually holds
            // parts of two versions.
            scope.spawn(|| {
                for version in (1..=u8::MAX)
                    .cycle()
                    .take(3000)
                    .take_while(|_| !stop.load(Ordering::Relaxed))
                {
                    for quarter in 0..4 {
                        for (name, size) in files {
                            let file = File::options()
                                .write(true)
                                .open(format!("{source}/{name}"))
                                .unwrap();
                            file.write_all_at(
                                &vec![version; size / 4],
                                (quarter * size / 4) as u64,
                            )
                            .unwrap();
                        }
                        std::thread::sleep(Duration::from_millis(5));
                    }
                }
            });
            for name in ["first", "second"] {
                write_file_under(&source, name, name.as_bytes());
                wait_until("a new file is stored", WAIT_TIMEOUT, || {
                    stored(name).is_some()
                });
            }
            stop.store(true, Ordering::Relaxed);
        });

        fs::remove_file(format!("{source}/first")).unwrap();
        wait_until("the last versions are stored", WAIT_TIMEOUT, || {
            stored("first").is_none()
                && read_tree(&source)
                    .into_iter()
                    .all(|(name, content)| stored(&name) == Some(content))
        });
    }));

    watch.kill().unwrap();
    watch.wait().unwrap();
    outcome.unwrap();

    let versions = cluster.run_json(&["ls", "b/w/", "--removed"]);
    for version in versions
        .as_array()
        .unwrap()
        .iter()
        .filter(|version| version["name"] != "w/first")
    {
        let cid = version["object"]["file"].as_str().unwrap();
        let content = wmall(&["--config", &cluster.config(), "-q", "get", cid, "-O", "-"]).stdout;
        assert!(
            !content.is_empty() && content.iter().all(|byte| *byte == content[0]),
            "{version} is torn"
        );
    }
}

#[test]
#[ignore = "test-all"]
fn interrupted_transfers_resume() {
    let cluster = cluster_with_bucket();
    cluster.run(&["pool", "create", "rs", "--scheme", "rs:2+1", "--pgs", "16"]);
    let content = seeded_bytes(9, 24 * MIB);
    let file = cluster.write("large", &content);

    for pool in ["rs", "3x"] {
        abandon_upload(&cluster, pool, &content[..16 * MIB]);
        let summary = cluster.run_json(&[
            "put",
            &file,
            "--pool",
            pool,
            "--chunk-size",
            "1M",
            "--ack",
            "all",
        ]);
        assert_eq!(
            (&summary["known_chunks"], &summary["tickets"]),
            (&json!(16), &json!(0)),
            "{pool}"
        );
        cluster.run(&["verify", summary["id"].as_str().unwrap(), "--deep"]);
    }
    cluster.put(&file, &["b/large", "--chunk-size", "1M"]);

    let out = cluster.path("out/large");
    let part = cluster.path("out/.large.wmall-part");
    fs::create_dir(cluster.path("out")).unwrap();
    let data = ["data-1", "data-2", "data-3"];
    data.iter()
        .for_each(|node| cluster.signal(node, Signal::STOP));

    let mut get = cluster.spawn(&["get", "b/large", "-O", &out]);
    wait_until("the part file exists", WAIT_TIMEOUT, || {
        Path::new(&part).exists()
    });
    get.kill().unwrap();
    get.wait().unwrap();
    data.iter()
        .for_each(|node| cluster.signal(node, Signal::CONT));
    assert!(!Path::new(&out).exists());

    // The download got as far as chunk 20, and chunk 3 has been damaged since.
    let mut partial = content[..20 * MIB + 5].to_vec();
    partial[3 * MIB] ^= 1;
    fs::write(&part, partial).unwrap();

    let output = wmall(&["--config", &cluster.config(), "get", "b/large", "-O", &out]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && stderr.contains("resumed: 19.00 MiB"),
        "{stderr}"
    );
    assert!(read_tree(&cluster.path("out")) == [("large".to_string(), content)].into());
}

/// Sends `content` to the data nodes and stops before the commit, as a killed `put` does.
fn abandon_upload(cluster: &Cluster, pool: &str, content: &[u8]) {
    let killed = || ClientError::Local {
        what: "killed",
        source: std::io::ErrorKind::Interrupted.into(),
    };
    let options = PutOptions {
        pool: Some(pool.parse().unwrap()),
        chunk_size: Some(MIB as u32),
        ack: wmall_proto::rpc::Ack::All,
        before_commit: Some(Arc::new(move |_, _| Err(killed()))),
        ..PutOptions::default()
    };

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::connect(&ClientConfig::load(Path::new(&cluster.config())).unwrap())
            .await
            .unwrap();
        assert!(matches!(
            client.put(&mut &*content, &options).await,
            Err(ClientError::Local { .. })
        ));
    });
}
