//! The errors of the mailbox service and its client.

use serde::{Deserialize, Serialize};
use wmall_client::{ChainError, ClientError};
use wmall_proto::ErrorCode;

/// Declares [`MailCode`] from one list of its variants and their names on the wire.
macro_rules! mail_codes {
    ($($Variant:ident = $name:literal,)*) => {
        /// The values of [`MailError::code`] that this release knows. Internal and unstable.
        #[doc(hidden)]
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum MailCode {
            $($Variant,)*
        }

        impl MailCode {
            /// Returns the code as it appears in JSON.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$Variant => $name,)*
                }
            }

            fn parse(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$Variant),)*
                    _ => None,
                }
            }
        }
    };
}

mail_codes! {
    BadConfig = "bad_config",
    Blocked = "blocked",
    Busy = "busy",
    Corrupt = "corrupt",
    Denied = "denied",
    Invalid = "invalid",
    NoMailbox = "no_mailbox",
    NoReaderKey = "no_reader_key",
    NotAccepted = "not_accepted",
    NotDisputed = "not_disputed",
    NotFound = "not_found",
    NotRegistered = "not_registered",
    QuotaExceeded = "quota_exceeded",
    Refused = "refused",
    Timeout = "timeout",
    TooManyContacts = "too_many_contacts",
    Unavailable = "unavailable",
    Unreachable = "unreachable",
}

/// Why a call failed. It never contains a message's text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}")]
#[non_exhaustive]
pub struct MailError {
    /// The machine-readable error code. docs/business/design/messages.md lists the codes.
    pub code: String,
    /// The cause.
    pub reason: String,
    /// A suggested remedy.
    pub hint: String,
}

pub(crate) type Result<T> = std::result::Result<T, MailError>;

pub(crate) fn mail_error(code: MailCode, reason: impl ToString, hint: &str) -> MailError {
    MailError {
        code: code.as_str().into(),
        reason: reason.to_string(),
        hint: hint.into(),
    }
}

pub(crate) fn invalid_input_error(reason: impl ToString) -> MailError {
    mail_error(MailCode::Invalid, reason, "correct it and try again")
}

impl MailError {
    /// Returns the code as an enum, or `None` for a code of a later release. Internal and unstable.
    #[doc(hidden)]
    pub fn kind(&self) -> Option<MailCode> {
        MailCode::parse(&self.code)
    }

    /// Whether the same call may succeed a moment later.
    pub fn is_temporary(&self) -> bool {
        matches!(
            self.kind(),
            Some(
                MailCode::Unreachable | MailCode::Unavailable | MailCode::Timeout | MailCode::Busy
            )
        )
    }
}

impl From<ChainError> for MailError {
    fn from(failed: ChainError) -> Self {
        match failed {
            ChainError::NotFound(why) => {
                mail_error(MailCode::NotFound, why, "check the number or the address")
            }
            ChainError::Denied(_) | ChainError::Refused(_) => mail_error(
                MailCode::Refused,
                failed,
                "check the order's number, and that the token is that of your account",
            ),
            _ => mail_error(
                MailCode::Unreachable,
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
            ErrorCode::BadRequest => mail_error(MailCode::Invalid, &failed, failed.hint()),
            ErrorCode::Corrupt => mail_error(MailCode::Corrupt, &failed, failed.hint()),
            code if code.is_transient() => mail_error(
                MailCode::Unavailable,
                reason,
                "try again, or tell its operator",
            ),
            _ => mail_error(
                MailCode::BadConfig,
                reason,
                "its operator checks the bucket, its quota and the explorer's `write` scope",
            ),
        }
    }
}
