//! Recognises an unchanged file by its attributes, without reading it.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

use bincode::{Decode, Encode};
use wmall_proto::codec;

pub(super) type Digest = [u8; 16];

pub(super) fn digest(value: &impl Encode) -> Digest {
    let mut digest = Digest::default();
    let mut hasher = blake3::Hasher::new();
    hasher.update(&codec::encode(value));
    hasher.finalize_xof().fill(&mut digest);
    digest
}

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(super) struct Stamp {
    /// Covers the inode, the size, and the times of creation and modification. It leaves out the device, which differs
    /// for each mount of a file system snapshot.
    pub(super) identity: Digest,
    /// The change time reveals a write whose modification time was set back. It is `None` for a file with several hard
    /// links, because each RocksDB checkpoint links every table, and so changes that time.
    changed: Option<i64>,
}

impl Stamp {
    pub(super) fn of(metadata: &Metadata) -> Self {
        let created = metadata.created().ok();
        let created = created.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let modified = (metadata.mtime(), metadata.mtime_nsec());
        let changed = metadata.ctime().wrapping_shl(30) | metadata.ctime_nsec();

        Self {
            identity: digest(&(metadata.ino(), metadata.len(), created, modified)),
            changed: (metadata.nlink() == 1).then_some(changed),
        }
    }

    pub(super) fn matches(self, other: Self) -> bool {
        let changes = self.changed.zip(other.changed);
        self.identity == other.identity && changes.is_none_or(|(own, other)| own == other)
    }
}

/// The attributes of a regular file.
#[derive(Debug, Clone, Copy)]
pub(super) struct LocalFile {
    pub(super) stamp: Stamp,
    pub(super) size: u64,
    pub(super) allocated_bytes: u64,
    pub(super) is_executable: bool,
    /// Whether the file has another hard link, which may lie outside the directory.
    pub(super) is_linked: bool,
}

impl LocalFile {
    pub(super) fn of(metadata: &Metadata) -> Self {
        Self {
            stamp: Stamp::of(metadata),
            size: metadata.len(),
            allocated_bytes: metadata.blocks() * 512,
            is_executable: metadata.mode() & 0o100 != 0,
            is_linked: metadata.nlink() > 1,
        }
    }
}
