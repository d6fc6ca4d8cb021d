//! The errors of the mailbox service and its client.

use serde::{Deserialize, Serialize};
use wmall_client::{ChainError, ClientError};
use wmall_proto::ErrorCode;

/// Why a call failed. It never contains a message's text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}")]
#[non_exhaustive]
pub struct MailError {
    /// What programs match on. docs/design/messages.md lists the codes.
    pub code: String,
    /// The cause.
    pub reason: String,
    /// What to try.
    pub hint: String,
}

pub(crate) type Result<T> = std::result::Result<T, MailError>;

pub(crate) fn error(code: &str, reason: impl ToString, hint: &str) -> MailError {
    MailError {
        code: code.into(),
        reason: reason.to_string(),
        hint: hint.into(),
    }
}

pub(crate) fn invalid(reason: impl ToString) -> MailError {
    error("invalid", reason, "correct it and try again")
}

impl MailError {
    /// Whether the same call may succeed a moment later.
    pub fn is_temporary(&self) -> bool {
        ["unreachable", "unavailable", "timeout", "busy"].contains(&self.code.as_str())
    }
}

impl From<ChainError> for MailError {
    fn from(failed: ChainError) -> Self {
        match failed {
            ChainError::NotFound(why) => error("not_found", why, "check the number or the address"),
            ChainError::Denied(_) | ChainError::Refused(_) => error(
                "refused",
                failed,
                "check the order's number, and that the token is that of your account",
            ),
            _ => error(
                "unreachable",
                failed,
                "try again; `wmall chain status` shows the validators",
            ),
        }
    }
}

impl From<ClientError> for MailError {
    fn from(failed: ClientError) -> Self {
        let reason = format!("the mailbox service cannot use the store: {failed}");
        match failed.code() {
            ErrorCode::BadRequest => error("invalid", &failed, failed.hint()),
            ErrorCode::Corrupt => error("corrupt", &failed, failed.hint()),
            code if code.is_transient() => {
                error("unavailable", reason, "try again, or tell its operator")
            }
            _ => error(
                "bad_config",
                reason,
                "its operator checks the bucket, its quota and the explorer's `write` scope",
            ),
        }
    }
}
