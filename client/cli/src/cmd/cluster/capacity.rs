//! `wmall capacity`: reports how full the cluster is, forecasts its growth and previews node changes.

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_client_store::Client;
use wmall_insight::tables;
use wmall_insight::usage::{Parts, Usage};
use wmall_proto::capacity::{CapacityLevel, CapacityReport, Crossing, Forecast, Loss};
use wmall_proto::insight::{InsightQuery, UsageRecord};

use super::growth::ChainGrowth;
use super::insight::{describe_tables, fetch_report};
use super::scenario::{CapacityScenarioArgs, needs_upgrade_error};
use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::{format_bytes, format_capacity_ratio, format_forecast_date, format_table};

/// Maximum number of disks that a table shows, starting with the fullest. JSON output lists all
/// disks.
const MAX_DISKS_IN_TABLE: usize = 12;

#[derive(Debug, Subcommand)]
pub(crate) enum CapacityCommand {
    /// Forecast when the cluster will be full, and which data nodes to add.
    Forecast(CapacityScenarioArgs),
    /// Preview how full the cluster would be after some changes, and how much data would move.
    ///
    /// Nothing is changed.
    Plan(CapacityScenarioArgs),
    /// List the usage of the last 13 months. JSON also has the pools and the largest buckets.
    History,
}

/// How full the cluster and its parts are.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownCapacity {
    #[serde(flatten)]
    report: CapacityReport,
    #[serde(flatten)]
    usage: Usage,
}

/// The cluster's statistical capacity forecast, together with the measured growth of the chain's archive.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WithChain {
    #[serde(flatten)]
    forecast: Option<Forecast>,
    #[serde(flatten)]
    parts: Parts,
    #[serde(skip_serializing_if = "Option::is_none")]
    chain: Option<ChainGrowth>,
}

pub(crate) async fn run_capacity_command(
    context: &Context,
    command: Option<CapacityCommand>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let result = match command {
        None => show_capacity(context, &store).await,
        Some(CapacityCommand::Forecast(changes)) => {
            print_capacity_forecast(context, &store, changes).await
        }
        Some(CapacityCommand::Plan(changes)) => print_capacity_plan(context, &store, changes).await,
        Some(CapacityCommand::History) => print_usage_history(context, &store).await,
    };
    store.close().await;
    result
}

async fn fetch_usage(store: &Client) -> Result<Usage, Failure> {
    Ok(fetch_report(store, InsightQuery::Usage)
        .await?
        .unwrap_or_default())
}

async fn show_capacity(context: &Context, store: &Client) -> Result<(), Failure> {
    let shown = ShownCapacity {
        report: store.status().await?.capacity,
        usage: fetch_usage(store).await?,
    };
    context
        .format
        .print(&shown, |ShownCapacity { report, usage }| {
            describe_capacity_report(report)
                + &describe_pools_zones_and_disks(&usage.parts)
                + &describe_tables([
                    tables::space_breakdown_table(&usage.accounts),
                    tables::bucket_usage_table(&usage.buckets),
                ])
        })
}

async fn print_usage_history(context: &Context, store: &Client) -> Result<(), Failure> {
    let records: Vec<UsageRecord> = fetch_report(store, InsightQuery::History)
        .await?
        .ok_or_else(needs_upgrade_error)?;
    context
        .format
        .print(&records, |records| match records.is_empty() {
            true => {
                "no history yet: usage is recorded once an hour, from feature level 8 on".into()
            }
            false => describe_tables([tables::usage_history_table(records)])
                .trim_start_matches('\n')
                .into(),
        })
}

async fn print_capacity_plan(
    context: &Context,
    store: &Client,
    changes: CapacityScenarioArgs,
) -> Result<(), Failure> {
    let outcome = changes.evaluate(store).await?;
    let now = store.status().await?;

    context.format.print(&outcome, |outcome| {
        let harms = outcome
            .transfers
            .iter()
            .flat_map(tables::describe_plan_losses)
            .map(|harm| format!("warning: {harm}\n"));
        let transfers = outcome
            .transfers
            .iter()
            .flat_map(tables::describe_plan_effects);
        format!(
            "{}current ratio {}; with the planned changes:\n{}\n\n{}{}\n\n{}",
            String::from_iter(harms),
            format_capacity_ratio(now.capacity.ratio_ppm),
            describe_capacity_report(&outcome.whole.capacity),
            Vec::from_iter(transfers).join("\n"),
            describe_pools_zones_and_disks(&outcome.parts),
            describe_forecast(outcome.whole.forecast.as_ref(), now.now_ms),
        )
    })
}

async fn print_capacity_forecast(
    context: &Context,
    store: &Client,
    changes: CapacityScenarioArgs,
) -> Result<(), Failure> {
    let mut status = store.status().await?;
    let mut harms = Vec::new();
    let is_plain = changes == CapacityScenarioArgs::default();
    let parts = if is_plain {
        fetch_usage(store).await?.parts
    } else {
        let outcome = changes.evaluate(store).await?;
        harms.extend(
            outcome
                .transfers
                .iter()
                .flat_map(tables::describe_plan_losses),
        );
        status.capacity = outcome.whole.capacity;
        status.forecast = outcome.whole.forecast;
        outcome.parts
    };
    harms.iter().for_each(|harm| eprintln!("warning: {harm}"));

    // The store's forecast is still useful if the chain cannot be queried.
    let chain = ChainGrowth::measure(context, store, &status)
        .await
        .unwrap_or_else(|failure| {
            eprintln!("cannot determine the chain's growth: {}", failure.reason());
            None
        });

    let text = describe_forecast(status.forecast.as_ref(), status.now_ms)
        + &chain
            .as_ref()
            .map(|chain| chain.describe(status.now_ms))
            .unwrap_or_default()
        + &describe_pools_zones_and_disks(&parts);
    let is_known = status.forecast.is_some() || chain.is_some() || !is_plain;
    let shown = is_known.then_some(WithChain {
        forecast: status.forecast,
        parts,
        chain,
    });
    context.format.print(&shown, |_| text.clone())
}

fn describe_pools_zones_and_disks(parts: &Parts) -> String {
    let advice = parts
        .to_add
        .as_ref()
        .map_or(String::new(), |nodes| format!("\n\n{}", nodes.describe()));
    let rest = match parts.disks.len().saturating_sub(MAX_DISKS_IN_TABLE) {
        0 => String::new(),
        count => format!("\nand {count} more disks; `-o json` lists all"),
    };
    advice
        + &describe_tables([
            tables::pool_usage_table(parts),
            tables::zone_usage_table(parts),
            tables::disk_usage_table(parts, MAX_DISKS_IN_TABLE),
        ])
        + &rest
}

fn describe_forecast(forecast: Option<&Forecast>, now_ms: u64) -> String {
    let Some(forecast) = forecast else {
        return "not enough data for a forecast yet: usage is sampled once an hour; assume a rate with --grow".into();
    };

    let per_day = |n: i64| {
        let sign = if n < 0 { "-" } else { "" };
        format!("{sign}{}", format_bytes(n.unsigned_abs()))
    };
    let label = |c: &Crossing| match c.ratio_ppm {
        CapacityLevel::WRITES_STOP_PPM => format_capacity_ratio(c.ratio_ppm) + " (writes stop)",
        ppm => format_capacity_ratio(ppm),
    };
    let mut crossings = forecast.crossings.clone();
    crossings.sort_by_key(|c| c.ratio_ppm);
    let row = |c: &Crossing| match c.reached {
        true => vec![label(c), "reached".into(), "reached".into()],
        false => vec![
            label(c),
            format_forecast_date(c.p50_ms, now_ms),
            format_forecast_date(c.p90_ms, now_ms),
        ],
    };
    let basis = match forecast.samples {
        0 => ", as assumed".into(),
        samples => format!(
            "; 10% chance of more than {}\nfrom    {samples} samples over {:.1} days",
            per_day(forecast.growth_per_day_p90),
            forecast.span_ms as f64 / 86_400_000.0
        ),
    };

    format!(
        "growth  {} of disk space per day{basis}\n\n{}",
        per_day(forecast.growth_per_day),
        format_table(
            &["ratio", "expected (50%)", "early (10%)"],
            crossings.iter().map(row)
        )
    )
}

fn describe_capacity_report(report: &CapacityReport) -> String {
    if report.lacks_nodes() {
        let fill = format_capacity_ratio(report.held_ppm);
        return format!(
            "too few nodes are in service for a pool's redundancy scheme; their disks are filled to {fill}"
        );
    }

    let meaning = match report.level {
        CapacityLevel::Safe => "below the warning threshold of 0.70",
        CapacityLevel::Warning | CapacityLevel::Danger if report.limiting_disk().is_some() => {
            "the alarm is raised for the fullest disk; `wmall health` has the remedy"
        }
        CapacityLevel::Warning if report.ratio_ppm < CapacityLevel::WARNING_PPM => {
            "the alarm ends below 0.68: add disks or nodes"
        }
        CapacityLevel::Warning => "above the warning threshold of 0.70: add disks or nodes",
        CapacityLevel::Danger => "above 0.85: writes stop at 0.90; add disks or nodes now",
        CapacityLevel::WritesStopped => {
            "above 0.90: only validators may write; delete data, or add disks or nodes"
        }
        CapacityLevel::LedgerStopped => {
            "above 0.95: all writes are rejected; delete data, or add disks or nodes"
        }
    };

    let loss = |what: &str, loss: &Option<Loss>| {
        loss.as_ref().map_or_else(String::new, |l| {
            format!(
                "\n  without {what:<6} {} ({})",
                format_capacity_ratio(l.ratio_ppm),
                l.name
            )
        })
    };
    let fullest = report
        .fullest_disk
        .as_ref()
        .map_or_else(String::new, |disk| format!(" ({disk})"));

    format!(
        "completeness ratio  {} ({})  {meaning}\n\u{20} overall        {}: {} needed, {} usable given the \
         zones, {} raw\n\u{20} disks hold     {}\n\u{20} fullest disk   {}{fullest}\n\u{20} not compacted  \
         {}{}{}",
        format_capacity_ratio(report.ratio_ppm),
        report.fullness(),
        format_capacity_ratio(report.overall_ppm),
        format_bytes(report.needed_bytes),
        format_bytes(report.total_bytes),
        format_bytes(report.raw_bytes),
        format_capacity_ratio(report.held_ppm),
        format_capacity_ratio(report.fullest_ppm),
        format_bytes(report.dead_bytes),
        loss("node", &report.without_largest_node),
        loss("zone", &report.without_largest_zone),
    )
}
