//! The [`Disk`] implementation for a directory in the file system.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice, IoSliceMut};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use rustix::fs::{FallocateFlags, SeekFrom};
use rustix::io::{Errno, ReadWriteFlags};

use crate::direct::DirectWriter;
use crate::disk::{Disk, DiskFile};

/// Linux accepts at most this many parts in one vectored write.
const MAX_BUFFERS_PER_WRITE: usize = 1024;

/// A [`Disk`] on the file system.
#[derive(Debug)]
pub struct RealDisk {
    directory: PathBuf,
    handle: File,
    keep_free: u64,
    direct: Arc<Mutex<DirectWriter>>,
    /// Number of files opened so far, used to give each handle a unique number.
    opened: AtomicU64,
}

impl RealDisk {
    /// Opens the directory. If it is missing, creates it and syncs its parent.
    pub fn open(directory: impl Into<PathBuf>) -> io::Result<Self> {
        let directory = directory.into();
        if !directory.is_dir() {
            std::fs::create_dir_all(&directory)?;
            if let Some(parent) = directory.parent().filter(|p| !p.as_os_str().is_empty()) {
                File::open(parent)?.sync_all()?;
            }
        }

        let handle = File::open(&directory)?;
        Ok(Self {
            directory,
            handle,
            keep_free: 0,
            direct: Arc::default(),
            opened: AtomicU64::new(0),
        })
    }

    /// Keeps `bytes` of the file system free for other users. Creating a file that would leave less fails
    /// with `ENOSPC`.
    pub fn keeping_free(self, bytes: u64) -> Self {
        Self {
            keep_free: bytes,
            ..self
        }
    }

    fn wrap_file(&self, file: File) -> Arc<dyn DiskFile> {
        let number = self.opened.fetch_add(1, Ordering::Relaxed);
        Arc::new(RealFile {
            file,
            number,
            direct: self.direct.clone(),
        })
    }

    /// Returns the path of the directory.
    pub fn folder(&self) -> &Path {
        &self.directory
    }
}

impl Disk for RealDisk {
    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.directory.join(name);
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path)?;

        let checked = preallocate_file(&file, size).and_then(|()| {
            let stat = rustix::fs::statvfs(&self.directory)?;
            let left = stat.f_bavail * stat.f_frsize;
            if left < self.keep_free {
                Err(Errno::NOSPC.into())
            } else {
                Ok(())
            }
        });
        if let Err(error) = checked {
            // Delete the file, so that it does not keep the space already allocated to it.
            let _ = std::fs::remove_file(&path);
            return Err(error);
        }

        Ok(self.wrap_file(file))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(self.directory.join(name))?;
        Ok(self.wrap_file(file))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&self.directory)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.extend(entry.file_name().into_string());
            }
        }
        Ok(names)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.directory.join(from), self.directory.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        // The direct I/O handle may refer to this file, and would keep its space allocated.
        self.direct
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .close_file();
        std::fs::remove_file(self.directory.join(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.handle.sync_all()
    }
}

/// Allocates `size` zero bytes for a new file. Writes zeros if the file system does not support `fallocate`.
fn preallocate_file(file: &File, size: u64) -> io::Result<()> {
    const ZERO_FILL_STEP_BYTES: u64 = 1 << 20;
    match rustix::fs::fallocate(file, FallocateFlags::empty(), 0, size) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
        outcome => return Ok(outcome?),
    }

    let zeros = vec![0; ZERO_FILL_STEP_BYTES as usize];
    for offset in (0..size).step_by(zeros.len()) {
        file.write_all_at(
            &zeros[..ZERO_FILL_STEP_BYTES.min(size - offset) as usize],
            offset,
        )?;
    }
    Ok(())
}

struct RealFile {
    file: File,
    /// Number that distinguishes this handle from the disk's other handles.
    number: u64,
    direct: Arc<Mutex<DirectWriter>>,
}

impl DiskFile for RealFile {
    fn write_at(&self, parts: &[Bytes], mut offset: u64) -> io::Result<()> {
        let mut slices: Vec<IoSlice<'_>> = parts.iter().map(|p| IoSlice::new(p)).collect();
        let mut slices = &mut slices[..];
        while !slices.is_empty() {
            let count = slices.len().min(MAX_BUFFERS_PER_WRITE);
            match rustix::io::pwritev(&self.file, &slices[..count], offset) {
                Ok(0) if slices[..count].iter().all(|s| s.is_empty()) => {
                    slices = &mut slices[count..]
                }
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => {
                    offset += n as u64;
                    IoSlice::advance_slices(&mut slices, n);
                }
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn write_past_cache(&self, parts: &[Bytes], offset: u64) -> io::Result<()> {
        // Ignoring the poison is safe: a writer that panicked leaves no state that the next one relies on.
        let mut direct = self.direct.lock().unwrap_or_else(PoisonError::into_inner);
        let (head, tail) = direct.write(self.number, &self.file, parts, offset)?;

        let length: usize = parts.iter().map(Bytes::len).sum();
        self.write_at(&slice_parts(parts, 0, head), offset)?;
        self.write_at(
            &slice_parts(parts, length - tail, tail),
            offset + (length - tail) as u64,
        )
    }

    /// Writes the zeros in small steps. Linux sizes a page cache folio by the write that creates
    /// it, and a later write dirties the whole folio. After one large write of zeros, each small
    /// record would therefore dirty megabytes.
    fn write_zeros(&self, mut range: Range<u64>) -> io::Result<()> {
        const MAX_FOLIO_BYTES: u64 = 16 << 10;

        while !range.is_empty() {
            let end = (range.start + 1)
                .next_multiple_of(MAX_FOLIO_BYTES)
                .min(range.end);
            self.file.write_all_at(
                &[0; MAX_FOLIO_BYTES as usize][..(end - range.start) as usize],
                range.start,
            )?;
            range.start = end;
        }
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    /// Reads into uninitialized memory, to avoid zeroing it first.
    fn read_vec(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut buffer = Vec::with_capacity(length);
        while buffer.len() < length {
            let at = offset + buffer.len() as u64;
            match rustix::io::pread(&self.file, rustix::buffer::spare_capacity(&mut buffer), at) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        buffer.truncate(length);
        Ok(buffer)
    }

    fn read_cached(&self, buffer: &mut [u8], offset: u64) -> bool {
        let length = buffer.len();
        let parts = &mut [IoSliceMut::new(buffer)];
        rustix::io::preadv2(&self.file, parts, offset, ReadWriteFlags::NOWAIT) == Ok(length)
    }

    fn next_unwritten(&self, offset: u64) -> Option<Range<u64>> {
        // Reads and writes are positional, so moving the file's offset affects none of them.
        let start = rustix::fs::seek(&self.file, SeekFrom::Hole(offset)).ok()?;
        let end = rustix::fs::seek(&self.file, SeekFrom::Data(start)).ok()?;
        Some(start..end)
    }

    fn forget_cached(&self, offset: u64, length: u64) {
        // This is only a hint. Pages that the kernel keeps anyway are still read from the cache.
        if let Some(length) = std::num::NonZeroU64::new(length) {
            let _ = rustix::fs::fadvise(
                &self.file,
                offset,
                Some(length),
                rustix::fs::Advice::DontNeed,
            );
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }
}

/// Returns `count` bytes of `parts`, starting at byte `skip`.
fn slice_parts(parts: &[Bytes], mut skip: usize, mut count: usize) -> Vec<Bytes> {
    let mut taken = Vec::new();
    for part in parts {
        let from = skip.min(part.len());
        let to = (from + count).min(part.len());
        skip -= from;
        count -= to - from;
        if to > from {
            taken.push(part.slice(from..to));
        }
    }
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_write_over_zeros_dirties_little() {
        let written = || {
            let io = std::fs::read_to_string("/proc/thread-self/io").unwrap_or_default();
            let bytes = io
                .lines()
                .find_map(|line| line.strip_prefix("write_bytes: "));
            bytes.map_or(0, |bytes| bytes.parse::<u64>().unwrap())
        };
        let directory = tempfile::tempdir().unwrap();
        let file = RealDisk::open(directory.path())
            .unwrap()
            .create("segment", 8 << 20)
            .unwrap();
        let end = (4 << 20) + 3;
        for offset in [0, end - 1] {
            file.write_at(&[Bytes::from_static(&[1, 1])], offset)
                .unwrap();
        }

        file.write_zeros(1..end).unwrap();
        file.sync_data().unwrap();
        let before = written();
        file.write_at(&[Bytes::from_static(&[1])], 3 << 20).unwrap();

        assert!(written() - before <= 128 << 10);
        assert_eq!(file.read_vec(0, 2).unwrap(), [1, 0]);
        assert_eq!(file.read_vec(end - 1, 2).unwrap(), [0, 1]);
    }

    /// Removing a file frees its space, even if it was the last file written with direct I/O.
    #[test]
    fn removed_file_has_no_open_handle() {
        let directory = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(directory.path()).unwrap();
        let file = disk.create("segment", 1 << 20).unwrap();
        file.write_past_cache(&[Bytes::from(vec![1; 64 << 10])], 0)
            .unwrap();
        drop(file);

        disk.remove("segment").unwrap();

        let open = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
        let links = open.filter_map(|entry| std::fs::read_link(entry.path()).ok());
        let held: Vec<PathBuf> = links
            .filter(|link| link.parent() == Some(directory.path()))
            .collect();
        assert_eq!((held, disk.list().unwrap()), (vec![], vec![]));
    }
}
