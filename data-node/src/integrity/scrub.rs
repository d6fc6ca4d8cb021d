//! Scrub: rereads all pieces, to find corruption while other pieces are still available to repair it from.
//!
//! Each disk has one task, which reads the pieces in the order of the journal, up to its end at the start of the
//! pass. A pass is paced to take about [`RawConfig::scrub_pass_ms`](crate::RawConfig) (14
//! days by default), yields to clients, and resumes after a restart from a cursor file in the disk's
//! directory. Reads bypass the page cache.
//!
//! The scrub repairs nothing itself. A bad piece is reported with the next heartbeat and becomes a repair
//! ticket, and backfill fetches it again.
//!
//! A shard can match its digest and still be wrong, so one disk of each stripe also verifies the whole stripe
//! (`stripes.rs`). From then on the digests vouch for it, so later passes skip the segments that a pass has covered.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tracing::Instrument;
use wmall_journal::Position;
use wmall_proto::feed::PoolChunk;
use wmall_runtime::Shutdown;
use wmall_runtime::clock::now_ms;
use wmall_traces::Frame;
use wmall_transport::Members;

use super::stripes::{scheme_if_responsible, verify_stripe};
use crate::disk::{DiskStore, PieceLocation, PieceState, VerificationResult};
use crate::disks::Disks;
use crate::metrics::ScrubMetrics;
use crate::peers::PeerReader;

/// Maximum pause between two pieces, and before retrying after an error.
const MAX_SCRUB_PAUSE: Duration = Duration::from_secs(60);
/// A scrub pass counts as overdue only when it has run for at least this long, and also for twice
/// its target duration.
const MIN_OVERDUE_AGE: Duration = Duration::from_secs(86_400);
/// Minimum duration of a pass, so that scrubbing an empty disk does not busy-loop.
const MIN_PASS_DURATION: Duration = Duration::from_secs(1);
const CURSOR_FORMAT_VERSION: u32 = 1;

/// Background service that scrubs all disks of the node.
#[derive(Clone)]
pub(crate) struct Scrubber {
    pub(crate) disks: Arc<Disks>,
    pub(crate) peers: PeerReader,
    pub(crate) metadata: Arc<Members>,
    pub(crate) pass_duration: Duration,
    pub(crate) metrics: ScrubMetrics,
}

/// Saved progress of a disk's scrub pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct ScrubCursor {
    version: u32,
    /// When the pass began, in milliseconds since the Unix epoch.
    begun_ms: u64,
    /// Segment and offset up to which this pass has read.
    #[serde(default)]
    reached: (u64, u64),
    /// Segment and offset of the last record of this pass. `None` until this pass has begun.
    #[serde(default)]
    until: Option<(u64, u64)>,
    /// The stripes of the shards in earlier segments have been verified.
    #[serde(default)]
    stripes_from: u64,
    /// The value of `stripes_from` for the next pass. `None` until this pass has begun.
    #[serde(default)]
    next_stripes_from: Option<u64>,
}

impl Scrubber {
    /// Runs until shutdown is requested.
    pub(crate) async fn run(self, shutdown: Shutdown) {
        let task = |disk: Arc<DiskStore>| {
            let own = Self {
                peers: self.peers.paced_for(&disk, 0),
                ..self.clone()
            };
            let shutdown = shutdown.clone();
            async move { own.scrub(&disk, &shutdown).await }
        };
        self.disks.run_for_each(&shutdown, task).await;
    }

    async fn scrub(&self, disk: &Arc<DiskStore>, shutdown: &Shutdown) {
        let _frame = Frame::enter("scrub");
        let path = cursor_path(&disk.config.path);
        let mut cursor = load_cursor(&path);

        while !shutdown.is_requested() {
            self.metrics
                .record_pass_start(&disk.name, cursor.begun_ms, now_ms());
            let begun = Instant::now();
            let task = wmall_traces::task("scrub", Some(&disk.name), None);
            let has_more = self
                .scrub_page(disk, &mut cursor, shutdown)
                .instrument(task)
                .await;
            let wait = match has_more {
                Some(true) => {
                    save_cursor(&path, &cursor);
                    Duration::ZERO
                }
                Some(false) => {
                    let age = Duration::from_millis(now_ms().saturating_sub(cursor.begun_ms));
                    let left = self
                        .pass_duration
                        .max(MIN_PASS_DURATION)
                        .saturating_sub(age);
                    tracing::debug!(name: "a_scrub_has_ended", disk = %disk.name, "finished a scrub pass");
                    self.metrics.passes.inc();
                    cursor = ScrubCursor {
                        version: CURSOR_FORMAT_VERSION,
                        begun_ms: now_ms() + left.as_millis() as u64,
                        reached: (0, 0),
                        until: None,
                        stripes_from: cursor.next_stripes_from.unwrap_or(0),
                        next_stripes_from: None,
                    };
                    save_cursor(&path, &cursor);
                    left
                }
                None => MAX_SCRUB_PAUSE
                    .min(self.pass_duration)
                    .max(MIN_PASS_DURATION),
            };

            disk.scrub_late_ms
                .store(self.pass_overdue_ms(cursor.begun_ms), Ordering::Relaxed);
            tracing::trace!(took = ?begun.elapsed(), "scrubbed a page of pieces");
            shutdown.or(tokio::time::sleep(wait)).await;
        }
    }

    /// Returns the milliseconds by which a pass that started at `begun_ms` is overdue.
    fn pass_overdue_ms(&self, begun_ms: u64) -> u64 {
        let allowed_ms = (2 * self.pass_duration).max(MIN_OVERDUE_AGE).as_millis() as u64;
        now_ms().saturating_sub(begun_ms).saturating_sub(allowed_ms)
    }

    /// Scrubs the next page of pieces. Returns whether the pass has more pages, or `None` on an error such as
    /// an unreadable index.
    async fn scrub_page(
        &self,
        disk: &Arc<DiskStore>,
        cursor: &mut ScrubCursor,
        shutdown: &Shutdown,
    ) -> Option<bool> {
        let _frame = Frame::enter("reading pieces");
        if cursor.until.is_none() {
            let end = disk.usage().end;
            cursor.until = Some(end);
            cursor.next_stripes_from = Some(end.0);
        }

        // The journal is shorter than at the start of the pass if the disk has lost its last records.
        let until = cursor.until?.min(disk.usage().end);
        let [after, last] =
            [cursor.reached, until].map(|(segment, offset)| Position { segment, offset });
        let store = disk.clone();
        let listing = wmall_tasks::blocking(move || store.list_in_disk_order(after, last));
        let Some(page) = listing.await.ok()?.ok()? else {
            return Some(false);
        };

        // Spread the pieces evenly over the target duration of the pass.
        let all = disk.usage().pieces.max(1);
        let time_per_piece = self.pass_duration.div_f64(all as f64).min(MAX_SCRUB_PAUSE);
        for (position, key) in page.pieces {
            let store = disk.clone();
            let begun = Instant::now();
            let outcome = wmall_tasks::blocking(move || store.verify_uncached(&key)).await;
            match outcome {
                Ok(Ok(VerificationResult::Bad(at))) => {
                    tracing::error!(
                        name: "a_scrub_found_a_rotten_piece",
                        disk = %disk.name, chunk = %key.chunk,
                        "scrub found a corrupt piece"
                    );
                    self.metrics.bad.inc();
                    disk.handle_bad_piece(key, at);
                }
                // A piece that was deleted meanwhile is not an error.
                Ok(Ok(_)) => {
                    let piece = disk.locate(&key).ok().flatten();
                    self.metrics.pieces.inc();
                    self.metrics
                        .bytes
                        .inc_by(piece.map_or(0, |piece| piece.length.into()));
                    if let Some(piece) = piece {
                        shutdown.or(self.scrub_stripe(key, &piece, cursor)).await?;
                    }
                }
                Ok(Err(_)) | Err(_) => return None,
            }

            cursor.reached = (position.segment, position.offset);
            let now = Instant::now();
            let took = now - begun;
            let pause = time_per_piece
                .saturating_sub(took)
                .max(self.peers.pacer.pace(now).pause_after(took));
            shutdown.or(tokio::time::sleep(pause)).await;
            if shutdown.is_requested() {
                return Some(true);
            }
        }

        cursor.reached = (page.next.segment, page.next.offset);
        Some(true)
    }

    /// Verifies the stripe of an intact shard if that is due. A stripe that cannot be verified stays due.
    async fn scrub_stripe(&self, key: PoolChunk, piece: &PieceLocation, cursor: &mut ScrubCursor) {
        let segment = piece.position.segment;
        let Some(shard) = piece.shard.filter(|_| segment >= cursor.stripes_from) else {
            return;
        };
        let Some(scheme) = scheme_if_responsible(&self.peers, key, piece.slot) else {
            return;
        };

        let is_done = match piece.state {
            PieceState::Live => {
                verify_stripe(&self.peers, &self.metadata, scheme, key, shard.chunk_length).await
            }
            PieceState::Staged => false,
            PieceState::Trash => true,
        };
        if !is_done {
            cursor.next_stripes_from = cursor.next_stripes_from.min(Some(segment));
        }
    }
}

fn cursor_path(directory: &Path) -> PathBuf {
    directory.join("scrub.json")
}

/// Loads the scrub cursor. If the file is missing or invalid, starts a new pass.
fn load_cursor(path: &Path) -> ScrubCursor {
    let read = std::fs::read(path)
        .ok()
        .and_then(|bytes| serde_json::from_slice::<ScrubCursor>(&bytes).ok());
    let fresh = ScrubCursor {
        version: CURSOR_FORMAT_VERSION,
        begun_ms: now_ms(),
        reached: (0, 0),
        until: None,
        stripes_from: 0,
        next_stripes_from: None,
    };
    read.filter(|cursor| cursor.version == CURSOR_FORMAT_VERSION)
        .unwrap_or(fresh)
}

/// Saves the scrub cursor without syncing it; losing it only repeats work.
fn save_cursor(path: &Path, cursor: &ScrubCursor) {
    let temporary = path.with_extension("new");
    let written = serde_json::to_vec(cursor).map_err(std::io::Error::other);
    let written = written.and_then(|bytes| std::fs::write(&temporary, bytes));
    if let Err(error) = written.and_then(|()| std::fs::rename(&temporary, path)) {
        tracing::warn!(
            name: "the_place_of_the_scrub_could_not_be_noted",
            %error,
            "failed to save the scrub position"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_round_trips_and_a_damaged_one_restarts_the_pass() {
        let directory = tempfile::tempdir().unwrap();
        let path = cursor_path(directory.path());
        let cursor = ScrubCursor {
            version: CURSOR_FORMAT_VERSION,
            begun_ms: 77,
            reached: (3, 64),
            until: Some((5, 128)),
            stripes_from: 4,
            next_stripes_from: Some(9),
        };
        save_cursor(&path, &cursor);
        assert_eq!(load_cursor(&path), cursor);

        for bad in [
            &b"{"[..],
            br#"{"version":9,"begun_ms":1,"after":null}"#,
            b"",
        ] {
            std::fs::write(&path, bad).unwrap();
            let fresh = load_cursor(&path);
            assert!(fresh.until.is_none() && fresh.begun_ms > 77);
        }
    }
}
