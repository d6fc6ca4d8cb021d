//! Starts a MinIO cluster of six nodes, with four data shards and two parity shards.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use super::{Processes, ports, s3, until};
use crate::small::CLIENTS;

const NODES: usize = 6;
const KEY: (&str, &str) = ("bench", "bench-secret");

pub(super) async fn up(minio: &Path, directory: &Path) -> Result<(Processes, s3::Clients)> {
    std::fs::create_dir_all(directory)?;
    let directory = directory.canonicalize()?;
    let ports: [u16; NODES] = ports()?;
    let drives = ports.map(|port| format!("http://127.0.0.1:{port}{}/{port}", directory.display()));
    let mut processes = Processes::default();
    for port in ports {
        let mut command = Command::new(minio);
        command
            .args(["server", "--address", &format!("127.0.0.1:{port}")])
            .args(&drives)
            .env("HOME", &directory);
        command.envs([
            ("MINIO_UPDATE", "off"),
            ("MINIO_BROWSER", "off"),
            ("MINIO_CI_CD", "1"),
            ("MINIO_STORAGE_CLASS_STANDARD", "EC:2"),
            ("MINIO_ROOT_USER", KEY.0),
            ("MINIO_ROOT_PASSWORD", KEY.1),
        ]);
        processes.start(&mut command, &directory.join(format!("{port}.log")))?;
    }
    let admin = wmall_tests::s3::S3 {
        address: format!("127.0.0.1:{}", ports[0]),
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
    let clients = (0..CLIENTS).map(|client| s3::client(ports[client % NODES], "us-east-1", KEY));
    Ok((processes, clients.collect::<Result<_>>()?))
}
