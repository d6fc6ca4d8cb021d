//! Tests upgrade and rollback under load, with two releases running side by side, and that an earlier release
//! can no longer run once the feature level has been raised.
//!
//! One test uses the real binary of the last release, and `make soak` uses the binaries of older
//! releases. In another test, nodes pose as a release that knows only the first feature level.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use serde_json::Value;
use wmall_runtime::human;
use wmall_tests::chain::ChainUsers;
use wmall_tests::fixture::{
    FORMAT_2_COMMIT, V0_2_0_COMMIT, V0_3_0_COMMIT, V0_4_0_COMMIT, built_release,
};
use wmall_tests::status::{self, is_redundant_and_idle};
use wmall_tests::{Cluster, faulty_node, role_of, seeded_bytes, wait_until, wmall};

const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
const NEWEST_FEATURE_LEVEL: u64 = wmall_proto::release::LEVELS.len() as u64;
const OLDEST_LEVEL_AND_PROTOCOL_OPTIONS: [&str; 4] = ["--feature-level", "1", "--protocol", "1"];

/// A process of the earlier release that runs in place of a node.
struct OlderNode {
    child: Child,
    log: PathBuf,
}

impl OlderNode {
    /// Starts a node that poses as a release that knows only the first feature level.
    fn spawn(cluster: &Cluster, node: &str) -> Self {
        Self::run(
            faulty_node::command(&cluster.node_config(node), &["older"]),
            cluster,
            node,
        )
    }

    /// Starts a node with the real binary of an earlier release.
    fn spawn_released(program: &Path, cluster: &Cluster, node: &str) -> Self {
        let mut command = Command::new(program);
        command
            .arg("--config")
            .arg(cluster.node_config(node))
            .args([role_of(node), "run"]);
        Self::run(command, cluster, node)
    }

    fn run(mut command: Command, cluster: &Cluster, node: &str) -> Self {
        let log = cluster.devnet_dir().join(format!("logs/older-{node}.log"));
        command
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(&log).unwrap());
        Self {
            child: command.spawn().unwrap(),
            log,
        }
    }

    /// Stops the process gracefully with SIGTERM, as a supervisor would.
    fn stop(mut self) {
        assert_eq!(self.child.try_wait().unwrap(), None, "it has run until now");
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        assert!(self.child.wait().unwrap().success());
    }

    /// Waits for the process to exit and returns its stderr.
    fn wait_for_exit(mut self) -> String {
        wait_until("the earlier release is refused", WAIT_TIMEOUT, || {
            self.child.try_wait().unwrap().is_some()
        });
        std::fs::read_to_string(&self.log).unwrap()
    }
}

impl Drop for OlderNode {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until a node is up and reports `level` as its newest feature level, with no chunk in danger or
/// unavailable.
fn wait_for_node_feature_level(cluster: &Cluster, node: &str, level: u64) {
    cluster.wait_status("the node is back, with its release", WAIT_TIMEOUT, |s| {
        let reports_level = |process: &Value| {
            process["release"]["newest_level"] == level
                && process["silent_ms"].as_u64() < Some(2000)
        };
        let members = s["members"].as_array().unwrap();
        match members.iter().find(|m| m["name"] == node) {
            Some(member) => reports_level(member),
            None => {
                reports_level(status::find_data_node(s, node))
                    && status::count_chunks_with_grades(s, &["danger", "unavailable"]) == 0
            }
        }
    });
}

/// Stops the load on drop, even if the test panics. The thread scope would otherwise wait for it forever.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Runs puts, gets and transactions until `stop` is set, counting the rounds. Each must succeed.
fn run_load(cluster: &Cluster, stop: &AtomicBool, rounds: &AtomicU64) {
    let config = cluster.config();
    let run = |args: &[&str]| {
        let output = wmall(&[&["--config", &config, "-q", "--timeout", "60s"], args].concat());
        assert!(
            output.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    };

    let mut files = 0;
    let users = ChainUsers::of(cluster);
    while !stop.load(Ordering::Relaxed) {
        let path = cluster.write("in", &seeded_bytes(files, 300_000));
        let name = format!("b/{files}");
        let out = cluster.path("out");
        run(&["put", &path, &name]);
        run(&["get", &name, "-O", &out]);
        assert!(std::fs::read(&out).unwrap() == seeded_bytes(files, 300_000));
        std::fs::remove_file(out).unwrap();

        users.submit_and_await_finality();
        files += 1;
        rounds.store(files, Ordering::Relaxed);
    }
}

/// Runs `replace`, which swaps out the cluster's processes, under load and during a drain. No call may fail
/// and no data may be lost. `replace` receives the cluster, and a function that waits for a few more rounds
/// of load.
fn replace_processes_under_load(
    rules: [&str; 4],
    replace: impl FnOnce(&Cluster, &dyn Fn()),
) -> Cluster {
    let options = ["--metadata", "3", "--data", "4", "--validators", "4"];
    let cluster = Cluster::up_with(&[&options[..], &rules].concat());
    cluster.run(&["bucket", "create", "b"]);

    let stop = AtomicBool::new(false);
    let rounds = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let _stops = StopOnDrop(&stop);
        let load = scope.spawn(|| run_load(&cluster, &stop, &rounds));
        let wait_for_load = || {
            let before = rounds.load(Ordering::Relaxed);
            wait_until("puts, gets and transactions go on", WAIT_TIMEOUT, || {
                rounds.load(Ordering::Relaxed) > before + 2 || load.is_finished()
            });
        };

        cluster.run(&["node", "drain", "data-4", "--yes"]);
        replace(&cluster, &wait_for_load);
        wait_for_load();
        stop.store(true, Ordering::Relaxed);
        load.join().unwrap();
    });

    for file in 0..rounds.load(Ordering::Relaxed) {
        cluster.assert_content(&format!("b/{file}"), &seeded_bytes(file, 300_000));
    }
    cluster
}

/// Rewrites a `chain.toml` with plain numbers, for releases that do not accept units. The chain's identity is
/// unchanged.
fn rewrite_chain_toml_without_units(path: &Path) {
    let plain = |line: &str| match line.trim_end_matches('"').split_once(" = \"") {
        Some(("segment_age", age)) => format!("segment_ms = {}\n", human::parse_ms(age).unwrap()),
        Some((key, size)) if key.ends_with("_bytes") => {
            format!("{key} = {}\n", human::parse_bytes(size).unwrap())
        }
        _ => format!("{line}\n"),
    };
    std::fs::write(
        path,
        std::fs::read_to_string(path)
            .unwrap()
            .lines()
            .map(plain)
            .collect::<String>(),
    )
    .unwrap();
}

/// Rolls every node back to the real binary of an earlier release, one at a time, and then upgrades
/// them again as an operator would. Repeats this `cycles` times, and finalizes the upgrade.
fn roll_back_and_forth(release: &Path, cycles: u32, cluster: &Cluster, wait_for_load: &dyn Fn()) {
    let program = release.join("wmall");
    let nodes = cluster.nodes();
    for _ in 0..cycles {
        let mut older = Vec::new();
        for node in &nodes {
            cluster.control_node("stop", node, &[]);
            older.push(OlderNode::spawn_released(&program, cluster, node));
            wait_for_load();
            cluster.wait_status("all pieces are back", WAIT_TIMEOUT, is_redundant_and_idle);
        }

        for (node, older) in nodes.iter().zip(older) {
            older.stop();
            cluster.control_node("start", node, &[]);
            wait_for_load();
            cluster.wait_status("all pieces are back", WAIT_TIMEOUT, is_redundant_and_idle);
        }
    }

    // Every restarted process must first report its release.
    cluster.finalize_upgrade();
}

#[test]
#[ignore = "test-all: builds the last release"]
fn last_release_is_rolled_back_and_upgraded_under_load() {
    let Some(release) = built_release(V0_4_0_COMMIT) else {
        return;
    };
    let rules = ["--feature-level", "8", "--protocol", "5"];
    replace_processes_under_load(rules, |cluster, wait_for_load| {
        roll_back_and_forth(&release, 1, cluster, wait_for_load)
    });
}

#[test]
#[ignore = "soak: builds an older release"]
fn soak_cluster_of_0_3_0_is_upgraded_under_load() {
    let Some(release) = built_release(V0_3_0_COMMIT) else {
        return;
    };
    let rules = ["--feature-level", "7", "--protocol", "4"];
    replace_processes_under_load(rules, |cluster, wait_for_load| {
        roll_back_and_forth(&release, 2, cluster, wait_for_load)
    });
}

#[test]
#[ignore = "soak: builds an older release"]
fn soak_cluster_of_0_2_0_is_upgraded_under_load() {
    let Some(release) = built_release(V0_2_0_COMMIT) else {
        return;
    };
    let rules = ["--feature-level", "6", "--protocol", "3"];
    replace_processes_under_load(rules, |cluster, wait_for_load| {
        roll_back_and_forth(&release, 2, cluster, wait_for_load)
    });
}

#[test]
#[ignore = "soak: builds an older release"]
fn soak_cluster_of_format_2_is_upgraded_under_load() {
    let Some(release) = built_release(FORMAT_2_COMMIT) else {
        return;
    };
    replace_processes_under_load(
        OLDEST_LEVEL_AND_PROTOCOL_OPTIONS,
        |cluster, wait_for_load| {
            rewrite_chain_toml_without_units(&cluster.devnet_dir().join("genesis/chain.toml"));
            // Remove the devnet settings that the format 2 release does not know.
            for config in cluster.nodes().iter().map(|node| cluster.node_config(node)) {
                let mut table: toml::Table =
                    std::fs::read_to_string(&config).unwrap().parse().unwrap();
                table.remove("followers");
                table
                    .get_mut("dashboard")
                    .and_then(|section| section.as_table_mut()?.remove("store"));
                std::fs::write(config, table.to_string()).unwrap();
            }

            roll_back_and_forth(&release, 2, cluster, wait_for_load);
        },
    );
}

#[test]
#[ignore = "test-all"]
fn releases_coexist_until_upgrade_is_finalized() {
    let cluster = replace_processes_under_load(OLDEST_LEVEL_AND_PROTOCOL_OPTIONS, |cluster, _| {
        // Roll each node back to the earlier release and upgrade it again, one at a time.
        for node in [
            "metadata-1",
            "metadata-2",
            "metadata-3",
            "data-1",
            "data-2",
            "data-3",
            "data-4",
        ] {
            cluster.control_node("stop", node, &[]);
            let older = OlderNode::spawn(cluster, node);
            wait_for_node_feature_level(cluster, node, 1);
            if node == "data-2" {
                let refused = cluster.run_expecting_failure(&["upgrade", "finalize"]);
                assert!(
                    refused
                        .expect(5, "unsafe")
                        .stderr
                        .contains("data-2 runs release"),
                    "{refused:?}"
                );
            }

            older.stop();
            cluster.control_node("start", node, &[]);
            wait_for_node_feature_level(cluster, node, NEWEST_FEATURE_LEVEL);
        }

        let releases = || cluster.run_json(&["upgrade", "status"])["processes"].to_string();
        for validator in ["validator-1", "validator-2", "validator-3", "validator-4"] {
            cluster.control_node("stop", validator, &[]);
            let older = OlderNode::spawn(cluster, validator);
            wait_until(
                "the validators take it for one of theirs",
                WAIT_TIMEOUT,
                || releases().contains("\"newest_level\":1,"),
            );

            let refused = cluster.run_expecting_failure(&["upgrade", "finalize"]);
            assert!(
                refused.expect(5, "unsafe").stderr.contains(validator),
                "{refused:?}"
            );

            older.stop();
            cluster.control_node("start", validator, &[]);
            wait_until("its own release is back", WAIT_TIMEOUT, || {
                let releases = releases();
                !releases.contains("\"newest_level\":1,") && !releases.contains("\"release\":null")
            });
        }
    });

    let viewer = [
        "node", "token", "create", "--role", "viewer", "--name", "eve",
    ];
    cluster
        .run_expecting_failure(&viewer)
        .expect(1, "unsupported");
    let skew = |findings: Value| findings.to_string().contains("VERSION_SKEW");
    assert!(skew(cluster.run_json_ignoring_exit_code(&["health"])));

    cluster.wait_status("all is well", WAIT_TIMEOUT, |s| {
        is_redundant_and_idle(s) && status::slot_count(s, "data-4") == 0
    });
    cluster.run(&["upgrade", "finalize", "--dry-run"]);
    assert_eq!(cluster.run_json(&["upgrade", "status"])["feature_level"], 1);
    cluster.run(&["upgrade", "finalize"]);
    assert_eq!(
        cluster.run_json(&["upgrade", "status"])["feature_level"],
        NEWEST_FEATURE_LEVEL
    );
    assert!(!skew(cluster.run_json_ignoring_exit_code(&["health"])));

    // The new feature level enables the read-only viewer role.
    let config = cluster.create_user("viewer", "eve", &[]);
    let dir = cluster.path("eve");
    let as_viewer = |args: &[&str]| wmall(&[&["--config", &config], args].concat());
    for seen in [
        &["status"][..],
        &["capacity"],
        &["events"],
        &["job", "ls"],
        &["node", "ls"],
    ] {
        let output = as_viewer(seen);
        assert!(
            output.status.success(),
            "{seen:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }

    for denied in [
        &["bucket", "create", "c"][..],
        &["get", "b/0", "-O", &dir],
        &["user", "ls"],
    ] {
        assert_eq!(as_viewer(denied).status.code(), Some(77), "{denied:?}");
    }

    // After finalizing, no role can be rolled back.
    for node in ["validator-1", "data-1", "metadata-1"] {
        cluster.control_node("stop", node, &[]);
        let why = OlderNode::spawn(&cluster, node).wait_for_exit();
        assert!(
            why.contains(&format!("{node} runs release"))
                && why.contains(&format!("at level {NEWEST_FEATURE_LEVEL}")),
            "{why}"
        );
        cluster.control_node("start", node, &[]);
    }
    ["data-1", "metadata-1"]
        .iter()
        .for_each(|node| wait_for_node_feature_level(&cluster, node, NEWEST_FEATURE_LEVEL));
}
