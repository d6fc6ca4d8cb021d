//! Errors from opening a disk, and RPC errors for writes that a disk rejects.

use std::time::Duration;

use wmall_journal::{AppendError, IoFault, OpenError};
use wmall_kv::StoreError;
use wmall_proto::{ErrorCode, RpcError};
use wmall_runtime::FolderError;

use super::superblock::FormatError;

/// Reason why a disk could not be opened.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // Each variant wraps the error of the component it names.
pub enum DiskError {
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Format(#[from] FormatError),
    #[error(
        "cannot open the disk's journal; nothing was changed. Restore the disk, or wipe it and let the \
         cluster backfill it"
    )]
    Journal(#[from] OpenError),
    #[error("cannot access the disk's directory")]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Index(#[from] StoreError),
}

impl DiskError {
    /// Returns whether the process ran out of file descriptors, memory or threads, in which case the disk is
    /// not at fault.
    pub(crate) fn is_resource_exhaustion(&self) -> bool {
        let error = match self {
            Self::Folder(FolderError::Io { source, .. })
            | Self::Format(FormatError::Io { source, .. }) => source,
            Self::Journal(OpenError::Io(source)) | Self::Io(source) => source,
            _ => return false,
        };
        IoFault::of(error) == IoFault::Process
    }
}

/// Builds the `Busy` error for a process that has run out of resources. The disk is not at fault.
pub(crate) fn out_of_resources_error(error: &std::io::Error) -> RpcError {
    RpcError::new(
        ErrorCode::Busy,
        format!("the node has run out of file descriptors or memory: {error}"),
    )
    .hint("raise the open file limit, or add memory")
}

pub(super) fn append_error_to_rpc_error(name: &str, error: &AppendError) -> RpcError {
    match error {
        AppendError::Fenced(why) => disk_failed_error(name, why),
        AppendError::Full => disk_full_error(name),
        AppendError::Busy => RpcError::new(
            ErrorCode::Busy,
            format!("the write queue of disk {name} is full"),
        ),
        AppendError::Closed => RpcError::new(ErrorCode::ShuttingDown, "the data node is stopping"),
        AppendError::TooLarge(_) => RpcError::new(ErrorCode::OutOfBounds, error.to_string()),
    }
}

pub(super) fn disk_failed_error(name: &str, why: &str) -> RpcError {
    RpcError::new(
        ErrorCode::DiskFailed,
        format!("disk {name} has failed and rejects writes: {why}"),
    )
    .hint("replace the disk, or restart the node to have it checked")
}

pub(super) fn disk_stalled_error(name: &str, since: Duration) -> RpcError {
    let reason = format!(
        "a write to disk {name} has been stalled for {} s",
        since.as_secs()
    );
    RpcError::new(ErrorCode::DiskStalled, reason)
        .hint("check the disk with `smartctl -a`, and check the kernel log")
}

pub(super) fn disk_full_error(name: &str) -> RpcError {
    RpcError::new(ErrorCode::DiskFull, format!("disk {name} is full")).hint("add disks or nodes")
}
