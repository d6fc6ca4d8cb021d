//! The health check of the metadata's backup on the data nodes. Its facts and its finding are here.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_proto::NodeName;
use wmall_proto::backup::NO_BACKUP;
use wmall_proto::health::{Finding, Severity, span};

use crate::words;

const MAX_BACKUP_AGE_MS: u64 = 120_000;

/// The leader's input to the check.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BackupFacts {
    /// The data nodes that have the newest backup.
    pub nodes: Vec<NodeName>,
    /// The time since that backup last had every change. Absent until this leader has completed one.
    pub age_ms: Option<u64>,
    /// How long this leader has led. Absent if the cluster has no data node, or too low a feature level.
    pub expected_for_ms: Option<u64>,
}

impl BackupFacts {
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let what = match (self.age_ms, self.expected_for_ms) {
            (Some(ms), _) if ms > MAX_BACKUP_AGE_MS => {
                format!("the metadata's backup is {} old", span(ms))
            }
            (None, Some(ms)) if ms > MAX_BACKUP_AGE_MS => {
                "no data node has a current backup of the metadata".into()
            }
            _ => return Vec::new(),
        };

        vec![Finding {
            code: NO_BACKUP,
            severity: Severity::Warning,
            what,
            advice: "start the data nodes, or free space on their disks; the leader's log has each node's error",
            muted: false,
        }]
    }

    /// Says where the backup is, if it is current.
    pub fn describe(&self) -> Option<String> {
        let nodes = Vec::from_iter(self.nodes.iter().map(ToString::to_string));
        let is_current = self.age_ms.is_some_and(|ms| ms <= MAX_BACKUP_AGE_MS);
        is_current.then(|| {
            format!(
                "the metadata's backup is on {}",
                words::format_name_list(&nodes)
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_or_old_backup_is_a_finding() {
        let is_finding = |age_ms, expected_for_ms| {
            let facts = BackupFacts {
                age_ms,
                expected_for_ms,
                ..BackupFacts::default()
            };
            !facts.findings().is_empty()
        };

        assert!(!is_finding(None, None) && !is_finding(None, Some(5_000)));
        assert!(!is_finding(Some(1_000), Some(600_000)));
        assert!(is_finding(None, Some(600_000)));
        assert!(is_finding(Some(300_000), Some(600_000)));
    }
}
