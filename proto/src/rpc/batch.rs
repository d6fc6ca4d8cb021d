//! Batches: calls that carry many small operations in one message. They need feature level
//! [`BATCHES`](crate::release::BATCHES).
//!
//! A batch is not a transaction. Each item is checked and executed like the corresponding single call, and has
//! its own result. The items run in no particular order.

use bincode::{Decode, Encode};

use super::{CommitOutcome, CommitRequest, NameCommand};
use crate::attributes::{Attributes, Purpose};
use crate::versions::{Properties, VersionOutcome};
use crate::{ChunkId, ErrorCode, RequestId, RpcError};

pub use crate::resolved::ResolvedObject;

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

/// An item of [`WriteBatch`](super::MetadataRequest::WriteBatch). It may be retried in another batch or as a
/// single call, with the same request id.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Write {
    /// Equivalent to [`MetadataRequest::Commit`](super::MetadataRequest::Commit).
    Commit(RequestId, CommitRequest),
    /// Equivalent to [`MetadataRequest::Name`](super::MetadataRequest::Name).
    Name(RequestId, NameCommand),
    /// Equivalent to [`MetadataRequest::Store`](super::MetadataRequest::Store).
    Store(RequestId, CommitRequest, (Purpose, Attributes)),
    /// Equivalent to [`MetadataRequest::StoreVersion`](super::MetadataRequest::StoreVersion).
    StoreVersion(
        RequestId,
        CommitRequest,
        (Purpose, Attributes),
        Box<Properties>,
    ),
}

/// The result of a successful [`Write`]. It is not a nested `Response`, so that decoding cannot recurse.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Written {
    /// See [`Response::Committed`](super::Response::Committed).
    Committed(CommitOutcome),
    /// See [`Response::NeedChunks`](super::Response::NeedChunks).
    NeedChunks(Vec<ChunkId>),
    /// See [`Response::Done`](super::Response::Done).
    Done,
    /// See [`Response::Version`](super::Response::Version).
    Version(Option<CommitOutcome>, VersionOutcome),
}
