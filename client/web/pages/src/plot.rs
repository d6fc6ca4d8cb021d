//! Charts of values over time, as SVG that stretches to any width while its labels keep their size.

use askama::Template;
use serde_json::{Value, json};

use crate::{render, show_time};

/// Size of the drawing area in SVG units.
const PLOT_WIDTH: f64 = 1000.0;
const PLOT_HEIGHT: f64 = 100.0;
const DAY_MS: u64 = 86_400_000;

/// How a chart draws its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// Straight lines between the points.
    Line,
    /// A step line: it stays level at each value until the time of the next point.
    Steps,
    /// One bar for the day that starts at each point.
    Days,
}

/// A chart with up to three series.
#[derive(Debug, Clone, PartialEq)]
pub struct Plot {
    /// The chart's name in JSON.
    pub key: &'static str,
    /// The unit of the values.
    pub unit: String,
    /// How the values are drawn.
    pub shape: Shape,
    /// The first and last time, in milliseconds since the Unix epoch.
    pub span_ms: (u64, u64),
    /// The name of each series, and its times and values in order.
    pub series: Vec<(&'static str, Vec<(u64, f64)>)>,
}

#[derive(Template)]
#[template(path = "plot.html")]
struct PlotTemplate<'a> {
    plot: &'a Plot,
    summary: String,
    ticks: [String; 2],
    ends: [String; 2],
    paths: Vec<String>,
}

/// Returns the smallest round number that is at least `max`.
fn axis_maximum(max: f64) -> f64 {
    let power = 10f64.powf(if max > 0.0 { max.log10().floor() } else { 0.0 });
    let steps = [1.0, 2.0, 4.0, 6.0, 8.0].map(|step| step * power);
    steps
        .into_iter()
        .find(|top| *top >= max)
        .unwrap_or(10.0 * power)
        .max(if max > 0.0 { 0.0 } else { 2.0 })
}

fn format_number(value: f64) -> String {
    match value {
        1e9.. => format!("{} billion", format_number(value / 1e9)),
        1e6.. => format!("{} million", format_number(value / 1e6)),
        _ => {
            let decimals = if value > 0.0 {
                (2.0 - value.log10().floor()).clamp(0.0, 9.0) as usize
            } else {
                0
            };
            let text = format!("{value:.decimals$}");
            if decimals == 0 {
                text
            } else {
                text.trim_end_matches('0').trim_end_matches('.').into()
            }
        }
    }
}

impl Plot {
    /// Returns the SVG path of the series at index `position`. `top` is the value at the top of the
    /// chart.
    fn series_svg_path(&self, position: usize, points: &[(u64, f64)], top: f64) -> String {
        let (from, until) = self.span_ms;
        let x = |ms: u64| {
            PLOT_WIDTH * (ms.clamp(from, until.max(from)) - from) as f64
                / until.saturating_sub(from).max(1) as f64
        };
        let bar = x(from + DAY_MS) * 0.8 / self.series.len() as f64;

        let step = |(at, (ms, value)): (usize, &(u64, f64))| {
            let x = x(*ms);
            let y = PLOT_HEIGHT * (1.0 - value / top);
            match self.shape {
                Shape::Days => {
                    format!(
                        "M{:.1} {PLOT_HEIGHT}V{y:.1}h{bar:.1}V{PLOT_HEIGHT}z",
                        x + bar * position as f64
                    )
                }
                _ if at == 0 => format!("M{x:.1} {y:.1}h0"),
                Shape::Line => format!("L{x:.1} {y:.1}"),
                Shape::Steps => format!("H{x:.1}V{y:.1}"),
            }
        };

        let end =
            (self.shape == Shape::Steps && !points.is_empty()).then(|| format!("H{PLOT_WIDTH}"));
        points.iter().enumerate().map(step).chain(end).collect()
    }

    /// Renders the plot as HTML.
    pub fn html(&self) -> String {
        let values = || {
            self.series
                .iter()
                .flat_map(|(_, points)| points)
                .map(|(_, value)| *value)
        };
        let top = axis_maximum(values().fold(0.0, f64::max));

        let describe = |(name, points): &(&str, Vec<(u64, f64)>)| match points.last() {
            Some((_, last)) => format!(
                "{name}: latest value {} {}",
                format_number(*last),
                self.unit
            ),
            None => format!("{name}: no values"),
        };

        let (from, until) = self.span_ms;
        let is_days = self.shape == Shape::Days || until.saturating_sub(from) > 3 * DAY_MS;
        let end = |ms: u64| {
            show_time(ms)
                .chars()
                .take(if is_days { 10 } else { 16 })
                .collect()
        };

        render(&PlotTemplate {
            plot: self,
            summary: Vec::from_iter(self.series.iter().map(describe)).join("; "),
            ticks: [
                format!("{} {}", format_number(top), self.unit),
                format_number(top / 2.0),
            ],
            ends: [end(from), end(until.saturating_sub(1))],
            paths: self
                .series
                .iter()
                .enumerate()
                .map(|(at, (_, points))| self.series_svg_path(at, points, top))
                .collect(),
        })
    }

    pub(crate) fn json(&self) -> Value {
        Value::Object(
            self.series
                .iter()
                .map(|(name, points)| (name.replace(' ', "_"), json!(points)))
                .collect(),
        )
    }
}
