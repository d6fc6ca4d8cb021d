//! Checks a transaction that somebody else has drafted, before it can be signed.
//!
//! A signature does not say in which role it was given. It counts for every account that the
//! transaction names and that the key signs for, so a signer must know all of those accounts.

use std::time::Instant;

use wmall_chain_api::{KeyFile, Stage};
use wmall_chain_runtime::{cosigner_of, decode_act, has_decisions, shielded};
use wmall_client_light::ChainError;
use wmall_ledger::{AccountId, Transaction, council};
use wmall_rbft::{Checker, PublicKey, Zip215};

use super::error::{InvalidDraft, PlanError};
use super::plan::Planner;
use crate::ChainClient;
use crate::execute::SendError;
use crate::privacy::hidden::AuditedNote;
use crate::send::{Acknowledged, SendFailure};

/// The role in which a key signs a draft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum SigningAs {
    /// The sender, the fee payer or the other side of a swap.
    Party,
    /// A council member who approves a decision. The draft must not charge any of the member's own
    /// accounts. If no validator responds with the current council, the key must be on the council
    /// of the genesis.
    Council,
    /// Like [`Self::Council`], for a member who joined the council after the genesis. The genesis
    /// cannot confirm such a member, so the membership check is skipped if no validator responds.
    LaterCouncil,
    /// The auditor who approves a hidden payment. The draft must not charge any of the auditor's
    /// own accounts.
    Auditor,
}

/// A draft that [`Planner::check_draft`] has accepted for one key.
#[derive(Debug, Clone)]
pub struct CheckedDraft {
    draft: Transaction,
    signer: PublicKey,
}

fn ensure_draft_condition(condition: bool, otherwise: InvalidDraft) -> Result<(), InvalidDraft> {
    if condition { Ok(()) } else { Err(otherwise) }
}

impl Planner<'_> {
    /// Checks a draft's chain, action, expiry and existing signatures, and that the planner's key
    /// has `role` in the draft.
    ///
    /// # Errors
    ///
    /// [`PlanError::Draft`] with the first check that fails.
    pub async fn check_draft(
        &self,
        draft: Transaction,
        role: SigningAs,
    ) -> Result<CheckedDraft, PlanError> {
        self.chain.check_draft_is_intact(&draft, role)?;

        let signer = self.key.public();
        match role {
            SigningAs::Party => ensure_draft_condition(
                self.signs_for_any_party(&draft).await?,
                InvalidDraft::NotParty,
            )?,
            SigningAs::Council | SigningAs::LaterCouncil => {
                self.chain
                    .check_council_member(&draft, signer, role)
                    .await?
            }
            SigningAs::Auditor => drop(self.audit(&draft).await?),
        }

        Ok(CheckedDraft { draft, signer })
    }

    /// Decrypts the amounts of a hidden payment, as its auditor.
    ///
    /// # Errors
    ///
    /// [`PlanError::Draft`] if the key is not the payment's auditor, is also a party to the
    /// payment, or cannot read the amounts.
    pub async fn audit(
        &self,
        draft: &Transaction,
    ) -> Result<(shielded::Move, Vec<AuditedNote>), PlanError> {
        let Some(shielded::Act::Move(action)) = shielded::Act::of(&draft.unsigned.body) else {
            return Err(InvalidDraft::NotAuditor.into());
        };

        ensure_draft_condition(
            !self.signs_for_any_party(draft).await?,
            InvalidDraft::SpendsOwnFunds,
        )?;
        ensure_draft_condition(
            action.auditor == Some(self.key.account()),
            InvalidDraft::NotAuditor,
        )?;

        let notes =
            AuditedNote::all_in(&action, self.key).ok_or(InvalidDraft::UnreadableAmounts)?;
        Ok((action, notes))
    }

    /// Returns whether the planner's key signs for the transaction's sender, fee payer or cosigner.
    async fn signs_for_any_party(
        &self,
        Transaction { unsigned, .. }: &Transaction,
    ) -> Result<bool, ChainError> {
        for account in [
            Some(unsigned.sender),
            unsigned.fee_payer,
            cosigner_of(&unsigned.body),
        ]
        .iter()
        .flatten()
        {
            if self.chain.signs_for(&self.key.public(), account).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl ChainClient {
    /// Like [`Planner::check_draft`] for a council member whose key is not a file. Internal and unstable.
    #[doc(hidden)]
    pub async fn check_decision_for_signer(
        &self,
        draft: Transaction,
        signer: PublicKey,
        role: SigningAs,
    ) -> Result<CheckedDraft, PlanError> {
        self.check_draft_is_intact(&draft, role)?;
        self.check_council_member(&draft, signer, role).await?;
        Ok(CheckedDraft { draft, signer })
    }

    /// Makes the checks of a draft that do not depend on who signs it.
    fn check_draft_is_intact(
        &self,
        draft: &Transaction,
        role: SigningAs,
    ) -> Result<(), InvalidDraft> {
        let unsigned = &draft.unsigned;
        let id = unsigned.id();
        let is_intact = draft
            .signatures
            .iter()
            .all(|signed| Zip215.check(&signed.key, &id.0, &signed.signature));
        let is_council = matches!(role, SigningAs::Council | SigningAs::LaterCouncil);
        let is_decision = unsigned.sender == council()
            && unsigned.fee_payer.is_none()
            && has_decisions(&unsigned.body);

        ensure_draft_condition(
            decode_act(&unsigned.body).is_some(),
            InvalidDraft::UnknownAction,
        )?;
        ensure_draft_condition(is_decision || !is_council, InvalidDraft::NoDecision)?;
        ensure_draft_condition(
            unsigned.chain == self.genesis().id().0.0,
            InvalidDraft::OtherChain,
        )?;
        ensure_draft_condition(
            unsigned.valid_until_ms >= wmall_base::clock::now_ms(),
            InvalidDraft::Expired,
        )?;
        ensure_draft_condition(is_intact, InvalidDraft::InvalidSignature)
    }

    /// Checks that `signer` and all earlier signers are on the council, and that the draft declares
    /// enough signatures.
    async fn check_council_member(
        &self,
        draft: &Transaction,
        signer: PublicKey,
        role: SigningAs,
    ) -> Result<(), InvalidDraft> {
        let Ok((members, needed)) = self.council().await else {
            let is_founder = self.genesis().council.keys.contains(&signer);
            return ensure_draft_condition(
                is_founder || role == SigningAs::LaterCouncil,
                InvalidDraft::CouncilUnknown,
            );
        };

        ensure_draft_condition(members.contains(&signer), InvalidDraft::NotOnCouncil)?;

        let are_members = draft
            .signatures
            .iter()
            .all(|signed| members.contains(&signed.key));
        ensure_draft_condition(
            are_members && draft.unsigned.signatures >= needed,
            InvalidDraft::OtherCouncil,
        )
    }
}

impl CheckedDraft {
    /// Returns the draft.
    pub fn transaction(&self) -> &Transaction {
        &self.draft
    }

    /// Returns the draft with the key's signature.
    ///
    /// # Errors
    ///
    /// [`InvalidDraft::NotParty`] if the draft was checked for another key, and
    /// [`InvalidDraft::Complete`] if a further signature would make the draft invalid.
    pub fn sign(self, key: &KeyFile) -> Result<Transaction, InvalidDraft> {
        ensure_draft_condition(key.public() == self.signer, InvalidDraft::NotParty)?;
        key.with_signer(|signer| self.sign_with(signer))
            .map_err(|_| InvalidDraft::KeyUnavailable)?
    }

    /// Like [`Self::sign`], with the signer of the key that the draft was checked for. Internal and unstable.
    #[doc(hidden)]
    pub fn sign_with(
        mut self,
        signer: &dyn wmall_rbft::Signer,
    ) -> Result<Transaction, InvalidDraft> {
        wmall_chain_api::add_signature(&mut self.draft, self.signer, signer);
        ensure_draft_condition(
            self.draft.signatures.len() <= self.draft.unsigned.signatures.into(),
            InvalidDraft::Complete,
        )?;
        Ok(self.draft)
    }
}

impl ChainClient {
    /// Returns whether `key` is one of the account's signing keys, verified by a proof.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn signs_for(
        &self,
        key: &PublicKey,
        account: &AccountId,
    ) -> Result<bool, ChainError> {
        Ok(self
            .keys_of(account)
            .await?
            .map_or(AccountId::of(key) == *account, |keys| keys.contains(key)))
    }

    /// Sends a draft that has all its signatures.
    ///
    /// # Errors
    ///
    /// [`PlanError::NonceUsed`] if the transaction must be drafted again, and otherwise
    /// [`PlanError::Send`].
    pub async fn send_draft(
        &self,
        draft: &Transaction,
        until: Stage,
    ) -> Result<Acknowledged, PlanError> {
        let sent = self
            .send_with_deadline(draft, until, Instant::now() + self.network.timeout)
            .await;
        sent.map_err(|unsent| match unsent {
            SendFailure::NonceUsed(error) if !error.is_in_doubt() => PlanError::NonceUsed(error),
            SendFailure::ResultHidden(error) => PlanError::from(SendError {
                is_result_hidden: true,
                ..SendError::for_sent_transaction(error, &draft.unsigned)
            }),
            SendFailure::NonceUsed(error) | SendFailure::Other(error) => {
                SendError::for_sent_transaction(error, &draft.unsigned).into()
            }
        })
    }
}
