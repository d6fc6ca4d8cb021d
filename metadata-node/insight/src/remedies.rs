//! Suggests the steps that fix a root cause, with commands that name the affected nodes and disks.

use std::collections::BTreeSet;

use wmall_proto::capacity::Loss;
use wmall_proto::health::Finding;
use wmall_proto::job::JobState;
use wmall_proto::status::{ClusterStatus, DiskStatus, NodeState, NodeStatus};

use crate::language::translation;
use crate::remedy::{MAX_SUBJECTS_PER_REMEDY, Remedy, advice_remedy, command_remedy};
use crate::space_checks::WEIGHTS_UNEVEN;
use crate::survey::LeaderHealthReports;
use crate::{tr, words};

/// Up to this fill level of all disks together, in millionths, rebalancing alone ends the alarm.
const MAX_COMBINED_PPM_FOR_REBALANCING: u64 = 500_000;

fn is_healthy(disk: &DiskStatus) -> bool {
    !disk.failed && !disk.quarantined
}

fn is_in_service(node: &NodeStatus) -> bool {
    node.state == NodeState::Up
        && node
            .disks
            .iter()
            .any(|disk| is_healthy(disk) && !disk.draining)
}

/// Whether the node is in service, or would be after an undrain.
fn is_up_with_healthy_disk(node: &NodeStatus) -> bool {
    node.state == NodeState::Up && node.disks.iter().any(is_healthy)
}

/// Returns `undrain` commands for the drained nodes and disks that could hold data again.
///
/// `lacks_only_nodes` means that the cluster needs more nodes rather than more space. Drained disks
/// of a node that is already in service do not help then, and are skipped.
fn undrain_remedies(status: &ClusterStatus, lacks_only_nodes: bool) -> Vec<Remedy> {
    let helps = |node: &&NodeStatus| {
        is_up_with_healthy_disk(node) && !(lacks_only_nodes && is_in_service(node))
    };

    let mut all = Vec::new();
    for node in status.nodes.iter().filter(helps) {
        let drained = Vec::from_iter(
            node.disks
                .iter()
                .filter(|disk| disk.draining && is_healthy(disk)),
        );
        match drained.len() {
            0 => {}
            count if count == node.disks.len() => all.push(("node", node.name.to_string())),
            _ => all.extend(
                drained
                    .iter()
                    .map(|disk| ("disk", format!("{}/{}", node.name, disk.name))),
            ),
        }
    }

    let undrain = |(kind, name)| {
        command_remedy(
            tr!("Let the drained {} hold data again", name),
            format!("wmall {kind} undrain {name}"),
        )
    };
    all.into_iter()
        .take(MAX_SUBJECTS_PER_REMEDY)
        .map(undrain)
        .collect()
}

/// Whether too few nodes would remain for some pool's redundancy scheme if the unresponsive nodes
/// never came back.
pub(crate) fn would_lack_nodes(survey: &LeaderHealthReports) -> bool {
    has_too_few_nodes(survey, is_in_service)
}

/// Whether some non-empty pool needs more nodes for its scheme than there are nodes for which
/// `is_usable` is true.
fn has_too_few_nodes(
    LeaderHealthReports { status, work, .. }: &LeaderHealthReports,
    is_usable: fn(&NodeStatus) -> bool,
) -> bool {
    let nodes = status.nodes.iter().filter(|node| is_usable(node)).count();
    status
        .pools
        .iter()
        .any(|pool| pool.scheme.width() > nodes && !work.empty_pools.contains(&pool.id))
}

/// Returns the zones that have several nodes, all of them unresponsive.
fn lost_zones(status: &ClusterStatus) -> Vec<String> {
    let zones = BTreeSet::from_iter(status.nodes.iter().map(|node| &node.zone));
    let lost = zones.into_iter().filter(|zone| {
        let mut nodes = status.nodes.iter().filter(|node| node.zone == **zone);
        nodes.clone().count() > 1 && nodes.all(|node| node.state != NodeState::Up)
    });
    lost.map(ToString::to_string).collect()
}

/// Returns the commands that remove the nodes of a lost zone whose data has been rebuilt elsewhere. Until they are
/// removed, the zone rule keeps a place in that zone for every chunk.
fn lost_zone_removals(status: &ClusterStatus) -> Vec<Remedy> {
    let zones = lost_zones(status);
    let nodes = status
        .nodes
        .iter()
        .filter(|node| zones.contains(&node.zone.to_string()));
    if nodes.clone().any(|node| node.sum(|disk| disk.slots) > 0) {
        return Vec::new();
    }

    let remove = |node: &NodeStatus| {
        command_remedy(
            tr!("Only if {} is gone for good", node.name),
            format!("wmall node rm {}", node.name),
        )
    };
    nodes.take(MAX_SUBJECTS_PER_REMEDY).map(remove).collect()
}

fn general_advice(finding: &Finding) -> Remedy {
    let translated = translation(&format!("{} advice", finding.code));
    advice_remedy(translated.unwrap_or(finding.advice).into())
}

/// Returns the steps that address the cause itself.
fn direct_remedies(
    survey: &LeaderHealthReports,
    cause: &Finding,
    subjects: &[String],
) -> Vec<Remedy> {
    let each = |step: &dyn Fn(&String) -> Remedy| {
        Vec::from_iter(subjects.iter().take(MAX_SUBJECTS_PER_REMEDY).map(step))
    };
    let start = |role: &str| {
        each(&|name| {
            command_remedy(
                tr!("Start {} on its machine", name),
                format!("systemctl restart wmall-{role}@{name}"),
            )
        })
    };
    let status = &survey.status;

    match cause.code {
        "NODES_DOWN" => {
            let zones = lost_zones(status);
            let check = (!zones.is_empty()).then(|| {
                advice_remedy(tr!(
                    "All of zone {} is down: check its power and network",
                    words::format_name_list(&zones)
                ))
            });
            check.into_iter().chain(start("data-node")).collect()
        }
        "MEMBERS_SILENT" => start("metadata-node"),
        "GATEWAYS_DOWN" => {
            let revoke = each(&|name| {
                command_remedy(
                    tr!("Only if {} is gone for good", name),
                    format!("wmall node revoke {name}"),
                )
            });
            [start("gateway"), revoke].concat()
        }
        "NODES_IN_MAINTENANCE" => each(&|name| {
            command_remedy(
                tr!("When the work on {} is finished", name),
                format!("wmall node maintenance {name} --end"),
            )
        }),
        "DISKS_FAILED" => each(&|name| {
            let (node, disk) = name.split_once('/').unwrap_or_default();
            command_remedy(
                tr!(
                    "Mount {} again, or a new disk and add `--replace`; then on its machine",
                    name
                ),
                format!(
                    "wmall --config /var/lib/wmall/{node}/data-node.toml data-node attach {disk}"
                ),
            )
        }),
        "DISKS_QUARANTINED" => each(&|name| {
            command_remedy(
                tr!("When {} is checked and repaired", name),
                format!("wmall disk release {name}"),
            )
        }),
        "LAYOUT_WAITING" => {
            let mut steps = each(&|name| {
                command_remedy(
                    tr!("If the new settings of {} are right", name),
                    format!("wmall layout accept {name}"),
                )
            });
            steps.push(command_remedy(
                tr!("Then review the draft, and apply it"),
                "wmall layout show",
            ));
            steps
        }
        "JOBS_PAUSED" => {
            let paused = survey
                .work
                .jobs
                .iter()
                .map(|view| &view.job)
                .filter(|job| job.state == JobState::Paused);
            let resume = paused.map(|job| {
                command_remedy(
                    tr!("Continue the job on {}", job.what),
                    format!("wmall job resume {}", job.number),
                )
            });
            resume.take(MAX_SUBJECTS_PER_REMEDY).collect()
        }
        "DELETION_HELD" | "ACCESS_HELD" => {
            let review = command_remedy(
                tr!("Review what the restore has changed"),
                "wmall meta review",
            );
            let access = survey.is_access_held.then(|| {
                command_remedy(
                    tr!("Then let gateways accept access keys again"),
                    "wmall meta allow-access",
                )
            });
            let deletion = status.deletion_held.then(|| general_advice(cause));
            [review].into_iter().chain(access).chain(deletion).collect()
        }
        "CHUNKS_IN_DANGER" | "CHUNKS_DEGRADED" if !subjects.is_empty() => {
            vec![advice_remedy(tr!(
                "Wait while {} fetches its missing pieces, and stop no node until then",
                words::format_name_list(subjects)
            ))]
        }
        "CAPACITY_SOON" => vec![command_remedy(
            tr!("Compare the expected with the early date, and see what to add"),
            "wmall capacity forecast",
        )],
        "CAPACITY_AFTER_LOSS" => {
            let plan = |loss: &Loss| {
                command_remedy(
                    tr!("See which nodes to add, and where"),
                    format!("wmall capacity plan --lose {}", loss.name),
                )
            };
            status
                .capacity
                .without_largest_node
                .iter()
                .map(plan)
                .collect()
        }
        code => survey.work.space.remedies(code),
    }
}

/// Returns the step that evens out the disks, if the alarm is raised because one disk is ahead of the others.
fn rebalancing_remedy(survey: &LeaderHealthReports) -> Option<Remedy> {
    let LeaderHealthReports { status, work, .. } = survey;
    let disk = status.capacity.limiting_disk()?;

    if work
        .space
        .all_overweight_disks
        .iter()
        .any(|one| one == disk)
    {
        return Some(command_remedy(
            tr!(
                "The weight set for {} is too high for its capacity; override it",
                disk
            ),
            "wmall layout fit --all",
        ));
    }
    (status.repair.moving > 0).then(|| advice_remedy(tr!("Wait while data moves off {}", disk)))
}

/// Returns the ways to get more space, or more nodes.
fn capacity_remedies(status: &ClusterStatus, is_full: bool) -> Vec<Remedy> {
    const MIN_RECLAIMABLE_PPM: u64 = 20_000;
    let capacity = &status.capacity;
    let unlisted_ppm = capacity.held_ppm.saturating_sub(capacity.overall_ppm);
    let freed_ppm = unlisted_ppm + capacity.share_ppm(status.condemned_bytes + capacity.dead_bytes);

    let wait = (is_full && freed_ppm >= MIN_RECLAIMABLE_PPM).then(|| {
        command_remedy(
            tr!(
                "At least {} of the ratio awaits deletion or compaction; see when",
                words::format_ratio(freed_ppm)
            ),
            "wmall capacity",
        )
    });

    let awaited = status
        .nodes
        .iter()
        .filter(|node| node.state == NodeState::Suspect && node.maintenance_until_ms.is_none());
    let mut options = String::from_iter(awaited.map(|node| format!(" --lose {}", node.name)));
    for node in status
        .nodes
        .iter()
        .filter(|node| node.state == NodeState::Up)
    {
        let broken = node.disks.iter().filter(|disk| !is_healthy(disk));
        options.extend(broken.map(|disk| format!(" --lose {}/{}", node.name, disk.name)));
    }

    let buy = command_remedy(
        tr!("See which nodes to add, and where"),
        format!("wmall capacity plan{options}"),
    );
    wait.into_iter().chain([buy]).collect()
}

/// Returns the steps that fix a root cause and its consequences. There is always at least one.
pub(crate) fn remedies(
    survey: &LeaderHealthReports,
    cause: &Finding,
    subjects: &[String],
    consequences: &[&Finding],
) -> Vec<Remedy> {
    let status = &survey.status;
    let has = |codes: &[&str]| {
        codes
            .iter()
            .any(|code| cause.code == *code || consequences.iter().any(|one| one.code == *code))
    };
    let removals = match cause.code {
        "NODES_DOWN" => lost_zone_removals(status),
        _ => Vec::new(),
    };
    let is_full = has(&["CAPACITY_FULL", "CAPACITY_DANGER", "CAPACITY_WARNING"]);
    let needs_space = is_full
        || has(&["REPAIR_STUCK"]) && removals.is_empty()
        || has(&[
            "TOO_FEW_NODES",
            "CAPACITY_SOON",
            "CAPACITY_AFTER_LOSS",
            "DISKS_READ_ONLY",
        ])
        || has(&["NODES_DOWN", "DISKS_FAILED", "DISKS_QUARANTINED"]) && would_lack_nodes(survey);

    let mut steps = if needs_space {
        undrain_remedies(status, !is_full && would_lack_nodes(survey))
    } else {
        Vec::new()
    };
    let has_own_plan = matches!(cause.code, "CAPACITY_SOON" | "CAPACITY_AFTER_LOSS");
    let is_uneven = is_full && cause.code == WEIGHTS_UNEVEN;
    let rebalancing = rebalancing_remedy(survey).filter(|_| is_full && !is_uneven);
    let rebalancing_suffices = (is_uneven || rebalancing.is_some())
        && status.capacity.combined_ppm() < MAX_COMBINED_PPM_FOR_REBALANCING;
    let must_buy = needs_space
        && !has_own_plan
        && !rebalancing_suffices
        && (is_full || steps.is_empty() || has_too_few_nodes(survey, is_up_with_healthy_disk));
    steps.extend(direct_remedies(survey, cause, subjects));
    steps.extend(rebalancing);
    steps.extend(removals);

    if has(&["REPAIR_HALTED"]) {
        steps.push(command_remedy(
            tr!("Only if they are gone for good, rebuild their data elsewhere"),
            "wmall repair resume",
        ));
    }
    if must_buy {
        steps.extend(capacity_remedies(status, is_full));
    }
    if steps.is_empty() {
        steps.push(general_advice(cause));
    }

    // Normally only the root cause gets remedies. These findings also show their general advice
    // when they are consequences, because it has a step or a warning that the cause's remedies
    // lack.
    const FINDINGS_WITH_OWN_ADVICE: [&str; 5] = [
        "WRITES_WAIT",
        "ARCHIVE_GAP",
        "CHAIN_WAITS",
        "CHAIN_AT_RISK",
        "CHAIN_STOPPED",
    ];
    let with_advice = consequences
        .iter()
        .filter(|one| FINDINGS_WITH_OWN_ADVICE.contains(&one.code));
    steps.extend(with_advice.map(|one| general_advice(one)));
    steps
}
