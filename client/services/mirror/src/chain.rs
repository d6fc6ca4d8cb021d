//! Restores a chain's archive up to its last complete block.
//!
//! The copies of a chain's two buckets stop at different moments. A validator that finds a certificate without its blocks
//! waits for them for ever, so everything beyond the last complete block is left out. The validators verify the rest.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::TryStreamExt;
use wmall_archive::{ArchiveName, Kind, SegmentProof};
use wmall_ledger::{CertifiedCheckpoint, decode};
use wmall_proto::ErrorCode;

use crate::object::{Result, client_error};
use crate::pass::Mirror;
use crate::side::Side;

const MAX_CERTIFICATE_BYTES: u64 = 1 << 20;

/// The range of blocks in a copy of a chain's archive.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ChainExtent {
    /// The last certified block up to which no block is missing.
    pub complete: u64,
    /// The highest block that any file mentions.
    pub highest: u64,
}

struct ArchiveFile<'a> {
    side: &'a Side,
    name: String,
    parsed: ArchiveName,
}

impl ArchiveFile<'_> {
    /// Reads a certificate file. Returns no bytes if the file is missing or too large.
    async fn read(&self) -> Result<Vec<u8>> {
        let Some(object) = self
            .side
            .source_versions(&self.name)
            .await?
            .into_iter()
            .next()
            .and_then(|latest| latest.object)
            .filter(|object| object.size <= MAX_CERTIFICATE_BYTES)
        else {
            return Ok(Vec::new());
        };

        Ok(self
            .side
            .read(&object)
            .await?
            .try_collect::<Vec<_>>()
            .await?
            .concat())
    }
}

/// Returns the highest certified block for which all earlier blocks and epoch files exist.
async fn last_complete_block(files: &[ArchiveFile<'_>]) -> Result<Option<u64>> {
    let of = |kind| files.iter().filter(move |file| file.parsed.kind == kind);
    let proofs = BTreeMap::from_iter(of(Kind::Checkpoint).map(|file| (file.parsed.last.0, file)));
    let epochs = BTreeSet::from_iter(of(Kind::Epoch).map(|file| file.parsed.last.0));

    let mut reached = BTreeSet::new();
    let mut sealed = 0;
    for ArchiveFile { parsed, .. } in of(Kind::Segment).chain(of(Kind::Tail)) {
        if parsed.first.0 == sealed + 1 && proofs.contains_key(&parsed.last.0) {
            reached.insert(parsed.last.0);
            if parsed.kind == Kind::Segment {
                sealed = parsed.last.0;
            }
        }
    }

    for height in reached.into_iter().rev() {
        let Ok(SegmentProof {
            checkpoint: CertifiedCheckpoint { checkpoint, .. },
            ..
        }) = decode(&proofs[&height].read().await?)
        else {
            continue;
        };
        if checkpoint.sequence.0 == height
            && (0..checkpoint.epoch.0).all(|epoch| epochs.contains(&epoch))
        {
            return Ok(Some(height));
        }
    }

    Ok(None)
}

/// Restricts the mirrors of a chain's two archive buckets to the files needed to restore the chain.
/// Excludes every file beyond the last complete block, and each tail file (blocks not yet in a full
/// segment) that ends before that block.
///
/// # Errors
///
/// `NotFound` if the sources have no complete block.
pub async fn limit_to_complete_blocks(mirrors: &mut [Mirror; 2]) -> Result<ChainExtent> {
    let mut files = Vec::new();
    for Mirror { source: side, .. } in &*mirrors {
        side.source_status().await?;
        let mut listing = side.list();
        while let Some(listed) = listing.try_next().await? {
            if !listed.is_current {
                continue;
            }
            files.extend(listed.name.parse().map(|parsed| ArchiveFile {
                side,
                name: listed.name,
                parsed,
            }));
        }
    }

    let none = || {
        client_error(
            ErrorCode::NotFound,
            "the sources have no certified blocks from block 1 on",
            "name the copies of both of the chain's buckets",
        )
    };
    let complete = last_complete_block(&files).await?.ok_or_else(none)?;

    let mut highest = complete;
    let mut excluded = BTreeSet::new();
    for file in files {
        let height = match file.parsed.kind {
            Kind::Epoch => decode::<CertifiedCheckpoint>(&file.read().await?)
                .map_or(0, |end| end.checkpoint.sequence.0),
            _ => file.parsed.last.0,
        };
        highest = highest.max(height);
        if height > complete || file.parsed.kind == Kind::Tail && height < complete {
            excluded.insert(file.name);
        }
    }

    mirrors
        .iter_mut()
        .for_each(|mirror| mirror.excluded.clone_from(&excluded));
    Ok(ChainExtent { complete, highest })
}
