//! Snapshots of the state in the archive. Validators that have the same take turns, as with segments; the two
//! newest stay.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::Instrument;
use wmall_archive::{ArchiveName, Kind, SegmentProof};
use wmall_client::ClientConfig;
use wmall_ledger::encode;
use wmall_rbft::Sequence;
use wmall_traces::Frame;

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
            let task = wmall_traces::task("snapshot", None, None);
            match keep(&shared, &snapshots, &shelf, &newest).instrument(task).await {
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
    let _frame = Frame::enter("archiving a snapshot");
    let (sequence, bytes) = (snapshot.index.sequence, snapshot.index.to_bytes(&shared.chain));
    let name = |kind, file| ArchiveName { kind, last: sequence, first: sequence, file };
    let parts = snapshot.index.parts.iter().map(|part| name(Kind::Part, part.file));
    let parts: Vec<ArchiveName> = parts.chain([name(Kind::History, snapshot.index.history)]).collect();
    let index = name(Kind::Snapshot, file_id(&bytes[..])?);
    let all = [&parts[..], &[index]].concat();
    let Some(there) = wait_for_turn(shared, shelf, (sequence, &all)).await? else { return Ok(()) };
    for part in parts.iter().skip(there) {
        if shelf.find(part).await?.is_none() {
            shelf.put(part, &snapshots.path(&part.file)).await?;
        }
    }
    // Proofs come from all validators: a writer that leaves them out does no harm.
    put_proofs(shared, shelf, snapshot).await?;
    if there < all.len() {
        // The index comes last, so that its readers find all the rest.
        shelf.put_bytes((Kind::Snapshot, sequence), bytes, false).await?;
        tracing::info!(height = %sequence, "a snapshot of the state is archived");
    }
    // By the validator's own: names in the archive may be made up.
    let Some(oldest) = snapshots.oldest() else { return Ok(()) };
    // Newer ones may have been taken since, and none of them is there yet.
    let removing = shelf.remove(&[Kind::Snapshot, Kind::Part, Kind::History], oldest.min(sequence));
    // The next snapshot goes on with them.
    tokio::time::timeout(REMOVING, removing).await.unwrap_or(Ok(()))
}

/// Waits until all files of a snapshot are in the store, or until this validator's turn has come. Returns how
/// many of the first ones are there; none if this validator is to write nothing for it.
async fn wait_for_turn(
    shared: &Shared,
    shelf: &Shelf,
    (sequence, files): (Sequence, &[ArchiveName]),
) -> Result<Option<usize>, ArchiveError> {
    let _frame = Frame::enter("waiting for its turn");
    let (mut since, mut there) = (Instant::now(), 0);
    // A newer one is of more use.
    while shared.snapshots.newest().is_some_and(|newest| newest.index.sequence == sequence) {
        // As long as parts come, another validator is at work.
        while let Some(next) = files.get(there)
            && shelf.find(next).await?.is_some()
        {
            (there, since) = (there + 1, Instant::now());
        }
        let delay = turn(shared, sequence);
        if there == files.len() || delay.is_some_and(|delay| since.elapsed() >= delay) {
            return Ok(delay.map(|_| there));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(None)
}

/// Puts the signatures that lead from the genesis to a snapshot.
async fn put_proofs(shared: &Shared, shelf: &Shelf, snapshot: &LocalSnapshot) -> Result<(), ArchiveError> {
    // Those of the last hour are in no sealed segment's company yet.
    for end in &snapshot.ends {
        shelf.put_epoch_end(end.checkpoint.epoch, encode(end)).await?;
    }
    let sequence = snapshot.index.sequence;
    let path = shared.blocks.prove(sequence.0, sequence)?;
    let proof = SegmentProof { checkpoint: snapshot.checkpoint.clone(), path };
    shelf.put_bytes((Kind::Checkpoint, sequence), encode(&proof), true).await
}
