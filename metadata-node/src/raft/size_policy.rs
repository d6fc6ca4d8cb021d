//! Decides from the log's size in bytes when a snapshot is due and how much of the log can be purged.

/// Bytes of applied entries since the last snapshot at which a new snapshot is due.
pub(crate) const SNAPSHOT_BYTES: u64 = 256 << 20;

/// Multiple of the snapshot threshold at which a new snapshot no longer waits for a transfer to another
/// member.
const OVERDUE: u64 = 4;

/// Bytes of entries kept before a snapshot, so that slightly lagging members can catch up from the log.
pub(crate) const TAIL_BYTES: u64 = 64 << 20;

/// The maintenance that the log's size calls for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) snapshot: bool,
    /// Whether the snapshot is too urgent to wait for a transfer in progress.
    pub(super) overdue: bool,
    /// Index up to which entries can be purged, inclusive.
    pub(super) purge: Option<u64>,
}

/// Decides whether a snapshot is due and how far to purge.
///
/// `entries` yields each entry's index and size, in log order. Entries up to `covered` are in a snapshot, and
/// entries up to `applied` could be included in the next one.
pub(super) fn wanted(
    entries: impl DoubleEndedIterator<Item = (u64, u64)>,
    covered: u64,
    applied: u64,
    (snapshot_bytes, tail_bytes): (u64, u64),
) -> Wanted {
    let (mut behind, mut below, mut purge) = (0u64, 0u64, None);
    for (index, length) in entries.rev() {
        if index > applied {
            continue;
        }
        if index > covered {
            behind = behind.saturating_add(length);
            continue;
        }
        below = below.saturating_add(length);
        if below > tail_bytes {
            purge = Some(index);
            break;
        }
    }
    let overdue = behind >= snapshot_bytes.saturating_mul(OVERDUE);
    Wanted { snapshot: behind >= snapshot_bytes, overdue, purge }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(lengths: &[u64], covered: u64, applied: u64) -> (bool, Option<u64>) {
        let entries = lengths.iter().enumerate().map(|(i, &length)| (i as u64 + 1, length));
        let Wanted { snapshot, purge, .. } = wanted(entries, covered, applied, (100, 20));
        (snapshot, purge)
    }

    #[test]
    fn few_long_entries_make_a_snapshot_due() {
        assert_eq!(of(&[], 0, 0), (false, None));
        assert_eq!(of(&[1; 50], 0, 50), (false, None), "many short ones do not");
        assert_eq!(of(&[40, 40, 40], 0, 3), (true, None));
        assert_eq!(of(&[40, 40, 40], 0, 2), (false, None), "what is not applied can't be in one");
        assert_eq!(of(&[40, 40, 40], 1, 3), (false, Some(1)), "what one covers is not counted again");
    }

    #[test]
    fn a_log_that_has_grown_too_long_waits_for_no_snapshot_under_way() {
        let overdue =
            |bytes: u64, covered| wanted([(1, 10), (2, bytes)].into_iter(), covered, 2, (100, 20)).overdue;
        assert!(!overdue(389, 0) && overdue(390, 0));
        assert!(!overdue(399, 1) && !overdue(400, 2), "what one covers is not counted again");
    }

    #[test]
    fn the_tail_below_a_snapshot_has_a_bound() {
        assert_eq!(of(&[5; 10], 10, 10), (false, Some(6)), "four of five bytes stay");
        assert_eq!(of(&[5, 5, 5, 5], 4, 4), (false, None));
        assert_eq!(of(&[5, 5, 30, 5, 90], 4, 5), (false, Some(3)));
    }
}
