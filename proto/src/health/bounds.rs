//! Thresholds of the health checks. Each is listed in docs/health.md.

/// Milliseconds without a response to the leader after which a metadata node counts as unresponsive. The
/// leader polls at least once a second.
pub const MEMBER_SILENT_MS: u64 = 5_000;
/// Maximum number of log entries that a metadata node may lag. Beyond this it may need a full snapshot.
pub const MEMBER_BEHIND: u64 = 2_000;
/// Number of consecutive failed calls after which a node that still sends heartbeats counts as unreachable.
pub const UNREACHABLE_CALLS: u64 = 3;
/// Latency of reads or durable writes, in milliseconds, at which a disk counts as slow.
pub const SLOW_DISK_MS: u64 = 2_000;
/// A disk also counts as slow if its latency exceeds the median of all disks by this factor.
pub const SLOW_DISK_TIMES: u64 = 5;
/// A disk whose latency is at most this many milliseconds never counts as slow, even at
/// [`SLOW_DISK_TIMES`] the median. Different types of disk normally differ by that much.
pub const SLOW_DISK_FLOOR_MS: u64 = 100;
/// How long commits may be delayed after a restore before health reports it, in milliseconds.
pub const WRITES_WAIT_MS: u64 = 10_000;
/// Number of times within an hour that a node must return from being unresponsive to count as flapping.
pub const FLAPPING_RETURNS: u64 = 5;
/// Maximum age of the newest backup, in backup intervals.
pub const BACKUP_INTERVALS: u64 = 2;
/// A health check warns if the cluster may be 70% full within this many days, to leave time to buy
/// disks.
pub const SOON_DAYS: u64 = 30;
