//! Writes state snapshots to the archive, and keeps the two newest there. As with segments, validators that
//! have the same snapshot take turns to write it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tracing::Instrument;
use wmall_archive::{ArchiveName, Kind};
use wmall_client_store::ClientConfig;
use wmall_ledger::encode;
use wmall_rbft::Sequence;
use wmall_traces::Frame;

use super::buckets::ArchiveBuckets;
use super::context::ArchiveContext;
use super::error::ArchiveError;
use super::proofs::put_proof;
use super::snapshot_files::{SnapshotFiles, put_file};
use super::status::{ArchiveGap, ArchivePart};
use super::{POLL_INTERVAL, RETRY_DELAY};
use crate::storage::ledger::Ledger;
use crate::storage::snapshots::{LocalSnapshot, Snapshots};

/// Time limit for one pass of removing old snapshots. The limit is needed because a hostile
/// validator may have added any number of files to the archive.
const SNAPSHOT_REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between checks that the newest snapshot is still in the store.
const SNAPSHOT_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Archives each new snapshot until the process stops. This is a separate task, so that segments do not wait
/// for an upload of gigabytes.
pub(crate) async fn archive_snapshots(context: ArchiveContext, store: ClientConfig) {
    let snapshots = context.ledger.snapshots.clone();
    let mut heights = context.ledger.subscribe_to_heights();
    let mut done = Sequence(0);
    let mut check_at = Instant::now() + SNAPSHOT_CHECK_INTERVAL;
    let mut archived = Vec::new();

    let buckets = loop {
        match ArchiveBuckets::open(&store, &context.ledger).await {
            Ok(buckets) => break buckets,
            // Retry without logging, because the archiver task already reports this error.
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    };

    loop {
        while let Some(newest) = snapshots
            .newest()
            .filter(|newest| newest.index.sequence > done)
        {
            let sequence = newest.index.sequence;
            let task = wmall_traces::task("snapshot", None, None);
            match ensure_archived(&context, &snapshots, &buckets, &newest)
                .instrument(task)
                .await
            {
                Ok(names) => {
                    done = sequence;
                    archived = names;
                    context.status.set_gap(ArchivePart::Snapshot, None);
                }
                Err(error) => {
                    tracing::warn!(
                        name: "a_snapshot_is_not_archived_it_is_tried_again",
                        %error, height = %sequence,
                        "cannot archive a snapshot; retrying"
                    );
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }

        let _ = tokio::time::timeout_at(check_at.into(), heights.changed()).await;
        if Instant::now() < check_at {
            continue;
        }

        if snapshots.snapshot_at_height(done).is_some()
            && context.write_delay(done).is_some()
            && is_snapshot_incomplete(&buckets, done, &archived)
                .await
                .is_ok_and(|is_missing| is_missing)
        {
            let description = format!("the snapshot of block {done}");
            context.status.set_gap(
                ArchivePart::Snapshot,
                Some(ArchiveGap {
                    first_block: None,
                    description,
                }),
            );
            done = Sequence(0);
        }

        check_at = Instant::now() + buckets.periodic_check_interval(SNAPSHOT_CHECK_INTERVAL);
    }
}

/// Whether a file or the certificate of an archived snapshot has disappeared from the store.
async fn is_snapshot_incomplete(
    buckets: &ArchiveBuckets,
    height: Sequence,
    names: &[ArchiveName],
) -> Result<bool, ArchiveError> {
    let mut missing = BTreeSet::from_iter(names.iter().copied());
    for kind in [Kind::Part, Kind::History, Kind::Snapshot] {
        buckets
            .list_files_ending_at(kind, height)?
            .for_each(|stored| _ = missing.remove(&stored.name))
            .await?;
    }

    Ok(!missing.is_empty()
        || buckets
            .list_files_ending_between(Kind::Checkpoint, height, height)?
            .find(|_| true)
            .await?
            .is_none())
}

/// Makes sure that the store has a snapshot, writing it if no other validator has done so by this validator's
/// turn. Then removes older snapshots. Returns the names of its files.
async fn ensure_archived(
    context: &ArchiveContext,
    snapshots: &Snapshots,
    buckets: &ArchiveBuckets,
    snapshot: &LocalSnapshot,
) -> Result<Vec<ArchiveName>, ArchiveError> {
    let _frame = Frame::enter("archiving a snapshot");
    let sequence = snapshot.index.sequence;
    let key = buckets
        .encryption_key_at_height(&context.ledger, sequence)
        .await?;
    let SnapshotFiles { names: all, index } =
        SnapshotFiles::of(&context.ledger, snapshot, key.clone()).await?;

    let Some(present) = wait_for_turn(context, buckets, sequence, &all).await? else {
        return Ok(all);
    };

    for (part, local) in all.iter().zip(snapshot.file_ids()).skip(present) {
        if buckets.find(part).await?.is_none() {
            put_file(
                &context.ledger,
                buckets,
                part,
                snapshots.file_path(&local),
                key.clone(),
            )
            .await?;
        }
    }

    // Write the proofs even if another validator uploaded the snapshot, because that validator may
    // have omitted them.
    put_proofs(&context.ledger, buckets, snapshot).await?;
    if present < all.len() {
        // Write the index last, so that a reader who finds it also finds the other files.
        buckets
            .put_bytes(Kind::Snapshot, sequence, index, false)
            .await?;
        tracing::info!(
            name: "a_snapshot_of_the_state_is_archived",
            height = %sequence,
            "archived a state snapshot"
        );
    }

    // Decide what is old from the local snapshots, because names in the archive may be forged.
    let Some(oldest) = snapshots.oldest_snapshot_height() else {
        return Ok(all);
    };
    // Keep this snapshot even if newer local ones have replaced it, since none of those is archived yet.
    let removing = buckets.remove_files_before(
        &[Kind::Snapshot, Kind::Part, Kind::History],
        oldest.min(sequence),
    );
    // On timeout, the removal continues after the next snapshot.
    tokio::time::timeout(SNAPSHOT_REMOVAL_TIMEOUT, removing)
        .await
        .unwrap_or(Ok(()))
        .map(|()| all)
}

/// Waits until all files of a snapshot are in the store, or until this validator's turn has come.
///
/// Returns how many of the leading `files` are present, or `None` if this validator must not write the
/// snapshot.
async fn wait_for_turn(
    context: &ArchiveContext,
    buckets: &ArchiveBuckets,
    sequence: Sequence,
    files: &[ArchiveName],
) -> Result<Option<usize>, ArchiveError> {
    let _frame = Frame::enter("waiting for its turn");
    let mut since = Instant::now();
    let mut present = 0;
    // Give up if a newer snapshot has been taken.
    while context
        .ledger
        .snapshots
        .newest()
        .is_some_and(|newest| newest.index.sequence == sequence)
    {
        // While new parts keep appearing, another validator is uploading, so restart the wait.
        while let Some(next) = files.get(present)
            && buckets.find(next).await?.is_some()
        {
            present += 1;
            since = Instant::now();
        }

        let delay = context.write_delay(sequence);
        if present == files.len() || delay.is_some_and(|delay| since.elapsed() >= delay) {
            return Ok(delay.map(|_| present));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(None)
}

/// Writes the epoch records and the certificate that prove a snapshot from the genesis.
async fn put_proofs(
    ledger: &Ledger,
    buckets: &ArchiveBuckets,
    snapshot: &LocalSnapshot,
) -> Result<(), ArchiveError> {
    // The records of recent epochs may not have been written with a segment yet.
    for end in &snapshot.ends {
        buckets
            .put_epoch_end(end.checkpoint.epoch, encode(end))
            .await?;
    }
    let place = (Kind::Snapshot, snapshot.index.sequence);
    put_proof(ledger, buckets, place, Some(snapshot.checkpoint.clone())).await
}
