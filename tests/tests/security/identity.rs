//! Tests admission, permissions and revocation: join tokens, scopes, certificate expiry and renewal, and the
//! audit log.

use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use wmall_client::{Client, ClientConfig, PutOptions, Source};
use wmall_tests::{Cluster, seeded_bytes, wait_until, wmall, wmall_binary_path, wmall_fails};

/// A node process outside the devnet, killed on drop.
struct NodeProcess(Child);

impl NodeProcess {
    fn run(config: &str, role: &str) -> Self {
        let mut command = Command::new(wmall_binary_path());
        command
            .args(["--config", config, role, "run"])
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Self(command.spawn().unwrap())
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn create_join_token(cluster: &Cluster, options: &[&str]) -> String {
    let stdout = cluster.run(&[&["node", "token", "create"], options].concat());
    stdout.lines().last().expect("a token").to_string()
}

fn run_as_user(config: &str, args: &[&str]) -> std::process::Output {
    wmall(&[&["--config", config, "-q", "--timeout", "10s"], args].concat())
}

fn assert_denied(config: &str, args: &[&str]) {
    wmall_fails(&[&["--config", config, "-q", "--timeout", "10s"], args].concat())
        .expect(77, "denied");
}

/// Initialises a data node with a join token. Returns the path of its configuration, or the
/// command's stderr on failure.
fn join_data_node(cluster: &Cluster, token: &str, name: &str) -> Result<String, String> {
    let dir = cluster.path(name);
    let port = wmall_runtime::ports::free().unwrap().to_string();
    let args = [
        "data-node",
        "init",
        "--join",
        token,
        "--dir",
        &dir,
        "--name",
        name,
        "--listen",
        &port,
    ];
    let output = wmall(&[&args[..], &["--zone", "zone-9", "--disk-bytes", "1G"]].concat());
    match output.status.success() {
        true => Ok(format!("{dir}/data-node.toml")),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}

#[test]
#[ignore = "test-all"]
fn token_admits_one_node_once() {
    let cluster = Cluster::up_with(&["--metadata", "3", "--data", "3"]);

    let good = create_join_token(&cluster, &["--role", "data"]);
    let config = join_data_node(&cluster, &good, "data-4").unwrap();
    let node = NodeProcess::run(&config, "data-node");
    let up = |name: &'static str| {
        move |status: &serde_json::Value| {
            let nodes = status["nodes"].as_array().unwrap();
            nodes
                .iter()
                .any(|n| n["name"] == name && n["state"] == "up" && !n["silent_ms"].is_null())
        }
    };
    cluster.wait_status(
        "the new node is heard of",
        Duration::from_secs(20),
        up("data-4"),
    );

    // Rejected: reuse by another node, a name that is taken, and a name that the token was not issued for.
    let again = join_data_node(&cluster, &good, "data-5").unwrap_err();
    assert!(
        again.contains("error[bad_token]") && again.contains("already used by data-4"),
        "{again}"
    );
    let taken = join_data_node(
        &cluster,
        &create_join_token(&cluster, &["--role", "data"]),
        "data-1",
    )
    .unwrap_err();
    assert!(taken.contains("error[already_exists]"), "{taken}");
    let bound = create_join_token(&cluster, &["--role", "data", "--name", "data-7"]);
    let other = join_data_node(&cluster, &bound, "data-8").unwrap_err();
    assert!(
        other.contains("error[usage]") && other.contains("data-7"),
        "{other}"
    );

    // Rejected: a deleted token and an expired one.
    let deleted = create_join_token(&cluster, &["--role", "data", "--name", "data-9"]);
    let listed = cluster.run_json(&["node", "token", "ls"]);
    let id = listed
        .as_array()
        .unwrap()
        .iter()
        .find(|t| t["name"] == "data-9")
        .unwrap()["id"]
        .clone();
    cluster.run(&["node", "token", "rm", id.as_str().unwrap()]);
    let gone = join_data_node(&cluster, &deleted, "data-9").unwrap_err();
    assert!(gone.contains("error[bad_token]"), "{gone}");

    let short = create_join_token(
        &cluster,
        &["--role", "data", "--name", "data-10", "--ttl", "1s"],
    );
    let created_at = Instant::now();
    wait_until("the token expires", Duration::from_secs(5), || {
        created_at.elapsed() > Duration::from_secs(1)
    });
    let late = join_data_node(&cluster, &short, "data-10").unwrap_err();
    assert!(late.contains("error[bad_token]"), "{late}");

    // An interrupted join can be retried with the same key. Here it stopped before the certificate was
    // written.
    let interrupted = create_join_token(&cluster, &["--role", "data", "--name", "data-11"]);
    join_data_node(&cluster, &interrupted, "data-11").unwrap();
    std::fs::remove_file(cluster.path("data-11/identity/cert.pem")).unwrap();
    join_data_node(&cluster, &interrupted, "data-11").unwrap();

    // A truncated token is a usage error.
    let damaged = wmall_fails(&[
        "user",
        "init",
        "--join",
        &interrupted[..interrupted.len() - 3],
        "--dir",
        &cluster.path("x"),
    ]);
    assert_eq!(damaged.exit, 2, "{}", damaged.stderr);

    // A metadata node can join too, and receives the key for issuing certificates.
    let meta = create_join_token(&cluster, &["--role", "metadata"]);
    let dir = cluster.path("metadata-4");
    let listen = wmall_runtime::ports::free().unwrap().to_string();
    let args = [
        "metadata-node",
        "init",
        "--join",
        &meta,
        "--dir",
        &dir,
        "--name",
        "metadata-4",
    ];
    let joined = wmall(&[&args[..], &["--listen", &listen, "--id", "4"]].concat());
    assert!(
        joined.status.success(),
        "{}",
        String::from_utf8_lossy(&joined.stderr)
    );

    let member = NodeProcess::run(&format!("{dir}/metadata-node.toml"), "metadata-node");
    cluster.run(&[
        "meta",
        "member",
        "add",
        &format!("metadata-4={listen}"),
        "--id",
        "4",
    ]);
    let members = cluster.run_json(&["meta", "member", "ls"]);
    assert_eq!(members.as_array().unwrap().len(), 4);

    cluster.run(&["meta", "member", "rm", "4"]);
    drop((node, member));
}

#[test]
fn scopes_and_revocation_are_enforced_and_audited() {
    let cluster = Cluster::up_with(&["--metadata", "3", "--data", "3"]);
    cluster.run(&["bucket", "create", "logs"]);
    cluster.run(&["bucket", "create", "points"]);
    let content = seeded_bytes(1, 300_000);
    let file = cluster.write("file", &content);
    let alice = cluster.create_user("client", "alice", &["logs:write", "points:read"]);
    let bob = cluster.create_user("validator", "bob", &[]);

    assert!(
        run_as_user(&alice, &["put", &file, "logs/a"])
            .status
            .success()
    );
    assert!(
        run_as_user(&alice, &["get", "logs/a", "-O", &cluster.path("out")])
            .status
            .success()
    );
    assert!(std::fs::read(cluster.path("out")).unwrap() == content);

    assert_denied(&alice, &["put", &file, "points/a"]);
    assert_denied(&alice, &["put", &file]);
    assert_denied(&alice, &["bucket", "set", "logs", "--max-objects", "1"]);
    assert_denied(&alice, &["bucket", "ls"]);
    assert_denied(&alice, &["rm", "logs/a", "--purge"]);
    assert_denied(
        &alice,
        &[
            "node", "token", "create", "--role", "admin", "--name", "eve",
        ],
    );
    assert_denied(&alice, &["user", "set", "alice", "*:admin"]);
    assert_denied(&alice, &["audit"]);
    assert_denied(
        &alice,
        &["meta", "snapshot", "save", &cluster.path("stolen")],
    );

    cluster.run(&["put", &file, "points/a"]);
    assert!(run_as_user(&alice, &["ls", "points"]).status.success());
    assert_denied(&alice, &["rm", "points/a"]);
    assert_denied(&bob, &["ls", "logs"]);

    // Granting or removing a scope takes effect immediately.
    cluster.run(&["user", "set", "bob", "logs:read"]);
    assert!(run_as_user(&bob, &["ls", "logs"]).status.success());
    cluster.run(&["user", "set", "alice", "logs:read"]);
    assert_denied(&alice, &["put", &file, "logs/b"]);
    cluster.run(&["user", "set", "alice", "*:admin"]);
    assert!(run_as_user(&alice, &["bucket", "ls"]).status.success());
    assert!(
        run_as_user(&alice, &["bucket", "create", "hers"])
            .status
            .success()
    );

    // A revoked user is rejected by every member, and can be readmitted only with a new token.
    cluster.run(&["node", "revoke", "alice", "--role", "client"]);
    assert_denied(&alice, &["ls", "logs"]);
    std::fs::remove_dir_all(cluster.path("alice")).unwrap();
    let alice = cluster.create_user("client", "alice", &["logs:read"]);
    assert!(run_as_user(&alice, &["ls", "logs"]).status.success());
    assert_denied(&alice, &["bucket", "ls"]);

    // The audit log records all of this, including rejections, with consecutive line numbers.
    cluster
        .run_expecting_failure(&["bucket", "rm", "points"])
        .expect(1, "not_empty");
    let log = cluster.run_json(&["audit"]);
    let log = log.as_array().unwrap();
    for (number, line) in log.iter().enumerate() {
        assert_eq!(line["number"], number as u64 + 1);
    }

    let find = |act: &str| {
        log.iter()
            .find(|l| l["act"].as_str().unwrap().starts_with(act))
            .unwrap_or_else(|| panic!("{act}"))
    };
    assert_eq!(find("join as client alice")["by"], serde_json::Value::Null);
    assert_eq!(find("node revoke client alice")["by"]["name"], "admin");
    assert_eq!(find("bucket create hers")["by"]["name"], "alice");
    assert_eq!(find("bucket rm points")["refused"], "not_empty");
    assert_eq!(
        find("refused: commit, since this request requires the scope")["by"]["name"],
        "alice"
    );

    let tail = cluster.run_json(&["audit", "--first", "3", "--limit", "2"]);
    assert_eq!(tail.as_array().unwrap().len(), 2);
    assert_eq!(tail[0]["number"], 3);
}

#[test]
#[ignore = "test-all"]
fn revoked_data_node_is_rejected_everywhere() {
    let cluster = Cluster::up_with(&["--metadata", "3", "--data", "4"]);
    let file = cluster.write("file", &seeded_bytes(2, 9 << 20));
    let cid = cluster.put(&file, &["--ack", "all"]);

    cluster.run(&["node", "revoke", "data-2"]);
    cluster.wait_status("it is silent", Duration::from_secs(20), |status| {
        let nodes = status["nodes"].as_array().unwrap();
        nodes
            .iter()
            .any(|n| n["name"] == "data-2" && n["state"] != "up")
    });

    // The revoked node is still running, but no peer accepts it. Reads and writes continue on the
    // other nodes.
    cluster.assert_content(&cid, &seeded_bytes(2, 9 << 20));
    let other = cluster.write("other", &seeded_bytes(3, 9 << 20));
    cluster.put(&other, &[]);

    let as_node = cluster.config_for("nodes/data-2/identity");
    let denied = wmall_fails(&["--config", &as_node, "-q", "--timeout", "10s", "status"]);
    denied.expect(77, "denied");
    assert!(denied.stderr.contains("was revoked"), "{}", denied.stderr);

    // A new token for the same name readmits the node with its data.
    cluster.control_node("stop", "data-2", &[]);
    let new_token = create_join_token(&cluster, &["--role", "data", "--name", "data-2"]);
    let dir = cluster.path("fresh");
    let node = cluster.devnet_dir().join("nodes/data-2");
    let port = wmall_runtime::ports::free().unwrap().to_string();
    let args = [
        "data-node",
        "init",
        "--join",
        &new_token,
        "--dir",
        &dir,
        "--listen",
        &port,
        "--zone",
        "z",
    ];
    assert!(wmall(&args).status.success());

    for file in ["ca.pem", "cert.pem", "key.pem"] {
        std::fs::copy(
            format!("{dir}/identity/{file}"),
            node.join("identity").join(file),
        )
        .unwrap();
    }

    cluster.control_node("start", "data-2", &[]);
    cluster.wait_status(
        "it is back, and all is stable",
        Duration::from_secs(30),
        |status| {
            let nodes = status["nodes"].as_array().unwrap();
            let chunks = &status["chunks"];
            nodes.iter().all(|n| n["state"] == "up")
                && chunks["warning"] == 0
                && chunks["danger"] == 0
                && chunks["unavailable"] == 0
        },
    );
}

/// Puts and gets with one long-lived client until `stop` is set. Every call must succeed. Returns the number
/// of rounds.
fn run_load_with_one_client(config: String, stop: Arc<AtomicBool>) -> std::thread::JoinHandle<u64> {
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        runtime.block_on(async {
            let config = ClientConfig::load(std::path::Path::new(&config)).unwrap();
            let store = Client::connect(&config).await.unwrap();
            let mut calls = 0;
            while !stop.load(Ordering::Relaxed) {
                let content = seeded_bytes(1_000_000 + calls, 5_000);
                let put = store
                    .put(&mut content.as_slice(), &PutOptions::default())
                    .await;
                let summary = put.unwrap_or_else(|e| panic!("call {calls}: {e}"));

                let mut download = store.get(&Source::File(summary.id), None).await.unwrap();
                let mut back = Vec::new();
                while let Some(part) = download
                    .next()
                    .await
                    .unwrap_or_else(|e| panic!("call {calls}: {e}"))
                {
                    back.extend_from_slice(&part);
                }
                assert!(back == content);
                calls += 1;
            }

            store.close().await;
            calls
        })
    })
}

#[test]
#[ignore = "test-all"]
fn certificate_renewal_drops_no_request() {
    let life = "12s";
    let cluster = Cluster::up_with(&["--metadata", "3", "--data", "3", "--certificate-life", life]);

    // The initial certificates are valid for weeks, so replace them with short-lived ones.
    let nodes = cluster.nodes();
    for node in &nodes {
        let role = node.split('-').next().unwrap();
        let identity = cluster
            .devnet_dir()
            .join("nodes")
            .join(node)
            .join("identity")
            .display()
            .to_string();
        let net = cluster.devnet_dir().display().to_string();
        let issue = [
            "cluster", "issue", "--dir", &net, "--role", role, "--name", node, "--out", &identity,
        ];
        assert!(
            wmall(&[&issue[..], &["--lifetime", "36s"]].concat())
                .status
                .success()
        );
        cluster.control_node("stop", node, &[]);
        cluster.control_node("start", node, &[]);
    }
    cluster.wait_status("all are up", Duration::from_secs(30), |status| {
        status["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .all(|n| n["state"] == "up" && !n["silent_ms"].is_null())
    });

    // Create the user after the restarts, which can outlast her first certificate.
    let carol = cluster.create_user("client", "carol", &["*:write"]);
    let certificate = |node: &str| {
        std::fs::read(
            cluster
                .devnet_dir()
                .join("nodes")
                .join(node)
                .join("identity/cert.pem"),
        )
        .unwrap()
    };
    let first: Vec<Vec<u8>> = nodes.iter().map(|n| certificate(n)).collect();
    let mut seen: Vec<std::collections::BTreeSet<Vec<u8>>> = vec![Default::default(); nodes.len()];
    let file = cluster.write("file", &seeded_bytes(4, 200_000));

    // One client stays connected throughout, past the expiry of its initial certificate.
    let stop = Arc::new(AtomicBool::new(false));
    let connected = run_load_with_one_client(carol.clone(), stop.clone());
    let begun = Instant::now();

    // Keep up the load, with no failures allowed, until every node has renewed its certificate three times.
    let mut rounds = 0;
    while rounds <= 20 || seen.iter().any(|certificates| certificates.len() < 3) {
        assert!(
            begun.elapsed() < Duration::from_secs(120),
            "{:?}",
            seen.iter().map(|s| s.len()).collect::<Vec<_>>()
        );

        let put = run_as_user(&carol, &["put", &file, "--ack", "all"]);
        assert!(
            put.status.success(),
            "round {rounds}: {}",
            String::from_utf8_lossy(&put.stderr)
        );

        let cid = String::from_utf8(put.stdout).unwrap();
        let got = run_as_user(&carol, &["get", cid.trim(), "-O", &cluster.path("out")]);
        assert!(
            got.status.success(),
            "round {rounds}: {}",
            String::from_utf8_lossy(&got.stderr)
        );

        for ((node, seen), first) in nodes.iter().zip(&mut seen).zip(&first) {
            let now = certificate(node);
            if now != *first {
                seen.insert(now);
            }
        }
        rounds += 1;
    }

    assert!(
        begun.elapsed() > Duration::from_secs(12),
        "no certificate has ended yet"
    );
    stop.store(true, Ordering::Relaxed);
    let calls = connected.join().unwrap();
    assert!(calls > 100, "{calls}");

    // Carol's 12-second certificate was renewed by her commands. An expired certificate is rejected and
    // cannot be renewed, but a new one can be issued from the directory that `cluster init` created.
    let net = cluster.devnet_dir().display().to_string();
    let out = cluster.path("carol/identity");
    let issue = |lifetime: &str| {
        let args = [
            "cluster", "issue", "--dir", &net, "--role", "client", "--name", "carol", "--out", &out,
        ];
        assert!(
            wmall(&[&args[..], &["--lifetime", lifetime]].concat())
                .status
                .success()
        );
    };

    issue("1s");
    let issued_at = Instant::now();
    wait_until("the certificate ends", Duration::from_secs(5), || {
        issued_at.elapsed() > Duration::from_secs(2)
    });
    assert_denied(&carol, &["ls", "b"]);

    // Joining with a new token, in the same directory, also restores access.
    assert_eq!(cluster.create_user("client", "carol", &["*:write"]), carol);
    assert!(run_as_user(&carol, &["put", &file]).status.success());
    issue("1h");
    assert!(run_as_user(&carol, &["put", &file]).status.success());
}

#[test]
#[ignore = "test-all"]
fn token_that_lists_only_followers_is_redeemed_once() {
    let cluster = Cluster::up_with(&["--data", "1", "--scheme", "1x"]);
    let whole = create_join_token(&cluster, &["--role", "viewer", "--name", "eve"]);
    let leader = cluster.leader();
    let mut partial: wmall_proto::join::JoinToken = whole.parse().unwrap();
    partial
        .metadata
        .retain(|member| member.name.as_str() != leader);

    let directory = cluster.path("eve");
    let joined = wmall(&[
        "user",
        "init",
        "--join",
        &partial.to_string(),
        "--dir",
        &directory,
    ]);
    assert!(joined.status.success(), "{joined:?}");
    let status = run_as_user(&format!("{directory}/client.toml"), &["status"]);
    assert!(status.status.success(), "{status:?}");

    let again = wmall_fails(&[
        "user",
        "init",
        "--join",
        &partial.to_string(),
        "--dir",
        &cluster.path("again"),
    ]);
    assert!(again.stderr.contains("error[bad_token]"), "{again:?}");
}
