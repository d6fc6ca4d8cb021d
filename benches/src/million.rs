//! Stores a million files on three data nodes, so that each holds a million pieces. Measures the nodes'
//! memory, and their restart time after a clean stop and after a kill during puts.
//!
//! `WMALL_MILLION=n` sets the number of files.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::task::JoinSet;
use wmall_client::{ClientConfig, PutOptions};
use wmall_devnet::Devnet;
use wmall_proto::ChunkId;
use wmall_proto::rpc::{DataRequest, ReadRequest};
use wmall_transport::{Endpoint, Identity, Target};

use crate::{env_or, memory};

const CLIENTS: u64 = 8;
/// Concurrent puts per client.
const PARALLEL: u64 = 16;
const NODE: &str = "data-1";

/// Results of the `million` benchmark.
pub(crate) struct Million {
    pub(crate) count: u64,
    pub(crate) metadata: u64,
    /// Memory growth of a metadata node per file over the second half of the files, in bytes.
    pub(crate) slope: f64,
    pub(crate) data: u64,
    pub(crate) after_stop: Duration,
    pub(crate) after_kill: Duration,
    pub(crate) members_after_kill: Duration,
}

fn content(n: u64) -> Vec<u8> {
    let mut bytes = vec![0u8; 64];
    bytes[..8].copy_from_slice(&n.to_le_bytes());
    bytes
}

/// Puts one file for each number in the range.
async fn fill(devnet: &Devnet, Range { start, end }: Range<u64>) -> Result<()> {
    let mut running: JoinSet<Result<()>> = JoinSet::new();
    for client in 0..CLIENTS {
        let store = Arc::new(devnet.connect().await?);
        for lane in 0..PARALLEL {
            let store = store.clone();
            running.spawn(async move {
                for n in
                    (start + client * PARALLEL + lane..end).step_by((CLIENTS * PARALLEL) as usize)
                {
                    store
                        .put(&mut content(n).as_slice(), &PutOptions::default())
                        .await?;
                }
                Ok(())
            });
        }
    }
    while let Some(done) = running.join_next().await {
        done??;
    }
    Ok(())
}

pub(crate) async fn run(devnet: &mut Devnet) -> Result<Million> {
    let count = env_or("WMALL_MILLION", 1_000_000);
    fill(devnet, 0..count / 2).await?;
    let (at_half, _) = memory::of_nodes(devnet)?;
    fill(devnet, count / 2..count).await?;
    let (metadata, data) = memory::of_nodes(devnet)?;
    let slope = (metadata - at_half) as f64 / (count - count / 2) as f64;
    devnet.stop(NODE)?;
    let after_stop = until_it_serves(devnet, count).await?;
    // Kill the node during puts, so that its index lags behind its journal.
    let store = Arc::new(devnet.connect().await?);
    let mut putting: JoinSet<()> = JoinSet::new();
    for lane in 0..PARALLEL {
        let store = store.clone();
        putting.spawn(async move {
            for n in (count + lane..count + 20_000).step_by(PARALLEL as usize) {
                // Some puts may fail when the node is killed.
                let _ = store
                    .put(&mut content(n).as_slice(), &PutOptions::default())
                    .await;
            }
        });
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    devnet.kill(NODE)?;
    putting.shutdown().await;
    let after_kill = until_it_serves(devnet, count).await?;
    let (metadata, data) = memory::of_nodes(devnet).map(|(m, d)| (m.max(metadata), d.max(data)))?;
    let members_after_kill = restart_members(devnet).await?;
    Ok(Million {
        count,
        metadata,
        slope,
        data,
        after_stop,
        after_kill,
        members_after_kill,
    })
}

/// Kills and restarts all metadata nodes. Returns the time until a put succeeds.
async fn restart_members(devnet: &mut Devnet) -> Result<Duration> {
    const MEMBERS: [&str; 3] = ["metadata-1", "metadata-2", "metadata-3"];
    MEMBERS.iter().try_for_each(|member| devnet.kill(member))?;
    let started = Instant::now();
    for member in MEMBERS {
        devnet.start(member, false).await?;
    }
    devnet
        .connect()
        .await?
        .put(&mut content(u64::MAX).as_slice(), &PutOptions::default())
        .await?;
    Ok(started.elapsed())
}

/// Starts the data node and returns the time until it serves a piece.
async fn until_it_serves(devnet: &mut Devnet, count: u64) -> Result<Duration> {
    let config = ClientConfig::load(&devnet.layout().client())?;
    let endpoint = Endpoint::client(&Identity::load(&config.identity_dir)?)?;
    let store = devnet.connect().await?;
    let topology = store.topology();
    let node = topology
        .nodes
        .values()
        .find(|n| n.name.as_str() == NODE)
        .context("no such node")?;
    let target = Target::data(&node.name, &node.address);
    let pool = *topology.pools.keys().next().context("no pool")?;
    // Pick any chunk whose replica set includes this node.
    let ours = |chunk: &ChunkId| {
        let row = topology.row_of(pool, chunk).map(|(_, row)| row);
        row.is_some_and(|r| {
            r.slots
                .iter()
                .any(|d| topology.node_of(*d).map(|n| &n.name) == Some(&node.name))
        })
    };
    let chunk = (0..count)
        .map(|n| ChunkId::of(&content(n)))
        .find(ours)
        .context("the node holds no piece")?;
    let started = Instant::now();
    devnet.start(NODE, false).await?;
    loop {
        let read = ReadRequest {
            pool,
            chunk,
            disk: None,
            slot: None,
            offset: 0,
            length: 64,
        };
        let read = DataRequest::ReadPiece(read).into();
        if endpoint
            .call(&target, &read, Duration::from_millis(300))
            .await
            .is_ok()
        {
            break;
        }
        anyhow::ensure!(
            started.elapsed() < Duration::from_secs(120),
            "timed out waiting for {NODE} to serve a piece"
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let took = started.elapsed();
    endpoint.close().await;
    store.close().await;
    Ok(took)
}
