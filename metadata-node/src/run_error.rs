//! The top-level error type of a metadata node.

use wmall_kv::StoreError;
use wmall_proto::RpcError;
use wmall_runtime::FolderError;
use wmall_runtime::metrics::MetricsError;
use wmall_runtime::ops::OpsError;
use wmall_transport::{AuthorityError, BindError, IdentityError};

use crate::raft::{LogStoreError, NotAMember};
use crate::view::ViewError;

/// An error that prevented a metadata node from starting, or stopped it.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // The error messages document the variants.
pub enum RunError {
    #[error(
        "{0} is not an initialised metadata node directory; create one with `wmall metadata-node init \
         --config FILE`. A member that lost its data directory must not rejoin under its old id"
    )]
    NotInitialised(String),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Metrics(#[from] MetricsError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Issuer(#[from] AuthorityError),
    #[error("the certificate is due for renewal but cannot be renewed: {0}")]
    Renewal(RpcError),
    #[error(
        "the certificate is for {found}, but the configuration is for metadata node {expected}"
    )]
    WrongIdentity { found: String, expected: String },
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error(transparent)]
    Ops(#[from] OpsError),
    #[error("cannot start the dashboard: {0}")]
    Dashboard(std::io::Error),
    #[error(
        "the data directory belongs to member {found}, but the configuration is for member {expected}"
    )]
    WrongMember { found: u64, expected: u64 },
    #[error(transparent)]
    NotAMember(#[from] NotAMember),
    #[error(transparent)]
    Log(#[from] LogStoreError),
    #[error(transparent)]
    View(#[from] ViewError),
    #[error("{}", .0.reason)]
    OtherRelease(RpcError),
    #[error("cannot use the snapshot directory")]
    Snapshots(#[from] std::io::Error),
    #[error("Raft stopped: {0}")]
    Raft(String),
    #[error("{0}; restart the node to rebuild the state database from its snapshot and log")]
    ViewFailed(StoreError),
}
