//! Errors of setting up a cluster or a chain.

use std::io;
use std::path::{Path, PathBuf};

/// An error of setting up a cluster or a chain.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// A path that would be overwritten is in use.
    #[error("{} already exists and may hold keys; choose another directory", .0.display())]
    PathInUse(PathBuf),
    /// A file or directory cannot be created.
    #[error("cannot access {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A configuration cannot be written as text.
    #[error(transparent)]
    Config(#[from] wmall_runtime::ConfigError),
    /// The certificates cannot be created.
    #[error(transparent)]
    Authority(#[from] wmall_transport::AuthorityError),
    /// A request to the cluster failed.
    #[error(transparent)]
    Client(#[from] wmall_client_store::ClientError),
    /// A node cannot be initialised, or a name is invalid.
    #[error("{0}")]
    Node(String),
}

impl SetupError {
    pub(crate) fn io_at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |source| Self::Io { path, source }
    }

    pub(crate) fn node(error: impl ToString) -> Self {
        Self::Node(error.to_string())
    }
}
