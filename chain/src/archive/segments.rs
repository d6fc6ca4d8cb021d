//! Finds segments in the archive, and reads them through.

use std::io::Read;

use wmall_archive::{ArchiveName, Kind, SegmentReader};
use wmall_ledger::{ArchiveRule, Header, MAX_BLOCK_BYTES};
use wmall_rbft::{ChainId, Sequence};

use super::buckets::Buckets;
use super::candidates::NameSet;
use super::error::ArchiveError;

/// The most bytes that a segment can have: it is cut at the checkpoint behind its last byte.
pub(crate) fn max_segment_bytes(rule: &ArchiveRule, checkpoint_interval: u64) -> u64 {
    rule.bytes.saturating_add(checkpoint_interval.saturating_mul(2 * MAX_BLOCK_BYTES as u64))
}

/// A file with the next block of those up to `wanted`: a sealed segment, or a tail behind the last of these.
pub(crate) async fn next_file(
    buckets: &Buckets,
    invalid: &NameSet,
    rule: &ArchiveRule,
    (next, wanted): (Sequence, Sequence),
) -> Result<Option<ArchiveName>, ArchiveError> {
    // The file that has the last block wanted may go on behind it, for as long as a segment is.
    let end = Sequence(wanted.0.saturating_add(rule.blocks.saturating_mul(2)));
    let fits = |name: &ArchiveName| name.first <= next && !invalid.has(name);
    for kind in [Kind::Segment, Kind::Tail] {
        if let Some(placed) = buckets.between(kind, next, end)?.find(fits).await? {
            return Ok(Some(placed.name));
        }
    }
    Ok(None)
}

/// Reads a segment through. Returns the header of its last block.
pub(crate) fn last_header(from: impl Read, chain: &ChainId) -> Result<Header, ArchiveError> {
    let mut reader = SegmentReader::open(from, chain)?;
    let mut last = None;
    while let Some(block) = reader.next_block()? {
        last = Some(block.header);
    }
    last.ok_or_else(|| ArchiveError::NotProven("the segment contains no blocks".into()))
}
