//! Small files while a collector gathers traces: what that costs, and in which step the time goes.
//!
//! A shared machine changes its speed from second to second by more than traces cost. So three clusters, each
//! with a client's process, take short turns: one without the layer of traces, one with traces off, and one
//! that traces one request in a hundred.

use std::collections::BTreeMap;

use anyhow::Result;
use wmall_tests::collector::{Collector, Span};

use crate::child::Child;
use crate::report::Report;
use crate::{asked, median};

/// The argument with which this program is such a client, with its cluster.
pub(crate) const ROLE: &str = "small-in-turns";
/// Turns of each cluster.
const TURNS: u64 = 72;
const CALLS: [&str; 2] = ["put of 16 KiB", "get of 16 KiB"];

fn traced(share: &str, collector: &Collector) -> Result<Child> {
    let environment = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", collector.address()),
        ("OTEL_TRACES_SAMPLER", "parentbased_traceidratio"),
        ("OTEL_TRACES_SAMPLER_ARG", share),
        // A turn takes about a second. With the usual 5 s, spans would be sent at the cost of other clusters.
        ("OTEL_BSP_SCHEDULE_DELAY", "250"),
    ];
    warm(&environment)
}

fn warm(environment: &[(&str, &str)]) -> Result<Child> {
    let mut cluster = Child::start(&[ROLE], environment)?;
    cluster.ask()?;
    Ok(cluster)
}

/// Compares the three, then runs one cluster with all requests traced.
pub(crate) fn run(report: &mut Report) -> Result<()> {
    let collector = Collector::start();
    let mut clusters = [warm(&[("OTEL_SDK_DISABLED", "true")])?, warm(&[])?, traced("0.01", &collector)?];
    let mut rates: [Vec<Vec<f64>>; 3] = Default::default();
    for turn in 0..asked("WMALL_RUNS", TURNS) {
        // Each follows each other one as often.
        for which in if turn.is_multiple_of(2) { [0, 1, 2] } else { [0, 2, 1] } {
            rates[which].push(clusters[which].ask()?);
        }
    }
    drop(clusters);
    let collector = Collector::start();
    let all = traced("1", &collector)?.ask()?;
    for (i, call) in CALLS.iter().enumerate() {
        let [without, off, few] =
            rates.each_ref().map(|turns| turns.iter().map(|rates| rates[i]).collect::<Vec<_>>());
        compare(&format!("{call}, traces off"), (&off, &without), 0.99, report);
        compare(&format!("{call}, 1% traced"), (&few, &without), 0.97, report);
        report.plain(&format!("{call}, all traced"), &format!("{:.0}/s", all[i]), "");
    }
    steps(&collector.spans(), report);
    Ok(())
}

/// Reports the median of the turns' ratios. Its 95% interval reaches √n ranks to either side.
fn compare(what: &str, (with, without): (&[f64], &[f64]), wanted: f64, report: &mut Report) {
    let mut ratios: Vec<f64> = with.iter().zip(without).map(|(with, without)| with / without).collect();
    ratios.sort_by(f64::total_cmp);
    let outside = (ratios.len() / 2).saturating_sub(ratios.len().isqrt() + 1);
    let (low, high) = (ratios[outside], ratios[ratios.len() - 1 - outside]);
    let figure = format!("{:.0}/s; the ratio is within {low:.3} and {high:.3}", median(with.to_vec()));
    let reference = format!("without the layer: {:.0}/s", median(without.to_vec()));
    report.share(what, figure, reference, median(ratios), wanted);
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
