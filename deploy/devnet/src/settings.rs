//! Settings of a new cluster.

use std::time::Duration;

use wmall_ledger::Parameters;
use wmall_setup::NODE_CERTIFICATE_VALIDITY;

/// Maximum number of merchants of a devnet.
pub const MAX_MERCHANTS: u8 = 8;

/// Settings that the nodes of a cluster share.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Size limit of each data node's disk, in bytes.
    pub max_bytes: u64,
    /// How long unreferenced chunks are kept before they are deleted.
    pub condemned_grace: Duration,
    /// How long an upload may take before it expires.
    pub upload_grace: Duration,
    /// How long a data node may be unresponsive before it is marked down.
    pub down_grace: Duration,
    /// Target duration of a full scrub pass.
    pub scrub_pass: Duration,
    /// Validity period of the certificates that the running cluster issues.
    pub certificate_life: Duration,
    /// Initial feature level of the cluster; `None` for the newest.
    pub first_feature_level: Option<u32>,
    /// Blocks per segment of the chain's archive; 0 disables archiving.
    pub segment_blocks: u64,
    /// Number of blocks between snapshots of the chain's state.
    pub snapshot_blocks: u64,
    /// Maximum number of blocks by which the chain may be ahead of its archive.
    pub archive_bound: u64,
    /// Number of recent blocks whose transactions each validator indexes by account and topic.
    pub index_blocks: u64,
    /// Protocol version that the chain starts with.
    pub protocol: u16,
    /// Number of merchants to set up, together with POINT, a payment gateway and an arbiter.
    pub merchants: u8,
    /// Length of a settlement period and of its dispute window; `None` for the chain's defaults.
    pub settlement_period: Option<Duration>,
    /// Whether to create and list WMALL, with periods of seconds instead of days.
    pub equity: bool,
    /// Number of channels besides the main chain. Each has as many validators as the main chain.
    pub channels: u8,
    /// Whether dashboards can download objects. They use the cluster's `client.toml`, which must
    /// then stay on the same machine.
    pub dashboard_downloads: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_bytes: 64 << 30,
            condemned_grace: Duration::from_secs(600),
            upload_grace: Duration::from_secs(86_400),
            down_grace: Duration::from_secs(600),
            scrub_pass: Duration::from_secs(14 * 86_400),
            certificate_life: NODE_CERTIFICATE_VALIDITY,
            first_feature_level: None,
            segment_blocks: 10_000,
            snapshot_blocks: 50_000,
            archive_bound: Parameters::default().archive_bound,
            index_blocks: 1_000_000,
            protocol: wmall_ledger::NEWEST_PROTOCOL,
            merchants: 0,
            settlement_period: None,
            equity: false,
            channels: 0,
            dashboard_downloads: false,
        }
    }
}
