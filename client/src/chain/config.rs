//! The chain in a client's configuration.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_base::config::beside;
use wmall_proto::Address;

/// The `[chain]` section of a client's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainConfig {
    /// Where validators answer users.
    pub validators: Vec<Address>,
    /// Folder of the genesis. A path is relative to the folder of this file.
    pub genesis: PathBuf,
    /// For validators on other machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<ChainAccess>,
}

/// Files by which validators on other machines let a client in, and are known to be the right ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChainAccess {
    /// Certificates of the authorities that theirs lead to: PEM.
    pub authorities: PathBuf,
    /// The token, as `wmall chain token` has shown it.
    pub token: PathBuf,
}

impl ChainConfig {
    /// Takes relative paths as those beside this file.
    pub fn resolve(&mut self, file: &Path) {
        beside(file, &mut self.genesis);
        if let Some(access) = &mut self.access {
            beside(file, &mut access.authorities);
            beside(file, &mut access.token);
        }
    }
}
