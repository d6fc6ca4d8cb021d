//! Errors of a devnet.

use std::io;
use std::path::Path;

/// Why a devnet's command failed.
#[derive(Debug, thiserror::Error)]
pub enum DevnetError {
    /// There is a devnet in the folder already.
    #[error("{0} already contains a devnet; `wmall devnet down --dir {0}` deletes it and all its data")]
    Exists(String),
    /// There is none.
    #[error("{0} contains no devnet; create one with `wmall devnet up --dir {0}`")]
    Missing(String),
    /// No node of that name.
    #[error("there is no node named {name}; the devnet's nodes are {known}")]
    UnknownNode {
        /// The requested value.
        name: String,
        /// The present value.
        known: String,
    },
    /// It runs, and should not.
    #[error("{0} is already running")]
    Running(String),
    /// It did not come up.
    #[error("{what} (the startup timeout is {seconds} s); see the logs in {logs}")]
    NotReady {
        /// The missing event.
        what: String,
        /// How long it was waited for.
        seconds: u64,
        /// Where to look.
        logs: String,
    },
    /// The numbers make no cluster.
    #[error("{0}")]
    Plan(String),
    /// The file system's or the process table's error.
    #[error("{what}: {source}")]
    Io {
        /// The step that was under way.
        what: String,
        /// Why it failed.
        source: io::Error,
    },
    /// The cluster's own error.
    #[error(transparent)]
    Client(#[from] wmall_client::ClientError),
    /// The certificates could not be made.
    #[error(transparent)]
    Authority(#[from] wmall_transport::AuthorityError),
    /// A node's own error.
    #[error("{0}")]
    Node(String),
}

/// Puts a place to an I/O error.
pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> DevnetError {
    let what = format!("cannot access {}", path.display());
    move |source| DevnetError::Io { what, source }
}

/// A node's own error.
pub(crate) fn failed(error: impl ToString) -> DevnetError {
    DevnetError::Node(error.to_string())
}
