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

pub(super) async fn run(weed: &Path, folder: &Path, fsync: bool, report: &mut Report) -> Result<()> {
    let name = format!("{}, {}", short_version(weed)?, if fsync { "fsync" } else { "no fsync" });
    let mut processes = Processes::default();
    let [master, master_grpc, filer, filer_grpc, s3_port, s3_grpc] = ports()?;
    let at = |port: u16, grpc: u16| format!("127.0.0.1:{port}.{grpc}");
    let mut start = |role: &str, arguments: &[String]| -> Result<()> {
        let home = folder.join(role);
        std::fs::create_dir_all(&home)?;
        let mut command = Command::new(weed);
        command.arg(role.split('-').next().unwrap_or(role)).args(arguments).current_dir(&home);
        // The S3 gateway takes only a bind address, not `-ip`.
        let address = if role == "s3" { "-ip.bind=127.0.0.1" } else { "-ip=127.0.0.1" };
        processes.start(command.arg(address), &folder.join(format!("{role}.log")))
    };
    start(
        "master",
        &[
            format!("-port={master}"),
            format!("-port.grpc={master_grpc}"),
            "-mdir=.".into(),
            format!("-defaultReplication={COPIES}"),
            "-volumeSizeLimitMB=1024".into(),
        ],
    )?;
    for server in 1..=3 {
        let [port, grpc] = ports()?;
        start(
            &format!("volume-{server}"),
            &[
                format!("-port={port}"),
                format!("-port.grpc={grpc}"),
                "-dir=.".into(),
                "-max=30".into(),
                format!("-master={}", at(master, master_grpc)),
            ],
        )?;
    }
    start(
        "filer",
        &[
            format!("-port={filer}"),
            format!("-port.grpc={filer_grpc}"),
            format!("-master={}", at(master, master_grpc)),
        ],
    )?;
    start(
        "s3",
        &[
            format!("-port={s3_port}"),
            format!("-port.grpc={s3_grpc}"),
            format!("-filer={}", at(filer, filer_grpc)),
        ],
    )?;
    let own = NativeClient { master, fsync, client: Client::new(), files: Arc::default() };
    until(|| own.assign()).await.context("no volume server has joined")?;
    let shell = |command: String| {
        let master = at(master, master_grpc);
        async move { run_in_shell(weed, &master, &command) }
    };
    until(|| shell(format!("s3.bucket.create -name {}", s3::BUCKET))).await?;
    if fsync {
        shell(format!("fs.configure -locationPrefix=/buckets/{} -fsync -apply", s3::BUCKET)).await?;
    }
    let clients: Vec<_> =
        (0..CLIENTS).map(|_| s3::client(s3_port, "us-east-1", ("any", "any"))).collect::<Result<_>>()?;
    s3::run(&clients, &format!("{name}, S3"), report).await?;
    let clients = vec![own; CLIENTS];
    let small = small::measure(&clients, |own, name| own.put(name), |own, name| own.get(name)).await?;
    add(report, &format!("{name}, native HTTP"), &small);
    Ok(())
}

fn short_version(weed: &Path) -> Result<String> {
    let line = version(weed, "version")?;
    // `version 8000GB 4.48 …`
    let number = line.split_whitespace().find(|word| word.contains('.'));
    Ok(format!("SeaweedFS {}", number.unwrap_or("(unknown version)")))
}

fn run_in_shell(weed: &Path, master: &str, command: &str) -> Result<()> {
    let mut shell = Command::new(weed)
        .args(["shell", &format!("-master={master}")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    shell.stdin.take().context("no stdin")?.write_all(format!("{command}\n").as_bytes())?;
    let output = shell.wait_with_output()?;
    let said =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() && !said.contains("error:"), "{command}: {said}");
    Ok(())
}

/// A client for the native HTTP API: the master assigns a URL, and the file is uploaded to it.
#[derive(Clone)]
struct NativeClient {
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
            answer[key].as_str().with_context(|| format!("the master assigned no location: {answer}"))
        };
        Ok(format!("http://{}/{}", part("url")?, part("fid")?))
    }

    async fn put(self, name: String) -> Result<()> {
        let place = self.assign().await?;
        let url = format!("{place}{}", if self.fsync { "?fsync=true" } else { "" });
        let form = "application/octet-stream";
        let put = self.client.put(url).header("content-type", form).body(small::content(&name));
        let answer = put.send().await?;
        ensure!(answer.status().is_success(), "{}: {}", place, answer.text().await?);
        if let Ok(mut files) = self.files.lock() {
            files.insert(name, place);
        }
        Ok(())
    }

    async fn get(self, name: String) -> Result<()> {
        let place = self.files.lock().ok().and_then(|files| files.get(&name).cloned());
        let answer = self.client.get(place.context("the file was never uploaded")?).send().await?;
        ensure!(answer.bytes().await?.len() == SIZE, "the downloaded file has the wrong length");
        Ok(())
    }
}
