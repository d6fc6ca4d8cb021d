//! Previews the effect of changing disk weights or node zones, by running the planner until it finds no more
//! moves.

use std::collections::{BTreeMap, BTreeSet};

use wmall_proto::chunk::PieceState;
use wmall_proto::{DiskId, NodeName, ZoneName};

use crate::budget::Budget;
use crate::plan::PlannedMove;
use crate::repair::{Policy, plan_repairs};
use crate::snapshot::{DiskFact, DiskState, GroupFact, Snapshot};

/// Maximum number of planning rounds. Any imbalance that remains after them is left as it is.
const MAX_PLANNING_ROUNDS: usize = 64;

/// The predicted effect of a layout change on one disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskChange {
    /// Number of slots on the disk now.
    pub slots: u64,
    /// Number of slots on the disk after the change.
    pub draft_slots: u64,
    /// Estimated bytes that would move to the disk.
    pub bytes_in: u64,
    /// Estimated bytes that would move off the disk.
    pub bytes_out: u64,
    /// The reason the disk would have no slots, if that is the case.
    pub why_nothing: Option<&'static str>,
}

/// The predicted effect of a layout change on the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LayoutPreview {
    /// The effect on each disk.
    pub disks: BTreeMap<DiskId, DiskChange>,
    /// Number of slots that would move.
    pub slots: u64,
    /// Estimated bytes that would move.
    pub bytes: u64,
    /// Number of slots that should move but would have no destination.
    pub stuck: u64,
}

/// The changes proposed in a draft layout.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Drafted {
    /// New weights, by disk.
    pub weights: BTreeMap<DiskId, u32>,
    /// New zones, by node.
    pub zones: BTreeMap<NodeName, ZoneName>,
}

/// Simulates applying the weights and zones in `draft`, with an unlimited budget.
pub fn preview_layout(snapshot: &Snapshot, draft: &Drafted) -> LayoutPreview {
    let mut drafted = snapshot.clone();
    for (disk, weight) in &draft.weights {
        if let Some(fact) = drafted.disks.get_mut(disk) {
            fact.candidate.weight = *weight;
        }
    }
    for fact in drafted.disks.values_mut() {
        if let Some(zone) = draft.zones.get(&fact.candidate.node) {
            fact.candidate.zone = zone.clone();
        }
    }

    if *draft != Drafted::default() {
        let weighted = drafted
            .disks
            .values()
            .filter(|fact| fact.candidate.weight > 0);
        drafted.zones = weighted
            .map(|fact| &fact.candidate.zone)
            .collect::<BTreeSet<_>>()
            .len();
    }

    let stuck = simulate_all_moves(&mut drafted, &|| true).unwrap_or_default();
    diff_layouts(snapshot, &drafted, stuck)
}

/// Plans and completes moves until none remain, and returns the number of stuck slots. Returns
/// `None` as soon as `has_time` returns false. Internal and unstable.
pub fn simulate_all_moves(drafted: &mut Snapshot, has_time: &dyn Fn() -> bool) -> Option<u64> {
    let all = Budget::ALL;
    let policy = Policy {
        together_ms: 0,
        override_halt: true,
    };

    let mut stuck = 0;
    for _ in 0..MAX_PLANNING_ROUNDS {
        has_time().then_some(())?;
        let plan = plan_repairs(drafted, &policy, &all);
        stuck = plan.stuck.values().sum();
        if plan.moves.is_empty() {
            break;
        }

        // Treat every move as completing immediately.
        for planned in &plan.moves {
            let at = drafted
                .groups
                .binary_search_by_key(&planned.group, |g| g.key);
            let Some(group) = at.ok().and_then(|at| drafted.groups.get_mut(at)) else {
                continue;
            };
            complete_move(&mut drafted.disks, group, planned);
        }
    }
    Some(stuck)
}

/// Applies a move as if it had completed, and updates the free space of both disks.
pub(crate) fn complete_move(
    disks: &mut BTreeMap<DiskId, DiskFact>,
    group: &mut GroupFact,
    planned: &PlannedMove,
) {
    let Some(slot) = group.slots.get_mut(usize::from(planned.slot)) else {
        return;
    };

    slot.disk = planned.to;
    slot.arriving = false;
    slot.piece = PieceState::Live;
    slot.sources.clear();

    for (disk, is_source) in [(planned.from, true), (planned.to, false)] {
        if let Some(fact) = disks.get_mut(&disk) {
            for room in [&mut fact.free_bytes, &mut fact.last_bytes] {
                let bytes = group.slot_bytes;
                *room = if is_source {
                    room.saturating_add(bytes)
                } else {
                    room.saturating_sub(bytes)
                };
            }
        }
    }
}

fn diff_layouts(before: &Snapshot, after: &Snapshot, stuck: u64) -> LayoutPreview {
    let mut preview = LayoutPreview {
        stuck,
        ..LayoutPreview::default()
    };
    for disk in before.disks.keys() {
        preview.disks.insert(*disk, DiskChange::default());
    }

    for (old, new) in before.groups.iter().zip(&after.groups) {
        for (from, to) in old.slots.iter().zip(&new.slots) {
            let moves = from.disk != to.disk;
            let bytes = if moves { old.slot_bytes } else { 0 };

            let source = preview.disks.entry(from.disk).or_default();
            source.slots += 1;
            source.bytes_out += bytes;

            let destination = preview.disks.entry(to.disk).or_default();
            destination.draft_slots += 1;
            destination.bytes_in += bytes;

            preview.slots += u64::from(moves);
            preview.bytes += bytes;
        }
    }

    for (disk, change) in preview.disks.iter_mut().filter(|(_, c)| c.draft_slots == 0) {
        let fact = &after.disks[disk];
        change.why_nothing = Some(match fact.state {
            _ if before.groups.is_empty() => "there are no pools",
            DiskState::Down | DiskState::Suspect => "it is not responding",
            DiskState::Up if fact.draining => "it is being drained",
            DiskState::Up if fact.candidate.weight == 0 => "its weight is 0",
            DiskState::Up if fact.free_bytes == 0 => "it is full or does not accept writes",
            DiskState::Up => {
                "its share is less than a placement group, or the zone rule excludes it"
            }
        });
    }
    preview
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repair::tests::healthy_cluster_snapshot;

    #[test]
    fn preview_balances_with_minimal_moves() {
        // Twelve single-copy placement groups, all on two of the three disks.
        let rows: Vec<Vec<u32>> = (0..12).map(|i| vec![1 + i % 2]).collect();
        let rows: Vec<&[u32]> = rows.iter().map(Vec::as_slice).collect();
        let c = healthy_cluster_snapshot(&[1, 1, 1], &rows);

        let even = preview_layout(&c, &Drafted::default());
        let slots = |p: &LayoutPreview| {
            p.disks
                .values()
                .map(|d| (d.slots, d.draft_slots))
                .collect::<Vec<_>>()
        };
        assert!(
            even.slots <= 4 && even.disks[&DiskId(3)].draft_slots >= 3,
            "{even:?}"
        );

        // Disk 3 gets half the weight of the others.
        let weights = BTreeMap::from([(DiskId(3), 1), (DiskId(1), 2), (DiskId(2), 2)]);
        let light = preview_layout(
            &c,
            &Drafted {
                weights,
                ..Drafted::default()
            },
        );
        assert!(
            light.disks[&DiskId(3)].draft_slots < 4,
            "{:?}",
            slots(&light)
        );
        assert_eq!(light.bytes, light.slots * 100);

        let sum = |of: fn(&DiskChange) -> u64| light.disks.values().map(of).sum::<u64>();
        assert_eq!(
            (sum(|d| d.bytes_in), sum(|d| d.bytes_out)),
            (light.bytes, light.bytes)
        );
        assert_eq!(sum(|d| d.draft_slots), 12);
    }

    #[test]
    fn preview_explains_disks_without_slots() {
        let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4], &[&[1, 2, 3]]);
        let why = |c: &Snapshot| {
            preview_layout(c, &Drafted::default()).disks[&DiskId(4)]
                .why_nothing
                .unwrap()
        };
        assert!(why(&c).contains("less than a placement group"));

        c.disks.get_mut(&DiskId(4)).unwrap().free_bytes = 0;
        assert!(why(&c).contains("full"));

        c.disks.get_mut(&DiskId(4)).unwrap().draining = true;
        assert!(why(&c).contains("drained"));

        c.disks.get_mut(&DiskId(4)).unwrap().state = DiskState::Down;
        assert!(why(&c).contains("not responding"));
    }
}
