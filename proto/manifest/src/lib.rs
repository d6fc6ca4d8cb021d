//! From bytes to names and back: cutting a file into chunks, the Merkle tree over their ids, the file id that
//! binds both, and proofs that a chunk is number `i` of a file. Beside it, a chunk as Reed-Solomon pieces and
//! back.
//!
//! Pure: no I/O and no hashing in the background. Reading the file and hashing the chunks, and on how many
//! cores, is the caller's business.

#![warn(missing_docs)]

mod block;
mod chunker;
mod erasure;
mod error;
mod file_id;
mod manifest;
mod merkle;
mod outline;
mod part_hasher;
mod proof;
mod slice;
mod spare;
mod stripe;

pub use block::{Block, begins_block, file_of_one_chunk, has_blocks, may_be_block};
pub use chunker::Chunker;
pub use erasure::ErasureCode;
pub use error::{ManifestError, StripeError};
pub use file_id::{check_chunk_size, file_id};
pub use manifest::Manifest;
pub use merkle::{empty_root, merkle_root};
pub use outline::{Outline, PartSum, full_parts};
pub use part_hasher::PartHasher;
pub use proof::{InclusionProof, ProofError};
pub use slice::{leaves, prove_slice, verify_slice};
pub use stripe::Stripe;
