//! Makes a fast disk seek like a hard disk, for benchmarks. Internal and unstable.
//!
//! The disk has one head. Each open, each sync, and each read or write that does not continue the previous one occupies
//! it for one seek. No read is served from the page cache, which holds next to nothing of a full hard disk. The index
//! of a data node is not affected.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use wmall_journal::{Disk, DiskFile};

/// The environment variable that sets the seek time of a data node's disks, in milliseconds.
const SEEK_TIME_VARIABLE: &str = "WMALL_SEEK_MS";
/// The head passes over a shorter gap without a seek.
const MAX_GAP_BYTES: u64 = 64 << 10;

struct Head {
    seek_time: Duration,
    /// The number of the open file that the head is in, and its offset there.
    position: Mutex<Option<(u64, u64)>>,
    opened_files: AtomicU64,
}

impl Head {
    /// Moves the head over `range` of an open file, or with `None` to the file system's metadata.
    fn move_to(&self, target: Option<(u64, Range<u64>)>) {
        let mut position = self.position.lock().unwrap_or_else(PoisonError::into_inner);
        let continues =
            position
                .zip(target.as_ref())
                .is_some_and(|((at, offset), (file, range))| {
                    at == *file && offset.abs_diff(range.start) <= MAX_GAP_BYTES
                });
        if !continues {
            std::thread::sleep(self.seek_time);
        }
        *position = target.map(|(file, range)| (file, range.end));
    }
}

/// A disk with a seek time. With none, it passes every call through.
pub struct SeekingDisk<D> {
    inner: D,
    head: Option<Arc<Head>>,
}

struct SeekingFile {
    inner: Arc<dyn DiskFile>,
    head: Arc<Head>,
    number: u64,
}

impl<D> SeekingDisk<D> {
    /// Wraps `disk`.
    pub fn new(disk: D, seek_time: Option<Duration>) -> Self {
        let new_head = |seek_time| Head {
            seek_time,
            position: Mutex::default(),
            opened_files: AtomicU64::default(),
        };
        Self {
            inner: disk,
            head: seek_time.map(new_head).map(Arc::new),
        }
    }

    /// Wraps `disk` with the seek time that the environment asks for, if any.
    pub(crate) fn as_configured(disk: D) -> Self {
        let configured = std::env::var(SEEK_TIME_VARIABLE).ok();
        let ms = configured.and_then(|text| text.parse().ok());
        Self::new(disk, ms.map(Duration::from_millis))
    }

    fn wrap(&self, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        let Some(head) = &self.head else {
            return inner;
        };

        head.move_to(None);
        Arc::new(SeekingFile {
            inner,
            head: head.clone(),
            number: head.opened_files.fetch_add(1, Ordering::Relaxed),
        })
    }
}

impl<D: Disk> Disk for SeekingDisk<D> {
    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(self.inner.create(name, size)?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(self.inner.open(name)?))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.head.iter().for_each(|head| head.move_to(None));
        self.inner.sync_dir()
    }
}

impl SeekingFile {
    fn pass_over(&self, offset: u64, length: usize) {
        self.head
            .move_to(Some((self.number, offset..offset + length as u64)));
    }
}

impl DiskFile for SeekingFile {
    fn write_at(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        self.pass_over(offset, parts.iter().map(Bytes::len).sum());
        self.inner.write_at(parts, offset)
    }

    fn write_past_cache(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        self.pass_over(offset, parts.iter().map(Bytes::len).sum());
        self.inner.write_past_cache(parts, offset)
    }

    fn write_zeros(&self, range: Range<u64>) -> io::Result<()> {
        self.pass_over(range.start, (range.end - range.start) as usize);
        self.inner.write_zeros(range)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.pass_over(offset, buffer.len());
        self.inner.read_at(buffer, offset)
    }

    fn next_unwritten(&self, offset: u64) -> Option<Range<u64>> {
        self.inner.next_unwritten(offset)
    }

    fn forget_cached(&self, offset: u64, length: u64) {
        self.inner.forget_cached(offset, length);
    }

    fn sync_data(&self) -> io::Result<()> {
        self.head.move_to(None);
        self.inner.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.head.move_to(None);
        self.inner.sync_all()
    }

    fn size(&self) -> io::Result<u64> {
        self.inner.size()
    }
}
