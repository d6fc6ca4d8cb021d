//! File formats and object names of the ledger's archive, which stores blocks and state snapshots
//! permanently.
//!
//! Every validator derives the same bytes from the same blocks. Any validator can therefore write a file
//! without coordination, and writing it twice yields one file. A segment (a file of consecutive blocks) can
//! be verified against the checkpoint at its last block, because the root over all block hashes can be
//! computed from the segment alone.
//!
//! To stay deterministic, segments contain no certificates or view numbers, which differ between validators,
//! and are not compressed, because the output could change with a library version. This crate reads no clock
//! and does no I/O except through [`std::io::Read`].

#![warn(missing_docs)]

/// Chunk size of archive files, in bytes. All validators must use the same size to get the same file ids.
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
pub use snapshot::{
    BadSnapshot, Leaf, MAX_INDEX, SnapshotIndex, SnapshotPart, check_history, write_leaf,
};
pub use start::SegmentStart;
pub use table::{BlockPlace, SegmentTable};
pub use writer::SegmentWriter;

#[cfg(test)]
mod tests;
