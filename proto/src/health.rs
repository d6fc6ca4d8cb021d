//! Findings that need attention, from a status, with codes that stay the same, for people and for alarms.
//!
//! One table ([`TABLE`]) says for each promise how it is known to be broken, under which code, and what to do
//! then. `wmall health`, the operations endpoint and docs/health.md go by it and have no list of their own.
//! Each part is a function of the status.

mod bounds;
mod disks;
mod room;
mod spans;
mod table;
mod upkeep;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use bounds::*;
pub use spans::span;
pub use table::TABLE;
pub use upkeep::heard;

use crate::status::ClusterStatus;

/// How bad it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// No data is lost or refused now; it may come to that.
    Warning,
    /// Something is lost, unreadable or refused.
    Error,
}

/// A promise, and all there is to say of its being broken.
pub struct Promise {
    /// The code of the finding, which does not change between versions.
    pub code: &'static str,
    /// How bad it is when it is broken.
    pub severity: Severity,
    /// The promise.
    pub promise: &'static str,
    /// How the cluster knows that it is broken.
    pub known_by: &'static str,
    /// Advice for the operator.
    pub advice: &'static str,
    /// Says what is the matter; none as long as the promise holds.
    pub broken: fn(&ClusterStatus) -> Option<String>,
}

/// A finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// Its code, which does not change between versions.
    pub code: &'static str,
    /// How bad it is.
    pub severity: Severity,
    /// The finding.
    pub what: String,
    /// The advice.
    pub advice: &'static str,
    /// Whether an operator does not want to hear of it for now: it does not count.
    pub muted: bool,
}

/// All codes there are, in the order of the table.
pub const CODES: [&str; TABLE.len()] = {
    let mut codes = [""; TABLE.len()];
    let mut i = 0;
    while i < codes.len() {
        codes[i] = TABLE[i].code;
        i += 1;
    }
    codes
};

/// The worst severity that is not muted.
pub fn worst(findings: &[Finding]) -> Option<Severity> {
    findings.iter().filter(|f| !f.muted).map(|f| f.severity).max()
}

/// Everything that needs attention, the worst first and what is muted last.
pub fn health(status: &ClusterStatus) -> Vec<Finding> {
    health_with(status, &[])
}

/// The codes of the findings that mean a chain produces no blocks, the most serious first.
pub const CHAIN_HALTS: [&str; 3] = ["CHAIN_FORKED", "CHAIN_STOPPED", "CHAIN_WAITS"];

/// Replaces the advice of `DELETION_HELD` while a chain's archive may depend on data that the restore forgot.
pub fn keep_deletion_held(findings: &mut [Finding]) {
    for finding in findings.iter_mut().filter(|finding| finding.code == "DELETION_HELD") {
        finding.advice =
            "do not allow deletion until the validators have checked and repaired the chain's archive";
    }
}

/// Likewise, with the findings about a chain among them. The cluster's mutes count for these too.
pub fn health_with(status: &ClusterStatus, of_chain: &[Finding]) -> Vec<Finding> {
    let finding = |promise: &Promise| {
        let &Promise { code, severity, advice, broken, .. } = promise;
        Some(Finding { code, severity, what: broken(status)?, advice, muted: false })
    };
    let mut findings: Vec<Finding> = TABLE.iter().filter_map(finding).chain(of_chain.to_vec()).collect();
    for finding in &mut findings {
        finding.muted = status.mutes.iter().any(|mute| mute.code == finding.code);
    }
    if of_chain.iter().any(|finding| finding.code == "ARCHIVE_GAP") {
        keep_deletion_held(&mut findings);
    }
    findings.sort_by_key(|f| (f.muted, std::cmp::Reverse(f.severity)));
    findings
}

#[cfg(test)]
mod tests;
