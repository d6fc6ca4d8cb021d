//! Why a journal can't be opened, and why an append was refused.

use std::io;

use crate::position::Position;

/// Why a journal does not open. The disk is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The disk's own error.
    #[error("disk I/O failed")]
    Io(#[from] io::Error),
    /// Bytes that were acknowledged are not there any more.
    #[error("segment {} is damaged at byte {}: {why}", position.segment, position.offset)]
    Corrupt {
        /// Its position.
        position: Position,
        /// The fault.
        why: String,
    },
    /// Written by another version.
    #[error("format version {found} was written by {} release than this one, which writes version {known}", if found > known { "a newer" } else { "an older" })]
    Version {
        /// The version in the file.
        found: u8,
        /// The versions that this program knows.
        known: u8,
    },
    /// The list of segments that were retired is not what was written.
    #[error("the list of retired segments is damaged: {0}")]
    Retired(String),
    /// A segment of another journal lies in this folder.
    #[error("segment {segment} belongs to another journal")]
    WrongIdentity {
        /// Its number.
        segment: u64,
    },
    /// The owner could not make sense of a record.
    #[error("cannot replay the record in segment {} at byte {}: {why}", position.segment, position.offset)]
    Rejected {
        /// Its position.
        position: Position,
        /// The owner's answer.
        why: String,
    },
}

/// Why an append was not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// A write or a sync failed, now or before: this journal takes nothing more.
    #[error("the journal accepts no more writes (fenced) because a write failed: {0}")]
    Fenced(String),
    /// No room for a new segment; what is there stays readable.
    #[error("the disk is full")]
    Full,
    /// The queue before the writer is full, or the process is short of files or memory: it may pass.
    #[error("the journal is busy; try again later")]
    Busy,
    /// Beyond the format's limits, or beyond a segment.
    #[error("a record of {0} bytes is too large")]
    TooLarge(u64),
    /// The journal was closed.
    #[error("the journal is closed")]
    Closed,
}
