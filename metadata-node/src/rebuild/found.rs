//! The limits, the report and the errors of a rebuild.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_kv::StoreError;
use wmall_proto::{ChunkId, NodeName, RpcError};
use wmall_transport::{BindError, IdentityError};

use super::agree::OtherMap;
use crate::raft::SnapshotError;

/// Timeout for a request to a data node.
pub(super) const DATA_NODE_TIMEOUT: Duration = Duration::from_secs(20);

/// Number of attempts to fetch one page of a piece list.
pub(super) const MAX_PIECE_LIST_ATTEMPTS: usize = 3;

/// Maximum number of incomplete manifests listed in the report.
pub(super) const MAX_INCOMPLETE_MANIFESTS_REPORTED: usize = 100;

/// Number of chunks after which a batch of files is written to the state.
pub(super) const CHUNKS_PER_WRITE_BATCH: usize = 4096;

/// An error from rebuilding the metadata.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // The error messages document the variants.
pub enum RebuildError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Bind(#[from] BindError),
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("cannot use {path}")]
    Folder {
        path: String,
        source: std::io::Error,
    },
    #[error(
        "no reachable data node has a cluster map; specify more data nodes with --data. Last error: {0}"
    )]
    NoMap(RpcError),
    #[error(
        "cannot list the pieces on {nodes} (last error: {last}); start these nodes, or give their current \
         addresses with --data. Use --without-silent to continue without them, omitting the files that \
         only they can identify"
    )]
    Silent { nodes: String, last: RpcError },
    #[error(
        "no two data nodes have the same cluster map ({0}); start more data nodes, specify them with \
         --data, or choose one node's map with --map-of NODE"
    )]
    NoAgreement(String),
    #[error(
        "{0} did not return its cluster map; give its current address with --data, or choose another \
         node's map"
    )]
    NoChoice(NodeName),
    #[error("the rebuilt metadata failed the consistency check: {0}")]
    Inconsistent(String),
}

/// Report of a metadata rebuild.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct Rebuilt {
    /// Version of the cluster map that the rebuild used.
    pub map_version: u64,
    /// Data nodes that have this cluster map.
    pub map_of: Vec<NodeName>,
    /// Data nodes that have a different cluster map, such as an older one if they were down when it changed.
    pub other_maps: Vec<OtherMap>,
    /// Data nodes whose pieces were listed.
    pub nodes: Vec<NodeName>,
    /// Data nodes in the cluster map whose pieces could not be listed.
    pub silent: Vec<NodeName>,
    /// Number of pieces found on the data nodes' disks.
    pub pieces: u64,
    /// Number of files recovered from a manifest. This includes all multi-chunk files.
    pub files_by_manifest: u64,
    /// Number of single-chunk files recovered without a manifest.
    pub files_by_chunk: u64,
    /// Number of recovered single-chunk files that no data node knows to be committed. Such a file
    /// was either committed just before the metadata was lost, or never committed.
    pub uncertain: u64,
    /// Number of chunks of recovered files that may also have been uploaded as single-chunk files. They can
    /// be read by file id, but are kept only as long as the files that contain them.
    pub derived: u64,
    /// Number of chunks of recovered files for which too few pieces were found to read them.
    pub chunks_without_piece: u64,
    /// Number of chunks in pools that are not in the cluster map. They are ignored.
    pub unknown_pool: u64,
    /// Manifest blocks from which no file could be recovered, because they were unreadable, other blocks are
    /// missing, or chunks are missing and the file is not known to be committed. At most 100 are listed.
    pub incomplete: Vec<ChunkId>,
}
