//! Tests that commands take effect completely or not at all: their output files, exit codes and listings, and
//! the state that they leave when rejected.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use wmall_client::{Client, ClientConfig, PutOptions};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ObjectName};
use wmall_tests::{Cluster, seeded_bytes, wait_until, wmall, wmall_binary_path};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

#[test]
#[ignore = "test-all"]
fn commands_are_atomic() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    cluster.run(&["bucket", "create", "b"]);

    two_gets_into_one_file(&cluster);
    interrupted_get_leaves_no_file(&cluster);
    output_fifo_is_not_replaced(&cluster);
    closed_stdout_exits_quietly(&cluster);
    idle_client_keeps_full_timeout(&cluster);
    paged_listings_are_complete(&cluster);
    rejected_bucket_purge_keeps_trash(&cluster);
    revoke_finds_role_by_name(&cluster);
    concurrent_node_starts_are_tracked(&cluster);
}

/// Lists the names in a directory that start with a dot, as unfinished output files do.
fn hidden_files(dir: &std::path::Path) -> Vec<String> {
    let names = std::fs::read_dir(dir)
        .unwrap()
        .map(|e| e.unwrap().file_name().into_string().unwrap());
    names.filter(|n| n.starts_with('.')).collect()
}

/// Waits for a process to exit and returns its exit code.
fn wait_for_exit_code(child: &mut Child) -> i32 {
    wait_until("the process exits", WAIT_TIMEOUT, || {
        child.try_wait().unwrap().is_some()
    });
    child.wait().unwrap().code().unwrap_or(-1)
}

fn two_gets_into_one_file(cluster: &Cluster) {
    let contents = [seeded_bytes(1, 9 << 20), seeded_bytes(2, 7 << 20)];
    for (content, name) in contents.iter().zip(["b/one", "b/two"]) {
        let file = cluster.write("in", content);
        cluster.put(&file, &[name]);
    }

    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("out").display().to_string();
    let own = dir.path().join("out.part");
    std::fs::write(&own, "the user's own").unwrap();

    for _ in 0..3 {
        let mut gets =
            ["b/one", "b/two", "b/one"].map(|name| cluster.spawn(&["get", name, "-O", &out]));
        for get in &mut gets {
            assert_eq!(wait_for_exit_code(get), 0);
        }
        let got = std::fs::read(&out).unwrap();
        assert!(contents.contains(&got), "{} bytes of both", got.len());
    }

    assert_eq!(std::fs::read(&own).unwrap(), b"the user's own");
    assert_eq!(hidden_files(dir.path()), [""; 0]);
}

fn interrupted_get_leaves_no_file(cluster: &Cluster) {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("out").display().to_string();
    let data = ["data-1", "data-2", "data-3"];
    data.iter()
        .for_each(|node| cluster.signal(node, Signal::STOP));

    for signal in [Signal::TERM, Signal::INT] {
        let mut get = cluster.spawn(&["get", "b/one", "-O", &out]);
        wait_until("the get has begun its file", WAIT_TIMEOUT, || {
            !hidden_files(dir.path()).is_empty()
        });
        kill_process(Pid::from_child(&get), signal).unwrap();
        wait_for_exit_code(&mut get);
        assert_eq!(
            get.wait().unwrap().signal(),
            Some(signal.as_raw()),
            "by the signal, as shells expect"
        );
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    data.iter()
        .for_each(|node| cluster.signal(node, Signal::CONT));
    cluster.run(&["get", "b/one", "-O", &out]);

    // An error also leaves no temporary file, and keeps the existing file.
    let before = std::fs::read(&out).unwrap();
    cluster
        .run_expecting_failure(&["get", "b/none", "-O", &out])
        .expect(1, "not_found");
    cluster
        .run_expecting_failure(&["get", "b/one", "-O", &format!("{out}/below")])
        .expect(1, "local");
    assert!(std::fs::read(&out).unwrap() == before);
    assert_eq!(hidden_files(dir.path()), [""; 0]);
}

fn output_fifo_is_not_replaced(cluster: &Cluster) {
    let dir = tempfile::tempdir().unwrap();
    let pipe = dir.path().join("pipe");
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );

    let path = pipe.display().to_string();
    let mut get = cluster.spawn(&["get", "b/two", "-O", &path]);
    let mut got = Vec::new();
    std::fs::File::open(&pipe)
        .unwrap()
        .read_to_end(&mut got)
        .unwrap();
    assert_eq!(wait_for_exit_code(&mut get), 0);
    assert!(got == seeded_bytes(2, 7 << 20));
    assert!(std::fs::metadata(&pipe).unwrap().file_type().is_fifo());

    // The same holds for a snapshot, which is verified before any of it is written to the pipe.
    let mut save = cluster.spawn(&["meta", "snapshot", "save", &path]);
    let kept = dir.path().join("kept");
    std::io::copy(
        &mut std::fs::File::open(&pipe).unwrap(),
        &mut std::fs::File::create(&kept).unwrap(),
    )
    .unwrap();
    assert_eq!(wait_for_exit_code(&mut save), 0);
    assert!(
        wmall(&["meta", "snapshot", "verify", &kept.display().to_string()])
            .status
            .success()
    );
    assert!(std::fs::metadata(&pipe).unwrap().file_type().is_fifo());
}

fn closed_stdout_exits_quietly(cluster: &Cluster) {
    // Close stdout of a command that prints a line and then waits, and of one that prints nothing.
    let mut follow = cluster.spawn(&["events", "-f", "--first", "1"]);
    let mut line = String::new();
    let mut stdout = BufReader::new(follow.stdout.take().unwrap());
    cluster.run(&["node", "maintenance", "data-1", "--for", "1s"]);
    cluster.run(&["node", "maintenance", "data-1", "--end"]);
    if cluster.run_json(&["events"]).as_array().unwrap().is_empty() {
        drop(stdout);
    } else {
        stdout.read_line(&mut line).unwrap();
        assert!(line.starts_with('1'), "{line}");
        drop(stdout);
    }
    assert_eq!(wait_for_exit_code(&mut follow), 141);

    let mut quiet = cluster.spawn(&["events", "-f", "--first", "1000000"]);
    drop(quiet.stdout.take());
    assert_eq!(wait_for_exit_code(&mut quiet), 141);

    let mut get = cluster.spawn(&["get", "b/one", "-O", "-"]);
    let mut first = [0; 10];
    let mut stdout = get.stdout.take().unwrap();
    stdout.read_exact(&mut first).unwrap();
    drop(stdout);
    assert_eq!(wait_for_exit_code(&mut get), 141);
    let mut stderr = String::new();
    get.stderr
        .take()
        .unwrap()
        .read_to_string(&mut stderr)
        .unwrap();
    assert_eq!(stderr, "", "who stopped reading knows");
}

/// Puts and removes a few names so often that their noncurrent versions fill more than one page.
fn create_many_removed_versions(cluster: &Cluster, rounds: usize) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let config = ClientConfig::load(std::path::Path::new(&cluster.config())).unwrap();
        let store = Client::connect(&config).await.unwrap();
        let bucket = BucketName::new("many").unwrap();

        let mut tasks = tokio::task::JoinSet::new();
        for task in 0..16 {
            let store = store.clone();
            let bucket = bucket.clone();
            tasks.spawn(async move {
                for _ in 0..rounds / 16 {
                    let name = ObjectName::new(format!("--help{task}")).unwrap();
                    let object = Some((bucket.clone(), name.clone()));
                    let options = PutOptions {
                        object,
                        ..PutOptions::default()
                    };
                    store.put(&mut &b"x"[..], &options).await.unwrap();
                    store
                        .remove(bucket.clone(), name, Condition::None, false)
                        .await
                        .unwrap();
                }
            });
        }

        while let Some(joined) = tasks.join_next().await {
            joined.unwrap();
        }
        store.close().await;
    });
}

/// A program may send its first request long after connecting, and still gets its full timeout.
fn idle_client_keeps_full_timeout(cluster: &Cluster) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let mut config = ClientConfig::load(std::path::Path::new(&cluster.config())).unwrap();
        config.timeout_ms = 1_500;
        let store = Client::connect(&config).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(2 * config.timeout_ms)).await;
        store.status().await.unwrap();
        store.close().await;
    });
}

fn paged_listings_are_complete(cluster: &Cluster) {
    cluster.run(&["bucket", "create", "many"]);
    create_many_removed_versions(cluster, 1120);
    let removed = cluster.run_json(&["ls", "many", "--removed"]);
    let removed = removed.as_array().unwrap();
    assert_eq!(removed.len(), 1120);

    // A truncated listing says so, and shows how to continue.
    let config = cluster.config();
    let page = |options: &[&str]| {
        let output = wmall(
            &[
                &["--config", &config, "-o", "json", "ls", "many", "--removed"],
                options,
            ]
            .concat(),
        );
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        let entries: Value = serde_json::from_slice(&output.stdout).unwrap();
        (
            entries.as_array().unwrap().clone(),
            String::from_utf8_lossy(&output.stderr).into_owned(),
        )
    };

    let (first, said) = page(&["--limit", "1010"]);
    assert!(first == removed[..1010]);
    let last = &removed[1009];
    let name = last["name"].as_str().unwrap();
    let version = last["version"].to_string();
    assert!(
        said.contains(&format!("--after \"{name}\" --former {version}")),
        "{said}"
    );

    let (rest, stderr) = page(&["--after", name, "--former", &version]);
    assert!(rest == removed[1010..]);
    assert_eq!(stderr, "");

    // A name may look like an option.
    let file = cluster.write("in", b"x");
    for name in ["--help", "-q", "z"] {
        cluster.put(&file, &[&format!("many/{name}")]);
    }
    let names = |options: &[&str]| -> Vec<String> {
        let all = cluster.run_json(&[&["ls", "many"], options].concat());
        all.as_array()
            .unwrap()
            .iter()
            .map(|e| e["name"].as_str().unwrap().to_string())
            .collect()
    };
    assert_eq!(names(&[]), ["--help", "-q", "z"]);
    assert_eq!(names(&["--after", "--help"]), ["-q", "z"]);
    assert_eq!(names(&["--after", "-q", "--limit", "1"]), ["z"]);
}

fn rejected_bucket_purge_keeps_trash(cluster: &Cluster) {
    cluster
        .run_expecting_failure(&["bucket", "rm", "many", "--purge"])
        .expect(1, "not_empty");
    assert_eq!(
        cluster
            .run_json(&["ls", "many", "--removed"])
            .as_array()
            .unwrap()
            .len(),
        1120
    );

    for name in ["--help", "-q", "z"] {
        cluster.run(&["rm", &format!("many/{name}")]);
    }
    cluster
        .run_expecting_failure(&["bucket", "rm", "many"])
        .expect(1, "not_empty");

    cluster.run(&["bucket", "rm", "many", "--purge"]);
    cluster
        .run_expecting_failure(&["ls", "many", "--removed"])
        .expect(1, "not_found");
    cluster.wait_status("all of it is gone", WAIT_TIMEOUT, |s| s["trash"] == 0);

    cluster.run(&["bucket", "create", "many"]);
    assert_eq!(
        cluster
            .run_json(&["ls", "many", "--removed"])
            .as_array()
            .unwrap()
            .len(),
        0
    );
}

fn revoke_finds_role_by_name(cluster: &Cluster) {
    let nobody = cluster.run_expecting_failure(&["node", "revoke", "data-9"]);
    nobody.expect(1, "not_found");
    assert!(nobody.stderr.contains("--role"), "{}", nobody.stderr);
    cluster
        .run_expecting_failure(&["node", "revoke", "admin"])
        .expect(1, "bad_request");

    cluster.run(&[
        "node", "token", "create", "--role", "client", "--name", "alice",
    ]);
    assert_eq!(
        cluster.run(&["node", "revoke", "alice"]),
        "revoked: client alice\n"
    );
    assert_eq!(
        cluster
            .run_json(&["node", "token", "ls"])
            .as_array()
            .unwrap()
            .len(),
        0,
        "nor does a token help her"
    );

    let offline = ["node", "revoke", "offline", "--role", "admin"];
    assert_eq!(cluster.run(&offline), "revoked: admin offline\n");
}

fn concurrent_node_starts_are_tracked(cluster: &Cluster) {
    let nodes = ["data-1", "data-2", "data-3"];
    nodes
        .iter()
        .for_each(|node| cluster.control_node("stop", node, &[]));

    let net = cluster.devnet_dir().display().to_string();
    let start = |node: &str| {
        let mut command = Command::new(wmall_binary_path());
        command
            .args(["devnet", "start", node, "--dir", &net])
            .stdin(Stdio::null());
        command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };

    let mut starts = nodes.map(start);
    // Start one of them twice: only one attempt may succeed.
    let mut again = start("data-1");
    let exits = starts.each_mut().map(wait_for_exit_code);
    let twice = [exits[0], wait_for_exit_code(&mut again)];
    assert_eq!(
        (exits[1], exits[2], twice.iter().sum::<i32>()),
        (0, 0, 1),
        "{exits:?} {twice:?}"
    );

    let all = cluster.processes();
    assert!(all.iter().all(|n| n["running"] == true), "{all:?}");
}

/// Suspends a put, as closing a laptop's lid would, for longer than the overall timeout of a chunk.
#[test]
#[ignore = "test-all"]
fn suspended_put_resumes() {
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    let content = seeded_bytes(9, 200 << 20);
    let file = cluster.write("in", &content);
    let mut put = cluster.spawn(&["put", &file]);
    wait_until("chunks are on their way", WAIT_TIMEOUT, || {
        std::fs::read_dir(cluster.first_disk_dir("data-1").join("segments"))
            .unwrap()
            .any(|segment| segment.unwrap().metadata().unwrap().len() > 4 << 20)
    });

    let pid = Pid::from_child(&put);
    kill_process(pid, Signal::STOP).unwrap();
    assert_eq!(put.try_wait().unwrap(), None, "it was not done before");
    std::thread::sleep(Duration::from_secs(50));
    kill_process(pid, Signal::CONT).unwrap();

    let mut cid = String::new();
    put.stdout.take().unwrap().read_to_string(&mut cid).unwrap();
    let mut said = String::new();
    put.stderr
        .take()
        .unwrap()
        .read_to_string(&mut said)
        .unwrap();
    assert!(put.wait().unwrap().success(), "{said}");
    cluster.assert_content(cid.trim(), &content);
}
