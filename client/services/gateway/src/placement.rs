//! Places the parts of a multipart upload on the grid of the future object's chunks, and plans how to assemble them.
//!
//! A part rarely starts or ends at a chunk boundary. Its *head* lies before its first boundary and its *tail* after its
//! last. A *seam* is the chunk that consists of one part's tail and the next part's head.
//!
//! Each part is one file, whose full chunks are chunks of the object. The file consists of:
//!
//! 1. the first seam, if the part has it;
//! 2. the chunks within the part;
//! 3. the last seam, or else the tail;
//! 4. the head, if the part lacks its first seam.
//!
//! The file always holds all of the part's own bytes. A wrong guess of the offset, or a neighbour that is replaced,
//! therefore costs a copy and never loses data. All positions here count bytes of content, before sealing.

use std::ops::Range;

use wmall_client_store::content_of_segments;
use wmall_proto::attributes::{Attributes, Part};
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::codec;

/// The attribute that holds a part's placement. It is not a valid HTTP header name, so no client can send it.
const PLACEMENT_HEADER: &str = "wmall placement";
/// Minimum size of every part but the last, in bytes.
pub(crate) const MIN_PART_BYTES: u64 = 5 << 20;
/// No gateway guesses a larger offset.
const MAX_OFFSET: u64 = 1 << 50;

/// Identifies the content of one part. A part that is uploaded again gets another token.
pub(crate) type Token = [u8; 16];

/// How a file is cut into chunks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Grid {
    /// The id of the key that seals the file. Sealed chunks fit only at the offset for which they were sealed.
    pub(crate) key: Option<[u8; 8]>,
}

impl Grid {
    pub(crate) fn chunk_bytes(self) -> u64 {
        match self.key {
            Some(_) => content_of_segments(DEFAULT_CHUNK_SIZE.into()),
            None => DEFAULT_CHUNK_SIZE.into(),
        }
    }

    pub(crate) fn floor(self, offset: u64) -> u64 {
        offset - offset % self.chunk_bytes()
    }

    pub(crate) fn ceiling(self, offset: u64) -> u64 {
        offset.next_multiple_of(self.chunk_bytes())
    }
}

/// Describes what the file of a part holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Placement {
    pub(crate) token: Token,
    pub(crate) grid: Grid,
    /// The part's assumed offset in the object.
    pub(crate) offset: u64,
    pub(crate) size: u64,
    /// The previous part's token, if the file starts with the chunk that spans both parts.
    pub(crate) previous: Option<Token>,
    /// The next part's token, if the file has the chunk that spans both parts.
    pub(crate) next: Option<Token>,
}

impl Placement {
    /// Returns the placement of a stored part, or `None` if its record is malformed.
    pub(crate) fn of(part: &Part) -> Option<Self> {
        let plain = (*part.file.0.first_chunk()?, None, 0, None, None);
        let stored = part.attributes.header(PLACEMENT_HEADER);
        let (token, key, offset, previous, next) = stored.map_or(Ok(plain), codec::decode).ok()?;

        (offset <= MAX_OFFSET).then_some(Self {
            token,
            grid: Grid { key },
            offset,
            size: part.size,
            previous,
            next,
        })
    }

    pub(crate) fn store_in(&self, attributes: &mut Attributes) {
        let fields = (
            self.token,
            self.grid.key,
            self.offset,
            self.previous,
            self.next,
        );
        attributes
            .headers
            .retain(|(name, _)| name != PLACEMENT_HEADER);
        attributes
            .headers
            .push((PLACEMENT_HEADER.into(), codec::encode(&fields)));
    }

    pub(crate) fn end(&self) -> u64 {
        self.offset + self.size
    }

    /// Returns whether the file may hold seams. A bucket is charged only for the part's own bytes, so a tiny part
    /// must not keep a whole chunk.
    pub(crate) fn may_hold_seams(&self) -> bool {
        self.size >= MIN_PART_BYTES
    }

    /// Returns whether the part starts or ends inside a chunk of the object.
    pub(crate) fn is_unaligned(&self) -> bool {
        self.head_bytes() > 0 || self.bytes_after_tail() > 0
    }

    pub(crate) fn head_bytes(&self) -> u64 {
        (self.grid.ceiling(self.offset) - self.offset).min(self.size)
    }

    /// Returns how many bytes of the next part would complete the last seam, or 0 if the part has no tail.
    pub(crate) fn bytes_after_tail(&self) -> u64 {
        match self.grid.floor(self.end()) >= self.offset {
            true => self.grid.ceiling(self.end()) - self.end(),
            false => 0,
        }
    }

    /// Returns the stretch of the object with which the file begins. Only a head without a seam follows it.
    fn stretch(&self) -> Range<u64> {
        let start = match self.previous {
            Some(_) => self.grid.floor(self.offset),
            None => self.grid.ceiling(self.offset),
        };
        let end = self.end() + self.next.map_or(0, |_| self.bytes_after_tail());
        start..end.max(start)
    }

    fn moved_head_bytes(&self) -> u64 {
        self.previous.map_or(self.head_bytes(), |_| 0)
    }

    /// Returns the number that the file's first chunk has in the object.
    pub(crate) fn first_chunk(&self) -> u64 {
        self.stretch().start / self.grid.chunk_bytes()
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.stretch().end - self.stretch().start + self.moved_head_bytes()
    }

    /// Returns whether the file is the same as that of a part without a placement.
    pub(crate) fn is_plain(&self) -> bool {
        let has_own_numbers = self.grid.key.is_none() || self.offset == 0;
        has_own_numbers && self.stretch() == (self.offset..self.end())
    }

    /// Returns the ranges of the file that hold `range` of the part, in order.
    pub(crate) fn ranges_in_file(
        &self,
        range: Range<u64>,
    ) -> impl Iterator<Item = Range<u64>> + use<> {
        let stretch = self.stretch();
        let moved = self.moved_head_bytes();
        let head_at = stretch.end - stretch.start;
        let in_stretch = |at: u64| (self.offset + at.max(moved)).saturating_sub(stretch.start);

        let head = head_at + range.start.min(moved)..head_at + range.end.min(moved);
        let rest = in_stretch(range.start)..in_stretch(range.end);
        [head, rest].into_iter().filter(|range| !range.is_empty())
    }
}

/// Guesses the offset of the part `number`, from the nearest earlier part that is known.
pub(crate) fn guess_offset(number: u32, size: u64, earlier: Option<(u32, Placement)>) -> u64 {
    match earlier {
        None => u64::from(number - 1) * size,
        // Only the last part is usually smaller than the others.
        Some((known, part)) => part.end() + u64::from(number - known - 1) * size.max(part.size),
    }
}

/// One step in writing a range of an object.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Reuse these chunks of a part's file.
    Share { part: usize, chunks: Range<usize> },
    /// Copy this range of a part's file.
    Copy { part: usize, range: Range<u64> },
}

/// Consecutive parts at their real offsets.
pub(crate) struct Sequence<'a> {
    grid: Grid,
    parts: &'a [Placement],
    /// The offset of each part, and then the end of the last.
    offsets: Vec<u64>,
}

impl<'a> Sequence<'a> {
    /// `grid` is that of the file to write, and `start` the offset of the first part.
    pub(crate) fn new(grid: Grid, start: u64, parts: &'a [Placement]) -> Self {
        let mut offsets = vec![start];
        for part in parts {
            offsets.push(offsets[offsets.len() - 1] + part.size);
        }
        Self {
            grid,
            parts,
            offsets,
        }
    }

    /// Returns the placement that a part gets when it is rewritten with its seams, and the range of the object that
    /// its file then holds. Returns `None` if the start of its first seam is not in the previous part.
    pub(crate) fn with_seams(&self, index: usize) -> Option<(Placement, Range<u64>)> {
        let mut placed = Placement {
            grid: self.grid,
            offset: self.offsets[index],
            previous: None,
            next: None,
            ..self.parts[index]
        };

        let before_head = placed.offset - self.grid.floor(placed.offset);
        if before_head > 0 {
            let previous = &self.parts[index.checked_sub(1)?];
            placed.previous = Some((previous.size >= before_head).then_some(previous.token)?);
        }

        let next = self.parts.get(index + 1);
        let next = next.filter(|next| (1..=next.size).contains(&placed.bytes_after_tail()));
        placed.next = next.map(|next| next.token);
        Some((placed, placed.stretch()))
    }

    /// Returns whether a full chunk that overlaps a part is in no part's file.
    pub(crate) fn lacks_chunks_of(&self, index: usize) -> bool {
        let Some((_, range)) = self.with_seams(index) else {
            return false;
        };

        let steps = self.plan(range.start..self.grid.floor(range.end), |_| true);
        steps.iter().any(|step| matches!(step, Step::Copy { .. }))
    }

    /// Returns the steps that write `range`, which must start at a chunk boundary. Only the parts that `may_share`
    /// contribute chunks.
    pub(crate) fn plan(&self, range: Range<u64>, may_share: impl Fn(usize) -> bool) -> Vec<Step> {
        let chunk_bytes = self.grid.chunk_bytes();
        let mut steps = Vec::new();
        let mut written = range.start;

        for part in self.overlapping(&range).filter(|part| may_share(*part)) {
            let offered = self.offered_by(part);
            let start = offered.start.max(written);
            let end = match offered.end <= range.end {
                true => offered.end,
                false => self.grid.floor(range.end),
            };
            if start >= end {
                continue;
            }

            let placed = &self.parts[part];
            let in_file = start + placed.offset - self.offsets[part] - placed.stretch().start;
            let first = (in_file / chunk_bytes) as usize;
            let chunks = first..first + (end - start).div_ceil(chunk_bytes) as usize;
            steps.extend(self.copy(written..start));
            steps.push(Step::Share { part, chunks });
            written = end;
        }

        steps.extend(self.copy(written..range.end));
        steps
    }

    fn overlapping(&self, range: &Range<u64>) -> Range<usize> {
        let first = self.offsets[1..].partition_point(|end| *end <= range.start);
        let starts = &self.offsets[..self.parts.len()];
        first..starts.partition_point(|start| *start < range.end)
    }

    fn copy(&self, range: Range<u64>) -> impl Iterator<Item = Step> {
        self.overlapping(&range).flat_map(move |part| {
            let offset = self.offsets[part];
            let end = range.end.min(self.offsets[part + 1]);
            let ranges =
                self.parts[part].ranges_in_file(range.start.saturating_sub(offset)..end - offset);
            ranges.map(move |range| Step::Copy { part, range })
        })
    }

    /// Returns the range of the object whose chunks are in a part's file.
    fn offered_by(&self, index: usize) -> Range<u64> {
        let grid = self.grid;
        let part = &self.parts[index];
        let offset = self.offsets[index];
        let end = self.offsets[index + 1];

        let is_in_place = match grid.key {
            Some(_) => part.offset == offset,
            None => part
                .offset
                .abs_diff(offset)
                .is_multiple_of(grid.chunk_bytes()),
        };
        if part.grid != grid || !is_in_place {
            return 0..0;
        }

        let previous = index.checked_sub(1).map(|previous| &self.parts[previous]);
        let start = match previous.is_some_and(|other| part.previous == Some(other.token)) {
            true => grid.floor(offset),
            false => grid.ceiling(offset),
        };

        // A sealed object ends with a short segment, which only its own writer adds.
        let ends_with_tail =
            grid.key.is_none() && part.next.is_none() && part.moved_head_bytes() == 0;
        match self.parts.get(index + 1) {
            Some(next) if part.next == Some(next.token) => start..grid.ceiling(end),
            None if ends_with_tail => start..end,
            _ => start..grid.floor(end),
        }
    }
}

#[cfg(test)]
mod tests;
