//! Why an export fails.

use wmall_client::{ChainError, ClientError};

/// Why an export stopped. Running it again continues without gaps or duplicates.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ExportError {
    /// The chain cannot be read.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The bucket cannot be read or written.
    #[error(transparent)]
    Store(#[from] ClientError),
    /// The directory cannot be read or written.
    #[error("cannot use the directory: {0}")]
    Local(#[from] std::io::Error),
    /// Another export is writing to the destination.
    #[error("another export is writing to this destination")]
    Busy,
    /// The destination contains other files, or the export of another chain or account.
    #[error("the destination has other files, or the export of another chain or account")]
    Foreign,
    /// The file that records the progress cannot be parsed.
    #[error("export.json is damaged")]
    Damaged,
    /// The export would start after the next block.
    #[error("the chain has only {height} blocks")]
    Future {
        /// The height of the last final block.
        height: u64,
    },
    /// An earlier run was interrupted while writing a batch of rows, and the validator no longer
    /// has all the rows needed to write that batch again.
    #[error("the validator no longer has all rows of the part that was interrupted")]
    Incomplete,
}
