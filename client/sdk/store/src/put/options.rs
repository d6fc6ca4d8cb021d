//! The options and the result of an upload.

use schemars::JsonSchema;
use std::sync::Arc;

use wmall_proto::rpc::{Ack, Condition};
use wmall_proto::{BucketName, FileId, ObjectName, PoolName, Scheme};

use crate::error::ClientError;
use crate::store::Progress;

/// Options for [`Client::put`](crate::Client::put) and [`Client::put_seekable`](crate::Client::put_seekable).
#[derive(Clone, Default)]
pub struct PutOptions {
    /// Chunk size in bytes, from 64 KiB to 16 MiB. Defaults to 4 MiB.
    pub chunk_size: Option<u32>,
    /// How many disks must store each chunk before the upload succeeds. Defaults to a quorum.
    pub ack: Ack,
    /// Pool to store the file in. If neither this nor `scheme` is set, the bucket's pool is used, or the
    /// oldest pool for a file without a name.
    pub pool: Option<PoolName>,
    /// Selects the pool by its redundancy scheme. Unless `pool` is also set, exactly one pool must have this
    /// scheme.
    pub scheme: Option<Scheme>,
    /// Bucket and object name for the file. Without a name, the file is pinned until
    /// [`Client::unpin`](crate::Client::unpin) releases it.
    pub object: Option<(BucketName, ObjectName)>,
    /// Condition that the object name must meet at commit, for example that it is unused.
    pub condition: Condition,
    /// Called with the total number of durable bytes after each chunk.
    pub progress: Option<Progress>,
    /// Called with the file's id and size before the commit that makes the file visible. An error aborts the
    /// upload, and the file does not become visible. May be called twice if the upload restarts.
    pub before_commit: Option<BeforeCommit>,
}

/// See [`PutOptions::before_commit`].
pub type BeforeCommit = Arc<dyn Fn(FileId, u64) -> Result<(), ClientError> + Send + Sync>;

/// The result of an upload.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, JsonSchema)]
pub struct PutSummary {
    /// Id of the file, derived from its content and chunk size.
    pub id: FileId,
    /// Size of the file in bytes.
    pub size: u64,
    /// Number of chunks in the file.
    pub chunks: u64,
    /// Number of chunks that were not sent because the cluster already stored them.
    pub known_chunks: u64,
    /// Whether the file was new to the cluster.
    pub new: bool,
    /// Number of pieces (replicas or shards) not yet stored at commit. The cluster repairs them in the
    /// background.
    pub tickets: u32,
}
