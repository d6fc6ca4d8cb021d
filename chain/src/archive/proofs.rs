//! Reads, verifies and writes the archive's certificates and epoch records.

use wmall_archive::{ArchiveName, Kind, SegmentProof};
use wmall_ledger::{CertifiedCheckpoint, LightClient, decode, encode};
use wmall_rbft::{Epoch, Sequence, Zip215};

use super::error::ArchiveError;
use super::shelf::Shelf;
use crate::shared::Shared;

/// The maximum size of a certificate or an epoch record.
const MAX_PROOF: u64 = 1 << 20;

/// Learns who validates in an epoch, set by set. Returns the ends of the epochs that it took.
pub(super) async fn follow(
    epoch: Epoch,
    shelf: &Shelf,
    client: &mut LightClient,
) -> Result<Vec<CertifiedCheckpoint>, ArchiveError> {
    let mut ends = Vec::new();
    while client.newest() < epoch {
        let before = client.newest();
        let at = Sequence(before.0);
        let why = format!("the end of epoch {before} is not in the archive");
        let mut failed = ArchiveError::NotProven(why);
        let mut candidates = shelf.at(Kind::Epoch, at)?;
        while let Some(placed) = candidates.next().await? {
            match follow_end(&placed.name, shelf, client).await {
                Ok(end) => {
                    ends.push(end);
                    break;
                }
                Err(error) if error.is_for_good() => shelf.report(placed),
                Err(error) => failed = error,
            }
        }
        if client.newest() == before {
            return Err(failed);
        }
    }
    Ok(ends)
}

/// Has a client learn the next validators from the checkpoint that ends its newest epoch.
async fn follow_end(
    name: &ArchiveName,
    shelf: &Shelf,
    client: &mut LightClient,
) -> Result<CertifiedCheckpoint, ArchiveError> {
    let (bytes, before) = (shelf.read(name, MAX_PROOF).await?, client.newest());
    let end = decode::<CertifiedCheckpoint>(&bytes).ok().filter(|end| {
        end.is_last_of_its_epoch() && client.follow(end, &Zip215).is_ok() && client.newest() > before
    });
    end.ok_or_else(|| ArchiveError::NotProven(format!("it does not end epoch {before}")))
}

pub(super) async fn read_proof(name: &ArchiveName, shelf: &Shelf) -> Result<SegmentProof, ArchiveError> {
    decode(&shelf.read(name, MAX_PROOF).await?).map_err(|why| ArchiveError::NotProven(why.to_string()))
}

/// Returns a light client for an epoch of the local history, or `None` if the epoch has not begun here.
pub(super) fn local_client(shared: &Shared, epoch: Epoch) -> Option<LightClient> {
    let Some(before) = epoch.0.checked_sub(1) else { return Some(shared.client.clone()) };
    let end: CertifiedCheckpoint = decode(&shared.state().end_of(Epoch(before)).ok()??).ok()?;
    let mut client = LightClient::trusting(shared.chain, &end.checkpoint).ok()?;
    client.follow(&end, &Zip215).ok().map(|()| client)
}

/// Stores a certificate for the file that ends at block `last`.
///
/// `certified` is the checkpoint at that block, from which a recovering validator can continue. Without it the
/// current stable checkpoint proves the block.
pub(super) async fn put_proof(
    shared: &Shared,
    shelf: &Shelf,
    (kind, last): (Kind, Sequence),
    certified: Option<CertifiedCheckpoint>,
) -> Result<(), ArchiveError> {
    let stable = certified.or_else(|| shared.state().stable().cloned());
    let Some(checkpoint) = stable.filter(|stable| stable.checkpoint.sequence >= last) else { return Ok(()) };
    let path = shared.blocks.prove(last.0, checkpoint.checkpoint.sequence)?;
    let bytes = encode(&SegmentProof { checkpoint, path });
    shelf.put_bytes((Kind::Checkpoint, last), bytes, kind != Kind::Tail).await
}
