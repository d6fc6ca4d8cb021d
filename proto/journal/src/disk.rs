//! The storage interface of a journal: one flat directory of preallocated files.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

/// A directory that holds a journal. [`crate::RealDisk`] uses the file system; `sim::SimDisk` loses, tears
/// and reorders unsynced writes.
pub trait Disk: Send + Sync + 'static {
    /// Creates a file of `size` zero bytes and allocates its blocks. Fails if the name exists.
    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file for reading and writing.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Returns the names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Renames a file, replacing any existing file named `to`.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes creations, renames and removals durable.
    fn sync_dir(&self) -> io::Result<()>;
}

/// A file in a [`Disk`]. Offsets are absolute, and the file never grows.
pub trait DiskFile: Send + Sync {
    /// Writes all `parts` contiguously, starting at `offset`.
    fn write_at(&self, parts: &[Bytes], offset: u64) -> io::Result<()>;
    /// Writes data that will not be read soon, bypassing the page cache if possible. Later reads see the data
    /// just as after a buffered write.
    fn write_past_cache(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        self.write_at(parts, offset)
    }
    /// Fills `range` with zeros, in preparation for small writes that will overwrite it later.
    /// Internal and unstable.
    #[doc(hidden)]
    fn write_zeros(&self, range: Range<u64>) -> io::Result<()> {
        let zeros = vec![0; (range.end - range.start) as usize];
        self.write_at(&[zeros.into()], range.start)
    }
    /// Fills the buffer, or fails with `UnexpectedEof`.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Reads `length` bytes, or fails with `UnexpectedEof`.
    fn read_vec(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut buffer = vec![0; length];
        self.read_at(&mut buffer, offset)?;
        Ok(buffer)
    }
    /// Fills the buffer if the whole range is in the page cache, and returns whether it did. Never waits for
    /// the disk. Errors are left for a normal read to report.
    fn read_cached(&self, _buffer: &mut [u8], _offset: u64) -> bool {
        false
    }
    /// Returns the first range from `offset` on that is known to be unwritten, and so reads as
    /// zeros. Internal and unstable.
    #[doc(hidden)]
    fn next_unwritten(&self, _offset: u64) -> Option<Range<u64>> {
        None
    }
    /// Evicts the range from the page cache, so that the next read goes to the disk. Unsynced writes stay
    /// cached.
    fn forget_cached(&self, offset: u64, length: u64);
    /// Makes the content durable.
    fn sync_data(&self) -> io::Result<()>;
    /// Makes content and size durable.
    fn sync_all(&self) -> io::Result<()>;
    /// Returns the size of the file in bytes.
    fn size(&self) -> io::Result<u64>;
}
