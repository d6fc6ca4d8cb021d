//! Benchmarks SeaweedFS (a master and three volume servers) through its native HTTP API, with fsync.

use std::collections::HashMap;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, ensure};
use reqwest::Client;

use super::{Processes, free_ports, retry_until_ok};
use crate::small::{self, CLIENT_COUNT, FILE_BYTES};

/// Replication setting: copies on two more servers in the same rack, three in total.
const REPLICATION: &str = "002";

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
    async fn up(weed: &'a Path, directory: &'a Path) -> Result<(Self, NativeClient)> {
        let mut cluster = Self {
            weed,
            directory,
            processes: Processes::default(),
            master: free_ports()?,
        };

        let copies = format!("-defaultReplication={REPLICATION}");
        cluster.start(
            "master",
            cluster.master,
            &["-mdir=.", &copies, "-volumeSizeLimitMB=1024"],
        )?;

        let master = format!("-master={}", address(cluster.master));
        for server in 1..=3 {
            cluster.start(
                &format!("volume-{server}"),
                free_ports()?,
                &["-dir=.", "-max=30", &master],
            )?;
        }

        let client = NativeClient {
            master: cluster.master[0],
            client: Client::new(),
            files: Arc::default(),
        };
        retry_until_ok(|| client.request_upload_url())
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
        command.arg("-ip=127.0.0.1");
        self.processes
            .start(&mut command, &self.directory.join(format!("{role}.log")))
    }
}

/// Returns the puts and gets per second of the native API with fsync, after a warm-up.
pub(super) async fn measure_native_api(
    weed: &Path,
    directory: &Path,
    files: usize,
) -> Result<[f64; 2]> {
    let (_cluster, client) = Seaweed::up(weed, directory).await?;
    let clients = vec![client; CLIENT_COUNT];
    // A new master rejects some requests while it creates its volumes.
    retry_until_ok(|| {
        small::time_calls(
            &clients,
            "warm",
            32 * CLIENT_COUNT,
            files,
            NativeClient::put,
        )
    })
    .await?;

    let puts = small::time_calls(&clients, "file", files, files, NativeClient::put).await?;
    let gets = small::time_calls(&clients, "file", files, files, NativeClient::get).await?;
    Ok([puts.per_second, gets.per_second])
}

/// A client for the native HTTP API: the master assigns a URL, and the file is uploaded to it.
#[derive(Clone)]
pub(super) struct NativeClient {
    master: u16,
    client: Client,
    /// URL of each uploaded file, by name.
    files: Arc<Mutex<HashMap<String, String>>>,
}

impl NativeClient {
    async fn request_upload_url(&self) -> Result<String> {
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
        let place = self.request_upload_url().await?;
        let url = format!("{place}?fsync=true");
        let content_type = "application/octet-stream";
        let put = self
            .client
            .put(url)
            .header("content-type", content_type)
            .body(small::generate_file_content(&name));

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
            answer.bytes().await?.len() == FILE_BYTES,
            "the downloaded file has the wrong length"
        );
        Ok(())
    }
}
