//! `wmall doctor`: checks this machine and its connection to the cluster, before a node is installed or when
//! one is slow. This module gathers the facts, and `checks.rs` evaluates them.

mod checks;

use std::fs::File;
use std::net::{TcpListener, UdpSocket};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit};
use wmall_proto::network::Link;
use wmall_runtime::clock::now_ms;
use wmall_runtime::volume;
use wmall_transport::Identity;

use crate::cmd::cluster::health::{chain_network_status, store_network_status};
use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::format_table;
use checks::{
    ClusterFacts, DiskFacts, MachineFacts, Verdict, evaluate_machine, evaluate_network_link,
};

pub(crate) use self::checks::Check;

/// Number of test writes that measure the disk, and the size of each in bytes.
const PROBE_WRITE_COUNT: usize = 32;
const PROBE_WRITE_BYTES: usize = 4096;
/// Timeout for external tools such as `timedatectl`.
const TOOL_TIMEOUT: Duration = Duration::from_secs(5);
/// Name of the temporary file that the test writes go to.
const DISK_PROBE_FILE_NAME: &str = ".wmall-doctor";

#[derive(Debug, clap::Args)]
pub(crate) struct DoctorArgs {
    /// Directory in which the node stores, or will store, its data. Its disk is tested.
    #[arg(long, default_value = ".", value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Configuration file of a node that will run on this machine. Also checks that the node's ports are free
    /// and its certificate is valid.
    #[arg(long, value_name = "FILE")]
    pub(crate) node: Option<PathBuf>,
}

pub(crate) async fn run(context: &Context, dir: &Path, node: Option<&Path>) -> Result<(), Failure> {
    let probe_dir = dir.to_path_buf();
    let disk = wmall_tasks::blocking(move || measure_disk(&probe_dir)).await;
    let disk = disk.map_err(|error| Failure::local("cannot measure the disk", &error))?;
    let path = dir.display();
    let disk = disk.map_err(|error| Failure::local(format!("cannot write to {path}"), &error))?;

    let sysctl = |name| {
        std::fs::read_to_string(format!("/proc/sys/net/core/{name}"))
            .ok()?
            .trim()
            .parse()
            .ok()
    };
    let cluster = probe_cluster(context).await;
    let node_identity = node.and_then(load_node_identity);
    let user_config = context.client_config().ok();
    let user_identity = user_config.and_then(|config| Identity::load(&config.identity_dir).ok());
    let identities = node_identity.iter().flatten().chain(&user_identity);
    let ca_ends_ms = identities.map(Identity::ca_ends_ms).min();

    let facts = MachineFacts {
        has_avx2: has_avx2(),
        open_file_limit: getrlimit(Resource::Nofile).maximum,
        receive_buffer: sysctl("rmem_max"),
        send_buffer: sysctl("wmem_max"),
        is_clock_synchronized: is_clock_synchronized().await,
        disk,
        ports: node.map(probe_ports).transpose()?.unwrap_or_default(),
        certificate_validity: node_identity
            .map(|loaded| loaded.map(|own| own.peer().remaining(now_ms()))),
        ca_validity: ca_ends_ms.map(|at| Duration::from_millis(at.saturating_sub(now_ms()))),
        cluster,
    };

    let mut checks = evaluate_machine(&facts);
    let is_connected = matches!(facts.cluster, Some(Ok(_)));
    checks.extend(
        fetch_network_links(context, is_connected)
            .await?
            .iter()
            .map(evaluate_network_link),
    );

    context
        .format
        .print(&checks, |checks| checks_table(checks))?;
    let problem_count = checks
        .iter()
        .filter(|check| check.verdict > Verdict::Fine)
        .count();
    match checks.iter().map(|check| check.verdict).max() {
        Some(worst) if worst > Verdict::Fine => {
            Err(Failure::unhealthy(worst == Verdict::Wrong, problem_count))
        }
        _ => Ok(()),
    }
}

/// Returns the network links to check: from this machine to each metadata node, between the store's
/// sites, and between the chain's sites. The first two kinds are left out if `has_store` is false.
async fn fetch_network_links(context: &Context, has_store: bool) -> Result<Vec<Link>, Failure> {
    let mut links = Vec::new();
    if has_store {
        let store = context.connect().await?;
        for (to, path) in store.paths().await {
            links.push(Link {
                from: "this machine".into(),
                to: to.to_string(),
                path,
            });
        }

        let network = store_network_status(&store, &store.status().await?).await?;
        links.extend(network.between_sites().into_iter().cloned());
        store.close().await;
    }

    links.extend(
        chain_network_status(context)
            .await
            .between_sites()
            .into_iter()
            .cloned(),
    );
    Ok(links)
}

fn checks_table(checks: &[Check]) -> String {
    let row = |check: &Check| {
        vec![
            check.verdict.as_str().to_string(),
            check.what.to_string(),
            check.found.clone(),
            check.advice.unwrap_or_default().to_string(),
        ]
    };
    format_table(&["", "what", "found", "try"], checks.iter().map(row))
}

#[cfg(target_arch = "x86_64")]
fn has_avx2() -> bool {
    std::arch::is_x86_feature_detected!("avx2")
}

/// Returns true: AVX2 exists only on x86-64, and other processors have the instructions that hashing needs.
#[cfg(not(target_arch = "x86_64"))]
fn has_avx2() -> bool {
    true
}

/// Measures the disk by writing and syncing a few blocks, as a small upload does.
fn measure_disk(dir: &Path) -> std::io::Result<DiskFacts> {
    let path = dir.join(DISK_PROBE_FILE_NAME);
    let times = File::create(&path).and_then(|file| {
        let mut times = Vec::with_capacity(PROBE_WRITE_COUNT);
        for number in 0..PROBE_WRITE_COUNT {
            let started = Instant::now();
            file.write_all_at(
                &[number as u8; PROBE_WRITE_BYTES],
                (number * PROBE_WRITE_BYTES) as u64,
            )?;
            file.sync_data()?;
            times.push(started.elapsed());
        }

        times.sort_unstable();
        Ok(times)
    });

    // Remove the probe file even if a write failed, but report the write error first.
    let removed = std::fs::remove_file(&path);
    let times = times?;
    removed?;

    let free = volume::free_bytes(dir)?;
    let size = volume::size(dir)?;
    let kind = rustix::fs::statfs(dir)?.f_type as u64;
    Ok(DiskFacts {
        sync_latency: times[PROBE_WRITE_COUNT / 2],
        free,
        size,
        fs_type: kind,
    })
}

/// Returns each listen address in a node's configuration, and whether it can be bound.
fn probe_ports(config: &Path) -> Result<Vec<(String, bool)>, Failure> {
    let text = std::fs::read_to_string(config);
    let text =
        text.map_err(|error| Failure::local(format!("cannot read {}", config.display()), &error))?;
    let config: toml::Table = text
        .parse()
        .map_err(|error| Failure::local("cannot parse the node's configuration", &error))?;

    // Top-level addresses carry QUIC (UDP). Addresses inside sections carry HTTP (TCP).
    let udp_addresses = [config.get("listen"), config.get("join_listen")]
        .into_iter()
        .flatten();
    let udp_ports = udp_addresses
        .filter_map(toml::Value::as_str)
        .map(|at| (at.to_string(), UdpSocket::bind(at).is_ok()));

    let sections = config
        .values()
        .filter_map(|section| section.get("listen")?.as_str());
    let tcp_ports = sections.map(|at| (at.to_string(), TcpListener::bind(at).is_ok()));

    Ok(udp_ports.chain(tcp_ports).collect())
}

/// Returns the identity of the node that `config` describes. Returns `None` if
/// the node has no certificate, as is the case for a validator.
fn load_node_identity(config: &Path) -> Option<Result<Identity, String>> {
    let table: toml::Table = std::fs::read_to_string(config).ok()?.parse().ok()?;
    let is_configured = table.contains_key("identity_dir");
    let dir_name = table
        .get("identity_dir")
        .and_then(toml::Value::as_str)
        .unwrap_or("identity");
    let identity_dir = config.parent()?.join(dir_name);

    let identity = Identity::load(&identity_dir).map_err(|error| error.to_string());
    (is_configured || identity_dir.exists()).then_some(identity)
}

/// Returns whether NTP keeps the clock synchronized, or `None` if `timedatectl` cannot tell.
async fn is_clock_synchronized() -> Option<bool> {
    let mut command = tokio::process::Command::new("timedatectl");
    command
        .args(["show", "--property=NTPSynchronized", "--value"])
        .kill_on_drop(true);
    let output = tokio::time::timeout(TOOL_TIMEOUT, command.output())
        .await
        .ok()?
        .ok()?;
    match String::from_utf8_lossy(&output.stdout).trim() {
        "yes" => Some(true),
        "no" => Some(false),
        _ => None,
    }
}

/// Connects to the cluster and gathers facts about it. If the client configuration cannot be
/// loaded, returns an error when `--config` was given, and `None` otherwise.
async fn probe_cluster(context: &Context) -> Option<Result<ClusterFacts, String>> {
    let config = match context.client_config() {
        Ok(config) => config,
        Err(why) => {
            return context
                .config
                .is_some()
                .then(|| Err(why.reason().to_string()));
        }
    };
    let certificate = match Identity::load(&config.identity_dir) {
        Ok(identity) => identity.peer().remaining(now_ms()),
        Err(error) => return Some(Err(error.to_string())),
    };

    let probe = async {
        let store = context.connect().await?;
        let sent_ms = now_ms();
        let status = store.status().await;
        let received_ms = now_ms();
        store.close().await;

        let status = status?;
        // The cluster read its clock at some point between `sent_ms` and `received_ms`. The clock
        // skew is therefore how far the cluster's time lies outside that interval.
        let off_ms = sent_ms
            .saturating_sub(status.now_ms)
            .max(status.now_ms.saturating_sub(received_ms));
        Ok::<_, Failure>((status, off_ms))
    };

    let facts = probe.await.map(|(status, off_ms)| {
        let members = status
            .members
            .iter()
            .filter_map(|member| member.release.as_ref());
        let releases = status
            .nodes
            .iter()
            .filter_map(|node| node.release.as_ref())
            .chain(members);
        let releases = releases.map(|release| release.version.clone()).collect();
        ClusterFacts {
            clock_skew_ms: off_ms,
            certificate_validity: certificate,
            releases,
        }
    });
    Some(facts.map_err(|why| why.reason().to_string()))
}
