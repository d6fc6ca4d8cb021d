//! Global options, and the connections that commands open with them.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use wmall_client_light::Network;
use wmall_client_store::{Client, ClientConfig};
use wmall_runtime::config::ConfigError;

use crate::exit::Failure;
use crate::format::Format;

/// The start of the name of the file with the epochs that the client has verified.
pub(crate) const EPOCH_FILE: &str = "verified-epochs";

/// Global command-line options, available to every command.
pub(crate) struct Context {
    pub(crate) config: Option<PathBuf>,
    pub(crate) timeout: Option<std::time::Duration>,
    pub(crate) format: Format,
    pub(crate) quiet: bool,
}

impl Context {
    /// Returns the path of the node's configuration file. Unlike the client configuration, it has no default.
    pub(crate) fn node_config_path(&self) -> Result<&Path, Failure> {
        self.config
            .as_deref()
            .ok_or_else(|| Failure::usage("specify the node's configuration with --config FILE"))
    }

    /// Confirms on stderr what a command has done, unless `--quiet` is set.
    pub(crate) fn print_notice(&self, done: impl std::fmt::Display) {
        if !self.quiet {
            eprintln!("{done}");
        }
    }

    /// Returns how long to wait for a transaction to become final: `--timeout`, or 30 seconds.
    pub(crate) fn finality_timeout(&self) -> std::time::Duration {
        const DEFAULT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Loads the client configuration.
    pub(crate) fn client_config(&self) -> Result<ClientConfig, Failure> {
        ClientConfig::load(&self.client_config_path()?).map_err(config_failure)
    }

    pub(crate) fn client_config_path(&self) -> Result<PathBuf, Failure> {
        self.config.clone().map_or_else(default_config_path, Ok)
    }

    /// Returns a light client of the configured validators, or `None` if the configuration has no chain. The store's
    /// commands check the chain with it, because every build has it.
    pub(crate) fn validators(&self) -> Result<Option<Network>, Failure> {
        let chain = self.client_config()?.chain;
        let Some(chain) = chain else { return Ok(None) };

        let network = Network::open(&chain, self.finality_timeout())?;
        self.with_epoch_file(network).map(Some)
    }

    /// Lets a client use the epochs and the addresses that earlier commands have verified.
    pub(crate) fn with_epoch_file(&self, network: Network) -> Result<Network, Failure> {
        let file = self.per_chain_file_path(&network.genesis, EPOCH_FILE)?;
        Ok(network.with_epoch_file(&file))
    }

    /// Returns the path of a file that the client keeps for this chain, next to its configuration.
    pub(crate) fn per_chain_file_path(
        &self,
        genesis: &wmall_ledger::Genesis,
        kind: &str,
    ) -> Result<PathBuf, Failure> {
        let chain = wmall_chain_base::Hex::from(genesis.id().0).to_string();
        Ok(self
            .client_config_path()?
            .with_file_name(format!("{kind}-{chain:.16}")))
    }

    /// Returns the same options with another configuration file.
    pub(crate) fn with_config(&self, file: PathBuf) -> Self {
        Self {
            config: Some(file),
            ..*self
        }
    }

    /// Connects to the configured cluster.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        Ok(Client::connect(&self.config_with_timeout()?).await?)
    }

    /// Like [`Self::connect`], but succeeds even if the cluster is unreachable.
    pub(crate) async fn open_store_client(&self) -> Result<Client, Failure> {
        Ok(Client::open(&self.config_with_timeout()?).await?)
    }

    fn config_with_timeout(&self) -> Result<ClientConfig, Failure> {
        let mut config =
            ClientConfig::load_for_store(&self.client_config_path()?).map_err(config_failure)?;
        if let Some(timeout) = self.timeout {
            config.timeout_ms = timeout.as_millis() as u64;
        }
        Ok(config)
    }
}

fn default_config_path() -> Result<PathBuf, Failure> {
    let base = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let home = || std::env::var_os("HOME").map(|h| PathBuf::from(h).join(".config"));
    let base = base.or_else(home).ok_or_else(|| {
        Failure::usage(
            "cannot locate the configuration: pass --config, or set WMALL_CONFIG or HOME",
        )
    })?;
    Ok(base.join("wmall").join("client.toml"))
}

/// Converts a configuration error to a failure. If the file is missing, the hint tells a new user
/// how to get one.
fn config_failure(error: ConfigError) -> Failure {
    let is_missing =
        matches!(&error, ConfigError::Read { source, .. } if source.kind() == ErrorKind::NotFound);
    let hint = "name your client.toml with --config or WMALL_CONFIG. To get one, join a cluster with `wmall user init` \
                and a token from its operator, or start a local one with `wmall devnet up --dir net --detach`";
    if is_missing {
        Failure::from(error).hint(hint)
    } else {
        error.into()
    }
}
