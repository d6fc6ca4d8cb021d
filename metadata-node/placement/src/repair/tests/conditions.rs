//! Tests of the moves that the leader's conditions ask for.

use super::*;

const FIRST_GROUP: PgKey = (PoolId(1), PgId(0));

fn plan_under(snapshot: &Snapshot, conditions: &Conditions) -> RepairPlan {
    let budget = Budget {
        to_disk: 1,
        ..TEST_MOVE_BUDGET
    };
    plan_moves(snapshot, conditions, &TEST_REPAIR_POLICY, &budget)
}

/// Returns nine nodes with 20 groups of `rs:4+2`, of which the first of three zones went down at 500 ms.
fn coded_cluster_without_a_zone() -> Snapshot {
    let rows =
        Vec::from_iter((0..20).map(|n| [0, 1, 3, 4, 6, 7].map(|k| k / 3 * 3 + (k + n) % 3 + 1)));
    let rows = Vec::from_iter(rows.iter().map(|row| &row[..]));
    let mut snapshot = healthy_cluster_snapshot(&[1, 1, 1, 2, 2, 2, 3, 3, 3], &rows);

    snapshot
        .groups
        .iter_mut()
        .for_each(|group| group.needed = 4);
    (1..=3).for_each(|disk| set_disk_state(&mut snapshot, disk, DiskState::Down, 500));
    snapshot
}

#[test]
fn writes_resume_during_a_halt_whatever_the_budget() {
    let mut snapshot = coded_cluster_without_a_zone();
    let conditions = Conditions {
        unwritable: snapshot.groups.iter().map(|group| group.key).collect(),
        ..Conditions::default()
    };

    let plan = plan_under(&snapshot, &conditions);
    assert!(plan.halted.is_some());
    apply_repair_plan(&mut snapshot, &plan);
    for group in &snapshot.groups {
        let up = BTreeSet::from_iter(
            group
                .slots
                .iter()
                .map(|slot| slot.disk.0)
                .filter(|disk| *disk > 3),
        );
        assert_eq!(up.len(), 5);
    }

    assert_eq!(plan_under(&snapshot, &Conditions::default()).moves, []);
}

#[test]
fn nothing_moves_if_too_few_nodes_are_left_for_a_quorum() {
    let mut snapshot = coded_cluster_without_a_zone();
    (4..=5).for_each(|disk| set_disk_state(&mut snapshot, disk, DiskState::Down, 500));
    let conditions = Conditions {
        unwritable: [FIRST_GROUP].into(),
        ..Conditions::default()
    };

    assert_eq!(plan_under(&snapshot, &conditions).moves, []);
}

#[test]
fn decision_covers_only_the_disks_that_were_down_before() {
    let snapshot = coded_cluster_without_a_zone();
    let is_halted = |given_up_before_ms| {
        let conditions = Conditions {
            given_up_before_ms,
            ..Conditions::default()
        };
        plan_under(&snapshot, &conditions).moves.is_empty()
    };

    assert_eq!([0, 500, 501].map(is_halted), [true, true, false]);
}

#[test]
fn stalled_disk_is_replaced_unless_many_are_stalled() {
    let mut snapshot =
        healthy_cluster_snapshot(&[1, 2, 3, 3, 3, 1, 2, 2], &[&[1, 2, 3], &[6, 7, 3]]);
    let mut conditions = Conditions::default();
    conditions.stalled.insert(DiskId(3), [FIRST_GROUP].into());
    conditions.stalled.insert(DiskId(4), [].into());
    snapshot.groups[0].slots[2].piece = PieceState::Missing;

    let moves = moves_as_tuples(&plan_under(&snapshot, &conditions));
    assert_eq!(moves, [(0, 2, 3, 5, Reason::Lost)]);

    conditions.stalled.insert(DiskId(8), [].into());
    let moves = plan_under(&snapshot, &conditions).moves;
    assert!(moves.iter().all(|one| one.reason != Reason::Lost));
}

#[test]
fn drain_does_not_wait_for_an_unresponsive_disk() {
    let mut snapshot = healthy_cluster_snapshot(&[1, 2, 3, 3], &[&[1, 2, 3]]);
    set_disk_state(&mut snapshot, 3, DiskState::Suspect, 0);
    assert_eq!(plan_with_test_settings(&snapshot).moves, []);

    snapshot.disks.get_mut(&DiskId(3)).unwrap().draining = true;
    assert_eq!(
        moves_as_tuples(&plan_with_test_settings(&snapshot)),
        [(0, 2, 3, 4, Reason::Drain)]
    );
}
