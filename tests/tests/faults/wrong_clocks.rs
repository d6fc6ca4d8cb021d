//! Tests temporarily wrong clocks on the leader, on other metadata nodes and on data nodes. The cluster's
//! clock depends on no single node, so nothing is fenced, deleted or unlocked early, and no node stays locked
//! out. Each scenario describes the failure that it guards against.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use wmall_client::{Client, ClientConfig};
use wmall_proto::health::health;
use wmall_proto::status::ClusterStatus;
use wmall_runtime::clock::now_ms;
use wmall_tests::faketime::{FakeNodeClocks, NO_OFFSET, is_installed, wmall_with_clock_offset};
use wmall_tests::status::{all_stable, piece_count};
use wmall_tests::{Cluster, seeded_bytes, wait_until, wmall, wmall_binary_path, wmall_fails};

const METADATA_NODES: [&str; 3] = ["metadata-1", "metadata-2", "metadata-3"];
const DATA_NODES: [&str; 3] = ["data-1", "data-2", "data-3"];
/// How long a clock stays wrong: several garbage collection rounds and heartbeats.
const SKEW_DURATION: Duration = Duration::from_secs(3);
/// How far the cluster's clock may be ahead of real time, allowing for skew among members and for slow tests.
const MAX_CLUSTER_CLOCK_LEAD_MS: u64 = 2_000;
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts a cluster with grace periods of seconds, so that a wrong clock would cause damage within [`SKEW_DURATION`].
fn cluster_with_short_grace() -> Cluster {
    let options = [
        "--data",
        "3",
        "--disk-bytes",
        "512M",
        "--condemned-grace",
        "1s",
        "--upload-grace",
        "30s",
    ];
    Cluster::up_with(&options)
}

/// Returns the texts of the `CLOCK_SKEW` findings, or `None` if no member responds.
fn skew_findings(cluster: &Cluster) -> Option<Vec<String>> {
    let findings = cluster.run_json_ignoring_exit_code(&["health"]);
    let skewed = findings
        .as_array()?
        .iter()
        .filter(|f| f["code"] == "CLOCK_SKEW");
    Some(
        skewed
            .map(|f| f["what"].as_str().unwrap().to_string())
            .collect(),
    )
}

/// Waits until `wmall health` reports this node's clock as ahead (+) or behind (-).
fn wait_for_skew_report(cluster: &Cluster, node: &str, sign: char) {
    let named = format!("{node} by {sign}");
    wait_until(&format!("health says {named}"), WAIT_TIMEOUT, || {
        skew_findings(cluster).is_some_and(|whats| whats.iter().any(|what| what.contains(&named)))
    });
}

/// Waits until `wmall health` reports no clock skew.
fn wait_until_clocks_agree(cluster: &Cluster) {
    wait_until("all clocks agree", WAIT_TIMEOUT, || {
        skew_findings(cluster).is_some_and(|whats| whats.is_empty())
    });
}

/// Creates a bucket and waits until every member has replicated it, which shows that none is still catching
/// up.
fn wait_for_members(cluster: &Cluster, bucket: &str) {
    cluster.run(&["bucket", "create", bucket]);
    let reached = cluster.run_json(&["status"])["index"].as_u64().unwrap();
    cluster.wait_status("every member follows", WAIT_TIMEOUT, |s| {
        let members = s["members"].as_array().unwrap();
        members
            .iter()
            .all(|m| m["matched"].as_u64() >= Some(reached))
    });
}

/// Waits until every data node is sending heartbeats and every chunk is fully redundant.
fn wait_until_healthy(cluster: &Cluster) {
    cluster.wait_status(
        "all nodes are up, and nothing is missing",
        WAIT_TIMEOUT,
        |s| {
            let nodes = s["nodes"].as_array().unwrap();
            nodes
                .iter()
                .all(|n| n["state"] == "up" && n["silent_ms"].is_number())
                && all_stable(s)
        },
    );
}

fn run_as_user(config: &str, args: &[&str]) -> std::process::Output {
    wmall(&[&["--config", config, "-q", "--timeout", "10s"], args].concat())
}

/// An operator's established connection. A leader whose clock is past the expiry of all certificates rejects
/// new connections, but keeps existing ones.
struct OperatorConnection {
    store: Client,
    runtime: tokio::runtime::Runtime,
}

impl OperatorConnection {
    fn connect(cluster: &Cluster) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let config = ClientConfig::load(Path::new(&cluster.config())).unwrap();
        let store = runtime.block_on(Client::connect(&config)).unwrap();
        let connected = Self { store, runtime };
        // Status is served by the leader, so this call establishes a connection to it.
        connected.status();
        connected
    }

    fn status(&self) -> ClusterStatus {
        self.runtime.block_on(self.store.status()).unwrap()
    }

    /// Waits until the health findings report this node's clock as ahead.
    fn wait_for_skew_report(&self, node: &str) {
        let named = format!("{node} by +");
        wait_until(&format!("health says {named}"), WAIT_TIMEOUT, || {
            let findings = health(&self.status());
            findings
                .iter()
                .any(|f| f.code == "CLOCK_SKEW" && f.what.contains(&named))
        });
    }

    fn close(self) {
        self.runtime.block_on(self.store.close());
    }
}

/// Contents of a removed object that can be restored for an hour, and of an object locked for 14 days.
struct RetainedObjects {
    removed: Vec<u8>,
    locked: Vec<u8>,
}

impl RetainedObjects {
    fn store(cluster: &Cluster) -> Self {
        let kept = Self {
            removed: seeded_bytes(1, 1_500_000),
            locked: seeded_bytes(2, 200_000),
        };

        cluster.run(&["bucket", "create", "trash", "--undelete", "1h"]);
        cluster.run(&["bucket", "create", "locked", "--retain", "14d"]);
        for (name, content) in [("trash/removed", &kept.removed), ("locked/x", &kept.locked)] {
            let file = cluster.write("in", content);
            cluster.put(&file, &[name, "--chunk-size", "1M", "--ack", "all"]);
        }
        cluster.run(&["rm", "trash/removed"]);
        kept
    }

    /// Asserts that both objects are intact and that new uploads succeed: nothing was deleted or fenced
    /// early.
    fn assert_still_there(&self, cluster: &Cluster, seed: u64) {
        cluster
            .run_expecting_failure(&["rm", "locked/x", "--purge"])
            .expect(1, "locked");

        assert_eq!(
            cluster.run_json(&["ls", "trash", "--removed"])[0]["name"],
            "removed"
        );
        cluster.run(&["undelete", "trash/removed"]);
        cluster.assert_content("trash/removed", &self.removed);
        cluster.assert_content("locked/x", &self.locked);

        let more = cluster.put_files(seed..seed + 2, 300_000, &[]);
        wait_until_healthy(cluster);
        cluster.assert_files_pass_deep_verify(&more);
        for name in ["trash/removed", "locked/x"] {
            cluster.run(&["verify", name, "--deep"]);
        }
        cluster.run(&["rm", "trash/removed"]);
    }
}

#[test]
#[ignore = "test-all: needs libfaketime"]
fn leader_clock_jump_expires_nothing_early() {
    if !is_installed() {
        return;
    }

    let cluster = cluster_with_short_grace();
    let clocks = FakeNodeClocks::of(&cluster, &METADATA_NODES);
    let kept = RetainedObjects::store(&cluster);
    wait_for_members(&cluster, "before");
    let leader = cluster.leader();

    // The leader's clock jumps 400 days ahead until it is replaced. If commands were timestamped by that clock,
    // all uploads of the next 400 days would be fenced, removed objects would be deleted, and locks would
    // expire.
    let connected = OperatorConnection::connect(&cluster);
    clocks.set(&leader, "+400d");
    wait_until("another member leads", WAIT_TIMEOUT, || {
        connected
            .status()
            .members
            .iter()
            .any(|member| member.leader && member.name != leader)
    });
    connected.wait_for_skew_report(&leader);

    let status = connected.status();
    assert!(
        status.now_ms < now_ms() + MAX_CLUSTER_CLOCK_LEAD_MS,
        "the cluster's clock follows its leader's: {}",
        status.now_ms
    );
    assert_eq!((status.trash, status.files), (1, 2));

    clocks.set(&leader, NO_OFFSET);
    connected.close();
    wait_until_clocks_agree(&cluster);
    kept.assert_still_there(&cluster, 10);

    // That leader has stepped down. The new leader's clock jumps 15 days ahead, past both the undelete and
    // the retention period, but not past any certificate's expiry. Users and members are unaffected.
    let leader = cluster.leader();
    clocks.set(&leader, "+15d");
    let skewed_at = Instant::now();
    wait_for_skew_report(&cluster, &leader, '+');
    while skewed_at.elapsed() < SKEW_DURATION {
        cluster
            .run_expecting_failure(&["rm", "locked/x", "--purge"])
            .expect(1, "locked");
        cluster.put_files(20..21, 100_000, &[]);
    }

    wait_until("another one leads", WAIT_TIMEOUT, || {
        cluster.leader() != leader
    });
    clocks.set(&leader, NO_OFFSET);
    wait_until_clocks_agree(&cluster);
    kept.assert_still_there(&cluster, 30);
}

#[test]
#[ignore = "test-all: needs libfaketime"]
fn data_node_clock_skew_loses_no_data() {
    if !is_installed() {
        return;
    }

    let cluster = cluster_with_short_grace();
    let mut files = cluster.put_files(1..4, 400_000, &[]);
    let clocks = FakeNodeClocks::of(&cluster, &["data-1", "data-2"]);
    wait_until_healthy(&cluster);

    // Read from a stalled pipe, so that a put stays in progress with connections to all three nodes.
    let content = seeded_bytes(9, 80 << 18);
    let (first, second) = content.split_at(40 << 18);
    let mut put = Command::new(wmall_binary_path())
        .args([
            "--config",
            &cluster.config(),
            "-q",
            "put",
            "-",
            "--chunk-size",
            "256K",
            "--ack",
            "all",
        ])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let mut pipe = put.stdin.take().unwrap();
    pipe.write_all(first).unwrap();
    cluster.wait_status("half of it is there", WAIT_TIMEOUT, |s| {
        DATA_NODES
            .iter()
            .all(|node| piece_count(s, node) >= files.len() as u64 + 40)
    });

    // One clock jumps 400 days ahead and the other three hours behind. Both nodes reject new connections, but
    // use the cluster's clock on existing ones. By its own clock, the node that is behind would reject a
    // current upload as hours in the future. The upload fence keeps advancing: the first node applies it
    // fully, the second only in part.
    clocks.set("data-1", "+400d");
    clocks.set("data-2", "-3h");
    let skewed_at = Instant::now();
    wait_for_skew_report(&cluster, "data-1", '+');
    wait_for_skew_report(&cluster, "data-2", '-');

    pipe.write_all(second).unwrap();
    drop(pipe);
    let output = put.wait_with_output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let cid = String::from_utf8(output.stdout).unwrap().trim().to_string();

    while skewed_at.elapsed() < SKEW_DURATION {
        files
            .iter()
            .for_each(|(cid, content)| cluster.assert_content(cid, content));
    }
    let status = cluster.run_json(&["status"]);
    assert!(
        status["now_ms"].as_u64().unwrap() < now_ms() + MAX_CLUSTER_CLOCK_LEAD_MS,
        "{status}"
    );

    clocks.set("data-1", NO_OFFSET);
    clocks.set("data-2", NO_OFFSET);
    wait_until_clocks_agree(&cluster);
    files.push((cid, content));

    // All three accept pieces again, and their disks are consistent after a restart.
    files.extend(cluster.put_files(4..7, 400_000, &[]));
    ["data-1", "data-2"]
        .iter()
        .for_each(|node| clocks.restart(node));
    wait_until_healthy(&cluster);
    files.extend(cluster.put_files(7..8, 400_000, &[]));
    cluster.assert_files_pass_deep_verify(&files);
}

fn leader_name_matches(status: &Value, predicate: impl Fn(&Value) -> bool) -> bool {
    status["members"]
        .as_array()
        .unwrap()
        .iter()
        .any(|m| m["leader"] == true && predicate(&m["name"]))
}

#[test]
#[ignore = "test-all: needs libfaketime"]
fn member_clock_skew_keeps_access_and_revocation() {
    if !is_installed() {
        return;
    }

    let cluster = Cluster::up_with(&["--data", "3", "--disk-bytes", "512M"]);
    let clocks = FakeNodeClocks::of(&cluster, &METADATA_NODES);
    let mut files = cluster.put_files(1..2, 300_000, &[]);

    // The member that clients try first is a follower whose clock is three hours behind, so it rejects every
    // certificate as not yet valid. Commands and restarting data nodes must not treat that rejection as
    // final.
    if cluster.leader() == METADATA_NODES[0] {
        cluster.control_node("stop", METADATA_NODES[0], &[]);
        cluster.wait_status("another one leads", WAIT_TIMEOUT, |s| {
            leader_name_matches(s, |name| name != METADATA_NODES[0])
        });
        clocks.start(METADATA_NODES[0]);
    }
    wait_for_members(&cluster, "b");

    clocks.set(METADATA_NODES[0], "-3h");
    wait_for_skew_report(&cluster, METADATA_NODES[0], '-');
    cluster.run(&["status"]);

    cluster.control_node("stop", "data-3", &[]);
    cluster.control_node("start", "data-3", &[]);
    // These puts need all three data nodes, which shows that the restarted one has registered.
    files.extend(cluster.put_files(2..4, 300_000, &[]));
    files
        .iter()
        .for_each(|(cid, content)| cluster.assert_content(cid, content));

    let carol = cluster.create_user("client", "carol", &["*:write"]);
    assert!(run_as_user(&carol, &["ls", "b"]).status.success());
    clocks.set(METADATA_NODES[0], NO_OFFSET);
    wait_until_clocks_agree(&cluster);

    check_future_certificate_is_revoked(&cluster, &clocks, &carol);
    check_member_replaces_future_certificate(&cluster, &clocks);
    wait_until_healthy(&cluster);
    cluster.assert_files_pass_deep_verify(&files);
}

/// A user's certificate is renewed while the issuer's clock is 20 minutes ahead, so its issue time is in the
/// future. A revocation before that time must still invalidate it.
fn check_future_certificate_is_revoked(
    cluster: &Cluster,
    clocks: &FakeNodeClocks<'_>,
    carol: &str,
) {
    // Only the leader issues certificates.
    let leader = cluster.leader();
    clocks.set(&leader, "+20m");
    wait_for_skew_report(cluster, &leader, '+');

    // Issue a certificate that is over two thirds through its validity period, so that using it
    // triggers renewal. Enough validity remains that the leader, whose clock is ahead, still
    // accepts it.
    let net = cluster.devnet_dir().display().to_string();
    let identity = cluster.path("carol/identity");
    let issue = [
        "cluster", "issue", "--dir", &net, "--role", "client", "--name", "carol", "--out",
        &identity,
    ];
    let issued = wmall_with_clock_offset("-150m", &[&issue[..], &["--lifetime", "200m"]].concat());
    assert!(
        issued.status.success(),
        "{}",
        String::from_utf8_lossy(&issued.stderr)
    );

    let listed = run_as_user(carol, &["ls", "b"]);
    assert!(
        listed.status.success(),
        "{}",
        String::from_utf8_lossy(&listed.stderr)
    );
    let renewed = wmall_transport::Identity::load(Path::new(&identity)).unwrap();
    let renewed_ms = renewed.peer().issued_ms;
    assert!(
        renewed_ms > now_ms() + 15 * 60_000,
        "renewed by another clock: at {renewed_ms}"
    );

    clocks.set(&leader, NO_OFFSET);
    wait_until_clocks_agree(cluster);
    assert!(run_as_user(carol, &["ls", "b"]).status.success());

    cluster.run(&["node", "revoke", "carol", "--role", "client"]);
    let refused = wmall_fails(&["--config", carol, "-q", "--timeout", "10s", "ls", "b"]);
    refused.expect(77, "denied");
    assert!(refused.stderr.contains("was revoked"), "{}", refused.stderr);
}

/// A member restarts with its clock 40 days ahead. Its certificate appears expired, so it issues itself one
/// that becomes valid in 40 days. Once its clock is corrected it must replace that certificate, which its
/// peers would reject.
fn check_member_replaces_future_certificate(cluster: &Cluster, clocks: &FakeNodeClocks<'_>) {
    let leader = cluster.leader();
    let follower = |but: &str| {
        METADATA_NODES
            .into_iter()
            .find(|m| *m != leader && *m != but)
            .unwrap()
    };
    let ahead = follower("");
    let identity = cluster
        .devnet_dir()
        .join("nodes")
        .join(ahead)
        .join("identity");
    let certificate = || std::fs::read(identity.join("cert.pem")).unwrap();
    let before = certificate();

    clocks.set(ahead, "+40d");
    clocks.restart(ahead);
    assert!(certificate() != before, "it has issued itself none");

    // The other two members keep working.
    cluster.run(&["bucket", "create", "meanwhile"]);
    cluster.wait_heartbeats(3);

    clocks.set(ahead, NO_OFFSET);
    clocks.restart(ahead);
    wait_for_members(cluster, "again");

    // The corrected member counts towards a quorum again: writes succeed while the other follower
    // is down.
    let other = follower(ahead);
    cluster.control_node("kill", other, &[]);
    cluster.run(&["bucket", "create", "with-it"]);
    clocks.start(other);
    wait_for_members(cluster, "all");
}

#[test]
#[ignore = "test-all: needs libfaketime"]
fn upload_during_election_waits_for_cluster_time() {
    if !is_installed() {
        return;
    }

    let cluster = cluster_with_short_grace();
    wait_for_members(&cluster, "before");

    let leader = cluster.leader();
    let follower = METADATA_NODES
        .into_iter()
        .find(|member| *member != leader)
        .unwrap();
    cluster.control_node("kill", follower, &[]);
    cluster.control_node("kill", &leader, &[]);
    std::thread::sleep(SKEW_DURATION);

    let file = cluster.write("in", b"content");
    let config = cluster.config();
    let upload = std::thread::spawn(move || {
        wmall_with_clock_offset("+3h", &["--config", &config, "put", &file, "before/file"])
    });
    std::thread::sleep(SKEW_DURATION);

    cluster.control_node("start", follower, &[]);
    let output = upload.join().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    cluster.assert_content("before/file", b"content");
}
