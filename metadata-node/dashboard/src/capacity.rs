//! The pages about capacity: where the space goes, and what a change would do.

use askama::Template;
use wmall_insight::plan::PlanOutcome;
use wmall_insight::tables;
use wmall_insight::usage::{Parts, Usage};
use wmall_pages::{Plot, Shape};
use wmall_proto::insight::UsageRecord;

use crate::html::{paragraph, section, table};
use crate::{Head, render, tr, word, words};

#[derive(Template)]
#[template(path = "cards.html")]
struct CardsPageTemplate<'a> {
    title: &'a str,
    head: Head<'a>,
    cards: String,
}

struct FormInput<'a> {
    option: &'static str,
    label: &'static str,
    example: String,
    value: &'a str,
}

#[derive(Template)]
#[template(path = "plan_form.html")]
struct PlanForm<'a> {
    inputs: Vec<FormInput<'a>>,
    error: Option<&'a String>,
}

/// Renders the advice on how many nodes to add.
fn render_nodes_to_add(parts: &Parts) -> String {
    parts
        .to_add
        .iter()
        .map(|nodes| paragraph(&nodes.describe()))
        .collect()
}

fn pools_section(parts: &Parts) -> String {
    let note = word(
        "Sizes are content, without redundancy. Pools share their disks, so their writable space does not add up.",
    );
    section(
        "pools",
        word("Pools"),
        &(table(&tables::pool_usage_table(parts), None) + &paragraph(note)),
    )
}

fn render_zone_and_disk_sections(parts: &Parts) -> String {
    section(
        "zones",
        word("Zones"),
        &table(&tables::zone_usage_table(parts), None),
    ) + &section(
        "disks",
        word("Disks, the fullest first"),
        &table(&tables::disk_usage_table(parts, usize::MAX), None),
    )
}

fn history_chart(records: &[UsageRecord], head: Head<'_>) -> String {
    let status = head.status;
    let (unit, shift) = if status.capacity.total_bytes >> 40 > 0 {
        ("TiB", 40)
    } else {
        ("GiB", 30)
    };

    let past = records
        .iter()
        .map(|record| (record.at_ms, [record.needed_bytes, record.total_bytes]));
    let all = past.chain([(
        status.now_ms,
        [status.capacity.needed_bytes, status.capacity.total_bytes],
    )]);
    let series = |name, size_index: usize, share: f64| {
        let points = all.clone().map(|(at_ms, sizes)| {
            (
                at_ms,
                sizes[size_index] as f64 * share / (1u64 << shift) as f64,
            )
        });
        (name, points.collect())
    };

    let plot = Plot {
        key: "history",
        unit: unit.into(),
        shape: Shape::Line,
        span_ms: (
            records.first().map_or(status.now_ms, |first| first.at_ms),
            status.now_ms,
        ),
        series: vec![
            series(word("needed"), 0, 1.0),
            series(word("0.70 alarm"), 1, 0.7),
            series(word("usable"), 1, 1.0),
        ],
    };
    plot.html()
}

/// Renders the usage of pools, zones and disks. Internal and unstable.
pub fn capacity_page(head: Head<'_>, usage: &Usage, history: &[UsageRecord]) -> String {
    let accounts = match usage.accounts.is_empty() {
        true => paragraph(word("The leader has not counted them yet.")),
        false => table(&tables::space_breakdown_table(&usage.accounts), None),
    };

    let cards = pools_section(&usage.parts)
        + &section(
            "history",
            word("Up to 13 months of history"),
            &(history_chart(history, head) + &render_nodes_to_add(&usage.parts)),
        )
        + &section("accounts", word("Where the bytes are"), &accounts)
        + &render_zone_and_disk_sections(&usage.parts);
    render(&CardsPageTemplate {
        title: word("Capacity"),
        head,
        cards,
    })
}

/// Returns the inputs of the planning form, with the submitted values and with examples taken from
/// this cluster.
fn form_inputs<'a>(head: Head<'_>, fields: &'a [(String, String)]) -> Vec<FormInput<'a>> {
    let first = head.status.nodes.first();
    let node = first.map_or("data-1", |node| node.name.as_str());
    let zone = first.map_or("hall-a", |node| node.zone.as_str());
    let pool = head
        .status
        .pools
        .last()
        .map_or("3x", |pool| pool.name.as_str());

    let all = [
        ("add", word("Add nodes"), format!("2x16T@{zone}")),
        ("add-disks", word("Add disks"), format!("2x8T@{node}")),
        ("remove", word("Drain nodes or disks"), node.into()),
        (
            "lose",
            word("Lose nodes or disks"),
            format!("{node}/disk-1"),
        ),
        ("lose-zone", word("Lose zones"), zone.into()),
        ("move", word("Move buckets"), format!("blocks@{pool}")),
        ("grow", word("New content per day"), format!("50G@{pool}")),
        (
            "until",
            word("Stay below 0.70 until"),
            words::format_date(head.status.now_ms + 365 * 86_400_000),
        ),
        ("node-size", word("Size of new nodes"), "16T".into()),
    ];

    let value_of = |option| {
        fields
            .iter()
            .find(|(name, _)| name == option)
            .map_or("", |(_, value)| value)
    };
    all.map(|(option, label, example)| FormInput {
        option,
        label,
        example,
        value: value_of(option),
    })
    .into()
}

/// Renders the planning form with the plan's outcome or error. If no plan was submitted, shows the
/// cluster's current capacity. Internal and unstable.
pub fn plan_page(
    head: Head<'_>,
    usage: &Usage,
    fields: &[(String, String)],
    outcome: &Result<Option<PlanOutcome>, String>,
) -> String {
    let form = PlanForm {
        inputs: form_inputs(head, fields),
        error: outcome.as_ref().err(),
    };
    let mut cards = section("scenario", word("What if"), &render(&form));

    let present = words::format_ratio(head.status.capacity.ratio_ppm);
    match outcome {
        Err(_) => {}
        Ok(None) => {
            cards += &(section(
                "outcome",
                &tr!("Completeness ratio: {}", present),
                &render_nodes_to_add(&usage.parts),
            ) + &pools_section(&usage.parts))
        }
        Ok(Some(PlanOutcome {
            whole,
            parts,
            transfers,
        })) => {
            let harms = transfers
                .iter()
                .flat_map(tables::describe_plan_losses)
                .map(|harm| format!("<div class=\"danger\">{}</div>", paragraph(&harm)));
            let effects = transfers
                .iter()
                .flat_map(tables::describe_plan_effects)
                .map(|effect| paragraph(&effect));
            let title = tr!(
                "Completeness ratio: {} now; with these changes: {}",
                present,
                words::format_ratio(whole.capacity.ratio_ppm)
            );

            cards += &section(
                "outcome",
                &title,
                &(String::from_iter(harms.chain(effects)) + &render_nodes_to_add(parts)),
            );
            cards += &(pools_section(parts) + &render_zone_and_disk_sections(parts));
        }
    }

    render(&CardsPageTemplate {
        title: word("Planning"),
        head,
        cards,
    })
}
