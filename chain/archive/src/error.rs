//! Errors of reading and writing segments.

use wmall_ledger::Malformed;
use wmall_rbft::Sequence;

/// The reason why a segment is unreadable or invalid.
#[derive(Debug, thiserror::Error)]
pub enum BadSegment {
    /// Reading failed, or the data ended early.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// The data does not start with the magic bytes of this format version.
    #[error("not an archive segment, or an unsupported format version")]
    Magic,
    /// The segment belongs to another chain.
    #[error("the segment belongs to another chain")]
    OtherChain,
    /// The segment's header is invalid.
    #[error("invalid segment header: {0}")]
    Start(String),
    /// The segment's block table is invalid.
    #[error("invalid segment table: {0}")]
    Table(String),
    /// The block at this height is invalid.
    #[error("invalid block {0}: {1}")]
    Block(Sequence, String),
    /// A batch in the block at this height is malformed.
    #[error("invalid batch in block {0}: {1}")]
    Batch(Sequence, Malformed),
}
