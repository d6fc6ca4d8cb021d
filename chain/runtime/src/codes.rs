//! Result codes in the receipts of failed transactions. A code never changes its meaning.

use wmall_ledger::{FEE_TOO_LOW, Fault, MoneyError, SeatsError};

/// Why a module rejected a transaction. These codes are shared by all modules.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u16)]
pub enum Code {
    /// No module has the number given in the transaction body.
    UnknownModule = 16,
    /// The payload is not a valid action of the module.
    Malformed = 17,
    /// A value is zero, empty or out of range.
    OutOfBounds = 18,
    /// There is no such asset.
    UnknownAsset = 19,
    /// The account's balance is insufficient.
    TooLittle = 20,
    /// A balance, a supply or the number of assets would overflow.
    Overflow = 21,
    /// The sender is not the asset's issuer.
    NotIssuer = 22,
    /// The keys or their threshold are invalid.
    BadKeys = 23,
    /// The sender is not the council.
    NotCouncil = 24,
    /// The sender is not a current validator.
    NotValidator = 25,
    /// A joining validator's readiness statement is missing, invalid or too old.
    NotReady = 26,
    /// Another validator set change is pending. Retry once the next epoch has started.
    ChangeDue = 27,
    /// The evidence is invalid, or the validator set of its epoch is no longer kept.
    BadEvidence = 28,
    /// A validator rejoined less than ten minutes ago.
    TooSoon = 29,
}

pub(crate) const MEANINGS: [(u16, &str); 15] = [
    (FEE_TOO_LOW, "the fee exceeds the transaction's limit or the payer's balance"),
    (Code::UnknownModule as u16, "the chain has no such module"),
    (Code::Malformed as u16, "the payload is malformed"),
    (Code::OutOfBounds as u16, "a value is zero, empty or out of range"),
    (Code::UnknownAsset as u16, "there is no such asset"),
    (Code::TooLittle as u16, "insufficient balance"),
    (Code::Overflow as u16, "a balance or a supply would overflow"),
    (Code::NotIssuer as u16, "only the asset's issuer may do this"),
    (Code::BadKeys as u16, "the keys or their threshold are invalid"),
    (Code::NotCouncil as u16, "only the council may do this"),
    (Code::NotValidator as u16, "only a validator may do this"),
    (Code::NotReady as u16, "a joining validator's readiness statement is missing, invalid or too old"),
    (Code::ChangeDue as u16, "another change of the validators is pending until the next epoch"),
    (Code::BadEvidence as u16, "the evidence is invalid or too old"),
    (Code::TooSoon as u16, "a validator rejoined less than ten minutes ago"),
];

/// The result code of a failed action: a [`Code`], a [`Fault`] of the ledger, or one of the module's own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Failure(pub(crate) u16);

impl From<Code> for Failure {
    fn from(code: Code) -> Self {
        Self(code as u16)
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self(fault as u16)
    }
}

impl From<SeatsError> for Failure {
    fn from(error: SeatsError) -> Self {
        Code::from(error).into()
    }
}

impl From<MoneyError> for Failure {
    fn from(error: MoneyError) -> Self {
        match error {
            MoneyError::Denied(fault) => fault.into(),
            error => Code::from(error).into(),
        }
    }
}

impl From<SeatsError> for Code {
    fn from(error: SeatsError) -> Self {
        match error {
            SeatsError::Due => Self::ChangeDue,
            SeatsError::TooSoon => Self::TooSoon,
            SeatsError::Set(_) => Self::OutOfBounds,
        }
    }
}

impl From<MoneyError> for Code {
    fn from(error: MoneyError) -> Self {
        match error {
            MoneyError::UnknownAsset(_) => Self::UnknownAsset,
            MoneyError::TooLittle { .. } => Self::TooLittle,
            MoneyError::Overflow(_) => Self::Overflow,
            MoneyError::Denied(_) => Self::OutOfBounds,
        }
    }
}

/// Returns the error code with which programs report a failed transaction. Results that a caller can act on have
/// their own.
pub fn error_code(result: u16) -> &'static str {
    match result {
        700 | 902 => "reference_used",
        804 => "daily_limit",
        1101 => "stale_rate",
        1104 => "slippage",
        1201 => "empty_deposit",
        1202 => "deposit_overdue",
        1703 => "out_of_stock",
        1705 => "terms_changed",
        1708 => "wrong_state",
        _ => "no_effect",
    }
}
