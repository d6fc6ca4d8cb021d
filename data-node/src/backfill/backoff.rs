//! Backs off from placement groups with a piece that could not be fetched, so that other groups need not
//! wait. A group's pause begins at 2 s and doubles with each failure, up to 60 s. All pauses end when the set
//! of unresponsive nodes changes, or a damaged chunk is written again or deleted.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_proto::NodeName;
use wmall_proto::pg::PgKey;

/// Initial backoff of a placement group. Doubles up to `MAX_GROUP_BACKOFF`.
const INITIAL_GROUP_BACKOFF: Duration = Duration::from_secs(2);
const MAX_GROUP_BACKOFF: Duration = Duration::from_secs(60);
/// Maximum number of placement groups in backoff. Each `ListMissing` request carries all of them.
const MAX_PAUSED_GROUPS: usize = 4000;

struct GroupPause {
    until: Instant,
    length: Duration,
}

/// Backoff state of one disk's placement groups.
#[derive(Default)]
pub(crate) struct PlacementGroupBackoff {
    // Bounded by `MAX_PAUSED_GROUPS`.
    pauses: BTreeMap<PgKey, GroupPause>,
    suspects: Arc<HashSet<NodeName>>,
    resolved_count: u64,
}

impl PlacementGroupBackoff {
    /// Starts or doubles the backoff of `group`. Returns false if too many groups are in backoff already; the
    /// caller should then pause.
    pub(crate) fn record_failure(&mut self, group: PgKey, now: Instant) -> bool {
        // Forget groups whose backoff expired long ago: they no longer need backfill.
        self.pauses
            .retain(|_, pause| now < pause.until + MAX_GROUP_BACKOFF);

        let before = self.pauses.get(&group).map(|pause| pause.length);
        if before.is_none() && self.pauses.len() >= MAX_PAUSED_GROUPS {
            return false;
        }

        let length = before.map_or(INITIAL_GROUP_BACKOFF, |length| {
            (length * 2).min(MAX_GROUP_BACKOFF)
        });
        self.pauses.insert(
            group,
            GroupPause {
                until: now + length,
                length,
            },
        );
        true
    }

    /// Resets the backoff of `group`.
    pub(crate) fn reset_group(&mut self, group: &PgKey) {
        self.pauses.remove(group);
    }

    /// Returns the placement groups that are in backoff at `now`.
    pub(crate) fn paused_groups_at(&self, now: Instant) -> Vec<PgKey> {
        self.pauses
            .iter()
            .filter(|(_, pause)| now < pause.until)
            .map(|(group, _)| *group)
            .collect()
    }

    /// Updates the number of damaged chunks that were written again or deleted. If it has changed, resets all backoffs.
    pub(crate) fn set_resolved_count(&mut self, count: u64) {
        if std::mem::replace(&mut self.resolved_count, count) != count {
            self.pauses.clear();
        }
    }

    /// Updates the set of unresponsive nodes. If it has changed, resets all backoffs.
    pub(crate) fn set_unresponsive_nodes(&mut self, suspects: &Arc<HashSet<NodeName>>) {
        if self.suspects != *suspects {
            self.suspects = suspects.clone();
            self.pauses.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use wmall_proto::{PgId, PoolId};

    use super::*;

    const TEST_PLACEMENT_GROUP: PgKey = (PoolId(1), PgId(7));

    #[test]
    fn backoff_doubles_and_resets_on_success_or_liveness_change() {
        let mut backoff = PlacementGroupBackoff::default();
        let start = Instant::now();
        let mut at = start;
        let mut lengths = Vec::new();

        for _ in 0..8 {
            assert!(backoff.record_failure(TEST_PLACEMENT_GROUP, at));
            let begun = at;
            while backoff.paused_groups_at(at) == [TEST_PLACEMENT_GROUP] {
                at += Duration::from_secs(1);
            }
            lengths.push((at - begun).as_secs());
        }
        assert_eq!(lengths, [2, 4, 8, 16, 32, 60, 60, 60]);

        backoff.reset_group(&TEST_PLACEMENT_GROUP);
        assert!(
            backoff.record_failure(TEST_PLACEMENT_GROUP, at)
                && backoff
                    .paused_groups_at(at + Duration::from_secs(2))
                    .is_empty()
        );

        assert!(
            backoff.record_failure(TEST_PLACEMENT_GROUP, at)
                && backoff.record_failure(TEST_PLACEMENT_GROUP, at)
        );
        assert_eq!(
            backoff.paused_groups_at(at + Duration::from_secs(7)),
            [TEST_PLACEMENT_GROUP]
        );

        backoff.set_unresponsive_nodes(&Arc::new(HashSet::from(["data-3".parse().unwrap()])));
        assert!(backoff.paused_groups_at(at).is_empty());
    }

    #[test]
    fn backoff_table_is_bounded_and_evicts_expired_groups() {
        let mut backoff = PlacementGroupBackoff::default();
        let start = Instant::now();
        for n in 0..MAX_PAUSED_GROUPS as u32 {
            assert!(backoff.record_failure((PoolId(1), PgId(n)), start));
        }

        assert!(!backoff.record_failure((PoolId(2), PgId(0)), start));
        assert!(
            backoff.record_failure((PoolId(1), PgId(0)), start),
            "it is one of them"
        );

        let later = start + INITIAL_GROUP_BACKOFF + MAX_GROUP_BACKOFF;
        assert!(backoff.record_failure((PoolId(2), PgId(0)), later));
        assert_eq!(backoff.paused_groups_at(later), [(PoolId(2), PgId(0))]);
    }
}
