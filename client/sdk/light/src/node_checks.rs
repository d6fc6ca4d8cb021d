//! Health checks on what each node reports about itself and about its peers.

use wmall_chain_base::{BacklogView, StatusView};
use wmall_proto::health::{Finding, Severity};

/// The code of a health warning: a follower cannot use one of its upstreams.
pub const UPSTREAM_FAILING: &str = "UPSTREAM_FAILING";

type NodeReports = [(StatusView, BacklogView)];

/// A health check of the nodes. Internal and unstable.
pub struct NodeCheck {
    /// Code of the finding.
    pub code: &'static str,
    /// Severity of the finding.
    pub severity: Severity,
    advice: &'static str,
    /// Describes each problem that the check finds.
    diagnose: fn(&NodeReports) -> Vec<String>,
}

/// All health checks of the nodes. Internal and unstable.
pub const NODE_CHECKS: &[NodeCheck] = &[
    NodeCheck {
        code: UPSTREAM_FAILING,
        severity: Severity::Warning,
        advice: "check that the upstream runs, has this key and address, and lists the follower in `followers.allow`",
        diagnose: |reports| {
            let problems = reports.iter().flat_map(|(status, report)| {
                let failing = report.failing_upstreams.iter();
                failing.map(|problem| format!("{} cannot follow {problem}", status.name))
            });
            problems.collect()
        },
    },
    NodeCheck {
        code: "NODE_STALE",
        severity: Severity::Warning,
        advice: "these nodes may serve old balances; check their connections to the validators or to their upstreams",
        diagnose: |reports| by_node(reports, |_, report| report.staleness.clone()),
    },
    NodeCheck {
        code: "HISTORY_MISSING",
        severity: Severity::Warning,
        advice: "give the node access to the archive or to a peer that has these blocks, or lower `rpc.index_blocks`",
        diagnose: |reports| by_node(reports, |_, report| report.missing_history.clone()),
    },
    NodeCheck {
        code: "RPC_CERTIFICATE_EXPIRING",
        severity: Severity::Warning,
        advice: "replace the certificate's files, which needs no restart; a node renews its own while its key works",
        diagnose: |reports| by_node(reports, |_, report| report.expiring_certificate.clone()),
    },
    NodeCheck {
        code: "VOTE_LOG_UNVERIFIED",
        severity: Severity::Warning,
        advice: "start the store, or the validators that were not restored; see docs/runbook.md",
        diagnose: |reports| {
            let problem = "its data directory is a copy, so it does not vote until the copy is known to be current";
            by_node(reports, |status, _| {
                (status.state == "unverified").then(|| problem.into())
            })
        },
    },
    NodeCheck {
        code: "VALIDATOR_DOWN",
        severity: Severity::Warning,
        advice: "ask its member to start it, or replace it with `wmall chain council seats`",
        diagnose: dead_validators,
    },
];

fn by_node(
    reports: &NodeReports,
    problem: impl Fn(&StatusView, &BacklogView) -> Option<String>,
) -> Vec<String> {
    let describe = |(status, report): &(StatusView, BacklogView)| {
        Some(format!("{}: {}", status.name, problem(status, report)?))
    };
    reports.iter().filter_map(describe).collect()
}

/// Names the validators that neither this client nor any well-connected node reaches.
fn dead_validators(reports: &NodeReports) -> Vec<String> {
    let epoch = reports.iter().map(|(status, _)| status.epoch).max();
    let current = reports
        .iter()
        .filter(|(status, _)| Some(status.epoch) == epoch);
    // A node without any peer is more likely cut off itself.
    let connected =
        current.filter(|(status, _)| status.connected > u64::from(status.seat.is_some()));
    let lists =
        Vec::from_iter(connected.filter_map(|(_, report)| report.disconnected_validators.as_ref()));

    let mut dead = Vec::from_iter(lists.iter().copied().flatten());
    dead.retain(|peer| {
        lists
            .iter()
            .all(|list| list.iter().any(|other| other.key == peer.key))
            && reports.iter().all(|(status, _)| status.key != peer.key)
    });

    // A node that has started since the validator died does not know its name.
    dead.sort_by_key(|peer| (peer.key, peer.name.is_none()));
    dead.dedup_by_key(|peer| peer.key);
    dead.iter()
        .map(|peer| format!("{} is down", peer.label()))
        .collect()
}

pub(crate) fn node_findings(reports: &NodeReports) -> Vec<Finding> {
    let finding = |check: &NodeCheck| {
        let problems = (check.diagnose)(reports);
        (!problems.is_empty()).then(|| Finding {
            code: check.code,
            severity: check.severity,
            what: problems.join("; "),
            advice: check.advice,
            muted: false,
        })
    };
    NODE_CHECKS.iter().filter_map(finding).collect()
}
