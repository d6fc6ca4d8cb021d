//! Checks a transaction that somebody else has drafted, before it can be signed.
//!
//! A signature does not say in which role it was given. It counts for every account of its key that the transaction
//! names, so a signer must know all of them.

use wmall_chain_api::KeyFile;
use wmall_chain_runtime::decode_act;
use wmall_chain_runtime::wmall::DECIDING_MODULES;
use wmall_ledger::{Genesis, Transaction, council};
use wmall_rbft::{Checker, Zip215};

/// Why a draft must not be signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs)] // The error messages document the variants.
pub enum InvalidDraft {
    #[error("the transaction is for another chain")]
    OtherChain,
    #[error("this release cannot show the transaction's action")]
    UnknownAction,
    #[error("the transaction has expired; draft it again")]
    Expired,
    #[error("the transaction was changed after it was signed")]
    InvalidSignature,
    #[error("this is not a council decision")]
    NoDecision,
    #[error("the transaction already has all the signatures it needs")]
    Complete,
}

/// A draft that has passed the checks that every signer needs.
#[derive(Debug, Clone)]
pub struct CheckedDraft(Transaction);

impl CheckedDraft {
    /// Checks a draft's chain, action, expiry and earlier signatures. The caller checks whose funds it spends.
    ///
    /// # Errors
    ///
    /// The first check that fails.
    pub fn new(draft: Transaction, genesis: &Genesis) -> Result<Self, InvalidDraft> {
        let unsigned = &draft.unsigned;
        let id = unsigned.id();
        if unsigned.chain != genesis.id().0.0 {
            Err(InvalidDraft::OtherChain)
        } else if decode_act(&unsigned.body).is_none() {
            Err(InvalidDraft::UnknownAction)
        } else if unsigned.valid_until_ms < wmall_base::clock::now_ms() {
            Err(InvalidDraft::Expired)
        } else if !draft.signatures.iter().all(|signed| Zip215.check(&signed.key, &id.0, &signed.signature)) {
            Err(InvalidDraft::InvalidSignature)
        } else {
            Ok(Self(draft))
        }
    }

    /// Like [`Self::new`], and checks that the draft is a council decision, which cannot charge a member's own account.
    ///
    /// # Errors
    ///
    /// The first check that fails.
    pub fn decision(draft: Transaction, genesis: &Genesis) -> Result<Self, InvalidDraft> {
        let unsigned = &draft.unsigned;
        let is_deciding =
            decode_act(&unsigned.body).is_none_or(|(module, _)| DECIDING_MODULES.contains(&module));
        if unsigned.sender != council() || unsigned.fee_payer.is_some() || !is_deciding {
            return Err(InvalidDraft::NoDecision);
        }
        Self::new(draft, genesis)
    }

    /// Returns the draft.
    pub fn transaction(&self) -> &Transaction {
        &self.0
    }

    /// Returns the draft with the key's signature.
    ///
    /// # Errors
    ///
    /// [`InvalidDraft::Complete`] if a further signature would make it invalid.
    pub fn sign(mut self, key: &KeyFile) -> Result<Transaction, InvalidDraft> {
        key.add_to(&mut self.0);
        if self.0.signatures.len() > self.0.unsigned.signatures.into() {
            Err(InvalidDraft::Complete)
        } else {
            Ok(self.0)
        }
    }
}
