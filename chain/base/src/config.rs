//! The `[chain]` section of `client.toml`.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_base::config::beside;
use wmall_proto::Address;

/// The `[chain]` section of a client's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainConfig {
    /// RPC addresses of the validators.
    pub validators: Vec<Address>,
    /// Directory of the genesis files. A relative path is resolved against the configuration file's
    /// directory.
    pub genesis: PathBuf,
    /// TLS trust roots and access token. Required to reach validators on other machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<ChainAccess>,
}

/// Files with which the client verifies remote validators and authenticates to them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainAccess {
    /// PEM file with the CA certificates that the validators' TLS certificates chain to.
    pub authorities: PathBuf,
    /// File with the access token that `wmall chain token` printed.
    pub token: PathBuf,
}

impl ChainConfig {
    /// Resolves relative paths against the directory that contains `file`.
    pub fn resolve(&mut self, file: &Path) {
        beside(file, &mut self.genesis);
        if let Some(access) = &mut self.access {
            beside(file, &mut access.authorities);
            beside(file, &mut access.token);
        }
    }
}
