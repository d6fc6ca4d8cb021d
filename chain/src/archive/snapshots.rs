//! Snapshots of the state in the archive. Validators that have the same take turns, as with segments; the two
//! newest stay.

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

/// How long old snapshots may be removed at once: a hostile validator may have put names without number
/// there.
const REMOVING: Duration = Duration::from_secs(60);
/// The interval between checks that the newest snapshot is still in the store.
const CHECK: Duration = Duration::from_secs(5);

/// Puts each new snapshot into the store, until the process stops. It is a task of its own: segments don't
/// wait for gigabytes.
pub(crate) async fn archive_snapshots(context: ArchiveContext, store: ClientConfig) {
    let snapshots = context.ledger.snapshots.clone();
    let (mut heights, mut done) = (context.ledger.subscribe(), Sequence(0));
    let mut check_at = Instant::now() + CHECK;
    let buckets = loop {
        match Buckets::open(&store, &context.ledger.chain).await {
            Ok(buckets) => break buckets,
            // The task that archives blocks says so.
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
                    tracing::warn!(%error, height = %sequence, "cannot archive a snapshot; retrying");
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

/// Has a snapshot in the store: by another validator, or by this one when its turn has come.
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
    // Proofs come from all validators: a writer that leaves them out does no harm.
    put_proofs(&context.ledger, buckets, snapshot).await?;
    if there < all.len() {
        // The index comes last, so that its readers find all the rest.
        buckets.put_bytes((Kind::Snapshot, sequence), bytes, false).await?;
        tracing::info!(height = %sequence, "archived a state snapshot");
    }
    // By the validator's own: names in the archive may be made up.
    let Some(oldest) = snapshots.oldest() else { return Ok(()) };
    // Newer ones may have been taken since, and none of them is there yet.
    let removing = buckets.remove(&[Kind::Snapshot, Kind::Part, Kind::History], oldest.min(sequence));
    // The next snapshot goes on with them.
    tokio::time::timeout(REMOVING, removing).await.unwrap_or(Ok(()))
}

/// Waits until all files of a snapshot are in the store, or until this validator's turn has come. Returns how
/// many of the first ones are there; none if this validator is to write nothing for it.
async fn wait_for_turn(
    context: &ArchiveContext,
    buckets: &Buckets,
    (sequence, files): (Sequence, &[ArchiveName]),
) -> Result<Option<usize>, ArchiveError> {
    let _frame = Frame::enter("waiting for its turn");
    let (mut since, mut there) = (Instant::now(), 0);
    // A newer one is of more use.
    while context.ledger.snapshots.newest().is_some_and(|newest| newest.index.sequence == sequence) {
        // As long as parts come, another validator is at work.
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

/// Puts the signatures that lead from the genesis to a snapshot.
async fn put_proofs(
    ledger: &Ledger,
    buckets: &Buckets,
    snapshot: &LocalSnapshot,
) -> Result<(), ArchiveError> {
    // Those of the last hour are in no sealed segment's company yet.
    for end in &snapshot.ends {
        buckets.put_epoch_end(end.checkpoint.epoch, encode(end)).await?;
    }
    let place = (Kind::Snapshot, snapshot.index.sequence);
    put_proof(ledger, buckets, place, Some(snapshot.checkpoint.clone())).await
}
