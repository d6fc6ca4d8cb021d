//! Records of files and objects, as served by the metadata nodes.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{ChunkId, FileId, PoolId};
use crate::names::ObjectName;

/// A committed file: the values that its id is computed from, and where it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct FileRecord {
    /// Size of the file in bytes.
    pub size: u64,
    /// Size in bytes of every chunk except the last.
    pub chunk_size: u32,
    /// Root of the Merkle tree over the file's chunk ids.
    pub merkle_root: [u8; 32],
    /// Pools that store the file's chunks.
    pub pools: Vec<PoolId>,
    /// Number of objects that point to the file, including noncurrent versions in the trash.
    pub references: u64,
    /// Pin state. A file that is uploaded without a name is pinned until it is removed by its id.
    pub pin: Pin,
    /// When the file was first committed, in milliseconds since the Unix epoch.
    pub created_ms: u64,
}

impl FileRecord {
    /// Returns the number of chunks in the file.
    pub fn chunk_count(&self) -> u64 {
        self.size.div_ceil(u64::from(self.chunk_size.max(1)))
    }
}

/// A file's record with a page of its chunk ids.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FilePage {
    /// Id of the file.
    pub id: FileId,
    /// Metadata record of the file.
    pub record: FileRecord,
    /// Index of the first chunk in this page.
    pub first: u64,
    /// Chunk ids starting at `first`, up to the page size.
    pub chunks: Vec<ChunkId>,
}

/// An object: a name that points to a file.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct ObjectRecord {
    /// Id of the file that the object points to.
    pub file: FileId,
    /// Size of the file in bytes.
    pub size: u64,
    /// When the object was last written, in milliseconds since the Unix epoch.
    pub modified_ms: u64,
}

/// Pin state of a file. A pin keeps a file that has no name from being deleted.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Pin {
    /// The file is not pinned.
    #[default]
    None,
    /// The file was uploaded without a name and is pinned.
    Held,
    /// The file was unpinned and can be restored until this time, in milliseconds since the Unix epoch.
    Until(u64),
}

/// A noncurrent version of an object that was removed or overwritten. It can be restored during a grace
/// period.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct TrashRecord {
    /// The object as it was. It still holds a reference to its file.
    pub object: ObjectRecord,
    /// When the object was removed or overwritten, in milliseconds since the Unix epoch.
    pub removed_ms: u64,
    /// When the grace period expires, in milliseconds since the Unix epoch.
    pub due_ms: u64,
}

/// An entry in a listing of noncurrent versions (the trash).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct TrashEntry {
    /// Name of the object.
    pub name: ObjectName,
    /// Version number: the Raft index at which the object was removed or overwritten.
    pub version: u64,
    /// The noncurrent version.
    #[serde(flatten)]
    pub record: TrashRecord,
}

/// An entry in a listing of objects.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct ObjectEntry {
    /// Name of the object within its bucket.
    pub name: ObjectName,
    /// File, size and modification time of the object.
    #[serde(flatten)]
    pub record: ObjectRecord,
}

/// An entry in a listing by delimiter.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum ListEntry {
    /// An object whose name has no delimiter after the listed prefix.
    Object(ObjectEntry),
    /// All objects that share a common prefix, like a subdirectory.
    Prefix {
        /// The common prefix, which ends with the delimiter.
        prefix: ObjectName,
    },
}

impl ListEntry {
    /// Returns the entry for an object: its common prefix if it has one, and otherwise the object itself.
    pub fn of(object: ObjectEntry, prefix: &str, delimiter: &str) -> Self {
        let common =
            common_prefix(object.name.as_str(), prefix, delimiter).and_then(|p| p.parse().ok());
        common.map_or(Self::Object(object), |prefix| Self::Prefix { prefix })
    }

    /// Returns the object's name or the common prefix. Pass it as the cursor to continue a listing.
    pub fn name(&self) -> &ObjectName {
        match self {
            Self::Object(object) => &object.name,
            Self::Prefix { prefix } => prefix,
        }
    }
}

/// Returns `name` up to and including the first `delimiter` after `prefix`, if there is one.
pub fn common_prefix<'a>(name: &'a str, prefix: &str, delimiter: &str) -> Option<&'a str> {
    let at = name.strip_prefix(prefix)?.find(delimiter)?;
    Some(&name[..prefix.len() + at + delimiter.len()])
}
