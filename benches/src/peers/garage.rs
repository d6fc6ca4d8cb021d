//! Starts a Garage cluster with three replicas and fsync on a simulated network.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{Processes, retry_until_ok, s3, version};

const NODES: usize = 3;

/// Where a node runs.
pub(crate) struct Node {
    pub(crate) site: usize,
    pub(crate) rpc: String,
    pub(crate) s3: u16,
}

impl Node {
    fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        wmall_tests::wan::run_at_site(self.site, work)
    }
}

/// Starts a cluster with a bucket, and returns an access key. Nodes after the third store nothing.
pub(crate) async fn start(
    garage: &Path,
    directory: &Path,
    nodes: &[Node],
) -> Result<(Processes, (String, String))> {
    let mut processes = Processes::default();
    for (node, place) in nodes.iter().enumerate() {
        let home = directory.join(node.to_string());
        std::fs::create_dir_all(&home)?;
        std::fs::write(home.join("garage.toml"), config(place))?;
        let mut command = Command::new(garage);
        command
            .args(["-c", "garage.toml", "server"])
            .current_dir(&home);
        place.run(|| processes.start(&mut command, &directory.join(format!("{node}.log"))))?;
    }

    let on = |node: usize, arguments: &str| {
        let home = directory.join(node.to_string());
        let arguments: Vec<String> = arguments.split_whitespace().map(str::to_owned).collect();
        async move {
            let mut command = Command::new(garage);
            let output = nodes[node].run(|| {
                command
                    .args(["-c", "garage.toml"])
                    .args(&arguments)
                    .current_dir(home)
                    .output()
            })?;
            let error = String::from_utf8_lossy(&output.stderr);
            ensure!(
                output.status.success(),
                "garage {}: {error}",
                arguments.join(" ")
            );
            Ok(String::from_utf8(output.stdout)?)
        }
    };

    retry_until_ok(|| on(0, "status")).await?;
    for (node, Node { site, rpc, .. }) in nodes.iter().enumerate() {
        let id = retry_until_ok(|| on(node, "node id -q")).await?;
        let key = id
            .split('@')
            .next()
            .context("the node printed no ID")?
            .trim()
            .to_owned();
        if node > 0 {
            retry_until_ok(|| on(0, &format!("node connect {key}@{rpc}"))).await?;
        }

        let role = if node < NODES { "-c 20G" } else { "--gateway" };
        retry_until_ok(|| on(0, &format!("layout assign -z site-{site} {role} {key}"))).await?;
    }
    on(0, "layout apply --version 1").await?;

    let key = retry_until_ok(|| on(0, "key create bench")).await?;
    let field = |label: &str| {
        let line = key.lines().find_map(|line| line.trim().strip_prefix(label));
        line.map(|value| value.trim().to_owned())
            .with_context(|| format!("no {label} in {key}"))
    };
    let id = field("Key ID:")?;
    let secret = field("Secret key:")?;

    retry_until_ok(|| on(0, &format!("bucket create {}", s3::BUCKET))).await?;
    on(
        0,
        &format!(
            "bucket allow --read --write --owner {} --key {id}",
            s3::BUCKET
        ),
    )
    .await?;

    // Garage writes a response's header and body separately. With Nagle's algorithm, the body of a small get waits
    // 40 ms for the client's delayed acknowledgement.
    processes.disable_nagle()?;
    Ok((processes, (id, secret)))
}

/// Returns Garage's version. The conda-forge build reports only a commit, so the version in its
/// package record takes precedence.
pub(crate) fn installed_version(garage: &Path) -> Result<String> {
    let records = garage
        .parent()
        .into_iter()
        .flat_map(|bin| std::fs::read_dir(bin.join("../conda-meta")));
    // `garage-2.2.0-BUILD.json`
    let packaged = records.flatten().flatten().find_map(|record| {
        Some(
            record
                .file_name()
                .to_str()?
                .strip_prefix("garage-")?
                .split('-')
                .next()?
                .to_owned(),
        )
    });

    // `garage cargo:2.2.0 [features: …]`
    let printed = version(garage, "--version")?;
    let printed = printed
        .split_whitespace()
        .nth(1)
        .unwrap_or("(unknown version)")
        .trim_start_matches("cargo:");
    Ok(packaged.unwrap_or_else(|| printed.into()))
}

fn config(Node { rpc, s3, .. }: &Node) -> String {
    let secret = "17".repeat(32);
    format!(
        r#"
metadata_dir = "meta"
data_dir = "data"
db_engine = "lmdb"
metadata_fsync = true
data_fsync = true
replication_factor = {NODES}
rpc_bind_addr = "{rpc}"
rpc_public_addr = "{rpc}"
rpc_secret = "{secret}"

[s3_api]
s3_region = "garage"
api_bind_addr = "127.0.0.1:{s3}"
"#
    )
}
