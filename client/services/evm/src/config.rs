//! The configuration of a signer or a stablecoin gateway.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_ledger::AccountId;
use wmall_runtime::config::{beside, load};
use wmall_runtime::human::duration;
use wmall_runtime::logging::LogConfig;
use wmall_runtime::{ConfigError, OpsConfig};

use crate::wallet::Wallet;

/// The file `evm.toml`. Paths are relative to it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Config {
    /// The client configuration for the ledger.
    pub client: PathBuf,
    /// The key of the ledger account.
    pub key: PathBuf,
    /// The ledger account. Needed only if `key` is not the account's original key.
    pub account: Option<AccountId>,
    /// The EVM key.
    pub evm_key: PathBuf,
    /// The file with the EVM node's URL, which can contain an API key.
    pub rpc_file: PathBuf,
    /// Whether the URL may use plain HTTP beyond loopback.
    pub allow_plain_http: bool,
    /// Whether a signer also acts as a relay: it submits the committee's signatures to the token
    /// contract, and pays the gas for that.
    pub relay: bool,
    /// The highest price of gas.
    pub max_fee_gwei: u64,
    /// The highest part of that price that goes to a block's producer.
    pub max_tip_gwei: u64,
    /// The number of the vault's payouts that the ledger has no record of, because it was restarted
    /// as a successor chain without its last blocks. The gateway stops withdrawals until the
    /// operator has accounted for these payouts and entered their number here.
    pub lost_payouts: u64,
    /// The pause between two passes of the daemon's work loop. An idle daemon calls the EVM node in
    /// fewer passes.
    #[serde(rename = "poll", with = "duration")]
    pub poll_ms: u64,
    /// How long to wait before resending a pending transaction with higher fees.
    #[serde(rename = "resend", with = "duration")]
    pub resend_ms: u64,
    /// Health and metrics.
    pub ops: Option<OpsConfig>,
    /// Logging.
    pub log: LogConfig,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            client: "client.toml".into(),
            key: "account.key".into(),
            account: None,
            evm_key: "evm.key".into(),
            rpc_file: "rpc.url".into(),
            allow_plain_http: false,
            relay: false,
            max_fee_gwei: Wallet::MAX_FEE_GWEI,
            max_tip_gwei: Wallet::MAX_TIP_GWEI,
            lost_payouts: 0,
            poll_ms: 5000,
            resend_ms: 60_000,
            ops: None,
            log: LogConfig::default(),
        }
    }
}

impl Config {
    /// Reads the file, with overrides from the environment.
    pub fn load(file: &Path) -> Result<Self, ConfigError> {
        let mut config: Self = load(file)?;
        if ![config.poll_ms, config.resend_ms]
            .iter()
            .all(|ms| (100..=300_000).contains(ms))
        {
            let why = "`poll` and `resend` must be between 100ms and 5m".into();
            return Err(ConfigError::Invalid {
                path: file.display().to_string(),
                why,
            });
        }

        for path in [
            &mut config.client,
            &mut config.key,
            &mut config.evm_key,
            &mut config.rpc_file,
        ] {
            beside(file, path);
        }
        config.ops.iter_mut().for_each(|ops| ops.beside(file));
        Ok(config)
    }
}
