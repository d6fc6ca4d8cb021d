//! Why actions fail. A result code never changes its number, name or meaning.

use std::borrow::Cow;

use wmall_ledger::{FEE_TOO_LOW, Fault, MoneyError, SeatsError};

use super::description::{Message, Part, describe_amount, message};

/// A nonzero code in a receipt.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResultCode {
    /// The number in the receipt.
    pub code: u16,
    /// The unique name that programs match on.
    pub name: &'static str,
    /// The broader category under which programs report this failure, which several result codes
    /// can share; see [`error_code`](crate::error_code).
    pub error_code: &'static str,
    /// The cause, in words.
    pub meaning: Cow<'static, str>,
    /// Advice for the user on how to resolve the failure.
    pub hint: &'static str,
}

impl ResultCode {
    pub(crate) const fn new(
        code: u16,
        name: &'static str,
        meaning: Cow<'static, str>,
        hint: &'static str,
    ) -> Self {
        Self {
            code,
            name,
            error_code: "no_effect",
            meaning,
            hint,
        }
    }

    pub(crate) const fn with_error_code(mut self, error_code: &'static str) -> Self {
        self.error_code = error_code;
        self
    }
}

pub(crate) type Outcome<T = ()> = Result<T, Failure>;

/// A failed action. Only the code goes into the receipt.
#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) code: u16,
    pub(crate) details: Option<Message>,
}

impl Failure {
    pub(crate) fn from_code(code: u16) -> Self {
        Self {
            code,
            details: None,
        }
    }

    pub(crate) fn with_details(self, details: Message) -> Self {
        Self {
            details: Some(details),
            ..self
        }
    }
}

/// Declares an enum of errors. Each has a number, a name, a meaning and a hint, and may have fields
/// with a message template. `as` sets the coarser `error_code`, for compatibility with release
/// 0.2.0.
macro_rules! errors {
    ($(#[$attribute:meta])* $visibility:vis enum $Error:ident; $(
        $Variant:ident = $code:literal, $name:literal $(as $error_code:literal)?, $meaning:literal, $hint:literal
        $(, { $($field:ident: $Type:ty),* } => $template:literal)?;
    )*) => {
        $(#[$attribute])*
        #[repr(u16)]
        $visibility enum $Error {
            $(#[doc = $meaning] $Variant $({ $($field: $Type),* })? = $code,)*
        }

        impl $Error {
            pub(crate) const ALL: &[ResultCode] = &[$(
                ResultCode::new($code, $name, std::borrow::Cow::Borrowed($meaning), $hint)$(.with_error_code($error_code))?,
            )*];
        }

        impl From<$Error> for Failure {
            fn from(error: $Error) -> Self {
                match error {$(
                    $Error::$Variant $({ $($field),* })? => Self::from_code($code)$(.with_details(message!($template, $($field),*)))?,
                )*}
            }
        }
    };
}

pub(crate) use errors;

errors! {
    /// Why a module rejected a transaction. These codes are shared by all modules.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Code;
    UnknownModule = 16, "unknown_module",
        "the chain has no such module",
        "check the chain's protocol version with `wmall chain status`";
    Malformed = 17, "malformed",
        "the payload is malformed",
        "encode the action with an SDK that matches the chain's protocol";
    OutOfBounds = 18, "out_of_bounds",
        "a value is zero, empty or out of range",
        "change the value that the cause names, and send it again";
    UnknownAsset = 19, "unknown_asset",
        "there is no such asset",
        "`wmall asset ls` lists the assets";
    TooLittle = 20, "insufficient_balance",
        "insufficient balance",
        "lower the amount, or add funds; `wmall chain account` shows the balances";
    Overflow = 21, "overflow",
        "a balance or a supply would overflow",
        "lower the amount";
    NotIssuer = 22, "not_issuer",
        "only the asset's issuer may do this",
        "sign with the issuer's key; `wmall asset show` names the issuer";
    BadKeys = 23, "bad_keys",
        "the keys or their threshold are invalid",
        "give distinct keys, and a threshold between 1 and their number";
    NotCouncil = 24, "not_council",
        "only the council may do this",
        "draft a decision, and have the council sign it";
    NotValidator = 25, "not_validator",
        "only a validator may do this",
        "sign with a validator's key; `wmall chain seats` lists the validators";
    NotReady = 26, "not_ready",
        "a joining validator's readiness statement is missing, invalid or too old",
        "have the validator run `wmall chain ready` again";
    ChangeDue = 27, "change_due",
        "another change of the validators is pending until the next epoch",
        "try again once the next epoch has started";
    BadEvidence = 28, "bad_evidence",
        "the evidence is invalid or too old",
        "submit evidence from a recent epoch of this chain";
    TooSoon = 29, "too_soon",
        "a validator rejoined less than ten minutes ago",
        "try again in ten minutes";
}

/// Returns the result codes that come from the ledger rather than from a module.
pub(super) fn ledger_result_codes() -> impl Iterator<Item = ResultCode> {
    let meaning = "the fee exceeds the transaction's limit or the payer's balance";
    let fee = ResultCode::new(
        FEE_TOO_LOW,
        "cannot_pay_fee",
        meaning.into(),
        "add funds, or use a sponsor",
    );

    [fee].into_iter().chain(Fault::ALL.iter().map(|fault| {
        let (name, hint) = fault.name_and_hint();
        ResultCode::new(*fault as u16, name, fault.to_string().into(), hint)
    }))
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self::from_code(fault as u16)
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
            MoneyError::TooLittle { asset, has, wanted } => Self::from(Code::TooLittle)
                .with_details(message!(
                    "insufficient balance: this needs {needed}, but the balance is {balance}",
                    needed = describe_amount(&asset, &wanted),
                    balance = describe_amount(&asset, &has)
                )),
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
