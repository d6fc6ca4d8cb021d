//! Errors of the importer and the connector.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_client::{ClientError, MallError, RecordError};

use crate::language::translate;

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
    /// The ledger already has an entry with this row's reference, and that entry differs from the
    /// row.
    #[error(
        "line {line}: the reference {reference:?} was recorded before with another member or other points"
    )]
    Conflict {
        /// The line on which the row starts.
        line: u64,
        /// The row's reference.
        reference: String,
    },
    /// Sending a batch of rows to the ledger failed. The row at `line` was not imported, and later
    /// rows may not have been.
    #[error("line {line} and perhaps later ones are not imported: {source}")]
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
        /// A line that has the description or the image.
        line: u64,
        /// The cause.
        source: ClientError,
    },
    /// A file or a socket cannot be used.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

pub(crate) fn invalid_line_error(
    line: u64,
    why: impl Into<String>,
    hint: &'static str,
) -> TillError {
    TillError::Invalid {
        line,
        why: translate(&why.into()).into(),
        hint: translate(hint),
    }
}

/// Returns the first 40 characters of `text` in quotes, for use in an error message.
pub(crate) fn quoted_excerpt(text: &str) -> String {
    format!("{:?}", text.chars().take(40).collect::<String>())
}

/// Returns a value with the quotes and escapes of `{:?}`.
pub(crate) fn quoted(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}")
}

/// A row that cannot be read or recorded.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct BadRow {
    /// The line on which the row starts, from 1.
    pub line: u64,
    /// What is wrong.
    pub reason: String,
    /// What to try.
    pub hint: &'static str,
    /// The ledger's result code, if the ledger has rejected the row.
    pub result: Option<u16>,
    #[serde(skip)]
    pub(crate) reference: String,
}

/// The bad rows of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct BadRows {
    /// The total number of bad rows.
    pub count: u64,
    /// The first 10,000 bad rows, ordered by line.
    pub rows: std::collections::BTreeSet<BadRow>,
}

impl BadRows {
    pub(crate) fn push(&mut self, row: BadRow) {
        self.count += 1;
        self.rows.insert(row);
        if self.rows.len() > 10_000 {
            self.rows.pop_last();
        }
    }

    /// Records a `TillError::Invalid` as a bad row and returns `None`, so that reading can
    /// continue. Other errors are returned.
    pub(crate) fn ok_or_record<T>(
        &mut self,
        result: Result<T, TillError>,
    ) -> Result<Option<T>, TillError> {
        let Err(TillError::Invalid {
            line,
            why: reason,
            hint,
        }) = result
        else {
            return result.map(Some);
        };

        self.push(BadRow {
            line,
            reason,
            hint,
            result: None,
            reference: String::new(),
        });
        Ok(None)
    }

    /// Checks that there are no bad rows.
    ///
    /// # Errors
    ///
    /// Returns the error of the first row.
    pub fn check(&self) -> Result<(), TillError> {
        let Some(BadRow {
            line,
            reason,
            hint,
            result,
            reference,
        }) = self.rows.first().cloned()
        else {
            return Ok(());
        };

        Err(match result {
            None => invalid_line_error(line, reason, hint),
            Some(wmall_chain_runtime::points::ENTRY_CONFLICT) => {
                TillError::Conflict { line, reference }
            }
            Some(code) => TillError::Ledger {
                line,
                source: RecordError::Rejected { code, reason },
            },
        })
    }
}
