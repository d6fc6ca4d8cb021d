//! Scans a segment record by record, from a given offset.
//!
//! A read that fails with a media error is retried in 4 KiB blocks. A block that still fails is a hole:
//! records that overlap it are invalid, and all others are unaffected. If a segment has too many holes, the
//! scan fails, because the whole disk is failing.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use crate::disk::{Disk, DiskFile};
use crate::format::{
    KIND_SEAL, RECORD_ALIGNMENT, RECORD_FIXED_HEADER_BYTES, RECORD_MAGIC, RecordHeader,
    SEGMENT_FOOTER_BYTES, Salt, has_valid_header_checksum, segment_name,
};
use crate::io_fault::is_unreadable;
use crate::position::Position;
use crate::segment::Segment;

/// Read-ahead size in bytes, so that most small records need no read of their own.
const READ_AHEAD_BYTES: usize = 256 << 10;

/// Size in bytes of the blocks in which a failed read is retried. This is the smallest unit in which disks
/// fail.
pub(crate) const IO_BLOCK_BYTES: u64 = 4096;
/// Maximum number of unreadable blocks in one segment.
const MAX_UNREADABLE_BLOCKS: usize = 1024;

/// A record found by a replay or a scan.
#[derive(Debug)]
pub struct Found<'a> {
    /// Position of the record.
    pub position: Position,
    /// Record type, defined by the journal's owner.
    pub kind: u8,
    /// Metadata defined by the journal's owner.
    pub meta: &'a [u8],
    /// Offset of the payload within the segment.
    pub payload_offset: u64,
    /// Length of the payload in bytes.
    pub payload_length: u32,
}

impl Found<'_> {
    /// Reads the payload directly from `disk`. Works during replay, before the journal is open.
    pub fn read_payload(&self, disk: &dyn Disk) -> io::Result<Vec<u8>> {
        let file = disk.open(&segment_name(self.position.segment))?;
        file.read_vec(self.payload_offset, self.payload_length as usize)
    }
}

/// What the scanner found at an offset.
pub(crate) enum ScanStep {
    /// A valid record. Its `meta` is in the scanner's `meta` field.
    Record(RecordHeader),
    /// The seal, which ends the segment.
    Seal,
    /// No valid record.
    Nothing,
}

/// A cursor over the records of one segment, with a read-ahead window.
pub(crate) struct Scanner {
    file: Arc<dyn DiskFile>,
    salt: Salt,
    segment: u64,
    size: u64,
    window: Vec<u8>,
    window_start: u64,
    /// Start offsets of the unreadable blocks.
    unreadable: BTreeSet<u64>,
    /// Whether an unreadable block was hit since the last `peek` began.
    met_unreadable: bool,
    pub(crate) offset: u64,
    pub(crate) meta: Vec<u8>,
    verify_payload: bool,
}

impl Scanner {
    pub(crate) fn new(
        Segment { file, .. }: &Segment,
        salt: Salt,
        segment: u64,
        offset: u64,
        verify_payload: bool,
    ) -> io::Result<Self> {
        let size = file.size()?.saturating_sub(SEGMENT_FOOTER_BYTES);
        Ok(Self {
            file: file.clone(),
            salt,
            segment,
            size,
            window: Vec::new(),
            window_start: 0,
            unreadable: BTreeSet::new(),
            met_unreadable: false,
            offset,
            meta: Vec::new(),
            verify_payload,
        })
    }

    /// Returns the end offset of the record area, where the footer starts.
    pub(crate) fn record_area_end(&self) -> u64 {
        self.size
    }

    /// Returns whether the last `peek` hit an unreadable block.
    pub(crate) fn hit_unreadable_block(&self) -> bool {
        self.met_unreadable
    }

    /// Examines the current offset without advancing.
    pub(crate) fn peek(&mut self) -> io::Result<ScanStep> {
        self.met_unreadable = false;
        let here = self.record_at(self.offset)?;
        let Some(header) = here.filter(|h| h.durable_before <= h.position.offset) else {
            return Ok(ScanStep::Nothing);
        };
        if self.verify_payload && !self.payload_is_valid(&header)? {
            return Ok(ScanStep::Nothing);
        }

        Ok(if header.kind == KIND_SEAL {
            ScanStep::Seal
        } else {
            ScanStep::Record(header)
        })
    }

    /// Builds the owner's view of the record just read, borrowing its `meta` from the scanner.
    pub(crate) fn describe_record(&self, position: Position, header: &RecordHeader) -> Found<'_> {
        Found {
            position,
            kind: header.kind,
            meta: &self.meta,
            payload_offset: position.offset + header.payload_start(),
            payload_length: header.payload_length as u32,
        }
    }

    /// Returns the record header at offset `at` if it is valid, and stores its `meta` in the scanner. Does
    /// not verify the payload.
    pub(crate) fn record_at(&mut self, at: u64) -> io::Result<Option<RecordHeader>> {
        // Read only the magic number first. A read of the whole header could extend into an
        // unreadable block, and would then report this offset as unreadable even though no record
        // starts here.
        if self
            .read_bytes_at(at, RECORD_MAGIC.len())?
            .is_none_or(|magic| magic != RECORD_MAGIC)
        {
            return Ok(None);
        }

        let Some(fixed) = self.read_bytes_at(at, RECORD_FIXED_HEADER_BYTES)? else {
            return Ok(None);
        };
        let Some(fixed) = fixed.first_chunk::<RECORD_FIXED_HEADER_BYTES>().copied() else {
            return Ok(None);
        };
        let Some(header) = RecordHeader::decode(&fixed, self.segment) else {
            return Ok(None);
        };

        let salt = self.salt;
        if header.position.offset != at || at + header.size() > self.size {
            return Ok(None);
        }

        let tail = self.read_bytes_at(
            at + RECORD_FIXED_HEADER_BYTES as u64,
            header.meta_length + 4,
        )?;
        let Some(tail) = tail.filter(|t| has_valid_header_checksum(&fixed, t, salt)) else {
            return Ok(None);
        };

        self.meta = tail[..header.meta_length].to_vec();
        Ok(Some(header))
    }

    fn payload_is_valid(&mut self, header: &RecordHeader) -> io::Result<bool> {
        let start = header.position.offset + header.payload_start();
        let mut left = header.payload_length;
        let mut at = start;
        let mut crc = 0;
        while left > 0 {
            let n = left.min(READ_AHEAD_BYTES);
            let Some(bytes) = self.read_bytes_at(at, n)? else {
                return Ok(false);
            };
            crc = crc32c::crc32c_append(crc, bytes);
            at += n as u64;
            left -= n;
        }

        Ok(self
            .read_bytes_at(at, 4)?
            .is_some_and(|stored| stored == crc.to_le_bytes()))
    }

    /// Returns `n` bytes at offset `at`, from the read-ahead window if possible. Returns `None` if the range
    /// is unreadable or extends past the record area.
    pub(crate) fn read_bytes_at(&mut self, at: u64, n: usize) -> io::Result<Option<&[u8]>> {
        if at + n as u64 > self.size {
            return Ok(None);
        }

        let inside = at >= self.window_start
            && at + n as u64 <= self.window_start + self.window.len() as u64;
        if !inside {
            let want = (n.max(READ_AHEAD_BYTES) as u64).min(self.size - at) as usize;
            self.window.resize(want, 0);
            self.window_start = at;
            match self.file.read_at(&mut self.window, at) {
                Err(error) if is_unreadable(&error) => self.read_in_blocks(&error)?,
                read => read?,
            }
        }

        if self.is_unreadable(at, n) {
            self.met_unreadable = true;
            return Ok(None);
        }

        let start = (at - self.window_start) as usize;
        Ok(Some(&self.window[start..start + n]))
    }

    /// Returns how many zero bytes the caller can skip at offset `at`, looking only at the
    /// read-ahead window. The result is a multiple of [`RECORD_ALIGNMENT`], and at least `RECORD_ALIGNMENT`. The caller
    /// must already have read the first `RECORD_ALIGNMENT` bytes and found them to be zero.
    pub(crate) fn count_zero_bytes_at(&self, at: u64) -> u64 {
        // Unreadable bytes appear as zeros in the window, so do not skip ahead.
        if !self.unreadable.is_empty() {
            return RECORD_ALIGNMENT;
        }

        let read = usize::try_from(at - self.window_start)
            .ok()
            .and_then(|start| self.window.get(start..));
        let words = read
            .unwrap_or_default()
            .as_chunks::<{ RECORD_ALIGNMENT as usize }>()
            .0
            .iter();
        (words
            .take_while(|word| **word == [0; RECORD_ALIGNMENT as usize])
            .count() as u64
            * RECORD_ALIGNMENT)
            .max(RECORD_ALIGNMENT)
    }

    /// Returns whether the range overlaps a block that is known to be unreadable.
    pub(crate) fn is_unreadable(&self, at: u64, n: usize) -> bool {
        let first = at / IO_BLOCK_BYTES * IO_BLOCK_BYTES;
        n > 0 && self.unreadable.range(first..at + n as u64).next().is_some()
    }

    /// Fills the window block by block after a media error. Unreadable blocks are recorded and
    /// filled with zeros.
    fn read_in_blocks(&mut self, why: &io::Error) -> io::Result<()> {
        let start = self.window_start;
        let end = self.window_start + self.window.len() as u64;
        let mut at = start;
        while at < end {
            let next = (at / IO_BLOCK_BYTES * IO_BLOCK_BYTES + IO_BLOCK_BYTES).min(end);
            let block = &mut self.window[(at - start) as usize..(next - start) as usize];
            match self.file.read_at(block, at) {
                Err(error) if is_unreadable(&error) => {
                    block.fill(0);
                    if self.unreadable.insert(at / IO_BLOCK_BYTES * IO_BLOCK_BYTES) {
                        tracing::error!(
                            name: "the_disk_can_t_read_a_piece_of_a_segment",
                            %error, segment = self.segment, at,
                            "the disk cannot read a block of a journal segment"
                        );
                    }
                    if self.unreadable.len() > MAX_UNREADABLE_BLOCKS {
                        return Err(io::Error::new(
                            why.kind(),
                            format!("too many unreadable blocks in one segment: {why}"),
                        ));
                    }
                }
                read => read?,
            }
            at = next;
        }
        Ok(())
    }
}
