//! Scrub: reads everything again, so that rot is found while there are other pieces to heal it from.
//!
//! One task. A pass over all disks takes about as long as it may
//! ([`RawConfig::scrub_pass_ms`](crate::RawConfig), 14 days unless told otherwise), steps back for clients,
//! and goes on after a restart where it was: its place is in a file beside each disk. It reads from the disk,
//! not from the page cache. A bad piece is reported with the next heartbeat, becomes a ticket, and is fetched
//! anew.
//!
//! Deliberately absent: any repair. A disk that finds its own rot is no judge of what is right.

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
use wmall_traces::Frame;

use crate::disk::{DiskStore, Look};
use crate::foreground::ForegroundLoad;
use crate::metrics::ScrubMetrics;

/// Pieces between two notes of the place.
const PAGE: usize = 256;
/// The longest pause between two pieces, and between two looks at an empty disk.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
/// A pass is overdue when it takes twice as long as it may, and a day at least.
const PATIENCE: Duration = Duration::from_secs(86_400);
/// The shortest pass: one that has nothing to read must not spin.
const SHORTEST_PASS: Duration = Duration::from_secs(1);
const VERSION: u32 = 1;

/// The scrubber.
pub(crate) struct Scrubber {
    pub(crate) disks: Arc<Vec<Arc<DiskStore>>>,
    pub(crate) load: Arc<ForegroundLoad>,
    pub(crate) pass: Duration,
    pub(crate) metrics: ScrubMetrics,
}

/// Where a pass over a disk is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct ScrubCursor {
    version: u32,
    /// When the pass began, in milliseconds since the Unix epoch.
    begun_ms: u64,
    /// The last piece that was read; none at the beginning.
    after: Option<(u16, ChunkId)>,
}

impl Scrubber {
    /// Runs until a stop is asked for.
    pub(crate) async fn run(self, shutdown: Shutdown) {
        let this = Arc::new(self);
        let mut running = tokio::task::JoinSet::new();
        for disk in this.disks.iter() {
            let (this, disk, shutdown) = (this.clone(), disk.clone(), shutdown.clone());
            running.spawn(async move { this.scrub(&disk, &shutdown).await });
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
                    tracing::debug!(disk = %disk.name, "finished a scrub pass");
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
            disk.scrub_late_ms.store(self.late_ms(place.begun_ms), Ordering::Relaxed);
            tracing::trace!(took = ?begun.elapsed(), "scrubbed a page of pieces");
            shutdown.or(tokio::time::sleep(wait)).await;
        }
    }

    /// By how much a pass is overdue that began then.
    fn late_ms(&self, begun_ms: u64) -> u64 {
        let patience = (2 * self.pass).max(PATIENCE).as_millis() as u64;
        now_ms().saturating_sub(begun_ms).saturating_sub(patience)
    }

    /// Reads the next pieces. False at the end of the disk; none if its index can't be read.
    async fn page(
        &self,
        disk: &Arc<DiskStore>,
        place: &mut ScrubCursor,
        shutdown: &Shutdown,
    ) -> Option<bool> {
        let _frame = Frame::enter("reading pieces");
        let after = place.after.map(|(pool, chunk)| PoolChunk { pool: PoolId(pool), chunk });
        let keys = disk.pieces(after.as_ref(), PAGE).ok()?;
        // The time for each piece, so that the pass ends when it should.
        let all = disk.usage().pieces.max(1);
        let share = self.pass.div_f64(all as f64).min(LONGEST_PAUSE);
        for key in &keys {
            let (store, key, begun) = (disk.clone(), *key, Instant::now());
            let looked = tokio::task::spawn_blocking(move || store.look_cold(&key)).await;
            match looked {
                Ok(Ok(Look::Bad(at))) => {
                    tracing::error!(disk = %disk.name, chunk = %key.chunk, "scrub found a corrupt piece");
                    self.metrics.bad.inc();
                    disk.found_bad(key, at);
                }
                // One that was deleted meanwhile is no finding.
                Ok(Ok(_)) => self.metrics.pieces.inc(),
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

/// A place that can't be read costs one pass from the beginning.
fn load(path: &Path) -> ScrubCursor {
    let read = std::fs::read(path).ok().and_then(|bytes| serde_json::from_slice::<ScrubCursor>(&bytes).ok());
    let fresh = ScrubCursor { version: VERSION, begun_ms: now_ms(), after: None };
    read.filter(|place| place.version == VERSION).unwrap_or(fresh)
}

/// Its durability is not needed.
fn save(path: &Path, place: &ScrubCursor) {
    let temporary = path.with_extension("new");
    let written = serde_json::to_vec(place).map_err(std::io::Error::other);
    let written = written.and_then(|bytes| std::fs::write(&temporary, bytes));
    if let Err(error) = written.and_then(|()| std::fs::rename(&temporary, path)) {
        tracing::warn!(%error, "failed to save the scrub position");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_found_again_and_a_damaged_one_is_the_beginning() {
        let folder = tempfile::tempdir().unwrap();
        let path = place_file(folder.path());
        let place = ScrubCursor { version: VERSION, begun_ms: 77, after: Some((3, ChunkId::of(b"x"))) };
        save(&path, &place);
        assert_eq!(load(&path), place);
        for bad in [&b"{"[..], br#"{"version":9,"begun_ms":1,"after":null}"#, b""] {
            std::fs::write(&path, bad).unwrap();
            let fresh = load(&path);
            assert!(fresh.after.is_none() && fresh.begun_ms > 77);
        }
    }
}
