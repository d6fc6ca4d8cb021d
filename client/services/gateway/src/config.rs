//! The gateway's configuration file, `gateway.toml`.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use wmall_proto::names::HostName;
use wmall_proto::{MetadataAddress, NodeName};
use wmall_runtime::config::{self, ConfigError};
use wmall_runtime::logging::{LogConfig, TracesConfig};
use wmall_runtime::ops::OpsConfig;
use wmall_runtime::tls::TlsFiles;

/// Minimum of `memory`, which fits the largest single request.
const MIN_MEMORY: u64 = 128 << 20;

/// Declares the settings that `Config` and `ConfigFile` share. Programs build a `Config` as a
/// struct literal, so new fields go only into `ConfigFile`.
macro_rules! settings {
    ($($(#[$attribute:meta])* pub $field:ident: $type:ty,)*) => {
        /// The settings of `gateway.toml`, except those that only [`ConfigFile`] has.
        #[derive(Debug, Clone, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct Config {
            $($(#[$attribute])* pub $field: $type,)*
        }

        /// The contents of `gateway.toml`.
        #[derive(Debug, Clone, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        #[non_exhaustive]
        pub struct ConfigFile {
            $($(#[$attribute])* pub $field: $type,)*
            /// Addresses or networks whose `X-Forwarded-For` and `X-Forwarded-Proto` are trusted.
            #[serde(default)]
            pub trusted_proxies: Vec<String>,
            /// Rate limits for each caller.
            #[serde(default)]
            pub limits: Limits,
        }

        impl From<Config> for ConfigFile {
            fn from(config: Config) -> Self {
                Self { $($field: config.$field,)* trusted_proxies: Vec::new(), limits: Limits::default() }
            }
        }

        impl From<ConfigFile> for Config {
            fn from(file: ConfigFile) -> Self {
                Self { $($field: file.$field,)* }
            }
        }
    };
}

settings! {
    /// This gateway's name, as in its certificate.
    pub name: NodeName,
    /// Directory that holds `ca.pem`, `cert.pem` and `key.pem`.
    #[serde(default = "default_identity_dir")]
    pub identity_dir: PathBuf,
    /// TCP address to serve S3 and HTTP on.
    pub listen: SocketAddr,
    /// Metadata nodes to contact first.
    pub metadata: Vec<MetadataAddress>,
    /// Region that clients must sign for.
    #[serde(default = "default_region")]
    pub region: String,
    /// If set, a request to the host `BUCKET.domain` addresses that bucket.
    pub domain: Option<HostName>,
    /// Whether to serve without TLS on an address other than loopback.
    #[serde(default)]
    pub allow_plain_http: bool,
    /// Memory for all transfers together, in bytes.
    #[serde(default = "default_memory", with = "wmall_runtime::human::size")]
    pub memory: u64,
    /// Memory for verified chunks, in bytes.
    #[serde(default = "default_cache", with = "wmall_runtime::human::size")]
    pub cache: u64,
    /// How long requests may take to finish at shutdown, in milliseconds.
    #[serde(rename = "drain", default = "default_drain_ms", with = "wmall_runtime::human::duration")]
    pub drain_ms: u64,
    /// Whether to write one JSON line per request to stdout.
    #[serde(default = "default_access_log")]
    pub access_log: bool,
    /// Certificate and key for HTTPS.
    pub tls: Option<TlsFiles>,
    /// HTTP endpoint for metrics and readiness checks; disabled if absent.
    pub ops: Option<OpsConfig>,
    /// Logging settings.
    #[serde(default)]
    pub log: LogConfig,
    /// Tracing settings.
    #[serde(default)]
    pub traces: TracesConfig,
}

/// The `[limits]` section.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// The limit for each access key.
    pub key: RateLimit,
    /// The limit for each IP address of anonymous callers.
    pub anonymous: RateLimit,
}

/// The rate limits of one caller. 0 means no limit.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RateLimit {
    /// Requests per second. Excess requests get status 503.
    pub requests: u64,
    /// Object bytes per second, uploads and downloads together. Transfers are slowed to this rate.
    #[serde(with = "wmall_runtime::human::size")]
    pub bytes: u64,
}

fn default_identity_dir() -> PathBuf {
    "identity".into()
}

fn default_region() -> String {
    "us-east-1".into()
}

fn default_memory() -> u64 {
    1 << 30
}

fn default_cache() -> u64 {
    256 << 20
}

fn default_drain_ms() -> u64 {
    30_000
}

fn default_access_log() -> bool {
    true
}

impl Config {
    /// Creates a configuration with defaults for all optional settings.
    pub fn new(name: NodeName, listen: SocketAddr, metadata: Vec<MetadataAddress>) -> Self {
        Self {
            name,
            identity_dir: default_identity_dir(),
            listen,
            metadata,
            region: default_region(),
            domain: None,
            allow_plain_http: false,
            memory: default_memory(),
            cache: default_cache(),
            drain_ms: default_drain_ms(),
            access_log: default_access_log(),
            tls: None,
            ops: None,
            log: LogConfig::default(),
            traces: TracesConfig::default(),
        }
    }

    /// Like [`ConfigFile::load`], but drops the settings that only `ConfigFile` has.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        ConfigFile::load(path).map(Self::from)
    }

    /// Checks that the settings are valid and consistent with each other.
    pub fn validate(&self) -> Result<(), &'static str> {
        ConfigFile::from(self.clone()).validate()
    }

    /// Renders this configuration as the text of a new `gateway.toml`.
    pub fn to_text(&self) -> Result<String, ConfigError> {
        let head = [
            "Gateway configuration. Omitted keys use their defaults; see docs/configuration.md.",
            "Validate this file with `wmall gateway check-config`.",
        ];
        config::to_text(self, &head, &["region", "memory"])
    }
}

impl ConfigFile {
    /// Loads and validates a configuration file, resolving relative paths against its directory.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let mut loaded: Self = config::load(path)?;
        config::beside(path, &mut loaded.identity_dir);
        loaded.tls.iter_mut().for_each(|tls| tls.beside(path));
        loaded.ops.iter_mut().for_each(|ops| ops.beside(path));

        loaded.validate().map_err(|why| ConfigError::Invalid {
            path: path.display().to_string(),
            why: why.into(),
        })?;
        Ok(loaded)
    }

    /// Checks that the settings are valid and consistent with each other.
    pub fn validate(&self) -> Result<(), &'static str> {
        if self.metadata.is_empty() {
            Err("`metadata` is empty; list at least one metadata node")
        } else if self.tls.is_none() && !self.allow_plain_http && !self.listen.ip().is_loopback() {
            Err(
                "`listen` is not on loopback, so it needs `[tls]`; behind a proxy that terminates TLS, set `allow_plain_http`",
            )
        } else if self.proxies().len() < self.trusted_proxies.len() {
            Err("each of `trusted_proxies` must be an IP address, or a network such as 10.0.0.0/8")
        } else if self.memory < MIN_MEMORY {
            Err("`memory` must be at least 128MiB")
        } else if s3s::region::Region::new(self.region.as_str().into()).is_err() {
            Err("`region` may contain only lower-case letters, digits and '-'")
        } else {
            Ok(())
        }
    }

    pub(crate) fn proxies(&self) -> Vec<IpNet> {
        self.trusted_proxies
            .iter()
            .filter_map(|text| {
                text.parse()
                    .ok()
                    .or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
            })
            .collect()
    }
}
