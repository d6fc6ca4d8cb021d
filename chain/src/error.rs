//! Why a validator does not run, or stopped.

use std::net::SocketAddr;

use wmall_chain_api::{FileError, GenesisError};
use wmall_journal::OpenError;
use wmall_kv::StoreError;
use wmall_ledger::StateError;
use wmall_rbft::ConfigError;
use wmall_runtime::FolderError;
use wmall_runtime::metrics::MetricsError;
use wmall_runtime::ops::OpsError;

/// The reason.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The key or the born-record.
    #[error(transparent)]
    File(#[from] FileError),
    /// The genesis.
    #[error(transparent)]
    Genesis(#[from] GenesisError),
    /// The metrics.
    #[error(transparent)]
    Metrics(#[from] MetricsError),
    /// The folder is in use, or can't be opened.
    #[error(transparent)]
    Folder(#[from] FolderError),
    /// A folder was not made, or belongs to another chain or key.
    #[error("{0}")]
    Folders(String),
    /// The socket by which an operator commands the process.
    #[error("cannot open the control socket in the data directory: {0}")]
    Control(std::io::Error),
    /// There is no snapshot, for this reason.
    #[error("{0}")]
    Snapshot(String),
    /// The validator cannot resume from the given block.
    #[error("cannot resume: {0}")]
    Resume(String),
    /// A log can't be opened.
    #[error("cannot open the `{log}` log: {source}")]
    Log {
        /// Its name.
        log: &'static str,
        /// The journal's error.
        source: OpenError,
    },
    /// A write to a log failed: nothing is promised any more.
    #[error("cannot write to the `{log}` log: {why}")]
    Write {
        /// Its name.
        log: &'static str,
        /// The journal's error.
        why: String,
    },
    /// The state can't be read or written.
    #[error(transparent)]
    View(#[from] StoreError),
    /// The state makes no sense.
    #[error(transparent)]
    State(#[from] StateError),
    /// Nothing can run by the chain's parameters.
    #[error(transparent)]
    Parameters(#[from] ConfigError),
    /// The socket for the other validators.
    #[error("cannot listen on UDP {address}: {why}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The system's error, or that of TLS.
        why: String,
    },
    /// The operations' endpoint.
    #[error(transparent)]
    Ops(#[from] OpsError),
    /// The interface for users.
    #[error("cannot listen on {address}: {source}")]
    Endpoint {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: std::io::Error,
    },
    /// The certificate, the key or the tokens by which users are let in.
    #[error("cannot load the files of `[rpc.access]`: {0}")]
    Access(String),
    /// The configuration names no store for the archive.
    #[error("this chain archives its blocks in a store, but the configuration does not set `archive`")]
    NoStore,
    /// The configuration names a store for nothing.
    #[error("the configuration sets `archive`, but this chain's genesis does not enable an archive")]
    NoArchive,
    /// The configuration of the store's client can't be used.
    #[error("cannot load the client configuration for the archive: {0}")]
    Archive(#[from] wmall_runtime::ConfigError),
    /// Another process signs with this key, or this one has forgotten a vote: two voices are worse than none.
    #[error("{0}")]
    TwoVoices(String),
    /// The store of the archive is at a feature level at which this release does not run.
    #[error("{}; {}", .0.reason, .0.hint)]
    OtherRelease(wmall_proto::RpcError),
    /// A part of the process has ended.
    #[error("{0} failed to start or stopped unexpectedly")]
    Ended(&'static str),
}

impl RunError {
    /// The next step for an operator, where it takes one.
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
            Self::Folders(_) => {
                Some("if this is a new validator, create its data directory with `wmall validator init`")
            }
            _ => None,
        }
    }
}
