//! The client's configuration file, `client.toml`: its identity and the addresses of the cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use wmall_base::config::{self, ConfigError};
use wmall_chain_base::ChainConfig;
use wmall_proto::MetadataAddress;
use wmall_transport::Identity;

use crate::error::ClientError;

pub(crate) const CHAIN_ONLY_CONFIG_MESSAGE: &str = "using the store requires `metadata` and `identity_dir`, which `wmall user init` writes; a \
     configuration with only `[chain]` supports only chain commands";

/// The configuration of a client.
///
/// A client that uses only the ledger needs only `chain`. Its `metadata` is then empty.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "ClientFile")]
pub struct ClientConfig {
    /// Directory with `ca.pem`, `cert.pem` and `key.pem`. A relative path is resolved against the
    /// configuration file's directory.
    pub identity_dir: PathBuf,
    /// Metadata nodes to contact first. The client discovers the other members from them.
    pub metadata: Vec<MetadataAddress>,
    /// Total timeout for a call to the metadata nodes, including retries, in milliseconds. Defaults to 15
    /// seconds.
    #[serde(rename = "timeout", with = "wmall_base::human::duration")]
    pub timeout_ms: u64,
    /// The ledger's configuration, or `None` if the client does not use the ledger.
    pub chain: Option<ChainConfig>,
}

/// The file's contents before validation and defaults.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ClientFile {
    identity_dir: Option<PathBuf>,
    #[serde(default)]
    metadata: Vec<MetadataAddress>,
    timeout: Option<Timeout>,
    /// The first release's key for `timeout`.
    timeout_ms: Option<u64>,
    chain: Option<ChainConfig>,
}

#[derive(Deserialize)]
struct Timeout(#[serde(with = "wmall_base::human::duration")] u64);

impl TryFrom<ClientFile> for ClientConfig {
    type Error = &'static str;

    fn try_from(file: ClientFile) -> Result<Self, Self::Error> {
        let ClientFile {
            identity_dir,
            metadata,
            timeout,
            timeout_ms,
            chain,
        } = file;

        if timeout.is_some() && timeout_ms.is_some() {
            return Err("`timeout_ms` and `timeout` are the same setting; remove `timeout_ms`");
        }
        if identity_dir.is_none() && !metadata.is_empty() {
            return Err("missing field `identity_dir`");
        }

        let timeout_ms = timeout
            .map(|Timeout(ms)| ms)
            .or(timeout_ms)
            .unwrap_or_else(default_timeout_ms);
        Ok(Self {
            identity_dir: identity_dir.unwrap_or_default(),
            metadata,
            timeout_ms,
            chain,
        })
    }
}

fn default_timeout_ms() -> u64 {
    15_000
}

impl ClientConfig {
    /// Creates a configuration with the default timeout and no ledger.
    pub fn new(identity_dir: PathBuf, metadata: Vec<MetadataAddress>) -> Self {
        Self {
            identity_dir,
            metadata,
            timeout_ms: default_timeout_ms(),
            chain: None,
        }
    }

    /// Renders the configuration as the text of a `client.toml`.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Write`] if a value cannot be represented in TOML.
    pub fn to_text(&self) -> Result<String, ConfigError> {
        config::to_text(
            self,
            &["Client identity and cluster addresses. Use with `wmall --config FILE`."],
            &["timeout"],
        )
    }

    /// Loads and validates a configuration file, and resolves its relative paths.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Read`] or [`ConfigError::Parse`] if the file is unreadable or malformed,
    /// [`ConfigError::Invalid`] if it has neither `metadata` nor `[chain]`.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let mut config: Self = config::load_file(path)?;
        config::beside(path, &mut config.identity_dir);
        config
            .chain
            .iter_mut()
            .for_each(|chain| chain.resolve(path));

        if config.metadata.is_empty() && config.chain.is_none() {
            let why =
                "`metadata` lists no metadata nodes, and there is no `[chain]` section".to_string();
            return Err(ConfigError::Invalid {
                path: path.display().to_string(),
                why,
            });
        }
        Ok(config)
    }

    /// Loads a configuration file for use with the store.
    ///
    /// # Errors
    ///
    /// As [`Self::load`]. Also [`ConfigError::Invalid`] if the file has only a `[chain]` section.
    pub fn load_for_store(path: &Path) -> Result<Self, ConfigError> {
        let config = Self::load(path)?;
        if config.metadata.is_empty() {
            return Err(ConfigError::Invalid {
                path: path.display().to_string(),
                why: CHAIN_ONLY_CONFIG_MESSAGE.into(),
            });
        }
        Ok(config)
    }

    /// Returns the time until the client's certificate expires. Reads the certificate from disk on each call,
    /// because a running client renews it.
    ///
    /// # Errors
    ///
    /// [`ClientError::Identity`] if the files in `identity_dir` are unreadable or malformed.
    pub fn certificate_left(&self) -> Result<Duration, ClientError> {
        Ok(Identity::load(&self.identity_dir)?
            .peer()
            .remaining(wmall_base::clock::now_ms()))
    }
}
