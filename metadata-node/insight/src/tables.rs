//! The tables and sentences that the CLI prints and the dashboard renders.

use wmall_proto::capacity::{CapacityLevel, CapacityReport};
use wmall_proto::insight::UsageRecord;
use wmall_proto::pool::RETAIN_FOREVER_MS;

use crate::accounts::{ByteAccount, ByteKind};
use crate::language::word;
use crate::plan::Transfers;
use crate::progress::{JobProgress, MirrorLag};
use crate::tr;
use crate::usage::{BucketUsage, Fill, Parts, RuleEffect};
use crate::words::{self, bytes, format_daily_growth, format_ratio, span};
use crate::work::Endangered;

pub struct Table {
    pub columns: Vec<String>,
    pub rows: Vec<Vec<String>>,
}

impl Table {
    /// `columns` has the headings, separated by `|`.
    pub fn new(columns: &str, rows: impl IntoIterator<Item = Vec<String>>) -> Self {
        Self {
            columns: columns.split('|').map(String::from).collect(),
            rows: rows.into_iter().collect(),
        }
    }
}

fn or_dash(text: Option<String>) -> String {
    text.filter(|text| !text.is_empty()).unwrap_or("-".into())
}

/// Builds a table with `first_columns` followed by the columns of `Fill`.
fn usage_table<'a>(
    first_columns: &str,
    rows: impl Iterator<Item = (Vec<String>, &'a Fill)>,
) -> Table {
    let row = |(mut cells, fill): (Vec<String>, &Fill)| {
        let alarm = fill.alarm_ms.map(|at_ms| match fill.ratio_ppm {
            CapacityLevel::WARNING_PPM.. => tr!("reached"),
            _ => words::format_date(at_ms),
        });
        let writable =
            (fill.ratio_ppm < CapacityReport::NO_ROOM_PPM).then(|| bytes(fill.writable_bytes));
        cells.extend([
            bytes(fill.used_bytes),
            or_dash(writable),
            format_ratio(fill.ratio_ppm),
            format_daily_growth(fill.growth_per_day),
            or_dash(alarm),
        ]);
        cells
    };

    Table::new(
        &tr!(
            "{}|used|writable|ratio|growth/day|0.70 alarm",
            first_columns
        ),
        rows.map(row),
    )
}

pub fn pool_usage_table(parts: &Parts) -> Table {
    let rows = parts.pools.iter().map(|pool| {
        (
            vec![pool.name.to_string(), pool.scheme.to_string()],
            &pool.fill,
        )
    });
    usage_table(word("pool|scheme"), rows)
}

pub fn zone_usage_table(parts: &Parts) -> Table {
    usage_table(
        word("zone"),
        parts
            .zones
            .iter()
            .map(|zone| (vec![zone.name.to_string()], &zone.fill)),
    )
}

/// Lists up to `limit` disks, the fullest first.
pub fn disk_usage_table(parts: &Parts, limit: usize) -> Table {
    let rows = parts.disks.iter().take(limit).map(|disk| {
        let name = format!("{}/{}", disk.node, disk.name);
        let name = if disk.in_service {
            name
        } else {
            tr!("{} (out of service)", name)
        };
        (vec![name, disk.zone.to_string()], &disk.fill)
    });
    usage_table(word("disk|zone"), rows)
}

pub fn space_breakdown_table(all: &[ByteAccount]) -> Table {
    let row = |account: &ByteAccount| {
        let by_timer = match account.deleted_by_ms {
            Some(at_ms) => tr!("deleted by {} UTC", words::at(at_ms)),
            None => tr!("after `wmall meta allow-deletion`"),
        };
        let (name, freed) = match account.kind {
            ByteKind::Live => (tr!("live data"), tr!("when it is removed")),
            ByteKind::Redundancy => (tr!("redundancy"), tr!("with the live data")),
            ByteKind::OldVersions => (
                tr!("old versions"),
                tr!("by a lifecycle rule, or when they are removed"),
            ),
            ByteKind::Removed => (tr!("removed, can be undeleted"), by_timer),
            ByteKind::Staged => (tr!("staged by unfinished uploads"), by_timer),
            ByteKind::AwaitingDeletion => (tr!("awaiting deletion"), by_timer),
            ByteKind::Unlisted => (tr!("unlisted: uncommitted or deleted"), by_timer),
            ByteKind::AwaitingCompaction => (
                tr!("awaiting compaction"),
                tr!("when half of a segment is dead, or a tenth at the alarm"),
            ),
            ByteKind::Missing => (tr!("missing from the responding disks"), String::new()),
        };

        vec![
            name,
            format_daily_growth(Some(account.bytes)),
            or_dash((account.bytes > 0).then_some(freed)),
        ]
    };

    let sum = all
        .iter()
        .map(|account| account.bytes)
        .reduce(i64::saturating_add);
    let total = sum.map(|_| vec![tr!("total"), format_daily_growth(sum), String::new()]);
    Table::new(
        word("disk space|size|freed"),
        all.iter().map(row).chain(total),
    )
}

fn describe_rules(bucket: &BucketUsage) -> String {
    let retention = match bucket.rules.retention_ms {
        0 => None,
        RETAIN_FOREVER_MS => Some(tr!("retain forever")),
        ms => Some(tr!("retain {}", span(ms))),
    };
    let versioning = bucket.is_versioned.then(|| tr!("versioned"));
    let undelete = tr!("undelete {}", span(bucket.rules.undelete_ms));
    let lifecycle = bucket.lifecycle.iter().map(|rule| {
        let prefix = rule.prefix.escape_debug();
        let age = span(rule.after_ms);
        match &rule.effect {
            RuleEffect::Move(pool) => tr!("move {}* to {} after {}", prefix, pool, age),
            RuleEffect::Expire => tr!("expire {}* after {}", prefix, age),
            RuleEffect::ExpireVersions => tr!("expire old versions of {}* after {}", prefix, age),
            RuleEffect::Prune => tr!("prune markers or uploads of {}* after {}", prefix, age),
        }
    });

    words::format_name_list(&Vec::from_iter(
        versioning
            .into_iter()
            .chain(retention)
            .chain([undelete])
            .chain(lifecycle),
    ))
}

pub fn bucket_usage_table(all: &[BucketUsage]) -> Table {
    let row = |bucket: &BucketUsage| {
        let quotas = [
            bucket.rules.max_bytes.map(bytes),
            bucket
                .rules
                .max_objects
                .map(|count| tr!("{} objects", count)),
        ];
        vec![
            bucket.name.to_string(),
            bucket.pool.clone(),
            bucket.objects.to_string(),
            bytes(bucket.used_bytes),
            or_dash(Some(
                Vec::from_iter(quotas.into_iter().flatten()).join(", "),
            )),
            format_daily_growth(bucket.growth_per_day),
            or_dash(bucket.mirror_lag_ms.map(span)),
            describe_rules(bucket),
        ]
    };

    Table::new(
        word("bucket|pool|objects|used|quota|growth/day|mirror lag|rules"),
        all.iter().map(row),
    )
}

pub fn usage_history_table(records: &[UsageRecord]) -> Table {
    let row = |record: &UsageRecord| {
        vec![
            words::at(record.at_ms),
            format_ratio(record.ratio_ppm),
            bytes(record.needed_bytes),
            bytes(record.total_bytes),
        ]
    };
    Table::new("time (UTC)|ratio|needed|usable", records.iter().map(row))
}

pub fn endangered_buckets_table(all: &[Endangered]) -> Table {
    let row = |entry: &Endangered| {
        let heights = Vec::from_iter(
            entry
                .heights
                .iter()
                .map(|(first, last)| format!("{first}-{last}")),
        );
        vec![
            entry
                .bucket
                .as_ref()
                .map_or(tr!("(files without a name)"), ToString::to_string),
            word(entry.grade.as_str()).into(),
            entry.objects.to_string(),
            bytes(entry.bytes),
            or_dash(Some(heights.join(", "))),
        ]
    };

    Table::new(
        word("bucket at risk|grade|objects|size|block heights"),
        all.iter().map(row),
    )
}

pub fn job_progress_table(all: &[JobProgress]) -> Table {
    let row = |job: &JobProgress| {
        let view = &job.view;
        vec![
            view.job.number.to_string(),
            format!("{} {}", word(view.job.kind.as_str()), view.job.what),
            job.state(),
            format!("{:.1}%", view.permille() as f64 / 10.0),
            or_dash(view.eta_ms.map(span)),
        ]
    };

    Table::new(
        word("job|operation|state|progress|time left"),
        all.iter().map(row),
    )
}

pub fn mirror_lag_table(all: &[MirrorLag]) -> Table {
    let row = |mirror: &MirrorLag| {
        vec![
            mirror.name.escape_debug().to_string(),
            span(mirror.lag_ms),
            span(mirror.max_lag_ms),
        ]
    };
    Table::new(word("mirror|lag|limit"), all.iter().map(row))
}

/// Describes what a plan would lose, and which slots could not move.
pub fn describe_plan_losses(transfers: &Transfers) -> Vec<String> {
    let lost = (transfers.lost_bytes > 0).then(|| {
        tr!(
            "About {} of content would be lost.",
            bytes(transfers.lost_bytes)
        )
    });
    let stuck = (transfers.stuck_slots > 0).then(|| {
        tr!(
            "{} slots would have to move, but no disk could take them.",
            transfers.stuck_slots
        )
    });
    lost.into_iter().chain(stuck).collect()
}

/// Describes what a plan would copy, and what it assumes.
pub fn describe_plan_effects(transfers: &Transfers) -> Vec<String> {
    let pools = transfers
        .rebalanced_bytes
        .iter()
        .filter(|(_, moved)| **moved > 0);
    let mut all = Vec::from_iter(
        pools.map(|(pool, moved)| tr!("Pool {} would copy {} between disks.", pool, bytes(*moved))),
    );
    if transfers.reencoded_bytes > 0 {
        all.push(tr!(
            "Moving the buckets would write {}.",
            bytes(transfers.reencoded_bytes)
        ));
    }
    if all.is_empty() {
        all.push(tr!("No data would move."));
    }

    all.extend(
        transfers
            .new_zones
            .iter()
            .map(|zone| tr!("The zone {} would be new.", zone)),
    );
    all.extend(transfers.weights.iter().map(|(size, weight)| {
        tr!(
            "Each new disk of {} would have the weight {}.",
            bytes(*size),
            weight
        )
    }));
    all
}
