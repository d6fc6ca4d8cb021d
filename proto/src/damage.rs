//! Messages about damaged data and stalled transfers. Internal and unstable.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::chunk::PieceDigest;
use crate::grade::Grade;
use crate::{BucketName, DiskId, FileId, NodeName, ObjectName};

/// What the leader found when it read the pieces of a chunk.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Verdict {
    /// The pieces yield the chunk. In a coded pool, these are the digests of its right shards.
    Readable(Vec<PieceDigest>),
    /// Every disk responded, and the pieces do not yield the chunk.
    Lost,
    /// The chunk could not be read, but a disk that did not respond may have what is missing.
    Inconclusive,
}

/// The object or unnamed file whose loss an operator accepts.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum LossTarget {
    Object(BucketName, ObjectName),
    File(FileId),
}

impl fmt::Display for LossTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object(bucket, name) => write!(f, "{bucket}/{name}"),
            Self::File(id) => id.fmt(f),
        }
    }
}

/// What keeps a file in the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FileUse {
    /// A current object.
    Object,
    /// A noncurrent version, or a removed object that could still be restored.
    Version,
    /// A part of an unfinished multipart upload.
    Part,
    /// A file that was uploaded without a name.
    File,
}

impl FileUse {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Object => "object",
            Self::Version => "version",
            Self::Part => "part",
            Self::File => "file",
        }
    }
}

/// An object, version, part or unnamed file that has a chunk of the grade `danger` or worse.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EndangeredObject {
    /// The worst grade of its chunks.
    pub grade: Grade,
    pub kind: FileUse,
    /// Null for a file without a name.
    pub bucket: Option<BucketName>,
    /// Null for a file without a name.
    pub name: Option<ObjectName>,
    /// The CID of the content.
    pub file: FileId,
    /// The stored size in bytes.
    pub size: u64,
}

/// The transfers of a data node that do not advance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct StallReport {
    /// The milliseconds for which each disk has tried in vain to fetch pieces that other disks have.
    pub backfills: Vec<(DiskId, u64)>,
    /// The callers whose TCP connections to the node stall, although QUIC works.
    pub tcp_callers: Vec<NodeName>,
}

/// Maximum number of callers in a [`StallReport`].
pub const MAX_STALLED_CALLERS: usize = 32;

/// The codes of the warnings about stalled backfill and stalled TCP connections.
pub const STALL_CODES: [&str; 2] = ["BACKFILL_STALLED", "TCP_STALLED"];
