//! Reads local files: computes their CIDs, and detects a file that changes while it is read.

use std::fs::{File, Metadata};
use std::io::{self, Read, Seek};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::fs::OFlags;
use wmall_client_store::{SealKeys, sealed_size};
use wmall_manifest::Manifest;
use wmall_proto::{ChunkId, FileId};

/// How long a file must stay unchanged before it is read. Longer than the granularity of file times, and than the
/// pauses between the writes of one update.
const MIN_UNCHANGED_TIME_BEFORE_READ: Duration = Duration::from_millis(500);
/// For this long after a change, a file may change again without getting new timestamps. Writes
/// through a memory map update the timestamps only once per writeback, and Linux starts a writeback
/// after 30 seconds.
const UNRELIABLE_TIMESTAMP_WINDOW: Duration = Duration::from_secs(60);
/// Bytes hashed at a time.
const BUFFER_BYTES: u64 = 256 << 10;

/// The attributes that change when a file is written. Unlike the modification time, the change time cannot be
/// set back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct FileStamp {
    pub(super) size: u64,
    inode: u64,
    changed: SystemTime,
}

impl FileStamp {
    pub(super) fn of(metadata: &Metadata) -> Self {
        let since_epoch =
            Duration::new(metadata.ctime().max(0) as u64, metadata.ctime_nsec() as u32);
        Self {
            size: metadata.len(),
            inode: metadata.ino(),
            changed: UNIX_EPOCH + since_epoch,
        }
    }

    /// Returns the time since the last change, or zero if that is in the future.
    pub(super) fn age(&self) -> Duration {
        self.changed.elapsed().unwrap_or_default()
    }

    /// Returns how much longer the file must stay unchanged before it is read.
    pub(super) fn time_to_settle(&self) -> Duration {
        MIN_UNCHANGED_TIME_BEFORE_READ.saturating_sub(self.age())
    }

    /// Returns whether the file changed so recently that a further write might not update its
    /// timestamps.
    pub(super) fn is_recent(&self) -> bool {
        self.age() < UNRELIABLE_TIMESTAMP_WINDOW
    }

    pub(super) fn still_describes(&self, file: &File) -> io::Result<bool> {
        Ok(Self::of(&file.metadata()?) == *self)
    }
}

/// Opens a regular file. Does not follow a symbolic link or block on a pipe that has replaced it.
pub(super) fn open_regular_file(path: &Path) -> io::Result<File> {
    let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits() as i32;
    let file = File::options().read(true).custom_flags(flags).open(path)?;
    if file.metadata()?.is_file() {
        Ok(file)
    } else {
        Err(io::Error::other("it is not a regular file"))
    }
}

/// Computes the CID of the file's first `size` bytes, sealed with `keys` if they are given, and
/// rewinds the file. Returns `None` if the file is shorter.
pub(super) fn file_cid(
    mut file: &File,
    size: u64,
    chunk_size: u32,
    keys: Option<SealKeys>,
) -> io::Result<Option<FileId>> {
    let cid = match keys {
        Some(keys) => stream_cid(keys.reader(file.take(size))?, sealed_size(size), chunk_size),
        None => stream_cid(file, size, chunk_size),
    };
    file.rewind().and(cid)
}

fn stream_cid(mut stored: impl Read, size: u64, chunk_size: u32) -> io::Result<Option<FileId>> {
    let mut chunks = Vec::new();
    let mut buffer = vec![0; size.min(BUFFER_BYTES) as usize];
    let mut left = size;

    while left > 0 {
        let mut hasher = blake3::Hasher::new();
        let mut in_chunk = left.min(chunk_size.into());
        left -= in_chunk;
        while in_chunk > 0 {
            let part = &mut buffer[..in_chunk.min(BUFFER_BYTES) as usize];
            match stored.read_exact(part) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
                read => read?,
            }
            hasher.update(part);
            in_chunk -= part.len() as u64;
        }
        chunks.push(ChunkId(hasher.finalize().into()));
    }

    Ok(Some(
        Manifest::new(size, chunk_size, chunks)
            .map_err(io::Error::other)?
            .id(),
    ))
}

/// Reads a whole file. Returns `None` if it no longer matches `stamp`, or changed while it was read.
pub(super) fn read_if_unchanged(path: &Path, stamp: FileStamp) -> io::Result<Option<Vec<u8>>> {
    let file = open_regular_file(path)?;
    let read = || {
        let mut content = Vec::with_capacity(stamp.size as usize + 1);
        (&file).take(stamp.size + 1).read_to_end(&mut content)?;
        (&file).rewind().map(|()| content)
    };

    let content = read()?;
    // A recently changed file can change again without a new stamp, so read it twice.
    let reads_agree = !stamp.is_recent() || read()? == content;
    Ok(
        (reads_agree && content.len() as u64 == stamp.size && stamp.still_describes(&file)?)
            .then_some(content),
    )
}
