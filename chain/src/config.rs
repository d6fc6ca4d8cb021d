//! The configuration of a validator: the file as it is written, then as it has been checked.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_chain_api::Hex;
use wmall_proto::NodeName;
use wmall_proto::address::Address;
use wmall_runtime::config::{self, ConfigError};
use wmall_runtime::logging::{LogConfig, TracesConfig};
use wmall_runtime::ops::OpsConfig;

/// `validator.toml`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawConfig {
    /// This validator's name, for people and logs.
    pub name: NodeName,
    /// Folder of the genesis. A path is relative to the folder of this file.
    #[serde(default = "default_genesis")]
    pub genesis: PathBuf,
    /// The validator's secret key.
    #[serde(default = "default_key")]
    pub key: PathBuf,
    /// Folder of its logs and its state.
    #[serde(default = "default_data_dir")]
    pub data_dir: PathBuf,
    /// UDP address that is bound for the other validators. They reach it at the address in the chain's state.
    pub listen: SocketAddr,
    /// `HOST:PORT` at which they are to reach it from now on: it tells them. For a validator that has moved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<Address>,
    /// Other validators that have moved, with their new addresses: for when so many move at once that no
    /// quorum is left that could be told by the chain.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved: Vec<MovedValidator>,
    /// The client's configuration by which blocks are archived in a store, as `wmall user init` writes it.
    /// Needed if the chain's genesis has an archive.
    pub archive: Option<PathBuf>,
    /// Where users are answered; nowhere if absent.
    pub rpc: Option<RpcConfig>,
    /// Which peers without a seat may connect. If absent, a validator that `validator init` created with a
    /// new key accepts none, and an older validator accepts all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub followers: Option<FollowersConfig>,
    /// Transactions that may wait in the pool.
    #[serde(default = "default_pool")]
    pub pool_transactions: usize,
    /// The operations' HTTP endpoint; none if absent.
    pub ops: Option<OpsConfig>,
    /// Logs.
    #[serde(default)]
    pub log: LogConfig,
    /// Traces.
    #[serde(default)]
    pub traces: TracesConfig,
}

/// A validator that is not where the chain's state has it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MovedValidator {
    /// Its public key, as `wmall chain seats` shows it.
    pub key: Hex,
    /// Where it is now.
    pub address: Address,
}

/// The `[followers]` section. It is reloaded on SIGHUP.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FollowersConfig {
    /// Public keys of the peers that may read the chain and relay transactions without being validators.
    pub allow: Vec<Hex>,
    /// Lets any peer that has the genesis read the chain. Such a peer may relay transactions only if
    /// `[rpc.access]` is not set.
    pub open: bool,
}

/// The `[rpc]` section.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RpcConfig {
    /// TCP address that is bound for users. Others than loopback addresses need `access`.
    pub listen: SocketAddr,
    /// TLS and tokens, for users on other machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessConfig>,
    /// Blocks whose transactions are found by account, by topic and, however old, by id. None by default: it
    /// costs disk and time.
    #[serde(default)]
    pub index_blocks: u64,
}

/// Files by which users on other machines are let in. A path is relative to the folder of the configuration.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessConfig {
    /// The certificate that they see, and those that lead from it to an authority: PEM.
    pub certificate: PathBuf,
    /// Its secret key: PEM.
    pub key: PathBuf,
    /// Names and hashes of tokens, as `wmall chain token` writes them.
    pub tokens: PathBuf,
}

fn default_genesis() -> PathBuf {
    "genesis".into()
}

fn default_key() -> PathBuf {
    "validator.key".into()
}

fn default_data_dir() -> PathBuf {
    "data".into()
}

fn default_pool() -> usize {
    50_000
}

/// A checked configuration.
#[derive(Debug, Clone)]
pub struct Config {
    /// The file's values.
    pub raw: RawConfig,
}

impl Config {
    /// Loads and checks a file.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let mut raw: RawConfig = config::load(path)?;
        for relative in [&mut raw.genesis, &mut raw.key, &mut raw.data_dir] {
            config::beside(path, relative);
        }
        if let Some(archive) = &mut raw.archive {
            config::beside(path, archive);
        }
        for access in raw.rpc.iter_mut().filter_map(|rpc| rpc.access.as_mut()) {
            let files = [&mut access.certificate, &mut access.key, &mut access.tokens];
            files.into_iter().for_each(|relative| config::beside(path, relative));
        }
        raw.ops.iter_mut().for_each(|ops| ops.beside(path));
        raw.validate().map_err(|why| ConfigError::Invalid { path: path.display().to_string(), why })
    }
}

impl RawConfig {
    /// The defaults, for a validator of this name.
    pub fn new(name: NodeName, listen: SocketAddr) -> Self {
        Self {
            name,
            genesis: default_genesis(),
            key: default_key(),
            data_dir: default_data_dir(),
            listen,
            advertise: None,
            moved: Vec::new(),
            rpc: None,
            archive: None,
            followers: Some(FollowersConfig::default()),
            pool_transactions: default_pool(),
            ops: None,
            log: LogConfig::default(),
            traces: TracesConfig::default(),
        }
    }

    /// The text of a new configuration.
    pub fn to_text(&self) -> Result<String, ConfigError> {
        let head = [
            "Validator configuration. Omitted settings have their defaults: see docs/configuration.md.",
            "Run `wmall validator check-config` to validate this file.",
        ];
        config::to_text(self, &head, &[])
    }

    /// Checks that the values go together.
    pub fn validate(self) -> Result<Config, String> {
        if self.pool_transactions == 0 {
            return Err("`pool_transactions` is 0, so every transaction would be rejected".into());
        }
        let mut dialled = self.advertise.iter().chain(self.moved.iter().map(|moved| &moved.address));
        if let Some(address) = dialled.find(|address| !address.can_be_dialled()) {
            return Err(format!(
                "no validator can connect to {address}; `advertise` and `moved` need an address that other \
                 validators can reach"
            ));
        }
        match &self.rpc {
            Some(rpc) if !rpc.listen.ip().is_loopback() && rpc.access.is_none() => Err(format!(
                "`rpc.listen` is {}, which is not a loopback address; add `[rpc.access]` to control who \
                 may connect (docs/configuration.md)",
                rpc.listen
            )),
            _ => Ok(Config { raw: self }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_go_by_the_file_and_a_wildcard_is_not_advertised() {
        let directory = tempfile::tempdir().unwrap();
        let load = |more: &str| {
            let path = directory.path().join("validator.toml");
            std::fs::write(&path, format!("name = 'v'\nlisten = '[::]:7600'\n{more}")).unwrap();
            Config::load(&path)
        };
        let ops = load("[ops]\nlisten = '127.0.0.1:7601'\ntoken = 'token'").unwrap().raw.ops.unwrap();
        assert_eq!(ops.token, Some(directory.path().join("token")));
        assert!(load("advertise = 'v.example:7600'").is_ok());
        assert!(load("advertise = '[::]:7600'").unwrap_err().to_string().contains("no validator reaches"));
    }
}
