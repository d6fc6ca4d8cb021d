//! Errors from devnet operations.

use std::io;
use std::path::Path;

use wmall_setup::SetupError;

/// Error from a devnet operation.
#[derive(Debug, thiserror::Error)]
pub enum DevnetError {
    /// The directory already contains a devnet.
    #[error(
        "{0} already contains a devnet; `wmall devnet down --dir {0}` deletes it and all its data"
    )]
    Exists(String),
    /// The directory contains no devnet.
    #[error("{0} contains no devnet; create one with `wmall devnet up --dir {0}`")]
    Missing(String),
    /// The devnet has no node with the requested name.
    #[error("there is no node named {name}; the devnet's nodes are {known}")]
    UnknownNode {
        /// The requested node name.
        name: String,
        /// Names of the devnet's nodes, separated by commas.
        known: String,
    },
    /// The node to be started is already running.
    #[error("{0} is already running")]
    Running(String),
    /// A node or the whole cluster failed to start.
    #[error("{what} (the startup timeout is {seconds} s); see the logs in {logs}")]
    NotReady {
        /// Description of the failure.
        what: String,
        /// The startup timeout, in seconds.
        seconds: u64,
        /// Directory that holds the nodes' logs.
        logs: String,
    },
    /// The options, a configuration file or the state file are invalid, or the state lock timed out.
    #[error("{0}")]
    Plan(String),
    /// A file, socket or process operation failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation that failed.
        what: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A request to the cluster failed.
    #[error(transparent)]
    Client(#[from] wmall_client_store::ClientError),
    /// The certificates could not be created.
    #[error(transparent)]
    Authority(#[from] wmall_transport::AuthorityError),
    /// A node or a step of the demo failed, with this message.
    #[error("{0}")]
    Node(String),
}

impl From<SetupError> for DevnetError {
    fn from(error: SetupError) -> Self {
        match error {
            SetupError::Io { path, source } => io_error_at(&path)(source),
            SetupError::Authority(error) => error.into(),
            SetupError::Client(error) => error.into(),
            SetupError::Node(why) => Self::Node(why),
            SetupError::PathInUse(_) | SetupError::Config(_) => Self::Plan(error.to_string()),
        }
    }
}

/// Returns a closure that adds `path` to an I/O error as context.
pub(crate) fn io_error_at(path: &Path) -> impl FnOnce(io::Error) -> DevnetError {
    let what = format!("cannot access {}", path.display());
    move |source| DevnetError::Io { what, source }
}

/// Converts any error into `DevnetError::Node`.
pub(crate) fn node_error(error: impl ToString) -> DevnetError {
    DevnetError::Node(error.to_string())
}
