//! Benchmarks a three-node Garage cluster through its S3 API.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::{Processes, ports, s3, until, version};
use crate::report::Report;
use crate::small::CLIENTS;

const NODES: usize = 3;

pub(super) async fn run(garage: &Path, folder: &Path, fsync: bool, report: &mut Report) -> Result<()> {
    let name = format!("Garage {}, {}, S3", release(garage)?, if fsync { "fsync" } else { "no fsync" });
    let (_processes, clients) = up(garage, folder, fsync).await?;
    s3::run(&clients, &name, report).await
}

/// Starts a cluster with a bucket, and returns its clients.
pub(super) async fn up(garage: &Path, folder: &Path, fsync: bool) -> Result<(Processes, s3::Clients)> {
    let mut processes = Processes::default();
    let (rpc, s3_ports): ([u16; NODES], [u16; NODES]) = (ports()?, ports()?);
    for node in 0..NODES {
        let home = folder.join(node.to_string());
        std::fs::create_dir_all(&home)?;
        std::fs::write(home.join("garage.toml"), config((rpc[node], s3_ports[node]), fsync))?;
        let mut command = Command::new(garage);
        command.args(["-c", "garage.toml", "server"]).current_dir(&home);
        processes.start(&mut command, &folder.join(format!("{node}.log")))?;
    }
    let on = |node: usize, arguments: &str| {
        let home = folder.join(node.to_string());
        let arguments: Vec<String> = arguments.split_whitespace().map(str::to_owned).collect();
        async move {
            let mut command = Command::new(garage);
            let output = command.args(["-c", "garage.toml"]).args(&arguments).current_dir(home).output()?;
            let error = String::from_utf8_lossy(&output.stderr);
            ensure!(output.status.success(), "garage {}: {error}", arguments.join(" "));
            Ok(String::from_utf8(output.stdout)?)
        }
    };
    until(|| on(0, "status")).await?;
    for (node, port) in rpc.iter().enumerate() {
        let id = until(|| on(node, "node id -q")).await?;
        let key = id.split('@').next().context("the node printed no ID")?.trim().to_owned();
        if node > 0 {
            until(|| on(0, &format!("node connect {key}@127.0.0.1:{port}"))).await?;
        }
        until(|| on(0, &format!("layout assign -z here -c 20G {key}"))).await?;
    }
    on(0, "layout apply --version 1").await?;
    let key = until(|| on(0, "key create bench")).await?;
    let field = |label: &str| {
        let line = key.lines().find_map(|line| line.trim().strip_prefix(label));
        line.map(|value| value.trim().to_owned()).with_context(|| format!("no {label} in {key}"))
    };
    let (id, secret) = (field("Key ID:")?, field("Secret key:")?);
    until(|| on(0, &format!("bucket create {}", s3::BUCKET))).await?;
    on(0, &format!("bucket allow --read --write --owner {} --key {id}", s3::BUCKET)).await?;
    // Garage writes a response's header and body separately. With Nagle's algorithm, the body of a small get waits
    // 40 ms for the client's delayed acknowledgement.
    processes.disable_nagle()?;
    // Spread the clients over the nodes.
    let clients: Vec<_> = (0..CLIENTS)
        .map(|client| s3::client(s3_ports[client % NODES], "garage", (&id, &secret)))
        .collect::<Result<_>>()?;
    Ok((processes, clients))
}

/// Returns Garage's version. The conda-forge build reports only a commit, so its package record is read first.
fn release(garage: &Path) -> Result<String> {
    let records = garage.parent().into_iter().flat_map(|bin| std::fs::read_dir(bin.join("../conda-meta")));
    // `garage-2.2.0-BUILD.json`
    let packaged = records.flatten().flatten().find_map(|record| {
        Some(record.file_name().to_str()?.strip_prefix("garage-")?.split('-').next()?.to_owned())
    });
    // `garage cargo:2.2.0 [features: …]`
    let printed = version(garage, "--version")?;
    let printed =
        printed.split_whitespace().nth(1).unwrap_or("(unknown version)").trim_start_matches("cargo:");
    Ok(packaged.unwrap_or_else(|| printed.into()))
}

fn config((rpc, s3): (u16, u16), fsync: bool) -> String {
    let secret = "17".repeat(32);
    format!(
        r#"
metadata_dir = "meta"
data_dir = "data"
db_engine = "lmdb"
metadata_fsync = {fsync}
data_fsync = {fsync}
replication_factor = {NODES}
rpc_bind_addr = "127.0.0.1:{rpc}"
rpc_public_addr = "127.0.0.1:{rpc}"
rpc_secret = "{secret}"

[s3_api]
s3_region = "garage"
api_bind_addr = "127.0.0.1:{s3}"
"#
    )
}
