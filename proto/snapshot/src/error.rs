//! The reasons for which a snapshot is rejected.

/// Bytes or values that do not follow the format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    #[error("the CID is not that of a snapshot")]
    NotASnapshot,
    #[error("the catalog has format {0}, which needs a later release")]
    LaterFormat(u32),
    #[error("the path {0:?} {1}")]
    Path(String, &'static str),
    #[error("the snapshot is malformed: {0}")]
    Malformed(String),
    #[error("{0}")]
    TooLarge(&'static str),
}

impl FormatError {
    pub(crate) fn malformed(why: impl ToString) -> Self {
        Self::Malformed(why.to_string())
    }
}
