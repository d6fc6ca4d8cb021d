//! Restores chunks that one pool has lost from copies in another pool, while this member is the
//! leader.
//!
//! Data nodes backfill only within a pool. A second copy exists if another bucket has the same
//! content, or if a user has uploaded a moved object again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_client_store::{Client, ClientError, Source};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::lifecycle::Cursor;
use wmall_proto::release::COPY_ORIGINS_LEVEL;
use wmall_proto::{FileId, RpcError};

use super::reencode::Reencoder;
use crate::types::Raft;

/// Minimum pause between passes. After a longer pass, the pause lasts as long as the pass did.
const MIN_PAUSE_BETWEEN_PASSES: Duration = Duration::from_secs(5);

/// Runs until aborted.
pub(super) async fn run(raft: Raft, reencoder: Arc<Reencoder>) {
    loop {
        let started = Instant::now();
        if crate::raft::is_leader(&raft)
            && reencoder.state.feature_level() >= COPY_ORIGINS_LEVEL
            && let Err(error) = heal_lost_files(&reencoder).await
        {
            tracing::warn!(%error, "cannot search other pools for lost files; retrying");
        }
        tokio::time::sleep(started.elapsed().max(MIN_PAUSE_BETWEEN_PASSES)).await;
    }
}

/// If any chunk is lost, tries to repair each file that is stored in several pools.
async fn heal_lost_files(reencoder: &Reencoder) -> Result<(), ClientError> {
    let state = reencoder.state.clone();
    let topology = state.topology();
    if topology.pools.len() < 2 {
        return Ok(());
    }

    let silent = reencoder
        .liveness
        .unavailable_disks(&topology, Instant::now());
    let grades = wmall_tasks::blocking(move || state.grades(&silent))
        .await
        .map_err(RpcError::internal)?;
    let mut next = (grades.map_err(RpcError::internal)?.lost > 0).then(Cursor::default);

    while let Some(cursor) = next {
        let state = reencoder.state.clone();
        let page = wmall_tasks::blocking(move || state.files_in_several_pools(&cursor))
            .await
            .map_err(RpcError::internal)?;
        let (files, after) = page.map_err(RpcError::internal)?;
        next = after;

        for file in files {
            if let Err(error) =
                Box::pin(repair_from_other_pool(&reencoder.client().await?, file)).await
            {
                tracing::warn!(%file, %error, "cannot repair a file from another pool; retrying");
            }
        }
    }

    Ok(())
}

async fn repair_from_other_pool(client: &Client, file: FileId) -> Result<(), ClientError> {
    let damage = client.find_damaged_pools(file).await?;
    if !damage.is_readable {
        return Ok(());
    }

    for pool in damage.damaged_pools {
        let mut download = client.get(&Source::File(file), None).await?;
        let chunk_size = download.manifest().chunk_size();
        let mut writer = client.repair_writer(file, chunk_size, pool, None).await?;
        while let Some(bytes) = download.next().await? {
            writer.write(&bytes).await?;
        }

        writer
            .finish(Purpose::Repair, Attributes::default())
            .await?;
        tracing::info!(%file, "repaired a lost file from another pool");
    }
    Ok(())
}
