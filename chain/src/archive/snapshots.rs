//! Writes state snapshots to the archive, and keeps the two newest there. As with segments, validators that
//! have the same snapshot take turns to write it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tracing::Instrument;
use wmall_archive::{ArchiveName, Kind};
use wmall_client::ClientConfig;
use wmall_ledger::encode;
use wmall_rbft::Sequence;
use wmall_traces::Frame;

use super::buckets::Buckets;
use super::context::ArchiveContext;
use super::error::ArchiveError;
use super::proofs::put_proof;
use super::status::{ArchivePart, Gap};
use super::{PAUSE, POLL};
use crate::storage::file_id::file_id;
use crate::storage::ledger::Ledger;
use crate::storage::snapshots::{LocalSnapshot, Snapshots};

/// Time limit for one pass of removing old snapshots. A hostile validator may have added any number of names.
const SNAPSHOT_REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between checks that the newest snapshot is still in the store.
const CHECK: Duration = Duration::from_secs(5);

/// Archives each new snapshot until the process stops. This is a separate task, so that segments do not wait
/// for an upload of gigabytes.
pub(crate) async fn archive_snapshots(context: ArchiveContext, store: ClientConfig) {
    let snapshots = context.ledger.snapshots.clone();
    let (mut heights, mut done) = (context.ledger.subscribe(), Sequence(0));
    let mut check_at = Instant::now() + CHECK;
    let buckets = loop {
        match Buckets::open(&store, &context.ledger.chain).await {
            Ok(buckets) => break buckets,
            // The archiver reports this error.
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    };
    loop {
        while let Some(newest) = snapshots.newest().filter(|newest| newest.index.sequence > done) {
            let sequence = newest.index.sequence;
            let task = wmall_traces::task("snapshot", None, None);
            match keep(&context, &snapshots, &buckets, &newest).instrument(task).await {
                Ok(()) => {
                    done = sequence;
                    context.status.set_gap(ArchivePart::Snapshot, None);
                }
                Err(error) => {
                    tracing::warn!(
                        name: "a_snapshot_is_not_archived_it_is_tried_again",
                        %error, height = %sequence,
                        "cannot archive a snapshot; retrying"
                    );
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
        let _ = tokio::time::timeout_at(check_at.into(), heights.changed()).await;
        if Instant::now() < check_at {
            continue;
        }
        if let Some(newest) = snapshots.at(done).filter(|_| context.turn(done).is_some())
            && is_missing(&context.ledger, &buckets, &newest).await.is_ok_and(|is_missing| is_missing)
        {
            let description = format!("the snapshot of block {done}");
            context.status.set_gap(ArchivePart::Snapshot, Some(Gap { first_block: None, description }));
            done = Sequence(0);
        }
        check_at = Instant::now() + CHECK;
    }
}

/// Returns the names of a snapshot's files. The index comes last.
fn names(ledger: &Ledger, snapshot: &LocalSnapshot) -> Result<Vec<ArchiveName>, ArchiveError> {
    let index = &snapshot.index;
    let name = |kind, file| ArchiveName { kind, last: index.sequence, first: index.sequence, file };
    let parts = index.parts.iter().map(|part| name(Kind::Part, part.file));
    let index_file = file_id(&index.to_bytes(&ledger.chain)[..])?;
    Ok(parts.chain([name(Kind::History, index.history), name(Kind::Snapshot, index_file)]).collect())
}

/// Whether a file or the certificate of an archived snapshot has disappeared from the store.
async fn is_missing(
    ledger: &Ledger,
    buckets: &Buckets,
    snapshot: &LocalSnapshot,
) -> Result<bool, ArchiveError> {
    let height = snapshot.index.sequence;
    let mut missing = BTreeSet::from_iter(names(ledger, snapshot)?);
    for kind in [Kind::Part, Kind::History, Kind::Snapshot] {
        buckets.at(kind, height)?.each(|placed| _ = missing.remove(&placed.name)).await?;
    }
    Ok(!missing.is_empty()
        || buckets.between(Kind::Checkpoint, height, height)?.find(|_| true).await?.is_none())
}

/// Makes sure that the store has a snapshot, writing it if no other validator has done so by this validator's
/// turn. Then removes older snapshots.
async fn keep(
    context: &ArchiveContext,
    snapshots: &Snapshots,
    buckets: &Buckets,
    snapshot: &LocalSnapshot,
) -> Result<(), ArchiveError> {
    let _frame = Frame::enter("archiving a snapshot");
    let (sequence, bytes) = (snapshot.index.sequence, snapshot.index.to_bytes(&context.ledger.chain));
    let all = names(&context.ledger, snapshot)?;
    let parts = all.split_last().map_or(&[][..], |(_, parts)| parts);
    let Some(there) = wait_for_turn(context, buckets, (sequence, &all)).await? else { return Ok(()) };
    for part in parts.iter().skip(there) {
        if buckets.find(part).await?.is_none() {
            buckets.put(part, &snapshots.path(&part.file)).await?;
        }
    }
    // Every validator writes the proofs, so a writer that omits them does no harm.
    put_proofs(&context.ledger, buckets, snapshot).await?;
    if there < all.len() {
        // Write the index last, so that a reader who finds it also finds the other files.
        buckets.put_bytes((Kind::Snapshot, sequence), bytes, false).await?;
        tracing::info!(
            name: "a_snapshot_of_the_state_is_archived",
            height = %sequence,
            "archived a state snapshot"
        );
    }
    // Decide what is old from the local snapshots, because names in the archive may be forged.
    let Some(oldest) = snapshots.oldest() else { return Ok(()) };
    // Keep this snapshot even if newer local ones have replaced it, since none of those is archived yet.
    let removing = buckets.remove(&[Kind::Snapshot, Kind::Part, Kind::History], oldest.min(sequence));
    // On timeout, the removal continues after the next snapshot.
    tokio::time::timeout(SNAPSHOT_REMOVAL_TIMEOUT, removing).await.unwrap_or(Ok(()))
}

/// Waits until all files of a snapshot are in the store, or until this validator's turn has come.
///
/// Returns how many of the leading `files` are present, or `None` if this validator must not write the
/// snapshot.
async fn wait_for_turn(
    context: &ArchiveContext,
    buckets: &Buckets,
    (sequence, files): (Sequence, &[ArchiveName]),
) -> Result<Option<usize>, ArchiveError> {
    let _frame = Frame::enter("waiting for its turn");
    let (mut since, mut there) = (Instant::now(), 0);
    // Give up if a newer snapshot has been taken.
    while context.ledger.snapshots.newest().is_some_and(|newest| newest.index.sequence == sequence) {
        // While new parts keep appearing, another validator is uploading, so restart the wait.
        while let Some(next) = files.get(there)
            && buckets.find(next).await?.is_some()
        {
            (there, since) = (there + 1, Instant::now());
        }
        let delay = context.turn(sequence);
        if there == files.len() || delay.is_some_and(|delay| since.elapsed() >= delay) {
            return Ok(delay.map(|_| there));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(None)
}

/// Writes the epoch records and the certificate that prove a snapshot from the genesis.
async fn put_proofs(
    ledger: &Ledger,
    buckets: &Buckets,
    snapshot: &LocalSnapshot,
) -> Result<(), ArchiveError> {
    // The records of recent epochs may not have been written with a segment yet.
    for end in &snapshot.ends {
        buckets.put_epoch_end(end.checkpoint.epoch, encode(end)).await?;
    }
    let place = (Kind::Snapshot, snapshot.index.sequence);
    put_proof(ledger, buckets, place, Some(snapshot.checkpoint.clone())).await
}
