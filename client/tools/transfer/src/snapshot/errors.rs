//! The errors that several snapshot commands share.

use std::io;
use std::path::Path;

use wmall_proto::ErrorCode;
use wmall_snapshot::FormatError;

use crate::error::{TransferCode, TransferError};

impl From<FormatError> for TransferError {
    fn from(error: FormatError) -> Self {
        let (code, hint): (TransferCode, _) = match error {
            FormatError::NotASnapshot => (
                TransferCode::Usage,
                "`wmall get CID` downloads an ordinary file",
            ),
            FormatError::LaterFormat(_) => {
                (ErrorCode::Unsupported.into(), "install a later release")
            }
            FormatError::Path(..) => (
                TransferCode::BadName,
                "the publisher can rename it, or leave it out with --exclude",
            ),
            FormatError::Malformed(_) => (
                ErrorCode::Corrupt.into(),
                "check the source, and tell its publisher",
            ),
            FormatError::TooLarge(_) => (
                ErrorCode::OutOfBounds.into(),
                "docs/guides/snapshots.md lists the limits",
            ),
        };
        Self::new(code, error.to_string()).with_hint(hint)
    }
}

impl TransferError {
    pub(super) fn has_code(&self, code: ErrorCode) -> bool {
        self.code == TransferCode::Store(code)
    }

    /// Names the file for which the error occurred.
    pub(super) fn about(self, path: &str) -> Self {
        let reason = format!("{path:?}: {}", self.reason);
        Self { reason, ..self }
    }
}

/// Returns a function that converts the error of `action`, such as "read", on `path`.
pub(super) fn cannot<'a>(
    action: &'static str,
    path: &'a Path,
) -> impl Fn(io::Error) -> TransferError + Copy + 'a {
    move |cause| {
        let mut error = TransferError::local_io_error(format!("cannot {action} {path:?}"), &cause);
        match cause.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                error.code = ErrorCode::DiskFull.into();
                error.with_hint("free some space, and run the command again")
            }
            io::ErrorKind::PermissionDenied => {
                error.with_hint("run the command as the directory's owner, who needs permission for every directory on the path; see chmod")
            }
            _ => error,
        }
    }
}

pub(super) fn changed_while_read(path: &Path) -> TransferError {
    let reason = format!("{path:?} changed while it was being read");
    TransferError::new(ErrorCode::Changed, reason).with_hint(
        "stop the program that writes there, or use a checkpoint or a file system snapshot of the directory",
    )
}
