//! The last part of the demo: a node is lost permanently, backfill restores redundancy, and the
//! capacity alarm is raised.
//!
//! This part needs small disks and a short grace period, so it starts its own cluster.

use std::path::Path;
use std::time::{Duration, Instant};

use wmall_client_store::{Client, PutOptions};
use wmall_proto::capacity::CapacityLevel;
use wmall_proto::rpc::Ack;
use wmall_proto::status::ClusterStatus;

use crate::cluster::Devnet;
use crate::demo_output::Say;
use crate::error::DevnetError;
use crate::plan::UpOptions;

/// The number of this part's first step. The steps of the chain come before it.
const FIRST_STEP: u32 = if cfg!(feature = "ledger") { 14 } else { 9 };
const DISK_BYTES: u64 = 256 << 20;
/// Size of the uploaded file. Its three replicas fill 54% of the four disks. Once a node is lost,
/// they fill 72% of the remaining three, which raises the capacity alarm.
const UPLOADED_FILE_BYTES: usize = 161 << 20;
const TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) async fn run(directory: &Path, binary: &Path, say: Say<'_>) -> Result<(), DevnetError> {
    say(&format!(
        "{FIRST_STEP}. Starting a second cluster of four small data nodes, which rebuilds a lost node after seconds instead of minutes:",
    ));
    let mut options = UpOptions {
        metadata: 1,
        data: 4,
        pg_bits: 3,
        detach: false,
        ..UpOptions::default()
    };
    options.settings.max_bytes = DISK_BYTES;
    options.settings.down_grace = Duration::from_secs(4);

    let mut devnet = Devnet::up(directory, binary, &options).await?;
    let outcome = run_steps(&mut devnet, say).await;
    outcome.and(devnet.down())
}

async fn run_steps(devnet: &mut Devnet, say: Say<'_>) -> Result<(), DevnetError> {
    let store = devnet.connect().await?;
    let mut content = vec![0; UPLOADED_FILE_BYTES];
    blake3::Hasher::new().finalize_xof().fill(&mut content);
    let options = PutOptions {
        ack: Ack::All,
        chunk_size: Some(1 << 20),
        ..PutOptions::default()
    };
    store.put(&mut &content[..], &options).await?;
    wait_and_show_status(&store, "half full", |_| true, say).await?;

    say(&format!(
        "{}. Killing data-4 for good. Grades fall, backfill copies its chunks, and the fuller disks raise the alarm:",
        FIRST_STEP + 1
    ));
    devnet.kill("data-4")?;
    wait_and_show_status(&store, "node lost", |status| status.chunks.warning > 0, say).await?;

    let is_repaired = |status: &ClusterStatus| {
        status.chunks.stable == status.chunks.total() && status.capacity.level > CapacityLevel::Safe
    };
    let status = wait_and_show_status(&store, "backfilled", is_repaired, say).await?;
    say(&format!("   {}", status.summary));

    store.close().await;
    Ok(())
}

/// Waits until the cluster's status satisfies `is_reached`, then prints the chunk grades and the
/// completeness ratio.
async fn wait_and_show_status(
    store: &Client,
    state: &str,
    is_reached: impl Fn(&ClusterStatus) -> bool,
    say: Say<'_>,
) -> Result<ClusterStatus, DevnetError> {
    let deadline = Instant::now() + TIMEOUT;
    let mut status = store.status().await?;
    while !is_reached(&status) {
        if Instant::now() >= deadline {
            return Err(DevnetError::Node(format!(
                "timed out before the state `{state}`: {}",
                status.summary
            )));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        status = store.status().await?;
    }

    let ClusterStatus {
        chunks, capacity, ..
    } = &status;
    say(&format!(
        "   {state}: {} chunks stable, {} warning, {} danger; completeness ratio {:.2} ({})",
        chunks.stable,
        chunks.warning,
        chunks.danger,
        capacity.ratio_ppm as f64 / 1e6,
        capacity.level.as_str()
    ));
    Ok(status)
}
