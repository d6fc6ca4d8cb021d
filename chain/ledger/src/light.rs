//! A light client. Trusting only the genesis, it verifies that a receipt is final and tracks the current
//! validator set.
//!
//! Each epoch's validators sign its checkpoints. A checkpoint has the Merkle root over all blocks up to it,
//! and a block header has the root over its receipts. A checkpoint that precedes a validator set change also
//! has the next epoch's keys.
//!
//! It does not guarantee freshness. Keys of former validators may be stolen later. A client that keeps up no
//! longer trusts them, but one that was offline for long should ask several validators for the latest
//! checkpoint.

use bincode::{Decode, Encode};
use wmall_rbft::{
    BadCertificate, Certificate, ChainId, Checker, Digest, Epoch, Sequence, ValidatorSet,
    ValidatorSetError, ValidatorSets, VoteKind,
};

use crate::block::{Header, Receipt};
use crate::checkpoint::Checkpoint;
use crate::genesis::Genesis;
use crate::history::verify_inclusion;

/// A checkpoint with a quorum certificate.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CertifiedCheckpoint {
    /// The checkpoint body.
    pub checkpoint: Checkpoint,
    /// A quorum of signatures over the checkpoint's digest.
    pub certificate: Certificate,
}

impl CertifiedCheckpoint {
    /// Whether this checkpoint ends its epoch.
    pub fn is_last_of_its_epoch(&self) -> bool {
        self.checkpoint
            .next
            .as_ref()
            .is_some_and(|(end, _)| *end == self.checkpoint.sequence)
    }
}

/// A receipt with the Merkle proofs that link it to a certified checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FinalReceipt {
    /// The receipt being proven.
    pub receipt: Receipt,
    /// Zero-based position of the receipt in its block.
    pub index: u32,
    /// Merkle path from the receipt to the header's receipts root (see [`crate::prove_inclusion`]).
    pub in_block: Vec<Digest>,
    /// Header of the block that contains the receipt.
    pub header: Header,
    /// Merkle path from the block hash to the checkpoint's history root.
    pub in_history: Vec<Digest>,
    /// Any certified checkpoint at or after the block.
    pub checkpoint: CertifiedCheckpoint,
}

/// Why the light client rejected a proof.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotProven {
    /// The client has not followed the chain to this epoch, or no longer keeps its validator set.
    #[error(
        "the validators of epoch {0} are unknown; first verify the last checkpoint of each earlier epoch"
    )]
    UnknownEpoch(Epoch),
    /// The epoch ended so long ago that its keys are no longer trusted.
    #[error("epoch {0} is too old to trust; request a proof against a later checkpoint")]
    OldEpoch(Epoch),
    /// The checkpoint lists other validators for this epoch than the client has already verified.
    #[error("the validators listed for epoch {0} differ from those already verified")]
    OtherValidators(Epoch),
    /// The certificate is not for this checkpoint.
    #[error("the certificate does not match the checkpoint")]
    OtherCheckpoint,
    /// The certificate is invalid.
    #[error(transparent)]
    Certificate(#[from] BadCertificate),
    /// The checkpoint lists an invalid validator set for the next epoch.
    #[error(transparent)]
    Validators(#[from] ValidatorSetError),
    /// The block is not in the checkpoint's history.
    #[error("the block is not part of the chain up to that checkpoint")]
    Block,
    /// The certificate is not a commit certificate for this block.
    #[error("the certificate is not a commit certificate for that block")]
    OtherBlock,
    /// The transaction is not in the block.
    #[error("the transaction is not part of that block")]
    Transaction,
    /// The receipt is not in the block.
    #[error("the receipt is not part of that block")]
    Receipt,
}

/// Verifies proofs, and tracks a chain's validator set through its checkpoints.
#[derive(Debug, Clone)]
pub struct LightClient {
    chain: ChainId,
    sets: ValidatorSets,
}

impl LightClient {
    /// Creates a client that trusts the genesis validators.
    ///
    /// # Errors
    ///
    /// Returns [`ValidatorSetError`] if they are not a valid validator set.
    pub fn new(genesis: &Genesis) -> Result<Self, ValidatorSetError> {
        let keys = genesis
            .validators
            .iter()
            .map(|validator| validator.key)
            .collect();
        Ok(Self {
            chain: genesis.id(),
            sets: ValidatorSets::of(ValidatorSet::new(Epoch(0), keys)?),
        })
    }

    /// Creates a client that trusts the validators in `checkpoint`, which the caller must have verified
    /// earlier.
    ///
    /// # Errors
    ///
    /// Returns [`ValidatorSetError`] if they are not a valid validator set.
    pub fn trusting(chain: ChainId, checkpoint: &Checkpoint) -> Result<Self, ValidatorSetError> {
        let set = ValidatorSet::new(checkpoint.epoch, checkpoint.validators.clone())?;
        Ok(Self {
            chain,
            sets: ValidatorSets::of(set),
        })
    }

    /// Verifies a checkpoint, and learns the next epoch's validators if it lists them. The client needs one
    /// such checkpoint from every epoch.
    ///
    /// # Errors
    ///
    /// Fails like [`LightClient::check`], and also with:
    ///
    /// - [`NotProven::OtherValidators`] if the next validators differ from those already learned.
    /// - [`NotProven::Validators`] if they are not a valid validator set.
    pub fn follow(
        &mut self,
        certified: &CertifiedCheckpoint,
        checker: &dyn Checker,
    ) -> Result<(), NotProven> {
        self.check(certified, checker)?;

        let Checkpoint { epoch, next, .. } = &certified.checkpoint;
        let Some((_, keys)) = next else { return Ok(()) };
        let next = Epoch(epoch.0.saturating_add(1));
        match self.sets.get(next) {
            Some(known) if known.keys() != keys => return Err(NotProven::OtherValidators(next)),
            Some(_) => {}
            None => self.sets.insert(ValidatorSet::new(next, keys.clone())?),
        }
        Ok(())
    }

    /// Verifies that a quorum of the checkpoint's epoch signed it. That epoch must be the newest known one or
    /// the one before, because the next validators are known before their epoch starts.
    ///
    /// # Errors
    ///
    /// - [`NotProven::UnknownEpoch`] or [`NotProven::OldEpoch`] if it is any other epoch.
    /// - [`NotProven::OtherCheckpoint`] if the certificate is not for this checkpoint.
    /// - [`NotProven::Certificate`] if the certificate is invalid.
    pub fn check(
        &self,
        certified: &CertifiedCheckpoint,
        checker: &dyn Checker,
    ) -> Result<(), NotProven> {
        let CertifiedCheckpoint {
            checkpoint,
            certificate,
        } = certified;
        let set = self.trusted_validator_set(checkpoint.epoch)?;

        let vote = &certificate.vote;
        let vote_matches = vote.kind == VoteKind::Checkpoint
            && vote.sequence == checkpoint.sequence
            && vote.digest == checkpoint.digest();
        if !vote_matches {
            return Err(NotProven::OtherCheckpoint);
        }

        Ok(certificate.verify(&self.chain, set, checker)?)
    }

    /// Returns the chain id.
    pub fn chain(&self) -> &ChainId {
        &self.chain
    }

    /// Returns the newest epoch whose validators are known.
    pub fn newest(&self) -> Epoch {
        self.sets
            .iter()
            .last()
            .map_or(Epoch(0), ValidatorSet::epoch)
    }

    /// Returns the validator set of an epoch, if it is known and recent enough to trust.
    pub(crate) fn trusted_validator_set(&self, epoch: Epoch) -> Result<&ValidatorSet, NotProven> {
        let set = self.sets.get(epoch).ok_or(NotProven::UnknownEpoch(epoch))?;
        if epoch.0.saturating_add(1) < self.newest().0 {
            Err(NotProven::OldEpoch(epoch))
        } else {
            Ok(set)
        }
    }

    /// Verifies that the block with this height and hash is final. `path` is the Merkle path from the hash to
    /// the history root of a checkpoint at or after the block.
    ///
    /// # Errors
    ///
    /// Fails like [`LightClient::check`], or with [`NotProven::Block`] if the path is invalid.
    pub fn check_block(
        &self,
        (height, hash): (Sequence, &Digest),
        path: &[Digest],
        certified: &CertifiedCheckpoint,
        checker: &dyn Checker,
    ) -> Result<(), NotProven> {
        self.check(certified, checker)?;

        let Checkpoint {
            sequence, history, ..
        } = &certified.checkpoint;
        // Leaf 0 is the chain id, so a block's index is its height.
        let place = (height.0, sequence.0.saturating_add(1));
        if verify_inclusion(history, place, hash, path) {
            Ok(())
        } else {
            Err(NotProven::Block)
        }
    }

    /// Verifies that a receipt is final.
    ///
    /// # Errors
    ///
    /// Fails like [`LightClient::check_block`], or with [`NotProven::Receipt`] if the receipt is not in the
    /// block.
    pub fn check_receipt(
        &self,
        found: &FinalReceipt,
        checker: &dyn Checker,
    ) -> Result<(), NotProven> {
        let FinalReceipt {
            receipt,
            index,
            in_block,
            header,
            in_history,
            checkpoint,
        } = found;
        self.check_block(
            (header.sequence, &header.hash()),
            in_history,
            checkpoint,
            checker,
        )?;

        let place = (u64::from(*index), u64::from(header.count));
        if !verify_inclusion(&header.receipts, place, &receipt.hash(), in_block) {
            return Err(NotProven::Receipt);
        }
        Ok(())
    }
}
