//! Storage on one disk: the superblock, the journal of pieces, its index, and the threads that maintain them.

mod bad_piece;
mod compaction;
mod error;
mod index;
mod index_flusher;
mod index_writer;
mod known_folders;
mod piece;
mod replay;
mod shards_in_flight;
mod sign;
mod starts;
mod stats;
mod store;
mod superblock;
#[cfg(feature = "testing")]
mod testing;

pub(crate) use error::{DiskError, out_of_resources_error};
pub(crate) use index::{PieceLocation, PieceState};
pub(crate) use index_writer::reports_missing_pieces;
pub(crate) use known_folders::KnownDisks;
pub(crate) use piece::{BACKFILL_UPLOAD_ID, PieceHeader};
pub(crate) use sign::ShardSigningMode;
pub(crate) use store::{
    DiskStore, DiskUsage, MAX_RELOCATION_RETRIES, NewPiece, RESERVED_FREE_BYTES, StoredPiece,
    VerificationResult, max_open_files,
};
pub use superblock::{FormatError, Superblock};
#[cfg(feature = "testing")]
pub use testing::scan_any_segment;
