//! Data node configuration: the file format and its validation.

mod auto;
mod budgets;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_proto::layout::{MAX_WEIGHT, is_weight};
use wmall_proto::{Address, MetadataAddress, NodeName, ZoneName};
use wmall_runtime::config::{self, ConfigError};
use wmall_runtime::human::show_bytes;
use wmall_runtime::logging::{LogConfig, TracesConfig};
use wmall_runtime::machine::Budget;
use wmall_runtime::ops::OpsConfig;

use self::auto::{size_or_auto, weight_or_auto};
pub(crate) use self::budgets::{Budgets, MIN_RECEIVE_BUFFER_BYTES};

/// Minimum allowed value of a disk's `max_bytes`.
const MIN_DISK_BYTES: u64 = 256 << 20;

/// Declares the settings that `RawConfig` and `ConfigFile` share. Programs build a `RawConfig` as a struct literal, so
/// new fields go only into `ConfigFile`.
macro_rules! settings {
    ($($(#[$attribute:meta])* pub $field:ident: $type:ty,)*) => {
        /// The settings of `data-node.toml` before validation, except those that only `ConfigFile` has.
        #[derive(Debug, Clone, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct RawConfig {
            $($(#[$attribute])* pub $field: $type,)*
        }

        /// The contents of `data-node.toml`. Internal and unstable.
        #[derive(Debug, Clone, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        #[non_exhaustive]
        pub struct ConfigFile {
            /// Whether large transfers to and from this node may use TCP.
            #[serde(default = "default_tcp")]
            pub tcp: bool,
            /// Bytes per second at which each disk is backfilled, however busy its clients keep it.
            #[serde(default = "default_min_repair_rate", with = "wmall_runtime::human::size")]
            pub min_repair_rate: u64,
            /// Memory for the chunks that arrive from clients. The limits on relays, reads and backfill follow it.
            #[serde(default)]
            pub receive_buffer: Budget,
            /// Memory in which each disk caches its index.
            #[serde(default)]
            pub index_cache: Budget,
            $($(#[$attribute])* pub $field: $type,)*
        }

        impl From<RawConfig> for ConfigFile {
            fn from(raw: RawConfig) -> Self {
                Self {
                    tcp: default_tcp(),
                    min_repair_rate: default_min_repair_rate(),
                    receive_buffer: Budget::default(),
                    index_cache: Budget::default(),
                    $($field: raw.$field,)*
                }
            }
        }

        impl From<ConfigFile> for RawConfig {
            fn from(file: ConfigFile) -> Self {
                Self { $($field: file.$field,)* }
            }
        }
    };
}

settings! {
    /// This node's name, as in its certificate.
    pub name: NodeName,
    /// The node's failure domain.
    pub zone: ZoneName,
    /// Directory that holds `ca.pem`, `cert.pem` and `key.pem`. Relative paths start at the configuration
    /// file's directory.
    #[serde(default = "default_identity_dir")]
    pub identity_dir: PathBuf,
    /// UDP address to listen on for RPCs.
    pub listen: SocketAddr,
    /// Address at which clients and other nodes reach this node, if it differs from `listen`.
    pub advertise: Option<Address>,
    /// Metadata nodes to contact first. The node discovers the others from them.
    pub metadata: Vec<MetadataAddress>,
    /// Target duration of a full scrub pass, in milliseconds.
    #[serde(
        rename = "scrub_pass",
        default = "default_scrub_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub scrub_pass_ms: u64,
    /// Interval, in milliseconds, between comparisons of a disk's pieces with the metadata. Each comparison
    /// covers one placement group.
    #[serde(
        rename = "compare_every",
        default = "default_compare_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub compare_ms: u64,
    /// The node's disks; at least one is required.
    pub disks: Vec<DiskConfig>,
    /// HTTP endpoint for metrics and readiness checks; disabled if absent.
    pub ops: Option<OpsConfig>,
    /// Logging settings.
    #[serde(default)]
    pub log: LogConfig,
    /// Tracing settings.
    #[serde(default)]
    pub traces: TracesConfig,
}

/// Configuration of one disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskConfig {
    /// Permanent name of the disk, unique on this node.
    pub name: NodeName,
    /// Data directory of the disk, which should be on a dedicated file system.
    pub path: PathBuf,
    /// Maximum number of bytes that the disk may use, or [`Self::WHOLE_FILE_SYSTEM`].
    #[serde(default = "whole_file_system", with = "size_or_auto")]
    pub max_bytes: u64,
    /// Placement weight relative to the cluster's other disks, from 1 to [`MAX_WEIGHT`], or
    /// [`Self::WEIGHT_BY_SIZE`].
    #[serde(default, with = "weight_or_auto")]
    pub weight: u32,
}

impl DiskConfig {
    /// The default of `max_bytes`: the disk offers its file system, less a reserve.
    pub const WHOLE_FILE_SYSTEM: u64 = auto::WHOLE_FILE_SYSTEM;
    /// The default of `weight`: the weight follows the disk's size.
    pub const WEIGHT_BY_SIZE: u32 = auto::WEIGHT_BY_SIZE;

    pub(crate) fn explicit_weight(&self) -> Option<u32> {
        Some(self.weight).filter(|weight| *weight != Self::WEIGHT_BY_SIZE)
    }
}

/// Default duration of a full scrub pass: two weeks.
pub const SCRUB_PASS_MS: u64 = 14 * 86_400_000;

fn default_scrub_ms() -> u64 {
    SCRUB_PASS_MS
}

/// Default interval between placement group comparisons. A disk with 600 groups is covered in 100 minutes.
pub const COMPARE_MS: u64 = 10_000;

fn default_compare_ms() -> u64 {
    COMPARE_MS
}

fn default_tcp() -> bool {
    true
}

fn default_min_repair_rate() -> u64 {
    16 << 20
}

fn default_identity_dir() -> PathBuf {
    "identity".into()
}

fn whole_file_system() -> u64 {
    DiskConfig::WHOLE_FILE_SYSTEM
}

/// A validated data node configuration.
#[derive(Debug, Clone)]
pub struct Config {
    /// The values from the configuration file.
    pub raw: RawConfig,
}

impl Config {
    /// Loads and validates a configuration file, resolving relative paths against its directory.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let raw = ConfigFile::load(path)?.into();
        Ok(Self { raw })
    }
}

impl ConfigFile {
    /// Like [`Config::load`].
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let mut file: Self = config::load(path)?;
        config::beside(path, &mut file.identity_dir);
        file.disks
            .iter_mut()
            .for_each(|disk| config::beside(path, &mut disk.path));
        file.ops.iter_mut().for_each(|ops| ops.beside(path));

        let checked = budgets::check(file.receive_buffer, file.index_cache)
            .and_then(|()| RawConfig::from(file.clone()).validate());
        checked.map(|_| file).map_err(|why| ConfigError::Invalid {
            path: path.display().to_string(),
            why,
        })
    }
}

impl RawConfig {
    /// Creates a configuration with defaults for all optional settings.
    pub fn new(
        name: NodeName,
        zone: ZoneName,
        listen: SocketAddr,
        metadata: Vec<MetadataAddress>,
        disks: Vec<DiskConfig>,
    ) -> Self {
        Self {
            name,
            zone,
            identity_dir: default_identity_dir(),
            listen,
            advertise: None,
            metadata,
            scrub_pass_ms: SCRUB_PASS_MS,
            compare_ms: COMPARE_MS,
            disks,
            ops: None,
            log: LogConfig::default(),
            traces: TracesConfig::default(),
        }
    }

    /// Returns the address that peers connect to: `advertise` if set, otherwise `listen`.
    pub fn address(&self) -> Address {
        self.advertise.clone().unwrap_or_else(|| self.listen.into())
    }

    /// Renders this configuration as the text of a new `data-node.toml`.
    pub fn to_text(&self) -> Result<String, ConfigError> {
        let head = [
            "Data node configuration. Omitted keys use their defaults; see docs/configuration.md.",
            "Validate this file with `wmall data-node check-config`.",
        ];
        config::to_text(self, &head, &["scrub_pass"])
    }

    /// Checks that the settings are valid and consistent with each other.
    pub fn validate(self) -> Result<Config, String> {
        if self.metadata.is_empty() {
            return Err("`metadata` is empty; list at least one metadata node".into());
        }

        let address = self.address();
        if !address.can_be_dialled() {
            return Err(format!(
                "other nodes cannot connect to {address}; set `advertise` to the HOST:PORT that they \
                 should use"
            ));
        }

        if self.disks.is_empty() {
            return Err("`disks` is empty; a data node needs at least one disk".into());
        }
        for (i, disk) in self.disks.iter().enumerate() {
            if disk.max_bytes < MIN_DISK_BYTES {
                let name = &disk.name;
                let bytes = disk.max_bytes;
                let bytes = show_bytes(bytes);
                let least = show_bytes(MIN_DISK_BYTES);
                return Err(format!(
                    "disk {name} has `max_bytes` {bytes}; the minimum is {least}"
                ));
            }

            if disk
                .explicit_weight()
                .is_some_and(|weight| !is_weight(weight))
            {
                let name = &disk.name;
                let weight = disk.weight;
                return Err(format!(
                    "disk {name} has `weight` {weight}; it must be between 1 and {MAX_WEIGHT}. To empty a \
                     disk, use `wmall disk drain`"
                ));
            }

            let duplicate = self.disks[..i]
                .iter()
                .find(|d| d.name == disk.name || d.path == disk.path);
            if let Some(twin) = duplicate {
                return Err(format!(
                    "disks {} and {} have the same name or path",
                    twin.name, disk.name
                ));
            }
        }

        Ok(Config { raw: self })
    }
}
