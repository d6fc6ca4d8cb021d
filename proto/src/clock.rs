//! Limits on clock skew and retry times.
//!
//! The cluster clock is a value in the replicated state (`metadata-node/src/leader/clock.rs`). Retention,
//! locks, the upload fence and expiry all use it, never a node's own clock.

/// Clock skew of a node, in milliseconds, above which health reports a finding.
pub const CLOCK_SLACK_MS: u64 = 10_000;

/// How far, in milliseconds, an upload's start may be ahead of the cluster clock. Also how far an upload
/// fence may be ahead of a data node's own clock minus the upload grace period.
pub const UPLOAD_SKEW_MS: u64 = 3_600_000;

/// Speed of the cluster clock while it catches up, as a multiple of the leader's monotonic clock.
pub const CATCH_UP_RATE: u64 = 2;

/// How long a caller may retry a command, in milliseconds of its own monotonic clock.
pub const LONGEST_RETRY_MS: u64 = 60_000;

/// How long a command's response is cached, in milliseconds of the cluster clock since the request was
/// created. Covers the longest retry while that clock is catching up, plus the caller's allowed skew.
pub const ANSWERS_KEPT_MS: u64 = LONGEST_RETRY_MS * CATCH_UP_RATE + CLOCK_SLACK_MS;

/// How far, in milliseconds, a request's creation time may be ahead of the cluster clock.
pub const REQUEST_SKEW_MS: u64 = CLOCK_SLACK_MS;
