//! Why the planner did not sign a transaction, or why the transaction had no effect.

use wmall_chain_runtime::{Message, ResultCode, Style, explain, result_code};
use wmall_client_light::ChainError;

use crate::execute::SendError;

/// A failure of an action on the ledger.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
#[non_exhaustive]
pub struct Rejection {
    /// The result code.
    pub code: u16,
    /// The cause, as readable text.
    pub reason: String,
    /// The cause as a structured message. `None` if the failure comes from a receipt.
    pub details: Option<Message>,
}

impl Rejection {
    /// Returns the failure that a receipt's nonzero code stands for.
    pub fn of(code: u16) -> Self {
        Self {
            code,
            reason: explain(code),
            details: None,
        }
    }

    /// Returns the code's name and hint.
    pub fn result(&self) -> ResultCode {
        result_code(self.code)
    }

    /// Returns the reason for the rejection as text. `style` formats the amounts and accounts that
    /// the text mentions.
    pub fn render(&self, style: &mut Style<'_>) -> String {
        self.details
            .as_ref()
            .map_or_else(|| self.reason.clone(), |details| details.render(style))
    }
}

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
    #[error("this key does not sign for any account in this draft")]
    NotParty,
    #[error("this key is not on the council")]
    NotOnCouncil,
    #[error("this key is not on the council of the genesis, and no validator responds")]
    CouncilUnknown,
    #[error("the decision's signatures are not those of the current council")]
    OtherCouncil,
    #[error("the draft is not a hidden payment that has this key as its auditor")]
    NotAuditor,
    #[error("the draft spends from an account of this key")]
    SpendsOwnFunds,
    #[error("the draft's amounts are not encrypted to this key, or do not match its commitments")]
    UnreadableAmounts,
    #[error("the key's token has not signed; check that it is present")]
    KeyUnavailable,
}

/// Why a call of the planner failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PlanError {
    /// The action would fail. Nothing was sent or charged.
    #[error(transparent)]
    Rejected(Rejection),
    /// The action failed in a block, and its fee was paid.
    #[error(transparent)]
    Failed(Rejection),
    /// The fee is higher than in the plan. Nothing was sent.
    #[error("the fee has risen since the transaction was checked")]
    FeeRose,
    /// The key must not sign this transaction.
    #[error(transparent)]
    Draft(#[from] InvalidDraft),
    /// Another transaction has used the nonce of a signed draft.
    #[error(transparent)]
    NonceUsed(ChainError),
    /// A request failed. The transaction may be [in doubt](SendError::in_doubt).
    #[error(transparent)]
    Send(#[from] SendError),
}

impl From<ChainError> for PlanError {
    fn from(error: ChainError) -> Self {
        SendError::unexecuted(error).into()
    }
}

impl PlanError {
    /// Returns the rejection if the action failed on the ledger or in simulation, and otherwise a
    /// `SendError`.
    pub(crate) fn into_rejection(self) -> Result<Rejection, SendError> {
        match self {
            Self::Rejected(rejection) | Self::Failed(rejection) => Ok(rejection),
            Self::Send(failed) => Err(failed),
            other => Err(SendError::unexecuted(ChainError::Refused(
                other.to_string(),
            ))),
        }
    }
}
