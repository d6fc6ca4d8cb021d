//! Content addressing of files: chunking, the Merkle tree over chunk ids, the file id, and proofs that a
//! chunk is at index `i` of a file. Also encodes chunks as Reed-Solomon shards and decodes them.
//!
//! The crate is pure: it does no I/O and starts no background work. The caller reads the file, hashes the
//! chunks, and decides how many cores to use.

#![warn(missing_docs)]

mod block;
mod buffer_pool;
mod chunker;
mod erasure;
mod error;
mod excerpt;
mod file_id;
#[doc(hidden)]
pub mod guard;
mod manifest;
mod merkle;
mod outline;
mod part_hasher;
mod proof;
mod slice;
mod stripe;

pub use block::{Block, begins_block, file_of_one_chunk, has_blocks, may_be_block};
pub use chunker::Chunker;
pub use erasure::ErasureCode;
pub use error::{ManifestError, StripeError};
#[doc(hidden)]
pub use excerpt::{ChunkOfFile, Excerpt};
pub use file_id::{check_chunk_size, file_id};
pub use manifest::Manifest;
pub use merkle::{empty_root, merkle_root};
pub use outline::{Outline, PartSum, full_parts};
pub use part_hasher::PartHasher;
pub use proof::{InclusionProof, ProofError};
pub use slice::{leaves, prove_slice, verify_slice};
pub use stripe::Stripe;
