//! An append-only, checksummed log in preallocated segments, with group commit.
//!
//! The Raft log, a data node's pieces and a validator's WAL share this format, so there is only one recovery
//! procedure and one scanner to get right. Every acknowledged append goes through these steps:
//!
//! 1. The record is written at the tail of the newest segment.
//! 2. The batch that contains it is synced with a single `fdatasync`.
//! 3. Only then is its completion callback called.
//!
//! When the journal is idle, a sync marker is written after the last batch. No caller waits for the marker,
//! and it may be lost. If it survives, recovery can distinguish corruption from a torn tail in the last batch
//! too.
//!
//! A new segment is preallocated under a temporary name and fsynced. The previous segment is then sealed, the
//! new one is renamed, and the directory is fsynced. All of this happens before the first record of the new
//! segment is acknowledged.
//!
//! A failed write or sync *fences* the journal until the process exits: nothing is retried and nothing more
//! is acknowledged, because the kernel may have dropped the pages that it could not write. The journal's
//! owner decides whether to stop or to continue with its other disks.
//!
//! A segment without live records can be retired. Its number is first recorded in a durable list
//! (`retired.rs`), so that a segment that is missing for any other reason is always detected.
//!
//! The journal does not interpret records and cannot delete individual ones.

#![warn(missing_docs)]

mod delays;
mod direct;
mod disk;
mod error;
mod format;
mod io_fault;
mod journal;
mod options;
mod position;
mod real;
mod recover;
mod retired;
mod scan;
mod segment;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
mod writer;

pub use disk::{Disk, DiskFile};
pub use error::{AppendError, OpenError};
pub use format::{MAX_META, MAX_PAYLOAD, segment_version};
pub use io_fault::IoFault;
pub use journal::Journal;
pub use options::{Nonces, Options, Record};
pub use position::Position;
pub use real::RealDisk;
pub use recover::Damage;
pub use scan::Found;

/// Computes the payload checksum: CRC32C (RFC 3720 appendix B.4).
pub fn checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}
