//! The archive's condition, as the archive tasks have observed it. It is kept in memory and detected again
//! after a restart.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use wmall_archive::SegmentStart;
use wmall_chain_api::ArchiveView;
use wmall_rbft::Sequence;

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
pub(crate) struct ArchiveGap {
    /// The first block that the archive cannot deliver or prove. `None` if no block is affected.
    pub(crate) first_block: Option<Sequence>,
    pub(crate) description: String,
}

#[derive(Default)]
struct ArchiveCondition {
    gaps: BTreeMap<ArchivePart, ArchiveGap>,
    weakness: Option<String>,
    scanned_map_version: Option<u64>,
    /// The height of the newest certificate in the archive above the local stable checkpoint, or 0. `None`
    /// until the archive has been compared with the local history.
    newer_certificate: Option<u64>,
    error: Option<String>,
    segment: Option<SegmentStart>,
}

#[derive(Default)]
pub(crate) struct ArchiveStatus(Mutex<ArchiveCondition>);

impl ArchiveStatus {
    fn lock(&self) -> MutexGuard<'_, ArchiveCondition> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets or clears the gap in one part of the archive.
    pub(crate) fn set_gap(&self, part: ArchivePart, gap: Option<ArchiveGap>) {
        let gaps = &mut self.lock().gaps;
        match gap {
            Some(gap) => drop(gaps.insert(part, gap)),
            None => drop(gaps.remove(&part)),
        }
    }

    /// Sets or clears the reason why the archive is not durable enough to allow pruning.
    pub(crate) fn set_reason_not_to_prune(&self, weakness: Option<String>) {
        self.lock().weakness = weakness;
    }

    /// Records that a scan for gaps completed at this version of the store's map.
    pub(crate) fn record_scan(&self, map_version: u64) {
        self.lock().scanned_map_version = Some(map_version);
    }

    /// Returns the height up to which the archive has no known gap. This is `persisted`, the height
    /// counted as archived, or the height just before the first missing block if that is lower.
    pub(crate) fn cap_height_at_first_gap(&self, persisted: u64) -> u64 {
        let archive = self.lock();
        let firsts = archive.gaps.values().filter_map(|gap| gap.first_block);
        firsts
            .map(|first| first.0.saturating_sub(1))
            .fold(persisted, u64::min)
    }

    /// Returns the archive section of the validator's status: the gaps, any reason not to prune,
    /// and the store's map version at the last scan.
    pub(crate) fn archive_view(&self) -> ArchiveView {
        let archive = self.lock();
        let gaps: Vec<&str> = archive
            .gaps
            .values()
            .map(|gap| gap.description.as_str())
            .collect();
        ArchiveView {
            gap: (!gaps.is_empty()).then(|| gaps.join("; ")),
            weakness: archive.weakness.clone(),
            scanned_map_version: archive.scanned_map_version,
        }
    }

    /// Records a comparison with the archive that found no conflict, and its newest certificate above the
    /// local stable checkpoint.
    pub(crate) fn record_comparison(&self, newer_certificate: Option<Sequence>) {
        self.lock().newer_certificate = Some(newer_certificate.map_or(0, |height| height.0));
    }

    /// Whether the archive has been compared with the local history.
    pub(crate) fn is_compared_with_local_history(&self) -> bool {
        self.lock().newer_certificate.is_some()
    }

    /// Whether the last comparison found a certificate above this height.
    pub(crate) fn is_archive_ahead_of(&self, height: u64) -> bool {
        self.lock()
            .newer_certificate
            .is_some_and(|newer| newer > height)
    }

    /// Whether a validator at this stable height may change the archive. A validator that was restored from a
    /// backup must not add a conflicting history, nor remove the tail that proves the conflict.
    pub(crate) fn may_write_archive(&self, stable: u64) -> bool {
        self.lock()
            .newer_certificate
            .is_some_and(|newer| newer <= stable)
    }

    /// Returns why archiving fails, if it does.
    pub(crate) fn error(&self) -> Option<String> {
        self.lock().error.clone()
    }

    /// Records the outcome of the last attempt to archive, and logs it if it has changed.
    pub(crate) fn record_archiving_outcome(&self, error: Option<String>) {
        let known = &mut self.lock().error;
        match (&*known, &error) {
            (known, Some(error)) if known.as_ref() != Some(error) => {
                tracing::warn!(
                    name: "archiving_failed_it_is_tried_again",
                    error,
                    "archiving failed; retrying"
                );
            }
            (Some(_), None) => tracing::info!(name: "archiving_goes_on", "archiving has resumed"),
            _ => {}
        }
        *known = error;
    }

    /// Returns the start of the open segment, or `None` if this validator does not know it.
    pub(crate) fn open_segment_start(&self) -> Option<SegmentStart> {
        self.lock().segment.clone()
    }

    pub(crate) fn set_open_segment_start(&self, start: Option<SegmentStart>) {
        self.lock().segment = start;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archive_is_writable_only_when_caught_up() {
        let status = ArchiveStatus::default();
        assert!(
            !status.may_write_archive(10),
            "the archive has not been compared yet"
        );

        status.record_comparison(Some(Sequence(50)));
        assert_eq!(
            [40, 50].map(|stable| status.may_write_archive(stable)),
            [false, true]
        );
    }

    #[test]
    fn persisted_height_stops_before_the_first_gap() {
        let status = ArchiveStatus::default();
        let gap = |first: Option<u64>| {
            Some(ArchiveGap {
                first_block: first.map(Sequence),
                description: "x".into(),
            })
        };

        status.set_gap(ArchivePart::Snapshot, gap(None));
        assert_eq!(status.cap_height_at_first_gap(70), 70);

        status.set_gap(ArchivePart::Tail, gap(Some(61)));
        status.set_gap(ArchivePart::Sealed, gap(Some(21)));
        assert_eq!(status.cap_height_at_first_gap(70), 20);

        status.set_gap(ArchivePart::Sealed, None);
        assert_eq!(status.cap_height_at_first_gap(70), 60);
    }
}
