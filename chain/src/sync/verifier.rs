//! Verifies fetched blocks before they are executed, whether they come from a peer or from the archive.
//!
//! 1. A quorum's signatures make a checkpoint a [`TrustedCheckpoint`].
//! 2. A Merkle path to that checkpoint's history root makes the last block of a run a [`ProvenBlock`]. Parent
//!    hashes extend the proof to the earlier blocks of the run.
//! 3. [`ProvenBlock::check_extends_local_chain`] compares the run with the local chain.
//!
//! The order matters: only a proven run may be compared, or a lying source could make the validator record a fork.

use wmall_archive::StoredBlock;
use wmall_ledger::{CertifiedCheckpoint, Checkpoint, Header, LightClient, verify_inclusion};
use wmall_rbft::{Certificate, ChainId, Digest, Sequence, Zip215};

use crate::archive::error::ArchiveError;
use crate::storage::ledger::Ledger;

/// Why fetched blocks must not be executed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BlockRejection {
    /// The source sent something that is not part of the chain.
    #[error("{0}")]
    NotProven(String),
    /// The blocks are certified, and contradict a final block of this validator. The fork is recorded.
    #[error("{0}")]
    Fork(String),
    /// The blocks are certified, and the one at this height does not follow the local head.
    #[error("block {0} does not follow the local block before it")]
    Detached(Sequence),
}

impl From<BlockRejection> for String {
    fn from(rejection: BlockRejection) -> Self {
        rejection.to_string()
    }
}

impl From<BlockRejection> for ArchiveError {
    fn from(rejection: BlockRejection) -> Self {
        match rejection {
            BlockRejection::NotProven(why) => Self::NotProven(why),
            conflict => Self::Conflict(conflict.to_string()),
        }
    }
}

/// A checkpoint that a quorum has signed.
pub(super) struct TrustedCheckpoint<'a>(&'a Checkpoint);

impl<'a> TrustedCheckpoint<'a> {
    /// Trusts a checkpoint that matches a certificate which the caller has already verified.
    pub(super) fn from_verified_certificate(
        checkpoint: &'a Checkpoint,
        verified: &Certificate,
    ) -> Result<Self, BlockRejection> {
        if checkpoint.digest() != verified.vote.digest {
            return Err(BlockRejection::NotProven(
                "the checkpoint does not match its certificate".into(),
            ));
        }
        Ok(Self(checkpoint))
    }

    /// Trusts a checkpoint after verifying its signatures. `client` must know the validators of its epoch.
    pub(super) fn verify_signatures(
        certified: &'a CertifiedCheckpoint,
        client: &LightClient,
    ) -> Result<Self, BlockRejection> {
        client
            .check(certified, &Zip215)
            .map_err(|why| BlockRejection::NotProven(why.to_string()))?;
        Ok(Self(&certified.checkpoint))
    }

    /// Proves the block with this header by its Merkle path in the checkpoint's history.
    pub(super) fn prove_block(
        &self,
        header: &Header,
        path: &[Digest],
    ) -> Result<ProvenBlock, BlockRejection> {
        // Leaf 0 of the history is the chain id, so block N is leaf N.
        let place = (header.sequence.0, self.0.sequence.0.saturating_add(1));
        if !verify_inclusion(&self.0.history, place, &header.hash(), path) {
            return Err(BlockRejection::NotProven(format!(
                "block {} is not part of the chain",
                header.sequence
            )));
        }
        Ok(ProvenBlock(header.sequence))
    }

    /// Proves a run of blocks that starts at height `first`, by the Merkle path of its last block.
    ///
    /// A segment needs only [`Self::prove_block`], because its reader derives each header from the block's content and
    /// from the previous header.
    pub(super) fn prove_consecutive_blocks(
        &self,
        chain: &ChainId,
        first: Sequence,
        blocks: &[StoredBlock],
        path: &[Digest],
    ) -> Result<ProvenBlock, BlockRejection> {
        let reject = |why| Err(BlockRejection::NotProven(why));
        let Some(last) = blocks.last() else {
            return reject("no blocks were sent".into());
        };

        let mut parent = None;
        for (height, block) in (first.0..).zip(blocks) {
            let header = &block.header;
            if header.sequence.0 != height || parent.is_some_and(|parent| parent != header.parent) {
                return reject(format!(
                    "block {height} does not follow the block before it"
                ));
            }
            if block.proposal().digest(chain) != header.proposal {
                return reject(format!(
                    "the batches of block {height} do not match its header"
                ));
            }
            parent = Some(header.hash());
        }

        self.prove_block(&last.header, path)
    }
}

/// Evidence that a sequence of consecutive blocks belongs to the certified history. Holds the
/// height of the last of those blocks.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProvenBlock(Sequence);

impl ProvenBlock {
    /// Checks one of the proven blocks against the local chain. Records a fork if the preceding
    /// block is final here and its hash differs from the header's parent hash.
    pub(super) fn check_parent_against_local_chain(
        self,
        header: &Header,
        ledger: &Ledger,
    ) -> Result<(), BlockRejection> {
        if header.sequence > self.0 {
            return Err(BlockRejection::NotProven(format!(
                "block {} is after the proven block",
                header.sequence
            )));
        }
        let before = Sequence(header.sequence.0.saturating_sub(1));
        ledger
            .check_for_fork_at(before, &header.parent)
            .map_err(BlockRejection::Fork)
    }

    /// Checks that the fetched blocks agree with this validator's final blocks, and continue from
    /// the last block that it has executed.
    pub(super) fn check_extends_local_chain(
        self,
        blocks: &[StoredBlock],
        ledger: &Ledger,
    ) -> Result<(), BlockRejection> {
        let (next, head) = {
            let state = ledger.state();
            (state.head().sequence.next(), state.head().hash)
        };

        for StoredBlock { header, .. } in blocks {
            self.check_parent_against_local_chain(header, ledger)?;
            if header.sequence == next && header.parent != head {
                return Err(BlockRejection::Detached(next));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::TestChain;

    /// Runs a chain for a few blocks, and returns its stopped first validator's ledger.
    async fn ledger_with_blocks(chain: &mut TestChain) -> std::sync::Arc<Ledger> {
        (0..4).for_each(|i| chain.start(i));
        chain.add_blocks(0..10).await;
        for i in 0..4 {
            chain.stop(i).await;
        }
        chain.open_stopped_validator(0).ledger.clone()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn forged_run_is_rejected_and_conflict_is_a_fork() {
        let mut chain = TestChain::new(4);
        let mut other = TestChain::new(4);
        let ledger = ledger_with_blocks(&mut chain).await;

        let certified = ledger.state().stable_checkpoint().cloned().unwrap();
        let trusted = TrustedCheckpoint::verify_signatures(&certified, &ledger.client).unwrap();
        let blocks: Vec<_> = (1..=3)
            .map(|n| ledger.blocks.read(Sequence(n)).unwrap().unwrap())
            .collect();
        let path = ledger
            .blocks
            .prove_block_inclusion(3, certified.checkpoint.sequence)
            .unwrap();
        let prove = |blocks: &[StoredBlock]| {
            trusted.prove_consecutive_blocks(&ledger.chain, Sequence(1), blocks, &path)
        };

        let proven = prove(&blocks).unwrap();
        assert_eq!(proven.check_extends_local_chain(&blocks, &ledger), Ok(()));

        let forgeries: [fn(&mut Vec<StoredBlock>); 5] = [
            |blocks| blocks.clear(),
            |blocks| drop(blocks.remove(1)),
            |blocks| blocks[1].proposed_ms += 1,
            |blocks| blocks[0].header.writes.0[0] ^= 1,
            |blocks| blocks[2].header.writes.0[0] ^= 1,
        ];
        for (number, forge) in forgeries.into_iter().enumerate() {
            let mut forged = blocks.clone();
            forge(&mut forged);
            assert!(
                matches!(prove(&forged), Err(BlockRejection::NotProven(_))),
                "forgery {number}"
            );
        }

        // A different chain's ledger must reject these blocks as a fork, because they conflict with
        // its own.
        let foreign = ledger_with_blocks(&mut other).await;
        assert!(TrustedCheckpoint::verify_signatures(&certified, &foreign.client).is_err());
        assert!(matches!(
            proven.check_extends_local_chain(&blocks[1..], &foreign),
            Err(BlockRejection::Fork(_))
        ));

        drop(foreign);
        assert!(
            other
                .open_stopped_validator(0)
                .ledger
                .fork_description()
                .unwrap()
                .contains("block 1")
        );
        assert_eq!(ledger.fork_description(), None);
    }
}
