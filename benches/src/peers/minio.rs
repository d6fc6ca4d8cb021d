//! Starts MinIO on six drives, with four data shards and two parity shards. It is one process, because in a container MinIO
//! forms no cluster on loopback addresses.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use super::{Processes, ports, s3, until};
use crate::small::CLIENTS;

const KEY: (&str, &str) = ("bench", "bench-secret");

pub(super) async fn up(minio: &Path, directory: &Path) -> Result<(Processes, s3::Clients)> {
    std::fs::create_dir_all(directory)?;
    let directory = directory.canonicalize()?;
    let [port] = ports()?;
    let mut processes = Processes::default();
    let mut command = Command::new(minio);
    command
        .args(["server", "--address", &format!("127.0.0.1:{port}")])
        .arg(directory.join("drive-{1...6}"))
        .env("HOME", &directory);
    command.envs([
        ("MINIO_UPDATE", "off"),
        ("MINIO_BROWSER", "off"),
        ("MINIO_CI_CD", "1"),
        ("MINIO_STORAGE_CLASS_STANDARD", "EC:2"),
        ("MINIO_ROOT_USER", KEY.0),
        ("MINIO_ROOT_PASSWORD", KEY.1),
    ]);
    processes.start(&mut command, &directory.join("log"))?;
    let admin = wmall_tests::s3::S3 {
        address: format!("127.0.0.1:{port}"),
        key: Some((KEY.0.into(), KEY.1.into())),
        region: "us-east-1",
    };
    until(|| async {
        std::net::TcpStream::connect(&admin.address)?;
        let reply = admin.call(&format!("PUT /{}", s3::BUCKET));
        ensure!(matches!(reply.status, 200 | 409), "{}", reply.text());
        Ok(())
    })
    .await?;
    let clients = (0..CLIENTS).map(|_| s3::client(port, "us-east-1", KEY));
    Ok((processes, clients.collect::<Result<_>>()?))
}
