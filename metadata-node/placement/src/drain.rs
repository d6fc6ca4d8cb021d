//! Previews the effect of draining disks.

use std::collections::BTreeSet;

use wmall_proto::DiskId;

use crate::budget::Budget;
use crate::layout::complete_move;
use crate::plan::Reason;
use crate::repair::{Policy, plan_repairs};
use crate::snapshot::{DiskState, GroupFact, Snapshot};

/// The predicted outcome of a drain.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DrainPreview {
    /// Number of slots currently on the disks.
    pub slots: u64,
    /// Estimated total size of those slots in bytes.
    pub bytes: u64,
    /// Number of slots that no other disk can take, because of the zone rule or a lack of free space.
    pub stuck: u64,
}

/// Maximum number of planning rounds. Several are needed, because a replica set moves one slot per round.
const MAX_PLANNING_ROUNDS: usize = 64;

/// Simulates draining `disks` to completion with an unlimited budget. Slots that remain on the disks have no
/// possible destination, and would be stuck in a real drain too.
pub fn preview_drain(snapshot: &Snapshot, disks: &BTreeSet<DiskId>) -> DrainPreview {
    let mut drained = snapshot.clone();
    for (disk, fact) in &mut drained.disks {
        if disks.contains(disk) {
            fact.draining = true;
            fact.drain_paused = false;
            // Treat an unresponsive disk as up. In a real drain its slots only wait until it
            // returns or is marked down, so the preview must not count them as stuck.
            if fact.state == DiskState::Suspect {
                fact.state = DiskState::Up;
            }
        }
    }

    // Assume that moves in flight to responsive disks have completed.
    let up: BTreeSet<DiskId> = drained
        .disks
        .iter()
        .filter(|(_, fact)| fact.state == DiskState::Up)
        .map(|(disk, _)| *disk)
        .collect();
    for slot in drained
        .groups
        .iter_mut()
        .flat_map(|g| &mut g.slots)
        .filter(|s| up.contains(&s.disk))
    {
        slot.sources.clear();
        slot.arriving = false;
    }

    let all = Budget::ALL;
    let policy = Policy {
        together_ms: 0,
        override_halt: true,
    };
    for _ in 0..MAX_PLANNING_ROUNDS {
        let plan = plan_repairs(&drained, &policy, &all);
        // Rebalancing comes afterwards and is not part of the drain.
        let moves = plan.moves.iter().filter(|m| m.reason != Reason::Balance);
        let mut moved = false;
        for planned in moves {
            let at = drained
                .groups
                .binary_search_by_key(&planned.group, |g| g.key);
            let Some(group) = at.ok().and_then(|at| drained.groups.get_mut(at)) else {
                continue;
            };
            complete_move(&mut drained.disks, group, planned);
            moved = true;
        }

        if !moved {
            break;
        }
    }

    let slots_on = |snapshot: &Snapshot| {
        let slots_in =
            |g: &GroupFact| g.slots.iter().filter(|s| disks.contains(&s.disk)).count() as u64;
        let bytes = snapshot
            .groups
            .iter()
            .map(|g| slots_in(g) * g.slot_bytes)
            .sum::<u64>();
        (snapshot.groups.iter().map(slots_in).sum::<u64>(), bytes)
    };
    let (slots, bytes) = slots_on(snapshot);
    DrainPreview {
        slots,
        bytes,
        stuck: slots_on(&drained).0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repair::tests::healthy_cluster_snapshot;

    #[test]
    fn preview_counts_stuck_slots() {
        let rows: &[&[u32]] = &[&[1, 2, 3], &[1, 2, 4], &[2, 3, 4]];
        let four = healthy_cluster_snapshot(&[1, 2, 3, 4], rows);
        let preview = |c: &Snapshot, d: u32| preview_drain(c, &BTreeSet::from([DiskId(d)]));

        assert_eq!(
            preview(&four, 1),
            DrainPreview {
                slots: 2,
                bytes: 200,
                stuck: 0
            }
        );

        let mut three = healthy_cluster_snapshot(&[1, 2, 3], &[&[1, 2, 3]]);
        assert_eq!(
            preview(&three, 1),
            DrainPreview {
                slots: 1,
                bytes: 100,
                stuck: 1
            }
        );

        three.groups.clear();
        assert_eq!(preview(&three, 1), DrainPreview::default());
    }

    #[test]
    fn drain_preview_treats_suspect_disk_as_up() {
        for (zones, stuck) in [(&[1, 2, 3, 4][..], 0), (&[1, 2, 3], 1)] {
            let mut all = healthy_cluster_snapshot(zones, &[&[1, 2, 3]]);
            all.disks.get_mut(&DiskId(1)).unwrap().state = DiskState::Suspect;
            assert_eq!(
                preview_drain(&all, &BTreeSet::from([DiskId(1)])).stuck,
                stuck
            );
        }
    }

    #[test]
    fn moves_in_flight_do_not_block_drain() {
        let rows: &[&[u32]] = &[&[1, 2, 3], &[1, 2, 4], &[2, 3, 4]];
        let mut four = healthy_cluster_snapshot(&[1, 2, 3, 4], rows);
        // A slot of the first replica set is moving from disk 4 to disk 1, and one of the last from disk 1 to
        // disk 4.
        four.groups[0].slots[0].sources = vec![DiskId(4)];
        four.groups[0].slots[0].arriving = true;
        four.groups[2].slots[2].sources = vec![DiskId(1)];
        four.groups[2].slots[2].arriving = true;

        let preview = preview_drain(&four, &BTreeSet::from([DiskId(1)]));
        assert_eq!(
            preview,
            DrainPreview {
                slots: 2,
                bytes: 200,
                stuck: 0
            }
        );
    }

    #[test]
    fn preview_accounts_for_concurrent_drains() {
        // With four nodes and three copies, one node can be drained but not two.
        let rows: &[&[u32]] = &[&[1, 2, 3], &[1, 2, 4], &[2, 3, 4], &[1, 3, 4]];
        let mut four = healthy_cluster_snapshot(&[1, 2, 3, 4], rows);
        four.disks.get_mut(&DiskId(4)).unwrap().draining = true;
        assert!(preview_drain(&four, &BTreeSet::from([DiskId(1)])).stuck > 0);

        let both = preview_drain(
            &healthy_cluster_snapshot(&[1, 2, 3, 4], rows),
            &BTreeSet::from([DiskId(1), DiskId(4)]),
        );
        assert!(both.stuck > 0 && both.slots == 6, "{both:?}");

        let five = healthy_cluster_snapshot(&[1, 2, 3, 4, 5], rows);
        assert_eq!(
            preview_drain(&five, &BTreeSet::from([DiskId(1), DiskId(4)])).stuck,
            0
        );
    }
}
