//! Compaction: reclaims a segment with enough dead space (`compaction/policy.rs`) by copying its live records
//! to the end of the journal and deleting it.
//!
//! The steps run in this order: make the copies durable, point the index at them, flush the index, list the
//! segment as retired, unlink it. A tombstone is copied as long as an older segment may hold a record that it
//! deletes.
//!
//! A corrupt or unreadable piece is reported instead of copied. If its chunk is committed, the piece and its
//! segment are kept until the piece is replaced: it may be the last one left, and a later read of the sector
//! may succeed. Where record headers are unreadable, the index identifies the pieces.
//!
//! Each disk has one compaction thread, which holds at most [`MAX_BATCH_BYTES`] in memory. To give client
//! requests priority, it pauses after each batch for as long as the batch took, unless the disk is full.

pub(super) mod policy;

use std::ops::ControlFlow;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use wmall_journal::{Damage, IoFault, Journal, OpenError, Position, Record};
use wmall_kv::StoreError;
use wmall_manifest::guard::{checksum_of, extend_checksum};
use wmall_proto::UploadId;
use wmall_proto::feed::PoolChunk;

use self::policy::{
    LowGarbageSegments, MIN_DEAD_RATIO_DEFAULT, SealedSegment, min_dead_ratio, pick_segment,
};
use super::bad_piece::must_keep_bad_piece;
use super::index::{IndexEntry, IndexReader, PieceState};
use super::index_writer::{IndexOp, PieceMove};
use super::piece::{
    JournalEntry, KIND_COMPACTION_COPY, KIND_RETENTION_STAMP, KIND_TOMBSTONE, PieceHeader,
    Tombstone, header_length,
};
use super::stats::DiskStats;

/// Maximum number of bytes copied in one batch.
const MAX_BATCH_BYTES: u64 = 8 << 20;
/// Maximum number of records in one batch. Must be below the capacity of the journal's queue.
const MAX_BATCH_RECORDS: usize = 1024;
/// Delay before retrying a segment that could not be compacted.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// Delay before compacting a segment again after a corrupt piece in it had to be kept. Such a piece
/// is either repaired soon or cannot be repaired at all, so frequent retries would not help.
const BAD_PIECE_RETRY_DELAY: Duration = Duration::from_secs(600);
/// How long a disk stays marked as full at least. It then accepts puts again once it has room for a
/// segment, which another program may have freed.
const FULL_DISK_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Index entries read per page when searching for the pieces in a damaged region.
const INDEX_PAGE_SIZE: usize = 4096;
/// Size of a tombstone record in a segment, in bytes.
const TOMBSTONE_BYTES: u64 = 96;
/// Interval between checks for segments to compact.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// State of a disk's compaction thread.
pub(super) struct Compactor {
    pub(super) journal: Arc<Journal>,
    pub(super) reader: IndexReader,
    pub(super) stats: Arc<DiskStats>,
    pub(super) index_ops: mpsc::Sender<IndexOp>,
    /// Ballast file, deleted to free space for copies when the file system itself is full.
    pub(super) ballast: wmall_runtime::ballast::Ballast,
    pub(super) name: String,
    /// The size of a segment, which is also the reserve for compaction.
    pub(super) segment_bytes: u64,
    /// Segments with too little garbage.
    pub(super) unprofitable: LowGarbageSegments,
    /// Segments that could not be compacted, each with the time of its next attempt.
    pub(super) postponed: Vec<(u64, Instant)>,
    /// A segment to compact next, whatever its garbage ratio. It is set to the oldest segment when
    /// a newer one holds many tombstones that cannot be dropped while the oldest exists.
    pub(super) forced_next: Option<u64>,
}

/// Reason why a segment was not compacted.
#[derive(Debug, thiserror::Error)]
pub(super) enum SkipReason {
    #[error("cannot read the segment")]
    Read(#[from] OpenError),
    #[error("cannot read a piece: {0}")]
    Piece(std::io::Error),
    #[error("the segment holds a corrupt committed piece, which must be repaired first")]
    Bad,
    #[error("cannot copy a record: {0}")]
    Append(#[from] wmall_journal::AppendError),
    #[error("cannot read the index: {0}")]
    Index(#[from] StoreError),
    #[error("cannot remove the segment: {0}")]
    Retire(std::io::Error),
    #[error("the segment still holds live data")]
    StillWanted,
    #[error(
        "the segment holds many tombstones that are needed until the oldest segment is compacted"
    )]
    OldestFirst(u64),
    #[error("the segment's garbage ratio is only {0}")]
    Unprofitable(f64),
    #[error("a piece changed in memory while it was copied")]
    Memory,
    #[error("the disk is being closed")]
    Closing,
}

/// A live record that must be copied out of a segment before the segment is deleted.
pub(super) enum LiveRecord {
    Piece(PieceHeader, Position, u32),
    Stamp(PieceHeader),
    Tombstone(Tombstone),
}

impl Compactor {
    /// Runs until the other end of `stop` is dropped.
    pub(super) fn run(mut self, stop: &mpsc::Receiver<()>) {
        if self.open_all_segments(stop).is_break() {
            return;
        }

        let mut last_full_check = Instant::now();
        while let Err(mpsc::RecvTimeoutError::Timeout) = stop.recv_timeout(CHECK_INTERVAL) {
            self.postponed.retain(|(_, until)| Instant::now() < *until);

            if self.ballast.relieve() {
                last_full_check = Instant::now();
                self.stats.set_full(true);
            }
            if last_full_check.elapsed() >= FULL_DISK_RETRY_DELAY && self.has_room_for_segment() {
                last_full_check = Instant::now();
                self.stats.set_full(false);
            }

            if self.compact_eligible_segments(stop).is_break() {
                return;
            }
            self.ballast.restore();
        }
    }

    /// Opens the segments that the start left unopened. Their sizes are then exact, and a segment that another program
    /// deletes can be restored. Returns `Break` if the disk is being closed.
    fn open_all_segments(&self, stop: &mpsc::Receiver<()>) -> ControlFlow<()> {
        let mut pause = Duration::ZERO;
        while let Err(mpsc::RecvTimeoutError::Timeout) = stop.recv_timeout(pause) {
            pause = match self.journal.open_next_segment() {
                Ok(true) => Duration::ZERO,
                Ok(false) => return ControlFlow::Continue(()),
                Err(error) if IoFault::of(&error) == IoFault::Process => CHECK_INTERVAL,
                Err(error) => {
                    tracing::error!(name: "segment_does_not_open", %error, disk = %self.name, "cannot open a segment");
                    self.stats.mark_failed();
                    return ControlFlow::Continue(());
                }
            };
        }
        ControlFlow::Break(())
    }

    /// Returns the bytes available for segments, excluding the compaction reserve.
    fn usable_bytes(&self) -> u64 {
        self.stats
            .capacity_bytes()
            .saturating_sub(self.segment_bytes)
    }

    fn has_room_for_segment(&self) -> bool {
        self.journal.total_bytes() + self.segment_bytes <= self.usable_bytes()
    }

    /// Compacts segments until none qualifies. Returns `Break` if the disk is being closed.
    pub(super) fn compact_eligible_segments(
        &mut self,
        stop: &mpsc::Receiver<()>,
    ) -> ControlFlow<()> {
        while let Some((victim, least)) = self.pick_segment() {
            let segment = victim.number;
            let _task = wmall_traces::task("compaction", Some(&self.name), None).entered();

            match self.compact_segment(segment, least, stop) {
                Ok(()) => {
                    self.stats.set_full(false);
                    tracing::info!(
                        name: "a_segment_was_compacted_away",
                        disk = %self.name, segment,
                        "compacted a segment"
                    );
                }
                Err(SkipReason::Closing) => return ControlFlow::Break(()),
                // The oldest segment must be compacted before this one, but its compaction is
                // postponed. Postpone this segment too.
                Err(SkipReason::OldestFirst(oldest)) if self.is_postponed(oldest) => {
                    self.postponed.push((segment, Instant::now() + RETRY_DELAY));
                }
                Err(SkipReason::OldestFirst(oldest)) => self.forced_next = Some(oldest),
                Err(SkipReason::Unprofitable(garbage)) => {
                    self.unprofitable
                        .record_garbage_ratio(victim, self.oldest_segment(), garbage)
                }
                Err(error) => {
                    tracing::warn!(
                        name: "a_segment_stays_as_it_is",
                        %error, disk = %self.name, segment,
                        "failed to compact a segment; will retry later"
                    );
                    let pause = if matches!(error, SkipReason::Bad) {
                        BAD_PIECE_RETRY_DELAY
                    } else {
                        RETRY_DELAY
                    };
                    self.postponed.push((segment, Instant::now() + pause));
                }
            }
        }

        ControlFlow::Continue(())
    }

    /// Picks the next segment to compact, with the minimum garbage ratio that it must have.
    fn pick_segment(&mut self) -> Option<(SealedSegment, f64)> {
        if self.stats.has_failed() || self.journal.fenced().is_some() {
            return None;
        }

        let mut segments = self.journal.segments();
        let newest = segments.pop()?;
        let live = self.stats.live_bytes();
        let live_bytes_of = |number: u64| live.get(&number).copied().unwrap_or(0);
        let sealed = |&number: &u64| {
            let size = self.journal.segment_bytes(number).unwrap_or(0);
            SealedSegment {
                number,
                size,
                live_bytes: live_bytes_of(number),
            }
        };
        let segments: Vec<SealedSegment> = segments.iter().map(sealed).collect();

        if let Some(first) = self.forced_next.take() {
            return segments
                .iter()
                .find(|s| s.number == first)
                .map(|s| (*s, 0.0));
        }

        let used = segments.iter().map(|s| s.size).sum::<u64>() + live_bytes_of(newest);
        let least = min_dead_ratio(
            used as f64 / self.usable_bytes().max(1) as f64,
            self.stats.is_full(),
        );
        let candidates: Vec<SealedSegment> = segments
            .into_iter()
            .filter(|s| !self.is_postponed(s.number))
            .collect();
        let oldest = self.oldest_segment();
        pick_segment(&candidates, oldest, &mut self.unprofitable, least)
            .map(|segment| (segment, least))
    }

    fn is_postponed(&self, segment: u64) -> bool {
        self.postponed.iter().any(|(given, _)| *given == segment)
    }

    fn oldest_segment(&self) -> u64 {
        self.journal.segments().first().copied().unwrap_or_default()
    }

    /// Copies a segment's live records and deletes the segment, if its garbage ratio is at least `least`.
    pub(super) fn compact_segment(
        &self,
        segment: u64,
        least: f64,
        stop: &mpsc::Receiver<()>,
    ) -> Result<(), SkipReason> {
        // Records of a recently sealed segment may not be indexed yet.
        self.wait_for_index_writer()?;

        let (mut carried, garbage) = self.live_records(segment)?;
        // Copy pieces first: if a bad piece aborts the compaction, no stamps or tombstones have been written
        // needlessly.
        carried.sort_by_key(|carried| !matches!(carried, LiveRecord::Piece(..)));

        let oldest = self.oldest_segment();
        let tombstones = carried
            .iter()
            .filter(|c| matches!(c, LiveRecord::Tombstone(_)))
            .count() as u64;
        let size = self.journal.segment_bytes(segment).unwrap_or(u64::MAX) as f64;
        let garbage_ratio = garbage as f64 / size;
        let tombstone_ratio = (tombstones * TOMBSTONE_BYTES) as f64 / size;

        // Tombstones must be copied while an older segment may hold the pieces that they delete. If
        // they fill over a quarter of this segment, and dropping them would make it worth
        // compacting, compact the oldest segment first.
        if segment != oldest
            && tombstone_ratio > 0.25
            && garbage_ratio + tombstone_ratio >= least.max(MIN_DEAD_RATIO_DEFAULT)
        {
            return Err(SkipReason::OldestFirst(oldest));
        }
        if garbage_ratio < least && !carried.is_empty() {
            return Err(SkipReason::Unprofitable(garbage_ratio));
        }

        if self.stats.is_full() {
            // On a full disk the copies use up the space reserved for compaction, which comes back
            // only when this segment is deleted. A corrupt piece could prevent that, so verify all
            // pieces before copying any.
            self.verify_pieces(&carried)?;
        }

        let mut rest = carried.as_slice();
        while !rest.is_empty() {
            let batch;
            (batch, rest) = rest.split_at(next_batch_length(rest));
            let started = Instant::now();
            self.copy_batch(batch)?;

            let pause = if self.stats.is_full() {
                Duration::ZERO
            } else {
                started.elapsed()
            };
            if !matches!(
                stop.recv_timeout(pause),
                Err(mpsc::RecvTimeoutError::Timeout)
            ) {
                return Err(SkipReason::Closing);
            }
        }

        self.delete_compacted_segment(segment)
    }

    /// Reads and verifies all pieces that are to be copied, and reports the bad ones.
    fn verify_pieces(&self, carried: &[LiveRecord]) -> Result<(), SkipReason> {
        for carried in carried {
            if let LiveRecord::Piece(header, position, length) = carried
                && self
                    .read_as_copy_record(header, *position, *length)
                    .map_err(SkipReason::Piece)?
                    .is_none()
            {
                self.handle_bad_piece(header, *position)?;
            }
        }
        Ok(())
    }

    /// Returns the records of a segment that must be copied, and the size of its garbage in bytes.
    pub(super) fn live_records(&self, segment: u64) -> Result<(Vec<LiveRecord>, u64), SkipReason> {
        let mut carried = Vec::new();
        let mut garbage = 0;
        let mut gaps = Vec::new();
        let oldest = self.oldest_segment();
        let mut failed = None;

        let visit = |found: wmall_journal::Found<'_>| {
            let Some(entry) = JournalEntry::decode(found.kind, found.meta) else {
                return Err("unknown".into());
            };
            match self.record_to_copy(&entry, found.position, found.payload_length, oldest) {
                Ok(Some(live)) => carried.push(live),
                Ok(None) => {
                    garbage +=
                        Journal::record_bytes(found.meta.len(), found.payload_length as usize)
                }
                Err(error) => failed = Some(error),
            }
            Ok(())
        };

        let damaged = |damage: Damage<'_>| {
            tracing::error!(
                name: "a_damaged_place_in_a_segment",
                ?damage, disk = %self.name,
                "found a damaged region in a segment"
            );
            if let Damage::Gap { from, to, .. } = damage {
                gaps.push(from..to);
            }
        };

        self.journal.scan(segment, visit, damaged)?;
        if let Some(error) = failed {
            return Err(error.into());
        }

        if !gaps.is_empty() {
            let in_gap = |at: &Position| {
                at.segment == segment && gaps.iter().any(|gap| gap.contains(&at.offset))
            };
            self.recover_damaged_records_from_index(in_gap, &mut carried)?;
        }
        Ok((carried, garbage))
    }

    /// Recovers from the index the records that a damaged region may have held, and adds them to
    /// `carried`: the pieces at damaged positions, and a stamp for every other piece whose
    /// retention timestamp has not expired.
    ///
    /// The index lacks only the upload id. A synthetic id that starts at the retention timestamp retains the
    /// piece equally long.
    fn recover_damaged_records_from_index(
        &self,
        is_damaged: impl Fn(&Position) -> bool,
        carried: &mut Vec<LiveRecord>,
    ) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            let page = self
                .reader
                .list_piece_keys(after.as_ref(), INDEX_PAGE_SIZE)?;
            for key in &page {
                let Some(IndexEntry {
                    location: located,
                    held_until_ms,
                    ..
                }) = self.reader.entry(key)?
                else {
                    continue;
                };

                let is_in_damage = is_damaged(&located.position);
                let is_held = held_until_ms >= self.stats.upload_fence_ms();
                if located.state == PieceState::Trash || !(is_in_damage || is_held) {
                    continue;
                }

                let header = PieceHeader {
                    pool: key.pool,
                    chunk: key.chunk,
                    slot: located.slot,
                    upload: UploadId::new(held_until_ms, [0; 10]),
                    row_version: located.row_version,
                    shard: located.shard,
                };
                carried.push(match is_in_damage {
                    true => LiveRecord::Piece(header, located.position, located.length),
                    // The stamp may also exist elsewhere in the journal; a duplicate is harmless.
                    false => LiveRecord::Stamp(header),
                });
            }

            after = page.last().copied();
            if page.len() < INDEX_PAGE_SIZE {
                return Ok(());
            }
        }
    }

    /// Waits until the index writer has applied all operations queued so far.
    fn wait_for_index_writer(&self) -> Result<(), SkipReason> {
        let (sender, done) = mpsc::channel();
        self.send_to_index_writer(IndexOp::EndMoves(Vec::new(), sender))?;
        done.recv().map_err(|_| SkipReason::Closing)
    }

    /// Returns the record to write in place of `entry`, or `None` if `entry` is garbage.
    fn record_to_copy(
        &self,
        entry: &JournalEntry,
        position: Position,
        length: u32,
        oldest: u64,
    ) -> Result<Option<LiveRecord>, StoreError> {
        let held = |header: &PieceHeader| self.reader.entry(&header.key());
        Ok(match entry {
            JournalEntry::Piece(header) | JournalEntry::Copy(header) => {
                let Some(held) = held(header)?.filter(|h| h.location.state != PieceState::Trash)
                else {
                    return Ok(None);
                };

                if held.location.position == position {
                    return Ok(Some(LiveRecord::Piece(*header, position, length)));
                }
                // A newer record replaced this piece, so the data is garbage. If this record's
                // upload may still commit, write a stamp so that the piece stays retained for that
                // upload.
                self.is_needed_for_retention(&held, header)
                    .then_some(LiveRecord::Stamp(*header))
            }
            JournalEntry::Stamp(header) => {
                let is_needed =
                    held(header)?.is_some_and(|held| self.is_needed_for_retention(&held, header));
                is_needed.then_some(LiveRecord::Stamp(*header))
            }
            JournalEntry::Tombstone(tombstone) => {
                // If the piece was stored again, the newer record wins on every replay. Otherwise the
                // tombstone is needed as long as an older segment may hold the piece.
                let absent = self.reader.piece_location(&tombstone.key)?.is_none();
                let needed =
                    absent && oldest < position.segment && oldest <= tombstone.up_to.segment;
                needed.then_some(LiveRecord::Tombstone(*tombstone))
            }
        })
    }

    /// Returns whether the record with `header` must survive compaction so that a journal replay
    /// restores the piece's retention timestamp.
    ///
    /// This is so if the record's upload may still commit, and started at or after the indexed
    /// timestamp. A later start means that the record is about to be indexed.
    fn is_needed_for_retention(&self, held: &IndexEntry, header: &PieceHeader) -> bool {
        let started = header.upload.started_ms();
        started >= held.held_until_ms.max(self.stats.upload_fence_ms())
    }

    /// Copies a batch of live records to the end of the journal, and points the index at the
    /// copies.
    pub(super) fn copy_batch(&self, batch: &[LiveRecord]) -> Result<(), SkipReason> {
        let pieces: Vec<(PoolChunk, Position)> = batch
            .iter()
            .filter_map(|c| match c {
                LiveRecord::Piece(header, position, _) => Some((header.key(), *position)),
                _ => None,
            })
            .collect();

        let (sender, answers) = mpsc::channel();
        self.send_to_index_writer(IndexOp::BeginMoves(pieces, sender))?;
        let mut still_in_place = answers.recv().map_err(|_| SkipReason::Closing)?.into_iter();

        let mut records = Vec::new();
        let mut moves = Vec::new();
        let mut failure = None;
        for carried in batch {
            match carried {
                LiveRecord::Piece(header, position, length) => {
                    if !still_in_place.next().unwrap_or(false) {
                        // The piece was replaced or deleted meanwhile. Preserve its retention timestamp if
                        // that is still needed.
                        let held = self.reader.entry(&header.key());
                        match held.map(|held| {
                            held.is_some_and(|held| self.is_needed_for_retention(&held, header))
                        }) {
                            Ok(true) => records.push((None, stamp_record(header))),
                            Ok(false) => {}
                            Err(error) => failure = Some(error.into()),
                        }
                        continue;
                    }

                    moves.push(PieceMove {
                        key: header.key(),
                        from: *position,
                        to: None,
                    });
                    match self.read_as_copy_record(header, *position, *length) {
                        Ok(Some(record)) => records.push((Some(moves.len() - 1), record)),
                        Ok(None) => {
                            failure = self.handle_bad_piece(header, *position).err().or(failure)
                        }
                        Err(error) => failure = Some(SkipReason::Piece(error)),
                    }
                }
                LiveRecord::Stamp(header) => records.push((None, stamp_record(header))),
                LiveRecord::Tombstone(tombstone) => {
                    let meta = tombstone.encode();
                    records.push((
                        None,
                        Record {
                            kind: KIND_TOMBSTONE,
                            meta,
                            ..Record::default()
                        },
                    ));
                }
            }
        }

        let outcome = match failure {
            Some(io_fault) => Err(io_fault),
            None => self.append_copies(records, &mut moves),
        };

        // Tell the index writer that the pieces are no longer being moved, even if copying failed.
        // It holds back their tombstones until then.
        let (sender, ended) = mpsc::channel();
        self.send_to_index_writer(IndexOp::EndMoves(moves, sender))?;
        let _ = ended.recv();
        outcome
    }

    /// Appends the copied records and stores their new positions in `moves`.
    fn append_copies(
        &self,
        records: Vec<(Option<usize>, Record)>,
        moves: &mut [PieceMove],
    ) -> Result<(), SkipReason> {
        let (move_indexes, records): (Vec<_>, Vec<_>) = records.into_iter().unzip();
        if records.is_empty() {
            return Ok(());
        }

        let mut positions = self.try_append_copies(records.clone());
        if matches!(positions, Err(wmall_journal::AppendError::Full)) && self.ballast.drop_it() {
            positions = self.try_append_copies(records.clone());
        }

        // The originals stay in use, and the next attempt supersedes the copies.
        let has_changed = |record: &Record| {
            record
                .payload_crc
                .is_some_and(|crc| crc != checksum_of(&record.payload))
        };
        if records.iter().any(has_changed) {
            return Err(SkipReason::Memory);
        }

        for (move_index, position) in move_indexes.into_iter().zip(positions?) {
            if let Some(i) = move_index {
                moves[i].to = Some(position);
            }
        }
        Ok(())
    }

    fn try_append_copies(
        &self,
        records: Vec<Record>,
    ) -> Result<Vec<Position>, wmall_journal::AppendError> {
        // Append each record separately, so that the batch need not fit into one segment.
        let mut waiting = Vec::with_capacity(records.len());
        for record in records {
            let (sender, receiver) = mpsc::channel();
            self.journal
                .append_maintenance(vec![record], move |outcome| {
                    let _ = sender.send(outcome);
                });
            waiting.push(receiver);
        }

        let mut positions = Vec::with_capacity(waiting.len());
        for receiver in waiting {
            positions.extend(
                receiver
                    .recv()
                    .unwrap_or(Err(wmall_journal::AppendError::Closed))?,
            );
        }
        Ok(positions)
    }

    /// Reads a piece and builds its copy record. Returns `None` if the piece is corrupt or its sectors are
    /// unreadable.
    fn read_as_copy_record(
        &self,
        header: &PieceHeader,
        position: Position,
        length: u32,
    ) -> std::io::Result<Option<Record>> {
        let start = Journal::payload_offset(position, header_length(header.shard.as_ref()));
        let bytes = match self
            .journal
            .read_vec(position.segment, start, length as usize)
        {
            Err(error) if IoFault::of(&error) == IoFault::Medium => return Ok(None),
            read => read?,
        };

        let crc = extend_checksum(0, &bytes);
        if *blake3::hash(&bytes).as_bytes() != header.digest() {
            return Ok(None);
        }
        wmall_runtime::flips::may_flip("compaction", &bytes);

        let payload = vec![bytes.into()];
        Ok(Some(Record {
            kind: KIND_COMPACTION_COPY,
            meta: header.encode(),
            payload,
            payload_crc: Some(crc),
            cold: true,
        }))
    }

    /// Reports a bad piece for repair. Fails with `SkipReason::Bad` if the piece must be kept until it is replaced;
    /// otherwise discards it.
    fn handle_bad_piece(&self, header: &PieceHeader, position: Position) -> Result<(), SkipReason> {
        tracing::error!(
            name: "a_piece_is_rotten",
            disk = %self.name, chunk = %header.chunk,
            "compaction found a corrupt piece"
        );

        let held = self
            .reader
            .entry(&header.key())?
            .filter(|held| held.location.position == position);
        // The piece has already been replaced.
        let Some(IndexEntry {
            location: located, ..
        }) = held
        else {
            return Ok(());
        };

        if must_keep_bad_piece(&located, &self.reader, &self.stats)? {
            self.stats.queue_corrupt_piece(header.key());
            return Err(SkipReason::Bad);
        }
        self.send_to_index_writer(IndexOp::Rotten(header.key(), position))
    }

    /// Flushes the index, then deletes the segment. All its live records must have been copied.
    pub(super) fn delete_compacted_segment(&self, segment: u64) -> Result<(), SkipReason> {
        let (sender, written) = mpsc::channel();
        self.send_to_index_writer(IndexOp::Barrier(sender))?;
        if !written.recv().map_err(|_| SkipReason::Closing)? {
            return Err(SkipReason::Closing);
        }

        if self.stats.live_bytes_in(segment) > 0 {
            return Err(SkipReason::StillWanted);
        }

        self.journal.retire(segment).map_err(SkipReason::Retire)?;
        self.send_to_index_writer(IndexOp::Retired(segment))
    }

    fn send_to_index_writer(&self, work: IndexOp) -> Result<(), SkipReason> {
        self.index_ops.send(work).map_err(|_| SkipReason::Closing)
    }
}

fn stamp_record(header: &PieceHeader) -> Record {
    Record {
        kind: KIND_RETENTION_STAMP,
        meta: header.encode(),
        ..Record::default()
    }
}

/// Returns how many of the leading records in `carried` form the next batch; at least one.
fn next_batch_length(carried: &[LiveRecord]) -> usize {
    let mut bytes = 0;
    let fits = |c: &&LiveRecord| {
        bytes += match c {
            LiveRecord::Piece(_, _, length) => u64::from(*length),
            _ => 64,
        };
        bytes <= MAX_BATCH_BYTES
    };

    carried
        .iter()
        .take(MAX_BATCH_RECORDS)
        .take_while(fits)
        .count()
        .max(1)
}
