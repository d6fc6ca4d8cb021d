//! Messages about the sizes of disks and buckets. Internal and unstable.

use bincode::{Decode, Encode};

use crate::{BucketName, NodeName, ObjectName, UploadId};

/// The weight that a data node reports for a disk whose configuration sets none.
pub const DEFAULT_WEIGHT: u32 = 100;

/// Identifies a mounted file system among those of all machines.
pub type FileSystemId = [u8; 16];

/// What a data node's configuration leaves open about a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct DiskSizing {
    /// Whether the configuration sets the weight. Otherwise the weight follows the disk's size.
    pub has_weight: bool,
    /// The disk's file system, unless the configuration limits the disk's size.
    pub file_system: Option<FileSystemId>,
}

/// A change to the disks of a running data node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum DiskChange {
    /// Opens a formatted disk. The value is the disk's table of the configuration, as JSON.
    Attach(String),
    /// Closes a disk, so that its file system can be unmounted.
    Detach(NodeName),
}

/// Asks whether a bucket's quota has room for an upload.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QuotaCheck {
    pub bucket: BucketName,
    pub name: ObjectName,
    /// The multipart upload and the part number, if the upload is a part.
    pub part: Option<(UploadId, u32)>,
    /// The size of the upload, or a lower bound of it.
    pub bytes: u64,
}
