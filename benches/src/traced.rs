//! Measures the overhead of tracing on the small-file workload, and the time spent in each step.
//!
//! The speed of a shared machine varies from second to second by more than tracing costs. Three clusters,
//! each with a client process, therefore run concurrently: one without the tracing layer, one with tracing
//! off, and one that traces 1% of requests. The calls are CPU-bound, so the result is calls per CPU second.
//! Clusters also differ by chance, so each round uses new ones.

use std::collections::BTreeMap;

use anyhow::Result;
use wmall_tests::collector::{Collector, Span};

use crate::child::Child;
use crate::report::Report;
use crate::{env_or, median};

/// Argument that starts this program as one of those clients, with its own cluster.
pub(crate) const ROLE: &str = "small-in-turns";
const ROUNDS: u64 = 12;
const CALLS: [&str; 2] = ["put of 16 KiB", "get of 16 KiB"];

fn traced(share: &str, collector: &Collector) -> Result<Child> {
    let environment = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", collector.address()),
        ("OTEL_TRACES_SAMPLER", "parentbased_traceidratio"),
        ("OTEL_TRACES_SAMPLER_ARG", share),
        // With the default of 5 s, many spans would be exported after the measurement has ended.
        ("OTEL_BSP_SCHEDULE_DELAY", "250"),
    ];
    warm(&environment)
}

fn warm(environment: &[(&str, &str)]) -> Result<Child> {
    let mut cluster = Child::start(&[ROLE], environment)?;
    cluster.ask()?;
    Ok(cluster)
}

/// Runs the `traces` benchmark: compares the three setups, then runs one cluster with every request traced.
pub(crate) fn run(report: &mut Report) -> Result<()> {
    let collector = Collector::start();
    let (mut off, mut few): ([Vec<_>; 2], [Vec<_>; 2]) = Default::default();
    for _ in 0..env_or("WMALL_RUNS", ROUNDS).max(2) {
        let mut clusters = [
            warm(&[("OTEL_SDK_DISABLED", "true")])?,
            warm(&[])?,
            traced("0.01", &collector)?,
        ];
        for (off, few) in off.iter_mut().zip(&mut few) {
            let [without, with_off, with_few] = std::thread::scope(|scope| {
                let asking = clusters
                    .each_mut()
                    .map(|cluster| scope.spawn(|| cluster.ask()));
                asking.map(|thread| thread.join().unwrap())
            });
            let without = without?[0];
            off.push((with_off?[0], without));
            few.push((with_few?[0], without));
        }
    }
    for (i, call) in CALLS.iter().enumerate() {
        compare(&format!("{call}, traces off"), &off[i], 0.99, report);
        compare(&format!("{call}, 1% traced"), &few[i], 0.97, report);
    }
    let collector = Collector::start();
    let mut all = traced("1", &collector)?;
    for call in CALLS {
        report.plain(
            &format!("{call}, all traced"),
            &format!("{:.0} per CPU second", all.ask()?[0]),
            "",
        );
    }
    drop(all);
    steps(&collector.spans(), report);
    Ok(())
}

/// Reports the mean of the per-round ratios, plus or minus two standard errors.
fn compare(what: &str, rounds: &[(f64, f64)], wanted: f64, report: &mut Report) {
    let (ratios, count) = (
        rounds.iter().map(|(with, without)| with / without),
        rounds.len() as f64,
    );
    let mean = ratios.clone().sum::<f64>() / count;
    let variance = ratios.map(|ratio| (ratio - mean).powi(2)).sum::<f64>() / (count - 1.0);
    let figure = format!("{mean:.3} ± {:.3}", 2.0 * (variance / count).sqrt());
    let without = median(rounds.iter().map(|(_, without)| *without).collect());
    report.share(
        what,
        figure,
        format!("without the tracing layer: {without:.0} per CPU second"),
        mean,
        wanted,
    );
}

/// Reports the latency of each step of a put and of a get, by kind of process.
fn steps(spans: &[Span], report: &mut Report) {
    let first = |span: &&Span| span.parent.is_empty();
    let traces: BTreeMap<&str, &str> = spans
        .iter()
        .filter(first)
        .map(|span| (&span.trace[..], &span.name[..]))
        .collect();
    let mut times: BTreeMap<(&str, &str, &str), Vec<u64>> = BTreeMap::new();
    for span in spans {
        let kind = span
            .process
            .trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
        if let Some(trace) = traces.get(&span.trace[..]) {
            times
                .entry((trace, kind, &span.name))
                .or_default()
                .push(span.nanos);
        }
    }
    for ((trace, kind, name), mut all) in times {
        all.sort_unstable();
        let ms = |q: f64| all[((all.len() - 1) as f64 * q) as usize] as f64 / 1e6;
        let (p50, p99) = (ms(0.5), ms(0.99));
        let figure = format!("p50 {p50:.1} ms, p99 {p99:.1} ms");
        report.plain(
            &format!("{trace}: {name}, {kind}"),
            &figure,
            &format!("{} spans", all.len()),
        );
    }
}
