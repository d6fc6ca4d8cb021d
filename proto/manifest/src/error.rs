//! Errors from validating manifests and from erasure coding.

use wmall_proto::chunk::{MAX_CHUNK_SIZE, MIN_CHUNK_SIZE};
use wmall_proto::{FileId, Scheme};

/// Error from encoding a chunk as shards or decoding it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StripeError {
    /// The scheme uses replication, not erasure coding.
    #[error("{0} is a replicated scheme and has no shards")]
    NoStripe(Scheme),
    /// Never returned: processors without AVX2 use a portable implementation.
    #[deprecated(note = "Reed-Solomon works on every processor")]
    #[error("Reed-Solomon pools need a processor with AVX2")]
    Processor,
    /// Too few shards of the expected length are available.
    #[error("only {good} usable shards of the expected length; {needed} are needed")]
    TooFew {
        /// Number of usable shards.
        good: usize,
        /// Number of shards that the scheme requires.
        needed: usize,
    },
    /// The erasure coding library returned an error.
    #[error("erasure coding failed: {0}")]
    Code(String),
}

/// Error from validating a manifest.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// The chunk size is outside the allowed range.
    #[error(
        "a chunk size of {0} bytes is out of bounds; it must be {MIN_CHUNK_SIZE} to {MAX_CHUNK_SIZE} bytes"
    )]
    ChunkSize(u32),
    /// The number of chunks does not match the file size.
    #[error(
        "a file of {size} bytes with chunk size {chunk_size} must have {expected} chunks, not {found}"
    )]
    ChunkCount {
        /// Size of the file in bytes.
        size: u64,
        /// Chunk size in bytes.
        chunk_size: u32,
        /// Number of chunks that the size implies.
        expected: u64,
        /// Number of chunks given.
        found: u64,
    },
    /// The manifest hashes to a different file id.
    #[error("the chunks belong to file {found}, not to {expected}")]
    WrongFile {
        /// File id that was expected.
        expected: FileId,
        /// File id computed from the manifest.
        found: FileId,
    },
}
