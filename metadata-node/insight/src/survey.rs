//! Everything that the leader reports about the store's health.

use wmall_proto::health::{
    Finding, GatewayStatus, Upkeep, access_health, gateway_health, health_with,
};
use wmall_proto::network::{NetworkStatus, STORE_NETWORK};
use wmall_proto::status::ClusterStatus;

use crate::work::Work;

/// The leader's health reports. A report that the cluster's release does not provide has its
/// default value.
#[derive(Debug, Clone, Default)]
pub struct LeaderHealthReports {
    pub status: ClusterStatus,
    pub gateways: Vec<GatewayStatus>,
    pub network: NetworkStatus,
    pub upkeep: Upkeep,
    pub is_access_held: bool,
    pub work: Work,
}

impl LeaderHealthReports {
    /// Runs all health checks of the store, and adds the chain's findings.
    pub fn findings(&self, chain_findings: &[Finding]) -> Vec<Finding> {
        let others = [
            &gateway_health(&self.gateways),
            &access_health(self.is_access_held),
            &self.upkeep.findings(),
            &self.work.space.findings(),
            &self.work.stalls.findings(),
            &self.work.trust.findings(),
            &self.work.backup.findings(),
            &self.network.findings(&STORE_NETWORK),
            chain_findings,
        ];
        health_with(&self.status, &others.concat())
    }
}
