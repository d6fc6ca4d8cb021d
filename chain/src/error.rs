//! Errors that keep a validator from starting, or stop it.

use std::net::SocketAddr;

use wmall_chain_api::{FileError, GenesisError};
use wmall_journal::OpenError;
use wmall_kv::StoreError;
use wmall_ledger::StateError;
use wmall_rbft::ConfigError;
use wmall_runtime::FolderError;
use wmall_runtime::metrics::MetricsError;
use wmall_runtime::ops::OpsError;

/// Why a validator failed to start or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The key file could not be loaded.
    #[error(transparent)]
    File(#[from] FileError),
    /// The genesis could not be loaded, or is invalid.
    #[error(transparent)]
    Genesis(#[from] GenesisError),
    /// The metrics could not be registered.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
    /// The data directory is locked by another process, or cannot be opened.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// The data directory is not initialised, belongs to another chain or key, or has unusable contents.
    #[error("{0}")]
    Folders(String),
    /// The control socket for operators' commands could not be opened.
    #[error("cannot open the control socket in the data directory: {0}")]
    Control(std::io::Error),
    /// A requested snapshot could not be taken.
    #[error("{0}")]
    Snapshot(String),
    /// The validator cannot resume from the given block.
    #[error("cannot resume: {0}")]
    Resume(String),
    /// A log could not be opened.
    #[error("cannot open the `{log}` log: {source}")]
    Log {
        /// Name of the log: `votes`, `batches` or `blocks`.
        log: &'static str,
        /// The journal's error.
        source: OpenError,
    },
    /// A write to a log failed. The validator stops, because it can no longer make its votes or blocks
    /// durable.
    #[error("cannot write to the `{log}` log: {why}")]
    Write {
        /// Name of the log: `votes`, `batches` or `blocks`.
        log: &'static str,
        /// The journal's error.
        why: String,
    },
    /// The state database could not be read or written.
    #[error(transparent)]
    View(#[from] StoreError),
    /// The state is unreadable or inconsistent.
    #[error(transparent)]
    State(#[from] StateError),
    /// The chain's parameters are not a valid consensus configuration.
    #[error(transparent)]
    Parameters(#[from] ConfigError),
    /// The UDP socket for peer connections could not be bound.
    #[error("cannot listen on UDP {address}: {why}")]
    Listen {
        /// The configured `listen` address.
        address: SocketAddr,
        /// The operating system's or the TLS library's error.
        why: String,
    },
    /// The operations endpoint could not be started.
    #[error(transparent)]
    Ops(#[from] OpsError),
    /// The RPC server's TCP socket could not be bound.
    #[error("cannot listen on {address}: {source}")]
    Endpoint {
        /// The configured `rpc.listen` address.
        address: SocketAddr,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// The certificate, key or token file of `[rpc.access]` could not be loaded.
    #[error("cannot load the files of `[rpc.access]`: {0}")]
    Access(String),
    /// The chain has an archive, but the configuration does not set `archive`.
    #[error(
        "this chain archives its blocks in a store, but the configuration does not set `archive`"
    )]
    NoStore,
    /// The configuration sets `archive`, but the chain has no archive.
    #[error(
        "the configuration sets `archive`, but this chain's genesis does not enable an archive"
    )]
    NoArchive,
    /// The client configuration for the archive's store is unusable.
    #[error("cannot load the client configuration for the archive: {0}")]
    Archive(#[from] wmall_runtime::ConfigError),
    /// Another process signs with this key, or peers hold a vote by this key that the local vote log lacks. The
    /// validator stops to avoid voting twice.
    #[error("{0}")]
    TwoVoices(String),
    /// The archive's store is at a feature level that this release does not support.
    #[error("{}; {}", .0.reason, .0.hint)]
    OtherRelease(wmall_proto::RpcError),
    /// A thread or task of the validator failed to start or stopped unexpectedly.
    #[error("{0} failed to start or stopped unexpectedly")]
    Ended(&'static str),
}

impl RunError {
    /// Returns advice for the operator, if there is any for this error.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Self::TwoVoices(_) => Some(
                "stop the other process, or run `wmall validator init --rejoin` here; the validator then \
                 does not vote until a new epoch has voided its old votes",
            ),
            Self::Write { .. } => Some(
                "check the disk and its free space, then restart the validator; every vote that it has \
                 sent is safe in its logs",
            ),
            Self::NoStore => Some(
                "ask an operator of the store for a token (`wmall node token create --role validator`), \
                 run `wmall user init --join TOKEN --dir store`, and set `archive` to store/client.toml",
            ),
            Self::Resume(_) => Some(
                "start all validators, wait until `wmall chain status` shows the same final height for each, stop \
                 them, and pass that height; see CHAIN_STOPPED and CHAIN_FORKED in docs/runbook.md",
            ),
            Self::Folder(FolderError::Locked(_)) => Some("stop the running validator first"),
            Self::Folders(_) => Some(
                "if this is a new validator, create its data directory with `wmall validator init`",
            ),
            _ => None,
        }
    }
}
