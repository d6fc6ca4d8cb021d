//! Errors of the store client.

use wmall_manifest::ManifestError;
use wmall_proto::{ErrorCode, RpcError};
use wmall_transport::{BindError, IdentityError};

/// The error returned by [`Client`](crate::Client) calls. Match on [`ClientError::code`] to handle specific
/// cases.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The cluster rejected the request, or could not be reached.
    #[error(transparent)]
    Cluster(#[from] RpcError),
    /// The caller's own reader or writer failed.
    #[error("{what}: {source}")]
    Local {
        /// The step that failed.
        what: &'static str,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The chunk size is out of bounds, or a manifest does not match its file id.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// The client's certificates or key cannot be loaded.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The client's network endpoint cannot be created.
    #[error(transparent)]
    Bind(#[from] BindError),
}

impl ClientError {
    /// Returns the error code, which is stable across releases.
    ///
    /// `Identity` maps to `Denied`, and `Local` and `Bind` to `Internal`. `Manifest` maps to `OutOfBounds`
    /// for a bad chunk size and to `Corrupt` otherwise.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Cluster(error) => error.code,
            Self::Manifest(ManifestError::ChunkSize(_)) => ErrorCode::OutOfBounds,
            Self::Manifest(_) => ErrorCode::Corrupt,
            Self::Identity(_) => ErrorCode::Denied,
            Self::Local { .. } | Self::Bind(_) => ErrorCode::Internal,
        }
    }

    /// Whether a file was read, but the given keys do not decrypt it.
    pub fn is_undecryptable(&self) -> bool {
        matches!(self, Self::Cluster(error) if crate::seal::DECRYPTION_ERROR_PREFIX.is_on(&error.reason))
    }

    /// Returns advice on what to try, or an empty string if there is none.
    pub fn hint(&self) -> &str {
        match self {
            Self::Cluster(error) => &error.hint,
            _ => "",
        }
    }
}
