//! The health checks that find transfers which do not advance. Each check's facts and finding are here.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_proto::NodeName;
use wmall_proto::damage::STALL_CODES;
use wmall_proto::health::{Finding, Severity};

use crate::words;

pub(crate) const BACKFILL_STALLED: &str = STALL_CODES[0];
const TCP_STALLED: &str = STALL_CODES[1];

/// A data node to which TCP connections open and then stall.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StalledTcpPath {
    pub to: NodeName,
    /// The nodes and users whose connections stall.
    pub from: Vec<NodeName>,
}

impl StalledTcpPath {
    fn describe(&self) -> String {
        let callers = Vec::from_iter(self.from.iter().map(ToString::to_string));
        format!("to {} from {}", self.to, words::format_name_list(&callers))
    }
}

/// The leader's input to the checks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StallFacts {
    /// The disks, as `NODE/DISK`, that fail to fetch pieces which other disks have.
    pub backfill_disks: Vec<String>,
    pub tcp_paths: Vec<StalledTcpPath>,
}

impl StallFacts {
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let finding = |code, what: &str, each: &[String], advice| {
            (!each.is_empty()).then(|| Finding {
                code,
                severity: Severity::Warning,
                what: format!("{what}: {}", words::format_name_list(each)),
                advice,
                muted: false,
            })
        };

        let backfill = finding(
            BACKFILL_STALLED,
            "disks that cannot fetch their missing pieces",
            &self.backfill_disks,
            "check the disks, and that their nodes can reach the other data nodes; other disks take over their work",
        );
        let tcp = finding(
            TCP_STALLED,
            "TCP connections open and then stall, so large transfers use QUIC",
            &Vec::from_iter(self.tcp_paths.iter().map(StalledTcpPath::describe)),
            "check the firewalls and the MTU on the path, or set `tcp = false` in data-node.toml",
        );
        backfill.into_iter().chain(tcp).collect()
    }

    /// Returns the disks or nodes that a finding of these checks concerns.
    pub(crate) fn subjects(&self, code: &str) -> Option<Vec<String>> {
        match code {
            BACKFILL_STALLED => Some(self.backfill_disks.clone()),
            TCP_STALLED => Some(
                self.tcp_paths
                    .iter()
                    .map(|path| path.to.to_string())
                    .collect(),
            ),
            _ => None,
        }
    }
}
