//! The archive of a chain: the files in which its blocks are kept for good, and their names.
//!
//! Every validator derives the same bytes from the same blocks. So any of them may write a file, doing it
//! twice makes one file, and nothing has to be agreed on. A segment proves itself against the checkpoint at
//! its last block: the root over all block hashes follows from the segment alone.
//!
//! Pure: no I/O but through [`std::io::Read`], no clocks. Deliberately absent: certificates and views, which
//! differ between validators, and compression, which may change with a library.

#![warn(missing_docs)]

/// Bytes of a chunk of the archive's files: all validators cut alike, so that they name them alike.
pub const CHUNK_SIZE: u32 = 4 << 20;

mod block;
mod cut;
mod cutter;
mod entry;
mod error;
mod name;
mod proof;
mod reader;
mod snapshot;
mod start;
mod table;
mod writer;

pub use block::{StoredBatch, StoredBlock};
pub use cut::{Open, turn_delay_ms};
pub use cutter::{CutPart, MAX_PART_BYTES, PartCutter};
pub use error::BadSegment;
pub use name::{ArchiveName, Kind, is_long_bucket, long_bucket, short_bucket};
pub use proof::{FinalBlock, SegmentProof};
pub use reader::SegmentReader;
pub use snapshot::{BadSnapshot, Leaf, MAX_INDEX, SnapshotIndex, SnapshotPart, check_history, write_leaf};
pub use start::SegmentStart;
pub use table::{BlockPlace, SegmentTable};
pub use writer::SegmentWriter;

#[cfg(test)]
mod tests;
