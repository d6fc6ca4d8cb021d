//! Decides when a snapshot is due and how much of the log can be purged.
//!
//! The interval between snapshots grows with the state, so that the total cost of snapshots stays
//! proportional to the amount written.

/// Lower bound on the log size, in bytes, that makes a snapshot due. It bounds the replay in the restore of a small
/// state, where a file from the log takes several times as long as a file from the snapshot.
const MIN_LOG_BYTES_BETWEEN_SNAPSHOTS: u64 = 64 << 20;
/// The next snapshot is due once the new log bytes exceed the last snapshot's size divided by this
/// number, or `MIN_LOG_BYTES_BETWEEN_SNAPSHOTS` if that is larger.
const SNAPSHOT_BYTES_PER_LOG_BYTE: u64 = 4;
/// Makes larger snapshots less frequent. The number of log entries until the next snapshot is the
/// last snapshot's size divided by this number, within the limits that `LogSize::snapshot_interval`
/// applies.
const SNAPSHOT_BYTES_PER_ENTRY: u64 = 8 << 10;
/// Caps the number of entries between snapshots that is derived from the snapshot's size, because
/// the log's index takes about 200 bytes of memory per entry.
const MAX_ENTRIES_BETWEEN_SNAPSHOTS: u64 = 1_000_000;
/// How much of the log is kept although a snapshot already covers it. A slightly lagging member can
/// then catch up from the log instead of needing the snapshot.
pub(super) const LOG_KEPT_BEFORE_SNAPSHOT: LogSize = LogSize {
    entries: 2_000,
    bytes: 64 << 20,
};
/// Limits the old log that is kept for a member that is catching up, as a multiple of the amount of
/// log between two snapshots.
const MAX_CATCH_UP_SNAPSHOT_INTERVALS: u64 = 3;

/// The size of a range of the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LogSize {
    pub(super) entries: u64,
    pub(super) bytes: u64,
}

impl LogSize {
    /// Returns how much new log makes the next snapshot due, given the size of the last snapshot.
    pub(super) fn snapshot_interval(min_entries: u64, snapshot_bytes: u64) -> Self {
        Self {
            entries: min_entries
                .max(MAX_ENTRIES_BETWEEN_SNAPSHOTS.min(snapshot_bytes / SNAPSHOT_BYTES_PER_ENTRY)),
            bytes: MIN_LOG_BYTES_BETWEEN_SNAPSHOTS
                .max(snapshot_bytes / SNAPSHOT_BYTES_PER_LOG_BYTE),
        }
    }

    fn add(&mut self, bytes: u64) {
        self.entries += 1;
        self.bytes += bytes;
    }

    fn exceeds_multiple_of(self, limit: Self, times: u64) -> bool {
        self.entries > limit.entries.saturating_mul(times)
            || self.bytes > limit.bytes.saturating_mul(times)
    }
}

/// The log indices that determine snapshots and purges.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogPositions {
    /// The last entry in the newest snapshot.
    pub(super) covered: u64,
    pub(super) applied: u64,
    /// A member that is installing a snapshot, or catching up after one, needs the entries after this index.
    pub(super) held: Option<u64>,
}

/// The maintenance that the log's size calls for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogMaintenance {
    pub(super) snapshot: bool,
    /// Index up to which entries can be purged, inclusive.
    pub(super) purge: Option<u64>,
}

/// Decides whether to take a snapshot and how far to purge. `entries` yields each entry's index and
/// size, in log order.
pub(super) fn maintenance_due(
    entries: impl DoubleEndedIterator<Item = (u64, u64)>,
    at: LogPositions,
    interval: LogSize,
) -> LogMaintenance {
    let mut uncovered = LogSize::default();
    let mut kept = LogSize::default();
    let mut purge = None;

    for (index, length) in entries.rev().filter(|(index, _)| *index <= at.applied) {
        if index > at.covered {
            uncovered.add(length);
            continue;
        }

        kept.add(length);
        let is_held = at.held.is_some_and(|held| index >= held)
            && !kept.exceeds_multiple_of(interval, MAX_CATCH_UP_SNAPSHOT_INTERVALS);
        if kept.exceeds_multiple_of(LOG_KEPT_BEFORE_SNAPSHOT, 1) && !is_held {
            purge = Some(index);
            break;
        }
    }

    LogMaintenance {
        snapshot: uncovered.exceeds_multiple_of(interval, 1),
        purge,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decide_snapshot_and_purge(
        length: u64,
        covered: u64,
        applied: u64,
        held: Option<u64>,
    ) -> (bool, Option<u64>) {
        let entries = (1..=applied + 5).map(|index| (index, length));
        let LogMaintenance { snapshot, purge } = maintenance_due(
            entries,
            LogPositions {
                covered,
                applied,
                held,
            },
            LogSize::snapshot_interval(5000, 0),
        );
        (snapshot, purge)
    }

    #[test]
    fn limits_apply_to_both_entries_and_bytes() {
        assert_eq!(
            [
                decide_snapshot_and_purge(1, 0, 5000, None),
                decide_snapshot_and_purge(1, 0, 5001, None)
            ],
            [(false, None), (true, None)]
        );
        assert_eq!(
            decide_snapshot_and_purge(1, 5000, 5001, None),
            (false, Some(3000))
        );
        assert_eq!(
            decide_snapshot_and_purge(4 << 20, 20, 37, None),
            (true, Some(4))
        );
    }

    #[test]
    fn log_held_for_installing_member_is_bounded() {
        assert_eq!(
            decide_snapshot_and_purge(1, 10_000, 10_000, Some(700)),
            (false, Some(699))
        );
        assert_eq!(
            decide_snapshot_and_purge(1, 20_000, 20_000, Some(700)),
            (false, Some(5000))
        );
    }

    #[test]
    fn snapshot_work_is_linear_in_the_files() {
        let mut files = 0;
        let mut written = 0;
        while files < 1_000_000_000 {
            files += LogSize::snapshot_interval(1, files * 400).bytes / 250;
            written += files;
        }

        assert!(written < 4 * files);
    }
}
