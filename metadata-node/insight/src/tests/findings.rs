//! Tests of causes, remedies and progress.

use wmall_proto::capacity::{CapacityLevel, CapacityReport};
use wmall_proto::grade::Grade;
use wmall_proto::health::Severity;
use wmall_proto::status::{DiskStatus, Mute, NodeState, NodeStatus};
use wmall_proto::{DiskId, FileId, Incarnation, Pool, PoolId};

use crate::causes::POSSIBLE_CAUSES_BY_FINDING;
use crate::diagnosis::{RootCauseTree, diagnose};
use crate::progress::RedundancyRecovery;
use crate::survey::LeaderHealthReports;
use crate::work::{Activity, EndangeredTally};

fn sample_node_status(number: u32) -> NodeStatus {
    let disk = DiskStatus {
        id: DiskId(number),
        name: "disk-1".into(),
        incarnation: Incarnation([0; 16]),
        weight: 100,
        max_bytes: 1000,
        capacity_bytes: 1000,
        waiting_weight: None,
        used_bytes: 40,
        segment_bytes: 40,
        pieces: 1,
        tickets: 0,
        dirty_groups: 0,
        slots: 6,
        draining: false,
        quarantined: false,
        writable: true,
        failed: false,
        delay_ms: 0,
        fenced_before_ms: 0,
        scrub_late_ms: 0,
    };

    NodeStatus {
        name: format!("data-{number}").parse().unwrap(),
        zone: format!("zone-{number}").parse().unwrap(),
        waiting_zone: None,
        address: ([127, 0, 0, 1], 1).into(),
        release: None,
        state: NodeState::Up,
        maintenance_until_ms: None,
        silent_ms: Some(5000),
        failed_calls: 0,
        returns: 0,
        facts: None,
        disks: vec![disk],
    }
}

/// Four nodes with a `3x` pool, of which data-1 does not respond.
fn survey_with_unresponsive_node(state: NodeState) -> LeaderHealthReports {
    let mut survey = LeaderHealthReports::default();
    let status = &mut survey.status;
    status.nodes = (1..=4).map(sample_node_status).collect();
    status.pools = vec![Pool {
        id: PoolId(1),
        name: "3x".parse().unwrap(),
        scheme: "3x".parse().unwrap(),
        pg_bits: 3,
    }];
    status.nodes[0].state = state;
    status.chunks.warning = 5;
    status.capacity.raw_bytes = 3000;
    survey
}

fn root_cause_trees(survey: &LeaderHealthReports) -> Vec<RootCauseTree> {
    diagnose(survey, &survey.findings(&[]))
}

fn root_cause_codes(survey: &LeaderHealthReports) -> Vec<&'static str> {
    root_cause_trees(survey)
        .iter()
        .map(|tree| tree.root.finding.code)
        .collect()
}

fn remedy_commands_of_first_cause(survey: &LeaderHealthReports) -> Vec<String> {
    root_cause_trees(survey)
        .remove(0)
        .root
        .remedies
        .into_iter()
        .filter_map(|remedy| remedy.command)
        .collect()
}

/// Findings in a cycle would have no root cause, so none of them would be shown.
#[test]
fn causes_have_no_cycle() {
    fn assert_no_cycle_from(path: &[&str]) {
        let rows = POSSIBLE_CAUSES_BY_FINDING
            .iter()
            .filter(|(consequences, _)| consequences.contains(&path[0]));
        for cause in rows.flat_map(|(_, causes)| *causes) {
            assert!(!path.contains(cause), "{path:?}");
            assert_no_cycle_from(&[&[*cause], path].concat());
        }
    }

    POSSIBLE_CAUSES_BY_FINDING
        .iter()
        .flat_map(|(codes, _)| *codes)
        .for_each(|code| assert_no_cycle_from(&[code]));
}

#[test]
fn undrain_is_offered_only_when_it_helps() {
    let restart = "systemctl restart wmall-data-node@data-1";
    let mut survey = survey_with_unresponsive_node(NodeState::Suspect);
    survey.status.nodes[3].disks[0].draining = true;
    assert_eq!(
        remedy_commands_of_first_cause(&survey),
        ["wmall node undrain data-4", restart]
    );

    survey.status.nodes.push(sample_node_status(5));
    assert_eq!(remedy_commands_of_first_cause(&survey), [restart]);

    survey.status.nodes.truncate(3);
    assert_eq!(
        remedy_commands_of_first_cause(&survey),
        [restart, "wmall capacity plan --lose data-1"]
    );
}

#[test]
fn plan_is_offered_when_undrains_leave_too_few_nodes() {
    let restart = "systemctl restart wmall-data-node@data-1";
    let plan = "wmall capacity plan --lose data-1";
    let mut survey = survey_with_unresponsive_node(NodeState::Suspect);
    let mut spare = survey.status.nodes.remove(3).disks.remove(0);
    spare.draining = true;
    survey.status.nodes[1].disks.push(spare);
    assert_eq!(remedy_commands_of_first_cause(&survey), [restart, plan]);

    survey.status.nodes[2].disks[0].draining = true;
    assert_eq!(
        remedy_commands_of_first_cause(&survey),
        ["wmall node undrain data-3", restart, plan]
    );
}

#[test]
fn plan_leaves_out_a_failed_disk() {
    let mut survey = survey_with_unresponsive_node(NodeState::Up);
    survey.status.nodes.truncate(3);
    survey.status.nodes[0].disks[0].failed = true;

    assert_eq!(
        remedy_commands_of_first_cause(&survey)[1],
        "wmall capacity plan --lose data-1/disk-1"
    );
}

#[test]
fn new_leader_shows_a_running_repair() {
    let mut survey = survey_with_unresponsive_node(NodeState::Suspect);
    survey.status.nodes[0].silent_ms = None;
    survey.work.repair_delay_ms = Some(65_000);
    survey.work.down_disks = vec![DiskId(1)];
    let repairing = RedundancyRecovery::Repairing { eta_ms: None };
    assert_eq!(RedundancyRecovery::of(&survey), repairing);

    // Give the node a second disk. Repair of that disk has to wait for the repair delay, unless the
    // disk is quarantined.
    let mut second = survey.status.nodes[0].disks[0].clone();
    second.id = DiskId(99);
    survey.status.nodes[0].disks.push(second);
    assert_ne!(RedundancyRecovery::of(&survey), repairing);

    survey.status.nodes[0].disks[1].quarantined = true;
    assert_eq!(RedundancyRecovery::of(&survey), repairing);
}

#[test]
fn cause_inherits_severity_unless_muted() {
    let mut survey = survey_with_unresponsive_node(NodeState::Down);
    survey.status.capacity.overall_ppm = CapacityReport::NO_ROOM_PPM;
    survey.status.repair.stuck = 6;
    assert_eq!(root_cause_codes(&survey), ["NODES_DOWN"]);
    assert_eq!(
        root_cause_trees(&survey)[0].worst_unmuted_severity(),
        Some(Severity::Error)
    );

    survey.status.mutes.push(Mute {
        code: "NODES_DOWN".into(),
        until_ms: 1,
    });
    assert_eq!(
        root_cause_codes(&survey),
        ["TOO_FEW_NODES", "CHUNKS_DEGRADED", "NODES_DOWN"]
    );
}

#[test]
fn dead_node_hides_no_unrelated_finding() {
    let mut survey = survey_with_unresponsive_node(NodeState::Down);
    survey.status.capacity.level = CapacityLevel::Warning;
    survey.status.capacity.ratio_ppm = 750_000;
    assert_eq!(root_cause_codes(&survey), ["NODES_DOWN"]);

    // A suspect node still counts as capacity. It therefore cannot explain the capacity warning,
    // which is a root cause of its own.
    survey.status.nodes[0].state = NodeState::Suspect;
    survey.status.chunks.lost = 1;
    assert_eq!(
        root_cause_codes(&survey),
        ["CHUNKS_LOST", "NODES_DOWN", "CAPACITY_WARNING"]
    );

    let mut rebuilt = survey_with_unresponsive_node(NodeState::Down);
    rebuilt.status.nodes[0].disks[0].slots = 0;
    assert!(root_cause_codes(&rebuilt).contains(&"CHUNKS_DEGRADED"));

    rebuilt.status.nodes[1].disks[0].failed = true;
    rebuilt.status.repair.moving = 1;
    assert_eq!(root_cause_codes(&rebuilt), ["DISKS_FAILED", "NODES_DOWN"]);
}

#[test]
fn recovery_eta_uses_repair_delay_then_repair_rate() {
    let mut survey = survey_with_unresponsive_node(NodeState::Suspect);
    survey.work.repair_delay_ms = Some(65_000);
    assert_eq!(
        RedundancyRecovery::of(&survey),
        RedundancyRecovery::Waiting {
            starts_in_ms: 60_000
        }
    );

    survey.status.nodes[0].silent_ms = Some(70_000);
    survey.work.missing_bytes = 6000;
    survey.work.activity = [0, 100, 300]
        .map(|repaired| Activity {
            repaired,
            ..Activity::default()
        })
        .into();
    assert_eq!(
        RedundancyRecovery::of(&survey),
        RedundancyRecovery::Repairing {
            eta_ms: Some(30_000)
        }
    );

    survey.status.nodes.pop();
    assert!(matches!(
        RedundancyRecovery::of(&survey),
        RedundancyRecovery::Blocked { .. }
    ));
}

#[test]
fn endangered_segments_merge_into_bounded_runs() {
    let mut tally = EndangeredTally::default();
    for first in [11].into_iter().chain((1..3000).step_by(100)) {
        let name = format!(
            "{}{:020}-{first:020}-{}",
            wmall_archive::Kind::Segment.prefix(),
            first + 9,
            FileId([0; 32])
        );
        let bucket = "chain-0123456789abcdef".parse().unwrap();
        tally.add(Some((bucket, name.parse().unwrap())), 1, Grade::Danger);
    }

    let heights = tally.finish().remove(0).heights;
    assert_eq!(heights[..2], [(1, 20), (101, 110)]);
    assert_eq!(heights[19..], [(1901, 2910)]);
}
