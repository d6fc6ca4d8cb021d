//! Benchmarks SeaweedFS (a master, three volume servers and a filer) through S3 and through its native HTTP
//! API.

use std::collections::HashMap;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, ensure};
use reqwest::Client;

use super::{Processes, add, ports, s3, until, version};
use crate::report::Report;
use crate::small::{self, CLIENTS, SIZE};

/// Replication setting: copies on two more servers in the same rack, three in total.
const COPIES: &str = "002";

/// Access key and secret of the S3 gateway, which listens only on the loopback address.
const CREDENTIALS: (&str, &str) = ("bench", "bench");

/// A running SeaweedFS, which is killed on drop.
struct Seaweed<'a> {
    weed: &'a Path,
    directory: &'a Path,
    processes: Processes,
    /// HTTP and gRPC ports of the master.
    master: [u16; 2],
}

fn address([port, grpc]: [u16; 2]) -> String {
    format!("127.0.0.1:{port}.{grpc}")
}

impl<'a> Seaweed<'a> {
    /// Starts a master and three volume servers, and returns a client for their native API.
    async fn up(weed: &'a Path, directory: &'a Path, fsync: bool) -> Result<(Self, NativeClient)> {
        let mut cluster = Self {
            weed,
            directory,
            processes: Processes::default(),
            master: ports()?,
        };
        let copies = format!("-defaultReplication={COPIES}");
        cluster.start(
            "master",
            cluster.master,
            &["-mdir=.", &copies, "-volumeSizeLimitMB=1024"],
        )?;
        let master = format!("-master={}", address(cluster.master));
        for server in 1..=3 {
            cluster.start(
                &format!("volume-{server}"),
                ports()?,
                &["-dir=.", "-max=30", &master],
            )?;
        }
        let client = NativeClient {
            master: cluster.master[0],
            fsync,
            client: Client::new(),
            files: Arc::default(),
        };
        until(|| client.assign())
            .await
            .context("no volume server has joined")?;
        Ok((cluster, client))
    }

    fn start(&mut self, role: &str, [port, grpc]: [u16; 2], arguments: &[&str]) -> Result<()> {
        let home = self.directory.join(role);
        std::fs::create_dir_all(&home)?;
        let mut command = Command::new(self.weed);
        command
            .arg(role.split('-').next().unwrap_or(role))
            .args(arguments)
            .current_dir(&home);
        command.args([format!("-port={port}"), format!("-port.grpc={grpc}")]);
        command
            .env("AWS_ACCESS_KEY_ID", CREDENTIALS.0)
            .env("AWS_SECRET_ACCESS_KEY", CREDENTIALS.1);
        // The S3 gateway takes only a bind address, not `-ip`.
        command.arg(if role == "s3" {
            "-ip.bind=127.0.0.1"
        } else {
            "-ip=127.0.0.1"
        });
        self.processes
            .start(&mut command, &self.directory.join(format!("{role}.log")))
    }
}

pub(super) async fn run(
    weed: &Path,
    directory: &Path,
    fsync: bool,
    report: &mut Report,
) -> Result<()> {
    let name = format!(
        "{}, {}",
        short_version(weed)?,
        if fsync { "fsync" } else { "no fsync" }
    );
    let (_processes, clients, native) = with_s3(weed, directory, fsync).await?;
    s3::run(&clients, &format!("{name}, S3"), report).await?;
    let small =
        small::measure(&vec![native; CLIENTS], NativeClient::put, NativeClient::get).await?;
    add(report, &format!("{name}, native HTTP"), &small);
    Ok(())
}

/// Starts a cluster with an S3 gateway and a bucket, and returns its clients.
pub(super) async fn with_s3(
    weed: &Path,
    directory: &Path,
    fsync: bool,
) -> Result<(Processes, s3::Clients, NativeClient)> {
    let (mut cluster, native) = Seaweed::up(weed, directory, fsync).await?;
    let (master, filer, gateway) = (address(cluster.master), ports()?, ports()?);
    cluster.start("filer", filer, &[&format!("-master={master}")])?;
    cluster.start("s3", gateway, &[&format!("-filer={}", address(filer))])?;
    let shell = async |command: String| run_in_shell(weed, &master, &command);
    until(|| shell(format!("s3.bucket.create -name {}", s3::BUCKET))).await?;
    if fsync {
        shell(format!(
            "fs.configure -locationPrefix=/buckets/{} -fsync -apply",
            s3::BUCKET
        ))
        .await?;
    }
    let clients: Vec<_> = (0..CLIENTS)
        .map(|_| s3::client(gateway[0], "us-east-1", CREDENTIALS))
        .collect::<Result<_>>()?;
    Ok((cluster.processes, clients, native))
}

/// Returns the puts and gets per second of the native API with fsync, after a warm-up.
pub(super) async fn native(weed: &Path, directory: &Path, files: usize) -> Result<[f64; 2]> {
    let (_cluster, client) = Seaweed::up(weed, directory, true).await?;
    let clients = vec![client; CLIENTS];
    // A new master rejects some requests while it creates its volumes.
    until(|| small::each(&clients, "warm", (32 * CLIENTS, files), NativeClient::put)).await?;
    let puts = small::each(&clients, "file", (files, files), NativeClient::put).await?;
    let gets = small::each(&clients, "file", (files, files), NativeClient::get).await?;
    Ok([puts.per_second, gets.per_second])
}

fn short_version(weed: &Path) -> Result<String> {
    let line = version(weed, "version")?;
    // `version 30GB 4.18 …`
    let number = line.split_whitespace().find(|word| word.contains('.'));
    Ok(format!(
        "SeaweedFS {}",
        number.unwrap_or("(unknown version)")
    ))
}

fn run_in_shell(weed: &Path, master: &str, command: &str) -> Result<()> {
    let mut shell = Command::new(weed)
        .args(["shell", &format!("-master={master}")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    shell
        .stdin
        .take()
        .context("no stdin")?
        .write_all(format!("{command}\n").as_bytes())?;
    let output = shell.wait_with_output()?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned()
        + &String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success() && !said.contains("error:"),
        "{command}: {said}"
    );
    Ok(())
}

/// A client for the native HTTP API: the master assigns a URL, and the file is uploaded to it.
#[derive(Clone)]
pub(super) struct NativeClient {
    master: u16,
    fsync: bool,
    client: Client,
    /// URL of each uploaded file, by name.
    files: Arc<Mutex<HashMap<String, String>>>,
}

impl NativeClient {
    async fn assign(&self) -> Result<String> {
        let url = format!("http://127.0.0.1:{}/dir/assign", self.master);
        let answer = self.client.get(url).send().await?.bytes().await?;
        let answer: serde_json::Value = serde_json::from_slice(&answer)?;
        let part = |key: &str| {
            answer[key]
                .as_str()
                .with_context(|| format!("the master assigned no location: {answer}"))
        };
        Ok(format!("http://{}/{}", part("url")?, part("fid")?))
    }

    async fn put(self, name: String) -> Result<()> {
        let place = self.assign().await?;
        let url = format!("{place}{}", if self.fsync { "?fsync=true" } else { "" });
        let form = "application/octet-stream";
        let put = self
            .client
            .put(url)
            .header("content-type", form)
            .body(small::content(&name));
        let answer = put.send().await?;
        ensure!(
            answer.status().is_success(),
            "{}: {}",
            place,
            answer.text().await?
        );
        if let Ok(mut files) = self.files.lock() {
            files.insert(name, place);
        }
        Ok(())
    }

    async fn get(self, name: String) -> Result<()> {
        let place = self
            .files
            .lock()
            .ok()
            .and_then(|files| files.get(&name).cloned());
        let answer = self
            .client
            .get(place.context("the file was never uploaded")?)
            .send()
            .await?;
        ensure!(
            answer.bytes().await?.len() == SIZE,
            "the downloaded file has the wrong length"
        );
        Ok(())
    }
}
