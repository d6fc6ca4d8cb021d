//! The `[chain]` section of `client.toml`.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_base::config::beside;
use wmall_proto::Address;

/// The `[chain]` section of a client's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainConfig {
    /// RPC addresses of the validators. With `access` and without its `authorities`, the client learns further addresses
    /// from the chain, and this may be empty.
    #[serde(default)]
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
    /// PEM file with the CA certificates that the validators' TLS certificates chain to. A validator that the client
    /// knows by its key needs none, so the path may be empty.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub authorities: PathBuf,
    /// File with the access token that `wmall validator token` or `wmall chain token` printed.
    pub token: PathBuf,
}

impl ChainConfig {
    /// Resolves relative paths against the directory that contains `file`.
    pub fn resolve(&mut self, file: &Path) {
        beside(file, &mut self.genesis);
        if let Some(access) = &mut self.access {
            resolve_if_set(file, &mut access.authorities);
            beside(file, &mut access.token);
        }
    }
}

/// Whether a setting is absent. Released structs cannot make a field optional, so they hold an empty path. Internal and
/// unstable.
pub fn is_unset(path: &Path) -> bool {
    path.as_os_str().is_empty()
}

/// Resolves a relative path against the directory that contains `file`, unless it is empty. Internal and unstable.
pub fn resolve_if_set(file: &Path, path: &mut PathBuf) {
    if !is_unset(path) {
        beside(file, path);
    }
}
