//! Starts MinIO as six processes with TLS, with four data shards and two parity shards.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::https::{ACCESS_KEY, TlsCertificateFiles, url};
use super::{Processes, free_ports};

/// Returns the processes, and the S3 port of the first.
pub(crate) fn start_cluster(
    directory: &Path,
    https: &TlsCertificateFiles,
) -> Result<(Processes, u16)> {
    let ports: [u16; 6] = free_ports()?;
    let drives = ports.map(|port| format!("{}{}/drive-{port}", url(port), directory.display()));

    let mut processes = Processes::default();
    for port in ports {
        let mut command = Command::new("minio");
        command
            .args(["server", "--address", &format!(":{port}"), "--certs-dir"])
            .arg(&https.directory)
            .args(&drives);
        command.env("HOME", directory).envs([
            ("MINIO_UPDATE", "off"),
            ("MINIO_BROWSER", "off"),
            ("MINIO_CI_CD", "1"),
            ("MINIO_STORAGE_CLASS_STANDARD", "EC:2"),
            ("MINIO_ROOT_USER", ACCESS_KEY.0),
            ("MINIO_ROOT_PASSWORD", ACCESS_KEY.1),
        ]);
        processes.start(&mut command, &directory.join(format!("{port}.log")))?;
    }

    Ok((processes, ports[0]))
}
