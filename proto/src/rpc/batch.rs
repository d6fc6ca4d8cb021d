//! Batches: calls that carry many small operations in one message. They need feature level
//! [`BATCHES`](crate::release::BATCHES).
//!
//! A batch is not a transaction. Each item is checked and executed like the corresponding single call, and has
//! its own result. The items run in no particular order.

use bincode::{Decode, Encode};

use super::{CommitOutcome, CommitRequest, MetadataRequest, NameCommand, Response};
use crate::file::{FilePage, ObjectRecord};
use crate::{ChunkId, ErrorCode, PoolId, RequestId, RpcError};

/// Maximum number of items in a batch for a metadata node.
pub const MAX_METADATA_ITEMS: usize = 128;
/// Maximum number of chunks in one commit of a batch.
pub const MAX_COMMIT_CHUNKS: usize = 8;
/// Maximum number of chunk ids that a [`ResolvedObject`] contains.
pub const MAX_RESOLVED_CHUNKS: usize = 64;
/// Maximum number of items in a batch for a data node.
pub const MAX_DATA_ITEMS: usize = 64;
/// Maximum length of one piece in a batch, in bytes.
pub const MAX_PIECE_BYTES: usize = 128 << 10;
/// Maximum total length of the pieces in a batch, in bytes.
pub const MAX_DATA_BYTES: usize = 1 << 20;

/// Checks one of the limits above. `what` names the unit, in the plural.
///
/// # Errors
///
/// Fails with [`ErrorCode::OutOfBounds`] if `found` exceeds `limit`.
pub fn check_limit(what: &str, found: usize, limit: usize) -> Result<(), RpcError> {
    if found <= limit {
        return Ok(());
    }
    let reason = format!("a batch allows at most {limit} {what}, but this one has {found}");
    Err(RpcError::new(ErrorCode::OutOfBounds, reason).hint("send smaller batches, or single calls"))
}

/// An item of [`MetadataRequest::WriteBatch`]. It may be retried in another batch or as a single call, with the
/// same request id.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Write {
    /// Equivalent to [`MetadataRequest::Commit`].
    Commit(RequestId, CommitRequest),
    /// Equivalent to [`MetadataRequest::Name`].
    Name(RequestId, NameCommand),
}

impl Write {
    /// Converts a single call into a batch item. Returns `None` for other calls and for large writes.
    pub fn of(request: &MetadataRequest) -> Option<Self> {
        match request {
            MetadataRequest::Commit { request, commit: commit @ CommitRequest::File { chunks, .. } } => {
                (chunks.len() <= MAX_COMMIT_CHUNKS).then(|| Self::Commit(*request, commit.clone()))
            }
            MetadataRequest::Name { command: NameCommand::Purge { .. }, .. } => None,
            MetadataRequest::Name { request, command } => Some(Self::Name(*request, command.clone())),
            _ => None,
        }
    }

    /// Converts the item into the equivalent single call.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorCode::OutOfBounds`] if the write is too large for a batch.
    pub fn into_request(self) -> Result<MetadataRequest, RpcError> {
        match self {
            Self::Commit(request, commit) => {
                let (CommitRequest::Part { chunks, .. } | CommitRequest::File { chunks, .. }) = &commit;
                check_limit("chunks per commit", chunks.len(), MAX_COMMIT_CHUNKS)?;
                Ok(MetadataRequest::Commit { request, commit })
            }
            Self::Name(request, command) => Ok(MetadataRequest::Name { request, command }),
        }
    }
}

/// The result of a successful [`Write`]. It is not a nested [`Response`], so that decoding cannot recurse.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Written {
    /// See [`Response::Committed`].
    Committed(CommitOutcome),
    /// See [`Response::NeedChunks`].
    NeedChunks(Vec<ChunkId>),
    /// See [`Response::Done`].
    Done,
}

impl TryFrom<Response> for Written {
    type Error = RpcError;

    fn try_from(response: Response) -> Result<Self, RpcError> {
        match response {
            Response::Committed(outcome) => Ok(Self::Committed(outcome)),
            Response::NeedChunks(chunks) => Ok(Self::NeedChunks(chunks)),
            Response::Done => Ok(Self::Done),
            _ => Err(RpcError::new(ErrorCode::BadRequest, "the request id was used for a different call")),
        }
    }
}

impl From<Written> for Response {
    fn from(written: Written) -> Self {
        match written {
            Written::Committed(outcome) => Self::Committed(outcome),
            Written::NeedChunks(chunks) => Self::NeedChunks(chunks),
            Written::Done => Self::Done,
        }
    }
}

/// An object that [`MetadataRequest::Resolve`] found.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ResolvedObject {
    /// Metadata record of the object.
    pub record: ObjectRecord,
    /// The bucket's pool, which stores the object's chunks.
    pub pool: PoolId,
    /// The object's file, with up to [`MAX_RESOLVED_CHUNKS`] of its chunk ids.
    pub file: FilePage,
}
