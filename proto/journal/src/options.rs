//! Journal settings, and the record type for appends.

use bytes::Bytes;

use crate::error::AppendError;
use crate::format::record_size;
use crate::position::Position;

/// Maximum size of a batch in bytes, unless a single append is larger.
pub(crate) const MAX_BATCH_BYTES: u64 = 4 << 20;

/// Generates the nonce for the segment with the given number. Clients that store data in the journal must not
/// be able to guess it.
pub type Nonces = fn(u64) -> [u8; 16];

/// Settings of a journal.
#[derive(Debug, Clone)]
pub struct Options {
    /// Identifier of the journal, stored in every segment. A segment with a different identity is rejected.
    pub identity: [u8; 16],
    /// Generator of the per-segment nonces that salt the record checksums.
    pub nonce: Nonces,
    /// Size of each segment in bytes, fully allocated when the segment is created.
    pub segment_bytes: u64,
    /// Maximum total size of all segments in bytes. An append that needs a segment beyond this fails with
    /// `Full`.
    pub max_bytes: u64,
    /// Bytes of `max_bytes` that only [`crate::Journal::append_maintenance`] may use.
    pub reserve_bytes: u64,
    /// Maximum total size in bytes of the appends queued for the writer.
    pub queue_bytes: usize,
    /// Position at which replay starts. `None` replays everything.
    pub replay_from: Option<Position>,
    /// Name of the writer thread.
    pub name: String,
}

/// A record to append.
#[derive(Debug, Clone, Default)]
pub struct Record {
    /// Record type, defined by the journal's owner. Must be below 0xfe.
    pub kind: u8,
    /// Metadata defined by the journal's owner. Covered by the header checksum.
    pub meta: Vec<u8>,
    /// The payload, as a list of buffers that are written contiguously.
    pub payload: Vec<Bytes>,
    /// CRC32C of the payload, if the caller has already computed it.
    pub payload_crc: Option<u32>,
    /// Hint that the record will not be read soon. Large cold records bypass the page cache.
    pub cold: bool,
}

impl Record {
    pub(crate) fn payload_length(&self) -> usize {
        self.payload.iter().map(Bytes::len).sum()
    }

    pub(crate) fn size(&self) -> u64 {
        record_size(self.meta.len(), self.payload_length())
    }
}

/// A callback that the writer thread calls exactly once, when the records are durable or the append has
/// failed.
pub(crate) type Completion = Box<dyn FnOnce(Result<Vec<Position>, AppendError>) + Send>;
