//! The index writer thread, which applies queued operations to the index in batches, in arrival order. All
//! state changes of a piece go through this thread, so a deletion, a stamp and a move of the same piece are
//! never reordered.
//!
//! A piece is deleted in three steps: it becomes trash and invisible to readers; its tombstone becomes
//! durable in the journal; its index entry is removed. If compaction is moving the piece, the tombstone is
//! delayed until the move ends, and covers the new position.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use wmall_journal::{AppendError, Journal, Position, Record};
use wmall_kv::StoreError;
use wmall_proto::feed::{FeedItem, PiecesKnown, PoolChunk};
use wmall_proto::lease::OpenLeases;
use wmall_proto::rpc::DoubtedPiece;
use wmall_proto::{DiskId, PgId, PoolId, RpcError};

use super::index::{Index, IndexBatch, PieceState};
use super::index_flusher::IndexFlusher;
use super::piece::{JournalEntry, KIND_TOMBSTONE, Tombstone};
use super::sign::{DiskSigner, PendingReceipt};
use super::stats::DiskStats;

/// Maximum number of operations in one index batch.
const MAX_BATCH_SIZE: usize = 512;
/// Interval between index flushes, which bounds how much of the journal the next start must replay.
const FLUSH_INTERVAL: Duration = Duration::from_secs(5);
/// Once the index has this many pieces, it is no longer flushed periodically, and the database
/// engine decides when to flush. At this size, every few flushes make the engine rewrite up to 64
/// MiB.
const PERIODIC_FLUSH_PIECE_LIMIT: u64 = 100_000;

/// A piece's relocation by compaction.
#[derive(Debug, Clone, Copy)]
pub(super) struct PieceMove {
    pub(super) key: PoolChunk,
    pub(super) from: Position,
    /// New position; `None` if the piece was not copied.
    pub(super) to: Option<Position>,
}

/// An operation queued for the index writer.
pub(super) enum IndexOp {
    /// Indexes pieces that are durable in the journal. A shard gets no receipt if the disk has
    /// meanwhile stored a shard of the same chunk for another slot, under a newer replica set
    /// version.
    Pieces(Vec<(PendingReceipt, Position)>),
    /// Indexes a durable stamp, which retains an existing piece for another upload. No receipt is issued if
    /// the piece is gone.
    Stamp(PendingReceipt, Position),
    /// Applies commit feed items to the disk with this id, and stores the feed position and epoch if given.
    Feed(DiskId, Vec<FeedItem>, Option<(u64, u64)>, Arc<()>),
    /// Reconciles these pieces with their commit status, as reported by the metadata nodes.
    Known(Vec<PoolChunk>, PiecesKnown, Option<Arc<OpenLeases>>),
    /// Like `Known`, but only if the commit feed is still at this position.
    KnownAt(u64, Vec<PoolChunk>, PiecesKnown),
    /// Starts recording the leased uploads of each piece.
    TrackLeases,
    /// Removes a piece whose tombstone has become durable.
    Tombstoned(Tombstone),
    /// Schedules a retry for tombstones that could not be appended, for example because the disk or its queue
    /// was full.
    TombstonesFailed(Vec<Tombstone>),
    /// Discards and reports the corrupt piece at this position, regardless of its state and retention
    /// timestamp.
    Rotten(PoolChunk, Position),
    /// Starts moving these pieces for compaction. The reply says which are still at the given positions.
    BeginMoves(Vec<(PoolChunk, Position)>, mpsc::Sender<Vec<bool>>),
    /// Reports that compaction has stopped moving these pieces, whether or not it managed to copy
    /// them.
    EndMoves(Vec<PieceMove>, mpsc::Sender<()>),
    /// Applies all earlier operations and flushes the index. Sent before a segment is deleted.
    Barrier(mpsc::Sender<bool>),
    /// Removes the live byte count of a deleted segment.
    Retired(u64),
    /// Clears the data loss flag, once the loss has been reported to the metadata nodes.
    LossReported,
    /// Stops the thread because the disk is being closed.
    Stop,
}

/// State of a disk's index writer thread.
pub(super) struct IndexWriter {
    pub(super) index: Index,
    pub(super) journal: Arc<Journal>,
    pub(super) stats: Arc<DiskStats>,
    signer: Arc<DiskSigner>,
    flusher: IndexFlusher,
    /// Sender for the writer's own queue, used by the completion callbacks of tombstone appends.
    pub(super) index_ops: mpsc::Sender<IndexOp>,
    /// Pieces that compaction is moving. The value is true if the piece needs a tombstone when the move ends.
    moving: HashMap<PoolChunk, bool>,
    batch: IndexBatch,
    tombstones: Vec<Tombstone>,
    /// Tombstones to retry after the next flush.
    failed_tombstones: Vec<Tombstone>,
}

/// Replies to send once the current batch has been applied.
#[derive(Default)]
struct PendingReplies {
    receipts: Vec<PendingReceipt>,
    moves: Vec<mpsc::Sender<()>>,
}

/// Returns whether the disk reports missing pieces. False only when a test injects the `false_receipts`
/// fault.
pub(crate) fn reports_missing_pieces() -> bool {
    #[cfg(feature = "testing")]
    let honest = !crate::injected::active_faults().false_receipts;
    #[cfg(not(feature = "testing"))]
    let honest = true;
    honest
}

impl IndexWriter {
    pub(super) fn new(
        index: Index,
        journal: Arc<Journal>,
        stats: Arc<DiskStats>,
        signer: Arc<DiskSigner>,
        index_ops: mpsc::Sender<IndexOp>,
    ) -> Self {
        let moving = HashMap::new();
        let batch = IndexBatch::default();
        Self {
            flusher: IndexFlusher::new(index.reader(), stats.clone()),
            index,
            journal,
            stats,
            signer,
            index_ops,
            moving,
            batch,
            tombstones: Vec::new(),
            failed_tombstones: Vec::new(),
        }
    }

    /// Processes the queue until it receives `IndexOp::Stop`.
    pub(super) fn run(mut self, queue: &mpsc::Receiver<IndexOp>) {
        let mut flushed = Instant::now();
        self.retry_tombstones();

        while let Ok(first) = queue.recv() {
            let mut ops = vec![first];
            ops.extend(queue.try_iter().take(MAX_BATCH_SIZE - 1));
            let stop = ops.iter().any(|w| matches!(w, IndexOp::Stop));

            let mut replies = PendingReplies::default();
            let outcome = self.process_batch_or_fail_disk(ops, &mut replies);
            self.send_replies(replies, &outcome);
            self.write_tombstones();
            if stop {
                return;
            }

            // No timer is needed: the commit feed wakes this thread every second.
            if flushed.elapsed() >= FLUSH_INTERVAL {
                if self.index.counts.pieces < PERIODIC_FLUSH_PIECE_LIMIT {
                    self.flusher.flush_soon();
                }
                flushed = Instant::now();
                self.tombstones.append(&mut self.failed_tombstones);
                self.write_tombstones();
            }
        }
    }

    fn send_replies(&self, replies: PendingReplies, outcome: &Result<(), StoreError>) {
        match outcome {
            Ok(()) => self.signer.sign_and_send(replies.receipts),
            Err(error) => {
                for receipt in replies.receipts {
                    // Ignore send errors: the caller has stopped waiting.
                    let _ = receipt.sender.send(Err(RpcError::internal(error)));
                }
            }
        }

        for sender in replies.moves {
            let _ = sender.send(());
        }
    }

    /// Applies a batch of operations, catching panics.
    ///
    /// After the first error or panic, every later batch fails too. Otherwise a later batch could advance the
    /// index position past the lost one.
    fn process_batch_or_fail_disk(
        &mut self,
        ops: Vec<IndexOp>,
        replies: &mut PendingReplies,
    ) -> Result<(), StoreError> {
        if self.stats.has_failed() {
            return Err(StoreError(
                "the index is unusable after an earlier failure".into(),
            ));
        }

        let processing = std::panic::AssertUnwindSafe(|| self.process_batch(ops, replies));
        let outcome = std::panic::catch_unwind(processing)
            .unwrap_or_else(|_| Err(StoreError("the index panicked".into())));
        if let Err(error) = &outcome {
            tracing::error!(
                name: "the_index_failed_it_is_built_anew_at_the_next_start",
                %error,
                "the index failed; it will be rebuilt at the next start"
            );
            self.stats.mark_failed();
            self.index.reader().mark_for_rebuild();
            self.tombstones.clear();
        }

        outcome
    }

    fn process_batch(
        &mut self,
        ops: Vec<IndexOp>,
        replies: &mut PendingReplies,
    ) -> Result<(), StoreError> {
        for op in ops {
            self.process_op(op, replies)?;
        }
        self.apply()
    }

    fn apply(&mut self) -> Result<(), StoreError> {
        self.index.write_batch(std::mem::take(&mut self.batch))?;
        self.stats.update_from(&mut self.index);
        Ok(())
    }

    fn process_op(&mut self, op: IndexOp, replies: &mut PendingReplies) -> Result<(), StoreError> {
        let Self { index, batch, .. } = self;
        match op {
            IndexOp::Pieces(pieces) => {
                for (due, position) in pieces {
                    if index.index_piece(batch, &due.header, position, due.length)? {
                        replies.receipts.push(due);
                    } else {
                        let _ = due.sender.send(Ok(None));
                    }
                }
            }
            IndexOp::Stamp(due, position) => {
                let header = due.header;
                let held = index.entry(batch, &header.key())?;
                if held.is_some_and(|h| h.location.state != PieceState::Trash) {
                    replies.receipts.push(due);
                } else {
                    let _ = due.sender.send(Ok(None));
                }

                index.index_record(batch, &JournalEntry::Stamp(header), position, 0)?;
            }
            IndexOp::Feed(own, items, position, _queued) => {
                items
                    .iter()
                    .try_for_each(|item| self.apply_feed_item(own, item))?;
                if let Some((position, epoch)) = position {
                    self.index
                        .set_feed_position(&mut self.batch, position, epoch);
                }
            }
            IndexOp::Known(asked, known, leases) => {
                self.apply_commit_statuses(&asked, &known, leases.as_deref())?
            }
            IndexOp::KnownAt(position, asked, known) => {
                // A full reconciliation scan follows the feed without storing its position.
                if !self.stats.is_reconciling() && index.feed_position(batch)? == Some(position) {
                    self.apply_commit_statuses(&asked, &known, None)?
                }
            }
            IndexOp::TrackLeases => index.tracks_leases = true,
            IndexOp::Tombstoned(tombstone) => {
                index.apply_tombstone(batch, &tombstone.key, tombstone.up_to)?
            }
            IndexOp::TombstonesFailed(mut tombstones) => {
                self.failed_tombstones.append(&mut tombstones)
            }
            IndexOp::Rotten(key, position) => self.discard_corrupt_piece(&key, position)?,
            IndexOp::BeginMoves(pieces, reply) => {
                let answers = self.begin_moves(&pieces)?;
                let _ = reply.send(answers);
            }
            IndexOp::EndMoves(moves, reply) => {
                moves.iter().try_for_each(|m| self.end_move(m))?;
                replies.moves.push(reply);
            }
            IndexOp::Barrier(reply) => {
                self.apply()?;
                self.flusher.flush_and_reply(reply);
            }
            IndexOp::Retired(segment) => index.forget_segment(batch, segment),
            IndexOp::LossReported => {
                index.set_unreported_loss(batch, false);
                self.stats.set_unreported_loss(false);
            }
            IndexOp::Stop => {}
        }
        Ok(())
    }

    fn apply_feed_item(&mut self, own: DiskId, item: &FeedItem) -> Result<(), StoreError> {
        match item {
            FeedItem::Committed { chunk, counted } => {
                let is_present = self.index.mark_committed(&mut self.batch, chunk)?;
                if !is_present && counted.contains(&own) && reports_missing_pieces() {
                    tracing::error!(
                        name: "a_piece_that_a_commit_counts_on_is_not_here",
                        chunk = %chunk.chunk,
                        "a committed piece is missing from the disk that signed its receipt"
                    );
                    self.stats.queue_corrupt_piece(*chunk);
                }

                if is_present && self.stats.take_shard_replaced_flag(chunk) {
                    self.queue_check_of_replaced_shard(chunk)?;
                }
                Ok(())
            }
            FeedItem::Deleted(chunk) => self.release_piece(chunk),
            FeedItem::Released {
                pool, pg, pg_bits, ..
            } => self.release_placement_group(*pool, *pg, *pg_bits),
            FeedItem::Fenced { before_ms } => {
                self.index.advance_upload_fence(&mut self.batch, *before_ms);
                Ok(())
            }
        }
    }

    /// Queues a shard that replaced another for verification by the metadata nodes. The commit may rely on a
    /// receipt for the replaced shard, and only they know which digest was committed.
    fn queue_check_of_replaced_shard(&self, key: &PoolChunk) -> Result<(), StoreError> {
        if let Some(held) = self.index.entry(&self.batch, key)? {
            let slot = held.location.slot;
            let digest = held.location.digest(key);
            self.stats.queue_digest_check(DoubtedPiece {
                key: *key,
                slot,
                digest,
            });
        }
        Ok(())
    }

    /// Marks the committed pieces among `asked` as live. Releases the others, unless deletion is on
    /// hold.
    fn apply_commit_statuses(
        &mut self,
        asked: &[PoolChunk],
        known: &PiecesKnown,
        leases: Option<&OpenLeases>,
    ) -> Result<(), StoreError> {
        self.index
            .advance_upload_fence(&mut self.batch, known.fenced_before_ms);

        let committed: std::collections::HashSet<&PoolChunk> = known.committed.iter().collect();
        for key in asked {
            if committed.contains(key) {
                self.index.mark_committed(&mut self.batch, key)?;
            } else if !known.deletion_held
                && let Some(up_to) =
                    self.index
                        .release_unleased_piece(&mut self.batch, key, leases)?
            {
                self.queue_tombstone(*key, up_to);
            }
        }
        Ok(())
    }

    fn release_piece(&mut self, key: &PoolChunk) -> Result<(), StoreError> {
        if let Some(up_to) = self.index.release_piece(&mut self.batch, key)? {
            self.queue_tombstone(*key, up_to);
        }
        Ok(())
    }

    /// Releases all pieces of a placement group that has moved off this disk. Pieces with an unexpired
    /// retention timestamp are kept.
    fn release_placement_group(
        &mut self,
        pool: PoolId,
        pg: PgId,
        bits: u8,
    ) -> Result<(), StoreError> {
        let (low, high) = pg.range(bits);
        let mut keys: BTreeSet<PoolChunk> = self
            .index
            .changed_pieces_in_range(&self.batch, pool, low, high)
            .collect();

        let mut after = None;
        loop {
            let page = self.index.reader().list_pieces_in_range(
                pool,
                (low, high),
                after.as_ref(),
                MAX_BATCH_SIZE,
            )?;
            after = page
                .last()
                .map(|(key, _)| *key)
                .filter(|_| page.len() == MAX_BATCH_SIZE);
            keys.extend(page.into_iter().map(|(key, _)| key));
            if after.is_none() {
                break;
            }
        }

        // Release the pieces in the same index batch that stores the commit feed position. Both are
        // then written atomically, so a restart cannot apply this feed item twice.
        keys.iter().try_for_each(|key| self.release_piece(key))
    }

    fn discard_corrupt_piece(
        &mut self,
        key: &PoolChunk,
        position: Position,
    ) -> Result<(), StoreError> {
        let held = self.index.entry(&self.batch, key)?;
        if let Some(held) = held
            .filter(|h| h.location.position == position && h.location.state != PieceState::Trash)
        {
            let up_to = self.index.mark_as_trash(&mut self.batch, key, held)?;
            self.queue_tombstone(*key, up_to);
            // Report the piece even though it was judged uncommitted. Its chunk may have been
            // committed since, and that commit saw the piece as present, so it reported nothing.
            self.stats.queue_corrupt_piece(*key);
        }
        Ok(())
    }

    fn queue_tombstone(&mut self, key: PoolChunk, up_to: Position) {
        match self.moving.get_mut(&key) {
            Some(needs_tombstone) => *needs_tombstone = true,
            None => self.tombstones.push(Tombstone { key, up_to }),
        }
    }

    fn begin_moves(&mut self, pieces: &[(PoolChunk, Position)]) -> Result<Vec<bool>, StoreError> {
        let mut answers = Vec::with_capacity(pieces.len());
        for (key, position) in pieces {
            let held = self.index.entry(&self.batch, key)?;
            let is_in_place = held.is_some_and(|h| {
                h.location.position == *position && h.location.state != PieceState::Trash
            });
            if is_in_place {
                self.moving.insert(*key, false);
            }
            answers.push(is_in_place);
        }
        Ok(answers)
    }

    fn end_move(&mut self, done: &PieceMove) -> Result<(), StoreError> {
        let is_dead = self.moving.remove(&done.key).unwrap_or(false);
        if let Some(to) = done.to {
            self.index
                .record_move(&mut self.batch, &done.key, done.from, to)?;
        }

        if is_dead {
            let copied = done.to.unwrap_or(done.from);
            // If the piece was stored again during the move, the tombstone must cover only the old record.
            let up_to = match self.index.entry(&self.batch, &done.key)? {
                Some(held) if held.location.state == PieceState::Trash => {
                    held.location.position.max(copied)
                }
                Some(_) => done.from,
                None => copied,
            };
            self.tombstones.push(Tombstone {
                key: done.key,
                up_to,
            });
        }
        Ok(())
    }

    /// Writes tombstones for trash left by a previous run, which may have exited before they were durable.
    fn retry_tombstones(&mut self) {
        let left = self
            .index
            .reader()
            .list_trash(usize::MAX)
            .unwrap_or_default();
        for key in left {
            if let Ok(Some(held)) = self.index.entry(&self.batch, &key) {
                self.tombstones.push(Tombstone {
                    key,
                    up_to: held.location.position,
                });
            }
        }

        self.write_tombstones();
    }

    /// Appends the pending tombstones to the journal. Failed appends are retried later, and their pieces stay
    /// trash until then.
    fn write_tombstones(&mut self) {
        for chunk in self.tombstones.chunks(MAX_BATCH_SIZE) {
            let tombstones = chunk.to_vec();
            let record = |t: &Tombstone| Record {
                kind: KIND_TOMBSTONE,
                meta: t.encode(),
                ..Record::default()
            };
            let records = tombstones.iter().map(record).collect();

            let work = self.index_ops.clone();
            self.journal.append_maintenance(
                records,
                move |outcome: Result<Vec<Position>, AppendError>| match outcome {
                    Ok(_) => tombstones
                        .into_iter()
                        .for_each(|t| drop(work.send(IndexOp::Tombstoned(t)))),
                    Err(error) => {
                        tracing::warn!(
                            name: "tombstones_could_not_be_written_they_are_tried_again",
                            %error,
                            "failed to write tombstones; will retry"
                        );
                        let _ = work.send(IndexOp::TombstonesFailed(tombstones));
                    }
                },
            );
        }

        self.tombstones.clear();
    }
}
