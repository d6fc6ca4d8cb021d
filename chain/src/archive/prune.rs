//! Prunes local blocks, but only after verifying their segment in the store immediately beforehand.

use std::time::Duration;

use wmall_archive::{ArchiveName, Kind, SegmentProof};
use wmall_rbft::{Sequence, Time, Zip215};

use super::buckets::StoreProtection;
use super::error::ArchiveError;
use super::proofs::{light_client_for_epoch, put_proof, read_proof};
use super::scan::SealedArchive;

/// A segment's local blocks are pruned only if the store will retain the segment for at least this
/// much longer.
const MIN_RETENTION_LEFT_TO_PRUNE: Duration = Duration::from_secs(90 * 86_400);
/// Maximum number of segments that are verified and pruned together, which keeps the verification recent.
const MAX_SEGMENTS_PER_PRUNE: usize = 16;

/// Explains why the store cannot be trusted with the only copy of a segment that was written at `written_ms`.
pub(super) fn reason_not_to_prune(
    protection: &StoreProtection,
    written_ms: u64,
    now_ms: u64,
) -> Option<String> {
    let StoreProtection {
        bucket,
        survives_node_loss,
        retention_ms,
        ..
    } = protection;
    let left_ms = written_ms
        .saturating_add(*retention_ms)
        .saturating_sub(now_ms);

    if !survives_node_loss {
        Some(format!(
            "the pool of bucket {bucket} does not survive the loss of a node"
        ))
    } else if u128::from(left_ms) < MIN_RETENTION_LEFT_TO_PRUNE.as_millis() {
        let days = left_ms / 86_400_000;
        Some(format!(
            "the retention of a segment in bucket {bucket} ends in {days} days"
        ))
    } else {
        None
    }
}

impl SealedArchive<'_> {
    /// Prunes local blocks, except those that a snapshot needs, those not yet indexed, and those
    /// from the second newest segment on.
    ///
    /// The last block of the last pruned segment is kept, because rebuilding the next segment needs
    /// that block's timestamp. Returns false if a segment is missing from the store; the caller
    /// should then scan the archive for gaps.
    pub(super) async fn prune(
        &self,
        protection: &StoreProtection,
        genesis_time: Time,
    ) -> Result<bool, ArchiveError> {
        let ledger = &self.context.ledger;
        let Some((needed, newest)) = ledger
            .snapshots
            .first_block_to_retain()
            .zip(self.catalog.second_newest_segment_start())
        else {
            return Ok(true);
        };

        let indexed = self
            .index
            .as_ref()
            .map_or(needed, |index| Sequence(index.next_block()));
        let first = ledger.blocks.first_retained_height();
        let limit = needed.min(newest).min(indexed);

        let segments = std::iter::successors(self.catalog.segment_containing(first), |s| {
            self.catalog.segment_containing(s.last.next())
        });
        let segments: Vec<ArchiveName> = segments
            .take_while(|s| s.last < limit)
            .take(MAX_SEGMENTS_PER_PRUNE)
            .collect();
        let Some(keep_from) = segments
            .last()
            .map(|segment| segment.last)
            .filter(|last| *last > first)
        else {
            return Ok(true);
        };

        for segment in &segments {
            let Some(stored) = self.buckets.find(segment).await? else {
                return Ok(false);
            };
            if let Some(why) = reason_not_to_prune(
                protection,
                stored.written_ms,
                wmall_runtime::clock::now_ms(),
            ) {
                return Err(ArchiveError::NotProven(why));
            }

            self.heal_if_lost(&stored, genesis_time).await?;
            self.buckets.verify_durable(&stored).await?;
            self.ensure_certificate(segment).await?;
        }

        let ledger = ledger.clone();
        let index = self.index.clone();
        let pruned = wmall_tasks::blocking(move || {
            // Flush the index first: after a crash, it could not be brought up to date from pruned blocks.
            index.iter().for_each(|index| index.flush());
            ledger.blocks.prune(keep_from)
        });
        pruned
            .await
            .map_err(|_| ArchiveError::Ended)?
            .map_err(std::io::Error::other)?;
        Ok(true)
    }

    /// Makes sure that the store has a valid certificate for a segment.
    async fn ensure_certificate(&self, segment: &ArchiveName) -> Result<(), ArchiveError> {
        let last = segment.last;
        let hash = self
            .context
            .ledger
            .blocks
            .read(last)?
            .ok_or(ArchiveError::Block(last))?
            .header
            .hash();

        for stored in self
            .buckets
            .list_files_ending_between(Kind::Checkpoint, last, last)?
            .collect_newest(|_| true)
            .await?
        {
            let Ok(SegmentProof { checkpoint, path }) =
                read_proof(&stored.name, self.buckets).await
            else {
                continue;
            };
            let client = light_client_for_epoch(&self.context.ledger, checkpoint.checkpoint.epoch);
            if client.is_some_and(|client| {
                client
                    .check_block((last, &hash), &path, &checkpoint, &Zip215)
                    .is_ok()
            }) {
                return Ok(());
            }
        }

        put_proof(
            &self.context.ledger,
            self.buckets,
            (Kind::Segment, last),
            None,
        )
        .await
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::pool::RETAIN_FOREVER_MS;

    use super::*;

    #[test]
    fn single_copy_or_expiring_retention_prevents_pruning() {
        const DAY: u64 = 86_400_000;
        let reason = |survives_node_loss, retention_ms, age_days: u64| {
            let bucket = "chain".parse().unwrap();
            let protection = StoreProtection {
                bucket,
                survives_node_loss,
                retention_ms,
                map_version: 1,
            };
            reason_not_to_prune(&protection, DAY, (1 + age_days) * DAY)
        };

        assert!(
            reason(false, RETAIN_FOREVER_MS, 0)
                .unwrap()
                .contains("loss of a node")
        );
        assert_eq!(reason(true, RETAIN_FOREVER_MS, 100_000), None);
        assert_eq!(reason(true, 365 * DAY, 275), None);
        assert!(
            reason(true, 365 * DAY, 276)
                .unwrap()
                .contains("ends in 89 days")
        );
        assert!(
            reason(true, 365 * DAY, 400)
                .unwrap()
                .contains("ends in 0 days")
        );
    }
}
