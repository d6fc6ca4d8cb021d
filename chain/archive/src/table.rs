//! The table at the end of a segment, which locates each block for random access.
//!
//! Each header is computed from the previous one, so the table stores a waypoint every MiB with everything
//! that the next header needs. Reading a block starts at the last waypoint before it, not at the start of the
//! segment.

use std::ops::Range;

use bincode::{Decode, Encode};
use wmall_ledger::{decode, encode};
use wmall_rbft::{Sequence, Time};

use crate::error::BadSegment;
use crate::start::SegmentStart;

/// Minimum distance between waypoints in bytes. Waypoints lie on block boundaries.
const MIN_BYTES_BETWEEN_WAYPOINTS: u64 = 1 << 20;

/// A point in a segment at which reading can start: the byte offset of a block, and the data needed
/// to recompute that block's header.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct Waypoint {
    offset: u64,
    start: SegmentStart,
}

/// The offsets of a segment's blocks, and the waypoints from which they can be read.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SegmentTable {
    /// The segment's start time. Each block's proposal time is stored as an offset from this time.
    time: Time,
    /// Byte offset of each block, followed by the end offset of the last block.
    offsets: Vec<u64>,
    waypoints: Vec<Waypoint>,
}

/// The location of a block in its segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockPlace {
    /// The byte range to read: from the preceding waypoint to the end of the block.
    pub bytes: Range<u64>,
    /// The chain's position before the first block in that range.
    pub start: SegmentStart,
    /// The segment's start time. Each block's proposal time is stored as an offset from this time.
    pub(crate) time: Time,
}

impl SegmentTable {
    pub(crate) fn starting_at(start: &SegmentStart, offset: u64) -> Self {
        let waypoints = vec![Waypoint {
            offset,
            start: start.clone(),
        }];
        Self {
            time: start.time,
            offsets: vec![offset],
            waypoints,
        }
    }

    /// Appends a block of `bytes` bytes. `before` is the chain's position before the block.
    pub(crate) fn add_block(&mut self, before: &SegmentStart, bytes: u64) {
        let offset = self.end_offset();
        let last = self.waypoints.last().map_or(0, |last| last.offset);
        if offset.saturating_sub(last) >= MIN_BYTES_BETWEEN_WAYPOINTS {
            self.waypoints.push(Waypoint {
                offset,
                start: before.clone(),
            });
        }

        self.offsets.push(offset.saturating_add(bytes));
    }

    /// Returns the end offset of the last block.
    pub(crate) fn end_offset(&self) -> u64 {
        self.offsets.last().copied().unwrap_or(0)
    }

    pub(crate) fn block_count(&self) -> u64 {
        self.offsets.len().saturating_sub(1) as u64
    }

    /// Returns the table for only the first `count` blocks, or `None` if there are fewer.
    pub(crate) fn truncated(&self, count: u64) -> Option<Self> {
        let offsets = self.offsets.get(..=usize::try_from(count).ok()?)?.to_vec();
        let end = *offsets.last()?;
        let waypoints = self
            .waypoints
            .iter()
            .filter(|waypoint| waypoint.offset < end)
            .cloned()
            .collect();
        Some(Self {
            time: self.time,
            offsets,
            waypoints,
        })
    }

    /// Encodes the segment's trailer: a zero block length as end marker, the table, and the table's length.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let body = encode(self);
        [&[0; 4][..], &body, &(body.len() as u64).to_le_bytes()].concat()
    }

    /// Decodes the table from the last bytes of a segment. Returns `Ok(Err(n))` if `end` is too short and the
    /// last `n` bytes are needed.
    pub fn read(end: &[u8]) -> Result<Result<Self, u64>, BadSegment> {
        let bad_table = |why: String| BadSegment::Table(why);
        let (rest, length) = end
            .split_last_chunk::<8>()
            .ok_or_else(|| bad_table("the data is too short to hold a table".into()))?;
        let length = u64::from_le_bytes(*length);
        let Some(at) = (rest.len() as u64).checked_sub(length) else {
            return Ok(Err(length.saturating_add(8)));
        };

        let body = rest.get(at as usize..).unwrap_or_default();
        decode(body).map(Ok).map_err(|e| bad_table(e.to_string()))
    }

    /// Returns the location of a block, or `None` if it is not in the segment.
    pub fn place(&self, height: Sequence) -> Option<BlockPlace> {
        let number = height
            .0
            .checked_sub(self.waypoints.first()?.start.first.0)?;
        let end = *self
            .offsets
            .get(usize::try_from(number.checked_add(1)?).ok()?)?;

        let Waypoint { offset, start } =
            self.waypoints.iter().rfind(|w| w.start.first <= height)?;
        (*offset < end).then(|| BlockPlace {
            bytes: *offset..end,
            start: start.clone(),
            time: self.time,
        })
    }
}
