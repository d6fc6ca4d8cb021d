//! Conditions that one task of a validator detects and others act on or report.
//!
//! A fork is durable: it is recorded in the data directory and survives restarts. All other conditions are
//! detected again after a restart.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use wmall_chain_api::ArchiveView;
use wmall_rbft::Sequence;
use wmall_runtime::folder::write_durably;

/// The file that records a fork. It contains the description.
const FORK_FILE: &str = "fork";

/// The parts of the archive that are checked separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ArchivePart {
    /// Sealed segments, their certificates, and epoch records.
    Sealed,
    Tail,
    Snapshot,
}

/// Something that was archived and is no longer in the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Gap {
    /// The first block that the archive cannot deliver or prove. `None` if no block is affected.
    pub(crate) first_block: Option<Sequence>,
    pub(crate) description: String,
}

#[derive(Default)]
struct Archive {
    gaps: BTreeMap<ArchivePart, Gap>,
    weakness: Option<String>,
    scanned_map_version: Option<u64>,
    /// The height of the newest certificate in the archive above the local stable checkpoint, or 0. `None`
    /// until the archive has been compared with the local history.
    newer_certificate: Option<u64>,
}

/// The conditions.
pub(crate) struct Conditions {
    directory: PathBuf,
    fork: OnceLock<String>,
    archive: Mutex<Archive>,
    /// The height to reach before voting, or 0.
    adopting: AtomicU64,
    height_from_archive: AtomicU64,
    stalled_since: Mutex<Option<Instant>>,
}

impl Conditions {
    /// Reads the fork record of a data directory, if there is one.
    pub(crate) fn open(directory: &Path) -> std::io::Result<Self> {
        let fork = match std::fs::read_to_string(directory.join(FORK_FILE)) {
            Ok(description) => OnceLock::from(description),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => OnceLock::new(),
            Err(error) => return Err(error),
        };
        let (archive, adopting, height_from_archive, stalled_since) = Default::default();
        Ok(Self { directory: directory.into(), fork, archive, adopting, height_from_archive, stalled_since })
    }

    fn archive(&self) -> MutexGuard<'_, Archive> {
        self.archive.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the description of the fork, if one was found.
    pub(crate) fn fork(&self) -> Option<&str> {
        self.fork.get().map(String::as_str)
    }

    /// Records that a quorum has certified another block at a height that is final here. The validator then
    /// stops voting, archiving and serving state. Returns the description.
    pub(crate) fn record_fork(&self, height: Sequence) -> &str {
        self.fork.get_or_init(|| {
            let description = format!(
                "a quorum has certified a block {height} that differs from this validator's final block"
            );
            if let Err(error) = write_durably(&self.directory, FORK_FILE, description.as_bytes(), 0o644) {
                tracing::error!(%error, "cannot record the fork in the data directory");
            }
            description
        })
    }

    /// Sets or clears the gap in one part of the archive.
    pub(crate) fn set_gap(&self, part: ArchivePart, gap: Option<Gap>) {
        let gaps = &mut self.archive().gaps;
        match gap {
            Some(gap) => drop(gaps.insert(part, gap)),
            None => drop(gaps.remove(&part)),
        }
    }

    /// Sets or clears the reason why the archive is too weak to prune against.
    pub(crate) fn set_weakness(&self, weakness: Option<String>) {
        self.archive().weakness = weakness;
    }

    /// Records that a scan for gaps completed at this version of the store's map.
    pub(crate) fn record_scan(&self, map_version: u64) {
        self.archive().scanned_map_version = Some(map_version);
    }

    /// Lowers a persisted height so that it claims no block in a gap.
    pub(crate) fn limit_persisted(&self, persisted: u64) -> u64 {
        let archive = self.archive();
        let firsts = archive.gaps.values().filter_map(|gap| gap.first_block);
        firsts.map(|first| first.0.saturating_sub(1)).fold(persisted, u64::min)
    }

    /// Returns the archive's condition as the status reports it.
    pub(crate) fn archive_view(&self) -> ArchiveView {
        let archive = self.archive();
        let gaps: Vec<&str> = archive.gaps.values().map(|gap| gap.description.as_str()).collect();
        ArchiveView {
            gap: (!gaps.is_empty()).then(|| gaps.join("; ")),
            weakness: archive.weakness.clone(),
            scanned_map_version: archive.scanned_map_version,
        }
    }

    /// Records a comparison with the archive that found no conflict, and its newest certificate above the
    /// local stable checkpoint.
    pub(crate) fn record_comparison(&self, newer_certificate: Option<Sequence>) {
        self.archive().newer_certificate = Some(newer_certificate.map_or(0, |height| height.0));
    }

    /// Whether the archive has been compared with the local history.
    pub(crate) fn has_compared(&self) -> bool {
        self.archive().newer_certificate.is_some()
    }

    /// Whether the last comparison found a certificate above this height.
    pub(crate) fn is_archive_ahead_of(&self, height: u64) -> bool {
        self.archive().newer_certificate.is_some_and(|newer| newer > height)
    }

    /// Whether a validator at this stable height may change the archive. A validator that was restored from a
    /// backup must not add a conflicting history, nor remove the tail that proves the conflict.
    pub(crate) fn may_write_archive(&self, stable: u64) -> bool {
        self.fork().is_none() && self.archive().newer_certificate.is_some_and(|newer| newer <= stable)
    }

    /// Returns the height that the validator must reach before it votes.
    pub(crate) fn adopting(&self) -> Option<u64> {
        Some(self.adopting.load(Ordering::Relaxed)).filter(|height| *height > 0)
    }

    /// Sets or clears the height that the validator must reach before it votes.
    pub(crate) fn set_adopting(&self, height: Option<Sequence>) {
        self.adopting.store(height.map_or(0, |height| height.0), Ordering::Relaxed);
    }

    /// Returns the highest block that this process took from the archive.
    pub(crate) fn height_from_archive(&self) -> u64 {
        self.height_from_archive.load(Ordering::Relaxed)
    }

    /// Records that blocks or a snapshot up to this height came from the archive.
    pub(crate) fn record_from_archive(&self, height: Sequence) {
        self.height_from_archive.fetch_max(height.0, Ordering::Relaxed);
    }

    /// Starts, continues or ends a period in which transactions wait without a new block.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        let mut since = self.stalled_since.lock().unwrap_or_else(PoisonError::into_inner);
        *since = is_stalled.then(|| since.unwrap_or_else(Instant::now));
    }

    /// Returns the length of the current stall in milliseconds.
    pub(crate) fn stalled_ms(&self) -> u64 {
        let since = self.stalled_since.lock().unwrap_or_else(PoisonError::into_inner);
        since.map_or(0, |since| since.elapsed().as_millis() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fork_survives_a_restart_and_forbids_archive_writes() {
        let directory = tempfile::tempdir().unwrap();
        let conditions = Conditions::open(directory.path()).unwrap();
        assert!(!conditions.may_write_archive(10), "the archive has not been compared yet");
        conditions.record_comparison(Some(Sequence(50)));
        assert_eq!([40, 50].map(|stable| conditions.may_write_archive(stable)), [false, true]);
        conditions.record_fork(Sequence(20));
        assert!(!conditions.may_write_archive(50));
        assert!(Conditions::open(directory.path()).unwrap().fork().unwrap().contains("block 20"));
    }

    #[test]
    fn persisted_height_stops_before_the_first_gap() {
        let conditions = Conditions::open(tempfile::tempdir().unwrap().path()).unwrap();
        let gap =
            |first: Option<u64>| Some(Gap { first_block: first.map(Sequence), description: "x".into() });
        conditions.set_gap(ArchivePart::Snapshot, gap(None));
        assert_eq!(conditions.limit_persisted(70), 70);
        conditions.set_gap(ArchivePart::Tail, gap(Some(61)));
        conditions.set_gap(ArchivePart::Sealed, gap(Some(21)));
        assert_eq!(conditions.limit_persisted(70), 20);
        conditions.set_gap(ArchivePart::Sealed, None);
        assert_eq!(conditions.limit_persisted(70), 60);
    }
}
