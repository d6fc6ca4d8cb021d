//! Scans the sealed part of the archive for missing segments, certificates and epoch records.
//!
//! Segments in the catalog must be present under their exact names. For blocks that the catalog does not
//! cover, the scan looks for another validator's segment and adds it to the catalog.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use wmall_archive::{ArchiveName, Kind};
use wmall_ledger::ArchiveRule;
use wmall_rbft::{Epoch, Sequence};

use super::buckets::ArchiveBuckets;
use super::candidates::NameSet;
use super::catalog::SegmentCatalog;
use super::context::ArchiveContext;
use super::error::ArchiveError;
use super::segments::{max_segment_bytes, read_last_block_header};
use crate::index::TransactionIndex;
use crate::storage::reader::BlockReader;

/// Something that should be in the archive and is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MissingArchiveItem {
    /// The blocks `first..=last`. `known` is the segment that had them, if the catalog lists it.
    Blocks {
        first: Sequence,
        last: Sequence,
        known: Option<ArchiveName>,
    },
    /// The certificate of a segment.
    Certificate(ArchiveName),
    /// The record of an epoch that ended at this block.
    EpochRecord(Epoch, Sequence),
}

impl MissingArchiveItem {
    /// Returns the first block that cannot be read or proven without the missing item.
    pub(super) fn first_block(&self) -> Sequence {
        match *self {
            Self::Blocks { first, .. } => first,
            Self::Certificate(segment) => segment.first,
            Self::EpochRecord(_, end) => end.next(),
        }
    }
}

impl fmt::Display for MissingArchiveItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Blocks { first, last, .. } => write!(f, "blocks {first} to {last}"),
            Self::Certificate(segment) => write!(f, "the certificate of block {}", segment.last),
            Self::EpochRecord(epoch, _) => write!(f, "the record of epoch {epoch}"),
        }
    }
}

/// Access to the archive's completed (sealed) segments. Holds the handles needed to scan for gaps,
/// repair them and prune local blocks.
#[derive(Clone, Copy)]
pub(super) struct SealedArchive<'a> {
    pub(super) context: &'a ArchiveContext,
    pub(super) reader: &'a BlockReader,
    pub(super) index: &'a Option<Arc<TransactionIndex>>,
    pub(super) buckets: &'a ArchiveBuckets,
    pub(super) catalog: &'a SegmentCatalog,
    pub(super) rule: ArchiveRule,
}

/// The result of a scan.
pub(super) struct ScanResult {
    /// Blocks and certificates in the order of their heights, then epoch records.
    pub(super) missing: Vec<MissingArchiveItem>,
    /// When the oldest segment was written, in Unix milliseconds.
    pub(super) oldest_written_ms: Option<u64>,
}

impl SealedArchive<'_> {
    /// Scans blocks 1 to `end`. `invalid` remembers invalid files between scans.
    pub(super) async fn scan(
        &self,
        end: Sequence,
        invalid: &mut NameSet,
    ) -> Result<ScanResult, ArchiveError> {
        let mut missing = self.fill_catalog(end, invalid).await?;

        let mut listed = BTreeSet::new();
        let mut oldest_written_ms = None::<u64>;
        let segments = self
            .buckets
            .list_files_ending_between(Kind::Segment, Sequence(1), end)?
            .for_each(|stored| {
                if self.catalog.contains(&stored.name) {
                    listed.insert(stored.name);
                    oldest_written_ms = Some(
                        oldest_written_ms.map_or(stored.written_ms, |ms| ms.min(stored.written_ms)),
                    );
                }
            });
        segments.await?;
        let certified = self.list_file_heights(Kind::Checkpoint, end).await?;

        let mut next = Sequence(1);
        while let Some(name) = self
            .catalog
            .first_segment_ending_at_or_after(next)
            .filter(|name| name.last <= end)
        {
            // The listing is cut short if the store has been flooded with files. Look the segment
            // up by name before reporting it as missing.
            if !listed.contains(&name) && self.buckets.find(&name).await?.is_none() {
                missing.push(MissingArchiveItem::Blocks {
                    first: name.first,
                    last: name.last,
                    known: Some(name),
                });
            }
            if !certified.contains(&name.last)
                && !self.has_file_at(Kind::Checkpoint, name.last).await?
            {
                missing.push(MissingArchiveItem::Certificate(name));
            }
            next = name.last.next();
        }

        missing.sort_by_key(MissingArchiveItem::first_block);
        missing.extend(self.missing_epoch_records().await?);
        Ok(ScanResult {
            missing,
            oldest_written_ms,
        })
    }

    /// Finds the missing epoch records. A record is expected once a later block is persisted, because it is
    /// written before the first file that has such a block.
    async fn missing_epoch_records(&self) -> Result<Vec<MissingArchiveItem>, ArchiveError> {
        let ends = self.context.ledger.state().epoch_end_checkpoints()?;
        let persisted = self.context.consensus.archived_height();
        let recorded = self
            .list_file_heights(Kind::Epoch, Sequence(ends.len() as u64))
            .await?;

        let mut missing = Vec::new();
        for end in ends
            .iter()
            .filter(|end| end.is_last_of_its_epoch() && end.checkpoint.sequence < persisted)
        {
            let number = Sequence(end.checkpoint.epoch.0);
            if !recorded.contains(&number) && !self.has_file_at(Kind::Epoch, number).await? {
                missing.push(MissingArchiveItem::EpochRecord(
                    end.checkpoint.epoch,
                    end.checkpoint.sequence,
                ));
            }
        }
        Ok(missing)
    }

    async fn list_file_heights(
        &self,
        kind: Kind,
        end: Sequence,
    ) -> Result<BTreeSet<Sequence>, ArchiveError> {
        let mut heights = BTreeSet::new();
        self.buckets
            .list_files_ending_between(kind, Sequence(0), end)?
            .for_each(|stored| _ = heights.insert(stored.name.last))
            .await?;
        Ok(heights)
    }

    async fn has_file_at(&self, kind: Kind, height: Sequence) -> Result<bool, ArchiveError> {
        Ok(self
            .buckets
            .list_files_ending_between(kind, height, height)?
            .find(|_| true)
            .await?
            .is_some())
    }

    /// Adds the store's segments to the catalog for the blocks that the catalog does not cover.
    /// Returns the ranges that remain uncovered.
    async fn fill_catalog(
        &self,
        end: Sequence,
        invalid: &mut NameSet,
    ) -> Result<Vec<MissingArchiveItem>, ArchiveError> {
        let mut next = Sequence(1);
        let mut missing = Vec::new();
        while next <= end {
            if let Some(name) = self.catalog.segment_containing(next) {
                next = name.last.next();
                continue;
            }
            if self.catalog_segment_at(next, end, invalid).await? {
                continue;
            }

            let is_later = |name: &ArchiveName| name.first > next && !invalid.has(name);
            let listed = self
                .buckets
                .list_files_ending_between(Kind::Segment, next, end)?
                .find(is_later)
                .await?;
            let later = [
                listed.map(|stored| stored.name),
                self.catalog.first_segment_ending_at_or_after(next),
            ];
            let resumes = later
                .into_iter()
                .flatten()
                .map(|name| name.first)
                .fold(end.next(), Sequence::min);

            let last = Sequence(resumes.0 - 1);
            match missing.last_mut() {
                // Extend the previous gap if this one follows it directly. The segment that seemed
                // to end that gap has turned out to be invalid.
                Some(MissingArchiveItem::Blocks { last: before, .. }) if before.next() == next => {
                    *before = last
                }
                _ => missing.push(MissingArchiveItem::Blocks {
                    first: next,
                    last,
                    known: None,
                }),
            }
            next = resumes;
        }
        Ok(missing)
    }

    /// Looks for a segment that contains block `next`, and adds it to the catalog.
    async fn catalog_segment_at(
        &self,
        next: Sequence,
        end: Sequence,
        invalid: &mut NameSet,
    ) -> Result<bool, ArchiveError> {
        let longest = self
            .rule
            .blocks
            .saturating_add(self.context.ledger.config.checkpoint_interval);
        let until = Sequence(next.0.saturating_add(longest)).min(end);
        let fits = |name: &ArchiveName| name.first <= next && !invalid.has(name);
        let found = self
            .buckets
            .list_files_ending_between(Kind::Segment, next, until)?
            .collect_newest(fits)
            .await?;

        for name in found.iter().rev().map(|stored| &stored.name) {
            // Reading the whole archive would take days. A segment is read only if it covers local
            // blocks, which will then be pruned, or if several files claim the same blocks.
            let must_read =
                found.len() > 1 || name.last >= self.context.ledger.blocks.first_retained_height();
            match if must_read {
                self.verify_segment(name).await
            } else {
                Ok(())
            } {
                Ok(()) => {
                    self.catalog
                        .add(name, &self.buckets.manifest(name).await?)?;
                    return Ok(true);
                }
                Err(error) if error.is_permanent() => invalid.add(*name),
                Err(error) => return Err(error),
            }
        }
        Ok(false)
    }

    /// Reads a whole segment, and checks that its blocks are those of the local history.
    async fn verify_segment(&self, name: &ArchiveName) -> Result<(), ArchiveError> {
        let chain = self.context.ledger.chain;
        let blocks = &self.context.ledger.blocks;
        let wrong =
            || ArchiveError::NotProven(format!("{name} does not contain the chain's blocks"));
        if self.buckets.read_header(name, &chain).await?.first != name.first {
            return Err(wrong());
        }

        let max_bytes =
            max_segment_bytes(&self.rule, self.context.ledger.config.checkpoint_interval);
        let read = move |from| read_last_block_header(from, &chain);
        let last = self
            .buckets
            .download_and_stream(name, "/dev/null".as_ref(), (max_bytes, max_bytes), read)
            .await?;

        if last.sequence == name.last && blocks.block_hash_matches(name.last, &last.hash())? {
            Ok(())
        } else {
            Err(wrong())
        }
    }
}
