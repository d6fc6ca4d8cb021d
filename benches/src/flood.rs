//! Measures the throughput of honest clients during a flood of hostile datagrams. The flood is generated on
//! the same cores, so part of the slowdown is the cost of generating it.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use wmall_devnet::{Devnet, NodeKind};
use wmall_tests::flood::Flood;

use crate::small;

/// Calls per second without and with the flood, and the flood's datagrams per second.
pub(crate) struct FloodResults {
    pub(crate) before: f64,
    pub(crate) during: f64,
    pub(crate) datagrams: f64,
}

pub(crate) async fn run(devnet: &Devnet) -> Result<FloodResults> {
    let mut udp: Vec<SocketAddr> = Vec::new();
    let mut tcp: Vec<SocketAddr> = Vec::new();
    for node in devnet.nodes() {
        udp.push(node.entry.address.to_bind());
        tcp.push(node.entry.ops);
        if let NodeKind::MetadataNode { join, .. } = node.entry.kind {
            udp.push(join.to_bind());
        }
    }

    let quiet = small::run(devnet, "quiet").await?;
    let flood = Flood::start(udp, tcp);
    let begun = std::time::Instant::now();
    tokio::time::sleep(Duration::from_millis(500)).await;
    let loud = small::run(devnet, "loud").await?;
    let datagrams = flood.sent_datagram_count() as f64 / begun.elapsed().as_secs_f64();
    tokio::task::block_in_place(|| drop(flood));

    // Combined rate of an equal mix of puts and gets (the harmonic mean).
    let both =
        |s: &small::SmallFileResults| 2.0 / (1.0 / s.puts.per_second + 1.0 / s.gets.per_second);
    Ok(FloodResults {
        before: both(&quiet),
        during: both(&loud),
        datagrams,
    })
}
