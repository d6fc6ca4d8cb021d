//! Reads a file block by block, and notices if it changes meanwhile.

use std::fs::File;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};
use rustix::fs::{OFlags, SeekFrom};
use rustix::io::Errno;
use wmall_snapshot::BLOCK_BYTES;

use super::errors::{cannot, changed_while_read};
use super::stamp::Stamp;
use crate::error::TransferError;

/// A file is read only once it is this old, so that a later write gets another modification time.
const TIMESTAMP_GRANULARITY: Duration = Duration::from_millis(100);
/// A file that is younger may still have dirty pages.
const WRITEBACK_DELAY: Duration = Duration::from_secs(120);
const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;

pub(super) struct BlockReader {
    path: PathBuf,
    file: File,
    stamp: Stamp,
    offset: u64,
    sha256: Context,
    /// On tmpfs, a write through a memory map changes no time.
    pub(super) has_reliable_times: bool,
}

impl BlockReader {
    pub(super) fn open(path: PathBuf, stamp: Stamp) -> Result<Self, TransferError> {
        let failed = cannot("read", &path);
        // A pipe may have replaced the file.
        let flags = OFlags::NONBLOCK.bits() as i32;
        let file = File::options().read(true).custom_flags(flags).open(&path);
        let file = file.map_err(failed)?;

        let modified = file.metadata().and_then(|metadata| metadata.modified());
        if let Ok(age) = modified.map_err(failed)?.elapsed()
            && age < WRITEBACK_DELAY
        {
            // A write through a memory map, as LMDB makes, changes the modification time only if the page is clean.
            let _ = file.sync_data();
            std::thread::sleep(TIMESTAMP_GRANULARITY.saturating_sub(age));
        }

        let file_system = rustix::fs::fstatfs(&file).map(|statistics| statistics.f_type);
        Ok(Self {
            path: path.clone(),
            file,
            stamp,
            offset: 0,
            sha256: Context::new(&SHA256),
            has_reliable_times: file_system != Ok(TMPFS_MAGIC),
        })
    }

    /// Returns the next block, or `None` if it is a full block in a hole of a sparse file.
    pub(super) fn read_block(&mut self, length: u64) -> Result<Option<Vec<u8>>, TransferError> {
        let block = if length == BLOCK_BYTES && self.is_at_hole() {
            let zeros = [0; 16 << 10];
            for _ in 0..BLOCK_BYTES / zeros.len() as u64 {
                self.sha256.update(&zeros);
            }
            None
        } else {
            let mut block = vec![0; length as usize];
            let read = self.file.read_exact_at(&mut block, self.offset);
            self.sha256.update(&block);
            Some(read.map(|()| block))
        };
        self.offset += length;

        // A truncation is reported as a change, and not as the failed read that it causes.
        let failed = cannot("read", &self.path);
        if !Stamp::of(&self.file.metadata().map_err(failed)?).matches(self.stamp) {
            return Err(changed_while_read(&self.path));
        }
        block.transpose().map_err(failed)
    }

    fn is_at_hole(&self) -> bool {
        match rustix::fs::seek(&self.file, SeekFrom::Data(self.offset)) {
            Ok(data) => data >= self.offset + BLOCK_BYTES,
            Err(error) => error == Errno::NXIO,
        }
    }

    /// Returns the SHA-256 of what was read. A file without reliable times is read again, and must be the same.
    pub(super) fn finish(mut self) -> Result<[u8; 32], TransferError> {
        let first = std::mem::replace(&mut self.sha256, Context::new(&SHA256)).finish();
        if !self.has_reliable_times {
            let size = std::mem::take(&mut self.offset);
            while self.offset < size {
                self.read_block(BLOCK_BYTES.min(size - self.offset))?;
            }
            if self.sha256.finish().as_ref() != first.as_ref() {
                return Err(changed_while_read(&self.path));
            }
        }

        let mut sha256 = [0; 32];
        sha256.copy_from_slice(first.as_ref());
        Ok(sha256)
    }
}
