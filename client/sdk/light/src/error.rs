//! Errors of the ledger client.

use std::path::Path;
use std::time::Duration;

use jsonrpsee::core::client::Error as CallError;
use wmall_chain_base::{ApiCode, GenesisError, Hex, StatusView};
use wmall_ledger::{Malformed, NotProven};
use wmall_proto::Address;
use wmall_proto::marks::Mark;
use wmall_rbft::ValidatorSetError;

/// The error returned by `ChainClient` calls.
#[derive(Debug, thiserror::Error)]
pub enum ChainError {
    /// The genesis is unreadable or invalid.
    #[error(transparent)]
    Genesis(#[from] GenesisError),
    /// The genesis does not define a valid validator set.
    #[error(transparent)]
    Validators(#[from] ValidatorSetError),
    /// No validator responded. Contains the last connection error.
    #[error("no validator responds; last error: {0}")]
    Unreachable(String),
    /// A local file cannot be used: an access file, an input file, or a genesis that belongs to another
    /// chain.
    #[error("{path}: {why}")]
    Access {
        /// Path of the file.
        path: String,
        /// What is wrong with the file.
        why: String,
    },
    /// The validator at this address rejected the access token.
    #[error("{0} rejected this client's access token")]
    Denied(Address),
    /// The request or transaction was rejected. Contains the reason.
    #[error("{0}")]
    Refused(String),
    /// The requested block, transaction or other item does not exist, or not yet.
    #[error("{0}")]
    NotFound(String),
    /// The transaction did not reach the requested stage in time. It may still execute.
    #[error("transaction {id} is not final after {} s", after.as_secs())]
    Timeout {
        /// Id of the transaction.
        id: Hex,
        /// How long the client waited.
        after: Duration,
    },
    /// A response has an invalid proof, or is [unconfirmed](Self::is_unconfirmed).
    #[error("cannot verify a validator's response: {0}")]
    NotProven(String),
}

impl ChainError {
    /// Whether the transaction that failed with this error may still execute.
    pub fn is_in_doubt(&self) -> bool {
        matches!(self, Self::Timeout { .. }) || self.is_unconfirmed()
    }

    /// Creates the error for a "not found" or "rejected" response that too few validators
    /// confirmed: `witnesses` validators gave it, but `needed` are required.
    pub(crate) fn unconfirmed(negative: &Self, witnesses: usize, needed: usize) -> Self {
        Self::NotProven(format!(
            "{}{negative} ({needed} validators must confirm this, and {witnesses} did)",
            Mark::UNCONFIRMED
        ))
    }

    /// Returns whether fewer than F + 1 validators reported "not found" or "rejected". Such a report may be
    /// false.
    pub fn is_unconfirmed(&self) -> bool {
        matches!(self, Self::NotProven(why) if Mark::UNCONFIRMED.is_on(why))
    }

    pub(crate) fn other_chain(genesis: &Path, own: Hex, status: &StatusView) -> Self {
        let why = format!(
            "{}it is chain {own}, but {} runs chain {}",
            Mark::OTHER_CHAIN,
            status.name,
            status.chain
        );
        Self::Access {
            path: genesis.display().to_string(),
            why,
        }
    }

    /// Returns whether the client's genesis belongs to a different chain than the validator runs.
    pub fn is_other_chain(&self) -> bool {
        matches!(self, Self::Access { why, .. } if Mark::OTHER_CHAIN.is_on(why))
    }

    /// Creates an error for which [`Self::is_fork`] holds.
    pub fn forked(evidence: &str) -> Self {
        Self::NotProven(format!("{}{evidence}", Mark::FORKED))
    }

    /// Returns whether an audit found two conflicting certified histories.
    pub fn is_fork(&self) -> bool {
        matches!(self, Self::NotProven(why) if Mark::FORKED.is_on(why))
    }

    /// Creates an error for which [`Self::is_changed`] holds.
    pub fn changed(file: &Path) -> Self {
        Self::Access {
            path: file.display().to_string(),
            why: Mark::CHANGED.to_string(),
        }
    }

    /// Returns whether an input file changed while it was being read.
    pub fn is_changed(&self) -> bool {
        matches!(self, Self::Access { why, .. } if Mark::CHANGED.is_on(why))
    }
}

impl From<NotProven> for ChainError {
    fn from(error: NotProven) -> Self {
        Self::NotProven(error.to_string())
    }
}

impl From<Malformed> for ChainError {
    fn from(error: Malformed) -> Self {
        Self::NotProven(error.to_string())
    }
}

impl From<CallError> for ChainError {
    fn from(error: CallError) -> Self {
        failed(error)
    }
}

/// Converts a JSON-RPC client error into a [`ChainError`].
pub fn failed(error: CallError) -> ChainError {
    match error {
        CallError::Call(answer) if answer.code() == ApiCode::NotFound as i32 => {
            ChainError::NotFound(answer.message().into())
        }
        CallError::Call(answer) => ChainError::Refused(answer.message().into()),
        other => ChainError::Unreachable(other.to_string()),
    }
}
