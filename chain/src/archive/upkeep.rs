//! Maintains the sealed part of the archive: scans it, repairs gaps and losses, and prunes local blocks.
//!
//! A scan runs at start, after a metadata restore, every ten minutes, and with a growing delay while gaps
//! remain. This runs concurrently with the archiver, so a long repair does not delay new blocks.

use std::time::{Duration, Instant};

use wmall_rbft::{Sequence, Time};

use super::candidates::NameSet;
use super::error::ArchiveError;
use super::prune::reason_not_to_prune;
use super::scan::{MissingArchiveItem, SealedArchive};
use super::status::{ArchiveGap, ArchivePart};

/// The interval between checks for a restore and for blocks to prune.
const TICK_INTERVAL: Duration = Duration::from_secs(3);
const SCAN_INTERVAL: Duration = Duration::from_secs(600);
/// Maximum number of missing items that the status lists by name. The rest are only counted.
const MAX_GAPS_LISTED_IN_STATUS: usize = 3;

struct ArchiveUpkeep<'a> {
    sealed: SealedArchive<'a>,
    genesis_time: Time,
    invalid: NameSet,
    next_scan: Instant,
    next_loss_check: Instant,
    /// The delay before the next scan while gaps remain.
    backoff: Duration,
    oldest_written_ms: Option<u64>,
    /// The last block that a scan has covered.
    scanned_to: Sequence,
    /// The error of the last pruning attempt, if it failed.
    prune_error: Option<String>,
}

/// Periodically scans the archive, repairs gaps and prunes local blocks, until the validator stops
/// or finds a fork.
pub(super) async fn run_upkeep(sealed: SealedArchive<'_>, genesis_time: Time) {
    let (invalid, oldest_written_ms, scanned_to, prune_error) = Default::default();
    let next_scan = Instant::now();
    let backoff = TICK_INTERVAL;
    let mut upkeep = ArchiveUpkeep {
        sealed,
        genesis_time,
        invalid,
        next_scan,
        next_loss_check: next_scan,
        backoff,
        oldest_written_ms,
        scanned_to,
        prune_error,
    };

    while sealed.context.ledger.fork_description().is_none() {
        if let Err(error) = upkeep.tick().await {
            // Log only at debug level, because the archiver task already reports an unreachable
            // store.
            tracing::debug!(%error, "cannot check the archive");
        }
        tokio::time::sleep(sealed.buckets.periodic_check_interval(TICK_INTERVAL)).await;
    }
}

fn summarize_missing_items(missing: &[MissingArchiveItem]) -> Option<ArchiveGap> {
    let first_block = missing.iter().map(MissingArchiveItem::first_block).min()?;
    let named: Vec<String> = missing
        .iter()
        .take(MAX_GAPS_LISTED_IN_STATUS)
        .map(ToString::to_string)
        .collect();
    let more = missing.len().saturating_sub(MAX_GAPS_LISTED_IN_STATUS);
    let more = if more > 0 {
        format!(" and {more} more files")
    } else {
        String::new()
    };

    Some(ArchiveGap {
        first_block: Some(first_block),
        description: format!("{}{more}", named.join(", ")),
    })
}

impl ArchiveUpkeep<'_> {
    async fn tick(&mut self) -> Result<(), ArchiveError> {
        let SealedArchive {
            context,
            buckets,
            catalog,
            ..
        } = self.sealed;
        // The sealed segments end just before the open segment. A validator that started from a
        // snapshot may not know yet where that is.
        let Some(end) = context
            .status
            .open_segment_start()
            .map(|open| Sequence(open.first.0.saturating_sub(1)))
        else {
            return Ok(());
        };

        let protection = buckets.read_store_protection().await?;
        let is_restored = !context
            .status
            .archive_view()
            .is_scanned_at(protection.map_version);
        // After a snapshot restore, the archiver can jump ahead to a later segment. The segments
        // that it skipped are not in the catalog, so a scan must find them.
        let mut unscanned = std::iter::successors(Some(self.scanned_to.next()), |next| {
            catalog
                .segment_containing(*next)
                .map(|segment| segment.last.next())
        });
        let has_skipped = !unscanned.any(|next| next > end);

        if is_restored {
            self.backoff = TICK_INTERVAL;
        }
        if is_restored || has_skipped || Instant::now() >= self.next_scan {
            let missing = self.scan(end).await?;
            context.status.record_scan(protection.map_version);
            self.repair(end, &missing).await?;
        }
        if Instant::now() >= self.next_loss_check && context.write_delay(end).is_some() {
            self.next_loss_check = Instant::now() + SCAN_INTERVAL;
            self.sealed.heal_lost_segments(self.genesis_time).await?;
        }

        let now = wmall_runtime::clock::now_ms();
        let weak = reason_not_to_prune(&protection, self.oldest_written_ms.unwrap_or(now), now);
        context
            .status
            .set_reason_not_to_prune(weak.clone().or_else(|| self.prune_error.clone()));

        if weak.is_none() && context.ledger.fork_description().is_none() {
            let pruned = self.sealed.prune(&protection, self.genesis_time).await;
            self.prune_error = pruned
                .as_ref()
                .err()
                .map(|error| format!("cannot verify a segment before pruning: {error}"));
            if pruned.is_ok_and(|is_present| !is_present) {
                self.next_scan = self.next_scan.min(Instant::now() + self.backoff);
            }
        }
        Ok(())
    }

    /// Scans, publishes the result, and schedules the next scan.
    async fn scan(&mut self, end: Sequence) -> Result<Vec<MissingArchiveItem>, ArchiveError> {
        let scanned = self.sealed.scan(end, &mut self.invalid).await?;
        self.sealed.context.status.set_gap(
            ArchivePart::Sealed,
            summarize_missing_items(&scanned.missing),
        );
        self.oldest_written_ms = scanned.oldest_written_ms;
        self.scanned_to = end;

        if scanned.missing.is_empty() {
            self.next_scan = Instant::now() + SCAN_INTERVAL;
            self.backoff = TICK_INTERVAL;
        } else {
            self.next_scan = Instant::now() + self.backoff;
            self.backoff = (self.backoff + self.backoff / 2).min(SCAN_INTERVAL);
        }
        Ok(scanned.missing)
    }

    /// Waits for this validator's turn, tries to repair each missing item, then scans again.
    async fn repair(
        &mut self,
        end: Sequence,
        missing: &[MissingArchiveItem],
    ) -> Result<(), ArchiveError> {
        let Some(delay) = missing
            .first()
            .and_then(|first| self.sealed.context.write_delay(first.first_block()))
        else {
            return Ok(());
        };
        tokio::time::sleep(delay).await;

        // Validators with an earlier turn may have repaired everything.
        for item in self.sealed.scan(end, &mut self.invalid).await?.missing {
            if let Err(error) = self.sealed.repair(item, self.genesis_time).await {
                tracing::warn!(missing = %item, %error, "cannot repair the archive");
            }
        }
        self.scan(end).await.map(drop)
    }
}
