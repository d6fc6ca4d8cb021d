//! Reading a segment: each header is computed from its block's content, so the hashes prove all of it.

use std::io::Read;

use wmall_ledger::{Header, ReceiptRoots, decode, hash_idle_writes};
use wmall_rbft::{ChainId, Digest, Epoch, Time};

use crate::block::{StoredBlock, proposal_of};
use crate::entry::{Entry, MAX_ENTRY, Opened};
use crate::error::BadSegment;
use crate::start::SegmentStart;
use crate::table::BlockPlace;
use crate::writer::MAGIC;

/// The most bytes of a [`SegmentStart`]: its history has 64 roots at most.
const MAX_START: u32 = 4096;

/// Blocks of a segment, in order.
pub struct SegmentReader<R> {
    from: R,
    chain: ChainId,
    start: SegmentStart,
    end: SegmentStart,
    /// The table has been reached.
    has_ended: bool,
}

impl<R: Read> SegmentReader<R> {
    /// Reads the beginning.
    pub fn open(mut from: R, chain: &ChainId) -> Result<Self, BadSegment> {
        let (mut magic, mut id, mut length) = ([0; 16], [0; 32], [0; 4]);
        from.read_exact(&mut magic)?;
        if magic != *MAGIC {
            return Err(BadSegment::Magic);
        }
        from.read_exact(&mut id)?;
        if id != chain.0.0 {
            return Err(BadSegment::OtherChain);
        }
        from.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length);
        if length > MAX_START {
            return Err(BadSegment::Start(format!("its length of {length} bytes exceeds the limit")));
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
        Ok(Self { from, chain: *chain, end: start.clone(), start, has_ended: false })
    }

    /// Reads on amid a segment, where its table says that a block is.
    pub fn resume(from: R, chain: &ChainId, place: &BlockPlace) -> Self {
        let (start, end) = (SegmentStart { time: place.time, ..place.start.clone() }, place.start.clone());
        Self { from, chain: *chain, start, end, has_ended: false }
    }

    /// The chain before the segment, by its own word.
    pub fn start(&self) -> &SegmentStart {
        &self.start
    }

    /// The chain behind the block that was read last.
    pub fn end(&self) -> &SegmentStart {
        &self.end
    }

    /// The root over the chain's id and all blocks up to the one that was read last. If the checkpoint at
    /// that block has the same, all that was read is the chain's.
    pub fn history_root(&self) -> Digest {
        self.end.history_root()
    }

    /// The next block; none behind the last one.
    pub fn next_block(&mut self) -> Result<Option<StoredBlock>, BadSegment> {
        if self.has_ended {
            return Ok(None);
        }
        let sequence = self.end.first;
        let mut length = [0; 4];
        self.from.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if length == 0 {
            self.has_ended = true;
            return Ok(None);
        }
        if length > MAX_ENTRY {
            return Err(BadSegment::Block(
                sequence,
                format!("its length of {length} bytes exceeds the limit"),
            ));
        }
        // Room is taken as bytes come, and not by their word.
        let mut bytes = Vec::new();
        self.from.by_ref().take(length as u64).read_to_end(&mut bytes)?;
        if bytes.len() < length {
            return Err(BadSegment::Block(sequence, "the data is truncated".into()));
        }
        let opened = Entry::decode(&bytes, sequence)?.open(self.start.time.0, sequence)?;
        let block = self.build(opened);
        self.end.advance(&block);
        Ok(Some(block))
    }

    fn build(&self, opened: Opened) -> StoredBlock {
        let Opened { epoch, proposed_ms, writes, batches, receipts } = opened;
        let SegmentStart { first: sequence, parent, time, history } = self.end.clone();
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
            proposal: proposal_of((epoch, sequence, proposed_ms), &batches).digest(&self.chain),
            count: roots.count,
            transactions: roots.transactions,
            receipts: roots.receipts,
            writes,
        };
        StoredBlock { proposed_ms, header, batches, receipts }
    }
}
