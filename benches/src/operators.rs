//! Measures the latency of cluster status, metrics and the dashboard in a cluster with 100 data nodes of four
//! disks each, an extra pool of 65,536 placement groups, and ten million chunks.
//!
//! All but three of the nodes are simulated: they register and send heartbeats, but have no process of their
//! own. Their chunks exist only in the metadata ([`crate::simulated`]). `WMALL_FILES=n` sets the number of
//! files, each of 4096 chunks. The reference is the status of the same cluster under the release `WMALL_OLD_BIN`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ed25519_zebra::{SigningKey, VerificationKey};
use tokio::task::JoinSet;
use wmall_client::{Client, ClientConfig};
use wmall_proto::rpc::{
    DiskHeartbeat, DiskRegistration, Heartbeat, HeartbeatReply, MetadataRequest, RegisteredDisk,
    Registration, Response,
};
use wmall_proto::status::ProcessFacts;
use wmall_proto::{DiskId, Incarnation, Release};
use wmall_tests::reader::DashboardClient;
use wmall_tests::{Cluster, http_get, wmall};
use wmall_transport::{Endpoint, Identity, Target};

use crate::env_or;
use crate::report::{CallStats, Report};
use crate::simulated::SimulatedUploader;

const SIMULATED_NODES: u16 = 97;
const DISKS_PER_NODE: u8 = 4;
const PLACEMENT_GROUP_COUNT: &str = "65536";
const ROUNDS: usize = 50;
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) async fn run(report: &mut Report) -> Result<()> {
    let old = std::env::var_os("WMALL_OLD_BIN")
        .context("WMALL_OLD_BIN is not set; run `make bench BENCH=operators`")?;
    let old = Path::new(&old);
    let cluster =
        Cluster::up_with_binary(old, &[], &["--metadata", "1", "--data", "3", "--pgs", "64"]);

    let mut nodes = Vec::new();
    for number in 0..SIMULATED_NODES {
        nodes.push(
            register_simulated_node(&cluster, number)
                .await
                .with_context(|| format!("node {number}"))?,
        );
    }
    cluster.run(&[
        "pool",
        "create",
        "many",
        "--scheme",
        "3x",
        "--pgs",
        PLACEMENT_GROUP_COUNT,
    ]);

    let keys = nodes.iter().flat_map(|node| node.keys.clone()).collect();
    let mut heartbeats = JoinSet::new();
    nodes
        .into_iter()
        .for_each(|node| drop(heartbeats.spawn(node.send_heartbeats())));

    let is_up = |node: &serde_json::Value| node["state"] == "up";
    let all_up = |status: &serde_json::Value| {
        status["nodes"]
            .as_array()
            .is_some_and(|all| all.iter().all(is_up))
    };
    cluster.wait_status("all nodes are up", TIMEOUT * 2, all_up);

    let config = ClientConfig::load(Path::new(&cluster.config()))?;
    let store = Client::connect(&config).await?;
    let begun = Instant::now();
    let chunks = fill_pool(&cluster, &config, &store, keys).await?;
    eprintln!(
        "committed {chunks} chunks in {:.0} s",
        begun.elapsed().as_secs_f64()
    );

    let old_call = status_call_ms(&store).await?;
    let old_command = command_ms(old, &cluster, "status")?;

    // Upgrade the cluster to the current release.
    for node in cluster.nodes() {
        cluster.control_node("stop", &node, &[]);
        cluster.control_node("start", &node, &[]);
    }
    cluster.run(&["upgrade", "finalize"]);
    cluster.wait_status("all nodes have reported again", TIMEOUT * 4, |status| {
        all_up(status)
            && status["nodes"]
                .as_array()
                .into_iter()
                .flatten()
                .all(|node| node["silent_ms"].is_u64())
    });

    let mut compare = |what: &str, ms: f64, old_ms: f64| {
        report.add_row_with_maximum(
            &format!("{what}: {ms:.1} ms against {old_ms:.1} ms, p50"),
            ms / old_ms,
            2.0,
            "times",
        );
    };
    compare("status call", status_call_ms(&store).await?, old_call);
    for line in ["status", "capacity"] {
        compare(
            &format!("wmall {line}"),
            command_ms(&wmall_tests::wmall_binary_path(), &cluster, line)?,
            old_command,
        );
    }

    let links = cluster.run_json(&["dashboard"]);
    let reader = DashboardClient::sign_in(
        links[0]
            .as_str()
            .context("`wmall dashboard` printed no link")?,
    );
    for path in [
        "/",
        "/capacity",
        "/plan",
        "/buckets",
        "/network",
        "/nodes/rack-1",
    ] {
        compare(
            &format!("page {path}"),
            median_response_ms(|| Ok(reader.page(path)))?,
            old_call,
        );
    }

    let ops = cluster.ops_address("metadata-1");
    report.add_row_with_maximum(
        "metrics scrape, p50",
        median_response_ms(|| Ok(http_get(&ops, "/metrics")?))?,
        50.0,
        "ms",
    );

    for scenario in ["add=2x4T@hall-1", "lose=rack-1", "lose-zone=hall-1"] {
        let begun = Instant::now();
        reader.page(&format!("/plan?{scenario}"));
        report.add_row_without_target(
            &format!("computing the plan {scenario}"),
            &format!("{:.2} s", begun.elapsed().as_secs_f64()),
            "",
        );
    }
    Ok(())
}

async fn status_call_ms(store: &Client) -> Result<f64> {
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let begun = Instant::now();
        ensure!(
            store.status().await?.nodes.len() == usize::from(SIMULATED_NODES) + 3,
            "a node is missing"
        );
        times.push(begun.elapsed());
    }
    Ok(median_ms(times))
}

fn command_ms(program: &Path, cluster: &Cluster, name: &str) -> Result<f64> {
    median_response_ms(|| {
        let output = std::process::Command::new(program)
            .args(["--config", &cluster.config(), name])
            .output()?;
        Ok(String::from_utf8(output.stdout)?)
    })
}

/// Commits files to the new pool. Returns the total number of chunks afterwards.
async fn fill_pool(
    cluster: &Cluster,
    config: &ClientConfig,
    store: &Client,
    keys: BTreeMap<DiskId, SigningKey>,
) -> Result<u64> {
    let topology = store.topology();
    let pools = topology.pools.iter();
    let pool = pools
        .max_by_key(|(_, table)| table.rows.len())
        .map(|(id, _)| *id)
        .context("no pool")?;

    let member = Target::metadata(
        &"metadata-1".parse()?,
        &cluster.address("metadata-1").parse()?,
    );
    let endpoint = Endpoint::client(&Identity::load(&config.identity_dir)?)?;
    SimulatedUploader {
        endpoint,
        member,
        topology,
        pool,
        keys,
    }
    .commit(env_or("WMALL_FILES", 2442))
    .await?;
    Ok(store.status().await?.chunks.total())
}

/// Returns the median milliseconds of `ask`. Fails if a response is too short to be complete.
fn median_response_ms(ask: impl Fn() -> Result<String>) -> Result<f64> {
    let one = |_| {
        let begun = Instant::now();
        ensure!(ask()?.len() > 1_000, "the response is too short");
        Ok(begun.elapsed())
    };
    (0..ROUNDS).map(one).collect::<Result<_>>().map(median_ms)
}

fn median_ms(times: Vec<Duration>) -> f64 {
    let all = times.iter().sum();
    CallStats::from_latencies(times, all).p50.as_secs_f64() * 1e3
}

/// A simulated data node that sends a healthy heartbeat every second.
struct SimulatedNode {
    endpoint: Endpoint,
    member: Target,
    heartbeat: Heartbeat,
    /// Signing keys of the node's disks.
    keys: Vec<(DiskId, SigningKey)>,
}

impl SimulatedNode {
    async fn send_heartbeats(mut self) {
        loop {
            self.heartbeat.now_ms = wmall_runtime::clock::now_ms();
            let request = MetadataRequest::Heartbeat(self.heartbeat.clone()).into();
            // Ignore a failed heartbeat: the next one follows in a second.
            if let Ok(Response::Heartbeat(reply)) =
                self.endpoint.call(&self.member, &request, TIMEOUT).await
            {
                self.record_map_version(&reply);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Records the version of the cluster map, so that the map is not resent with every heartbeat.
    fn record_map_version(&mut self, reply: &HeartbeatReply) {
        let whole = reply
            .topology
            .topology
            .as_ref()
            .and_then(|map| map.decode().ok());
        let version = whole
            .map(|map| map.version)
            .or(reply.changes.as_ref().map(|changes| changes.version));
        self.heartbeat.topology = version.unwrap_or(self.heartbeat.topology);
        self.heartbeat.topology_epoch = reply.feed_epoch;
    }
}

/// Derives the signing key of a simulated disk.
fn simulated_disk_key(number: u16, disk: u8) -> SigningKey {
    SigningKey::from(*blake3::hash(&[number.to_le_bytes()[0], disk]).as_bytes())
}

/// Registers a simulated data node.
async fn register_simulated_node(cluster: &Cluster, number: u16) -> Result<SimulatedNode> {
    let name = format!("rack-{number}");
    let net = cluster.devnet_dir().display().to_string();
    let identity = cluster.path(&name);
    let issue = [
        "cluster", "issue", "--dir", &net, "--role", "data", "--name", &name, "--out", &identity,
    ];
    ensure!(
        wmall(&issue).status.success(),
        "cannot issue the node's certificate"
    );
    let endpoint = Endpoint::client(&Identity::load(Path::new(&identity))?)?;

    let disk = |disk: u8| {
        let own = [number.to_le_bytes()[0], disk]
            .repeat(8)
            .try_into()
            .unwrap_or([0; 16]);
        let public_key = VerificationKey::from(&simulated_disk_key(number, disk)).into();
        let name = format!("disk-{disk}").parse()?;
        let incarnation = Incarnation(own);
        Ok(DiskRegistration {
            name,
            weight: 100,
            max_bytes: 1 << 40,
            incarnation,
            public_key,
            starts: 1,
            end: (0, 0),
        })
    };
    let registration = Registration {
        node: name.parse()?,
        zone: format!("hall-{}", number % 10).parse()?,
        address: ([127, 1, 0, 1], 7500 + number).into(),
        process: [1; 16],
        release: Release::own(),
        disks: (1..=DISKS_PER_NODE).map(disk).collect::<Result<_>>()?,
    };

    let member = Target::metadata(
        &"metadata-1".parse()?,
        &cluster.address("metadata-1").parse()?,
    );
    let incarnations: Vec<Incarnation> = registration
        .disks
        .iter()
        .map(|disk| disk.incarnation)
        .collect();
    let answer = endpoint
        .call(
            &member,
            &MetadataRequest::Register(registration).into(),
            TIMEOUT,
        )
        .await?;
    let Response::Registered(ids) = answer else {
        anyhow::bail!("unexpected response to the registration")
    };

    let keys = ids
        .iter()
        .map(|disk| disk.id)
        .zip((1..=DISKS_PER_NODE).map(|disk| simulated_disk_key(number, disk)))
        .collect();
    let beat = |(disk, incarnation): (RegisteredDisk, Incarnation)| DiskHeartbeat {
        disk: disk.id,
        incarnation,
        used_bytes: 0,
        segment_bytes: 0,
        dead_bytes: 0,
        reserved_bytes: 0,
        capacity_bytes: 1 << 40,
        pieces: 0,
        end: (0, 0),
        writable: true,
        failed: false,
        fenced_before_ms: 0,
        delay_ms: 0,
        scrub_late_ms: 0,
    };
    let heartbeat = Heartbeat {
        node: name.parse()?,
        process: [1; 16],
        now_ms: 0,
        facts: ProcessFacts::default(),
        disks: ids.into_iter().zip(incarnations).map(beat).collect(),
        topology: 0,
        topology_epoch: 0,
        feed: 0,
        feed_epoch: 0,
    };
    Ok(SimulatedNode {
        endpoint,
        member,
        heartbeat,
        keys,
    })
}
