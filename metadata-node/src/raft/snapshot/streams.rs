//! Readers and writers of snapshot files.

use std::fs::File;
use std::io::{self, Read, Write};

const BYTES_BETWEEN_SYNCS: usize = 32 << 20;

/// A reader or writer that hashes all bytes that pass through it.
pub(super) struct HashingStream<T> {
    pub(super) inner: T,
    pub(super) hasher: blake3::Hasher,
}

impl<W: Write> Write for HashingStream<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let n = self.inner.write(bytes)?;
        self.hasher.update(&bytes[..n]);
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<R: Read> Read for HashingStream<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let n = self.inner.read(buffer)?;
        self.hasher.update(&buffer[..n]);
        Ok(n)
    }
}

/// A file that is synced as it grows. One sync of gigabytes would delay the syncs of the Raft log.
pub(super) struct SyncingFile {
    pub(super) file: File,
    unsynced: usize,
}

impl SyncingFile {
    pub(super) fn new(file: File) -> Self {
        Self { file, unsynced: 0 }
    }
}

impl Write for SyncingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= BYTES_BETWEEN_SYNCS {
            self.flush()?;
        }
        self.file
            .write(bytes)
            .inspect(|written| self.unsynced += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unsynced = 0;
        self.file.sync_data()
    }
}
