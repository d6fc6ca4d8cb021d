//! Errors of reading a segment.

use wmall_ledger::Malformed;
use wmall_rbft::Sequence;

/// Bytes that are no segment of the chain.
#[derive(Debug, thiserror::Error)]
pub enum BadSegment {
    /// They can't be read.
    #[error(transparent)]
    Io(#[from] std::io::Error),
    /// They don't begin as a segment does.
    #[error("not an archive segment, or an unsupported format version")]
    Magic,
    /// They are of another chain.
    #[error("the segment belongs to another chain")]
    OtherChain,
    /// The beginning makes no sense.
    #[error("invalid segment header: {0}")]
    Start(String),
    /// The table makes no sense.
    #[error("invalid segment table: {0}")]
    Table(String),
    /// A block makes no sense.
    #[error("invalid block {0}: {1}")]
    Block(Sequence, String),
    /// A batch makes no sense.
    #[error("invalid batch in block {0}: {1}")]
    Batch(Sequence, Malformed),
}
