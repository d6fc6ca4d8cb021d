//! Chart of the completeness ratio: the last 24 hours on the left, the forecast on the right.

use wmall_proto::capacity::{CapacityLevel, CapacityReport, Forecast};

use crate::Sample;

/// Size of the chart in SVG units.
const WIDTH: f64 = 720.0;
const HEIGHT: f64 = 120.0;
/// X coordinate of the current time.
const NOW: f64 = 360.0;
/// Ratio at the top of the y axis.
const MAX_RATIO: f64 = 1.1;
const PAST_MS: f64 = 86_400_000.0;
const DAYS_AHEAD: f64 = 90.0;

/// A horizontal threshold line.
pub(crate) struct Line {
    pub(crate) y: String,
    pub(crate) label_y: String,
    pub(crate) label: &'static str,
    pub(crate) class: &'static str,
}

/// The chart's lines, as SVG coordinates.
pub(crate) struct Chart {
    pub(crate) past: String,
    pub(crate) ahead: String,
    pub(crate) lines: Vec<Line>,
    /// Text description of the chart for screen readers.
    pub(crate) words: String,
}

fn y(ratio: f64) -> f64 {
    HEIGHT * (1.0 - ratio.clamp(0.0, MAX_RATIO) / MAX_RATIO)
}

impl Chart {
    pub(crate) fn new(
        samples: &[Sample],
        (capacity, forecast): (&CapacityReport, Option<&Forecast>),
        now_ms: u64,
    ) -> Self {
        let present = capacity.ratio_ppm as f64 / 1e6;
        let point = |sample: &Sample| {
            let age = now_ms.saturating_sub(sample.at_ms) as f64;
            let x = NOW * (1.0 - age / PAST_MS);
            (x >= 0.0).then(|| format!("{x:.1},{:.1}", y(sample.ratio_ppm as f64 / 1e6)))
        };
        let here = format!("{NOW:.1},{:.1}", y(present));
        let past: Vec<String> = samples
            .iter()
            .filter_map(point)
            .chain([here.clone()])
            .collect();
        let per_day = |bytes: i64| bytes as f64 / capacity.total_bytes.max(1) as f64;
        let ahead = forecast.map(|forecast| {
            let end = present + DAYS_AHEAD * per_day(forecast.growth_per_day);
            // Clip the line where it leaves the top of the chart, so that it keeps its slope.
            let part = if end > MAX_RATIO {
                (MAX_RATIO - present) / (end - present)
            } else {
                1.0
            };
            let (x, end) = (
                NOW + (WIDTH - NOW) * part.clamp(0.0, 1.0),
                end.min(MAX_RATIO),
            );
            format!("{here} {x:.1},{:.1}", y(end))
        });
        let line = |ppm: u64, label, class| {
            let y = y(ppm as f64 / 1e6);
            Line {
                y: format!("{y:.1}"),
                label_y: format!("{:.1}", y + 11.0),
                label,
                class,
            }
        };
        let growth = forecast.map_or_else(
            || "a forecast needs a few hours of samples".to_string(),
            |forecast| {
                format!(
                    "forecast {:.2} in 90 days",
                    present + DAYS_AHEAD * per_day(forecast.growth_per_day)
                )
            },
        );
        Self {
            past: past.join(" "),
            ahead: ahead.unwrap_or_default(),
            lines: vec![
                line(CapacityLevel::WARNING_PPM, "0.70 alarm", "warning"),
                line(CapacityLevel::DANGER_PPM, "0.85 urgent", "danger"),
                line(1_000_000, "1.00 full", "lost"),
            ],
            words: format!("The completeness ratio is {present:.2}; {growth}."),
        }
    }
}
