//! Renders the one-sentence health verdict, and the findings grouped by root cause.

use askama::Template;
use wmall_insight::diagnosis::{Diagnosed, RootCauseTree};
use wmall_insight::language::translation;
use wmall_proto::grade::Grade;
use wmall_proto::health::{Finding, Severity, chain_halt};

use crate::{render, tr, words};

/// A CSS class and an icon. Each icon has a distinct shape, so that colour is not needed to tell them apart.
pub(crate) type StatusStyle = (&'static str, &'static str);

pub(crate) const HEALTHY_STYLE: StatusStyle = ("stable", "●");
pub(crate) const WARNING_STYLE: StatusStyle = ("warning", "▲");
pub(crate) const DANGER_STYLE: StatusStyle = ("danger", "◆");

/// The findings that mean that some or all writes fail.
const WRITE_REJECTIONS: [&str; 5] = [
    "WRITES_REFUSED",
    "WRITES_FENCED",
    "WRITES_WAIT",
    "CAPACITY_FULL",
    "METADATA_FULL",
];

fn severity_style(severity: Option<Severity>) -> StatusStyle {
    match severity {
        None => ("muted", "○"),
        Some(Severity::Warning) => WARNING_STYLE,
        Some(Severity::Error) => DANGER_STYLE,
    }
}

/// Says in one sentence whether the data is safe, and whether anything needs attention.
pub(crate) fn health_verdict(worst: Grade, findings: &[Finding]) -> (StatusStyle, String) {
    let severity = wmall_proto::health::worst(findings);
    let rejects_writes = findings
        .iter()
        .any(|finding| WRITE_REJECTIONS.contains(&finding.code));

    match (worst, severity) {
        (Grade::Lost, _) => (DANGER_STYLE, tr!("Data is lost")),
        (Grade::Unavailable, _) => (DANGER_STYLE, tr!("Some data cannot be read")),
        (Grade::Danger, _) => (DANGER_STYLE, tr!("One more failure could lose data")),
        _ if rejects_writes => (
            DANGER_STYLE,
            tr!("Writes are rejected, but the stored data is safe"),
        ),
        _ if chain_halt(findings).is_some() => (
            DANGER_STYLE,
            tr!("The chain has halted, but the stored data is safe"),
        ),
        (_, Some(Severity::Error)) => (
            DANGER_STYLE,
            tr!("Data is safe, but the cluster needs attention now"),
        ),
        (Grade::Warning, _) => (WARNING_STYLE, tr!("Data is safe, with reduced redundancy")),
        (_, Some(Severity::Warning)) => (
            WARNING_STYLE,
            tr!("Data is safe, but the cluster needs attention"),
        ),
        (_, None) => (
            HEALTHY_STYLE,
            tr!("Data is safe, and the cluster is healthy"),
        ),
    }
}

#[derive(Template)]
#[template(path = "findings.html")]
struct Findings<'a> {
    trees: &'a [RootCauseTree],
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
        Some(format!("{title} {}", words::format_name_list(subjects)))
    }

    fn mark_of_tree(tree: &RootCauseTree) -> StatusStyle {
        severity_style(tree.worst_unmuted_severity())
    }

    fn mark_of(diagnosed: &Diagnosed) -> StatusStyle {
        severity_style(Some(diagnosed.finding.severity))
    }
}

pub(crate) fn render_findings(trees: &[RootCauseTree]) -> String {
    render(&Findings { trees }).trim().into()
}
