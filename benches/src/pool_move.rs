//! Moves a bucket from `3x` to `rs:4+2`, and compares that with uploading as much directly to `rs:4+2`.

use std::time::{Duration, Instant};

use anyhow::Result;
use futures_util::{StreamExt, TryStreamExt, stream};
use wmall_client::{Client, PutOptions};
use wmall_devnet::Devnet;
use wmall_proto::lifecycle::{Destination, MoveRequest, Selection};
use wmall_proto::rpc::Ack;

use crate::report::Report;
use crate::{RUNS_PER_MEASUREMENT, median};

const FILES: usize = 16;
const FILE_BYTES: usize = 32 << 20;

fn bytes_per_second_since(started: Instant) -> f64 {
    (FILES * FILE_BYTES) as f64 / started.elapsed().as_secs_f64()
}

/// Fills a new bucket, and returns the bytes per second.
async fn measure_upload_rate(store: &Client, bucket: &str, pool: &str) -> Result<f64> {
    store
        .create_bucket(bucket.parse()?, Some(&pool.parse()?), Default::default())
        .await?;

    let mut content = vec![0; FILES * FILE_BYTES];
    blake3::Hasher::new()
        .update(bucket.as_bytes())
        .finalize_xof()
        .fill(&mut content);

    let started = Instant::now();
    let files = stream::iter(content.chunks(FILE_BYTES).enumerate()).map(anyhow::Ok);
    files
        .try_for_each_concurrent(3, async |(number, mut file)| {
            let object = Some((bucket.parse()?, format!("f{number}").parse()?));
            Ok(store
                .put(
                    &mut file,
                    &PutOptions {
                        object,
                        ack: Ack::All,
                        ..PutOptions::default()
                    },
                )
                .await
                .map(drop)?)
        })
        .await?;
    Ok(bytes_per_second_since(started))
}

/// Waits for released pieces to be deleted, and returns the bytes used on all disks.
async fn used_bytes(store: &Client) -> Result<f64> {
    tokio::time::sleep(UPLOAD_GRACE_PERIOD + Duration::from_secs(4)).await;
    Ok(store
        .status()
        .await?
        .nodes
        .iter()
        .flat_map(|node| &node.disks)
        .map(|disk| disk.used_bytes as f64)
        .sum())
}

/// The devnet's upload grace period. A piece is kept at least this long after its upload.
pub(crate) const UPLOAD_GRACE_PERIOD: Duration = Duration::from_secs(10);

pub(crate) async fn run(devnet: &Devnet, report: &mut Report) -> Result<()> {
    let store = devnet.connect().await?;
    for (name, scheme) in [("hot", "3x"), ("cold", "rs:4+2")] {
        store.create_pool(name.parse()?, scheme.parse()?, 6).await?;
    }

    let [mut direct, mut moved, mut freed] = [const { Vec::new() }; 3];
    for run in 0..RUNS_PER_MEASUREMENT {
        direct.push(measure_upload_rate(&store, &format!("direct-{run}"), "cold").await?);
        let bucket = format!("moved-{run}");
        measure_upload_rate(&store, &bucket, "hot").await?;
        let before = used_bytes(&store).await?;

        let started = Instant::now();
        let objects = Selection {
            prefix: "f".into(),
            older_than_ms: 0,
        };
        let to = Destination {
            pool: "cold".parse()?,
            bytes_per_second: None,
        };
        let job = store
            .start_move(MoveRequest {
                bucket: bucket.parse()?,
                objects,
                to,
            })
            .await?;
        while !store.job(job).await?.job.state.has_ended() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        moved.push(bytes_per_second_since(started));

        freed.push((before - used_bytes(&store).await?) / (3 * FILES * FILE_BYTES) as f64);
    }

    report.add_throughput_row(
        "move from 3x to rs:4+2",
        median(moved),
        "direct upload",
        median(direct),
        0.7,
    );
    report.add_row_with_minimum("space freed", 100.0 * median(freed), 45.0, "%");
    Ok(())
}
