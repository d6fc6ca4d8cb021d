//! Helpers for finding segments in the archive and for reading them in full.

use std::io::Read;

use wmall_archive::{ArchiveName, Kind, SegmentReader};
use wmall_ledger::{ArchiveRule, Header, MAX_BLOCK_BYTES};
use wmall_rbft::{ChainId, Sequence};

use super::buckets::ArchiveBuckets;
use super::candidates::NameSet;
use super::error::ArchiveError;

/// Returns an upper bound on a segment's size in bytes. A segment can exceed the rule's size, because it is
/// cut only at the next checkpoint.
pub(crate) fn max_segment_bytes(rule: &ArchiveRule, checkpoint_interval: u64) -> u64 {
    rule.bytes
        .saturating_add(checkpoint_interval.saturating_mul(2 * MAX_BLOCK_BYTES as u64))
}

/// Finds a file that contains block `next`: a sealed segment, or else a tail. `wanted` is the last block that
/// the caller needs.
pub(crate) async fn find_file_containing(
    buckets: &ArchiveBuckets,
    invalid: &NameSet,
    rule: &ArchiveRule,
    (next, wanted): (Sequence, Sequence),
) -> Result<Option<ArchiveName>, ArchiveError> {
    // The file that contains block `wanted` can extend beyond it by up to a whole segment.
    let end = Sequence(wanted.0.saturating_add(rule.blocks.saturating_mul(2)));
    let fits = |name: &ArchiveName| name.first <= next && !invalid.has(name);
    for kind in [Kind::Segment, Kind::Tail] {
        if let Some(stored) = buckets
            .list_files_ending_between(kind, next, end)?
            .find(fits)
            .await?
        {
            return Ok(Some(stored.name));
        }
    }
    Ok(None)
}

/// Reads a whole segment, and returns the header of its last block.
pub(crate) fn read_last_block_header(
    from: impl Read,
    chain: &ChainId,
) -> Result<Header, ArchiveError> {
    let mut reader = SegmentReader::open(from, chain)?;
    let mut last = None;
    while let Some(block) = reader.next_block()? {
        last = Some(block.header);
    }
    last.ok_or_else(|| ArchiveError::NotProven("the segment contains no blocks".into()))
}
