//! Writes segments block by block.
//!
//! A segment's header does not depend on where the segment ends. A longer segment with the same first block
//! therefore starts with the same bytes, and a store that has the shorter one needs only the new chunks.

use wmall_ledger::{encode, hash_idle_writes};
use wmall_rbft::{ChainId, Sequence};

use crate::block::StoredBlock;
use crate::entry::BlockEntry;
use crate::error::BadSegment;
use crate::start::SegmentStart;
use crate::table::SegmentTable;

pub(crate) const SEGMENT_MAGIC: &[u8; 16] = b"wmall.segment.01";

/// Encodes a segment incrementally. The caller stores the returned bytes.
#[derive(Debug, Clone)]
pub struct SegmentWriter {
    start: SegmentStart,
    /// The chain's position after the last block added.
    end: SegmentStart,
    table: SegmentTable,
}

impl SegmentWriter {
    /// Starts a segment. Returns the writer and the encoded segment header.
    pub fn begin(chain: &ChainId, start: SegmentStart) -> (Self, Vec<u8>) {
        let body = encode(&start);
        let head = [
            &SEGMENT_MAGIC[..],
            &chain.0.0,
            &(body.len() as u32).to_le_bytes(),
            &body,
        ]
        .concat();
        let table = SegmentTable::starting_at(&start, head.len() as u64);

        (
            Self {
                end: start.clone(),
                start,
                table,
            },
            head,
        )
    }

    /// Appends the next block and returns its encoding. Fails if the block does not follow the previous one.
    pub fn add(&mut self, block: StoredBlock) -> Result<Vec<u8>, BadSegment> {
        let sequence = block.header.sequence;
        if sequence != self.end.first || block.header.parent != self.end.parent {
            return Err(BadSegment::Block(
                sequence,
                format!(
                    "it does not follow the previous block; expected block {}",
                    self.end.first
                ),
            ));
        }

        let before = self.end.clone();
        self.end.advance(&block);

        let is_idle = block.header.writes == hash_idle_writes(&self.end.history);
        let entry = BlockEntry::from_block(block, self.start.time.0, is_idle)?.encode(sequence)?;
        let bytes = [&(entry.len() as u32).to_le_bytes()[..], &entry].concat();
        self.table.add_block(&before, bytes.len() as u64);
        Ok(bytes)
    }

    /// Returns the chain's position before the segment's first block.
    pub fn start(&self) -> &SegmentStart {
        &self.start
    }

    /// Returns the chain's position after the last block added.
    pub fn end(&self) -> &SegmentStart {
        &self.end
    }

    /// Returns the number of blocks added.
    pub fn count(&self) -> u64 {
        self.table.block_count()
    }

    /// Returns the segment's size so far in bytes, without the table.
    pub fn length(&self) -> u64 {
        self.table.end_offset()
    }

    /// Returns what is needed to end the segment at block `last`: the offset at which that block ends, and
    /// the encoded table to append there. Returns `None` if the block is not in the segment.
    pub fn finish(&self, last: Sequence) -> Option<(u64, Vec<u8>)> {
        let count = last.0.checked_sub(self.start.first.0)?.checked_add(1)?;
        let table = self.table.truncated(count)?;
        Some((table.end_offset(), table.to_bytes()))
    }
}
