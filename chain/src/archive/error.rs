//! Why the archive is behind.

use std::time::Duration;

use wmall_client::ClientError;
use wmall_ledger::StateError;
use wmall_proto::names::NameError;
use wmall_proto::{BucketName, ErrorCode};
use wmall_rbft::Sequence;

/// The reason.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ArchiveError {
    /// The store says no, or can't be reached.
    #[error("{0}")]
    Store(#[from] ClientError),
    /// The store does not answer.
    #[error("the store did not respond within {} s", .0.as_secs())]
    Late(Duration),
    /// The bucket lets archived files be removed.
    #[error(
        "bucket {0} has a retention period of less than one year; run `wmall bucket set {0} --retain \
         forever`"
    )]
    Retention(BucketName),
    /// The validator's own files.
    #[error("I/O error in the data directory: {0}")]
    Io(#[from] std::io::Error),
    /// The block log.
    #[error(transparent)]
    State(#[from] StateError),
    /// A block is not in the log.
    #[error("block {0} is not in the block log")]
    Block(Sequence),
    /// A block makes no segment.
    #[error(transparent)]
    Segment(#[from] wmall_archive::BadSegment),
    /// A snapshot proves nothing.
    #[error(transparent)]
    Snapshot(#[from] wmall_archive::BadSnapshot),
    /// A file of the archive is not what it should be.
    #[error("{0}")]
    NotProven(String),
    /// The archive holds a certified history that does not extend the local one.
    #[error("{0}")]
    Conflict(String),
    /// A name of the archive is none for the store.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The thread that reads and writes files has ended.
    #[error("a background archive task was interrupted")]
    Ended,
}

impl ArchiveError {
    /// Whether a file will never be what it should be, however often it is read.
    pub(crate) fn is_for_good(&self) -> bool {
        match self {
            Self::NotProven(_) | Self::Segment(_) | Self::Snapshot(_) => true,
            Self::Store(error) => error.code() == ErrorCode::NotFound,
            _ => false,
        }
    }
}
