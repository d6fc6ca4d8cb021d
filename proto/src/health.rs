//! Health checks: derives findings with stable codes from the cluster status, for operators and for alerts.
//!
//! [`TABLE`] defines each check, its code, how a failure is detected and what to do about it. `wmall health`,
//! the operations endpoint and docs/health.md all use this table. Every check is a pure function of the
//! status.

mod bounds;
mod disks;
mod gateways;
mod processes;
mod space;
mod spans;
mod table;
mod upkeep;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use bounds::*;
pub use gateways::{
    GATEWAY_CHECKS, GatewayCheck, GatewayReport, GatewayStatus, GatewayTraffic, Traffic, Validity,
    gateway_health,
};
pub use processes::heard;
#[doc(hidden)]
pub use space::{SPACE_CODES, TOO_FEW_NODES_CHECK};
pub use spans::span;
pub use table::TABLE;
pub use upkeep::{MirrorReport, MirrorStatus, UPKEEP_CODES, Upkeep};

use crate::status::ClusterStatus;

/// Severity of a finding.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// No data is lost and no requests are rejected yet, but that may follow.
    Warning,
    /// Data is lost or unreadable, or requests are rejected.
    Error,
}

/// Definition of a health check.
pub struct Promise {
    /// Code of the finding. Stable across versions.
    pub code: &'static str,
    /// Severity of the finding when the check fails.
    pub severity: Severity,
    /// The condition that should hold.
    pub promise: &'static str,
    /// How the cluster detects a failure.
    pub known_by: &'static str,
    /// Advice for the operator.
    pub advice: &'static str,
    /// Runs the check. Returns a description of the problem, or `None` if the check passes.
    pub broken: fn(&ClusterStatus) -> Option<String>,
}

/// A failed health check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// Code of the check. Stable across versions.
    pub code: &'static str,
    /// Severity of the problem.
    pub severity: Severity,
    /// Description of the problem.
    pub what: String,
    /// What the operator should do.
    pub advice: &'static str,
    /// Whether an operator has muted this code. A muted finding does not affect the overall health.
    pub muted: bool,
}

/// All finding codes, in table order.
pub const CODES: [&str; TABLE.len()] = {
    let mut codes = [""; TABLE.len()];
    let mut i = 0;
    while i < codes.len() {
        codes[i] = TABLE[i].code;
        i += 1;
    }
    codes
};

/// Returns the worst severity among the findings that are not muted.
pub fn worst(findings: &[Finding]) -> Option<Severity> {
    findings
        .iter()
        .filter(|f| !f.muted)
        .map(|f| f.severity)
        .max()
}

/// Runs all health checks. Returns the findings with the most severe first and the muted ones last.
pub fn health(status: &ClusterStatus) -> Vec<Finding> {
    health_with(status, &[])
}

/// The codes of the findings that mean a chain produces no blocks, the most serious first.
pub const CHAIN_HALTS: [&str; 3] = ["CHAIN_FORKED", "CHAIN_STOPPED", "CHAIN_WAITS"];

/// Returns the finding that best explains why the chain produces no blocks, if any does.
pub fn chain_halt(findings: &[Finding]) -> Option<&Finding> {
    CHAIN_HALTS
        .iter()
        .find_map(|code| findings.iter().find(|finding| finding.code == *code))
}

/// Changes the advice of any `DELETION_HELD` finding to tell the operator not to allow deletion
/// yet. After a metadata restore, a chain's archive may depend on data that the restored metadata
/// does not list.
pub fn keep_deletion_held(findings: &mut [Finding]) {
    for finding in findings
        .iter_mut()
        .filter(|finding| finding.code == "DELETION_HELD")
    {
        finding.advice = "do not allow deletion until the validators have checked and repaired the chain's archive";
    }
}

/// Code of the finding of [`access_health`].
pub const ACCESS_HELD: &str = "ACCESS_HELD";

/// Returns the `ACCESS_HELD` finding if `is_held` is set. That means that gateways reject all
/// access keys and public access until an operator has reviewed them after a metadata restore.
pub fn access_health(is_held: bool) -> Vec<Finding> {
    Vec::from_iter(is_held.then(|| {
        Finding {
            code: ACCESS_HELD,
            severity: Severity::Error,
            what:
                "gateways reject all access keys and public access, because the restore may have revived some"
                    .into(),
            advice: "check them with `wmall meta review`, then run `wmall meta allow-access`",
            muted: false,
        }
    }))
}

/// Like [`health`], but also includes the findings of the chain and the gateways. The cluster's mutes apply to these too.
pub fn health_with(status: &ClusterStatus, others: &[Finding]) -> Vec<Finding> {
    let finding = |promise: &Promise| {
        let &Promise {
            code,
            severity,
            advice,
            broken,
            ..
        } = promise;
        Some(Finding {
            code,
            severity,
            what: broken(status)?,
            advice,
            muted: false,
        })
    };

    let mut findings: Vec<Finding> = TABLE
        .iter()
        .chain([&TOO_FEW_NODES_CHECK])
        .filter_map(finding)
        .chain(others.to_vec())
        .collect();

    for finding in &mut findings {
        finding.muted = status.mutes.iter().any(|mute| mute.code == finding.code);
    }
    if others.iter().any(|finding| finding.code == "ARCHIVE_GAP") {
        keep_deletion_held(&mut findings);
    }

    findings.sort_by_key(|f| (f.muted, std::cmp::Reverse(f.severity)));
    findings
}

#[cfg(test)]
mod tests;
