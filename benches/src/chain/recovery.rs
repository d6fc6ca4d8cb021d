//! Waits for a chain's archive, and recovers a wiped validator from it.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use wmall_chain_api::{ChainApiClient, StatusView};
use wmall_devnet::Devnet;

use super::ledger::{connect, validator_pids_and_addresses};

/// Time limit for the archive to catch up, and for a validator to recover.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1800);

pub(crate) async fn validator_status(devnet: &Devnet, validator: usize) -> Result<StatusView> {
    Ok(connect(validator_pids_and_addresses(devnet)[validator].1)
        .await?
        .status()
        .await?)
}

/// Waits until all blocks that are final now have been archived. Returns the height of the last one.
pub(crate) async fn wait_until_archived(devnet: &Devnet) -> Result<u64> {
    let end = validator_status(devnet, 0).await?.final_height;
    let started = Instant::now();
    while validator_status(devnet, 0).await?.persisted_height < end {
        ensure!(
            started.elapsed() < CATCH_UP_TIMEOUT,
            "timed out waiting for the archive to catch up"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(end)
}

/// Wipes and restarts a validator. Returns the seconds until it has executed block `end`.
pub(crate) async fn wipe_and_recover(devnet: &mut Devnet, end: u64) -> Result<f64> {
    let name = validator_status(devnet, 1).await?.name;
    devnet.kill(&name)?;

    let started = Instant::now();
    devnet.start(&name, true).await?;
    // The validator responds to status requests while it catches up.
    while validator_status(devnet, 1)
        .await
        .map_or(0, |status| status.height)
        < end
    {
        ensure!(
            started.elapsed() < CATCH_UP_TIMEOUT,
            "timed out waiting for {name} to catch up"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(started.elapsed().as_secs_f64())
}
