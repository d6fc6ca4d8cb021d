//! Arranges findings as trees: a cause, its remedies, and its consequences.

use std::cmp::Reverse;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::health::{Finding, Severity};

use crate::causes;
use crate::remedies::remedies;
pub use crate::remedy::Remedy;
use crate::survey::LeaderHealthReports;

/// A failed health check, together with its cause, the components that it affects, and its
/// remedies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Diagnosed {
    #[serde(flatten)]
    pub finding: Finding,
    /// Code of the finding that explains this one. Null for a root cause.
    pub cause: Option<&'static str>,
    /// The nodes, disks or gateways concerned, if the check knows them.
    pub subjects: Vec<String>,
    /// What to do in the present state. Only a root cause has remedies.
    pub remedies: Vec<Remedy>,
    #[serde(skip)]
    pub depth: usize,
}

/// A root cause, followed by its consequences in depth-first order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RootCauseTree {
    pub root: Diagnosed,
    pub consequences: Vec<Diagnosed>,
}

impl RootCauseTree {
    pub fn all(&self) -> impl Iterator<Item = &Diagnosed> {
        [&self.root].into_iter().chain(&self.consequences)
    }

    /// Returns the worst severity among the tree's findings, or `None` if they are all muted.
    pub fn worst_unmuted_severity(&self) -> Option<Severity> {
        self.all()
            .filter(|one| !one.finding.muted)
            .map(|one| one.finding.severity)
            .max()
    }
}

fn affected_component_names(code: &str, survey: &LeaderHealthReports) -> Vec<String> {
    let down = survey.gateways.iter().filter(|gateway| gateway.is_down());
    match code {
        "GATEWAYS_DOWN" => down.map(|gateway| gateway.name.to_string()).collect(),
        _ => (survey.work.space.subjects(code))
            .or_else(|| survey.work.stalls.subjects(code))
            .unwrap_or_else(|| causes::affected_nodes_and_disks(code, &survey.status)),
    }
}

/// Returns the direct and indirect consequences of the finding `code`, in depth-first order.
fn descendants(all: &[Diagnosed], code: &str, depth: usize) -> Vec<Diagnosed> {
    let mut found = Vec::new();
    for child in all.iter().filter(|one| one.cause == Some(code)) {
        found.push(Diagnosed {
            depth,
            ..child.clone()
        });
        found.extend(descendants(all, child.finding.code, depth + 1));
    }
    found
}

/// Groups findings into trees by root cause, the most harmful tree first. A muted finding forms a
/// tree of its own, so that it cannot hide other findings.
pub fn diagnose(survey: &LeaderHealthReports, findings: &[Finding]) -> Vec<RootCauseTree> {
    let is_active = |code: &&str| {
        findings
            .iter()
            .any(|other| other.code == *code && !other.muted)
    };
    let all = Vec::from_iter(findings.iter().map(|finding| {
        let cause = causes::possible_causes(finding.code, &survey.status)
            .into_iter()
            .find(is_active);
        Diagnosed {
            finding: finding.clone(),
            cause: cause.filter(|_| !finding.muted),
            subjects: affected_component_names(finding.code, survey),
            remedies: Vec::new(),
            depth: 0,
        }
    }));

    let mut trees = Vec::new();
    for root in all.iter().filter(|one| one.cause.is_none()) {
        let consequences = descendants(&all, root.finding.code, 1);
        let effects = Vec::from_iter(consequences.iter().map(|one| &one.finding));
        let remedies = remedies(survey, &root.finding, &root.subjects, &effects);
        trees.push(RootCauseTree {
            root: Diagnosed {
                remedies,
                ..root.clone()
            },
            consequences,
        });
    }

    // At equal severity, data loss comes first, then failed components, then ongoing conditions.
    trees.sort_by_key(|tree| {
        let is_loss = tree.root.finding.code == "CHUNKS_LOST";
        Reverse((
            tree.worst_unmuted_severity(),
            is_loss,
            !tree.root.subjects.is_empty(),
            !tree.consequences.is_empty(),
        ))
    });
    trees
}
