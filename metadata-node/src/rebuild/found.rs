//! The answers of the data nodes, and the result of a rebuild.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_kv::StoreError;
use wmall_manifest::may_be_block;
use wmall_proto::rpc::HeldPiece;
use wmall_proto::{ChunkId, DiskId, NodeName, PoolId, RpcError, Topology};
use wmall_state::{Holders, Shards};
use wmall_transport::{BindError, IdentityError};

use super::agree::OtherMap;
use crate::raft::SnapshotError;

/// How long a data node may take to answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// Tries at a page of pieces.
pub(super) const TRIES: usize = 3;

/// Roots that can't be made files of, as far as they are named.
pub(super) const MAX_NAMED: usize = 100;

/// Chunks after which files are written.
pub(super) const BATCH: usize = 4096;

/// Why nothing was rebuilt.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // Each is the error of the part it names.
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
    Folder { path: String, source: std::io::Error },
    #[error("no reachable data node has a cluster map; specify more data nodes with --data. Last error: {0}")]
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

/// The finds.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct Rebuilt {
    /// Version of the map that it goes by.
    pub map_version: u64,
    /// Data nodes that have this map.
    pub map_of: Vec<NodeName>,
    /// Data nodes that have another one: an older one if they were off when it changed.
    pub other_maps: Vec<OtherMap>,
    /// Data nodes that told what they hold.
    pub nodes: Vec<NodeName>,
    /// Data nodes that the map names and that did not.
    pub silent: Vec<NodeName>,
    /// Pieces on their disks.
    pub pieces: u64,
    /// Files of several chunks, and others with a manifest.
    pub files_by_manifest: u64,
    /// Files of one chunk.
    pub files_by_chunk: u64,
    /// Of these, the ones that no data node knows to be committed: put at the very end, or never.
    pub uncertain: u64,
    /// Chunks of files with a manifest that may have been files of one chunk too: found by their id, and held
    /// by nothing but those files.
    pub derived: u64,
    /// Chunks of which no piece was found.
    pub chunks_without_piece: u64,
    /// Pieces of pools that the map does not know; left alone.
    pub unknown_pool: u64,
    /// Blocks of manifests from which no file could be made: other blocks or chunks are missing and not known
    /// to be committed, or they could not be read. At most a hundred are named.
    pub incomplete: Vec<ChunkId>,
}

/// Everything that the data nodes hold.
#[derive(Default)]
pub(super) struct Found {
    pub(super) holders: Holders,
    pub(super) lengths: HashMap<(PoolId, ChunkId), u32>,
    pub(super) committed: BTreeSet<(PoolId, ChunkId)>,
    pub(super) blocks: BTreeSet<(PoolId, ChunkId)>,
    /// Of pieces that are shards: what they hash to, and where they are.
    pub(super) shards: Shards,
    pub(super) shard_holders: HashMap<(PoolId, ChunkId), Vec<(u8, DiskId)>>,
    /// Chunks that may be blocks and whose first shard, which would tell, has not been seen.
    pub(super) unreported: BTreeSet<(PoolId, ChunkId)>,
}

impl Found {
    pub(super) fn take(&mut self, map: &Topology, disk: DiskId, piece: &HeldPiece) {
        let key = (piece.key.pool, piece.key.chunk);
        match piece.shard {
            None => self.holders.entry(key).or_default().push(disk),
            Some(shard) => {
                // One that was put for another slot than its disk has now is of use to readers only.
                let row = map.row_of(key.0, &key.1).map(|(_, row)| row);
                if row.and_then(|row| row.slot_of(disk)) == Some(piece.slot) {
                    self.holders.entry(key).or_default().push(disk);
                }
                self.shards.entry(key).or_default().push((piece.slot, shard.digest));
                let holders = self.shard_holders.entry(key).or_default();
                if piece.slot == 0 {
                    self.unreported.remove(&key);
                } else if may_be_block(shard.chunk_length) && holders.iter().all(|(slot, _)| *slot != 0) {
                    self.unreported.insert(key);
                }
                holders.push((piece.slot, disk));
            }
        }
        self.lengths.insert(key, piece.shard.map_or(piece.length, |s| s.chunk_length));
        if piece.committed {
            self.committed.insert(key);
        }
        if piece.block {
            self.blocks.insert(key);
        }
    }
}
