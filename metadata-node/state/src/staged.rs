//! The stored summary of one part of a large file.

use bincode::{Decode, Encode};
use wmall_manifest::PartSum;
use wmall_proto::chunk::MAX_CHUNKS_PER_COMMIT;
use wmall_proto::{BucketName, ChunkId};

/// Summary of a committed part of a large file. It is kept until the whole file is committed, or
/// until the upload fence passes the upload, after which the upload can no longer commit.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StagedPart {
    /// Number of the chunk list that holds the part's chunks and manifest block.
    pub(crate) list: u64,
    /// Bucket whose quota the part is charged to, with its `made_at` value to tell it from a recreated
    /// bucket.
    pub(crate) bucket: Option<(BucketName, u64)>,
    /// Size of each chunk in bytes.
    pub(crate) chunk_size: u32,
    pub(crate) root: [u8; 32],
    pub(crate) block: ChunkId,
    /// The value of `Counters::rows_from` when the part was committed. A different current value
    /// means that the part belongs to an earlier incarnation of the metadata, such as one before a
    /// restore.
    pub(crate) rows_from: u64,
}

impl StagedPart {
    /// Gives the part a `made_at` that no bucket has, so that it counts towards no quota.
    pub(crate) fn exempt_from_quota(&mut self) {
        if let Some((_, made_at)) = &mut self.bucket {
            *made_at = u64::MAX;
        }
    }

    /// Returns the total size of the part's chunks in bytes.
    pub(crate) fn total_chunk_bytes(&self) -> u64 {
        u64::from(self.chunk_size) * MAX_CHUNKS_PER_COMMIT as u64
    }

    pub(crate) fn manifest_summary(&self) -> PartSum {
        PartSum {
            root: self.root,
            block: self.block,
        }
    }
}
