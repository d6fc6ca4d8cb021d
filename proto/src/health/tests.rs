use super::spans::{format_signed_duration, span};
use super::*;
use crate::capacity::{CapacityLevel, CapacityReport, Crossing, Forecast, Loss, PeerAdvice};
use crate::grade::GradeCounts;
use crate::ids::{DiskId, Incarnation};
use crate::release::Release;
use crate::status::{
    BackupStatus, ClockStatus, CloneStatus, DiskStatus, MemberStatus, Mute, NodeState, NodeStatus,
    ProcessFacts, RefusingPool, WriteStatus,
};
use crate::volume::{VolumeRoom, VolumeStatus, VolumeUse};

const NOW_MS: u64 = 1_700_000_000_000;
const HEALTHY_PROCESS_FACTS: ProcessFacts = ProcessFacts {
    certificate_ms: 250,
    certificate_life_ms: 1000,
    small_buffers: true,
    changed_settings: 0,
};

/// Returns a status that passes every check, with many values right at their thresholds.
fn healthy_status() -> ClusterStatus {
    ClusterStatus {
        cluster: "c".into(),
        feature_level: Release::own().newest_level,
        chunks: GradeCounts {
            stable: 10,
            ..GradeCounts::default()
        },
        files: 1,
        chunk_bytes: 1,
        redundant_bytes: 3,
        capacity: CapacityReport {
            ratio_ppm: 1,
            overall_ppm: 1,
            held_ppm: 1,
            fullest_ppm: 1,
            needed_bytes: 3,
            total_bytes: 100,
            raw_bytes: 100,
            ..CapacityReport::default()
        },
        now_ms: NOW_MS,
        clocks: vec![
            clock_status_with_skew(10_000),
            clock_status_with_skew(-10_000),
        ],
        writes: WriteStatus {
            fenced_before_ms: NOW_MS,
            ..WriteStatus::default()
        },
        members: vec![
            metadata_node_status("metadata-1", 0),
            metadata_node_status("metadata-2", MEMBER_SILENT_MS),
        ],
        nodes: vec![
            data_node_status("data-1", 7001),
            data_node_status("data-2", 7002),
        ],
        index: 1,
        ..ClusterStatus::default()
    }
}

fn metadata_node_status(name: &str, silent_ms: u64) -> MemberStatus {
    let backup = BackupStatus {
        every_ms: 1000,
        age_ms: 2000,
        failed: None,
        damaged: None,
    };
    MemberStatus {
        id: 1,
        name: name.into(),
        address: "127.0.0.1:1".into(),
        leader: silent_ms == 0,
        matched: Some(7),
        behind: Some(MEMBER_BEHIND),
        silent_ms,
        backup: Some(backup),
        release: Some(Release::own()),
        facts: Some(HEALTHY_PROCESS_FACTS),
    }
}

fn data_node_status(name: &str, port: u16) -> NodeStatus {
    let disk = DiskStatus {
        id: DiskId(1),
        name: "disk-1".into(),
        incarnation: Incarnation([0; 16]),
        weight: 100,
        max_bytes: 1,
        capacity_bytes: 1,
        waiting_weight: None,
        used_bytes: 0,
        segment_bytes: 0,
        pieces: 0,
        tickets: 0,
        dirty_groups: 0,
        slots: 0,
        draining: false,
        quarantined: false,
        writable: true,
        failed: false,
        delay_ms: SLOW_DISK_MS - 1,
        fenced_before_ms: NOW_MS,
        scrub_late_ms: 0,
    };

    NodeStatus {
        name: name.parse().unwrap(),
        zone: "z".parse().unwrap(),
        waiting_zone: None,
        address: ([127, 0, 0, 1], port).into(),
        state: NodeState::Up,
        maintenance_until_ms: None,
        silent_ms: Some(1000),
        failed_calls: UNREACHABLE_CALLS - 1,
        release: Some(Release::own()),
        returns: FLAPPING_RETURNS - 1,
        facts: Some(HEALTHY_PROCESS_FACTS),
        disks: vec![disk],
    }
}

fn clock_status_with_skew(off_ms: i64) -> ClockStatus {
    ClockStatus {
        name: "data-1".parse().unwrap(),
        off_ms,
    }
}

fn forecast_of_warning_in_days(days: u64) -> Forecast {
    let at = Some(NOW_MS + days * 86_400_000);
    let crossing = Crossing {
        ratio_ppm: CapacityLevel::WARNING_PPM,
        reached: false,
        p50_ms: at,
        p90_ms: at,
    };
    let peers = PeerAdvice {
        peer_bytes: 1,
        now: None,
        in_90_days: None,
    };
    let crossings = vec![crossing];
    let growth = 1;
    Forecast {
        samples: 2,
        span_ms: 1,
        growth_per_day: growth,
        growth_per_day_p90: growth,
        crossings,
        peers,
    }
}

fn second_member_backup_mut(status: &mut ClusterStatus) -> &mut BackupStatus {
    status.members[1].backup.as_mut().unwrap()
}

/// Returns a volume with 40 MiB free and a minimum of 256 MiB.
fn volume_low_on_space(holds: VolumeUse) -> VolumeStatus {
    let room = VolumeRoom {
        free_bytes: 40 << 20,
        bound_bytes: 256 << 20,
    };
    VolumeStatus {
        member: "metadata-2".into(),
        holds,
        room,
    }
}

type StatusChange = fn(&mut ClusterStatus);

/// For each check: its code, a change that makes it fail, and the expected finding text.
const FAILURE_CASES: &[(&str, StatusChange, &str)] = &[
    (
        "CHUNKS_LOST",
        |s| s.chunks.lost = 1,
        "1 chunks are lost: too few of their pieces remain",
    ),
    (
        "CHUNKS_UNAVAILABLE",
        |s| s.chunks.unavailable = 2,
        "2 chunks cannot be read until their disks come back",
    ),
    (
        "CHUNKS_IN_DANGER",
        |s| s.chunks.danger = 3,
        "3 chunks may be lost if one more disk fails",
    ),
    (
        "CHUNKS_DEGRADED",
        |s| s.chunks.warning = 4,
        "4 chunks have reduced redundancy",
    ),
    (
        "WRITES_REFUSED",
        |s| {
            let refusing = |pool: &str| RefusingPool {
                pool: pool.parse().unwrap(),
                refusing: 3,
                groups: 64,
            };
            s.writes.refusing = vec![refusing("a"), refusing("b")];
        },
        "writes fail in 3 of 64 placement groups of pool a, 3 of 64 placement groups of pool b: too few disks are writable",
    ),
    (
        "WRITES_FENCED",
        |s| s.writes.fenced_before_ms = NOW_MS + 3_600_000,
        "the upload fence is 60 min ahead of the cluster clock, so every upload is rejected",
    ),
    (
        "WRITES_FENCED",
        |s| s.nodes[1].disks[0].fenced_before_ms = NOW_MS + 365 * 86_400_000,
        "disks that reject every upload because their upload fence is ahead of the cluster clock: data-2/disk-1 by 365 d",
    ),
    (
        "WRITES_WAIT",
        |s| s.writes.waiting_ms = Some(WRITES_WAIT_MS + 1000),
        "commits have been blocked for 11 s after a metadata restore",
    ),
    (
        "NODES_IN_MAINTENANCE",
        |s| s.nodes[0].maintenance_until_ms = Some(NOW_MS + 1),
        "nodes in maintenance: data-1",
    ),
    (
        "NODES_DOWN",
        |s| s.nodes[1].state = NodeState::Suspect,
        "1 of 2 data nodes are not responding: data-2",
    ),
    (
        "NODE_UNREACHABLE",
        |s| s.nodes[1].failed_calls = UNREACHABLE_CALLS,
        "nodes that send heartbeats but are unreachable from the leader: data-2 at 127.0.0.1:7002 (3 calls failed)",
    ),
    (
        "NODE_FLAPPING",
        |s| s.nodes[1].returns = FLAPPING_RETURNS,
        "nodes that repeatedly became unresponsive in the last hour: data-2 (5 times)",
    ),
    (
        "SCRUB_OVERDUE",
        |s| s.nodes[0].disks[0].scrub_late_ms = 180_000,
        "scrubs are overdue: data-1/disk-1 by 3 min",
    ),
    (
        "BACKUP_UNVERIFIED",
        |s| second_member_backup_mut(s).damaged = Some("a.snap: its hash is another".into()),
        "damaged metadata backups: metadata-2: a.snap: its hash is another",
    ),
    (
        "VERSION_SKEW",
        |s| s.nodes[0].release.as_mut().unwrap().version = "0.0.9".into(),
        concat!(
            "mixed releases are running: 1 process on 0.0.9, 3 processes on ",
            env!("CARGO_PKG_VERSION")
        ),
    ),
    (
        "VERSION_SKEW",
        |s| s.feature_level = 1,
        "the upgrade is not finalized: all storage nodes support feature level 9, but the cluster is at level 1",
    ),
    (
        "CERTIFICATE_ENDS",
        |s| s.members[0].facts.as_mut().unwrap().certificate_ms = 249,
        "certificates were not renewed: metadata-1 expires in 0 s",
    ),
    (
        "BUFFERS_SMALL",
        |s| s.nodes[0].address = "storage-1:7500".parse().unwrap(),
        "UDP buffers are too small on: data-1",
    ),
    (
        "SETTINGS_CHANGED",
        |s| s.nodes[1].facts.as_mut().unwrap().changed_settings = 2,
        "settings that differ from the configuration file: 2 on data-2",
    ),
    (
        "DISKS_FAILED",
        |s| s.nodes[0].disks[0].failed = true,
        "failed disks: data-1/disk-1",
    ),
    (
        "DISKS_READ_ONLY",
        |s| s.nodes[0].disks[0].writable = false,
        "disks that are full and reject writes: data-1/disk-1",
    ),
    (
        "DISK_SLOW",
        |s| s.nodes[0].disks[0].delay_ms = 20_000,
        "slow disks: data-1/disk-1 (20000 ms)",
    ),
    (
        "DISKS_QUARANTINED",
        |s| s.nodes[0].disks[0].quarantined = true,
        "disks quarantined for failing storage challenges: data-1/disk-1",
    ),
    (
        "NODE_CLONED",
        |s| {
            let at = |port| ([127, 0, 0, 1], port).into();
            let name = "data-1".parse().unwrap();
            let clone = CloneStatus {
                name,
                address: at(1),
                refused: Some(at(2)),
                seen_ms: 0,
            };
            s.clones = vec![
                clone.clone(),
                CloneStatus {
                    refused: None,
                    ..clone
                },
            ];
        },
        "a second process named data-1 at 127.0.0.1:2 was rejected while the node ran at 127.0.0.1:1; a second process named data-1 was replaced by the one at 127.0.0.1:1",
    ),
    ("JOBS_PAUSED", |s| s.jobs_paused = 1, "1 jobs are paused"),
    ("REPAIR_HALTED", |s| s.repair.halted = Some("x".into()), "x"),
    (
        "REPAIR_STUCK",
        |s| s.repair.stuck = 1,
        "1 slots need to move, but no disk can take them",
    ),
    (
        "DELETION_HELD",
        |s| s.deletion_held = true,
        "deletion is suspended because the metadata was restored",
    ),
    (
        "CAPACITY_WARNING",
        |s| set_capacity(s, CapacityLevel::Warning, 700_000),
        "cluster fullness (completeness ratio) is 0.70",
    ),
    (
        "CAPACITY_DANGER",
        |s| set_capacity(s, CapacityLevel::Danger, 850_000),
        "cluster fullness (completeness ratio) is 0.85",
    ),
    (
        "CAPACITY_FULL",
        |s| set_capacity(s, CapacityLevel::WritesStopped, 900_000),
        "cluster fullness (completeness ratio) is 0.90",
    ),
    (
        "CAPACITY_FULL",
        |s| set_capacity(s, CapacityLevel::LedgerStopped, 950_000),
        "cluster fullness (completeness ratio) is 0.95",
    ),
    (
        "CAPACITY_SOON",
        |s| s.forecast = Some(forecast_of_warning_in_days(SOON_DAYS - 1)),
        "cluster fullness (completeness ratio) may reach 0.70 in 29 days",
    ),
    (
        "CAPACITY_AFTER_LOSS",
        |s| {
            s.capacity.without_largest_node = Some(Loss {
                name: "data-2".into(),
                ratio_ppm: 900_000,
            })
        },
        "losing data-2 would stop writes: cluster fullness (completeness ratio) would be 0.90",
    ),
    (
        "MEMBERS_SILENT",
        |s| s.members[1].silent_ms = 7_400_000,
        "metadata nodes not responding to the leader: metadata-2 for 2 h",
    ),
    (
        "MEMBERS_BEHIND",
        |s| s.members[1].behind = Some(MEMBER_BEHIND + 1),
        "metadata nodes lagging behind the leader: metadata-2 by 2001 entries",
    ),
    (
        "BACKUP_FAILED",
        |s| {
            second_member_backup_mut(s).failed =
                Some("No space left on device (os error 28)".into())
        },
        "metadata backups are failing: metadata-2: No space left on device (os error 28)",
    ),
    (
        "BACKUP_STALE",
        |s| second_member_backup_mut(s).age_ms = 200_000,
        "no recent metadata backup: metadata-2 for 3 min",
    ),
    (
        "METADATA_FULL",
        |s| s.metadata_full = Some("metadata-1 and metadata-2 have too little room".into()),
        "metadata-1 and metadata-2 have too little room; writes that grow the metadata are rejected until space is freed",
    ),
    (
        "METADATA_VOLUME_LOW",
        |s| s.volumes = vec![volume_low_on_space(VolumeUse::Metadata)],
        "low disk space: metadata-2 has 40 MiB free (minimum 256 MiB)",
    ),
    (
        "BACKUP_VOLUME_LOW",
        |s| s.volumes = vec![volume_low_on_space(VolumeUse::Backup)],
        "low disk space: metadata-2 has 40 MiB free (minimum 256 MiB)",
    ),
    (
        "LAYOUT_WAITING",
        |s| {
            s.nodes[0].waiting_zone = Some("z9".parse().unwrap());
            s.nodes[0].disks[0].waiting_weight = Some(1_000_000);
        },
        "layout changes await approval: data-1 requests zone z9; data-1/disk-1 has weight 100 and requests 1000000",
    ),
    (
        "CLOCK_SKEW",
        |s| s.clocks.push(clock_status_with_skew(34_560_000_000)),
        "clocks are off: data-1 by +400 d",
    ),
    (
        "CLOCK_SKEW",
        |s| s.clocks.push(clock_status_with_skew(-10_001)),
        "clocks are off: data-1 by -10 s",
    ),
    (
        "CLOCK_SKEW",
        |s| s.clock_behind_ms = 3_600_001,
        "clocks are off: the cluster clock by -60 min (it catches up by one second per second)",
    ),
    (
        "CLOCK_SKEW",
        |s| s.clock_ahead_ms = 3_600_001,
        "clocks are off: the cluster clock by +60 min (it is paused until the nodes' clocks catch up)",
    ),
];

fn set_capacity(status: &mut ClusterStatus, level: CapacityLevel, ppm: u64) {
    status.capacity.level = level;
    status.capacity.ratio_ppm = ppm;
    status.capacity.overall_ppm = ppm;
}

#[test]
fn each_check_reports_its_finding() {
    for (code, breaks, what) in FAILURE_CASES {
        let mut status = healthy_status();
        assert_eq!(health(&status), [], "a healthy cluster");

        breaks(&mut status);
        let row = TABLE.iter().find(|row| row.code == *code).unwrap();
        let severity = row.severity;
        let advice = row.advice;
        let expected = Finding {
            code,
            severity,
            what: what.to_string(),
            advice,
            muted: false,
        };
        assert_eq!(health(&status), [expected]);
    }

    for code in CODES {
        assert!(
            FAILURE_CASES.iter().any(|(of, _, _)| *of == code),
            "nothing breaks {code}"
        );
    }
}

#[test]
fn disk_is_slow_relative_to_the_median() {
    let mut status = healthy_status();
    status.nodes.push(data_node_status("data-3", 7003));
    let findings_for = |status: &mut ClusterStatus, delays: [u64; 3]| {
        status
            .nodes
            .iter_mut()
            .zip(delays)
            .for_each(|(node, delay)| node.disks[0].delay_ms = delay);
        health(status)
            .into_iter()
            .map(|finding| finding.what)
            .collect::<Vec<_>>()
    };

    assert_eq!(
        findings_for(&mut status, [150, 30, 20]),
        [""; 0],
        "five times as long"
    );
    assert_eq!(
        findings_for(&mut status, [151, 30, 20]),
        ["slow disks: data-1/disk-1 (151 ms, median 30 ms)"]
    );
    assert_eq!(
        findings_for(&mut status, [100, 1, 1]),
        [""; 0],
        "disks of two kinds"
    );
    assert_eq!(
        findings_for(&mut status, [101, 1, 1]),
        ["slow disks: data-1/disk-1 (101 ms, median 1 ms)"]
    );
    assert_eq!(
        findings_for(&mut status, [1999, 0, 1]),
        [""; 0],
        "of one nothing is known, and two don't tell"
    );
}

#[test]
fn unknown_or_stale_values_raise_no_findings() {
    let mut status = healthy_status();
    // A full, slow disk on a node that this leader has not seen yet, and then on a node that is down.
    status.nodes[0].silent_ms = None;
    status.nodes[0].disks[0].writable = false;
    status.nodes[0].disks[0].delay_ms = 90_000;
    assert_eq!(health(&status), []);

    status.nodes[0].silent_ms = Some(9000);
    status.nodes[0].state = NodeState::Down;
    status.nodes[0].failed_calls = 9;
    let codes = |status: &ClusterStatus| health(status).iter().map(|f| f.code).collect::<Vec<_>>();
    assert_eq!(codes(&status), ["NODES_DOWN"]);

    status.members[1].backup = None;
    status.members[1].behind = None;
    status.writes.waiting_ms = Some(WRITES_WAIT_MS);
    assert_eq!(codes(&status), ["NODES_DOWN"]);
}

#[test]
fn findings_sort_by_severity_with_muted_last() {
    let mut all = healthy_status();
    for (code, breaks, _) in FAILURE_CASES {
        // Leave out the capacity checks, which cannot all fail at once. The cluster has only one
        // capacity level at a time, and the forecast is reported only at the lowest level.
        if !code.starts_with("CAPACITY") {
            breaks(&mut all);
        }
    }

    let found = health(&all);
    let rank = |f: &Finding| std::cmp::Reverse(f.severity);
    assert!(
        found.len() > 20 && found.is_sorted_by_key(rank),
        "{found:?}"
    );
    assert_eq!(worst(&found), Some(Severity::Error));

    let errors = found.iter().filter(|f| f.severity == Severity::Error);
    all.mutes = errors
        .map(|f| Mute {
            code: f.code.into(),
            until_ms: 1,
        })
        .collect();
    let muted = health(&all);
    assert_eq!(
        (muted.len(), worst(&muted)),
        (found.len(), Some(Severity::Warning)),
        "shown, not counted"
    );
    assert!(!muted[0].muted && muted[found.len() - 1].muted);
}

#[test]
fn durations_use_a_single_unit() {
    let spans = [0, 119_999, 120_000, 7_199_999, 7_200_000, 172_800_000].map(span);
    assert_eq!(spans, ["0 s", "119 s", "2 min", "119 min", "2 h", "2 d"]);
    assert_eq!(
        [-11_000, 300_000, -10_800_000].map(format_signed_duration),
        ["-11 s", "+5 min", "-3 h"]
    );
}

/// Renders the table as it appears in docs/health.md.
fn health_checks_as_markdown() -> String {
    let severity = |row: &Promise| match row.severity {
        Severity::Warning => "warning",
        Severity::Error => "error",
    };
    let row = |row: &Promise| {
        format!(
            "| `{}` | {} | {} | {} |\n",
            row.code,
            severity(row),
            row.promise,
            row.known_by
        )
    };

    let head = "| code | severity | check | how a failure is detected |\n|---|---|---|---|\n";
    head.to_string() + &TABLE.iter().map(row).collect::<String>()
}

#[test]
fn docs_match_checks_and_thresholds() {
    let docs = include_str!("../../../docs/health.md");
    let table = health_checks_as_markdown();
    assert!(
        docs.contains(&table),
        "docs/health.md is to have this table:\n\n{table}"
    );

    for bound in [
        ("MEMBER_SILENT_MS", MEMBER_SILENT_MS),
        ("MEMBER_BEHIND", MEMBER_BEHIND),
        ("UNREACHABLE_CALLS", UNREACHABLE_CALLS),
        ("SLOW_DISK_MS", SLOW_DISK_MS),
        ("SLOW_DISK_TIMES", SLOW_DISK_TIMES),
        ("SLOW_DISK_FLOOR_MS", SLOW_DISK_FLOOR_MS),
        ("WRITES_WAIT_MS", WRITES_WAIT_MS),
        ("BACKUP_INTERVALS", BACKUP_INTERVALS),
        ("SOON_DAYS", SOON_DAYS),
    ] {
        let line = format!("| `{}` | {} |", bound.0, bound.1);
        assert!(
            docs.contains(&line),
            "docs/health.md is to have this line: {line}"
        );
    }

    let codes: std::collections::BTreeSet<_> = CODES.into_iter().collect();
    assert_eq!(codes.len(), CODES.len(), "a code is a row of its own");
}

#[test]
fn too_few_nodes_is_not_reported_as_full() {
    let mut status = ClusterStatus::default();
    set_capacity(
        &mut status,
        CapacityLevel::Danger,
        CapacityReport::NO_ROOM_PPM,
    );
    status.capacity.overall_ppm = CapacityReport::NO_ROOM_PPM;

    for (held_ppm, expected) in [
        (40_000, &["TOO_FEW_NODES"][..]),
        (860_000, &["CAPACITY_DANGER", "TOO_FEW_NODES"]),
    ] {
        status.capacity.held_ppm = held_ppm;
        let codes = Vec::from_iter(health(&status).iter().map(|finding| finding.code));
        assert_eq!(codes, expected);
    }
}
