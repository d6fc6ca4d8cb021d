//! The table at the end of a segment: where each block is, and where reading may begin.
//!
//! Each header is computed from the one before it. So the table has a waypoint every MiB, with all that the
//! next header needs. Reading a block begins at the last waypoint before it, not at the start of the segment.

use std::ops::Range;

use bincode::{Decode, Encode};
use wmall_ledger::{decode, encode};
use wmall_rbft::{Sequence, Time};

use crate::error::BadSegment;
use crate::start::SegmentStart;

/// Bytes of blocks from one waypoint to the next, unless a block is longer.
const WAYPOINT_BYTES: u64 = 1 << 20;

/// A place where reading may begin.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct Waypoint {
    offset: u64,
    start: SegmentStart,
}

/// The table.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SegmentTable {
    /// The time that the segment begins with.
    time: Time,
    /// Where each block begins, and the end of the last one.
    offsets: Vec<u64>,
    waypoints: Vec<Waypoint>,
}

/// The place of a block in its segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockPlace {
    /// Bytes of the segment that lead to the block, and end with it.
    pub bytes: Range<u64>,
    /// The chain before the first block of these bytes.
    pub start: SegmentStart,
    /// The time that the segment begins with.
    pub(crate) time: Time,
}

impl SegmentTable {
    pub(crate) fn begin(start: &SegmentStart, offset: u64) -> Self {
        let waypoints = vec![Waypoint { offset, start: start.clone() }];
        Self { time: start.time, offsets: vec![offset], waypoints }
    }

    /// Adds a block that begins where the last one ended. `before` is the chain before it.
    pub(crate) fn add(&mut self, before: &SegmentStart, bytes: u64) {
        let offset = self.end();
        let last = self.waypoints.last().map_or(0, |last| last.offset);
        if offset.saturating_sub(last) >= WAYPOINT_BYTES {
            self.waypoints.push(Waypoint { offset, start: before.clone() });
        }
        self.offsets.push(offset.saturating_add(bytes));
    }

    /// Where the last block ends.
    pub(crate) fn end(&self) -> u64 {
        self.offsets.last().copied().unwrap_or(0)
    }

    pub(crate) fn count(&self) -> u64 {
        self.offsets.len().saturating_sub(1) as u64
    }

    /// The table of the first blocks alone. None if there are not so many.
    pub(crate) fn first(&self, count: u64) -> Option<Self> {
        let offsets = self.offsets.get(..=usize::try_from(count).ok()?)?.to_vec();
        let end = *offsets.last()?;
        let waypoints = self.waypoints.iter().filter(|waypoint| waypoint.offset < end).cloned().collect();
        Some(Self { time: self.time, offsets, waypoints })
    }

    /// The bytes behind the last block: the length of a block that there is not, the table, and its length.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let body = encode(self);
        [&[0; 4][..], &body, &(body.len() as u64).to_le_bytes()].concat()
    }

    /// Reads the table from the last bytes of a segment. If these are too few, says how many it takes.
    pub fn read(end: &[u8]) -> Result<Result<Self, u64>, BadSegment> {
        let wrong = |why: String| BadSegment::Table(why);
        let (rest, length) = end
            .split_last_chunk::<8>()
            .ok_or_else(|| wrong("the data is too short to hold a table".into()))?;
        let length = u64::from_le_bytes(*length);
        let Some(at) = (rest.len() as u64).checked_sub(length) else {
            return Ok(Err(length.saturating_add(8)));
        };
        let body = rest.get(at as usize..).unwrap_or_default();
        decode(body).map(Ok).map_err(|e| wrong(e.to_string()))
    }

    /// Where a block is; none if it is not in the segment.
    pub fn place(&self, height: Sequence) -> Option<BlockPlace> {
        let number = height.0.checked_sub(self.waypoints.first()?.start.first.0)?;
        let end = *self.offsets.get(usize::try_from(number.checked_add(1)?).ok()?)?;
        let Waypoint { offset, start } = self.waypoints.iter().rfind(|w| w.start.first <= height)?;
        (*offset < end).then(|| BlockPlace { bytes: *offset..end, start: start.clone(), time: self.time })
    }
}
