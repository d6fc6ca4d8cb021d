//! The configuration of a metadata node: the file as it is written, then as it has been checked.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use wmall_proto::identity::LONGEST_LIFE_MS;
use wmall_proto::{Address, MetadataAddress, NodeName, Release};
use wmall_runtime::config::{self, ConfigError};
use wmall_runtime::human::show_ms;
use wmall_runtime::logging::{LogConfig, TracesConfig};
use wmall_runtime::ops::OpsConfig;

use crate::dashboard::DashboardConfig;

/// Long enough to be renewed at all.
const SHORTEST_LIFE_MS: u64 = 3_000;

/// `metadata-node.toml`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawConfig {
    /// This node's name, as in its certificate.
    pub name: NodeName,
    /// Where data lives. A path is relative to the folder of this file.
    #[serde(default = "default_data_dir")]
    pub data_dir: PathBuf,
    /// Folder with `ca.pem`, `cert.pem` and `key.pem`.
    #[serde(default = "default_identity_dir")]
    pub identity_dir: PathBuf,
    /// UDP address that is bound for calls.
    pub listen: SocketAddr,
    /// Where the others reach it, if that is not what `members` says of it.
    pub advertise: Option<Address>,
    /// UDP address that is bound for holders of tokens. None if absent: then no node or user joins here.
    pub join_listen: Option<SocketAddr>,
    /// Where they reach it, if that is not `join_listen`.
    pub join_advertise: Option<Address>,
    /// How long a node's certificate is valid. It renews itself after two thirds of that.
    #[serde(
        rename = "node_certificate_life",
        default = "default_node_certificate_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub node_certificate_ms: u64,
    /// How long a user's certificate is valid, likewise.
    #[serde(
        rename = "user_certificate_life",
        default = "default_user_certificate_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub user_certificate_ms: u64,
    /// The members that the cluster starts with, this one among them. Later on the members themselves know
    /// where each is; the addresses here are tried where that leads nowhere.
    pub members: Vec<MemberEntry>,
    /// Other metadata nodes, as the token of a node that joined named them: they are asked whether they know
    /// a cluster, and for a snapshot.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<MetadataAddress>,
    /// Whether this member is new in a cluster that runs: it waits until `wmall meta member add` takes it in.
    #[serde(default)]
    pub join: bool,
    /// The feature level that a new cluster begins with, for when processes of an earlier release are to be
    /// part of it. The newest that this release knows, if absent.
    pub first_feature_level: Option<u32>,
    /// Backups by the clock; none if absent.
    pub backup: Option<BackupConfig>,
    /// The room that the volume of `data_dir` is to keep.
    #[serde(default)]
    pub volume: VolumeConfig,
    /// A snapshot is taken, and the log before it dropped, after so many entries.
    #[serde(default = "default_snapshot_entries")]
    pub snapshot_entries: u64,
    /// A data node that is silent for so long is suspect.
    #[serde(
        rename = "suspect_after",
        default = "default_suspect_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub suspect_after_ms: u64,
    /// A data node that is silent for so long is down.
    #[serde(rename = "down_after", default = "default_down_ms", with = "wmall_runtime::human::duration")]
    pub down_after_ms: u64,
    /// A chunk that nothing refers to is deleted after so long.
    #[serde(
        rename = "condemned_grace",
        default = "default_condemned_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub condemned_grace_ms: u64,
    /// An upload that has not committed after so long never will, and what it brought is deleted.
    #[serde(rename = "upload_grace", default = "default_upload_ms", with = "wmall_runtime::human::duration")]
    pub upload_grace_ms: u64,
    /// How repairs go.
    #[serde(default)]
    pub repair: RepairConfig,
    /// Between samples of what the cluster needs, from which the forecast is made; 720 are kept.
    #[serde(
        rename = "usage_sample_every",
        default = "default_sample_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub usage_sample_ms: u64,
    /// Between challenges of one disk, in which it has to prove that it has a piece, and between calls of a
    /// node that show whether it can be reached.
    #[serde(
        rename = "challenge_every",
        default = "default_challenge_ms",
        with = "wmall_runtime::human::duration"
    )]
    pub challenge_ms: u64,
    /// Between calls of one data node, by which the leader knows that its address leads to it.
    #[serde(rename = "reach_every", default = "default_reach_ms", with = "wmall_runtime::human::duration")]
    pub reach_ms: u64,
    /// The operations' HTTP endpoint; none if absent.
    pub ops: Option<OpsConfig>,
    /// The dashboard for browsers; none if absent.
    pub dashboard: Option<DashboardConfig>,
    /// Logs.
    #[serde(default)]
    pub log: LogConfig,
    /// Traces.
    #[serde(default)]
    pub traces: TracesConfig,
}

/// How repairs, drains and balancing go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RepairConfig {
    /// Slots of groups that may be on their way to one disk at once.
    pub slots_to_disk: usize,
    /// Slots that may be on their way from one disk that answers.
    pub slots_from_disk: usize,
    /// Bytes of slots that may be on their way to one disk at once, and from one that answers, for drains and
    /// balance; a slot counts for an eighth of it at most.
    #[serde(with = "wmall_runtime::human::size")]
    pub disk_bytes: u64,
    /// The bound for all disks of one node, which share its link.
    #[serde(with = "wmall_runtime::human::size")]
    pub link_bytes: u64,
    /// Substitute also what vanished together with much else: for when that is known to be gone.
    pub override_halt: bool,
}

impl RepairConfig {
    /// All keys: each counts at once when it is changed.
    pub(crate) const KEYS: [&str; 5] =
        ["slots_to_disk", "slots_from_disk", "disk_bytes", "link_bytes", "override_halt"];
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

/// A first member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MemberEntry {
    /// Its Raft id, never given to another.
    pub id: u64,
    /// Its name.
    pub name: NodeName,
    /// Where the others reach it.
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

/// A checked configuration.
#[derive(Debug, Clone)]
pub struct Config {
    /// The file's values.
    pub raw: RawConfig,
    /// This member's Raft id.
    pub id: u64,
    /// Where the others reach it.
    pub address: Address,
    /// Where those reach it who have a token.
    pub join_address: Option<Address>,
}

impl Config {
    /// Loads and checks a file.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let mut raw: RawConfig = config::load(path)?;
        config::beside(path, &mut raw.data_dir);
        config::beside(path, &mut raw.identity_dir);
        if let Some(backup) = &mut raw.backup {
            config::beside(path, &mut backup.dir);
        }
        raw.ops.iter_mut().for_each(|ops| ops.beside(path));
        raw.dashboard.iter_mut().for_each(|dashboard| dashboard.beside(path));
        raw.validate().map_err(|why| ConfigError::Invalid { path: path.display().to_string(), why })
    }
}

impl RawConfig {
    /// The defaults, for a member of this name.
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

    /// Checks that the values go together.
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
        let own = own.ok_or_else(|| format!("`members` does not include this node, {}", self.name))?;
        if self.suspect_after_ms < 1000 || self.down_after_ms < self.suspect_after_ms {
            return Err(
                "`suspect_after` must be at least 1s, and `down_after` must be at least `suspect_after`"
                    .into(),
            );
        }
        if self.challenge_ms == 0 || self.reach_ms == 0 || self.usage_sample_ms == 0 {
            return Err(
                "`challenge_every`, `reach_every` and `usage_sample_every` must be greater than 0".into()
            );
        }
        if let Some(level) = self.first_feature_level {
            Release::own().check(&self.name, level).map_err(|refused| refused.reason)?;
        }
        if self.upload_grace_ms < 1000 {
            return Err("`upload_grace` must be at least 1s".into());
        }
        for (what, ms) in [
            ("node_certificate_life", self.node_certificate_ms),
            ("user_certificate_life", self.user_certificate_ms),
        ] {
            if !(SHORTEST_LIFE_MS..=LONGEST_LIFE_MS).contains(&ms) {
                let (least, most) = (show_ms(SHORTEST_LIFE_MS), show_ms(LONGEST_LIFE_MS));
                return Err(format!("`{what}` must be between {least} and {most}"));
            }
        }
        self.dashboard.as_ref().map_or(Ok(()), DashboardConfig::check)?;
        let (id, address) = (own.id, self.advertise.clone().unwrap_or_else(|| own.address.clone()));
        check_dialled("advertise", &address)?;
        let seeds = self.seeds.iter().map(|seed| &seed.address);
        for other in self.members.iter().map(|m| &m.address).chain(seeds) {
            check_dialled("members", other)?;
        }
        if self.join_listen == Some(self.listen) {
            return Err("`join_listen` must differ from `listen`".into());
        }
        // A member that listens on all addresses is reached for joining where it is reached for calls.
        let join_address = self.join_advertise.clone().or_else(|| {
            let bound = Address::from(self.join_listen?);
            Some(if bound.can_be_dialled() { bound } else { address.at_port(bound.port()) })
        });
        if let Some(join) = &join_address {
            check_dialled("join_advertise", join)?;
        }
        Ok(Config { id, address, join_address, raw: self })
    }

    /// The text of a new configuration.
    pub fn to_text(&self) -> Result<String, ConfigError> {
        let head = ["Metadata node. Validate with `wmall metadata-node check-config`. All keys: \
             docs/configuration.md."];
        config::to_text(self, &head, &["down_after", "condemned_grace"])
    }
}

fn check_dialled(key: &str, address: &Address) -> Result<(), String> {
    if address.can_be_dialled() {
        return Ok(());
    }
    Err(format!(
        "`{key}` contains {address}, which other nodes cannot connect to; use an address that they can \
         reach"
    ))
}

/// `[backup]`: a snapshot file is written by the clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupConfig {
    /// The folder; best on another disk, or a mount of another machine.
    pub dir: PathBuf,
    /// Between backups.
    #[serde(rename = "every", default = "default_every_ms", with = "wmall_runtime::human::duration")]
    pub every_ms: u64,
    /// How many are kept.
    #[serde(default = "default_keep")]
    pub keep: usize,
    /// With less than this and the bytes of the newest backup free there, health says so.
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

/// `[volume]`: the room that the volume of `data_dir` is to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct VolumeConfig {
    /// With less than this and the bytes of the newest snapshot free, the member says that it is low.
    #[serde(with = "wmall_runtime::human::size")]
    pub reserve_bytes: u64,
    /// Bytes of the ballast; none if 0.
    #[serde(with = "wmall_runtime::human::size")]
    pub ballast_bytes: u64,
}

impl Default for VolumeConfig {
    fn default() -> Self {
        Self { reserve_bytes: 256 << 20, ballast_bytes: 32 << 20 }
    }
}
