//! Tests that Prometheus sees the same numbers as the CLI, each exactly once, and that alerts fire and clear.

mod accounting;
mod dashboard;
mod health;
mod panels;
mod reports;
mod traces;

use std::collections::BTreeSet;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use wmall_tests::byzantine::ByzantineNode;
use wmall_tests::faketime::{FakeNodeClocks, NO_OFFSET, is_installed};
use wmall_tests::fixture::files_below;
use wmall_tests::prometheus::{Prometheus, rules_dir};
use wmall_tests::{Cluster, http_get, status, wait_until};

const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

/// Metrics that every process has, whatever its role.
const COMMON_METRICS: [&str; 11] = [
    "wmall_build_info",
    "wmall_known_feature_level",
    "wmall_certificate_seconds",
    "wmall_calls_total",
    "wmall_call_seconds_count",
    "wmall_queue",
    "wmall_queue_bound",
    "wmall_udp_buffer_bytes",
    "wmall_disk_seconds_count",
    "process_start_time_seconds",
    "process_resident_memory_bytes",
];

/// Checks every process's metrics: naming and unit conventions, presence of the common metrics, and scrape
/// size.
fn check_metrics(cluster: &Cluster) {
    for node in cluster.nodes() {
        let text = http_get(&cluster.ops_address(&node), "/metrics").unwrap();
        assert!(
            text.len() < 1 << 20,
            "{node} has {} bytes of metrics",
            text.len()
        );

        let names: BTreeSet<&str> = text
            .lines()
            .filter_map(|line| line.split(['{', ' ']).next())
            .collect();
        let missing: Vec<&&str> = COMMON_METRICS
            .iter()
            .filter(|name| !names.contains(*name))
            .collect();
        assert!(missing.is_empty(), "{node} has no {missing:?}");

        assert!(text.contains(r#"wmall_build_info{build="default",commit=""#));
        let version = http_get(&cluster.ops_address(&node), "/version").unwrap();
        assert!(version.contains(r#""build":"default""#), "{version}");

        let mut check = Command::new("promtool")
            .args(["check", "metrics"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        check
            .stdin
            .take()
            .unwrap()
            .write_all(text.as_bytes())
            .unwrap();
        let output = check.wait_with_output().unwrap();
        let told = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() && told.is_empty(),
            "metrics of {node}: {told}"
        );
    }
}

/// Corrupts a backup, freezes a validator and skews a clock. Each raises a finding and an alert until
/// resolved.
fn check_alerts_fire_until_resolved(cluster: &Cluster, prometheus: &Prometheus) {
    let leader = cluster.leader();
    let backups = PathBuf::from(cluster.path("backups"));
    cluster.reconfigure(&leader, |config| {
        let backup = wmall_tests::config_section_mut(config, "backup");
        backup.insert("dir".into(), backups.display().to_string().into());
        backup.insert("every".into(), "1h".into());
    });

    // A backup has a temporary name until it is complete.
    let written = || {
        files_below(&backups)
            .into_iter()
            .find(|path| path.extension().is_some_and(|e| e == "snap"))
    };
    wait_until("a backup is written", WAIT_TIMEOUT, || {
        backups.exists() && written().is_some()
    });

    let path = written().unwrap();
    let mut content = std::fs::read(&path).unwrap();
    let middle = content.len() / 2;
    content[middle] ^= 1;
    std::fs::write(&path, &content).unwrap();

    cluster.signal("validator-4", Signal::STOP);
    let clocks = is_installed().then(|| FakeNodeClocks::of(cluster, &["data-2"]));
    clocks
        .iter()
        .for_each(|clocks| clocks.set("data-2", "+20m"));

    let only_the_cause_pages = || {
        let notified = prometheus.notified_alerts();
        prometheus.firing_alerts().contains("WmallChainAtRisk")
            && notified.contains("WmallPromiseBroken")
            && !notified.contains("WmallChainAtRisk")
    };
    wait_until("only the cause pages", WAIT_TIMEOUT, only_the_cause_pages);

    let codes = |findings: Value| {
        findings
            .as_array()
            .unwrap()
            .iter()
            .map(|f| f["code"].clone())
            .collect::<Vec<_>>()
    };
    assert!(
        codes(cluster.run_json_ignoring_exit_code(&["health"])).contains(&"CHAIN_AT_RISK".into())
    );
    prometheus.wait_notified("VALIDATORS_SILENT", true);

    // Once the cause is muted, the alert for its consequence is no longer suppressed.
    cluster.run(&["health", "mute", "VALIDATORS_SILENT", "--ttl", "1h"]);
    prometheus.wait_notified("WmallChainAtRisk", true);
    cluster.run(&["health", "mute", "CHAIN_AT_RISK", "--ttl", "1h"]);
    prometheus.wait_notified("WmallChainAtRisk", false);
    cluster.run(&["health", "unmute", "CHAIN_AT_RISK"]);
    prometheus.wait_notified("WmallChainAtRisk", true);

    cluster
        .run_expecting_failure(&["node", "ok-to-stop", "validator-1"])
        .expect(5, "unsafe");
    cluster.signal("validator-4", Signal::CONT);
    wait_until("a validator may stop again", WAIT_TIMEOUT, || {
        !cluster
            .run_json_ignoring_exit_code(&["node", "ok-to-stop", "validator-1"])
            .is_null()
    });

    prometheus.wait_notified("BACKUP_UNVERIFIED", true);
    std::fs::remove_file(&path).unwrap();
    if let Some(clocks) = clocks {
        prometheus.wait_notified("CLOCK_SKEW", true);
        clocks.set("data-2", NO_OFFSET);
        prometheus.wait_notified("CLOCK_SKEW", false);
    }
    prometheus.wait_notified("BACKUP_UNVERIFIED", false);
    prometheus.wait_notified("WmallChainAtRisk", false);
}

/// Checks the alerts for a disk that takes seconds per write, and for a node that repeatedly becomes
/// unresponsive.
fn check_slow_disk_and_flapping_alerts(cluster: &Cluster, prometheus: &Prometheus) {
    let slow = ByzantineNode::replace_node(cluster, "data-3", &["slow"]);
    let mut seed = 100;
    wait_until("DISK_SLOW is told", WAIT_TIMEOUT, || {
        seed += 1;
        cluster.put(
            &cluster.write("more", &wmall_tests::seeded_bytes(seed, 100_000)),
            &[],
        );
        prometheus.notified_alerts().contains("DISK_SLOW")
    });
    drop(slow);
    cluster.control_node("start", "data-3", &[]);

    let wait_for = |state: &str| {
        cluster.wait_status("the node is known to be so", WAIT_TIMEOUT, |s| {
            status::find_data_node(s, "data-2")["state"] == state
        });
    };
    for _ in 0..5 {
        cluster.signal("data-2", Signal::STOP);
        wait_for("suspect");
        cluster.signal("data-2", Signal::CONT);
        wait_for("up");
    }
    prometheus.wait_notified("NODE_FLAPPING", true);
    prometheus.wait_notified("DISK_SLOW", false);

    // A new leader has not seen the flaps, but the alert stays for the hour that they count.
    cluster.control_node("stop", &cluster.leader(), &[]);
    prometheus.wait_notified("MEMBERS_SILENT", true);
    prometheus.wait_notified("NODE_FLAPPING", true);
}

/// Returns the names in the alerting rules that look like this project's metrics.
fn metric_names_in_rules() -> BTreeSet<String> {
    let text = std::fs::read_to_string(rules_dir().join("wmall.rules.yml")).unwrap();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words
        .filter(|word| word.starts_with("wmall_") || word.starts_with("process_"))
        .map(String::from)
        .collect()
}

/// Renders all `wmall_` metrics as the table in docs/metrics.md.
fn table_of_metrics(prometheus: &Prometheus) -> String {
    let all = prometheus.get("/api/v1/metadata?limit_per_metric=1");
    let own = all
        .as_object()
        .unwrap()
        .iter()
        .filter(|(name, _)| name.starts_with("wmall_"));
    let line = |(name, about): (&String, &Value)| {
        let [kind, help] = ["type", "help"].map(|what| about[0][what].as_str().unwrap_or_default());
        format!("| `{name}` | {kind} | {help} |\n")
    };
    own.map(line).collect()
}

#[test]
#[ignore = "test-all: needs Prometheus"]
fn alert_rules_are_tested_and_documented() {
    for (program, arguments) in [
        (
            "promtool",
            &["test", "rules", "wmall.test.yml", "days.test.yml"][..],
        ),
        ("promtool", &["check", "config", "prometheus.yml"]),
        ("amtool", &["check-config", "alertmanager.yml"]),
    ] {
        let output = Command::new(program)
            .args(arguments)
            .current_dir(rules_dir())
            .output();
        let output =
            output.unwrap_or_else(|_| panic!("no {program}; `make test-tools` installs it"));
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "{program} {arguments:?}: {stdout}{stderr}"
        );
    }

    let read = |path: &str| std::fs::read_to_string(rules_dir().join(path)).unwrap();
    let rules = read("wmall.rules.yml");
    let tests = read("wmall.test.yml") + &read("days.test.yml");
    let docs = read("../../docs/runbook.md");
    for alert in rules
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- alert: "))
    {
        assert!(
            tests.contains(&format!("name: {alert}\n")),
            "{alert} has no test"
        );
        assert!(
            docs.contains(alert),
            "docs/runbook.md says nothing of {alert}"
        );
    }

    let headings = docs.lines().filter(|line| line.starts_with('#'));
    let anchors: Vec<String> = headings
        .map(|line| {
            line.trim_start_matches(['#', ' '])
                .to_lowercase()
                .replace(' ', "-")
        })
        .collect();
    for link in rules
        .lines()
        .filter_map(|line| line.trim().strip_prefix("runbook: "))
    {
        let anchor = link
            .trim_matches(['\'', '"'])
            .strip_prefix("docs/runbook.md#")
            .unwrap();
        // An anchor that starts with `{{` is a template, which is filled in with the health
        // finding's code. It cannot be checked here.
        assert!(
            anchor.starts_with("{{") || anchors.iter().any(|known| known == anchor),
            "{link} leads to no section"
        );
    }
}

/// Checks each systemd unit, pointed at the binary under test: it must verify, and have a low exposure score.
#[test]
#[ignore = "test-all: needs systemd"]
fn systemd_units_verify_and_node_sends_notifications() {
    let directory = tempfile::tempdir().unwrap();
    let units = wmall_tests::repository_root().join("deploy/systemd");
    let program = wmall_tests::wmall_binary_path().display().to_string();
    for role in [
        "metadata-node",
        "data-node",
        "validator",
        "gateway",
        "evm-signer",
        "evm-gateway",
    ] {
        let name = format!("wmall-{role}@.service");
        let text = std::fs::read_to_string(units.join(&name)).unwrap();
        let path = directory.path().join(format!("wmall-{role}@test.service"));
        std::fs::write(&path, text.replace("/usr/bin/wmall", &program)).unwrap();

        for arguments in [
            &["verify", "--man=no"][..],
            &["security", "--offline=true", "--threshold=25"],
        ] {
            let output = Command::new("systemd-analyze")
                .args(arguments)
                .arg(&path)
                .output()
                .expect("no systemd-analyze");
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert!(
                output.status.success() && stderr.is_empty(),
                "{role} {arguments:?}: {stderr}"
            );
        }
    }

    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "1", "--scheme", "1x"]);
    cluster.control_node("stop", "data-1", &[]);
    let path = directory.path().join("notify");
    let socket = std::os::unix::net::UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let config = cluster.devnet_dir().join("nodes/data-1/data-node.toml");
    let log = directory.path().join("journal");
    let journal = std::fs::File::create(&log).unwrap();
    let stream = std::fs::metadata(&log).unwrap();

    let mut node = Command::new(&program)
        .args([
            "--config",
            &config.display().to_string(),
            "data-node",
            "run",
        ])
        .env("NOTIFY_SOCKET", &path)
        .env(
            "JOURNAL_STREAM",
            format!("{}:{}", stream.dev(), stream.ino()),
        )
        .stderr(journal)
        .spawn()
        .unwrap();

    let wait_for_notification = |word: &str| {
        let mut bytes = [0; 256];
        while !String::from_utf8_lossy(&bytes).contains(word) {
            let length = socket
                .recv(&mut bytes)
                .unwrap_or_else(|error| panic!("no {word}: {error}"));
            bytes[length..].fill(0);
        }
    };

    wait_for_notification("READY=1");
    wait_for_notification("WATCHDOG=1");

    let pid = rustix::process::Pid::from_child(&node);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    wait_for_notification("STOPPING=1");
    assert!(node.wait().unwrap().success());

    let log = std::fs::read_to_string(log).unwrap();
    assert!(
        log.lines().any(|line| line.starts_with("<6>")),
        "journald has no priorities: {log}"
    );
}

#[test]
#[ignore = "test-all: needs Prometheus"]
fn prometheus_matches_cli_and_alerts_on_faults() {
    let cluster = Cluster::up_with(&["--data", "4", "--validators", "4"]);
    cluster.put(
        &cluster.write("file", &wmall_tests::seeded_bytes(1, 100_000)),
        &[],
    );
    cluster.run(&["bucket", "create", "mirrored"]);
    cluster.run(&["mirror", "mirrored", "copy", "--max-lag", "1h"]);
    let prometheus = Prometheus::run(&cluster);

    let known = prometheus.get("/api/v1/label/__name__/values");
    let known: BTreeSet<&str> = known
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_str)
        .collect();
    let missing: Vec<String> = metric_names_in_rules()
        .into_iter()
        .filter(|name| !known.contains(name.as_str()))
        .collect();
    assert!(
        missing.is_empty(),
        "rules go by metrics that no process has: {missing:?}"
    );

    let devnet_config = cluster
        .devnet_dir()
        .join("prometheus/prometheus.yml")
        .display()
        .to_string();
    assert!(
        Command::new("promtool")
            .args(["check", "config", &devnet_config])
            .status()
            .unwrap()
            .success()
    );

    // Given a devnet's directory, `doctor` checks the cluster as well as the machine.
    let directory = cluster.devnet_dir().display().to_string();
    let checks = cluster.run_json_ignoring_exit_code(&["doctor", "--dir", &directory]);
    let is_fine = |what: &str| {
        checks.as_array().is_some_and(|all| {
            all.iter()
                .any(|c| c["what"] == what && c["verdict"] == "fine")
        })
    };
    assert!(is_fine("cluster") && is_fine("certificate"), "{checks}");

    // Every dashboard query returns data, and every metric is used by a panel or a rule.
    let expressions: Vec<String> = panels::all_dashboard_panels()
        .iter()
        .flat_map(panels::panel_queries)
        .collect();
    for expression in &expressions {
        let shown = || {
            prometheus
                .query_value(&format!("count({expression})"))
                .is_some()
        };
        wait_until(&format!("{expression} has series"), WAIT_TIMEOUT, shown);
    }

    let used = expressions.join(" ")
        + &std::fs::read_to_string(rules_dir().join("wmall.rules.yml")).unwrap();
    let table = table_of_metrics(&prometheus);
    let is_shown = |name: &&str| {
        let name = ["_count", "_sum"]
            .iter()
            .find_map(|end| name.strip_suffix(end))
            .unwrap_or(name);
        used.contains(name) || table.contains(&format!("`{name}` | gauge | Deprecated"))
    };
    let unused: Vec<&&str> = known
        .iter()
        .filter(|name| name.starts_with("wmall_"))
        .filter(|name| !is_shown(name))
        .collect();
    assert!(unused.is_empty(), "no panel and no rule has {unused:?}");

    check_metrics(&cluster);
    let documented = std::fs::read_to_string(rules_dir().join("../../docs/metrics.md")).unwrap();
    assert!(
        documented.ends_with(&table),
        "docs/metrics.md is to end with this table:\n\n{table}"
    );

    // Two of three replicas are enough to read and write; one is not.
    cluster.run_json(&["node", "ok-to-stop", "data-1"]);
    let refused =
        cluster.run_expecting_failure(&["-o", "json", "node", "ok-to-stop", "data-1", "data-2"]);
    let error: Value = serde_json::from_str(&refused.stderr).unwrap();
    assert_eq!(
        (refused.exit, &error["error"]["code"]),
        (5, &Value::from("unsafe")),
        "{error}"
    );

    // The same check for metadata nodes: a quorum must remain.
    cluster.run_json(&["node", "ok-to-stop", "metadata-1"]);
    let none_left =
        cluster.run_expecting_failure(&["node", "ok-to-stop", "metadata-1", "metadata-2"]);
    assert!(
        none_left.exit == 5 && none_left.stderr.contains("1 of 3 metadata nodes"),
        "{none_left:?}"
    );

    let leader = cluster.ops_address(&cluster.leader());
    assert_eq!(
        http_get(&leader, "/healthz?stop=data-1").unwrap(),
        "ok to stop\n"
    );
    let refused =
        wmall_tests::http_get_raw(&leader, "/healthz?stop=data-1,data-2", "", WAIT_TIMEOUT)
            .unwrap();
    assert_eq!(refused.split(' ').nth(1), Some("412"));
    assert_eq!(refused.lines().last(), error["error"]["reason"].as_str());

    // Each cluster-wide metric is exported by exactly one member, even across a leader change.
    let stable = "sum(wmall_chunks{grade=\"stable\"})";
    let agrees = || {
        let chunks = cluster.run_json(&["status"])["chunks"]["stable"].as_f64();
        chunks > Some(0.0) && prometheus.query_value(stable) == chunks
    };
    wait_until("metrics and status agree", WAIT_TIMEOUT, agrees);

    let leader = cluster.leader();
    cluster.control_node("kill", &leader, &[]);
    wait_until("another member leads", WAIT_TIMEOUT, || {
        prometheus.query_value("sum(wmall_raft_leader)") == Some(1.0)
            && prometheus.firing_alerts().contains("MEMBERS_SILENT")
    });
    cluster.control_node("start", &leader, &[]);
    wait_until(
        "metrics and status agree under another leader",
        WAIT_TIMEOUT,
        agrees,
    );

    // A leader that loses its majority keeps running, but must no longer report as the cluster's leader.
    let leader = cluster.leader();
    let others: Vec<String> = (1..=3)
        .map(|n| format!("metadata-{n}"))
        .filter(|name| *name != leader)
        .collect();
    others
        .iter()
        .for_each(|other| cluster.control_node("kill", other, &[]));

    let is_alone = || prometheus.firing_alerts().contains("WmallNoLeader");
    wait_until("the loss of a majority is known", WAIT_TIMEOUT, is_alone);
    assert!(
        http_get(&cluster.ops_address(&leader), "/readyz")
            .unwrap()
            .contains("cannot reach a majority")
    );
    wait_until("people hear of the cause alone", WAIT_TIMEOUT, || {
        let notified = prometheus.notified_alerts();
        prometheus.firing_alerts().contains("WmallProcessDown")
            && notified.contains("WmallNoLeader")
            && !notified.contains("WmallProcessDown")
    });

    others
        .iter()
        .for_each(|other| cluster.control_node("start", other, &[]));
    wait_until("a majority is back", WAIT_TIMEOUT, || !is_alone());

    cluster.control_node("kill", "data-1", &[]);
    wait_until("the death of a data node is known", WAIT_TIMEOUT, || {
        let firing = prometheus.firing_alerts();
        ["WmallProcessDown", "WmallPromiseAtRisk", "NODES_DOWN"]
            .iter()
            .all(|name| firing.contains(*name))
    });
    prometheus.wait_notified("NODES_DOWN", true);

    cluster.run(&["health", "mute", "NODES_DOWN", "--ttl", "1h"]);
    prometheus.wait_notified("NODES_DOWN", false);

    cluster.control_node("start", "data-1", &[]);
    wait_until("all is well", WAIT_TIMEOUT, || {
        let firing = prometheus.firing_alerts();
        firing.contains("WmallWatchdog")
            && !firing.iter().any(|name| name.starts_with("WmallPromise"))
    });

    check_alerts_fire_until_resolved(&cluster, &prometheus);
    check_slow_disk_and_flapping_alerts(&cluster, &prometheus);
}
