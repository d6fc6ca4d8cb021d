//! Scrub: rereads all pieces, to find corruption while other pieces are still available to repair it from.
//!
//! Each disk has one task. A pass is paced to take about [`RawConfig::scrub_pass_ms`](crate::RawConfig) (14
//! days by default), yields to clients, and resumes after a restart from a cursor file in the disk's
//! directory. Reads bypass the page cache.
//!
//! The scrub repairs nothing itself. A bad piece is reported with the next heartbeat and becomes a repair
//! ticket, and backfill fetches it again.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tracing::Instrument;
use wmall_proto::feed::PoolChunk;
use wmall_proto::{ChunkId, PoolId};
use wmall_runtime::Shutdown;
use wmall_runtime::clock::now_ms;
use wmall_tasks::SpawnBoxed;
use wmall_traces::Frame;

use crate::disk::{DiskStore, Look};
use crate::foreground::ForegroundLoad;
use crate::metrics::ScrubMetrics;

/// Number of pieces scrubbed between saves of the cursor.
const PAGE: usize = 256;
/// Maximum pause between two pieces, and before retrying after an error.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// Minimum age of an overdue pass. A pass is overdue once it has taken both this long and twice its target
/// duration.
const PATIENCE: Duration = Duration::from_secs(86_400);
/// Minimum duration of a pass, so that scrubbing an empty disk does not busy-loop.
const SHORTEST_PASS: Duration = Duration::from_secs(1);
const VERSION: u32 = 1;

/// Background service that scrubs all disks of the node.
pub(crate) struct Scrubber {
    pub(crate) disks: Arc<Vec<Arc<DiskStore>>>,
    pub(crate) load: Arc<ForegroundLoad>,
    pub(crate) pass: Duration,
    pub(crate) metrics: ScrubMetrics,
}

/// Saved progress of a disk's scrub pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct ScrubCursor {
    version: u32,
    /// When the pass began, in milliseconds since the Unix epoch.
    begun_ms: u64,
    /// Pool and chunk id of the last scrubbed piece; `None` at the start of a pass.
    after: Option<(u16, ChunkId)>,
}

impl Scrubber {
    /// Runs until shutdown is requested.
    pub(crate) async fn run(self, shutdown: Shutdown) {
        let this = Arc::new(self);
        let mut running = tokio::task::JoinSet::new();
        for disk in this.disks.iter() {
            let this = this.clone();
            let disk = disk.clone();
            let shutdown = shutdown.clone();
            running.spawn_boxed(async move { this.scrub(&disk, &shutdown).await });
        }
        while running.join_next().await.is_some() {}
    }

    async fn scrub(&self, disk: &Arc<DiskStore>, shutdown: &Shutdown) {
        let _frame = Frame::enter("scrub");
        let path = place_file(&disk.config.path);
        let mut place = load(&path);

        while !shutdown.is_requested() {
            self.metrics.pass(&disk.name, place.begun_ms, now_ms());
            let begun = Instant::now();
            let task = wmall_traces::task("scrub", Some(&disk.name), None);
            let found = self.page(disk, &mut place, shutdown).instrument(task).await;
            let wait = match found {
                Some(true) => {
                    save(&path, &place);
                    Duration::ZERO
                }
                Some(false) => {
                    let age = Duration::from_millis(now_ms().saturating_sub(place.begun_ms));
                    let left = self.pass.max(SHORTEST_PASS).saturating_sub(age);
                    tracing::debug!(name: "a_scrub_has_ended", disk = %disk.name, "finished a scrub pass");
                    self.metrics.passes.inc();
                    place = ScrubCursor {
                        version: VERSION,
                        begun_ms: now_ms() + left.as_millis() as u64,
                        after: None,
                    };
                    save(&path, &place);
                    left
                }
                None => LONGEST_PAUSE.min(self.pass).max(SHORTEST_PASS),
            };

            disk.scrub_late_ms
                .store(self.late_ms(place.begun_ms), Ordering::Relaxed);
            tracing::trace!(took = ?begun.elapsed(), "scrubbed a page of pieces");
            shutdown.or(tokio::time::sleep(wait)).await;
        }
    }

    /// Returns the milliseconds by which a pass that started at `begun_ms` is overdue.
    fn late_ms(&self, begun_ms: u64) -> u64 {
        let patience = (2 * self.pass).max(PATIENCE).as_millis() as u64;
        now_ms().saturating_sub(begun_ms).saturating_sub(patience)
    }

    /// Scrubs the next page of pieces. Returns whether the pass has more pages, or `None` on an error such as
    /// an unreadable index.
    async fn page(
        &self,
        disk: &Arc<DiskStore>,
        place: &mut ScrubCursor,
        shutdown: &Shutdown,
    ) -> Option<bool> {
        let _frame = Frame::enter("reading pieces");
        let after = place.after.map(|(pool, chunk)| PoolChunk {
            pool: PoolId(pool),
            chunk,
        });
        let keys = disk.pieces(after.as_ref(), PAGE).ok()?;

        // Spread the pieces evenly over the target duration of the pass.
        let all = disk.usage().pieces.max(1);
        let share = self.pass.div_f64(all as f64).min(LONGEST_PAUSE);
        for key in &keys {
            let store = disk.clone();
            let key = *key;
            let begun = Instant::now();
            let looked = wmall_tasks::blocking(move || store.look_cold(&key)).await;
            match looked {
                Ok(Ok(Look::Bad(at))) => {
                    tracing::error!(
                        name: "a_scrub_found_a_rotten_piece",
                        disk = %disk.name, chunk = %key.chunk,
                        "scrub found a corrupt piece"
                    );
                    self.metrics.bad.inc();
                    disk.found_bad(key, at);
                }
                // A piece that was deleted meanwhile is not an error.
                Ok(Ok(_)) => {
                    let piece = disk.locate(&key).ok().flatten();
                    self.metrics.pieces.inc();
                    self.metrics
                        .bytes
                        .inc_by(piece.map_or(0, |piece| piece.length.into()));
                }
                Ok(Err(_)) | Err(_) => return None,
            }

            place.after = Some((key.pool.0, key.chunk));
            let now = Instant::now();
            let took = now - begun;
            let rest = share.saturating_sub(took).max(self.load.rest(took, now));
            shutdown.or(tokio::time::sleep(rest)).await;
            if shutdown.is_requested() {
                return Some(true);
            }
        }

        Some(keys.len() == PAGE)
    }
}

fn place_file(folder: &Path) -> PathBuf {
    folder.join("scrub.json")
}

/// Loads the scrub cursor. If the file is missing or invalid, starts a new pass.
fn load(path: &Path) -> ScrubCursor {
    let read = std::fs::read(path)
        .ok()
        .and_then(|bytes| serde_json::from_slice::<ScrubCursor>(&bytes).ok());
    let fresh = ScrubCursor {
        version: VERSION,
        begun_ms: now_ms(),
        after: None,
    };
    read.filter(|place| place.version == VERSION)
        .unwrap_or(fresh)
}

/// Saves the scrub cursor without syncing it; losing it only repeats work.
fn save(path: &Path, place: &ScrubCursor) {
    let temporary = path.with_extension("new");
    let written = serde_json::to_vec(place).map_err(std::io::Error::other);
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
        let folder = tempfile::tempdir().unwrap();
        let path = place_file(folder.path());
        let place = ScrubCursor {
            version: VERSION,
            begun_ms: 77,
            after: Some((3, ChunkId::of(b"x"))),
        };
        save(&path, &place);
        assert_eq!(load(&path), place);

        for bad in [
            &b"{"[..],
            br#"{"version":9,"begun_ms":1,"after":null}"#,
            b"",
        ] {
            std::fs::write(&path, bad).unwrap();
            let fresh = load(&path);
            assert!(fresh.after.is_none() && fresh.begun_ms > 77);
        }
    }
}
