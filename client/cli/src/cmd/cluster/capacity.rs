//! `wmall capacity`: reports how full the cluster is, forecasts its growth and previews node changes.

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::NodeName;
use wmall_proto::capacity::{
    CapacityLevel, CapacityPlan, CapacityReport, Crossing, Forecast, Loss, NewNodes, PeerAdvice,
};

use super::growth::ChainGrowth;
use crate::cmd::context::Context;
use crate::cmd::parse::parse_new_nodes;
use crate::exit::Failure;
use crate::output::{bytes, date, ratio, table};

#[derive(Debug, Subcommand)]
pub(crate) enum CapacityCommand {
    /// Forecast when the cluster will be full, and how many data nodes to add.
    Forecast,
    /// Preview how full the cluster would be after adding or removing nodes.
    ///
    /// Nothing is changed.
    Plan {
        /// Data nodes to add, such as 2x16T@hall-a for two nodes of 16 TiB each in zone hall-a. Repeatable.
        #[arg(long, value_name = "NxBYTES@ZONE", value_parser = parse_new_nodes)]
        add: Vec<NewNodes>,
        /// Name of a data node to remove. Repeatable.
        #[arg(long, value_name = "NODE")]
        remove: Vec<NodeName>,
    },
}

/// The cluster's statistical capacity forecast, together with the measured growth of the chain's archive.
#[derive(Serialize, JsonSchema)]
pub(crate) struct WithChain {
    #[serde(flatten)]
    forecast: Option<Forecast>,
    chain: ChainGrowth,
}

pub(crate) async fn capacity(
    context: &Context,
    command: Option<CapacityCommand>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    if let Some(CapacityCommand::Plan { add, remove }) = command {
        let planned = store.plan_capacity(CapacityPlan { add, remove }).await?;
        let now = store.status().await?;
        store.close().await;
        return context.format.print(&planned, |planned| {
            let forecast = describe_forecast(planned.forecast.as_ref(), now.now_ms);
            let present = ratio(now.capacity.ratio_ppm);
            format!(
                "current ratio {present}; with the planned changes:\n{}\n\n{forecast}",
                describe(&planned.capacity)
            )
        });
    }
    let status = store.status().await?;
    let growth = match &command {
        // The store's forecast is still useful if the chain cannot be queried.
        Some(CapacityCommand::Forecast) => ChainGrowth::read(context, &store, &status)
            .await
            .unwrap_or_else(|failure| {
                eprintln!("cannot determine the chain's growth: {}", failure.reason());
                None
            }),
        _ => None,
    };
    store.close().await;
    match command {
        None => context.format.print(&status.capacity, describe),
        Some(_) => {
            let now = status.now_ms;
            let Some(growth) = growth else {
                let describe =
                    |forecast: &Option<Forecast>| describe_forecast(forecast.as_ref(), now);
                return context.format.print(&status.forecast, describe);
            };
            let all = WithChain {
                forecast: status.forecast,
                chain: growth,
            };
            context.format.print(&all, |all| {
                describe_forecast(all.forecast.as_ref(), now) + &all.chain.describe(now)
            })
        }
    }
}

fn describe_forecast(forecast: Option<&Forecast>, now_ms: u64) -> String {
    let Some(forecast) = forecast else {
        return "not enough data for a forecast yet: usage is sampled once an hour".into();
    };
    let per_day = |n: i64| {
        let sign = if n < 0 { "-" } else { "" };
        format!("{sign}{}", bytes(n.unsigned_abs()))
    };
    let row = |c: &Crossing| match c.reached {
        true => vec![ratio(c.ratio_ppm), "reached".into(), "reached".into()],
        false => vec![
            ratio(c.ratio_ppm),
            date(c.p50_ms, now_ms),
            date(c.p90_ms, now_ms),
        ],
    };
    let count =
        |n: Option<u32>| n.map_or_else(|| "no number of nodes is enough".into(), |n| n.to_string());
    let PeerAdvice {
        peer_bytes,
        now,
        in_90_days,
    } = &forecast.peers;
    format!(
        "growth  {} per day; 10% chance of more than {}\nfrom    {} samples over {:.1} days\npeers   nodes \
         of {} to add to stay below 0.70: {} now, {} in 90 days\n\n{}",
        per_day(forecast.growth_per_day),
        per_day(forecast.growth_per_day_p90),
        forecast.samples,
        forecast.span_ms as f64 / 86_400_000.0,
        bytes(*peer_bytes),
        count(*now),
        count(*in_90_days),
        table(
            &["ratio", "expected (50%)", "early (10%)"],
            forecast.crossings.iter().map(row)
        )
    )
}

fn describe(report: &CapacityReport) -> String {
    let meaning = match report.level {
        CapacityLevel::Safe => "below the warning threshold of 0.70",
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
            format!("\n  without {what:<6} {} ({})", ratio(l.ratio_ppm), l.name)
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
        ratio(report.ratio_ppm),
        report.fullness(),
        ratio(report.overall_ppm),
        bytes(report.needed_bytes),
        bytes(report.total_bytes),
        bytes(report.raw_bytes),
        ratio(report.held_ppm),
        ratio(report.fullest_ppm),
        bytes(report.dead_bytes),
        loss("node", &report.without_largest_node),
        loss("zone", &report.without_largest_zone),
    )
}
