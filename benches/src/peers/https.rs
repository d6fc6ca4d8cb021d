//! A certificate for the S3 servers, and clients that trust it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::Result;
use object_store::{Certificate, ClientOptions};

use super::{retry_until_ok, run_to_end, s3};
use crate::machine;
use crate::store::small::CLIENT_COUNT;

/// The access key of the other stores.
pub(crate) const ACCESS_KEY: (&str, &str) = ("bench", "bench-secret");
const REGION: &str = "us-east-1";

/// The paths of a self-signed certificate and its key. The files have the names that MinIO expects.
pub(crate) struct TlsCertificateFiles {
    pub(crate) directory: PathBuf,
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
}

impl TlsCertificateFiles {
    pub(crate) fn create(directory: &Path) -> Result<Self> {
        std::fs::create_dir_all(directory)?;
        let directory = directory.canonicalize()?;
        let certificate = directory.join("public.crt");
        let key = directory.join("private.key");

        let certified =
            rcgen::generate_simple_self_signed([machine::benchmark_ip_address().to_string()])?;
        std::fs::write(&certificate, certified.cert.pem())?;
        std::fs::write(&key, certified.signing_key.serialize_pem())?;
        Ok(Self {
            directory,
            certificate,
            key,
        })
    }

    pub(crate) fn clients(&self, port: u16, key: (&str, &str)) -> Result<s3::Clients> {
        let options = ClientOptions::new()
            .with_root_certificate(Certificate::from_pem(&std::fs::read(&self.certificate)?)?)
            .with_no_system_certificates(true);
        let builder = s3::s3_client_builder(REGION, key)
            .with_client_options(options)
            .with_endpoint(url(port));

        (0..CLIENT_COUNT)
            .map(|_| Ok(Arc::new(builder.clone().build()?)))
            .collect()
    }

    /// Creates the bucket in another store, as soon as that store has started.
    pub(crate) async fn create_bucket(&self, port: u16) -> Result<()> {
        retry_until_ok(|| async {
            let mut curl = Command::new("curl");
            curl.args([
                "-fsS",
                "-X",
                "PUT",
                "-H",
                "x-amz-content-sha256: UNSIGNED-PAYLOAD",
            ])
            .args(["--aws-sigv4", &format!("aws:amz:{REGION}:s3")])
            .args(["--user", &format!("{}:{}", ACCESS_KEY.0, ACCESS_KEY.1)])
            .arg("--cacert")
            .arg(&self.certificate);
            run_to_end(curl.arg(format!("{}/{}", url(port), s3::BUCKET)))
        })
        .await
    }
}

pub(crate) fn url(port: u16) -> String {
    format!(
        "https://{}",
        SocketAddr::new(machine::benchmark_ip_address(), port)
    )
}
