//! The error with which a data node ends.

use wmall_proto::RpcError;
use wmall_runtime::files::TooFewFiles;
use wmall_runtime::metrics::MetricsError;
use wmall_runtime::ops::OpsError;
use wmall_transport::{BindError, IdentityError};

use crate::disk::DiskError;

/// Error that prevents a data node from starting, or stops it.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // Each variant wraps the error of the component it names.
pub enum RunError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("the certificate is for {found}, but the configuration is for data node {expected}")]
    WrongIdentity { found: String, expected: String },
    #[error("cannot open disk {name}: {source}")]
    Disk { name: String, source: DiskError },
    #[error("{}", .0.reason)]
    Replaced(RpcError),
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error(transparent)]
    Files(#[from] TooFewFiles),
    #[error(transparent)]
    Metrics(#[from] MetricsError),
    #[error(transparent)]
    Ops(#[from] OpsError),
}
