//! The cluster status. The CLI, the dashboard and the metrics show these values and compute none of their
//! own.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::address::Address;
use crate::capacity::{CapacityReport, Forecast};
use crate::grade::GradeCounts;
use crate::ids::{DiskId, Incarnation};
use crate::names::{NodeName, PoolName, ZoneName};
use crate::pool::Pool;
use crate::release::Release;

/// Liveness of a data node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// Heartbeats are arriving.
    Up,
    /// Heartbeats stopped recently.
    Suspect,
    /// Heartbeats have been missing for longer than the grace period.
    Down,
}

impl NodeState {
    /// Returns the state's name as it is printed.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Suspect => "suspect",
            Self::Down => "down",
        }
    }
}

/// State of a process's certificate, socket buffers and settings, as the process reports it.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct ProcessFacts {
    /// Milliseconds until the certificate expires.
    pub certificate_ms: u64,
    /// Validity period of the certificate, in milliseconds. It is renewed after two thirds of this time.
    pub certificate_life_ms: u64,
    /// Whether the operating system grants smaller UDP buffers than the process needs under load.
    pub small_buffers: bool,
    /// Number of settings that an operator changed at run time and that differ from the configuration file.
    pub changed_settings: u32,
}

/// Diagnostics of a process, for `wmall support bundle`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct ProcessReport {
    /// Effective settings, one per line.
    pub settings: String,
    /// Metrics in the Prometheus text format.
    pub metrics: String,
    /// Most recent lines of the log.
    pub log: String,
}

/// Current status of a disk.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct DiskStatus {
    /// Id of the disk.
    pub id: DiskId,
    /// Name of the disk on its node.
    pub name: String,
    /// Current incarnation of the disk. It changes when the disk is wiped.
    pub incarnation: Incarnation,
    /// Weight, which determines the disk's share of the data.
    pub weight: u32,
    /// Maximum number of bytes that the disk may use.
    pub max_bytes: u64,
    /// Capacity in bytes as of the last heartbeat: the space in use plus the space that the file system has
    /// left for the disk.
    pub capacity_bytes: u64,
    /// Weight in the node's configuration, if it awaits an operator's approval.
    pub waiting_weight: Option<u32>,
    /// Total size of the disk's pieces in bytes, as of the last heartbeat.
    pub used_bytes: u64,
    /// Total size of the disk's segment files in bytes, including dead records and unused space.
    pub segment_bytes: u64,
    /// Number of pieces on the disk, as of the last heartbeat.
    pub pieces: u64,
    /// Number of repair tickets: pieces that the disk should hold but lacks.
    pub tickets: u64,
    /// Number of placement groups in which the disk may lack pieces and has to be rechecked.
    pub dirty_groups: u64,
    /// Number of placement group slots assigned to the disk.
    pub slots: u64,
    /// Whether the disk is being drained.
    pub draining: bool,
    /// Whether the disk is quarantined for failing storage challenges.
    pub quarantined: bool,
    /// Whether the disk accepts writes.
    pub writable: bool,
    /// Whether the disk has failed, or its node is running without it. Its pieces then do not count.
    pub failed: bool,
    /// I/O latency in milliseconds as of the last heartbeat, measured as the second slowest read or synced
    /// write of a minute. A value of two seconds or more is from the last minute. A lower value is the
    /// minimum of the last ten minutes, or 0 if the disk was idle in any of them.
    pub delay_ms: u64,
    /// The disk's upload fence: it rejects uploads that started before this time, in milliseconds since the
    /// Unix epoch.
    pub fenced_before_ms: u64,
    /// Milliseconds by which the disk's scrub is overdue.
    pub scrub_late_ms: u64,
}

/// Progress or preview of draining a data node or a disk.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct DrainView {
    /// The node, or the disk as `NODE/DISK`.
    pub what: String,
    /// Number of the drain job, if one is in progress.
    pub job: Option<u64>,
    /// Disks to drain.
    pub disks: Vec<DiskId>,
    /// Whether the disks are being drained.
    pub draining: bool,
    /// Number of placement group slots still assigned to the disks.
    pub slots: u64,
    /// Number of slots that were reassigned, but whose pieces stay until the new disks have copied them.
    pub leaving: u64,
    /// Estimated bytes in the slots that are still assigned.
    pub bytes: u64,
    /// Number of slots that no other disk can take, because of the zone rule or a lack of space.
    pub stuck: u64,
}

/// A health finding that an operator has temporarily muted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Mute {
    /// Code of the finding.
    pub code: String,
    /// When the mute expires, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

/// Progress of moving placement group slots between disks.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct RepairStatus {
    /// Number of slots that are being copied to another disk.
    pub moving: u64,
    /// Number of slots that are queued until other moves finish.
    pub waiting: u64,
    /// Number of slots that need to move but that no disk can take.
    pub stuck: u64,
    /// Why repairs are halted, if they are.
    pub halted: Option<String>,
}

/// Current status of a data node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct NodeStatus {
    /// Name of the node.
    pub name: NodeName,
    /// Zone (failure domain) of the node.
    pub zone: ZoneName,
    /// New zone in the node's configuration, if it awaits an operator's approval.
    pub waiting_zone: Option<ZoneName>,
    /// Address at which the node is reached.
    pub address: Address,
    /// Release that the node reported when it last registered.
    pub release: Option<Release>,
    /// Whether the node is sending heartbeats.
    pub state: NodeState,
    /// End of the node's maintenance window, in milliseconds since the Unix epoch.
    pub maintenance_until_ms: Option<u64>,
    /// Milliseconds since the node's last heartbeat. Unset if this leader has not received one yet.
    pub silent_ms: Option<u64>,
    /// Number of consecutive calls from the leader to the node that failed while its heartbeats kept
    /// arriving.
    pub failed_calls: u64,
    /// Number of times in the last hour that the node came back after being unresponsive.
    pub returns: u64,
    /// State of the node's certificate, socket buffers and settings, as of its last heartbeat.
    pub facts: Option<ProcessFacts>,
    /// Disks of the node.
    pub disks: Vec<DiskStatus>,
}

impl NodeStatus {
    /// Returns the sum of a value over the node's disks.
    pub fn sum(&self, of: impl Fn(&DiskStatus) -> u64) -> u64 {
        self.disks.iter().map(of).fold(0, u64::saturating_add)
    }
}

/// Status of a metadata node, as seen by the leader.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct MemberStatus {
    /// Raft id of the node.
    pub id: u64,
    /// Name of the node.
    pub name: String,
    /// Address at which the node is reached.
    pub address: String,
    /// Whether the node is the leader.
    pub leader: bool,
    /// Last log index that the node is known to have, if the leader knows. It keeps its value when the node
    /// stops.
    pub matched: Option<u64>,
    /// Number of the leader's log entries that the node has not acknowledged, if the leader knows.
    pub behind: Option<u64>,
    /// Milliseconds since the node last responded to this leader, or since this leader was elected. 0 for the
    /// leader.
    pub silent_ms: u64,
    /// Last reported status of the node's backups. Unset if it has no `[backup]` section.
    pub backup: Option<BackupStatus>,
    /// Last reported release. Unset if the node has not responded to this leader.
    pub release: Option<Release>,
    /// Last reported state of the node's certificate, socket buffers and settings.
    pub facts: Option<ProcessFacts>,
}

/// Status of a metadata node's scheduled backups.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct BackupStatus {
    /// Configured interval between backups, in milliseconds.
    pub every_ms: u64,
    /// Milliseconds since the last backup was written and verified, or since the process started if there is
    /// none.
    pub age_ms: u64,
    /// Why the last backup attempt or the last check of the backup directory failed. At most 200 bytes.
    pub failed: Option<String>,
    /// Backup file that failed the periodic verification, with the reason. At most 200 bytes.
    pub damaged: Option<String>,
}

/// Whether the cluster accepts new chunks, as far as is known without a test write.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct WriteStatus {
    /// Pools in which some placement groups have too few writable disks for a write quorum.
    pub refusing: Vec<RefusingPool>,
    /// The upload fence: uploads that started before this time cannot commit. In milliseconds since the Unix
    /// epoch.
    pub fenced_before_ms: u64,
    /// Milliseconds for which this leader has been delaying commits after a metadata restore. Unset if it is
    /// not delaying them.
    pub waiting_ms: Option<u64>,
}

/// Effect of stopping some data nodes, in addition to those that are already unresponsive or in maintenance.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct StopView {
    /// Current number of chunks per redundancy grade.
    pub now: GradeCounts,
    /// Number of chunks per redundancy grade while the nodes are stopped.
    pub without: GradeCounts,
    /// Number of placement groups that currently reject writes.
    pub refusing_now: u64,
    /// Number of placement groups that would reject writes while the nodes are stopped.
    pub refusing: u64,
}

impl StopView {
    /// Describes what the stop would make unreadable or unwritable. Returns `None` if it would have no such
    /// effect.
    pub fn harm(&self) -> Option<String> {
        let unreadable = |counts: &GradeCounts| counts.unavailable + counts.lost;
        let chunks = unreadable(&self.without).saturating_sub(unreadable(&self.now));
        let groups = self.refusing.saturating_sub(self.refusing_now);

        match (chunks, groups) {
            (0, 0) => None,
            (0, groups) => Some(format!("{groups} placement groups would reject writes")),
            (chunks, 0) => Some(format!("{chunks} chunks would be unreadable")),
            (chunks, groups) => Some(format!(
                "{chunks} chunks would be unreadable, and {groups} placement groups would reject \
                     writes"
            )),
        }
    }
}

/// A pool in which some placement groups reject writes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct RefusingPool {
    /// Name of the pool.
    pub pool: PoolName,
    /// Number of placement groups with too few writable disks.
    pub refusing: u64,
    /// Total number of placement groups in the pool.
    pub groups: u64,
}

/// Clock skew of a node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct ClockStatus {
    /// Name of the node.
    pub name: NodeName,
    /// Offset from the median of all nodes' clocks, in milliseconds. Positive if the node is ahead.
    pub off_ms: i64,
}

/// A duplicate process that uses the name of another data node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct CloneStatus {
    /// Node name that both processes use.
    pub name: NodeName,
    /// Address of the process that the cluster recognised at the time.
    pub address: Address,
    /// Address of the rejected process. Unset if the duplicate was the node's own process until another one
    /// replaced it.
    pub refused: Option<Address>,
    /// When the duplicate was seen, in milliseconds since the Unix epoch.
    pub seen_ms: u64,
}

/// Status of the whole cluster.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
pub struct ClusterStatus {
    /// Id of the cluster.
    pub cluster: String,
    /// Feature level of the cluster ([`crate::release`]).
    pub feature_level: u32,
    /// One sentence that says whether the data is safe, and why.
    pub summary: String,
    /// Number of chunks per redundancy grade.
    pub chunks: GradeCounts,
    /// Number of committed files.
    pub files: u64,
    /// Number of objects in all buckets.
    pub objects: u64,
    /// Total size of all committed chunks in bytes, without redundancy.
    pub chunk_bytes: u64,
    /// Total size of all committed chunks in bytes, at full redundancy.
    pub redundant_bytes: u64,
    /// Number of open repair tickets, one per missing piece.
    pub tickets: u64,
    /// Progress of moving slots between disks.
    pub repair: RepairStatus,
    /// How full the cluster is.
    pub capacity: CapacityReport,
    /// Forecast of when the cluster will be full. Unset until there are enough samples.
    pub forecast: Option<Forecast>,
    /// Number of running jobs.
    pub jobs: u64,
    /// Number of paused jobs.
    pub jobs_paused: u64,
    /// Muted findings, which do not affect the overall health.
    pub mutes: Vec<Mute>,
    /// Number of noncurrent object versions that can still be restored.
    pub trash: u64,
    /// Number of unreferenced chunks that await deletion.
    pub condemned_chunks: u64,
    /// Total size of the unreferenced chunks in bytes, without redundancy. Included in `chunk_bytes`.
    pub condemned_bytes: u64,
    /// Whether deletion is suspended after a metadata restore.
    pub deletion_held: bool,
    /// All pools.
    pub pools: Vec<Pool>,
    /// Status of each metadata node.
    pub members: Vec<MemberStatus>,
    /// Status of each data node.
    pub nodes: Vec<NodeStatus>,
    /// The cluster clock, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// Milliseconds by which the cluster clock lags most nodes' clocks, as happens after a period without a
    /// quorum.
    pub clock_behind_ms: u64,
    /// Milliseconds by which the cluster clock is ahead of most nodes' clocks. It is paused for that long.
    pub clock_ahead_ms: u64,
    /// Clock skew of each node that recently reported to the leader.
    pub clocks: Vec<ClockStatus>,
    /// Processes that were rejected because another process uses their name.
    pub clones: Vec<CloneStatus>,
    /// Free space on the metadata nodes' volumes, for those that reported it recently.
    pub volumes: Vec<crate::volume::VolumeStatus>,
    /// Why commands that grow the metadata are being rejected, if they are.
    pub metadata_full: Option<String>,
    /// Conditions that block writes: unwritable placement groups, the upload fence, or a restore.
    pub writes: WriteStatus,
    /// Raft index at which this status was computed.
    pub index: u64,
}
