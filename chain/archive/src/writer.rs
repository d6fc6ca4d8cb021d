//! Writing a segment, block by block.
//!
//! The beginning of a segment says nothing of its end. So a longer segment from the same block on begins with
//! the same bytes, and a store that has the shorter one takes only the new chunks.

use wmall_ledger::{encode, hash_idle_writes};
use wmall_rbft::{ChainId, Sequence};

use crate::block::StoredBlock;
use crate::entry::Entry;
use crate::error::BadSegment;
use crate::start::SegmentStart;
use crate::table::SegmentTable;

pub(crate) const MAGIC: &[u8; 16] = b"wmall.segment.01";

/// A segment that grows.
#[derive(Debug, Clone)]
pub struct SegmentWriter {
    start: SegmentStart,
    /// Behind the last block.
    end: SegmentStart,
    table: SegmentTable,
}

impl SegmentWriter {
    /// Begins one. Returns its first bytes.
    pub fn begin(chain: &ChainId, start: SegmentStart) -> (Self, Vec<u8>) {
        let body = encode(&start);
        let head = [&MAGIC[..], &chain.0.0, &(body.len() as u32).to_le_bytes(), &body].concat();
        let table = SegmentTable::begin(&start, head.len() as u64);
        (Self { end: start.clone(), start, table }, head)
    }

    /// Adds the next block. Returns its bytes.
    pub fn add(&mut self, block: StoredBlock) -> Result<Vec<u8>, BadSegment> {
        let sequence = block.header.sequence;
        if sequence != self.end.first || block.header.parent != self.end.parent {
            return Err(BadSegment::Block(
                sequence,
                format!("it does not follow the previous block; expected block {}", self.end.first),
            ));
        }
        let before = self.end.clone();
        self.end.advance(&block);
        let is_idle = block.header.writes == hash_idle_writes(&self.end.history);
        let entry = Entry::of(block, self.start.time.0, is_idle)?.encode(sequence)?;
        let bytes = [&(entry.len() as u32).to_le_bytes()[..], &entry].concat();
        self.table.add(&before, bytes.len() as u64);
        Ok(bytes)
    }

    /// The chain before its first block.
    pub fn start(&self) -> &SegmentStart {
        &self.start
    }

    /// The chain behind its last block.
    pub fn end(&self) -> &SegmentStart {
        &self.end
    }

    /// How many blocks it has.
    pub fn count(&self) -> u64 {
        self.table.count()
    }

    /// Bytes so far, without the table.
    pub fn length(&self) -> u64 {
        self.table.end()
    }

    /// The end of a segment that has the blocks up to this one: where its blocks' bytes end, and the table of
    /// the places of all blocks, which comes behind these. None for a block that is not in it.
    pub fn finish(&self, last: Sequence) -> Option<(u64, Vec<u8>)> {
        let count = last.0.checked_sub(self.start.first.0)?.checked_add(1)?;
        let table = self.table.first(count)?;
        Some((table.end(), table.to_bytes()))
    }
}
