//! A client that trusts nobody: by the genesis alone it tells whether a receipt is final, and who validates
//! now.
//!
//! The validators of an epoch sign its checkpoints. A checkpoint has the root over all blocks before it, a
//! block the root over its receipts, and a checkpoint behind which validators change has the keys of the next
//! epoch.
//!
//! Deliberately absent: freshness. Keys of validators that have left may be stolen later. A client that
//! follows believes them no more; one that was away for long asks several validators where the chain is.

use bincode::{Decode, Encode};
use wmall_rbft::{
    BadCertificate, Certificate, ChainId, Checker, Digest, Epoch, Sequence, ValidatorSet, ValidatorSetError,
    ValidatorSets, VoteKind,
};

use crate::block::{Header, Receipt};
use crate::checkpoint::Checkpoint;
use crate::genesis::Genesis;
use crate::history::verify_inclusion;

/// A checkpoint that a quorum has signed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CertifiedCheckpoint {
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// The signatures of its digest.
    pub certificate: Certificate,
}

impl CertifiedCheckpoint {
    /// Whether it is the one that ends its epoch.
    pub fn is_last_of_its_epoch(&self) -> bool {
        self.checkpoint.next.as_ref().is_some_and(|(end, _)| *end == self.checkpoint.sequence)
    }
}

/// A receipt with all that leads from it to a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FinalReceipt {
    /// The receipt.
    pub receipt: Receipt,
    /// Its number in its block, from 0 on.
    pub index: u32,
    /// The way from it to the root in the header ([`crate::prove_inclusion`]).
    pub in_block: Vec<Digest>,
    /// The header of its block.
    pub header: Header,
    /// The way from the block's hash to the root in the checkpoint.
    pub in_history: Vec<Digest>,
    /// Any checkpoint at the block or behind it.
    pub checkpoint: CertifiedCheckpoint,
}

/// Why something is not proven.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotProven {
    /// The client has not followed the chain up to that epoch, or has forgotten it.
    #[error(
        "the validators of epoch {0} are unknown; first verify the last checkpoint of each earlier epoch"
    )]
    UnknownEpoch(Epoch),
    /// The epoch is over for so long that its keys may be in other hands.
    #[error("epoch {0} is too old to trust; request a proof against a later checkpoint")]
    OldEpoch(Epoch),
    /// The validators of an epoch are known already, and are others.
    #[error("the validators listed for epoch {0} differ from those already verified")]
    OtherValidators(Epoch),
    /// The signatures are of something else.
    #[error("the certificate does not match the checkpoint")]
    OtherCheckpoint,
    /// The certificate is no good.
    #[error(transparent)]
    Certificate(#[from] BadCertificate),
    /// The checkpoint names a next epoch that can't be one.
    #[error(transparent)]
    Validators(#[from] ValidatorSetError),
    /// The block is not in the checkpoint's history.
    #[error("the block is not part of the chain up to that checkpoint")]
    Block,
    /// The votes are for another block.
    #[error("the certificate is not a commit certificate for that block")]
    OtherBlock,
    /// The transaction is not in the block.
    #[error("the transaction is not part of that block")]
    Transaction,
    /// The receipt is not in the block.
    #[error("the receipt is not part of that block")]
    Receipt,
}

/// Follows a chain by its checkpoints.
#[derive(Debug, Clone)]
pub struct LightClient {
    chain: ChainId,
    sets: ValidatorSets,
}

impl LightClient {
    /// Begins with the validators of the genesis.
    pub fn new(genesis: &Genesis) -> Result<Self, ValidatorSetError> {
        let keys = genesis.validators.iter().map(|validator| validator.key).collect();
        Ok(Self { chain: genesis.id(), sets: ValidatorSets::of(ValidatorSet::new(Epoch(0), keys)?) })
    }

    /// Begins with a checkpoint of this chain that was checked earlier.
    pub fn trusting(chain: ChainId, checkpoint: &Checkpoint) -> Result<Self, ValidatorSetError> {
        let set = ValidatorSet::new(checkpoint.epoch, checkpoint.validators.clone())?;
        Ok(Self { chain, sets: ValidatorSets::of(set) })
    }

    /// Checks a checkpoint, and learns the validators of the next epoch if it names them. Of each epoch the
    /// client needs one that does.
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

    /// Whether a quorum of its epoch has signed a checkpoint. That epoch is the newest that is known or the
    /// one before it: the next validators are known before they begin.
    pub fn check(&self, certified: &CertifiedCheckpoint, checker: &dyn Checker) -> Result<(), NotProven> {
        let CertifiedCheckpoint { checkpoint, certificate } = certified;
        let set = self.set(checkpoint.epoch)?;
        let vote = &certificate.vote;
        let is_its = vote.kind == VoteKind::Checkpoint
            && vote.sequence == checkpoint.sequence
            && vote.digest == checkpoint.digest();
        if !is_its {
            return Err(NotProven::OtherCheckpoint);
        }
        Ok(certificate.verify(&self.chain, set, checker)?)
    }

    /// The chain.
    pub fn chain(&self) -> &ChainId {
        &self.chain
    }

    /// The newest epoch whose validators are known.
    pub fn newest(&self) -> Epoch {
        self.sets.iter().last().map_or(Epoch(0), ValidatorSet::epoch)
    }

    /// The validators of an epoch whose votes still prove something.
    pub(crate) fn set(&self, epoch: Epoch) -> Result<&ValidatorSet, NotProven> {
        let set = self.sets.get(epoch).ok_or(NotProven::UnknownEpoch(epoch))?;
        if epoch.0.saturating_add(1) < self.newest().0 { Err(NotProven::OldEpoch(epoch)) } else { Ok(set) }
    }

    /// Whether the block of this height has this hash, and is part of the chain for good: by the way from its
    /// hash to the root in a checkpoint at it or behind it.
    pub fn check_block(
        &self,
        (height, hash): (Sequence, &Digest),
        path: &[Digest],
        certified: &CertifiedCheckpoint,
        checker: &dyn Checker,
    ) -> Result<(), NotProven> {
        self.check(certified, checker)?;
        let Checkpoint { sequence, history, .. } = &certified.checkpoint;
        // The chain's id comes before the first block.
        let place = (height.0, sequence.0.saturating_add(1));
        if verify_inclusion(history, place, hash, path) { Ok(()) } else { Err(NotProven::Block) }
    }

    /// Whether a receipt is part of the chain for good.
    pub fn check_receipt(&self, found: &FinalReceipt, checker: &dyn Checker) -> Result<(), NotProven> {
        let FinalReceipt { receipt, index, in_block, header, in_history, checkpoint } = found;
        self.check_block((header.sequence, &header.hash()), in_history, checkpoint, checker)?;
        let place = (u64::from(*index), u64::from(header.count));
        if !verify_inclusion(&header.receipts, place, &receipt.hash(), in_block) {
            return Err(NotProven::Receipt);
        }
        Ok(())
    }
}
