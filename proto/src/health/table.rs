//! The table of health checks, one entry per code. Findings of equal severity are shown in table order.
//!
//! To add a check, add an entry here, a line in docs/health.md (a test prints it), and a case in `tests.rs`.

use super::disks::{describe_disks, describe_slow_disks, is_responding};
use super::processes::{
    describe_expiring_certificates, describe_flapping_nodes, describe_overridden_settings,
    describe_small_udp_buffers, describe_version_skew,
};
use super::space::{
    describe_full_metadata, describe_fullness_after_node_loss, describe_low_backup_space,
    describe_low_metadata_space, describe_unapproved_layout_changes,
};
use super::spans::{format_signed_duration, span};
use super::{
    BACKUP_INTERVALS, MEMBER_BEHIND, MEMBER_SILENT_MS, Promise, SOON_DAYS, Severity,
    UNREACHABLE_CALLS, WRITES_WAIT_MS,
};
use crate::capacity::{CapacityLevel, CapacityReport};
use crate::clock::{CLOCK_SLACK_MS, UPLOAD_SKEW_MS};
use crate::status::{
    CloneStatus, ClusterStatus, DiskStatus, MemberStatus, NodeState, NodeStatus, RefusingPool,
};

/// All health checks of the store.
pub const TABLE: &[Promise] = &[
    Promise {
        code: "CHUNKS_LOST",
        severity: Severity::Error,
        promise: "No committed data is lost",
        known_by: "too few pieces of a chunk remain, counting repair tickets, dirty placement groups and missing \
             disks",
        advice: "bring back any missing disks and do not wipe them; otherwise run \
                 `wmall mirror COPY BUCKET --repair`, or upload the affected files again; `wmall lost ls` lists \
                 them, and `wmall lost accept` gives one up",
        broken: |s| {
            (s.chunks.lost > 0).then(|| {
                format!(
                    "{} chunks are lost: too few of their pieces remain",
                    s.chunks.lost
                )
            })
        },
    },
    Promise {
        code: "CHUNKS_UNAVAILABLE",
        severity: Severity::Error,
        promise: "All committed data is readable now",
        known_by: "a chunk cannot be read without pieces on unresponsive nodes",
        advice: "start the nodes that `wmall node ls` shows as down or suspect",
        broken: |s| {
            let count = s.chunks.unavailable;
            (count > 0)
                .then(|| format!("{count} chunks cannot be read until their disks come back"))
        },
    },
    Promise {
        code: "CHUNKS_IN_DANGER",
        severity: Severity::Error,
        promise: "One more failure would not lose data",
        known_by: "a chunk has only the minimum number of pieces needed to read it",
        advice: "start any nodes that are down; do not stop or wipe anything until repairs finish",
        broken: |s| {
            (s.chunks.danger > 0).then(|| {
                format!(
                    "{} chunks may be lost if one more disk fails",
                    s.chunks.danger
                )
            })
        },
    },
    Promise {
        code: "CHUNKS_DEGRADED",
        severity: Severity::Warning,
        promise: "Every chunk has full redundancy",
        known_by: "repair tickets from reads, scrubs, challenges and range comparisons; dirty placement groups; \
             unresponsive nodes",
        advice: "start any nodes that are down, or wait for repairs; follow them with `wmall events`",
        broken: |s| {
            (s.chunks.warning > 0)
                .then(|| format!("{} chunks have reduced redundancy", s.chunks.warning))
        },
    },
    Promise {
        code: "WRITES_REFUSED",
        severity: Severity::Error,
        promise: "Every placement group accepts writes",
        known_by: "a replica set has too few writable disks, or too few zones, for a write quorum",
        advice: "start the nodes that `wmall node ls` shows as down, or wait for repairs to replace their \
             disks",
        broken: describe_unwritable_groups,
    },
    Promise {
        code: "WRITES_FENCED",
        severity: Severity::Error,
        promise: "New uploads can commit",
        known_by: "the upload fence of the metadata or of a disk is ahead of the cluster clock",
        advice: "correct the nodes' clocks and wait until the cluster clock passes the fence, or wipe the \
             listed disks one at a time",
        broken: describe_upload_fence_ahead,
    },
    Promise {
        code: "WRITES_WAIT",
        severity: Severity::Error,
        promise: "Commits resume promptly after a restore",
        known_by: "the leader has waited more than ten seconds to start a new incarnation of the metadata",
        advice: "start the other metadata nodes and most of the data nodes; the cluster clock waits for them \
             before it starts",
        broken: |s| {
            let waiting = s.writes.waiting_ms.filter(|ms| *ms > WRITES_WAIT_MS)?;
            Some(format!(
                "commits have been blocked for {} after a metadata restore",
                span(waiting)
            ))
        },
    },
    Promise {
        code: "NODES_IN_MAINTENANCE",
        severity: Severity::Warning,
        promise: "No node is in maintenance",
        known_by: "an operator has put a node into maintenance",
        advice: "when the work is finished, run `wmall node maintenance NAME --end`",
        broken: |s| {
            let expected = node_names(s.nodes.iter().filter(|n| n.maintenance_until_ms.is_some()));
            (!expected.is_empty()).then(|| format!("nodes in maintenance: {expected}"))
        },
    },
    Promise {
        code: "NODES_DOWN",
        severity: Severity::Warning,
        promise: "Every data node sends heartbeats",
        known_by: "heartbeats",
        advice: "start these nodes, or wait for the cluster to rebuild their data on other nodes",
        broken: describe_down_nodes,
    },
    Promise {
        code: "NODE_UNREACHABLE",
        severity: Severity::Warning,
        promise: "Every running data node accepts connections",
        known_by: "three calls in a row from the leader to the node's advertised address failed; it calls every \
             ten seconds",
        advice: "check `advertise` in data-node.toml, firewalls and NAT: UDP must reach this node at that \
             address",
        broken: describe_unreachable_nodes,
    },
    Promise {
        code: "NODE_FLAPPING",
        severity: Severity::Warning,
        promise: "Data nodes stay up",
        known_by: "a node became unresponsive and came back at least five times in the last hour",
        advice: "check the logs of the node and its supervisor for restarts, and check its network and memory",
        broken: describe_flapping_nodes,
    },
    Promise {
        code: "DISKS_FAILED",
        severity: Severity::Warning,
        promise: "Every disk of a running node is in use",
        known_by: "a heartbeat reports a failed write or index, or the node started without the disk",
        advice: "mount or replace the disks, then run `wmall data-node attach DISK` on their machines; \
             otherwise their data is rebuilt on other disks",
        broken: |s| {
            describe_disks(s, "failed disks", |n, d| {
                (is_responding(n) && d.failed).then(String::new)
            })
        },
    },
    Promise {
        code: "DISKS_READ_ONLY",
        severity: Severity::Warning,
        promise: "Every healthy disk accepts writes",
        known_by: "a heartbeat reports that the disk has no space for another segment",
        advice: "delete data, or add disks or nodes; run `df` on the node to see whether other files fill the \
             file system",
        broken: |s| {
            let refuses =
                |n: &NodeStatus, d: &DiskStatus| is_responding(n) && !d.writable && !d.failed;
            describe_disks(s, "disks that are full and reject writes", |n, d| {
                refuses(n, d).then(String::new)
            })
        },
    },
    Promise {
        code: "DISK_SLOW",
        severity: Severity::Warning,
        promise: "No disk is much slower than the others or takes two seconds for a read or write",
        known_by: "heartbeats report the second slowest read or write of each minute: it or the write in \
             progress reached two seconds, or it exceeded five times the median of all disks for ten \
             minutes",
        advice: "check the disk with `smartctl -a`, `iostat -x 1` and the kernel log; drain it if it stays \
             slow",
        broken: describe_slow_disks,
    },
    Promise {
        code: "DISKS_QUARANTINED",
        severity: Severity::Warning,
        promise: "Every disk can prove that it stores its pieces",
        known_by: "the disk failed three of its last sixteen storage challenges",
        advice: "check the disk and the node's log; once fixed, run `wmall disk release NODE/DISK`, otherwise \
             drain the disk",
        broken: |s| {
            describe_disks(
                s,
                "disks quarantined for failing storage challenges",
                |_, d| d.quarantined.then(String::new),
            )
        },
    },
    Promise {
        code: "SCRUB_OVERDUE",
        severity: Severity::Warning,
        promise: "Every scrub finishes within twice its planned time",
        known_by: "a heartbeat reports that the current scrub pass is overdue",
        advice: "check with `iostat -x 1` whether the disk is busy or slow, or raise `scrub_pass` in \
             data-node.toml",
        broken: |s| {
            let late = |d: &DiskStatus| {
                (d.scrub_late_ms > 0).then(|| format!(" by {}", span(d.scrub_late_ms)))
            };
            describe_disks(s, "scrubs are overdue", |n, d| {
                if is_responding(n) { late(d) } else { None }
            })
        },
    },
    Promise {
        code: "NODE_CLONED",
        severity: Severity::Warning,
        promise: "Each node name is used by only one process",
        known_by: "a process was rejected in the last day because another process uses its name",
        advice: "stop the duplicate process, and wipe a cloned machine's disks before it joins; then run \
             `wmall health mute NODE_CLONED`",
        broken: describe_cloned_nodes,
    },
    Promise {
        code: "JOBS_PAUSED",
        severity: Severity::Warning,
        promise: "No job is paused",
        known_by: "a drain or replace job is in the paused state",
        advice: "list the jobs with `wmall job ls`, then resume or cancel them",
        broken: |s| (s.jobs_paused > 0).then(|| format!("{} jobs are paused", s.jobs_paused)),
    },
    Promise {
        code: "REPAIR_HALTED",
        severity: Severity::Error,
        promise: "Lost pieces are being rebuilt",
        known_by: "more than a quarter of the disks, or more than one zone, became unresponsive at the same time",
        advice: "fix the network or start the nodes; if they are gone for good, run `wmall repair resume`",
        broken: |s| s.repair.halted.clone(),
    },
    Promise {
        code: "REPAIR_STUCK",
        severity: Severity::Warning,
        promise: "Every slot that must move has a target disk",
        known_by: "the latest repair plan found no target disk for a slot",
        advice: "start any nodes that are down, or add nodes or disks in the zones that lack capacity",
        broken: |s| {
            let stuck = s.repair.stuck;
            (stuck > 0).then(|| format!("{stuck} slots need to move, but no disk can take them"))
        },
    },
    Promise {
        code: "DELETION_HELD",
        severity: Severity::Warning,
        promise: "Deleted data frees its space",
        known_by: "a metadata restore suspended deletion, and no operator has allowed it again",
        advice: "check `wmall meta review`, the data and any chain's archive, then run `wmall meta allow-deletion`",
        broken: |s| {
            s.deletion_held
                .then(|| "deletion is suspended because the metadata was restored".to_string())
        },
    },
    Promise {
        code: "CAPACITY_WARNING",
        severity: Severity::Warning,
        promise: "Cluster fullness (completeness ratio) is below 0.70",
        known_by: "the fill level of the fullest disk, or of all disks together if that is higher",
        advice: "add disks or nodes; see `wmall capacity` for details",
        broken: |s| describe_fullness(s, |level| level == CapacityLevel::Warning),
    },
    Promise {
        code: "CAPACITY_DANGER",
        severity: Severity::Error,
        promise: "Cluster fullness (completeness ratio) is below 0.85",
        known_by: "the fill level of the fullest disk, or of all disks together if that is higher",
        advice: "add disks or nodes now; writes stop when all disks together reach 0.90",
        broken: |s| describe_fullness(s, |level| level == CapacityLevel::Danger),
    },
    Promise {
        code: "CAPACITY_FULL",
        severity: Severity::Error,
        promise: "Cluster fullness (completeness ratio) is below 0.90, so all writes are accepted",
        known_by: "the fill level of all disks together",
        advice: "writes are being rejected: start any nodes that are down, delete data, or add disks or nodes",
        broken: |s| {
            describe_fullness(s, |l| {
                matches!(
                    l,
                    CapacityLevel::WritesStopped | CapacityLevel::LedgerStopped
                )
            })
        },
    },
    Promise {
        code: "CAPACITY_SOON",
        severity: Severity::Warning,
        promise: "Cluster fullness will stay below 0.70 for 30 days",
        known_by: "a forecast based on hourly usage samples",
        advice: "order disks or nodes; `wmall capacity forecast` shows how many",
        broken: describe_forecast_shortage,
    },
    Promise {
        code: "CAPACITY_AFTER_LOSS",
        severity: Severity::Warning,
        promise: "The cluster has enough capacity to lose its largest node",
        known_by: "without that node, cluster fullness would reach 0.90 and writes would stop",
        advice: "add disks or nodes before a node fails; preview the effect with `wmall capacity plan --add \
             1x16T@hall-a`",
        broken: describe_fullness_after_node_loss,
    },
    Promise {
        code: "MEMBERS_SILENT",
        severity: Severity::Warning,
        promise: "Every metadata node responds to the leader",
        known_by: "no response for more than five seconds; the leader polls at least once a second",
        advice: "start these metadata nodes, or repair their links; all writes stop if a majority is down",
        broken: |s| {
            let silent = |m: &MemberStatus| m.silent_ms > MEMBER_SILENT_MS;
            describe_metadata_nodes(s, "metadata nodes not responding to the leader", |m| {
                silent(m).then(|| format!(" for {}", span(m.silent_ms)))
            })
        },
    },
    Promise {
        code: "MEMBERS_BEHIND",
        severity: Severity::Warning,
        promise: "Every metadata node keeps up with the Raft log",
        known_by: "a metadata node has not acknowledged more than 2000 of the leader's log entries",
        advice: "check whether the node's disk or network is slow; if two of three nodes lag, commits wait for \
             them",
        broken: |s| {
            describe_metadata_nodes(s, "metadata nodes lagging behind the leader", |m| {
                m.behind
                    .filter(|n| *n > MEMBER_BEHIND)
                    .map(|n| format!(" by {n} entries"))
            })
        },
    },
    Promise {
        code: "BACKUP_FAILED",
        severity: Severity::Warning,
        promise: "Metadata backups are written and verified",
        known_by: "the last backup attempt of a node with `[backup]` failed, or its backup directory failed a \
             check that runs every ten seconds",
        advice: "mount the backup directory or free space in it; the node retries by itself; confirm with \
             `wmall meta snapshot ls`",
        broken: |s| {
            describe_metadata_nodes(s, "metadata backups are failing", |m| {
                m.backup
                    .as_ref()?
                    .failed
                    .as_ref()
                    .map(|why| format!(": {}", why.trim_end_matches('.')))
            })
        },
    },
    Promise {
        code: "BACKUP_STALE",
        severity: Severity::Warning,
        promise: "The newest backup is at most two backup intervals old",
        known_by: "the timestamp in the name of each metadata node's newest backup file",
        advice: "read the logs of these metadata nodes, and check whether the backup directory is slow or hung",
        broken: |s| {
            let old = |b: &crate::status::BackupStatus| {
                b.age_ms > b.every_ms.saturating_mul(BACKUP_INTERVALS)
            };
            describe_metadata_nodes(s, "no recent metadata backup", |m| {
                let backup = m.backup.as_ref().filter(|b| old(b))?;
                Some(format!(" for {}", span(backup.age_ms)))
            })
        },
    },
    Promise {
        code: "BACKUP_UNVERIFIED",
        severity: Severity::Warning,
        promise: "Every backup can be restored",
        known_by: "each metadata node rereads its own backup files in turn",
        advice: "check the file with `wmall meta snapshot verify FILE`; if it is damaged, remove it and check \
             the disk",
        broken: |s| {
            describe_metadata_nodes(s, "damaged metadata backups", |m| {
                m.backup
                    .as_ref()?
                    .damaged
                    .as_ref()
                    .map(|why| format!(": {why}"))
            })
        },
    },
    Promise {
        code: "METADATA_FULL",
        severity: Severity::Error,
        promise: "A majority of metadata nodes has enough free space",
        known_by: "too few metadata nodes report enough free space on their data volume",
        advice: "free space on the `data_dir` volumes of these metadata nodes, or enlarge them",
        broken: describe_full_metadata,
    },
    Promise {
        code: "METADATA_VOLUME_LOW",
        severity: Severity::Warning,
        promise: "Every metadata node has enough free space",
        known_by: "a metadata node reports low free space on its data volume",
        advice: "free space on the node's `data_dir` volume, or enlarge it",
        broken: describe_low_metadata_space,
    },
    Promise {
        code: "BACKUP_VOLUME_LOW",
        severity: Severity::Warning,
        promise: "There is enough free space for the next backups",
        known_by: "a metadata node reports low free space on its backup volume",
        advice: "free space on the backup volume, or lower `keep` under `[backup]` to keep fewer backups",
        broken: describe_low_backup_space,
    },
    Promise {
        code: "LAYOUT_WAITING",
        severity: Severity::Warning,
        promise: "The configured weights and zones of all nodes are in effect",
        known_by: "a node registered with a weight or zone that needs an operator's approval",
        advice: "review with `wmall layout show`, then run `wmall layout accept NODE` and `wmall layout \
             apply`; or correct the node's configuration",
        broken: describe_unapproved_layout_changes,
    },
    Promise {
        code: "VERSION_SKEW",
        severity: Severity::Warning,
        promise: "All processes run the same release, and its features are enabled",
        known_by: "the releases that data nodes and metadata nodes report, compared with the cluster's feature \
             level",
        advice: "continue the upgrade (see `wmall upgrade status`), and finish it with `wmall upgrade \
             finalize`",
        broken: describe_version_skew,
    },
    Promise {
        code: "CERTIFICATE_ENDS",
        severity: Severity::Warning,
        promise: "Certificates are renewed on time",
        known_by: "a node reports that less than a quarter of its certificate's validity period remains",
        advice: "check the node's log for why renewal fails, or issue a certificate manually with `wmall \
             cluster issue`",
        broken: describe_expiring_certificates,
    },
    Promise {
        code: "BUFFERS_SMALL",
        severity: Severity::Warning,
        promise: "UDP sockets get the buffer sizes that they request",
        known_by: "a node reports small socket buffers; nodes on loopback addresses are ignored",
        advice: "on these machines, run `sysctl -w net.core.rmem_max=8388608 net.core.wmem_max=8388608`, check \
             with `wmall doctor`, then restart the nodes one at a time",
        broken: describe_small_udp_buffers,
    },
    Promise {
        code: "SETTINGS_CHANGED",
        severity: Severity::Warning,
        promise: "Every process runs with the settings in its configuration file",
        known_by: "a node reports settings that were changed with `wmall node set`",
        advice: "to keep the settings, write them to the configuration file; then reload it with `systemctl \
             reload` (SIGHUP)",
        broken: describe_overridden_settings,
    },
    Promise {
        code: "CLOCK_SKEW",
        severity: Severity::Warning,
        promise: "Node clocks are within ten seconds of their median, and the cluster clock within an hour",
        known_by: "the time that each node reports, compared with the median of all nodes",
        advice: "correct the clock of any node that is named, after checking it with `timedatectl` and `chronyc \
             tracking`; the cluster clock corrects itself",
        broken: describe_clock_skew,
    },
];

fn node_names<'a>(nodes: impl Iterator<Item = &'a NodeStatus>) -> String {
    nodes
        .map(|n| n.name.as_str())
        .collect::<Vec<_>>()
        .join(", ")
}

/// Builds the message `what: NODE; ...`. A metadata node is listed if `detail` returns `Some` for
/// it, and that text follows its name. Returns `None` if no node is listed.
fn describe_metadata_nodes(
    status: &ClusterStatus,
    what: &str,
    detail: impl Fn(&MemberStatus) -> Option<String>,
) -> Option<String> {
    let named: Vec<String> = status
        .members
        .iter()
        .filter_map(|m| Some(format!("{}{}", m.name, detail(m)?)))
        .collect();
    (!named.is_empty()).then(|| format!("{what}: {}", named.join("; ")))
}

fn describe_unwritable_groups(status: &ClusterStatus) -> Option<String> {
    let describe_pool = |p: &RefusingPool| {
        format!(
            "{} of {} placement groups of pool {}",
            p.refusing, p.groups, p.pool
        )
    };
    let pools: Vec<String> = status.writes.refusing.iter().map(describe_pool).collect();

    let describe = || {
        format!(
            "writes fail in {}: too few disks are writable",
            pools.join(", ")
        )
    };
    (!pools.is_empty()).then(describe)
}

fn describe_upload_fence_ahead(status: &ClusterStatus) -> Option<String> {
    let ahead = |fence: u64| fence.checked_sub(status.now_ms).filter(|ms| *ms > 0);
    if let Some(ms) = ahead(status.writes.fenced_before_ms) {
        return Some(format!(
            "the upload fence is {} ahead of the cluster clock, so every upload is rejected",
            span(ms)
        ));
    }

    describe_disks(
        status,
        "disks that reject every upload because their upload fence is ahead of the cluster clock",
        |_, d| Some(format!(" by {}", span(ahead(d.fenced_before_ms)?))),
    )
}

fn describe_down_nodes(status: &ClusterStatus) -> Option<String> {
    let is_down = |n: &&NodeStatus| n.state != NodeState::Up && n.maintenance_until_ms.is_none();
    let count = status.nodes.iter().filter(is_down).count();
    let down = node_names(status.nodes.iter().filter(is_down));
    (count > 0).then(|| {
        format!(
            "{count} of {} data nodes are not responding: {down}",
            status.nodes.len()
        )
    })
}

fn describe_unreachable_nodes(status: &ClusterStatus) -> Option<String> {
    let is_cut_off =
        |n: &&NodeStatus| n.state == NodeState::Up && n.failed_calls >= UNREACHABLE_CALLS;
    let describe = |n: &NodeStatus| {
        format!(
            "{} at {} ({} calls failed)",
            n.name, n.address, n.failed_calls
        )
    };

    let nodes: Vec<String> = status
        .nodes
        .iter()
        .filter(is_cut_off)
        .map(describe)
        .collect();
    (!nodes.is_empty()).then(|| {
        format!(
            "nodes that send heartbeats but are unreachable from the leader: {}",
            nodes.join(", ")
        )
    })
}

fn describe_cloned_nodes(status: &ClusterStatus) -> Option<String> {
    let describe = |c: &CloneStatus| match &c.refused {
        Some(refused) => {
            format!(
                "a second process named {} at {refused} was rejected while the node ran at {}",
                c.name, c.address
            )
        }
        None => format!(
            "a second process named {} was replaced by the one at {}",
            c.name, c.address
        ),
    };

    let clones: Vec<String> = status.clones.iter().map(describe).collect();
    (!clones.is_empty()).then(|| clones.join("; "))
}

/// Describes the cluster's fullness if `applies_to` accepts its capacity level.
fn describe_fullness(
    status: &ClusterStatus,
    applies_to: impl Fn(CapacityLevel) -> bool,
) -> Option<String> {
    let capacity = &status.capacity;
    // A leader of an earlier release reports `Danger` if a pool has too few nodes, however full the
    // cluster is. Its ratio is then `NO_ROOM_PPM`.
    let (level, ratio_ppm) = match capacity.ratio_ppm >= CapacityReport::NO_ROOM_PPM {
        true if capacity.level == CapacityLevel::Danger => (
            CapacityLevel::of(capacity.held_ppm).min(CapacityLevel::Danger),
            capacity.held_ppm,
        ),
        true => (capacity.level, capacity.held_ppm),
        false => (capacity.level, capacity.ratio_ppm),
    };
    if !applies_to(level) {
        return None;
    }

    let ratio = |ppm: u64| format!("{:.2}", ppm as f64 / 1e6);
    let mut what = format!(
        "cluster fullness (completeness ratio) is {}",
        ratio(ratio_ppm)
    );
    if let Some(disk) = capacity.limiting_disk() {
        let combined = ratio(capacity.combined_ppm());
        what += &format!(" on {disk}, and {combined} over all disks");
    }
    if CapacityLevel::of(ratio_ppm) < level {
        what += "; this finding ends 0.02 below its threshold";
    }
    Some(what)
}

fn describe_forecast_shortage(status: &ClusterStatus) -> Option<String> {
    let left = status
        .forecast
        .as_ref()
        .and_then(|f| f.alarm_in_ms(status.now_ms))?
        / 86_400_000;
    let is_near = left < SOON_DAYS && status.capacity.level == CapacityLevel::Safe;
    is_near.then(|| format!("cluster fullness (completeness ratio) may reach 0.70 in {left} days"))
}

fn describe_clock_skew(status: &ClusterStatus) -> Option<String> {
    let off = status
        .clocks
        .iter()
        .filter(|c| c.off_ms.unsigned_abs() > CLOCK_SLACK_MS);
    let mut clocks: Vec<String> = off
        .map(|c| format!("{} by {}", c.name, format_signed_duration(c.off_ms)))
        .collect();

    if status.clock_behind_ms > UPLOAD_SKEW_MS {
        let behind = span(status.clock_behind_ms);
        clocks.push(format!(
            "the cluster clock by -{behind} (it catches up by one second per second)"
        ));
    }
    if status.clock_ahead_ms > UPLOAD_SKEW_MS {
        let ahead = span(status.clock_ahead_ms);
        clocks.push(format!(
            "the cluster clock by +{ahead} (it is paused until the nodes' clocks catch up)"
        ));
    }

    (!clocks.is_empty()).then(|| format!("clocks are off: {}", clocks.join("; ")))
}
