//! Tests tracing in all roles, runtime setting changes, and that diagnostics leak no secrets.

use wmall_tests::collector::{Collector, Span};
use wmall_tests::reader::DashboardClient;

use super::*;

/// Returns whether there is a complete trace of a put: through the metadata leader and down to the disks of
/// all three replicas, with no span missing in between.
fn has_complete_put_trace(all: &[Span]) -> bool {
    let Some(first) = all
        .iter()
        .find(|span| span.name == "put" && span.parent.is_empty())
    else {
        return false;
    };

    let spans = || all.iter().filter(|span| span.trace == first.trace);
    let ids: BTreeSet<&str> = spans().map(|span| &span.id[..]).collect();
    let synced = spans().filter(|span| span.name == "write and sync");
    let disks: BTreeSet<&str> = synced.map(|span| &span.process[..]).collect();
    let is_tree = spans().all(|span| span == first || ids.contains(&span.parent[..]));
    is_tree && disks.len() == 3 && spans().any(|span| span.name == "agree on it and sync")
}

/// Collects the secrets in a cluster's files: the lines of private keys, and the disks' signing keys.
fn collect_cluster_secrets(directory: &Path) -> Vec<String> {
    let mut all = Vec::new();
    for path in files_below(directory) {
        let name = path.file_name().unwrap().to_string_lossy();
        let is_key = name.ends_with("key.pem") || name.ends_with(".key");
        if !is_key && name != "disk.json" {
            continue;
        }

        let text = std::fs::read_to_string(&path).unwrap();
        let found = match serde_json::from_str::<Value>(&text) {
            Ok(format) => vec![format["signing_key"].as_str().unwrap().to_string()],
            Err(_) => text
                .lines()
                .filter(|line| !line.starts_with("---"))
                .map(String::from)
                .collect(),
        };
        all.extend(found.into_iter().filter(|secret| secret.len() >= 32));
    }
    all
}

/// Collects all of a cluster's diagnostic output, each text paired with its source.
fn collect_diagnostics(cluster: &Cluster, collector: &Collector) -> Vec<(String, String)> {
    let bundle = cluster.path("bundle.tar");
    cluster.run(&["support", "bundle", &bundle]);
    let read = |path: &Path| String::from_utf8_lossy(&std::fs::read(path).unwrap()).into_owned();
    let link = cluster.run_json(&["dashboard"])[0]
        .as_str()
        .unwrap()
        .to_string();

    let mut all = vec![
        (
            "the dashboard".to_string(),
            DashboardClient::sign_in(&link).page("/nodes/data-1"),
        ),
        ("the bundle".to_string(), read(Path::new(&bundle))),
        ("traces".into(), format!("{:?}", collector.spans())),
        ("the audit log".into(), cluster.run(&["audit"])),
        ("the status".into(), cluster.run(&["-o", "json", "status"])),
        (
            "tokens".into(),
            cluster.run(&["-o", "json", "node", "token", "ls"]),
        ),
    ];

    for node in cluster.nodes() {
        all.push((
            format!("metrics of {node}"),
            http_get(&cluster.ops_address(&node), "/metrics").unwrap(),
        ));
        let config = cluster.node_config(&node).display().to_string();
        let shown = Command::new(wmall_tests::wmall_binary_path())
            .args([
                "--config",
                &config,
                wmall_tests::role_of(&node),
                "show-config",
            ])
            .output()
            .unwrap();
        assert_eq!(
            wmall_tests::wmall(&["--config", &config, "config", "show", "--origin"]),
            shown
        );
        all.push((
            format!("settings of {node}"),
            String::from_utf8_lossy(&shown.stdout).into_owned(),
        ));
    }

    for path in files_below(&cluster.devnet_dir().join("logs")) {
        all.push((path.display().to_string(), read(&path)));
    }

    let processes = std::fs::read_dir("/proc").unwrap().filter_map(|entry| {
        let line = std::fs::read(entry.unwrap().path().join("cmdline")).ok()?;
        Some(String::from_utf8_lossy(&line).into_owned())
    });
    all.push((
        "the list of processes".into(),
        processes.collect::<Vec<_>>().join("\n"),
    ));
    all
}

#[test]
#[ignore = "test-all: needs curl"]
fn put_is_traced_to_disks_and_no_secret_leaks() {
    let collector = Collector::start();
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", collector.address()),
        (
            "OTEL_EXPORTER_OTLP_HEADERS",
            "authorization=planted-in-the-environment",
        ),
        ("OTEL_BSP_SCHEDULE_DELAY", "200"),
    ];
    let cluster = Cluster::up_with_env(
        &variables,
        &["--metadata", "1", "--data", "3", "--validators", "4"],
    );
    let config = cluster.config();
    let file = cluster.write("traced", &wmall_tests::seeded_bytes(1, 100_000));
    let put = |endpoint: &str| {
        let mut command = Command::new(wmall_tests::wmall_binary_path());
        command.args(["--config", &config, "put", "--ack", "all", &file]);
        command
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)
            .output()
            .unwrap()
    };

    assert!(put(collector.address()).status.success());
    wait_until("the trace is whole", WAIT_TIMEOUT, || {
        has_complete_put_trace(&collector.spans())
    });

    for (name, value) in [
        ("OTEL_TRACES_SAMPLER", "always_off"),
        ("OTEL_SDK_DISABLED", "true"),
    ] {
        let mut command = Command::new(wmall_tests::wmall_binary_path());
        command
            .args(["--config", &config, "capacity"])
            .envs(variables)
            .env(name, value);
        assert!(command.output().unwrap().status.success());
        assert!(
            collector.spans().iter().all(|span| span.name != "capacity"),
            "{name}"
        );
    }

    let mut secrets = collect_cluster_secrets(&cluster.devnet_dir());
    assert!(
        secrets.len() > 15,
        "keys of nodes, of disks, of validators and of users: {}",
        secrets.len()
    );
    let token = cluster.run(&[
        "node", "token", "create", "--role", "client", "--name", "alice",
    ]);
    secrets.extend([
        token.trim().to_string(),
        "planted-in-the-environment".into(),
    ]);

    for (place, text) in collect_diagnostics(&cluster, &collector) {
        if place == "the bundle" {
            let parts = [
                "/log.txt",
                "\n  repair, for",
                "\n  heartbeats, for",
                "\n  consensus, for",
            ];
            let found = parts.map(|part| text.matches(part).count());
            assert_eq!(
                found,
                [8, 1, 3, 4],
                "a bundle has the log and the tasks of each process"
            );
        }

        assert!(!text.is_empty(), "{place} is empty");
        for secret in &secrets {
            assert!(
                !text.contains(secret.as_str()),
                "{place} has the secret {secret}"
            );
        }
    }

    // A running node can switch to another collector, which also receives the spans of its background tasks.
    let second = Collector::start();
    cluster.run(&[
        "node",
        "set",
        "metadata-1",
        &format!("traces.collector={}", second.address()),
    ]);
    let has_span = |name: &str| {
        second
            .spans()
            .iter()
            .any(|s| s.process == "metadata-1" && s.name == name)
    };
    wait_until("a challenge is traced", WAIT_TIMEOUT, || {
        has_span("challenge")
    });
    cluster
        .run_expecting_failure(&["node", "set", "metadata-1", "traces.share=2"])
        .expect(1, "bad_request");

    cluster.run(&[
        "node",
        "set",
        "validator-1",
        "log=info",
        &format!("traces.collector={}", second.address()),
    ]);
    wmall_tests::chain::ChainUsers::of(&cluster).submit_and_await_finality();
    let is_archiving = |span: &Span| span.process == "validator-1" && span.name == "archive";
    wait_until("archiving is traced", WAIT_TIMEOUT, || {
        second.spans().iter().any(is_archiving)
    });

    assert!(
        cluster
            .run_expecting_failure(&["node", "set", "validator-1", "listen=x"])
            .stderr
            .contains("restart the process")
    );
    cluster
        .run_expecting_failure(&["node", "set", "validator-9", "log=info"])
        .expect(1, "not_found");

    // The request ID in an error appears in the log of the node that rejected it, and the JSON log matches
    // its schema.
    cluster.reconfigure("metadata-1", |config| {
        let log = wmall_tests::config_section_mut(config, "log");
        log.insert("format".into(), "json".into());
        log.insert("filter".into(), "info,wmall_transport=debug".into());
    });

    let refused = cluster.run_expecting_failure(&["-o", "json", "get", "nowhere/nothing"]);
    let request =
        serde_json::from_str::<Value>(&refused.stderr).unwrap()["error"]["request"].clone();
    let lines = || -> Vec<Value> {
        let text =
            std::fs::read_to_string(cluster.devnet_dir().join("logs/metadata-1.log")).unwrap();
        text.lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    };
    let has_request_id = |line: &Value| !request.is_null() && line["request"] == request;
    wait_until("the log has the request", WAIT_TIMEOUT, || {
        lines().iter().any(has_request_id)
    });
    lines()
        .iter()
        .for_each(|line| wmall_tests::schemas::assert_output_matches_schema(&["log"], line));

    // An unreachable collector does not block commands.
    assert!(
        put(&format!("http://{}", wmall_runtime::ports::free().unwrap()))
            .status
            .success()
    );

    // A collector that accepts the nodes' connections and never responds does not block commands
    // either.
    let silent_collector = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let setting = format!(
        "traces.collector=http://{}",
        silent_collector.local_addr().unwrap()
    );
    cluster
        .nodes()
        .iter()
        .for_each(|node| drop(cluster.run(&["node", "set", node, &setting])));
    assert!((0..5).all(|_| put(collector.address()).status.success()));

    check_metrics_behind_tls_and_token(&cluster);
}

fn check_metrics_behind_tls_and_token(cluster: &Cluster) {
    const METRICS_TOKEN: &str = "planted-in-a-file";
    let address: std::net::SocketAddr = cluster.ops_address("data-1").parse().unwrap();
    let certified = rcgen::generate_simple_self_signed(vec![address.ip().to_string()]).unwrap();
    let certificate = cluster.write("ops.pem", certified.cert.pem().as_bytes());
    cluster.reconfigure("data-1", |config| {
        let ops = wmall_tests::config_section_mut(config, "ops");
        ops.insert(
            "token".into(),
            cluster.write("ops.token", METRICS_TOKEN.as_bytes()).into(),
        );
        let tls = wmall_tests::config_section_mut(ops, "tls");
        let key = certified.signing_key.serialize_pem();
        tls.insert("certificate".into(), certificate.as_str().into());
        tls.insert(
            "key".into(),
            cluster.write("ops.key", key.as_bytes()).into(),
        );
    });

    let code = |path: &str, token: &str| {
        let mut curl = Command::new("curl");
        curl.args([
            "-sg",
            "--noproxy",
            "*",
            "-m",
            "20",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
        ]);
        curl.args([
            "--cacert",
            &certificate,
            "--oauth2-bearer",
            token,
            &format!("https://{address}{path}"),
        ]);
        String::from_utf8(curl.output().unwrap().stdout).unwrap()
    };

    wait_until("the token opens the metrics", WAIT_TIMEOUT, || {
        code("/metrics", METRICS_TOKEN) == "200"
    });
    assert_eq!(
        ["/metrics", "/healthz", "/livez"].map(|path| code(path, "another")),
        ["401", "401", "200"]
    );

    let bundle = cluster.path("second.tar");
    cluster.run(&["support", "bundle", &bundle]);
    assert!(!String::from_utf8_lossy(&std::fs::read(bundle).unwrap()).contains(METRICS_TOKEN));
}
