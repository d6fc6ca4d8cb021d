//! Backfill: fetches the pieces that this node's disks should hold but lack. These are the pieces named by
//! repair tickets, and the chunks of placement groups in which the disk's slot is dirty.
//!
//! Each disk has one task, which runs at most [`FETCH_PERMITS_PER_DISK`] fetches concurrently; `backfill/limiter.rs` limits
//! the node's total. A disk that is busy with clients runs one fetch at a time, in small reads
//! (`foreground.rs`). Each piece is hashed before it is written. Only a receipt closes a ticket; finishing a
//! job does not.

pub(crate) mod backoff;
pub(crate) mod fetch;
pub(crate) mod limiter;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{Instrument, Span};
use wmall_proto::chunk::MissingPiece;
use wmall_proto::damage::Verdict;
use wmall_proto::feed::{FeedItem, PoolChunk};
use wmall_proto::ids::IdPage;
use wmall_proto::pg::PgKey;
use wmall_proto::receipt::SignedReceipt;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{ChunkId, DiskId, ErrorCode, PoolId, RpcError};
use wmall_runtime::Shutdown;
use wmall_tasks::SpawnBoxed;
use wmall_traces::Frame;
use wmall_transport::Members;

use self::backoff::PlacementGroupBackoff;
use self::limiter::{FetchLimiter, permits_for};
use crate::disk::DiskStore;
use crate::disks::Disks;
use crate::foreground::BUSY_BACKLOG;
use crate::metrics::BackfillMetrics;
use crate::peers::{PeerReader, chunk_of, examine};
use crate::stalls::{Stalls, is_damage};
use crate::topology_cache::TopologyCache;

/// Maximum number of fetch permits that one disk may use concurrently. A large chunk takes several.
const FETCH_PERMITS_PER_DISK: usize = 4;
/// Maximum number of failed fetches in a placement group that are turned into repair tickets. More failures
/// than this suggest that peers are temporarily unreachable.
const MAX_FAILED_FETCH_TICKETS_PER_GROUP: usize = 8;
/// How long to wait for the commit feed, which arrives with heartbeats, to catch up with a listing of missing
/// pieces.
const FEED_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// Polling interval while waiting for the commit feed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Initial delay after a failed pass, for example when there is no metadata leader. Doubles up to
/// `MAX_RETRY_DELAY`.
const INITIAL_RETRY_DELAY: Duration = Duration::from_secs(2);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// Result of backfilling a batch of placement groups.
#[derive(Default)]
struct BatchOutcome {
    groups: Vec<PgKey>,
    /// Groups in which at least one fetch failed.
    missed: BTreeSet<PgKey>,
    /// Groups in which at least one new piece was fetched.
    progressed: BTreeSet<PgKey>,
}

/// Background service that fetches missing pieces for all disks of the node.
#[derive(Clone)]
pub(crate) struct Backfiller {
    pub(crate) peers: PeerReader,
    pub(crate) stalls: Arc<Stalls>,
    pub(crate) metadata: Arc<Members>,
    pub(crate) disks: Arc<Disks>,
    pub(crate) map: Arc<TopologyCache>,
    /// The rate that each disk keeps beside clients, in bytes per second.
    pub(crate) min_rate: u64,
    pub(crate) limiter: FetchLimiter,
    pub(crate) metrics: BackfillMetrics,
}

/// The pieces of one placement group that could not be fetched.
#[derive(Default)]
struct FailedFetches {
    pieces: Vec<MissingPiece>,
    /// True if a fetch failed because the group's replica set had changed. The piece may belong on another
    /// disk now.
    moved: bool,
}

impl Backfiller {
    /// Backfills each disk whenever a heartbeat response lists it as having missing pieces.
    pub(crate) async fn run(self, work: watch::Receiver<Vec<DiskId>>, shutdown: Shutdown) {
        let task = |disk: Arc<DiskStore>| {
            let own = Self {
                peers: self.peers.paced_for(&disk, self.min_rate),
                ..self.clone()
            };
            own.backfill_loop(disk, work.clone(), shutdown.clone())
        };
        self.disks.run_for_each(&shutdown, task).await;
    }

    async fn backfill_loop(
        self,
        disk: Arc<DiskStore>,
        mut work: watch::Receiver<Vec<DiskId>>,
        shutdown: Shutdown,
    ) {
        let _frame = Frame::enter("backfill");
        let mut pause = INITIAL_RETRY_DELAY;
        let mut backoff = PlacementGroupBackoff::default();

        while !shutdown.is_requested() {
            let is_due = disk
                .id()
                .is_some_and(|id| work.borrow_and_update().contains(&id));
            let pass = async {
                // A failed disk must not report its empty groups as clean.
                if is_due && !disk.usage().failed {
                    self.backfill_pass(&disk, &mut backoff).await
                } else {
                    Ok(())
                }
            };

            match shutdown.or(pass).await {
                Some(Ok(())) => pause = INITIAL_RETRY_DELAY,
                Some(Err(error)) => {
                    tracing::warn!(%error, disk = %disk.name, "backfill failed, retrying");
                    shutdown.or(tokio::time::sleep(pause)).await;
                    pause = (pause * 2).min(MAX_RETRY_DELAY);
                    continue;
                }
                None => return,
            }

            // Wait only for the next heartbeat, not for the backoff of failed groups: other groups may need
            // backfill by then.
            if shutdown.or(work.changed()).await.is_none_or(|c| c.is_err()) {
                return;
            }
        }
    }

    /// Runs one pass over a disk's missing pieces, most urgent placement groups first.
    async fn backfill_pass(
        &self,
        disk: &Arc<DiskStore>,
        backoff: &mut PlacementGroupBackoff,
    ) -> Result<(), RpcError> {
        let _frame = Frame::enter("filling a disk");
        let Some(id) = disk.id() else { return Ok(()) };
        let mut seen = BTreeSet::new();

        loop {
            backoff.set_unresponsive_nodes(&self.map.get().suspects);
            backoff.set_resolved_count(self.stalls.resolved_count());
            let BatchOutcome {
                groups,
                missed,
                progressed: got,
            } = self
                .backfill_batch(disk, id, backoff.paused_groups_at(Instant::now()))
                .await?;
            if groups.is_empty() {
                return Ok(());
            }

            let now = Instant::now();
            let mut is_backoff_full = false;
            for group in groups {
                let is_new = seen.insert(group);
                if got.contains(&group) || !missed.contains(&group) {
                    // The group made progress, so reset its backoff.
                    backoff.reset_group(&group);
                }
                // Back off from a group if a fetch failed. Also back off if this pass has already
                // handled the group and it is listed again, so that the pass does not loop on it.
                if missed.contains(&group) || !is_new {
                    is_backoff_full |= !backoff.record_failure(group, now);
                }
            }

            if is_backoff_full {
                tracing::warn!(
                    name: "more_groups_have_pieces_that_can_t_be_had_than_are_left_out_at_once",
                    disk = %disk.name,
                    "too many placement groups have unfetchable pieces; pausing backfill on this disk"
                );
                tokio::time::sleep(INITIAL_RETRY_DELAY).await;
                return Ok(());
            }
        }
    }

    /// Backfills the most urgent placement groups that are not in `exclude`. Each group is reported clean as
    /// soon as all its pieces have been listed and fetched.
    async fn backfill_batch(
        &self,
        disk: &Arc<DiskStore>,
        id: DiskId,
        exclude: Vec<PgKey>,
    ) -> Result<BatchOutcome, RpcError> {
        let mut filled = BatchOutcome::default();
        let mut after = None;
        // The failed fetches of each placement group. A group in this map is not reported as clean,
        // but the other groups of the batch still are.
        let mut failed: BTreeMap<PgKey, FailedFetches> = BTreeMap::new();
        // Set from the first `ListMissing` response: its epoch and log index, and the dirty
        // placement groups. A group is removed once all its missing pieces have been listed.
        let mut open: Option<((u64, u64), Vec<PgKey>)> = None;

        loop {
            let groups = filled.groups.clone();
            let request = MetadataRequest::ListMissing {
                disk: id,
                groups,
                exclude: exclude.clone(),
                after: after.clone(),
            };
            let Response::Missing {
                pieces,
                next,
                groups,
                dirty,
                epoch,
                as_of,
            } = self.metadata.call(&request.into()).await?
            else {
                return Err(RpcError::internal(
                    "unexpected response to a request for missing pieces",
                ));
            };

            let as_of = (epoch, as_of);
            let (begun, open) = open.get_or_insert((as_of, dirty));
            filled.groups = groups;

            if !pieces.is_empty() {
                // Wait until the disk has applied the commit feed up to this listing. Otherwise an
                // older deletion in the feed could remove a piece after it has been fetched and its
                // receipt signed.
                if !self.wait_for_commit_feed(disk, as_of.1).await {
                    return Err(RpcError::new(
                        ErrorCode::Timeout,
                        "the commit feed has not caught up with the list of missing pieces",
                    ));
                }

                tracing::info!(disk = %disk.name, pieces = pieces.len(), "filling");
                let (got, missed) = self.fetch_page(disk, id, pieces, as_of).await?;
                filled.progressed.extend(got);
                for (piece, moved) in missed {
                    let unknown =
                        || RpcError::internal("the list of missing pieces names an unknown pool");
                    let group = self
                        .placement_group_of(piece.pool, &piece.chunk)
                        .ok_or_else(unknown)?;
                    filled.missed.insert(group);
                    let failed = failed.entry(group).or_default();
                    failed.moved |= moved;
                    failed.pieces.push(piece);
                }
            }

            after = next;
            let mut done = self.take_fully_listed_groups(open, after.as_ref());
            self.open_tickets_for_failed_fetches(id, &done, &mut failed)
                .await?;
            done.retain(|group| !failed.contains_key(group));
            if !done.is_empty() {
                self.close_repair_tickets(id, Vec::new(), done, *begun)
                    .await?;
            }

            if after.is_none() {
                return Ok(filled);
            }
        }
    }

    /// Fetches one page of missing pieces and closes their repair tickets.
    ///
    /// Returns the placement groups that gained a piece, and the pieces that could not be fetched. A failed
    /// piece's flag is true if the cause was a change of its replica set.
    async fn fetch_page(
        &self,
        disk: &Arc<DiskStore>,
        id: DiskId,
        pieces: Vec<MissingPiece>,
        as_of: (u64, u64),
    ) -> Result<(BTreeSet<PgKey>, Vec<(MissingPiece, bool)>), RpcError> {
        let (fetched, missed) = self.fetch_all(disk, pieces).await?;

        let known = self.map.get();
        let new = fetched
            .iter()
            .filter(|(_, is_new)| *is_new)
            .map(|(r, _)| &r.receipt);
        let got = new
            .filter_map(|r| self.placement_group_of(r.pool, &r.chunk))
            .collect();

        let receipts: Vec<SignedReceipt> =
            fetched.into_iter().map(|(receipt, _)| receipt).collect();
        // If the slot has moved away meanwhile, the piece stays staged, so that a reconciliation scan deletes it.
        let ours = |r: &&SignedReceipt| {
            let row = known.topology.row_of(r.receipt.pool, &r.receipt.chunk);
            row.is_some_and(|(_, row)| row.slot_of(id) == Some(r.receipt.slot))
        };
        let committed: Vec<FeedItem> = receipts
            .iter()
            .filter(ours)
            .map(|r| commit_feed_item(r, id))
            .collect();

        // Only committed chunks are listed as missing, so mark the pieces live.
        disk.apply_feed(committed, None);
        self.close_repair_tickets(id, receipts, Vec::new(), as_of)
            .await?;
        Ok((got, missed))
    }

    /// Turns a placement group's failed fetches into repair tickets, if there are only a few.
    ///
    /// The group's dirty mark can then be cleared and those pieces retried individually; otherwise every
    /// retry would reread the whole group. Pieces that failed because the replica set changed are listed
    /// again instead.
    async fn open_tickets_for_failed_fetches(
        &self,
        disk: DiskId,
        done: &[PgKey],
        failed: &mut BTreeMap<PgKey, FailedFetches>,
    ) -> Result<(), RpcError> {
        for group in done {
            let few = |failed: &&FailedFetches| {
                failed.pieces.len() <= MAX_FAILED_FETCH_TICKETS_PER_GROUP && !failed.moved
            };
            let Some(FailedFetches { pieces, .. }) = failed.get(group).filter(few) else {
                continue;
            };
            // A clean slot forgets its sources, and a chunk could then be graded lost while it is only unavailable.
            if self.awaits_unresponsive_nodes(*group, disk) {
                continue;
            }

            tracing::warn!(
                name: "pieces_that_can_t_be_had_are_set_aside",
                pieces = pieces.len(),
                "some pieces could not be fetched; reporting them for a later retry"
            );
            let chunks = pieces.iter().map(|p| (p.pool, p.chunk)).collect();
            self.metadata
                .call(
                    &MetadataRequest::ReportBad {
                        disk,
                        chunks,
                        doubted: vec![],
                    }
                    .into(),
                )
                .await?;
            failed.remove(group);
        }
        Ok(())
    }

    /// Returns whether a slot that moves to the disk has too few others to read from, unless unresponsive nodes
    /// come back.
    fn awaits_unresponsive_nodes(&self, group: PgKey, own: DiskId) -> bool {
        let known = self.map.get();
        let (Some(row), Some(table)) = (
            known.topology.row(group),
            known.topology.pools.get(&group.0),
        ) else {
            return false;
        };

        let mut slots = row.slots.iter().zip(&row.sources);
        if !slots.any(|(disk, sources)| *disk == own && !sources.is_empty()) {
            return false;
        }

        let others = row.holders().filter(|(_, disk)| *disk != own);
        let (up, away): (Vec<_>, Vec<_>) =
            others.partition(|(_, disk)| known.rpc_target_for_disk(*disk).is_ok());
        let complete = up.iter().filter(|(slot, disk)| {
            row.dirty_mark(*disk).is_none() || row.sources[usize::from(*slot)].is_empty()
        });
        let slots = BTreeSet::from_iter(complete.map(|(slot, _)| *slot));
        !away.is_empty() && slots.len() < table.pool.scheme.needed()
    }

    /// Fetches a piece, and records how that went. The leader examines a chunk whose pieces seem to be damaged.
    async fn fetch_and_track(
        &self,
        disk: &Arc<DiskStore>,
        piece: &MissingPiece,
    ) -> Result<(SignedReceipt, bool), RpcError> {
        let attempt = disk.id().map(|id| self.stalls.begin_fetch(id));
        let fetched = self.fetch_piece(disk, piece).await;
        let error = fetched.as_ref().err().map(|error| error.code);
        attempt.into_iter().for_each(|attempt| attempt.end(error));

        let chunk = chunk_of(piece);
        let is_new_damage = error.is_some_and(is_damage) && self.stalls.add_damaged_chunk(chunk);
        if error.is_none()
            || is_new_damage && examine(&self.metadata, chunk).await == Verdict::Inconclusive
        {
            self.stalls.forget_damaged_chunk(&chunk);
        }
        fetched
    }

    /// Removes from `open`, and returns, the placement groups that have been listed completely. Groups are
    /// listed in order, so these are the ones that end at or before the cursor `next`.
    fn take_fully_listed_groups(&self, open: &mut Vec<PgKey>, next: Option<&IdPage>) -> Vec<PgKey> {
        let Some(next) = next else {
            return std::mem::take(open);
        };

        let topology = self.map.get().topology;
        let listed = |&(pool, pg): &PgKey| {
            let bits = topology.pools.get(&pool).map(|t| t.pool.pg_bits);
            bits.is_some_and(|bits| (pool, pg.range(bits).1) <= (next.pool, next.chunk))
        };

        let (done, left) = std::mem::take(open).into_iter().partition(listed);
        *open = left;
        done
    }

    /// Waits until the disk has applied the commit feed up to `index`. Returns false on timeout.
    async fn wait_for_commit_feed(&self, disk: &DiskStore, index: u64) -> bool {
        let _frame = Frame::enter("waiting for the feed");
        let deadline = tokio::time::Instant::now() + FEED_CATCH_UP_TIMEOUT;
        while !disk.is_caught_up_to(index) {
            if tokio::time::Instant::now() >= deadline {
                return false;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// Creates the tracing span for fetching a piece.
    fn tracing_span_for_fetch(&self, disk: &DiskStore, piece: &MissingPiece) -> Span {
        let group = self
            .placement_group_of(piece.pool, &piece.chunk)
            .map(|(pool, pg)| format!("{}/{}", pool.0, pg.0));
        wmall_traces::task(
            "backfill",
            Some(&disk.name),
            group.as_ref().map(|group| group as &dyn Display),
        )
    }

    fn stored_bytes_of(&self, piece: &MissingPiece) -> u64 {
        let topology = self.map.get().topology;
        let table = topology.pools.get(&piece.pool);
        table.map_or(0, |t| t.pool.scheme.piece_length(piece.length).into())
    }

    fn placement_group_of(&self, pool: PoolId, chunk: &ChunkId) -> Option<PgKey> {
        self.map
            .get()
            .topology
            .row_of(pool, chunk)
            .map(|(group, _)| group)
    }

    /// Closes the repair tickets that `receipts` cover, and clears the dirty marks of the groups in
    /// `clean`.
    async fn close_repair_tickets(
        &self,
        disk: DiskId,
        receipts: Vec<SignedReceipt>,
        clean: Vec<PgKey>,
        (epoch, as_of): (u64, u64),
    ) -> Result<(), RpcError> {
        let request = MetadataRequest::CloseTickets {
            disk,
            receipts,
            clean,
            as_of,
            epoch,
        };
        self.metadata.call(&request.into()).await.map(|_| ())
    }

    /// Fetches `pieces` concurrently. Returns the receipts, each flagged if the piece was newly written, and
    /// the failed pieces, each flagged if its replica set had changed.
    async fn fetch_all(
        &self,
        disk: &Arc<DiskStore>,
        pieces: Vec<MissingPiece>,
    ) -> Result<(Vec<(SignedReceipt, bool)>, Vec<(MissingPiece, bool)>), RpcError> {
        let mut receipts = Vec::with_capacity(pieces.len());
        let mut missed = Vec::new();
        // Large chunks count as several fetches, so that one hung disk cannot hold all of the node's permits.
        let mut running = JoinSet::new();
        let mut permits_in_use = 0;
        let mut waiting = pieces.into_iter().peekable();

        loop {
            let pace = self.peers.pacer.pace(Instant::now());
            while running.len() < pace.concurrent_fetches(FETCH_PERMITS_PER_DISK)
                && let Some(piece) = waiting.next_if(|next| {
                    permits_in_use == 0
                        || permits_in_use + permits_for(next.length) <= FETCH_PERMITS_PER_DISK
                })
            {
                let permits = permits_for(piece.length);
                permits_in_use += permits;

                let backfiller = self.clone();
                let disk = disk.clone();
                running.spawn_boxed(async move {
                    let Some(permit) = backfiller.limiter.acquire(permits).await else {
                        return (permits, Err((piece, false)));
                    };

                    let fetching = async {
                        let fetched = backfiller.fetch_and_track(&disk, &piece).await;
                        fetched.inspect_err(
                            |error| tracing::warn!(%error, chunk = %piece.chunk, "failed to fetch piece"),
                        )
                    };

                    let task = backfiller.tracing_span_for_fetch(&disk, &piece);
                    let fetched = permit.run(fetching.instrument(task)).await;
                    if fetched.is_ok() {
                        let bytes = backfiller.stored_bytes_of(&piece);
                        backfiller.peers.pacer.record_fetch(bytes, Instant::now());
                    }
                    let fetched = fetched.map_err(|error| (piece, error.code == ErrorCode::StaleRow));
                    (permits, fetched)
                });
            }

            // A busy disk runs only one fetch. Wake up periodically, so that more can start once the pace
            // changes, even if that fetch hangs.
            let ended = if waiting.peek().is_some() && running.len() < FETCH_PERMITS_PER_DISK {
                match tokio::time::timeout(BUSY_BACKLOG, running.join_next()).await {
                    Ok(ended) => ended,
                    Err(_) => continue,
                }
            } else {
                running.join_next().await
            };

            match ended {
                Some(Ok((places, fetched))) => {
                    permits_in_use -= places;
                    match fetched {
                        Ok(receipt) => receipts.push(receipt),
                        Err(piece) => missed.push(piece),
                    }
                }
                // The failed task's piece is unknown, so abort the pass rather than report a group as clean.
                Some(Err(error)) => return Err(RpcError::internal(error)),
                None => return Ok((receipts, missed)),
            }
        }
    }
}

/// Builds the feed item that marks the receipt's piece as live on disk `own`.
fn commit_feed_item(receipt: &SignedReceipt, own: DiskId) -> FeedItem {
    let chunk = PoolChunk {
        pool: receipt.receipt.pool,
        chunk: receipt.receipt.chunk,
    };
    FeedItem::Committed {
        chunk,
        counted: vec![own],
    }
}
