//! The chain's position between two blocks: everything needed to compute the next header.

use bincode::{Decode, Encode};
use wmall_ledger::Frontier;
use wmall_rbft::{ChainId, Digest, Sequence, Time};

use crate::block::StoredBlock;

/// The chain's position before a segment, from which the segment's block headers are computed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SegmentStart {
    /// Height of the segment's first block.
    pub first: Sequence,
    /// Hash of the previous block, or the chain id before block 1.
    pub parent: Digest,
    /// Time of the previous block, or the genesis time before block 1.
    pub time: Time,
    /// Frontier of the Merkle tree over the chain id and all block hashes, up to but excluding `parent`.
    pub history: Frontier,
}

impl SegmentStart {
    /// Returns the position before block 1.
    pub fn genesis(chain: &ChainId, time: Time) -> Self {
        Self {
            first: Sequence(1),
            parent: chain.0,
            time,
            history: Frontier::default(),
        }
    }

    /// Advances the position past `block`.
    pub fn advance(&mut self, block: &StoredBlock) {
        self.history.push(&self.parent);
        self.parent = block.header.hash();
        self.time = block.header.time;
        self.first = block.header.sequence.next();
    }

    /// Returns the Merkle root over the chain id and all blocks before the segment. It equals the history
    /// root of a checkpoint at the previous block.
    pub fn history_root(&self) -> Digest {
        let mut history = self.history.clone();
        history.push(&self.parent);
        history.root()
    }
}
