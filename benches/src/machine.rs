//! The conditions under which the store is measured.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result};

/// Returns the address that `isolated.sh` has set up, or else loopback.
pub(crate) fn benchmark_ip_address() -> IpAddr {
    let isolated = std::env::var("WMALL_BENCH_IP")
        .ok()
        .and_then(|ip| ip.parse().ok());
    isolated.unwrap_or(Ipv4Addr::LOCALHOST.into())
}

pub(crate) fn empty_page_cache() -> Result<()> {
    rustix::fs::sync();
    std::fs::write("/proc/sys/vm/drop_caches", "3")
        .context("cannot empty the page cache; run this benchmark as root")
}

/// Fetches a node's Prometheus metrics from its `ops` endpoint.
pub(crate) async fn fetch_metrics(ops: SocketAddr) -> Result<String> {
    let http = reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .timeout(Duration::from_secs(10))
        .build()?;
    let response = http.get(format!("http://{ops}/metrics")).send().await?;
    Ok(response.text().await?)
}
