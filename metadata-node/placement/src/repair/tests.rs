mod conditions;
mod properties;

use std::collections::BTreeMap;

use wmall_proto::{NodeName, PgId, PoolId, ZoneName};

use super::*;
use crate::plan::{PlannedMove, Reason, RepairPlan};

const TEST_REPAIR_POLICY: Policy = Policy {
    together_ms: 1000,
    override_halt: false,
};
const TEST_MOVE_BUDGET: Budget = Budget {
    to_disk: 8,
    from_disk: 4,
    ..Budget::ALL
};

fn healthy_disk(n: u32, zone: u32) -> DiskFact {
    let candidate = Candidate {
        disk: DiskId(n),
        node: NodeName::new(format!("data-{n}")).unwrap(),
        zone: ZoneName::new(format!("z{zone}")).unwrap(),
        weight: 100,
    };
    DiskFact {
        candidate,
        state: DiskState::Up,
        draining: false,
        drain_paused: false,
        successor: None,
        free_bytes: 1 << 40,
        last_bytes: 1 << 40,
        down_since_ms: None,
    }
}

fn live_slot(disk: u32) -> SlotFact {
    SlotFact {
        disk: DiskId(disk),
        sources: vec![],
        arriving: false,
        piece: PieceState::Live,
    }
}

/// Builds a cluster with one disk per node and all pieces live. `rows` lists the disk numbers of each replica
/// set.
pub(crate) fn healthy_cluster_snapshot(zones: &[u32], rows: &[&[u32]]) -> Snapshot {
    let disks = zones
        .iter()
        .enumerate()
        .map(|(i, &zone)| healthy_disk(i as u32 + 1, zone));
    let group = |(number, row): (usize, &&[u32])| GroupFact {
        key: (PoolId(1), PgId(number as u32)),
        row_version: 7,
        needed: 1,
        slot_bytes: 100,
        slots: row.iter().map(|&d| live_slot(d)).collect(),
    };

    Snapshot {
        disks: disks.map(|d| (d.candidate.disk, d)).collect(),
        groups: rows.iter().enumerate().map(group).collect(),
        zones: zones.iter().collect::<BTreeSet<_>>().len(),
        now_ms: 1_000_000,
    }
}

/// Sets a disk's state and marks its pieces as suspect.
fn set_disk_state(snapshot: &mut Snapshot, disk: u32, state: DiskState, at_ms: u64) {
    let fact = snapshot.disks.get_mut(&DiskId(disk)).unwrap();
    fact.state = state;
    fact.down_since_ms = (state == DiskState::Down).then_some(at_ms);

    for slot in snapshot.groups.iter_mut().flat_map(|g| &mut g.slots) {
        if slot.disk == DiskId(disk) {
            slot.piece = PieceState::Suspect;
        }
    }
}

/// Applies a plan as the state machine would.
fn apply_repair_plan(snapshot: &mut Snapshot, plan: &RepairPlan) {
    for planned in &plan.moves {
        let group = snapshot
            .groups
            .iter_mut()
            .find(|g| g.key == planned.group)
            .unwrap();
        let slot = &mut group.slots[usize::from(planned.slot)];
        assert_eq!(
            (group.row_version, slot.disk),
            (planned.row_version, planned.from)
        );

        // Keep the piece state, so that an unresponsive source does not count as live.
        let sources = vec![planned.from];
        let piece = slot.piece;
        *slot = SlotFact {
            disk: planned.to,
            sources,
            arriving: true,
            piece,
        };
        group.row_version += 1;
    }
}

/// Completes all moves in flight.
fn complete_moves(snapshot: &mut Snapshot) {
    for slot in snapshot.groups.iter_mut().flat_map(|g| &mut g.slots) {
        if !std::mem::take(&mut slot.sources).is_empty() {
            slot.piece = PieceState::Live;
            slot.arriving = false;
        }
    }
}

fn plan_with_test_settings(snapshot: &Snapshot) -> RepairPlan {
    plan_repairs(snapshot, &TEST_REPAIR_POLICY, &TEST_MOVE_BUDGET)
}

/// Returns each move as (placement group, slot, source disk, destination disk, reason).
fn moves_as_tuples(plan: &RepairPlan) -> Vec<(u32, u8, u32, u32, Reason)> {
    plan.moves
        .iter()
        .map(|m| (m.group.1.0, m.slot, m.from.0, m.to.0, m.reason))
        .collect()
}

#[test]
fn down_disk_is_replaced_and_suspect_disk_waits() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 3, 1], &[&[1, 2, 3], &[1, 2, 4]]);
    set_disk_state(&mut c, 1, DiskState::Suspect, 0);
    assert_eq!(
        plan_with_test_settings(&c),
        RepairPlan::default(),
        "margin 1, so there is a grace"
    );

    set_disk_state(&mut c, 1, DiskState::Down, 5);
    let planned = plan_with_test_settings(&c);
    assert_eq!(
        moves_as_tuples(&planned),
        [(0, 0, 1, 5, Reason::Lost), (1, 0, 1, 5, Reason::Lost)]
    );

    apply_repair_plan(&mut c, &planned);
    assert_eq!(
        plan_with_test_settings(&c),
        RepairPlan::default(),
        "what is on its way is not planned again"
    );

    complete_moves(&mut c);
    assert_eq!(plan_with_test_settings(&c), RepairPlan::default());
}

#[test]
fn margin_zero_skips_grace_and_goes_first() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5], &[&[1, 2, 3], &[1, 2, 4], &[1, 4, 5]]);
    set_disk_state(&mut c, 1, DiskState::Down, 0);
    set_disk_state(&mut c, 2, DiskState::Suspect, 0);
    let tight = Budget {
        to_disk: 1,
        from_disk: 1,
        ..Budget::ALL
    };

    let planned = plan_repairs(&c, &TEST_REPAIR_POLICY, &tight);
    assert_eq!(planned.moves[0].group.1.0, 0, "one piece left");
    assert_eq!(planned.moves[1].group.1.0, 1, "likewise");
    assert!(planned.waiting[&Reason::Lost] > 0, "{planned:?}");

    let all = plan_with_test_settings(&c);
    assert!(
        moves_as_tuples(&all).contains(&(2, 0, 1, 3, Reason::Lost)),
        "{all:?}"
    );
}

/// A placement group that drops to margin zero is repaired immediately, even while many moves are in flight.
#[test]
fn budget_is_reserved_for_groups_at_margin_zero() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4], &[&[1, 2, 3][..]; 6]);
    let budget = Budget {
        to_disk: 4,
        from_disk: 4,
        ..Budget::ALL
    };

    set_disk_state(&mut c, 1, DiskState::Down, 0);
    let first = plan_repairs(&c, &TEST_REPAIR_POLICY, &budget);
    assert_eq!((first.moves.len(), first.waiting[&Reason::Lost]), (3, 3));

    apply_repair_plan(&mut c, &first);
    assert_eq!(
        plan_repairs(&c, &TEST_REPAIR_POLICY, &budget).moves,
        [],
        "they wait for one another"
    );

    set_disk_state(&mut c, 2, DiskState::Suspect, 0);
    let planned = plan_repairs(&c, &TEST_REPAIR_POLICY, &budget);
    assert_eq!(
        moves_as_tuples(&planned),
        [(3, 0, 1, 4, Reason::Lost)],
        "one piece left"
    );
}

/// Disks 5 and 6 are on the same node, and all slots of disk 1 must move to them.
#[test]
fn bytes_in_flight_are_bounded_per_disk_and_link() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5, 5], &[&[1, 2, 3, 4][..]; 24]);
    let other = c.disks[&DiskId(5)].candidate.node.clone();
    c.disks.get_mut(&DiskId(6)).unwrap().candidate.node = other;
    c.disks.get_mut(&DiskId(1)).unwrap().draining = true;
    let to = |c: &Snapshot, disk_bytes: u64, link_bytes: u64| {
        let budget = Budget {
            disk_bytes,
            link_bytes,
            ..Budget::ALL
        };
        let planned = plan_repairs(c, &TEST_REPAIR_POLICY, &budget);
        let mut counts = [5, 6].map(|disk| planned.moves.iter().filter(|m| m.to.0 == disk).count());
        counts.sort_unstable();
        counts
    };

    assert_eq!(to(&c, u64::MAX, u64::MAX), [12, 12]);
    assert_eq!(
        to(&c, 1600, u64::MAX),
        [8, 8],
        "half of it for what can wait"
    );
    assert_eq!(to(&c, u64::MAX, 1600), [4, 4], "the two share a link");
    assert_eq!(
        to(&c, 50, u64::MAX),
        [4, 4],
        "a long slot counts for an eighth"
    );

    let budget = Budget {
        link_bytes: 1600,
        ..Budget::ALL
    };
    let some = plan_repairs(&c, &TEST_REPAIR_POLICY, &budget);
    apply_repair_plan(&mut c, &some);
    assert_eq!(to(&c, u64::MAX, 1600), [0, 0], "what is on its way counts");

    // Slots that were moving to the dead disk go to the other one, regardless of the link budget.
    set_disk_state(&mut c, 6, DiskState::Down, 0);
    let planned = plan_repairs(&c, &TEST_REPAIR_POLICY, &budget);
    let lost = |m: &&PlannedMove| (m.from.0, m.to.0, m.reason) == (6, 5, Reason::Lost);
    assert_eq!(planned.moves.iter().filter(lost).count(), 4, "{planned:?}");
}

#[test]
fn lost_slots_ignore_byte_budgets() {
    let rows = [&[&[1, 2, 3][..]; 8][..], &[&[2, 3, 4][..]; 8][..]].concat();
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5], &rows);
    c.disks.get_mut(&DiskId(4)).unwrap().draining = true;
    let budget = Budget {
        disk_bytes: 400,
        link_bytes: 400,
        ..Budget::ALL
    };

    let drained = plan_repairs(&c, &TEST_REPAIR_POLICY, &budget);
    assert!(!drained.moves.is_empty());

    apply_repair_plan(&mut c, &drained);
    assert!(
        plan_repairs(&c, &TEST_REPAIR_POLICY, &budget)
            .moves
            .is_empty(),
        "the drain has its part"
    );

    set_disk_state(&mut c, 1, DiskState::Down, 0);
    let planned = plan_repairs(&c, &TEST_REPAIR_POLICY, &budget);
    let lost = planned
        .moves
        .iter()
        .filter(|m| m.reason == Reason::Lost)
        .count();
    assert_eq!(
        lost, 12,
        "eight, and four that were on their way there: {planned:?}"
    );
}

#[test]
fn suspected_mass_failure_delays_repair() {
    let rows: &[&[u32]] = &[&[1, 2, 3], &[1, 4, 5], &[2, 3, 4], &[3, 4, 5]];
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5], rows);
    set_disk_state(&mut c, 1, DiskState::Suspect, 0);
    set_disk_state(&mut c, 2, DiskState::Suspect, 0);
    assert_eq!(
        plan_with_test_settings(&c),
        RepairPlan::default(),
        "two of five"
    );

    let now = c.now_ms;
    set_disk_state(&mut c, 1, DiskState::Down, now);
    assert_eq!(
        plan_with_test_settings(&c),
        RepairPlan::default(),
        "one of the two was found down a moment before the other"
    );

    set_disk_state(
        &mut c,
        1,
        DiskState::Down,
        now - TEST_REPAIR_POLICY.together_ms,
    );
    assert!(
        !plan_with_test_settings(&c).moves.is_empty(),
        "two losses, one after the other"
    );

    let mut c = healthy_cluster_snapshot(
        &[1, 2, 3, 4, 5, 6, 7, 8, 9],
        &[&[1, 2, 3], &[4, 5, 6], &[7, 8, 9]],
    );
    set_disk_state(&mut c, 1, DiskState::Suspect, 0);
    set_disk_state(&mut c, 2, DiskState::Suspect, 0);
    assert_eq!(
        plan_with_test_settings(&c).moves.len(),
        1,
        "two of nine, and a group that has one left"
    );
}

/// Two of three shards are needed. Slot 0 was moving from disk 1 to disk 4 when disk 4 died, and then disk 3
/// dies. The shards still on disk 1 are enough to rebuild everything.
#[test]
fn slot_is_rebuilt_from_source_if_target_dies() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5, 6], &[&[4, 2, 3]]);
    let group = &mut c.groups[0];
    group.needed = 2;
    group.slots[0].sources = vec![DiskId(1)];
    group.slots[0].arriving = true;
    set_disk_state(&mut c, 4, DiskState::Down, 0);
    set_disk_state(&mut c, 3, DiskState::Down, 5000);

    let planned = plan_with_test_settings(&c);
    assert!(
        matches!(moves_as_tuples(&planned)[..], [(0, 0, 4, _, Reason::Lost)]),
        "{planned:?}"
    );
    assert_eq!(
        planned.waiting,
        BTreeMap::from([(Reason::Lost, 1)]),
        "one slot of a row at a time"
    );

    set_disk_state(&mut c, 1, DiskState::Down, 10_000);
    assert_eq!(
        plan_with_test_settings(&c),
        RepairPlan::default(),
        "now it can't be read"
    );
}

#[test]
fn unreadable_group_is_not_moved_unless_empty() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5], &[&[1, 2]]);
    set_disk_state(&mut c, 1, DiskState::Down, 0);
    set_disk_state(&mut c, 2, DiskState::Down, 5000);
    assert_eq!(plan_with_test_settings(&c), RepairPlan::default());

    // An empty placement group is moved anyway, because it cannot accept new chunks until its slots have
    // moved.
    c.groups[0].slot_bytes = 0;
    let first = plan_with_test_settings(&c);
    assert_eq!(first.moves.len(), 1, "one of a row at a time");

    apply_repair_plan(&mut c, &first);
    assert_eq!(plan_with_test_settings(&c).moves.len(), 1);
}

#[test]
fn drain_obeys_budget_and_yields_to_lost_slots() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4], &[&[1, 2], &[1, 2], &[1, 2], &[3, 4]]);
    c.disks.get_mut(&DiskId(1)).unwrap().draining = true;
    let budget = Budget {
        to_disk: 9,
        from_disk: 2,
        ..Budget::ALL
    };

    let planned = plan_repairs(&c, &TEST_REPAIR_POLICY, &budget);
    assert_eq!(planned.moves.len(), 2);
    assert_eq!(planned.waiting[&Reason::Drain], 1);
    assert!(
        planned
            .moves
            .iter()
            .all(|m| m.to.0 > 2 && m.reason == Reason::Drain)
    );

    set_disk_state(&mut c, 3, DiskState::Down, 0);
    let planned = plan_repairs(&c, &TEST_REPAIR_POLICY, &budget);
    assert_eq!(planned.moves[0].reason, Reason::Lost, "{planned:?}");
}

#[test]
fn only_lost_slots_break_zone_rule_temporarily() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 3], &[&[1, 2, 3]]);
    c.disks.get_mut(&DiskId(1)).unwrap().draining = true;
    assert_eq!(
        plan_with_test_settings(&c).stuck[&Reason::Drain],
        1,
        "only zone 3 has room, and has its share"
    );

    set_disk_state(&mut c, 1, DiskState::Down, 0);
    let planned = plan_with_test_settings(&c);
    assert_eq!(moves_as_tuples(&planned), [(0, 0, 1, 4, Reason::Lost)]);

    apply_repair_plan(&mut c, &planned);
    complete_moves(&mut c);
    let back = healthy_disk(1, 1);
    c.disks.insert(DiskId(1), back);
    assert_eq!(
        moves_as_tuples(&plan_with_test_settings(&c)),
        [(0, 2, 3, 1, Reason::ZoneRule)]
    );
}

#[test]
fn full_disk_receives_no_slots() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5], &[&[1, 2, 3]]);
    c.disks.get_mut(&DiskId(4)).unwrap().free_bytes = 99;
    c.disks.get_mut(&DiskId(5)).unwrap().free_bytes = 0;

    // Space that is reserved for lost slots is not available to a drain.
    c.disks.get_mut(&DiskId(1)).unwrap().draining = true;
    assert_eq!(plan_with_test_settings(&c).stuck[&Reason::Drain], 1);

    set_disk_state(&mut c, 1, DiskState::Down, 0);
    c.disks.get_mut(&DiskId(4)).unwrap().last_bytes = 99;
    assert_eq!(
        moves_as_tuples(&plan_with_test_settings(&c)),
        [(0, 0, 1, 5, Reason::Lost)]
    );

    c.disks.get_mut(&DiskId(5)).unwrap().last_bytes = 0;
    assert_eq!(plan_with_test_settings(&c).stuck[&Reason::Lost], 1);
}

#[test]
fn only_simultaneous_failures_halt_repair() {
    let rows: Vec<Vec<u32>> = (0..8)
        .map(|i| (0..3).map(|k| (i + 2 * k) % 8 + 1).collect())
        .collect();
    let rows: Vec<&[u32]> = rows.iter().map(Vec::as_slice).collect();
    let mut c = healthy_cluster_snapshot(&[1, 1, 2, 2, 3, 3, 4, 4], &rows);
    for d in [1, 3, 5] {
        set_disk_state(&mut c, d, DiskState::Down, u64::from(d) * 100);
    }

    let planned = plan_with_test_settings(&c);
    assert_eq!(
        (
            planned.halted.as_ref().unwrap().disks.len(),
            planned.moves.len()
        ),
        (3, 0)
    );

    let go_on = Policy {
        override_halt: true,
        ..TEST_REPAIR_POLICY
    };
    assert!(!plan_repairs(&c, &go_on, &TEST_MOVE_BUDGET).moves.is_empty());

    set_disk_state(&mut c, 5, DiskState::Down, 10_000);
    assert!(
        plan_with_test_settings(&c).halted.is_none(),
        "two, and one later"
    );

    let mut zones = healthy_cluster_snapshot(&[1, 1, 2, 2, 3, 3, 4, 4], &rows);
    for d in [1, 2] {
        set_disk_state(&mut zones, d, DiskState::Down, 0);
    }
    assert!(plan_with_test_settings(&zones).halted.is_none(), "one zone");

    // In the round in which the grace period ends, `down_since_ms` is not recorded yet. More disks may follow
    // shortly.
    let mut fresh = healthy_cluster_snapshot(&[1, 1, 2, 2, 3, 3, 4, 4], &rows);
    for d in [1, 3, 5] {
        set_disk_state(&mut fresh, d, DiskState::Down, 0);
        fresh.disks.get_mut(&DiskId(d)).unwrap().down_since_ms = None;
    }
    assert!(plan_with_test_settings(&fresh).halted.is_some());

    let mut one = healthy_cluster_snapshot(&[1, 1, 2, 2, 3, 3, 4, 4], &rows);
    set_disk_state(&mut one, 1, DiskState::Down, 999_500);
    assert_eq!(
        plan_with_test_settings(&one),
        RepairPlan::default(),
        "others may follow within a second"
    );

    one.now_ms += 1000;
    assert!(!plan_with_test_settings(&one).moves.is_empty());
}

#[test]
fn new_disk_gets_its_share_with_minimal_moves() {
    let rows: Vec<Vec<u32>> = (0..60)
        .map(|i| (0..3).map(|k| (i + k) % 5 + 1).collect())
        .collect();
    let rows: Vec<&[u32]> = rows.iter().map(Vec::as_slice).collect();
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5], &rows);
    assert_eq!(plan_with_test_settings(&c), RepairPlan::default(), "even");

    c.disks.insert(DiskId(6), healthy_disk(6, 6));
    c.zones = 6;
    let mut count = 0;
    for _ in 0..100 {
        let planned = plan_with_test_settings(&c);
        if planned.moves.is_empty() {
            break;
        }
        assert!(
            planned.moves.iter().all(|m| m.to == DiskId(6)),
            "{planned:?}"
        );
        count += planned.moves.len();
        apply_repair_plan(&mut c, &planned);
        complete_moves(&mut c);
    }

    // The new disk's fair share is 30 of the 180 slots.
    assert!((28..=30).contains(&count), "{count}");
}

/// A slot that has the maximum number of sources can only move back to one of them.
#[test]
fn slot_with_max_sources_can_only_move_back() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 5, 6, 7, 8], &[&[1, 2, 3]]);
    let slot = &mut c.groups[0].slots[0];
    slot.arriving = true;
    slot.sources = (5..9).map(DiskId).collect();
    set_disk_state(&mut c, 1, DiskState::Down, 0);

    assert!(
        matches!(
            moves_as_tuples(&plan_with_test_settings(&c))[..],
            [(0, 0, 1, 5..9, Reason::Lost)]
        ),
        "{:?}",
        plan_with_test_settings(&c)
    );

    for disk in 5..9 {
        c.disks.get_mut(&DiskId(disk)).unwrap().last_bytes = 0;
    }
    let planned = plan_with_test_settings(&c);
    assert_eq!(
        (moves_as_tuples(&planned), planned.stuck),
        (vec![], BTreeMap::from([(Reason::Lost, 1)]))
    );

    c.groups[0].slots[0].sources.pop();
    assert_eq!(
        moves_as_tuples(&plan_with_test_settings(&c)),
        [(0, 0, 1, 4, Reason::Lost)]
    );
}

/// A disk that just went down may come back, or others may follow. Until that is known, its share is not
/// redistributed.
#[test]
fn newly_down_disk_delays_rebalancing() {
    let rows: Vec<Vec<u32>> = (0..40).map(|i| vec![i % 4 + 1, (i + 1) % 4 + 1]).collect();
    let rows: Vec<&[u32]> = rows.iter().map(Vec::as_slice).collect();
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4], &rows);
    for disk in [2, 3] {
        c.disks.get_mut(&DiskId(disk)).unwrap().candidate.weight = 300;
    }
    run_until_settled(&mut c);

    let now = c.now_ms;
    set_disk_state(&mut c, 4, DiskState::Down, now - 1);
    assert_eq!(plan_with_test_settings(&c), RepairPlan::default());

    // Rebalancing is not delayed if the disk's down time lies in the future, as recorded by a
    // leader whose clock was ahead.
    let ahead = Some(now + 3_600_000);
    c.disks.get_mut(&DiskId(4)).unwrap().down_since_ms = ahead;
    assert!(!plan_with_test_settings(&c).moves.is_empty());

    c.disks.get_mut(&DiskId(4)).unwrap().down_since_ms = Some(now - 1);
    c.now_ms += TEST_REPAIR_POLICY.together_ms;
    let planned = plan_with_test_settings(&c);
    assert!(!planned.moves.is_empty() && planned.moves.iter().all(|m| m.reason == Reason::Lost));
}

#[test]
fn zero_weight_disk_loses_all_slots() {
    let mut c = healthy_cluster_snapshot(
        &[1, 2, 3, 4],
        &[&[1, 2], &[2, 1], &[1, 3], &[4, 1], &[3, 4]],
    );
    c.disks.get_mut(&DiskId(1)).unwrap().candidate.weight = 0;

    for _ in 0..10 {
        let planned = plan_with_test_settings(&c);
        apply_repair_plan(&mut c, &planned);
        complete_moves(&mut c);
    }

    assert!(
        c.groups
            .iter()
            .all(|g| g.slots.iter().all(|s| s.disk != DiskId(1))),
        "{:?}",
        c.groups
    );
}

/// Plans and completes moves until none are left, and returns their number.
fn run_until_settled(snapshot: &mut Snapshot) -> usize {
    let mut count = 0;
    for _ in 0..1000 {
        let planned = plan_with_test_settings(snapshot);
        if planned.moves.is_empty() {
            return count;
        }

        count += planned.moves.len();
        apply_repair_plan(snapshot, &planned);
        complete_moves(snapshot);
    }
    panic!("plans do not come to an end");
}

#[test]
fn paused_drain_neither_moves_nor_receives_slots() {
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4], &[&[1, 2, 3]]);
    let first = c.disks.get_mut(&DiskId(1)).unwrap();
    first.draining = true;
    first.drain_paused = true;
    assert_eq!(moves_as_tuples(&plan_with_test_settings(&c)), []);

    // A disk with a paused drain does not receive lost slots either.
    set_disk_state(&mut c, 2, DiskState::Down, 0);
    assert_eq!(
        moves_as_tuples(&plan_with_test_settings(&c)),
        [(0, 1, 2, 4, Reason::Lost)]
    );

    c.disks.get_mut(&DiskId(1)).unwrap().drain_paused = false;
    set_disk_state(&mut c, 2, DiskState::Up, 0);
    complete_moves(&mut c);
    assert_eq!(
        moves_as_tuples(&plan_with_test_settings(&c)),
        [(0, 0, 1, 4, Reason::Drain)]
    );
}

/// A move to a successor may wait indefinitely for an unavailable piece. That must not block rebalancing of
/// the other disks.
#[test]
fn stalled_move_does_not_block_rebalancing() {
    let rows = [&[&[1, 2][..]][..], &[&[3, 2][..]; 30][..]].concat();
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 3], &rows);
    let first = c.disks.get_mut(&DiskId(1)).unwrap();
    first.draining = true;
    first.successor = Some(DiskId(4));
    c.groups[0].slots[1].sources = vec![DiskId(4)];

    let planned = plan_with_test_settings(&c);
    assert_eq!(
        planned.waiting,
        BTreeMap::from([(Reason::Drain, 1)]),
        "disk 4 has the other slot's pieces yet"
    );
    assert!(
        !planned.moves.is_empty() && planned.moves.iter().all(|m| m.reason == Reason::Balance),
        "{planned:?}"
    );

    c.groups[0].slots[1].arriving = true;
    assert_eq!(
        plan_with_test_settings(&c).moves,
        [],
        "that ends what is waited for"
    );
}

#[test]
fn rebalancing_skips_paused_drain() {
    let rows: Vec<Vec<u32>> = (0..30)
        .map(|i| vec![1 + i % 3, 1 + (i + 1) % 3, 4])
        .collect();
    let rows: Vec<&[u32]> = rows.iter().map(Vec::as_slice).collect();
    let mut c = healthy_cluster_snapshot(&[1, 1, 1, 1, 1], &rows);
    let first = c.disks.get_mut(&DiskId(1)).unwrap();
    first.draining = true;
    first.drain_paused = true;

    for _ in 0..50 {
        let planned = plan_with_test_settings(&c);
        assert!(
            planned
                .moves
                .iter()
                .all(|m| m.from != DiskId(1) && m.to != DiskId(1)),
            "{planned:?}"
        );
        if planned.moves.is_empty() {
            return;
        }
        apply_repair_plan(&mut c, &planned);
        complete_moves(&mut c);
    }
    panic!("balance does not end");
}

#[test]
fn successor_gets_slots_if_zone_rule_allows() {
    // Disk 4 is an ordinary candidate. Disk 5 is the successor, and is in the same zone as disk 2.
    let mut c = healthy_cluster_snapshot(&[1, 2, 3, 4, 2], &[&[1, 3, 4], &[1, 2, 3]]);
    let first = c.disks.get_mut(&DiskId(1)).unwrap();
    first.draining = true;
    first.successor = Some(DiskId(5));

    let planned = moves_as_tuples(&plan_with_test_settings(&c));
    assert!(
        planned.contains(&(0, 0, 1, 5, Reason::Drain)),
        "{planned:?}"
    );
    assert!(
        planned.contains(&(1, 0, 1, 4, Reason::Drain)),
        "zone 2 has its piece of the second row: {planned:?}"
    );

    // If the successor has no budget left, the move waits for it.
    let full = Budget {
        to_disk: 0,
        from_disk: 4,
        ..Budget::ALL
    };
    let plan = plan_repairs(&c, &TEST_REPAIR_POLICY, &full);
    assert_eq!((plan.moves.len(), plan.waiting[&Reason::Drain]), (0, 2));
}

#[test]
fn wider_group_goes_first_at_equal_margin() {
    // Both have margin 1: five shards are live where four are needed, and two copies where one is needed.
    let mut c = healthy_cluster_snapshot(
        &[1, 2, 3, 4, 5, 6, 7, 8],
        &[&[1, 2, 3], &[1, 2, 3, 4, 5, 6]],
    );
    c.groups[1].needed = 4;
    set_disk_state(&mut c, 1, DiskState::Down, 0);

    let planned = moves_as_tuples(&plan_with_test_settings(&c));
    assert_eq!(
        planned.iter().map(|m| m.0).collect::<Vec<_>>(),
        [1, 0],
        "{planned:?}"
    );
}
