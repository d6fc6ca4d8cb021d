//! Lists the pieces of a disk in the order of the journal, so that reading them needs few seeks.

use std::collections::BinaryHeap;
use std::ops::{ControlFlow, RangeInclusive};

use wmall_journal::{Found, Position};
use wmall_kv::StoreError;
use wmall_proto::feed::PoolChunk;

use super::DiskStore;
use crate::disk::piece::JournalEntry;

/// Number of records that one page reads from the journal.
const RECORDS_PER_PAGE: usize = 256;
/// Maximum size of a page that comes from the index. It is large, because each such page reads the whole index.
const PIECES_PER_INDEX_PAGE: usize = 65_536;
const KEYS_PER_INDEX_READ: usize = 4096;

/// Consecutive pieces of one segment.
pub(crate) struct PiecesInOrder {
    pub(crate) pieces: Vec<(Position, PoolChunk)>,
    /// The position after which the next page starts.
    pub(crate) next: Position,
}

fn start_of_next_segment(position: Position) -> Position {
    Position {
        segment: position.segment + 1,
        offset: 0,
    }
}

impl DiskStore {
    /// Returns the next pieces after the position `after`, up to the indexed record at `last`. Returns `None` at the end;
    /// an empty page is not the end. Blocking.
    pub(crate) fn list_in_disk_order(
        &self,
        after: Position,
        last: Position,
    ) -> Result<Option<PiecesInOrder>, StoreError> {
        // Compaction may have deleted the segment.
        let mut segments = self.journal.segments().into_iter();
        let Some(segment) = segments.find(|number| *number >= after.segment) else {
            return Ok(None);
        };
        let after = after.max(Position { segment, offset: 0 });
        if after >= last {
            return Ok(None);
        }

        let Some(mut page) = self.list_records(after, last) else {
            let offset = after.offset + 1;
            let first = Position { segment, offset };
            let end = last.min(start_of_next_segment(after));
            return self.list_from_index(first..=end).map(Some);
        };

        let mut current = Vec::new();
        for (position, key) in page.pieces {
            if self.position_of(&key)? == Some(position) {
                current.push((position, key));
            }
        }
        page.pieces = current;
        Ok(Some(page))
    }

    fn position_of(&self, key: &PoolChunk) -> Result<Option<Position>, StoreError> {
        let located = self.fail_on_index_error(self.reader.piece_location(key))?;
        Ok(located.map(|located| located.position))
    }

    /// Lists the records of pieces, also of deleted ones. Returns `None` if damage may hide some.
    fn list_records(&self, after: Position, last: Position) -> Option<PiecesInOrder> {
        let mut pieces = Vec::new();
        let mut next = start_of_next_segment(after);
        let mut records = 0;
        let visit = |found: Found<'_>| {
            if found.position > after
                && let Some(JournalEntry::Piece(header) | JournalEntry::Copy(header)) =
                    JournalEntry::decode(found.kind, found.meta)
            {
                pieces.push((found.position, header.key()));
            }

            records += 1;
            if records < RECORDS_PER_PAGE && found.position < last {
                return Ok(ControlFlow::Continue(()));
            }
            next = found.position;
            Ok(ControlFlow::Break(()))
        };

        let mut is_damaged = false;
        self.journal
            .scan_from(after, visit, |_| is_damaged = true)
            .ok()?;
        (!is_damaged).then_some(PiecesInOrder { pieces, next })
    }

    /// Searches the whole index for the first pieces in `range`.
    fn list_from_index(
        &self,
        range: RangeInclusive<Position>,
    ) -> Result<PiecesInOrder, StoreError> {
        let mut first = BinaryHeap::new();
        let mut keys = self.list_pieces(None, KEYS_PER_INDEX_READ)?;
        while let Some(&last_key) = keys.last() {
            for key in keys {
                let position = self.position_of(&key)?.filter(|at| range.contains(at));
                first.extend(position.map(|position| (position, key)));
                if first.len() > PIECES_PER_INDEX_PAGE {
                    first.pop();
                }
            }
            keys = self.list_pieces(Some(&last_key), KEYS_PER_INDEX_READ)?;
        }

        let next = match first.peek() {
            Some((position, _)) if first.len() == PIECES_PER_INDEX_PAGE => *position,
            _ => *range.end(),
        };
        let pieces = first.into_sorted_vec();
        Ok(PiecesInOrder { pieces, next })
    }
}
