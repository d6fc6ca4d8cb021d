//! Text and table rendering shared by several commands.

use wmall_metadata_node::{Audit, SnapshotSummary};
use wmall_proto::grade::{Grade, GradeCounts, GradesView};
use wmall_proto::lifecycle::{Action, LifecycleRule, RulePlan, RuleVersions};
use wmall_proto::status::{ClusterStatus, DiskStatus, NodeStatus};
use wmall_proto::versions::Versioning;

use super::context::Context;
use crate::exit::Failure;
use crate::output::{format_bytes, format_table, format_timestamp, sanitize_for_terminal};

/// Formats the non-zero counts per redundancy grade on one line.
pub(crate) fn format_redundancy_grades(counts: &GradeCounts) -> String {
    let part = |grade: &Grade| match counts.get(*grade) {
        0 => None,
        n => Some(format!("{n} {}", grade.as_str())),
    };
    let parts: Vec<String> = Grade::ALL.iter().filter_map(part).collect();
    if parts.is_empty() {
        "none".into()
    } else {
        parts.join(", ")
    }
}

/// Formats how many chunks have each redundancy grade now. If `view.lost` names a node, also
/// formats what the counts would be if that node failed.
pub(crate) fn format_grades_view(view: &GradesView) -> String {
    let without = match &view.lost {
        Some(node) => format!(
            "\nwithout {node}: {}",
            format_redundancy_grades(&view.without)
        ),
        None => String::new(),
    };
    format!(
        "chunks now: {}{without}",
        format_redundancy_grades(&view.now)
    )
}

pub(crate) fn disk_table(nodes: &[NodeStatus]) -> String {
    let state = |d: &DiskStatus| match d {
        d if d.quarantined => "quarantined",
        d if d.failed => "failed",
        d if d.draining => "draining",
        d if !d.writable => "not writable",
        _ => "ok",
    };
    let row = |(n, d): (&NodeStatus, &DiskStatus)| {
        vec![
            format!("{}/{}", n.name, d.name),
            d.id.to_string(),
            d.weight.to_string(),
            state(d).to_string(),
            format!(
                "{} of {}",
                format_bytes(d.used_bytes),
                format_bytes(d.capacity_bytes)
            ),
            d.slots.to_string(),
            d.pieces.to_string(),
            d.tickets.to_string(),
            d.dirty_groups.to_string(),
        ]
    };

    let all = nodes
        .iter()
        .flat_map(|n| n.disks.iter().map(move |d| (n, d)));
    let columns = [
        "disk",
        "number",
        "weight",
        "state",
        "used",
        "slots",
        "pieces",
        "tickets",
        "dirty groups",
    ];
    format_table(&columns, all.map(row))
}

pub(crate) fn node_table(nodes: &[NodeStatus]) -> String {
    format_table(
        &[
            "data node",
            "zone",
            "address",
            "state",
            "pieces",
            "used",
            "missing",
        ],
        nodes.iter().map(|n| {
            vec![
                n.name.to_string(),
                n.zone.to_string(),
                n.address.to_string(),
                format!(
                    "{}{}{}",
                    n.state.as_str(),
                    if n.disks.iter().any(|d| d.draining) {
                        ", draining"
                    } else {
                        ""
                    },
                    if n.maintenance_until_ms.is_some() {
                        ", maintenance"
                    } else {
                        ""
                    }
                ),
                n.sum(|d| d.pieces).to_string(),
                format!(
                    "{} in {}",
                    format_bytes(n.sum(|d| d.used_bytes)),
                    format_bytes(n.sum(|d| d.segment_bytes))
                ),
                n.sum(|d| d.tickets).to_string(),
            ]
        }),
    )
}

pub(crate) async fn fetch_status(context: &Context) -> Result<ClusterStatus, Failure> {
    let store = context.connect().await?;
    let status = store.status().await?;
    store.close().await;
    Ok(status)
}

pub(crate) fn describe_snapshot(summary: &SnapshotSummary) -> String {
    let SnapshotSummary {
        cluster,
        index,
        audit,
    } = summary;
    let Audit {
        files,
        objects,
        chunks,
        buckets,
        troubles,
    } = audit;

    let mut text = format!(
        "cluster  {cluster}\nindex    {index}\nbuckets  {buckets}\nobjects  {objects}\nfiles    {files}\n\
         chunks   {chunks}\n"
    );
    text += if troubles.is_empty() {
        "all counters and references are consistent"
    } else {
        ""
    };
    text + &troubles.join("\n")
}

/// Formats one value per line, each after its name.
pub(crate) fn format_fields<'a>(all: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let all = Vec::from_iter(all);
    let width = all.iter().map(|(name, _)| name.len()).fold(11, usize::max);
    all.into_iter()
        .map(|(name, value)| format!("{name:<width$} {}\n", sanitize_for_terminal(&value)))
        .collect()
}

/// Returns the JSON name of an enum's variant.
pub(crate) fn variant_name(variant: impl serde::Serialize) -> String {
    serde_json::json!(variant)
        .as_str()
        .unwrap_or_default()
        .into()
}

pub(crate) fn format_versioning(versioning: Versioning) -> String {
    match versioning {
        Versioning::Off => "off".into(),
        Versioning::Enabled => "enabled".into(),
        Versioning::Suspended => "suspended".into(),
        Versioning::Locking(None) => "with locks".into(),
        Versioning::Locking(Some(default)) => {
            format!(
                "with locks, {} for {}",
                default.mode.as_str(),
                wmall_proto::health::span(default.period_ms)
            )
        }
    }
}

pub(crate) fn describe_lifecycle_action(
    LifecycleRule { action, filter, .. }: &LifecycleRule,
) -> String {
    let mut parts = vec![match action {
        Action::Move(to) => format!("move to {}", to.pool),
        Action::Expire => "expire".into(),
        Action::PruneMarkers => "prune delete markers".into(),
        Action::AbortUploads => "abort uploads".into(),
    }];

    if let RuleVersions::Noncurrent { keep } = filter.versions {
        parts.push("noncurrent versions".into());
        parts.extend((keep > 0).then(|| format!("except the newest {keep}")));
    }
    parts.extend(
        filter
            .tags
            .iter()
            .map(|(key, value)| format!("tag {key}={value}")),
    );
    parts.extend(
        filter
            .larger_than
            .map(|size| format!("over {}", format_bytes(size))),
    );
    parts.extend(
        filter
            .smaller_than
            .map(|size| format!("under {}", format_bytes(size))),
    );
    parts.extend(
        filter
            .from_ms
            .map(|ms| format!("from {}", format_timestamp(ms))),
    );
    parts.extend(filter.is_disabled.then(|| "disabled".into()));

    parts.join(", ")
}

/// Describes a bucket's lifecycle rule, and how many existing objects it affects at once and later.
pub(crate) fn describe_lifecycle_effect(rule: &LifecycleRule, plan: Option<RulePlan>) -> String {
    let age = wmall_proto::health::span(rule.objects.older_than_ms);
    let scope = match rule.objects.prefix.as_str() {
        "" => "in the whole bucket".into(),
        prefix => format!("under {prefix:?}"),
    };
    let count = plan.map_or(
        "the cluster's release cannot count the objects".into(),
        |plan| {
            format!(
                "{} object(s) with {} at once, and {} more later",
                plan.objects,
                format_bytes(plan.bytes),
                plan.later
            )
        },
    );

    format!(
        "{} after {age} {scope}: {count}",
        describe_lifecycle_action(rule)
    )
}
