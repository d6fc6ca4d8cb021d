//! The error codes, exit codes and hints of the ledger's errors.

use std::fmt::Display;
use std::time::{Duration, UNIX_EPOCH};

use wmall_chain::InitError;
use wmall_chain_api::Hex;
use wmall_client::{InvalidDraft, PlanError, SendError};
use wmall_keys::KeyError;

use crate::exit::{EXIT_HEALTH_ERROR, Failure};

/// The error codes that this area adds, each with its meaning.
pub(super) const ERROR_CODES: &[(&str, &str)] = &[
    ("chain_halted", "The chain has stopped producing blocks."),
    ("cut_off", "The validator closed a subscription."),
    (
        "invalid_draft",
        "A draft would fail, or this key may not sign it.",
    ),
    ("not_on_council", "The key does not belong to the council."),
];

impl Failure {
    /// If a transaction's outcome is unknown, adds its expiry time to the reason and warns against paying
    /// twice.
    pub(crate) fn with_pending_transaction(self, transaction: Option<(Hex, u64)>) -> Self {
        let Some((id, until_ms)) = transaction else {
            return self;
        };

        // Cap the time at the end of the year 9999, beyond which formatting fails. A transaction
        // read from a signed file can have any expiry time.
        let until = UNIX_EPOCH + Duration::from_secs(until_ms.div_ceil(1000).min(253_402_300_799));
        let expiry = format!(
            "; it can still execute until {}",
            humantime::format_rfc3339_seconds(until)
        );

        self.with_detail(&expiry).hint(format!(
            "do not pay again while `wmall chain tx {id}` reports it as pending"
        ))
    }

    /// Creates an error for a chain that has stopped producing blocks.
    pub(crate) fn chain_halted(why: &str) -> Self {
        Self::new(
            "chain_halted",
            format!("the chain has halted: {why}"),
            EXIT_HEALTH_ERROR,
        )
        .hint("run `wmall health` for the finding's code, then follow its steps in docs/runbook.md")
    }

    /// Creates an error for an action that fails on the ledger with the result code `code`.
    pub(crate) fn from_result_code(code: u16, why: impl Display) -> Self {
        let result = wmall_chain_runtime::result_code(code);
        let why = why.to_string().replace(char::is_control, " ");
        Self::with_error_code(result.error_code, why)
            .with_result_name(result.name)
            .hint(result.hint)
    }

    /// Converts the error that stopped a validator.
    pub(crate) fn from_validator_error(why: &wmall_chain::RunError) -> Self {
        let failure = match why {
            wmall_chain::RunError::TwoVoices(_) | wmall_chain::RunError::Resume(_) => {
                Self::refused_as_unsafe(why.to_string())
            }
            _ => Self::node_stopped("validator", why),
        };
        failure.hint(why.hint().unwrap_or_default())
    }
}

impl From<SendError> for Failure {
    fn from(failed: SendError) -> Self {
        let failure = Self::from(failed.error);
        match failed.in_doubt {
            Some((id, _)) if failed.is_result_hidden => failure.hint(format!(
                "do not draft it again; the sender's token shows the result with `wmall chain tx {id}`"
            )),
            pending => failure.with_pending_transaction(pending),
        }
    }
}

impl From<PlanError> for Failure {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::Rejected(why) => {
                Self::from_result_code(why.code, format!("{why}; nothing was sent or charged"))
            }
            PlanError::Failed(why) => Self::from_result_code(why.code, why),
            PlanError::Draft(why) => why.into(),
            PlanError::NonceUsed(error) => Self::from(error).hint(
                "another transaction has used this draft's nonce; create and sign a new draft",
            ),
            PlanError::Send(failed) => failed.into(),
            _ => Self::with_error_code("refused", error.to_string()),
        }
    }
}

impl From<InvalidDraft> for Failure {
    fn from(error: InvalidDraft) -> Self {
        let failure = match error {
            InvalidDraft::NotOnCouncil | InvalidDraft::CouncilUnknown => {
                Self::with_error_code("not_on_council", error.to_string())
            }
            InvalidDraft::UnreadableAmounts => {
                Self::with_error_code("bad_proof", error.to_string())
            }
            _ => Self::usage(error),
        };

        failure.hint(match error {
            InvalidDraft::OtherChain => "choose that chain's configuration with --config",
            InvalidDraft::UnknownAction => {
                "nothing was signed; sign with the release that wrote the draft, or a later one"
            }
            InvalidDraft::Complete => "send it with `chain submit`",
            InvalidDraft::NotParty => "an asset's auditor signs with `wmall hidden audit`",
            InvalidDraft::NotOnCouncil => {
                "sign with a member's key; `wmall chain council show FILE` lists the members"
            }
            InvalidDraft::CouncilUnknown => "use --force if the key joined later",
            InvalidDraft::SpendsOwnFunds => "to allow that, use `wmall chain draft sign`",
            InvalidDraft::UnreadableAmounts => "do not sign it",
            _ => "nothing was signed; `wmall chain draft show` shows what the file does",
        })
    }
}

impl From<InitError> for Failure {
    fn from(error: InitError) -> Self {
        Self::node_stopped("validator init", &error)
    }
}

impl From<KeyError> for Failure {
    fn from(error: KeyError) -> Self {
        let code = match error {
            KeyError::NoPin
            | KeyError::PinRejected
            | KeyError::NoSpareAttempt
            | KeyError::LoginFailed => "denied",
            KeyError::Timeout | KeyError::Token(_) | KeyError::File(_) => "unavailable",
        };
        Self::with_error_code(code, error.to_string())
            .hint("check the token and its PIN; see docs/guides/validator.md")
    }
}
