//! A validator's configuration: `RawConfig` is the file as written, and `Config` is the validated form.

mod node_file;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_chain_api::{Hex, deserialize_key, deserialize_keys};
use wmall_chain_base::{is_unset, resolve_if_set};
use wmall_proto::NodeName;
use wmall_proto::address::Address;
use wmall_runtime::config::{self, ConfigError};
use wmall_runtime::logging::{LogConfig, TracesConfig};
use wmall_runtime::ops::OpsConfig;

pub use node_file::NodeFile;

const MAX_UPSTREAMS: usize = 8;

/// The contents of `validator.toml`, except for [`NodeConfig::upstream`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawConfig {
    /// Name of this validator, shown in logs and status output.
    pub name: NodeName,
    /// Directory that contains the genesis. Relative paths are resolved against the directory of this file.
    #[serde(default = "default_genesis")]
    pub genesis: PathBuf,
    /// Path of the validator's secret key file.
    #[serde(default = "default_key")]
    pub key: PathBuf,
    /// Directory for the validator's logs and state.
    #[serde(default = "default_data_dir")]
    pub data_dir: PathBuf,
    /// UDP address to listen on for other validators. They connect to the address recorded in the chain's
    /// state.
    pub listen: SocketAddr,
    /// `HOST:PORT` that this validator publishes on the chain as its address. Set it after moving the
    /// validator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<Address>,
    /// New addresses of other validators that have moved. Needed when so many move together that no quorum
    /// remains to record the addresses on the chain.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved: Vec<MovedValidator>,
    /// Path of the client configuration for the store that holds the archive, as written by
    /// `wmall user init`. Required if the chain's genesis enables an archive.
    pub archive: Option<PathBuf>,
    /// Settings of the JSON-RPC server for clients. The server is disabled if this is absent.
    pub rpc: Option<RpcConfig>,
    /// Which followers (non-voting peers) may connect. If absent, a validator that `validator init` created
    /// with a new key accepts none, and an older validator accepts all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub followers: Option<FollowersConfig>,
    /// Maximum number of transactions waiting in the mempool.
    #[serde(default = "default_pool")]
    pub pool_transactions: usize,
    /// Settings of the HTTP endpoint for metrics and readiness. The endpoint is disabled if this is absent.
    pub ops: Option<OpsConfig>,
    /// Logging settings.
    #[serde(default)]
    pub log: LogConfig,
    /// Tracing settings.
    #[serde(default)]
    pub traces: TracesConfig,
}

/// A validator whose address differs from the one in the chain's state.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MovedValidator {
    /// The validator's public key, as shown by `wmall chain seats`.
    #[serde(deserialize_with = "deserialize_key")]
    pub key: Hex,
    /// The validator's new address.
    pub address: Address,
}

/// A validator or a follower through which this follower reaches the chain.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Upstream {
    /// The node's public key, as shown by `wmall chain key show`.
    #[serde(deserialize_with = "deserialize_key")]
    pub key: Hex,
    /// The address at which the node listens for peers.
    pub address: Address,
}

/// The `[followers]` section. It is reloaded on SIGHUP.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FollowersConfig {
    /// Public keys of the peers that may read the chain and relay transactions without being validators.
    #[serde(deserialize_with = "deserialize_keys")]
    pub allow: Vec<Hex>,
    /// Lets any peer that has the genesis read the chain. Such a peer may relay transactions only if
    /// `[rpc.access]` is not set. It has no effect in a channel.
    pub open: bool,
}

/// The `[rpc]` section.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RpcConfig {
    /// TCP address to listen on for clients. Any address other than loopback requires `access`.
    pub listen: SocketAddr,
    /// TLS and access tokens, for clients on other machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessConfig>,
    /// Number of recent blocks whose transactions are indexed by id, account and topic. The default is 0,
    /// which disables the index, because it costs disk space and time.
    #[serde(default)]
    pub index_blocks: u64,
    /// Origins of the web pages that may call the server, such as `https://shop.example`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_origins: Vec<String>,
}

/// The `[rpc.access]` section: files that secure remote access. Relative paths are resolved against the
/// directory of the configuration file.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessConfig {
    /// PEM file with the server's certificate and any intermediate certificates. If the path is empty, the node
    /// has only the certificate that it signs with its own key.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub certificate: PathBuf,
    /// PEM file with the certificate's private key.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub key: PathBuf,
    /// File with the names and hashes of the access tokens, as written by `wmall chain token`.
    #[serde(default = "default_tokens")]
    pub tokens: PathBuf,
}

fn default_tokens() -> PathBuf {
    "rpc.tokens".into()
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

/// A validated configuration.
#[derive(Debug, Clone)]
pub struct Config {
    /// The values from the configuration file.
    pub raw: RawConfig,
}

/// A validated configuration with all settings, including those that [`Config`] cannot hold.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct NodeConfig {
    /// The other settings.
    pub config: Config,
    /// The only nodes that this follower connects to. If empty, it connects to every validator.
    pub upstream: Vec<Upstream>,
}

impl From<Config> for NodeConfig {
    fn from(config: Config) -> Self {
        Self {
            config,
            upstream: Vec::new(),
        }
    }
}

impl NodeConfig {
    /// Loads and validates a configuration file, and resolves its relative paths.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let NodeFile { raw, upstream } = config::load(path)?;

        let keys = std::collections::BTreeSet::from_iter(upstream.iter().map(|node| node.key));
        if upstream.len() > keys.len().min(MAX_UPSTREAMS)
            || upstream.iter().any(|node| !node.address.can_be_dialled())
        {
            return Err(ConfigError::Invalid {
                path: path.display().to_string(),
                why: format!(
                    "`upstream` takes up to {MAX_UPSTREAMS} different keys, each with an address that this node can connect to"
                ),
            });
        }

        let config = Config::resolve_and_validate(raw, path)?;
        Ok(Self { config, upstream })
    }

    /// Returns the settings as a file holds them. Internal and unstable.
    #[doc(hidden)]
    pub fn into_file(self) -> NodeFile {
        NodeFile {
            raw: self.config.raw,
            upstream: self.upstream,
        }
    }
}

impl Config {
    /// Loads and validates a configuration file, and resolves its relative paths. A file with
    /// `upstream` needs [`NodeConfig::load`].
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        Self::resolve_and_validate(config::load(path)?, path)
    }

    fn resolve_and_validate(mut raw: RawConfig, path: &Path) -> Result<Self, ConfigError> {
        for relative in [&mut raw.genesis, &mut raw.key, &mut raw.data_dir] {
            config::beside(path, relative);
        }
        if let Some(archive) = &mut raw.archive {
            config::beside(path, archive);
        }
        for access in raw.rpc.iter_mut().filter_map(|rpc| rpc.access.as_mut()) {
            let files = [&mut access.certificate, &mut access.key, &mut access.tokens];
            files
                .into_iter()
                .for_each(|relative| resolve_if_set(path, relative));
        }
        raw.ops.iter_mut().for_each(|ops| ops.beside(path));

        raw.validate().map_err(|why| ConfigError::Invalid {
            path: path.display().to_string(),
            why,
        })
    }
}

impl RawConfig {
    /// Returns the default configuration for a validator with this name and listen address.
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

    /// Renders the configuration as the text of a new `validator.toml`.
    pub fn to_text(&self) -> Result<String, ConfigError> {
        let head = [
            "Validator configuration. Omitted settings have their defaults: see docs/configuration.md.",
            "Run `wmall validator check-config` to validate this file.",
        ];
        config::to_text(self, &head, &[])
    }

    /// Checks that the settings are valid and consistent.
    pub fn validate(self) -> Result<Config, String> {
        if self.pool_transactions == 0 {
            return Err("`pool_transactions` is 0, so every transaction would be rejected".into());
        }

        let mut dialled = self
            .advertise
            .iter()
            .chain(self.moved.iter().map(|moved| &moved.address));
        if let Some(address) = dialled.find(|address| !address.can_be_dialled()) {
            return Err(format!(
                "no validator can connect to {address}; `advertise` and `moved` need an address that other \
                 validators can reach"
            ));
        }

        let is_origin = |origin: &&String| {
            let host = origin
                .strip_prefix("https://")
                .or(origin.strip_prefix("http://"));
            host.is_some_and(|host| !host.is_empty() && !host.contains(['/', '*', ' ']))
        };
        if let Some(origin) = self
            .rpc
            .iter()
            .flat_map(|rpc| &rpc.allowed_origins)
            .find(|origin| !is_origin(origin))
        {
            return Err(format!(
                "{origin:?} in `rpc.allowed_origins` is not SCHEME://HOST[:PORT], without a path or `*`"
            ));
        }

        let access = self.rpc.as_ref().and_then(|rpc| rpc.access.as_ref());
        if access.is_some_and(|access| is_unset(&access.certificate) != is_unset(&access.key)) {
            return Err("`[rpc.access]` needs both `certificate` and `key`, or neither".into());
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
    fn upstreams_are_read_and_misspelt_keys_keep_their_line() {
        let directory = tempfile::tempdir().unwrap();
        let load = |more: &str| {
            let path = directory.path().join("validator.toml");
            std::fs::write(&path, format!("name = 'v'\n{more}\nlisten = '[::]:7600'")).unwrap();
            NodeConfig::load(&path).map_err(|error| error.to_string())
        };
        let key = Hex(wmall_chain_api::KeyFile::of_seed([1; 32]).public());
        let node = format!("{{ key = '{key}', address = 'edge.example:7600' }}");

        assert_eq!(
            load(&format!("upstream = [{node}]")).unwrap().upstream[0].key,
            key
        );
        assert!(
            load(&format!("upstream = [{node}, {node}]"))
                .unwrap_err()
                .contains("different keys")
        );
        assert!(load("upstreams = []").unwrap_err().contains("line 2"));
    }

    #[test]
    fn load_resolves_paths_and_validates_advertise() {
        let directory = tempfile::tempdir().unwrap();
        let load = |more: &str| {
            let path = directory.path().join("validator.toml");
            std::fs::write(&path, format!("name = 'v'\nlisten = '[::]:7600'\n{more}")).unwrap();
            Config::load(&path)
        };

        let ops = load("[ops]\nlisten = '127.0.0.1:7601'\ntoken = 'token'")
            .unwrap()
            .raw
            .ops
            .unwrap();
        assert_eq!(ops.token, Some(directory.path().join("token")));

        assert!(load("advertise = 'v.example:7600'").is_ok());
        assert!(
            load("advertise = '[::]:7600'")
                .unwrap_err()
                .to_string()
                .contains("no validator can connect to")
        );
    }
}
