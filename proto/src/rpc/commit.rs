//! Commit requests, which make uploaded files visible.

use bincode::{Decode, Encode};

use crate::chunk::ChunkCommit;
use crate::ids::{FileId, PoolId, UploadId};
use crate::names::{BucketName, ObjectName};
pub use crate::resolved::Condition;
use crate::rpc::Ack;

/// Commits a file, or one part of a file with more than [`crate::chunk::MAX_CHUNKS_PER_COMMIT`] chunks.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum CommitRequest {
    /// A part of a large file. It is kept with the upload until the last part is committed.
    Part {
        /// Upload that the part belongs to.
        upload: UploadId,
        /// Pool that stores the chunks.
        pool: PoolId,
        /// Zero-based index of the part. Every part has exactly `MAX_CHUNKS_PER_COMMIT` of the file's chunks.
        part: u32,
        /// Bucket of the future object, if the file will have a name. The part counts towards that bucket's
        /// quota.
        bucket: Option<BucketName>,
        /// The part's chunks, followed by the manifest block that lists their ids.
        chunks: Vec<ChunkCommit>,
        /// Durability that each chunk must have.
        ack: Ack,
    },
    /// The last or only part, which makes the file visible.
    File {
        /// Upload that the file belongs to.
        upload: UploadId,
        /// Pool that stores the chunks.
        pool: PoolId,
        /// Id of the file.
        id: FileId,
        /// Size of the file in bytes.
        size: u64,
        /// Size in bytes of every chunk except the last.
        chunk_size: u32,
        /// Object name to point at the file, if any.
        object: Option<(BucketName, ObjectName)>,
        /// Precondition that the object must meet.
        condition: Condition,
        /// Number of parts committed earlier.
        parts: u32,
        /// The remaining chunks, followed by the manifest's root block if the file has one.
        chunks: Vec<ChunkCommit>,
        /// Durability that each chunk must have.
        ack: Ack,
    },
}

/// The result of a commit.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CommitOutcome {
    /// Raft index of the commit.
    pub index: u64,
    /// Whether the file did not exist before. Always false for a part.
    pub new_file: bool,
    /// Number of repair tickets created for slots that had no receipt.
    pub tickets: u32,
}
