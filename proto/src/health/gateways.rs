//! Health checks on gateways, which report to the metadata leader every few seconds.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Finding, Severity, span};
use crate::NodeName;

/// A gateway that has not reported for this many milliseconds is down.
const GATEWAY_REPORT_TIMEOUT_MS: u64 = 15_000;

/// The validity period of a certificate, in milliseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Validity {
    /// Time until the certificate expires.
    pub left_ms: u64,
    /// Length of the whole period.
    pub total_ms: u64,
}

/// What a gateway reports about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct GatewayReport {
    /// Requests of the last minute that failed through no fault of the caller.
    pub failed: u64,
    /// The gateway's cluster certificate.
    pub identity: Validity,
    /// The certificate that the gateway serves HTTPS with. Its period is empty if the certificate files are invalid.
    pub https: Option<Validity>,
}

/// A gateway that has started, and has neither shut down nor been revoked.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GatewayStatus {
    /// Name of the gateway.
    pub name: NodeName,
    /// Milliseconds since the gateway's last report, or since the leader's election.
    pub silent_ms: u64,
    /// The gateway's last report to this leader.
    pub report: Option<GatewayReport>,
}

/// The requests and bytes that a gateway handled in the last minute.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Traffic {
    /// Requests that ended.
    pub requests: u64,
    /// Requests that failed through no fault of the caller.
    pub failed: u64,
    /// Requests that were rejected because their caller exceeded a limit.
    pub throttled: u64,
    /// Bytes of request bodies.
    pub received_bytes: u64,
    /// Bytes of response bodies.
    pub sent_bytes: u64,
}

/// A gateway that should be running.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct GatewayTraffic {
    /// Name of the gateway.
    pub name: NodeName,
    /// Whether it has stopped reporting.
    pub is_down: bool,
    /// Its traffic, if it reports any.
    pub last_minute: Option<Traffic>,
}

impl GatewayTraffic {
    /// Column headings of the gateway traffic table, in the order of [`Self::cells`].
    pub const COLUMNS: [&str; 7] = [
        "gateway",
        "state",
        "requests/min",
        "failed/min",
        "throttled/min",
        "received/min",
        "sent/min",
    ];

    /// Returns the gateway's row in a table. `bytes` formats a size.
    pub fn cells(&self, bytes: fn(u64) -> String) -> [String; 7] {
        let figures = self.last_minute.map(|last| {
            [
                last.requests.to_string(),
                last.failed.to_string(),
                last.throttled.to_string(),
                bytes(last.received_bytes),
                bytes(last.sent_bytes),
            ]
        });
        let [requests, failed, throttled, received, sent] =
            figures.unwrap_or_else(|| ["-"; 5].map(String::from));

        [
            self.name.to_string(),
            if self.is_down { "down" } else { "up" }.into(),
            requests,
            failed,
            throttled,
            received,
            sent,
        ]
    }
}

/// A health check of gateways. A failure is a warning.
pub struct GatewayCheck {
    /// Code of the finding. Stable across releases.
    pub code: &'static str,
    /// The condition that should hold.
    pub promise: &'static str,
    advice: &'static str,
    /// Runs the check. Returns a description of the problem, or `None` if the check passes.
    find_problem: fn(&GatewayStatus) -> Option<String>,
}

/// All health checks of gateways.
pub const GATEWAY_CHECKS: &[GatewayCheck] = &[
    GatewayCheck {
        code: "GATEWAYS_DOWN",
        promise: "Every gateway that has not shut down reports to the leader at least every 15 seconds",
        advice: "start the gateway; if it is gone permanently, run `wmall node revoke NAME`",
        find_problem: |gateway| {
            gateway
                .is_down()
                .then(|| format!("has not reported for {}", span(gateway.silent_ms)))
        },
    },
    GatewayCheck {
        code: "GATEWAY_FAILING",
        promise: "No gateway responded with 500, 503 or 507, or cut off a response, in the last minute",
        advice: "resolve the other findings first, then read the gateway's log; if it is overloaded, raise \
                 `memory` or add a gateway",
        find_problem: |gateway| {
            let failed = gateway.current_report()?.failed;
            (failed > 0).then(|| format!("failed {failed} request(s) in the last minute"))
        },
    },
    GatewayCheck {
        code: "GATEWAY_CERTIFICATE",
        promise: "The cluster and HTTPS certificates of every gateway have a quarter of their validity period left",
        advice: "read the gateway's log for renewal errors; for HTTPS, replace the files under `[tls]`",
        find_problem: |gateway| {
            let report = gateway.current_report()?;
            if report.https == Some(Validity::default()) {
                return Some("cannot load its new HTTPS certificate, and would not restart".into());
            }

            [
                ("a cluster", Some(report.identity)),
                ("an HTTPS", report.https),
            ]
            .into_iter()
            .find_map(|(kind, validity)| {
                match validity
                    .filter(|validity| validity.left_ms < validity.total_ms / 4)?
                    .left_ms
                {
                    0 => Some(format!("has {kind} certificate that has expired")),
                    left_ms => Some(format!(
                        "has {kind} certificate that expires in {}",
                        span(left_ms)
                    )),
                }
            })
        },
    },
];

impl GatewayStatus {
    /// Returns whether the gateway has stopped reporting.
    pub fn is_down(&self) -> bool {
        self.silent_ms > GATEWAY_REPORT_TIMEOUT_MS
    }

    fn current_report(&self) -> Option<&GatewayReport> {
        self.report.as_ref().filter(|_| !self.is_down())
    }
}

/// Runs all of [`GATEWAY_CHECKS`], and returns a finding for each that fails.
pub fn gateway_health(gateways: &[GatewayStatus]) -> Vec<Finding> {
    let finding = |&GatewayCheck {
                       code,
                       advice,
                       find_problem: broken,
                       ..
                   }: &GatewayCheck| {
        let problems: Vec<String> = gateways
            .iter()
            .filter_map(|gateway| Some(format!("{} {}", gateway.name, broken(gateway)?)))
            .collect();
        (!problems.is_empty()).then(|| Finding {
            code,
            severity: Severity::Warning,
            what: problems.join(", "),
            advice,
            muted: false,
        })
    };

    GATEWAY_CHECKS.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_check_fails_for_its_own_cause_only() {
        let codes = |silent_ms, report| {
            let gateways = [GatewayStatus {
                name: "g".parse().unwrap(),
                silent_ms,
                report,
            }];
            gateway_health(&gateways)
                .iter()
                .map(|finding| finding.code)
                .collect::<Vec<_>>()
        };

        let fresh = Validity {
            left_ms: 25,
            total_ms: 100,
        };
        let late = Validity {
            left_ms: 24,
            total_ms: 100,
        };
        let good = GatewayReport {
            failed: 0,
            identity: fresh,
            https: Some(fresh),
        };
        assert!(
            codes(GATEWAY_REPORT_TIMEOUT_MS, Some(good.clone())).is_empty()
                && codes(0, None).is_empty()
        );

        let failing = Some(GatewayReport { failed: 1, ..good });
        assert_eq!(codes(0, failing.clone()), ["GATEWAY_FAILING"]);

        let invalid = GatewayReport {
            https: Some(Validity::default()),
            ..GatewayReport::default()
        };
        assert_eq!(codes(0, Some(invalid)), ["GATEWAY_CERTIFICATE"]);
        assert_eq!(
            codes(GATEWAY_REPORT_TIMEOUT_MS + 1, failing),
            ["GATEWAYS_DOWN"]
        );

        assert_eq!(
            codes(
                0,
                Some(GatewayReport {
                    identity: late,
                    ..good
                })
            ),
            ["GATEWAY_CERTIFICATE"]
        );
        assert_eq!(
            codes(
                0,
                Some(GatewayReport {
                    https: Some(late),
                    ..good
                })
            ),
            ["GATEWAY_CERTIFICATE"]
        );
    }

    #[test]
    fn docs_list_every_gateway_check() {
        let row =
            |check: &GatewayCheck| format!("| `{}` | warning | {} |\n", check.code, check.promise);
        let table: String = GATEWAY_CHECKS.iter().map(row).collect();
        assert!(
            include_str!("../../../docs/health.md").contains(&table),
            "docs/health.md lacks:\n\n{table}"
        );
    }
}
