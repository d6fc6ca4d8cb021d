//! Errors of the importer and the connector.

use wmall_client::{ClientError, MallError, RecordError};

/// Why an import or the connector failed.
#[derive(Debug, thiserror::Error)]
pub enum TillError {
    /// The export is invalid or ambiguous. Nothing was sent.
    #[error("line {line}: {why}")]
    Invalid {
        /// The line on which the row starts, from 1.
        line: u64,
        /// What is wrong.
        why: String,
        /// What to try.
        hint: &'static str,
    },
    /// The ledger has recorded a row's reference with other content.
    #[error(
        "line {line}: the reference {reference:?} was recorded before with another member or other points"
    )]
    Conflict {
        /// The line on which the row starts.
        line: u64,
        /// Its reference.
        reference: String,
    },
    /// The ledger did not record the rows from this line on.
    #[error("line {line} and later ones are not imported: {source}")]
    Ledger {
        /// The line on which the first row of the batch starts.
        line: u64,
        /// The cause.
        source: RecordError,
    },
    /// The ledger did not list the products from this line on.
    #[error("line {line} and later ones are not imported: {source}")]
    Listing {
        /// The line on which the first product of the batch starts.
        line: u64,
        /// The cause.
        source: MallError,
    },
    /// A description or an image was not stored. No product was listed.
    #[error("line {line}: cannot store a description or an image: {source}")]
    Store {
        /// A line that has it.
        line: u64,
        /// The cause.
        source: ClientError,
    },
    /// A file or a socket cannot be used.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

pub(crate) fn invalid(line: u64, why: impl Into<String>, hint: &'static str) -> TillError {
    TillError::Invalid { line, why: why.into(), hint }
}

/// Quotes the start of a field for a message.
pub(crate) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(40).collect::<String>())
}
