//! Errors from opening a journal and appending to it.

use std::io;

use crate::position::Position;

/// An error from opening a journal. The disk is left unchanged.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// An I/O operation failed.
    #[error("disk I/O failed")]
    Io(#[from] io::Error),
    /// Acknowledged data is missing or corrupt.
    #[error("segment {} is damaged at byte {}: {why}", position.segment, position.offset)]
    Corrupt {
        /// Position of the damage.
        position: Position,
        /// Description of the damage.
        why: String,
    },
    /// The journal has a format version that this release does not support.
    #[error("format version {found} was written by {} release than this one, which writes version {known}", if found > known { "a newer" } else { "an older" })]
    Version {
        /// Format version found in the file.
        found: u8,
        /// Format version that this release reads and writes.
        known: u8,
    },
    /// The list of retired segments is corrupt or unreadable.
    #[error("the list of retired segments is damaged: {0}")]
    Retired(String),
    /// The directory contains a segment of a different journal.
    #[error("segment {segment} belongs to another journal")]
    WrongIdentity {
        /// Number of the foreign segment.
        segment: u64,
    },
    /// The replay callback rejected a record.
    #[error("cannot replay the record in segment {} at byte {}: {why}", position.segment, position.offset)]
    Rejected {
        /// Position of the record.
        position: Position,
        /// Error returned by the callback.
        why: String,
    },
}

/// The reason an append was not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// This or an earlier write or sync failed. The journal accepts no more appends.
    #[error("the journal accepts no more writes (fenced) because a write failed: {0}")]
    Fenced(String),
    /// There is no space for a new segment. Existing records remain readable.
    #[error("the disk is full")]
    Full,
    /// The write queue is full, or the process is out of file descriptors or memory. A retry may succeed.
    #[error("the journal is busy; try again later")]
    Busy,
    /// A record exceeds the format's limits or the segment size, or uses a reserved kind.
    #[error("a record of {0} bytes is too large")]
    TooLarge(u64),
    /// The journal was closed.
    #[error("the journal is closed")]
    Closed,
}
