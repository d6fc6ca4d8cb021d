//! The options of `wmall serve`.

use std::net::SocketAddr;
use std::path::PathBuf;

use wmall_proto::Address;

#[derive(Debug, clap::Args)]
pub(crate) struct ServeArgs {
    /// Directory for the store's data, keys and configuration. It is created if it does not exist.
    pub(super) dir: PathBuf,
    /// Local address on which to serve S3. The dashboard takes the next port. [default: 127.0.0.1:9000]
    #[arg(long, value_name = "IP:PORT")]
    pub(super) listen: Option<SocketAddr>,
    /// Address at which other nodes and `wmall` reach this store. It also takes the next port, and its port plus
    /// 1000. [default: 127.0.0.1:7400]
    #[arg(long, value_name = "HOST:PORT")]
    pub(super) address: Option<Address>,
    /// PEM file with the certificate chain for HTTPS.
    #[arg(long, requires = "tls_key", value_name = "FILE")]
    pub(super) tls_certificate: Option<PathBuf>,
    /// PEM file with the private key for HTTPS.
    #[arg(long, requires = "tls_certificate", value_name = "FILE")]
    pub(super) tls_key: Option<PathBuf>,
    /// Serve S3 without TLS although --listen is not on loopback, for use behind a proxy that terminates TLS.
    #[arg(long)]
    pub(super) allow_plain_http: bool,
}
