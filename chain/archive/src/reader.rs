//! Reads segments. Each block header is recomputed from the block's content, so the block hashes cover all of
//! that content.

use std::io::Read;

use wmall_ledger::{Header, ReceiptRoots, decode, hash_idle_writes};
use wmall_rbft::{ChainId, Digest, Epoch, Time};

use crate::block::{StoredBlock, build_proposal};
use crate::entry::{BlockEntry, ExpandedEntry, MAX_ENTRY_BYTES};
use crate::error::BadSegment;
use crate::start::SegmentStart;
use crate::table::BlockPlace;
use crate::writer::SEGMENT_MAGIC;

/// Maximum encoded size of a [`SegmentStart`] in bytes. Its only variable-size field, `history`,
/// holds at most 64 hashes.
const MAX_SEGMENT_START_BYTES: u32 = 4096;

/// Reads the blocks of a segment in order.
pub struct SegmentReader<R> {
    source: R,
    chain: ChainId,
    start: SegmentStart,
    end: SegmentStart,
    /// Whether the end marker before the table has been read.
    has_ended: bool,
}

impl<R: Read> SegmentReader<R> {
    /// Reads the segment's header and checks that it belongs to `chain`.
    pub fn open(mut from: R, chain: &ChainId) -> Result<Self, BadSegment> {
        let mut magic = [0; 16];
        let mut id = [0; 32];
        let mut length = [0; 4];

        from.read_exact(&mut magic)?;
        if magic != *SEGMENT_MAGIC {
            return Err(BadSegment::Magic);
        }

        from.read_exact(&mut id)?;
        if id != chain.0.0 {
            return Err(BadSegment::OtherChain);
        }

        from.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length);
        if length > MAX_SEGMENT_START_BYTES {
            return Err(BadSegment::Start(format!(
                "its length of {length} bytes exceeds the limit"
            )));
        }

        let mut body = vec![0; length as usize];
        from.read_exact(&mut body)?;
        let start: SegmentStart = decode(&body).map_err(|e| BadSegment::Start(e.to_string()))?;

        let before = start.first.0.checked_sub(1);
        if !start.history.is_whole() || before != Some(start.history.count()) {
            return Err(BadSegment::Start(
                "the block history does not match the height of the first block".into(),
            ));
        }

        Ok(Self {
            source: from,
            chain: *chain,
            end: start.clone(),
            start,
            has_ended: false,
        })
    }

    /// Starts reading in the middle of a segment. `from` must yield the byte range `place.bytes`.
    pub fn resume(from: R, chain: &ChainId, place: &BlockPlace) -> Self {
        let start = SegmentStart {
            time: place.time,
            ..place.start.clone()
        };
        let end = place.start.clone();
        Self {
            source: from,
            chain: *chain,
            start,
            end,
            has_ended: false,
        }
    }

    /// Returns the chain's position before the segment, as the segment states it. It is not verified.
    pub fn start(&self) -> &SegmentStart {
        &self.start
    }

    /// Returns the chain's position after the last block read.
    pub fn end(&self) -> &SegmentStart {
        &self.end
    }

    /// Returns the Merkle root over the chain id and all blocks up to the last one read. If the checkpoint at
    /// that block has the same history root, every block read is authentic.
    pub fn history_root(&self) -> Digest {
        self.end.history_root()
    }

    /// Returns the next block, or `None` after the last one.
    pub fn next_block(&mut self) -> Result<Option<StoredBlock>, BadSegment> {
        if self.has_ended {
            return Ok(None);
        }

        let sequence = self.end.first;
        let mut length = [0; 4];
        self.source.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if length == 0 {
            self.has_ended = true;
            return Ok(None);
        }
        if length > MAX_ENTRY_BYTES {
            return Err(BadSegment::Block(
                sequence,
                format!("its length of {length} bytes exceeds the limit"),
            ));
        }

        // Grow the buffer as data arrives, because the length prefix is untrusted.
        let mut bytes = Vec::new();
        self.source
            .by_ref()
            .take(length as u64)
            .read_to_end(&mut bytes)?;
        if bytes.len() < length {
            return Err(BadSegment::Block(sequence, "the data is truncated".into()));
        }

        let opened = BlockEntry::decode(&bytes, sequence)?.expand(self.start.time.0, sequence)?;
        let block = self.rebuild_block(opened);
        self.end.advance(&block);
        Ok(Some(block))
    }

    /// Rebuilds the next block, computing its header from its content and the chain's current
    /// position.
    fn rebuild_block(&self, opened: ExpandedEntry) -> StoredBlock {
        let ExpandedEntry {
            epoch,
            proposed_ms,
            writes,
            batches,
            receipts,
        } = opened;
        let SegmentStart {
            first: sequence,
            parent,
            time,
            history,
        } = self.end.clone();

        let writes = writes.unwrap_or_else(|| {
            let mut history = history;
            history.push(&parent);
            hash_idle_writes(&history)
        });

        let epoch = Epoch(epoch);
        let roots = ReceiptRoots::of(receipts.iter());
        let header = Header {
            sequence,
            epoch,
            time: Time(proposed_ms.max(time.0.saturating_add(1))),
            parent,
            proposal: build_proposal(epoch, sequence, proposed_ms, &batches).digest(&self.chain),
            count: roots.count,
            transactions: roots.transactions,
            receipts: roots.receipts,
            writes,
        };
        StoredBlock {
            proposed_ms,
            header,
            batches,
            receipts,
        }
    }
}
