//! The errors of transfers, each with a stable code, a reason and a hint.

use std::fmt::Display;

use wmall_client_store::ClientError;
use wmall_proto::ErrorCode;

/// The kind of a [`TransferError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferCode {
    /// One of the store's own error codes.
    Store(ErrorCode),
    /// The arguments contradict each other or are invalid.
    Usage,
    /// A local file cannot be read or written.
    Local,
    /// The reader of the caller's output has exited.
    OutputClosed,
    /// A file name is not a valid object name, or an object name is not a safe path.
    BadName,
    /// An object cannot be downloaded, because its local path conflicts with another file or
    /// directory.
    NameConflict,
    /// Some files of a directory were not copied.
    FilesFailed,
    /// A migrated file cannot be read back.
    VerifyFailed,
    /// A migration cannot read the old cluster.
    SourceFailed,
    /// A migration has problems left to resolve.
    MigrationIncomplete,
}

impl TransferCode {
    /// Returns the code that users and programs see.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Store(code) => code.as_str(),
            Self::Usage => "usage",
            Self::Local => "local",
            Self::OutputClosed => "stdout_closed",
            Self::BadName => "bad_name",
            Self::NameConflict => "name_conflict",
            Self::FilesFailed => "files_failed",
            Self::VerifyFailed => "verify_failed",
            Self::SourceFailed => "source_failed",
            Self::MigrationIncomplete => "migration_incomplete",
        }
    }

    /// Returns whether the error is unrelated to the file, so that the next file would fail too.
    pub(crate) fn is_cluster_wide(self) -> bool {
        matches!(
            self,
            Self::Store(
                ErrorCode::Unreachable
                    | ErrorCode::Timeout
                    | ErrorCode::NoQuorum
                    | ErrorCode::NotLeader
                    | ErrorCode::Busy
                    | ErrorCode::ClusterFull
                    | ErrorCode::DiskFull
                    | ErrorCode::TooFewReceipts
            )
        )
    }
}

impl From<ErrorCode> for TransferCode {
    fn from(code: ErrorCode) -> Self {
        Self::Store(code)
    }
}

/// Why one file or a whole transfer failed.
#[derive(Debug, Clone)]
pub struct TransferError {
    pub code: TransferCode,
    pub reason: String,
    /// What to try. May be empty.
    pub hint: String,
}

impl TransferError {
    /// Creates an error without a hint.
    pub fn new(code: impl Into<TransferCode>, reason: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            reason: reason.into(),
            hint: String::new(),
        }
    }

    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = hint.into();
        self
    }

    pub(crate) fn local_io_error(what: impl Display, why: &dyn std::error::Error) -> Self {
        Self::new(
            TransferCode::Local,
            format!("{what}: {}", format_error_chain(why)),
        )
    }

    pub(crate) fn usage_error(why: impl Display) -> Self {
        Self::new(TransferCode::Usage, why.to_string())
    }
}

impl From<ClientError> for TransferError {
    fn from(error: ClientError) -> Self {
        let reason = match &error {
            ClientError::Cluster(error) => error.reason.clone(),
            other => format_error_chain(other),
        };
        Self::new(error.code(), reason).with_hint(error.hint())
    }
}

/// Formats an error and its causes on one line.
pub fn format_error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        // A wrapper error may have the same message as its cause, so avoid printing that message
        // twice.
        if !text.ends_with(&next) {
            text = format!("{text}: {next}");
        }
        cause = error.source();
    }

    text
}
