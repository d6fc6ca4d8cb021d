//! Configuration of a metadata node: `RawConfig` as parsed from the file, and `Config` after validation.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_proto::identity::LONGEST_LIFE_MS;
use wmall_proto::{Address, MetadataAddress, NodeName, Release};
use wmall_runtime::config::{self, ConfigError};
use wmall_runtime::human::show_ms;
use wmall_runtime::logging::{LogConfig, TracesConfig};
use wmall_runtime::machine::Budget;
use wmall_runtime::ops::OpsConfig;
use wmall_runtime::view::LsmLimits;

use crate::dashboard::DashboardConfig;

/// Minimum certificate validity period, in milliseconds. A shorter one would leave no time for renewal.
const MIN_CERTIFICATE_VALIDITY_MS: u64 = 3_000;

/// Declares the settings that `RawConfig` and `ConfigFile` share. Programs build a `RawConfig` as a struct literal, so
/// new fields go only into `ConfigFile`.
macro_rules! settings {
    ($($(#[$attribute:meta])* pub $field:ident: $type:ty,)*) => {
        /// The settings of `metadata-node.toml` before validation, except `encrypt_backups` and `cache`.
        #[derive(Debug, Clone, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct RawConfig {
            $($(#[$attribute])* pub $field: $type,)*
        }

        /// The contents of `metadata-node.toml`. Internal and unstable.
        #[derive(Debug, Clone, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        #[non_exhaustive]
        pub struct ConfigFile {
            /// Whether the backups in `[backup] dir` are encrypted to the CA's key.
            #[serde(default)]
            pub encrypt_backups: bool,
            /// Memory in which the node caches its state database.
            #[serde(default)]
            pub cache: Budget,
            $($(#[$attribute])* pub $field: $type,)*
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
    /// Data directory. A relative path is resolved against the directory of the configuration file.
    #[serde(default = "default_data_dir")]
    pub data_dir: PathBuf,
    /// Directory that contains `ca.pem`, `cert.pem` and `key.pem`.
    #[serde(default = "default_identity_dir")]
    pub identity_dir: PathBuf,
    /// UDP address to listen on for RPCs.
    pub listen: SocketAddr,
    /// Address at which other nodes reach this node. Defaults to its address in `members`.
    pub advertise: Option<Address>,
    /// UDP address to listen on for join requests with a token. If unset, no node or user can join through
    /// this node.
    pub join_listen: Option<SocketAddr>,
    /// Address at which joining nodes and users reach this node, if it differs from `join_listen`.
    pub join_advertise: Option<Address>,
    /// Validity period of node certificates. A node renews its certificate after two thirds of the period.
    #[serde(
        rename = "node_certificate_life",
        default = "default_node_certificate_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub node_certificate_ms: u64,
    /// Validity period of user certificates, which are also renewed after two thirds of the period.
    #[serde(
        rename = "user_certificate_life",
        default = "default_user_certificate_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub user_certificate_ms: u64,
    /// The cluster's initial members, including this node. Once the cluster runs, members use the addresses
    /// in the replicated membership and fall back to the ones listed here.
    pub members: Vec<MemberEntry>,
    /// Other metadata nodes, taken from the token that this node joined with. They are asked for the
    /// cluster's membership and for a snapshot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<MetadataAddress>,
    /// Whether this node joins an existing cluster. If so, it waits until `wmall meta member add` adds it, unless
    /// `wmall metadata-node init` has chosen its id.
    #[serde(default)]
    pub join: bool,
    /// Initial feature level of a new cluster. Set it if processes of an earlier release will be part of the
    /// cluster. Defaults to the highest level that this release supports.
    pub first_feature_level: Option<u32>,
    /// Scheduled backups. Disabled if unset.
    pub backup: Option<BackupConfig>,
    /// Free space to keep on the volume of `data_dir`.
    #[serde(default)]
    pub volume: VolumeConfig,
    /// Number of Raft log entries after which a snapshot is taken and the log before it is purged.
    #[serde(default = "default_snapshot_entries")]
    pub snapshot_entries: u64,
    /// Time without a heartbeat after which a data node is considered suspect.
    #[serde(
        rename = "suspect_after",
        default = "default_suspect_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub suspect_after_ms: u64,
    /// Time without a heartbeat after which a data node is considered down.
    #[serde(
        rename = "down_after",
        default = "default_down_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub down_after_ms: u64,
    /// Grace period before an unreferenced chunk is deleted.
    #[serde(
        rename = "condemned_grace",
        default = "default_condemned_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub condemned_grace_ms: u64,
    /// Time within which an upload must commit. After that it is fenced and its data is deleted.
    #[serde(
        rename = "upload_grace",
        default = "default_upload_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub upload_grace_ms: u64,
    /// Limits on data movement for repairs, drains and balancing.
    #[serde(default)]
    pub repair: RepairConfig,
    /// Interval between the usage samples on which the capacity forecast is based. The last 720 samples are
    /// kept.
    #[serde(
        rename = "usage_sample_every",
        default = "default_sample_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub usage_sample_ms: u64,
    /// Interval between storage challenges of each disk. In a challenge, the disk must prove that it stores a
    /// piece.
    #[serde(
        rename = "challenge_every",
        default = "default_challenge_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub challenge_ms: u64,
    /// Interval at which the leader probes each data node to check that it is reachable at its address.
    #[serde(
        rename = "reach_every",
        default = "default_reach_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub reach_ms: u64,
    /// HTTP endpoint for monitoring and operations. Disabled if unset.
    pub ops: Option<OpsConfig>,
    /// Web dashboard. Disabled if unset.
    pub dashboard: Option<DashboardConfig>,
    /// Logging settings.
    #[serde(default)]
    pub log: LogConfig,
    /// Tracing settings.
    #[serde(default)]
    pub traces: TracesConfig,
}

/// `[repair]`: limits on data movement for repairs, drains and balancing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RepairConfig {
    /// Maximum number of placement group slots moving to one disk concurrently.
    pub slots_to_disk: usize,
    /// Maximum number of slots moving away from one responsive disk concurrently.
    pub slots_from_disk: usize,
    /// Maximum total size of the slots that drains and balancing move concurrently to one disk, or away from
    /// one responsive disk. A single slot counts as at most an eighth of this limit.
    #[serde(with = "wmall_runtime::human::size")]
    pub disk_bytes: u64,
    /// Like `disk_bytes`, but for all disks of one node together, since they share its network link.
    #[serde(with = "wmall_runtime::human::size")]
    pub link_bytes: u64,
    /// Replace unresponsive disks even when so many vanished together that repair would normally halt. Set
    /// this only when those disks are known to be gone for good.
    pub override_halt: bool,
}

impl RepairConfig {
    /// All keys of the section. A change to any of them takes effect without a restart.
    pub(crate) const KEYS: [&str; 5] = [
        "slots_to_disk",
        "slots_from_disk",
        "disk_bytes",
        "link_bytes",
        "override_halt",
    ];
}

impl Default for RepairConfig {
    fn default() -> Self {
        Self {
            slots_to_disk: 64,
            slots_from_disk: 64,
            disk_bytes: 32 << 30,
            link_bytes: 64 << 30,
            override_halt: false,
        }
    }
}

/// An initial member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MemberEntry {
    /// The member's Raft id. Ids are never reused.
    pub id: u64,
    /// The member's node name.
    pub name: NodeName,
    /// Address at which other nodes reach the member.
    pub address: Address,
}

fn default_data_dir() -> PathBuf {
    "data".into()
}

fn default_identity_dir() -> PathBuf {
    "identity".into()
}

fn default_snapshot_entries() -> u64 {
    20_000
}

fn default_node_certificate_ms() -> u64 {
    30 * 86_400_000
}

fn default_user_certificate_ms() -> u64 {
    180 * 86_400_000
}

fn default_suspect_ms() -> u64 {
    3_000
}

fn default_down_ms() -> u64 {
    600_000
}

fn default_condemned_ms() -> u64 {
    600_000
}

fn default_sample_ms() -> u64 {
    3_600_000
}

fn default_reach_ms() -> u64 {
    10_000
}

fn default_challenge_ms() -> u64 {
    10_000
}

fn default_upload_ms() -> u64 {
    86_400_000
}

/// A validated configuration.
#[derive(Debug, Clone)]
pub struct Config {
    /// The values from the configuration file.
    pub raw: RawConfig,
    /// This member's Raft id.
    pub id: u64,
    /// Address at which other nodes reach this member.
    pub address: Address,
    /// Address at which joining nodes and users reach this member.
    pub join_address: Option<Address>,
}

impl Config {
    /// Loads and validates a configuration file.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        Ok(ConfigFile::load(path)?.1)
    }
}

impl ConfigFile {
    /// Loads a configuration file, and returns it with its validated settings.
    pub fn load(path: &Path) -> Result<(Self, Config), ConfigError> {
        let mut file: Self = config::load(path)?;
        config::beside(path, &mut file.data_dir);
        config::beside(path, &mut file.identity_dir);
        if let Some(backup) = &mut file.backup {
            config::beside(path, &mut backup.dir);
        }
        file.ops.iter_mut().for_each(|ops| ops.beside(path));
        file.dashboard
            .iter_mut()
            .for_each(|dashboard| dashboard.resolve_paths(path));

        let validated = file
            .cache
            .check("cache", LsmLimits::SMALLEST.cache_bytes)
            .and_then(|()| RawConfig::from(file.clone()).validate());
        let config = validated.map_err(|why| ConfigError::Invalid {
            path: path.display().to_string(),
            why,
        })?;
        Ok((file, config))
    }
}

impl RawConfig {
    /// Returns the default configuration for a member with the given name.
    pub fn new(name: NodeName, listen: SocketAddr, members: Vec<MemberEntry>) -> Self {
        Self {
            name,
            data_dir: default_data_dir(),
            identity_dir: default_identity_dir(),
            listen,
            advertise: None,
            join_listen: None,
            join_advertise: None,
            node_certificate_ms: default_node_certificate_ms(),
            user_certificate_ms: default_user_certificate_ms(),
            members,
            seeds: Vec::new(),
            join: false,
            first_feature_level: None,
            backup: None,
            volume: VolumeConfig::default(),
            snapshot_entries: default_snapshot_entries(),
            suspect_after_ms: default_suspect_ms(),
            down_after_ms: default_down_ms(),
            condemned_grace_ms: default_condemned_ms(),
            upload_grace_ms: default_upload_ms(),
            repair: RepairConfig::default(),
            usage_sample_ms: default_sample_ms(),
            challenge_ms: default_challenge_ms(),
            reach_ms: default_reach_ms(),
            ops: None,
            dashboard: None,
            log: LogConfig::default(),
            traces: TracesConfig::default(),
        }
    }

    /// Checks that the values are valid and consistent with each other.
    pub fn validate(self) -> Result<Config, String> {
        if !self.join && !matches!(self.members.len(), 1 | 3 | 5) {
            return Err(format!(
                "`members` has {} entries, but a cluster needs 1, 3 or 5",
                self.members.len()
            ));
        }

        let mut ids: Vec<u64> = self.members.iter().map(|m| m.id).collect();
        ids.sort_unstable();
        ids.dedup();
        if ids.len() != self.members.len() {
            return Err("two entries in `members` have the same id".into());
        }

        let own = self.members.iter().find(|m| m.name == self.name);
        let own =
            own.ok_or_else(|| format!("`members` does not include this node, {}", self.name))?;

        if self.suspect_after_ms < 1000 || self.down_after_ms < self.suspect_after_ms {
            return Err(
                "`suspect_after` must be at least 1s, and `down_after` must be at least `suspect_after`"
                    .into(),
            );
        }
        if self.challenge_ms == 0 || self.reach_ms == 0 || self.usage_sample_ms == 0 {
            return Err(
                "`challenge_every`, `reach_every` and `usage_sample_every` must be greater than 0"
                    .into(),
            );
        }

        if let Some(level) = self.first_feature_level {
            Release::own()
                .check(&self.name, level)
                .map_err(|refused| refused.reason)?;
        }

        if self.upload_grace_ms < 1000 {
            return Err("`upload_grace` must be at least 1s".into());
        }
        for (what, ms) in [
            ("node_certificate_life", self.node_certificate_ms),
            ("user_certificate_life", self.user_certificate_ms),
        ] {
            if !(MIN_CERTIFICATE_VALIDITY_MS..=LONGEST_LIFE_MS).contains(&ms) {
                let least = show_ms(MIN_CERTIFICATE_VALIDITY_MS);
                let most = show_ms(LONGEST_LIFE_MS);
                return Err(format!("`{what}` must be between {least} and {most}"));
            }
        }

        self.dashboard
            .as_ref()
            .map_or(Ok(()), DashboardConfig::check)?;

        let id = own.id;
        let address = self
            .advertise
            .clone()
            .unwrap_or_else(|| own.address.clone());
        check_dialable("advertise", &address)?;
        let seeds = self.seeds.iter().map(|seed| &seed.address);
        for other in self.members.iter().map(|m| &m.address).chain(seeds) {
            check_dialable("members", other)?;
        }

        if self.join_listen == Some(self.listen) {
            return Err("`join_listen` must differ from `listen`".into());
        }

        // If `join_listen` is a wildcard address, advertise the RPC host with the join port.
        let join_address = self.join_advertise.clone().or_else(|| {
            let bound = Address::from(self.join_listen?);
            Some(if bound.can_be_dialled() {
                bound
            } else {
                address.at_port(bound.port())
            })
        });
        if let Some(join) = &join_address {
            check_dialable("join_advertise", join)?;
        }

        Ok(Config {
            id,
            address,
            join_address,
            raw: self,
        })
    }

    /// Renders the configuration as the text of a new configuration file.
    pub fn to_text(&self) -> Result<String, ConfigError> {
        let head = [
            "Metadata node. Validate with `wmall metadata-node check-config`. All keys: \
             docs/configuration.md.",
        ];
        config::to_text(self, &head, &["down_after", "condemned_grace"])
    }
}

/// Rejects an address that other nodes cannot connect to. `key` names the setting in the error.
fn check_dialable(key: &str, address: &Address) -> Result<(), String> {
    if address.can_be_dialled() {
        return Ok(());
    }
    Err(format!(
        "`{key}` contains {address}, which other nodes cannot connect to; use an address that they can \
         reach"
    ))
}

/// `[backup]`: scheduled backups of the metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupConfig {
    /// Backup directory, preferably on another disk or mounted from another machine.
    pub dir: PathBuf,
    /// Interval between backups.
    #[serde(
        rename = "every",
        default = "default_every_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub every_ms: u64,
    /// Number of backups to keep.
    #[serde(default = "default_keep")]
    pub keep: usize,
    /// A health check fails if the backup volume has less free space than this plus the size of the newest
    /// backup.
    #[serde(default = "default_reserve_bytes", with = "wmall_runtime::human::size")]
    pub reserve_bytes: u64,
}

fn default_every_ms() -> u64 {
    3_600_000
}

fn default_keep() -> usize {
    48
}

fn default_reserve_bytes() -> u64 {
    64 << 20
}

/// `[volume]`: free space to keep on the volume of `data_dir`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct VolumeConfig {
    /// The member reports low space if less than this plus the size of the newest snapshot is free.
    #[serde(with = "wmall_runtime::human::size")]
    pub reserve_bytes: u64,
    /// Size of the ballast file, which is deleted to free space when the volume fills up. 0 disables it.
    #[serde(with = "wmall_runtime::human::size")]
    pub ballast_bytes: u64,
}

impl Default for VolumeConfig {
    fn default() -> Self {
        Self {
            reserve_bytes: 256 << 20,
            ballast_bytes: 32 << 20,
        }
    }
}
