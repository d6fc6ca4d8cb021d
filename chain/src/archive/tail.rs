//! Checks that the tail which this validator counted as archived is still in the store.

use std::time::Instant;

use wmall_archive::{ArchiveName, Kind};
use wmall_rbft::Sequence;

use super::error::ArchiveError;
use super::proofs::put_proof;
use super::status::{ArchiveGap, ArchivePart};
use super::{Archiver, TAIL_CHECK_INTERVAL};

impl Archiver {
    /// Periodically checks that the store still has the tail, the archived copy of the unsealed
    /// segment that starts at block `first`. If the tail is gone, forgets it, so that the archiver
    /// finds a longer one or writes it again.
    pub(super) async fn check_tail(&mut self, first: Sequence) -> Result<(), ArchiveError> {
        if Instant::now() < self.check_tail_at {
            return Ok(());
        }

        if let Some(tail) = self.tail {
            let has_proof = self
                .buckets
                .list_files_ending_at(Kind::Checkpoint, tail.last)?
                .find(|_| true)
                .await?
                .is_some();
            if self.buckets.find(&tail).await?.is_none() {
                self.tail = None;
            } else if !has_proof && self.context.write_delay(first).is_some() {
                put_proof(
                    &self.context.ledger,
                    &self.buckets,
                    (Kind::Tail, tail.last),
                    None,
                )
                .await?;
            }
        }

        let is_missing = self.tail.is_none()
            && self.archived >= first
            && !self.is_tail_superseded(first).await?;
        let description = format!("blocks {first} to {}", self.archived);
        let gap = is_missing.then_some(ArchiveGap {
            first_block: Some(first),
            description,
        });
        self.context.status.set_gap(ArchivePart::Tail, gap);

        self.check_tail_at =
            Instant::now() + self.buckets.periodic_check_interval(TAIL_CHECK_INTERVAL);
        Ok(())
    }

    /// Whether a longer tail or a segment has replaced the tail. Tails are listed first, because a segment is
    /// written before its tails are removed.
    async fn is_tail_superseded(&self, first: Sequence) -> Result<bool, ArchiveError> {
        for (kind, from) in [(Kind::Tail, self.archived), (Kind::Segment, first)] {
            let covers = |name: &ArchiveName| name.first <= first && !self.invalid.has(name);
            if self
                .buckets
                .list_files_ending_between(kind, from, Sequence(u64::MAX))?
                .find(covers)
                .await?
                .is_some()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
