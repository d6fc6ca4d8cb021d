//! Baseline for gets: one connection of the project's transport over loopback, with one stream per MiB. Each
//! end has its own runtime and thread.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::Bytes;
use tokio::runtime::Builder;
use tokio::task::JoinSet;
use wmall_proto::ids::ClusterId;
use wmall_proto::rpc::{DataRequest, ReadRequest, Response};
use wmall_proto::{ChunkId, NodeName, PoolId, Role};
use wmall_transport::{Endpoint, Handler, Identity, Incoming, Target, create_authority};

use crate::{RUNS_PER_MEASUREMENT, median};

const MESSAGE_BYTES: usize = 1 << 20;
const MESSAGE_COUNT: usize = 2048;
const MESSAGES_IN_FLIGHT: usize = 16;

struct FixedPieceHandler(Bytes);

impl Handler for FixedPieceHandler {
    async fn handle(&self, call: Incoming) {
        let mut replier = call.replier;
        let length = self.0.len() as u32;
        if replier
            .start(Response::Piece {
                length,
                piece_length: length,
            })
            .await
            .is_ok()
        {
            let _ = replier.write(self.0.clone()).await;
            replier.finish();
        }
    }
}

/// Returns the median throughput, in bytes per second.
pub(crate) fn loopback_rate(directory: &Path) -> Result<f64> {
    let issuer = create_authority(&directory.join("net-ca"), ClusterId([1; 16]))?;
    let day = Duration::from_secs(86_400);
    let node = NodeName::new("source")?;
    issuer.issue(&directory.join("source"), Role::Data, &node, day)?;
    issuer.issue(
        &directory.join("sink"),
        Role::Client,
        &NodeName::new("sink")?,
        day,
    )?;
    let source = Identity::load(&directory.join("source"))?;
    let sink = Identity::load(&directory.join("sink"))?;

    let (announce, address) = std::sync::mpsc::channel();
    std::thread::spawn(move || -> Result<()> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let any = SocketAddr::from((crate::machine::benchmark_ip_address(), 0));
            let endpoint = Endpoint::server(any, &source)?;
            announce.send(endpoint.address()?)?;
            endpoint
                .serve(Arc::new(FixedPieceHandler(Bytes::from(vec![
                    7;
                    MESSAGE_BYTES
                ]))))
                .await;
            Ok(())
        })
    });

    let target = Target::data(&node, &address.recv()?.into());
    let runtime = Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let endpoint = Endpoint::client(&sink)?;
        let mut rates = Vec::new();
        for _ in 0..RUNS_PER_MEASUREMENT {
            let started = Instant::now();
            let mut running = JoinSet::new();
            for _ in 0..MESSAGE_COUNT {
                if running.len() >= MESSAGES_IN_FLIGHT {
                    running.join_next().await.transpose()?.transpose()?;
                }
                running.spawn(fetch_piece(endpoint.clone(), target.clone()));
            }
            while let Some(done) = running.join_next().await {
                done??;
            }
            rates.push((MESSAGE_BYTES * MESSAGE_COUNT) as f64 / started.elapsed().as_secs_f64());
        }

        endpoint.close().await;
        Ok(median(rates))
    })
}

async fn fetch_piece(endpoint: Endpoint, target: Target) -> Result<()> {
    let read = ReadRequest {
        pool: PoolId(1),
        chunk: ChunkId([0; 32]),
        disk: None,
        slot: None,
        offset: 0,
        length: u32::MAX,
    };
    let call = endpoint
        .open(
            &target,
            &DataRequest::ReadPiece(read).into(),
            Duration::from_secs(30),
        )
        .await?;
    let mut reply = call.finish().await?;

    let mut length = 0;
    while let Some(part) = reply.body.next().await? {
        length += part.len();
    }
    anyhow::ensure!(length == MESSAGE_BYTES, "the response has the wrong length");
    Ok(())
}
