//! The health checks of the cluster CA. Each check's facts and finding are here.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_proto::health::{Finding, Severity, span};
use wmall_proto::trust::{CA_WARNING_MS, TRUST_CODES};

const CA_ENDS: &str = TRUST_CODES[0];
const CA_ROTATION: &str = TRUST_CODES[1];

/// The leader's input to the checks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TrustFacts {
    /// The time until the newest CA or its issuer expires.
    pub ca_left_ms: Option<u64>,
    /// Whether a CA that was replaced is still trusted.
    pub is_overlapping: bool,
}

impl TrustFacts {
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let finding = |code, what, advice| Finding {
            code,
            severity: Severity::Warning,
            what,
            advice,
            muted: false,
        };

        let left_ms = self.ca_left_ms.filter(|ms| *ms < CA_WARNING_MS);
        let ends = left_ms.map(|ms| {
            finding(
                CA_ENDS,
                format!(
                    "the cluster CA expires in {}, and no node can connect after that",
                    span(ms)
                ),
                "replace it with `wmall cluster ca rotate`",
            )
        });
        let rotation = self.is_overlapping.then(|| {
            finding(
                CA_ROTATION,
                "the old CA is still trusted".into(),
                "see who has not moved with `wmall cluster ca status`, and then run `wmall cluster ca finish`",
            )
        });
        ends.into_iter().chain(rotation).collect()
    }
}
