//! The position of a record in a journal.

/// The position of a record: a segment number and a byte offset within that segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// Segment number. Segments are numbered consecutively.
    pub segment: u64,
    /// Byte offset within the segment.
    pub offset: u64,
}
