//! Snapshots of the state in the archive. Validators that have the same take turns, as with segments; the two
//! newest stay.

use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_archive::{ArchiveName, Kind, SegmentProof};
use wmall_client::ClientConfig;
use wmall_ledger::encode;
use wmall_rbft::Sequence;

use super::error::ArchiveError;
use super::shelf::Shelf;
use super::{PAUSE, POLL, turn};
use crate::file_id::file_id;
use crate::shared::Shared;
use crate::snapshots::{LocalSnapshot, Snapshots};

/// How long old snapshots may be removed at once: a hostile validator may have put names without number
/// there.
const REMOVING: Duration = Duration::from_secs(60);

/// Puts each new snapshot into the store, until the process stops. It is a task of its own: segments don't
/// wait for gigabytes.
pub(crate) async fn archive_snapshots(shared: Arc<Shared>, store: ClientConfig) {
    let snapshots = shared.snapshots.clone();
    let (mut heights, mut done) = (shared.heights.subscribe(), Sequence(0));
    let shelf = loop {
        match Shelf::open(&store, &shared.chain).await {
            Ok(shelf) => break shelf,
            // The task that archives blocks says so.
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    };
    loop {
        while let Some(newest) = snapshots.newest().filter(|newest| newest.index.sequence > done) {
            let sequence = newest.index.sequence;
            match keep(&shared, &snapshots, &shelf, &newest).await {
                Ok(()) => done = sequence,
                Err(error) => {
                    tracing::warn!(%error, height = %sequence, "a snapshot is not archived; it is tried again");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
        if heights.changed().await.is_err() {
            return;
        }
    }
}

/// Has a snapshot in the store: by another validator, or by this one when its turn has come.
async fn keep(
    shared: &Shared,
    snapshots: &Snapshots,
    shelf: &Shelf,
    snapshot: &LocalSnapshot,
) -> Result<(), ArchiveError> {
    let (sequence, bytes) = (snapshot.index.sequence, snapshot.index.to_bytes(&shared.chain));
    let name = |kind, file| ArchiveName { kind, last: sequence, first: sequence, file };
    let parts = snapshot.index.parts.iter().map(|part| name(Kind::Part, part.file));
    let parts: Vec<ArchiveName> = parts.chain([name(Kind::History, snapshot.index.history)]).collect();
    let (index, mut since, mut there) = (name(Kind::Snapshot, file_id(&bytes[..])?), Instant::now(), 0);
    while shelf.find(&index).await?.is_none() {
        // As long as parts come, another validator is at work.
        while let Some(next) = parts.get(there)
            && shelf.find(next).await?.is_some()
        {
            (there, since) = (there + 1, Instant::now());
        }
        if turn(shared, sequence).is_none_or(|delay| since.elapsed() < delay) {
            tokio::time::sleep(POLL).await;
            // A newer one is of more use.
            if snapshots.newest().is_some_and(|newest| newest.index.sequence > sequence) {
                return Ok(());
            }
            continue;
        }
        for part in &parts[there..] {
            if shelf.find(part).await?.is_none() {
                shelf.put(part, &snapshots.path(&part.file)).await?;
            }
        }
        // Those of the last hour are in no sealed segment's company yet.
        for end in &snapshot.ends {
            let (epoch, bytes) = (Sequence(end.checkpoint.epoch.0), encode(end));
            let known =
                ArchiveName { kind: Kind::Epoch, last: epoch, first: epoch, file: file_id(&bytes[..])? };
            if shelf.find(&known).await?.is_none() {
                shelf.put_bytes((Kind::Epoch, epoch), bytes, true).await?;
            }
        }
        let path = shared.blocks.prove(sequence.0, sequence)?;
        let proof = SegmentProof { checkpoint: snapshot.checkpoint.clone(), path };
        shelf.put_bytes((Kind::Checkpoint, sequence), encode(&proof), true).await?;
        // The index comes last: where it is, all is.
        shelf.put_bytes((Kind::Snapshot, sequence), bytes.clone(), false).await?;
        tracing::info!(height = %sequence, "a snapshot of the state is archived");
        // By the validator's own: names in the archive may be made up.
        if let Some(oldest) = snapshots.oldest() {
            // Newer ones may have been taken since, and none of them is there yet.
            let removing = shelf.remove(&[Kind::Snapshot, Kind::Part, Kind::History], oldest.min(sequence));
            // The next snapshot goes on with them.
            tokio::time::timeout(REMOVING, removing).await.unwrap_or(Ok(()))?;
        }
    }
    Ok(())
}
