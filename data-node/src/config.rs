//! The configuration of a data node: the file as it is written, then as it has been checked.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_proto::layout::{MAX_WEIGHT, is_weight};
use wmall_proto::{Address, MetadataAddress, NodeName, ZoneName};
use wmall_runtime::config::{self, ConfigError};
use wmall_runtime::human::show_bytes;
use wmall_runtime::logging::{LogConfig, TracesConfig};
use wmall_runtime::ops::OpsConfig;

/// The least room that a disk of ours is worth.
const MIN_DISK_BYTES: u64 = 256 << 20;

/// `data-node.toml`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawConfig {
    /// This node's name, as in its certificate.
    pub name: NodeName,
    /// Its failure domain.
    pub zone: ZoneName,
    /// Folder with `ca.pem`, `cert.pem` and `key.pem`. A path is relative to the folder of this file.
    #[serde(default = "default_identity_dir")]
    pub identity_dir: PathBuf,
    /// UDP address that is bound for calls.
    pub listen: SocketAddr,
    /// Where the others reach it, if that is not `listen`.
    pub advertise: Option<Address>,
    /// Metadata nodes to begin with; from them the node learns of all.
    pub metadata: Vec<MetadataAddress>,
    /// How long a scrub of everything may take.
    #[serde(rename = "scrub_pass", default = "default_scrub_ms", with = "wmall_runtime::human::duration")]
    pub scrub_pass_ms: u64,
    /// Between two groups whose presence is compared with what the metadata nodes know; a pass takes as many
    /// as there are.
    #[serde(
        rename = "compare_every",
        default = "default_compare_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub compare_ms: u64,
    /// Its disks.
    pub disks: Vec<DiskConfig>,
    /// The operations' HTTP endpoint; none if absent.
    pub ops: Option<OpsConfig>,
    /// Logs.
    #[serde(default)]
    pub log: LogConfig,
    /// Traces.
    #[serde(default)]
    pub traces: TracesConfig,
}

/// A disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DiskConfig {
    /// Its name on this node, which stays with it.
    pub name: NodeName,
    /// Its folder, on a file system of its own.
    pub path: PathBuf,
    /// The most bytes it may use.
    #[serde(with = "wmall_runtime::human::size")]
    pub max_bytes: u64,
    /// Its share of the placement, relative to the other disks of the cluster: 1 to [`MAX_WEIGHT`].
    #[serde(default = "default_weight")]
    pub weight: u32,
}

/// How long a scrub may take unless told otherwise: two weeks.
pub const SCRUB_PASS_MS: u64 = 14 * 86_400_000;

fn default_scrub_ms() -> u64 {
    SCRUB_PASS_MS
}

/// Between two groups unless told otherwise: some 600 groups of a disk in an hour and a half.
pub const COMPARE_MS: u64 = 10_000;

fn default_compare_ms() -> u64 {
    COMPARE_MS
}

fn default_identity_dir() -> PathBuf {
    "identity".into()
}

fn default_weight() -> u32 {
    100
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
        config::beside(path, &mut raw.identity_dir);
        raw.disks.iter_mut().for_each(|disk| config::beside(path, &mut disk.path));
        raw.ops.iter_mut().for_each(|ops| ops.beside(path));
        raw.validate().map_err(|why| ConfigError::Invalid { path: path.display().to_string(), why })
    }
}

impl RawConfig {
    /// The defaults, for a node of this name.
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

    /// Where the others reach it.
    pub fn address(&self) -> Address {
        self.advertise.clone().unwrap_or_else(|| self.listen.into())
    }

    /// The text of a new configuration.
    pub fn to_text(&self) -> Result<String, ConfigError> {
        let head = [
            "Data node configuration. Omitted keys use their defaults; see docs/configuration.md.",
            "Validate this file with `wmall data-node check-config`.",
        ];
        config::to_text(self, &head, &["scrub_pass"])
    }

    /// Checks that the values go together.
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
                let (name, bytes) = (&disk.name, disk.max_bytes);
                let (bytes, least) = (show_bytes(bytes), show_bytes(MIN_DISK_BYTES));
                return Err(format!("disk {name} has `max_bytes` {bytes}; the minimum is {least}"));
            }
            if !is_weight(disk.weight) {
                let (name, weight) = (&disk.name, disk.weight);
                return Err(format!(
                    "disk {name} has `weight` {weight}; it must be between 1 and {MAX_WEIGHT}. To empty a \
                     disk, use `wmall disk drain`"
                ));
            }
            let twin = self.disks[..i].iter().find(|d| d.name == disk.name || d.path == disk.path);
            if let Some(twin) = twin {
                return Err(format!("disks {} and {} have the same name or path", twin.name, disk.name));
            }
        }
        Ok(Config { raw: self })
    }
}
