//! Chart of the completeness ratio: its history on the left, its forecast on the right.

use askama::Template;
use wmall_proto::status::ClusterStatus;

use crate::{render, tr, words};

const DAY_MS: u64 = 86_400_000;
/// The longest period of history, and of forecast, that the chart shows.
const MAX_CHART_PERIOD_MS: u64 = 90 * DAY_MS;
const MIN_CHART_PERIOD_MS: u64 = 300_000;

/// Coordinates are percentages of the chart's size. The SVG clips what lies outside.
#[derive(Template)]
#[template(path = "chart.html")]
struct Chart {
    /// The points of the history line.
    past: String,
    /// The point of the current ratio, where history and forecast meet.
    here: String,
    /// The points of the forecast line. Empty if there is no forecast.
    ahead: String,
    since: String,
    description: String,
}

/// Renders the chart. `history` holds pairs of a Unix time in milliseconds and a ratio in
/// millionths, oldest first.
pub(crate) fn render_ratio_chart(history: &[(u64, u64)], status: &ClusterStatus) -> String {
    let ClusterStatus {
        capacity,
        forecast,
        now_ms,
        ..
    } = status;
    let y = |ppm: f64| 100.0 - ppm / 1e4;
    let present = capacity.ratio_ppm as f64;
    let here = format!("50,{:.1}", y(present));

    let past_ms = history
        .first()
        .map_or(0, |(at_ms, _)| now_ms.saturating_sub(*at_ms))
        .clamp(MIN_CHART_PERIOD_MS, MAX_CHART_PERIOD_MS);
    let past = history.iter().filter_map(|(at_ms, ppm)| {
        let age_ms = now_ms
            .checked_sub(*at_ms)
            .filter(|age_ms| *age_ms <= past_ms)?;
        Some(format!(
            "{:.1},{:.1} ",
            50.0 - 50.0 * age_ms as f64 / past_ms as f64,
            y(*ppm as f64)
        ))
    });

    // Compute the ratio at the chart's right edge. The line is drawn through the next capacity
    // threshold at its forecast date, because that date, unlike the plain growth rate, takes
    // lifecycle rules into account.
    let end = forecast.as_ref().map(|forecast| {
        let next = forecast
            .crossings
            .iter()
            .find_map(|crossing| Some((crossing.p50_ms?, crossing.ratio_ppm)));
        next.map_or(present, |(at_ms, ppm)| {
            present
                + (ppm as f64 - present) * MAX_CHART_PERIOD_MS as f64
                    / at_ms.saturating_sub(*now_ms).max(DAY_MS / 24) as f64
        })
    });

    render(&Chart {
        past: String::from_iter(past) + &here,
        ahead: end.map_or(String::new(), |end| format!("{here} 100,{:.1}", y(end))),
        here,
        since: tr!("{} ago", words::span(past_ms)),
        description: match end {
            Some(end) => tr!(
                "History of the ratio, and its forecast of {} in 90 days",
                format!("{:.2}", end / 1e6)
            ),
            None => tr!("History of the ratio"),
        },
    })
}
