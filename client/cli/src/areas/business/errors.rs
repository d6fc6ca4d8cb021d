//! The error codes, exit codes and hints of the business's errors.

use wmall_client::PrivateError;
use wmall_mail::{MailCode, MailError};

use crate::exit::{
    EXIT_BAD_CONFIG, EXIT_DENIED, EXIT_FAILED, EXIT_STILL_RUNNING, EXIT_UNREACHABLE, Failure,
};

/// The error codes that this area adds, each with its meaning.
pub(super) const ERROR_CODES: &[(&str, &str)] = &[
    (
        "evm_reverted",
        "A transfer could not be relayed to the EVM chain.",
    ),
    (
        "invalid_file",
        "An imported file has an invalid row or header.",
    ),
    (
        "mismatch",
        "A merchant's own balances differ from the ledger.",
    ),
    (
        "stale",
        "The validators do not show an earlier change yet. Run the command again.",
    ),
    (
        "wrong_secret",
        "The merchant's member secret is missing or wrong.",
    ),
];

impl From<wmall_evm::EvmError> for Failure {
    fn from(error: wmall_evm::EvmError) -> Self {
        let exit = match error {
            wmall_evm::EvmError::Ledger(error) => return (*error).into(),
            wmall_evm::EvmError::Unreachable(_) => EXIT_UNREACHABLE,
            wmall_evm::EvmError::InDoubt { .. } => EXIT_STILL_RUNNING,
            _ => EXIT_FAILED,
        };
        let (code, hint) = error.code_and_hint();
        Self::new(code, error.to_string(), exit).hint(hint)
    }
}

impl From<MailError> for Failure {
    fn from(error: MailError) -> Self {
        let exit = match error.kind() {
            _ if error.is_temporary() => EXIT_UNREACHABLE,
            Some(MailCode::Denied) => EXIT_DENIED,
            Some(MailCode::BadConfig) => EXIT_BAD_CONFIG,
            _ => EXIT_FAILED,
        };

        let [code, reason, hint] =
            [error.code, error.reason, error.hint].map(|text| text.replace(char::is_control, " "));
        Self::new(code, reason, exit).hint(hint)
    }
}

impl From<PrivateError> for Failure {
    fn from(error: PrivateError) -> Self {
        match error {
            PrivateError::Chain(error) => error.into(),
            PrivateError::Store(error) => error.into(),
        }
    }
}
