//! Why numbers and ids are no file, and why a chunk can't be cut or put together again.

use wmall_proto::chunk::{MAX_CHUNK_SIZE, MIN_CHUNK_SIZE};
use wmall_proto::{FileId, Scheme};

/// Why pieces could not be made, or the chunk not be had from them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StripeError {
    /// Copies are no stripe.
    #[error("{0} is a replicated scheme and has no shards")]
    NoStripe(Scheme),
    /// Never returned: processors without AVX2 use a portable implementation.
    #[deprecated(note = "Reed-Solomon works on every processor")]
    #[error("Reed-Solomon pools need a processor with AVX2")]
    Processor,
    /// Not enough pieces, or of other lengths than the chunk's.
    #[error("only {good} usable shards of the expected length; {needed} are needed")]
    TooFew {
        /// Pieces that could be used.
        good: usize,
        /// The scheme's need.
        needed: usize,
    },
    /// The code's own error.
    #[error("erasure coding failed: {0}")]
    Code(String),
}

/// Why these numbers and ids are no file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// A chunk size outside the format's bounds.
    #[error(
        "a chunk size of {0} bytes is out of bounds; it must be {MIN_CHUNK_SIZE} to {MAX_CHUNK_SIZE} bytes"
    )]
    ChunkSize(u32),
    /// More or fewer chunks than the size asks for.
    #[error("a file of {size} bytes with chunk size {chunk_size} must have {expected} chunks, not {found}")]
    ChunkCount {
        /// Bytes of the file.
        size: u64,
        /// Bytes of a chunk.
        chunk_size: u32,
        /// How many chunks that makes.
        expected: u64,
        /// How many there are.
        found: u64,
    },
    /// They hash to another id.
    #[error("the chunks belong to file {found}, not to {expected}")]
    WrongFile {
        /// The id that was named.
        expected: FileId,
        /// The id that they have.
        found: FileId,
    },
}
