//! Chooses the next segment to compact. Does no I/O.
//!
//! Compaction costs in proportion to a segment's live data and reclaims its dead data. While the
//! disk has ample free space, a segment must be half dead to qualify. The threshold drops as the
//! disk fills, because dead bytes count towards the fill ratio and the capacity warning at 0.70
//! should reflect live data. At or above the warning level, at most a fraction
//! [`MIN_DEAD_RATIO_AT_WARNING`] of the disk stays dead for longer than compaction takes.
//!
//! A sealed segment has unused space at its end, where the next piece did not fit. That is not garbage:
//! copying the same pieces would leave the same gap. A segment found to have too little garbage is therefore
//! skipped until something changes.

use std::collections::BTreeMap;

use wmall_proto::capacity::CapacityLevel;

/// While the disk has ample free space, a segment is compacted only if at least this fraction of
/// its bytes is dead.
pub(in crate::disk) const MIN_DEAD_RATIO_DEFAULT: f64 = 0.5;
/// Disk fill ratio up to which free space counts as ample.
const LOW_FILL_RATIO: f64 = 0.5;
/// Once the disk has reached the capacity warning level, a segment is compacted if at least this
/// fraction of its bytes is dead.
const MIN_DEAD_RATIO_AT_WARNING: f64 = 0.1;
/// While the disk is full and rejects puts, a segment is compacted if at least this fraction of its
/// bytes is dead.
const MIN_DEAD_RATIO_WHEN_FULL: f64 = 0.05;

/// A segment that no longer receives appends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::disk) struct SealedSegment {
    pub(in crate::disk) number: u64,
    /// Size of the segment file, in bytes.
    pub(in crate::disk) size: u64,
    /// Bytes of records that the index points to.
    pub(in crate::disk) live_bytes: u64,
}

impl SealedSegment {
    fn dead_ratio(&self) -> f64 {
        1.0 - self.live_bytes as f64 / self.size.max(1) as f64
    }
}

/// Returns the minimum dead ratio at which a segment is worth compacting, given the disk's fill ratio.
pub(in crate::disk) fn min_dead_ratio(fill: f64, full: bool) -> f64 {
    const WARNING_FILL_RATIO: f64 = CapacityLevel::WARNING_PPM as f64 / 1e6;
    if full {
        return MIN_DEAD_RATIO_WHEN_FULL;
    }

    let progress =
        ((fill - LOW_FILL_RATIO) / (WARNING_FILL_RATIO - LOW_FILL_RATIO)).clamp(0.0, 1.0);
    MIN_DEAD_RATIO_DEFAULT + (MIN_DEAD_RATIO_AT_WARNING - MIN_DEAD_RATIO_DEFAULT) * progress
}

/// Segments that were scanned and had too little garbage to compact.
///
/// Each segment number maps to three values from the time of the scan: the segment's live bytes,
/// the number of the disk's oldest segment (which decides what tombstones are still needed), and
/// the garbage ratio.
#[derive(Debug, Default)]
pub(in crate::disk) struct LowGarbageSegments(BTreeMap<u64, (u64, u64, f64)>);

impl LowGarbageSegments {
    /// Records the garbage ratio that was measured for `segment`.
    pub(in crate::disk) fn record_garbage_ratio(
        &mut self,
        segment: SealedSegment,
        oldest: u64,
        garbage: f64,
    ) {
        self.0
            .insert(segment.number, (segment.live_bytes, oldest, garbage));
    }

    /// Returns whether an earlier measurement of `segment` still applies and found too little
    /// garbage.
    fn has_too_little_garbage(&self, segment: &SealedSegment, oldest: u64, least: f64) -> bool {
        self.0
            .get(&segment.number)
            .is_some_and(|(live_bytes, old, garbage)| {
                (*live_bytes, *old) == (segment.live_bytes, oldest) && *garbage < least
            })
    }

    fn forget_all_but(&mut self, segments: &[SealedSegment]) {
        self.0
            .retain(|number, _| segments.iter().any(|s| s.number == *number));
    }
}

/// Returns the segment with the highest dead ratio, if that ratio is at least `least`. The oldest segment
/// wins a tie.
pub(in crate::disk) fn pick_segment(
    segments: &[SealedSegment],
    oldest: u64,
    unprofitable: &mut LowGarbageSegments,
    least: f64,
) -> Option<SealedSegment> {
    unprofitable.forget_all_but(segments);
    segments
        .iter()
        .filter(|s| {
            s.dead_ratio() >= least && !unprofitable.has_too_little_garbage(s, oldest, least)
        })
        .max_by(|a, b| {
            a.dead_ratio()
                .total_cmp(&b.dead_ratio())
                .then(b.number.cmp(&a.number))
        })
        .copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed_segment(number: u64, live_bytes: u64) -> SealedSegment {
        SealedSegment {
            number,
            size: 100,
            live_bytes,
        }
    }

    #[test]
    fn min_dead_ratio_drops_as_disk_fills() {
        let rounded = |fill, full| (min_dead_ratio(fill, full) * 1000.0).round() / 1000.0;
        let at = [0.0, 0.5, 0.55, 0.6, 0.7, 0.95, 1.2];
        assert_eq!(
            at.map(|fill| rounded(fill, false)),
            [0.5, 0.5, 0.4, 0.3, 0.1, 0.1, 0.1]
        );
        assert_eq!(rounded(0.2, true), 0.05);
    }

    #[test]
    fn highest_dead_ratio_wins_then_oldest_segment() {
        let segments = [
            sealed_segment(3, 60),
            sealed_segment(4, 10),
            sealed_segment(7, 10),
            sealed_segment(8, 100),
        ];
        let next = |least| {
            pick_segment(&segments, 3, &mut LowGarbageSegments::default(), least).map(|s| s.number)
        };

        assert_eq!(next(0.5), Some(4));
        assert_eq!(next(0.95), None);
        assert_eq!(
            pick_segment(&[], 0, &mut LowGarbageSegments::default(), 0.0),
            None
        );
    }

    #[test]
    fn unprofitable_segment_is_skipped_until_a_change() {
        let mut unprofitable = LowGarbageSegments::default();
        let segments = [sealed_segment(3, 85), sealed_segment(4, 100)];
        assert_eq!(
            pick_segment(&segments, 3, &mut unprofitable, 0.1),
            Some(segments[0])
        );

        unprofitable.record_garbage_ratio(segments[0], 3, 0.06);
        assert_eq!(
            pick_segment(&segments, 3, &mut unprofitable, 0.1),
            None,
            "what is dead of it is its end"
        );
        assert_eq!(
            pick_segment(&segments, 3, &mut unprofitable, 0.05),
            Some(segments[0]),
            "less is worth it now"
        );

        let fewer = [sealed_segment(3, 80), sealed_segment(4, 100)];
        assert_eq!(
            pick_segment(&fewer, 3, &mut unprofitable, 0.1),
            Some(fewer[0]),
            "more of it is dead now"
        );
        assert_eq!(
            pick_segment(&segments, 2, &mut unprofitable, 0.1),
            Some(segments[0]),
            "other tombstones may go now"
        );
    }
}
