//! Limits on clock skew and retry times.
//!
//! The cluster clock is a value in the replicated state (`metadata-node/src/leader/clock.rs`). Retention,
//! locks, the upload fence and expiry all use it, never a node's own clock.

/// Clock skew of a node, in milliseconds, above which health reports a finding.
pub const CLOCK_SLACK_MS: u64 = 10_000;

/// Maximum time, in milliseconds, by which an upload's start may be ahead of the cluster clock.
///
/// The same tolerance applies to the upload fence, the earliest start time of an upload that may
/// still commit. A data node estimates the fence as its own clock minus the upload grace period. It
/// accepts a fence that is up to this much later than its estimate.
pub const UPLOAD_SKEW_MS: u64 = 3_600_000;

/// Speed of the cluster clock while it catches up, as a multiple of the leader's monotonic clock.
pub const CATCH_UP_RATE: u64 = 2;

/// How long a caller may retry a command, in milliseconds of its own monotonic clock.
pub const LONGEST_RETRY_MS: u64 = 60_000;

/// How long a command's response is cached for retries, in milliseconds of the cluster clock since
/// the request was created. The response must outlast the longest retry even if the cluster clock
/// is running fast to catch up, and the caller's clock is off by the allowed skew.
pub const ANSWERS_KEPT_MS: u64 = LONGEST_RETRY_MS * CATCH_UP_RATE + CLOCK_SLACK_MS;

/// How far, in milliseconds, a request's creation time may be ahead of the cluster clock.
pub const REQUEST_SKEW_MS: u64 = CLOCK_SLACK_MS;
