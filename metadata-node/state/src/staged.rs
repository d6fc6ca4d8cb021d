//! The stored summary of one part of a large file.

use bincode::{Decode, Encode};
use wmall_manifest::PartSum;
use wmall_proto::chunk::MAX_CHUNKS_PER_COMMIT;
use wmall_proto::{BucketName, ChunkId};

/// Summary of a committed part, kept until its file is committed or its upload is fenced.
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
    /// `Counters::rows_from` when the part was committed. Identifies the metadata incarnation.
    pub(crate) rows_from: u64,
}

impl StagedPart {
    /// Returns the total size of the part's chunks in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        u64::from(self.chunk_size) * MAX_CHUNKS_PER_COMMIT as u64
    }

    pub(crate) fn manifest_summary(&self) -> PartSum {
        PartSum {
            root: self.root,
            block: self.block,
        }
    }
}
