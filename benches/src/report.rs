//! Formats results as rows of the table in `docs/benchmarks.md`.

use std::time::Duration;

/// Collects table rows.
pub(crate) struct Report(Vec<String>);

/// Throughput and latency of many small calls.
pub(crate) struct CallStats {
    pub(crate) per_second: f64,
    pub(crate) p50: Duration,
    pub(crate) p99: Duration,
}

impl CallStats {
    /// Summarizes the latencies of individual calls, which took `all` of wall-clock time in total.
    pub(crate) fn from_latencies(mut times: Vec<Duration>, all: Duration) -> Self {
        times.sort_unstable();
        let at = |q: f64| times[((times.len() - 1) as f64 * q) as usize];
        Self {
            per_second: times.len() as f64 / all.as_secs_f64(),
            p50: at(0.5),
            p99: at(0.99),
        }
    }
}

impl Report {
    pub(crate) fn new() -> Self {
        Self(Vec::new())
    }

    /// Adds a throughput in bytes per second, with a baseline and the target ratio `wanted`.
    pub(crate) fn add_throughput_row(
        &mut self,
        what: &str,
        rate: f64,
        against: &str,
        reference: f64,
        wanted: f64,
    ) {
        let gib = |r: f64| r / f64::from(1u32 << 30);
        let ratio = rate / reference;
        let verdict = if ratio >= wanted {
            "reached"
        } else {
            "falls short"
        };
        self.0.push(format!(
            "| {what} | {:.2} GiB/s | {against}: {:.2} GiB/s | {ratio:.2} | {wanted} | {verdict} |",
            gib(rate),
            gib(reference)
        ));
    }

    /// Adds a rate in calls per second, with the calls' latencies.
    pub(crate) fn add_rate_row(&mut self, what: &str, calls: &CallStats) {
        let ms = |d: Duration| d.as_secs_f64() * 1e3;
        let figure = format!("{:.0}/s", calls.per_second);
        let times = format!("p50 {:.1} ms, p99 {:.1} ms", ms(calls.p50), ms(calls.p99));
        self.add_row_without_target(what, &figure, &times);
    }

    /// Adds a preformatted result and baseline, with their ratio and the target ratio `wanted`.
    pub(crate) fn add_comparison_row(
        &mut self,
        what: &str,
        figure: String,
        reference: String,
        ratio: f64,
        wanted: f64,
    ) {
        let verdict = if ratio >= wanted {
            "reached"
        } else {
            "falls short"
        };
        self.0.push(format!(
            "| {what} | {figure} | {reference} | {ratio:.2} | {wanted} | {verdict} |"
        ));
    }

    /// Adds a result that must not exceed `wanted`.
    pub(crate) fn add_row_with_maximum(
        &mut self,
        what: &str,
        figure: f64,
        wanted: f64,
        unit: &str,
    ) {
        let verdict = if figure <= wanted {
            "reached"
        } else {
            "falls short"
        };
        self.0.push(format!(
            "| {what} | {figure:.1} {unit} | | | at most {wanted} {unit} | {verdict} |"
        ));
    }

    /// Adds a result that must be at least `wanted`.
    pub(crate) fn add_row_with_minimum(
        &mut self,
        what: &str,
        figure: f64,
        wanted: f64,
        unit: &str,
    ) {
        let verdict = if figure >= wanted {
            "reached"
        } else {
            "falls short"
        };
        self.0.push(format!(
            "| {what} | {figure:.0}{unit} | | | at least {wanted}{unit} | {verdict} |"
        ));
    }

    /// Adds a result that has no target, with optional text for the reference column.
    pub(crate) fn add_row_without_target(&mut self, what: &str, figure: &str, beside: &str) {
        self.0
            .push(format!("| {what} | {figure} | {beside} | | | |"));
    }

    pub(crate) fn print(&self) {
        println!("| what | figure | reference | ratio | wanted | |");
        println!("|---|---|---|---|---|---|");
        self.0.iter().for_each(|line| println!("{line}"));
    }
}

/// Returns the median (the upper one for an even count).
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

pub(crate) fn bytes_to_mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
