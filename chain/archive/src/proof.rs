//! Proofs that link blocks to a checkpoint signed by the validators.

use bincode::{Decode, Encode};
use wmall_ledger::{CertifiedCheckpoint, LightClient, NotProven};
use wmall_rbft::{Checker, Digest};

use crate::block::StoredBlock;

/// Proof that a segment's last block is in the chain. Each block contains its parent's hash, so
/// this also proves the segment's earlier blocks.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SegmentProof {
    /// A checkpoint at or after the segment's last block.
    pub checkpoint: CertifiedCheckpoint,
    /// Merkle path from the last block's hash to the checkpoint's history root.
    pub path: Vec<Digest>,
}

/// A block with the proof that it is final.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FinalBlock {
    /// The block, with its batches and receipts.
    pub block: StoredBlock,
    /// Merkle path from the block's hash to the checkpoint's history root.
    pub path: Vec<Digest>,
    /// Any checkpoint at or after the block.
    pub checkpoint: CertifiedCheckpoint,
}

impl FinalBlock {
    /// Verifies that the block is final, and that its batches and receipts match its header.
    pub fn check(&self, client: &LightClient, checker: &dyn Checker) -> Result<(), NotProven> {
        let Self {
            block,
            path,
            checkpoint,
        } = self;
        let header = &block.header;
        client.check_block((header.sequence, &header.hash()), path, checkpoint, checker)?;

        block.check_body(client.chain())
    }
}
