//! Renders the one-sentence health verdict, and the findings grouped by root cause.

use askama::Template;
use wmall_insight::diagnosis::{Diagnosed, Tree};
use wmall_insight::language::translation;
use wmall_proto::grade::Grade;
use wmall_proto::health::{Finding, Severity, chain_halt};

use crate::{render, tr, words};

/// A CSS class and an icon. Each icon has a distinct shape, so that colour is not needed to tell them apart.
pub(crate) type Mark = (&'static str, &'static str);

pub(crate) const FINE: Mark = ("stable", "●");
pub(crate) const WARNING: Mark = ("warning", "▲");
pub(crate) const DANGER: Mark = ("danger", "◆");

fn mark(severity: Option<Severity>) -> Mark {
    match severity {
        None => ("muted", "○"),
        Some(Severity::Warning) => WARNING,
        Some(Severity::Error) => DANGER,
    }
}

/// Says in one sentence whether the data is safe, and whether anything needs attention.
pub(crate) fn verdict(worst: Grade, findings: &[Finding]) -> (Mark, String) {
    let severity = wmall_proto::health::worst(findings);
    match (worst, severity) {
        (Grade::Lost, _) => (DANGER, tr!("Data is lost")),
        (Grade::Unavailable, _) => (DANGER, tr!("Some data cannot be read")),
        (Grade::Danger, _) => (DANGER, tr!("One more failure could lose data")),
        _ if chain_halt(findings).is_some() => (
            DANGER,
            tr!("The chain has halted, but the stored data is safe"),
        ),
        (_, Some(Severity::Error)) => (
            DANGER,
            tr!("Data is safe, but the cluster needs attention now"),
        ),
        (Grade::Warning, _) => (WARNING, tr!("Data is safe, with reduced redundancy")),
        (_, Some(Severity::Warning)) => (
            WARNING,
            tr!("Data is safe, but the cluster needs attention"),
        ),
        (_, None) => (FINE, tr!("Data is safe, and the cluster is healthy")),
    }
}

#[derive(Template)]
#[template(path = "findings.html")]
struct Findings<'a> {
    trees: &'a [Tree],
}

impl Findings<'_> {
    /// Returns a finding's translated title with its subjects. The finding's description is always
    /// in English.
    fn title(diagnosed: &Diagnosed) -> Option<String> {
        let title = translation(diagnosed.finding.code)?;
        let subjects = if diagnosed.cause.is_none() {
            &diagnosed.subjects[..]
        } else {
            &[]
        };
        Some(format!("{title} {}", words::list(subjects)))
    }

    fn mark_of_tree(tree: &Tree) -> Mark {
        mark(tree.impact())
    }

    fn mark_of(diagnosed: &Diagnosed) -> Mark {
        mark(Some(diagnosed.finding.severity))
    }
}

pub(crate) fn findings(trees: &[Tree]) -> String {
    render(&Findings { trees })
}
