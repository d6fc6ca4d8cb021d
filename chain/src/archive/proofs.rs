//! Reads, verifies and writes the archive's certificates and epoch records.

use wmall_archive::{ArchiveName, Kind, SegmentProof};
use wmall_ledger::{CertifiedCheckpoint, LightClient, decode, encode};
use wmall_rbft::{Epoch, Sequence, Zip215};

use super::buckets::ArchiveBuckets;
use super::error::ArchiveError;
use crate::storage::ledger::Ledger;

/// Maximum size of a certificate or an epoch record, in bytes.
const MAX_PROOF_BYTES: u64 = 1 << 20;

/// Advances `client` to `epoch` through the archive's epoch records. Returns the checkpoints that it
/// followed.
pub(crate) async fn follow_epochs(
    epoch: Epoch,
    buckets: &ArchiveBuckets,
    client: &mut LightClient,
) -> Result<Vec<CertifiedCheckpoint>, ArchiveError> {
    let mut ends = Vec::new();
    while client.newest() < epoch {
        let before = client.newest();
        let at = Sequence(before.0);
        let why = format!("the archive has no valid record of the end of epoch {before}");
        let mut failed = ArchiveError::NotProven(why);

        let mut candidates = buckets.list_files_ending_at(Kind::Epoch, at)?;
        while let Some(stored) = candidates.next().await? {
            match follow_epoch_record(&stored.name, buckets, client).await {
                Ok(end) => {
                    ends.push(end);
                    break;
                }
                Err(error) if error.is_permanent() => buckets.report_invalid(stored),
                Err(error) => failed = error,
            }
        }

        if client.newest() == before {
            return Err(failed);
        }
    }
    Ok(ends)
}

/// Reads an epoch record, verifies that it ends the client's newest epoch, and advances `client` to the next
/// validator set.
async fn follow_epoch_record(
    name: &ArchiveName,
    buckets: &ArchiveBuckets,
    client: &mut LightClient,
) -> Result<CertifiedCheckpoint, ArchiveError> {
    let bytes = buckets.download_to_memory(name, MAX_PROOF_BYTES).await?;
    let before = client.newest();
    let end = decode::<CertifiedCheckpoint>(&bytes).ok().filter(|end| {
        end.is_last_of_its_epoch()
            && client.follow(end, &Zip215).is_ok()
            && client.newest() > before
    });
    end.ok_or_else(|| {
        ArchiveError::NotProven(format!(
            "the file is not a valid record of the end of epoch {before}"
        ))
    })
}

pub(crate) async fn read_proof(
    name: &ArchiveName,
    buckets: &ArchiveBuckets,
) -> Result<SegmentProof, ArchiveError> {
    decode(&buckets.download_to_memory(name, MAX_PROOF_BYTES).await?)
        .map_err(|why| ArchiveError::NotProven(why.to_string()))
}

/// Returns a light client for an epoch of the local history, or `None` if the epoch has not begun here.
pub(crate) fn light_client_for_epoch(ledger: &Ledger, epoch: Epoch) -> Option<LightClient> {
    let Some(before) = epoch.0.checked_sub(1) else {
        return Some(ledger.client.clone());
    };
    let end: CertifiedCheckpoint = decode(
        &ledger
            .state()
            .encoded_epoch_end_checkpoint(Epoch(before))
            .ok()??,
    )
    .ok()?;
    let mut client = LightClient::trusting(ledger.chain, &end.checkpoint).ok()?;
    client.follow(&end, &Zip215).ok().map(|()| client)
}

/// Stores a certificate for the file that ends at block `last`.
///
/// `certified` is the checkpoint at that block, from which a recovering validator can continue. Without it the
/// current stable checkpoint proves the block.
pub(crate) async fn put_proof(
    ledger: &Ledger,
    buckets: &ArchiveBuckets,
    (kind, last): (Kind, Sequence),
    certified: Option<CertifiedCheckpoint>,
) -> Result<(), ArchiveError> {
    let stable = certified.or_else(|| ledger.state().stable_checkpoint().cloned());
    let Some(checkpoint) = stable.filter(|stable| stable.checkpoint.sequence >= last) else {
        return Ok(());
    };

    let path = ledger
        .blocks
        .prove_block_inclusion(last.0, checkpoint.checkpoint.sequence)?;
    let bytes = encode(&SegmentProof { checkpoint, path });
    buckets
        .put_bytes(Kind::Checkpoint, last, bytes, kind != Kind::Tail)
        .await
}
