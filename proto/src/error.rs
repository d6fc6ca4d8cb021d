//! Error codes and the error type shared by nodes, the SDK and the CLI.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::address::MetadataAddress;
use crate::names::NodeName;

/// Stable error code. Scripts match on these, so a code never changes its meaning.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// The request violates the protocol or a limit.
    BadRequest,
    /// The caller is not allowed to make this call.
    Denied,
    /// The requested item does not exist.
    NotFound,
    /// The item already exists with different content.
    AlreadyExists,
    /// The bucket still contains objects.
    NotEmpty,
    /// The requested range lies outside the file.
    RangeOutOfBounds,
    /// A value exceeds a format limit, such as chunk size, name length or file size.
    OutOfBounds,
    /// A precondition does not hold, for example the object name does not point to the expected file.
    PreconditionFailed,
    /// A retention rule currently forbids the operation.
    Locked,
    /// The bucket's quota would be exceeded.
    QuotaExceeded,
    /// The upload started before the upload fence and can no longer commit.
    UploadFenced,
    /// The request is so old that the response to an earlier attempt may no longer be cached.
    RequestExpired,
    /// The input changed while it was being read.
    Changed,
    /// The replica set has changed. Refresh the cluster map and retry.
    StaleRow,
    /// There are too few nodes, disks or zones for the redundancy scheme.
    TooFewNodes,
    /// There are too few receipts for the requested acknowledgement mode.
    TooFewReceipts,
    /// A receipt is invalid, or comes from a disk that is not assigned to the chunk.
    BadReceipt,
    /// The content does not hash to its id.
    HashMismatch,
    /// This metadata node is not the leader. The hint gives the leader's name and address, if known.
    NotLeader,
    /// A majority of the metadata nodes is not responding.
    NoQuorum,
    /// A peer could not be reached.
    Unreachable,
    /// The operation timed out.
    Timeout,
    /// A queue is full. Retry shortly.
    Busy,
    /// The disk has no free space.
    DiskFull,
    /// The disk has failed and accepts no more writes.
    DiskFailed,
    /// A write to the disk is hanging. The disk accepts no other writes until it completes.
    DiskStalled,
    /// Data on disk differs from what was written.
    Corrupt,
    /// Too few pieces of a chunk could be read.
    Unavailable,
    /// This version does not support the scheme or option.
    Unsupported,
    /// The server is shutting down.
    ShuttingDown,
    /// An internal error, which indicates a bug.
    Internal,
    /// The join token is unknown, already used or expired.
    BadToken,
    /// The operation would put data at risk, or could not complete.
    Unsafe,
    /// The cluster is too full to accept writes from this caller.
    ClusterFull,
    /// The caller's release does not support the cluster's feature level.
    OtherRelease,
}

impl ErrorCode {
    /// Returns the code as text, such as `not_found`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::BadRequest => "bad_request",
            Self::Denied => "denied",
            Self::NotFound => "not_found",
            Self::AlreadyExists => "already_exists",
            Self::NotEmpty => "not_empty",
            Self::RangeOutOfBounds => "range_out_of_bounds",
            Self::BadToken => "bad_token",
            Self::Unsafe => "unsafe",
            Self::ClusterFull => "cluster_full",
            Self::OtherRelease => "other_release",
            Self::OutOfBounds => "out_of_bounds",
            Self::PreconditionFailed => "precondition_failed",
            Self::Locked => "locked",
            Self::QuotaExceeded => "quota_exceeded",
            Self::UploadFenced => "upload_fenced",
            Self::RequestExpired => "request_expired",
            Self::Changed => "changed",
            Self::StaleRow => "stale_row",
            Self::TooFewNodes => "too_few_nodes",
            Self::TooFewReceipts => "too_few_receipts",
            Self::BadReceipt => "bad_receipt",
            Self::HashMismatch => "hash_mismatch",
            Self::NotLeader => "not_leader",
            Self::NoQuorum => "no_quorum",
            Self::Unreachable => "unreachable",
            Self::Timeout => "timeout",
            Self::Busy => "busy",
            Self::DiskFull => "disk_full",
            Self::DiskFailed => "disk_failed",
            Self::DiskStalled => "disk_stalled",
            Self::Corrupt => "corrupt",
            Self::Unavailable => "unavailable",
            Self::Unsupported => "unsupported",
            Self::ShuttingDown => "shutting_down",
            Self::Internal => "internal",
        }
    }

    /// Returns true if the same call may succeed later or on another node.
    pub fn is_transient(self) -> bool {
        matches!(
            self,
            Self::NotLeader
                | Self::NoQuorum
                | Self::Unreachable
                | Self::Timeout
                | Self::Busy
                | Self::DiskStalled
                | Self::ShuttingDown
                | Self::StaleRow
        )
    }

    /// Returns true if the error concerns a single disk rather than its whole node.
    pub fn is_of_disk(self) -> bool {
        matches!(self, Self::DiskFull | Self::DiskFailed | Self::DiskStalled)
    }

    /// Returns true if the error may have a cause local to the peer that returned it, such as its clock,
    /// disks, connections or load. Another peer may respond differently. Every other code depends only on the
    /// request or on the replicated state.
    pub fn is_own_view(self) -> bool {
        self.is_transient()
            || matches!(
                self,
                Self::Denied | Self::Internal | Self::DiskFull | Self::DiskFailed | Self::Corrupt
            )
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An error response, with a stable code, a reason and a hint.
#[derive(
    Debug,
    Clone,
    PartialEq,
    Eq,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    thiserror::Error,
    JsonSchema,
)]
#[error("{code}: {reason}")]
pub struct RpcError {
    /// Stable code for the kind of error.
    pub code: ErrorCode,
    /// Human-readable explanation, including the relevant numbers.
    pub reason: String,
    /// What to try, or for `not_leader` the leader as `NAME=HOST:PORT`. May be empty.
    pub hint: String,
}

impl RpcError {
    /// Creates an error without a hint.
    pub fn new(code: ErrorCode, reason: impl Into<String>) -> Self {
        Self {
            code,
            reason: reason.into(),
            hint: String::new(),
        }
    }

    /// Sets the hint, which says what to try.
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = hint.into();
        self
    }

    /// Creates a `not_found` error for an unknown data node.
    pub fn unknown_node(node: &NodeName) -> Self {
        Self::not_found(format!("data node named {node}"))
            .hint("list the data nodes with `wmall node ls`")
    }

    /// Creates a `not_leader` error whose hint names the leader, if known.
    pub fn not_leader(leader: Option<&MetadataAddress>) -> Self {
        let hint = leader.map_or_else(String::new, ToString::to_string);
        Self::new(ErrorCode::NotLeader, "this metadata node is not the leader").hint(hint)
    }

    /// Returns the leader's name from the hint of a `not_leader` error.
    pub fn leader_name(&self) -> Option<&str> {
        let hint = (self.code == ErrorCode::NotLeader).then_some(self.hint.as_str());
        hint.map(|hint| hint.split_once('=').map_or(hint, |(name, _)| name))
            .filter(|name| !name.is_empty())
    }

    /// Returns the leader's name and address from the hint of a `not_leader` error.
    pub fn leader(&self) -> Option<MetadataAddress> {
        self.leader_name().and_then(|_| self.hint.parse().ok())
    }

    /// Creates a `not_found` error with the reason "there is no `what`".
    pub fn not_found(what: impl fmt::Display) -> Self {
        Self::new(ErrorCode::NotFound, format!("there is no {what}"))
    }

    /// Creates an `internal` error, which indicates a bug.
    pub fn internal(why: impl fmt::Display) -> Self {
        Self::new(ErrorCode::Internal, why.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_peer_specific_errors_count_as_own_view() {
        use ErrorCode as E;
        let transient = [
            E::NotLeader,
            E::NoQuorum,
            E::Unreachable,
            E::Timeout,
            E::Busy,
            E::ShuttingDown,
            E::StaleRow,
        ];
        for code in transient {
            assert!(code.is_transient() && code.is_own_view(), "{code}");
        }

        for code in [
            E::Denied,
            E::Internal,
            E::DiskFull,
            E::DiskFailed,
            E::Corrupt,
        ] {
            assert!(!code.is_transient() && code.is_own_view(), "{code}");
        }

        let definitive = [
            E::BadRequest,
            E::NotFound,
            E::AlreadyExists,
            E::NotEmpty,
            E::OutOfBounds,
            E::PreconditionFailed,
            E::Locked,
            E::QuotaExceeded,
            E::UploadFenced,
            E::RequestExpired,
            E::TooFewReceipts,
            E::BadReceipt,
            E::BadToken,
            E::Unsafe,
            E::ClusterFull,
        ];
        for code in definitive {
            assert!(!code.is_transient() && !code.is_own_view(), "{code}");
        }
    }
}
