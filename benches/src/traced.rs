//! Small files while a collector gathers traces: what that costs, and in which step the time goes.
//!
//! Each run is a process of its own, since traces are turned on by the environment at the start.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use wmall_tests::collector::{Collector, Span};

use crate::report::Report;
use crate::{asked, median};

/// Pairs of runs. Single runs differ by more than a few traces cost.
const PAIRS: u64 = 9;
/// Beginnings of the lines of the report that are compared.
const CALLS: [&str; 2] = ["put of 16 KiB", "get of 16 KiB"];

/// Runs the benchmark of small files without traces and with few, in turns; then once with all.
pub(crate) fn run(report: &mut Report) -> Result<()> {
    let (collector, mut pairs) = (Collector::start(), Vec::new());
    for _ in 0..asked("WMALL_RUNS", PAIRS) {
        pairs.push([small("0", collector.address())?, small("0.01", collector.address())?]);
    }
    let collector = Collector::start();
    let all = small("1", collector.address())?;
    for (i, call) in CALLS.iter().enumerate() {
        let [without, with] = [0, 1].map(|run| median(pairs.iter().map(|pair| pair[run][i]).collect()));
        let ratio = median(pairs.iter().map(|[without, with]| with[i] / without[i]).collect());
        let (what, reference) = (format!("{call}, 1% traced"), format!("without traces: {without:.0}/s"));
        report.share(&what, format!("{with:.0}/s"), reference, ratio, 0.97);
        report.plain(&format!("{call}, all traced"), &format!("{:.0}/s", all[i]), "");
    }
    steps(&collector.spans(), report);
    Ok(())
}

/// Puts and gets a second.
fn small(share: &str, collector: &str) -> Result<[f64; 2]> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("small").stderr(Stdio::inherit());
    if share != "0" {
        command.env("OTEL_EXPORTER_OTLP_ENDPOINT", collector);
        command
            .envs([("OTEL_TRACES_SAMPLER", "parentbased_traceidratio"), ("OTEL_TRACES_SAMPLER_ARG", share)]);
    }
    let output = command.output()?;
    anyhow::ensure!(output.status.success(), "the run with a share of {share} failed");
    let text = String::from_utf8(output.stdout)?;
    let rate = |call: &str| -> Result<f64> {
        let line = text.lines().find(|line| line.starts_with(&format!("| {call}")));
        let figure = line.and_then(|line| line.split(" | ").nth(1)).context("no figure")?;
        Ok(figure.trim_end_matches("/s").parse()?)
    };
    Ok([rate(CALLS[0])?, rate(CALLS[1])?])
}

/// The time of each step of a put and of a get, by the kind of process.
fn steps(spans: &[Span], report: &mut Report) {
    let first = |span: &&Span| span.parent.is_empty();
    let traces: BTreeMap<&str, &str> =
        spans.iter().filter(first).map(|span| (&span.trace[..], &span.name[..])).collect();
    let mut times: BTreeMap<(&str, &str, &str), Vec<u64>> = BTreeMap::new();
    for span in spans {
        let kind = span.process.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
        if let Some(trace) = traces.get(&span.trace[..]) {
            times.entry((trace, kind, &span.name)).or_default().push(span.nanos);
        }
    }
    for ((trace, kind, name), mut all) in times {
        all.sort_unstable();
        let ms = |q: f64| all[((all.len() - 1) as f64 * q) as usize] as f64 / 1e6;
        let (p50, p99) = (ms(0.5), ms(0.99));
        let figure = format!("p50 {p50:.1} ms, p99 {p99:.1} ms");
        report.plain(&format!("{trace}: {name}, {kind}"), &figure, &format!("{} times", all.len()));
    }
}
