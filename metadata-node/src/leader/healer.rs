//! Restores lost chunks that backfill cannot rebuild, while this member is the leader.
//!
//! A manifest block can be computed from the file's chunk list. Any other chunk needs a copy in another pool, which
//! exists if another bucket has the same content, or if a user has uploaded a moved object again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_client_store::{Client, ClientError, Source};
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::lifecycle::Cursor;
use wmall_proto::release::COPY_ORIGINS_LEVEL;
use wmall_proto::{FileId, PoolId, RpcError};
use wmall_state::UnavailableDisks;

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
            tracing::warn!(%error, "cannot search for lost files; retrying");
        }
        tokio::time::sleep(started.elapsed().max(MIN_PAUSE_BETWEEN_PASSES)).await;
    }
}

async fn heal_lost_files(reencoder: &Reencoder) -> Result<(), ClientError> {
    let state = reencoder.state.clone();
    let topology = state.topology();
    let silent = reencoder
        .liveness
        .unavailable_disks(&topology, Instant::now());

    let unavailable = silent.clone();
    let grades = wmall_tasks::blocking(move || state.grades(&unavailable))
        .await
        .map_err(RpcError::internal)?;
    if grades.map_err(RpcError::internal)?.lost == 0 {
        return Ok(());
    }

    rewrite_lost_manifests(reencoder, &silent).await?;
    if topology.pools.len() > 1 {
        heal_from_other_pools(reencoder).await?;
    }
    Ok(())
}

async fn rewrite_lost_manifests(
    reencoder: &Reencoder,
    silent: &UnavailableDisks,
) -> Result<(), ClientError> {
    let mut next = Some(Cursor::default());
    while let Some(cursor) = next {
        let state = reencoder.state.clone();
        let silent = silent.clone();
        let page = wmall_tasks::blocking(move || state.files_with_lost_blocks(&silent, &cursor))
            .await
            .map_err(RpcError::internal)?;
        let (files, after) = page.map_err(RpcError::internal)?;
        next = after;

        for (file, pool) in files {
            let client = reencoder.client().await?;
            match Box::pin(rewrite_manifest(&client, file, pool)).await {
                Ok(()) => tracing::info!(%file, "wrote the lost manifest of a file again"),
                Err(error) => {
                    tracing::warn!(%file, %error, "cannot write the manifest of a file again; retrying")
                }
            }
        }
    }
    Ok(())
}

/// Commits the file again from its stored chunks, which sends only its manifest blocks.
async fn rewrite_manifest(client: &Client, file: FileId, pool: PoolId) -> Result<(), ClientError> {
    let (manifest, _) = client.manifest(&Source::File(file)).await?;
    let mut writer = client
        .repair_writer(file, manifest.chunk_size(), pool, None)
        .await?;

    writer.share(&manifest, pool, true).await?;
    writer
        .finish(Purpose::Repair, Attributes::default())
        .await?;
    Ok(())
}

/// Tries to repair each file that is stored in several pools.
async fn heal_from_other_pools(reencoder: &Reencoder) -> Result<(), ClientError> {
    let mut next = Some(Cursor::default());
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
