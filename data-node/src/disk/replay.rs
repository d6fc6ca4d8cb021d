//! Journal replay: at startup, indexes the records that the index does not cover yet.
//!
//! A lost index is rebuilt by a replay from the start, which takes hours on a full hard disk. The index is complete up to
//! its position after every batch, so an interrupted replay resumes.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_journal::{Damage, Disk, Journal, Options, Position};

use super::error::DiskError;
use super::index::{Index, IndexBatch};
use super::piece::JournalEntry;
use super::stats::DiskStats;

/// Number of replayed records per index batch.
const RECORDS_PER_REPLAY_BATCH: usize = 512;
/// Interval at which a long replay makes its progress durable, and logs it.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);

/// Returns whether the record at journal position `at` lies in the damaged part of the journal.
fn damage_covers_record(damage: &Damage<'_>, at: Position) -> bool {
    match *damage {
        Damage::Payload(ref found) => found.position == at,
        Damage::Gap { segment, from, to } => {
            segment == at.segment && (from..to).contains(&at.offset)
        }
        Damage::Retired(_) => false,
    }
}

/// Opens the journal and replays it into the index. `covered` is the last record that the index
/// already has.
///
/// Corrupt pieces are skipped and queued for reporting. Damage that cannot be attributed to a piece sets the
/// disk's data loss flag, so that all its placement groups are rechecked.
pub(super) fn replay(
    disk: Arc<dyn Disk>,
    options: Options,
    index: &mut Index,
    covered: Option<Position>,
    stats: &DiskStats,
) -> Result<Journal, DiskError> {
    let mut batch = IndexBatch::default();
    let mut batched = 0;
    let mut corrupt = Vec::new();
    let lost = Cell::new(false);
    let mut has_covered = false;
    let mut is_covered_damaged = false;
    let mut checkpoint_at = Instant::now();

    let damaged = |damage: Damage<'_>| {
        tracing::error!(
            name: "a_damaged_place_in_the_disk_s_journal",
            ?damage,
            "found a damaged region in the disk's journal"
        );
        is_covered_damaged |= covered.is_some_and(|at| damage_covers_record(&damage, at));
        match damage {
            Damage::Payload(found) => match JournalEntry::decode(found.kind, found.meta) {
                Some(JournalEntry::Piece(header) | JournalEntry::Copy(header)) => {
                    corrupt.push((header.key(), found.position))
                }
                _ => lost.set(true),
            },
            Damage::Gap { .. } | Damage::Retired(_) => lost.set(true),
        }
    };

    let replay = |found: wmall_journal::Found<'_>| {
        let entry = JournalEntry::decode(found.kind, found.meta);
        let entry = entry
            .ok_or_else(|| format!("unknown or malformed journal record of kind {}", found.kind))?;

        has_covered |= covered == Some(found.position);
        if covered.is_some_and(|c| found.position <= c) {
            return Ok(());
        }

        let entered = index.index_record(&mut batch, &entry, found.position, found.payload_length);
        entered.map_err(|e| e.to_string())?;
        batched += 1;

        // Until the covered record is found, the index's position is the evidence that the journal has lost records.
        if batched < RECORDS_PER_REPLAY_BATCH || covered.is_some() && !has_covered {
            return Ok(());
        }

        batched = 0;
        if lost.get() {
            index.set_unreported_loss(&mut batch, true);
        }
        index
            .write_batch(std::mem::take(&mut batch))
            .map_err(|e| e.to_string())?;

        if checkpoint_at.elapsed() >= CHECKPOINT_INTERVAL {
            index.reader().flush();
            checkpoint_at = Instant::now();
            tracing::info!(journal = %options.name, segment = found.position.segment, "indexing the disk's journal");
        }
        Ok(())
    };

    let journal = Journal::open_damaged(disk.clone(), options.clone(), replay, damaged)?;
    let segments = journal.segments();
    let exists = |segment| segments.binary_search(&segment).is_ok();
    let is_retired = |segment| !exists(segment) && segments.last() > Some(&segment);
    if covered.is_some_and(|at| !is_retired(at.segment)) && !has_covered && !is_covered_damaged {
        tracing::error!(name: "index_ahead_of_journal", "the disk's journal has lost its last records; rebuilding the index");
        drop(journal);
        index.clear()?;
        return self::replay(
            disk,
            Options {
                replay_from: None,
                ..options
            },
            index,
            None,
            stats,
        );
    }

    for (key, position) in corrupt {
        stats.queue_corrupt_piece(key);
        // The piece becomes trash; the index writer appends its tombstone at startup.
        if let Some(held) = index
            .entry(&batch, &key)?
            .filter(|h| h.location.position == position)
        {
            index.mark_as_trash(&mut batch, &key, held)?;
        }
    }
    if lost.get() {
        index.set_unreported_loss(&mut batch, true);
    }

    // A segment may have been deleted without the index recording it.
    let gone: Vec<u64> = index
        .live_bytes
        .keys()
        .copied()
        .filter(|segment| !exists(*segment))
        .collect();
    gone.into_iter()
        .for_each(|segment| index.forget_segment(&mut batch, segment));

    index.finish_replay(&mut batch);
    index.write_batch(batch)?;
    if covered.is_none() {
        index.reader().flush();
    }
    Ok(journal)
}
