//! Errors of the archive tasks.

use std::time::Duration;

use wmall_client_store::ClientError;
use wmall_ledger::StateError;
use wmall_proto::names::NameError;
use wmall_proto::{BucketName, ErrorCode};
use wmall_rbft::Sequence;

/// An error in writing, reading or verifying the archive.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ArchiveError {
    /// The store rejected a request or is unreachable.
    #[error("{0}")]
    Store(#[from] ClientError),
    /// The store did not respond within this time.
    #[error("the store did not respond within {} s", .0.as_secs())]
    Late(Duration),
    /// The bucket's retention period is too short to protect archived files from deletion.
    #[error(
        "bucket {0} has a retention period of less than one year; run `wmall bucket set {0} --retain \
         forever`"
    )]
    Retention(BucketName),
    /// An I/O error in the validator's data directory.
    #[error("I/O error in the data directory: {0}")]
    Io(#[from] std::io::Error),
    /// The block log or the state database cannot be read.
    #[error(transparent)]
    State(#[from] StateError),
    /// A required block is not in the block log.
    #[error("block {0} is not in the block log")]
    Block(Sequence),
    /// A segment is malformed, or a block cannot be added to one.
    #[error(transparent)]
    Segment(#[from] wmall_archive::BadSegment),
    /// A snapshot failed verification.
    #[error(transparent)]
    Snapshot(#[from] wmall_archive::BadSnapshot),
    /// An archive file is missing or failed verification.
    #[error("{0}")]
    NotProven(String),
    /// The archive holds a certified history that does not extend the local one.
    #[error("{0}")]
    Conflict(String),
    /// This validator lacks the channel's key of an epoch, or has none at all.
    #[error(
        "this validator has no key for the channel's archive{}; a validator gets the keys once the council has added it, \
         and an earlier member has written them to the store",
        .0.map_or_else(String::new, |epoch| format!(" in epoch {epoch}"))
    )]
    NoKey(Option<wmall_rbft::Epoch>),
    /// An archive name is not a valid bucket or object name in the store.
    #[error(transparent)]
    Name(#[from] NameError),
    /// A blocking task panicked or was cancelled.
    #[error("a background archive task was interrupted")]
    Ended,
}

impl ArchiveError {
    /// Whether the error is permanent for the file, so that reading it again cannot succeed.
    pub(crate) fn is_permanent(&self) -> bool {
        match self {
            Self::NotProven(_) | Self::Segment(_) | Self::Snapshot(_) => true,
            Self::Store(error) => error.code() == ErrorCode::NotFound || error.is_undecryptable(),
            _ => false,
        }
    }
}
